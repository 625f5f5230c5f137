/**
 * Computes the btrfs quota for a replicated volume, without any I/O. btrfs charges for a whole extent as long as any
 * part of it is in use. A file that is overwritten in place therefore uses more quota than its size. The quota is
 * raised by this overhead, so that the volume's size limits only the files' real size.
 */

/** The maximum overhead that is exempt from the size limit, as a multiple of the volume's size. */
const maxOverheadFactor = 2;
/**
 * The quota includes an allowance for future overwrites, which is normally capped at a tenth of the volume's size. For
 * small volumes, the cap is raised to this value.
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
  // Add an allowance for overwrites that happen before the next measurement. The allowance shrinks to zero as the
  // volume fills up, so that it cannot be used to store more than `sizeBytes`.
  const allowanceCapBytes = Math.max(minAllowanceCapBytes, sizeBytes / 10);
  const allowanceBytes = Math.max(0, Math.min(fileBytes / 2, sizeBytes - fileBytes, allowanceCapBytes));
  // Never set the quota below the current usage, because the volume could then not even truncate a file.
  const quotaBytes = Math.max(sizeBytes + overheadBytes + allowanceBytes, referencedBytes);
  return { quotaBytes: Math.ceil(quotaBytes), overheadBytes };
}

export const isVolumeNearlyFull = ({ sizeBytes, usedBytes }: { sizeBytes: number; usedBytes: number }): boolean =>
  usedBytes >= 0.9 * sizeBytes;
