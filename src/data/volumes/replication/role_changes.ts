/**
 * Updates a node's local data when its role for a replicated volume changes. The holder is the node that serves the
 * volume, and the standby stores a copy of it. Each change of holder starts a new epoch. A node records its latest
 * epoch in a marker file. Every function here is safe to repeat after a power cut.
 *
 * A "record" is a volume's replication state, which is stored in an annotation of its PersistentVolume. A "copy" is a
 * snapshot that was taken for replication. A "kept-" snapshot preserves replaced data (see kept_expiry.ts).
 */
import { describeError } from "../../../env/log.ts";
import { persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import { ignoreNotFound } from "../../../kinds/meta/status_error.ts";
import type { ReplicaRecord } from "../../../kinds/storage/replicated.ts";
import { holdOf } from "../../../kinds/storage/volume_hold.ts";
import { releaseHold } from "../hold/hold.ts";
import { capacityBytesOf } from "../pool/claim_checks.ts";
import { snapshotPrefixes } from "../pool/pool.ts";
import { changeRecord } from "./change_record.ts";
import { readCopyStatus } from "./copy_status.ts";
import { type GroupMember, toGroupMember } from "./groups.ts";
import { noteKeptInSync } from "./kept_expiry.ts";
import { descendsFrom, lineageAt, readLineage, writeLineage } from "./lineage.ts";
import type { NodeContext } from "./node_context.ts";
import { remainingPromotionRecords } from "./promotion.ts";
import { pruneCopies } from "./prune.ts";
import { type Copy, copiesOf, copyName, keptDataSnapshotName, parseCopyName } from "./snapshot_names.ts";

/**
 * Returns the name for the "kept-" snapshot that preserves this node's data during a promotion (a change of holder).
 * The volumes of a group, which are used by the same pods, all get the same snapshot name.
 */
async function keptSnapshotName({ pool, clock }: NodeContext, { name, record }: GroupMember): Promise<string> {
  const epoch = record.group === undefined ? ((await pool.readEpoch(name)) ?? 0) : record.epoch - 1;
  const sharedName = record.promotion && keptDataSnapshotName(epoch, Date.parse(record.promotion.at));
  const isFree =
    sharedName !== undefined && !(await pool.snapshots(name)).some((snapshot) => snapshot.name === sharedName);
  // An interrupted attempt may already have used the shared name. In that case, build the name from the current time
  // plus one second. Names have one-second resolution, so the current time alone could give the shared name again.
  return isFree ? sharedName : keptDataSnapshotName(epoch, clock.now() + 1000);
}

/**
 * Deletes the copies that are earlier states of this node's live data. Any other copies become "kept-" snapshots. The
 * copy `nameToKeep` is left unchanged.
 */
async function pruneAncestorCopies(context: NodeContext, name: string, nameToKeep: string | undefined): Promise<void> {
  const { pool, clock } = context;
  const lineage = await readLineage(pool, name, await copiesOf(pool, name));
  const pruneOptions = { namesToKeep: [nameToKeep], replacedAtMs: clock.now() };
  await pruneCopies(context, name, { ...pruneOptions, descendsFrom: (copy) => descendsFrom(lineage, copy) });
}

/** Turns this node's copies into "kept-" snapshots, because the volume continues from other data. */
function keepCopies(context: NodeContext, { name, record: { group } }: GroupMember): Promise<void> {
  return pruneCopies(context, name, {
    namesToKeep: [],
    replacedAtMs: context.clock.now(),
    group,
    descendsFrom: () => false,
  });
}

/**
 * Turns this node's copy into the volume's live data, and ends the Promoting state. Returns false if it has to be
 * called again.
 */
export async function takeOver(context: NodeContext, member: GroupMember): Promise<boolean> {
  const { pool, client, clock } = context;
  const { name, record } = member;
  const updateRecordIfPromoting = (next: (current: ReplicaRecord) => ReplicaRecord) =>
    changeRecord(client, name, clock.now(), (current) =>
      current.epoch === record.epoch && current.state === "Promoting" ? next(current) : undefined,
    );
  try {
    if ((await pool.readEpoch(name)) !== record.epoch) {
      if (!(await installData(context, member))) return false;
      await pool.writeEpoch(name, record.epoch);
    }
  } catch (error) {
    await updateRecordIfPromoting((current) => ({ ...current, reason: current.reason ?? describeError(error) }));
    throw error;
  }
  // Stay in the Promoting state until the leader has updated the records of the group's other volumes, because the
  // leader stops updating them once this record leaves that state.
  if (remainingPromotionRecords(record, await readCoPromotedMembers(context, record)).length > 0) return false;
  await cancelInterruptedRollback(context, member);
  await updateRecordIfPromoting((current) => ({
    ...current,
    state: current.standby === undefined ? "Alone" : "Copying",
    reason: undefined,
    promotion: current.promotion && { ...current.promotion, tookOver: context.uptime() },
  }));
  return true;
}

/** Creates the volume's live data from the snapshot that was promoted. Returns false if a pod has to stop first. */
async function installData(context: NodeContext, member: GroupMember): Promise<boolean> {
  const { pool } = context;
  const { name, volume, record } = member;
  const { kind, snapshot } = record.promotion ?? {};
  const hasData = await pool.hasData(name);
  // If live data already exists, it is normally correct: either an interrupted call of this function created it, or the
  // user chose to continue with it. Replace it only if the user chose to promote a "kept-" snapshot.
  if (hasData && !(kind === "chosen" && snapshot?.startsWith(snapshotPrefixes.kept))) return true;
  if (hasData && (await context.isInUse(name))) return false;
  const copies = await copiesOf(pool, name);
  const source = snapshot ?? copies.findLast(({ isDamaged }) => !isDamaged)?.name;
  if (source === undefined) throw new Error(`it has no copy; see "wherry volume copies ${name}"`);
  if (hasData) await pruneAncestorCopies(context, name, undefined);
  // Do this before the lineage is replaced, because it tells which copies supersede others.
  else if (source.startsWith(snapshotPrefixes.kept)) await keepCopies(context, member);
  const sourcePosition = parseCopyName(source);
  await writeLineage(
    pool,
    name,
    sourcePosition ? lineageAt(await readLineage(pool, name, copies), sourcePosition) : { spans: [] },
  );
  await pool.clone(name, source, {
    keepAs: await keptSnapshotName(context, member),
    limitBytes: capacityBytesOf(volume),
  });
  return true;
}

/** Reads the other volumes of the group that are promoted together with this one. */
async function readCoPromotedMembers({ client }: NodeContext, { promotion }: ReplicaRecord): Promise<GroupMember[]> {
  const read = (name: string) => client.get(persistentVolumeKind, { name }).then(toGroupMember, ignoreNotFound);
  const members = await Promise.all((promotion?.followers ?? []).map(({ volume }) => read(volume)));
  return members.filter((member) => member !== undefined);
}

/**
 * Cancels an interrupted rollback. The rollback cannot continue here, because its snapshot is on the former holder. In
 * contrast, an interrupted restore from a backup is not cancelled. It can continue on this node, and pods must not use
 * the volume until it has finished.
 */
async function cancelInterruptedRollback(context: NodeContext, { name, volume, record }: GroupMember): Promise<void> {
  const { events, log, nodeName } = context;
  // A "hold" is an annotation that blocks pods from using the volume during an operation. It is unrelated to the
  // holder.
  const hold = holdOf(volume);
  const from = record.promotion?.from;
  if (hold?.operation !== "rollback" || from === nodeName) return;
  await releaseHold(context, name, hold.operation);
  const message = `The rollback did not finish before node ${nodeName} took over, so the volume continues from its last copy. To roll back, move the volume to node ${from} and run "${hold.finish}"`;
  events.report(volume, "Warning", "RollbackCancelled", message);
  log.warn("a promotion has cancelled a rollback", { volume: name });
}

/**
 * Gives up this node's role from an earlier epoch. Data that the new holder may lack is preserved as a "kept-"
 * snapshot. Returns false if a pod has to stop first.
 */
export async function stepDown(context: NodeContext, member: GroupMember): Promise<boolean> {
  const { pool, clock, log, nodeName } = context;
  const { name, record } = member;
  const { kind, from, snapshot } = record.promotion ?? {};
  if (await pool.hasData(name)) {
    if (await context.isInUse(name)) return false;
    const copies = await copiesOf(pool, name);
    const promotedCopy = copies.find((copy) => copy.name === snapshot);
    const { copy, isGuess } = promotedCopy ? { copy: promotedCopy } : await findCommonCopy(context, member, copies);
    const commonSnapshot = copy?.name;
    await pruneAncestorCopies(context, name, commonSnapshot);
    const isUnchanged = copy !== undefined && !isGuess && !(await pool.hasChangedSince(name, copy.name));
    if (kind === "switchover" && from === nodeName && promotedCopy && isUnchanged) {
      // After a planned move, the new holder has all of this data. Turn the data into a copy with the special epoch 0,
      // which the pruning below may always delete.
      await pool.convertDataToSnapshot(name, copyName(0, clock.now()));
      await pruneAncestorCopies(context, name, commonSnapshot);
    } else {
      const keepAs = await keptSnapshotName(context, member);
      const ownEpoch = await pool.readEpoch(name);
      if (record.lostInSync?.some(({ node, epoch }) => node === nodeName && epoch === ownEpoch))
        await noteKeptInSync(context, name, keepAs);
      await pool.convertDataToSnapshot(name, keepAs);
      if (isUnchanged) await pool.writeNote(name, "unchanged", `${await pool.readNote(name, "unchanged")}${keepAs}\n`);
      const fields = { volume: name, holder: record.holder, path: pool.snapshotPath(name, keepAs) };
      log.warn("another node has taken over a volume; this node's data is kept", fields);
    }
  } else if (kind === "chosen" && snapshot?.startsWith(snapshotPrefixes.kept)) {
    // The user promoted an older, "kept-" snapshot. Preserve this node's copies as "kept-" snapshots too, because they
    // may be all that is left of the former holder's newer data.
    await keepCopies(context, member);
  }
  // Update the marker last. If this node had the current epoch while it still had live data, it would look like a
  // second holder, and a conflict would be reported.
  await pool.writeEpoch(name, record.epoch);
  return true;
}

/**
 * Returns the newest copy that the new holder's data descends from, as the base for an incremental transfer. Any later
 * copy is only an earlier state of the data that this node keeps, and would otherwise be kept as well.
 */
async function findCommonCopy(
  context: NodeContext,
  { name, record }: GroupMember,
  copies: readonly Copy[],
): Promise<{ copy: Copy | undefined; isGuess?: boolean }> {
  if (record.promotion?.snapshot?.startsWith(snapshotPrefixes.kept)) return { copy: undefined };
  const lineage = (await readCopyStatus(context, record.holder, name).catch(() => undefined))?.lineage;
  // Without an answer, guess: the newest copy may not have reached the new holder.
  return lineage === undefined
    ? { copy: copies.at(-2) ?? copies.at(-1), isGuess: true }
    : { copy: copies.findLast((copy) => descendsFrom(lineage, copy)) };
}

/**
 * Raises the holder's epoch marker to `epoch`. If there is no marker, the data must have been restored from a backup,
 * so its lineage (the history of the copies that it derives from) is reset.
 */
export async function ensureEpochMarker({ pool, clock }: NodeContext, name: string, epoch: number): Promise<void> {
  const marker = await pool.readEpoch(name);
  if (marker !== undefined && marker >= epoch) return;
  if (marker === undefined) await writeLineage(pool, name, { spans: [], restoredAtMs: clock.now() });
  await pool.writeEpoch(name, epoch);
}

/** Removes this former standby's copy. Returns false if the current holder or standby does not have the volume yet. */
export async function removeFormerStandbyCopy(context: NodeContext, { name, record }: GroupMember): Promise<boolean> {
  const [holderStatus, standbyStatus] = await Promise.all(
    [record.holder, record.standby].map((node) => node && readCopyStatus(context, node, name).catch(() => undefined)),
  );
  if (!holderStatus || !standbyStatus || !holderStatus.hasData || standbyStatus.ageMs === undefined) return false;
  await pruneCopies(context, name, {
    namesToKeep: [],
    replacedAtMs: context.clock.now() - standbyStatus.ageMs,
    descendsFrom: (copy) => descendsFrom(holderStatus.lineage, copy),
  });
  await removeIfEmpty(context, name);
  return true;
}

export async function removeIfEmpty({ pool }: NodeContext, volume: string): Promise<void> {
  if (!(await pool.hasData(volume)) && (await pool.snapshots(volume)).length === 0) await pool.remove(volume);
}
