/** Verifies volume data for `wherry backup verify`. It runs restic on this host, so it needs no cluster. */
import type { Manifest } from "../../data/backup/archive.ts";
import { BackupError } from "../../data/backup/backup_error.ts";
import type { Decryption } from "../../data/backup/encryption.ts";
import { keyFileName, manifestFileName } from "../../data/backup/names.ts";
import { hasRepository } from "../../data/volumes/backup/destination_history.ts";
import { type ManifestItem, readManifest } from "../../data/volumes/backup/manifest.ts";
import { describeExcludes, describeSkippedItems } from "../../data/volumes/backup/report.ts";
import { volumeClusterFromApi } from "../../data/volumes/cluster.ts";
import { readKeyFile, repositoryLocation, repositoryName } from "../../data/volumes/repository/repository.ts";
import { ResticError, type Snapshot } from "../../data/volumes/repository/restic.ts";
import { isConsistent, type LabelledSnapshot, snapshotsOfBackup } from "../../data/volumes/repository/tags.ts";
import { readyNodes } from "../../data/volumes/restore/group_node.ts";
import { readManifests } from "../../data/volumes/restore/source.ts";
import { WalArchive } from "../../data/volumes/wal/archive.ts";
import { type DamagedSegment, type SegmentRef, walNewestOperation } from "../../data/volumes/wal/operations.ts";
import type { DatabaseLog } from "../../data/volumes/wal/retention.ts";
import { readStateObject, reportDamagedSegments } from "../../data/volumes/wal/state_object.ts";
import { verifyLogs } from "../../data/volumes/wal/verify.ts";
import { withinTime } from "../../env/clock.ts";
import { periodsText } from "../../wherry_api/storage/continuous_backup.ts";
import type { Cli } from "../cli.ts";
import { baseName, directoryOf } from "../path.ts";
import { isBucket, openDestination, resolveLocation, s3AccessOf } from "./destination.ts";

const reportTimeoutMs = 10_000;

export interface Verification {
  /** True if every item that the backup should contain is present and consistent. */
  readonly isComplete: boolean;
  /** True if the volume data was not read, because this host has no restic. */
  readonly wasSkipped?: boolean;
  readonly lines: readonly string[];
}

/**
 * Checks that a backup's volume data is complete and readable. Throws a BackupError if the key file, the manifest or
 * the restic repository is missing or damaged.
 */
export async function verifyVolumes(
  cli: Cli,
  file: string,
  { hasVolumeData }: Manifest,
  decryption: Decryption,
  memoryLimitBytes?: number,
): Promise<Verification> {
  if (hasVolumeData === false)
    return reportNoVolumeData(cli, "note: this backup has only the cluster's objects, and no volume data");
  const path = resolveLocation(cli, file);
  const backupDirectory = directoryOf(path);
  const backupName = baseName(path);
  const destination = await openDestination(cli, backupDirectory);
  const missingFileError = (name: string, advice: string) =>
    new BackupError(
      `this backup has volume data, but ${backupDirectory}/${name} is missing: it was lost, or the backup was interrupted. ${advice}`,
    );
  const password = await readKeyFile(destination, backupName, decryption);
  if (password === undefined) {
    // Archives from versions before 0.2.0 do not record `hasVolumeData`.
    if (hasVolumeData === undefined && !(await destination.contains(manifestFileName(backupName))))
      return reportNoVolumeData(cli, "note: there is no key file beside this backup, so it has no volume data");
    throw missingFileError(
      keyFileName(backupName),
      "Copy the key file of another backup with the same key to that name, or use another backup",
    );
  }
  const volumeManifest = await readManifest(destination, backupName, password);
  if (volumeManifest === undefined && hasVolumeData === true)
    throw missingFileError(manifestFileName(backupName), "The backup may be incomplete, so prefer another one");
  if (volumeManifest?.items.every(({ snapshot }) => snapshot === undefined))
    return checkManifestItems(volumeManifest.items, []);
  const access = {
    to: backupDirectory,
    s3: isBucket(backupDirectory) ? await s3AccessOf(cli) : undefined,
    password,
    memoryLimitBytes,
  };
  const location = repositoryLocation(access);
  if (!(await hasRepository(destination, repositoryName(password))))
    throw new BackupError(
      `the volume data of this backup is missing: there is no repository at ${location}. Copy it there, or use another backup`,
    );
  try {
    if (cli.env.restic === undefined)
      throw new ResticError("NotInstalled", "the client cannot read it: run this command on a server");
    const repository = cli.env.restic.open(access, new AbortController().signal);
    const allSnapshots = await repository.snapshots();
    const taggedSnapshots = snapshotsOfBackup(allSnapshots, backupName);
    if (volumeManifest === undefined && taggedSnapshots.length === 0)
      throw new BackupError(
        `${location} has no data of this backup, which failed or was interrupted: use another backup`,
      );
    await cli.warn(`Reading back all data in ${location}`);
    // Part 1 of 1 means that all data is read.
    await repository.check({ part: 1, parts: 1 });
    if (volumeManifest === undefined) return listTaggedSnapshots(taggedSnapshots);
    const { isComplete, lines } = checkManifestItems(volumeManifest.items, allSnapshots);
    const { bases } = await readManifests(destination, backupName, password, volumeManifest);
    const newest = bases.length === 0 ? [] : await newestSegments(cli, backupDirectory);
    const { logs, damaged } = await verifyLogs(
      new WalArchive(destination, password),
      bases,
      cli.env.clock.now(),
      newest,
    );
    const isReported = damaged.length > 0 && (await reportToCluster(cli, damaged));
    const logLines = logs.map((log) => describeLog(log, isReported));
    return {
      isComplete: isComplete && logs.every(({ damage }) => damage === undefined),
      lines: [...lines, ...section("Logs of continuous backups:", logLines)],
    };
  } catch (error) {
    if (!(error instanceof ResticError && error.code === "NotInstalled")) throw error;
    await cli.warn(`WARNING: the volume data was NOT verified, because ${error.message}`);
    return {
      // Without restic, the snapshots cannot be checked, so report no item as intact. Report only the items with a
      // `gap`, the manifest's note that an item was not saved properly.
      ...checkManifestItems(volumeManifest?.items.filter(({ gap }) => gap !== undefined) ?? [], undefined),
      wasSkipped: true,
    };
  }
}

