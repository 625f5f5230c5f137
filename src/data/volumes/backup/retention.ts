/**
 * Decides which scheduled backups to keep. DESIGN.md states the rules.
 *
 * A backup consists of an archive file with the API objects, and a restic snapshot of each item (a volume, host path,
 * dump or image). Items that must be restored together form a group. In each backup, an item is "good", "flawed" (its
 * snapshot is inconsistent or incomplete) or "failed" (it has no snapshot).
 *
 * The user can "release" a backup. A released backup may be deleted even if it has the last copy of an item.
 */

import { type DataCopy, whyKeep } from "../../../cluster/inventory/gate.ts";
import { normalizedTag } from "../../../node/images/exchange.ts";
import { isAfterLatest } from "../../backup/future.ts";
import { keyFileName, manifestFileName } from "../../backup/names.ts";
import { isManagedBySchedule, type PruneOptions } from "../../backup/prune.ts";
import { policyOf, type RetentionPolicy, retainedBackups, retainedBySchedule } from "../../backup/retention.ts";
import type { KeptBackup } from "../../backup/schedule.ts";
import type { Snapshot } from "../repository/restic.ts";
import { isConsistent, type LabelledSnapshot, parseSnapshotLabels } from "../repository/tags.ts";
import { type BackupEntry, backupEntriesOf, createItemIdResolver } from "./backup_contents.ts";
import type { DataManifest } from "./manifest.ts";

export interface DestinationContents {
  readonly files: readonly string[];
  /** Undefined if the repository cannot be listed, or is damaged. */
  readonly snapshots: readonly Snapshot[] | undefined;
  /** The manifests by archive name. If a manifest is in `files` but not in this map, it could not be read. */
  readonly manifests: ReadonlyMap<string, DataManifest>;
  /** The images that the cluster's workloads use. */
  readonly imagesInUse: readonly string[];
  /** The backups that the databases' logs need. */
  readonly bases?: readonly KeptBackup[];
}

interface Backup {
  readonly name: string;
  /** Higher for a newer backup. */
  readonly recency: number;
  /** Whether the file with the encrypted restic password exists. A restore needs that file. */
  readonly hasKeyFile: boolean;
  readonly hasManifest: boolean;
  readonly entries: readonly BackupEntry[];
  /** The entries by key. Each entry is stored under all three of its keys (see `keyFunctions`). */
  readonly byKey: ReadonlyMap<string, BackupEntry>;
}

/** The history of one item, or of one group of items, across all backups. */
interface Series {
  /** One key for each item, from one of the `keyFunctions`. */
  readonly keys: readonly string[];
  /** The IDs of the items. */
  readonly items: readonly string[];
  /**
   * True if the series tracks one specific claim or PersistentVolume. False if it tracks the item's ID, which a
   * re-created claim inherits.
   */
  readonly tracksSpecificVolume: boolean;
  readonly title: string;
  readonly namespace: string | undefined;
}

/**
 * The three ways to identify an item across backups: by its ID, by its ID and PersistentVolume name, and by its ID and
 * claim UID.
 */
const keyFunctions: readonly ((entry: BackupEntry) => string)[] = [
  ({ item }) => item,
  ({ item, volume }) => (volume === undefined ? item : `${item} on ${volume}`),
  ({ item, claimUid }) => (claimUid === undefined ? item : `${item} of ${claimUid}`),
];

/**
 * Returns the scheduled backups that must be kept although the retention policy alone would delete them, newest first.
 */
