/**
 * Runs at the first start of a cluster that was restored from a backup, before any controller or kubelet. It:
 * - puts a "hold" (a marker that blocks pods) on each volume and host path whose data is not restored yet;
 * - decides which of the backup's nodes this server replaces (the "takeover");
 * - marks the remaining nodes as unreachable until they rejoin.
 */

import type { Client } from "../../../../client/client.ts";
import { pinnedNodeOf, type WorkloadObjects } from "../../../../cluster/inventory/workloads.ts";
import { type Clock, rfc3339 } from "../../../../env/clock.ts";
import { describeError, type Log } from "../../../../env/log.ts";
import { type Node, nodeKind } from "../../../../kinds/core/node.ts";
import { persistentVolumeKind } from "../../../../kinds/core/persistent_volume.ts";
import type { PodSpec } from "../../../../kinds/core/pod/spec.ts";
import { type Pod, podKind } from "../../../../kinds/core/pod.ts";
import type { Observed } from "../../../../kinds/kind.ts";
import { ignoreNotFoundOrConflict, isAlreadyExists } from "../../../../kinds/meta/status_error.ts";
import type { DeepReadonly } from "../../../../kinds/schema.ts";
import { replicaRecordOf, replicaRecordPatch } from "../../../../kinds/storage/replicated.ts";
import { clusterRestoreReason, holdOf } from "../../../../kinds/storage/volume_hold.ts";
import { removeStorageCapacity } from "../../../../node/local_path/storage_capacity.ts";
import { imageVolumeOf } from "../../../../wherry_api/storage/image_volumes.ts";
import { readInventoryInput } from "../../groups/read_inventory.ts";
import { updateHold } from "../../hold/hold.ts";
import { manifestForRecreating, needsRecreating } from "../../hold/volume_pods.ts";
import { parentOf } from "../../paths.ts";
import { mappedNode, type NodeMap } from "../node_map.ts";
import { pathHoldOf, releaseCommand, updatePathHold } from "../paths/path_hold.ts";
import { applyRename, planRenames, type Rename } from "../renames.ts";
import { applyRepin, type NodeMapLookup, planRepins, type Repin, repinnedFields } from "../repin.ts";
import { changeVolume, getIfExists, restoreOperationName } from "../restore_volume.ts";
import { findConflictingPaths } from "./cluster_choice.ts";
import { type ClusterPlan, type PendingPath, type PendingVolume, successorOf, type Takeover } from "./cluster_plan.ts";
import { recordRestoredBackup } from "./restored_backup.ts";

export interface TakeoverOptions {
  readonly client: Client;
  readonly clock: Clock;
  readonly log: Log;
  /** Sets the node's conditions to Unknown, as the node lifecycle controller does after its grace period. */
  readonly markUnreachable: (node: Observed<Node>) => Promise<unknown>;
}

export interface RestoredHost {
  readonly nodeName: string;
  /** Whether the data directory was used by a node before the restore. */
  readonly wasNode: boolean;
}

/**
 * Matches the node labels that describe a specific host or that Wherry sets. They are not copied to a replacement node.
 */
const hostLabelPattern =
  /^(beta\.kubernetes\.io|kubernetes\.io|node\.kubernetes\.io|node-role\.kubernetes\.io|wherry\.io)\//;

/**
 * Decides which of the backup's nodes this server replaces, without any I/O.
 * - If this host was one of those nodes, only the cluster store was lost. The other nodes are expected to rejoin with
 *   their data.
 * - If this host is new, this server replaces every node that the user did not map with --map-node.
 */
