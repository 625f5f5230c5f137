import { readFileSync, statSync } from "node:fs";

/**
 * Returns a counter of all bytes written to the block device under `path`, including the journal and the writes of
 * other processes. /proc/PID/io is unsuitable, because it counts a complete page-cache folio, of up to 256 KiB, for
 * every small write.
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
    // The file system has no block device (tmpfs, overlay).
    return () => Number.NaN;
  }
}
