/** Reads deployed workloads with their pods and their health, for judge.ts. */
import { type RestClient, resourcePath } from "../../../client/rest/api_connection.ts";
import { type AnyObject, findObject } from "../../../client/rest/object.ts";
import type { Health } from "../../../health/diagnosis/app_health.ts";
import { type ClusterObjects, clusterApps } from "../../../health/diagnosis/apps.ts";
import type { RolloutStatus } from "../../../health/diagnosis/observation.ts";
import { daemonSetKind } from "../../../kinds/apps/daemon_set.ts";
import { deploymentKind } from "../../../kinds/apps/deployment.ts";
import { replicaSetKind } from "../../../kinds/apps/replica_set.ts";
import { statefulSetKind } from "../../../kinds/apps/stateful_set.ts";
import { cronJobKind } from "../../../kinds/batch/cron_job.ts";
import { jobKind } from "../../../kinds/batch/job.ts";
import { type Pod, podKind } from "../../../kinds/core/pod.ts";
import type { AnyKind, Observed } from "../../../kinds/kind.ts";
import { composeProjectLabel } from "../../../wherry_api/deploy/compose_label.ts";
import type { LiveObject } from "../objects/manifest.ts";
import { type ObjectRef, refOf } from "../objects/manifest.ts";
import { isKind, projectOf } from "../objects/workloads.ts";
import { LiveObjects } from "../record/live_objects.ts";
import { currentPodsOf } from "../releases/pods.ts";

export interface LiveWorkload {
  readonly ref: ObjectRef;
  readonly object: AnyObject;
  readonly rollout?: RolloutStatus | undefined;
  /** Undefined if the pods were not read. */
  readonly health?: Health | undefined;
  /** The pods that have the current template, and are not being deleted. Undefined if the pods were not read. */
  readonly currentPods?: readonly Observed<Pod>[] | undefined;
}

const kinds: readonly AnyKind[] = [deploymentKind, statefulSetKind, daemonSetKind, jobKind, cronJobKind, podKind];

export const workloadKindOf = (ref: ObjectRef): AnyKind | undefined =>
  kinds.find((one) => one.kind === ref.kind && one.apiVersion === ref.apiVersion);

/** Skips the objects that are missing or are not workloads. The pods are left out if the caller may not list them. */
export async function readWorkloads(
  api: RestClient,
  objects: readonly ObjectRef[],
  nowMs: number,
): Promise<LiveWorkload[]> {
  const found: LiveObject[] = [];
  for (const ref of objects) {
    const kind = workloadKindOf(ref);
    const object = kind && (await findObject(api, resourcePath(kind, ref.namespace, ref.name)));
    if (kind && object) found.push({ kind, namespace: ref.namespace, name: ref.name, object });
  }
  const result: LiveWorkload[] = [];
  for (const [namespace, workloads] of Map.groupBy(found, (one) => one.namespace)) {
    // Read the pods after the workloads, so that they are at least as recent as the workloads' status.
    const live = new LiveObjects(api);
    await live.list(
      [podKind, replicaSetKind].map((kind) => ({ kind, namespace, labelSelector: selectorOf(workloads) })),
    );
    const all = [...workloads.filter((one) => !isKind(one, "Pod")), ...live.objects];
    const listOf = (kind: string) => all.flatMap((one) => (isKind(one, kind) ? one.object : []));
    const lists = {
      deployments: listOf("Deployment"),
      statefulSets: listOf("StatefulSet"),
      daemonSets: listOf("DaemonSet"),
      jobs: listOf("Job"),
      pods: listOf("Pod"),
      replicaSets: listOf("ReplicaSet"),
    };
    // Safe casts: each object was read from the path of its kind.
    const apps = clusterApps(
      { ...(lists as unknown as ClusterObjects), cronJobs: [], services: [], ingresses: [] },
      nowMs,
      { countsEveryCrash: true },
    );
    const podsOf = (workload: LiveObject) => currentPodsOf(all, workload) as unknown as Observed<Pod>[];
    for (const workload of workloads) {
      const { object } = workload;
      const health = apps.find(({ uid }) => uid === object.metadata?.uid)?.ownStatus;
      const pods = live.unreadable.length === 0 && { health, currentPods: podsOf(workload) };
      result.push({ ref: refOf(workload), object, rollout: health?.rollout, ...pods });
    }
  }
  return result;
}

/** Narrows the list of pods for a single Compose service, because a deploy waits for each of its services in turn. */
function selectorOf([workload, other]: readonly LiveObject[]): string | undefined {
  const project = workload && other === undefined && !isKind(workload, "Pod") ? projectOf(workload) : undefined;
  return project && `${composeProjectLabel}=${project},app.kubernetes.io/name=${workload?.name}`;
}
