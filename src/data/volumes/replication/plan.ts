/**
 * Decides the leader's next step for a group of replicated volumes (those that the same pods use), without any I/O. The
 * holder is the node that serves the group, and the standby stores its copy. A plan changes each volume's "record", the
 * replication state in its annotation. The states are:
 * - Alone: there is no standby.
 * - Copying, Protected, Behind: the standby's copy is being created, is current, or is too old.
 * - Switching: a switchover (a planned move to the standby) is in progress.
 * - Fencing: a failover is waiting until the holder has stopped writing.
 * - Promoting: the new holder is making its copy writable.
 * - Conflict: the nodes disagree about the data, and a user must choose a copy.
 *
 * DESIGN.md lists the transitions. The holder makes some transitions itself; see sender.ts.
 */
import type { ReplicaRecord } from "../../../kinds/storage/replicated.ts";
import { whyCannotBeStandby } from "./copy_status.ts";
import { isSameGroup, toGroupFieldValue } from "./groups.ts";
import {
  type HolderObservation,
  isAvailable,
  type MemberState,
  type NodeState,
  nodeOf,
  type Observation,
  type Plan,
  planRecordUpdate,
  statusesOn,
} from "./observation.ts";
import {
  failsOverFromDocker,
  planFailoverBlockedUpdate,
  planLostHolder,
  planRequestedPromotion,
} from "./plan_failover.ts";
import { remainingPromotionRecords } from "./promotion.ts";

/** A standby that is down or cordoned is replaced after this long, so that a reboot does not cause a full copy. */
export const replaceStandbyAfterMs = 10 * 60_000;
/**
 * How long to wait before replacing a standby that is full, cannot store a copy or cannot run the pods. The delay
 * exists because such problems are often brief.
 */
const replaceUnusableAfterMs = 30_000;
/** Standbys that had no space are tried again after this long. */
const retryFullNodeAfterMs = 3_600_000;

const wait: Plan = { action: "wait" };
const canRunWorkloads = (node: NodeState | undefined) => isAvailable(node) && node?.unschedulableReason === undefined;
const stateWithoutSwitchover = (state: ReplicaRecord["state"]) => (state === "Switching" ? "Protected" : state);

export function planGroup(observed: Observation): Plan {
  const { members } = observed;
  // If a promotion was committed but only some of its volumes' records were updated, update the remaining records
  // first.
  const changes = members.flatMap(({ record }) => remainingPromotionRecords(record, members));
  if (changes.length > 0) return { action: "write", changes };
  const plans = [...Map.groupBy(members, ({ record }) => record.holder)].map(([holder, holderVolumes]) =>
    planForHolder({ ...observed, holder, holderVolumes }),
  );
  const delays = plans.flatMap((plan) => (plan.action === "wait" ? (plan.forMs ?? []) : []));
  return (
    plans.find(({ action }) => action !== "wait") ??
    (delays.length === 0 ? wait : { action: "wait", forMs: Math.min(...delays) })
  );
}

function planForHolder(observation: HolderObservation): Plan {
  const { holderVolumes } = observation;
  const records = holderVolumes.map(({ record }) => record);
  const promotionRequest = records.find(({ requested }) => requested?.action === "promote")?.requested;
  if (promotionRequest !== undefined) return planRequestedPromotion(observation, promotionRequest);
  if (records.some(({ state }) => state === "Promoting")) return wait;
  const conflict = records.find(({ state }) => state === "Conflict");
  if (conflict !== undefined) {
    // Spread the conflict to the group's other volumes. A volume that has just been restored has no `group` field yet,
    // and does not inherit the conflict.
    const isAffected = ({ state, group }: ReplicaRecord) =>
      state !== "Conflict" && group !== undefined && isSameGroup(group, conflict.group);
    const fields = { state: "Conflict", reason: conflict.reason, requested: undefined, copiedAt: undefined } as const;
    return planRecordUpdate(holderVolumes, (record) => isAffected(record) && fields) ?? wait;
  }
  const holder = nodeOf(observation, observation.holder);
  if (holder === undefined || holder.readyUnknownForMs !== undefined || failsOverFromDocker(observation))
    return planLostHolder(observation);
  const cancelFencingPlan = planRecordUpdate(
    holderVolumes,
    ({ state }) => state === "Fencing" && { state: "Protected", reason: undefined },
  );
  return cancelFencingPlan ?? planLiveHolder(observation, holder);
}

