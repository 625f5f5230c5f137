/**
 * Syncs one Git source (a repository that Wherry deploys from) on the leader: polls the repository, applies new
 * commits, and stores the status.
 */

import { rfc3339 } from "../../../env/clock.ts";
import { restoreMembershipAnnotations } from "../../check/observe/restore_membership.ts";
import { failuresOfDeletedWorkloads } from "../commit/expiring_jobs.ts";
import { adoptLegacyProject, withMissingUidsFilledIn } from "../commit/legacy_project.ts";
import { type AttemptContext, createAttemptContext, failureOf } from "../commit/load_commit.ts";
import type { BuildLog } from "../definition/build_log.ts";
import { appliedObjects } from "../definition/inventory.ts";
import type { Failure } from "../definition/source.ts";
import { authorizeSource } from "../definition/source_user.ts";
import type { StoredSource } from "../definition/stored_source.ts";
import type { Commit } from "../git/git.ts";
import { SourceError } from "../git/source_error.ts";
import { PollTrigger } from "../webhooks/poll_trigger.ts";
import { adoptAppliedCommit, applyCommit, recordInterruptedApply } from "./apply_commit.ts";
import { CommitLoader } from "./commit_loader.ts";
import { checkWorkloads, failureIfDegraded, measureDrift, withTrialFailure } from "./health.ts";
import { type SyncContext, SyncState } from "./sync_state.ts";

export class SourceSync {
  checkedAt: string | undefined;
  /** Starts a poll early, after a push or a build. */
  readonly trigger = new PollTrigger();
  readonly #state: SyncState;
  readonly #loader: CommitLoader;
  /**
   * True if the last poll failed before it finished its checks. `checkHealth` then does nothing, so the error stays in
   * the status until the next poll.
   */
  #hasPollFailed = false;
  /** True if the source's user has lost the right to run it. */
  #isRefused = false;
  #pollStartedAtMs = 0;
  /** True once this instance has adopted the objects that a version before 0.2.1 applied. */
  #hasAdoptedObjects = false;

  constructor(context: SyncContext, source: StoredSource) {
    this.#state = new SyncState(context, source);
    this.#loader = new CommitLoader(this.#state);
  }

  /** The log of the running build, or else of the last one. */
  get buildLog(): BuildLog | undefined {
    return this.#loader.runningLog ?? this.#state.builds.log;
  }

