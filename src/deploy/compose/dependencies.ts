import type { AnyObject } from "../../client/rest/object.ts";
import { dependsOnAnnotation } from "../../compose/context.ts";
import { jobKind } from "../../kinds/batch/job.ts";
import { isRecord } from "../../lib/record.ts";
import type { DeployContext } from "../context.ts";
import type { Manifest } from "../manifest.ts";
import { waitForObject } from "../wait.ts";
import { awaitOutcome, isWorkload, workloadOutcome } from "./outcome.ts";

/** How long to wait for a dependency, and when to suggest `wherry why`. */
const [dependencyTimeoutMs, hintDelayMs] = [5 * 60_000, 20_000];

/**
 * Waits for the `depends_on` conditions of a service, as `docker compose up` does. A late dependency may still become
 * ready; a failed one will not.
 */
export async function waitForDependencies(
  context: DeployContext,
  { object, namespace }: Manifest,
  all: readonly Manifest[],
  leftOut: ReadonlyMap<string, string>,
): Promise<"met" | "late" | { readonly failed: string }> {
  const text = object.metadata?.annotations?.[dependsOnAnnotation];
  const needs: unknown = text === undefined ? {} : JSON.parse(text);
  if (!isRecord(needs)) return "met";
  let isLate = false;
  for (const [name, condition] of Object.entries(needs)) {
    let failed = leftOut.get(name);
    if (failed !== undefined) return { failed };
    const isEnd = condition === "service_completed_successfully";
    const needed = all.find((one) => one.name === name && isWorkload(one));
    if (needed === undefined) continue;
    const { kind } = needed;
    let isAnnounced = false;
    const hint = context.clock.schedule(hintDelayMs, () => {
      void context.report({
        type: "progress",
        text: `still waiting for ${name}. For details, run: wherry why ${name} -n ${namespace}`,
      });
    });
    const untilMs = context.clock.monotonicMs() + dependencyTimeoutMs;
    const start = await awaitOutcome(context, () => workloadOutcome(context, needed), untilMs);
    if (typeof start !== "string") {
      hint.cancel();
      await context.report({ type: "error", text: `${name}: ${start.problem}` });
      return { failed: name };
    }
    const leftMs = Math.max(1000, untilMs - context.clock.monotonicMs());
    const isMet = await waitForObject(context, { kind, namespace, name }, leftMs, async (present) => {
      const status = isRecord(present?.status) ? present.status : {};
      // A dependency that shares a pod with a later service does not exist yet.
      if (present === undefined || condition === "service_started") return true;
      if (hasFailed(present)) failed = name;
      if (failed !== undefined) return true;
      // Pods of the version before do not count.
      const isSeen = status.observedGeneration === present.metadata?.generation;
      const { availableReplicas, numberAvailable, updatedReplicas, updatedNumberScheduled } = status;
      const ready = Math.min(
        Number(availableReplicas ?? numberAvailable ?? 0),
        Number(updatedReplicas ?? updatedNumberScheduled ?? 0),
      );
      const isJobMet = Number(status.succeeded ?? 0) > 0 || (!isEnd && Number(status.ready ?? 0) > 0);
      if (kind === jobKind ? isJobMet : isSeen && ready > 0) return true;
      if (!isAnnounced)
        await context.report({
          type: "progress",
          text: `waiting for ${name}, which ${object.metadata?.name} depends on`,
        });
      isAnnounced = true;
      return false;
    });
    hint.cancel();
    if (failed !== undefined) return { failed };
    if (isMet) continue;
    await context.report({
      type: "error",
      text: `${name} is still not ${isEnd ? "complete" : "healthy"}. For details, run: wherry why ${name} -n ${namespace}`,
    });
    isLate = true;
  }
  return isLate ? "late" : "met";
}

export function hasFailed(job: AnyObject | undefined): boolean {
  const conditions = isRecord(job?.status) && Array.isArray(job.status.conditions) ? job.status.conditions : [];
  return conditions.some((one: unknown) => isRecord(one) && one.type === "Failed" && one.status === "True");
}
