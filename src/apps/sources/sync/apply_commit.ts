/** Applies a commit of a Git source, and stores the result in the source's status. */

import { rfc3339 } from "../../../env/clock.ts";
import { SecretMasker } from "../../../lib/secret_masker.ts";
import { gitSyncHolderIdentity, LockLostError } from "../../apply/workloads/lock.ts";
import { RegistryError } from "../../apply/workloads/pull.ts";
import { writeRecordFromBundle } from "../../check/adopt.ts";
import { checkBundle, type Preview, preview } from "../../check/preview.ts";
import { deployApp } from "../../deploy/deploy_app.ts";
import { RehearsalError } from "../../deploy/rehearsal/rehearse.ts";
import { noUndoHazardId } from "../../deploy/rehearsal/undo.ts";
import type { App } from "../../deploy/steps/app.ts";
import { listStopIds, requireNoNewStop, StoppedError } from "../../judge/rollback/stops.ts";
import { unattendedTimeoutMs } from "../../judge/trial/driver.ts";
import { EarlyReport } from "../../judge/trial/early_report.ts";
import { watchedObjects } from "../../judge/trial/rules.ts";
import { DeployError, HazardError } from "../../model/api/context.ts";
import { deploymentIdOf } from "../../model/bundle.ts";
import { refOf } from "../../model/objects/manifest.ts";
import { CrashCount } from "../../model/readiness/crashes.ts";
import { readRecord } from "../../model/record/store.ts";
import { sourcePolicyOf } from "../../model/settings/schema.ts";
import { urlsOf } from "../../model/urls.ts";
import { projectSwitchHazards, requireConfirmed, requireNoProblems } from "../commit/commit_check.ts";
import { driftOf } from "../commit/drift.ts";
import { expiringJobs } from "../commit/expiring_jobs.ts";
import { replacedLegacyProject } from "../commit/legacy_project.ts";
import { type AttemptContext, failureOf, type LoadedCommit } from "../commit/load_commit.ts";
import { logPage } from "../definition/build_log.ts";
import { nextInventory } from "../definition/inventory.ts";
import { shortCommit } from "../definition/source_text.ts";
import { markImagesApplied } from "../definition/stored_builds.ts";
import type { StoredSource } from "../definition/stored_source.ts";
import type { Commit } from "../git/git.ts";
import { SourceError } from "../git/source_error.ts";
import { applyLog } from "./apply_log.ts";
import type { SyncState } from "./sync_state.ts";

/**
 * Adopts a commit that a previous leader or a version before 0.2.1 has already applied. The commit is not applied
 * again, but its record is written if there is none yet.
 */
export async function adoptAppliedCommit(
  state: SyncState,
  source: StoredSource,
  attempt: AttemptContext,
  loaded: LoadedCommit,
): Promise<void> {
  if (state.status.applied?.error?.reason === "RolledBack" || loaded.hasUnbuiltImages) return;
  state.appliedCommit = loaded;
  if (state.hasDeploymentRecord) return;
  const { deployment } = state.status;
  if (deployment === undefined || (await readRecord(attempt.api, deployment)) === undefined)
    await writeRecordFromBundle(attempt, loaded.bundle, state.previewOptions(source));
  state.hasDeploymentRecord = true;
  state.update({ deployment: deploymentIdOf(loaded.bundle) });
}

/**
 * Returns the IDs of the approved hazards. An approval is valid for one commit, and only until the next completed
 * apply.
 */
function approvedHazardIds(
  state: SyncState,
  { definition: { approval }, revision }: StoredSource,
  commit: Commit,
): readonly string[] {
  const isApprovalUnused = approval?.revision === revision && state.status.applied?.revision !== revision;
  return isApprovalUnused && approval.commit === commit.id ? approval.hazards : [];
}

/**
 * Applies a commit. If this throws, the next poll retries. An apply that ran to completion is never repeated, because
 * it may have run a Job.
 */
