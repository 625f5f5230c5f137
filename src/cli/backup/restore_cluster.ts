/**
 * Restores a cluster's store into a data directory. Also writes a restore plan, which tells the first server which
 * volumes to restore when it starts.
 */

import { readLines } from "../../client/rest/watch.ts";
import { protectExistingEntries } from "../../cluster/installation/data_directory.ts";
import { findLocalNode } from "../../cluster/installation/local_node.ts";
import { forksOf } from "../../cluster/inventory/inventory.ts";
import type { Backup } from "../../data/backup/archive.ts";
import { BackupError } from "../../data/backup/backup_error.ts";
import { objectNamesInBackup, readNamespaceFromBackup } from "../../data/backup/objects.ts";
import { restoreBackup } from "../../data/backup/restore.ts";
import { restoredSettingsFile } from "../../data/backup/restored_settings.ts";
import { destinationAt } from "../../data/backup/schedule.ts";
import { ResticError, type ResticRepository } from "../../data/volumes/repository/restic.ts";
import {
  chooseClusterData,
  describeSourceBackups,
  findConflictingPaths,
  titleOf,
  type UnsavedPath,
} from "../../data/volumes/restore/cluster/cluster_choice.ts";
import {
  type ClusterPlan,
  clusterPlanFile,
  encodeClusterPlan,
  type PendingPath,
  type PendingVolume,
} from "../../data/volumes/restore/cluster/cluster_plan.ts";
import { BackupContents, imageUsagePredicate } from "../../data/volumes/restore/contents.ts";
import type { RestoreSource } from "../../data/volumes/restore/context.ts";
import { imagesOfWorkloads, markRollbackImages } from "../../data/volumes/restore/images/saved_images.ts";
import { mappedNode, parseNodeMap } from "../../data/volumes/restore/node_map.ts";
import { nonDataFileNames } from "../../data/volumes/restore/paths/host_path_restorer.ts";
import { displayName } from "../../data/volumes/restore/placement.ts";
import { savedInventoryInput } from "../../data/volumes/restore/saved_inventory.ts";
import { spaceNeeded } from "../../data/volumes/restore/space.ts";
import { logOf, WalArchive } from "../../data/volumes/wal/archive.ts";
import { readRecovery } from "../../data/volumes/wal/replay/coordinator.ts";
import { rfc3339 } from "../../env/clock.ts";
import { rangeConflict } from "../../health/diagnosis/findings/preflight.ts";
import { isReplicated } from "../../kinds/storage/replicated.ts";
import { formatBytes } from "../../lib/byte_size.ts";
import { fieldOf } from "../../lib/record.ts";
import { type RelayInfo, relayConfigMap } from "../../wherry_api/networking/relay.ts";
import { type RelayConfigMap, readRelay } from "../../wherry_api/networking/relay_config.ts";
import { builtInKeyFile } from "../../wherry_api/storage/built_in_backups.ts";
import { imageVolumeOf } from "../../wherry_api/storage/image_volumes.ts";
import { endQuarantineCommand } from "../../wherry_api/storage/quarantine.ts";
import type { Cli } from "../cli.ts";
import { UsageError } from "../errors.ts";
import { printable } from "../output/table.ts";
import { directoryOf } from "../path.ts";
import { publishedRows } from "../relay/relay_report.ts";
import { describeCredentials } from "./restored_credentials.ts";

export interface ClusterRestoreFlags {
  readonly dataDir: string;
  readonly revision?: number | undefined;
  readonly mapNode?: readonly string[] | undefined;
  readonly practice?: boolean | undefined;
  /** True if `wherry up --restore` is running this command and will start the server afterwards. */
  readonly starting?: boolean | undefined;
}

/** The defaults of `wherry up`. */
const defaultSettings: Readonly<Record<string, string>> = {
  "cluster-cidr": "10.42.0.0/16",
  "service-cidr": "10.43.0.0/16",
  "service-node-port-range": "30000-32767",
  "cluster-dns": "10.43.0.10",
  "cluster-domain": "cluster.local",
};

