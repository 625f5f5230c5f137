/** Reads /proc and /sys. The kernel serves them from memory in microseconds, so reads are synchronous. */
export interface KernelFiles {
  /** The text, at most 64 KiB of it; undefined when there is no such file (any more). */
  read(path: string): string | undefined;
  /** Names of the folders in a folder; none when it is not there. */
  directories(path: string): readonly string[];
}