export function planTakeover(
  { nodeMap: userNodeMap, paths }: Pick<ClusterPlan, "nodeMap" | "paths">,
  { nodeName, wasNode }: RestoredHost,
  nodes: readonly Observed<Node>[],
  objects: WorkloadObjects,
): Takeover {
  const names = nodes.map(({ metadata }) => metadata.name);
  const isSameHost = wasNode && names.includes(nodeName);
  const isExpectedToRejoin = (name: string) => isSameHost || Object.values(userNodeMap).includes(name);
  const nodeMap = Object.fromEntries(
    names.map((name) => [name, mappedNode(userNodeMap, name) ?? (isExpectedToRejoin(name) ? name : nodeName)]),
  );
  const replacedNames = replacedNodes({ nodeName, nodeMap });
  // Host paths from different nodes conflict if they would end up in the same place on one node.
  const conflictingPaths = findConflictingPaths(paths, (node) => successorOf({ nodeName, nodeMap }, node));
  const nodeMapFor = createNodeMapLookup(nodeMap, conflictingPaths);
  const labelsBySuccessor: Takeover["labels"] = {};
  // For each node that is expected to rejoin, this records its user labels, its pods without a controller, and whether
  // a workload selects it by name. If the user deletes the node instead, this server inherits those labels and pods.
  const nodesExpectedToRejoin: Takeover["expected"] = {};
  const podsToRecreate: Takeover["pods"] = [];
  for (const { metadata } of nodes.filter((node) => node.metadata.name !== nodeName)) {
    const { name } = metadata;
    const userLabels = Object.fromEntries(
      Object.entries(metadata.labels ?? {}).filter(([key]) => !hostLabelPattern.test(key)),
    );
    const barePods = barePodsOf(objects, name, paths);
    const isNamedByWorkload = planRepins(objects, () => ({ [name]: nodeName })).length > 0;
    if (!replacedNames.includes(name))
      nodesExpectedToRejoin[name] = { labels: userLabels, pods: barePods, isNamed: isNamedByWorkload };
    else {
      const successor = nodeMap[name] ?? nodeName;
      if (Object.keys(userLabels).length > 0)
        labelsBySuccessor[successor] = { ...userLabels, ...labelsBySuccessor[successor] };
      podsToRecreate.push(...barePods.map((manifest) => repinnedPod(manifest, nodeMapFor)));
    }
  }
  // A "repin" updates a workload that is pinned to a replaced node, so that it is pinned to the replacement node.
  const repins = planRepins(objects, nodeMapFor);
  const conflictingPathIds = conflictingPaths.map(({ id }) => id);
  return {
    nodeName,
    isSameHost,
    nodeMap,
    labels: labelsBySuccessor,
    pods: podsToRecreate,
    expected: nodesExpectedToRejoin,
    repins,
    collisions: conflictingPathIds,
    isApplied: false,
  };
}

/** Adds the changes to all other objects that name a replaced node. */
export async function withRenames(client: Client, { paths }: ClusterPlan, takeover: Takeover): Promise<Takeover> {
  const { nodeMap, collisions } = takeover;
  if (Object.entries(nodeMap).every(([from, to]) => from === to)) return takeover;
  const conflictingPaths = paths.filter(({ id }) => collisions.includes(id));
  return { ...takeover, renames: await planRenames(client, createNodeMapLookup(nodeMap, conflictingPaths)) };
}

type Manifest = Takeover["pods"][number];

/**
 * Returns a function that chooses the node map (old node name to new name) for a pod spec. The result is normally
 * `nodeMap`. If the pod mounts one of `conflictingPaths`, the result is an empty map, which leaves the pod pinned to
 * its old node. The pod must not move, because it would find another workload's data at that path on the new node.
 */
const createNodeMapLookup =
  (nodeMap: NodeMap, conflictingPaths: readonly PendingPath[]): NodeMapLookup =>
  (spec) =>
    conflictingPaths.some((each) => each.oldNode === pinnedNodeOf(spec) && mountsPath(spec, each)) ? {} : nodeMap;

/**
 * Returns manifests for a node's pods that have no controller. A pod that mounts a backed-up host path gets a node
 * selector for that path's node.
 */
function barePodsOf({ pods = [] }: WorkloadObjects, node: string, paths: readonly PendingPath[]): Manifest[] {
  return pods
    .filter((pod) => pod.spec.nodeName === node && needsRecreating(pod))
    .filter((pod) => pod.spec.restartPolicy !== "Never" && !hasFinished(pod))
    .map((pod) => {
      const mountsBackedUpPath = paths.some((each) => each.oldNode === node && mountsPath(pod.spec, each));
      const nodeSelector = { ...pod.spec.nodeSelector, "kubernetes.io/hostname": node };
      return manifestForRecreating(mountsBackedUpPath ? { ...pod, spec: { ...pod.spec, nodeSelector } } : pod);
    });
}

function repinnedPod(manifest: Manifest, nodeMapFor: NodeMapLookup): Manifest {
  // Safe cast: `barePodsOf` wrote the manifest.
  const spec = manifest.spec as PodSpec;
  return { ...manifest, spec: { ...spec, ...repinnedFields(spec, nodeMapFor(spec)) } };
}

export const mountsPath = ({ volumes = [] }: DeepReadonly<PodSpec>, { path }: PendingPath): boolean =>
  volumes.some(({ hostPath }) => hostPath?.path.replace(/\/+$/, "") === path);

const hasFinished = ({ status }: Observed<Pod>) => status.phase === "Succeeded" || status.phase === "Failed";

function replacedNodes({ nodeName, nodeMap }: Pick<Takeover, "nodeName" | "nodeMap">): string[] {
  const remainingNodes = [nodeName, ...Object.values(nodeMap)];
  return Object.keys(nodeMap).filter((name) => !remainingNodes.includes(name));
}

/**
 * The `data` of every hold that a cluster restore creates. It tells a later restore of a single volume that it may
 * replace the hold with its own.
 */
