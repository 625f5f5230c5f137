/** Runs on the leader, with one polling loop for each Git source (a repository that Wherry deploys from). */
import { sleep } from "../../env/clock.ts";
import { describeError } from "../../env/log.ts";
import type { Secret } from "../../kinds/core/secret.ts";
import type { Observed } from "../../kinds/kind.ts";
import { childAbortController } from "../../lib/abort.ts";
import { equalJson } from "../../lib/json/fields.ts";
import { type LogPosition, logPage } from "./definition/build_log.ts";
import type { SourceContext } from "./definition/context.ts";
import type { BuildLogPage } from "./definition/source.ts";
import { isPreview, parseStoredSource, type StoredSource } from "./definition/stored_source.ts";
import { PreviewKeeper } from "./previews/keeper.ts";
import { SourceSync } from "./sync/source_sync.ts";
import type { SyncContext } from "./sync/sync_state.ts";

interface Loop {
  source: StoredSource;
  readonly sync: SourceSync;
  readonly stop: AbortController;
  readonly stopped: Promise<void>;
}

const storeRetryDelayMs = 5000;
/** The maximum interval between workload health checks, regardless of the repository's poll interval. */
const workloadCheckIntervalMs = 60_000;
const trialCheckIntervalMs = 5000;

export class Poller {
  readonly #context: SyncContext;
  readonly #signal: AbortSignal;
  /** The running loops, keyed by the UID of the source's Secret. */
  readonly #loops = new Map<string, Loop>();
  #previews: PreviewKeeper | undefined;

  constructor(context: SourceContext, signal: AbortSignal) {
    this.#signal = signal;
    this.#context = {
      ...context,
      triggerPoll: ({ uid }) => this.#loops.get(uid)?.sync.trigger.fire(),
      otherSourceStatuses: ({ uid }) =>
        [...this.#loops.values()].flatMap(({ source }) => (source.uid === uid ? [] : source.status)),
    };
  }

