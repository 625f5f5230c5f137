/**
 * Loads the newest commit of a Git source, and maintains `status.build`. Builds run in the background, so that polling
 * can still detect a newer commit or a failing workload.
 *
 * When a build finishes, the status keeps showing it as running until the poll that applies its commit. Otherwise, a
 * client could see a finished build and no deploy in progress, and wrongly conclude that the commit is deployed.
 */
import { rfc3339 } from "../../../env/clock.ts";
import { describeError } from "../../../env/log.ts";
import { untilAborted } from "../../../lib/abort.ts";
import { equalJson } from "../../../lib/json/fields.ts";
import { recordFailedBuild } from "../../apply/releases/recorder.ts";
import { isTransient, retryDelayMs } from "../builds/retry.ts";
import { projectSwitchHazards } from "../commit/commit_check.ts";
import {
  type AttemptContext,
  failureOf,
  type LoadedCommit,
  type RejectedCommit,
  resolveNewestCommit,
} from "../commit/load_commit.ts";
import { type BuildLog, finishLog, logPage } from "../definition/build_log.ts";
import type { Failure, SourceBuild } from "../definition/source.ts";
import { shortCommit } from "../definition/source_text.ts";
import type { Definition, StoredSource } from "../definition/stored_source.ts";
import type { RemoteRef } from "../git/git.ts";
import { releaseOrigin } from "./apply_commit.ts";
import { type BuildProgress, LoadJob, requireBuildable } from "./load_job.ts";
import type { SyncState } from "./sync_state.ts";

export class CommitLoader {
  readonly #state: SyncState;
  #job: LoadJob | undefined;
  #definition: Definition | undefined;

  constructor(state: SyncState) {
    this.#state = state;
  }

  get runningLog(): BuildLog | undefined {
    return this.#job?.build?.log;
  }

  /**
   * Returns the newest commit, or a Failure if its images cannot be built. Returns undefined while a build is running.
   */
  async loadNewest(
    source: StoredSource,
    attempt: AttemptContext,
  ): Promise<LoadedCommit | RejectedCommit | Failure | undefined> {
    // A change with `sync: false` keeps the revision.
    if (!equalJson(this.#definition, source.definition)) this.#state.newestCommit = undefined;
    this.#definition = source.definition;
    const jobSource = this.#job?.source;
    const isNewPull = source.once?.pull && jobSource?.revision !== source.revision;
    if (
      jobSource &&
      (isNewPull || jobSource.rebuildId !== source.rebuildId || !equalJson(jobSource.definition, source.definition))
    )
      await this.cancel("the source was changed");
    await this.#updateStateFromJob(source, attempt);
    const ref = await resolveNewestCommit(this.#state.context, source.definition, attempt.signal);
    if (this.#job !== undefined && this.#job.build?.commit.id === ref.commitId) return undefined;
    await this.cancel(`the commit ${shortCommit({ id: ref.commitId })} is newer`);
    return (await this.#cachedResult(source, attempt, ref.commitId)) ?? this.#load(source, attempt, ref);
  }

  /** Cancels the running job, if any. `reason` completes the sentence "The build was cancelled, because ...". */
  async cancel(reason: string): Promise<void> {
    await this.#job?.cancel();
    this.#finishBuild({ state: "cancelled" }, `The build was cancelled, because ${reason}\n`);
    this.#job = undefined;
  }

  /** Returns the cached commit or its failure, or undefined if the commit has to be fetched. */
  async #cachedResult(source: StoredSource, attempt: AttemptContext, commitId: string) {
    const { context, status, newestCommit: cached } = this.#state;
    const { build } = status;
    const isApplied = this.#state.isApplied(source, commitId);
    if (!isApplied && build?.error && build.commit.id === commitId && build.revision === source.revision) {
      const isRetryDue = build.retryAt !== undefined && Date.parse(build.retryAt) <= context.clock.now();
      if (!isRetryDue) return build.error;
    }
    if (cached?.revision !== source.revision || cached.loaded.commit.id !== commitId) return undefined;
    const { loaded } = cached;
    if ("error" in loaded || !loaded.hasUnbuiltImages || isApplied) return loaded;
    return requireBuildable(this.#state, source, attempt, loaded.bundle).then(
      () => undefined,
      (error: unknown) => failureOf(error, this.#state.valuesToMask(source), loaded.commit),
    );
  }

  async #load(source: StoredSource, attempt: AttemptContext, ref: RemoteRef) {
    const state = this.#state;
    const job = new LoadJob(state, source, ref);
    await Promise.race([job.finishedOrBuilding, untilAborted(attempt.signal)]);
    if (attempt.signal.aborted) await job.cancel();
    attempt.signal.throwIfAborted();
    this.#job = job;
    state.newestCommit = undefined;
    if (job.build !== undefined) this.#startBuild(source, job.build);
    const { result } = job;
    if (result === undefined) return undefined;
    await this.#updateStateFromJob(source, attempt);
    if ("error" in result) return job.build ? state.status.build?.error : Promise.reject(result.error);
    const known = await this.#cachedResult(source, attempt, result.loaded.commit.id);
    if (known === undefined) throw new Error("the commit could not be checked. The next poll tries again");
    return known;
  }

  /** Copies the job's progress or result into the state. */
  async #updateStateFromJob(source: StoredSource, attempt: AttemptContext): Promise<void> {
    const state = this.#state;
    const { revision } = source;
    const { build, result } = this.#job ?? {};
    const running = state.status.build?.state === "running" ? state.status.build : undefined;
    if (this.#job === undefined && running !== undefined)
      this.#failBuild(
        source,
        "the build was interrupted, because the leader has restarted or changed",
        /* mayRetry */ true,
      );
    // A user's sync request changes the source's `revision` token, which normally causes a new build. Copy the current
    // token to the running build, so that this build also satisfies a request that was made while it ran.
    if (running && build) state.update({ build: { ...running, revision, services: [...build.services] } });
    if (result === undefined) return;
    if ("loaded" in result) {
      state.newestCommit = { revision, loaded: result.loaded };
      this.#finishBuild({ state: "succeeded" }, "");
    } else if (build !== undefined) {
      this.#failBuild(source, build.masker.mask(describeError(result.error)), isTransient(result.error));
    }
    this.#job = undefined;
    if (build !== undefined) await this.#recordFinalFailure(source, attempt, build);
  }

  #startBuild({ revision }: StoredSource, { commit, startedAt, services, log }: BuildProgress): void {
    const before = this.#state.status.build;
    const isRetry = before?.retryAt !== undefined && before.commit.id === commit.id && before.revision === revision;
    const attempt = isRetry ? before.attempt + 1 : 1;
    this.#state.update({
      build: { id: log.build, commit, revision, services: [...services], state: "running", startedAt, attempt },
    });
  }