export function backupsKeptBeyondPolicy(
  contents: DestinationContents,
  retention: Omit<PruneOptions, "neededBackups">,
): KeptBackup[] {
  const { schedule, latestBackup: latest } = retention;
  const policy = policyOf(schedule);
  const otherNames = contents.files.filter((name) => name !== latest && isManagedBySchedule(name, retention));
  const futureNames = otherNames.filter((name) => isAfterLatest(name, latest));
  const olderNames = otherNames.filter((name) => !futureNames.includes(name));
  const names = [latest, ...olderNames.sort().reverse()];
  const backups = readBackups(names, contents);
  const retainedNames = retainedBySchedule(names, schedule).add(latest);
  const released = new Set(schedule.released);
  const kept = new Map<string, KeptBackup>();
  const keep = (backup: string, code: string, reason: string, namespace?: string) => {
    if (retainedNames.has(backup) || released.has(backup)) return;
    retainedNames.add(backup);
    kept.set(backup, { backup, code, reason, namespace });
  };
  for (const { backup, reason, namespace } of contents.bases ?? []) keep(backup, "LogBase", reason, namespace);
  // If the snapshots cannot be listed, there is no way to tell which backups are good, so no series is checked. The
  // `whyContentsUnknown` loop below then keeps every backup that may have data.
  const series = contents.snapshots === undefined ? [] : seriesOf(backups);
  for (const one of series)
    for (const name of one.tracksSpecificVolume ? [] : retainedGoodBackups(one, backups, policy))
      keep(name, "GoodBackup", `it is a good backup of ${one.title}, and failed backups do not count`, one.namespace);
  for (const one of series)
    for (const name of lastCopiesOf(one, backups, retainedNames, released))
      keep(name, "LastCopy", lastBackupReason(one, backups), one.namespace);
  for (const backup of backups) {
    const unknownReason = whyContentsUnknown(backup, contents);
    if (unknownReason !== undefined) keep(backup.name, "ContentsUnknown", unknownReason);
  }
  const fromFuture = futureNames
    .filter((name) => !released.has(name))
    .map((backup) => ({ backup, code: "Future", reason: "it is dated in the future, so its age is unknown" }));
  const keptForData = backups.flatMap((backup) => {
    const found = kept.get(backup.name);
    if (found === undefined) return [];
    // The user reads the reason before deciding to release the backup. It must therefore name every item whose last
    // copy is in this backup, not just the first one found.
    const otherRetainedNames = new Set([...retainedNames].filter((name) => name !== backup.name));
    const seriesOnlyInBackup = withoutOverlaps(
      series.filter((one) => isLastCopy(backup, one, backups, otherRetainedNames)),
    );
    const reasons = new Set([found.reason, ...seriesOnlyInBackup.map((one) => lastBackupReason(one, backups))]);
    const isSingleNamespace = seriesOnlyInBackup.every(
      ({ namespace }) => namespace === undefined || namespace === found.namespace,
    );
    return [{ ...found, reason: [...reasons].join("; "), namespace: isSingleNamespace ? found.namespace : undefined }];
  });
  return [...fromFuture, ...keptForData];
}

/** Drops each series that shares an item with an earlier series in the list. */
function withoutOverlaps(series: readonly Series[]): Series[] {
  const seenItems = new Set<string>();
  return series.filter(({ items }) => {
    if (items.some((item) => seenItems.has(item))) return false;
    for (const item of items) seenItems.add(item);
    return true;
  });
}

