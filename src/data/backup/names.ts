/** File names of backups. A scheduled backup's name records which cluster and which schedule wrote it. */
import { createHash } from "node:crypto";

/** Identifies the cluster and the schedule that wrote a backup. Each field is a hash of eight hexadecimal digits. */
export interface Owner {
  /** A hash of the cluster's UID, which stays the same when the cluster is restored. */
  readonly cluster: string;
  /**
   * Identifies the schedule that wrote the backup. It is a hash of the schedule's ID and the datastore's ID. A restore
   * generates a new datastore ID, so a restored cluster counts as a different writer.
   */
  readonly writer: string;
  /** True to name an extra backup, which is taken as the base of a database's log (volumes/wal/DESIGN.md). */
  readonly isExtra?: boolean | undefined;
}

export interface BackupName {
  /** When the backup was taken, in RFC 3339 format. */
  readonly created: string;
  /** Absent for manual backups, and for scheduled backups that a version before 0.2.0 took. */
  readonly owner?: Owner;
  /** Set if the backup was taken for a fork or a rehearsal. It then has the data of only one app. */
  readonly fork?: ForkOwner;
  readonly isExtra?: true;
}

export interface ForkOwner extends Pick<Owner, "cluster"> {
  /** The fork's name. */
  readonly fork: string;
}

const pattern =
  /^wherry-(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)Z(?:-([0-9a-f]{8})-(?:([0-9a-f]{8})(-extra)?|for-([a-z0-9-]+)))?\.tar\.gz\.age$/;

const shortHash = (text: string) => createHash("sha256").update(text).digest("hex").slice(0, 8);

/**
 * Returns the owner that is recorded in the file names of a schedule's backups. A restore keeps `clusterUid`, but
 * generates a new `storeClusterId`.
 */
export function backupOwnerOf(clusterUid: string, storeClusterId: string, scheduleId: string): Owner {
  return { cluster: shortHash(clusterUid), writer: shortHash(`${storeClusterId}/${scheduleId}`) };
}

/** Every built-in backup has this writer tag, so the backups from before a restore expire too. */
export const builtInWriter = "00000000";

/**
 * Returns a backup's file name: "wherry-20261123T120000Z.tar.gz.age", or with an owner,
 * "wherry-20261123T120000Z-CLUSTER-WRITER.tar.gz.age". A fork's has "for-FORK" as its WRITER. The names sort by time.
 */
export function backupName(nowMs: number, owner?: Owner | ForkOwner): string {
  const time = new Date(nowMs).toISOString().replace(/[-:]|\.\d+/g, "");
  const writer = owner && ("fork" in owner ? `for-${owner.fork}` : `${owner.writer}${owner.isExtra ? "-extra" : ""}`);
  return `wherry-${time}${owner === undefined ? "" : `-${owner.cluster}-${writer}`}.tar.gz.age`;
}

/** Returns undefined if `name` is not the name of a backup. */
export function parseBackupName(name: string): BackupName | undefined {
  const [, year, month, day, hour, minute, second, cluster, writer, extra, fork] = pattern.exec(name) ?? [];
  if (year === undefined) return undefined;
  const created = `${year}-${month}-${day}T${hour}:${minute}:${second}Z`;
  if (cluster !== undefined && fork !== undefined) return { created, fork: { cluster, fork } };
  if (cluster === undefined || writer === undefined) return { created };
  return { created, owner: { cluster, writer }, ...(extra !== undefined && { isExtra: true }) };
}

/** A backup that is taken before a release is named like one for this fork. */
export const releaseForkName = (namespace: string): string => `release-of-${namespace}`;

/** Returns the namespace whose data was saved before a release, or undefined for any other backup. */
export const releaseNamespaceOf = (name: string): string | undefined =>
  /^release-of-(.+)$/.exec(parseBackupName(name)?.fork?.fork ?? "")?.[1];

/** Whether the backup was taken before a deploy in the namespace, with or without a rehearsal. */
export const isBeforeDeployIn = (name: string, namespace: string): boolean =>
  releaseNamespaceOf(name) === namespace ||
  parseBackupName(name)?.fork?.fork.replace(/-rehearsal-[0-9a-z]+$/, "/") === `${namespace.slice(0, 30)}/`;

export const isExtraBackup = (name: string): boolean => parseBackupName(name)?.isExtra === true;

export function isWrittenBy(name: string, owner: Owner): boolean {
  const actualOwner = parseBackupName(name)?.owner;
  return actualOwner?.cluster === owner.cluster && actualOwner.writer === owner.writer;
}

/**
 * Returns the name of an archive's key file, which holds the password of the restic repository for volume data. The key
 * file is encrypted with age, but its name does not end in ".age", because scripts use that suffix to find archives.
 */
export const keyFileName = (backup: string): string => `${backup.replace(/\.tar\.gz\.age$/, "")}.restic-key`;

/**
 * Returns the name of an archive's manifest file, which lists the backed-up volume data (volumes/backup/manifest.ts).
 */
export const manifestFileName = (backup: string): string => `${backup.replace(/\.tar\.gz\.age$/, "")}.manifest`;

/** Returns the name of the empty file that marks a backup as incomplete, for readers that have no key. */
export const incompleteMarkName = (backup: string): string => `${backup.replace(/\.tar\.gz\.age$/, "")}.incomplete`;

/** Whether a backup that has ended lacks data that it was meant to save. `files` are those of its destination. */
export const isIncompleteBackup = (backup: string, files: readonly string[]): boolean =>
  files.includes(incompleteMarkName(backup)) ||
  (files.includes(keyFileName(backup)) && !files.includes(manifestFileName(backup)));

/** Returns the name of the archive that a key file, manifest or mark belongs to, or undefined for any other file. */
export function archiveOfCompanionFile(name: string): string | undefined {
  const backup = name.replace(/\.(restic-key|manifest|incomplete)$/, ".tar.gz.age");
  return backup === name ? undefined : backup;
}
