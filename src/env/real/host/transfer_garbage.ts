import { maxHeapBytesForForcedGc } from "./idle_memory.ts";

export interface Heap {
  sizeBytes(): number;
  /** Runs a full collection. Blocks the event loop. */
  collect(): void;
}

const minBytesBetweenCollections = 4 * 2 ** 20;

const processHeap: Heap = {
  sizeBytes: () => process.memoryUsage().heapUsed,
  collect: () => void globalThis.Bun?.gc(true),
};

/**
 * Limits memory use during a large transfer. Decoding leaves several copies of each chunk, and Bun lets more than 100
 * MB of these copies accumulate before it runs a full collection. Call the returned function with the size of each
 * chunk, and it collects garbage every few megabytes.
 *
 * The larger the heap, the longer a collection pauses the process. So this function collects less often as the heap
 * grows, and stops collecting above `maxHeapBytesForForcedGc`.
 */
export function transferGarbageCollector(heap = processHeap): (transferredBytes: number) => void {
  let bytesUntilNextCollection = minBytesBetweenCollections;
  return (transferredBytes) => {
    bytesUntilNextCollection -= transferredBytes;
    if (bytesUntilNextCollection > 0) return;
    if (heap.sizeBytes() <= maxHeapBytesForForcedGc) heap.collect();
    bytesUntilNextCollection = Math.max(minBytesBetweenCollections, heap.sizeBytes() / 6);
  };
}
