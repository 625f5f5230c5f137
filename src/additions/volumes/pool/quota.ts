/**
 * A volume's btrfs quota. btrfs counts an extent in full while any part of it is in use, so a file that is overwritten
 * in place counts for more than its size. The quota therefore follows what the files take. Pure.
 */

/** Partly overwritten extents may take this many times the volume's size before they count towards it. */
const largestOverheadShare = 2;
const minAllowanceCapBytes = 32 * 2 ** 20;

export interface QuotaInput {
  readonly sizeBytes: number;
  /** The usage according to btrfs. */
  readonly referencedBytes: number;
  /** The usage according to du(1). */
  readonly fileBytes: number;
}

/** Below half of its size, a volume can overwrite all of its files within the plain quota. */
export const needsSlack = (sizeBytes: number, referencedBytes: number): boolean => referencedBytes > sizeBytes / 2;

/** `overheadBytes` is the part of `referencedBytes` that does not count towards the size. */
export function planQuota(input: QuotaInput): { quotaBytes: number; overheadBytes: number } {
  const { sizeBytes, referencedBytes, fileBytes } = input;
  if (!needsSlack(sizeBytes, referencedBytes)) return { quotaBytes: sizeBytes, overheadBytes: 0 };
  const overheadBytes = Math.max(0, Math.min(referencedBytes - fileBytes, largestOverheadShare * sizeBytes));
  // For overwrites until the next measurement. It ends at the size, so that files cannot keep growing into it.
  const allowanceCapBytes = Math.max(minAllowanceCapBytes, sizeBytes / 10);
  const allowanceBytes = Math.max(0, Math.min(fileBytes / 2, sizeBytes - fileBytes, allowanceCapBytes));
  // Above its quota, a volume could not even truncate a file.
  const quotaBytes = Math.max(sizeBytes + overheadBytes + allowanceBytes, referencedBytes);
  return { quotaBytes: Math.ceil(quotaBytes), overheadBytes };
}

export const isVolumeNearlyFull = ({ sizeBytes, usedBytes }: { sizeBytes: number; usedBytes: number }): boolean =>
  usedBytes >= 0.9 * sizeBytes;
