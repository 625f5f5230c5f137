/**
 * Chooses the node to restore a volume to, if the volume is new or its node has left the cluster. Volumes and host
 * paths that are used by the same pods form a group. Each member of a group may have these fields:
 * - `saved`: the volume or host path as the backup recorded it.
 * - `live`: the same volume or host path in the running cluster.
 * - `data`: the snapshot to restore.
 */

import { pinnedNodeOf, type Workload } from "../../../cluster/inventory/workloads.ts";
import { nodeKind } from "../../../kinds/core/node.ts";
import { isNodeReady } from "../../../wherry_api/node/node_ready.ts";
import { BackupError } from "../../backup/backup_error.ts";
import type { VolumeCluster } from "../cluster.ts";
import { unschedulableReasonsByNode } from "../groups/placement.ts";
import { memberDisplayName } from "./members.ts";
import { mappedNode, type NodeMap } from "./node_map.ts";
import type { ChosenMember } from "./plan.ts";
import { hostNameLabel } from "./pod_specs.ts";
import { repinnedFields } from "./repin.ts";

export interface GroupNode {
  readonly node: string;
  readonly warning?: string;
  /**
   * The error message with which to reject the restore. Set only if the workloads cannot run on the node that the user
   * chose, but could run on another node.
   */
  readonly rejection?: string;
}

export const noNodeFitsMessage = "No other node fits either, so the pods wait until you fix that or add a node";

/** Returns the ready nodes sorted by name, with cordoned nodes last. */
export async function readyNodes({ client }: Pick<VolumeCluster, "client">): Promise<[string, ...string[]]> {
  const [first, ...others] = (await client.list(nodeKind)).items
    .filter(isNodeReady)
    .sort((a, b) => Number(a.spec.unschedulable ?? false) - Number(b.spec.unschedulable ?? false))
    .map(({ metadata }) => metadata.name);
  if (first === undefined) throw new BackupError("no node is ready, so no data can be restored: see wherry get nodes");
  return [first, ...others];
}

/** The placement decisions of one restore. */
export class NodeChooser {
  /**
   * The replacement for each node that has left the cluster or that `--map-node` maps to another node. Workloads that
   * select the old node are updated to select its replacement.
   */
  readonly replacementNodes: Record<string, string>;
  readonly #cluster: VolumeCluster;
  readonly #nodeMap: NodeMap;
  readonly #nodeNames: readonly string[];
  readonly #readyNodes: readonly [string, ...string[]];

  private constructor(cluster: VolumeCluster, nodeMap: NodeMap, names: string[], ready: [string, ...string[]]) {
    this.replacementNodes = { ...nodeMap };
    this.#cluster = cluster;
    this.#nodeMap = nodeMap;
    this.#nodeNames = names;
    this.#readyNodes = ready;
  }

  static async open(cluster: VolumeCluster, nodeMap: NodeMap): Promise<NodeChooser> {
    const names = (await cluster.client.list(nodeKind)).items.map(({ metadata }) => metadata.name);
    for (const [oldNode, mapped] of Object.entries(nodeMap))
      if (!names.includes(mapped))
        throw new BackupError(
          `node ${oldNode} is mapped to ${mapped}, which is not in the cluster: ${names.join(", ")}`,
        );
    return new NodeChooser(cluster, nodeMap, names, await readyNodes(cluster));
  }

