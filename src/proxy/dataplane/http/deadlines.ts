import type { Clock, Timer } from "../../../env/clock.ts";

export interface DeadlineItem {
  /** The deadline, in monotonic time. */
  deadlineMs: number;
  /** The item's index in the `Deadlines` array, or -1 if the item is not watched. Only `Deadlines` may change it. */
  deadlineIndex: number;
  /** Called once after the deadline. The item is no longer watched by then. */
  onExpired(): void;
}

/**
 * Tracks many deadlines with a single timer, which runs only while items are watched.
 *
 * The items are kept in an array rather than a Set. Every request adds and removes an item, and JavaScriptCore's Set
 * would retain all removed items until the next full garbage collection.
 */
export class Deadlines {
  readonly #clock: Clock;
  readonly #watched: DeadlineItem[] = [];
  #timer: Timer | undefined;
  #nextSweepAtMs = Number.POSITIVE_INFINITY;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Starts watching an item. Call this again if `deadlineMs` is moved earlier. Extending the deadline needs no call.
   */
  watch(item: DeadlineItem): void {
    if (item.deadlineIndex < 0) item.deadlineIndex = this.#watched.push(item) - 1;
    if (item.deadlineMs + precisionMs < this.#nextSweepAtMs) this.#schedule(item.deadlineMs);
  }

  get items(): readonly DeadlineItem[] {
    return this.#watched;
  }

  unwatch(item: DeadlineItem): void {
    if (item.deadlineIndex < 0) return;
    const last = this.#watched.pop();
    if (last !== undefined && last !== item) {
      last.deadlineIndex = item.deadlineIndex;
      this.#watched[item.deadlineIndex] = last;
    }
    item.deadlineIndex = -1;
  }

  #schedule(deadlineMs: number): void {
    const nowMs = this.#clock.monotonicMs();
    const waitMs = Math.min(maxWaitMs, Math.max(precisionMs, deadlineMs - nowMs));
    this.#timer?.cancel();
    this.#nextSweepAtMs = nowMs + waitMs;
    this.#timer = this.#clock.schedule(waitMs, this.#sweep);
  }

  readonly #sweep = (): void => {
    this.#timer = undefined;
    // Prevents `watch` calls in the callbacks below from setting a timer.
    this.#nextSweepAtMs = Number.NEGATIVE_INFINITY;
    const nowMs = this.#clock.monotonicMs();
    try {
      for (const item of this.#watched.filter(({ deadlineMs }) => deadlineMs <= nowMs)) {
        // An earlier callback may have removed the item or extended its deadline.
        if (item.deadlineIndex < 0 || item.deadlineMs > nowMs) continue;
        this.unwatch(item);
        item.onExpired();
      }
    } finally {
      this.#nextSweepAtMs = Number.POSITIVE_INFINITY;
      if (this.#watched.length > 0)
        this.#schedule(
          this.#watched.reduce((earliestMs, { deadlineMs }) => Math.min(earliestMs, deadlineMs), Infinity),
        );
    }
  };
}

/** The minimum timer delay. An item may expire this much later than its deadline. */
const precisionMs = 50;
/** The maximum timer delay, so that the timer stops soon after the last item is removed. */
const maxWaitMs = 5000;