/**
 * Updates each record's `group` field, which lists the volumes in the group. The list can shrink only if
 * `mayRemoveVolumes` is true. Pass false during a switchover or failover, because those operations delete the pods.
 * Volumes are grouped by the pods that use them, so a group without pods would seem to have split.
 */
function planGroupUpdate({ members, holderVolumes }: HolderObservation, mayRemoveVolumes: boolean): Plan | undefined {
  const allNames = toGroupFieldValue(members.map(({ name }) => name));
  const groupOf = ({ wantedGroup }: MemberState) => (mayRemoveVolumes ? wantedGroup : allNames);
  if (holderVolumes.every((member) => isSameGroup(member.record.group, groupOf(member)))) return undefined;
  return planRecordUpdate(holderVolumes, (record, member) => ({
    state: stateWithoutSwitchover(record.state),
    ...(!isSameGroup(record.group, groupOf(member)) && { group: groupOf(member), copiedTogether: undefined }),
  }));
}

/**
 * If a group's volumes are served by different nodes, chooses the node to move them all to. Returns undefined if the
 * last move of any volume was a failover or a manual promotion. Such a volume may have lost writes, so a user must
 * decide whether it is still consistent with the others.
 */
function consolidationNodeOf(observed: Observation): string | undefined {
  const { members } = observed;
  if (members.some(({ record }) => (record.promotion?.kind ?? "switchover") !== "switchover")) return undefined;
  const movedAt = ({ record }: MemberState) => record.promotion?.at ?? "";
  return members
    .filter(
      ({ record }) => canRunWorkloads(nodeOf(observed, record.holder)) && nodeOf(observed, record.holder)?.isServer,
    )
    .toSorted((a, b) => Number(b.isInUse) - Number(a.isInUse) || movedAt(b).localeCompare(movedAt(a)))[0]?.record
    .holder;
}

