import { type ControllerOptions, runController } from "../../../client/controller.ts";
import { keyOf } from "../../../client/object.ts";
import { WorkQueue } from "../../../client/workqueue.ts";
import { type Job, jobKind } from "../../../kinds/batch/job.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { isNotFound } from "../../../kinds/meta/status_error.ts";
import type { ControlContext } from "../../context.ts";
import { byControllerUid, controllerOf, controllerUids } from "../../ownership.ts";
import type { ObservedPod } from "../../pod_state.ts";
import { isFinished } from "./conditions.ts";
import { isManagedByJobController } from "./controller.ts";
import { hasTrackingFinalizer } from "./pod.ts";
import { removeTrackingFinalizer } from "./tracking.ts";

/**
 * Removes the tracking finalizer from orphaned pods, which would otherwise keep it forever. A pod is orphaned if its
 * Job was deleted, has finished, or no longer owns it.
 */
export function runOrphanedJobPodCleanup(context: ControlContext, signal: AbortSignal): Promise<void> {
  const { client, informers, clock } = context;
  const jobs = informers.of(jobKind);
  const pods = informers.of(podKind);
  pods.addIndex(byControllerUid, controllerUids);
  const queue = new WorkQueue(clock);

  const enqueue = (pod: ObservedPod) => {
    if (hasTrackingFinalizer(pod) && mayBeOrphan(pod)) queue.add(keyOf(pod));
  };
  const mayBeOrphan = (pod: ObservedPod) => {
    const owner = controllerOf(pod);
    if (owner === undefined) return true;
    if (owner.kind !== "Job") return false;
    const job = jobs.get(pod.metadata.namespace, owner.name);
    return job === undefined || job.metadata.uid !== owner.uid || isFinished(job);
  };
  const enqueuePods = (job: Observed<Job>) => {
    for (const pod of pods.byIndex(byControllerUid, job.metadata.uid)) enqueue(pod);
  };
  pods.on({ add: enqueue, update: enqueue });
  jobs.on({
    update: (job) => {
      if (isFinished(job)) enqueuePods(job);
    },
    delete: enqueuePods,
  });

  const reconcile: ControllerOptions["reconcile"] = async (key) => {
    const pod = pods.byKey(key);
    if (pod === undefined || !hasTrackingFinalizer(pod) || !mayBeOrphan(pod)) return;
    const owner = controllerOf(pod);
    // Read the Job from the API, because the cache may not have the Job of a new pod yet.
    const job = owner && (await getJobIfExists(pod.metadata.namespace, owner.name));
    if (job !== undefined && job.metadata.uid === owner?.uid && !(isManagedByJobController(job) && isFinished(job)))
      return;
    await removeTrackingFinalizer(client, pod);
  };
  const getJobIfExists = async (namespace: string | undefined, name: string): Promise<Observed<Job> | undefined> => {
    try {
      return await client.get(jobKind, { namespace, name });
    } catch (error) {
      if (isNotFound(error)) return undefined;
      throw error;
    }
  };

  const synced = [jobs.synced, pods.synced];
  return runController({ ...context, name: "job-orphans", queue, synced, reconcile }, signal);
}
