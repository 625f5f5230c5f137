/** Limits how often a group runs rounds for waiting responses, because each round writes megabytes to two disks. */

const minGapMs = 100;
/** Containers are paused for at most half of the time in a burst, and for a tenth of the time under constant writes. */
const gapPerPause = { burst: 2, constant: 10 };
const pauseBudgetMs = 3000;
const budgetRounds = 600;
const msPerRegainedRound = 500;

export class RoundPace {
  /** The monotonic time at which the next round may begin. */
  nextAtMs = Number.NEGATIVE_INFINITY;
  #budgetFullAtMs = Number.NEGATIVE_INFINITY;
  #pauseBudgetFullAtMs = Number.NEGATIVE_INFINITY;

  noteRound(beganAtMs: number, pausedMs: number): void {
    this.#budgetFullAtMs = Math.max(this.#budgetFullAtMs, beganAtMs) + msPerRegainedRound;
    this.#pauseBudgetFullAtMs = Math.max(this.#pauseBudgetFullAtMs, beganAtMs) + gapPerPause.constant * pausedMs;
    this.nextAtMs = Math.max(
      beganAtMs + Math.max(minGapMs, gapPerPause.burst * pausedMs),
      this.#pauseBudgetFullAtMs - gapPerPause.constant * pauseBudgetMs,
      this.#budgetFullAtMs - (budgetRounds - 1) * msPerRegainedRound,
    );
  }
}
