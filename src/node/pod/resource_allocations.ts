/**
 * Tracks the CPU and memory that are allocated to this node's pods. The remainder is available for in-place resizes of
 * running pods (KEP-1287).
 */

export interface PodAllocation {
  readonly cpuMillis: number;
  readonly memoryBytes: number;
}

const none: PodAllocation = { cpuMillis: 0, memoryBytes: 0 };

interface Waiting {
  readonly priority: number;
  readonly wake: () => void;
}

export class ResourceAllocations {
  /** By the pod's uid. */
  readonly #held = new Map<string, PodAllocation>();
  /** Pods that want more than there is, the one that waits longest first. */
  readonly #waiting = new Map<string, Waiting>();

  of(uid: string): PodAllocation {
    return this.#held.get(uid) ?? none;
  }

  /** What all pods but this one have. */
  besides(uid: string): PodAllocation {
    let [cpuMillis, memoryBytes] = [0, 0];
    for (const [other, share] of this.#held) {
      if (other === uid) continue;
      cpuMillis += share.cpuMillis;
      memoryBytes += share.memoryBytes;
    }
    return { cpuMillis, memoryBytes };
  }

  /** From now on the pod has this. Where it had more, those that wait look again, the most important one first. */
  hold(uid: string, share: PodAllocation): void {
    const before = this.of(uid);
    this.#held.set(uid, share);
    if (share.cpuMillis >= before.cpuMillis && share.memoryBytes >= before.memoryBytes) return;
    for (const { wake } of [...this.#waiting.values()].sort((a, b) => b.priority - a.priority)) wake();
  }

  /** The pod has ended. */
  free(uid: string): void {
    this.#waiting.delete(uid);
    this.hold(uid, none);
    this.#held.delete(uid);
  }

  wait(uid: string, waiting: Waiting): void {
    if (!this.#waiting.has(uid)) this.#waiting.set(uid, waiting);
  }

  waitsNoMore(uid: string): void {
    this.#waiting.delete(uid);
  }
}
