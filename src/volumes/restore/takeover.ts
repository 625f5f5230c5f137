/**
 * The first start of a restored cluster, before any controller or kubelet runs: holds the volumes that have data to
 * restore, and deals with the nodes that the backup shows as ready although they are absent.
 */
import type { Client } from "../../client/client.ts";
import { type Clock, rfc3339 } from "../../env/clock.ts";
import { describeError, type Log } from "../../env/log.ts";
import { type Node, nodeKind } from "../../kinds/core/node.ts";
import { persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import { type Pod, podKind } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { isAlreadyExists, isNotFound } from "../../kinds/meta/status_error.ts";
import { imageVolumeOf } from "../../kinds/storage/image_volumes.ts";
import { replicaRecordOf, replicaRecordPatch } from "../../kinds/storage/replicated.ts";
import { holdOf } from "../../kinds/storage/volume_hold.ts";
import { updateHold } from "../hold/hold.ts";
import { manifestOf, needsRecreating } from "../hold/volume_pods.ts";
import type { ClusterPlan, PendingVolume, Takeover } from "./cluster_plan.ts";
import { mappedNode, type NodeMap } from "./node_map.ts";
import { changeVolume, find, restoreOperation } from "./restore_volume.ts";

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

/** Labels that describe a host, or that Wherry sets. */
const hostLabel = /^(beta\.kubernetes\.io|kubernetes\.io|node\.kubernetes\.io|node-role\.kubernetes\.io|wherry\.io)\//;

/**
 * If this host was one of the nodes, only the store was lost, so the other nodes are expected back with their data.
 * On a new host, every node that the user did not map is replaced by this one. Pure.
 */
export function planTakeover(
  given: NodeMap,
  { nodeName, wasNode }: RestoredHost,
  nodes: readonly Observed<Node>[],
  pods: readonly Observed<Pod>[],
): Takeover {
  const names = nodes.map(({ metadata }) => metadata.name);
  const isSameHost = wasNode && names.includes(nodeName);
  const isExpected = (name: string) => isSameHost || Object.values(given).includes(name);
  const nodeMap = Object.fromEntries(
    names.map((name) => [name, mappedNode(given, name) ?? (isExpected(name) ? name : nodeName)]),
  );
  const replaced = replacedNodes({ nodeName, nodeMap });
  const labels: Takeover["labels"] = {};
  for (const { metadata } of nodes.filter((node) => replaced.includes(node.metadata.name))) {
    const own = Object.entries(metadata.labels ?? {}).filter(([key]) => !hostLabel.test(key));
    const successor = nodeMap[metadata.name] ?? nodeName;
    if (own.length > 0) labels[successor] = { ...Object.fromEntries(own), ...labels[successor] };
  }
  const bare = pods.filter(
    (pod) =>
      replaced.includes(pod.spec.nodeName ?? "") &&
      needsRecreating(pod) &&
      pod.spec.restartPolicy !== "Never" &&
      !hasFinished(pod),
  );
  return { nodeName, isSameHost, nodeMap, labels, pods: bare.map(manifestOf), isApplied: false };
}

const hasFinished = ({ status }: Observed<Pod>) => status.phase === "Succeeded" || status.phase === "Failed";

function replacedNodes({ nodeName, nodeMap }: Pick<Takeover, "nodeName" | "nodeMap">): string[] {
  const staying = [nodeName, ...Object.values(nodeMap)];
  return Object.keys(nodeMap).filter((name) => !staying.includes(name));
}

/** Marks the holds of a cluster restore, which a restore of one volume may take over. */
export const clusterHoldData = { scope: "cluster" };

/** A missing directory keeps a pod from starting by itself, but Docker would create a missing volume empty. */
export const needsHold = ({ snapshot, volume }: PendingVolume, { isSameHost }: Takeover): boolean =>
  snapshot !== undefined || (!isSameHost && imageVolumeOf(volume) !== undefined);

/** It can be repeated after a crash. */
export async function applyTakeover(options: TakeoverOptions, plan: ClusterPlan, takeover: Takeover): Promise<void> {
  const { client, log } = options;
  for (const pending of plan.volumes) await holdUntilRestored(options, plan, takeover, pending);
  const replaced = replacedNodes(takeover);
  const { items: pods } = await client.listAll(podKind);
  for (const node of (await client.list(nodeKind)).items) {
    const { name } = node.metadata;
    if (name === takeover.nodeName) continue;
    const own = pods.filter(({ spec }) => spec.nodeName === name);
    if (replaced.includes(name)) {
      for (const pod of own.filter((each) => !hasFinished(each))) await deletePod(client, pod, 0);
      await client.delete(nodeKind, { name });
      log.info("removed a node of the backup; another node takes its place", {
        node: name,
        by: takeover.nodeMap[name],
      });
    } else {
      await options.markUnreachable(node);
      for (const pod of own.filter(isStateless)) await deletePod(client, pod);
      log.warn("a node of the backup is expected to join again; if it is lost, delete it", { node: name });
    }
  }
  // The API server validates the manifest.
  for (const manifest of takeover.pods)
    await client.create(podKind, structuredClone(manifest) as Pod).catch((error: unknown) => {
      if (!isAlreadyExists(error))
        log.warn("cannot re-create a pod of a replaced node", { error: describeError(error) });
    });
}

/** Its replacement may run while the pod itself still does. */
const isStateless = ({ metadata, spec }: Observed<Pod>) =>
  metadata.ownerReferences?.some(({ controller, kind }) => controller && kind === "ReplicaSet") === true &&
  !spec.volumes?.some(({ persistentVolumeClaim }) => persistentVolumeClaim !== undefined);

async function deletePod(client: Client, { metadata }: Observed<Pod>, gracePeriodSeconds?: number): Promise<void> {
  await client.delete(podKind, metadata, { gracePeriodSeconds }).catch((error: unknown) => {
    if (!isNotFound(error)) throw error;
  });
}

async function holdUntilRestored(
  { client, clock }: TakeoverOptions,
  { source }: ClusterPlan,
  takeover: Takeover,
  pending: PendingVolume,
): Promise<void> {
  const { volume } = pending;
  const { name } = volume.metadata;
  const current = await find(client, persistentVolumeKind, { name });
  if (current === undefined) return;
  // The record may be older than the pools, so it must not start an automatic failover.
  if (replicaRecordOf(current)?.armed)
    await changeVolume(client, name, (latest) => {
      const record = replicaRecordOf(latest);
      return record === undefined ? {} : replicaRecordPatch(latest, { ...record, armed: false }, clock.now());
    });
  // On a host that kept its data, an operation that was interrupted before the backup still has to be finished.
  if (!needsHold(pending, takeover) || (takeover.isSameHost && holdOf(current) !== undefined)) return;
  const { namespace, name: claim } = volume.spec.claimRef ?? {};
  await updateHold(client, name, (held) => ({
    version: 1,
    operation: restoreOperation,
    reason: "the cluster was restored, and its data is not back yet",
    finish: claim ? `wherry restore ${source} --namespace ${namespace} --volume ${claim} --in-place` : "wherry up",
    since: rfc3339(clock.now()),
    data: clusterHoldData,
    pods: held?.pods,
  }));
}
