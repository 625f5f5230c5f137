/**
 * Reads deployed workloads, and finds those that are failing or still rolling out. Workload health is computed in
 * diagnosis/.
 */

import { type RestClient, resourcePath } from "../../../client/rest/api_connection.ts";
import { type AnyObject, findObject, readList } from "../../../client/rest/object.ts";
import { daemonSetKind } from "../../../kinds/apps/daemon_set.ts";
import { deploymentKind } from "../../../kinds/apps/deployment.ts";
import { replicaSetKind } from "../../../kinds/apps/replica_set.ts";
import { statefulSetKind } from "../../../kinds/apps/stateful_set.ts";
import { cronJobKind } from "../../../kinds/batch/cron_job.ts";
import { jobKind } from "../../../kinds/batch/job.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import type { AnyKind } from "../../../kinds/kind.ts";
import { isForbidden } from "../../../kinds/meta/status_error.ts";
import { fieldOf } from "../../../lib/record.ts";
import type { Health } from "../../diagnosis/app_health.ts";
import { type ClusterObjects, clusterApps } from "../../diagnosis/apps.ts";
import { hasProblem } from "../../diagnosis/diagnosis.ts";
import type { RolloutStatus } from "../../diagnosis/observation.ts";
import { containerStatusesOf, hasCrashed, isReady, isWithinGracePeriod } from "../../diagnosis/pod_view.ts";
import { mustKeepRunning } from "../../wherry_api/deploy/built_images.ts";
import { hasCompleted } from "../../wherry_api/deploy/compose_settings.ts";
import { ingressOrServiceOutcome } from "../execute/ingress_service_outcome.ts";
import { keyOf, type ObjectRef, pickObjectRefFields } from "../manifest.ts";
import { containersOf } from "../record/workloads.ts";

/** A workload that is failing or not ready yet, or an Ingress or Service whose host or port is already in use. */
export interface RolloutIssue {
  readonly object: ObjectRef;
  readonly isFailing: boolean;
  readonly message: string;
  /** True if a Job or a pod has failed and will not be retried. */
  readonly isFinal?: boolean | undefined;
}

export interface LiveWorkload {
  readonly ref: ObjectRef;
  readonly object: AnyObject;
  readonly rollout?: RolloutStatus | undefined;
  /** Undefined if the caller may not list pods. */
  readonly health?: Health | undefined;
}

const kinds: readonly AnyKind[] = [deploymentKind, statefulSetKind, daemonSetKind, jobKind, cronJobKind, podKind];

export async function readWorkloads(
  api: RestClient,
  objects: readonly ObjectRef[],
  nowMs: number,
): Promise<LiveWorkload[]> {
  const found: LiveWorkload[] = [];
  for (const ref of objects) {
    const kind = kinds.find((one) => one.kind === ref.kind && one.apiVersion === ref.apiVersion);
    const object = kind && (await findObject(api, resourcePath(kind, ref.namespace, ref.name)));
    if (object !== undefined) found.push({ ref: pickObjectRefFields(ref), object });
  }
  const workloads: LiveWorkload[] = [];
  for (const [namespace, namespaceWorkloads] of Map.groupBy(found, ({ ref }) => ref.namespace)) {
    const podsAndReplicaSets = await Promise.all([
      readList(api, podKind, namespace),
      readList(api, replicaSetKind, namespace),
    ]).catch((error: unknown) => (isForbidden(error) ? undefined : Promise.reject(error)));
    const [pods = [], replicaSets = []] = podsAndReplicaSets ?? [];
    const objectsOfKind = (kind: string) =>
      namespaceWorkloads.filter(({ ref }) => ref.kind === kind).map(({ object }) => object);
    // Safe cast: each object was read from the path of its kind.
    const lists = {
      deployments: objectsOfKind("Deployment"),
      statefulSets: objectsOfKind("StatefulSet"),
      daemonSets: objectsOfKind("DaemonSet"),
      jobs: objectsOfKind("Job"),
    } as unknown as ClusterObjects;
    const apps = clusterApps({ ...lists, pods, replicaSets, cronJobs: [], services: [], ingresses: [] }, nowMs);
    for (const workload of namespaceWorkloads) {
      const health = apps.find(({ uid }) => uid === workload.object.metadata?.uid)?.status;
      workloads.push({ ...workload, rollout: health?.rollout, health: podsAndReplicaSets && health });
    }
  }
  return workloads;
}

