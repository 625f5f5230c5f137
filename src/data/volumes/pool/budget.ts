/**
 * Decides how a pool's space is used. A pool is a node's btrfs file system for replicated volumes. It is usually stored
 * in an image file that can grow and shrink.
 *
 * The priorities are, in order:
 * 1. Keep the disk's free space above the kubelet's eviction thresholds.
 * 2. Keep a "reserve" of free space for the volumes that this node serves.
 * 3. Use the remaining space for copies of other nodes' volumes.
 *
 * These functions do no I/O, and both the real and the simulated pool use them. DESIGN.md explains the rules.
 */
import { formatBytes } from "../../../lib/byte_size.ts";
import { absoluteAmount, type Threshold } from "../../../node/eviction/thresholds.ts";
import { type LocalVolumeUsage, type PoolBudget, PoolError, type PoolSpace } from "./pool.ts";

const mebibyte = 2 ** 20;
const gibibyte = 2 ** 30;

export const defaultHeadroomBytes = gibibyte;

/** The disk that contains a pool's image file (not a container image). */
export interface BackingDisk {
  readonly sizeBytes: number;
  readonly availableBytes: number;
  readonly thresholds: readonly Threshold[];
  /** Whether Docker also stores container images on this disk, so that the kubelet's imagefs thresholds apply too. */
  readonly isImageFs: boolean;
}

export interface BudgetInput {
  readonly space: PoolSpace;
  readonly volumes: readonly LocalVolumeUsage[];
  /** Undefined if the pool has a fixed size and no image file. */
  readonly disk?: BackingDisk | undefined;
  /**
   * The minimum free space that the pool keeps inside its image file. The reserve and the thresholds for growing and
   * shrinking are also derived from this value.
   */
  readonly headroomBytes: number;
  /**
   * The bytes written by copies that are still being received. They do not count towards "nearly full", because the
   * transfer can be stopped.
   */
  readonly incomingBytes?: number;
}

/**
 * Returns two amounts. The kubelet evicts pods if the disk's free space falls below `evictionBytes`. The image file
 * leaves a further `marginBytes` free as a safety margin.
 */
function evictionLimitsOf({ sizeBytes, thresholds, isImageFs }: BackingDisk) {
  const amounts = thresholds
    .filter(({ signal }) => signal === "nodefs.available" || (isImageFs && signal === "imagefs.available"))
    .map(
      ({ minAvailable, minimumReclaim }) =>
        absoluteAmount(minAvailable, sizeBytes) + (minimumReclaim ? absoluteAmount(minimumReclaim, sizeBytes) : 0),
    );
  return { evictionBytes: Math.max(0, ...amounts), marginBytes: Math.min(sizeBytes / 20, 10 * gibibyte) };
}

/** The space that the image file always leaves free on its disk. */
export function minDiskFreeBytes(disk: BackingDisk): number {
  const { evictionBytes, marginBytes } = evictionLimitsOf(disk);
  return evictionBytes + marginBytes;
}

export function growableBytes(disk: BackingDisk): number {
  return Math.max(0, Math.floor((disk.availableBytes - minDiskFreeBytes(disk)) / mebibyte) * mebibyte);
}

/**
 * Returns how many bytes must be freed on the disk to reach a target amount of free space. The target is the eviction
 * threshold plus `marginFraction` of the safety margin.
 */
function diskDeficitBytes(disk: BackingDisk, marginFraction: number): number {
  const { evictionBytes, marginBytes } = evictionLimitsOf(disk);
  return Math.max(0, evictionBytes + marginFraction * marginBytes - disk.availableBytes);
}

/**
 * If less than this fraction of the safety margin is left, an eviction is close, and the pool stops accepting copies.
 */
const urgentMarginFraction = 0.25;
/** If less than this fraction of the safety margin is left, the image file shrinks to give space back to the disk. */
const shrinkMarginFraction = 0.5;

const targetFreeBytes = ({ space, headroomBytes }: BudgetInput) =>
  Math.max(headroomBytes, (space.totalBytes - space.freeBytes) / 5);

/** The free space that btrfs needs to relocate a chunk while volumes are being written. */
const minPoolFreeBytes = ({ space, headroomBytes }: BudgetInput) =>
  Math.max(headroomBytes / 4, Math.min(1.25 * headroomBytes, space.totalBytes / 8));

/**
 * The gap between two free-space levels: the pool rejects new copies below the higher level, and deletes existing
 * copies below the lower level. Without the gap, a copy could be deleted right after it was received.
 */
const copyHysteresisBytes = ({ space }: BudgetInput, reserveBytes: number) =>
  Math.max(Math.min(32 * mebibyte, space.totalBytes / 8), reserveBytes / 4);

