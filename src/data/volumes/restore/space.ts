/** The disk space that a restore leaves free, because the cluster store may be on the same disk. */
const reserveBytes = 64e6;

/**
 * Returns the free space needed to restore files of this total size. The extra 5% covers rounding up to whole blocks.
 */
export const spaceNeeded = (bytes: number): number => Math.ceil(bytes * 1.05) + reserveBytes;
