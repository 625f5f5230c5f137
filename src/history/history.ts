/** This server's copy of the cluster's event history. DESIGN.md lists the guarantees. */
import { sleep } from "../env/clock.ts";
import type { Env } from "../env/env.ts";
import { describeError } from "../env/log.ts";
import { addTo, type HistoryEvent } from "./history_event.ts";
import { HistoryFiles, type HistoryFilesOptions } from "./history_files.ts";

/** What the store tells now, where it is kept for an hour. */
export interface Recent {
  /** The store's, when it was asked. */
  readonly revision: number;
  /** Of those that changed after a revision, some at a time. */
  readonly events: AsyncIterable<readonly HistoryEvent[]>;
}

export interface HistoryOptions extends HistoryFilesOptions, Pick<Env, "clock" | "disk" | "log"> {
  readonly recent: (afterRevision: number) => Promise<Recent>;
}

/** Events of a namespace go with it, and are to be seen before. */
const lookEveryMs = 5 * 60_000;
/** Half of the hour for which the store has them: a power cut loses nothing. */
const writeAfterMs = 30 * 60_000;
/** So many are written at once, however young they are: they take memory. */
const mostWaiting = 4000;

export class History {
  readonly #options: HistoryOptions;
  readonly #files: HistoryFiles;
  /** Seen, and not written yet. */
  readonly #waiting = new Map<string, HistoryEvent>();
  #oldestMs = 0;
  #revision: number | undefined;
  #last: Promise<unknown> = Promise.resolve();

  constructor(options: HistoryOptions) {
    this.#options = options;
    this.#files = new HistoryFiles(options);
  }

  /** Writes down what happens, until `signal` is aborted. */
  async keep(signal: AbortSignal): Promise<void> {
    const { clock, log } = this.#options;
    let failure = "";
    while (!signal.aborted) {
      try {
        await this.#inTurn(() => this.#look());
        failure = "";
      } catch (error) {
        const why = describeError(error);
        if (why !== failure) log.warn("cannot write the event history; retrying", { error: why });
        failure = why;
      }
      await sleep(clock, lookEveryMs, signal);
    }
  }

  /** Until this moment, each thing once, the latest last. */
  async read(sinceMs: number, wanted: (event: HistoryEvent) => boolean): Promise<readonly HistoryEvent[]> {
    return this.#inTurn(async () => {
      // Without a store that answers, what is written has to do.
      await this.#look().catch(() => undefined);
      const found = await this.#files.read(sinceMs, wanted);
      for (const event of this.#waiting.values()) if (event.lastMs >= sinceMs && wanted(event)) addTo(found, event);
      return [...found.values()].sort((a, b) => a.lastMs - b.lastMs);
    });
  }

  #inTurn<T>(work: () => Promise<T>): Promise<T> {
    const next = this.#last.then(work);
    this.#last = next.catch(() => undefined);
    return next;
  }

  async #look(): Promise<void> {
    const { clock, recent } = this.#options;
    const known = this.#revision ?? (await this.#files.revision());
    const { revision, events } = await recent(known);
    // A store that is behind what is written is another one: its past is new.
    const after = revision < known ? await recent(0) : { revision, events };
    for await (const some of after.events) {
      if (this.#waiting.size === 0) this.#oldestMs = clock.monotonicMs();
      for (const event of some) addTo(this.#waiting, event);
      // Not told to be complete up to `revision`: what is read again is known by its uid.
      if (this.#waiting.size >= mostWaiting) await this.#write(known);
    }
    this.#revision = after.revision;
    if (this.#waiting.size > 0 && clock.monotonicMs() - this.#oldestMs >= writeAfterMs) await this.#write(revision);
  }

  async #write(revision: number): Promise<void> {
    try {
      await this.#files.write([...this.#waiting.values()], revision, this.#options.clock.now());
    } catch (error) {
      // The disk has been full for long: memory is worth more than that.
      if (this.#waiting.size >= 5 * mostWaiting) this.#waiting.clear();
      throw error;
    }
    this.#waiting.clear();
  }
}