  /** Returns the node's `--map-node` target. An unmapped node is returned unchanged if it is still in the cluster. */
  successorOf(node: string | undefined): string | undefined {
    return mappedNode(this.#nodeMap, node ?? "") ?? this.#nodeNames.find((name) => name === node);
  }

  /** Returns the node on which to restore a container image that was saved on `node`. */
  chooseForImage(node: string): string {
    return mappedNode(this.replacementNodes, node) ?? this.successorOf(node) ?? this.#readyNodes[0];
  }

  /** Returns the node that the member is on or must be restored to, or undefined if any node will do. */
  fixedNodeOf({ live, saved, claimName }: ChosenMember): string | undefined {
    return this.successorOf(live?.node ?? (claimName === undefined ? saved?.node : undefined));
  }

  /**
   * Chooses a node for the group. Every member that has no fixed node is restored there. `namespace` is the namespace
   * in which the workloads will run.
   */
  async chooseForGroup(members: readonly ChosenMember[], namespace: string): Promise<GroupNode> {
    const oldNode = members.flatMap(({ live, data }) => live?.node ?? data?.snapshot.label.node ?? [])[0] ?? "";
    const workloads = workloadsOf(members, namespace);
    const isPinned = workloads.some(({ spec }) => pinnedNodeOf(spec) === oldNode);
    const oldNodeReplacement = mappedNode(isPinned ? this.replacementNodes : this.#nodeMap, oldNode);
    const membersWithNode = members.filter((member) => this.fixedNodeOf(member) !== undefined);
    const [fixedMember] = membersWithNode;
    const fixedNode = fixedMember && this.fixedNodeOf(fixedMember);
    const memberWithoutNode = members.find(
      (member) => member.data !== undefined && this.fixedNodeOf(member) === undefined,
    );
    const someMemberStaysOnItsNode = membersWithNode.some(
      (member) => this.fixedNodeOf(member) === (member.live?.node ?? member.saved?.node),
    );
    if (memberWithoutNode === undefined && (someMemberStaysOnItsNode || fixedNode === undefined))
      return { node: fixedNode ?? this.#readyNodes[0] };
    const userRequestedNode = mappedNode(this.#nodeMap, memberWithoutNode?.data?.snapshot.label.node ?? "");
    if (
      memberWithoutNode !== undefined &&
      fixedMember !== undefined &&
      userRequestedNode !== undefined &&
      userRequestedNode !== fixedNode
    )
      throw new BackupError(
        `${memberDisplayName(memberWithoutNode)} cannot go to node ${userRequestedNode}, because its workload also uses ${memberDisplayName(fixedMember)} on node ${fixedNode}. Restore without --map-node, and then use "wherry volume move"`,
      );
    const requiredNode = fixedNode ?? oldNodeReplacement;
    const preferredNode = requiredNode ?? oldNode;
    const candidates = [...new Set([requiredNode ?? [], this.#readyNodes].flat())].sort(
      (a, b) => Number(b === preferredNode) - Number(a === preferredNode),
    );
    const isOldNodeReplaced = this.successorOf(oldNode) !== oldNode;
    const group = {
      items: members.flatMap(({ saved, live }) => [saved ?? [], live ?? []].flat()),
      workloads: isOldNodeReplaced
        ? workloads.map((workload) => workloadAfterMove(workload, oldNode, requiredNode))
        : workloads,
    };
    const needsPlacementCheck = (this.#nodeNames.length > 1 || isOldNodeReplaced) && workloads.length > 0;
    const unfitReasonByNode = needsPlacementCheck
      ? await unschedulableReasonsByNode(this.#cluster, group, candidates)
      : new Map<string, string>();
    const suitableNode = candidates.find((name) => !unfitReasonByNode.has(name));
    // Restore the data even if the pods cannot run on any node yet.
    const node = requiredNode ?? suitableNode ?? candidates[0] ?? this.#readyNodes[0];
    if (isOldNodeReplaced && isPinned) this.replacementNodes[oldNode] = node;
    const reason = unfitReasonByNode.get(node);
    if (reason === undefined) return { node };
    if (suitableNode === undefined) return { node, warning: `${reason}. ${noNodeFitsMessage}` };
    if (someMemberStaysOnItsNode || mappedNode(this.#nodeMap, oldNode) !== node)
      return { node, warning: `${reason}. Fix that, or move the data afterwards with "wherry volume move"` };
    return {
      node,
      rejection: `${reason}, so nothing was restored. Fix that, or use a node that fits: --map-node ${oldNode}=${suitableNode}`,
    };
  }
}

/** The workloads that will use the members: those that exist, and those that the restore creates. */
function workloadsOf(members: readonly ChosenMember[], namespace: string): Workload[] {
  const live = new Set(members.flatMap((member) => member.live?.workloads ?? []));
  const names = new Set([...live].map(({ name }) => name));
  const saved = [...new Set(members.flatMap((member) => member.saved?.workloads ?? []))]
    .filter(({ name }) => !names.has(name))
    // A restored workload normally replaces its original `pod`, so the placement check counts that pod's resources as
    // free. In a restore to another namespace, the original pod keeps running, so omit `pod`.
    .map(({ pod, ...workload }) => ({
      ...workload,
      ...(pod && workload.namespace === namespace && { pod }),
      namespace,
    }));
  return [...live, ...saved];
}

/**
 * Returns the workload as it will be after its data has moved from `oldNode` to `newNode` (undefined if not chosen
 * yet).
 */
function workloadAfterMove(workload: Workload, oldNode: string, newNode: string | undefined): Workload {
  const { [hostNameLabel]: pinned, ...nodeSelector } = workload.spec.nodeSelector ?? {};
  const spec = pinned === oldNode ? { ...workload.spec, nodeSelector } : workload.spec;
  if (newNode === undefined) return { ...workload, spec };
  const templateNodeName = workload.templateNodeName === oldNode ? newNode : workload.templateNodeName;
  return { ...workload, templateNodeName, spec: { ...spec, ...repinnedFields(spec, { [oldNode]: newNode }) } };
}
