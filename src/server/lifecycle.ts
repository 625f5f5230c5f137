import { sleep } from "../env/clock.ts";
import type { Env } from "../env/env.ts";
import { describeError } from "../env/log.ts";

/** What a part may take to end before it is left behind: an engine or a disk that hangs must not hold the process. */
const stopLimitMs = 5000;

interface Closing {
  readonly part: string;
  close(): Promise<unknown>;
}

/** What runs in a server, and how it ends: signals first, then connections, then the parts, the store last. */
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

  /** Aborted when the server ends. */
  get ending(): AbortSignal {
    return this.#ending.signal;
  }

  /** Keeps a part running until the end; a part that fails by itself is a bug worth a line. */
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

  /** Closed before the parts that run are waited for: what takes requests. */
  first(part: string, close: () => Promise<unknown>): void {
    this.#connections.push({ part, close });
  }

  /** Closed when nothing runs any more. */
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
