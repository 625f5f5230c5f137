/** A host's active swap, from /proc/swaps. */

export interface SwapUsage {
  readonly totalBytes: number;
  readonly freeBytes: number;
}

/** Only swap on disk adds room: zram keeps its pages in memory. zswap is a cache in front of swap on disk. */
export interface HostSwap {
  readonly disk: SwapUsage;
  readonly zram: SwapUsage;
}

/** The table's columns are the path (with spaces escaped), the type, and the size and usage in KiB. */
export function parseSwapTable(table: string): HostSwap {
  const swap = { disk: { totalBytes: 0, freeBytes: 0 }, zram: { totalBytes: 0, freeBytes: 0 } };
  for (const [, path = "", type, size, used] of table.matchAll(/^(\S+)\s+(\S+)\s+(\d+)\s+(\d+)\s/gm)) {
    // A device that was enabled in the initramfs can be listed without /dev.
    const usage = type === "partition" && /\/zram\d+/.test(path) ? swap.zram : swap.disk;
    usage.totalBytes += Number(size) * 1024;
    usage.freeBytes += (Number(size) - Number(used)) * 1024;
  }
  return swap;
}
