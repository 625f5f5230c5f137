/**
 * Runs after each scheduled backup. It checks the integrity of one part of the restic repository, and then deletes the
 * expired backups. The repository holds the volume data, and each backup's "archive" file holds its API objects.
 */

import { workloadsOf } from "../../../cluster/inventory/workloads.ts";
import { abortAfter, rfc3339 } from "../../../env/clock.ts";
import { describeError } from "../../../env/log.ts";
import { nodeKind } from "../../../kinds/core/node.ts";
import { isNodeReady } from "../../../wherry_api/node/node_ready.ts";
import type { Destination } from "../../backup/destination.ts";
import { isInFuture } from "../../backup/future.ts";
import {
  isBeforeDeployIn,
  isExtraBackup,
  isIncompleteBackup,
  manifestFileName,
  parseBackupName,
} from "../../backup/names.ts";
import { isManagedBySchedule, type PruneOptions, type PruneResult, prune } from "../../backup/prune.ts";
import type { BackupState, KeptBackup, Reach } from "../../backup/schedule.ts";
import type { VolumeCluster } from "../cluster.ts";
import { readInventoryInput } from "../groups/read_inventory.ts";
import { findPassword } from "../repository/password.ts";
import { type Repository, repositoryName } from "../repository/repository.ts";
import type { Snapshot } from "../repository/restic.ts";
import { parseSnapshotLabels } from "../repository/tags.ts";
import { listSnapshots } from "../restore/operations.ts";
import { WalArchive } from "../wal/archive.ts";
import { markedDatabases } from "../wal/databases.ts";
import { type Base, basesIn, isAmong } from "../wal/periods.ts";
import { type DatabaseLog, databaseLogs, expiredSegments, keptBases } from "../wal/retention.ts";
import { forgetDamagedSegments, readStateObject } from "../wal/state_object.ts";
import { descriptionFromLabel } from "./backup_contents.ts";
import { hasRepository } from "./destination_history.ts";
import { segmentsWithoutBase } from "./expiry.ts";
import { backupsOfReleases, isExpiredForkBackup, removeExpiredForkBackups } from "./fork_backups.ts";
import { clearLastGoodBackups } from "./last_good.ts";
import { type DataManifest, readManifest } from "./manifest.ts";
import { maintenanceOperation, preflightOperation } from "./operations.ts";
import { reachOfManifests } from "./reach.ts";
import { backupsKeptBeyondPolicy, expiredSnapshots } from "./retention.ts";

/**
 * The number of parts that the repository is split into for the integrity check. One part is read each day, so all data
 * is read once a week.
 */
const checkPartCount = 7;
/**
 * The minimum time between integrity checks. It is less than 24 hours, so that the check is not skipped if a daily
 * backup finishes a little earlier than the day before.
 */
const checkIntervalMs = 20 * 3_600_000;
const preflightTimeoutMs = 60_000;

/**
 * The state of the integrity check:
 * - `checked`: the time of the last successful check.
 * - `checkedPart`: the number of the part that was read in that check.
 * - `checkProblem`: the error, if the latest check failed.
 */
export type CheckState = Pick<BackupState, "checked" | "checkedPart" | "checkProblem">;

export interface MaintenanceOptions {
  readonly destination: Destination;
  /** The location and credentials with which nodes open the restic repository in `destination`. */
  readonly target: Omit<Repository, "password">;
  readonly retention: Omit<PruneOptions, "neededBackups">;
  /**
   * The state of the integrity check after the previous backup. If undefined, no check runs. The caller passes
   * undefined if the schedule saves no volumes and no earlier check has failed.
   */
  readonly previousCheck: CheckState | undefined;
  /** True for the built-in backups. Whatever has lost its archive then goes too, even if it is the last copy. */
  readonly isBuiltIn?: boolean | undefined;
  /** True to run `restic prune` even if no snapshot is removed. */
  readonly alwaysPrunes?: boolean | undefined;
}

export interface MaintenanceResult {
  readonly check: CheckState;
  readonly pruned: PruneResult;
  /** The backups that are kept although the retention policy alone would delete them. */
  readonly kept: readonly KeptBackup[];
  readonly reach?: Reach | undefined;
  /** Undefined if the destination could not be read. */
  readonly logs: readonly DatabaseLog[] | undefined;
}

/** The repository and its snapshots, with a node that can open it. */
interface OpenedRepository {
  readonly node: string;
  readonly repository: Repository;
  readonly snapshots: readonly Snapshot[];
}

/**
 * Checks and prunes the destination. Failures are returned rather than thrown. Throwing would fail the backup, which
 * would then be retried every ten minutes and write a new archive each time.
 */
