/** On a host with this little memory, Wherry prefers settings that save memory. */
export const isSmallHost = (memoryBytes: number): boolean => memoryBytes <= 2 ** 31;
