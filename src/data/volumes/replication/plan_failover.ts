/**
 * Plans failovers and user-requested promotions of replicated volumes. These functions do no I/O. Terms:
 * - group: the volumes that the same pods use. They fail over together.
 * - holder, standby: the node that serves the volumes, and the node that stores their copy.
 * - promotion: making another node the holder.
 * - armed: the holder stops writing to the volume if its lease expires. Automatic failover requires this.
 * - fencing: waiting before a promotion until the old holder has certainly stopped writing.
 * - record: a volume's replication state, which is stored in an annotation of its PersistentVolume. The state is
 *   Protected while the standby's copy is current, and Behind if the copy is too old.
 */
import { formatTime } from "../../../kinds/meta/timestamp.ts";
import { fencingMs, type ReplicaRecord } from "../../../kinds/storage/replicated.ts";
import { humanDuration } from "../../../lib/duration.ts";
import {
  displayNamesOf,
  dockerGraceMs,
  type HolderObservation,
  isAvailable,
  nodeOf,
  type Plan,
  planRecordUpdate,
  retryMs,
  statusesOn,
} from "./observation.ts";
import { choosePromotionSources, promotionRecords } from "./promotion.ts";
import { newestRound } from "./rounds.ts";

const wait: Plan = { action: "wait" };

/**
 * Returns the reason why the group cannot fail over now, or undefined. The caller must also check each volume's
 * replication state, and that each volume is armed.
 */
function whyCannotFailOver(observation: HolderObservation): string | undefined {
  const { members, holderVolumes, holder, toleratesServerFailure } = observation;
  if (!toleratesServerFailure) return "the cluster has fewer than three votes; add a server or a witness";
  const withoutAutoFailover = members.filter(({ parameters }) => parameters.failoverAfterMs === undefined);
  if (withoutAutoFailover.length > 0)
    return `the same workload also uses ${displayNamesOf(withoutAutoFailover)}, which has no automatic failover; its volumes fail over only together`;
  const onOtherHolders = members.filter(({ record }) => record.holder !== holder);
  if (onOtherHolders.length > 0)
    return `the same workload also uses ${displayNamesOf(onOtherHolders)}, which another node holds; bring them together with "wherry volume move"`;
  if (
    holderVolumes.length > 1 &&
    holderVolumes.some(({ record }) => record.state === "Protected" && record.copiedTogether !== true)
  )
    return `${displayNamesOf(holderVolumes)} have not been copied at one instant yet; if this persists, upgrade the holder and the standby`;
  const standby = nodeOf(observation, holderVolumes[0]?.record.standby);
  if (standby?.isShuttingDown) return `the standby ${standby.name} has been shut down`;
  if (standby?.isCordoned) return `the standby is cordoned; run "wherry uncordon ${standby.name}"`;
  return standbyObstacleOf(observation)?.text;
}

function standbyObstacleOf(observation: HolderObservation): HolderObservation["standbyImageProblem"] {
  const standby = nodeOf(observation, observation.holderVolumes[0]?.record.standby);
  if (standby?.unschedulableReason !== undefined) return { text: standby.unschedulableReason };
  return standby && observation.standbyImageProblem;
}

/** Updates each record's `failoverBlocked` and `standbyObstacle`. Returns undefined if nothing changes. */
export function planFailoverBlockedUpdate(observation: HolderObservation): Plan | undefined {
  const blockedReason = whyCannotFailOver(observation);
  const obstacle = standbyObstacleOf(observation);
  const isHolderReady = nodeOf(observation, observation.holder)?.isReady;
  return planRecordUpdate(observation.holderVolumes, ({ standby }, { parameters, syncsWrites }) => ({
    failoverBlocked: parameters.failoverAfterMs === undefined ? undefined : blockedReason,
    standbyObstacle: obstacle?.text,
    standbyIsFetching: obstacle?.isRecentFetch || undefined,
    // This drops `inSync`, which a lost holder could not restore.
    standbyIsStopping: (syncsWrites && isHolderReady && nodeOf(observation, standby)?.isShuttingDown) || undefined,
  }));
}