export async function applyCommit(
  state: SyncState,
  source: StoredSource,
  attempt: AttemptContext,
  loaded: LoadedCommit,
): Promise<void> {
  const { clock, log } = state.context;
  const { name, definition, revision } = source;
  const { commit, bundle } = loaded;
  const { applied: previousApply, objects, deployment } = state.status;
  // A preview has nothing to lose, and nobody to approve its commits.
  const allow =
    definition.previewOf === undefined
      ? approvedHazardIds(state, source, commit)
      : [
          ...projectSwitchHazards(deployment, bundle),
          ...(await preview(attempt, bundle, state.previewOptions(source))).hazards,
        ].map(({ id }) => id);
  const options = { ...state.previewOptions(source), allow, refreshesServices: true };
  const { unfinished } = state.status;
  const isRetry = unfinished?.commitId === commit.id && unfinished.revision === revision;
  // Do not retry if a user has stopped a service since the first attempt, because the apply would start it again.
  if (isRetry) await requireNoNewStop(attempt.api, bundle, unfinished.stops);
  const plan = await checkBundle(attempt, bundle, options);
  const previewResult = plan.preview;
  const switchHazards = projectSwitchHazards(deployment ?? replacedLegacyProject(state.legacyProject, bundle), bundle);
  requireNoProblems(previewResult, switchHazards);
  const nextStep = `Nothing was changed. To accept that, run: wherry source approve ${name} ${shortCommit(commit)}`;
  requireConfirmed([...switchHazards, ...previewResult.hazards], allow, nextStep);
  const { report, fail, flush, finish } = applyLog(state, source, commit, plan);
  const trialUser = definition.spec.autoRollback
    ? state.context.keepRights(definition.user, bundle.namespace)
    : undefined;
  const onChecked = async () => {
    // Check again, because a user may have stopped a service between the first check and taking the deploy lock.
    if (isRetry) await requireNoNewStop(attempt.api, bundle, unfinished.stops);
    else state.update({ unfinished: { commitId: commit.id, revision, stops: await listStopIds(attempt.api, bundle) } });
    if (switchHazards.length > 0) await state.context.detachApps(name);
    // Clear `applied.revision`, so that the previous commit no longer counts as applied. If this apply is interrupted,
    // the cluster holds a mix of both commits.
    const applied = previousApply && { ...previousApply, revision: "" };
    state.update({ applying: commit, applied, error: undefined, deployment: deploymentIdOf(bundle) });
    await flush();
    await state.store(source);
  };
  const holder = gitSyncHolderIdentity(name, shortCommit(commit));
  const { pull, skipRehearsal } = state.pendingRequest(source);
  const release = {
    ...releaseOrigin(state, source, commit, buildLogForRelease(state, commit)),
    followsUnrecordedDeploy: previousApply !== undefined && !previousApply.hasRelease,
  };
  // The images were built in the background, and the polls follow the trial, so that both survive a leader change.
  const policy = { ...sourcePolicyOf(definition.spec), skipRehearsal };
  const watch: App["watch"] = (apply) => {
    const changed = watchedObjects([], previewResult.changes);
    const { variables } = state.valuesToMask(source);
    state.crashes = new CrashCount();
    state.earlyReport = new EarlyReport(clock.now(), { changed, variables, timeoutMs: unattendedTimeoutMs });
    return state.earlyReport.during({ ...attempt, report }, bundle.manifests.map(refOf), apply);
  };
  const app = { bundle, plan, policy, watch, images: { pulls: pull }, options: { ...options, onChecked, release } };
  const deploying = deployApp({ ...attempt, holder, report }, app)
    .catch(fail)
    .finally(finish);
  const result = await deploying.catch((cause) => {
    const lacksUndo = cause instanceof HazardError && cause.hazards.some(({ id }) => id === noUndoHazardId);
    if (cause instanceof HazardError && !lacksUndo) requireConfirmed(cause.hazards, [], nextStep);
    if (cause instanceof RehearsalError || lacksUndo || (pull && cause instanceof RegistryError)) {
      // Otherwise every poll would take a backup, or build again.
      const error = new SourceError(
        cause instanceof RegistryError ? "ApplyFailed" : "RehearsalFailed",
        `${withoutMiddle(cause.message)}\nTo try again, run: wherry source sync ${name}${pull ? " --pull" : ""}`,
      );
      state.newestCommit = { revision, loaded: { commit, error } };
      throw error;
    }
    // A DeployError here means that the apply created the namespace, and admission then rejected the objects in it.
    // Each retry would create and delete that namespace again, so cache the commit as invalid.
    if (cause instanceof DeployError && createsNamespace(previewResult))
      state.newestCommit = { revision, loaded: { commit, error: new SourceError("Invalid", cause.message) } };
    // After any other DeployError, drop the cached commit so that the next poll reloads it. The cached commit may be
    // stale, because a concurrent deploy may have stored other values for generated variables, such as passwords.
    else if (cause instanceof DeployError) state.newestCommit = undefined;
    throw cause;
  });
  attempt.signal.throwIfAborted();
  const { changes, notes } = result.preview;
  const secrets = state.valuesToMask(source);
  const retryHint = `To try again, run: wherry source sync ${name}`;
  const failure = new SourceError("ApplyFailed", [...result.errors.map(({ text }) => text), retryHint].join("\n"));
  const at = rfc3339(clock.now());
  state.appliedCommit = loaded;
  state.hasDeploymentRecord = true;
  state.builds = markImagesApplied(state.builds, loaded.images);
  state.update({
    urls: urlsOf(bundle),
    objects: nextInventory(objects, changes, result.record?.objects ?? []),
    unfinished: undefined,
    rollouts: undefined,
    // A commit that changes nothing leaves the open trial as it is.
    trial:
      result.trial === undefined ? state.status.trial : result.trial.workloads.length > 0 ? result.trial : undefined,
    trialUser,
    awaitedJobs: expiringJobs(bundle, changes, result.record?.objects ?? [], state.status.awaitedJobs),
    removed: driftOf(name, bundle, changes, []).removed,
    notes: [...loaded.notes, ...notes]
      .slice(0, 50)
      .map((note) => SecretMasker.forMessages(secrets.variables).mask(note).slice(0, 1000)),
    applied: {
      commit,
      revision,
      at,
      error: result.isOk ? undefined : failureOf(failure, secrets, commit),
      // `hasRelease` says whether the app's release history covers what is now applied. An apply that changes nothing
      // adds no release, so it keeps the previous value.
      hasRelease: result.release !== undefined || previousApply === undefined || previousApply.hasRelease,
    },
  });
  log.info("applied a commit", { source: name, commit: commit.id, user: definition.user.name });
}