function planLiveHolder(observation: HolderObservation, holder: NodeState): Plan {
  const { members, holderVolumes } = observation;
  const records = holderVolumes.map(({ record }) => record);
  const requested = records.find((record) => record.requested !== undefined)?.requested;
  const isSwitching = records.some(({ state }) => state === "Switching");
  const isInUse = holderVolumes.some((member) => member.isInUse);
  const isHolderDrained = holder.isCordoned && !isInUse;
  const groupUpdate = planGroupUpdate(observation, isAvailable(holder) && requested === undefined && !isSwitching);
  if (groupUpdate !== undefined) return groupUpdate;

  const planMoveRejection = (reason: string) =>
    planRecordUpdate(holderVolumes, ({ state }) => ({
      state: stateWithoutSwitchover(state),
      requested: undefined,
      reason,
    }));
  if (requested !== undefined) {
    const target = nodeOf(observation, requested.node);
    const isUsable = isAvailable(target) && target?.isServer && target !== holder;
    const reason = isUsable ? target.unschedulableReason : `node ${requested.node} is not a ready, uncordoned server`;
    if (reason !== undefined) return planMoveRejection(reason) ?? wait;
  }
  const consolidationNode =
    holderVolumes.length < members.length && !isInUse ? consolidationNodeOf(observation) : undefined;
  const target = requested?.node ?? (consolidationNode === holder.name ? undefined : consolidationNode);
  // Before replacing the standby, check that the target can store the copy.
  if (target !== undefined && records.some(({ standby }) => standby !== target)) {
    const statuses = statusesOn(observation, target);
    if (statuses === undefined) return { action: "query", node: target };
    const problem = whyCannotBeStandby(target, statuses);
    if (problem !== undefined) return planMoveRejection(problem) ?? wait;
  }
  const standbys = records.flatMap(({ standby }) => standby ?? []);
  const standbyName = target ?? standbys.find((name) => canRunWorkloads(nodeOf(observation, name))) ?? standbys[0];
  const standby = nodeOf(observation, standbyName);

  const imageProblem = target === undefined ? observation.standbyImageProblem?.text : undefined;
  const shouldSwitch =
    (target !== undefined || isHolderDrained) &&
    whyCannotSwitch(holderVolumes, standby, standby?.unschedulableReason ?? imageProblem) === undefined;
  // The holder commits a switchover by updating the first volume's record, so that record decides the outcome for the
  // whole group. Starting or cancelling a switchover must therefore write the records in the order of `holderVolumes`.
  if (shouldSwitch) return planRecordUpdate(holderVolumes, () => ({ state: "Switching", requested })) ?? wait;
  if (isSwitching)
    return planRecordUpdate(holderVolumes, ({ state }) => ({ state: stateWithoutSwitchover(state) })) ?? wait;

  const standbyUpdate =
    standbyName !== undefined && planRecordUpdate(holderVolumes, (record) => withStandby(record, standbyName));
  const next = standbyUpdate || planFailoverBlockedUpdate(observation);
  if (next !== undefined) return next;
  // A holder that shuts down could not finish a full copy to another standby.
  if (target !== undefined || !holder.isReady || holder.isShuttingDown) return wait;
  return planStandby(observation, standby, isHolderDrained);
}

/**
 * Returns why a group cannot be switched over to `standby` now, or undefined if it can. Callers other than the leader
 * pass the record's `standbyObstacle` as `obstacle`.
 */
export function whyCannotSwitch(
  members: readonly Pick<MemberState, "record" | "isOnHold">[],
  standby: Pick<NodeState, "name" | "isReady" | "isCordoned"> | undefined,
  obstacle: string | undefined,
): string | undefined {
  if (standby === undefined) return "it has no standby";
  if (!standby.isReady || standby.isCordoned)
    return `its standby ${standby.name} is ${standby.isReady ? "cordoned" : "not ready"}`;
  if (members.some(({ isOnHold }) => isOnHold)) return "a restore or a rollback is in progress";
  const hasCurrentCopy = ({ record }: (typeof members)[number]) =>
    record.standby === standby.name && stateWithoutSwitchover(record.state) === "Protected";
  return members.every(hasCurrentCopy) ? obstacle : `node ${standby.name} has no current copy`;
}

export function withStandby(record: ReplicaRecord, standby: string): ReplicaRecord {
  if (record.standby === standby) return record;
  const clearedCopyFields = {
    copiedAt: undefined,
    copiedTogether: undefined,
    idleCopy: undefined,
    standbyObstacle: undefined,
    standbyIsFetching: undefined,
    standbyIsStopping: undefined,
  };
  return { ...record, ...clearedCopyFields, standby, state: "Copying", reason: undefined };
}

/** The time until the standby is replaced, or undefined if there is no reason to replace it. */
function msUntilReplacement(
  { holderVolumes, nowMs }: HolderObservation,
  standby: NodeState,
  isHolderDrained: boolean,
): number | undefined {
  const memberWithoutSpace = holderVolumes.find(
    ({ record }) => record.state === "Behind" && record.noSpaceOn?.includes(standby.name),
  );
  if (canRunWorkloads(standby) && memberWithoutSpace === undefined) return undefined;
  if (isHolderDrained) return 0;
  if (!isAvailable(standby)) return replaceStandbyAfterMs - standby.unavailableForMs;
  return (
    replaceUnusableAfterMs -
    (memberWithoutSpace === undefined
      ? standby.unschedulableForMs
      : nowMs - Date.parse(memberWithoutSpace.record.since))
  );
}

