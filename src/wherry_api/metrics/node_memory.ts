/** A node's memory in the forecast, and the words for it in `wherry status` and the console. */
import { formatBytes } from "../../lib/byte_size.ts";

export interface MemoryUsage {
  readonly memoryBytes: number;
  /** Absent if the node has no swap. */
  readonly swapBytes?: number | undefined;
}

export interface NodeMemory {
  readonly totalBytes: number;
  readonly availableBytes: number;
  /** On disk and in zram. */
  readonly swapBytes: number;
  readonly freeSwapBytes: number;
  /** The free swap that counts as available memory. */
  readonly swapRoomBytes: number;
  /** The highest eviction threshold for memory. */
  readonly thresholdBytes: number;
  /** Whether the node's programs keep waiting for memory. */
  readonly isStalling: boolean;
  /** The node's largest apps. The API server adds them if visitors keep waiting too. */
  readonly largestApps?: readonly (MemoryUsage & { readonly name: string })[] | undefined;
}

/** An app with its database takes up to this much. */
const appBytes = 300e6;

export function roomOf({ availableBytes, swapRoomBytes, thresholdBytes, largestApps }: NodeMemory) {
  const roomBytes = Math.max(0, availableBytes + swapRoomBytes - thresholdBytes);
  return { roomBytes, hasRoom: roomBytes >= appBytes && largestApps === undefined };
}

export function roomText(memory: NodeMemory): string {
  const { roomBytes, hasRoom } = roomOf(memory);
  return hasRoom ? `room for ${formatBytes(roomBytes)} more` : "no room for another app";
}

export function sumOfUsage(parts: readonly MemoryUsage[]): MemoryUsage {
  const swaps = parts.flatMap(({ swapBytes }) => swapBytes ?? []);
  const memoryBytes = parts.reduce((sum, one) => sum + one.memoryBytes, 0);
  return { memoryBytes, ...(swaps.length > 0 && { swapBytes: swaps.reduce((sum, bytes) => sum + bytes) }) };
}

export const withSwapBytes = ({ memoryBytes, swapBytes = 0 }: MemoryUsage): number => memoryBytes + swapBytes;

export const usageText = ({ memoryBytes, swapBytes }: MemoryUsage): string =>
  `${formatBytes(memoryBytes)}${swapBytes ? ` + ${formatBytes(swapBytes)} swap` : ""}`;