/** Restores a cluster from a backup. Runs its checks and prints the plan before it writes anything. */
export async function restoreCluster(cli: Cli, source: RestoreSource, flags: ClusterRestoreFlags): Promise<void> {
  const { env } = cli;
  const { path, backup, repository } = source;
  const { dataDir, revision } = flags;
  const { manifest } = backup;
  const conflict = rangeConflict((await env.hostRoutes?.()) ?? [], manifest.settings);
  if (conflict !== undefined) throw new UsageError(`cannot restore the cluster: ${conflict}`);
  const nodeMap = parseNodeMap(flags.mapNode ?? [], objectNamesInBackup(backup, "nodes", revision));
  const resticRepository = repository && requireRestoreTools(cli).restic.open(repository, new AbortController().signal);
  const inventoryInput = savedInventoryInput(
    backup,
    objectNamesInBackup(backup, "namespaces", revision),
    revision,
    env.random,
  );
  const contents = new BackupContents(
    source,
    (await resticRepository?.snapshots().catch(rethrowWithNoVolumesHint)) ?? [],
    inventoryInput.namespaces,
  );
  const recovery = await readLogs(cli, source);
  const { unsaved, earlierPaths, readOnly, ...chosen } = chooseClusterData(inventoryInput, contents, recovery);
  // A read-only mount that this host has already, such as a checkout or its certificates, needs no hold and no warning.
  for (const { id, node = "", path: mounted = "" } of readOnly)
    if (mappedNode(nodeMap, node) === undefined && (await hasData(cli, mounted)))
      chosen.paths = chosen.paths.filter((each) => each.id !== id);
  const volumes = await withSizes(resticRepository, chosen.volumes);
  const paths = await withSizes(resticRepository, chosen.paths);
  const forks = forksOf(inventoryInput);
  const savedObjects = objectsOutside(forks, cli, backup, revision);
  const images = markRollbackImages(contents.images(imageUsagePredicate(() => savedObjects)), savedObjects);
  // The version rises with the features, so that no reader ignores the paths or the replays.
  const replays = [...volumes, ...paths].some(({ replay }) => replay);
  const version = replays ? 3 : paths.length === 0 ? 1 : 2;
  const at = replays ? rfc3339(typeof source.until === "number" ? source.until : env.clock.now()) : undefined;
  // `begun` lists the volumes and paths whose restore has started. The server fills it in later.
  const plan: ClusterPlan = { version, source: path, at, repository, nodeMap, volumes, paths, images, begun: [] };
  if (resticRepository !== undefined) await checkSpace(cli, plan, dataDir, contents.imageBytes());
  await cli.print(`Restoring cluster ${manifest.clusterUid} with its objects of ${manifest.created}`);
  for (const line of describeSourceBackups(plan)) await cli.print(line);
  for (const { image, time, backup } of images) await cli.print(`  image ${image}: from ${time} (${backup})`);
  if (replays)
    await cli.warn(
      `note: a replayed database is newer than these objects. If you deployed its app after ${manifest.created}, deploy that again`,
    );
  await warnAboutMissingData(cli, plan);
  if (forks.size > 0)
    await cli.warn(
      `note: forks are not backed up, so these come back without their data: ${[...forks].join(", ")}. To remove one, run: wherry fork delete NAME`,
    );
  for (const { text, isLeftOut } of imagesOfWorkloads(contents, savedObjects).missing)
    await cli.warn(`${isLeftOut ? "note" : "warning"}: ${text}`);
  await warnAboutHostPaths(cli, plan, unsaved, dataDir);
  for (const { namespace, name, backup: earlier } of earlierPaths)
    await cli.warn(
      `WARNING: ${name} of ${namespace} is NOT RESTORED, because no workload in this backup uses it. Its last data is in ${earlier}. Before you start its app, run: wherry restore ${directoryOf(path)} -n ${namespace} --volume ${name}`,
    );
  const credentials = describeCredentials(backup, revision, env);
  const nonDefaultSettings = Object.entries(manifest.settings).filter(
    ([name, value]) => defaultSettings[name] !== value,
  );
  const { relay, published } = relayIn(backup, revision, env);
  const hasRelay = relay !== undefined;
  const publicNames = publishedRows(published).map(({ name }) => printable(name));
  if (hasRelay && !flags.practice && publicNames.length > 0)
    await cli.print(
      `If this cluster replaces the original, the relay passes these again, with the passwords and allow-lists of the backup: ${publicNames.join(", ")}`,
    );
  const answer = flags.practice ? "no" : await askIfReplacesOriginal(cli, hasRelay);
  const replacesOriginal = answer === "yes";
  const isPractice = answer === "no";
  const files = {
    [clusterPlanFile]: encodeClusterPlan({ ...plan, replacesOriginal, isPractice }),
    [restoredSettingsFile]: new TextEncoder().encode(`${JSON.stringify(Object.fromEntries(nonDefaultSettings))}\n`),
  };

  const warning = await protectExistingEntries(env.disk, dataDir);
  if (warning !== undefined) await cli.warn(`Warning: ${warning}`);
  const restored = await restoreBackup(backup, { dataDir, revision, files }, env);
  await cli.print(
    `Restored the backup of ${manifest.created} into ${dataDir} (revision ${restored.revision}, ${restored.keyCount} keys)`,
  );
  if (repository !== undefined) await cli.print(describeRemainingWork(plan));
  if (restored.nodeNames.length > 1)
    await cli.print(
      `Nodes in the backup: ${restored.nodeNames.join(", ")}. On a new host, the server replaces every node that ${flags.starting ? "--restore-map-node" : "--map-node"} does not name, and uses the backup's data even if that node has survived. On one of these nodes, it waits for the others; if one is permanently lost, run: wherry delete node NAME`,
    );
  for (const line of credentials) await cli.print(line);
  if (isPractice)
    await cli.print(
      `This cluster is for practice, so it starts in quarantine: its apps reach no outside services, and no CronJobs, Git sources or alerts run. To end that, run: ${endQuarantineCommand()}`,
    );
  // The built-in backups belong to their server, so nothing pauses them.
  const isBuiltIn = await env.disk.exists(`${directoryOf(path)}/${builtInKeyFile}`);
  if (!replacesOriginal && !isBuiltIn)
    await cli.print(
      "Backups to the original's destination are paused. If this cluster replaces the original, run this when the server is up: wherry backup adopt",
    );
  if (!replacesOriginal && hasRelay)
    await cli.print(
      "This cluster does not dial the relay yet, so visitors from outside do not reach it. If it replaces the original, run this when the server is up: wherry backup adopt",
    );
  await cli.print(
    "Logins are as they were in the backup. When the server is up, connect each laptop again: wherry connect USER@SERVER",
  );
  if (flags.starting) return;
  const upFlags = nonDefaultSettings.map(([name, value]) => ` --${name} ${value}`).join("");
  const { isService } = await findLocalNode(env, { dataDir });
  const start = isService ? "systemctl enable --now wherry" : `wherry up --data-dir ${dataDir}${upFlags}`;
  await cli.print(`To start the server, run: ${start}`);
  if (restored.nodeNames.length === 1) return;
  await cli.print(
    "Then join any other servers as new members. On a former server, first run wherry uninstall --keep-program, which keeps its volumes. For a join token, run: wherry token create --role server",
  );
}