  /** Starts, restarts and stops loops to match the stored sources. */
  update(secrets: readonly Observed<Secret>[]): void {
    const sources = secrets.flatMap((secret) => parseStoredSource(secret) ?? []);
    if (sources.some((source) => source.previews !== undefined || isPreview(source)))
      this.#previews ??= new PreviewKeeper(this.#context, this.#signal);
    this.#previews?.update(sources);
    for (const [uid, loop] of this.#loops) {
      if (sources.some((source) => source.uid === uid)) continue;
      loop.stop.abort();
      this.#loops.delete(uid);
      void loop.stopped
        .then(() => loop.sync.cancelBuild("the source was removed"))
        .then(() => this.#detachApps(loop.source.name));
    }
    for (const source of sources) {
      const existingLoop = this.#loops.get(source.uid);
      if (existingLoop !== undefined && this.#hasSameSettings(existingLoop.source, source)) {
        if ((source.webhook?.pushCount ?? 0) > (existingLoop.source.webhook?.pushCount ?? 0))
          existingLoop.sync.trigger.fire();
        existingLoop.source = source;
        continue;
      }
      existingLoop?.stop.abort();
      const sync = existingLoop?.sync ?? new SourceSync(this.#context, source);
      const stop = childAbortController(this.#signal);
      const stopped = Promise.resolve(existingLoop?.stopped).then(() => this.#run(sync, source, stop.signal));
      this.#loops.set(source.uid, { source, sync, stop, stopped });
    }
  }

  /** The time of each source's last poll, by UID. */
  lastPollTimes(): Record<string, string> {
    return Object.fromEntries(
      [...this.#loops].flatMap(([uid, { sync }]) => (sync.checkedAt ? [[uid, sync.checkedAt]] : [])),
    );
  }

  buildLog(uid: string, position: LogPosition): BuildLogPage {
    return logPage(this.#loops.get(uid)?.sync.buildLog, position);
  }

  /** Resolves after the signal is aborted and every loop has stopped. */
  async stopped(): Promise<void> {
    await this.#previews?.stopped;
    await Promise.all(
      [...this.#loops.values()].map(({ stopped, sync }) =>
        stopped.then(() => sync.cancelBuild("the leader has changed")),
      ),
    );
  }

  /**
   * Marks a removed source's apps as manually managed. The API request that removed the source has marked them once
   * already. This is repeated because a deploy that was still running may have marked them as managed by the source
   * again.
   */
  async #detachApps(name: string): Promise<void> {
    if (this.#signal.aborted || [...this.#loops.values()].some(({ source }) => source.name === name)) return;
    const { log, detachApps } = this.#context;
    await detachApps(name).catch((error: unknown) =>
      log.warn("cannot release the record of a removed Git source", { source: name, error: describeError(error) }),
    );
  }

  #hasSameSettings(a: StoredSource, b: StoredSource): boolean {
    const { signingKey } = this.#context;
    return (
      a.revision === b.revision &&
      a.pausedBy === b.pausedBy &&
      equalJson(a.definition, b.definition) &&
      a.hasValidSignature(signingKey) === b.hasValidSignature(signingKey)
    );
  }

  async #runPaused(sync: SourceSync, source: StoredSource, signal: AbortSignal): Promise<void> {
    const { clock, log } = this.#context;
    for (let lastError = ""; !signal.aborted; await sleep(clock, workloadCheckIntervalMs, signal)) {
      const attempt = childAbortController(signal);
      const error = await sync.reconcilePaused(source, attempt.signal).then(() => "", describeError);
      attempt.abort();
      if (error === "" || signal.aborted) return;
      if (error !== lastError) log.warn("cannot record a paused Git source; retrying", { source: source.name, error });
      lastError = error;
    }
  }

  async #run(sync: SourceSync, source: StoredSource, signal: AbortSignal): Promise<void> {
    if (source.pausedBy !== undefined) return this.#runPaused(sync, source, signal);
    const { clock, log } = this.#context;
    let lastError = "";
    let nextPollMs = clock.monotonicMs();
    let checksDuringRollout = 0;
    while (!signal.aborted) {
      // Give each iteration its own abort signal, to avoid a memory leak. Every request creates a child of the signal,
      // and children stay in memory until their parent is aborted.
      const iteration = childAbortController(signal);
      const seenTriggerCount = sync.trigger.count;
      const isPollDue = nextPollMs <= clock.monotonicMs();
      const attempt = isPollDue ? sync.poll(source, iteration.signal) : sync.checkHealth(source, iteration.signal);
      const error = await attempt.then(() => "", describeError);
      iteration.abort();
      if (error !== "" && error !== lastError && !signal.aborted)
        log.warn("cannot store the status of a Git source; retrying", { source: source.name, error });
      lastError = error;
      if (error !== "") nextPollMs = clock.monotonicMs() + storeRetryDelayMs;
      else if (isPollDue)
        nextPollMs =
          clock.monotonicMs() + Math.min(source.definition.spec.intervalSeconds * 1000, sync.msUntilBuildRetry);
      checksDuringRollout = sync.isProgressing ? checksDuringRollout + 1 : 0;
      const intervalMs = sync.hasOpenTrial ? trialCheckIntervalMs : workloadCheckIntervalMs;
      const waitMs =
        checksDuringRollout === 0 ? intervalMs : Math.min(checksDuringRollout * 200, sync.hasOpenTrial ? 2000 : 5000);
      const untilPollMs = nextPollMs - clock.monotonicMs();
      await sync.trigger.sleep(clock, Math.max(0, Math.min(waitMs, untilPollMs)), seenTriggerCount, signal);
      // Make the next iteration a poll if a poll was triggered, or if the loop has just slept until the poll time. In
      // the second case, `nextPollMs` may still be in the future, because a timer can fire slightly early.
      if (untilPollMs <= waitMs || sync.trigger.count !== seenTriggerCount) nextPollMs = clock.monotonicMs();
    }
  }
}
