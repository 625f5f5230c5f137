/**
 * Chooses the backup and the restic snapshot from which each item (a volume, host path, database dump or image) is
 * restored. If the requested backup lacks an item, an earlier backup may supply it. Each backup has a manifest that
 * lists the data it saved. These functions do no I/O. DESIGN.md has the rules.
 */

import type { InventoryInput } from "../../../cluster/inventory/inventory.ts";
import type { Item } from "../../../cluster/inventory/item.ts";
import { repositoryOf } from "../../../node/images/pull_secrets.ts";
import { BackupError } from "../../backup/backup_error.ts";
import { isExtraBackup, keyFileName, parseBackupName } from "../../backup/names.ts";
import { imagesUsedBy } from "../backup/images_in_use.ts";
import type { DataManifest, ManifestItem } from "../backup/manifest.ts";
import type { Snapshot } from "../repository/restic.ts";
import { isConsistent, type LabelledSnapshot, parseSnapshotLabels, snapshotsOfBackup } from "../repository/tags.ts";
import type { Replay } from "../wal/operations.ts";
import type { Base } from "../wal/periods.ts";

/** The manifests by archive name. A manifest that cannot be read is represented by its error. */
export type DataManifests = ReadonlyMap<string, DataManifest | BackupError>;

/** The backup that a snapshot belongs to. `time` is RFC 3339. */
export interface SourceBackup {
  readonly backup: string;
  readonly time: string;
}

export interface ChosenSnapshot extends SourceBackup {
  readonly snapshot: LabelledSnapshot;
  /** The exclude patterns of the files that the snapshot omits. */
  readonly excludes: readonly string[];
  /** Reasons why the data may not be what the user expects. The caller must show them. */
  readonly warnings: readonly string[];
  /** True if the manifest says that the snapshot has no bytes. */
  readonly isEmpty?: boolean | undefined;
  /** The size that the backup has reported, which includes the holes of sparse files. */
  readonly savedBytes?: number | undefined;
  /** True for a database with continuous backups. `replay` is set if the snapshot gets its log. */
  readonly hasLog?: boolean | undefined;
  readonly replay?: Replay | undefined;
  /** The time that was asked for, if the log does not reach it. */
  readonly missedTime?: string | undefined;
}

/** The volumes and paths that were used together according to an earlier backup's manifest. */
export interface FormerGroup {
  readonly backup: string;
  readonly members: readonly ManifestItem[];
}

/** A claim or a host path that only an earlier backup has. `name` is a value for `--volume`. */
export interface EarlierData {
  readonly namespace: string;
  readonly name: string;
  readonly backup: string;
}

export interface MissingData {
  /**
   * Completes the sentence "The item has no data because ...". If another backup has the data, the text names that
   * backup.
   */
  readonly reason: string;
  /** True if backups were not meant to contain the item. */
  readonly isIntentional: boolean;
  /** True if another backup has the data. */
  readonly isInOtherBackup: boolean;
}

/** The snapshots chosen for a group of items that the same pods use. Each item's ID is a key in one of the two maps. */
export interface GroupChoice {
  /** The items that have data. All snapshots are from the same backup. */
  readonly chosen: ReadonlyMap<string, ChosenSnapshot>;
  readonly missing: ReadonlyMap<string, MissingData>;
}

export interface SavedImage {
  readonly snapshot: Snapshot;
  readonly image: string;
  /** The names under which workloads find it once it is loaded: its tag, its exact name, or both. */
  readonly names: readonly string[];
  /** The node that saved the image. */
  readonly node: string;
}

export interface ContentsSource {
  readonly path: string;
  /**
   * The requested backup archive. `backup.manifest` is the archive's general metadata, not one of the data manifests
   * below.
   */
  readonly backup: { readonly manifest: { readonly created: string } };
  readonly manifests?: DataManifests | undefined;
  readonly lacksKeyFile?: boolean | undefined;
  readonly hasLiveObjects?: boolean | undefined;
  readonly bases?: readonly Base[] | undefined;
  readonly skipsExtraBackups?: boolean | undefined;
}

