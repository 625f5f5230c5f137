/**
 * Decrypts a backup and lists its contents. The backup is read from the directory or bucket that scheduled backups are
 * written to.
 */

import { readArchive } from "../../../data/backup/archive.ts";
import { BackupError } from "../../../data/backup/backup_error.ts";
import type { Destination } from "../../../data/backup/destination.ts";
import {
  type Decryption,
  decryptBackup,
  identitiesIn,
  lowScryptWorkFactor,
  WrongKeyError,
} from "../../../data/backup/encryption.ts";
import { objectNamesInBackup, readNamespaceFromBackup } from "../../../data/backup/objects.ts";
import { restorableObjects } from "../../../data/backup/restored_objects.ts";
import type { BackupSchedule } from "../../../data/backup/schedule.ts";
import { findBuiltInSchedule } from "../../../data/volumes/backup/schedule_objects.ts";
import type { ChosenSnapshot } from "../../../data/volumes/restore/contents.ts";
import type { RestoreContext, RestoreSource } from "../../../data/volumes/restore/context.ts";
import { parseNodeMap } from "../../../data/volumes/restore/node_map.ts";
import { describeProgress } from "../../../data/volumes/restore/progress.ts";
import { BackupDataReader, chooseSnapshotFor } from "../../../data/volumes/restore/restore_data.ts";
import { objectDisplayName } from "../../../data/volumes/restore/restore_namespace.ts";
import { objectsOfKind } from "../../../data/volumes/restore/saved_inventory.ts";
import { readSource } from "../../../data/volumes/restore/source.ts";
import { sleep } from "../../../env/clock.ts";
import { describeError } from "../../../env/log.ts";
import { persistentVolumeClaimKind } from "../../../kinds/core/persistent_volume_claim.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import type { BackupContentsSummary, FileListing } from "../../../wherry_api/storage/data_api.ts";
import { type BackupContext, requireSchedule } from "./context.ts";
import type { JobOutput } from "./jobs.ts";
import type { BackupReference } from "./requests.ts";

const readTimeoutMs = 50_000;
const silentOutput: JobOutput = { print: async () => {}, warn: async () => {}, showProgress: () => {} };

/** The archive's key derivation is too slow for a server. */
export class SlowKeyError extends BackupError {}

/** Creates the 422 error that makes the console prompt for the decryption key. */
const keyRequiredError = (message: string) => new StatusError(422, "Invalid", message);

export function createRestoreContext(
  context: BackupContext,
  { print, warn, showProgress } = silentOutput,
): RestoreContext {
  return {
    ...context,
    print,
    warn,
    formatError: (error, action) => `${action === undefined ? "" : `${action}: `}${describeError(error)}`,
    progress: (label) => ({
      show: (progress) =>
        showProgress({
          text: `${label}: ${describeProgress(progress)}`,
          fraction: progress.totalBytes > 0 ? progress.doneBytes / progress.totalBytes : undefined,
        }),
      clear: async () => showProgress(undefined),
    }),
  };
}

/** Returns the key that the user entered, or else the passphrase from the schedule's encryption settings. */
function decryptionFor({ encryption }: BackupSchedule, key: string | undefined): Decryption {
  if (key?.includes("AGE-SECRET-KEY-")) return { identities: identitiesIn(key) };
  if (key !== undefined) return { passphrase: key.replace(/\r?\n$/, "") };
  if ("passphrase" in encryption) return encryption;
  throw keyRequiredError("This backup is encrypted, and the cluster does not store its private key.");
}

/**
 * Throws if the archive's scrypt work factor is so high that decrypting it would stall the server. The backup's volume
 * data is encrypted separately, but needs no check, because it uses the same work factor.
 */
async function checkWorkFactor(destination: Destination, name: string): Promise<void> {
  let header = "";
  for await (const chunk of destination.read(name)) {
    header += Buffer.from(chunk.subarray(0, 200)).toString("latin1");
    if (header.length >= 200) break;
  }
  if (Number(/^-> scrypt \S+ (\d+)$/m.exec(header)?.[1] ?? 0) > lowScryptWorkFactor)
    throw new SlowKeyError(
      `${name} was encrypted with a passphrase by "wherry backup now", and decrypting it would stall the server. Use a terminal: wherry restore ${destination.name}/${name} --namespace NAME`,
    );
}

