/**
 * Computes the btrfs quota for a replicated volume, without any I/O. btrfs counts an extent in full while any part of
 * it is in use, so a file that is overwritten in place counts for more than its size. The quota is therefore raised by
 * that overhead, so that only the files' real size counts towards the volume's size.
 */

/** The maximum overhead that is exempt from the size limit, as a multiple of the volume's size. */
const maxOverheadFactor = 2;
/**
 * The quota includes an allowance for future overwrites. The allowance is capped at a tenth of the volume's size or at
 * this value, whichever is larger.
 */
const minAllowanceCapBytes = 32 * 2 ** 20;

export interface QuotaInput {
  readonly sizeBytes: number;
  /** The usage according to btrfs. */
  readonly referencedBytes: number;
  /** The usage according to du(1). */
  readonly fileBytes: number;
}

/**
 * Whether the quota must be larger than the volume's size. A volume that is at most half full needs no extra space,
 * because it stays within its size even if overwrites double the usage that btrfs counts.
 */
export const needsLargerQuota = (sizeBytes: number, referencedBytes: number): boolean =>
  referencedBytes > sizeBytes / 2;

/** Returns the quota to set, and `overheadBytes`: the part of `referencedBytes` that is exempt from the size limit. */
export function planQuota(input: QuotaInput): { quotaBytes: number; overheadBytes: number } {
  const { sizeBytes, referencedBytes, fileBytes } = input;
  if (!needsLargerQuota(sizeBytes, referencedBytes)) return { quotaBytes: sizeBytes, overheadBytes: 0 };
  const overheadBytes = Math.max(0, Math.min(referencedBytes - fileBytes, maxOverheadFactor * sizeBytes));
  // Allow extra space for overwrites until the next measurement. The allowance drops to zero as the files reach the
  // volume's size, so that files cannot use it to exceed that size.
  const allowanceCapBytes = Math.max(minAllowanceCapBytes, sizeBytes / 10);
  const allowanceBytes = Math.max(0, Math.min(fileBytes / 2, sizeBytes - fileBytes, allowanceCapBytes));
  // Never set the quota below the current usage, because the volume could then not even truncate a file.
  const quotaBytes = Math.max(sizeBytes + overheadBytes + allowanceBytes, referencedBytes);
  return { quotaBytes: Math.ceil(quotaBytes), overheadBytes };
}

export const isVolumeNearlyFull = ({ sizeBytes, usedBytes }: { sizeBytes: number; usedBytes: number }): boolean =>
  usedBytes >= 0.9 * sizeBytes;
