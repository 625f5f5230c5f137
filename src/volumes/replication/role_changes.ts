/** What a node does to its pool when the holder changes. Each function can be repeated after a power cut. */
import { describeError } from "../../env/log.ts";
import type { PersistentVolume } from "../../kinds/core/persistent_volume.ts";
import type { Observed } from "../../kinds/kind.ts";
import { integerValue, parseQuantity } from "../../kinds/machinery/quantity.ts";
import type { ReplicaRecord } from "../../kinds/storage/replicated.ts";
import { changeRecord } from "./change_record.ts";
import type { NodeContext } from "./node_context.ts";
import { copiesOf, copyName, keptName, pruneCopies } from "./snapshot_names.ts";

type Volume = Observed<PersistentVolume>;
const limitOf = ({ spec }: Volume) => integerValue(parseQuantity(spec.capacity?.storage ?? "0"));

/** Makes this node's copy the volume, and ends Promoting. Resolves to false if a pod has to stop first. */
export async function takeOver(context: NodeContext, volume: Volume, record: ReplicaRecord): Promise<boolean> {
  const { pool, client, clock } = context;
  const { name } = volume.metadata;
  const change = (next: (now: ReplicaRecord) => ReplicaRecord) =>
    changeRecord(client, name, clock.now(), (now) =>
      now.epoch === record.epoch && now.state === "Promoting" ? next(now) : undefined,
    );
  try {
    const marker = await pool.readEpoch(name);
    if (marker !== record.epoch) {
      const { kind, snapshot } = record.promotion ?? {};
      // Data that is already here is an earlier attempt's clone, or the data that a person chose.
      const hasData = await pool.hasData(name);
      if (!hasData || (kind === "chosen" && snapshot !== undefined)) {
        if (hasData && (await context.isInUse(name))) return false;
        const source = snapshot ?? (await copiesOf(pool, name)).at(-1)?.name;
        if (source === undefined) throw new Error(`it has no copy; see "wherry volume copies ${name}"`);
        await pool.clone(name, source, { keepAs: keptName(marker ?? 0, clock.now()), limitBytes: limitOf(volume) });
      }
      await pool.writeEpoch(name, record.epoch);
    }
  } catch (error) {
    await change((now) => ({ ...now, reason: now.reason ?? describeError(error) }));
    throw error;
  }
  await change((now) => ({ ...now, state: now.standby === undefined ? "Alone" : "Copying", reason: undefined }));
  return true;
}

/**
 * Leaves an earlier epoch. Data that the new holder may lack becomes a kept snapshot. The marker moves last, because
 * data under a current marker would be a conflict. Resolves to false if a pod has to stop first.
 */
export async function stepDown(context: NodeContext, volume: Volume, record: ReplicaRecord): Promise<boolean> {
  const { pool, clock, log, nodeName } = context;
  const { name } = volume.metadata;
  const { kind, from, snapshot } = record.promotion ?? {};
  const marker = (await pool.readEpoch(name)) ?? 0;
  const keepAs = keptName(marker, clock.now());
  const copies = await copiesOf(pool, name);
  const newest = copies.at(-1);
  // A person chose other data, so this standby's copy may be all that is left of the former holder's.
  if (kind === "chosen" && newest !== undefined && !(await pool.hasData(name)))
    await pool.clone(name, newest.name, { keepAs, limitBytes: limitOf(volume) });
  if (await pool.hasData(name)) {
    if (await context.isInUse(name)) return false;
    const handedOver = kind === "switchover" && from === nodeName && copies.find((copy) => copy.name === snapshot);
    if (handedOver && !(await pool.hasChangedSince(name, handedOver.name))) {
      await pool.retire(name, copyName(0, clock.now()));
      await pruneCopies(pool, name, [handedOver.name]);
    } else {
      await pool.retire(name, keepAs);
      log.warn("another node has taken over a volume; this node's data is kept", {
        volume: name,
        holder: record.holder,
        path: pool.snapshotPath(name, keepAs),
      });
    }
  }
  await pool.writeEpoch(name, record.epoch);
  return true;
}

/** Deletes a standby's copy. Kept snapshots and those of users stay. */
export async function removeCopies({ pool }: NodeContext, volume: string): Promise<void> {
  await pruneCopies(pool, volume, []);
  if (!(await pool.hasData(volume)) && (await pool.snapshots(volume)).length === 0) await pool.remove(volume);
}