/** A snapshot, with what its backup's manifest says about it. */
interface SavedSnapshot extends SourceBackup {
  readonly snapshot: LabelledSnapshot;
  readonly entry: ManifestItem | undefined;
}

const fileNameOf = (path: string): string => path.slice(path.lastIndexOf("/") + 1);
/** Whether the snapshot is consistent, and the manifest records no problem (`gap`) for it. */
const isReliable = ({ snapshot, entry }: SavedSnapshot): boolean => isConsistent(snapshot) && entry?.gap === undefined;

export const lostKeyFileError = (path: string): BackupError =>
  new BackupError(
    `${path} has volume data, but its key file ${keyFileName(fileNameOf(path))} is missing beside it, so nothing was restored. Put the file back, or run wherry restore with --recover-key to use the copy of the key in the archive`,
  );

/**
 * The data in a cluster's restic repository that can be restored for one requested backup ("this backup"). The data
 * comes from that backup or from earlier ones, never from later ones.
 */
export class BackupContents {
  readonly #requestedBackup: string;
  readonly #hasLiveObjects: boolean;
  readonly #manifests: DataManifests;
  /** The snapshots of this backup and of earlier backups, newest first. */
  readonly #snapshots: readonly SavedSnapshot[];
  readonly #namespaces: InventoryInput["namespaces"];
  /** Oldest first. They include those of later backups. */
  readonly #bases: readonly (Base & SavedSnapshot)[];

