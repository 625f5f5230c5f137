import type { Clock, Timer } from "../../env/clock.ts";

const tickMs = 250;

/** Request deadlines. They share one timer, which runs only while a deadline is pending. */
export class Deadlines {
  readonly #clock: Clock;
  /**
   * Unordered. Finished deadlines stay until the next tick. Not a Set, for the reason given in `lib/in_flight_map.ts`.
   */
  #waiting: Deadline[] = [];
  #timer: Timer | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Calls `onExpired` once, at most 250 ms after `untilMs` (monotonic), unless it is cancelled first. */
  add(untilMs: number, onExpired: () => void): Timer {
    const deadline = new Deadline(untilMs, onExpired);
    this.#waiting.push(deadline);
    this.#timer ??= this.#clock.schedule(tickMs, () => this.#tick());
    return deadline;
  }

  #tick(): void {
    this.#timer = undefined;
    this.#waiting = this.#waiting.filter(({ onExpired }) => onExpired !== undefined);
    if (this.#waiting.length === 0) return;
    this.#timer = this.#clock.schedule(tickMs, () => this.#tick());
    const now = this.#clock.monotonicMs();
    for (const deadline of this.#waiting) if (deadline.untilMs <= now) deadline.expire();
  }
}

class Deadline implements Timer {
  readonly untilMs: number;
  /** Cleared on expiry or cancellation, to release what the callback references. */
  onExpired: (() => void) | undefined;

  constructor(untilMs: number, onExpired: () => void) {
    this.untilMs = untilMs;
    this.onExpired = onExpired;
  }

  expire(): void {
    const { onExpired } = this;
    this.onExpired = undefined;
    onExpired?.();
  }

  cancel(): void {
    this.onExpired = undefined;
  }
}
