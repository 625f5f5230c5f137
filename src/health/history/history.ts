/**
 * Copies Kubernetes Events to this server's disk, so that they remain available after they expire from the store.
 * DESIGN.md lists the guarantees.
 */
import { sleep } from "../../env/clock.ts";
import type { Env } from "../../env/env.ts";
import { describeError } from "../../env/log.ts";
import { addOrMergeEvent, type HistoryEvent } from "./history_event.ts";
import { HistoryFiles, type HistoryFilesOptions } from "./history_files.ts";

/** The events that are currently in the store, which retains them for an hour. */
export interface RecentEvents {
  /** The store's revision at the time of the read. */
  readonly revision: number;
  /** The events that changed after the requested revision, in batches. */
  readonly events: AsyncIterable<readonly HistoryEvent[]>;
}

export interface HistoryOptions extends HistoryFilesOptions, Pick<Env, "clock" | "disk" | "log"> {
  readonly readRecentEvents: (afterRevision: number) => Promise<RecentEvents>;
}

/**
 * How often to poll the store. The interval is much shorter than the Event TTL, because deleting a namespace removes
 * its Events early.
 */
const pollIntervalMs = 5 * 60_000;
/**
 * How long events are buffered before they are written. This is half of the Event TTL, so buffered events that are lost
 * in a power failure can still be re-read from the store.
 */
const writeAfterMs = 30 * 60_000;
/** The number of buffered events that triggers an immediate write, to limit memory use. */
const maxBuffered = 4000;

export class History {
  readonly #options: HistoryOptions;
  readonly #files: HistoryFiles;
  /** Events that have been read but not yet written. */
  readonly #buffer = new Map<string, HistoryEvent>();
  #bufferedSinceMs = 0;
  #revision: number | undefined;
  #lastOperation: Promise<unknown> = Promise.resolve();

  constructor(options: HistoryOptions) {
    this.#options = options;
    this.#files = new HistoryFiles(options);
  }

  /** Copies events from the store to disk until `signal` is aborted. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock, log } = this.#options;
    let lastFailure = "";
    while (!signal.aborted) {
      try {
        await this.#runExclusive(() => this.#poll());
        lastFailure = "";
      } catch (error) {
        const reason = describeError(error);
        if (reason !== lastFailure) log.warn("cannot write the event history; retrying", { error: reason });
        lastFailure = reason;
      }
      await sleep(clock, pollIntervalMs, signal);
    }
  }

  /** Returns the matching events from `sinceMs` until now, deduplicated and oldest first. */
  async read(sinceMs: number, matches: (event: HistoryEvent) => boolean): Promise<readonly HistoryEvent[]> {
    return this.#runExclusive(async () => {
      // If the store is unavailable, return what has been recorded so far.
      await this.#poll().catch(() => undefined);
      const found = await this.#files.read(sinceMs, matches);
      for (const event of this.#buffer.values())
        if (event.lastMs >= sinceMs && matches(event)) addOrMergeEvent(found, event);
      return [...found.values()].sort((a, b) => a.lastMs - b.lastMs);
    });
  }

  #runExclusive<T>(work: () => Promise<T>): Promise<T> {
    const next = this.#lastOperation.then(work);
    this.#lastOperation = next.catch(() => undefined);
    return next;
  }

  async #poll(): Promise<void> {
    const { clock, readRecentEvents } = this.#options;
    const recordedRevision = this.#revision ?? (await this.#files.revision());
    const { revision, events } = await readRecentEvents(recordedRevision);
    // A revision older than the recorded one means that the store was replaced, so read it from the beginning.
    const changes = revision < recordedRevision ? await readRecentEvents(0) : { revision, events };
    for await (const batch of changes.events) {
      if (this.#buffer.size === 0) this.#bufferedSinceMs = clock.monotonicMs();
      for (const event of batch) addOrMergeEvent(this.#buffer, event);
      // Record the old revision for this partial write, so that the remaining changes are still read after a crash.
      // Events that are read twice are deduplicated by UID.
      if (this.#buffer.size >= maxBuffered) await this.#write(recordedRevision);
    }
    this.#revision = changes.revision;
    if (this.#buffer.size > 0 && clock.monotonicMs() - this.#bufferedSinceMs >= writeAfterMs)
      await this.#write(revision);
  }

  async #write(revision: number): Promise<void> {
    try {
      await this.#files.write([...this.#buffer.values()], revision, this.#options.clock.now());
    } catch (error) {
      // If repeated write failures have let the buffer grow this large, drop it rather than run out of memory.
      if (this.#buffer.size >= 5 * maxBuffered) this.#buffer.clear();
      throw error;
    }
    this.#buffer.clear();
  }
}
