/**
 * Determines whether Jobs that were deployed from Git have succeeded. A Job with a short `ttlSecondsAfterFinished` can
 * fail and be deleted between two checks, so its result is read from its Events.
 */
import type { RestClient } from "../../../client/rest/api_connection.ts";
import { readList } from "../../../client/rest/object.ts";
import { eventKind } from "../../../kinds/core/event.ts";
import { isForbidden } from "../../../kinds/meta/status_error.ts";
import { fieldOf } from "../../../lib/record.ts";
import type { Change } from "../../check/preview.ts";
import type { Bundle } from "../../model/bundle.ts";
import { keyOf, pickObjectRefFields, refOf } from "../../model/objects/manifest.ts";
import { isFinished, isStopped } from "../../model/objects/stopped.ts";
import type { LiveWorkload } from "../../model/readiness/workloads.ts";
import type { RecordedObject } from "../../model/record/record.ts";
import type { AwaitedJob, Rollout } from "../definition/source.ts";

/**
 * How long to wait for the Event that gives a deleted Job's result. The Job controller writes that Event shortly after
 * it updates the Job's status.
 */
const eventDelayMs = 15_000;

/** Returns the applied Jobs that have `ttlSecondsAfterFinished` and whose result is not known yet. */
export function expiringJobs(
  { manifests }: Bundle,
  changes: readonly Change[],
  recorded: readonly RecordedObject[],
  previouslyAwaited: readonly AwaitedJob[] = [],
): AwaitedJob[] {
  const isNew = (key: string) =>
    changes.some((one) => keyOf(one.object) === key && /^(create|replace)$/.test(one.action));
  return manifests
    .filter(({ kind, object }) => kind.kind === "Job" && fieldOf(object, "spec", "ttlSecondsAfterFinished") != null)
    .map((manifest) => pickObjectRefFields(refOf(manifest)))
    .flatMap((object) => {
      const uid = recorded.find((one) => keyOf(one) === keyOf(object))?.uid;
      if (isNew(keyOf(object))) return uid === undefined ? [] : [{ object, uid }];
      return previouslyAwaited.filter((one) => one.uid === uid);
    });
}

/**
 * Checks the Jobs, and returns two lists:
 * - `awaited`: the Jobs to check again later.
 * - `rollouts`: the statuses to report. There is one for each Job that has stopped running but has no known result yet,
 *   and one for each deleted Job that did not succeed.
 */
export async function checkExpiringJobs(
  api: RestClient,
  jobs: readonly AwaitedJob[],
  workloads: readonly LiveWorkload[],
  nowMs: number,
): Promise<{ readonly awaited: AwaitedJob[]; readonly rollouts: Rollout[] }> {
  const awaited: AwaitedJob[] = [];
  const rollouts: Rollout[] = [];
  for (const job of jobs) {
    const { object, uid, missingSinceMs = nowMs } = job;
    const workload = workloads.find((one) => keyOf(one.ref) === keyOf(object));
    const live = workload?.object;
    if (live !== undefined) {
      // Keep tracking the Job until it succeeds. A failed Job gets no entry in `rollouts` here, because the caller
      // reports failed Jobs itself for as long as they exist.
      if (!isFinished(live) || fieldOf(live, "status", "completionTime") === undefined) awaited.push(job);
      // The Job was read before its pods. If it looks unfinished but has no active pod, it may have finished between
      // the two reads, so report that its result is not known yet.
      const hasNoActivePod = workload?.health?.pods.every(({ status }) =>
        /^(Succeeded|Failed)$/.test(status.phase ?? ""),
      );
      if (hasNoActivePod && !isFinished(live) && !isStopped(live))
        rollouts.push({ object, isFailing: false, message: "its result is not known yet" });
      continue;
    }
    const fieldSelector = `involvedObject.uid=${uid}`;
    const events = await readList(api, eventKind, object.namespace, { fieldSelector }).catch((error: unknown) =>
      isForbidden(error) ? [] : Promise.reject(error),
    );
    if (events.some(({ reason }) => reason === "Completed")) continue;
    const failure = events.find(({ reason = "" }) => /(Exceeded|FailurePolicy|^FailedIndexes)$/.test(reason));
    if (failure === undefined && nowMs - missingSinceMs < eventDelayMs) {
      awaited.push({ ...job, missingSinceMs });
      rollouts.push({ object, isFailing: false, message: "its result is not known yet" });
    } else {
      const message = failure
        ? `it has failed: ${failure.message}`
        : "it was deleted, and no event that the source may read shows that it succeeded";
      rollouts.push({ object, isFailing: true, isFinal: true, message });
    }
  }
  return { awaited, rollouts };
}

/** Returns the permanent failures in `earlier` whose workloads no longer exist. They must still be reported. */
export function failuresOfDeletedWorkloads(
  earlier: readonly Rollout[] = [],
  workloads: readonly LiveWorkload[],
): Rollout[] {
  return earlier.filter(({ object, isFinal }) => isFinal && !workloads.some(({ ref }) => keyOf(ref) === keyOf(object)));
}
