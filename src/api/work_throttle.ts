import type { Clock } from "../env/clock.ts";

/**
 * Work that keeps the server busy for some time, such as reading a long body, one after the other: whoever wants something short is served in between,
 * and not after all that have come at once. Who has many waits behind those who have few.
 */
export class WorkThrottle {
  readonly #clock: Clock;
  readonly #pause: number;
  /** By whose they are; whoever had a turn goes to the end. */
  readonly #waiting = new Map<string, (() => void)[]>();
  #isRunning = false;

  /** `pause`: how long after a turn the next one comes, as a part of what that took; 0: as soon as others were looked after once. */
  constructor(clock: Clock, pause = 1) {
    this.#clock = clock;
    this.#pause = pause;
  }

  /** Resolves when it is one's turn. What is done until the next `await` belongs to it. */
  next(user: string): Promise<void> {
    return new Promise((begin) => {
      const own = this.#waiting.get(user);
      if (own) own.push(begin);
      else this.#waiting.set(user, [begin]);
      if (!this.#isRunning) void this.#run();
    });
  }

  async #run(): Promise<void> {
    this.#isRunning = true;
    for (let [first] = this.#waiting; first !== undefined; [first] = this.#waiting) {
      const [user, [begin, ...others]] = first;
      this.#waiting.delete(user);
      if (others.length > 0) this.#waiting.set(user, others);
      const beganMs = this.#clock.monotonicMs();
      begin?.();
      // Comes when the work is done, for nothing else runs meanwhile.
      await this.#after(0);
      if (this.#pause > 0) await this.#after((this.#clock.monotonicMs() - beganMs) * this.#pause);
    }
    this.#isRunning = false;
  }

  #after(delayMs: number): Promise<void> {
    return new Promise((resolve) => this.#clock.schedule(delayMs, resolve));
  }
}
