/** Lets the data that a lost holder has kept expire, if it is known to have no confirmed write that was lost. */
import type { Informer } from "../../../client/informer.ts";
import { sleepUntilNextTick } from "../../../env/clock.ts";
import { describeError } from "../../../env/log.ts";
import type { PersistentVolume } from "../../../kinds/core/persistent_volume.ts";
import { replicaRecordOf } from "../../../kinds/storage/replicated.ts";
import { holdOf } from "../../../kinds/storage/volume_hold.ts";
import type { Pool } from "../pool/pool.ts";
import { ExpiryTracker } from "../trash/expiry.ts";
import type { NodeContext } from "./node_context.ts";

const checkEveryMs = 60_000;

/** Returns when each such snapshot was kept, by its name. */
export async function keptInSync(pool: Pick<Pool, "readNote">, volume: string): Promise<Map<string, number>> {
  const lines = (await pool.readNote(volume, "in-sync")).matchAll(/^(\S+) (\d+)$/gm);
  return new Map([...lines].map(([, name = "", atMs]) => [name, Number(atMs)]));
}

/** Call it before the snapshot is taken, so that a power cut cannot leave the snapshot without its note. */
export async function noteKeptInSync({ pool, clock }: NodeContext, volume: string, snapshot: string): Promise<void> {
  const noted = (await keptInSync(pool, volume)).set(snapshot, Math.floor(clock.now()));
  await pool.writeNote(volume, "in-sync", [...noted].map(([name, atMs]) => `${name} ${atMs}\n`).join(""));
}

/** Runs until `signal` is aborted. Never throws. */
export async function expireKeptData(
  { pool, clock, log }: NodeContext,
  volumes: Informer<PersistentVolume>,
  retentionMs: number,
  signal: AbortSignal,
): Promise<void> {
  const expiry = new ExpiryTracker(clock, retentionMs);
  for (; !signal.aborted; await sleepUntilNextTick(clock, checkEveryMs, signal))
    for (const volume of volumes.list())
      try {
        const { name } = volume.metadata;
        const record = replicaRecordOf(volume);
        const noted = record && (await keptInSync(pool, name));
        for (const { name: snapshot } of noted?.size ? await pool.snapshots(name) : []) {
          const keptAtMs = noted?.get(snapshot);
          if (keptAtMs === undefined || !expiry.isExpired(`${name}/${snapshot}`, keptAtMs)) continue;
          // Otherwise it may be the last good copy, or the source of a promotion or a rollback.
          if (record?.state !== "Protected" || record.requested || holdOf(volume)) continue;
          await pool.deleteSnapshot(name, snapshot);
          log.info("the data that was kept after a failover has expired", { volume: name, snapshot });
        }
      } catch (error) {
        log.debug("cannot check whether kept data has expired", { error: describeError(error) });
      }
}
