import type { Clock } from "../../env/clock.ts";

/**
 * Detects when Raft's ticks, in which leader leases are measured (raft/DESIGN.md), fall out of step with real time.
 * That happens if the process is stopped, the event loop is blocked, the host is suspended (which only the wall clock
 * shows), or a clock is set back.
 *
 * Guarantee: if `slipped` returns false, an interval of `n` ticks that ends now lasted at most `n + 2` tick periods.
 */
export class TickMonitor {
  readonly #clock: Clock;
  readonly #tickMs: number;
  #ticks = 0;
  #sinceMs: number;
  #sinceWallMs: number;
  #lastTickMs: number;

  constructor(clock: Clock, tickMs: number) {
    this.#clock = clock;
    this.#tickMs = tickMs;
    this.#sinceMs = this.#lastTickMs = clock.monotonicMs();
    this.#sinceWallMs = clock.now();
  }

  ticked(): void {
    this.#ticks++;
    this.#lastTickMs = this.#clock.monotonicMs();
  }

  /**
   * Call this before relying on a lease. Returns true if ticks and time have diverged, and then restarts the
   * measurement.
   */
  slipped(): boolean {
    const nowMs = this.#clock.monotonicMs();
    const elapsedMs = nowMs - this.#sinceMs;
    // Up to one tick period of this is normal: it is the current, unfinished tick.
    const lateMs = elapsedMs - this.#ticks * this.#tickMs;
    const jumpedMs = this.#clock.now() - this.#sinceWallMs - elapsedMs;
    if (lateMs > -this.#tickMs / 10 && lateMs <= 2 * this.#tickMs && Math.abs(jumpedMs) <= this.#tickMs) return false;
    // Restart from the beginning of the current tick, so that a message sent now is never treated as sent later.
    const sinceTickMs = Math.min(this.#tickMs, Math.max(0, nowMs - this.#lastTickMs));
    this.#ticks = 0;
    this.#sinceMs = nowMs - sinceTickMs;
    this.#sinceWallMs = this.#clock.now() - sinceTickMs;
    return true;
  }
}
