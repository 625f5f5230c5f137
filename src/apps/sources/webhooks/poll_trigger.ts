import { type Clock, sleep } from "../../../env/clock.ts";
import { childAbortController } from "../../../lib/abort.ts";

/** Wakes a polling loop early. If the trigger fires while the loop is busy, the loop's next sleep is skipped. */
export class PollTrigger {
  #count = 0;
  readonly #sleepers = new Set<AbortController>();

  /** How many times the trigger has fired. Read it before the loop's work, and pass it to `sleep` afterwards. */
  get count(): number {
    return this.#count;
  }

  fire(): void {
    this.#count++;
    for (const sleeper of this.#sleepers) sleeper.abort();
  }

  /** Sleeps until the delay has passed, `signal` is aborted, or `count` differs from `seenCount`. */
  async sleep(clock: Clock, delayMs: number, seenCount: number, signal: AbortSignal): Promise<void> {
    if (this.#count !== seenCount) return;
    const sleeper = childAbortController(signal);
    this.#sleepers.add(sleeper);
    await sleep(clock, delayMs, sleeper.signal);
    this.#sleepers.delete(sleeper);
    sleeper.abort();
  }
}
