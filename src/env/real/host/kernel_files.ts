/** Reads /proc and /sys. Implements the interface in node/metrics/kernel_files.ts. */
import { closeSync, openSync, readdirSync, readSync } from "node:fs";

/** Shared by all reads: they end before another begins. */
const buffer = Buffer.alloc(64 * 1024);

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
      // A table of the kernel's comes in pages.
      while (length < buffer.length) {
        const count = readSync(file, buffer, length, buffer.length - length, null);
        if (count === 0) break;
        length += count;
      }
      return buffer.toString("latin1", 0, length);
    } catch {
      // The process or the cgroup ended meanwhile.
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
