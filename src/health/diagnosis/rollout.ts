/**
 * Determines the state of a workload's rollout, that is, whether its pods run its current template. The functions here
 * are pure.
 */
import type { DaemonSet } from "../../kinds/apps/daemon_set.ts";
import type { Deployment } from "../../kinds/apps/deployment.ts";
import type { StatefulSet } from "../../kinds/apps/stateful_set.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { gateRefusalOf, gateRefusalText } from "../../wherry_api/deploy/gate.ts";
import { resourceArgument, wherryCommand } from "./command_text.ts";
import type { Cause } from "./diagnosis.ts";
import type { RolloutStatus, Subject } from "./observation.ts";
import { isReady, isWithinGracePeriod } from "./pod_view.ts";

/**
 * How long a failure to create pods is ignored. Such failures are often brief: a new namespace has no ServiceAccount at
 * first, and quota is freed when the old pod is gone.
 */
const failureGraceMs = 15_000;
const stallTimeoutMs = 120_000;
const progressing: RolloutStatus = { state: "progressing", reason: "its previous version is being replaced" };

/**
 * Returns the state of the workload's rollout. The state "held" means that the rollout is paused or uses the OnDelete
 * strategy. Returns undefined if the rollout is complete, or if this kind has no rollouts.
 */
export function rolloutOf(
  kind: string,
  object: object,
  pods: readonly Observed<Pod>[],
  nowMs: number,
): RolloutStatus | undefined {
  if (kind !== "Deployment" && kind !== "StatefulSet" && kind !== "DaemonSet") return undefined;
  // Safe cast: the server has validated the object against its kind's schema.
  const workload = object as Observed<Deployment> | Observed<StatefulSet> | Observed<DaemonSet>;
  const { metadata, status } = workload;
  if (metadata.generation === undefined || metadata.deletionTimestamp !== undefined) return undefined;
  if (metadata.generation > (status.observedGeneration ?? 0)) return progressing;
  return kind === "Deployment"
    ? deploymentRollout(workload as Observed<Deployment>, nowMs)
    : statefulOrDaemonSetRollout(workload as Observed<StatefulSet & DaemonSet>, kind, pods, nowMs);
}

function deploymentRollout({ spec, status }: Observed<Deployment>, nowMs: number): RolloutStatus | undefined {
  const { replicas = 0, updatedReplicas = 0, conditions = [] } = status;
  if (updatedReplicas >= (spec.replicas ?? 1) && replicas <= updatedReplicas) return undefined;
  if (spec.paused === true) return { state: "held", reason: "its update is paused" };
  // Trust the controller if it reports the rollout as complete, even if there are fewer replicas than desired. Missing
  // replicas are normal for a one-shot Compose service, whose pod exits and is not replaced.
  const isComplete =
    conditions.some(({ reason }) => reason === "NewReplicaSetAvailable") && replicas <= updatedReplicas;
  const failure = conditions.find(({ type, status }) => type === "ReplicaFailure" && status === "True");
  if (failure !== undefined && !isWithinGracePeriod(failure.lastTransitionTime, nowMs, failureGraceMs)) {
    const knownCausePattern =
      /serviceaccount "[\w.-]+" not found|exceeded quota: [\w.-]+|violates PodSecurity "[\w:.]+"/i;
    const [knownCause] = knownCausePattern.exec(failure.message ?? "") ?? [];
    const reason = `its new version cannot be created${knownCause === undefined ? "" : `: ${knownCause}`}`;
    return { state: "stalled", reason, evidence: failure.message };
  }
  const stalledCondition = conditions.find(({ type, status }) => type === "Progressing" && status === "False");
  if (stalledCondition === undefined) return isComplete ? undefined : progressing;
  return {
    state: "stalled",
    reason: `its update has stopped (${stalledCondition.reason})`,
    evidence: stalledCondition.message,
  };
}

/**
 * Returns the rollout state of a StatefulSet or DaemonSet. These kinds have no progress deadline, so a stall is
 * inferred from three signs together: some pods are outdated, all pods are ready, and nothing has changed recently.
 */
function statefulOrDaemonSetRollout(
  { metadata, spec, status }: Observed<StatefulSet & DaemonSet>,
  kind: string,
  pods: readonly Observed<Pod>[],
  nowMs: number,
): RolloutStatus | undefined {
  const { type, rollingUpdate } = spec.updateStrategy ?? {};
  const outdatedCount =
    kind === "DaemonSet"
      ? (status.currentNumberScheduled ?? 0) - (status.updatedNumberScheduled ?? 0)
      : (status.replicas ?? 0) - (status.updatedReplicas ?? 0) - (rollingUpdate?.partition ?? 0);
  if (outdatedCount <= 0) return undefined;
  if (type === "OnDelete")
    return { state: "held", reason: "it has pods of an earlier version, and its update strategy is OnDelete" };
  const changeTimes = [
    ...(metadata.managedFields ?? []).map(({ time }) => time),
    ...pods.flatMap((pod) => (pod.status.conditions ?? []).map(({ lastTransitionTime }) => lastTransitionTime)),
  ];
  const isStillChanging =
    pods.some((pod) => !isReady(pod) || pod.metadata.deletionTimestamp !== undefined) ||
    changeTimes.some((time) => isWithinGracePeriod(time, nowMs, stallTimeoutMs + (spec.minReadySeconds ?? 0) * 1000));
  return isStillChanging
    ? progressing
    : { state: "stalled", reason: "its update has stopped, and the previous version still runs" };
}

export function rolloutCauses(
  rollout: RolloutStatus | undefined,
  workload: Subject | undefined,
  pods: readonly Observed<Pod>[],
): Cause[] {
  for (const pod of pods) {
    const refusal = gateRefusalOf(pod);
    if (refusal === undefined) continue;
    const command = wherryCommand(["logs", pod.metadata.name], pod.metadata.namespace);
    const remedy = { text: "The previous version still runs. Read the new one's log, and deploy a fix", command };
    return [{ id: "RolloutStalled", summary: gateRefusalText(refusal), remedy }];
  }
  if (rollout?.state !== "stalled" || workload === undefined) return [];
  const remedy = {
    text: "Check its settings and events",
    command: wherryCommand(["describe", resourceArgument(workload)], workload.namespace),
  };
  return [{ id: "RolloutStalled", summary: rollout.reason, evidence: rollout.evidence, remedy }];
}
