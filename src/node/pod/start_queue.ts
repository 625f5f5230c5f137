/**
 * Limits how many pods Docker starts concurrently. Each start costs Docker about 100 ms of CPU time. If all ran at
 * once, no pod would be ready before the last one. With a queue the first pods are ready immediately, and the last one
 * no later.
 *
 * A step that hangs, for example on an NFS mount, must not block other pods, so it loses its slot after a timeout. That
 * timeout follows the duration of recent steps. If it were fixed, an overloaded host would be given ever more steps,
 * until all of them timed out and no pod started.
 */
import type { Clock, Timer } from "../../env/clock.ts";

const minSlotMs = 10_000;
/** A step is considered hung when it has taken this many times as long as the slowest recent one. */
const hungFactor = 4;
/** The number of steps whose duration is tracked, which is about two pods' worth. */
const recentSteps = 8;

/** Docker also waits for the disk and the kernel during a start, so one step for each CPU would leave CPUs idle. */
export const concurrentStarts = (cpus: number) => 2 * cpus + 2;

export class StartQueue {
  readonly #clock: Clock;
  readonly #slots: number;
  #running = 0;
  #lastTicket = 0;
  /** Sorted by ticket, so that a pod that has begun is first in line for its next step. */
  readonly #waiting: { readonly ticket: number; readonly begin: () => void }[] = [];
  /** Durations of the latest successful steps. The host is assumed to be slow until it has shown otherwise. */
  #recentMs = [minSlotMs];

  constructor(clock: Clock, concurrency: number) {
    this.#clock = clock;
    this.#slots = concurrency;
  }

  /** Returns a pod's position in the queue, which applies to all of its steps. */
  newTicket(): number {
    return ++this.#lastTicket;
  }

  /** Runs one step of a start as soon as a slot is free. */
  async run<T>(ticket: number, step: () => Promise<T>): Promise<T> {
    if (this.#running >= this.#slots) await this.#wait(ticket);
    else this.#running++;
    const beganMs = this.#clock.monotonicMs();
    const elapsedMs = () => this.#clock.monotonicMs() - beganMs;
    let hasSlot = true;
    const release = () => {
      if (!hasSlot) return;
      hasSlot = false;
      if (this.#waiting.length === 0) this.#running--;
      // Deferred, so that this pod can queue its next step ahead of the pods that wait.
      else this.#clock.schedule(0, () => this.#handOver());
    };
    const releaseIfHung = () => {
      if (elapsedMs() >= hungFactor * Math.max(...this.#recentMs)) release();
      else timer = this.#clock.schedule(minSlotMs, releaseIfHung);
    };
    let timer: Timer = this.#clock.schedule(minSlotMs, releaseIfHung);
    try {
      const result = await step();
      this.#recentMs = [...this.#recentMs, elapsedMs()].slice(-recentSteps);
      return result;
    } finally {
      timer.cancel();
      release();
    }
  }

  #handOver(): void {
    const next = this.#waiting.shift();
    if (next === undefined) this.#running--;
    else next.begin();
  }

  #wait(ticket: number): Promise<void> {
    return new Promise((begin) => {
      const after = this.#waiting.findIndex((other) => other.ticket > ticket);
      this.#waiting.splice(after < 0 ? this.#waiting.length : after, 0, { ticket, begin });
    });
  }
}
