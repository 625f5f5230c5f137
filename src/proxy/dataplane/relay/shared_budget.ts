import type { ConnectionBudget } from "./tcp.ts";

/** The index of each thread's counters. */
const threadIndexes = { main: 0, worker: 1 } as const;

/**
 * One connection limit for both threads of the proxy. Each thread counts its own connections, and may use the capacity
 * that the other leaves free.
 */
export class SharedBudget implements ConnectionBudget {
  readonly totalLimit: number;
  /** Shared counters: the open connections of each thread, followed by the refused connections of each thread. */
  readonly counts: Int32Array;
  readonly #threadIndex: number;

  constructor(
    total: number,
    counts: Int32Array = new Int32Array(new SharedArrayBuffer(16)),
    thread: keyof typeof threadIndexes = "main",
  ) {
    this.totalLimit = total;
    this.counts = counts;
    this.#threadIndex = threadIndexes[thread];
  }

  /** This thread's limit: the total limit minus the other thread's open connections. */
  get limit(): number {
    return this.totalLimit - Atomics.load(this.counts, 1 - this.#threadIndex);
  }

  get open(): number {
    return Atomics.load(this.counts, this.#threadIndex);
  }

  set open(count: number) {
    Atomics.store(this.counts, this.#threadIndex, count);
  }

  get refused(): number {
    return Atomics.load(this.counts, 2 + this.#threadIndex);
  }

  set refused(count: number) {
    Atomics.store(this.counts, 2 + this.#threadIndex, count);
  }

  /** The totals of both threads. */
  get totals(): { readonly open: number; readonly refused: number } {
    const sumOfThreads = (at: number) => Atomics.load(this.counts, at) + Atomics.load(this.counts, at + 1);
    return { open: sumOfThreads(0), refused: sumOfThreads(2) };
  }
}