  #failBuild({ name }: StoredSource, cause: string, mayRetry: boolean): void {
    const { context, status } = this.#state;
    if (status.build === undefined) return;
    const delayMs = mayRetry ? retryDelayMs(status.build.attempt) : undefined;
    const retryAt = delayMs === undefined ? undefined : rfc3339(context.clock.now() + delayMs);
    const nextStep = retryAt
      ? "The build will be tried again"
      : `Push a fix, or try again with: wherry source sync ${name}`;
    const message = `${cause.slice(0, 3000)}\nNothing was changed. ${nextStep}`;
    const error = { reason: "BuildFailed", message, commit: status.build.commit } as const;
    this.#finishBuild({ state: "failed", error, retryAt }, `${cause}\n`);
  }

  #finishBuild(outcome: Pick<SourceBuild, "state" | "error" | "retryAt">, lastLines: string): void {
    const state = this.#state;
    const { build } = state.status;
    if (build?.state !== "running") return;
    // After a leader change, the running log is lost. Start an empty log with a different ID, so that clients reset
    // their read offset.
    const log = this.runningLog ?? { build: `${build.id}-interrupted`, start: 0, text: "", isRunning: false };
    state.builds = { ...state.builds, log: finishLog(log, lastLines) };
    state.update({ build: { ...build, ...outcome, finishedAt: rfc3339(state.context.clock.now()) } });
  }

  /** Adds a failed build to the app's release history, unless the build will be retried. */
  async #recordFinalFailure(
    source: StoredSource,
    attempt: AttemptContext,
    { bundle, commit }: BuildProgress,
  ): Promise<void> {
    const { status, builds } = this.#state;
    if (status.build?.state !== "failed" || status.build.retryAt !== undefined) return;
    // If the commit renames the project, do not record the failure. The entry would go into the history of the project
    // with the new name, and no user has approved that name yet.
    if (projectSwitchHazards(status.deployment, bundle).length > 0) return;
    await recordFailedBuild(attempt, bundle, releaseOrigin(this.#state, source, commit, logPage(builds.log).text));
  }
}