/** Records an apply as failed if a user interrupted it, so that it is not retried. Rethrows any other error. */
export function recordInterruptedApply(
  state: SyncState,
  { name, definition, revision }: StoredSource,
  loaded: LoadedCommit,
  cause: unknown,
): void {
  if (!(cause instanceof LockLostError || cause instanceof StoppedError)) throw cause;
  const { commit } = loaded;
  const text = `it is not completely applied, because the project was stopped, removed or deployed in the meantime\nTo apply it, which starts its services, run: wherry source sync ${name}`;
  const at = rfc3339(state.context.clock.now());
  state.appliedCommit = loaded;
  state.update({
    unfinished: undefined,
    trial: undefined,
    applied: { commit, revision, at, error: failureOf(new SourceError("ApplyFailed", text), definition, commit) },
  });
}

/** Names the user who has edited the source's settings since the last apply, or else the source's user. */
export function releaseOrigin(state: SyncState, source: StoredSource, commit: Commit, buildLog: string | undefined) {
  const { user = source.definition.user.name } = state.pendingRequest(source);
  return { via: "git", user, source: source.name, commit, buildLog } as const;
}

/** Returns the log of the commit's build, unless it was already saved with a previous release of the app. */
function buildLogForRelease({ status: { build }, builds }: SyncState, commit: Commit): string | undefined {
  const isNew = build?.commit.id === commit.id && build.state === "succeeded" && builds.releasedBuild !== build.id;
  return isNew ? logPage(builds.log).text : undefined;
}

/** A status has room for 4000 characters, and a log ends with its cause. */
const withoutMiddle = (text: string) =>
  text.length > 3800 ? `${text.slice(0, 600)}\n...\n${text.slice(-3000)}` : text;

const createsNamespace = ({ changes }: Preview) =>
  changes.some(({ object, action }) => object.kind === "Namespace" && action === "create");
