import type { Clock, Timer } from "../../env/clock.ts";

const tickMs = 250;

/** Request deadlines. They share one timer, which runs only while a deadline is pending. */
export class Deadlines {
  readonly #clock: Clock;
  /**
   * The deadlines, in no particular order. Expired and cancelled deadlines stay in the array until the next tick. A Set
   * would use more memory, because JavaScriptCore retains a Set's deleted entries until the next full garbage
   * collection (see `lib/in_flight_map.ts`).
   */
  #deadlines: Deadline[] = [];
  #timer: Timer | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Calls `onExpired` once, at most 250 ms after `expiresAtMs` (monotonic), unless it is cancelled first. */
  add(expiresAtMs: number, onExpired: () => void): Timer {
    const deadline = new Deadline(expiresAtMs, onExpired);
    this.#deadlines.push(deadline);
    this.#timer ??= this.#clock.schedule(tickMs, () => this.#tick());
    return deadline;
  }

  #tick(): void {
    this.#timer = undefined;
    this.#deadlines = this.#deadlines.filter(({ onExpired }) => onExpired !== undefined);
    if (this.#deadlines.length === 0) return;
    this.#timer = this.#clock.schedule(tickMs, () => this.#tick());
    const now = this.#clock.monotonicMs();
    for (const deadline of this.#deadlines) if (deadline.expiresAtMs <= now) deadline.expire();
  }
}

class Deadline implements Timer {
  readonly expiresAtMs: number;
  /**
   * The expiry callback. It is cleared on expiry or cancellation, so that its captured variables can be
   * garbage-collected.
   */
  onExpired: (() => void) | undefined;

  constructor(expiresAtMs: number, onExpired: () => void) {
    this.expiresAtMs = expiresAtMs;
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
