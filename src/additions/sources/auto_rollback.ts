/**
 * Starts a commit's trial, the period in which its workloads are monitored (see trial.ts), and rolls back a commit that
 * fails the trial. All requests use the permissions of the Git source's user.
 */
import { anyObject } from "../../client/rest/object.ts";
import { rfc3339 } from "../../env/clock.ts";
import { configMapKind } from "../../kinds/core/config_map.ts";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import { isForbidden } from "../../kinds/meta/status_error.ts";
import { equalJson } from "../../lib/json/fields.ts";
import type { ApplyResult } from "../deploy/apply.ts";
import { DeployError } from "../deploy/context.ts";
import { LockLostError } from "../deploy/execute/lock.ts";
import { missingRight } from "../deploy/failure_text.ts";
import { keyOf, type Manifest, refOf } from "../deploy/manifest.ts";
import type { Change, PreviewOptions } from "../deploy/preview.ts";
import type { DeploymentId } from "../deploy/record/record.ts";
import { undefinedIfHidden } from "../deploy/record/store.ts";
import { readContent } from "../deploy/releases/content.ts";
import { readReleases, updateReleases } from "../deploy/releases/ledger.ts";
import { listWorkloads } from "../deploy/releases/pods.ts";
import { appliedReleases, type Release } from "../deploy/releases/release.ts";
import { applyRollback, prepareRollback } from "../deploy/releases/rollback.ts";
import type { Attempt } from "./load_commit.ts";
import type { SourceStatus, Trial } from "./source.ts";
import { stopsOf } from "./stops.ts";
import type { StoredSource } from "./stored_source.ts";
import { newImageOnVolume, pendingStep, possibleMigration, watchedWorkloads } from "./trial.ts";

const visibleReleases = async ({ api }: Attempt, id: DeploymentId) =>
  appliedReleases((await readReleases(api, id).catch(undefinedIfHidden)) ?? []);

/**
 * Returns the trial for a commit that is about to be applied, or undefined if no workload changes. If the previous
 * commit is not running successfully, its trial continues, so that the fallback is still a release that worked.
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
  const isUnsettled = (rollouts ?? unfinished ?? applied?.error) !== undefined;
  if (trial !== undefined && isUnsettled && equalJson(deployment, id) && releases[0]?.source === name) {
    // Check for a migration now, because the check inspects the pods that the new commit is about to replace.
    const migration = await findMigration(attempt, id, trial, releases);
    const { startedAt, fallback } = trial;
    return { startedAt, fallback, migration, workloads: watchedWorkloads(trial.workloads, changes) };
  }
  const workloads = watchedWorkloads([], changes);
  // Do not fall back past a failed release or an unrecorded apply, because either may have migrated data.
  const isRecorded = applied === undefined || applied.hasRelease === true;
  const fallback = isRecorded && releases[0]?.outcome === "deployed" ? releases[0] : undefined;
  if (workloads.length === 0) return undefined;
  // A tag can have moved since that release. Check now, because the commit replaces these pods.
  const migration = fallback && newImageOnVolume(workloads, fallback, (await listEvidence(attempt, id)).objects);
  return { startedAt: rfc3339(attempt.clock.now()), fallback: fallback?.number, migration, workloads };
}

async function listEvidence({ api }: Attempt, { namespace }: DeploymentId) {
  const live = await listWorkloads(api, namespace);
  await live.list([persistentVolumeClaimKind, configMapKind].map((kind) => ({ kind, namespace })));
  return live;
}

async function findMigration(attempt: Attempt, id: DeploymentId, trial: Trial, releases: readonly Release[]) {
  const fallback = releases.find(({ number }) => number === trial.fallback);
  if (trial.migration !== undefined || fallback === undefined) return trial.migration;
  const live = await listEvidence(attempt, id);
  const unreadableListing = live.unreadable.find(({ kind }) => ["Pod", "PersistentVolumeClaim"].includes(kind.kind));
  if (unreadableListing !== undefined)
    return `the source's user may not list ${unreadableListing.kind.plural} to rule out a migration`;
  const content = await readContent(attempt.api, id, fallback.number).catch(undefinedIfHidden);
  return possibleMigration(trial, fallback, content?.objects.map(anyObject) ?? [], live.objects);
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
    restores === undefined &&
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

export type RollbackOutcome =
  | { readonly result: ApplyResult; readonly release: number }
  /** `obstacle` completes "it was not rolled back, because ...". `migration` is set if the data may have changed. */
  | { readonly obstacle: string; readonly migration?: string };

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
  const number = trial?.fallback;
  if (id === undefined || trial === undefined || number === undefined)
    return { obstacle: "no earlier release is known to work" };
  const releases = await visibleReleases(attempt, id);
  if (releases[0]?.source !== name) return { obstacle: "the newest release is not the source's" };
  const migration = await findMigration(attempt, id, trial, releases);
  if (migration !== undefined)
    return { obstacle: `${migration}, so the data may no longer fit release ${number}`, migration };
  const fallback = releases.find((one) => one.number === number);
  const step = fallback && pendingStep(trial, fallback, (await listWorkloads(attempt.api, id.namespace)).objects);
  if (step !== undefined) return { obstacle: `the one-shot step ${step} may still run` };
  try {
    // The other workloads keep their pods, which may have started with a newer image of the same tag.
    const pins = (manifest: Manifest) => trial.workloads.some((one) => keyOf(one) === keyOf(refOf(manifest)));
    const rollback = await prepareRollback(attempt, { id, owner: { type: "source", name }, number, pins });
    if ((await stopsOf(attempt.api, rollback.bundle)).length > 0) return { obstacle: "a service was stopped" };
    const origin = { via: "git", user: definition.user.name, source: name } as const;
    return { result: await applyRollback(attempt, rollback, origin, options), release: number };
  } catch (error) {
    if (error instanceof LockLostError) return { obstacle: "another command has interrupted the rollback" };
    if (isForbidden(error)) return { obstacle: missingRight(error) ?? "the source's user lacks a right" };
    if (!(error instanceof DeployError)) throw error;
    return { obstacle: error.message.replace(/^nothing was changed, because:?\s*/, "") };
  }
}
