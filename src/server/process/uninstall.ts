/**
 * `wherry uninstall`: removes everything that a node put on the host. Like up.ts, this module uses real I/O directly.
 */

import { existsSync, lstatSync, readdirSync, readFileSync, realpathSync } from "node:fs";
import { rm, rmdir } from "node:fs/promises";
import { dirname, join } from "node:path";
import type { LocalNode } from "../../cli/cli.ts";
import { keepListFileName, preexistingEntriesIn, removablePathsIn } from "../../cluster/installation/data_directory.ts";
import type { DiskReader } from "../../cluster/installation/files.ts";
import { defaultDockerHost, findLocalNode, isSamePath } from "../../cluster/installation/local_node.ts";
import { readInstallationRecord } from "../../cluster/installation/record.ts";
import { privateRelayStateDir, relayStateDir, relayUnit } from "../../cluster/installation/relay_service.ts";
import { witnessService } from "../../cluster/installation/service.ts";
import { exportSavedData } from "../../data/files/node/real/export_data.ts";
import { removeGuard } from "../../data/volumes/fencing/real/guard_process.ts";
import { poolImageName } from "../../data/volumes/pool/pool_files.ts";
import { unmountPoolImage } from "../../data/volumes/pool/real/unmount_pool.ts";
import { TrashIndex, trashDirectoryName, trashIndexName } from "../../data/volumes/trash/node_trash.ts";
import { describeError, type Log } from "../../env/log.ts";
import { realEnv } from "../../env/real/env.ts";
import { realDisk } from "../../env/real/fs/disk.ts";
import { removeUnlessMounted } from "../../env/real/fs/mount_safe_remove.ts";
import { unmountAll } from "../../env/real/fs/mounts.ts";
import { realPodFiles } from "../../env/real/fs/pod_files.ts";
import {
  installedFiles,
  isDebianPackageInstalled,
  removeInstallation,
  stopAndDisableUnit,
} from "../../env/real/host/installation.ts";
import { allowSwap } from "../../env/real/host/resident_daemons.ts";
import { logindDropInPath, oldLogindDropInPath } from "../../env/real/host/shutdown_inhibitor.ts";
import { removeShutdownDropIns } from "../../env/real/host/unit_order.ts";
import { removeHostLocalNodeIp } from "../../env/real/net/ipv6_only_host.ts";
import { LoadBalancerAddresses } from "../../env/real/net/load_balancer_addresses.ts";
import { removeBrokenLogLinks } from "../../node/container/log_links.ts";
import type { ContainerRuntime } from "../../node/container/runtime.ts";
import { DockerConnection } from "../../node/docker/real/connection.ts";
import { markerDirectory } from "../../node/docker/real/hidden_containers.ts";
import { createDockerRuntime } from "../../node/docker/real/runtime.ts";
import { type DockerVolumes, dockerVolumes, volumesOfCluster } from "../../node/image_volumes/docker_volumes.ts";
import { bridgeName } from "../../node/network/pod_rules.ts";
import { createPodNetwork } from "../../node/network/real/pod_network.ts";
import { removeForkRules } from "../../policy/real/kernel_forks.ts";
import { removeLinkLocalRules } from "../../policy/real/kernel_link_local.ts";
import { removePolicies } from "../../policy/real/kernel_policies.ts";
import { stopProxy } from "../../proxy/dataplane/control/spawn.ts";
import { defaultPrivateAddress } from "../../proxy/dataplane/nftables/host_network.ts";
import { agentStateFile } from "../../wherry_api/cluster/agent_state.ts";
import { manifestsDirectoryOf } from "../../wherry_api/cluster/manifests_report.ts";
import { builtInDirectoryOf, builtInKeyFile } from "../../wherry_api/storage/built_in_backups.ts";
import { offlineCacheDirectory } from "../agent/agent_files.ts";
import { clusterUidPath } from "../datastore/cluster_uid.ts";
import { lockDataDirectory, runningNodeDataDir } from "./host.ts";
import { HostSwapFile } from "./swap_file.ts";
import { clearServiceSettings, servicesOf } from "./uninstall_services.ts";

const containerGraceSeconds = 2;
const savedDataName = "saved-data";

