/** Decides whether a release has taken the place of the version before it. Pure. */

import type { AnyObject } from "../../../client/rest/object.ts";
import { isCandidate } from "../../../wherry_api/deploy/gate.ts";
import { describeLive, mayBeStore } from "../../../wherry_api/deploy/service_description.ts";
import { type LiveObject, refOf } from "../../model/objects/manifest.ts";
import { isFinished } from "../../model/objects/stopped.ts";
import { isPodReady } from "../../model/objects/workload_status.ts";
import { containersOf, findByKindAndName } from "../../model/objects/workloads.ts";
import type { Trial } from "../../model/releases/open_trial.ts";
import { podsOf } from "../../model/releases/pods.ts";
import type { Release } from "../../model/releases/release.ts";
import { kindAndName } from "../../model/releases/scope.ts";

/** Whether a rollback would put old code to work again in a service, instead of only withdrawing new pods. */
export function hasReplacedVersion(trial: Trial, fallback: Release, objects: readonly LiveObject[]): boolean {
  return trial.workloads.some(({ apiVersion, kind, namespace, name }) => {
    const workload = findByKindAndName(objects, kind, namespace, name);
    if (workload === undefined || apiVersion !== "apps/v1") return false;
    const isAdded = !fallback.images.some((one) => one.workload === kindAndName(refOf(workload)));
    const pods = podsOf(objects, workload);
    if (isAdded || isDatabase(workload.object, pods)) return false;
    const isNew = (pod: AnyObject) => `${pod.metadata?.creationTimestamp}` >= trial.startedAt;
    const newPods = pods.filter(isNew);
    const keepsOldPod = pods.some((pod) => !isNew(pod) && !isFinished(pod) && !pod.metadata?.deletionTimestamp);
    return keepsOldPod ? newPods.some((pod) => isPodReady(pod) && !isCandidate(pod)) : newPods.length > 0;
  });
}

const isDatabase = (workload: AnyObject, pods: readonly AnyObject[]) =>
  containersOf(workload).every((container) =>
    mayBeStore({ image: container.image, description: describeLive(workload, container, pods) }),
  );
