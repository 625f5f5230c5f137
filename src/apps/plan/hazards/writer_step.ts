/** Detects a start of a service while the one-shot step that it was stopped for still runs, as after Ctrl-C. */
import { stoppedForAnnotation } from "../../../wherry_api/deploy/compose_label.ts";
import type { Hazard } from "../../model/objects/hazard.ts";
import type { LiveObject } from "../../model/objects/manifest.ts";
import { isFinished, isStopped } from "../../model/objects/stopped.ts";
import { findByKindAndName, isActive, isTopLevelWorkload, targetKey } from "../../model/objects/workloads.ts";
import { type Comparison, hazard } from "../facts/comparison.ts";
import { podsOwnedBy } from "../facts/exited.ts";
import type { ClusterSnapshot } from "../facts/plan.ts";

/** Whether the one-shot step runs, or is about to. Its pods count, because a Job's status follows them with a delay. */
export function isStepRunning(observed: ClusterSnapshot, step: LiveObject): boolean {
  const pods = podsOwnedBy(observed, step.object);
  return isActive(step) && (pods.length === 0 || !pods.every(({ object }) => isFinished(object)));
}

/** The running steps that a deploy has stopped the service for, even if a user has stopped it too since. */
export function runningStepsOf(observed: ClusterSnapshot, { namespace, object }: LiveObject): LiveObject[] {
  const steps = (isStopped(object) && object.metadata?.annotations?.[stoppedForAnnotation]?.split(",")) || [];
  return steps.flatMap((text) => {
    const [kind = "", name] = text.split("/");
    const step = findByKindAndName(observed.objects, kind, namespace, name);
    return step !== undefined && isStepRunning(observed, step) ? [step] : [];
  });
}

export function runningStepHazard(service: LiveObject, { kind, namespace, name }: LiveObject): Hazard {
  const message = `${service.name} would start before ${name} has ended, which is still changing its data`;
  const remedy = `Try again when ${name} has ended. If it hangs, end it with: wherry delete ${kind.singular}/${name} -n ${namespace} --cascade=foreground`;
  return hazard("writer", [service.name, name], message, remedy);
}

/** A step that the deploy applies is no hazard: it is waited for, or replaced by a corrected one. */
export function runningStepHazards({ observed, manifestsToApply, liveOf }: Comparison): Hazard[] {
  const applied = manifestsToApply.map(targetKey);
  return manifestsToApply.flatMap((manifest) => {
    const live = liveOf(manifest);
    if (live === undefined || !isTopLevelWorkload(manifest) || !isActive(manifest)) return [];
    return runningStepsOf(observed, live)
      .filter((step) => !applied.includes(targetKey(step)))
      .map((step) => runningStepHazard(live, step));
  });
}