/**
 * Returns the data directories to remove. A host can also run a witness (a Raft member that only votes), which has a
 * separate directory. That directory is included only if the Wherry binary is being removed.
 */
export async function dataDirsToRemove(
  { dataDir, removesBinary }: LocalNode,
  disk: DiskReader = realDisk,
): Promise<string[]> {
  if (!removesBinary) return [dataDir];
  const witness = await findLocalNode({ disk, environment: {} }, {}, witnessService);
  return witness.isService && witness.dataDir !== dataDir ? [dataDir, witness.dataDir] : [dataDir];
}

/** Describes what would be removed. Empty if there is nothing. */
export async function describeHostRemoval(node: LocalNode): Promise<string[]> {
  const lines: string[] = [];
  for (const dataDir of await dataDirsToRemove(node)) {
    const nodeLines = await describeNodeRemoval({ dataDir });
    lines.push(...nodeLines);
    for (const { unit, pointerFile } of await servicesOf(realDisk, dataDir))
      if (nodeLines.length > 0 || existsSync(pointerFile))
        lines.push(`the settings of ${unit}, which is stopped and disabled`);
  }
  if (!node.removesBinary) return lines;
  if (hasRelay()) lines.push(`the relay's key in ${relayStateDir}, and ${relayUnit}, which is stopped and disabled`);
  const swapFiles = new HostSwapFile().files();
  if (swapFiles.length > 0) lines.push(`the swap that Wherry added: ${swapFiles.join(", ")}`);
  const files = await installedFiles();
  return files.length === 0 ? lines : [...lines, `the installed files: ${files.join(", ")}`];
}

/**
 * Removes the host's nodes and services. A service is disabled before its data is deleted, and the executable is
 * removed last, so that a failed uninstall can be repeated.
 */
export async function uninstallFromHost(node: LocalNode, print: (line: string) => Promise<void>): Promise<void> {
  for (const dataDir of await dataDirsToRemove(node)) {
    const services = await servicesOf(realDisk, dataDir);
    for (const { unit } of services) await stopAndDisableUnit(unit);
    if ((await describeNodeRemoval({ dataDir })).length > 0) await removeNode({ ...node, dataDir }, print);
    for (const service of services) {
      for (const line of await clearServiceSettings(realDisk, service, !node.removesBinary)) await print(line);
      // Ignore the error if the directory is not empty. The node service and the witness service share the directory,
      // and the administrator may have files there too.
      await rmdir(dirname(service.pointerFile)).catch(() => undefined);
    }
  }
  if (!node.removesBinary) return;
  if (hasRelay()) await removeRelay(print);
  // The apps have stopped by now, so little is left in the swap file.
  const swapFile = new HostSwapFile();
  if (swapFile.files().length > 0) await print(await swapFile.remove());
  const hasFiles = (await installedFiles()).length > 0;
  if (hasFiles) await removeInstallation();
  if (isDebianPackageInstalled())
    await print('The Debian package is still installed. To remove it, run "apt remove wherry".');
  else if (hasFiles) await print("Removed the service and the binary.");
}

const relayDirectories = [privateRelayStateDir, relayStateDir];

const hasRelay = () => relayDirectories.some((path) => existsSync(path));

async function removeRelay(print: (line: string) => Promise<void>): Promise<void> {
  await stopAndDisableUnit(relayUnit);
  for (const path of relayDirectories) await rm(path, { recursive: true, force: true });
  await print('Removed the relay. If its cluster still uses it, set up another, or run "wherry relay remove" there.');
}

/** Describes what would be removed for one node. Returns an empty list if the directory contains no node. */
export async function describeNodeRemoval({ dataDir }: Pick<LocalNode, "dataDir">): Promise<string[]> {
  const entries = await removablePathsIn(realDisk, dataDir);
  if (entries.length === 0) return [];
  if (isWitnessDirectory(dataDir)) return [`${dataDir} (${entries.join(", ")}), including the witness's voting state`];
  return [
    "all containers of this node's pods, with what they have written outside volumes",
    "the proxy process, its nftables rules and its private address",
    `the bridge ${bridgeName}, the pods' network interfaces, and the rules for their outbound traffic`,
    `${dataDir} (${entries.join(", ")}), including ${entries.includes(agentStateFile) ? "the agent's key" : "every object of the cluster"}`,
  ];
}