export async function maintainDestination(
  cluster: VolumeCluster,
  options: MaintenanceOptions,
  signal: AbortSignal,
): Promise<MaintenanceResult> {
  const { destination, target, retention, previousCheck, isBuiltIn = false } = options;
  const problems: string[] = [];
  const recordProblem = (error: unknown) => void problems.push(describeError(error));
  let check: CheckState = { ...previousCheck };
  // `unadoptedCount` is the number of backups that earlier schedules created. The current schedule may not delete them
  // until the user runs `wherry backup adopt`.
  let unadoptedCount = 0;
  let kept = [] as KeptBackup[];
  let logs: DatabaseLog[] | undefined;
  let reach: Reach | undefined;
  try {
    const password = await findPassword(cluster.client, target.to);
    const repositoryExists = password !== undefined && (await hasRepository(destination, repositoryName(password)));
    // If the repository is gone, forget the results of earlier checks. Removing a damaged repository is how a user
    // accepts the loss and starts over.
    if (!repositoryExists) check = {};
    const openedRepository = repositoryExists
      ? await openRepository(cluster, { ...target, password }, retention.latestBackup, signal).catch(recordProblem)
      : undefined;
    const shouldCheck =
      openedRepository !== undefined && previousCheck !== undefined && isCheckDue(previousCheck, cluster.clock.now());
    if (shouldCheck) check = await checkNextPart(cluster, openedRepository, previousCheck, signal);
    // Nothing is deleted from a repository that has failed its check.
    const intactRepository = check.checkProblem === undefined ? openedRepository : undefined;
    const cachedDestination = await withCachedListing(destination);
    const contents = await readContents(cluster, cachedDestination, password, retention);
    const archive = repositoryExists ? new WalArchive(destination, password) : undefined;
    const { damagedSegments: damaged } = await readStateObject(cluster.client);
    const wal = {
      bases: basesIn(contents.manifests.values()),
      databases: contents.databases,
      damaged,
      segments: (await archive?.list()) ?? [],
      nowMs: cluster.clock.now(),
      droppedUntil: (await archive?.droppedUntil()) ?? "",
    };
    kept = backupsKeptBeyondPolicy(
      { ...contents, bases: keptBases(wal), snapshots: repositoryExists ? intactRepository?.snapshots : [] },
      retention,
    );
    const pruned = await prune(
      cachedDestination,
      { ...retention, neededBackups: kept.map(({ backup }) => backup) },
      signal,
    );
    unadoptedCount = pruned.unadoptedCount;
    if (pruned.problem !== undefined) problems.push(pruned.problem);
    const needed = await backupsOfReleases(cluster.client);
    const forkRule = { cluster: retention.owner.cluster, nowMs: cluster.clock.now(), needed };
    await removeExpiredForkBackups(cachedDestination, forkRule).catch(recordProblem);
    const remainingFiles = new Set((await destination.list()).map(({ name }) => name));
    // If the listing lacks the archive that was just written, the listing is unreliable, so expire nothing.
    if (remainingFiles.has(retention.latestBackup)) {
      const remains = ({ backup }: Base) => remainingFiles.has(backup);
      const remaining = { ...wal, bases: wal.bases.filter(remains) };
      // A manifest that cannot be read may name a base.
      const expired = new Set(contents.hasAllManifests ? expiredSegments(remaining) : []);
      if (isBuiltIn && contents.hasAllManifests)
        for (const segment of segmentsWithoutBase(remaining, [...remainingFiles])) expired.add(segment);
      const others = await readOtherManifests(destination, [...remainingFiles], password, retention);
      reach = reachOfManifests(
        [...contents.manifests.values(), ...others].filter(({ backup }) => remainingFiles.has(backup)),
      );
      logs = databaseLogs({ ...wal, segments: wal.segments.filter((segment) => !expired.has(segment)) }, remains);
      await archive?.remove(expired, signal).catch(recordProblem);
      const isListed = isAmong(wal.segments);
      const gone = damaged.filter((segment) => !isListed(segment));
      await forgetDamagedSegments(cluster.client, gone).catch(recordProblem);
      await clearLastGoodBackups(cluster.client, target.to, (backup) => !remainingFiles.has(backup));
      const isExpiredFork = (backup: string) =>
        isBuiltIn ? parseBackupName(backup)?.fork !== undefined : isExpiredForkBackup(backup, forkRule);
      const isExpired = (backup: string) =>
        !remainingFiles.has(backup) && (isManagedBySchedule(backup, retention) || isExpiredFork(backup));
      // `restic prune` is expensive because it rewrites data, so it normally runs once a day, after the integrity
      // check. If integrity checks are off, it runs whenever a snapshot is removed.
      // An extra backup that is no base may have filled the destination with data that nothing refers to.
      const { latestBackup } = retention;
      const isMiss = isExtraBackup(latestBackup) && !wal.bases.some(({ backup }) => backup === latestBackup);
      const pruneMode =
        shouldCheck || isMiss || options.alwaysPrunes ? "always" : previousCheck === undefined ? "if-changed" : "never";
      // The node knows no manifests, and would keep the last snapshot of an ephemeral item.
      const withEphemeralItems = [...contents.manifests].flatMap(([name, { items }]) =>
        contents.files.includes(name) && isExpired(name) && items.some(({ isEphemeral }) => isEphemeral) ? name : [],
      );
      const givenUp = parseSnapshotLabels(intactRepository?.snapshots ?? [])
        .map(({ label }) => label.backup)
        .filter(isBuiltIn ? isExpired : isExpiredFork);
      const released = [...(retention.schedule.released ?? []), ...withEphemeralItems, ...new Set(givenUp)];
      if (intactRepository !== undefined) {
        const shared = await sharedImages(destination, intactRepository, remainingFiles, contents.manifests, retention);
        const rules = { isExpired, released, shared, pruneMode } as const;
        kept.push(...(await forgetExpiredSnapshots(cluster, intactRepository, rules, signal)));
      }
    }
  } catch (error) {
    recordProblem(error);
  }
  const [problem] = problems;
  return { check, kept, logs, reach, pruned: problem === undefined ? { unadoptedCount } : { unadoptedCount, problem } };
}

