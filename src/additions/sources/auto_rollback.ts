import { rfc3339 } from "../../env/clock.ts";
import { equalJson } from "../../lib/json/fields.ts";
import type { Change, PreviewOptions } from "../deploy/preview.ts";
import type { DeploymentId } from "../deploy/record/record.ts";
import { ignoreForbiddenOrNotFound } from "../deploy/record/store.ts";
import { updateReleases } from "../deploy/releases/ledger.ts";
import { appliedReleases, type Release } from "../deploy/releases/release.ts";
import { describeNewImageWithVolume, watchedWorkloads } from "../deploy/releases/trial.ts";
import {
  describePossibleMigration,
  listMigrationEvidence,
  noFallback,
  type RollbackOutcome,
  readAppliedReleases,
  rollBackTrial,
} from "../deploy/releases/trial_rollback.ts";
import type { AttemptContext } from "./load_commit.ts";
import type { SourceStatus, Trial } from "./source.ts";
import type { StoredSource } from "./stored_source.ts";

/**
 * Returns the trial for a commit that is about to be applied, or undefined if there is nothing to watch.
 *
 * A trial is the period after a deploy in which a failure causes a rollback to an earlier release, the "fallback".
 * There is no rollback if the deploy may have migrated the app's data.
 *
 * If the previous commit's trial has not ended, there are three cases:
 * - The previous commit is not healthy yet. The old trial continues, because a new trial would use that commit as its
 *   fallback.
 * - The new commit changes no workload, Service or Ingress. The old trial continues, because the same pods keep running
 *   and can still fail.
 * - Otherwise a new trial starts, which also watches the old trial's workloads. The old trial is saved as
 *   `interrupted`, and resumes if the new commit is rolled back.
 */
export async function nextTrial(
  attempt: AttemptContext,
  { name, status }: Pick<StoredSource, "name" | "status">,
  id: DeploymentId | undefined,
  changes: readonly Change[],
): Promise<Trial | undefined> {
  if (id === undefined) return undefined;
  const { trial, rollouts, unfinished, applied, deployment } = status;
  const releases = await readAppliedReleases(attempt, id);
  const applyError = applied?.error?.reason === "RolledBack" ? undefined : applied?.error;
  const isPreviousUnhealthy = (rollouts ?? unfinished ?? applyError) !== undefined;
  const workloads = watchedObjects([], changes);
  const continuesTrial = isPreviousUnhealthy || workloads.length === 0;
  const hasOpenTrial = trial !== undefined && equalJson(deployment, id) && releases[0]?.source === name;
  const candidates = hasOpenTrial ? [trial.interrupted, continuesTrial ? undefined : trial] : [];
  const interrupted = await firstResumableTrial(attempt, id, candidates, releases, trial?.workloads ?? []);
  if (hasOpenTrial && continuesTrial) {
    // Look for a data migration now, while the old pods still exist.
    const migration = await describePossibleMigration(attempt, id, trial, releases);
    const { startedAt, fallback } = trial;
    return { startedAt, fallback, migration, interrupted, workloads: watchedObjects(trial.workloads, changes) };
  }
  // Use the latest release as the fallback only if it succeeded and the last apply was recorded as a release. Otherwise
  // there is no safe fallback, because the failed or unrecorded apply may have migrated the data.
  const lastApplyHasRelease = applied === undefined || applied.hasRelease === true;
  const fallback = lastApplyHasRelease && releases[0]?.outcome === "deployed" ? releases[0] : undefined;
  if (workloads.length === 0) return undefined;
  // If an image tag has moved, a pod may already run a newer image than the fallback release, and may have migrated its
  // data. Check this now, before the commit replaces the pods.
  const migration =
    fallback && describeNewImageWithVolume(workloads, fallback, (await listMigrationEvidence(attempt, id)).objects);
  return {
    startedAt: rfc3339(attempt.clock.now()),
    fallback: fallback?.number,
    migration,
    interrupted,
    workloads: watchedObjects(interrupted?.workloads ?? [], changes),
  };
}

/**
 * Returns the objects to watch during a trial. These include changed Services and Ingresses, because a port or hostname
 * conflict takes the app down.
 */
function watchedObjects(previous: Trial["workloads"], changes: readonly Change[]): Trial["workloads"] {
  const exposed = changes.filter(
    ({ object, action }) => action === "change" && /^(Service|Ingress)$/.test(object.kind),
  );
  return watchedWorkloads([...previous, ...exposed.map(({ object }) => object)], changes);
}

/**
 * Returns the first trial that can still be rolled back: its fallback release exists, and no data was migrated. The
 * returned trial watches `workloads`.
 */
async function firstResumableTrial(
  attempt: AttemptContext,
  id: DeploymentId,
  trials: readonly (Trial | undefined)[],
  releases: readonly Release[],
  workloads: Trial["workloads"],
): Promise<Trial["interrupted"]> {
  for (const trial of trials) {
    if (trial === undefined || !releases.some(({ number }) => number === trial.fallback)) continue;
    const { startedAt, fallback } = trial;
    if ((await describePossibleMigration(attempt, id, { ...trial, workloads }, releases)) === undefined)
      return { startedAt, fallback, workloads };
  }
  return undefined;
}

/** Sets the outcome of the releases that this Git source created during the current trial. */
export async function markTrialReleases(
  { api }: AttemptContext,
  { name, status }: Pick<StoredSource, "name" | "status">,
  outcome: "deployed" | "failed",
): Promise<void> {
  const { deployment, trial, applied } = status;
  if (deployment === undefined || trial === undefined) return;
  const isAffected = ({ source, restores, at, commit }: Release, isCurrent: boolean) =>
    source === name &&
    // A rollback also creates a release, whose `restores` field is the number of the restored release. Skip it if it
    // restored the fallback or an even older release, because that content was not on trial.
    (restores === undefined || restores > (trial.fallback ?? restores)) &&
    at >= trial.startedAt &&
    (outcome === "failed" || (isCurrent && commit?.id === applied?.commit.id));
  const mark = (releases: readonly Release[]) =>
    releases.map((one) =>
      isAffected(one, one === appliedReleases(releases)[0]) && one.number !== trial.fallback
        ? { ...one, outcome }
        : one,
    );
  await updateReleases(api, deployment, mark).catch(ignoreForbiddenOrNotFound);
}

/**
 * Rolls back to the trial's fallback release. If that is not possible, returns the reason. Throws if the rollback
 * should be retried.
 */
export async function rollBack(
  attempt: AttemptContext,
  { name, definition }: StoredSource,
  { deployment: id, trial }: SourceStatus,
  options: PreviewOptions,
): Promise<RollbackOutcome> {
  if (id === undefined || trial === undefined) return noFallback;
  const origin = { via: "git", user: definition.user.name, source: name } as const;
  const belongsToTrial = ({ source }: Release) => source === name;
  return rollBackTrial(attempt, { id, owner: { type: "source", name }, trial, origin, belongsToTrial, options });
}