/**
 * Removes a node's containers, network and data. Throws DataDirectoryInUse while the node runs. Also throws if Docker
 * does not respond, or if another running node may be using this node's containers.
 */
export async function removeNode(
  { dataDir, dockerHost }: Pick<LocalNode, "dataDir" | "dockerHost">,
  print: (line: string) => Promise<void>,
  findRunningNode: () => Promise<string | undefined> = runningNodeDataDir,
): Promise<void> {
  const unlock = await lockDataDirectory(dataDir);
  const trashDirectories = trashDirectoriesOf(dataDir);
  const customPaths = await customVolumePathsOf(dataDir);
  try {
    await keepSavedData(dataDir, print);
    // A witness has no containers or pod network. If the host has any, they belong to a separate node and must stay.
    if (!isWitnessDirectory(dataDir))
      await removeStateOutsideDataDir(dataDir, dockerHost, await findRunningNode(), print);
    const keptDiskImage = await unmountPoolImage(dataDir);
    if (keptDiskImage !== undefined)
      await print(`Replicated volumes were kept in ${keptDiskImage}. Delete that file if you no longer need them.`);
    for (const entry of (await removablePathsIn(realDisk, dataDir)).filter((name) => name !== "lock"))
      await removeEntry(join(dataDir, entry), print);
  } finally {
    await unlock();
  }
  // Trash directories hold the data of deleted volumes. Skip those that no longer exist, such as the one inside the
  // disk image that was just unmounted.
  for (const trash of trashDirectories.filter((path) => existsSync(path)))
    if (readdirSync(trash).length === 0) await removeEmptyDirectory(trash);
    else
      await print(
        `Deleted volumes were kept in ${trash}, and do not expire until a node runs on this host again. Delete that directory to free the space.`,
      );
  // The owner's manifests are kept.
  for (const path of [manifestsDirectoryOf(dataDir), join(dataDir, "server")]) await rmdir(path).catch(() => undefined);
  const storage = join(dataDir, "storage");
  const storageEntryCount = existsSync(storage) ? readdirSync(storage).length : undefined;
  if (storageEntryCount === 0) await removeEmptyDirectory(storage);
  const unrelatedEntries = readdirSync(dataDir).filter(
    (name) => !["storage", savedDataName, poolImageName, keepListFileName].includes(name),
  );
  if (storageEntryCount && readdirSync(storage).some((name) => name !== trashDirectoryName))
    await print(`Volume data was kept in ${storage}. Delete that directory if you no longer need it.`);
  for (const path of customPaths.filter((path) => existsSync(path) && readdirSync(path).length > 0))
    await print(`Volume data was kept in ${path}. Delete it if you no longer need it.`);
  if (existsSync(join(builtInDirectoryOf(dataDir), builtInKeyFile)))
    await print(
      `The built-in backups were kept in ${builtInDirectoryOf(dataDir)}. They hold the apps' data and the cluster's secrets, with their key beside them, and no longer expire. Delete that directory if you no longer need it.`,
    );
  const preexistingEntries = (await preexistingEntriesIn(realDisk, dataDir)).filter((name) =>
    unrelatedEntries.includes(name),
  );
  if (preexistingEntries.length > 0)
    await print(
      `These entries existed before the node, and were kept. They may still contain some of its files: ${preexistingEntries.join(", ")}.`,
    );
  else await rm(join(dataDir, keepListFileName), { force: true });
  if (unrelatedEntries.length > 0)
    await print(
      `Removed the node's data; ${dataDir} was kept because it contains files that Wherry did not create: ${unrelatedEntries.join(", ")}.`,
    );
  else if (readdirSync(dataDir).length > 0) await print("Removed the node's other data.");
  else if (await removeEmptyDirectory(dataDir)) await print(`Removed ${dataDir}.`);
  else await print(`Removed the node's data; ${dataDir} was kept because it is a mount point.`);
}