async function readLogs(cli: Cli, { repository, until, bases = [], backup }: RestoreSource) {
  if (repository === undefined || until === undefined) return undefined;
  const archive = new WalArchive(destinationAt(repository.to, repository.s3, cli.env), repository.password);
  const recovery = await readRecovery(bases, until, cli.env.clock.now(), async ({ wal }) =>
    logOf(await archive.list(wal.series)),
  );
  const segments = until === "end" && bases.length > 0 ? await archive.list() : [];
  const unusable = segments.findLast(
    ({ series, timeMs }) => !recovery.logs.has(series) && timeMs > Date.parse(backup.manifest.created),
  );
  if (unusable !== undefined)
    await cli.warn(
      `WARNING: a database's log up to ${rfc3339(unusable.timeMs)} cannot be replayed, because its first base backup had not finished. That database comes back as it was before its last restore, upgrade, failover or gap`,
    );
  return recovery;
}

function relayIn(backup: Backup, revision: number | undefined, { random }: Cli["env"]): RelayInfo {
  const { namespace, name } = relayConfigMap;
  if (!objectNamesInBackup(backup, "namespaces", revision).includes(namespace)) return readRelay(undefined);
  const stored = readNamespaceFromBackup(backup, namespace, revision, random).objects.find(
    ({ plural, object }) => plural === "configmaps" && fieldOf(object, "metadata", "name") === name,
  );
  // Safe cast: the object is a ConfigMap.
  return readRelay(stored?.object as RelayConfigMap | undefined);
}

/**
 * Returns undefined unless the owner types an answer, because a real recovery must never be taken for practice. Ctrl-C
 * ends the command, which has written nothing yet.
 */
