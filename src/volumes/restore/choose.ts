/** Chooses the backup for a point in time, and the snapshots that belong to it. Pure. */
import { BackupError } from "../../backup/backup_error.ts";
import { parseBackupName } from "../../backup/names.ts";
import { rfc3339 } from "../../env/clock.ts";
import { repositoryOf } from "../../node/images/pull_secrets.ts";
import type { Snapshot } from "../backup/restic.ts";
import { isConsistent, type LabelledSnapshot, labelSnapshots, snapshotsOfBackup } from "../backup/tags.ts";

/** The newest backup among `files` that is not newer than `atMs`. */
export function chooseBackup(source: string, files: readonly string[], atMs: number | undefined): string {
  const backups = files.toSorted().flatMap((name) => {
    const parsed = parseBackupName(name);
    return parsed === undefined ? [] : [{ name, ...parsed }];
  });
  const [oldest] = backups;
  if (oldest === undefined) throw new BackupError(`there are no backups in ${source}`);
  if (new Set(backups.flatMap(({ owner }) => owner?.cluster ?? [])).size > 1)
    throw new BackupError(
      `${source} has backups of several clusters. Name the file to restore: wherry backup list ${source} shows them`,
    );
  const chosen = backups.findLast(({ created }) => atMs === undefined || Date.parse(created) <= atMs);
  if (chosen !== undefined) return chosen.name;
  throw new BackupError(
    `${source} has no backup from ${rfc3339(atMs ?? 0)} or earlier: the oldest is from ${oldest.created}`,
  );
}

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
