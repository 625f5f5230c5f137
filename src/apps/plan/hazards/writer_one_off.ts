/**
 * Detects a deploy that would start a service while a `compose run` pod (a "one-off") is already running that service's
 * command on the same volumes.
 */

import type { AnyObject } from "../../../client/rest/object.ts";
import { storagePathsOverlap } from "../../../kinds/core/pod/writable_data.ts";
import { equalJson } from "../../../lib/json/fields.ts";
import { fieldOf } from "../../../lib/record.ts";
import { oneOffLabel, runsServiceCommandLabel } from "../../../wherry_api/deploy/compose_label.ts";
import type { Hazard } from "../../model/objects/hazard.ts";
import type { LiveObject } from "../../model/objects/manifest.ts";
import { isFinished } from "../../model/objects/stopped.ts";
import { writableVolumeKeys } from "../../model/objects/usage.ts";
import { hasJobFailed } from "../../model/objects/workload_status.ts";
import { containersOf, isActive, isKind, isTopLevelWorkload, projectOf } from "../../model/objects/workloads.ts";
import { lastApplied } from "../../model/patch/last_applied.ts";
import { type Comparison, hazard } from "../facts/comparison.ts";
import { hasExited } from "../facts/exited.ts";

/**
 * Whether the one-off pod runs the same process as the service's workload. Either of these conditions is enough:
 * - The container names match, and the pod has `runsServiceCommandLabel`. This finds the pod even if the service's
 *   command has changed since the pod started.
 * - The commands match, and so do the container names or the images. This finds the pod even if the service was
 *   renamed.
 */
function runsSameProcess(pod: AnyObject, workload: AnyObject): boolean {
  const [podContainer] = containersOf(pod);
  const runsServiceCommand = pod.metadata?.labels?.[runsServiceCommandLabel] !== undefined;
  return containersOf(workload).some(
    ({ name, image, command = [], args = [] }) =>
      (runsServiceCommand && name === podContainer?.name) ||
      ((name === podContainer?.name || image === podContainer?.image) &&
        equalJson([command, args], [podContainer?.command ?? [], podContainer?.args ?? []])),
  );
}

/**
 * Returns a hazard (a risky change that the user must confirm) for each workload that is about to start while a one-off
 * pod runs the same process on the same volumes.
 */
export function oneOffHazards(objects: readonly LiveObject[], startingWorkloads: readonly LiveObject[]): Hazard[] {
  const pods = objects.filter(
    (one) => isKind(one, "Pod") && isActive(one) && one.object.metadata?.labels?.[oneOffLabel] !== undefined,
  );
  return startingWorkloads.flatMap((workload) => {
    const { name, namespace, object } = workload;
    const conflictingPod = pods.find(
      (pod) =>
        pod.namespace === namespace &&
        projectOf(pod) === projectOf(workload) &&
        storagePathsOverlap(writableVolumeKeys(pod.object), writableVolumeKeys(object)) &&
        runsSameProcess(pod.object, object),
    );
    if (conflictingPod === undefined) return [];
    const message = `${name} would start beside its one-off copy ${conflictingPod.name}, and both would write to the same data`;
    const remedy = `To stop the copy first, run: wherry delete pod ${conflictingPod.name} -n ${namespace}`;
    return [hazard("writer", [name, "run"], message, remedy)];
  });
}

/** Whether a deploy re-runs the finished Job, which it does if the Job failed or its spec changed. */
function willRerunJob(live: AnyObject, next: AnyObject): boolean {
  const spec = JSON.parse(JSON.stringify(next.spec));
  return hasJobFailed(live) || !equalJson(fieldOf(lastApplied(live), "spec"), spec);
}

/** Returns the one-off hazards for the workloads that a deploy would start. */
export function oneOffHazardsForDeploy({ observed, manifestsToApply, liveOf, options }: Comparison): Hazard[] {
  const startingWorkloads = manifestsToApply.filter((manifest) => {
    const live = liveOf(manifest);
    if (!isTopLevelWorkload(manifest) || !isActive(manifest)) return false;
    if (options.refreshesServices && live !== undefined && hasExited(observed, live.object)) return true;
    if (live === undefined || !isFinished(live.object)) return live === undefined || !isActive(live);
    return options.recreatedJobs?.includes(manifest.name) === true || willRerunJob(live.object, manifest.object);
  });
  return oneOffHazards(observed.objects, startingWorkloads);
}