/** Empty if no cluster that writes to `to` answers. */
async function newestSegments(cli: Cli, to: string): Promise<SegmentRef[]> {
  const { clock } = cli.env;
  const ask = async () => {
    const cluster = volumeClusterFromApi((await cli.session()).api, clock);
    const askNode = (node: string) =>
      cluster.nodeRpc.call(node, walNewestOperation, { to }, { timeoutMs: reportTimeoutMs / 2 }).catch(() => []);
    return (await Promise.all((await readyNodes(cluster)).map(askNode))).flat();
  };
  const asking = ask().catch(() => []);
  return (await withinTime(clock, reportTimeoutMs, asking)) ?? [];
}

/** The backup's cluster may be lost, or not the one of this host, so a failure is no error. */
async function reportToCluster(cli: Cli, damaged: readonly DamagedSegment[]): Promise<boolean> {
  const { clock } = cli.env;
  const report = async () => {
    const { client } = volumeClusterFromApi((await cli.session()).api, clock);
    const periods = Object.values((await readStateObject(client)).states).flatMap((state) => state.periods);
    const own = damaged.filter(({ series }) => periods.some((period) => period.series === series));
    if (own.length > 0) await reportDamagedSegments(client, own);
    return own.length > 0;
  };
  const reporting = report().catch(() => false);
  return (await withinTime(clock, reportTimeoutMs, reporting)) ?? false;
}

function describeLog(log: DatabaseLog, isReported: boolean): string {
  if (log.damage === undefined) return `${log.database}: intact, ${periodsText(log.periods)}`;
  const remedy = isReported ? ", which starts by itself" : ": wherry backup now";
  const advice = log.periods.at(-1)?.isLast ? "" : `. Later writes need a new base${remedy}`;
  return `${log.database}: DAMAGED: it ${log.damage}. It recovers ${periodsText(log.periods)}${advice}`;
}

async function reportNoVolumeData(cli: Cli, note: string): Promise<Verification> {
  await cli.warn(note);
  return { isComplete: true, lines: [] };
}

const section = (heading: string, lines: readonly string[]): string[] =>
  lines.length === 0 ? [] : [heading, ...lines.map((line) => `  ${line}`)];

/**
 * Checks the manifest's items against the repository's snapshots. `snapshots` is undefined if the repository could not
 * be read.
 */
function checkManifestItems(items: readonly ManifestItem[], snapshots: readonly Snapshot[] | undefined): Verification {
  const intact: string[] = [];
  const problems: string[] = [];
  for (const { title, snapshot, gap, excludes } of items) {
    const id = `snapshot ${snapshot?.id.slice(0, 8)}`;
    if (snapshot !== undefined && snapshots?.some((found) => found.id.startsWith(snapshot.id)) === false)
      problems.push(`${title}: LOST: its ${id} is no longer in the repository`);
    else if (gap?.cause === "failed")
      problems.push(`${title}: ${snapshot ? "INCONSISTENT" : "NOT SAVED"}: ${gap.reason}`);
    else if (snapshot !== undefined) intact.push(`${title} (${id})${describeExcludes(excludes)}`);
  }
  const lines = [
    ...section("Intact data in this backup:", intact),
    ...section(
      "Left out:",
      describeSkippedItems(items).map(({ text }) => text),
    ),
    ...section("Missing or inconsistent (use another backup for these):", problems),
  ];
  return { isComplete: problems.length === 0, lines };
}

/**
 * Lists the snapshots that are tagged with a backup. Used for backups from versions before 0.6.0, which have no
 * manifest.
 */
function listTaggedSnapshots(snapshots: readonly LabelledSnapshot[]): Verification {
  const lines = snapshots.map(
    (snapshot) =>
      `${titleOf(snapshot)} (snapshot ${snapshot.id.slice(0, 8)}${isConsistent(snapshot) ? "" : ", INCONSISTENT"})`,
  );
  return {
    isComplete: snapshots.every(isConsistent),
    lines: section("Intact data in this backup (a volume that is not listed was not saved):", lines.sort()),
  };
}

function titleOf({ label }: LabelledSnapshot): string {
  if (label.kind === "volume") return `volume ${label.claim ?? label.volume}`;
  if (label.kind === "path") return `${label.path} of ${label.namespace}`;
  return label.kind === "dump" ? `dump of pod ${label.pod}` : `image ${label.image}`;
}
