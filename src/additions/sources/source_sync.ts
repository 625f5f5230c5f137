/**
 * Syncs one Git source (a repository that Wherry deploys from) on the leader: polls the repository, applies new
 * commits, and stores the status. A "record" is the stored list of a deployment's objects, which older Wherry releases
 * did not write. A "hazard" is a risky change that a user must approve.
 */

import { rfc3339 } from "../../env/clock.ts";
import { secretKind } from "../../kinds/core/secret.ts";
import { canonicalJson } from "../../lib/json/fields.ts";
import { applyBundle } from "../deploy/apply.ts";
import { DeployError, HazardError } from "../deploy/context.ts";
import { LockLostError, sourceHolder } from "../deploy/execute/lock.ts";
import { keyOf, objectReference } from "../deploy/manifest.ts";
import { deploymentIdOf } from "../deploy/plan/comparison.ts";
import { type Preview, type PreviewOptions, preview } from "../deploy/preview.ts";
import { recordApplied } from "../deploy/record/adopt.ts";
import { restoreMembership } from "../deploy/record/restore_membership.ts";
import { readRecord } from "../deploy/record/store.ts";
import { lastLogLines } from "../deploy/releases/last_log_lines.ts";
import { requireNoNewStop, StoppedError, stopsOf } from "../deploy/releases/stops.ts";
import { verdictOf } from "../deploy/releases/trial.ts";
import {
  hostAndPortConflicts,
  type LiveWorkload,
  readWorkloads,
  rolloutsOf,
  vanishedFailures,
} from "../deploy/releases/workloads.ts";
import { command } from "../diagnosis/command_text.ts";
import { markTrialReleases, nextTrial, rollBack } from "./auto_rollback.ts";
import { requireConfirmed, requireNoProblems, switchHazards } from "./commit_check.ts";
import type { SourceContext } from "./context.ts";
import { driftOf } from "./drift.ts";
import { earlierDeployment, recordWithoutCommit, withCreatedUids } from "./earlier_release.ts";
import { checkExpiringJobs, expiringJobs } from "./expiring_jobs.ts";
import type { Commit } from "./git/git.ts";
import { appliedObjects, inventoryAfterRollback, nextInventory, previousObjects } from "./inventory.ts";
import {
  type Attempt,
  createAttempt,
  failureOf,
  type LoadedCommit,
  loadCommit,
  newestCommit,
  type RejectedCommit,
  withoutSecrets,
} from "./load_commit.ts";
import type { Failure, SourceStatus, Trial } from "./source.ts";
import { SourceError } from "./source_error.ts";
import { secretOfSource } from "./source_secrets.ts";
import { objectText, shortCommit } from "./source_text.ts";
import { authorizeSource } from "./source_user.ts";
import { encodeValue, type StoredSource, typeOf } from "./stored_source.ts";
import { PollTrigger } from "./webhooks/poll_trigger.ts";

export interface SyncContext extends SourceContext {
  /** The statuses of all other sources. */
  others(source: StoredSource): readonly SourceStatus[];
}

const historyLength = 10;

const comparableStatusJson = ({ changedAt: _, ...status }: SourceStatus) =>
  canonicalJson(JSON.parse(JSON.stringify(status)));

export class SourceSync {
  checkedAt: string | undefined;
  readonly pushes = new PollTrigger();
  readonly #context: SyncContext;
  /** The current status. Only this instance writes the status, so this copy is never older than the stored status. */
  #status: SourceStatus;
  #storedStatusJson: string;
  #newestCommit: { readonly revision: string; readonly loaded: LoadedCommit | RejectedCommit } | undefined;
  /** The applied commit, which drift is measured against. */
  #appliedCommit: LoadedCommit | undefined;
  /** Why the newest commit is not applied, as of the last poll. */
  #failure: Failure | undefined;
  /** True if the last poll failed before finishing its checks. Only the next full poll may then clear the error. */
  #hasPollFailed = false;
  #hasRecord = false;
  /** True once the objects applied by an older Wherry release have been adopted. */
  #hasAdoptedEarlierObjects = false;
  /** The Compose project that was running when an earlier release's objects were adopted. */
  #earlierProject: string | undefined;