async function askIfReplacesOriginal({ env: { terminal } }: Cli, hasRelay: boolean): Promise<"yes" | "no" | undefined> {
  if (!terminal.inputIsTerminal || !terminal.outputIsTerminal) return undefined;
  const aboutRelay = hasRelay ? " It also takes the visitors of the relay, which then refuses the original." : "";
  await terminal.write(
    `Does this cluster replace the original? It then continues the original's backups, and its schedule prunes the old ones.${aboutRelay} If you only practise, type no: its apps then reach no outside services. Enter only pauses the backups${hasRelay ? " and the relay" : ""}. [y/N] `,
  );
  for await (const line of readLines(terminal.input())) {
    if (/^y(es)?$/i.test(line.trim())) return "yes";
    return /^no?$/i.test(line.trim()) ? "no" : undefined;
  }
  return undefined;
}

function requireRestoreTools({ env: { restic, restoreFiles: files } }: Cli) {
  if (restic === undefined || files === undefined)
    throw new BackupError("volume data cannot be restored here: add --no-volumes");
  return { restic, files };
}

/** Rethrows a restic error with a hint that the objects can still be restored without the volume data. */
function rethrowWithNoVolumesHint(error: unknown): never {
  if (!(error instanceof ResticError)) throw error;
  throw new BackupError(
    `the backup's volume data cannot be read, so nothing was restored: ${error.message}. To restore only the objects, run wherry restore with --no-volumes`,
  );
}

function objectsOutside(forks: ReadonlySet<string>, { env }: Cli, backup: Backup, revision: number | undefined) {
  return objectNamesInBackup(backup, "namespaces", revision)
    .filter((name) => !forks.has(name))
    .flatMap((name) => readNamespaceFromBackup(backup, name, revision, env.random).objects);
}

async function withSizes<Pending extends PendingVolume | PendingPath>(
  repository: ResticRepository | undefined,
  items: readonly Pending[],
): Promise<Pending[]> {
  const sized: Pending[] = [];
  for (const item of items)
    sized.push({
      ...item,
      bytes: item.snapshot && (await repository?.sizeBytes(item.snapshot).catch(rethrowWithNoVolumesHint)),
    });
  return sized;
}

const totalBytes = (items: readonly (PendingVolume | PendingPath)[]) =>
  items.reduce((sum, { bytes = 0 }) => sum + bytes, 0);

/** Whether the data of `node` is restored on this host. That is true unless --map-node maps the node to another one. */
const isRestoredHere = ({ nodeMap }: ClusterPlan, node: string | undefined) =>
  mappedNode(nodeMap, node ?? "") === undefined;

async function hasData({ env }: Cli, path: string): Promise<boolean> {
  const files = env.restoreFiles;
  const target = (await files?.resolve(path)) ?? path;
  const kind = await files?.kindOf(target);
  if (kind !== "directory") return kind !== undefined;
  return (await files?.list(target))?.some((name) => !nonDataFileNames.includes(name)) === true;
}

/**
 * Throws if this host has too little free space for the restored data. This is only an early check: later, each node
 * checks its own free space before it writes the data.
 */
async function checkSpace(cli: Cli, plan: ClusterPlan, dataDir: string, imageBytes: number): Promise<void> {
  const { files } = requireRestoreTools(cli);
  const check = async (subject: string, directory: string, bytes: number) => {
    const free = bytes === 0 ? Number.POSITIVE_INFINITY : await files.freeBytes(directory);
    if (free >= spaceNeeded(bytes)) return;
    throw new BackupError(
      `${subject} ${formatBytes(spaceNeeded(bytes))}, and ${directory} has ${formatBytes(free)} free, so nothing was restored. Mount a larger disk there, or map some nodes to other hosts`,
    );
  };
  const storageDirectory =
    cli.env.environment.WHERRY_DEFAULT_LOCAL_STORAGE_PATH ||
    (await findLocalNode(cli.env, { dataDir })).settings["default-local-storage-path"] ||
    `${dataDir}/storage`;
  const localVolumes = plan.volumes.filter(
    ({ volume, oldNode }) =>
      !isReplicated(volume) && imageVolumeOf(volume) === undefined && isRestoredHere(plan, oldNode),
  );
  // Skip the check if this host still has volume directories, because existing volumes are kept instead of restored.
  if ((await files.list(storageDirectory)).some((name) => name.startsWith("pvc-"))) return;
  await check("the volumes need", storageDirectory, totalBytes(localVolumes));
  for (const { title, path, oldNode, bytes = 0 } of plan.paths)
    if (isRestoredHere(plan, oldNode) && !(await hasData(cli, path))) await check(`the ${title} needs`, path, bytes);
  if (imageBytes === 0) return;
  // Only a warning, because images share layers, and Docker may have them already or keep them on another disk.
  const needed = spaceNeeded(totalBytes(localVolumes) + imageBytes);
  const free = await files.freeBytes(storageDirectory);
  if (free < needed)
    await cli.warn(
      `WARNING: the volumes and images need about ${formatBytes(needed)}, and ${storageDirectory} has ${formatBytes(free)} free. If Docker uses the same disk, make room before the server starts`,
    );
}