/** Whether a failover would keep the promise of `--sync-writes`. If not, the group waits but stays armed. */
function keepsConfirmedWrites({ holderVolumes }: HolderObservation): boolean {
  return (
    !holderVolumes.some(({ syncsWrites }) => syncsWrites) ||
    holderVolumes.every(({ record, hasUnprotectedApp }) => record.inSync && !hasUnprotectedApp)
  );
}

/**
 * Whether the group fails over although its holder responds, because Docker is down there and a pod does not serve.
 * Containers can outlive Docker, so this needs fencing like any failover. A requested move goes first, because it loses
 * nothing.
 */
export function failsOverFromDocker(observation: HolderObservation): boolean {
  const { holderVolumes, holder } = observation;
  return (
    (nodeOf(observation, holder)?.dockerDownForMs ?? 0) >= dockerGraceMs &&
    holderVolumes.some(({ hasUnreadyPod, record }) => hasUnreadyPod || record.state === "Fencing") &&
    whyCannotFailOver(observation) === undefined &&
    keepsConfirmedWrites(observation) &&
    holderVolumes.every(
      ({ record: { state, armed, requested, standby } }) =>
        (state === "Protected" || state === "Fencing") &&
        armed &&
        requested === undefined &&
        isAvailable(nodeOf(observation, standby)),
    )
  );
}

/** Plans the next step for a group whose holder is unreachable, was deleted, or has lost Docker. */
export function planLostHolder(observation: HolderObservation): Plan {
  const { holderVolumes, holder } = observation;
  const node = nodeOf(observation, holder);
  // A deleted Node may still be running, so it is fenced like an unreachable node.
  const isResponding = node !== undefined && node.readyUnknownForMs === undefined;
  const failedForMs =
    node === undefined ? Infinity : (node.readyUnknownForMs ?? (node.dockerDownForMs ?? 0) - dockerGraceMs);
  // If the time of the failure is unknown, assume that the holder has been writing until now.
  const sinceFailureMs = isResponding ? 0 : ((node ?? observation.deletedNodes?.get(holder))?.sinceFailureMs ?? 0);
  const cancelMovePlan = planRecordUpdate(
    holderVolumes,
    ({ state, requested }) =>
      (state === "Switching" || requested !== undefined) && {
        state: state === "Switching" ? "Protected" : state,
        requested: undefined,
        reason: `node ${holder} was lost during the move`,
      },
  );
  const preliminaryPlan =
    cancelMovePlan ?? (isResponding ? undefined : planCopyTimeUpdate(observation, sinceFailureMs));
  if (preliminaryPlan !== undefined) return preliminaryPlan;

  const isFencing = holderVolumes.every(({ record }) => record.state === "Fencing");
  const fencingLeftMs = fencingMs - Math.min(...holderVolumes.map(({ unchangedForMs }) => unchangedForMs));
  if (isFencing && fencingLeftMs > 0) return { action: "wait", forMs: fencingLeftMs };
  if (whyCannotFailOver(observation) !== undefined) return planFailoverBlockedUpdate(observation) ?? wait;
  const standby = holderVolumes[0]?.record.standby;
  const isEligible = ({ state, armed, standby: recordStandby }: ReplicaRecord) =>
    (state === "Protected" || state === "Fencing") && armed && recordStandby === standby;
  if (
    standby === undefined ||
    !holderVolumes.every(({ record }) => isEligible(record)) ||
    !keepsConfirmedWrites(observation)
  )
    return planFailoverBlockedUpdate(observation) ?? wait;
  if (!isFencing) {
    const msUntilFencing =
      Math.max(...holderVolumes.map(({ parameters }) => parameters.failoverAfterMs ?? 0)) - fencingMs - failedForMs;
    const clearBlockedReasonPlan = planFailoverBlockedUpdate(observation);
    if (clearBlockedReasonPlan !== undefined || msUntilFencing > 0)
      return clearBlockedReasonPlan ?? { action: "wait", forMs: msUntilFencing };
  }
  return nodeOf(observation, standby)?.isReady ? planFailover(observation, standby, sinceFailureMs, isFencing) : wait;
}

