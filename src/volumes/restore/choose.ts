/** Chooses the backup for a point in time, and the snapshots that belong to it. Pure. */
import { BackupError } from "../../backup/backup_error.ts";
import { type BackupName, ownerOf, parseBackupName } from "../../backup/names.ts";
import { rfc3339 } from "../../env/clock.ts";
import { repositoryOf } from "../../node/images/pull_secrets.ts";
import type { Snapshot } from "../backup/restic.ts";
import { isConsistent, type LabelledSnapshot, labelSnapshots, snapshotsOfBackup } from "../backup/tags.ts";

/** Finds out which cluster wrote an archive whose name does not say so. */
export interface ArchiveReader {
  /** The cluster's UID, or undefined if the archive has another key. */
  clusterOf(name: string): Promise<string | undefined>;
}

export interface BackupChoice {
  readonly name: string;
  /** Newer archives that were passed over, because they are of another cluster or have another key. */
  readonly foreign: readonly string[];
  readonly locked: readonly string[];
}

export interface BackupQuery {
  /** The directory or bucket, and the names of its files. */
  readonly source: string;
  readonly files: readonly string[];
  readonly atMs: number | undefined;
  /** The cluster that is restored into. Absent if the restore creates the cluster. */
  readonly clusterUid: string | undefined;
}

/** Reading an archive's cluster can take a second, so only this many are compared with the chosen one. */
const maxCompared = 5;

/**
 * The cluster's newest backup that is not newer than `atMs`. If the cluster has none in the destination, all backups
 * there must be of one other cluster.
 */
export async function chooseBackup(query: BackupQuery, reader: ArchiveReader): Promise<BackupChoice> {
  const { source, atMs, clusterUid } = query;
  const backups = query.files
    .toSorted()
    .reverse()
    .flatMap((name) => {
      const parsed = parseBackupName(name);
      return parsed === undefined ? [] : [{ name, ...parsed }];
    });
  if (backups.length === 0) throw new BackupError(`there are no backups in ${source}`);
  const isEarly = ({ created }: BackupName) => atMs === undefined || Date.parse(created) <= atMs;
  const tooEarly = (oldest: BackupName | undefined) =>
    new BackupError(
      `${source} has no backup from ${rfc3339(atMs ?? 0)} or earlier: the oldest is from ${oldest?.created}`,
    );
  const candidates = backups.filter(isEarly);
  const [newest] = candidates;
  if (newest === undefined) throw tooEarly(backups.at(-1));
  const tags = new Map(backups.flatMap(({ name, owner }) => (owner ? [[name, owner.cluster] as const] : [])));
  const locked = new Set<string>();
  const tagOf = async (name: string) => {
    if (tags.has(name) || locked.has(name)) return tags.get(name);
    const uid = await reader.clusterOf(name);
    if (uid === undefined) locked.add(name);
    else tags.set(name, clusterTagOf(uid));
    return tags.get(name);
  };

  if (clusterUid !== undefined && backups.length > 1) {
    const own = clusterTagOf(clusterUid);
    for (const [index, { name }] of candidates.entries()) {
      if ((await tagOf(name)) !== own) continue;
      const newer = candidates.slice(0, index).map((each) => each.name);
      return { name, foreign: newer.filter((each) => tags.has(each)), locked: newer.filter((each) => !tags.has(each)) };
    }
    for (const later of backups.filter((each) => !isEarly(each)).reverse())
      if ((await tagOf(later.name)) === own) throw tooEarly(later);
  } else if (backups.length > 1) for (const { name } of candidates.slice(0, maxCompared)) await tagOf(name);
  if (new Set(tags.values()).size > 1)
    throw new BackupError(
      `${source} has backups of several clusters${clusterUid === undefined ? "" : ", and none of this cluster"}. Name the file to restore: wherry backup list ${source} shows them`,
    );
  // If this one has another key, reading it reports that.
  return { name: newest.name, foreign: [], locked: [] };
}

const clusterTagOf = (clusterUid: string): string => ownerOf(clusterUid, "", "").cluster;

export interface ChosenSnapshot {
  readonly snapshot: LabelledSnapshot;
  /** Why the data may not be what the user expects. The caller must show these. */
  readonly warnings: readonly string[];
}

export interface SavedImage {
  readonly snapshot: Snapshot;
  readonly image: string;
  /** The node that saved it. */
  readonly node: string;
}

/** Accepts the images that any `image` field of the objects names. The objects are read on first use. */
export function imageFilter(objects: () => unknown): (image: string) => boolean {
  let names: Set<string> | undefined;
  return (image) => {
    names ??= new Set(imagesIn(objects()).map(fullName));
    return names.has(fullName(image));
  };
}

const fullName = (image: string) => `${repositoryOf(image)}:${/:([^/:@]+)(@|$)/.exec(image)?.[1] ?? "latest"}`;

function imagesIn(value: unknown): string[] {
  if (typeof value !== "object" || value === null) return [];
  return Object.entries(value).flatMap(([key, each]) =>
    key === "image" && typeof each === "string" ? [each] : imagesIn(each),
  );
}

/** The contents of a repository, as seen from one backup. */
export class BackupContents {
  readonly #backup: string;
  readonly #snapshots: readonly Snapshot[];

  constructor(backup: string, snapshots: readonly Snapshot[]) {
    this.#backup = backup;
    this.#snapshots = snapshots;
  }

  /** If this backup failed to save the volume, the newest earlier backup that did save it is used. */
  volume(name: string): ChosenSnapshot | undefined {
    const saved = labelSnapshots(this.#snapshots).filter(
      ({ label }) => label.kind === "volume" && label.volume === name && label.backup <= this.#backup,
    );
    const newest = saved
      .map(({ label }) => label.backup)
      .sort()
      .at(-1);
    const [snapshot] = newest === undefined ? [] : snapshotsOfBackup(saved, newest);
    if (snapshot === undefined) return undefined;
    const warnings: string[] = [];
    if (newest !== this.#backup)
      warnings.push(`this backup does not have its data, so the older data of ${newest} is used`);
    if (!isConsistent(snapshot)) {
      const good = saved.findLast(isConsistent)?.label.backup;
      const instead =
        good === undefined ? "There is no earlier consistent backup" : `The last consistent backup is ${good}`;
      warnings.push(
        `its backup is INCONSISTENT: pods wrote to the files while they were saved, so a database in it may be corrupt. ${instead}`,
      );
    }
    return { snapshot, warnings };
  }

  /** This backup's images, and the newest earlier copy of each image that it lacks although `isUsed` accepts it. */
  images(isUsed: (image: string) => boolean): SavedImage[] {
    const saved = labelSnapshots(this.#snapshots).flatMap(({ label, ...snapshot }) =>
      label.kind === "image" && label.backup <= this.#backup ? [{ ...label, snapshot }] : [],
    );
    return [...Map.groupBy(saved, ({ image }) => image)].flatMap(([image, copies]) => {
      const newest = copies
        .map(({ backup }) => backup)
        .sort()
        .at(-1);
      if (newest !== this.#backup && !isUsed(image)) return [];
      return copies.filter(({ backup }) => backup === newest).map(({ snapshot, node }) => ({ snapshot, image, node }));
    });
  }

  /** `pod` is "NAMESPACE/NAME". */
  dumps(): { readonly snapshot: Snapshot; readonly pod: string }[] {
    return snapshotsOfBackup(this.#snapshots, this.#backup).flatMap(({ label, ...snapshot }) =>
      label.kind === "dump" ? [{ snapshot, pod: label.pod }] : [],
    );
  }
}
