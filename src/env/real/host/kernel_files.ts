/** Reads /proc and /sys. Implements the interface in node/metrics/kernel_files.ts. */
import { closeSync, openSync, readdirSync, readSync } from "node:fs";
import { withTotalMemory } from "./total_memory.ts";

/** The read buffer. Sharing it is safe because all reads are synchronous. */
const buffer = Buffer.alloc(64 * 1024);
/**
 * /proc returns a large file one page of whole lines at a time, so a read of less than half a page is the last. Another
 * read would not be free: for a socket table, the kernel would scan the whole host's sockets again.
 */
const lastReadBelowBytes = 2048;

export const realKernelFiles = {
  read(path: string): string | undefined {
    let file: number;
    try {
      file = openSync(path, "r");
    } catch {
      return undefined;
    }
    try {
      let length = 0;
      while (length < buffer.length) {
        const count = readSync(file, buffer, length, buffer.length - length, null);
        length += count;
        if (count < lastReadBelowBytes) break;
      }
      const text = buffer.toString("latin1", 0, length);
      return path === "/proc/meminfo" ? withTotalMemory(text) : text;
    } catch {
      // The process exited or the cgroup was removed during the read.
      return undefined;
    } finally {
      closeSync(file);
    }
  },

  directories(path: string): readonly string[] {
    try {
      return readdirSync(path, { withFileTypes: true }).flatMap((entry) => (entry.isDirectory() ? [entry.name] : []));
    } catch {
      return [];
    }
  },
};
