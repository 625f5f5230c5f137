/** Limits how often a group runs rounds for waiting responses, because each round writes megabytes to two disks. */

const minGapMs = 100;
/** Containers are paused for at most a tenth of the time. */
const gapPerPause = 10;
const budgetRounds = 600;
const msPerRegainedRound = 500;

export class RoundPace {
  /** The monotonic time at which the next round may begin. */
  nextAtMs = Number.NEGATIVE_INFINITY;
  #budgetFullAtMs = Number.NEGATIVE_INFINITY;

  noteRound(beganAtMs: number, pausedMs: number): void {
    this.#budgetFullAtMs = Math.max(this.#budgetFullAtMs, beganAtMs) + msPerRegainedRound;
    this.nextAtMs = Math.max(
      beganAtMs + Math.max(minGapMs, gapPerPause * pausedMs),
      this.#budgetFullAtMs - (budgetRounds - 1) * msPerRegainedRound,
    );
  }
}
