import { type ControllerOptions, runController } from "../../../client/controller.ts";
import { splitKey } from "../../../client/object.ts";
import { WorkQueue } from "../../../client/workqueue.ts";
import { rfc3339 } from "../../../env/clock.ts";
import { type Job, jobKind } from "../../../kinds/batch/job.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import { mutableCopy, type Observed } from "../../../kinds/kind.ts";
import { matchesSelector } from "../../../kinds/meta/label_selector.ts";
import { isNotFound } from "../../../kinds/meta/status_error.ts";
import { type ControlContext, eventRecorder } from "../../context.ts";
import { Expectations } from "../../expectations.ts";
import { jsonEqual } from "../../json_equal.ts";
import { enqueueOwnersOnChange } from "../../owner_events.ts";
import { applyOwnershipPlan, indexOwnershipCandidates, planOwnership } from "../../ownership.ts";
import { PodControl } from "../../pod_control.ts";
import type { ObservedPod } from "../../pod_state.ts";
import { waitForAll } from "../wait_for_all.ts";
import { consecutiveFailures, type PodFailure } from "./back_off.ts";
import { isFinished } from "./conditions.ts";
import { type JobPlan, planJob } from "./plan.ts";
import { hasTrackingFinalizer, trackingFinalizer } from "./pod.ts";
import { planJobStatus } from "./status.ts";
import { addTrackingFinalizer, removeTrackingFinalizer } from "./tracking.ts";

/** Pod changes within this many milliseconds are reconciled together. */
const batchMs = 50;

/** Runs pods until enough of them have succeeded. plan.ts decides what to do, and status.ts computes the status. */
export function runJobController(context: ControlContext, signal: AbortSignal): Promise<void> {
  const { client, informers, clock } = context;
  const jobs = informers.of(jobKind);
  const pods = informers.of(podKind);
  const claimablePodsOf = indexOwnershipCandidates(pods);
  const events = eventRecorder(context, "job-controller");
  const queue = new WorkQueue(clock);
  const expectations = new Expectations(pods);
  const podControl = new PodControl(context, events, expectations);
  /**
   * The UIDs of pods that still have the tracking finalizer in the cache, although this controller has already removed
   * it.
   */
  const pendingFinalizerRemovals = new Set<string>();
  const podFailuresByJob = new Map<string, readonly PodFailure[]>();

  pods.on({
    update: (pod) => {
      if (!hasTrackingFinalizer(pod)) pendingFinalizerRemovals.delete(pod.metadata.uid);
    },
    delete: (pod) => pendingFinalizerRemovals.delete(pod.metadata.uid),
  });
  enqueueOwnersOnChange({
    queue,
    kind: jobKind,
    owners: jobs,
    owned: pods,
    mayAdopt: (job, { metadata }) => matchesSelector(job.spec.selector, metadata.labels),
    batchMs,
  });

  const reconcile: ControllerOptions["reconcile"] = async (key) => {
    const { namespace, name } = splitKey(key);
    const cachedJob = jobs.get(namespace, name);
    if (cachedJob === undefined || isFinished(cachedJob) || !isManagedByJobController(cachedJob)) {
      podControl.forget(key);
      podFailuresByJob.delete(key);
      return;
    }
    const isPodListComplete = await podControl.areExpectationsSatisfied(key);
    const ownership = planOwnership(cachedJob, cachedJob.spec.selector, claimablePodsOf(cachedJob));
    // If any pod was adopted or released, stop here. Its watch event triggers the next reconcile.
    if (await applyOwnershipPlan(client, jobKind, cachedJob, podKind, ownership, trackingFinalizer)) return;
    // Read the Job from the API instead of the cache, so that its status is at least as new as the pod list. Otherwise,
    // a succeeded pod of an Indexed Job could be gone from the list while the cached status does not count it yet. Its
    // index would then run again.
    const job = await client.get(jobKind, { namespace, name });
    if (job.metadata.uid !== cachedJob.metadata.uid || isFinished(job) || !isManagedByJobController(job)) return;
    const podsBefore = ownership.owned.map(withPendingWrites);
    const recentFailures = consecutiveFailures(job, podFailuresByJob.get(key) ?? [], podsBefore);
    podFailuresByJob.set(key, recentFailures);
    const plan = planJob({ job, pods: podsBefore, isPodListComplete, failures: recentFailures, nowMs: clock.now() });
    const { created, error } = await execute(job, plan);

    const { verdict } = plan;
    const podsAfter = ownership.owned.flatMap(({ metadata }) => {
      const pod = pods.get(namespace, metadata.name);
      return pod?.metadata.uid === metadata.uid ? [withPendingWrites(pod)] : [];
    });
    const statusPlan = planJobStatus({
      job,
      pods: podsAfter,
      createdCount: created,
      verdict,
      isPodListComplete,
      nowMs: clock.now(),
    });
    if (!jsonEqual(statusPlan.status, job.status)) {
      const copy = mutableCopy(job);
      copy.status = statusPlan.status;
      await client.updateStatus(jobKind, copy);
    }
    for (const { type, reason, message } of statusPlan.events) events.report(job, type, reason, message);
    await waitForAll(statusPlan.podsToUntrack.map(removeFinalizer));
    if (error !== undefined) throw error;
    return { requeueAfterMs: plan.requeueAfterMs };
  };

  /** Returns the pod as it will look once the cache reflects this controller's deletions and finalizer removals. */
  const withPendingWrites = (pod: ObservedPod): ObservedPod => {
    const { uid, deletionTimestamp, finalizers = [] } = pod.metadata;
    const hasPendingDeletion = deletionTimestamp === undefined && expectations.isBeingDeleted(uid);
    if (!hasPendingDeletion && !pendingFinalizerRemovals.has(uid)) return pod;
    const metadata = {
      ...pod.metadata,
      ...(hasPendingDeletion ? { deletionTimestamp: rfc3339(clock.now()) } : {}),
      finalizers: pendingFinalizerRemovals.has(uid)
        ? finalizers.filter((each) => each !== trackingFinalizer)
        : finalizers,
    };
    return { ...pod, metadata };
  };

  /** Removes the pod's tracking finalizer. */
  const removeFinalizer = async (pod: ObservedPod) => {
    pendingFinalizerRemovals.add(pod.metadata.uid);
    try {
      await removeTrackingFinalizer(client, pod);
    } catch (error) {
      pendingFinalizerRemovals.delete(pod.metadata.uid);
      if (!isNotFound(error)) throw error;
    }
  };

  const execute = async (job: Observed<Job>, plan: JobPlan): Promise<{ created: number; error?: unknown }> => {
    try {
      await waitForAll(plan.podsNeedingFinalizer.map((pod) => addTrackingFinalizer(client, pod)));
      await waitForAll(plan.terminate.map((pod) => podControl.delete(job, pod)));
      await waitForAll(
        plan.podsToDeleteUncounted.map(async (pod) => {
          if (hasTrackingFinalizer(pod)) await removeFinalizer(pod);
          await podControl.delete(job, pod);
        }),
      );
    } catch (error) {
      return { created: 0, error };
    }
    return podControl.create(job, plan.create);
  };

  const synced = [jobs.synced, pods.synced];
  return runController({ ...context, name: "job-controller", queue, synced, workers: 5, reconcile }, signal);
}

/** Whether this controller manages the Job, according to `spec.managedBy`. */
export function isManagedByJobController({ spec }: Observed<Job>): boolean {
  return spec.managedBy === undefined || spec.managedBy === "kubernetes.io/job-controller";
}
