/**
 * The input and output types of the replication planner in plan.ts. The input describes one group and the cluster's
 * nodes.
 * - A "group" is a set of replicated volumes that the same pods use. Its volumes are its "members".
 * - The "holder" is the node that serves a volume, and the "standby" is the node that stores a copy.
 * - A "record" is a volume's replication state. It is stored in an annotation of the PersistentVolume.
 */

import type { ReplicaRecord, ReplicationParameters } from "../../../kinds/storage/replicated.ts";
import type { CopyStatus } from "./operations.ts";
import type { VolumeRecord } from "./promotion.ts";
import type { ImageProblem } from "./standby_images.ts";

export interface NodeState {
  readonly name: string;
  readonly isServer: boolean;
  readonly isReady: boolean;
  readonly isCordoned: boolean;
  /** Whether the node has cordoned itself for a shutdown of its host. */
  readonly isShuttingDown?: boolean | undefined;
  /** How long this leader has seen the node's Ready condition as Unknown. Undefined if the condition is not Unknown. */
  readonly readyUnknownForMs: number | undefined;
  /**
   * The estimated time since the node failed. It includes the delay before the failure was detected. Meaningful only if
   * `readyUnknownForMs` is set.
   */
  readonly sinceFailureMs: number;
  /** How long this leader has seen the node report that Docker is down. */
  readonly dockerDownForMs?: number | undefined;
  /** How long the node has been cordoned or not ready. */
  readonly unavailableForMs: number;
  /**
   * Why the group's workloads cannot run on the node, or undefined if they can. Being cordoned or not ready does not
   * count as a reason here.
   */
  readonly unschedulableReason: string | undefined;
  /** How long `unschedulableReason` has been set. */
  readonly unschedulableForMs: number;
}

export interface MemberState extends VolumeRecord {
  /** The name that is shown in messages. */
  readonly displayName: string;
  readonly parameters: ReplicationParameters;
  /** How long this leader has seen the record unchanged, by its monotonic clock. */
  readonly unchangedForMs: number;
  /** Whether a pod that is not terminating uses the volume on the holder. */
  readonly isInUse: boolean;
  /** Whether a pod that uses the volume is not ready or is terminating. Finished pods do not count. */
  readonly hasUnreadyPod: boolean;
  /**
   * Whether a restore or a rollback has put a hold on the volume, which keeps pods from using it. This is unrelated to
   * the holder node.
   */
  readonly isOnHold: boolean;
  /** Whether the volume has the mark of `--sync-writes`. */
  readonly syncsWrites?: boolean | undefined;
  /** Whether the holder has an unprotected volume of an app that uses this one, and so could not start. */
  readonly hasUnprotectedApp?: boolean | undefined;
  /**
   * The names of the volumes that belong in this volume's group, according to the current workloads. This is the
   * desired value of `record.group`.
   */
  readonly wantedGroup: readonly string[] | undefined;
}

export interface Observation {
  /** The group's replicated volumes, sorted by name. */
  readonly members: readonly MemberState[];
  readonly nowMs: number;
  /** The cluster's nodes, with the best standby candidate first. */
  readonly nodes: readonly NodeState[];
  /**
   * Why the standby lacks an image of the workloads. It is no reason to replace the standby, because another server
   * would have the same sources.
   */
  readonly standbyImageProblem?: ImageProblem | undefined;
  /** The estimated time since each deleted node failed. A node is listed only if this leader observed its deletion. */
  readonly deletedNodes?: ReadonlyMap<string, Pick<NodeState, "sinceFailureMs">>;
  /**
   * Whether the cluster keeps its quorum if one server fails: it has at least three voting members, or an external
   * etcd.
   */
  readonly toleratesServerFailure: boolean;
  /**
   * The status of each copy, by node and then by volume. A node is listed only after the planner has requested its
   * status by returning a "query" plan. The value is "unreachable" if the node did not respond.
   */
  readonly statuses: ReadonlyMap<string, ReadonlyMap<string, CopyStatus> | "unreachable">;
}

/**
 * An observation, narrowed to the group's volumes that one node serves (`holderVolumes`). These are all of the group's
 * volumes, unless the group is split across nodes.
 */
export interface HolderObservation extends Observation {
  readonly holder: string;
  readonly holderVolumes: readonly MemberState[];
}

export type Plan =
  /** Plan again when something changes, and after `forMs` at the latest. */
  | { readonly action: "wait"; readonly forMs?: number }
  /** Query this node for the status of its copies, and then plan again. */
  | { readonly action: "query"; readonly node: string }
  /** Write the records in order, and stop at the first failure. */
  | { readonly action: "write"; readonly changes: readonly VolumeRecord[] };

export const retryMs = 2000;
export const nodeOf = ({ nodes }: Observation, name: string | undefined) => nodes.find((node) => node.name === name);
export const isAvailable = (node: NodeState | undefined) => node?.isReady === true && !node.isCordoned;
/** How long Docker must be down before its node counts as failed. A restart or an upgrade of Docker takes less. */
export const dockerGraceMs = 30_000;
export const displayNamesOf = (members: readonly MemberState[]) =>
  members.map(({ displayName }) => displayName).join(", ");

/**
 * Returns a plan that sets fields in each volume's record, or undefined if that would change nothing. `fieldsOf`
 * returns false to leave a record unchanged.
 */
export function planRecordUpdate(
  members: readonly MemberState[],
  fieldsOf: (record: ReplicaRecord, member: MemberState) => Partial<ReplicaRecord> | false,
): Plan | undefined {
  const changes = members.flatMap((member) => {
    const record = { ...member.record, ...fieldsOf(member.record, member) };
    return JSON.stringify(record) === JSON.stringify(member.record) ? [] : { name: member.name, record };
  });
  return changes.length === 0 ? undefined : { action: "write", changes };
}

/** Returns a node's status for each volume in `holderVolumes`, or undefined if the node has not been queried yet. */
export function statusesOn(
  { statuses, holderVolumes }: HolderObservation,
  node: string,
): CopyStatus[] | "unreachable" | undefined {
  const found = statuses.get(node);
  return typeof found === "object" ? holderVolumes.flatMap(({ name }) => found.get(name) ?? []) : found;
}
