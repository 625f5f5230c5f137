import { closeSync, openSync, unlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";

/**
 * The directories to try for the temporary file. A memory-backed directory comes first, so that a node can start on a
 * full disk.
 */
const directories = ["/dev/shm", "/run", tmpdir()];
let fileCount = 0;

/**
 * Writes `text` to a temporary file, unlinks the file, and calls `startProcess` with its descriptor, for use as a child
 * process's standard input.
 *
 * A pipe would not work for nft 0.9.8 (Debian 11), which reads its input by opening /dev/stdin. Bun implements pipes as
 * sockets, and opening /dev/stdin fails for a socket.
 */
export function withInputFile<T>(text: string, startProcess: (input: number) => T): T {
  const input = openInput(text);
  try {
    return startProcess(input);
  } finally {
    closeSync(input);
  }
}

function openInput(text: string): number {
  const failures: unknown[] = [];
  for (const directory of directories) {
    const path = `${directory}/.wherry-input-${process.pid}-${fileCount++}`;
    try {
      writeFileSync(path, text, { flag: "wx", mode: 0o600 });
      try {
        return openSync(path, "r");
      } finally {
        unlinkSync(path);
      }
    } catch (error) {
      failures.push(error);
    }
  }
  throw new AggregateError(failures, `Cannot write a command's input file to any of ${directories.join(", ")}`);
}
