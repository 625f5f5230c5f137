/** Takes, chooses and opens the backup that a fork's data comes from. */

import type { Item } from "../../cluster/inventory/item.ts";
import type { Timer } from "../../env/clock.ts";
import { describeError } from "../../env/log.ts";
import { either, onlyCli } from "../../wherry_api/deploy/wording.ts";
import type { ForkRequest } from "../../wherry_api/storage/fork_api.ts";
import type { Backup } from "../backup/archive.ts";
import { BackupError } from "../backup/backup_error.ts";
import type { Destination } from "../backup/destination.ts";
import { withLowWorkFactor } from "../backup/encryption.ts";
import { withoutFutureBackups } from "../backup/future.ts";
import { backupOwnerOf, keyFileName, manifestFileName, parseBackupName } from "../backup/names.ts";
import { type BackupSchedule, isRunningBackup, objectRefOf } from "../backup/schedule.ts";
import { findBuiltInFallback } from "../volumes/backup/built_in/fallback.ts";
import { hasRepository } from "../volumes/backup/destination_history.ts";
import { type DataManifest, readManifest } from "../volumes/backup/manifest.ts";
import { hasFailed } from "../volumes/backup/outcome.ts";
import { describeOutcome, describeProgress } from "../volumes/backup/report.ts";
import { findBackupState, findScheduleInUse } from "../volumes/backup/schedule_objects.ts";
import { takeBackup } from "../volumes/backup/take_backup.ts";
import type { BackupProgress } from "../volumes/backup/volume_backup.ts";
import { findPassword } from "../volumes/repository/password.ts";
import { type Repository, repositoryName } from "../volumes/repository/repository.ts";
import type { Snapshot } from "../volumes/repository/restic.ts";
import type { ContentsSource, DataManifests } from "../volumes/restore/contents.ts";
import { readyNodes } from "../volumes/restore/group_node.ts";
import { listSnapshots } from "../volumes/restore/operations.ts";
import { readClusterUid } from "../volumes/restore/run_plan.ts";
import { readManifests, tryReadManifest } from "../volumes/restore/source.ts";
import type { Recovery } from "../volumes/wal/replay/choose.ts";
import { listOnNode, readRecovery } from "../volumes/wal/replay/coordinator.ts";
import { type ForkContext, type ForkOutput, NotInBackup, withAdvice } from "./context.ts";

const backupTimeoutMs = 24 * 3_600_000;
const quietMs = 10_000;
const readTimeoutMs = 10 * 60_000;

type EarlierData = Exclude<ForkRequest["data"], "none" | "new-backup" | "kept">;

export interface ForkSource extends ContentsSource {
  readonly name: string;
  /** Undefined if the objects were not asked for, or if the server has no key for them. */
  readonly archive: Backup | undefined;
  /** Undefined if the destination has no volume data. */
  readonly repository: Repository | undefined;
  readonly manifests: DataManifests;
  readonly snapshots: readonly Snapshot[];
  /** Set if the databases' logs are replayed. */
  readonly recovery?: Recovery | undefined;
}

export async function requireDestination({ client }: ForkContext): Promise<BackupSchedule> {
  const schedule = await findScheduleInUse(client);
  if (schedule !== undefined) return schedule;
  const message =
    'a fork gets its data from a backup, and the cluster has no backup destination. Set one with "wherry backup schedule --to DIRECTORY" or "--to s3://BUCKET"';
  throw withAdvice(new BackupError(message), {
    fork: either(", or fork with --no-data", ', or clear "Copy the data"'),
  });
}

const clusterTagOf = async ({ client }: ForkContext) =>
  backupOwnerOf((await readClusterUid(client)) ?? "", "", "").cluster;

