import type { Clock, Timer } from "../env/clock.ts";
import { backoffDelayMs } from "../lib/backoff.ts";

/** Receives a callback as each key moves through the queue. */
export interface QueueObserver {
  added(key: string): void;
  dequeued(key: string): void;
  done(key: string): void;
}

/**
 * A queue of keys to reconcile, with client-go's contract:
 * - A key that is added several times before it is taken is returned once.
 * - Only one worker processes a key at a time. If it is added during processing, it is queued again after `done`.
 * - Keys are returned in FIFO order.
 * - After `shutDown`, new keys are ignored and queued keys are dropped.
 */
export class WorkQueue {
  readonly #clock: Clock;
  readonly #retryBaseMs: number;
  readonly #retryMaxMs: number;
  /** The queued keys, in order. */
  readonly #queue = new Set<string>();
  readonly #processing = new Set<string>();
  /** Keys that were added while they were being processed. */
  readonly #dirty = new Set<string>();
  readonly #delayed = new Map<string, { readonly atMs: number; readonly timer: Timer }>();
  readonly #failures = new Map<string, number>();
  readonly #idleWorkers: ((key: string | undefined) => void)[] = [];
  #closed = false;
  #observer: QueueObserver | undefined;

  /** The first retry waits `retryBaseMs`. The delay doubles with each failure, up to `retryMaxMs`. */
  constructor(clock: Clock, options: { readonly retryBaseMs?: number; readonly retryMaxMs?: number } = {}) {
    this.#clock = clock;
    this.#retryBaseMs = options.retryBaseMs ?? 5;
    this.#retryMaxMs = options.retryMaxMs ?? 60_000;
  }

  /** Whether any key is queued, being processed or delayed. */
  get busy(): boolean {
    return this.#queue.size + this.#processing.size + this.#delayed.size > 0;
  }

  get length(): number {
    return this.#queue.size;
  }

  observe(observer: QueueObserver): void {
    this.#observer = observer;
  }

  add(key: string): void {
    if (this.#closed) return;
    if (this.#processing.has(key)) {
      this.#dirty.add(key);
      return;
    }
    if (this.#queue.has(key)) return;
    this.#observer?.added(key);
    const worker = this.#idleWorkers.shift();
    if (worker === undefined) {
      this.#queue.add(key);
      return;
    }
    this.#processing.add(key);
    this.#observer?.dequeued(key);
    worker(key);
  }

  /** Adds the key after `delayMs`. If the key is already scheduled, it is added once, at whichever time comes first. */
  addAfter(key: string, delayMs: number): void {
    if (this.#closed) return;
    if (delayMs <= 0) {
      this.add(key);
      return;
    }
    const atMs = this.#clock.monotonicMs() + delayMs;
    const existing = this.#delayed.get(key);
    if (existing !== undefined && existing.atMs <= atMs) return;
    existing?.timer.cancel();
    const timer = this.#clock.schedule(delayMs, () => {
      this.#delayed.delete(key);
      this.add(key);
    });
    this.#delayed.set(key, { atMs, timer });
  }

  /** Adds the key after a back-off that grows with each call, until `forget` is called. */
  addRateLimited(key: string): void {
    const failures = this.#failures.get(key) ?? 0;
    this.#failures.set(key, failures + 1);
    this.addAfter(key, backoffDelayMs(Math.min(failures, 40), this.#retryBaseMs, this.#retryMaxMs));
  }

  /** Resets the key's back-off after a success. */
  forget(key: string): void {
    this.#failures.delete(key);
  }

  /** The number of `addRateLimited` calls for the key since the last `forget`. */
  failures(key: string): number {
    return this.#failures.get(key) ?? 0;
  }

  /** Waits for the next key. Call `done` after processing it. Resolves to undefined after `shutDown`. */
  next(): Promise<string | undefined> {
    if (this.#closed) return Promise.resolve(undefined);
    const [key] = this.#queue;
    if (key === undefined) return new Promise((resolve) => this.#idleWorkers.push(resolve));
    this.#queue.delete(key);
    this.#processing.add(key);
    this.#observer?.dequeued(key);
    return Promise.resolve(key);
  }

  done(key: string): void {
    this.#processing.delete(key);
    this.#observer?.done(key);
    if (this.#dirty.delete(key)) this.add(key);
  }

  shutDown(): void {
    this.#closed = true;
    for (const { timer } of this.#delayed.values()) timer.cancel();
    this.#delayed.clear();
    this.#queue.clear();
    this.#dirty.clear();
    for (const worker of this.#idleWorkers.splice(0)) worker(undefined);
  }
}
