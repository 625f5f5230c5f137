import { type ControllerOptions, runController } from "../../../client/controller.ts";
import { keyOf, splitKey } from "../../../client/object.ts";
import { WorkQueue } from "../../../client/workqueue.ts";
import { describeError } from "../../../env/log.ts";
import { type CronJob, cronJobKind } from "../../../kinds/batch/cron_job.ts";
import { type Job, jobKind } from "../../../kinds/batch/job.ts";
import { mutableCopy, type Observed } from "../../../kinds/kind.ts";
import { isAlreadyExists, isNamespaceTerminating, isNotFound } from "../../../kinds/meta/status_error.ts";
import { networkPolicyKind } from "../../../kinds/networking/network_policy.ts";
import { quarantineLabel } from "../../../wherry_api/storage/quarantine.ts";
import { type ControlContext, eventRecorder } from "../../context.ts";
import { jsonEqual } from "../../json_equal.ts";
import { byControllerUid, controllerOf, controllerUids } from "../../ownership.ts";
import { planCronJob, withStartedJob } from "./plan.ts";

const quarantineCheckMs = 30_000;

/** Starts Jobs on schedule, and deletes old ones. The decisions are in plan.ts. */
export function runCronJobController(context: ControlContext, signal: AbortSignal): Promise<void> {
  const { client, informers, clock } = context;
  const cronJobs = informers.of(cronJobKind);
  const jobs = informers.of(jobKind);
  jobs.addIndex(byControllerUid, controllerUids);
  const events = eventRecorder(context, "cronjob-controller");
  const queue = new WorkQueue(clock);

  const enqueue = (cronJob: Observed<CronJob>) => queue.add(keyOf(cronJob));
  cronJobs.on({ add: enqueue, update: enqueue });
  const enqueueOwner = (job: Observed<Job>) => {
    const owner = controllerOf(job);
    if (owner?.kind === "CronJob") queue.add(`${job.metadata.namespace}/${owner.name}`);
  };
  jobs.on({ add: enqueueOwner, update: enqueueOwner, delete: enqueueOwner });

  const reconcile: ControllerOptions["reconcile"] = async (key) => {
    const { namespace, name } = splitKey(key);
    const cached = cronJobs.get(namespace, name);
    if (cached === undefined) return;
    const ownedJobs = jobs.byIndex(byControllerUid, cached.metadata.uid);
    const cronJob = await client.get(cronJobKind, { namespace, name });
    if (cronJob.metadata.uid !== cached.metadata.uid) return;
    const plan = planCronJob({
      cronJob,
      jobs: [...ownedJobs, ...(await fetchUncachedJobs(cronJob, ownedJobs))],
      nowMs: clock.now(),
      timeZone: clock.timeZone ?? "UTC",
    });
    if (plan.start !== undefined && (await isInQuarantine(namespace))) {
      events.report(cronJob, "Normal", "Quarantined", "Not starting a job, because the namespace is in quarantine");
      return { requeueAfterMs: quarantineCheckMs };
    }
    for (const { type, reason, message } of plan.events) events.report(cronJob, type, reason, message);
    const removedUids = new Set<string | undefined>();
    for (const job of plan.remove) {
      await deleteJob(cronJob, job);
      removedUids.add(job.metadata.uid);
    }
    const { active: plannedActive = [], ...otherStatus } = plan.status;
    const active = plannedActive.filter(({ uid }) => !removedUids.has(uid));
    let status = active.length > 0 ? { ...otherStatus, active } : otherStatus;
    if (plan.start !== undefined) {
      const startedJob = await createJob(cronJob, plan.start.job);
      if (startedJob !== undefined) status = withStartedJob(status, startedJob, plan.start.atMs);
    }
    if (!jsonEqual(status, cronJob.status)) {
      const copy = mutableCopy(cronJob);
      copy.status = status;
      await client.updateStatus(cronJobKind, copy);
    }
    return { requeueAfterMs: plan.requeueAfterMs };
  };

  /** Asks the API, because a cache could lack the policy that a restore has just created. */
  // That of kube-system stands for a practice cluster, with the namespaces that are added later.
  const isInQuarantine = async (namespace = "") => (await hasQuarantine(namespace)) || hasQuarantine("kube-system");
  const hasQuarantine = async (namespace: string) =>
    (await client.list(networkPolicyKind, { namespace, labelSelector: quarantineLabel })).items.length > 0;

  /** Fetches the active Jobs that are missing from the cache. */
  const fetchUncachedJobs = async ({ status }: Observed<CronJob>, cached: readonly Observed<Job>[]) => {
    const found: Observed<Job>[] = [];
    for (const { namespace, name = "", uid } of status.active ?? []) {
      if (cached.some(({ metadata }) => metadata.uid === uid)) continue;
      try {
        found.push(await client.get(jobKind, { namespace, name }));
      } catch (error) {
        if (!isNotFound(error)) throw error;
      }
    }
    return found;
  };

  const deleteJob = async (cronJob: Observed<CronJob>, { metadata }: Observed<Job>) => {
    try {
      await client.delete(jobKind, metadata, {
        propagationPolicy: "Background",
        preconditions: { uid: metadata.uid },
      });
    } catch (error) {
      if (isNotFound(error)) return;
      events.report(cronJob, "Warning", "FailedDelete", `Deleted job: ${describeError(error)}`);
      throw error;
    }
    events.report(cronJob, "Normal", "SuccessfulDelete", `Deleted job ${metadata.name}`);
  };

  /** Creates the Job. Returns undefined if the name is taken by a Job that this CronJob does not own. */
  const createJob = async (cronJob: Observed<CronJob>, job: Job): Promise<Observed<Job> | undefined> => {
    try {
      const created = await client.create(jobKind, job);
      events.report(cronJob, "Normal", "SuccessfulCreate", `Created job ${created.metadata.name}`);
      return created;
    } catch (error) {
      if (isAlreadyExists(error)) {
        // An earlier reconcile may have created the Job and then failed to write the status.
        const { namespace, name = "" } = job.metadata ?? {};
        const existing = await client.get(jobKind, { namespace, name });
        if (controllerOf(existing)?.uid === cronJob.metadata.uid) return existing;
      }
      if (!isNamespaceTerminating(error))
        events.report(cronJob, "Warning", "FailedCreate", `Error creating job: ${describeError(error)}`);
      if (isAlreadyExists(error)) return undefined;
      throw error;
    }
  };

  const synced = [cronJobs.synced, jobs.synced];
  return runController({ ...context, name: "cronjob-controller", queue, synced, workers: 5, reconcile }, signal);
}
