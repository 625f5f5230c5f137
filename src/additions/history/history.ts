/** This server's copy of the cluster's event history. DESIGN.md lists the guarantees. */
import { sleep } from "../../env/clock.ts";
import type { Env } from "../../env/env.ts";
import { describeError } from "../../env/log.ts";
import { addTo, type HistoryEvent } from "./history_event.ts";
import { HistoryFiles, type HistoryFilesOptions } from "./history_files.ts";

/** The events that are currently in the store, which retains them for an hour. */
export interface Recent {
  /** The store's revision at the time of the read. */
  readonly revision: number;
  /** The events that changed after the requested revision, in batches. */
  readonly events: AsyncIterable<readonly HistoryEvent[]>;
}

export interface HistoryOptions extends HistoryFilesOptions, Pick<Env, "clock" | "disk" | "log"> {
  readonly recent: (afterRevision: number) => Promise<Recent>;
}

/** Short, because deleting a namespace also deletes its Events before they expire. */
const pollIntervalMs = 5 * 60_000;
/** Half of the hour for which the store retains events, so that a power failure loses nothing. */
const writeAfterMs = 30 * 60_000;
/** A buffer of this many events is written immediately, to limit memory use. */
const maxBuffered = 4000;

export class History {
  readonly #options: HistoryOptions;
  readonly #files: HistoryFiles;
  /** Events that have been read but not yet written. */
  readonly #buffer = new Map<string, HistoryEvent>();
  #oldestMs = 0;
  #revision: number | undefined;
  #last: Promise<unknown> = Promise.resolve();

  constructor(options: HistoryOptions) {
    this.#options = options;
    this.#files = new HistoryFiles(options);
  }

  /** Copies events from the store to disk until `signal` is aborted. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock, log } = this.#options;
    let failure = "";
    while (!signal.aborted) {
      try {
        await this.#serialize(() => this.#poll());
        failure = "";
      } catch (error) {
        const why = describeError(error);
        if (why !== failure) log.warn("cannot write the event history; retrying", { error: why });
        failure = why;
      }
      await sleep(clock, pollIntervalMs, signal);
    }
  }

  /** Returns the matching events from `sinceMs` until now, deduplicated and oldest first. */
  async read(sinceMs: number, wanted: (event: HistoryEvent) => boolean): Promise<readonly HistoryEvent[]> {
    return this.#serialize(async () => {
      // If the store is unavailable, return what has been recorded so far.
      await this.#poll().catch(() => undefined);
      const found = await this.#files.read(sinceMs, wanted);
      for (const event of this.#buffer.values()) if (event.lastMs >= sinceMs && wanted(event)) addTo(found, event);
      return [...found.values()].sort((a, b) => a.lastMs - b.lastMs);
    });
  }

  #serialize<T>(work: () => Promise<T>): Promise<T> {
    const next = this.#last.then(work);
    this.#last = next.catch(() => undefined);
    return next;
  }

  async #poll(): Promise<void> {
    const { clock, recent } = this.#options;
    const known = this.#revision ?? (await this.#files.revision());
    const { revision, events } = await recent(known);
    // A revision older than the recorded one means that the store was replaced, so read it from the beginning.
    const after = revision < known ? await recent(0) : { revision, events };
    for await (const batch of after.events) {
      if (this.#buffer.size === 0) this.#oldestMs = clock.monotonicMs();
      for (const event of batch) addTo(this.#buffer, event);
      // Record the old revision, because this batch is incomplete. Events that are read again are deduplicated by UID.
      if (this.#buffer.size >= maxBuffered) await this.#write(known);
    }
    this.#revision = after.revision;
    if (this.#buffer.size > 0 && clock.monotonicMs() - this.#oldestMs >= writeAfterMs) await this.#write(revision);
  }

  async #write(revision: number): Promise<void> {
    try {
      await this.#files.write([...this.#buffer.values()], revision, this.#options.clock.now());
    } catch (error) {
      // Writes have been failing for a long time, so drop the buffer rather than run out of memory.
      if (this.#buffer.size >= 5 * maxBuffered) this.#buffer.clear();
      throw error;
    }
    this.#buffer.clear();
  }
}