export const clusterHoldData = { scope: "cluster" };

/**
 * Whether the volume needs a hold until it is restored or checked. It does in each of these cases:
 * - The backup has data for the volume.
 * - This is the original host, where the volume may have been moved or used by a new pod after the backup was taken.
 * - This host has the same name as the volume's node, so it may be the original host with Wherry reinstalled.
 * - The volume stores an image's VOLUME path. Without a hold, Docker would create the volume empty.
 * Any other local volume needs no hold. Its directory does not exist on this host, which already keeps its pod from
 * starting.
 */
export const needsHold = ({ snapshot, volume, oldNode }: PendingVolume, { isSameHost, nodeName }: Takeover): boolean =>
  snapshot !== undefined || isSameHost || oldNode === nodeName || imageVolumeOf(volume) !== undefined;

type PlanSource = Pick<ClusterPlan, "source" | "at">;

/** A backup that is named gets no replay. */
const sourceArguments = ({ source, at }: PlanSource) => (at ? `${parentOf(source) || "/"} --at ${at}` : source);

/**
 * Returns the command that restores the host path in a running cluster. The command also restores the other volumes and
 * paths of the pods that use this path.
 */
export const restorePathCommand = (plan: PlanSource, { namespace, path }: PendingPath): string =>
  `wherry restore ${sourceArguments(plan)} --namespace ${namespace} --volume ${path} --in-place`;

/**
 * Returns the command that restores the volume in a running cluster. The command also restores the other volumes and
 * paths of the pods that use this volume.
 */
export function restoreVolumeCommand(plan: PlanSource, volume: PendingVolume["volume"] | undefined): string {
  const { namespace, name: claim } = volume?.spec.claimRef ?? {};
  return claim
    ? `wherry restore ${sourceArguments(plan)} --namespace ${namespace} --volume ${claim} --in-place`
    : "wherry up";
}

export function holdPath(
  { client, clock }: Pick<TakeoverOptions, "client" | "clock">,
  plan: PlanSource,
  pending: PendingPath,
  nodeName: string,
): Promise<void> {
  const target = { nodeName, path: pending.path };
  return updatePathHold(client, target, (existingHold) => ({
    version: 1,
    operation: restoreOperationName,
    path: pending.path,
    reason: clusterRestoreReason,
    finish: restorePathCommand(plan, pending),
    cancel: releaseCommand(target),
    since: rfc3339(clock.now()),
    data: { ...clusterHoldData, from: pending.oldNode },
    pods: existingHold?.pods,
  }));
}

/** Applies the takeover to the cluster. It is safe to repeat after a crash. */
export async function applyTakeover(options: TakeoverOptions, plan: ClusterPlan, takeover: Takeover): Promise<void> {
  const { client, log } = options;
  for (const pending of plan.volumes) await holdUntilRestored(options, plan, takeover, pending);
  // Put holds on all host paths, even those without backup data, because the kubelet would create them empty.
  for (const pending of plan.paths) {
    const nodeName = successorOf(takeover, pending.oldNode);
    if (takeover.collisions.includes(pending.id)) continue;
    // On the original host, keep an existing hold. It belongs to a restore that was interrupted before the backup.
    const isInterrupted =
      takeover.isSameHost && (await pathHoldOf(client, { nodeName, path: pending.path })) !== undefined;
    if (!isInterrupted) await holdPath(options, plan, pending, nodeName);
  }
  await recordRestoredBackup(client, plan);
  await applyRepins(options, takeover.repins);
  await applyRenames(options, takeover.renames ?? []);
  const replacedNames = replacedNodes(takeover);
  const { items: pods } = await client.listAll(podKind);
  for (const node of (await client.list(nodeKind)).items) {
    const { name } = node.metadata;
    if (name === takeover.nodeName) continue;
    const podsOnNode = pods.filter(({ spec }) => spec.nodeName === name);
    if (replacedNames.includes(name)) {
      for (const pod of podsOnNode.filter((each) => !hasFinished(each))) await deletePod(client, pod, 0);
      await removeStorageCapacity(client, name);
      await client.delete(nodeKind, { name });
      log.info("removed a node of the backup; another node takes its place", {
        node: name,
        by: takeover.nodeMap[name],
      });
    } else {
      await options.markUnreachable(node);
      for (const pod of podsOnNode.filter(isStateless)) await deletePod(client, pod);
      log.warn("a node of the backup is expected to join again; if it is lost, delete it", { node: name });
    }
  }
  await createPods(options, takeover.pods);
}

/**
 * Replaces a node that was expected to rejoin, after the user has deleted it. This server inherits the node's labels,
 * workloads and pods. Safe to repeat after a crash.
 *
 * A host path of the deleted node is in `conflictingPaths` if this server already has other data at that path.
 */
