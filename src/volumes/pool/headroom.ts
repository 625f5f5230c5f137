/** Mounts the pool after a start, grows its image ahead of need, and reports a pool that is missing or nearly full. */
import type { EventRecorder } from "../../client/events.ts";
import type { Informer } from "../../client/informer.ts";
import { type Clock, sleep } from "../../env/clock.ts";
import { describeError, type Log } from "../../env/log.ts";
import type { PersistentVolume } from "../../kinds/core/persistent_volume.ts";
import { isReplicated, replicaRecordOf } from "../../kinds/storage/replicated.ts";
import type { Trash } from "../trash/trash.ts";
import { type Pool, PoolError } from "./pool.ts";

export interface HeadroomOptions {
  readonly clock: Clock;
  readonly log: Log;
  readonly events: Pick<EventRecorder, "report">;
  readonly volumes: Informer<PersistentVolume>;
  readonly pool: Pool;
  readonly trash: Pick<Trash, "purgeOldest">;
  readonly nodeName: string;
}

/** A check is one statfs call. With 1 GiB of headroom, it keeps up with 500 MB/s. */
const checkEveryMs = 2000;
const retryAfterMs = 15_000;
const repeatWarningMs = 600_000;
/** Until the cluster has a replicated volume, only a restore can create a pool. */
const unusedCheckMs = 600_000;

export async function maintainHeadroom(options: HeadroomOptions, signal: AbortSignal): Promise<void> {
  const { clock, log, events, volumes, pool, trash, nodeName } = options;
  const used = new AbortController();
  signal.addEventListener("abort", () => used.abort(), { once: true });
  volumes.on({ add: (volume) => void (isReplicated(volume) && used.abort()) });
  let warnedAtMs = Number.NEGATIVE_INFINITY;

  const warn = (error: unknown) => {
    if (clock.monotonicMs() - warnedAtMs < repeatWarningMs) return;
    warnedAtMs = clock.monotonicMs();
    const isFull = error instanceof PoolError && error.code === "NoSpace";
    log.warn(isFull ? "the volume pool cannot grow" : "the volume pool is unavailable", {
      error: describeError(error),
    });
    const message = `on node ${nodeName}, ${describeError(error)}`;
    for (const volume of volumes.list()) {
      const { holder, standby } = replicaRecordOf(volume) ?? {};
      if (holder === nodeName || standby === nodeName)
        events.report(volume, "Warning", isFull ? "PoolNearlyFull" : "PoolUnavailable", message);
    }
  };

  while (!signal.aborted) {
    try {
      if (await pool.isInitialized()) await pool.ensureHeadroom();
      else if (!used.signal.aborted) await sleep(clock, unusedCheckMs, used.signal);
      await sleep(clock, checkEveryMs, signal);
    } catch (error) {
      const isFull = error instanceof PoolError && error.code === "NoSpace";
      if (isFull && (await trash.purgeOldest(pool.root).catch(() => false))) continue;
      // The events need the list of volumes.
      if (volumes.hasSynced) warn(error);
      await sleep(clock, volumes.hasSynced ? retryAfterMs : checkEveryMs, signal);
    }
  }
}