/** Uploads and databases that an app wrote outside its volumes may have no other copy. */
async function keepSavedData(dataDir: string, print: (line: string) => Promise<void>): Promise<void> {
  const from = join(dataDir, "saved-files");
  const to = join(dataDir, savedDataName);
  const { log } = realEnv({ logLevel: "warn", logFormat: "text" });
  const count = await exportSavedData(from, to, log).catch((error: unknown) => {
    throw new Error(
      `cannot keep the data that apps wrote outside their volumes: ${describeError(error)}. Correct that, or delete ${from} if you do not need it, and repeat this command`,
    );
  });
  if (count > 0)
    await print(`Data that apps wrote outside their volumes was kept in ${to}. Delete it if you no longer need it.`);
}

/**
 * Removes the node's state outside the data directory: containers, the proxy, the pod network and mounts. If another
 * node is running on this host, `otherNodeDataDir` is its data directory, and the pod network is kept for that node.
 */
async function removeStateOutsideDataDir(
  dataDir: string,
  dockerHost: string | undefined,
  otherNodeDataDir: string | undefined,
  print: (line: string) => Promise<void>,
): Promise<void> {
  const { log, clock } = realEnv({ logLevel: "error", logFormat: "text" });
  const clusterUid = clusterUidOf(dataDir);
  // Containers are labelled by cluster, not by node. Two nodes of one cluster on this host, such as a restored node and
  // the node that it replaces, therefore share their containers.
  const sharesContainers =
    otherNodeDataDir !== undefined && clusterUid !== undefined && clusterUidOf(otherNodeDataDir) === clusterUid;
  if (sharesContainers && ["kubelet", "pods"].some((entry) => existsSync(join(dataDir, entry))))
    throw new Error(
      `${dataDir} was not removed, because the running node in ${otherNodeDataDir} belongs to the same cluster, and its pods may use files there. ` +
        "Stop that node, repeat this command, and start the node again. Its pods are restarted",
    );
  // Clean up the network only if a node has actually run from this directory. After a failed join, for example, the
  // directory exists but no node has run. A node that has run leaves a cluster-uid file. A restore can remove that
  // file, so the kubelet and proxy directories also count as evidence.
  const hasRun = clusterUid !== undefined || ["kubelet", "proxy"].some((entry) => existsSync(join(dataDir, entry)));
  // The guard is a helper process that freezes containers while the node is cut off from its cluster. Remove it first,
  // because Docker cannot stop a frozen container.
  await removeGuard(dataDir, clock, log);
  if (clusterUid === undefined && hasRun)
    await print(`No containers were removed, because ${clusterUidPath(dataDir)} is missing. Check "docker ps --all".`);
  else if (clusterUid === undefined || sharesContainers) await print("The node never started a container.");
  else {
    const host = dockerHost ?? process.env.DOCKER_HOST ?? defaultDockerHost;
    const runtime = createDockerRuntime({ dockerHost: host, clusterUid, dataDir, clock, log });
    const connection = new DockerConnection(host, clock);
    const volumes = await volumesOfCluster(connection, clusterUid);
    const count = await removeContainers(runtime, dockerVolumes(connection, clusterUid));
    await rm(markerDirectory(dataDir), { recursive: true, force: true });
    // Another node on this host may be changing the same directories, and a leftover link does no harm.
    await removeBrokenLogLinks(realPodFiles).catch((error: unknown) =>
      print(`Some links to container logs were kept: ${describeError(error)}`),
    );
    await print(`Removed ${count} containers.`);
    if (volumes.length > 0)
      await print(
        `These Docker volumes were kept: ${volumes.join(", ")}. Delete them with "docker volume rm" if you no longer need them.`,
      );
  }
  const keepsProxyDirectory = (await preexistingEntriesIn(realDisk, dataDir)).includes("proxy");
  await stopProxy(join(dataDir, "proxy"), {
    clock,
    log,
    keepsRules: otherNodeDataDir !== undefined,
    keepsDirectory: keepsProxyDirectory,
  });
  if (otherNodeDataDir !== undefined)
    await print(`The pod network was kept, because the node in ${otherNodeDataDir} uses it.`);
  else if (hasRun) await removeNetwork(dataDir, log, print);
  await unmountBelow(dataDir);
  await rm(offlineCacheDirectory(dataDir), { recursive: true, force: true });
}

/**
 * Removes an entry of the data directory. The target of a symbolic link is kept, because it may contain other files.
 */