  /**
   * `namespaces` are the namespaces in the backup. Throws if the backup's key file (its encrypted repository password)
   * is lost.
   */
  constructor(source: ContentsSource, snapshots: readonly Snapshot[], namespaces: InventoryInput["namespaces"]) {
    const requestedBackup = fileNameOf(source.path);
    const timeOf = (backup: string) => parseBackupName(backup)?.created ?? source.backup.manifest.created;
    const byBackup = Map.groupBy(parseSnapshotLabels(snapshots), ({ label }) => label.backup);
    if (source.lacksKeyFile && byBackup.has(requestedBackup)) throw lostKeyFileError(source.path);
    const earlierBackups = [...byBackup.keys()].filter(
      (name) =>
        name !== requestedBackup &&
        !(source.skipsExtraBackups && isExtraBackup(name)) &&
        Date.parse(parseBackupName(name)?.created ?? "") <= Date.parse(timeOf(requestedBackup)),
    );
    this.#requestedBackup = requestedBackup;
    this.#hasLiveObjects = source.hasLiveObjects === true;
    this.#manifests = source.manifests ?? new Map();
    this.#namespaces = namespaces;
    this.#bases = (source.bases ?? []).flatMap((base) => {
      const snapshot = byBackup.get(base.backup)?.find(({ id }) => id.startsWith(base.entry.snapshot?.id ?? "none"));
      return snapshot === undefined ? [] : { ...base, snapshot, time: timeOf(base.backup) };
    });
    // An unchanged image stays in the snapshot of the backup that saved it first.
    const images = [...byBackup.values()].flat().filter(({ label }) => label.kind === "image");
    this.#snapshots = [requestedBackup, ...earlierBackups.sort().reverse()].flatMap((backup) => {
      const origin = { backup, time: timeOf(backup) };
      const all = byBackup.get(backup) ?? [];
      const entries = this.#entriesOf(backup);
      if (entries === undefined)
        return snapshotsOfBackup(all, backup).map(
          (snapshot): SavedSnapshot => ({ ...origin, snapshot, entry: undefined }),
        );
      return entries.flatMap((entry): SavedSnapshot[] => {
        const snapshot = (entry.kind === "image" ? images : all).find(
          ({ id }) => entry.snapshot !== undefined && id.startsWith(entry.snapshot.id),
        );
        return snapshot === undefined ? [] : [{ ...origin, snapshot, entry }];
      });
    });
  }

  /**
   * Chooses one backup for volumes and paths that are restored together. `items` are from the archive's inventory.
   * Throws if that backup's manifest is damaged.
   */
  chooseForGroup(items: readonly Item[]): GroupChoice {
    const copiesOf = (item: Item) => {
      const all = this.#snapshots.filter((saved) => this.#isUsable(item, saved));
      // The owner has not chosen the time of an extra backup, so its bad copies must not hide the others.
      const preferred = all.filter((saved) => isReliable(saved) || !isExtraBackup(saved.backup));
      return preferred.length > 0 ? preferred : all;
    };
    const copies = new Map(items.map((item) => [item, copiesOf(item)]));
    const copiesInBackup = (backup: string) =>
      [...copies.values()].flatMap((all) => all.find(isFromBackup(backup)) ?? []);
    // Prefer the backup that has the most items. Break a tie by preferring a consistent backup, and then the newest. A
    // backup that has only one of the items gets no bonus for consistency. For a single item, a recent inconsistent
    // copy is more useful than an old consistent copy.
    const score = (members: readonly SavedSnapshot[]) =>
      members.length * 2 + Number(members.length > 1 && members.every(isReliable));
    const backups = [...new Set(this.#snapshots.map(({ backup }) => backup))];
    const scores = backups.map((backup) => score(copiesInBackup(backup)));
    const bestBackup = backups[scores.indexOf(Math.max(...scores))] ?? this.#requestedBackup;
    const chosen = new Map<string, ChosenSnapshot>();
    const missing = new Map<string, MissingData>();
    for (const [item, all] of copies) {
      const saved = all.find(isFromBackup(bestBackup));
      if (saved === undefined) missing.set(item.id, this.#whyMissing(item, all));
      else chosen.set(item.id, this.#toChosenSnapshot(item, saved, all));
    }
    return { chosen, missing };
  }

  /** The bases of the item's log, oldest first, each with the data that it gives. */
  basesOf(item: Item): (Base & { readonly data: ChosenSnapshot })[] {
    return this.#bases
      .filter((base) => base.entry.id === item.id && this.#isUsable(item, base))
      .map((base) => {
        const { snapshot, backup, time, entry } = base;
        const warnings = item.volume === undefined || isSameVolume(item, base) ? [] : [otherVolumeWarning];
        const data = { snapshot, backup, time, warnings, excludes: entry.excludes, savedBytes: entry.snapshot?.bytes };
        return { ...base, data };
      });
  }

  /** The time of the item's newest good copy. */
  lastGoodTimeOf(item: Item): string | undefined {
    return this.#snapshots.find((saved) => this.#isUsable(item, saved) && isReliable(saved))?.time;
  }

  /**
   * Returns this backup's images. If an image is missing from this backup but `isUsed` accepts it, returns the newest
   * copy from an earlier backup.
   */
  images(isUsed: (image: string) => boolean): (SavedImage & SourceBackup)[] {
    const images = this.#snapshots.flatMap(({ snapshot: { label, ...snapshot }, entry, backup, time }) => {
      if (label.kind !== "image") return [];
      const names = [label.tag === "none" ? [] : label.image, label.exact ?? []].flat();
      return { snapshot, image: label.image, names, node: entry?.node ?? label.node, backup, time };
    });
    const newest = new Map(images.toReversed().flatMap(({ names, backup }) => names.map((name) => [name, backup])));
    return images.filter(
      ({ names, backup }) =>
        backup === this.#requestedBackup || names.some((name) => newest.get(name) === backup && isUsed(name)),
    );
  }

  /** The size of this backup's images. A layer counts once for each image that has it. */
  imageBytes(): number {
    const entries = this.#entriesOf(this.#requestedBackup) ?? [];
    return entries.reduce((sum, { kind, snapshot }) => sum + (kind === "image" ? (snapshot?.bytes ?? 0) : 0), 0);
  }

  /** Whether the owner has left the image out of this backup. */
  leavesOutImage(image: string): boolean {
    const isOfImage = (id: string) => repositoryAndTagOf(id.replace(/^image\/|#.*/g, "")) === repositoryAndTagOf(image);
    const entries = this.#entriesOf(this.#requestedBackup) ?? [];
    return entries.some(({ id, kind, gap }) => kind === "image" && gap?.cause === "excluded" && isOfImage(id));
  }

  /**
   * Returns the newest dump of the pod, workload or Compose service `name`. If `itemId` is given, also accepts an
   * earlier backup's dump of another pod of the same workload.
   */
  findDump(namespace: string, name: string, itemId?: string): ChosenSnapshot | undefined {
    const dumps = this.#snapshots.filter(({ snapshot: { label } }) => label.kind === "dump");
    const workloadName = name.toLowerCase().replaceAll(/[_.]/g, "-");
    const saved =
      dumps.find(
        ({ snapshot: { label }, backup }) =>
          (label.kind === "dump" && label.pod === `${namespace}/${name}`) ||
          (itemId !== undefined && label.item === itemId && backup !== this.#requestedBackup),
      ) ??
      dumps.find(
        ({ snapshot: { label } }) =>
          label.item?.startsWith(`dump/${namespace}/`) && label.item.endsWith(`/${workloadName}`),
      );
    if (saved === undefined) return undefined;
    this.#throwIfManifestDamaged(saved.backup);
    const { snapshot, backup, time } = saved;
    return {
      snapshot,
      backup,
      time,
      excludes: [],
      warnings: backup === this.#requestedBackup ? [] : [olderDataWarning(backup)],
    };
  }

  /** The pods that have a dump, as "NAMESPACE/NAME". */
  dumpedPods(): string[] {
    return [
      ...new Set(this.#snapshots.flatMap(({ snapshot: { label } }) => (label.kind === "dump" ? [label.pod] : []))),
    ];
  }

  /**
   * The newest earlier backup with data of the namespace, or of one claim in it. `claim` may also be an absolute host
   * path.
   */
  earlierBackupWith(namespace: string, claim?: string): string | undefined {
    return this.#snapshots.find(({ snapshot: { label }, backup }) => {
      if (backup === this.#requestedBackup) return false;
      if (claim?.startsWith("/")) return label.kind === "path" && label.namespace === namespace && label.path === claim;
      if (claim !== undefined) return label.kind === "volume" && label.claim === `${namespace}/${claim}`;
      if (label.kind === "volume") return label.claim?.startsWith(`${namespace}/`);
      return label.kind === "path" && label.namespace === namespace;
    })?.backup;
  }

  /**
   * Lists the namespace's claims and host paths that are not among this backup's `items`, each with the newest backup
   * that has it. A Compose project that is down has no bind mounts, and after `down -v` no claims.
   */
  onlyInEarlierBackups(namespace: string, items: readonly Item[]): EarlierData[] {
    const found = new Map<string, EarlierData>();
    for (const saved of this.#snapshots) {
      const { snapshot, backup, time, entry } = saved;
      const { label } = snapshot;
      const [owner, name] =
        label.kind === "path"
          ? [label.namespace, label.path]
          : (label.kind === "volume" && label.claim?.split("/")) || [];
      if (owner !== namespace || name === undefined || entry?.isReadOnly || backup === this.#requestedBackup) continue;
      const id = label.kind === "path" ? name : (label.item ?? name);
      if (found.has(id) || !this.#namespaceExistedAt(namespace, time) || (entry?.isEphemeral && entry.claim)) continue;
      const isPresent = (item: Item) =>
        item.namespace === namespace && (item.path === name || isSameVolume(item, saved) || hasSameId(item, saved));
      if (!items.some(isPresent)) found.set(id, { namespace, name, backup });
    }
    return [...found.values()];
  }

  /**
   * For a volume that no workload uses any more, returns the group that it belonged to when it was last used. Returns
   * undefined if the volume is in use, or was last used alone.
   */
  formerGroupOf(item: Item): FormerGroup | undefined {
    if (item.claim === undefined || item.workloads.length > 0) return undefined;
    for (const { backup, time, entry } of this.#snapshots) {
      if (entry?.id !== item.id || !this.#namespaceExistedAt(item.namespace, time)) continue;
      const members = this.#entriesOf(backup)?.filter(({ group }) => group === entry.group) ?? [];
      if (members.length > 1) return { backup, members };
      const { consistency } = entry.snapshot ?? {};
      // In this backup, the volume has no other group members. "frozen" and "inconsistent" both mean that a pod was
      // using the volume during the backup, so the volume was last used alone. With any other value, the volume may
      // already have been unused, so continue with the earlier backups.
      if (consistency === "frozen" || consistency === "inconsistent") return undefined;
    }
    return undefined;
  }

  /**
   * Whether the namespace already existed at `time`. If not, data from that time belongs to an earlier namespace of the
   * same name, which may have had other users.
   */
  #namespaceExistedAt(name: string | undefined, time: string): boolean {
    const namespace = this.#namespaces?.find(({ metadata }) => metadata.name === name);
    return Date.parse(namespace?.metadata.creationTimestamp ?? "") <= Date.parse(time);
  }

  #entriesOf(backup: string): readonly ManifestItem[] | undefined {
    const manifest = this.#manifests.get(backup);
    return manifest instanceof BackupError ? undefined : manifest?.items;
  }

  #throwIfManifestDamaged(backup: string): void {
    const manifest = this.#manifests.get(backup);
    if (manifest instanceof BackupError) throw manifest;
  }

  #isUsable(item: Item, saved: SavedSnapshot): boolean {
    if (isSameVolume(item, saved))
      return saved.backup === this.#requestedBackup || this.#whyLeftOut(item) === undefined;
    if (!hasSameId(item, saved)) return false;
    if (saved.backup === this.#requestedBackup)
      return (
        item.volume === undefined || (this.#hasLiveObjects && this.#namespaceExistedAt(item.namespace, saved.time))
      );
    return this.#namespaceExistedAt(item.namespace, saved.time) && this.#whyLeftOut(item) === undefined;
  }

  /**
   * Returns why this backup intentionally omits the item, or undefined if it does not. Such an item is never restored
   * from an older backup.
   */
  #whyLeftOut({ id, coverage }: Item): string | undefined {
    if (coverage.action !== "save" && coverage.action !== "invalid") return coverage.reason;
    const gap = this.#entriesOf(this.#requestedBackup)?.find((entry) => entry.id === id)?.gap;
    return gap === undefined || gap.cause === "failed" || gap.cause === "deleted" ? undefined : gap.reason;
  }

  #whyMissing(item: Item, usable: readonly SavedSnapshot[]): MissingData {
    const [other] = usable;
    if (other !== undefined)
      return {
        reason: `no backup has it together with the other volumes of its workload. Its last data is in ${other.backup}`,
        isIntentional: false,
        isInOtherBackup: true,
      };
    const last = this.#snapshots.find((saved) => isSameVolume(item, saved) || hasSameId(item, saved));
    const missingBecause = (cause: string, isIntentional: boolean): MissingData => ({
      reason: last === undefined ? cause : `${cause}. Older data of this name is in ${last.backup}`,
      isIntentional,
      isInOtherBackup: last !== undefined,
    });
    const leftOutReason = this.#whyLeftOut(item);
    if (leftOutReason !== undefined) return missingBecause(`it was left out: ${leftOutReason}`, true);
    const { snapshot, gap } = this.#entriesOf(this.#requestedBackup)?.find(({ id }) => id === item.id) ?? {};
    if (snapshot !== undefined)
      return missingBecause(`its snapshot ${snapshot.id} is no longer in the repository`, false);
    if (gap !== undefined) return missingBecause(`its backup failed: ${gap.reason}`, false);
    // Treat a missing host path as left out on purpose, because versions before 0.2.1 saved no host paths.
    return missingBecause("this backup did not save it", item.volume === undefined);
  }

  #toChosenSnapshot(item: Item, saved: SavedSnapshot, usable: readonly SavedSnapshot[]): ChosenSnapshot {
    const { snapshot, backup, time, entry } = saved;
    this.#throwIfManifestDamaged(backup);
    const warnings: string[] = [];
    // An extra backup has only the data of some apps.
    const isExpected =
      isExtraBackup(this.#requestedBackup) && !this.#entriesOf(this.#requestedBackup)?.some(({ id }) => id === item.id);
    if (backup !== this.#requestedBackup && !isExpected)
      warnings.push(
        usable.some(isFromBackup(this.#requestedBackup))
          ? `this backup does not have all volumes of its workload at one instant, so the older data of ${backup} is used`
          : olderDataWarning(backup),
      );
    if (item.volume !== undefined && !isSameVolume(item, saved)) warnings.push(otherVolumeWarning);
    if (!isReliable(saved)) {
      const lastReliableBackup = usable.find(isReliable)?.backup;
      const alternative =
        lastReliableBackup === undefined
          ? "There is no earlier consistent backup"
          : `The last consistent backup is ${lastReliableBackup}`;
      const cause = isConsistent(snapshot)
        ? entry?.gap?.reason
        : "pods wrote to the files while they were saved, so a database in it may be corrupt";
      warnings.push(`its backup is INCONSISTENT: ${cause}. ${alternative}`);
    }
    return {
      snapshot,
      backup,
      time,
      excludes: entry?.excludes ?? item.excludes,
      warnings,
      isEmpty: entry?.snapshot?.bytes === 0,
      savedBytes: entry?.snapshot?.bytes,
    };
  }
}

const isFromBackup = (name: string) => (each: SourceBackup) => each.backup === name;
const otherVolumeWarning = "that data is of an earlier volume of the same name";
const olderDataWarning = (backup: string) =>
  `this backup does not have its data, so the older data of ${backup} is used`;

/**
 * Whether the snapshot was taken of this volume while it was bound to the same PVC. If it was bound to another PVC at
 * the time, the snapshot contains that PVC's data.
 */
function isSameVolume({ volume }: Item, { snapshot: { label } }: SavedSnapshot): boolean {
  if (label.kind !== "volume" || label.volume !== volume?.metadata.name) return false;
  const { namespace, name } = volume.spec.claimRef ?? {};
  return label.claim === undefined || !name || label.claim === `${namespace}/${name}`;
}

function hasSameId({ id, kind }: Item, { snapshot: { label } }: SavedSnapshot): boolean {
  if (label.kind === "path") return label.item === id;
  return label.kind === "volume" && kind !== "volume" && (label.item ?? `claim/${label.claim}`) === id;
}

/**
 * Returns a predicate that tests whether the objects refer to a given image, in an `image` field or in an application's
 * release history. The objects are read on the first call.
 */
export function imageUsagePredicate(objects: () => unknown): (image: string) => boolean {
  let names: Set<string> | undefined;
  return (image) => {
    names ??= new Set(imagesIn(objects()).map(repositoryAndTagOf));
    return names.has(repositoryAndTagOf(image));
  };
}

const repositoryAndTagOf = (image: string) =>
  `${repositoryOf(image)}:${/:([^/:@]+)(@|$)/.exec(image)?.[1] ?? "latest"}`;

function imagesIn(value: unknown): string[] {
  if (typeof value !== "object" || value === null) return [];
  const referencedImages = Object.entries(value).flatMap(([key, each]) =>
    key === "image" && typeof each === "string" ? [each] : imagesIn(each),
  );
  return [...referencedImages, ...("metadata" in value ? imagesUsedBy([value]).map(({ name }) => name) : [])];
}
