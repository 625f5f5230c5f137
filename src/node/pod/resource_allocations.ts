/**
 * Tracks the CPU and memory that are allocated to this node's pods. The unallocated capacity is available for in-place
 * resizes of running pods (KEP-1287).
 */

export interface PodAllocation {
  readonly cpuMillis: number;
  readonly memoryBytes: number;
}

const noAllocation: PodAllocation = { cpuMillis: 0, memoryBytes: 0 };

interface ResizeWaiter {
  readonly priority: number;
  readonly wake: () => void;
}

export class ResourceAllocations {
  /** The allocations by pod UID. */
  readonly #allocations = new Map<string, PodAllocation>();
  /** The pods with a deferred resize, longest waiting first. */
  readonly #waiting = new Map<string, ResizeWaiter>();

  allocationOf(uid: string): PodAllocation {
    return this.#allocations.get(uid) ?? noAllocation;
  }

  /** The total allocation of all other pods. */
  totalOfOtherPods(uid: string): PodAllocation {
    let [cpuMillis, memoryBytes] = [0, 0];
    for (const [other, allocation] of this.#allocations) {
      if (other === uid) continue;
      cpuMillis += allocation.cpuMillis;
      memoryBytes += allocation.memoryBytes;
    }
    return { cpuMillis, memoryBytes };
  }

  /** Sets the pod's allocation. If it shrinks, the waiting pods are woken in order of priority. */
  allocate(uid: string, allocation: PodAllocation): void {
    const before = this.allocationOf(uid);
    this.#allocations.set(uid, allocation);
    if (allocation.cpuMillis >= before.cpuMillis && allocation.memoryBytes >= before.memoryBytes) return;
    for (const { wake } of [...this.#waiting.values()].sort((a, b) => b.priority - a.priority)) wake();
  }

  /** Releases the allocation of a terminated pod. */
  free(uid: string): void {
    this.#waiting.delete(uid);
    this.allocate(uid, noAllocation);
    this.#allocations.delete(uid);
  }

  addResizeWaiter(uid: string, waiter: ResizeWaiter): void {
    if (!this.#waiting.has(uid)) this.#waiting.set(uid, waiter);
  }

  removeResizeWaiter(uid: string): void {
    this.#waiting.delete(uid);
  }
}