/** Saves the cluster's objects and only these items, and returns the archive's name. Throws if an item is not saved. */
export async function backUpForFork(
  context: ForkContext,
  schedule: BackupSchedule,
  fork: string,
  items: readonly Item[],
  output: ForkOutput,
): Promise<string> {
  const { clock, signal } = context;
  const { to, s3 } = schedule;
  const settings = { ...(schedule.volumes || schedule.pausedVolumes), bindMounts: true };
  const target = { to, s3, memoryLimitBytes: settings.memoryLimitBytes };
  let waiting: Timer | undefined;
  const onProgress = (progress: BackupProgress) => {
    waiting?.cancel();
    if (!("finished" in progress)) output({ type: "progress", text: describeProgress(progress) });
    else if (progress.finished.saved) output({ type: "line", text: `Saved ${describeOutcome(progress.finished)}` });
  };
  const work = async (destination: Destination) => {
    const { name, report } = await takeBackup({
      ...context,
      destination,
      encryption: withLowWorkFactor(schedule.encryption),
      builtIn: schedule.builtIn,
      owner: { cluster: await clusterTagOf(context), fork },
      volumes: { target, settings, only: new Set(items.map(({ id }) => id)), onProgress },
      onArchiveSaved() {
        const text = "Waiting for the node, which finishes other backup work first";
        waiting = clock.schedule(quietMs, () => output({ type: "line", text }));
      },
    }).finally(() => waiting?.cancel());
    const unsaved = report?.items.find((one) => hasFailed(one) && !one.saved);
    const problem = unsaved ? describeOutcome(unsaved) : report?.problems[0];
    if (problem !== undefined) throw new BackupError(problem);
    return name;
  };
  output({ type: "line", text: `Backing up to ${to}` });
  await context.withDestination(schedule, (destination) => destination.list());
  return context.withDestination(schedule, work, backupTimeoutMs).catch((cause: unknown) => {
    signal.throwIfAborted();
    throw withAdvice(new BackupError(`the backup failed: ${describeError(cause)}`, { cause }), {
      fork: onlyCli(". To fork the newest existing backup instead, add --at 0s"),
    });
  });
}

/** Returns this cluster's newest complete backup that has all of the namespace, up to the requested time. */
export async function chooseEarlierBackup(
  context: ForkContext,
  schedule: BackupSchedule,
  data: EarlierData,
  namespace: string,
): Promise<string> {
  const { client } = context;
  const cluster = await clusterTagOf(context);
  const password = await findPassword(client, schedule.to);
  const state = await findBackupState(client, objectRefOf(schedule));
  const at = typeof data === "object" && "at" in data ? data.at : undefined;
  const choose = async (destination: Destination) => {
    const listing = await destination.list();
    const files = listing.map(({ name }) => name);
    if (typeof data === "object" && "backup" in data) {
      if (parseBackupName(data.backup) && files.includes(data.backup)) return data.backup;
      throw new BackupError(`${schedule.to} has no backup named ${data.backup}: see wherry backup list`);
    }
    let oldest: string | undefined;
    for (const name of withoutFutureBackups(files, context.clock.now()).sort().reverse()) {
      const { created, owner, fork, isExtra } = parseBackupName(name) ?? {};
      const isInterrupted = files.includes(keyFileName(name)) && !files.includes(manifestFileName(name));
      if (created === undefined || fork !== undefined || isInterrupted || isRunningBackup(name, state)) continue;
      // A manual backup's name has no cluster. Only this cluster's password opens its manifest.
      const manifest =
        (owner && !isExtra) || !password
          ? undefined
          : await tryReadManifest({ ...destination, list: async () => listing }, name, password);
      if (owner ? owner.cluster !== cluster : manifest === undefined || manifest instanceof BackupError) continue;
      const entries = manifest instanceof BackupError ? [] : (manifest?.items ?? []);
      if (isExtra && !entries.some((entry) => entry.namespace === namespace && entry.snapshot)) continue;
      if (at === undefined || Date.parse(created) <= Date.parse(at)) return name;
      oldest = created;
    }
    throw new NotInBackup(
      oldest === undefined
        ? `${schedule.to} has no complete backup of this cluster${state?.last ? ". If it is a share, mount it" : " yet"}`
        : `${schedule.to} has no backup from ${at} or earlier: the oldest is from ${oldest}`,
    );
  };
  return context.withDestination(schedule, choose, readTimeoutMs);
}

