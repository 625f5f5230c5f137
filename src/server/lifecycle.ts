import { sleep } from "../env/clock.ts";
import type { Env } from "../env/env.ts";
import { describeError } from "../env/log.ts";

/** How long the shutdown waits for a component. A hung container runtime or disk must not block the exit. */
const stopTimeoutMs = 5000;

interface Closer {
  /** The name of the component, for the log. */
  readonly component: string;
  close(): Promise<unknown>;
}

/**
 * Tracks a server's components. On shutdown, it runs the `beforeStop` work, calls the `onStop` callbacks, closes the
 * network listeners, waits for the background tasks, and finally closes resources such as the store.
 */
export class Lifecycle {
  readonly #env: Pick<Env, "clock" | "log">;
  readonly #shutdown = new AbortController();
  readonly #stopCallbacks: (() => void)[] = [];
  readonly #listeners: Closer[] = [];
  readonly #tasks: Closer[] = [];
  readonly #resources: Closer[] = [];
  #beforeStop: (() => Promise<void>) | undefined;
  #preparation: Promise<void> | undefined;
  /** Set while the node drains before its host shuts down, so that new clients go to the other nodes. */
  isLeaving = false;

  constructor(env: Pick<Env, "clock" | "log">) {
    this.#env = env;
  }

  /** Aborted when the server begins to shut down. */
  get stopSignal(): AbortSignal {
    return this.#shutdown.signal;
  }

  /** Registers a background task that the shutdown waits for. A failure before the shutdown is logged as an error. */
  trackTask(component: string, work: Promise<unknown>): void {
    const finished = work.catch((error: unknown) => {
      if (this.stopSignal.aborted) return;
      this.#env.log.error("a server component stopped unexpectedly", { part: component, error: describeError(error) });
    });
    this.#tasks.push({ component, close: () => finished });
  }

  /** Sets work that the shutdown runs once, while every component still runs. It must limit its own time. */
  beforeStop(work: () => Promise<void>): void {
    this.#beforeStop = work;
  }

  /** Registers a callback that runs at the start of the shutdown, before anything is closed. */
  onStop(callback: () => void): void {
    this.#stopCallbacks.push(callback);
  }

  /** Registers a network listener, which is closed before the shutdown waits for the background tasks. */
  closeFirst(component: string, close: () => Promise<unknown>): void {
    this.#listeners.push({ component, close });
  }

  /** Registers a resource that is closed after all background tasks have stopped. */
  closeLast(component: string, close: () => Promise<unknown>): void {
    this.#resources.push({ component, close });
  }

  async stop(): Promise<void> {
    if (this.#beforeStop !== undefined && !this.stopSignal.aborted) {
      this.#preparation ??= this.#beforeStop().catch((error: unknown) =>
        this.#env.log.error("cannot prepare the shutdown", { error: describeError(error) }),
      );
      await this.#preparation;
    }
    this.#shutdown.abort();
    for (const callback of this.#stopCallbacks) callback();
    for (const closers of [this.#listeners, this.#tasks, this.#resources])
      await Promise.all(closers.splice(0).map((closer) => this.#close(closer)));
  }

  async #close({ component, close }: Closer): Promise<void> {
    const { clock, log } = this.#env;
    const done = new AbortController();
    const timedOut = sleep(clock, stopTimeoutMs, done.signal).then(() => {
      if (!done.signal.aborted)
        log.warn("a server component did not stop in time; continuing the shutdown without it", {
          part: component,
          waitedMs: stopTimeoutMs,
        });
    });
    await Promise.race([close().finally(() => done.abort()), timedOut]);
  }
}
