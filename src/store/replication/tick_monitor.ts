import type { Clock } from "../../env/clock.ts";

/**
 * Detects when Raft's ticks diverge from real time. This matters because leader leases are measured in ticks
 * (raft/DESIGN.md). Ticks diverge if the process is stopped, the event loop is blocked, the host is suspended, or a
 * clock is set back. The monotonic clock stops while the host is suspended, so the wall clock is checked too.
 *
 * Guarantee: if `detectDrift` returns false, the last `n` ticks took at most `n + 2` tick periods.
 */
export class TickMonitor {
  readonly #clock: Clock;
  readonly #tickMs: number;
  #ticks = 0;
  #startMs: number;
  #startWallMs: number;
  #lastTickMs: number;

  constructor(clock: Clock, tickMs: number) {
    this.#clock = clock;
    this.#tickMs = tickMs;
    this.#startMs = this.#lastTickMs = clock.monotonicMs();
    this.#startWallMs = clock.now();
  }

  recordTick(): void {
    this.#ticks++;
    this.#lastTickMs = this.#clock.monotonicMs();
  }

  /**
   * Returns true, and restarts the measurement, if ticks and real time have diverged. Call this before relying on a
   * lease.
   */
  detectDrift(): boolean {
    const nowMs = this.#clock.monotonicMs();
    const elapsedMs = nowMs - this.#startMs;
    // Being up to one tick period late is normal, because the current tick has not finished yet.
    const tickLagMs = elapsedMs - this.#ticks * this.#tickMs;
    const wallClockJumpMs = this.#clock.now() - this.#startWallMs - elapsedMs;
    if (tickLagMs > -this.#tickMs / 10 && tickLagMs <= 2 * this.#tickMs && Math.abs(wallClockJumpMs) <= this.#tickMs)
      return false;
    // Restart the measurement from the start of the current tick, not from now. The part of this tick that has already
    // passed must count as elapsed time, or the next measurement would underestimate the lag.
    const sinceTickMs = Math.min(this.#tickMs, Math.max(0, nowMs - this.#lastTickMs));
    this.#ticks = 0;
    this.#startMs = nowMs - sinceTickMs;
    this.#startWallMs = this.#clock.now() - sinceTickMs;
    return true;
  }
}