/** Opens the backup that `data` asks for. If the schedule has none that is old enough, a built-in one stands in. */
export async function openEarlierBackup(
  context: ForkContext,
  schedule: BackupSchedule,
  data: EarlierData,
  { namespace, purpose }: ForkRequest,
): Promise<ForkSource> {
  const isDrill = purpose === "drill";
  const open = async (from: BackupSchedule) =>
    openForkSource(context, from, await chooseEarlierBackup(context, from, data, namespace), { skipsCache: isDrill });
  try {
    return await open(schedule);
  } catch (error) {
    // A drill tests the schedule's own backups.
    if (!(error instanceof NotInBackup) || isDrill) throw error;
    const atMs = typeof data === "object" && "at" in data ? Date.parse(data.at) : undefined;
    const builtIn = await findBuiltInFallback(context.client, schedule, namespace, atMs);
    if (builtIn === undefined) throw error;
    return open(builtIn);
  }
}

/**
 * Opens a backup. The cluster has the password of its volume data, so that needs no key. With `isAlone`, the archive is
 * not read, and no earlier backup stands in for missing data.
 */
export async function openForkSource(
  context: ForkContext,
  schedule: BackupSchedule,
  name: string,
  { isAlone = false, skipsCache = false } = {},
): Promise<ForkSource> {
  const { to, s3 } = schedule;
  const opened = isAlone ? undefined : await context.openArchive(schedule, name);
  const password = opened ? opened.repository?.password : await findPassword(context.client, to);
  const read = async (destination: Destination) => {
    if (password === undefined || !(await hasRepository(destination, repositoryName(password)))) return undefined;
    const own = await readManifest(destination, name, password);
    if (!isAlone) return readManifests(destination, name, password, own);
    return { manifests: new Map<string, DataManifest>(own ? [[name, own]] : []), bases: [] };
  };
  const { manifests, bases } =
    (opened?.manifests ? opened : await context.withDestination(schedule, read, readTimeoutMs)) ?? {};
  const repository = password === undefined || manifests === undefined ? undefined : { to, s3, password, skipsCache };
  const snapshots = repository === undefined ? [] : await snapshotsIn(context, repository);
  return {
    name,
    path: `${to}/${name}`,
    repository,
    bases,
    archive: opened?.backup,
    lacksKeyFile: opened?.lacksKeyFile,
    // Without its archive, a fork takes the app as it is now.
    hasLiveObjects: opened?.backup === undefined,
    backup: { manifest: { created: parseBackupName(name)?.created ?? "" } },
    manifests: manifests ?? new Map(),
    snapshots: snapshots.filter(({ tags }) => !isAlone || tags.includes(`backup=${name}`)),
  };
}

/** Adds the logs of the items, unless the request is for one backup as it is. */
export async function withRecovery(
  context: ForkContext,
  source: ForkSource,
  { data, purpose }: ForkRequest,
  items: readonly Item[],
): Promise<ForkSource> {
  const isNewest = data === "newest-backup" || purpose === "drill";
  const until = typeof data === "object" && "at" in data ? Date.parse(data.at) : isNewest ? "end" : undefined;
  if (until === undefined || source.repository === undefined) return source;
  const bases = (source.bases ?? []).filter(({ entry }) => items.some(({ id }) => id === entry.id));
  return {
    ...source,
    recovery: await readRecovery(bases, until, context.clock.now(), listOnNode(context, source.repository)),
  };
}

async function snapshotsIn(context: ForkContext, repository: Repository): Promise<Snapshot[]> {
  const { nodeRpc, signal } = context;
  const problems: string[] = [];
  for (const node of await readyNodes(context))
    try {
      return await nodeRpc.call(node, listSnapshots, { repository }, { signal, timeoutMs: readTimeoutMs });
    } catch (error) {
      signal.throwIfAborted();
      problems.push(`node ${node}: ${describeError(error)}`);
    }
  throw new BackupError(`the backup's volume data cannot be read: ${problems.join("; ")}`);
}
