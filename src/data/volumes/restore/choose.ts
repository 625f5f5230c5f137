/** Chooses which backup archive to restore for a point in time. */

import { rfc3339 } from "../../../env/clock.ts";
import { BackupError } from "../../backup/backup_error.ts";
import {
  type BackupName,
  backupOwnerOf,
  isBeforeDeployIn,
  isIncompleteBackup,
  manifestFileName,
  parseBackupName,
} from "../../backup/names.ts";

/** Reads an archive to find out which cluster wrote it. Used if the file name does not identify the cluster. */
export interface ArchiveReader {
  /** Returns the cluster's UID, or undefined if the archive is encrypted with a different key. */
  clusterUidOf(name: string): Promise<string | undefined>;
}

export interface BackupChoice {
  readonly name: string;
  /** Newer archives that were skipped because they belong to another cluster. */
  readonly otherClusterArchives: readonly string[];
  /** Newer archives that were skipped because they are encrypted with a different key. */
  readonly undecryptableArchives: readonly string[];
}

export interface BackupQuery {
  /** The directory or bucket that holds the backups. */
  readonly source: string;
  /** The names of the files in `source`. */
  readonly files: readonly string[];
  readonly atMs: number | undefined;
  /** The UID of the cluster to restore into. Undefined if the restore creates the cluster. */
  readonly clusterUid: string | undefined;
  /** The namespace whose data is restored. The complete backups from before its deploys then count too. */
  readonly namespace?: string | undefined;
}

/**
 * The maximum number of archives to read when checking that all backups are from one cluster. Reading an archive can
 * take a second.
 */
const maxArchivesToCompare = 5;

/**
 * Returns this cluster's latest backup that was taken at or before `atMs`. If `source` has no backup of this cluster,
 * the backup is chosen from those of another cluster. In that case, `source` must hold the backups of only one cluster,
 * or this function throws.
 */
export async function chooseBackup(query: BackupQuery, reader: ArchiveReader): Promise<BackupChoice> {
  const { source, atMs, clusterUid, namespace, files } = query;
  const hasNamespace = (name: string) =>
    namespace !== undefined &&
    isBeforeDeployIn(name, namespace) &&
    files.includes(manifestFileName(name)) &&
    !isIncompleteBackup(name, files);
  const backups = files
    .toSorted()
    .reverse()
    .flatMap((name) => {
      const parsed = parseBackupName(name);
      // A backup for a fork has the data of only one app.
      return parsed === undefined || (parsed.fork !== undefined && !hasNamespace(name)) ? [] : [{ name, ...parsed }];
    });
  const mountAdvice = source.startsWith("s3://") ? "" : ". If it is a share or a disk, check that it is mounted";
  if (backups.length === 0) throw new BackupError(`there are no backups in ${source}${mountAdvice}`);
  const isEarlyEnough = ({ created }: BackupName) => atMs === undefined || Date.parse(created) <= atMs;
  const allBackupsTooNewError = (oldest: BackupName | undefined) =>
    new BackupError(
      `${source} has no backup from ${rfc3339(atMs ?? 0)} or earlier: the oldest is from ${oldest?.created}`,
    );
  const candidates = backups.filter(isEarlyEnough);
  const [newest] = candidates;
  if (newest === undefined) throw allBackupsTooNewError(backups.at(-1));
  // Maps each archive name to its cluster tag, a short ID of the cluster that wrote the archive. The tag normally comes
  // from the file name. If the name has none, `tagOf` reads the archive.
  const clusterTagByArchive = new Map(
    backups.flatMap(({ name, fork, owner = fork }) => (owner ? [[name, owner.cluster] as const] : [])),
  );
  const undecryptableNames = new Set<string>();
  const tagOf = async (name: string) => {
    if (clusterTagByArchive.has(name) || undecryptableNames.has(name)) return clusterTagByArchive.get(name);
    const uid = await reader.clusterUidOf(name);
    if (uid === undefined) undecryptableNames.add(name);
    else clusterTagByArchive.set(name, clusterTagOf(uid));
    return clusterTagByArchive.get(name);
  };

  if (clusterUid !== undefined && backups.length > 1) {
    const ownTag = clusterTagOf(clusterUid);
    for (const [index, { name }] of candidates.entries()) {
      if ((await tagOf(name)) !== ownTag) continue;
      const newerNames = candidates.slice(0, index).map((each) => each.name);
      return {
        name,
        otherClusterArchives: newerNames.filter((each) => clusterTagByArchive.has(each)),
        undecryptableArchives: newerNames.filter((each) => !clusterTagByArchive.has(each)),
      };
    }
    for (const laterBackup of backups.filter((each) => !isEarlyEnough(each)).reverse())
      if ((await tagOf(laterBackup.name)) === ownTag) throw allBackupsTooNewError(laterBackup);
  } else if (backups.length > 1) for (const { name } of candidates.slice(0, maxArchivesToCompare)) await tagOf(name);
  if (new Set(clusterTagByArchive.values()).size > 1)
    throw new BackupError(
      `${source} has backups of several clusters${clusterUid === undefined ? "" : ", and none of this cluster"}. Name the file to restore: wherry backup list ${source} shows them`,
    );
  // Return the newest archive even if it cannot be decrypted. The caller then gets a decryption error when it reads the
  // archive.
  return { name: newest.name, otherClusterArchives: [], undecryptableArchives: [] };
}

const clusterTagOf = (clusterUid: string): string => backupOwnerOf(clusterUid, "", "").cluster;