function planStandby(observation: HolderObservation, standby: NodeState | undefined, isHolderDrained: boolean): Plan {
  const { holderVolumes, holder, nodes, nowMs } = observation;
  const hasStandby = standby?.isServer === true;
  const laggingMember = holderVolumes.find(({ record }) => record.state === "Behind");
  let isUsable = hasStandby;
  if (
    hasStandby &&
    standby.isReady &&
    laggingMember &&
    nowMs - Date.parse(laggingMember.record.since) >= replaceUnusableAfterMs
  ) {
    const statuses = statusesOn(observation, standby.name);
    if (statuses === undefined) return { action: "query", node: standby.name };
    // Do not replace a standby that is only slow to respond, because it may be receiving a copy.
    isUsable = statuses === "unreachable" || whyCannotBeStandby(standby.name, statuses) === undefined;
  }
  const replaceInMs = hasStandby && isUsable ? msUntilReplacement(observation, standby, isHolderDrained) : 0;
  if (replaceInMs === undefined) return wait;
  if (replaceInMs > 0) return { action: "wait", forMs: replaceInMs };

  const fullNodes = holderVolumes.flatMap(({ record }) =>
    nowMs - Date.parse(record.since) < retryFullNodeAfterMs ? (record.noSpaceOn ?? []) : [],
  );
  const otherServers = nodes.filter((node) => node.isServer && node.name !== holder && node !== standby);
  const serversWithSpace = otherServers.filter(({ name }) => !hasStandby || !fullNodes.includes(name));
  // A copy on a node that cannot run the pods is better than no copy.
  const needsCopy = !hasStandby || !isUsable || fullNodes.includes(standby.name);
  const candidates = [
    ...serversWithSpace.filter(canRunWorkloads),
    ...serversWithSpace.filter((node) => needsCopy && node.isReady && !canRunWorkloads(node)),
  ];
  let reason = "no other server is ready";
  for (const { name } of candidates) {
    const statuses = statusesOn(observation, name);
    if (statuses === undefined) return { action: "query", node: name };
    const problem = whyCannotBeStandby(name, statuses);
    if (problem === undefined) return planRecordUpdate(holderVolumes, (record) => withStandby(record, name)) ?? wait;
    reason = problem;
  }
  const noStandbyPlan =
    !hasStandby &&
    planRecordUpdate(holderVolumes, () => ({ state: "Alone", standby: undefined, copiedAt: undefined, reason }));
  return noStandbyPlan || (candidates.length === 0 ? wait : { action: "wait", forMs: 30_000 });
}

export interface VolumePod {
  readonly nodeName: string | undefined;
  readonly createdAtMs: number;
  readonly isTerminating: boolean;
}

/** Decides whether the leader deletes a pod that uses the volume. "force" deletes it without waiting for its node. */
export function planPodDeletion(
  record: ReplicaRecord,
  pod: VolumePod,
  isNodeLost: boolean,
): "delete" | "force" | undefined {
  const { state, holder, promotion, requested } = record;
  if (pod.nodeName === undefined) return undefined;
  const gracefulAction = pod.isTerminating ? undefined : "delete";
  if (state === "Switching" && requested !== undefined && pod.nodeName === holder) return gracefulAction;
  // The remaining cases delete only pods that were created before the last promotion. A newer pod can be on the wrong
  // node only if it bypassed the scheduler. Deleting such a pod would not help, because its controller would re-create
  // it on the same node.
  if (promotion === undefined || state === "Conflict" || pod.createdAtMs > Date.parse(promotion.at)) return undefined;
  if (pod.nodeName !== holder) return isNodeLost ? "force" : gracefulAction;
  // Delete a pod on the holder only if its data is about to be replaced by a snapshot that the user selected (a
  // "chosen" promotion).
  const replacesData = state === "Promoting" && promotion.kind === "chosen" && promotion.snapshot !== undefined;
  return replacesData ? gracefulAction : undefined;
}
