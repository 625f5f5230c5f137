/**
 * Waits until a service is fully rolled out. A deploy publishes a new port or route only after the rollout. Publishing
 * it earlier would expose the previous version, which may lack a protection such as authentication.
 */
import { resourcePath } from "../../../client/rest/api_connection.ts";
import { type AnyObject, findObject } from "../../../client/rest/object.ts";
import type { DeployContext } from "../context.ts";
import { type CheckedPlan, liveObject } from "../dry_run.ts";
import { keyOf, type Manifest, refOf } from "../manifest.ts";
import { waitForObject } from "../wait.ts";
import { isStatusCurrent, replicaCountsOf } from "../workload_status.ts";
import { awaitOutcome, describeCrashLoopOrExit, hasExitedContainer, workloadOutcome } from "./outcome.ts";

const [progressMessageDelayMs, defaultTimeoutMs] = [5000, 5 * 60_000];
/**
 * How long to tolerate crashes of the new version before giving up on the rollout. A service may crash at first, for
 * example until its database is up.
 */
const crashGraceMs = 30_000;
const replacementTimeoutMs = 30_000;

/**
 * Whether all pods have the current version. Terminating pods do not count, because they get no new connections. Always
 * true for a Job, because a changed Job is deleted and re-created.
 */
function hasOnlyCurrentPods(workload: AnyObject | undefined): boolean {
  if (workload === undefined || workload.kind === "Job") return true;
  const { total, updated } = replicaCountsOf(workload);
  return isStatusCurrent(workload) && total === updated;
}

/**
 * Matches the fields that can change without affecting how the pods behave: the replica count, and the pod annotations
 * that were converted from Compose labels for Traefik or Caddy.
 */
const ignoredFieldPattern = /^spec\.(replicas$|template\.metadata\.annotations\W+(traefik\.|caddy))/;

/** Whether the workload's pods are already of the version that the plan applies. */
export function isUpToDate({ observed, decisions, preview }: CheckedPlan, workload: Manifest): boolean {
  const [, decision] = [...decisions].find(([step]) => step.type === "apply" && step.manifest === workload) ?? [];
  const change = preview.changes.find(({ object }) => keyOf(object) === keyOf(refOf(workload)));
  if (change === undefined || change.action === "replace" || decision?.mustRestart) return false;
  return (
    change.fields.every(({ path }) => ignoredFieldPattern.test(path)) &&
    hasOnlyCurrentPods(liveObject(observed, workload))
  );
}

/**
 * Waits until the workload has no pods of an earlier version. Throws after `timeoutMs`, or if the new pods cannot
 * start or keep crashing.
 */
export async function waitForRollout(
  context: DeployContext,
  workload: Manifest,
  timeoutMs = defaultTimeoutMs,
): Promise<void> {
  const { name, namespace } = workload;
  const deadlineMs = context.clock.monotonicMs() + timeoutMs;
  if (await waitForObject(context, workload, progressMessageDelayMs, hasOnlyCurrentPods)) return;
  await context.report({ type: "progress", text: `waiting for the new version of ${name} before it is published` });
  const outcome = await awaitOutcome(context, () => workloadOutcome(context, workload), deadlineMs);
  // A string outcome is "ok" or "pending", which means that no problem was found so far.
  if (typeof outcome === "string")
    do {
      const waitMs = Math.min(crashGraceMs, Math.max(1000, deadlineMs - context.clock.monotonicMs()));
      if (await waitForObject(context, workload, waitMs, hasOnlyCurrentPods)) return;
    } while (
      context.clock.monotonicMs() < deadlineMs &&
      (await describeCrashLoopOrExit(context, workload)) === undefined
    );
  throw new Error(
    `it was not applied, because it would publish the previous version of ${name}. For details, run: wherry why ${name} -n ${namespace}`,
  );
}

/** Waits up to 30 s for a rolling update to stop the old pods. Reports a note if they are still running. */
export async function waitForOldPodsToStop(context: DeployContext, workload: Manifest): Promise<void> {
  const { kind, namespace, name } = workload;
  const check = async () => {
    if (hasOnlyCurrentPods(await findObject(context.api, resourcePath(kind, namespace, name)))) return "ok";
    return (await hasExitedContainer(context, workload)) ? { problem: "has exited" } : "pending";
  };
  const outcome = await awaitOutcome(context, check, context.clock.monotonicMs() + replacementTimeoutMs);
  if (outcome === "ok") return;
  const cause =
    outcome === "pending"
      ? "is not ready yet. If it does not listen on its declared port, give it a healthcheck"
      : outcome.problem;
  const text = `${name} still runs its previous version, because the new one ${cause}. For details, run: wherry why ${name} -n ${namespace}`;
  await context.report({ type: "note", text });
}
