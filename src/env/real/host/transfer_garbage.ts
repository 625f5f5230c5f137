import { maxHeapBytes } from "./idle_memory.ts";

export interface Heap {
  sizeBytes(): number;
  /** Runs a full collection. Blocks the event loop. */
  collect(): void;
}

const minIntervalBytes = 4 * 2 ** 20;

const processHeap: Heap = {
  sizeBytes: () => process.memoryUsage().heapUsed,
  collect: () => void globalThis.Bun?.gc(true),
};

/**
 * Returns a function to call with the size of each part of a large transfer. It collects garbage every few megabytes.
 * Decoding leaves several copies of each part, and Bun lets more than 100 MB of them accumulate before it runs a full
 * collection. A larger heap is collected less often, because each pause is longer.
 */
export function transferGarbageCollector(heap = processHeap): (transferredBytes: number) => void {
  let remainingBytes = minIntervalBytes;
  return (transferredBytes) => {
    remainingBytes -= transferredBytes;
    if (remainingBytes > 0) return;
    if (heap.sizeBytes() <= maxHeapBytes) heap.collect();
    remainingBytes = Math.max(minIntervalBytes, heap.sizeBytes() / 6);
  };
}