/** Lists the snapshots through the first node that can open the repository, trying ready nodes first. */
async function openRepository(
  { client, nodeRpc, clock }: VolumeCluster,
  repository: Repository,
  latestBackup: string,
  signal: AbortSignal,
): Promise<OpenedRepository> {
  const { to } = repository;
  const nodes = (await client.listAll(nodeKind)).items.toSorted(
    (a, b) => Number(isNodeReady(b)) - Number(isNodeReady(a)),
  );
  const problems: string[] = [];
  for (const { name: node } of nodes.map(({ metadata }) => metadata)) {
    const timeout = abortAfter(clock, preflightTimeoutMs);
    try {
      // If the destination is a directory, check that the node sees the latest archive in it. A node that does not see
      // it may have a different directory at the same path, with an outdated copy of the repository.
      const file = to.startsWith("/") ? `${to}/${latestBackup}` : undefined;
      const callOptions = { signal: AbortSignal.any([signal, timeout.signal]) };
      const { hasFile } = await nodeRpc.call(node, preflightOperation, { images: [], file }, callOptions);
      if (file !== undefined && !hasFile) throw new Error(`it does not see ${file}`);
      return { node, repository, snapshots: await nodeRpc.call(node, listSnapshots, { repository }, { signal }) };
    } catch (error) {
      signal.throwIfAborted();
      problems.push(`on node ${node}, ${describeError(error)}`);
    } finally {
      timeout.cancel();
    }
  }
  throw new Error(`the volume data cannot be listed: ${problems[0] ?? "the cluster has no node"}`);
}

const isCheckDue = ({ checked = "", checkProblem }: CheckState, nowMs: number): boolean =>
  !(nowMs - Date.parse(checked) < checkIntervalMs) ||
  isInFuture(Date.parse(checked), nowMs) ||
  checkProblem !== undefined;

async function checkNextPart(
  { nodeRpc, clock }: VolumeCluster,
  { node, repository }: OpenedRepository,
  { checked, checkedPart }: CheckState,
  signal: AbortSignal,
): Promise<CheckState> {
  const check = { part: ((Number(checkedPart) || 0) % checkPartCount) + 1, parts: checkPartCount };
  try {
    await nodeRpc.call(node, maintenanceOperation, { repository, check, forget: [], prune: false }, { signal });
    return { checked: rfc3339(clock.now()), checkedPart: String(check.part) };
  } catch (error) {
    return { checked, checkedPart, checkProblem: describeError(error) };
  }
}

/** Wraps the destination with a cached file list, so that pruning and the retention plan see the same files. */
async function withCachedListing(destination: Destination): Promise<Destination> {
  const files = await destination.list();
  return { ...destination, list: async () => files };
}

async function readContents(
  { client }: VolumeCluster,
  destination: Destination,
  password: string | undefined,
  retention: PruneOptions,
) {
  const files = (await destination.list()).map(({ name }) => name);
  const manifests = new Map<string, DataManifest>();
  if (password === undefined) return { files, manifests, imagesInUse: [], databases: [], hasAllManifests: false };
  const names = files.filter((file) => isManagedBySchedule(file, retention) && files.includes(manifestFileName(file)));
  for (const name of names) {
    const manifest = await readManifest(destination, name, password).catch(() => undefined);
    if (manifest !== undefined) manifests.set(name, manifest);
  }
  const input = await readInventoryInput(client);
  const imagesInUse = workloadsOf(input)
    .flatMap(({ spec }) => [...spec.containers, ...(spec.initContainers ?? [])])
    .flatMap(({ image }) => image ?? []);
  const hasAllManifests = manifests.size === names.length;
  return { files, manifests, imagesInUse, hasAllManifests, databases: markedDatabases(input) };
}

