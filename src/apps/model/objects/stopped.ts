/**
 * Detects stopped workloads, and builds the patches that stop and resume them. Resuming needs a patch, because
 * re-applying the manifest does not remove the fields that a stop added.
 */

import type { AnyObject } from "../../../client/rest/object.ts";
import { fieldOf } from "../../../lib/record.ts";
import {
  lastImagesAnnotation,
  stoppedByDeploy,
  stoppedForAnnotation,
  stoppedKey,
} from "../../../wherry_api/deploy/compose_label.ts";
import { lastApplied } from "../patch/last_applied.ts";
import type { FieldChange } from "./field_diff.ts";
import { phaseOf } from "./fields.ts";
import { hasJobFailed, isConditionTrue } from "./workload_status.ts";

/** Returns the field that prevents the workload from having pods, if any. Accepts manifests and live objects. */
export function fieldThatStopsWorkload(
  workload: AnyObject,
): "replicas" | "parallelism" | "suspend" | "nodeSelector" | undefined {
  const spec = (...path: readonly string[]) => fieldOf(workload, "spec", ...path);
  if (spec("replicas") === 0) return "replicas";
  if (spec("suspend") === true) return "suspend";
  if (spec("parallelism") === 0) return "parallelism";
  return spec("template", "spec", "nodeSelector", stoppedKey) === undefined ? undefined : "nodeSelector";
}

export const isStopped = (workload: AnyObject): boolean => fieldThatStopsWorkload(workload) !== undefined;

/** Whether a Job or a pod has completed or failed. */
export function isFinished(object: AnyObject): boolean {
  const phase = String(phaseOf(object));
  return /^(Succeeded|Failed)$/.test(phase) || isConditionTrue(object, "Complete") || hasJobFailed(object);
}

/** The one-shot services that a deploy has stopped the workload for. Empty if it runs, or if a user has stopped it. */
export function stepsThatStopped(workload: AnyObject): string[] {
  const annotations = workload.metadata?.annotations ?? {};
  const isByDeploy = isStopped(workload) && annotations[lastImagesAnnotation] === stoppedByDeploy;
  return (isByDeploy && annotations[stoppedForAnnotation]?.split(",")) || [];
}

interface StartPatch {
  readonly metadata?: { readonly annotations: Readonly<Record<string, null>> };
  readonly spec?: unknown;
}

/** Makes a patch also remove a deploy's marks, so that a later stop is not taken for its. */
export function withoutDeployMarks(live: AnyObject, patch: StartPatch): StartPatch {
  if (live.metadata?.annotations?.[stoppedForAnnotation] === undefined) return patch;
  const marks = { [stoppedForAnnotation]: null, [lastImagesAnnotation]: null };
  return { ...patch, metadata: { annotations: { ...patch.metadata?.annotations, ...marks } } };
}

const hasReplicas = ({ kind }: AnyObject) => kind === "Deployment" || kind === "StatefulSet" || kind === "ReplicaSet";
const canSuspend = ({ kind }: AnyObject) => kind === "Job" || kind === "CronJob";

export interface ResumeChange {
  /** A strategic merge patch. */
  readonly patch: StartPatch;
  /** The change to show in the deploy preview. */
  readonly field: FieldChange;
}

/**
 * Returns the change that removes the fields that `stopPatch` added, or undefined if the workload was not stopped. It
 * does not restore the replica count, so use it together with re-applying the manifest.
 */
export function resumeChangeFor(live: AnyObject): ResumeChange | undefined {
  const change = undoStop(live);
  return change && { ...change, patch: withoutDeployMarks(live, change.patch) };
}

function undoStop(live: AnyObject): ResumeChange | undefined {
  if (canSuspend(live) && fieldThatStopsWorkload(live) === "suspend")
    return { patch: { spec: { suspend: false } }, field: { path: "spec.suspend", before: "true", after: "false" } };
  if (fieldThatStopsWorkload(live) === "nodeSelector")
    return {
      patch: { spec: { template: { spec: { nodeSelector: { [stoppedKey]: null } } } } },
      field: { path: `spec.template.spec.nodeSelector.${stoppedKey}`, before: "true" },
    };
  const replicas = live.metadata?.annotations?.[stoppedKey];
  if (replicas === undefined) return undefined;
  return {
    patch: { metadata: { annotations: { [stoppedKey]: null } } },
    field: { path: `metadata.annotations.${stoppedKey}`, before: replicas },
  };
}

/** Returns the patch that stops the workload, or undefined if it is already stopped or is a finished Job. */
export function stopPatch(live: AnyObject): AnyObject | undefined {
  if (isStopped(live) || isFinished(live)) return undefined;
  if (hasReplicas(live)) {
    const annotations = { [stoppedKey]: String(fieldOf(live, "spec", "replicas")) };
    return { metadata: { annotations }, spec: { replicas: 0 } };
  }
  if (canSuspend(live)) return { spec: { suspend: true } };
  // A DaemonSet cannot be scaled to zero, so give it a node selector that matches no node.
  return { spec: { template: { spec: { nodeSelector: { [stoppedKey]: "true" } } } } };
}

/**
 * Returns the patch that fully undoes `stopPatch`, or undefined if the workload is not stopped. Unlike
 * `resumeChangeFor`, it also restores the replica count, so no manifest needs to be applied.
 */
export function startPatch(live: AnyObject): unknown {
  if (!hasReplicas(live)) return resumeChangeFor(live)?.patch;
  const replicas = Number(
    live.metadata?.annotations?.[stoppedKey] ?? fieldOf(lastApplied(live), "spec", "replicas") ?? 1,
  );
  if (!isStopped(live) || !(replicas > 0)) return undefined;
  return withoutDeployMarks(live, { metadata: { annotations: { [stoppedKey]: null } }, spec: { replicas } });
}
