/** Chooses the node for data that has none: a new volume, or one whose node has left the cluster. */
import { BackupError } from "../../backup/backup_error.ts";
import { pinnedNodeOf, type Workload } from "../../inventory/workloads.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { whyNotPlaceable } from "../groups/placement.ts";
import type { VolumeCluster } from "../operations/cluster.ts";
import { labelOf } from "./members.ts";
import { mappedNode, type NodeMap } from "./node_map.ts";
import type { ChosenMember } from "./plan.ts";
import { hostNameLabel } from "./pod_specs.ts";

/** By name, with cordoned nodes last. */
export async function readyNodes({ client }: Pick<VolumeCluster, "client">): Promise<[string, ...string[]]> {
  const [first, ...others] = (await client.list(nodeKind)).items
    .filter(({ status }) => status.conditions?.some(({ type, status }) => type === "Ready" && status === "True"))
    .sort((a, b) => Number(a.spec.unschedulable ?? false) - Number(b.spec.unschedulable ?? false))
    .map(({ metadata }) => metadata.name);
  if (first === undefined) throw new BackupError("no node is ready, so no data can be restored: see wherry get nodes");
  return [first, ...others];
}

/** The placement decisions of one restore. */
export class NodeChooser {
  /** The node that took over from each node that is gone or mapped. Workloads that select the old node follow. */
  readonly moves: Record<string, string>;
  readonly #cluster: VolumeCluster;
  readonly #nodeMap: NodeMap;
  readonly #names: readonly string[];
  readonly #ready: readonly [string, ...string[]];

  private constructor(cluster: VolumeCluster, nodeMap: NodeMap, names: string[], ready: [string, ...string[]]) {
    this.moves = { ...nodeMap };
    this.#cluster = cluster;
    this.#nodeMap = nodeMap;
    this.#names = names;
    this.#ready = ready;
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

  /** The mapped node, or else the node itself if it is in the cluster. */
  successorOf(node: string | undefined): string | undefined {
    return mappedNode(this.#nodeMap, node ?? "") ?? this.#names.find((name) => name === node);
  }

  /** The node for an image that `node` saved. */
  forImage(node: string): string {
    return mappedNode(this.moves, node) ?? this.successorOf(node) ?? this.#ready[0];
  }

  /** The node that the member is on, or must go to. Undefined if it may go anywhere. */
  fixedNodeOf({ live, saved, claimName }: ChosenMember): string | undefined {
    return this.successorOf(live?.node ?? (claimName === undefined ? saved?.node : undefined));
  }

  /** One node for all members without a fixed one. `namespace` is the one that the workloads will run in. */
  async forGroup(members: readonly ChosenMember[], namespace: string): Promise<{ node: string; warning?: string }> {
    const oldNode = members.flatMap(({ live, data }) => live?.node ?? data?.snapshot.label.node ?? [])[0] ?? "";
    const workloads = workloadsOf(members, namespace);
    const isPinned = workloads.some(({ spec }) => pinnedNodeOf(spec) === oldNode);
    const mapped = mappedNode(isPinned ? this.moves : this.#nodeMap, oldNode);
    const anchor = members.find((member) => this.fixedNodeOf(member) !== undefined);
    const fixed = anchor && this.fixedNodeOf(anchor);
    const homeless = members.find((member) => member.data !== undefined && this.fixedNodeOf(member) === undefined);
    if (homeless === undefined) return { node: fixed ?? this.#ready[0] };
    const wanted = mappedNode(this.#nodeMap, homeless.data?.snapshot.label.node ?? "");
    if (anchor !== undefined && wanted !== undefined && wanted !== fixed)
      throw new BackupError(
        `${labelOf(homeless)} cannot go to node ${wanted}, because its workload also uses ${labelOf(anchor)} on node ${fixed}. Restore without --map-node, and then use "wherry volume move"`,
      );
    const given = fixed ?? mapped;
    const candidates =
      given === undefined ? this.#ready.toSorted((a, b) => Number(b === oldNode) - Number(a === oldNode)) : [given];
    const isMoved = this.successorOf(oldNode) !== oldNode;
    const group = {
      items: members.flatMap(({ saved, live }) => [saved ?? [], live ?? []].flat()),
      workloads: isMoved ? workloads.map((workload) => unpinned(workload, oldNode)) : workloads,
    };
    const isChecked = (this.#names.length > 1 || isMoved) && workloads.length > 0;
    const reasons = isChecked ? await whyNotPlaceable(this.#cluster, group, candidates) : new Map<string, string>();
    // Data on a node where its pods cannot run yet is better than no data.
    const node = candidates.find((name) => !reasons.has(name)) ?? candidates[0] ?? this.#ready[0];
    if (isMoved && isPinned) this.moves[oldNode] = node;
    const reason = reasons.get(node);
    if (reason === undefined) return { node };
    return { node, warning: `${reason}. Fix that, or move the data afterwards with "wherry volume move"` };
  }
}

/** The workloads that will use the members: those that exist, and those that the restore creates. */
function workloadsOf(members: readonly ChosenMember[], namespace: string): Workload[] {
  const live = new Set(members.flatMap((member) => member.live?.workloads ?? []));
  const names = new Set([...live].map(({ name }) => name));
  const saved = [...new Set(members.flatMap((member) => member.saved?.workloads ?? []))]
    .filter(({ name }) => !names.has(name))
    // The pods of a copy run beside the original's.
    .map(({ pod, ...workload }) => ({
      ...workload,
      ...(pod && workload.namespace === namespace && { pod }),
      namespace,
    }));
  return [...live, ...saved];
}

function unpinned(workload: Workload, node: string): Workload {
  const { [hostNameLabel]: pinned, ...nodeSelector } = workload.spec.nodeSelector ?? {};
  return pinned === node ? { ...workload, spec: { ...workload.spec, nodeSelector } } : workload;
}
