/** Figures of the kernel: /proc and /sys. It answers from its memory, so that reading is a matter of microseconds and nobody waits. */
export interface KernelFiles {
  /** The text, at most 64 KiB of it; undefined when there is no such file (any more). */
  read(path: string): string | undefined;
  /** Names of the folders in a folder; none when it is not there. */
  directories(path: string): readonly string[];
}
