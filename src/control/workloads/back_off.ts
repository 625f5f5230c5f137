import { nextBackoffMs } from "../../lib/backoff.ts";

/**
 * Tracks an exponential back-off for each key. A key's back-off resets if no attempt is recorded for twice the maximum
 * delay.
 */
export class BackOff {
  readonly #baseMs: number;
  readonly #maxMs: number;
  readonly #lastAttempts = new Map<string, { readonly atMs: number; readonly delayMs: number }>();

  constructor(baseMs: number, maxMs: number) {
    this.#baseMs = baseMs;
    this.#maxMs = maxMs;
  }

  /** The remaining delay before the next attempt, or 0. `nowMs` is monotonic time. */
  remainingDelayMs(key: string, nowMs: number): number {
    const last = this.#lastAttempts.get(key);
    return last === undefined ? 0 : Math.max(0, last.atMs + last.delayMs - nowMs);
  }

  /** Records an attempt, and increases the delay. */
  record(key: string, nowMs: number): void {
    for (const [each, { atMs }] of this.#lastAttempts)
      if (nowMs - atMs > 2 * this.#maxMs) this.#lastAttempts.delete(each);
    const before = this.#lastAttempts.get(key);
    const delayMs = before === undefined ? this.#baseMs : nextBackoffMs(before.delayMs, this.#maxMs);
    this.#lastAttempts.set(key, { atMs: nowMs, delayMs });
  }
}
