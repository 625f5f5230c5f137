import type { Clock, Timer } from "../env/clock.ts";

/** Shorter work is never spaced out. */
const minWorkMs = 5;
/** Work that repeats then takes a tenth of the process's time. */
const pausePerWorkMs = 9;
const maxPauseMs = 2000;

/**
 * Spaces out work that covers all objects, so that a burst of changes does not repeat it for each one. The first change
 * after a quiet period does not wait.
 */
export class Pace {
  readonly #clock: Clock;
  #nextAtMs = 0;
  #deferred: Timer | undefined;

  constructor(clock: Clock, signal: AbortSignal) {
    this.#clock = clock;
    signal.addEventListener("abort", () => this.#deferred?.cancel(), { once: true });
  }

  /** Runs synchronous work, and derives the next pause from its duration. */
  run<T>(work: () => T): T {
    const startMs = this.#clock.monotonicMs();
    const result = work();
    const endMs = this.#clock.monotonicMs();
    const workMs = endMs - startMs;
    this.#nextAtMs = workMs < minWorkMs ? 0 : endMs + Math.min(pausePerWorkMs * workMs, maxPauseMs);
    return result;
  }

  /** Calls `start` at the end of the pause, or at once if there is none. Calls within one pause are merged. */
  defer(start: () => void): void {
    const pauseMs = this.#nextAtMs - this.#clock.monotonicMs();
    if (pauseMs <= 0) start();
    else
      this.#deferred ??= this.#clock.schedule(pauseMs, () => {
        this.#deferred = undefined;
        start();
      });
  }
}
