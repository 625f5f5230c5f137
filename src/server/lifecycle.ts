import { sleep } from "../env/clock.ts";
import type { Env } from "../env/env.ts";
import { describeError } from "../env/log.ts";

/** How long the shutdown waits for a component. A hung container runtime or disk must not block the exit. */
const stopLimitMs = 5000;

interface Closing {
  readonly part: string;
  close(): Promise<unknown>;
}

/**
 * Tracks a server's components, and stops them in order: stop callbacks, listeners, background tasks, and the store.
 */
export class Lifecycle {
  readonly #env: Pick<Env, "clock" | "log">;
  readonly #ending = new AbortController();
  readonly #signals: (() => void)[] = [];
  readonly #connections: Closing[] = [];
  readonly #running: Closing[] = [];
  readonly #stores: Closing[] = [];

  constructor(env: Pick<Env, "clock" | "log">) {
    this.#env = env;
  }

  /** Aborted when the server begins to shut down. */
  get ending(): AbortSignal {
    return this.#ending.signal;
  }

  /** Registers a background task that the shutdown waits for. A failure before the shutdown is logged as an error. */
  run(part: string, work: Promise<unknown>): void {
    const ended = work.catch((error: unknown) => {
      if (this.ending.aborted) return;
      this.#env.log.error("a server component stopped unexpectedly", { part, error: describeError(error) });
    });
    this.#running.push({ part, close: () => ended });
  }

  /** Called before anything is closed. */
  onStop(signal: () => void): void {
    this.#signals.push(signal);
  }

  /** Registers a listener, which is closed before the shutdown waits for the background tasks. */
  first(part: string, close: () => Promise<unknown>): void {
    this.#connections.push({ part, close });
  }

  /** Registers a resource that is closed after all background tasks have stopped. */
  atEnd(part: string, close: () => Promise<unknown>): void {
    this.#stores.push({ part, close });
  }

  async stop(): Promise<void> {
    this.#ending.abort();
    for (const signal of this.#signals) signal();
    for (const closings of [this.#connections, this.#running, this.#stores])
      await Promise.all(closings.splice(0).map((closing) => this.#close(closing)));
  }

  async #close({ part, close }: Closing): Promise<void> {
    const { clock, log } = this.#env;
    const done = new AbortController();
    const late = sleep(clock, stopLimitMs, done.signal).then(() => {
      if (!done.signal.aborted)
        log.warn("a server component did not stop in time; continuing the shutdown without it", {
          part,
          waitedMs: stopLimitMs,
        });
    });
    await Promise.race([close().finally(() => done.abort()), late]);
  }
}
