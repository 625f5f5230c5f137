import { closeSync, openSync } from "node:fs";
import { connect, Socket } from "node:net";
import { basename, dirname } from "node:path";

/** The kernel's limit for a socket path (sun_path), without the terminating zero. */
const longestPathBytes = 107;

/** Connects to a Unix socket whose path may be longer than the kernel takes: it is named by its folder, held open, then. */
export function connectUnix(path: string): Socket {
  if (Buffer.byteLength(path) <= longestPathBytes) return connect({ path });
  let folder: number;
  try {
    folder = openSync(dirname(path), "r");
  } catch (error) {
    return new Socket().destroy(error instanceof Error ? error : undefined);
  }
  const socket = connect({ path: `/proc/self/fd/${folder}/${basename(path)}` });
  const close = () => {
    socket.off("connect", close).off("close", close);
    closeSync(folder);
  };
  return socket.once("connect", close).once("close", close);
}