export async function replaceDeletedNode(
  options: Pick<TakeoverOptions, "client" | "log">,
  { nodeName, expected }: Takeover,
  deletedNode: string,
  conflictingPaths: readonly PendingPath[],
): Promise<void> {
  const { client } = options;
  const { labels = {}, pods = [] } = expected[deletedNode] ?? {};
  const nodeMapFor = createNodeMapLookup({ [deletedNode]: nodeName }, conflictingPaths);
  await addLabels(client, nodeName, labels);
  const objects = await readInventoryInput(client);
  await applyRepins(options, planRepins(objects, nodeMapFor));
  await applyRenames(options, await planRenames(client, nodeMapFor));
  await removeStorageCapacity(client, deletedNode);
  for (const pod of objects.pods ?? [])
    if (pod.spec.nodeName === deletedNode && !hasFinished(pod)) await deletePod(client, pod, 0);
  await createPods(
    options,
    pods.map((manifest) => repinnedPod(manifest, nodeMapFor)),
  );
}

/** Adds labels to the node, without overwriting existing values. */
export async function addLabels(
  client: Client,
  name: string,
  newLabels: Readonly<Record<string, string>>,
): Promise<void> {
  const { labels: existingLabels } = (await client.get(nodeKind, { name })).metadata;
  const body = { metadata: { labels: { ...newLabels, ...existingLabels } } };
  await client.patch(nodeKind, { name }, "application/merge-patch+json", body);
}

async function applyRepins({ client, log }: Pick<TakeoverOptions, "client" | "log">, repins: readonly Repin[]) {
  for (const repin of repins) {
    const workload = `${repin.namespace}/${repin.name}`;
    // Log a failure instead of throwing. The update may fail just because an admission webhook is not running yet, and
    // that must not stop the restore.
    await applyRepin(client, repin).then(
      () => log.info("tied a workload to the node that replaces its node", { workload }),
      (error: unknown) =>
        log.error("a workload names a node that is gone: edit it", { workload, error: describeError(error) }),
    );
  }
}

async function applyRenames({ client, log }: Pick<TakeoverOptions, "client" | "log">, renames: readonly Rename[]) {
  for (const rename of renames)
    await applyRename(client, rename).catch((error: unknown) => {
      const object = `${rename.plural}/${rename.namespace}/${rename.name}`;
      log.error("an object names a node that is gone: edit it", { object, error: describeError(error) });
    });
}

async function createPods({ client, log }: Pick<TakeoverOptions, "client" | "log">, manifests: readonly Manifest[]) {
  // Safe cast: the API server validates the manifest.
  for (const manifest of manifests)
    await client.create(podKind, structuredClone(manifest) as Pod, { restored: true }).catch((error: unknown) => {
      if (!isAlreadyExists(error))
        log.warn("cannot re-create a pod of a replaced node", { error: describeError(error) });
    });
}

/** Whether the pod's replacement can safely start while the pod may still be running. */
const isStateless = ({ metadata, spec }: Observed<Pod>) =>
  metadata.ownerReferences?.some(({ controller, kind }) => controller && kind === "ReplicaSet") === true &&
  !spec.volumes?.some(({ persistentVolumeClaim, hostPath }) => (persistentVolumeClaim ?? hostPath) !== undefined);

async function deletePod(client: Client, { metadata }: Observed<Pod>, gracePeriodSeconds?: number): Promise<void> {
  const deleteOptions = { gracePeriodSeconds, preconditions: { uid: metadata.uid } };
  await client.delete(podKind, metadata, deleteOptions).catch(ignoreNotFoundOrConflict);
}

async function holdUntilRestored(
  { client, clock }: TakeoverOptions,
  plan: ClusterPlan,
  takeover: Takeover,
  pending: PendingVolume,
): Promise<void> {
  const { volume } = pending;
  const { name } = volume.metadata;
  const current = await getIfExists(client, persistentVolumeKind, { name });
  if (current === undefined) return;
  // Turn off automatic failover (`armed`), because the restored replication state may be older than the data on the
  // nodes.
  if (replicaRecordOf(current)?.armed)
    await changeVolume(client, name, (latest) => {
      const record = replicaRecordOf(latest);
      return record === undefined ? {} : replicaRecordPatch(latest, { ...record, armed: false }, clock.now());
    });
  // On the original host, keep an existing hold. It belongs to an operation that was interrupted before the backup.
  if (!needsHold(pending, takeover) || (takeover.isSameHost && holdOf(current) !== undefined)) return;
  await updateHold(client, name, (existingHold) => ({
    version: 1,
    operation: restoreOperationName,
    reason: clusterRestoreReason,
    finish: restoreVolumeCommand(plan, volume),
    since: rfc3339(clock.now()),
    data: clusterHoldData,
    pods: existingHold?.pods,
  }));
}
