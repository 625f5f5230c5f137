import { readFileSync, statSync } from "node:fs";

/**
 * Bytes that the device under `path` was told to write, by whomever: file data, the file systems' journal, and everything that others
 * write meanwhile. A process's own count (/proc/PID/io) has a whole page-cache folio, of up to 256 KiB, for every small write into it.
 */
export function deviceCounter(path: string): () => number {
  const { dev } = statSync(path);
  const [major, minor] = [(dev >> 8) & 0xfff, (dev & 0xff) | ((dev >> 12) & 0xfff00)];
  const file = `/sys/dev/block/${major}:${minor}/stat`;
  const read = () => Number(readFileSync(file, "utf8").trim().split(/\s+/)[6]) * 512;
  try {
    read();
    return read;
  } catch {
    // No device of its own (tmpfs, overlay): nothing to say.
    return () => Number.NaN;
  }
}
