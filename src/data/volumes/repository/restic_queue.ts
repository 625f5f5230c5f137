/**
 * Limits the number of restic processes that work at once on a node, to bound their memory use. Normally only one
 * does. A second process is allowed while a slow database dump is being streamed.
 */
import type { Clock } from "../../../env/clock.ts";

/** A first-in, first-out lock. */
export class Mutex {
  readonly #waiting: (() => void)[] = [];
  #isHeld = false;

  /** Acquires the lock, and returns a function that releases it. An urgent request goes to the front of the queue. */
  async acquire(signal: AbortSignal, isUrgent = false): Promise<() => void> {
    signal.throwIfAborted();
    if (this.#isHeld) await this.#wait(signal, isUrgent);
    this.#isHeld = true;
    return () => {
      const next = this.#waiting.shift();
      this.#isHeld = next !== undefined;
      next?.();
    };
  }

  async run<T>(signal: AbortSignal, work: () => Promise<T>): Promise<T> {
    const release = await this.acquire(signal);
    try {
      return await work();
    } finally {
      release();
    }
  }

  #wait(signal: AbortSignal, isUrgent: boolean): Promise<void> {
    return new Promise((resolve, reject) => {
      const grant = () => {
        signal.removeEventListener("abort", cancel);
        resolve();
      };
      const cancel = () => {
        this.#waiting.splice(this.#waiting.indexOf(grant), 1);
        reject(signal.reason);
      };
      signal.addEventListener("abort", cancel, { once: true });
      this.#waiting.splice(isUrgent ? 0 : this.#waiting.length, 0, grant);
    });
  }
}

/**
 * How long a job keeps its restic lock while it waits for a backup command to finish in a pod. Releasing the lock right
 * away would force the job to queue again, and a pre-backup command may keep a database locked until restic has run.
 * Most commands finish within this time.
 */
const commandGraceMs = 15_000;

export interface ResticLocks {
  readonly main: Mutex;
  /**
   * A job with a slow database dump switches from `main` to this lock, so that the dump cannot block other jobs
   * indefinitely.
   */
  readonly slowDump: Mutex;
}

/**
 * One backup job's permission to run restic. The job gives up this permission while it waits for a slow command in a
 * pod.
 */
export class ResticSlot {
  readonly #locks: ResticLocks;
  readonly #onSlow: () => void;
  readonly #clock: Clock;
  readonly #signal: AbortSignal;
  #release: (() => void) | undefined;
  #hasAcquiredBefore = false;

  /** `onSlow` is called if a command takes longer than `commandGraceMs`. */
  constructor(locks: ResticLocks, clock: Clock, signal: AbortSignal, onSlow: () => void) {
    this.#locks = locks;
    this.#onSlow = onSlow;
    this.#clock = clock;
    this.#signal = signal;
  }

  /**
   * Acquires the main lock, unless the job already holds a lock. A job that has held the lock before goes to the front
   * of the queue.
   */
  async acquire(): Promise<void> {
    this.#release ??= await this.#locks.main.acquire(this.#signal, this.#hasAcquiredBefore);
    this.#hasAcquiredBefore = true;
  }

  release(): void {
    this.#release?.();
    this.#release = undefined;
  }

  /** Awaits a pod's command, and releases the lock if the command is slow. Call `acquire` before using restic again. */
  async releaseIfSlow<T>(command: Promise<T>): Promise<T> {
    const timer = this.#clock.schedule(commandGraceMs, () => {
      this.release();
      this.#onSlow();
    });
    try {
      return await command;
    } finally {
      timer.cancel();
    }
  }

  /**
   * Awaits a database dump. If the dump is slow, the job takes the `slowDump` lock as soon as it is free. The job then
   * releases the `main` lock, so that the next job can start.
   */
  async waitForDump<T>(dump: Promise<T>): Promise<T> {
    const dumpFinished = new AbortController();
    const timer = this.#clock.schedule(commandGraceMs, () => {
      this.#locks.slowDump.acquire(dumpFinished.signal).then(
        (release) => {
          if (dumpFinished.signal.aborted) return release();
          this.release();
          this.#release = release;
        },
        () => {
          // The dump finished before the `slowDump` lock became free.
        },
      );
    });
    try {
      return await dump;
    } finally {
      timer.cancel();
      dumpFinished.abort();
    }
  }
}