  constructor(context: SyncContext, { status }: StoredSource) {
    this.#context = context;
    this.#status = status;
    this.#storedStatusJson = comparableStatusJson(status);
  }

  /** Whether a workload is still rolling out the applied commit. */
  get isProgressing(): boolean {
    return this.#status.rollouts?.some(({ isFailing }) => !isFailing) === true;
  }

  /**
   * Polls the repository and applies a new commit, if any. Failures go into the status; this throws only if the status
   * cannot be stored or `signal` is aborted.
   */
  async poll(source: StoredSource, signal: AbortSignal): Promise<void> {
    const attempt = createAttempt(this.#context, source.definition, signal);
    this.#failure = undefined;
    this.#hasPollFailed = true;
    await this.#run(source, signal, async () => {
      await this.#adoptEarlierObjects(source, attempt);
      this.#failure = await this.#deploy(source, attempt);
      const workloads = await this.#checkWorkloads(attempt);
      await this.#checkTrial(source, attempt, workloads);
      await restoreMembership(attempt, this.#status.deployment, appliedObjects(this.#status));
      await this.#measureDrift(source, attempt, workloads);
      this.#hasPollFailed = false;
    });
    this.checkedAt = rfc3339(this.#context.clock.now());
  }

  /** Checks the workloads between two polls, without contacting the repository. Throws in the same cases as `poll`. */
  async follow(source: StoredSource, signal: AbortSignal): Promise<void> {
    if (this.#hasPollFailed) return;
    const attempt = createAttempt(this.#context, source.definition, signal);
    await this.#run(source, signal, async () => {
      const wasProgressing = this.isProgressing;
      const workloads = await this.#checkWorkloads(attempt);
      await this.#checkTrial(source, attempt, workloads);
      if (wasProgressing && !this.isProgressing) await this.#measureDrift(source, attempt, workloads);
    });
  }

  /**
   * For a paused source, adopts the objects applied by an older Wherry release, without changing any workload. If this
   * throws, the caller must retry.
   */
  async adoptWhilePaused(source: StoredSource, signal: AbortSignal): Promise<void> {
    if (!this.#isFromEarlierRelease) return;
    await authorizeSource(this.#context, source);
    await this.#adoptEarlierObjects(source, createAttempt(this.#context, source.definition, signal));
  }

  get #isFromEarlierRelease(): boolean {
    return !this.#hasAdoptedEarlierObjects && this.#status.deployment === undefined && this.#status.objects.length > 0;
  }

  async #adoptEarlierObjects(source: StoredSource, attempt: Attempt): Promise<void> {
    if (!this.#isFromEarlierRelease) return;
    this.#update({ objects: await withCreatedUids(attempt, this.#status.objects) });
    const { previous = [] } = this.#previewOptions(source);
    this.#earlierProject = await recordWithoutCommit(attempt, source, appliedObjects(this.#status), previous);
    this.#hasAdoptedEarlierObjects = true;
  }

  async #run(source: StoredSource, signal: AbortSignal, work: () => Promise<void>): Promise<void> {
    const { definition, revision } = source;
    let error: Failure | undefined;
    try {
      await authorizeSource(this.#context, source);
      await work();
    } catch (cause) {
      error = failureOf(cause, definition);
      const failures = vanishedFailures(this.#status.rollouts, []);
      this.#update({ rollouts: failures.length === 0 ? undefined : failures });
    }
    signal.throwIfAborted();
    error = this.#failure ?? error ?? this.#degradedFailure(source);
    error = error && this.#withTrialFailure(error);
    const remaining = error?.reason === "RolledBack" ? this.#degradedFailure(source) : undefined;
    if (error !== undefined && remaining !== undefined)
      error = {
        ...error,
        message: `${error.message}\nStill failing after the rollback: ${remaining.message}`.slice(0, 4000),
      };
    if (error !== undefined && error.message !== this.#status.error?.message)
      this.#context.log.warn("a Git source failed", { source: source.name, reason: error.reason });
    this.#update({ revision, error, applying: undefined });
    await this.#store(source);
  }

  async #deploy(source: StoredSource, attempt: Attempt): Promise<Failure | undefined> {
    let commit: Commit | undefined;
    try {
      const loaded = await this.#loadNewest(source, attempt);
      commit = loaded.commit;
      if ("error" in loaded) throw loaded.error;
      if (this.#isApplied(source, commit.id)) await this.#adopt(source, attempt, loaded);
      else
        await this.#apply(source, attempt, loaded).catch((cause) =>
          this.#recordInterruptedApply(source, loaded, cause),
        );
      return this.#status.applied?.error;
    } catch (cause) {
      return failureOf(cause, source.definition, commit);
    }
  }

  #isApplied({ revision }: StoredSource, commitId: string): boolean {
    const { applied } = this.#status;
    return applied?.commit.id === commitId && applied.revision === revision;
  }

  async #loadNewest(source: StoredSource, attempt: Attempt): Promise<LoadedCommit | RejectedCommit> {
    const { name, definition, revision } = source;
    const ref = await newestCommit(this.#context, definition, attempt.signal);
    if (this.#newestCommit?.revision === revision && this.#newestCommit.loaded.commit.id === ref.commitId)
      return this.#newestCommit.loaded;
    const isApplied = this.#isApplied(source, ref.commitId);
    // Older releases chose between Compose and manifests for each commit and did not store the choice. For a commit
    // that they applied, leave the type undefined so that it is detected again.
    const isTypeUnknown = isApplied && (definition.type ?? this.#status.deployment) === undefined;
    const type = isTypeUnknown ? undefined : typeOf({ definition, status: this.#status });
    const loaded = await loadCommit(this.#context, attempt, name, { ...definition, type }, ref);
    this.#newestCommit = { revision, loaded };
    return loaded;
  }

  /** Adopts a commit that a previous leader or an older release has already applied. Only its record is written. */
  async #adopt(source: StoredSource, attempt: Attempt, loaded: LoadedCommit): Promise<void> {
    if (this.#status.applied?.error?.reason === "RolledBack") return;
    this.#appliedCommit = loaded;
    if (this.#hasRecord) return;
    const { deployment } = this.#status;
    if (deployment === undefined || (await readRecord(attempt.api, deployment)) === undefined)
      await recordApplied(attempt, loaded.bundle, this.#previewOptions(source));
    this.#hasRecord = true;
    this.#update({ deployment: deploymentIdOf(loaded.bundle) });
  }

  #previewOptions(source: StoredSource): PreviewOptions {
    const previous = previousObjects(this.#status.objects, this.#context.others(source));
    return { previous, prunes: source.definition.spec.prune };
  }

  /**
   * Returns the IDs of the approved hazards. An approval is valid for one commit, and only until the next completed
   * apply.
   */
  #approvedHazardIds({ definition: { approval }, revision }: StoredSource, commit: Commit): readonly string[] {
    const isUnused = approval?.revision === revision && this.#status.applied?.revision !== revision;
    return isUnused && approval.commit === commit.id ? approval.hazards : [];
  }

  /**
   * Applies a commit. If this throws, the next poll retries. An apply that ran to completion is never repeated, because
   * it may have run a Job.
   */
  async #apply(source: StoredSource, attempt: Attempt, loaded: LoadedCommit): Promise<void> {
    const { clock, log } = this.#context;
    const { name, definition, revision } = source;
    const { commit, bundle } = loaded;
    const { applied: before, objects, deployment, history = [] } = this.#status;
    const allow = this.#approvedHazardIds(source, commit);
    const options = { ...this.#previewOptions(source), allow };
    const { unfinished } = this.#status;
    const isRetry = unfinished?.commitId === commit.id && unfinished.revision === revision;
    if (isRetry) await requireNoNewStop(attempt.api, bundle, unfinished.stops);
    const previewResult = await preview(attempt, bundle, options);
    const switchingHazards = switchHazards(deployment ?? earlierDeployment(this.#earlierProject, bundle), bundle);
    requireNoProblems(previewResult, switchingHazards);
    const nextStep = `Nothing was changed. To accept that, run: wherry source approve ${name} ${shortCommit(commit)}`;
    requireConfirmed([...switchingHazards, ...previewResult.hazards], allow, nextStep);
    const onChecked = async ({ changes }: Preview) => {
      const trial = await nextTrial(attempt, { name, status: this.#status }, deploymentIdOf(bundle), changes);
      // Check again, because a user may have stopped a service between the first check and taking the deploy lock.
      if (isRetry) await requireNoNewStop(attempt.api, bundle, unfinished.stops);
      else this.#update({ unfinished: { commitId: commit.id, revision, stops: await stopsOf(attempt.api, bundle) } });
      if (switchingHazards.length > 0) await this.#context.releaseRecords(name);
      // Clear the earlier commit's revision, because that commit is no longer fully applied if this apply is
      // interrupted.
      const applied = before && { ...before, revision: "" };
      this.#update({ applying: commit, applied, trial, error: undefined, deployment: deploymentIdOf(bundle) });
      await this.#store(source);
    };
    const holder = sourceHolder(name, shortCommit(commit));
    const release = { via: "git", user: definition.user.name, source: name, commit } as const;
    const applyOptions = { ...options, onChecked, release };
    const result = await applyBundle({ ...attempt, holder }, bundle, applyOptions).catch((cause) => {
      if (cause instanceof HazardError) requireConfirmed(cause.hazards, [], nextStep);
      // Admission rejected the commit in a new namespace. Do not retry, because each retry would create and delete that
      // namespace.
      if (cause instanceof DeployError && createsNamespace(previewResult))
        this.#newestCommit = { revision, loaded: { commit, error: new SourceError("Invalid", cause.message) } };
      // Reload the commit at the next poll, because a concurrent deploy may have stored different generated variable
      // values.
      else if (cause instanceof DeployError) this.#newestCommit = undefined;
      throw cause;
    });
    attempt.signal.throwIfAborted();
    const { changes, notes } = result.preview;
    const retryHint = `To try again, run: wherry source sync ${name}`;
    const failure = new SourceError("ApplyFailed", [...result.errors, retryHint].join("\n"));
    const at = rfc3339(clock.now());
    this.#appliedCommit = loaded;
    this.#hasRecord = true;
    this.#update({
      objects: nextInventory(objects, changes, result.record?.objects ?? []),
      unfinished: undefined,
      rollouts: undefined,
      awaitedJobs: expiringJobs(bundle, changes, result.record?.objects ?? [], this.#status.awaitedJobs),
      removed: driftOf(name, bundle, changes, []).removed,
      notes: [...loaded.notes, ...notes].slice(0, 50).map((note) => withoutSecrets(note, definition).slice(0, 1000)),
      applied: {
        commit,
        revision,
        at,
        error: result.isOk ? undefined : failureOf(failure, definition, commit),
        // An apply that changes nothing is not a release, so the previous apply decides.
        hasRelease: result.release !== undefined || before === undefined || before.hasRelease,
      },
      history: [{ commit, at, isOk: result.isOk, release: result.release }, ...history].slice(0, historyLength),
    });
    log.info("applied a commit", { source: name, commit: commit.id, user: definition.user.name });
  }

  /** Records an apply as failed if a user interrupted it, so that it is not retried. Rethrows any other error. */
  #recordInterruptedApply({ name, definition, revision }: StoredSource, loaded: LoadedCommit, cause: unknown): void {
    if (!(cause instanceof LockLostError || cause instanceof StoppedError)) throw cause;
    const { commit } = loaded;
    const text = `it is not completely applied, because the project was stopped, removed or deployed in the meantime\nTo apply it, which starts its services, run: wherry source sync ${name}`;
    const at = rfc3339(this.#context.clock.now());
    this.#appliedCommit = loaded;
    this.#update({
      unfinished: undefined,
      trial: undefined,
      applied: { commit, revision, at, error: failureOf(new SourceError("ApplyFailed", text), definition, commit) },
      history: [{ commit, at, isOk: false }, ...(this.#status.history ?? [])].slice(0, historyLength),
    });
  }

  async #checkWorkloads({ api }: Attempt): Promise<LiveWorkload[]> {
    const nowMs = this.#context.clock.now();
    const appliedAt = this.#status.applied?.at ?? "";
    const workloads = await readWorkloads(api, appliedObjects(this.#status), nowMs);
    const failures = vanishedFailures(this.#status.rollouts, workloads);
    const unresolvedJobs = (this.#status.awaitedJobs ?? []).filter(
      ({ object }) => !failures.some((one) => keyOf(one.object) === keyOf(object)),
    );
    const jobs = await checkExpiringJobs(api, unresolvedJobs, workloads, nowMs);
    const portConflicts = await hostAndPortConflicts(api, appliedObjects(this.#status));
    const rollouts = [
      ...failures,
      ...jobs.rollouts,
      ...portConflicts,
      ...rolloutsOf(workloads, appliedAt, nowMs),
    ].slice(0, 100);
    this.#update({
      rollouts: rollouts.length === 0 ? undefined : rollouts,
      awaitedJobs: jobs.awaited.length === 0 ? undefined : jobs.awaited,
    });
    return workloads;
  }

  /**
   * Checks the applied commit's trial, the period in which it may still be rolled back (see trial.ts). Ends the trial
   * if the workloads run, and rolls the commit back if they fail.
   */
  async #checkTrial(source: StoredSource, attempt: Attempt, workloads: readonly LiveWorkload[]): Promise<void> {
    const { name, definition } = source;
    const { applied, unfinished, rollouts = [] } = this.#status;
    let { trial } = this.#status;
    if (trial === undefined || trial.hasPassed || applied === undefined || unfinished !== undefined) return;
    const verdict = verdictOf(trial, rollouts, workloads, this.#context.clock.now() - Date.parse(applied.at));
    if (typeof verdict === "object" && trial.failure === undefined) {
      const message = `${objectText(verdict.object, definition.namespace)}: ${verdict.message}`;
      trial = {
        ...trial,
        failure: { message, logLines: await lastLogLines(attempt, verdict.object, definition.variables) },
      };
      await markTrialReleases(attempt, { name, status: this.#status }, "failed");
      // Store the failure first, so that the next leader finishes an interrupted rollback.
      this.#update({ trial });
      await this.#store(source);
    }
    const { failure } = trial;
    if (failure !== undefined && failure.notRolledBack === undefined && definition.spec.autoRollback)
      return this.#rollBack(source, attempt, trial, failure);
    if (verdict !== "passed") return;
    if (applied.error !== undefined) return this.#update({ trial: { ...trial, hasPassed: true } });
    if (failure !== undefined) await markTrialReleases(attempt, { name, status: this.#status }, "deployed");
    this.#update({ trial: undefined });
  }

  async #rollBack(source: StoredSource, attempt: Attempt, trial: Trial, failure: NonNullable<Trial["failure"]>) {
    const { name, definition } = source;
    const { applied, objects, history = [] } = this.#status;
    if (applied === undefined) return;
    const outcome = await rollBack(attempt, source, this.#status, this.#previewOptions(source));
    attempt.signal.throwIfAborted();
    if ("obstacle" in outcome) {
      const notRolledBack = withoutSecrets(outcome.obstacle, definition).slice(0, 1000);
      return this.#update({
        trial: { ...trial, migration: outcome.migration, failure: { ...failure, notRolledBack } },
      });
    }
    const { result, release } = outcome;
    const { changes } = result.preview;
    const message = [
      result.isOk
        ? `it was rolled back to release ${release}, because ${failure.message}`
        : `${failure.message}, and the rollback to release ${release} failed too:`,
      ...result.errors,
      `Data was left as it is. Push a fix, or try the commit again with: wherry source sync ${name}`,
    ].join("\n");
    const error = {
      ...failureOf(new SourceError("RolledBack", message), definition, applied.commit),
      logLines: failure.logLines,
    };
    // Keep the error of a newer commit that was rejected.
    if (this.#failure === undefined || this.#failure === applied.error) this.#failure = error;
    this.#appliedCommit = undefined;
    this.#update({
      trial: undefined,
      rollouts: undefined,
      drift: [],
      objects: inventoryAfterRollback(objects, changes, result.record?.objects ?? []),
      removed: changes.flatMap(({ object, action }) => (action === "orphan" ? objectReference(object) : [])),
      // The commit stays the applied one, so that later polls do not try it again.
      applied: { ...applied, at: rfc3339(this.#context.clock.now()), error },
      history: history.map((entry, index) => (index === 0 ? { ...entry, isOk: false } : entry)),
    });
    this.#context.log.warn("rolled back a commit", { source: name, commit: applied.commit.id, release });
  }

  /** Adds the log lines, and the reason why there was no rollback, to an error of the applied commit. */
  #withTrialFailure(error: Failure): Failure {
    const { trial, applied } = this.#status;
    if (trial?.failure === undefined || error.commit?.id !== applied?.commit.id) return error;
    const { logLines, notRolledBack } = trial.failure;
    return { ...error, logLines, notRolledBack };
  }

  #degradedFailure({ definition }: StoredSource): Failure | undefined {
    const failing = this.#status.rollouts?.filter(({ isFailing }) => isFailing) ?? [];
    const [first] = failing;
    if (first === undefined) return undefined;
    const lines = failing.map(({ object, message }) => `${objectText(object, definition.namespace)}: ${message}`);
    const { kind, name, namespace } = first.object;
    const whyHint = `For the cause, run: ${command(["why", `${kind.toLowerCase()}/${name}`], namespace)}`;
    const error = new SourceError("Degraded", [...lines.slice(0, 10), whyHint].join("\n"));
    return failureOf(error, definition, this.#status.applied?.commit);
  }

  /**
   * Measures drift, and prunes the removed objects that could not be deleted earlier because old pods still used them.
   */
  async #measureDrift(source: StoredSource, attempt: Attempt, workloads: readonly LiveWorkload[]): Promise<void> {
    if (this.#appliedCommit === undefined) return this.#update({ drift: [] });
    const { bundle } = this.#appliedCommit;
    const options = this.#previewOptions(source);
    let previewResult = await preview(attempt, bundle, options);
    const removed = new Set(this.#status.removed.map(keyOf));
    const canPrune = previewResult.changes.some(
      ({ object, action }) => action === "delete" && removed.has(keyOf(object)),
    );
    const isSettled = (this.#failure ?? this.#status.rollouts) === undefined && previewResult.problems.length === 0;
    if (canPrune && isSettled && options.prunes) {
      await applyBundle(attempt, bundle, { ...options, only: () => false });
      previewResult = await preview(attempt, bundle, options);
    }
    this.#update(driftOf(source.name, bundle, previewResult.changes, workloads));
    requireNoProblems(previewResult);
  }

  #update(change: Partial<SourceStatus>): void {
    this.#status = { ...this.#status, ...change };
  }

  async #store({ name, uid }: StoredSource): Promise<void> {
    const { client, clock } = this.#context;
    const text = comparableStatusJson(this.#status);
    if (text === this.#storedStatusJson) return;
    const status = encodeValue({ ...this.#status, changedAt: rfc3339(clock.now()) });
    // The UID prevents writing to a new source of the same name.
    const patch = { metadata: { uid }, data: { status } };
    await client.patch(secretKind, secretOfSource(name), "application/merge-patch+json", patch);
    this.#storedStatusJson = text;
  }
}

const createsNamespace = ({ changes }: Preview) =>
  changes.some(({ object, action }) => object.kind === "Namespace" && action === "create");
