import { abi } from "../../../../env/real/linux_abi.ts";
import { system } from "./system_calls.ts";

/** TCP keepalive: the idle time before the first probe, then ten probes one second apart, as on Bun's sockets. */
const probes = { idleSeconds: 60, everySeconds: 1, count: 10 };

const value = new Int32Array(2);

function set(fd: number, level: number, name: number, first: number, bytes = 4): void {
  value[0] = first;
  system.setsockopt(fd, level, name, value, bytes);
}

/** TCP_NODELAY. What a listener accepts has it too. */
export const setNoDelay = (fd: number): void => set(fd, abi.IPPROTO_TCP, abi.TCP_NODELAY, 1);
/** TCP_QUICKACK. Without it the last packet of a handshake waits for the first bytes to go with, 200 ms at most; with it what waits is sent. */
export const setQuickAck = (fd: number, wanted: boolean): void =>
  set(fd, abi.IPPROTO_TCP, abi.TCP_QUICKACK, Number(wanted));
/** SO_REUSEADDR: connections of an earlier life do not keep the port. */
export const reuseAddress = (fd: number): void => set(fd, abi.SOL_SOCKET, abi.SO_REUSEADDR, 1);
/** SO_LINGER, for no time. */
export const resetOnClose = (fd: number): void =>
  set(fd, abi.SOL_SOCKET, abi.SO_LINGER, 1, abi["sizeof(struct linger)"]);

export function keepAlive(fd: number): void {
  set(fd, abi.SOL_SOCKET, abi.SO_KEEPALIVE, 1);
  set(fd, abi.IPPROTO_TCP, abi.TCP_KEEPIDLE, probes.idleSeconds);
  set(fd, abi.IPPROTO_TCP, abi.TCP_KEEPINTVL, probes.everySeconds);
  set(fd, abi.IPPROTO_TCP, abi.TCP_KEEPCNT, probes.count);
}
