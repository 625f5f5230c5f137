import type { Deployment } from "../../../kinds/apps/deployment.ts";
import type { ReplicaSet } from "../../../kinds/apps/replica_set.ts";
import type { Observed } from "../../../kinds/kind.ts";

/**
 * The arithmetic of rolling updates, scaling and recreation: pure functions from the observed state to each
 * ReplicaSet's replica count. Names and rules follow Kubernetes' deployment controller.
 */

export const desiredReplicasAnnotation = "deployment.kubernetes.io/desired-replicas";
export const maxReplicasAnnotation = "deployment.kubernetes.io/max-replicas";

/** A ReplicaSet and its planned replica count. */
export interface ReplicaSetDraft {
  readonly observed: Observed<ReplicaSet>;
  replicas: number;
}

export type ReplicaSetDrafts = readonly ReplicaSetDraft[];

export function desiredReplicasOf(deployment: Observed<Deployment>): number {
  return deployment.spec.replicas ?? 1;
}

export function isRollingUpdate(deployment: Observed<Deployment>): boolean {
  return deployment.spec.strategy?.type !== "Recreate";
}

/** Resolves an absolute number, or a percentage of `total` such as "25%". Undefined means 25%. */
export function resolveIntOrPercent(
  value: number | string | undefined,
  total: number,
  round: (x: number) => number,
): number {
  if (value === undefined) return round(total * 0.25);
  if (typeof value === "number") return value;
  const percent = Number.parseInt(value, 10);
  return Number.isNaN(percent) ? 0 : round((total * percent) / 100);
}

/**
 * Resolves maxSurge and maxUnavailable. They are never both 0, because a rolling update could then make no progress.
 */
export function rollingUpdateLimits(deployment: Observed<Deployment>): {
  readonly maxSurge: number;
  readonly maxUnavailable: number;
} {
  if (!isRollingUpdate(deployment)) return { maxSurge: 0, maxUnavailable: 0 };
  const replicas = desiredReplicasOf(deployment);
  const rolling = deployment.spec.strategy?.rollingUpdate;
  const maxSurge = resolveIntOrPercent(rolling?.maxSurge, replicas, Math.ceil);
  let maxUnavailable = resolveIntOrPercent(rolling?.maxUnavailable, replicas, Math.floor);
  if (maxSurge === 0 && maxUnavailable === 0) maxUnavailable = 1;
  return { maxSurge, maxUnavailable: Math.min(maxUnavailable, replicas) };
}

export const totalReplicas = (drafts: ReplicaSetDrafts) => drafts.reduce((sum, draft) => sum + draft.replicas, 0);
/**
 * Returns the ReplicaSet's available replicas, capped at its planned count. The cap is needed because, during a
 * scale-down, the status still counts pods that are about to be deleted. Kubernetes does not apply this cap, and can
 * therefore exceed maxUnavailable.
 */
const availableOf = (draft: ReplicaSetDraft) => Math.min(draft.observed.status.availableReplicas ?? 0, draft.replicas);
const totalAvailable = (drafts: ReplicaSetDrafts) => drafts.reduce((sum, draft) => sum + availableOf(draft), 0);

/** Oldest first. */
export function byCreation(a: ReplicaSetDraft, b: ReplicaSetDraft): number {
  const first = a.observed.metadata;
  const second = b.observed.metadata;
  if (first.creationTimestamp !== second.creationTimestamp)
    return first.creationTimestamp < second.creationTimestamp ? -1 : 1;
  return first.name < second.name ? -1 : 1;
}

/** The size that the new ReplicaSet may have now, given its current size and the total size of all ReplicaSets. */
export function newReplicaSetSize(deployment: Observed<Deployment>, currentSize: number, total: number): number {
  const desiredCount = desiredReplicasOf(deployment);
  if (!isRollingUpdate(deployment)) return desiredCount;
  const maxTotal = desiredCount + rollingUpdateLimits(deployment).maxSurge;
  if (total >= maxTotal) return currentSize;
  return currentSize + Math.min(maxTotal - total, desiredCount - currentSize);
}

/** Scales the new ReplicaSet towards the desired size. Returns true if its size changed. */
export function scaleNewReplicaSet(
  deployment: Observed<Deployment>,
  newDraft: ReplicaSetDraft,
  drafts: ReplicaSetDrafts,
): boolean {
  const desiredCount = desiredReplicasOf(deployment);
  const before = newDraft.replicas;
  newDraft.replicas =
    before > desiredCount ? desiredCount : newReplicaSetSize(deployment, before, totalReplicas(drafts));
  return newDraft.replicas !== before;
}