/**
 * Fills in `copiedAt` (when the standby's copy was taken) after the holder is lost. The field is unset while
 * replication is healthy, because updating it after every copy would cause constant writes to the cluster store.
 */
function planCopyTimeUpdate(observation: HolderObservation, sinceFailureMs: number): Plan | undefined {
  const { holderVolumes, nowMs } = observation;
  const lacksCopyTime = ({ state, copiedAt }: ReplicaRecord) => state === "Protected" && copiedAt === undefined;
  const standby = holderVolumes.find(({ record }) => lacksCopyTime(record) && record.standby !== undefined)?.record
    .standby;
  if (standby === undefined) return undefined;
  const found = statusesOn(observation, standby);
  if (found === undefined) return { action: "query", node: standby };
  const statuses = found === "unreachable" ? [] : found;
  return planRecordUpdate(holderVolumes, (record, member) => {
    const ageMs = newestRound(statuses)?.ageMs ?? statuses[holderVolumes.indexOf(member)]?.ageMs;
    const copiedAt = formatTime(nowMs - (ageMs ?? member.parameters.maxLossMs + sinceFailureMs));
    return lacksCopyTime(record) && record.standby === standby && { copiedAt };
  });
}

/** Checks the standby's copy. Then starts fencing or, if fencing is complete, promotes the standby. */
function planFailover(
  observation: HolderObservation,
  standby: string,
  sinceFailureMs: number,
  isFencingComplete: boolean,
): Plan {
  const { holderVolumes, holder, nowMs } = observation;
  const statuses = statusesOn(observation, standby);
  if (statuses === undefined) return { action: "query", node: standby };
  if (statuses === "unreachable") return { action: "wait", forMs: retryMs };
  const epochAt = (index: number) => holderVolumes[index]?.record.epoch ?? 0;
  // A standby should have neither writable data nor a higher epoch (the counter of holder changes) than the record. If
  // it does, just wait: the standby detects this itself, and sets the state to Conflict.
  if (statuses.some(({ hasData, epoch = 0 }, index) => hasData || epoch > epochAt(index)))
    return { action: "wait", forMs: retryMs };
  const markBehind = (reason: string, copiedAt?: string) =>
    planRecordUpdate(holderVolumes, () => ({ state: "Behind", reason, copiedAt })) ?? wait;
  if (statuses.some(({ epoch, copies }, index) => epoch !== epochAt(index) || copies.length === 0))
    return markBehind(`node ${standby} has lost its copy`);
  // A round is a set of copies of all the group's volumes that were taken at one instant.
  const round = newestRound(statuses);
  if (round === undefined)
    return markBehind(`node ${standby} has no copies of ${displayNamesOf(holderVolumes)} from one instant`);
  if (statuses.some(({ isInterrupted }) => isInterrupted))
    return markBehind(
      `the copy on node ${standby} may lack the last writes, because one of the two nodes was stopped after it was taken. Start node ${holder}, or accept the loss with "wherry volume promote"`,
      formatTime(nowMs - round.ageMs),
    );

  // `idleCopy` names a snapshot after which the holder wrote nothing. A failover to that snapshot loses no data,
  // however old the snapshot is.
  const isIdle = holderVolumes.every(({ record }, index) => record.idleCopy === round.snapshots[index]);
  const lossMs = isIdle ? 0 : round.ageMs - sinceFailureMs;
  const maxLossMs = Math.min(...holderVolumes.map(({ parameters }) => parameters.maxLossMs));
  if (lossMs > maxLossMs)
    return markBehind(
      `the copy on node ${standby} may lack ${humanDuration(lossMs)} of writes, but maxLoss is ${humanDuration(maxLossMs)}. Start node ${holder}, or accept the loss with "wherry volume promote"`,
      formatTime(nowMs - round.ageMs),
    );
  const isDockerDown = nodeOf(observation, holder)?.dockerDownForMs !== undefined;
  const reason = isDockerDown ? `Docker is down on node ${holder}` : `node ${holder} is unreachable`;
  if (!isFencingComplete) return planRecordUpdate(holderVolumes, () => ({ state: "Fencing", reason })) ?? wait;
  // A group must be promoted from the snapshots of one round. For a single volume, name no snapshot, so that the
  // standby uses whichever copy is newest when it takes over.
  const snapshots = holderVolumes.length > 1 ? round.snapshots : [];
  // A new leader's estimate can be minutes too long, but the holder still ran at its last round. If it can reach only
  // the standby, its rounds may go on while it is fenced.
  const lostForMs = Math.min(sinceFailureMs, Math.max(round.ageMs, fencingMs));
  const lostAt = formatTime(nowMs - Math.max(lostForMs, nodeOf(observation, holder)?.dockerDownForMs ?? 0));
  return {
    action: "write",
    changes: promotionRecords(holderVolumes, standby, { kind: "automatic", nowMs, snapshots, lostAt }),
  };
}