async function removeEntry(path: string, print: (line: string) => Promise<void>): Promise<void> {
  const target = existsSync(path) && lstatSync(path).isSymbolicLink() ? realpathSync(path) : undefined;
  await removeUnlessMounted(path);
  if (target !== undefined)
    await print(`${path} was a symbolic link, so ${target} was kept. Delete the node's data and keys there yourself.`);
}

/** Removes the pod network and the other host-wide state, whichever node created it. */
async function removeNetwork(dataDir: string, log: Log, print: (line: string) => Promise<void>): Promise<void> {
  await print("Removed the proxy and its rules.");
  await createPodNetwork(log, defaultPrivateAddress, join(dataDir, "wireguard.key")).tearDownNode();
  await new LoadBalancerAddresses(log).setAddresses([]);
  await removePolicies();
  await removeHostLocalNodeIp();
  await removeForkRules();
  await removeLinkLocalRules();
  await print("Removed the pod network.");
  for (const path of [logindDropInPath, oldLogindDropInPath]) await rm(path, { force: true });
  await removeShutdownDropIns();
  await allowSwap();
}

/** Resolves to whether the directory was removed. A mount point cannot be removed, which is not an error. */
export async function removeEmptyDirectory(directory: string): Promise<boolean> {
  try {
    await rmdir(directory);
    return true;
  } catch (error) {
    if (error instanceof Error && "code" in error && error.code === "EBUSY") return false;
    throw error;
  }
}

/** Whether the directory belongs to a witness, which runs no pods. */
function isWitnessDirectory(dataDir: string): boolean {
  return existsSync(join(dataDir, "witness")) && !existsSync(join(dataDir, "store"));
}

/**
 * Returns the non-default directories for local and replicated volumes that were configured at the node's last start.
 */
async function customVolumePathsOf(dataDir: string): Promise<string[]> {
  const settings = (await readInstallationRecord(realDisk, dataDir))?.settings ?? {};
  const paths = ["default-local-storage-path", "volume-pool-path"].flatMap((name) => settings[name] || []);
  return paths.filter((path) => !isSamePath(path, join(dataDir, "storage")));
}

function trashDirectoriesOf(dataDir: string): string[] {
  const bases = new Set([join(dataDir, "storage")]);
  try {
    const index = TrashIndex.parse(JSON.parse(readFileSync(join(dataDir, trashIndexName), "utf8")));
    for (const base of index.baseDirectories) bases.add(base);
  } catch {
    // The index does not exist until a volume is deleted, and a damaged one must not stop the uninstall.
  }
  return [...bases].map((base) => join(base, trashDirectoryName));
}

/**
 * Returns the cluster UID with which the node's containers are labelled. Returns undefined if the node never joined or
 * created a cluster.
 */
function clusterUidOf(dataDir: string): string | undefined {
  const path = clusterUidPath(dataDir);
  return existsSync(path) ? readFileSync(path, "utf8").trim() : undefined;
}

/**
 * Removes the node's containers and sandboxes, and returns their number. Anonymous volumes are kept, because versions
 * before 0.2.0 stored the data of Compose services in them.
 */
async function removeContainers(runtime: ContainerRuntime, docker: DockerVolumes): Promise<number> {
  const { sandboxes, containers } = await runtime.list();
  await Promise.all(
    containers.map(async ({ id, state }) => {
      if (state === "running") await runtime.stopContainer(id, containerGraceSeconds);
      await docker.removeContainerKeepingVolumes(id);
      await runtime.removeContainer(id);
    }),
  );
  await Promise.all(
    sandboxes.map(async ({ id }) => {
      await runtime.stopPodSandbox(id);
      await runtime.removePodSandbox(id);
    }),
  );
  return sandboxes.length + containers.length;
}

/**
 * Unmounts everything below the paths that uninstall will remove, such as pods' volumes. Keeps the other mounts in the
 * data directory, such as disks for local volumes. Throws if a mount cannot be detached.
 */
export async function unmountBelow(dataDir: string): Promise<void> {
  for (const entry of await removablePathsIn(realDisk, dataDir))
    await unmountAll(join(dataDir, entry), /* lazily */ true);
}