function describeRemainingWork({ volumes, paths, images }: ClusterPlan): string {
  const amount = (noun: string, items: readonly (PendingVolume | PendingPath)[]) =>
    `${items.filter(({ snapshot }) => snapshot).length} ${noun}(s) (${formatBytes(totalBytes(items))})`;
  const pathsText = paths.length === 0 ? "" : `, ${amount("host path", paths)}`;
  return `When the server starts, it restores ${amount("volume", volumes)}${pathsText} and ${images.length} image(s). Each pod waits for its data`;
}

async function warnAboutMissingData(cli: Cli, { repository, volumes, paths }: ClusterPlan): Promise<void> {
  for (const item of [...volumes, ...paths])
    for (const warning of item.warnings) await cli.warn(`WARNING: ${titleOf(item)}: ${warning}`);
  const warnOfMissing = async (subject: string, items: readonly (PendingVolume | PendingPath)[], advice: string) => {
    const missing = items.filter(({ snapshot, isInFork }) => snapshot === undefined && !isInFork);
    if (missing.length === 0) return;
    const names = missing.map(
      (each) => `${"volume" in each ? displayName(each.volume) : each.path} (on ${each.oldNode})`,
    );
    await cli.warn(
      `WARNING: NO DATA is restored for these ${subject}: ${names.join(", ")}. If their nodes still have the data, it is used as it is. Otherwise their pods will wait rather than start empty. ${advice}`,
    );
    if (repository !== undefined) for (const each of missing) await cli.warn(`  ${titleOf(each)}: ${each.missing}`);
  };
  await warnOfMissing("volumes", volumes, "To start one empty, delete its claim and create it again");
  await warnOfMissing("host paths", paths, "Copy the data there before the server starts, or see: wherry why POD");
}

/** Warns about host paths that already contain files, are missing from the backup, or collide between nodes. */
async function warnAboutHostPaths(cli: Cli, plan: ClusterPlan, unsavedPaths: readonly UnsavedPath[], dataDir: string) {
  const files = cli.env.restoreFiles;
  // A path that cannot be read counts as missing.
  const exists = async (path: string) => (await files?.kindOf(path).catch(() => undefined)) !== undefined;
  for (const { title, path, oldNode, snapshot } of plan.paths)
    if (snapshot !== undefined && isRestoredHere(plan, oldNode) && (await hasData(cli, path)))
      await cli.warn(
        `WARNING: ${title}: this host already has files there, so they are KEPT and the backup's are not restored. If other data of its workload is missing, the workload waits for your decision. To use the backup, move ${path} away`,
      );
  const missingPaths = new Set<string>();
  for (const { path, node, description } of unsavedPaths)
    if (!isRestoredHere(plan, node) || !(await exists(path)))
      missingPaths.add(
        isRestoredHere(plan, node) ? description : `${description} on ${mappedNode(plan.nodeMap, node ?? "")}`,
      );
  if (missingPaths.size > 0)
    await cli.warn(
      `WARNING: workloads mount these host paths, which are NOT IN BACKUPS and may be missing: ${[...missingPaths].join(", ")}. Put them in place. Until then, a pod waits for a missing file, and gets an empty directory for a missing directory`,
    );
  // A new host takes over the data of every node that --map-node does not name. If two of those nodes used the same
  // host path, their data collides. Skip this warning if the host was already a node (it has a kubelet directory),
  // because such a host does not take over other nodes' data.
  if (await exists(`${dataDir}/kubelet`)) return;
  for (const { path, oldNode } of findConflictingPaths(plan.paths, (node) => mappedNode(plan.nodeMap, node) ?? ""))
    await cli.warn(
      `WARNING: ${path} is on ${oldNode} and on another node, and one host can take only one of them. The other is NOT RESTORED unless you map its node to another host with --map-node`,
    );
}
