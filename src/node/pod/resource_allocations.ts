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
  readonly isGuaranteed: boolean;
  readonly desired: PodAllocation;
  readonly wake: () => void;
}

const fields = ["cpuMillis", "memoryBytes"] as const;

/** Kubernetes' order for deferred resizes. Ties go to the one that has waited longest, because the sort is stable. */
const byPrecedence = (a: ResizeWaiter, b: ResizeWaiter): number =>
  b.priority - a.priority || Number(b.isGuaranteed) - Number(a.isGuaranteed);

export class ResourceAllocations {
  /** The allocations by pod UID. */
  readonly #allocations = new Map<string, PodAllocation>();
  /** The pods with a deferred resize, longest waiting first. */
  readonly #waiting = new Map<string, ResizeWaiter>();

  allocationOf(uid: string): PodAllocation {
    return this.#allocations.get(uid) ?? noAllocation;
  }

  /**
   * The total allocation of all other pods. It includes the deferred resizes that precede this pod's and now fit,
   * because the pods' workers run in any order.
   */
  totalOfOtherPods(uid: string, allocatable: PodAllocation): PodAllocation {
    const total = { ...noAllocation };
    for (const allocation of this.#allocations.values()) for (const field of fields) total[field] += allocation[field];
    for (const [other, { desired }] of [...this.#waiting].sort(([, a], [, b]) => byPrecedence(a, b))) {
      if (other === uid) break;
      const growth = (field: keyof PodAllocation) => Math.max(0, desired[field] - this.allocationOf(other)[field]);
      if (fields.every((field) => growth(field) === 0 || total[field] + growth(field) <= allocatable[field]))
        for (const field of fields) total[field] += growth(field);
    }
    for (const field of fields) total[field] -= this.allocationOf(uid)[field];
    return total;
  }

  /** Sets the pod's allocation. If it shrinks, the waiting pods are woken. */
  allocate(uid: string, allocation: PodAllocation): void {
    const before = this.allocationOf(uid);
    this.#allocations.set(uid, allocation);
    if (fields.some((field) => allocation[field] < before[field])) this.#wakeWaiters();
  }

  /** Releases the allocation of a terminated pod. */
  free(uid: string): void {
    this.removeResizeWaiter(uid);
    this.allocate(uid, noAllocation);
    this.#allocations.delete(uid);
  }

  addResizeWaiter(uid: string, waiter: ResizeWaiter): void {
    const before = this.#waiting.get(uid);
    this.#waiting.set(uid, waiter);
    if (fields.some((field) => waiter.desired[field] !== before?.desired[field])) this.#wakeWaiters();
  }

  removeResizeWaiter(uid: string): void {
    if (this.#waiting.delete(uid)) this.#wakeWaiters();
  }

  #wakeWaiters(): void {
    for (const { wake } of [...this.#waiting.values()]) wake();
  }
}
