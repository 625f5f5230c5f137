import { closeSync, openSync } from "node:fs";
import { connect, Socket } from "node:net";
import { basename, dirname } from "node:path";

/** The kernel's limit for a socket path (sun_path), without the terminating zero. */
const maxPathBytes = 107;

/**
 * Connects to a Unix socket. If the path exceeds the kernel's limit, opens the socket's directory and connects through
 * the shorter path /proc/self/fd/FD/NAME.
 */
export function connectUnix(path: string): Socket {
  if (Buffer.byteLength(path) <= maxPathBytes) return connect({ path });
  let directoryFd: number;
  try {
    directoryFd = openSync(dirname(path), "r");
  } catch (error) {
    return new Socket().destroy(error instanceof Error ? error : undefined);
  }
  const socket = connect({ path: `/proc/self/fd/${directoryFd}/${basename(path)}` });
  const closeDirectory = () => {
    socket.off("connect", closeDirectory).off("close", closeDirectory);
    closeSync(directoryFd);
  };
  return socket.once("connect", closeDirectory).once("close", closeDirectory);
}
