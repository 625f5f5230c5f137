/** Decides how much memory a build may use, and when it must stop to protect the node's pods. Pure. */
import { formatBytes, wholeMebibytes } from "../../../lib/byte_size.ts";
import { isBelowOneGigabyte } from "../../../lib/small_host.ts";
import { highestThreshold, type Threshold } from "../../../node/eviction/thresholds.ts";
import type { FileSystemStats } from "../../../node/metrics/disk_stats.ts";
import { type BuildFailed, buildFailedError } from "../protocol.ts";

const mebibyte = 1024 ** 2;
/** The least memory with which a builder can run small steps. */
export const minMemoryBytes = 128 * mebibyte;
/**
 * Safety margins. A build is stopped when the node comes this close to an eviction threshold, so that no pods are
 * evicted.
 */
const memoryMarginBytes = 32 * mebibyte;
const diskMarginBytes = 512 * mebibyte;
const inodeMargin = 10_000;

export interface NodeResources {
  readonly thresholds: readonly Threshold[];
  readonly memoryBytes: number;
  readonly availableMemoryBytes: number;
  /** The free swap that counts as available memory. */
  readonly swapRoomBytes: number;
  /** The file system of the data directory, which holds the build cache. */
  readonly nodefs: FileSystemStats | undefined;
  /** The file system of Docker's images, which holds the build context and the built image. */
  readonly imagefs: FileSystemStats | undefined;
}

/**
 * The memory and swap that a build can use before it must stop. Negative if the node is already too close to its
 * eviction threshold.
 */
export function memoryHeadroomBytes(node: NodeResources): number {
  const roomBytes = node.availableMemoryBytes + node.swapRoomBytes;
  return roomBytes - highestThreshold(node.thresholds, "memory.available", node.memoryBytes) - memoryMarginBytes;
}

/**
 * The headroom by which nodes are ranked, and which must be `minMemoryBytes` for a build to start. Swap makes a node
 * eligible, but never better than one with free memory. Below 1 GB, swap does not count: Wherry and Docker, which stay
 * in memory, and the builder would leave none for the apps that serve.
 */
export function rankedHeadroomBytes(node: NodeResources): number {
  const headroom = memoryHeadroomBytes(node);
  const withoutSwap = headroom - node.swapRoomBytes;
  if (isBelowOneGigabyte(node.memoryBytes)) return withoutSwap;
  return Math.max(withoutSwap, Math.min(headroom, minMemoryBytes));
}

export interface MemoryLimit {
  readonly bytes: number;
  /** In addition to `bytes`. */
  readonly swapBytes: number;
  /** True if the node's free memory determines the limit, so that a higher setting would not help. */
  readonly isCappedByFreeMemory: boolean;
}

/**
 * Returns a build's limits, which add up to `configuredBytes` (default: half of the node's memory, and as much swap),
 * or to less if the node does not have that much free.
 */
export function memoryLimitOf(node: NodeResources, configuredBytes: number | undefined): MemoryLimit {
  const half = node.memoryBytes / 2;
  const wanted = configuredBytes ?? half;
  // Keep the limit `memoryMarginBytes` below the headroom. The build then reaches its own memory limit before the node
  // has to stop it.
  const free = Math.max(minMemoryBytes, memoryHeadroomBytes(node) - memoryMarginBytes);
  // A build may push other programs into swap only until it has half of the memory.
  const bytes = Math.min(wanted, Math.max(minMemoryBytes, free - node.swapRoomBytes, Math.min(free, half)));
  const swapBytes = Math.min(node.swapRoomBytes, Math.min(free, configuredBytes ?? 2 * half) - bytes);
  const rounded = (amount: number) => Math.floor(amount / mebibyte) * mebibyte;
  return { bytes: rounded(bytes), swapBytes: rounded(swapBytes), isCappedByFreeMemory: free < wanted };
}

const lowMemoryAdvice =
  'Build the image on your own computer, send it with "wherry push IMAGE", and deploy it with --image IMAGE. For the steps, and for adding a node that builds, see: wherry manual images';

/** Returns the failure with which a build is refused, if the node cannot spare the memory to start it. */
export function cannotFitError(nodeName: string, node: NodeResources): BuildFailed | undefined {
  const spareBytes = Math.max(0, rankedHeadroomBytes(node));
  if (spareBytes >= minMemoryBytes) return undefined;
  const amounts = `it needs at least ${wholeMebibytes(minMemoryBytes)}Mi, and the node can spare ${wholeMebibytes(spareBytes)}Mi`;
  return buildFailedError(
    "OutOfMemory",
    `the build does not fit in the memory of ${nodeName}: ${amounts}. ${lowMemoryAdvice}`,
  );
}

export function outOfMemoryError(
  nodeName: string,
  { bytes, swapBytes, isCappedByFreeMemory }: MemoryLimit,
): BuildFailed {
  const limit = wholeMebibytes(bytes + swapBytes);
  const advice = isCappedByFreeMemory
    ? `, which is all that the node had free. ${lowMemoryAdvice}`
    : `. To raise the limit, start that node with a flag such as --build-memory ${2 * limit}Mi. ${lowMemoryAdvice}`;
  return buildFailedError(
    "OutOfMemory",
    `the build ran out of memory: its limit on ${nodeName} is ${limit}Mi${advice}`,
  );
}

export const lowMemoryError = (nodeName: string): BuildFailed =>
  buildFailedError(
    "OutOfMemory",
    `the node ${nodeName} is low on memory, and its pods have priority. ${lowMemoryAdvice}`,
  );

export const lowDiskError = (nodeName: string, detail = ""): BuildFailed =>
  buildFailedError("DiskFull", `the disk of the node ${nodeName} is nearly full${detail}. Free some space there`);

/** Returns a failure if a disk is close to an eviction threshold, or will be when Docker has written `pendingBytes`. */
export function diskShortageError(nodeName: string, node: NodeResources, pendingBytes = 0): BuildFailed | undefined {
  const imageDisk = node.imagefs === undefined ? "nodefs" : "imagefs";
  for (const name of ["nodefs", "imagefs"] as const) {
    const disk = node[name];
    if (disk === undefined) continue;
    const neededBytes = highestThreshold(node.thresholds, `${name}.available`, disk.sizeBytes) + diskMarginBytes;
    if (disk.availableBytes - (name === imageDisk ? pendingBytes : 0) < neededBytes)
      return lowDiskError(nodeName, `: builds must leave ${formatBytes(neededBytes)} free for pods`);
    if (
      disk.inodes > 0 &&
      disk.freeInodes < highestThreshold(node.thresholds, `${name}.inodesFree`, disk.inodes) + inodeMargin
    )
      return lowDiskError(nodeName, `: only ${disk.freeInodes} inodes are free`);
  }
  return undefined;
}

/** Returns the failure with which a build must stop, if the node is close to an eviction threshold. */
export function resourceShortageError(nodeName: string, node: NodeResources): BuildFailed | undefined {
  return diskShortageError(nodeName, node) ?? (memoryHeadroomBytes(node) < 0 ? lowMemoryError(nodeName) : undefined);
}
