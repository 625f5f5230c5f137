import type { Job } from "../../../kinds/batch/job.ts";
import type { Container } from "../../../kinds/core/pod/container.ts";
import type { Pod } from "../../../kinds/core/pod.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { timeMs } from "../../../kinds/meta/timestamp.ts";
import { podFromTemplate } from "../../pod_control.ts";
import { type ObservedPod, podCondition } from "../../pod_state.ts";
import { matchFailurePolicy } from "./failure_policy.ts";

/** The finalizer that keeps a pod until its Job has counted it. Only the Job controller removes it. */
export const trackingFinalizer = "batch.kubernetes.io/job-tracking";
const indexKey = "batch.kubernetes.io/job-completion-index";
const failuresKey = "batch.kubernetes.io/job-index-failure-count";
const ignoredFailuresKey = "batch.kubernetes.io/job-index-ignored-failure-count";
/**
 * The maximum length of `generateName`. A generated name has at most 63 characters, including a five-character random
 * suffix.
 */
const maxPrefixLength = 63 - 5;

export function isIndexed({ spec }: Observed<Job>): boolean {
  return spec.completionMode === "Indexed";
}

export function hasTrackingFinalizer({ metadata }: ObservedPod): boolean {
  return metadata.finalizers?.includes(trackingFinalizer) === true;
}

/** The pod's completion index, or undefined if it is missing or out of range. */
export function completionIndex({ spec }: Observed<Job>, { metadata }: ObservedPod): number | undefined {
  const text = metadata.annotations?.[indexKey] ?? "";
  return /^\d{1,10}$/.test(text) && Number(text) < (spec.completions ?? 0) ? Number(text) : undefined;
}

/** Whether a terminating pod is replaced only after it has fully terminated. */
export function replacesOnlyAfterTermination({ spec }: Observed<Job>): boolean {
  return spec.podReplacementPolicy === "Failed" || spec.podFailurePolicy !== undefined;
}

/**
 * Whether the pod counts as failed. A pod in the Failed phase always counts. A terminating pod may never reach that
 * phase, so it counts too, unless the Job waits for pods to terminate fully before replacing them.
 */
export function hasFailed(job: Observed<Job>, { metadata, status }: ObservedPod): boolean {
  if (status.phase === "Failed") return true;
  return metadata.deletionTimestamp !== undefined && status.phase !== "Succeeded" && !replacesOnlyAfterTermination(job);
}

/** The best estimate of when the pod finished, in milliseconds since the epoch. */
export function finishedAtMs(pod: ObservedPod): number {
  const { metadata, status } = pod;
  const finishTimes = (status.containerStatuses ?? []).map(({ state }) => timeMs(state?.terminated?.finishedAt));
  const knownFinishTimes = finishTimes.filter((end) => end !== undefined);
  if (knownFinishTimes.length > 0 && knownFinishTimes.length === finishTimes.length)
    return Math.max(...knownFinishTimes);
  const ready = podCondition(pod, "Ready");
  const unreadyMs = ready?.status === "False" ? timeMs(ready.lastTransitionTime) : undefined;
  if (unreadyMs !== undefined) return unreadyMs;
  const deadlineMs = timeMs(metadata.deletionTimestamp);
  if (deadlineMs !== undefined) return deadlineMs - Number(metadata.deletionGracePeriodSeconds ?? 0) * 1000;
  return timeMs(metadata.creationTimestamp) ?? 0;
}

/**
 * Returns how many earlier pods with the same index failed, according to the pod's annotations. `counted` failures
 * count towards the back-off limit, and `ignored` failures were ignored by the pod failure policy.
 */
export function earlierFailures(pod: ObservedPod): { readonly counted: number; readonly ignored: number } {
  const count = (key: string) => {
    const text = pod.metadata.annotations?.[key] ?? "";
    return /^\d{1,9}$/.test(text) ? Number(text) : 0;
  };
  return { counted: count(failuresKey), ignored: count(ignoredFailuresKey) };
}

/**
 * Builds a Job's pod. `index` is set for an Indexed Job. With `backoffLimitPerIndex`, `replacedPod` is the failed pod
 * that the new pod replaces.
 */
export function jobPod(job: Observed<Job>, index?: number, replacedPod?: ObservedPod): Pod {
  const pod = podFromTemplate(job, job.spec.template);
  const metadata = { ...pod.metadata, finalizers: withTrackingFinalizer(pod.metadata?.finalizers) };
  if (index === undefined) return { ...pod, metadata };
  const suffix = `-${index}-`;
  metadata.generateName = `${job.metadata.name.slice(0, maxPrefixLength - suffix.length)}${suffix}`;
  metadata.labels = { ...metadata.labels, [indexKey]: String(index) };
  metadata.annotations = {
    ...metadata.annotations,
    [indexKey]: String(index),
    ...failureAnnotations(job, replacedPod),
  };
  const spec = pod.spec ?? { containers: [] };
  return {
    metadata,
    spec: {
      ...spec,
      hostname: `${job.metadata.name}-${index}`,
      containers: spec.containers.map(withIndexVariable),
      ...(spec.initContainers === undefined ? {} : { initContainers: spec.initContainers.map(withIndexVariable) }),
    },
  };
}

export function withTrackingFinalizer(finalizers: readonly string[] = []): string[] {
  return finalizers.includes(trackingFinalizer) ? [...finalizers] : [...finalizers, trackingFinalizer];
}

function failureAnnotations(job: Observed<Job>, replacedPod: ObservedPod | undefined): Record<string, string> {
  if (job.spec.backoffLimitPerIndex === undefined) return {};
  if (replacedPod === undefined) return { [failuresKey]: "0" };
  const { counted, ignored } = earlierFailures(replacedPod);
  const isCounted = matchFailurePolicy(job.spec.podFailurePolicy, replacedPod).countsTowardsLimit;
  const newIgnoredCount = ignored + (isCounted ? 0 : 1);
  return {
    [failuresKey]: String(counted + (isCounted ? 1 : 0)),
    ...(newIgnoredCount > 0 ? { [ignoredFailuresKey]: String(newIgnoredCount) } : {}),
  };
}

function withIndexVariable(container: Container): Container {
  const name = "JOB_COMPLETION_INDEX";
  const env = container.env ?? [];
  if (env.some((variable) => variable.name === name)) return container;
  const fieldRef = { fieldPath: `metadata.labels['${indexKey}']` };
  return { ...container, env: [...env, { name, valueFrom: { fieldRef } }] };
}
