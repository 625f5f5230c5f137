import type { Clock, Timer } from "../env/clock.ts";

interface TimerEntry {
  readonly dueAtMs: number;
  readonly sequence: number;
  readonly callback: () => void;
  cancelled: boolean;
}

/** The initial time of virtual wall clocks: 2026-01-01T00:00:00Z. */
const defaultStartMs = Date.UTC(2026, 0, 1);

// Save the real setImmediate, because the globals are replaced by stubs during a simulation.
const realSetImmediate = setImmediate;

/**
 * Runs all pending promise callbacks by waiting for one macrotask. That is enough, because simulated code schedules
 * only microtasks.
 */
function drainMicrotasks(): Promise<void> {
  return new Promise((resolve) => realSetImmediate(resolve));
}

/**
 * A clock whose time passes only during `advance`, `runUntil` and `complete`. Timers fire in order of due time, and
 * timers with the same due time fire in the order in which they were scheduled. All pending microtasks run before the
 * next timer fires. A simulation therefore always runs the same way for the same random seed.
 */
export class VirtualClock implements Clock {
  #elapsedMs = 0;
  #wallMs: number;
  #sequence = 0;
  /** The pending timers, as a binary heap ordered by due time and then by scheduling order. */
  readonly #heap: TimerEntry[] = [];
  #running = false;

  constructor(startMs = defaultStartMs) {
    this.#wallMs = startMs;
  }

  now(): number {
    return this.#wallMs + this.#elapsedMs;
  }

  monotonicMs(): number {
    return this.#elapsedMs;
  }

  schedule(delayMs: number, callback: () => void): Timer {
    const delay = Number.isFinite(delayMs) && delayMs > 0 ? delayMs : 0;
    const entry: TimerEntry = {
      dueAtMs: this.#elapsedMs + delay,
      sequence: this.#sequence++,
      callback,
      cancelled: false,
    };
    push(this.#heap, entry);
    return {
      cancel: () => {
        entry.cancelled = true;
      },
    };
  }

  /** Injects a fault that makes the wall clock jump. Timers and the monotonic clock are not affected. */
  jumpWallClock(byMs: number): void {
    this.#wallMs += byMs;
  }

  /** A view of this clock whose wall time is off by `skewMs`. */
  skewed(skewMs: number): Clock {
    return {
      now: () => this.now() + skewMs,
      monotonicMs: () => this.monotonicMs(),
      schedule: (delayMs, callback) => this.schedule(delayMs, callback),
    };
  }

  /** Advances the time by exactly `durationMs`, firing the timers that become due. */
  async advance(durationMs: number): Promise<void> {
    await this.#run(this.#elapsedMs + durationMs, () => false);
  }

  /**
   * Runs until `condition` holds, checking it after each timer. Throws if it does not hold within `limitMs` of virtual
   * time, or if no timer is left.
   */
  async runUntil(condition: () => boolean, limitMs: number, description = "the condition"): Promise<void> {
    const startMs = this.#elapsedMs;
    const outcome = await this.#run(startMs + limitMs, condition, /* stopWhenIdle */ true);
    if (outcome === "met") return;
    const why = outcome === "idle" ? "no timer is pending" : `${limitMs} ms of virtual time have passed`;
    throw new Error(`Timed out waiting for ${description}: ${why} (since ${startMs} ms, now ${this.#elapsedMs} ms)`);
  }

  /**
   * Advances the time until the promise settles. Do not wrap this call in Bun's `expect().rejects`: that combination
   * hangs if any socket is open.
   */
  async complete<T>(promise: Promise<T>, limitMs: number, description = "a promise"): Promise<T> {
    let settled = false;
    const markSettled = () => {
      settled = true;
    };
    promise.then(markSettled, markSettled);
    await this.runUntil(() => settled, limitMs, description);
    return promise;
  }

  async #run(untilMs: number, condition: () => boolean, stopWhenIdle = false): Promise<"met" | "time" | "idle"> {
    if (this.#running) throw new Error("The virtual clock is already being advanced: await the first call");
    this.#running = true;
    try {
      while (true) {
        await drainMicrotasks();
        if (condition()) return "met";
        const next = this.#peek();
        if (next === undefined || next.dueAtMs > untilMs) {
          if (next === undefined && stopWhenIdle) return "idle";
          this.#elapsedMs = untilMs;
          return "time";
        }
        pop(this.#heap);
        this.#elapsedMs = next.dueAtMs;
        next.callback();
      }
    } finally {
      this.#running = false;
    }
  }

  #peek(): TimerEntry | undefined {
    while (this.#heap[0]?.cancelled) pop(this.#heap);
    return this.#heap[0];
  }
}

function firesBefore(a: TimerEntry, b: TimerEntry): boolean {
  return a.dueAtMs < b.dueAtMs || (a.dueAtMs === b.dueAtMs && a.sequence < b.sequence);
}

function push(heap: TimerEntry[], entry: TimerEntry): void {
  let at = heap.length;
  heap.push(entry);
  while (at > 0) {
    const parentIndex = (at - 1) >> 1;
    const parent = heap[parentIndex];
    if (parent === undefined || !firesBefore(entry, parent)) break;
    heap[at] = parent;
    at = parentIndex;
  }
  heap[at] = entry;
}

function pop(heap: TimerEntry[]): void {
  const last = heap.pop();
  if (last === undefined || heap.length === 0) return;
  let at = 0;
  while (true) {
    let child = 2 * at + 1;
    let smaller = heap[child];
    const right = heap[child + 1];
    if (smaller !== undefined && right !== undefined && firesBefore(right, smaller)) {
      child++;
      smaller = right;
    }
    if (smaller === undefined || !firesBefore(smaller, last)) break;
    heap[at] = smaller;
    at = child;
  }
  heap[at] = last;
}
