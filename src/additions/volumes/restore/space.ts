/** The disk space that a restore leaves free, because the cluster store may be on the same disk. */
const reserveBytes = 64e6;

/** The free space that files of this total size require. Files take whole blocks, hence the 5%. */
export const spaceNeeded = (bytes: number): number => Math.ceil(bytes * 1.05) + reserveBytes;
