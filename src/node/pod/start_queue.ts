/**
 * Limits how many pods Docker starts concurrently. Each start costs Docker about 100 ms of CPU time. Without a limit,
 * all starts would share the CPU, and no pod would be ready until nearly all were. With a queue, the first pods are
 * ready immediately, and the last pod is ready just as soon as without one.
 *
 * A start consists of several steps, such as creating the sandbox. Each running step occupies one slot. If a step
 * hangs, for example on an NFS mount, it loses its slot after a timeout, so that it does not block other pods.
 *
 * The timeout scales with the duration of recent steps. A fixed timeout would mistake the slow steps of an overloaded
 * host for hung steps. The queue would then admit more and more steps, and slow the host down until no pod started at
 * all.
 */
import type { Clock, Timer } from "../../env/clock.ts";

const minHangTimeoutMs = 10_000;
/** A step counts as hung once it has run this many times as long as the slowest recent step. */
const hungFactor = 4;
/** The number of recent steps whose duration is tracked. Starting two pods takes about this many steps. */
const recentStepCount = 8;

/**
 * The number of concurrent start steps. It exceeds the CPU count because Docker also waits for the disk and the kernel
 * during a start.
 */
export const maxConcurrentSteps = (cpus: number) => 2 * cpus + 2;

export class StartQueue {
  readonly #clock: Clock;
  readonly #slotCount: number;
  #runningCount = 0;
  #lastTicket = 0;
  /** The waiting steps, sorted by ticket, so that a partly started pod runs its next step before later pods. */
  readonly #waiting: { readonly ticket: number; readonly begin: () => void }[] = [];
  /** The durations of the latest successful steps. The initial value assumes a slow host. */
  #recentDurationsMs = [minHangTimeoutMs];

  constructor(clock: Clock, concurrency: number) {
    this.#clock = clock;
    this.#slotCount = concurrency;
  }

  /** Returns the next position in the queue. A pod uses the same ticket for all of its steps. */
  newTicket(): number {
    return ++this.#lastTicket;
  }

  /** Runs one step of a start as soon as a slot is free. */
  async run<T>(ticket: number, step: () => Promise<T>): Promise<T> {
    if (this.#runningCount >= this.#slotCount) await this.#wait(ticket);
    else this.#runningCount++;
    const beganMs = this.#clock.monotonicMs();
    const elapsedMs = () => this.#clock.monotonicMs() - beganMs;
    let hasSlot = true;
    const release = () => {
      if (!hasSlot) return;
      hasSlot = false;
      if (this.#waiting.length === 0) this.#runningCount--;
      // Hand the slot over on the next tick, so that this pod can first queue its next step ahead of the waiting pods.
      else this.#clock.schedule(0, () => this.#handOver());
    };
    const releaseIfHung = () => {
      if (elapsedMs() >= hungFactor * Math.max(...this.#recentDurationsMs)) release();
      else timer = this.#clock.schedule(minHangTimeoutMs, releaseIfHung);
    };
    let timer: Timer = this.#clock.schedule(minHangTimeoutMs, releaseIfHung);
    try {
      const result = await step();
      this.#recentDurationsMs = [...this.#recentDurationsMs, elapsedMs()].slice(-recentStepCount);
      return result;
    } finally {
      timer.cancel();
      release();
    }
  }

  #handOver(): void {
    const next = this.#waiting.shift();
    if (next === undefined) this.#runningCount--;
    else next.begin();
  }

  #wait(ticket: number): Promise<void> {
    return new Promise((begin) => {
      const insertAt = this.#waiting.findIndex((other) => other.ticket > ticket);
      this.#waiting.splice(insertAt < 0 ? this.#waiting.length : insertAt, 0, { ticket, begin });
    });
  }
}
