/** The leader's half of the state machine in DESIGN.md, as a pure function. The holder's half is in sender.ts. */
import { formatTime } from "../../kinds/meta/timestamp.ts";
import { fencingMs, type ReplicaRecord, type ReplicationParameters } from "../../kinds/storage/replicated.ts";
import type { CopyStatus } from "./operations.ts";

/** A standby that is down or cordoned is replaced after this long, so that a reboot does not cause a full copy. */
export const replaceStandbyAfterMs = 10 * 60_000;

export interface NodeState {
  readonly name: string;
  readonly isServer: boolean;
  readonly isReady: boolean;
  readonly isCordoned: boolean;
  /** How long it has been Unknown, by the leader's monotonic clock. Undefined if it reports its status. */
  readonly lostForMs: number | undefined;
  /** How long it has been cordoned or not ready. */
  readonly unavailableForMs: number;
  /** Why the volume's pods could not run on it. */
  readonly unfit: string | undefined;
}

export interface Observation {
  readonly record: ReplicaRecord;
  readonly parameters: ReplicationParameters;
  readonly nowMs: number;
  /** How long this leader has seen this very record, by its monotonic clock. */
  readonly unchangedForMs: number;
  /** In the order in which they are preferred as a standby. */
  readonly nodes: readonly NodeState[];
  /** Whether a pod that is not terminating uses the volume on the holder. */
  readonly isInUse: boolean;
  /** Whether a restore or a rollback has a hold on the volume. */
  readonly isHeld: boolean;
  readonly hasThirdVote: boolean;
  /** A pod that uses this volume and another replicated one. */
  readonly podWithTwoVolumes: string | undefined;
  /** The responses of the nodes that an earlier plan wanted to query; "unreachable" if there was none. */
  readonly statuses: ReadonlyMap<string, CopyStatus | "unreachable">;
}

export type Plan =
  /** Plan again when something changes, and after `forMs` at the latest. */
  | { readonly action: "wait"; readonly forMs?: number }
  /** Plan again with this node's status. */
  | { readonly action: "query"; readonly node: string }
  | { readonly action: "write"; readonly record: ReplicaRecord };

const retryMs = 2000;
const write = (record: ReplicaRecord): Plan => ({ action: "write", record });
const nodeOf = ({ nodes }: Observation, name: string | undefined) => nodes.find((node) => node.name === name);
const isAvailable = (node: NodeState | undefined) => node?.isReady === true && !node.isCordoned;

export function planReplica(observed: Observation): Plan {
  const { record } = observed;
  if (record.requested?.action === "promote") return planRequestedPromotion(observed, record.requested);
  if (record.state === "Conflict" || record.state === "Promoting") return { action: "wait" };
  const holder = nodeOf(observed, record.holder);
  // A deleted Node may still be running, so it is fenced like any other.
  const lostForMs = holder === undefined ? Number.POSITIVE_INFINITY : holder.lostForMs;
  if (holder === undefined || lostForMs !== undefined) return planLostHolder(observed, lostForMs ?? 0);
  if (record.state === "Fencing") return write({ ...record, state: "Protected", reason: undefined });
  return planLiveHolder(observed, holder);
}

/** The record that begins the next epoch. */
export function promoted(
  record: ReplicaRecord,
  holder: string,
  how: { kind: NonNullable<ReplicaRecord["promotion"]>["kind"]; nowMs: number; snapshot?: string | undefined },
): ReplicaRecord {
  const { kind, nowMs, snapshot } = how;
  const isLossless = kind === "switchover";
  return {
    version: 1,
    sequence: record.sequence,
    epoch: Math.max(record.epoch, record.requested?.afterEpoch ?? 0) + 1,
    holder,
    standby: isLossless ? record.holder : undefined,
    state: "Promoting",
    since: record.since,
    copiedAt: isLossless ? formatTime(nowMs) : undefined,
    armed: false,
    promotion: { from: record.holder, at: formatTime(nowMs), kind, snapshot },
  };
}

