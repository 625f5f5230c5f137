/**
 * Deletes the pods that block a StatefulSet's rollback. A StatefulSet does not replace a pod that is not ready, even
 * after its template is reverted. Kubernetes documents this under "Forced rollback".
 */

import type { AnyObject } from "../../../client/rest/object.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import { isConflict, isForbidden, isNotFound } from "../../../kinds/meta/status_error.ts";
import { fieldOf, listAt } from "../../../lib/record.ts";
import { noteOf } from "../../../wherry_api/deploy/note.ts";
import type { DeployContext } from "../../model/api/context.ts";
import { deleteObject } from "../../model/api/objects.ts";
import { waitForObject } from "../../model/api/wait.ts";
import type { Manifest } from "../../model/objects/manifest.ts";
import { isPodReady, isStatusCurrent } from "../../model/objects/workload_status.ts";
import { findByKindAndName, isKind } from "../../model/objects/workloads.ts";
import { listWorkloads, podsOf } from "../../model/releases/pods.ts";

const controllerTimeoutMs = 30_000;

const isGoneOrStatusCurrent = (statefulSet: AnyObject | undefined) =>
  statefulSet === undefined || isStatusCurrent(statefulSet);

/** Whether the pod is due for an update by the StatefulSet, but is not ready. */
function isStuck(statefulSet: AnyObject, pod: AnyObject): boolean {
  const [strategy] = listAt(statefulSet, "spec", "updateStrategy");
  const { name = "", labels, deletionTimestamp } = pod.metadata ?? {};
  const index = Number(name.split("-").at(-1)) - Number(fieldOf(statefulSet, "spec", "ordinals", "start") ?? 0);
  return (
    fieldOf(strategy, "type") !== "OnDelete" &&
    index >= Number(fieldOf(strategy, "rollingUpdate", "partition") ?? 0) &&
    labels?.["controller-revision-hash"] !== fieldOf(statefulSet, "status", "updateRevision") &&
    deletionTimestamp === undefined &&
    !isPodReady(pod)
  );
}

/**
 * Deletes the stuck pods of the StatefulSets in `manifests`. The deletion is graceful, so a replacement starts only
 * after the old pod has stopped.
 */
export async function deleteStuckPods(context: DeployContext, manifests: readonly Manifest[]): Promise<void> {
  for (const manifest of manifests.filter((one) => isKind(one, "StatefulSet"))) {
    const { namespace = "" } = manifest;
    await waitForObject(context, manifest, controllerTimeoutMs, isGoneOrStatusCurrent);
    const { objects } = await listWorkloads(context.api, namespace);
    const statefulSet = findByKindAndName(objects, "StatefulSet", namespace, manifest.name);
    if (statefulSet === undefined || !isGoneOrStatusCurrent(statefulSet.object)) continue;
    for (const pod of podsOf(objects, statefulSet).filter((one) => isStuck(statefulSet.object, one))) {
      const { name = "", uid } = pod.metadata ?? {};
      try {
        await deleteObject(context.api, { kind: podKind, namespace, name }, { uid });
        await context.report({ type: "progress", text: `replacing the pod ${name}, which is not ready` });
      } catch (error) {
        if (isForbidden(error))
          await context.report(noteOf`PodNotRestored: the pod ${name} is not restored until it is deleted`);
        else if (!isNotFound(error) && !isConflict(error)) throw error;
      }
    }
  }
}
