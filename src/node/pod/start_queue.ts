/**
 * Limits how many pods Docker starts concurrently. Each start costs Docker about 100 ms of CPU time. If all ran at
 * once, no pod would be ready before the last one. With a queue the first pods are ready immediately, and the last one
 * no later.
 */
import type { Clock } from "../../env/clock.ts";

/** A start that hangs (a mount of a server that is away) must not stand in the way of others. */
const slotTimeoutMs = 10_000;

/** Docker also waits for the disk and the kernel during a start, so one step for each CPU would leave CPUs idle. */
export const concurrentStarts = (cpus: number) => 2 * cpus + 2;

export class StartQueue {
  readonly #clock: Clock;
  readonly #most: number;
  #running = 0;
  #lastTicket = 0;
  /** Who came first is the first again with its next step. */
  readonly #waiting: { readonly ticket: number; readonly begin: () => void }[] = [];

  constructor(clock: Clock, concurrency: number) {
    this.#clock = clock;
    this.#most = concurrency;
  }

  /** A pod's place in the queue, for all its steps. */
  newTicket(): number {
    return ++this.#lastTicket;
  }

  /** Does one step of a start when it is its turn. */
  async take<T>(ticket: number, step: () => Promise<T>): Promise<T> {
    if (this.#running >= this.#most) await this.#wait(ticket);
    else this.#running++;
    let isOver = false;
    const leave = () => {
      if (isOver) return;
      isOver = true;
      if (this.#waiting.length === 0) this.#running--;
      // After a moment: whoever has done this step may have another one, and comes before those that wait.
      else this.#clock.schedule(0, () => this.#handOn());
    };
    const slotTimer = this.#clock.schedule(slotTimeoutMs, leave);
    try {
      return await step();
    } finally {
      slotTimer.cancel();
      leave();
    }
  }

  #handOn(): void {
    const next = this.#waiting.shift();
    if (next === undefined) this.#running--;
    else next.begin();
  }

  /** Until somebody hands on a turn. */
  #wait(ticket: number): Promise<void> {
    return new Promise((begin) => {
      const after = this.#waiting.findIndex((other) => other.ticket > ticket);
      this.#waiting.splice(after < 0 ? this.#waiting.length : after, 0, { ticket, begin });
    });
  }
}
