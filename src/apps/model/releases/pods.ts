/** Finds the pods of a workload's current version, and the images that they run. */

import type { RestClient } from "../../../client/rest/api_connection.ts";
import type { AnyObject } from "../../../client/rest/object.ts";
import { daemonSetKind } from "../../../kinds/apps/daemon_set.ts";
import { deploymentKind } from "../../../kinds/apps/deployment.ts";
import { replicaSetKind } from "../../../kinds/apps/replica_set.ts";
import { statefulSetKind } from "../../../kinds/apps/stateful_set.ts";
import { cronJobKind } from "../../../kinds/batch/cron_job.ts";
import { jobKind } from "../../../kinds/batch/job.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import { equalJson } from "../../../lib/json/fields.ts";
import { fieldOf } from "../../../lib/record.ts";
import { hasCompleted } from "../../../wherry_api/deploy/compose_settings.ts";
import { exactImageOf } from "../../../wherry_api/deploy/exact_images.ts";
import { type ContainerStatus, initStatusesOf, mainStatusesOf, nodeNameOf, templateOf } from "../objects/fields.ts";
import type { LiveObject } from "../objects/manifest.ts";
import { refOf } from "../objects/manifest.ts";
import { isOwnedBy, podTemplateOf } from "../objects/usage.ts";
import { isStatusCurrent } from "../objects/workload_status.ts";
import { containersOf, isKind, projectOf } from "../objects/workloads.ts";
import { LiveObjects } from "../record/live_objects.ts";
import { type Release, ReleaseImage } from "./release.ts";
import { kindAndName } from "./scope.ts";

const workloadKinds = [deploymentKind, replicaSetKind, statefulSetKind, daemonSetKind, jobKind, cronJobKind, podKind];

/** Lists the workloads and pods of a namespace. Skips the kinds that the caller may not list. */
export async function listWorkloads(api: RestClient, namespace: string): Promise<LiveObjects> {
  const live = new LiveObjects(api);
  await live.list(workloadKinds.map((kind) => ({ kind, namespace })));
  return live;
}

export const findWorkload = (objects: readonly LiveObject[], workloadKey: string): LiveObject | undefined =>
  objects.find((one) => kindAndName(refOf(one)) === workloadKey);

export const containerStatuses = (pod: AnyObject): ContainerStatus[] => [
  ...initStatusesOf(pod),
  ...mainStatusesOf(pod),
];

/** The pods of all versions of the workload. */
export function podsOf(objects: readonly LiveObject[], workload: LiveObject): AnyObject[] {
  if (isKind(workload, "Pod")) return [workload.object];
  return objects.filter((one) => isKind(one, "Pod") && isOwnedBy(one.object, workload.object)).map((one) => one.object);
}

export function currentPodsOf(objects: readonly LiveObject[], workload: LiveObject): AnyObject[] {
  const { object } = workload;
  const status = (key: string) => fieldOf(object, "status", key);
  const pods = podsOf(objects, workload).filter(({ metadata }) => metadata?.deletionTimestamp === undefined);
  if (isKind(workload, "Pod", "Job")) return pods;
  if (!isStatusCurrent(object)) return [];
  if (isKind(workload, "StatefulSet"))
    return pods.filter(({ metadata }) => metadata?.labels?.["controller-revision-hash"] === status("updateRevision"));
  const generation = object.metadata?.annotations?.["deprecated.daemonset.template.generation"];
  if (isKind(workload, "DaemonSet"))
    return pods.filter(({ metadata }) => metadata?.labels?.["pod-template-generation"] === generation);
  // Compare the templates too, because the revision changes only when the old pods of the Recreate strategy are gone.
  const versionOf = (one: AnyObject) => [
    one.metadata?.annotations?.["deployment.kubernetes.io/revision"],
    templateOf(one)?.spec,
    templateOf(one)?.metadata?.annotations ?? {},
  ];
  const replicaSet = objects.find(
    (one) =>
      isKind(one, "ReplicaSet") && isOwnedBy(one.object, object) && equalJson(versionOf(one.object), versionOf(object)),
  );
  return pods.filter((pod) => replicaSet !== undefined && isOwnedBy(pod, replicaSet.object));
}

/**
 * Returns the container's image as Docker's image ID or the registry's digest. Undefined if the container has not been
 * created.
 */
export function imageIdOf(pod: AnyObject, container: string): string | undefined {
  const status = containerStatuses(pod).find((one) => one.name === container);
  return String(status?.imageID ?? "").replace("docker://", "") || undefined;
}

/** Fills in the exact images, and the IDs from current pods that run the same image name and tag. */
export function withImageIds(images: readonly ReleaseImage[], objects: readonly LiveObject[]): ReleaseImage[] {
  return images.map((recorded) => {
    const exact = recorded.exact ?? exactImageOf(findWorkload(objects, recorded.workload)?.object, recorded.image);
    const entry = { ...recorded, exact };
    const workload = entry.id === undefined ? findWorkload(objects, entry.workload) : undefined;
    const hasSameImage = (pod: AnyObject) =>
      containersOf(pod).some(({ name, image }) => name === entry.container && image === entry.image);
    const pods = workload === undefined ? [] : currentPodsOf(objects, workload);
    const pod = pods.find((one) => hasSameImage(one) && imageIdOf(one, entry.container) !== undefined);
    const entryWithId = pod && {
      ...entry,
      id: imageIdOf(pod, entry.container),
      node: nodeNameOf(pod),
    };
    return ReleaseImage.safeParse(entryWithId).data ?? entry;
  });
}

/**
 * Lists the release's Compose services that have run to completion (exit code 0), such as a migration. A service with a
 * port is never listed, because it is expected to keep running. A service without current pods is listed only if the
 * release already records it as completed.
 */
function completedServices({ images, completed = [] }: Release, objects: readonly LiveObject[]): string[] {
  return [...new Set(images.map(({ workload }) => workload))].filter((workloadKey) => {
    const workload = findWorkload(objects, workloadKey);
    if (workload === undefined || currentPodsOf(objects, workload).length === 0) return completed.includes(workloadKey);
    if (!isKind(workload, "Deployment") || projectOf(workload) === undefined) return false;
    // Safe cast: the server has validated the pods.
    const pods = currentPodsOf(objects, workload) as unknown as Parameters<typeof hasCompleted>[0][];
    const hasPort = containersOf(workload.object).some(({ ports }) => ports?.length);
    return !hasPort && pods.every(hasCompleted);
  });
}

/**
 * Adds the pods' image IDs and the completed services to the release. This is a separate step, because a deploy can
 * finish before its containers start or exit.
 */
export const withPodStates = (release: Release, objects: readonly LiveObject[]): Release => ({
  ...release,
  images: withImageIds(release.images, objects),
  completed: completedServices(release, objects),
});

/**
 * Whether the workload is a one-time task, such as a migration. Rolling it back to `release` would run the task again.
 */
export function isOneShotWorkload(workload: LiveObject, release: Release): boolean {
  if (isKind(workload, "Pod")) return (podTemplateOf(workload.object)?.spec.restartPolicy ?? "Always") !== "Always";
  return isKind(workload, "Job") || release.completed?.includes(kindAndName(refOf(workload))) === true;
}
