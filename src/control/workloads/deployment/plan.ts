import type { Deployment, DeploymentStatus } from "../../../kinds/apps/deployment.ts";
import type { ReplicaSet } from "../../../kinds/apps/replica_set.ts";
import { mutableCopy, type Observed } from "../../../kinds/kind.ts";
import { controllerOf, controllerReference } from "../../ownership.ts";
import { isPodTerminal, type ObservedPod } from "../../pod_state.ts";
import {
  byCreation,
  desiredReplicasAnnotation,
  desiredReplicasOf,
  isRollingUpdate,
  maxReplicasAnnotation,
  newReplicaSetSize,
  type ReplicaSetDraft,
  rollingUpdateLimits,
  scaleDownOldReplicaSets,
  scaleInProportion,
  scaleNewReplicaSet,
  totalReplicas,
} from "./rollout.ts";
import {
  computeStatus,
  deadlineCheckDelayMs,
  getCondition,
  hasProgressDeadline,
  isComplete,
  setCondition,
  updateProgress,
} from "./status.ts";
import { sameTemplate, templateHash, templateHashLabel } from "./template_hash.ts";

export const revisionAnnotation = "deployment.kubernetes.io/revision";
const revisionHistoryAnnotation = "deployment.kubernetes.io/revision-history";

/** Annotations that a ReplicaSet does not inherit from its Deployment. */
const nonInheritedAnnotations: ReadonlySet<string> = new Set([
  "kubectl.kubernetes.io/last-applied-configuration",
  revisionAnnotation,
  revisionHistoryAnnotation,
  desiredReplicasAnnotation,
  maxReplicasAnnotation,
  "deprecated.deployment.rollback.to",
]);

export interface DeploymentView {
  readonly deployment: Observed<Deployment>;
  /** The ReplicaSets that the Deployment controls and that match its selector. */
  readonly replicaSets: readonly Observed<ReplicaSet>[];
  /** The pods of those ReplicaSets. */
  readonly pods: readonly ObservedPod[];
  readonly nowMs: number;
}

/** The actions to take, in this order. Each step is safe even if the earlier ones failed. */
export interface DeploymentPlan {
  readonly create?: ReplicaSet;
  readonly updates: readonly {
    readonly replicaSet: ReplicaSet & { metadata: { name: string } };
    readonly from: number;
    readonly to: number;
  }[];
  readonly remove: readonly Observed<ReplicaSet>[];
  /** The new value of the Deployment's revision annotation. */
  readonly revision?: string;
  readonly status: DeploymentStatus;
  readonly requeueAfterMs?: number;
}

/**
 * Plans one step towards the Deployment's desired state. The controller calls this again once it observes the step's
 * effect.
 */
