/** Runs one polling loop for each source, on the leader. */
import { sleep } from "../env/clock.ts";
import { describeError } from "../env/log.ts";
import type { Secret } from "../kinds/core/secret.ts";
import type { Observed } from "../kinds/kind.ts";
import { abortedWith } from "../lib/abort.ts";
import { equalJson } from "../lib/json/fields.ts";
import type { SourceContext } from "./context.ts";
import { isApplied } from "./inventory.ts";
import { SourceSync, type SyncContext } from "./source_sync.ts";
import { readStoredSource, type StoredSource } from "./stored_source.ts";

interface Loop {
  source: StoredSource;
  readonly sync: SourceSync;
  readonly stop: AbortController;
  readonly stopped: Promise<void>;
}

const afterStoreFailureMs = 5000;

export class Poller {
  readonly #context: SyncContext;
  readonly #signal: AbortSignal;
  /** By the UID of the source's Secret. */
  readonly #loops = new Map<string, Loop>();

  constructor(context: SourceContext, signal: AbortSignal) {
    this.#signal = signal;
    this.#context = {
      ...context,
      isShared: ({ uid }, object) =>
        [...this.#loops.values()].some(({ source }) => source.uid !== uid && isApplied(source.status, object)),
    };
  }

  /** Starts, restarts and stops loops to match the stored sources. */
  update(secrets: readonly Observed<Secret>[]): void {
    const sources = secrets.flatMap((secret) => readStoredSource(secret) ?? []);
    for (const [uid, loop] of this.#loops) {
      if (sources.some((source) => source.uid === uid)) continue;
      loop.stop.abort();
      this.#loops.delete(uid);
    }
    for (const source of sources) {
      const running = this.#loops.get(source.uid);
      if (running !== undefined && this.#isSame(running.source, source)) {
        running.source = source;
        continue;
      }
      running?.stop.abort();
      const sync = running?.sync ?? new SourceSync(this.#context, source);
      const stop = abortedWith(this.#signal);
      const stopped = Promise.resolve(running?.stopped).then(() => this.#run(sync, source, stop.signal));
      this.#loops.set(source.uid, { source, sync, stop, stopped });
    }
  }

  /** The time of each source's last poll, by UID. */
  checks(): Record<string, string> {
    return Object.fromEntries(
      [...this.#loops].flatMap(([uid, { sync }]) => (sync.checkedAt ? [[uid, sync.checkedAt]] : [])),
    );
  }

  /** Resolves after the signal is aborted and every loop has stopped. */
  async stopped(): Promise<void> {
    await Promise.all([...this.#loops.values()].map(({ stopped }) => stopped));
  }

  #isSame(a: StoredSource, b: StoredSource): boolean {
    const { signingKey } = this.#context;
    return (
      a.revision === b.revision &&
      a.pausedBy === b.pausedBy &&
      equalJson(a.definition, b.definition) &&
      a.isSigned(signingKey) === b.isSigned(signingKey)
    );
  }

  async #run(sync: SourceSync, source: StoredSource, signal: AbortSignal): Promise<void> {
    const { clock, log } = this.#context;
    let lastError = "";
    while (!signal.aborted && source.pausedBy === undefined) {
      // The signals that requests derive from this one are released when it is aborted.
      const poll = abortedWith(signal);
      const error = await sync.poll(source, poll.signal).then(() => "", describeError);
      poll.abort();
      if (error !== "" && error !== lastError && !signal.aborted)
        log.warn("cannot store the status of a Git source; retrying", { source: source.name, error });
      lastError = error;
      await sleep(clock, error === "" ? source.definition.spec.intervalSeconds * 1000 : afterStoreFailureMs, signal);
    }
  }
}
