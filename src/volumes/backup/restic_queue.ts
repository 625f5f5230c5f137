/** Lets one restic run at a time on a node, so that the memory limit holds for the node. */
import type { Clock } from "../../env/clock.ts";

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

/** One job's use of restic. The job gives restic up while a pod's command keeps it waiting. */
export class ResticSlot {
  readonly #restic: Mutex;
  readonly #clock: Clock;
  readonly #signal: AbortSignal;
  #release: (() => void) | undefined;
  #hasBegun = false;

  constructor(restic: Mutex, clock: Clock, signal: AbortSignal) {
    this.#restic = restic;
    this.#clock = clock;
    this.#signal = signal;
  }

  /** Does nothing if the job has restic already. A job that has begun comes before those that have not. */
  async acquire(): Promise<void> {
    this.#release ??= await this.#restic.acquire(this.#signal, this.#hasBegun);
    this.#hasBegun = true;
  }

  release(): void {
    this.#release?.();
    this.#release = undefined;
  }

  /** Releases restic if `waiting` takes long. Call `acquire` before using restic again. */
  async waitForCommand<T>(waiting: Promise<T>): Promise<T> {
    const timer = this.#clock.schedule(commandGraceMs, () => this.release());
    try {
      return await waiting;
    } finally {
      timer.cancel();
    }
  }
}