function planRequestedPromotion(observed: Observation, requested: NonNullable<ReplicaRecord["requested"]>): Plan {
  const { record, nowMs, unchangedForMs } = observed;
  if (record.armed) {
    if (record.state !== "Fencing") return write({ ...record, state: "Fencing" });
    if (unchangedForMs < fencingMs) return { action: "wait", forMs: fencingMs - unchangedForMs };
  }
  const { node, snapshot, afterEpoch = 0 } = requested;
  const isUsual = node === record.standby && snapshot === undefined && afterEpoch <= record.epoch;
  return write(promoted(record, node, { kind: isUsual ? "manual" : "chosen", nowMs, snapshot }));
}

/** Why the volume would not fail over now, apart from its state and its guard. */
function failoverObstacle(observed: Observation): string | undefined {
  const { record, parameters, hasThirdVote, podWithTwoVolumes } = observed;
  if (parameters.failoverAfterMs === undefined) return undefined;
  if (!hasThirdVote) return "the cluster has fewer than three votes; add a server or a witness";
  if (podWithTwoVolumes !== undefined)
    return `pod ${podWithTwoVolumes} uses two replicated volumes, whose copies are from different instants; use one volume`;
  const standby = nodeOf(observed, record.standby);
  if (standby?.isCordoned) return `the standby is cordoned; run "wherry uncordon ${standby.name}"`;
  return standby?.unfit;
}

function planLostHolder(observed: Observation, lostForMs: number): Plan {
  const { record, parameters, nowMs, unchangedForMs, statuses } = observed;
  const { state, standby } = record;
  if (state === "Switching" || record.requested !== undefined) {
    const reason = `node ${record.holder} was lost during the move`;
    return write({ ...record, state: state === "Switching" ? "Protected" : state, requested: undefined, reason });
  }
  if (standby === undefined || (state !== "Protected" && state !== "Fencing")) return { action: "wait" };
  const status = statuses.get(standby);

  if (state === "Fencing") {
    if (unchangedForMs < fencingMs) return { action: "wait", forMs: fencingMs - unchangedForMs };
    if (status === undefined) return { action: "query", node: standby };
    if (status === "unreachable" || !nodeOf(observed, standby)?.isReady) return { action: "wait", forMs: retryMs };
    // The standby reports a conflict itself.
    if (status.hasData || (status.epoch ?? 0) > record.epoch) return { action: "wait", forMs: retryMs };
    if (status.epoch !== record.epoch || status.copies.length === 0)
      return write({ ...record, state: "Behind", copiedAt: undefined, reason: `node ${standby} has lost its copy` });
    return write(promoted(record, standby, { kind: "automatic", nowMs }));
  }

  // Rounds do not write to the store, so the age of the copy is recorded only now.
  if (record.copiedAt === undefined) {
    if (status === undefined) return { action: "query", node: standby };
    const ageMs = status === "unreachable" ? undefined : status.ageMs;
    return write({ ...record, copiedAt: formatTime(nowMs - (ageMs ?? parameters.maxLossMs)) });
  }
  const failoverBlocked = failoverObstacle(observed);
  if (failoverBlocked !== record.failoverBlocked) return write({ ...record, failoverBlocked });
  if (parameters.failoverAfterMs === undefined || !record.armed || failoverBlocked !== undefined)
    return { action: "wait" };
  const leftMs = parameters.failoverAfterMs - fencingMs - lostForMs;
  if (leftMs > 0) return { action: "wait", forMs: leftMs };
  if (!nodeOf(observed, standby)?.isReady) return { action: "wait" };
  return write({ ...record, state: "Fencing", reason: `node ${record.holder} is unreachable` });
}

