import { abi } from "../../../../env/real/linux_abi.ts";
import { libc } from "./system_calls.ts";

/** The TCP keepalive settings, which match Bun's sockets: after 60 s of idle time, ten probes one second apart. */
const keepAliveSettings = { idleSeconds: 60, intervalSeconds: 1, count: 10 };

const optionBuffer = new Int32Array(2);

function setOption(fd: number, level: number, name: number, optionValue: number, bytes = 4): void {
  optionBuffer[0] = optionValue;
  libc.setsockopt(fd, level, name, optionBuffer, bytes);
}

/** Sets TCP_NODELAY. Accepted sockets inherit the option from their listener. */
export const setNoDelay = (fd: number): void => setOption(fd, abi.IPPROTO_TCP, abi.TCP_NODELAY, 1);
/**
 * Sets TCP_QUICKACK. While the option is off, the kernel delays the handshake's final ACK by up to 200 ms, so that the
 * ACK can share a packet with the first data. Turning the option on sends any delayed ACK.
 */
export const setQuickAck = (fd: number, isEnabled: boolean): void =>
  setOption(fd, abi.IPPROTO_TCP, abi.TCP_QUICKACK, Number(isEnabled));
/** Sets SO_REUSEADDR, so that connections of a previous process do not block the port. */
export const reuseAddress = (fd: number): void => setOption(fd, abi.SOL_SOCKET, abi.SO_REUSEADDR, 1);
/** Sets SO_LINGER with a timeout of zero, so that closing the socket sends RST. */
export const resetOnClose = (fd: number): void =>
  setOption(fd, abi.SOL_SOCKET, abi.SO_LINGER, 1, abi["sizeof(struct linger)"]);

export function enableKeepAlive(fd: number): void {
  setOption(fd, abi.SOL_SOCKET, abi.SO_KEEPALIVE, 1);
  setOption(fd, abi.IPPROTO_TCP, abi.TCP_KEEPIDLE, keepAliveSettings.idleSeconds);
  setOption(fd, abi.IPPROTO_TCP, abi.TCP_KEEPINTVL, keepAliveSettings.intervalSeconds);
  setOption(fd, abi.IPPROTO_TCP, abi.TCP_KEEPCNT, keepAliveSettings.count);
}
