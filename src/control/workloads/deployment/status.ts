import { rfc3339 } from "../../../env/clock.ts";
import type { Deployment, DeploymentCondition, DeploymentStatus } from "../../../kinds/apps/deployment.ts";
import { mutableCopy, type Observed } from "../../../kinds/kind.ts";
import { timeMs } from "../../../kinds/meta/timestamp.ts";
import {
  desiredReplicasOf,
  type ReplicaSetDraft,
  type ReplicaSetDrafts,
  rollingUpdateLimits,
  totalReplicas,
} from "./rollout.ts";

/** This value of progressDeadlineSeconds means that there is no deadline. */
const noDeadline = 2 ** 31 - 1;

export function hasProgressDeadline(deployment: Observed<Deployment>): boolean {
  const { progressDeadlineSeconds } = deployment.spec;
  return progressDeadlineSeconds !== undefined && progressDeadlineSeconds !== noDeadline;
}

/**
 * Computes the replica counts from the ReplicaSets and updates the Available condition. Other conditions are copied.
 * Each draft is a ReplicaSet and its planned replica count.
 */
export function computeStatus(
  deployment: Observed<Deployment>,
  drafts: ReplicaSetDrafts,
  newDraft: ReplicaSetDraft | undefined,
  nowMs: number,
): DeploymentStatus {
  const sum = (count: (draft: ReplicaSetDraft) => number | undefined) =>
    drafts.reduce((n, draft) => n + (count(draft) ?? 0), 0);
  const available = sum(({ observed }) => observed.status.availableReplicas);
  const { collisionCount, conditions = [] } = deployment.status;
  const status: DeploymentStatus = {
    observedGeneration: deployment.metadata.generation,
    ...omitZeroCounts({
      replicas: sum(({ observed }) => observed.status.replicas),
      updatedReplicas: newDraft?.observed.status.replicas ?? 0,
      readyReplicas: sum(({ observed }) => observed.status.readyReplicas),
      availableReplicas: available,
      unavailableReplicas: Math.max(0, totalReplicas(drafts) - available),
    }),
    terminatingReplicas: sum(({ observed }) => observed.status.terminatingReplicas),
    ...(collisionCount === undefined ? {} : { collisionCount }),
    conditions: mutableCopy(conditions),
  };
  const isAvailable = available >= desiredReplicasOf(deployment) - rollingUpdateLimits(deployment).maxUnavailable;
  setCondition(
    status,
    isAvailable
      ? {
          type: "Available",
          status: "True",
          reason: "MinimumReplicasAvailable",
          message: "Deployment has minimum availability.",
        }
      : {
          type: "Available",
          status: "False",
          reason: "MinimumReplicasUnavailable",
          message: "Deployment does not have minimum availability.",
        },
    nowMs,
  );
  return status;
}

/** Drops the counts that are zero, because Kubernetes omits them from a status. */
export function omitZeroCounts<Counts extends Readonly<Record<string, number>>>(counts: Counts): Partial<Counts> {
  // Safe cast: the result is a subset of the entries of `counts`.
  return Object.fromEntries(Object.entries(counts).filter(([, count]) => count !== 0)) as Partial<Counts>;
}

export function getCondition(
  status: { readonly conditions?: readonly DeploymentCondition[] | undefined },
  type: string,
) {
  return status.conditions?.find((condition) => condition.type === type);
}

/**
 * Sets a condition, unless its status and reason are unchanged. `lastTransitionTime` changes only when the status does.
 */
export function setCondition(
  status: DeploymentStatus,
  condition: { readonly type: string; readonly status: string; readonly reason: string; readonly message: string },
  nowMs: number,
  /** Updates the condition even if the status and reason are unchanged, to record progress. */
  forceUpdate = false,
): void {
  const before = getCondition(status, condition.type);
  if (before?.status === condition.status && before.reason === condition.reason && !forceUpdate) return;
  const now = rfc3339(nowMs);
  const transition = before?.status === condition.status ? (before.lastTransitionTime ?? now) : now;
  removeCondition(status, condition.type);
  status.conditions?.push({ ...condition, lastUpdateTime: now, lastTransitionTime: transition });
}

function removeCondition(status: DeploymentStatus, type: string): void {
  status.conditions = (status.conditions ?? []).filter((condition) => condition.type !== type);
}

