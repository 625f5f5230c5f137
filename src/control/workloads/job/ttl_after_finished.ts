import { type ControllerOptions, runController } from "../../../client/controller.ts";
import { keyOf, splitKey } from "../../../client/object.ts";
import { WorkQueue } from "../../../client/workqueue.ts";
import { type Job, jobKind } from "../../../kinds/batch/job.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { timeMs } from "../../../kinds/meta/timestamp.ts";
import type { ControlContext } from "../../context.ts";
import { findTrueCondition } from "./conditions.ts";

/** Deletes finished Jobs and their pods after ttlSecondsAfterFinished. */
export function runTtlAfterFinished(context: ControlContext, signal: AbortSignal): Promise<void> {
  const { client, informers, clock } = context;
  const jobs = informers.of(jobKind);
  const queue = new WorkQueue(clock);
  const enqueue = (job: Observed<Job>) => {
    if (msUntilExpiry(job, clock.now()) !== undefined) queue.add(keyOf(job));
  };
  jobs.on({ add: enqueue, update: enqueue });

  const reconcile: ControllerOptions["reconcile"] = async (key) => {
    const cached = jobs.byKey(key);
    const waitMs = cached && msUntilExpiry(cached, clock.now());
    if (waitMs === undefined || waitMs > 0) return { requeueAfterMs: waitMs };
    // Read the Job from the API, because its TTL may just have been extended.
    const job = await client.get(jobKind, splitKey(key));
    const leftMs = msUntilExpiry(job, clock.now());
    if (leftMs === undefined || leftMs > 0) return { requeueAfterMs: leftMs };
    const { uid, resourceVersion } = job.metadata;
    await client.delete(jobKind, job.metadata, {
      propagationPolicy: "Foreground",
      preconditions: { uid, resourceVersion },
    });
    return undefined;
  };
  return runController({ ...context, name: "ttl-after-finished", queue, synced: [jobs.synced], reconcile }, signal);
}

/** Milliseconds until the TTL expires. Undefined if the Job has no TTL, has not finished, or is being deleted. */
function msUntilExpiry(job: Observed<Job>, nowMs: number): number | undefined {
  const { ttlSecondsAfterFinished } = job.spec;
  const finishCondition = findTrueCondition(job, "Complete") ?? findTrueCondition(job, "Failed");
  const finishedAtMs = timeMs(finishCondition?.lastTransitionTime);
  if (ttlSecondsAfterFinished === undefined || finishedAtMs === undefined) return undefined;
  if (job.metadata.deletionTimestamp !== undefined) return undefined;
  return Math.max(0, finishedAtMs + ttlSecondsAfterFinished * 1000 - nowMs);
}