export function planDeployment({ deployment, replicaSets, pods, nowMs }: DeploymentView): DeploymentPlan {
  // A draft is a ReplicaSet with its planned replica count. The steps below adjust that count.
  const drafts: ReplicaSetDraft[] = replicaSets
    .map((observed) => ({ observed, replicas: observed.spec.replicas ?? 1 }))
    .sort(byCreation);
  const newDraft = drafts.find(({ observed }) => sameTemplate(deployment.spec.template, observed.spec.template ?? {}));
  const oldDrafts = drafts.filter((draft) => draft !== newDraft);

  const isDeleting = deployment.metadata.deletionTimestamp !== undefined;
  const paused = deployment.spec.paused === true;
  const isScaling = drafts.some(({ observed, replicas }) => {
    const annotatedReplicas = observed.metadata.annotations?.[desiredReplicasAnnotation];
    return (
      replicas > 0 && annotatedReplicas !== undefined && Number(annotatedReplicas) !== desiredReplicasOf(deployment)
    );
  });
  const mayRollOut = !isDeleting && !paused && !isScaling;

  let create: ReplicaSet | undefined;
  let mayTrimHistory = paused && !isDeleting;
  if (!isDeleting && (paused || isScaling)) scaleInProportion(deployment, newDraft, oldDrafts);
  else if (mayRollOut && isRollingUpdate(deployment)) {
    if (newDraft === undefined)
      create = newReplicaSet(deployment, newReplicaSetSize(deployment, 0, totalReplicas(oldDrafts)), oldDrafts);
    else if (
      !scaleNewReplicaSet(deployment, newDraft, drafts) &&
      !scaleDownOldReplicaSets(deployment, newDraft, oldDrafts)
    )
      mayTrimHistory = true;
  } else if (mayRollOut) {
    const hasOldReplicas = totalReplicas(oldDrafts) > 0;
    for (const draft of oldDrafts) draft.replicas = 0;
    if (!hasOldReplicas && !hasRunningOldPod(oldDrafts, newDraft, pods)) {
      if (newDraft === undefined) create = newReplicaSet(deployment, desiredReplicasOf(deployment), oldDrafts);
      else if (newDraft.replicas !== desiredReplicasOf(deployment)) newDraft.replicas = desiredReplicasOf(deployment);
      else mayTrimHistory = true;
    }
  }

  const revision = newDraft === undefined ? undefined : revisionForNewReplicaSet(newDraft, oldDrafts);
  const status = computeStatus(deployment, drafts, newDraft, nowMs);
  if (!isDeleting) updatePausedCondition(deployment, status, nowMs);
  if (mayRollOut) {
    if (hasProgressDeadline(deployment)) {
      const name = create?.metadata?.name ?? newDraft?.observed.metadata.name;
      if (create !== undefined)
        recordProgress(status, "NewReplicaSetCreated", `Created new replica set "${name}"`, nowMs);
      else if (newDraft !== undefined && getCondition(status, "Progressing") === undefined)
        recordProgress(status, "FoundNewReplicaSet", `Found new replica set "${name}"`, nowMs);
    }
    if (create === undefined) updateProgress(deployment, status, drafts, newDraft, nowMs);
  }
  const shouldTrimHistory = mayTrimHistory && (paused || isComplete(deployment, status));
  const requeueAfterMs = mayRollOut ? deadlineCheckDelayMs(deployment, status, nowMs) : undefined;
  const deploymentRevision = create === undefined ? revision : create.metadata?.annotations?.[revisionAnnotation];
  return {
    ...(create === undefined ? {} : { create }),
    updates: drafts.flatMap((draft) =>
      planReplicaSetUpdate(deployment, draft, draft === newDraft ? revision : undefined, isScaling),
    ),
    remove: shouldTrimHistory ? replicaSetsOverHistoryLimit(deployment, oldDrafts) : [],
    ...(deploymentRevision === undefined || deploymentRevision === deployment.metadata.annotations?.[revisionAnnotation]
      ? {}
      : { revision: deploymentRevision }),
    status,
    ...(requeueAfterMs === undefined ? {} : { requeueAfterMs }),
  };
}

function recordProgress(status: DeploymentStatus, reason: string, message: string, nowMs: number): void {
  setCondition(status, { type: "Progressing", status: "True", reason, message }, nowMs);
}

/**
 * Updates the Progressing condition on pause and resume. The progress deadline does not run while paused, and restarts
 * on resume.
 */
function updatePausedCondition(deployment: Observed<Deployment>, status: DeploymentStatus, nowMs: number): void {
  if (!hasProgressDeadline(deployment)) return;
  const current = getCondition(status, "Progressing");
  if (current?.reason === "ProgressDeadlineExceeded") return;
  const setProgressUnknown = (reason: string, message: string) =>
    setCondition(status, { type: "Progressing", status: "Unknown", reason, message }, nowMs);
  if (deployment.spec.paused && current?.reason !== "DeploymentPaused")
    setProgressUnknown("DeploymentPaused", "Deployment is paused");
  else if (!deployment.spec.paused && current?.reason === "DeploymentPaused")
    setProgressUnknown("DeploymentResumed", "Deployment is resumed");
}

function hasRunningOldPod(
  oldDrafts: readonly ReplicaSetDraft[],
  newDraft: ReplicaSetDraft | undefined,
  pods: readonly ObservedPod[],
): boolean {
  if (oldDrafts.some(({ observed }) => (observed.status.replicas ?? 0) > 0)) return true;
  const newUid = newDraft?.observed.metadata.uid;
  return pods.some((pod) => controllerOf(pod)?.uid !== newUid && !isPodTerminal(pod));
}

/**
 * Parses a ReplicaSet's revision. Returns a bigint, because revisions are 64-bit integers in Kubernetes and an adopted
 * ReplicaSet may have any value.
 */
function revisionNumber({ observed }: ReplicaSetDraft): bigint {
  const text = observed.metadata.annotations?.[revisionAnnotation] ?? "";
  return /^\d{1,19}$/.test(text) ? BigInt(text) : 0n;
}

function highestRevision(drafts: readonly ReplicaSetDraft[]): bigint {
  let highest = 0n;
  for (const revision of drafts.map(revisionNumber)) if (revision > highest) highest = revision;
  return highest;
}

/**
 * Returns the revision of the new ReplicaSet, which is the one that matches the Deployment's template. The new
 * ReplicaSet must have the highest revision. So if a rollback reuses an earlier ReplicaSet, that ReplicaSet is
 * renumbered.
 */
function revisionForNewReplicaSet(newDraft: ReplicaSetDraft, oldDrafts: readonly ReplicaSetDraft[]): string {
  const next = highestRevision(oldDrafts) + 1n;
  const current = revisionNumber(newDraft);
  return String(current > next ? current : next);
}