export function planRequestedPromotion(
  observation: HolderObservation,
  request: NonNullable<ReplicaRecord["requested"]>,
): Plan {
  const { members, holderVolumes, nowMs } = observation;
  // `afterEpoch` is the highest epoch that any node had at the time of the request. `allowMixed` lets the group's
  // volumes be promoted from snapshots that were taken at different times.
  const { node, snapshot, afterEpoch = 0, allowMixed = false } = request;
  const statuses = statusesOn(observation, node);
  if (statuses === undefined) return { action: "query", node };
  if (statuses === "unreachable") return { action: "wait", forMs: retryMs };
  const { sources, areFromSameInstant } = choosePromotionSources(statuses, snapshot);
  const movingVolumes = holderVolumes.filter((_, index) => sources[index] !== undefined);
  if (movingVolumes.length === 0 || !(allowMixed || (areFromSameInstant && holderVolumes.length === members.length))) {
    const reason = `node ${node} has no copy of ${displayNamesOf(members)}${members.length > 1 ? " from one instant" : ""}`;
    const stateAfterCancel = ({ state }: ReplicaRecord) => (state === "Fencing" ? "Behind" : state);
    return (
      planRecordUpdate(holderVolumes, (record) => ({
        state: stateAfterCancel(record),
        requested: undefined,
        reason,
      })) ?? wait
    );
  }

  const armedVolumes = movingVolumes.filter(({ record }) => record.armed);
  // Armed volumes must be fenced. If several volumes move, they enter the Fencing state even if none is armed. That
  // state keeps pods from starting while the volumes' records are updated one by one.
  const fencingPlan =
    (armedVolumes.length > 0 || movingVolumes.length > 1) &&
    planRecordUpdate(movingVolumes, () => ({ state: "Fencing", requested: request }));
  if (fencingPlan) return fencingPlan;
  const fencingLeftMs = fencingMs - Math.min(...armedVolumes.map(({ unchangedForMs }) => unchangedForMs));
  if (fencingLeftMs > 0) return { action: "wait", forMs: fencingLeftMs };
  const isPlainStandbyPromotion =
    snapshot === undefined &&
    movingVolumes.every(({ record }) => record.standby === node) &&
    movingVolumes.some(({ record }) => afterEpoch <= record.epoch);
  // Choose the snapshot to promote for each volume. A "kept" source is a snapshot that the user selected, so it is
  // always named. A "copy" (a replication snapshot) is named only if several volumes must come from one instant. A
  // single volume uses its newest copy.
  const snapshots = sources
    .filter((source) => source !== undefined)
    .map((source) =>
      source.kind === "kept" || (source.kind === "copy" && movingVolumes.length > 1) ? source.snapshot : undefined,
    );
  return {
    action: "write",
    changes: promotionRecords(movingVolumes, node, {
      // The kind is "manual" if the user simply promotes the standby's newest copy. It is "chosen" if the user selected
      // another node or a specific snapshot, or resolved a conflict.
      kind: isPlainStandbyPromotion ? "manual" : "chosen",
      nowMs,
      snapshots,
    }),
  };
}
