import { hostSwap } from "../metrics/host_stats.ts";
import type { KernelFiles } from "../metrics/kernel_files.ts";
import { blocksNewPods } from "./pressure.ts";
import type { Threshold } from "./thresholds.ts";

/**
 * The free swap that counts as available memory. None does if the owner has set a memory threshold, because the kernel
 * fills the memory before it swaps, and the threshold would evict pods by then.
 */
export const swapRoomBytes = (thresholds: readonly Threshold[], files: KernelFiles): number =>
  blocksNewPods("MemoryPressure", thresholds) ? 0 : hostSwap(files).disk.freeBytes;
