import { closeSync, openSync, unlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";

/** A memory-backed directory comes first, so that a node can start on a full disk. */
const directories = ["/dev/shm", "/run", tmpdir()];
let fileCount = 0;

/**
 * Calls `start` with the descriptor of an unlinked file that contains `text`, for a child's standard input. This
 * runtime's pipes are sockets, which a child cannot open as /dev/stdin. nft 0.9.8 (Debian 11) reads its input that way.
 */
export function withInputFile<T>(text: string, start: (input: number) => T): T {
  const input = openInput(text);
  try {
    return start(input);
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
