/** Reads files in /proc and /sys. Reads are synchronous, because the kernel serves them from memory in microseconds. */
export interface KernelFiles {
  /** Reads up to 64 KiB of a file. Undefined if the file does not exist. */
  read(path: string): string | undefined;
  /** Lists the subdirectories of a directory. Empty if the directory does not exist. */
  directories(path: string): readonly string[];
}
