/** Chooses which backup archive to restore for a point in time. */

import { rfc3339 } from "../../../env/clock.ts";
import { BackupError } from "../../backup/backup_error.ts";
import { type BackupName, ownerOf, parseBackupName } from "../../backup/names.ts";

/** Finds out which cluster wrote an archive whose name does not say so. */
export interface ArchiveReader {
  /** The cluster's UID, or undefined if the archive has another key. */
  clusterOf(name: string): Promise<string | undefined>;
}

export interface BackupChoice {
  readonly name: string;
  /** Newer archives that were skipped, because they belong to another cluster or are encrypted with another key. */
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

/** Only this many archives are checked for belonging to the same cluster, because reading one can take a second. */
const maxCompared = 5;

/**
 * Returns the cluster's newest backup that is not newer than `atMs`. If the destination has no backup of this cluster,
 * all backups there must belong to a single other cluster.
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
  const isEarlyEnough = ({ created }: BackupName) => atMs === undefined || Date.parse(created) <= atMs;
  const noEarlyBackupError = (oldest: BackupName | undefined) =>
    new BackupError(
      `${source} has no backup from ${rfc3339(atMs ?? 0)} or earlier: the oldest is from ${oldest?.created}`,
    );
  const candidates = backups.filter(isEarlyEnough);
  const [newest] = candidates;
  if (newest === undefined) throw noEarlyBackupError(backups.at(-1));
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
    for (const later of backups.filter((each) => !isEarlyEnough(each)).reverse())
      if ((await tagOf(later.name)) === own) throw noEarlyBackupError(later);
  } else if (backups.length > 1) for (const { name } of candidates.slice(0, maxCompared)) await tagOf(name);
  if (new Set(tags.values()).size > 1)
    throw new BackupError(
      `${source} has backups of several clusters${clusterUid === undefined ? "" : ", and none of this cluster"}. Name the file to restore: wherry backup list ${source} shows them`,
    );
  // The newest archive may be encrypted with another key. The caller gets that error when it reads the archive.
  return { name: newest.name, foreign: [], locked: [] };
}

const clusterTagOf = (clusterUid: string): string => ownerOf(clusterUid, "", "").cluster;
