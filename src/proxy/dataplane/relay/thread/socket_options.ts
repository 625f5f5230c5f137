import { system } from "./system_calls.ts";

const [socketLevel, tcpLevel] = [1, 6];
/** TCP keepalive: the idle time before the first probe, then ten probes one second apart, as on Bun's sockets. */
const probes = { idleSeconds: 60, everySeconds: 1, count: 10 };

const value = new Int32Array(2);

function set(fd: number, level: number, name: number, first: number, bytes = 4): void {
  value[0] = first;
  system.setsockopt(fd, level, name, value, bytes);
}

/** TCP_NODELAY. What a listener accepts has it too. */
export const setNoDelay = (fd: number): void => set(fd, tcpLevel, 1, 1);
/** TCP_QUICKACK. Without it the last packet of a handshake waits for the first bytes to go with, 200 ms at most; with it what waits is sent. */
export const setQuickAck = (fd: number, wanted: boolean): void => set(fd, tcpLevel, 12, Number(wanted));
/** SO_REUSEADDR: connections of an earlier life do not keep the port. */
export const reuseAddress = (fd: number): void => set(fd, socketLevel, 2, 1);
/** SO_LINGER, for no time. */
export const resetOnClose = (fd: number): void => set(fd, socketLevel, 13, 1, 8);

/** SO_KEEPALIVE, TCP_KEEPIDLE, TCP_KEEPINTVL, TCP_KEEPCNT */
export function keepAlive(fd: number): void {
  set(fd, socketLevel, 9, 1);
  set(fd, tcpLevel, 4, probes.idleSeconds);
  set(fd, tcpLevel, 5, probes.everySeconds);
  set(fd, tcpLevel, 6, probes.count);
}
