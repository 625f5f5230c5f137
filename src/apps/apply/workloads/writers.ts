/**
 * Delays the start of a workload while an "old writer" exists: a terminating pod that can still write to the workload's
 * volumes.
 */

import { resourcePath } from "../../../client/rest/api_connection.ts";
import { type AnyObject, findObject, readAnyList } from "../../../client/rest/object.ts";
import { sleep } from "../../../env/clock.ts";
import { daemonSetKind } from "../../../kinds/apps/daemon_set.ts";
import { deploymentKind } from "../../../kinds/apps/deployment.ts";
import { replicaSetKind } from "../../../kinds/apps/replica_set.ts";
import { statefulSetKind } from "../../../kinds/apps/stateful_set.ts";
import { jobKind } from "../../../kinds/batch/job.ts";
import { storagePathsOverlap } from "../../../kinds/core/pod/writable_data.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import { isForbidden } from "../../../kinds/meta/status_error.ts";
import { composeProjectLabel } from "../../../wherry_api/deploy/compose_label.ts";
import { type DeployContext, detailsHint } from "../../model/api/context.ts";
import { ownersOf, phaseOf } from "../../model/objects/fields.ts";
import { isFinished, isStopped } from "../../model/objects/stopped.ts";
import { isOwnedBy, podTemplateOf, writableVolumeKeys } from "../../model/objects/usage.ts";
import { containersOf } from "../../model/objects/workloads.ts";
import type { Workload } from "./outcome.ts";

const pollMs = 250;
const marginMs = 120_000;
/** An ordinary stop takes less than this, and needs no explanation. */
const quietMs = 5000;
const controllerKinds = [replicaSetKind, deploymentKind, daemonSetKind, statefulSetKind, jobKind];

const isTerminating = ({ metadata }: AnyObject) => metadata?.deletionTimestamp !== undefined;

/** How long to wait for one of the object's pods to exit: its grace period, plus a margin for a slow node. */
export const stopTimeoutMs = (object: AnyObject): number =>
  Number(podTemplateOf(object)?.spec.terminationGracePeriodSeconds ?? 30) * 1000 + marginMs;

/**
 * Waits until no old pod can write to the workload's volumes. Throws if such a pod outlives its grace period. `live` is
 * the workload's state before the deploy.
 */
export async function waitForOldVolumeWriters(
  context: DeployContext,
  manifest: Workload,
  live: AnyObject | undefined,
): Promise<void> {
  const { clock, signal } = context;
  const startMs = clock.monotonicMs();
  for (let hasReportedWait = false; ;) {
    const pod = await findOldWriter(context, manifest, live);
    if (pod === undefined) return;
    const name = pod.metadata?.name;
    const waitedMs = clock.monotonicMs() - startMs;
    if (waitedMs > stopTimeoutMs(pod))
      throw new Error(
        `it was not applied, because the container ${name} has not stopped and still uses its data. Its server may be down${detailsHint(context, `wherry get pods -o wide -n ${manifest.namespace}`)}`,
      );
    if (!hasReportedWait && waitedMs >= quietMs) {
      hasReportedWait = true;
      const writer = pod.metadata?.labels?.[composeProjectLabel] ? `the old ${containersOf(pod)[0]?.name}` : name;
      await context.report({
        type: "progress",
        text: `waiting for ${writer} to stop, because it uses a volume of ${manifest.name}`,
      });
    }
    await sleep(clock, pollMs, signal);
    signal?.throwIfAborted();
  }
}

async function findOldWriter(
  context: DeployContext,
  { namespace, object }: Workload,
  live: AnyObject | undefined,
): Promise<AnyObject | undefined> {
  const volumeKeys = writableVolumeKeys(object);
  if (volumeKeys.length === 0) return undefined;
  const { items } = await readAnyList(context.api, podKind, namespace, {}).catch((error: unknown) =>
    isForbidden(error) ? { items: [] } : Promise.reject(error),
  );
  const writers = items.filter((pod) => !isFinished(pod) && storagePathsOverlap(writableVolumeKeys(pod), volumeKeys));
  const isOwn = (pod: AnyObject) => live !== undefined && isOwnedBy(pod, live);
  // Ignore the workload's own old pods if a replacement pod is already running. Otherwise an old pod on an unreachable
  // node, which stays in Terminating indefinitely, would block every update.
  const hasRunningReplacement = writers.some((pod) => isOwn(pod) && !isTerminating(pod) && phaseOf(pod) === "Running");
  for (const pod of writers) {
    if (hasRunningReplacement && isOwn(pod)) continue;
    if (isTerminating(pod) || (await isAboutToStop(context, pod, volumeKeys))) return pod;
  }
  return undefined;
}

/** Whether the pod's controller was deleted, stopped or changed, so that the pod will be deleted shortly. */
async function isAboutToStop({ api }: DeployContext, pod: AnyObject, volumeKeys: readonly string[]): Promise<boolean> {
  let object = pod;
  // Follow the controller references up at most two levels, as from a pod to its ReplicaSet and then its Deployment.
  for (const _ of ["ReplicaSet", "Deployment"]) {
    const reference = ownersOf(object).find((one) => one.controller === true);
    const kind = controllerKinds.find((one) => one.kind === reference?.kind);
    if (kind === undefined) break;
    const path = resourcePath(kind, pod.metadata?.namespace, String(reference?.name));
    const owner = await findObject(api, path).catch((error: unknown) =>
      isForbidden(error) ? ("forbidden" as const) : Promise.reject(error),
    );
    if (owner === "forbidden") return false;
    if (owner === undefined || owner.metadata?.uid !== reference?.uid || isTerminating(owner)) return true;
    object = owner;
  }
  return (
    isStopped(object) || (object.kind !== "StatefulSet" && !storagePathsOverlap(writableVolumeKeys(object), volumeKeys))
  );
}