/**
 * Scales down old ReplicaSets. Unavailable replicas are removed first. Available replicas are then removed as far as
 * maxUnavailable allows. Returns true if any size changed.
 */
export function scaleDownOldReplicaSets(
  deployment: Observed<Deployment>,
  newDraft: ReplicaSetDraft | undefined,
  old: ReplicaSetDrafts,
): boolean {
  if (totalReplicas(old) === 0) return false;
  const all = newDraft === undefined ? old : [...old, newDraft];
  const minAvailable = desiredReplicasOf(deployment) - rollingUpdateLimits(deployment).maxUnavailable;
  const newUnavailable = newDraft === undefined ? 0 : newDraft.replicas - availableOf(newDraft);
  const maxScaledDown = totalReplicas(all) - minAvailable - newUnavailable;
  if (maxScaledDown <= 0) return false;

  const sorted = [...old].sort(byCreation);
  let removedUnavailable = 0;
  for (const draft of sorted) {
    if (removedUnavailable >= maxScaledDown) break;
    const unavailable = draft.replicas - availableOf(draft);
    if (draft.replicas === 0 || unavailable <= 0) continue;
    const count = Math.min(maxScaledDown - removedUnavailable, unavailable);
    draft.replicas -= count;
    removedUnavailable += count;
  }

  let removableCount = Math.min(totalAvailable(all) - minAvailable, maxScaledDown - removedUnavailable);
  let removedAvailable = 0;
  for (const draft of sorted) {
    if (removableCount <= 0) break;
    const count = Math.min(draft.replicas, removableCount);
    draft.replicas -= count;
    removableCount -= count;
    removedAvailable += count;
  }
  return removedUnavailable + removedAvailable > 0;
}

/** Distributes a change of `spec.replicas` proportionally over the ReplicaSets, as when you scale during a rollout. */
export function scaleInProportion(
  deployment: Observed<Deployment>,
  newDraft: ReplicaSetDraft | undefined,
  old: ReplicaSetDrafts,
): void {
  const desiredCount = desiredReplicasOf(deployment);
  const all = newDraft === undefined ? old : [...old, newDraft];
  const active = all.filter((draft) => draft.replicas > 0);
  if (active.length <= 1) {
    const only = active[0] ?? newDraft ?? [...old].sort(byCreation).at(-1);
    if (only !== undefined) only.replicas = desiredCount;
    return;
  }
  if (newDraft !== undefined && isSaturated(deployment, newDraft)) {
    for (const draft of old) draft.replicas = 0;
    return;
  }
  if (!isRollingUpdate(deployment)) return;
  const maxTotal = desiredCount > 0 ? desiredCount + rollingUpdateLimits(deployment).maxSurge : 0;
  const toAdd = maxTotal - totalReplicas(active);
  // Largest first. Ties go to the newer ReplicaSet when scaling up, and to the older one when scaling down.
  const ordered = [...active].sort(
    (a, b) => b.replicas - a.replicas || (toAdd > 0 ? -byCreation(a, b) : byCreation(a, b)),
  );
  let added = 0;
  for (const draft of ordered) {
    const share = proportionalChange(deployment, draft, toAdd, added, maxTotal);
    draft.replicas += share;
    added += share;
  }
  const first = ordered[0];
  if (first !== undefined) first.replicas = Math.max(0, first.replicas + toAdd - added);
}

function proportionalChange(
  deployment: Observed<Deployment>,
  draft: ReplicaSetDraft,
  toAdd: number,
  added: number,
  maxTotal: number,
): number {
  if (toAdd === 0 || toAdd === added) return 0;
  if (desiredReplicasOf(deployment) === 0) return -draft.replicas;
  const annotatedMax = Number(draft.observed.metadata.annotations?.[maxReplicasAnnotation] ?? Number.NaN);
  const previousMaxTotal = annotatedMax > 0 ? annotatedMax : (deployment.status.replicas ?? 0);
  if (previousMaxTotal === 0) return 0;
  const share = Math.round((draft.replicas * maxTotal) / previousMaxTotal) - draft.replicas;
  return toAdd > 0 ? Math.min(share, toAdd - added) : Math.max(share, toAdd - added);
}

/** Whether the new ReplicaSet has the Deployment's desired size, and all of its pods are available. */
function isSaturated(deployment: Observed<Deployment>, draft: ReplicaSetDraft): boolean {
  const annotatedDesiredCount = Number(draft.observed.metadata.annotations?.[desiredReplicasAnnotation] ?? Number.NaN);
  const desiredCount = desiredReplicasOf(deployment);
  return (
    draft.replicas === desiredCount && annotatedDesiredCount === desiredCount && availableOf(draft) === desiredCount
  );
}
