import type { Clock } from "../env/clock.ts";

/**
 * Serializes CPU-heavy tasks, such as parsing a large body, and yields to the event loop between them, so that short
 * requests are not delayed by a burst. Users are served round-robin.
 */
export class WorkThrottle {
  readonly #clock: Clock;
  readonly #idleRatio: number;
  /** The queued tasks by user. A user who was just served moves to the end. */
  readonly #queuesByUser = new Map<string, (() => void)[]>();
  #isRunning = false;

  /**
   * `idleRatio` is the idle time after each task, as a multiple of the task's duration. With 0, the throttle yields for
   * only one timer tick.
   */
  constructor(clock: Clock, idleRatio = 1) {
    this.#clock = clock;
    this.#idleRatio = idleRatio;
  }

  /** Resolves when the caller may run its task. The task lasts until the caller's next `await`. */
  acquire(user: string): Promise<void> {
    return new Promise((startTask) => {
      const userQueue = this.#queuesByUser.get(user);
      if (userQueue) userQueue.push(startTask);
      else this.#queuesByUser.set(user, [startTask]);
      if (!this.#isRunning) void this.#run();
    });
  }

  async #run(): Promise<void> {
    this.#isRunning = true;
    for (let [first] = this.#queuesByUser; first !== undefined; [first] = this.#queuesByUser) {
      const [user, [startTask, ...others]] = first;
      this.#queuesByUser.delete(user);
      if (others.length > 0) this.#queuesByUser.set(user, others);
      const startMs = this.#clock.monotonicMs();
      startTask?.();
      // The timer fires only after the task's synchronous work has finished.
      await this.#sleep(0);
      if (this.#idleRatio > 0) await this.#sleep((this.#clock.monotonicMs() - startMs) * this.#idleRatio);
    }
    this.#isRunning = false;
  }

  #sleep(delayMs: number): Promise<void> {
    return new Promise((resolve) => this.#clock.schedule(delayMs, resolve));
  }
}
