/**
 * Waits for workloads to become ready after a manual rollback. A normal deploy uses different rules for waiting (see
 * DESIGN.md).
 */

import { resourcePath } from "../../../client/rest/api_connection.ts";
import { type AnyObject, findObject } from "../../../client/rest/object.ts";
import { sleep } from "../../../env/clock.ts";
import { fieldOf } from "../../../lib/record.ts";
import type { DeployContext } from "../context.ts";
import { isCompleted } from "../execute/outcome.ts";
import type { Manifest } from "../manifest.ts";
import { findByKindAndName, isKind, projectOf } from "../record/workloads.ts";
import { waitForObject } from "../wait.ts";
import { isPodReady, isStatusCurrent, minReadyDurationMs, replicaCountsOf } from "../workload_status.ts";
import { containerStatuses, currentPodsOf, listWorkloads } from "./pods.ts";

/** Whether all pods have the current version and are ready. */
function isReady(workload: AnyObject | undefined): boolean {
  if (workload === undefined) return false;
  const { desired, total, updated, available } = replicaCountsOf(workload);
  const hasNoExtraPods = workload.kind === "DaemonSet" || total === desired;
  return isStatusCurrent(workload) && updated === desired && available === desired && hasNoExtraPods;
}

/** Returns a string that changes if a pod of the workload is replaced or restarted, or becomes ready or unready. */
async function podStateFingerprint({ api }: DeployContext, { kind, namespace = "", name }: Manifest): Promise<string> {
  const { objects } = await listWorkloads(api, namespace);
  const workload = findByKindAndName(objects, kind.kind, namespace, name);
  const states = (workload === undefined ? [] : currentPodsOf(objects, workload)).map((pod) => [
    pod.metadata?.uid,
    isPodReady(pod),
    containerStatuses(pod).map((status) => fieldOf(status, "restartCount")),
  ]);
  return JSON.stringify(states);
}

async function waitUntilStablyReady(context: DeployContext, workload: Manifest, timeoutMs: number): Promise<boolean> {
  const { clock, signal } = context;
  const untilMs = clock.monotonicMs() + timeoutMs;
  const isDone = async (live: AnyObject | undefined) =>
    isReady(live) || (projectOf(workload) !== undefined && (await isCompleted(context, workload)));
  do {
    if (!(await waitForObject(context, workload, Math.max(1000, untilMs - clock.monotonicMs()), isDone))) return false;
    const before = await podStateFingerprint(context, workload);
    await sleep(clock, minReadyDurationMs, signal);
    signal?.throwIfAborted();
    const live = await findObject(context.api, resourcePath(workload.kind, workload.namespace, workload.name));
    if ((await isDone(live)) && before === (await podStateFingerprint(context, workload))) return true;
  } while (clock.monotonicMs() < untilMs);
  return false;
}

/**
 * Waits up to `timeoutMs` for the workloads to become ready and stay ready, and returns those that did not. A Compose
 * service that has run to completion counts as ready.
 */
export async function waitAndListUnready(
  context: DeployContext,
  manifests: readonly Manifest[],
  timeoutMs: number,
): Promise<Manifest[]> {
  const workloads = manifests.filter((one) => isKind(one, "Deployment", "StatefulSet", "DaemonSet"));
  const results = await Promise.all(workloads.map((one) => waitUntilStablyReady(context, one, timeoutMs)));
  return workloads.filter((_, index) => !results[index]);
}