/**
 * The grace period after an apply, during which crashes are not reported as failures. A container may exit a few times
 * until its dependencies are up.
 */
const startupGraceMs = 45_000;

/**
 * Returns the workloads that are failing or not ready.
 *
 * A Compose service with a port is a server, so even an exit with code 0 is a failure. By default, this rule applies
 * only to services whose image was built in the cluster. `portsMustServe` extends it to all services.
 */
export function rolloutIssuesOf(
  workloads: readonly LiveWorkload[],
  appliedAt: string,
  nowMs: number,
  { portsMustServe = false } = {},
): RolloutIssue[] {
  return workloads.flatMap((workload): RolloutIssue[] => {
    const { ref: object, rollout, health } = workload;
    if (isExitedServer(workload, portsMustServe))
      return [
        { object, isFailing: !isWithinGracePeriod(appliedAt, nowMs, startupGraceMs), message: exitedServerMessage },
      ];
    if (rollout?.state === "stalled") return [{ object, isFailing: true, message: rollout.reason }];
    if (health !== undefined && isBroken(health, nowMs)) {
      const isFailing = health.state === "failed" || !isWithinGracePeriod(appliedAt, nowMs, startupGraceMs);
      return [{ object, isFailing, message: health.reason ?? "", ...(health.state === "failed" && { isFinal: true }) }];
    }
    if (rollout?.state === "progressing") return [{ object, isFailing: false, message: rollout.reason }];
    const isStarting = health?.state === "starting" && health.ready < health.wanted;
    return isStarting ? [{ object, isFailing: false, message: "its pods are starting" }] : [];
  });
}

const exitedServerMessage = 'it has a port, but has exited with 0. If it is a one-shot step, set restart: "no"';

/** Whether a Compose service that is expected to keep running has exited with 0. */
function isExitedServer({ object, health }: LiveWorkload, portsMustServe: boolean): boolean {
  const isServer = portsMustServe && containersOf(object).some(({ ports }) => ports?.length);
  if (!isServer && !mustKeepRunning(fieldOf(object, "spec", "minReadySeconds"), containersOf(object))) return false;
  const imagesOf = (one: AnyObject) =>
    containersOf(one)
      .map(({ image }) => image)
      .join();
  return health?.pods.some((pod) => hasCompleted(pod) && imagesOf(pod) === imagesOf(object)) === true;
}

/**
 * Returns the permanent failures in `earlier` whose workloads no longer exist. For example, a failed Job must still be
 * reported after ttlSecondsAfterFinished has deleted it.
 */
export function failuresOfDeletedWorkloads(
  earlier: readonly RolloutIssue[] = [],
  workloads: readonly LiveWorkload[],
): RolloutIssue[] {
  return earlier.filter(({ object, isFinal }) => isFinal && !workloads.some(({ ref }) => keyOf(ref) === keyOf(object)));
}

/**
 * Whether the app is failing right now. The health state alone does not show this, because it stays "degraded" for a
 * while after the app has recovered.
 */
function isBroken({ state, ready, wanted, failingPods }: Health, nowMs: number): boolean {
  if (!hasProblem(state)) return false;
  const isUnstable = (pod: Health["pods"][number]) =>
    (!isReady(pod) && pod.status.phase !== "Failed") ||
    containerStatusesOf(pod).some(
      (one) => hasCrashed(one) && isWithinGracePeriod(one.state?.running?.startedAt, nowMs, 10_000),
    );
  return state === "failed" || ready < wanted || failingPods.some(isUnstable);
}

/** Returns a failure for each Ingress or Service whose host or port is already in use elsewhere. */
export async function hostAndPortConflicts(api: RestClient, objects: readonly ObjectRef[]): Promise<RolloutIssue[]> {
  const conflicts: RolloutIssue[] = [];
  for (const object of objects) {
    const outcome = await ingressOrServiceOutcome(api, object);
    if (typeof outcome !== "string")
      conflicts.push({ object: pickObjectRefFields(object), isFailing: true, message: outcome.problem });
  }
  return conflicts;
}
