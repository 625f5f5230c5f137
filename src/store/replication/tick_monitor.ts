import type { Clock } from "../../env/clock.ts";

/**
 * Whether raft's ticks have kept up with time, which leases are counted in (raft/DESIGN.md). They have not when the process was stopped,
 * or its event loop held up; when the machine was suspended, which the monotonic clock does not count and the wall clock does; and
 * when a clock was set back.
 *
 * Between two moments with `n` ticks between them no more than `n + 2` ticks' time has passed, as long as `slipped` says no at the second.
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

  /** Asked before anything is believed of the time. True: time has passed that was not ticked; from now on it is counted anew. */
  slipped(): boolean {
    const nowMs = this.#clock.monotonicMs();
    const elapsedMs = nowMs - this.#sinceMs;
    // One tick's time is always on its way.
    const lateMs = elapsedMs - this.#ticks * this.#tickMs;
    const jumpedMs = this.#clock.now() - this.#sinceWallMs - elapsedMs;
    if (lateMs > -this.#tickMs / 10 && lateMs <= 2 * this.#tickMs && Math.abs(jumpedMs) <= this.#tickMs) return false;
    // Never as if less of the present tick had passed than has: what is sent now must not count as sent later.
    const sinceTickMs = Math.min(this.#tickMs, Math.max(0, nowMs - this.#lastTickMs));
    this.#ticks = 0;
    this.#sinceMs = nowMs - sinceTickMs;
    this.#sinceWallMs = this.#clock.now() - sinceTickMs;
    return true;
  }
}