/** A built-in backup stays usable after the owner's schedule has replaced the built-in one. */
export async function openBackup(context: BackupContext, reference: BackupReference): Promise<RestoreSource> {
  const builtIn = await findBuiltInSchedule(context.client);
  const isBuiltIn = builtIn !== undefined && (await context.disk.exists(`${builtIn.to}/${reference.backup}`));
  return openBackupOf(context, isBuiltIn ? builtIn : await requireSchedule(context), reference);
}

export async function openBackupOf(
  context: BackupContext,
  schedule: BackupSchedule,
  { backup: name, key }: BackupReference,
): Promise<RestoreSource> {
  const { to, s3 } = schedule;
  const open = async (destination: Destination) => {
    await checkWorkFactor(destination, name);
    const decryption = decryptionFor(schedule, key);
    const readWithPauses = async function* () {
      for await (const chunk of destination.read(name)) {
        yield chunk;
        await sleep(context.clock, 0);
      }
    };
    const backup = await readArchive(name, await decryptBackup(name, readWithPauses(), decryption));
    return readSource({ destination, to, s3, name, backup, decryption, random: context.random });
  };
  try {
    return await context.withDecryptionLock(() => context.destinations.runWithTimeout(schedule, open, readTimeoutMs));
  } catch (error) {
    if (!(error instanceof WrongKeyError)) throw error;
    throw keyRequiredError(
      key === undefined
        ? "This backup was not encrypted with the schedule's current passphrase."
        : "This key does not decrypt the backup. Use the private key or passphrase that was set when it was taken.",
    );
  }
}

/** Opens the backup's volume data. Resolves with undefined if it has none. */
export function openVolumeData(context: BackupContext, source: RestoreSource, output = silentOutput) {
  return BackupDataReader.open(createRestoreContext(context, output), source, parseNodeMap([], []));
}

export async function listBackupContents(
  context: BackupContext,
  request: BackupReference & { readonly namespace?: string | undefined },
): Promise<BackupContentsSummary> {
  const { namespace } = request;
  const source = await openBackup(context, request);
  const { backup } = source;
  const namespaces = objectNamesInBackup(backup, "namespaces").sort();
  if (namespace === undefined) return { namespaces, objects: [], claims: [] };
  const { objects } = readNamespaceFromBackup(backup, namespace, undefined, context.random);
  const savedClaims = objectsOfKind(objects, persistentVolumeClaimKind);
  const snapshotByClaim = new Map<string, ChosenSnapshot | undefined>();
  const claimsWithLog = new Set<string>();
  let dataProblem: string | undefined;
  try {
    const namespaceData =
      savedClaims.length > 0 ? (await openVolumeData(context, source))?.readNamespace(namespace) : undefined;
    for (const item of namespaceData?.items ?? [])
      if (namespaceData && item.claim) {
        snapshotByClaim.set(item.claim.metadata.name, chooseSnapshotFor(namespaceData, item));
        if (namespaceData.contents.basesOf(item).length > 0) claimsWithLog.add(item.claim.metadata.name);
      }
  } catch (error) {
    dataProblem = describeError(error);
  }
  const claims = savedClaims.map(({ metadata: { name }, spec: { volumeName: volume } }) => {
    const snapshot = snapshotByClaim.get(name);
    const hasLog = claimsWithLog.has(name) || undefined;
    return { name, volume, hasData: snapshot !== undefined, hasLog, warnings: snapshot?.warnings ?? [] };
  });
  return { namespaces, objects: restorableObjects(objects).map(objectDisplayName), claims, dataProblem };
}

export async function listFilesInBackup(
  context: BackupContext,
  request: BackupReference & { readonly volume: string; readonly path?: string | undefined },
): Promise<FileListing> {
  const { volume, path = "" } = request;
  const data = await openVolumeData(context, await openBackup(context, request));
  if (data === undefined) throw new BackupError(`${request.backup} has no volume data`);
  const { entries, omitted } = await data.listVolumeFiles(volume, path);
  return { entries: entries.filter((entry) => entry.path !== path), omitted };
}
