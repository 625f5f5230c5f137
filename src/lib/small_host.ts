/** Whether a host has at most 2 GiB of memory. On such hosts, Wherry prefers settings that save memory. */
export const isSmallHost = (memoryBytes: number): boolean => memoryBytes <= 2 ** 31;
