/**
 * Fetches one commit of a Git source, builds the missing images, and converts the commit to Kubernetes objects. The
 * source's status is not changed here.
 */
import { rfc3339 } from "../../../env/clock.ts";
import { nameSuffix } from "../../../env/random.ts";
import { SecretMasker } from "../../../lib/secret_masker.ts";
import { preview } from "../../check/preview.ts";
import { repositoryName } from "../../load/builds/build_services.ts";
import type { Bundle } from "../../model/bundle.ts";
import { ensureCommitImages } from "../builds/commit_images.ts";
import { projectSwitchHazards, requireNoProblems } from "../commit/commit_check.ts";
import {
  type AttemptContext,
  createAttemptContext,
  type LoadedCommit,
  type OpenCommit,
  type RejectedCommit,
  withCommit,
} from "../commit/load_commit.ts";
import { appendToLog, type BuildLog } from "../definition/build_log.ts";
import { mayBuild, requireBuildPermission } from "../definition/source_user.ts";
import { type StoredSource, typeToLoad } from "../definition/stored_source.ts";
import type { Commit, RemoteRef } from "../git/git.ts";
import type { SyncState } from "./sync_state.ts";

export interface BuildProgress {
  readonly commit: Commit;
  readonly bundle: Bundle;
  readonly startedAt: string;
  readonly services: string[];
  /** Masks the values of variables, because they can appear in the log as build arguments. */
  readonly masker: SecretMasker;
  log: BuildLog;
}

export type JobResult = { readonly loaded: LoadedCommit | RejectedCommit } | { readonly error: unknown };

/** Wraps a build error, so that `withCommit` rethrows it instead of reporting the commit as invalid. */
class BuildError extends Error {}
class BuildNotAllowed extends Error {}

/**
 * Throws if the user may not build, or if the commit could not be applied after the build. This avoids useless builds.
 */
export async function requireBuildable(
  state: SyncState,
  source: StoredSource,
  attempt: AttemptContext,
  bundle: Bundle,
) {
  requireBuildPermission(state.context, source.definition.user, bundle.namespace);
  const result = await preview(attempt, bundle, state.previewOptions(source));
  requireNoProblems(result, projectSwitchHazards(state.status.deployment, bundle));
}

export class LoadJob {
  readonly source: StoredSource;
  /** Resolves when the job has finished and its download is deleted. */
  readonly finished: Promise<void>;
  /** Resolves when the job has finished or has started a build. */
  readonly finishedOrBuilding: Promise<void>;
  build: BuildProgress | undefined;
  result: JobResult | undefined;
  readonly #state: SyncState;
  readonly #stop = new AbortController();
  readonly #building = Promise.withResolvers<void>();

  constructor(state: SyncState, source: StoredSource, ref: RemoteRef) {
    this.source = source;
    this.#state = state;
    this.finished = this.#run(ref);
    this.finishedOrBuilding = Promise.race([this.finished, this.#building.promise]);
  }

  cancel(): Promise<void> {
    this.#stop.abort();
    return this.finished;
  }

  async #run(ref: RemoteRef): Promise<void> {
    const { context, status } = this.#state;
    const { name, definition } = this.source;
    const isApplied = this.#state.isApplied(this.source, ref.commitId);
    const draft = { ...definition, type: typeToLoad({ definition, status }, isApplied) };
    const attempt = createAttemptContext(context, definition, this.#stop.signal);
    const inputReader = context.inputReader?.reserve?.(attempt.signal) ?? context.inputReader;
    this.#startBuilderEarly(ref, attempt.signal);
    this.result = await withCommit({ ...context, inputReader }, attempt, { name, draft, ref }, (openCommit) =>
      this.#load(attempt, openCommit),
    ).then(
      (loaded) => ({ loaded }),
      (error: unknown) => ({ error: error instanceof BuildError ? error.cause : error }),
    );
    if (this.build?.services.length && !attempt.signal.aborted) context.triggerPoll(this.source);
    this.#stop.abort();
  }

  /** If the applied commit has a built image, a new commit probably needs a build too. */
  #startBuilderEarly({ commitId }: RemoteRef, signal: AbortSignal): void {
    const { context, appliedCommit } = this.#state;
    if (appliedCommit === undefined || appliedCommit.commit.id === commitId) return;
    const { bundle, images } = appliedCommit;
    const [service] = Object.keys(images);
    if (service === undefined || !mayBuild(context, this.source.definition.user, bundle.namespace)) return;
    context.expectBuild?.(bundle.namespace, repositoryName(bundle, service), signal).catch(() => {
      // The build starts its own builder, and reports any problem with the nodes.
    });
  }

  /**
   * Converts the commit and builds its missing images. If building is not allowed, returns the commit with placeholder
   * images.
   */
  async #load(attempt: AttemptContext, openCommit: OpenCommit): Promise<LoadedCommit> {
    const unbuiltCommit = await openCommit.convert();
    this.#state.addGeneratedValues(unbuiltCommit.bundle.generated);
    if (!unbuiltCommit.hasUnbuiltImages) return unbuiltCommit;
    const state = this.#state;
    const { source } = this;
    const { bundle, commit } = unbuiltCommit;
    const isApplied = state.isApplied(source, commit.id);
    const isBuildable = () =>
      requireBuildable(state, source, attempt, bundle).then(
        () => true,
        () => false,
      );
    const images = await ensureCommitImages(state.context, attempt, {
      openCommit,
      bundle,
      rebuildId: source.rebuildId,
      pull: state.pendingRequest(source).pull,
      state,
      beforeBuild: async (service) => {
        // If `this.build` is set, the previous service's image has just been built. A poll shows that progress.
        if (this.build !== undefined) state.context.triggerPoll(source);
        else if (isApplied || !(await isBuildable())) throw new BuildNotAllowed();
        this.#ensureBuildProgress(unbuiltCommit).services.push(service);
        // Stop counting this commit against the limit on concurrent fetches, so that a long build does not block other
        // fetches.
        openCommit.fetched.releaseSlot?.();
        this.#building.resolve();
      },
      log: (lines) => {
        if (this.build) this.build.log = appendToLog(this.build.log, this.build.masker.mask(lines));
      },
    }).catch((cause: unknown) => {
      if (cause instanceof BuildNotAllowed) return undefined;
      // An error such as a missing Dockerfile occurs before any build starts. Set `this.build` anyway, so that the
      // error is reported as a failed build.
      if (!isApplied && !attempt.signal.aborted) this.#ensureBuildProgress(unbuiltCommit);
      throw new BuildError("the build failed", { cause });
    });
    return images === undefined ? unbuiltCommit : openCommit.convert(images);
  }

  #ensureBuildProgress({ commit, bundle }: LoadedCommit): BuildProgress {
    const { clock, random } = this.#state.context;
    this.build ??= {
      commit,
      bundle,
      startedAt: rfc3339(clock.now()),
      services: [],
      masker: SecretMasker.forLogs(Object.values({ ...bundle.generated, ...this.source.definition.variables })),
      log: { build: nameSuffix(random, 10), start: 0, text: "", isRunning: true },
    };
    return this.build;
  }
}
