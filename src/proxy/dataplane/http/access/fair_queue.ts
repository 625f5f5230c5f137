import type { Clock } from "../../../../env/clock.ts";

export interface FairQueueLimits {
  readonly total: number;
  readonly perClient: number;
  /** The maximum time in the queue. A job that has waited longer is not started. */
  readonly maxWaitMs: number;
}

/** Runs one job at a time and serves clients round robin, so that no client can starve the others. */
export class FairQueue {
  readonly #clock: Clock;
  readonly #limits: FairQueueLimits;
  /** The start callbacks of the waiting jobs, by client. The first client in the map is served next. */
  readonly #waiting = new Map<string, (() => void)[]>();
  #size = 0;
  #isRunning = false;

  constructor(clock: Clock, limits: FairQueueLimits) {
    this.#clock = clock;
    this.#limits = limits;
  }

  /**
   * Queues a job and returns its result. Returns "busy" without running the job if the queue is full or the wait was
   * too long.
   */
  async run<T>(client: string, job: () => Promise<T>): Promise<T | "busy"> {
    const queuedMs = this.#clock.monotonicMs();
    if (this.#isRunning) {
      const jobs = this.#waiting.get(client) ?? [];
      if (this.#size >= this.#limits.total || jobs.length >= this.#limits.perClient) return "busy";
      this.#waiting.set(client, jobs);
      this.#size++;
      await new Promise<void>((start) => jobs.push(start));
    }
    this.#isRunning = true;
    try {
      return this.#clock.monotonicMs() - queuedMs > this.#limits.maxWaitMs ? "busy" : await job();
    } finally {
      this.#startNext();
    }
  }

  #startNext(): void {
    const [next] = this.#waiting;
    this.#isRunning = next !== undefined;
    if (next === undefined) return;
    const [client, jobs] = next;
    this.#waiting.delete(client);
    this.#size--;
    jobs.shift()?.();
    if (jobs.length > 0) this.#waiting.set(client, jobs);
  }
}