export function planBudget(input: BudgetInput): PoolBudget {
  const { space, volumes, disk, headroomBytes, incomingBytes = 0 } = input;
  const growable = disk === undefined ? 0 : growableBytes(disk);
  const availableBytes = space.freeBytes + growable;
  const capacityBytes = space.totalBytes + growable;
  // Estimate how much more space the volumes could use. Each volume may grow to its size limit. Even a full volume is
  // assumed to need another quarter of its limit, because overwriting snapshotted data allocates new blocks.
  const demandBytes = volumes.reduce(
    (sum, each) => sum + Math.max(each.sizeBytes - each.usedBytes, each.sizeBytes / 4),
    0,
  );
  // Reserve only part of that space, because the volumes' size limits may add up to more than the disk. A small reserve
  // is enough: it only has to last until the node has freed space by deleting its copies of other nodes' volumes.
  const reserveBytes = Math.min(demandBytes, Math.max(headroomBytes, capacityBytes / 20), capacityBytes / 2);
  const deficitBytes = disk === undefined ? 0 : diskDeficitBytes(disk, urgentMarginFraction);
  const unmetDeficitBytes = deficitBytes - Math.max(0, space.freeBytes - minPoolFreeBytes(input));
  const nearlyFullThresholdBytes = Math.max(capacityBytes / 10, Math.min(headroomBytes, capacityBytes / 4));
  return {
    volumes,
    availableBytes,
    reserveBytes,
    availableForCopiesBytes:
      deficitBytes > 0 ? 0 : Math.max(0, availableBytes - reserveBytes - copyHysteresisBytes(input, reserveBytes)),
    isLowOnSpace: availableBytes < reserveBytes || unmetDeficitBytes > 0,
    minDeletableCopyBytes: Math.max(copyHysteresisBytes(input, 0) / 32, reserveBytes / 16, deficitBytes / 16),
    isNearlyFull: availableBytes + incomingBytes < nearlyFullThresholdBytes,
  };
}

/** Returns how many bytes the image file should grow by before `extraBytes` are written. */
export function planGrowth(input: BudgetInput, extraBytes = 0): number {
  const { space, disk } = input;
  const wantedBytes = targetFreeBytes(input);
  if (disk === undefined || space.freeBytes >= wantedBytes + extraBytes) return 0;
  const stepBytes = Math.ceil((1.5 * wantedBytes + extraBytes - space.freeBytes) / mebibyte) * mebibyte;
  const possibleBytes = Math.min(stepBytes, growableBytes(disk));
  const isWorthwhile =
    possibleBytes >= Math.min(stepBytes, 64 * mebibyte) || space.freeBytes < wantedBytes / 4 + extraBytes;
  return isWorthwhile ? possibleBytes : 0;
}

/** Returns how many bytes the image file should shrink by, and whether its disk needs that space now. */
export function planShrink(input: BudgetInput): { bytes: number; isUrgent: boolean } | undefined {
  const { space, disk, headroomBytes } = input;
  if (disk === undefined) return undefined;
  const roundDownToMebibyte = (bytes: number) => Math.floor(bytes / mebibyte) * mebibyte;
  const surplusBytes = Math.min(space.freeBytes - 1.5 * targetFreeBytes(input), space.totalBytes - 2 * headroomBytes);
  if (diskDeficitBytes(disk, shrinkMarginFraction) === 0) {
    const isWorthwhile = surplusBytes >= Math.max(headroomBytes / 4, space.totalBytes / 10);
    return isWorthwhile ? { bytes: roundDownToMebibyte(surplusBytes), isUrgent: false } : undefined;
  }
  // Unless an eviction is close, keep enough free space in the pool for replication to continue.
  const { reserveBytes } = planBudget(input);
  const isEvictionClose = diskDeficitBytes(disk, urgentMarginFraction) > 0;
  const keptBytes =
    minPoolFreeBytes(input) + (isEvictionClose ? 0 : reserveBytes + copyHysteresisBytes(input, reserveBytes));
  const bytes = Math.max(surplusBytes, Math.min(diskDeficitBytes(disk, 1), space.freeBytes - keptBytes));
  return bytes >= 16 * mebibyte ? { bytes: roundDownToMebibyte(bytes), isUrgent: true } : undefined;
}

function describeSpace(input: BudgetInput): string {
  const { space, disk } = input;
  const free = `${formatBytes(space.freeBytes)} of ${formatBytes(space.totalBytes)} is free`;
  if (disk === undefined) return free;
  const limitReason = `it leaves ${formatBytes(minDiskFreeBytes(disk))} of its disk free to prevent evictions`;
  const growable = growableBytes(disk);
  return `${free}, and the image ${growable > 0 ? `can grow by only ${formatBytes(growable)}` : "cannot grow"} because ${limitReason}`;
}

const freeSpaceAdvice = "Delete snapshots or kept data on that node, or give it more disk space";

export function checkNotNearlyFull(input: BudgetInput): void {
  if (planBudget(input).isNearlyFull)
    throw new PoolError("NoSpace", `the pool is short of space: ${describeSpace(input)}. ${freeSpaceAdvice}`);
}

function noSpaceError(purpose: string, input: BudgetInput): PoolError {
  const { reserveBytes } = planBudget(input);
  const reserve = reserveBytes > 0 ? `; ${formatBytes(reserveBytes)} is reserved for the node's own volumes` : "";
  return new PoolError(
    "NoSpace",
    `not enough space in the pool for ${purpose}: ${describeSpace(input)}${reserve}. ${freeSpaceAdvice}`,
  );
}

export const noSpaceForCopyError = (volume: string, input: BudgetInput): PoolError =>
  noSpaceError(`a copy of volume ${volume}`, input);

/**
 * Throws if `bytes` of restored data do not fit in the pool. No space is reserved for `volume` itself, because the
 * restore replaces its data.
 */
export function checkRestoreFits(volume: string, bytes: number, input: BudgetInput): void {
  const inputWithoutVolume = { ...input, volumes: input.volumes.filter(({ name }) => name !== volume) };
  const { availableBytes, reserveBytes } = planBudget(inputWithoutVolume);
  if (bytes > availableBytes - reserveBytes)
    throw noSpaceError(`${formatBytes(bytes)} of volume ${volume}`, inputWithoutVolume);
}
