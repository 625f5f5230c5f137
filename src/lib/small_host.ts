/** Whether a host has at most 2 GiB of memory. On such hosts, Wherry prefers settings that save memory. */
export const isSmallHost = (memoryBytes: number): boolean => memoryBytes <= 2 ** 31;

/** A host that is sold with 1 GB reports from about 950 MB, because its kernel takes a part. */
export const isBelowOneGigabyte = (memoryBytes: number): boolean => memoryBytes < 900e6;

/**
 * Returns the default memory limit of a child process, which may use `usualBytes` on a host with 1 GB or more. A
 * smaller host grants its share of that: three quarters with 768 MB, and half with 512 MB or less.
 */
export function childMemoryLimitBytes(usualBytes: number, hostMemoryBytes: number): number {
  if (!isBelowOneGigabyte(hostMemoryBytes)) return usualBytes;
  return hostMemoryBytes > 2 ** 29 ? 0.75 * usualBytes : 0.5 * usualBytes;
}
