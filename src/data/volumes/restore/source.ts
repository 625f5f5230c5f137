/**
 * Reads the files that are stored next to a backup archive, for the CLI and the web console:
 * - The key file contains the encrypted password of the restic repository that stores the volume data.
 * - Each backup's data manifest lists the data that the backup saved.
 */

import type { Random } from "../../../env/random.ts";
import { secretKind } from "../../../kinds/core/secret.ts";
import type { Backup } from "../../backup/archive.ts";
import { BackupError } from "../../backup/backup_error.ts";
import type { Destination } from "../../backup/destination.ts";
import type { Decryption } from "../../backup/encryption.ts";
import { builtInWriter, manifestFileName, parseBackupName } from "../../backup/names.ts";
import { readNamespaceFromBackup } from "../../backup/objects.ts";
import { type DataManifest, readManifest } from "../backup/manifest.ts";
import { builtInPasswordSecretRef, passwordSecretRef } from "../repository/password.ts";
import { type Repository, readKeyFile, repositoryName } from "../repository/repository.ts";
import { basesIn } from "../wal/periods.ts";
import { type DataManifests, lostKeyFileError } from "./contents.ts";
import type { RestoreSource } from "./context.ts";
import { objectsOfKind } from "./saved_inventory.ts";

/** `to` is the path or URL of the backup destination, and `destination` reads the files there. */
export interface SourceOptions extends Pick<Repository, "to" | "s3"> {
  readonly destination: Destination;
  /** The archive's file name. */
  readonly name: string;
  /** The archive's contents. `backup.manifest` is the archive's own metadata, not a data manifest. */
  readonly backup: Backup;
  readonly decryption: Decryption;
  readonly random: Random;
  /** If the key file is lost, use the password that the archive contains. */
  readonly recoverKey?: boolean | undefined;
}

const parallelReads = 8;

/**
 * Returns the password of the backup's volume data, as its archive stores it, or undefined if the cluster had none yet.
 * The destination's path is no guide here, because the files may have been moved.
 */
export async function resticPasswordIn(
  { destination, name, backup }: Pick<SourceOptions, "destination" | "name" | "backup">,
  random: Random,
): Promise<string | undefined> {
  const secrets = objectsOfKind(
    readNamespaceFromBackup(backup, passwordSecretRef.namespace, undefined, random).objects,
    secretKind,
  );
  const [shared, builtIn] = [passwordSecretRef, builtInPasswordSecretRef].map((ref) => {
    const encoded = secrets.find(({ metadata }) => metadata.name === ref.name)?.data?.password;
    return encoded ? Buffer.from(encoded, "base64").toString() : undefined;
  });
  const { owner } = parseBackupName(name) ?? {};
  if (owner !== undefined) return owner.writer === builtInWriter ? builtIn : shared;
  // The name of a manual backup, or of one for a fork or a release, is the same in every destination.
  return builtIn !== undefined && (await destination.contains(`${repositoryName(builtIn)}/config`)) ? builtIn : shared;
}

/**
 * Reads the key file and the data manifests. Throws if this backup's data manifest is damaged or its key file is lost.
 */
export async function readSource(options: SourceOptions): Promise<RestoreSource> {
  const { to, s3, name, backup, decryption, random, recoverKey = false } = options;
  const files = await options.destination.list();
  const destination = { ...options.destination, list: async () => files };
  const path = `${to.replace(/\/+$/, "")}/${name}`;
  const keyFilePassword = await readKeyFile(destination, name, decryption);
  // A backup without volume data has no key file. Fall back to the password inside the archive, so that the volume data
  // of earlier backups can still be read.
  const password = keyFilePassword ?? (await resticPasswordIn(options, random));
  if (password === undefined) return { path, backup, repository: undefined };
  const dataManifest = await readManifest(destination, name, password);
  if (dataManifest !== undefined && dataManifest.clusterUid !== backup.manifest.clusterUid)
    throw new BackupError(
      `the manifest ${to}/${manifestFileName(name)} is of cluster ${dataManifest.clusterUid}, but its archive is of cluster ${backup.manifest.clusterUid}. Use another backup, or another copy of these files`,
    );
  const lacksKeyFile = keyFilePassword === undefined && !recoverKey;
  const hasData = dataManifest?.items.some(({ snapshot }) => snapshot !== undefined) ?? false;
  if (lacksKeyFile && hasData) throw lostKeyFileError(path);
  if (keyFilePassword === undefined && !hasData && !(await destination.contains(`${repositoryName(password)}/config`)))
    return { path, backup, repository: undefined };

  const { manifests, bases } = await readManifests(destination, name, password, dataManifest);
  return {
    path,
    backup,
    repository: { to, s3, password },
    manifests,
    bases,
    lacksKeyFile,
    usesPasswordFromArchive: recoverKey,
  };
}

/** Returns the manifests up to the backup `name`, whose own is `own`, and the bases in those of all backups. */
export async function readManifests(
  source: Destination,
  name: string,
  password: string,
  own: DataManifest | undefined,
) {
  const files = await source.list();
  const destination = { ...source, list: async () => files };
  const names = new Set(files.map((file) => file.name));
  const others = [...names].filter(
    (each) => each !== name && parseBackupName(each) !== undefined && names.has(manifestFileName(each)),
  );
  const manifests = new Map<string, DataManifest | BackupError>();
  for (let at = 0; at < others.length; at += parallelReads)
    await Promise.all(
      others.slice(at, at + parallelReads).map(async (each) => {
        const found = await tryReadManifest(destination, each, password);
        if (found !== undefined) manifests.set(each, found);
      }),
    );
  if (own !== undefined) manifests.set(name, own);
  return { manifests: new Map([...manifests].filter(([each]) => each <= name)), bases: basesIn(manifests.values()) };
}

/**
 * Reads a backup's data manifest. Returns a BackupError instead of throwing it, because the error matters only if that
 * backup is needed. Such errors are expected if other clusters' backups share the destination.
 */
export function tryReadManifest(
  destination: Destination,
  backupName: string,
  password: string,
): Promise<ReturnType<DataManifests["get"]>> {
  return readManifest(destination, backupName, password).catch((error: unknown) => {
    if (error instanceof BackupError) return error;
    throw error;
  });
}