function readBackups(names: readonly string[], contents: DestinationContents): Backup[] {
  const files = new Set(contents.files);
  const snapshots = parseSnapshotLabels(contents.snapshots ?? []);
  const resolveItemId = createItemIdResolver(snapshots, [...contents.manifests.values()]);
  const byBackup = Map.groupBy(snapshots, ({ label }) => label.backup);
  const images = new Set(contents.imagesInUse.map((image) => normalizedTag(image) ?? image));
  const sharedImages = snapshots.filter(({ label }) => label.kind === "image");
  const newestManifest = names.map((name) => contents.manifests.get(name)).find((manifest) => manifest !== undefined);
  const currentKeys = new Set(newestManifest?.items.map(({ id, claim }) => claim?.uid ?? id));
  // An undeleted claim continues the history of the deleted one. The newest manifest takes precedence.
  const successors = new Map(
    names
      .toReversed()
      .flatMap((name) => contents.manifests.get(name)?.items ?? [])
      .flatMap((item) => (item.formerClaimUids ?? []).map((uid) => [`${item.id} of ${uid}`, item] as const)),
  );
  const asUndeleted = (entry: BackupEntry): BackupEntry => {
    const successor = successors.get(`${entry.item} of ${entry.claimUid}`);
    return successor === undefined ? entry : { ...entry, volume: successor.volume, claimUid: successor.claim?.uid };
  };
  // Never keep a backup for the sake of an image or ephemeral item that is no longer in use. Each rollout or drill
  // replaces these items, so every backup could hold the last copy of one, and none would ever expire.
  const isWorthKeeping = ({ item, isEphemeral, claimUid }: BackupEntry) => {
    if (isEphemeral === true || /^image\/.*#/.test(item)) return currentKeys.has(claimUid ?? item);
    const image = /^image\/([^#]+)/.exec(item)?.[1];
    return image === undefined || images.has(normalizedTag(image) ?? image);
  };
  return names.map((name, index) => {
    const manifest = contents.manifests.get(name);
    const entries = backupEntriesOf(
      [...(byBackup.get(name) ?? []), ...(manifest ? sharedImages : [])],
      manifest,
      resolveItemId,
    )
      .map(asUndeleted)
      .filter(isWorthKeeping);
    // An interrupted backup can have both an inconsistent and a good snapshot of a volume. Sort the good snapshot last,
    // so that it overwrites the other entry.
    const byKey = new Map(
      entries
        .toSorted((a, b) => Number(a.state === "good") - Number(b.state === "good"))
        .flatMap((entry) => keyFunctions.map((keyOf) => [keyOf(entry), entry] as const)),
    );
    const hasKeyFile = files.has(keyFileName(name));
    return { name, recency: -index, hasKeyFile, hasManifest: manifest !== undefined, entries, byKey };
  });
}

/**
 * Returns all series in the backups, simplest first. Series keyed by item ID precede those of a specific claim or
 * volume, and single items precede groups. The order matters because the reason for keeping a backup is taken from the
 * first series that needs it.
 */
function seriesOf(backups: readonly Backup[]): Series[] {
  const series = new Map<string, Series>();
  const items = backups.flatMap(({ entries }) => entries.map((entry) => [entry]));
  // An entry without a group gets a unique key (`{}`), so it forms a group by itself.
  const groups = backups.flatMap(({ entries }) => [...Map.groupBy(entries, ({ group }) => group ?? {}).values()]);
  for (const [keyFunctionIndex, keyOf] of keyFunctions.entries())
    for (const members of [...items, ...groups]) {
      const keys = [...new Set(members.map(keyOf))].sort();
      if (series.has(keys.join("\n"))) continue;
      const titles = [...new Set(members.map(({ title }) => `the ${title}`))].sort();
      const title = titles.length === 1 ? titles.join("") : `${titles.join(" and ")} together`;
      const ids = members.map(({ item }) => item);
      series.set(keys.join("\n"), {
        keys,
        items: ids,
        tracksSpecificVolume: keyFunctionIndex > 0,
        title,
        namespace: members[0]?.namespace,
      });
    }
  return [...series.values()];
}

/**
 * Returns the worst state of the series' items in the backup, or undefined if the backup was not meant to contain all
 * of them.
 */
function stateIn({ byKey }: Backup, { keys }: Series): BackupEntry["state"] | undefined {
  const states = keys.map((key) => byKey.get(key)?.state);
  if (states.includes(undefined)) return undefined;
  return (["failed", "flawed", "good"] as const).find((state) => states.includes(state));
}

/**
 * Applies the retention policy to the good backups of the series, and returns the names of those to keep. For example,
 * "keep 7" keeps seven good backups, however many failed in between.
 *
 * Backups that were taken after the item was deleted also count towards the seven, although they do not contain the
 * item. Otherwise, the backups of a deleted PVC would never expire.
 */
function retainedGoodBackups(series: Series, backups: readonly Backup[], policy: RetentionPolicy): string[] {
  const lastAttemptIndex = backups.findIndex((backup) => stateIn(backup, series) !== undefined);
  const backupsAfterDeletion = backups.slice(0, lastAttemptIndex).filter(({ hasManifest }) => hasManifest);
  const good = backups.filter((backup) => backup.hasKeyFile && stateIn(backup, series) === "good");
  const retained = retainedBackups(
    [...backupsAfterDeletion, ...good].map(({ name }) => name),
    policy,
  );
  // Leave out the newest good backup, because `lastCopiesOf` keeps it with a more precise reason.
  return good.slice(1).flatMap(({ name }) => (retained.has(name) ? [name] : []));
}

/** Returns the additional backups that must be kept because they contain the last copy of the series' data. */
function lastCopiesOf(
  series: Series,
  backups: readonly Backup[],
  retainedNames: ReadonlySet<string>,
  released: ReadonlySet<string>,
): string[] {
  const copies = copiesOf(series, backups);
  const remaining = copies.filter(({ backup }) => retainedNames.has(backup.name));
  return copies.flatMap((target) => {
    const { name } = target.backup;
    if (retainedNames.has(name) || !isNeeded(target, remaining, released.has(name))) return [];
    remaining.push(target);
    return [name];
  });
}

/** Whether `backup` would be the last copy of the series if only the backups named in `otherRetainedNames` remained. */
function isLastCopy(
  backup: Backup,
  series: Series,
  backups: readonly Backup[],
  otherRetainedNames: ReadonlySet<string>,
): boolean {
  const [target] = copiesOf(series, [backup]);
  if (target === undefined) return false;
  const remaining = backups.filter(({ name }) => otherRetainedNames.has(name));
  return isNeeded(target, copiesOf(series, remaining), false);
}

type Copy = DataCopy & { readonly backup: Backup };

function copiesOf(series: Series, backups: readonly Backup[]): Copy[] {
  return backups.flatMap((backup) => {
    const state = stateIn(backup, series);
    // `timeMs` is used only to order the copies, so `recency` can stand in for a timestamp.
    return state === "good" || state === "flawed" ? [{ backup, timeMs: backup.recency, isGood: state === "good" }] : [];
  });
}

/**
 * Whether `target` must be kept because none of the `remaining` copies can replace it. If the target's backup has a key
 * file (the encrypted restic password), the replacement must have a key file too.
 */
function isNeeded(target: Copy, remaining: readonly Copy[], isDeletionRequested: boolean): boolean {
  const usable = remaining.filter(({ backup }) => backup.hasKeyFile || !target.backup.hasKeyFile);
  return whyKeep({ target, remainingCopies: usable, isDeletionRequested }) !== undefined;
}

function lastBackupReason(series: Series, backups: readonly Backup[]): string {
  const isGood = backups.some((backup) => stateIn(backup, series) === "good");
  const reason = `it is the last ${isGood ? "good " : ""}backup of ${series.title}`;
  return series.tracksSpecificVolume ? `${reason} from before it was re-created` : reason;
}

/** Returns a reason to keep the backup if its contents cannot be determined. */
function whyContentsUnknown({ name, hasKeyFile }: Backup, { files, manifests, snapshots }: DestinationContents) {
  const manifest = manifests.get(name);
  if (manifest === undefined && files.includes(manifestFileName(name))) return "its manifest cannot be read";
  const mayHaveData = manifest === undefined ? hasKeyFile : manifest.items.some(({ snapshot }) => snapshot);
  return snapshots === undefined && mayHaveData ? "the volume data cannot be read, so it may be needed" : undefined;
}

/**
 * Returns the IDs of the snapshots that can be deleted along with the `expired` backups. `snapshots` must be sorted
 * oldest first.
 *
 * An item's last good snapshot is never returned, unless the item is an image or the user has released the backup.
 * Normally, `backupsKeptBeyondPolicy` keeps the backup with that snapshot out of `expired`. The backup can still end up
 * there if a user or a version before 0.2.1 has deleted its archive.
 */
export function expiredSnapshots(
  snapshots: readonly Snapshot[],
  expired: readonly string[],
  released: readonly string[] = [],
  /** The snapshots of images that other backups share. */
  shared: readonly string[] = [],
): string[] {
  const labelled = parseSnapshotLabels(snapshots);
  const resolveItemId = createItemIdResolver(labelled);
  const seriesKeyOf = ({ label }: LabelledSnapshot) => (label.kind === "volume" ? label.volume : resolveItemId(label));
  return [...Map.groupBy(labelled, seriesKeyOf).values()].flatMap((series) => {
    const copies = series.map((snapshot, recency) => ({ snapshot, timeMs: recency, isGood: isConsistent(snapshot) }));
    const isExpired = ({ snapshot }: { snapshot: LabelledSnapshot }) =>
      expired.includes(snapshot.label.backup) && !shared.includes(snapshot.id);
    const remaining: DataCopy[] = copies.filter((copy) => !isExpired(copy));
    // Check good snapshots first, because keeping one makes every flawed snapshot redundant.
    const targets = copies.filter(isExpired).sort((a, b) => Number(b.isGood) - Number(a.isGood) || b.timeMs - a.timeMs);
    return targets.flatMap((target) => {
      const { id, label } = target.snapshot;
      const isDeletionRequested = label.kind === "image" || released.includes(label.backup);
      if (whyKeep({ target, remainingCopies: remaining, isDeletionRequested }) === undefined) return [id];
      remaining.push(target);
      return [];
    });
  });
}