function sizeAnnotations(deployment: Observed<Deployment>): Record<string, string> {
  const desired = desiredReplicasOf(deployment);
  return {
    [desiredReplicasAnnotation]: String(desired),
    [maxReplicasAnnotation]: String(desired + rollingUpdateLimits(deployment).maxSurge),
  };
}

function inheritedAnnotations(deployment: Observed<Deployment>): Record<string, string> {
  return Object.fromEntries(
    Object.entries(deployment.metadata.annotations ?? {}).filter(([key]) => !nonInheritedAnnotations.has(key)),
  );
}

/**
 * Plans the update of a ReplicaSet's replicas, annotations and minReadySeconds. Returns an empty list if nothing
 * changes. `revision` is set only for the new ReplicaSet.
 */
function planReplicaSetUpdate(
  deployment: Observed<Deployment>,
  draft: ReplicaSetDraft,
  revision: string | undefined,
  isScaling: boolean,
): DeploymentPlan["updates"] {
  const { observed } = draft;
  const from = observed.spec.replicas ?? 1;
  const before = observed.metadata.annotations ?? {};
  const annotations: Record<string, string> = { ...before };
  if (isScaling || draft.replicas !== from) Object.assign(annotations, sizeAnnotations(deployment));
  if (revision !== undefined) {
    Object.assign(annotations, inheritedAnnotations(deployment));
    const previousRevision = before[revisionAnnotation];
    if (previousRevision !== undefined && previousRevision !== revision)
      annotations[revisionHistoryAnnotation] = [before[revisionHistoryAnnotation], previousRevision]
        .filter(Boolean)
        .join(",");
    annotations[revisionAnnotation] = revision;
  }
  const minReadySeconds = deployment.spec.minReadySeconds ?? 0;
  const minReadySecondsChanged = revision !== undefined && (observed.spec.minReadySeconds ?? 0) !== minReadySeconds;
  const areAnnotationsUnchanged = Object.keys(annotations).every((key) => annotations[key] === before[key]);
  if (areAnnotationsUnchanged && draft.replicas === from && !minReadySecondsChanged) return [];
  const copy = mutableCopy(observed);
  copy.metadata.annotations = annotations;
  copy.spec.replicas = draft.replicas;
  if (minReadySecondsChanged) copy.spec.minReadySeconds = minReadySeconds;
  return [{ replicaSet: copy, from, to: draft.replicas }];
}

function newReplicaSet(
  deployment: Observed<Deployment>,
  replicas: number,
  oldDrafts: readonly ReplicaSetDraft[],
): ReplicaSet {
  const hash = templateHash(deployment.spec.template, deployment.status.collisionCount);
  const template = mutableCopy(deployment.spec.template);
  template.metadata = { ...template.metadata, labels: { ...template.metadata?.labels, [templateHashLabel]: hash } };
  const selector = mutableCopy(deployment.spec.selector);
  return {
    metadata: {
      name: `${deployment.metadata.name}-${hash}`,
      ...(deployment.metadata.namespace === undefined ? {} : { namespace: deployment.metadata.namespace }),
      labels: template.metadata.labels,
      annotations: {
        ...inheritedAnnotations(deployment),
        ...sizeAnnotations(deployment),
        [revisionAnnotation]: String(highestRevision(oldDrafts) + 1n),
      },
      ownerReferences: [controllerReference(deployment)],
    },
    spec: {
      replicas,
      minReadySeconds: deployment.spec.minReadySeconds ?? 0,
      selector: { ...selector, matchLabels: { ...selector.matchLabels, [templateHashLabel]: hash } },
      template,
    },
  };
}

/**
 * The old ReplicaSets that exceed revisionHistoryLimit, lowest revision first. Those that still have pods are skipped.
 */
function replicaSetsOverHistoryLimit(
  deployment: Observed<Deployment>,
  oldDrafts: readonly ReplicaSetDraft[],
): Observed<ReplicaSet>[] {
  const limit = deployment.spec.revisionHistoryLimit;
  const notTerminating = oldDrafts.filter(({ observed }) => observed.metadata.deletionTimestamp === undefined);
  if (limit === undefined || notTerminating.length <= limit) return [];
  return notTerminating
    .sort((a, b) => Number(revisionNumber(a) - revisionNumber(b)) || byCreation(a, b))
    .slice(0, notTerminating.length - limit)
    .filter(
      ({ observed, replicas }) =>
        replicas === 0 &&
        (observed.status.replicas ?? 0) === 0 &&
        (observed.status.observedGeneration ?? 0) >= (observed.metadata.generation ?? 0),
    )
    .map(({ observed }) => observed);
}