function planLiveHolder(observed: Observation, holder: NodeState): Plan {
  const { record, isInUse, isHeld } = observed;
  const { state, requested } = record;
  const standby = nodeOf(observed, record.standby);
  const isDrained = holder.isCordoned && !isInUse;
  const canTakeOver = isAvailable(standby) && standby?.unfit === undefined && !isHeld;

  if (requested !== undefined) {
    const target = nodeOf(observed, requested.node);
    const obstacle =
      isAvailable(target) && target?.isServer
        ? target.unfit
        : `node ${requested.node} is not a ready, uncordoned server`;
    if (obstacle !== undefined)
      return write({
        ...record,
        state: state === "Switching" ? "Protected" : state,
        requested: undefined,
        reason: obstacle,
      });
  }
  const shouldSwitch = canTakeOver && (requested === undefined ? isDrained : requested.node === record.standby);
  if (state === "Switching") return shouldSwitch ? { action: "wait" } : write({ ...record, state: "Protected" });
  if (requested !== undefined && requested.node !== record.standby) return write(withStandby(record, requested.node));
  if (state === "Protected" && shouldSwitch) return write({ ...record, state: "Switching" });

  const failoverBlocked = failoverObstacle(observed);
  if (failoverBlocked !== record.failoverBlocked) return write({ ...record, failoverBlocked });
  if (requested !== undefined || !holder.isReady) return { action: "wait" };
  return planStandby(observed, standby, isDrained);
}

function withStandby(record: ReplicaRecord, standby: string): ReplicaRecord {
  return { ...record, standby, state: "Copying", copiedAt: undefined, reason: undefined };
}

function planStandby(observed: Observation, standby: NodeState | undefined, isDrained: boolean): Plan {
  const { record, nodes, statuses } = observed;
  const hasStandby = standby?.isServer === true;
  if (hasStandby && isAvailable(standby) && standby.unfit === undefined) return { action: "wait" };
  if (hasStandby && !isAvailable(standby) && !isDrained && standby.unavailableForMs < replaceStandbyAfterMs)
    return { action: "wait", forMs: replaceStandbyAfterMs - standby.unavailableForMs };

  const others = nodes.filter((node) => node.isServer && node.name !== record.holder && node !== standby);
  const fit = others.filter((node) => isAvailable(node) && node.unfit === undefined);
  // A copy on a node that cannot run the pods is better than no copy.
  const candidates = hasStandby ? fit : [...fit, ...others.filter((node) => node.isReady && !fit.includes(node))];
  let reason = "no other server is ready";
  for (const { name } of candidates) {
    const status = statuses.get(name);
    if (status === undefined) return { action: "query", node: name };
    if (status !== "unreachable" && status.unsupported === undefined) return write(withStandby(record, name));
    reason = `node ${name} cannot be the standby: ${status === "unreachable" ? "it does not respond" : status.unsupported}`;
  }
  if (!hasStandby && (record.state !== "Alone" || record.reason !== reason))
    return write({ ...record, state: "Alone", standby: undefined, copiedAt: undefined, reason });
  return candidates.length === 0 ? { action: "wait" } : { action: "wait", forMs: 30_000 };
}

export interface VolumePod {
  readonly nodeName: string | undefined;
  readonly createdAtMs: number;
  readonly isTerminating: boolean;
}

/** Whether the leader deletes a pod that uses the volume. "force" does not wait for the pod's node. */
export function planPod(record: ReplicaRecord, pod: VolumePod, isNodeLost: boolean): "delete" | "force" | undefined {
  const { state, holder, promotion, requested } = record;
  if (pod.nodeName === undefined) return undefined;
  const gracefully = pod.isTerminating ? undefined : "delete";
  if (state === "Switching" && requested !== undefined && pod.nodeName === holder) return gracefully;
  // A later pod on the wrong node has bypassed the scheduler. Its controller would re-create it there without end.
  if (promotion === undefined || state === "Conflict" || pod.createdAtMs > Date.parse(promotion.at)) return undefined;
  if (pod.nodeName !== holder) return isNodeLost ? "force" : gracefully;
  const replacesData = state === "Promoting" && promotion.kind === "chosen" && promotion.snapshot !== undefined;
  return replacesData ? gracefully : undefined;
}
