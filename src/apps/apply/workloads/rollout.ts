/**
 * Waits until a service is fully rolled out. A deploy publishes a new port or route only after the rollout. Publishing
 * it earlier would expose the previous version, which may lack a protection such as authentication.
 */

import type { AnyObject } from "../../../client/rest/object.ts";
import { whyCommand } from "../../../health/diagnosis/command_text.ts";
import { type CheckedPlan, liveObject } from "../../check/dry_run.ts";
import { type DeployContext, detailsHint } from "../../model/api/context.ts";
import { waitForObject } from "../../model/api/wait.ts";
import { keyOf, type Manifest, refOf } from "../../model/objects/manifest.ts";
import { hasFailed, readinessOf } from "../../model/readiness/judge.ts";
import type { FindFault } from "./faults.ts";
import { awaitOutcome, judgeWorkload } from "./outcome.ts";

const progressMessageDelayMs = 5000;
const defaultTimeoutMs = 5 * 60_000;
const replacementTimeoutMs = 30_000;

const hasOnlyCurrentPods = (workload: Manifest, object: AnyObject | undefined) =>
  object === undefined || !readinessOf({ ref: refOf(workload), object }, 0).hasOldPods;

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
    hasOnlyCurrentPods(workload, liveObject(observed, workload))
  );
}

/**
 * Waits until the workload has no pods of a previous version. Throws after `timeoutMs`, or if the new pods cannot start
 * or keep crashing.
 */
export async function waitForRollout(
  context: DeployContext,
  workload: Manifest,
  findFault: FindFault,
  timeoutMs = defaultTimeoutMs,
): Promise<void> {
  const { name, namespace } = workload;
  const appliedAtMs = context.clock.now();
  const deadlineMs = context.clock.monotonicMs() + timeoutMs;
  const isDone = (object: AnyObject | undefined) => hasOnlyCurrentPods(workload, object);
  if (await waitForObject(context, workload, progressMessageDelayMs, isDone)) return;
  await context.report({ type: "progress", text: `waiting for the new version of ${name} before it is published` });
  const check = async () => {
    const { hasOldPods, failure, obstacle, refusal } = (await judgeWorkload(context, workload)) ?? {};
    if (!hasOldPods) return "ok";
    const fault = await findFault(workload);
    if (fault !== undefined) return { problem: fault };
    if (refusal?.isLasting) return { problem: refusal.message };
    return failure && hasFailed(failure, appliedAtMs) ? { problem: failure.message } : (obstacle ?? "pending");
  };
  const outcome = await awaitOutcome(context, check, deadlineMs);
  if (outcome === "ok") return;
  const cause = outcome === "pending" ? "" : ` (${outcome.problem})`;
  throw new Error(
    `it was not applied, because it would publish the previous version of ${name}${cause}${detailsHint(context, whyCommand(name, namespace, workload.object))}`,
  );
}

/** Waits up to 30 s for the old pods to stop. Reports a note and resolves to false if they are still running. */
export async function waitForOldPodsToStop(context: DeployContext, workload: Manifest): Promise<boolean> {
  const { namespace, name } = workload;
  const check = async () => {
    const { hasOldPods, failure } = (await judgeWorkload(context, workload)) ?? {};
    return !hasOldPods ? "ok" : failure?.type === "exited" ? { problem: "has exited" } : "pending";
  };
  const outcome = await awaitOutcome(context, check, context.clock.monotonicMs() + replacementTimeoutMs);
  if (outcome === "ok") return true;
  const { refusal } = (await judgeWorkload(context, workload)) ?? {};
  const cause =
    outcome === "pending"
      ? "is not ready yet. If it does not listen on its declared port, give it a healthcheck"
      : outcome.problem;
  const text = refusal
    ? `${name} still runs its previous version: ${refusal.message}`
    : `${name} still runs its previous version, because the new one ${cause}${detailsHint(context, whyCommand(name, namespace, workload.object))}`;
  await context.report({ type: "note", code: "OldVersionRuns", text });
  return false;
}
