/** Lets one restic run at a time on a node, and a second for a slow dump, so that their memory is bounded. */
import type { Clock } from "../../../env/clock.ts";

/** A lock that is granted in the order of the requests. */
export class Mutex {
  readonly #waiting: (() => void)[] = [];
  #isHeld = false;

  /** Resolves to the function that releases the lock. An urgent request goes to the front. */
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

/** Most commands finish within this time. Their pod then never waits for restic while it holds a database lock. */
const commandGraceMs = 15_000;

export interface ResticLocks {
  readonly main: Mutex;
  /** A slow dump releases `main` and takes this lock, because its pod decides how long its restic runs. */
  readonly slowDump: Mutex;
}

/** One job's turn to run restic. The job releases it while waiting for a pod's slow command. */
export class ResticSlot {
  readonly #locks: ResticLocks;
  readonly #onSlow: () => void;
  readonly #clock: Clock;
  readonly #signal: AbortSignal;
  #release: (() => void) | undefined;
  #hasBegun = false;

  /** `onSlow` is called when a command has kept the job waiting for long. */
  constructor(locks: ResticLocks, clock: Clock, signal: AbortSignal, onSlow: () => void) {
    this.#locks = locks;
    this.#onSlow = onSlow;
    this.#clock = clock;
    this.#signal = signal;
  }

  /** Waits for the job's turn, unless it has it already. Jobs that have begun take priority over new ones. */
  async acquire(): Promise<void> {
    this.#release ??= await this.#locks.main.acquire(this.#signal, this.#hasBegun);
    this.#hasBegun = true;
  }

  release(): void {
    this.#release?.();
    this.#release = undefined;
  }

  /** Releases restic if `waiting` takes long. Call `acquire` before using restic again. */
  async waitForCommand<T>(command: Promise<T>): Promise<T> {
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

  /** If `streaming` takes long, lets the next job start beside it, as soon as no other slow dump runs. */
  async waitForStream<T>(streaming: Promise<T>): Promise<T> {
    const finished = new AbortController();
    const timer = this.#clock.schedule(commandGraceMs, () => {
      this.#locks.slowDump.acquire(finished.signal).then(
        (release) => {
          if (finished.signal.aborted) return release();
          this.release();
          this.#release = release;
        },
        () => {
          // The dump finished first.
        },
      );
    });
    try {
      return await streaming;
    } finally {
      timer.cancel();
      finished.abort();
    }
  }
}