/** Reads the manifests of the backups that a restore also chooses from: manual ones, and those before deploys. */
async function readOtherManifests(
  destination: Destination,
  files: readonly string[],
  password: string | undefined,
  retention: PruneOptions,
): Promise<DataManifest[]> {
  if (password === undefined) return [];
  const { cluster } = retention.owner;
  const manifests: DataManifest[] = [];
  for (const name of files) {
    const parsed = parseBackupName(name);
    if (parsed === undefined || isManagedBySchedule(name, retention) || !files.includes(manifestFileName(name)))
      continue;
    if (((parsed.owner ?? parsed.fork)?.cluster ?? cluster) !== cluster) continue;
    if (parsed.fork !== undefined && isIncompleteBackup(name, files)) continue;
    const manifest = await readManifest(destination, name, password).catch(() => undefined);
    if (manifest === undefined) continue;
    const items = manifest.items.filter(
      ({ namespace = "" }) => parsed.fork === undefined || isBeforeDeployIn(name, namespace),
    );
    manifests.push({ ...manifest, items });
  }
  return manifests;
}

/** Returns the snapshots of images whose own backup is gone, but which a remaining one names, also a manual one. */
async function sharedImages(
  destination: Destination,
  { repository, snapshots }: OpenedRepository,
  files: ReadonlySet<string>,
  known: ReadonlyMap<string, DataManifest>,
  retention: PruneOptions,
): Promise<string[]> {
  const labelled = parseSnapshotLabels(snapshots);
  const ids = labelled.flatMap(({ id, label }) => (label.kind === "image" && !files.has(label.backup) ? id : []));
  const named: string[] = [];
  for (const name of ids.length === 0 ? [] : [...files].filter((file) => files.has(manifestFileName(file)))) {
    const manifest =
      known.get(name) ?? (await readManifest(destination, name, repository.password).catch(() => undefined));
    // Another cluster's manifest is never readable.
    const isOwn = isManagedBySchedule(name, retention) || labelled.some(({ label }) => label.backup === name);
    if (manifest === undefined && isOwn) return ids;
    named.push(...(manifest?.items ?? []).flatMap(({ kind, snapshot }) => (kind === "image" && snapshot?.id) || []));
  }
  return ids.filter((id) => named.some((prefix) => id.startsWith(prefix)));
}

interface ForgetOptions {
  readonly shared: string[];
  /** Whether the backup belongs to this schedule and its archive has been deleted. */
  isExpired(backup: string): boolean;
  /** Backups that the user allowed to be deleted, even if they hold the last copy of some data. */
  readonly released: readonly string[];
  /** When to run `restic prune`, which frees the space of forgotten snapshots. */
  readonly pruneMode: "always" | "if-changed" | "never";
}

/**
 * Runs `restic forget` on the snapshots of expired backups, except for a snapshot that is the last copy of its data.
 * Returns the expired backups that still have such a snapshot.
 */
async function forgetExpiredSnapshots(
  { nodeRpc }: VolumeCluster,
  { node, repository, snapshots }: OpenedRepository,
  { isExpired, released, shared, pruneMode }: ForgetOptions,
  signal: AbortSignal,
): Promise<KeptBackup[]> {
  const candidateSnapshots = parseSnapshotLabels(snapshots).filter(
    ({ id, label }) => isExpired(label.backup) && !shared.includes(id),
  );
  const expiredBackups = [...new Set(candidateSnapshots.map(({ label }) => label.backup))];
  const idsToForget = new Set(expiredSnapshots(snapshots, expiredBackups, released, shared));
  if (idsToForget.size > 0 || pruneMode === "always") {
    const request = {
      repository,
      forget: expiredBackups,
      released: [...released],
      shared,
      prune: pruneMode !== "never",
    };
    await nodeRpc.call(node, maintenanceOperation, request, { signal });
  }
  const keptLabels = candidateSnapshots.filter(({ id }) => !idsToForget.has(id)).map(({ label }) => label);
  return [...Map.groupBy(keptLabels, ({ backup }) => backup)].reverse().map(([backup, labels]) => {
    const titles = labels.map((label) => `the ${descriptionFromLabel(label).title}`).join(" and ");
    return { backup, reason: `it is the last backup of ${titles}. Its archive is gone, so only restic can restore it` };
  });
}
