import { rfc3339 } from "../../env/clock.ts";
import { equalJson } from "../../lib/json/fields.ts";
import type { Change, PreviewOptions } from "../deploy/preview.ts";
import type { DeploymentId } from "../deploy/record/record.ts";
import { undefinedIfHidden } from "../deploy/record/store.ts";
import { updateReleases } from "../deploy/releases/ledger.ts";
import { appliedReleases, type Release } from "../deploy/releases/release.ts";
import { newImageOnVolume, watchedWorkloads } from "../deploy/releases/trial.ts";
import {
  findMigration,
  listEvidence,
  noFallback,
  type RollbackOutcome,
  rollBackTrial,
  visibleReleases,
} from "../deploy/releases/trial_rollback.ts";
import type { Attempt } from "./load_commit.ts";
import type { SourceStatus, Trial } from "./source.ts";
import type { StoredSource } from "./stored_source.ts";

/**
 * Returns the trial (the period in which a failure causes a rollback) for a commit that is about to be applied. Returns
 * undefined if there is no workload, Service or Ingress to watch. If the previous commit is not running successfully,
 * its trial continues, so that the fallback is still a release that worked. An open trial also continues if the commit
 * changes none of those objects, because that trial's pods can still fail. Otherwise the new trial also watches the
 * open trial's workloads.
 */
export async function nextTrial(
  attempt: Attempt,
  { name, status }: Pick<StoredSource, "name" | "status">,
  id: DeploymentId | undefined,
  changes: readonly Change[],
): Promise<Trial | undefined> {
  if (id === undefined) return undefined;
  const { trial, rollouts, unfinished, applied, deployment } = status;
  const releases = await visibleReleases(attempt, id);
  const applyError = applied?.error?.reason === "RolledBack" ? undefined : applied?.error;
  const isUnsettled = (rollouts ?? unfinished ?? applyError) !== undefined;
  const workloads = watchedObjects([], changes);
  const continuesTrial = isUnsettled || workloads.length === 0;
  const isOpen = trial !== undefined && equalJson(deployment, id) && releases[0]?.source === name;
  const candidates = isOpen ? [trial.interrupted, continuesTrial ? undefined : trial] : [];
  const interrupted = await firstResumable(attempt, id, candidates, releases, trial?.workloads ?? []);
  if (isOpen && continuesTrial) {
    // Check for a migration now, because the check inspects the pods that the new commit is about to replace.
    const migration = await findMigration(attempt, id, trial, releases);
    const { startedAt, fallback } = trial;
    return { startedAt, fallback, migration, interrupted, workloads: watchedObjects(trial.workloads, changes) };
  }
  // Do not fall back past a failed release or an unrecorded apply, because either may have migrated data.
  const isRecorded = applied === undefined || applied.hasRelease === true;
  const fallback = isRecorded && releases[0]?.outcome === "deployed" ? releases[0] : undefined;
  if (workloads.length === 0) return undefined;
  // An image tag may have moved since the fallback release. Check the pods' images now, because the commit replaces
  // these pods.
  const migration = fallback && newImageOnVolume(workloads, fallback, (await listEvidence(attempt, id)).objects);
  return {
    startedAt: rfc3339(attempt.clock.now()),
    fallback: fallback?.number,
    migration,
    interrupted,
    workloads: watchedObjects(interrupted?.workloads ?? [], changes),
  };
}

/** A changed Service or Ingress is watched too, because the app is down if its new port or host is taken. */
function watchedObjects(previous: Trial["workloads"], changes: readonly Change[]): Trial["workloads"] {
  const exposed = changes.filter(
    ({ object, action }) => action === "change" && /^(Service|Ingress)$/.test(object.kind),
  );
  return watchedWorkloads([...previous, ...exposed.map(({ object }) => object)], changes);
}

/** Returns the first of the trials that could still end in a rollback, extended to all watched workloads. */
async function firstResumable(
  attempt: Attempt,
  id: DeploymentId,
  trials: readonly (Trial | undefined)[],
  releases: readonly Release[],
  workloads: Trial["workloads"],
): Promise<Trial["interrupted"]> {
  for (const trial of trials) {
    if (trial === undefined || !releases.some(({ number }) => number === trial.fallback)) continue;
    const { startedAt, fallback } = trial;
    if ((await findMigration(attempt, id, { ...trial, workloads }, releases)) === undefined)
      return { startedAt, fallback, workloads };
  }
  return undefined;
}

/** Sets the outcome of the releases that the source has made during the trial. */
export async function markTrialReleases(
  { api }: Attempt,
  { name, status }: Pick<StoredSource, "name" | "status">,
  outcome: "deployed" | "failed",
): Promise<void> {
  const { deployment, trial, applied } = status;
  if (deployment === undefined || trial === undefined) return;
  const isAffected = ({ source, restores, at, commit }: Release, isCurrent: boolean) =>
    source === name &&
    // A rollback counts only if it has restored a release that was on trial itself.
    (restores === undefined || restores > (trial.fallback ?? restores)) &&
    at >= trial.startedAt &&
    (outcome === "failed" || (isCurrent && commit?.id === applied?.commit.id));
  const mark = (releases: readonly Release[]) =>
    releases.map((one) =>
      isAffected(one, one === appliedReleases(releases)[0]) && one.number !== trial.fallback
        ? { ...one, outcome }
        : one,
    );
  await updateReleases(api, deployment, mark).catch(undefinedIfHidden);
}

/**
 * Rolls back to the trial's fallback release, or returns what prevents that. Throws if the rollback should be tried
 * again.
 */
export async function rollBack(
  attempt: Attempt,
  { name, definition }: StoredSource,
  { deployment: id, trial }: SourceStatus,
  options: PreviewOptions,
): Promise<RollbackOutcome> {
  if (id === undefined || trial === undefined) return noFallback;
  const origin = { via: "git", user: definition.user.name, source: name } as const;
  const isOwn = ({ source }: Release) => source === name;
  return rollBackTrial(attempt, { id, owner: { type: "source", name }, trial, origin, isOwn, options });
}
