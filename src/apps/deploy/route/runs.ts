/**
 * Tracks this server's "runs": deploy, rollback, remove, stop and start operations, each with its events. A run
 * continues if the client disconnects. A client that gave its run an ID can reconnect and replay the events.
 */
import type { Clock, Timer } from "../../../env/clock.ts";
import type { ApplyEvent } from "../protocol/protocol.ts";

/**
 * How often an idle stream sends an empty line, so that proxies do not close the connection. A run can be silent for
 * minutes while it waits for a dependency.
 */
const keepAliveMs = 15_000;
const maxFinishedRuns = 50;

/** The function that performs a run. `send` never blocks on a client, and the last event must be "done". */
export type Work = (send: (event: ApplyEvent) => void, hasClient: () => boolean) => Promise<void>;

export class Run {
  readonly #clock: Clock;
  readonly #lines: string[] = [];
  readonly #listeners = new Set<() => void>();
  #isFinished = false;

  constructor(clock: Clock, work: Work) {
    this.#clock = clock;
    const notify = () => {
      for (const listener of this.#listeners) listener();
    };
    const finish = () => {
      this.#isFinished = true;
      notify();
    };
    const send = (event: ApplyEvent) => {
      this.#lines.push(`${JSON.stringify(event)}\n`);
      notify();
    };
    work(send, () => this.#listeners.size > 0).then(finish, finish);
  }

  get isFinished(): boolean {
    return this.#isFinished;
  }

  /** Streams all past and future events as newline-delimited JSON. */
  stream(): ReadableStream<Uint8Array> {
    let sentLineCount = 0;
    let timer: Timer | undefined;
    let flush: () => void;
    const stop = () => {
      timer?.cancel();
      this.#listeners.delete(flush);
    };
    return new ReadableStream<Uint8Array>({
      start: (controller) => {
        flush = () => {
          controller.enqueue(new TextEncoder().encode(this.#lines.slice(sentLineCount).join("") || "\n"));
          sentLineCount = this.#lines.length;
          timer?.cancel();
          timer = this.#clock.schedule(keepAliveMs, flush);
          if (!this.#isFinished) return;
          stop();
          controller.close();
        };
        this.#listeners.add(flush);
        flush();
      },
      cancel: stop,
    });
  }
}

/** Stores runs by client-chosen ID. Only the user who started a run can look it up. */
export class RunRegistry {
  readonly #runs = new Map<string, Run>();

  find(user: string, id: string): Run | undefined {
    return this.#runs.get(JSON.stringify([user, id]));
  }

  /**
   * Returns the existing run or starts a new one, so that a client can safely retry a request after losing the
   * response.
   */
  findOrStart(user: string, id: string, start: () => Run): Run {
    const run = this.find(user, id) ?? start();
    this.#runs.set(JSON.stringify([user, id]), run);
    const finished = [...this.#runs].filter(([, { isFinished }]) => isFinished);
    for (const [key] of finished.slice(0, -maxFinishedRuns)) this.#runs.delete(key);
    return run;
  }
}