/** Whether all replicas are updated and available, and no old ones remain. */
export function isComplete(deployment: Observed<Deployment>, status: DeploymentStatus): boolean {
  const desired = desiredReplicasOf(deployment);
  return (
    (status.updatedReplicas ?? 0) === desired &&
    (status.replicas ?? 0) === desired &&
    (status.availableReplicas ?? 0) === desired &&
    (status.observedGeneration ?? 0) >= (deployment.metadata.generation ?? 0)
  );
}

function hasProgressed(before: Observed<Deployment>["status"], status: DeploymentStatus): boolean {
  const oldReplicas = (counts: {
    readonly replicas?: number | undefined;
    readonly updatedReplicas?: number | undefined;
  }) => (counts.replicas ?? 0) - (counts.updatedReplicas ?? 0);
  return (
    (status.updatedReplicas ?? 0) > (before.updatedReplicas ?? 0) ||
    oldReplicas(status) < oldReplicas(before) ||
    (status.readyReplicas ?? 0) > (before.readyReplicas ?? 0) ||
    (status.availableReplicas ?? 0) > (before.availableReplicas ?? 0)
  );
}

/** The time at which the progress deadline expires, in milliseconds since the epoch. */
function deadlineMs(deployment: Observed<Deployment>, status: DeploymentStatus): number | undefined {
  const progressing = getCondition(status, "Progressing");
  if (!hasProgressDeadline(deployment) || progressing === undefined) return undefined;
  if (progressing.reason === "NewReplicaSetAvailable" || progressing.reason === "DeploymentPaused") return undefined;
  const sinceMs = timeMs(progressing.lastUpdateTime);
  return sinceMs === undefined ? undefined : sinceMs + (deployment.spec.progressDeadlineSeconds ?? 0) * 1000;
}

/** Brings Progressing and ReplicaFailure up to date during a rollout, with Kubernetes' reasons and messages. */
export function updateProgress(
  deployment: Observed<Deployment>,
  status: DeploymentStatus,
  drafts: ReplicaSetDrafts,
  newDraft: ReplicaSetDraft | undefined,
  nowMs: number,
): void {
  const subject =
    newDraft === undefined
      ? `Deployment "${deployment.metadata.name}"`
      : `ReplicaSet "${newDraft.observed.metadata.name}"`;
  const setProgressing = (value: string, reason: string, text: string, forceUpdate = false) =>
    setCondition(
      status,
      { type: "Progressing", status: value, reason, message: `${subject} ${text}` },
      nowMs,
      forceUpdate,
    );
  const current = getCondition(status, "Progressing");
  const wasComplete = status.replicas === status.updatedReplicas && current?.reason === "NewReplicaSetAvailable";
  if (!hasProgressDeadline(deployment)) removeCondition(status, "Progressing");
  else if (!wasComplete) {
    const deadline = deadlineMs(deployment, status);
    if (isComplete(deployment, status))
      setProgressing("True", "NewReplicaSetAvailable", "has successfully progressed.");
    else if (hasProgressed(deployment.status, status))
      setProgressing("True", "ReplicaSetUpdated", "is progressing.", /* forceUpdate */ true);
    else if (current?.reason === "ProgressDeadlineExceeded" || (deadline !== undefined && deadline < nowMs))
      setProgressing("False", "ProgressDeadlineExceeded", "has timed out progressing.");
  }

  const replicaFailure = [...(newDraft === undefined ? [] : [newDraft]), ...drafts]
    .flatMap(({ observed }) => observed.status.conditions ?? [])
    .find(({ type }) => type === "ReplicaFailure");
  if (replicaFailure === undefined) removeCondition(status, "ReplicaFailure");
  else {
    const { type, reason = "", message = "" } = replicaFailure;
    setCondition(status, { type, status: replicaFailure.status, reason, message }, nowMs);
  }
}

/** Milliseconds until the Deployment must be reconciled to check its progress deadline. */
export function deadlineCheckDelayMs(
  deployment: Observed<Deployment>,
  status: DeploymentStatus,
  nowMs: number,
): number | undefined {
  const deadline = deadlineMs(deployment, status);
  const reason = getCondition(status, "Progressing")?.reason;
  if (deadline === undefined || reason === "ProgressDeadlineExceeded" || isComplete(deployment, status))
    return undefined;
  return Math.max(0, deadline - nowMs) + 1000;
}