  /** The time until a failed build is retried. Infinity if no retry is pending. */
  get msUntilBuildRetry(): number {
    const retryAtMs = Date.parse(this.#state.status.build?.retryAt ?? "");
    return retryAtMs > this.#pollStartedAtMs ? retryAtMs - this.#state.context.clock.now() : Number.POSITIVE_INFINITY;
  }

  /** Cancels the background build, if one is running. Resolves when the fetched commit has been deleted from disk. */
  cancelBuild(reason: string): Promise<void> {
    return this.#loader.cancel(reason);
  }

  /** Whether a workload is still rolling out the applied commit. */
  get isProgressing(): boolean {
    return this.#state.status.rollouts?.some(({ isFailing }) => !isFailing) === true;
  }

  /**
   * Whether the applied commit is in its trial: the period in which its pods are monitored, and a failure can cause a
   * rollback.
   */
  get hasOpenTrial(): boolean {
    const { trial, unfinished } = this.#state.status;
    return trial !== undefined && (trial.failure ?? unfinished) === undefined;
  }

  /**
   * Polls the repository and applies a new commit, if any. Failures go into the status; this throws only if the status
   * cannot be stored or `signal` is aborted.
   */
  async poll(source: StoredSource, signal: AbortSignal): Promise<void> {
    const attempt = createAttemptContext(this.#state.context, source.definition, signal);
    this.#state.failure = undefined;
    this.#hasPollFailed = true;
    this.#pollStartedAtMs = this.#state.context.clock.now();
    await this.#runAndStoreStatus(source, signal, async () => {
      await this.#adoptUnrecordedObjects(source, attempt);
      this.#state.failure = await this.#deploy(source, attempt);
      const workloads = await checkWorkloads(this.#state, source, attempt);
      await restoreMembershipAnnotations(attempt, this.#state.status.deployment, appliedObjects(this.#state.status));
      await measureDrift(this.#state, source, attempt, workloads);
      this.#hasPollFailed = false;
    });
    this.checkedAt = rfc3339(this.#state.context.clock.now());
  }

  /** Checks the workloads between two polls, without contacting the repository. Throws in the same cases as `poll`. */
  async checkHealth(source: StoredSource, signal: AbortSignal): Promise<void> {
    if (this.#hasPollFailed && !this.#isRefused) return;
    const attempt = createAttemptContext(this.#state.context, source.definition, signal);
    await this.#runAndStoreStatus(source, signal, async () => {
      const wasProgressing = this.isProgressing;
      const wasSettled = this.#isSettled;
      const workloads = await checkWorkloads(this.#state, source, attempt);
      // Check for drift when the workloads become healthy or stop rolling out. They may look healthy only because a
      // user has stopped or reverted them by hand, in which case they no longer match the commit.
      const hasSettled = this.#isSettled && (!wasSettled || this.#state.status.isDriftUnknown);
      if (hasSettled || (wasProgressing && !this.isProgressing))
        await measureDrift(this.#state, source, attempt, workloads);
    });
  }

  /**
   * Cancels the build of a paused source, and adopts the objects applied by a version before 0.2.1. No workload is
   * changed. If this throws, the caller must retry.
   */
  async reconcilePaused(source: StoredSource, signal: AbortSignal): Promise<void> {
    await this.cancelBuild("the source was paused");
    await this.#state.store(source);
    if (!this.#hasUnrecordedObjects) return;
    await authorizeSource(this.#state.context, source);
    await this.#adoptUnrecordedObjects(source, createAttemptContext(this.#state.context, source.definition, signal));
  }

  /** Whether the trial is over and no workload is failing or rolling out. */
  get #isSettled(): boolean {
    return (this.#state.status.trial ?? this.#state.status.rollouts) === undefined;
  }

  get #hasUnrecordedObjects(): boolean {
    return (
      !this.#hasAdoptedObjects && this.#state.status.deployment === undefined && this.#state.status.objects.length > 0
    );
  }

  async #adoptUnrecordedObjects(source: StoredSource, attempt: AttemptContext): Promise<void> {
    if (!this.#hasUnrecordedObjects) return;
    this.#state.update({ objects: await withMissingUidsFilledIn(attempt, this.#state.status.objects) });
    const { previous = [] } = this.#state.previewOptions(source);
    this.#state.legacyProject = await adoptLegacyProject(attempt, source, appliedObjects(this.#state.status), previous);
    this.#hasAdoptedObjects = true;
  }

  async #runAndStoreStatus(source: StoredSource, signal: AbortSignal, work: () => Promise<void>): Promise<void> {
    const { revision } = source;
    let error: Failure | undefined;
    try {
      await authorizeSource(this.#state.context, source).catch(async (cause: unknown) => {
        if (cause instanceof SourceError) await this.#continueTrialOnly(source, signal);
        throw cause;
      });
      this.#isRefused = false;
      await work();
    } catch (cause) {
      error = failureOf(cause, this.#state.valuesToMask(source));
      // After an error, the workloads' state is unknown. Drop the recorded rollout issues, except for permanent
      // failures such as a failed Job. Given an empty list of workloads, `failuresOfDeletedWorkloads` returns all
      // permanent failures.
      const permanentFailures = failuresOfDeletedWorkloads(this.#state.status.rollouts, []);
      this.#state.update({
        rollouts: permanentFailures.length === 0 ? undefined : permanentFailures,
        isDriftUnknown: true,
      });
    }
    signal.throwIfAborted();
    error = this.#state.failure ?? error ?? failureIfDegraded(this.#state, source);
    error = error && withTrialFailure(this.#state, error);
    const failureAfterRollback = error?.reason === "RolledBack" ? failureIfDegraded(this.#state, source) : undefined;
    if (error !== undefined && failureAfterRollback !== undefined)
      error = {
        ...error,
        message: `${error.message}\nStill failing after the rollback: ${failureAfterRollback.message}`.slice(0, 4000),
      };
    if (error !== undefined && error.message !== this.#state.status.error?.message)
      this.#state.context.log.warn("a Git source failed", { source: source.name, reason: error.reason });
    this.#state.update({ revision, error, applying: undefined });
    await this.#state.store(source);
  }

  /** A source that may no longer run still makes the rollback that its last apply has promised. */
  async #continueTrialOnly(source: StoredSource, signal: AbortSignal): Promise<void> {
    const { context, status } = this.#state;
    this.#isRefused = true;
    await this.cancelBuild("the source may no longer run");
    if (status.trialUser === undefined || !source.hasValidSignature(context.signingKey)) return;
    await checkWorkloads(this.#state, source, createAttemptContext(context, { user: status.trialUser }, signal));
  }

  async #deploy(source: StoredSource, attempt: AttemptContext): Promise<Failure | undefined> {
    let commit: Commit | undefined;
    try {
      const loaded = await this.#loader.loadNewest(source, attempt);
      if (loaded === undefined) return undefined;
      if ("reason" in loaded) return loaded;
      commit = loaded.commit;
      if ("error" in loaded) throw loaded.error;
      if (this.#state.isApplied(source, commit.id)) await adoptAppliedCommit(this.#state, source, attempt, loaded);
      else
        await applyCommit(this.#state, source, attempt, loaded).catch((cause) =>
          recordInterruptedApply(this.#state, source, loaded, cause),
        );
      return this.#state.status.applied?.error;
    } catch (cause) {
      return failureOf(cause, this.#state.valuesToMask(source), commit);
    }
  }
}
