/**
 * Checks where a cluster restore can place a group of volumes whose data is not on any node yet. A group is a set of
 * volumes that the same pods use. The chosen node must pass the scheduler's filters for those pods.
 */

import { groupsOf, takeInventory } from "../../../../cluster/inventory/inventory.ts";
import { nodeKind, type Taint } from "../../../../kinds/core/node.ts";
import { controlPlaneLabel } from "../../../../kinds/core/node_labels.ts";
import { timeMs } from "../../../../kinds/meta/timestamp.ts";
import type { DeepReadonly } from "../../../../kinds/schema.ts";
import { isReplicated } from "../../../../kinds/storage/replicated.ts";
import type { VolumeCluster } from "../../cluster.ts";
import { unschedulableReasonsByNode } from "../../groups/placement.ts";
import { readInventoryInput } from "../../groups/read_inventory.ts";
import { readyNodes } from "../group_node.ts";
import type { PendingPath, PendingVolume } from "./cluster_plan.ts";

/** Describes why a group's workloads cannot run on the intended node, and what the alternatives are. */
export interface PlacementProblem {
  /** Why the workloads cannot run on the node. */
  readonly reason: string;
  /**
   * A node that is not ready, but may be about to rejoin the cluster. The caller should wait and check again, because
   * the workloads may fit once the node is back.
   */
  readonly awaitedNode: string | undefined;
  /** Another ready node on which the workloads can run. */
  readonly alternativeNode: string | undefined;
}

const notReadyTaintPattern = /^node\.kubernetes\.io\/(not-ready|unreachable)$/;
/**
 * How long to wait for surviving nodes to rejoin. The wait is needed because the server marks all other nodes as
 * unreachable when it first starts after a restore.
 */
const rejoinTimeoutMs = 120_000;

/**
 * Checks whether the workloads that use these volumes and paths can run on `intendedNode`. Returns undefined if they
 * can.
 */
export async function findPlacementProblem(
  cluster: VolumeCluster,
  members: readonly (PendingVolume | PendingPath)[],
  intendedNode: string,
): Promise<PlacementProblem | undefined> {
  const { client } = cluster;
  const volumes = members.flatMap((each) => ("volume" in each ? each.volume : []));
  const paths = members.flatMap((each) => ("volume" in each ? [] : each));
  const namespace = paths[0]?.namespace ?? volumes[0]?.spec.claimRef?.namespace;
  if (namespace === undefined) return undefined;
  const items = takeInventory(await readInventoryInput(client, namespace)).filter(({ volume, path }) =>
    volume === undefined
      ? paths.some((each) => each.path === path)
      : volumes.some(({ metadata }) => metadata.name === volume.metadata.name),
  );
  const workloads = [...new Set(groupsOf(items).flatMap((group) => group.workloads))];
  if (workloads.length === 0) return undefined;
  const { items: nodes } = await client.list(nodeKind);
  const nodeNamed = (name: string) => nodes.find(({ metadata }) => metadata.name === name);
  const canStore = (name: string) =>
    !volumes.some(isReplicated) || nodeNamed(name)?.metadata.labels?.[controlPlaneLabel] !== undefined;
  const otherNodes = (await readyNodes(cluster)).filter((name) => name !== intendedNode && canStore(name));
  const reasons = await unschedulableReasonsByNode(cluster, { items, workloads }, [intendedNode, ...otherNodes]);
  const reason = reasons.get(intendedNode);
  if (reason === undefined) return undefined;
  const alternativeNode = otherNodes.find((name) => !reasons.has(name));
  const isRecentNotReadyTaint = ({ key, timeAdded }: DeepReadonly<Taint>) =>
    notReadyTaintPattern.test(key) && cluster.clock.now() - (timeMs(timeAdded) ?? 0) < rejoinTimeoutMs;
  const awaitedNode = nodes.find(
    ({ metadata, spec }) =>
      (alternativeNode === undefined || metadata.name === intendedNode) && spec.taints?.some(isRecentNotReadyTaint),
  );
  return { reason, awaitedNode: awaitedNode?.metadata.name, alternativeNode };
}
