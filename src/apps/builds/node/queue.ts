/** The builds of one node. They run one at a time, in order of arrival. */

import type { OperationContext } from "../../../cluster/rpc/operation.ts";
import { describeError } from "../../../env/log.ts";
import { untilAborted } from "../../../lib/abort.ts";
import type { BuilderJob, BuildJob, NodeBuild, NodeBuildStatus, NodeOutcome, Progress } from "../operations.ts";
import { buildFailedError, type ContextPiece } from "../protocol.ts";
import { ContextUpload, uploadClosedError } from "./context_upload.ts";
import { EarlyBuilder } from "./early_builder.ts";
import {
  type BuildHandle,
  type ExecuteOptions,
  executeBuild,
  type StartedBuilder,
  startBuilder,
  toBuildError,
} from "./execute.ts";
import {
  cannotFitError,
  diskShortageError,
  lowDiskError,
  lowMemoryError,
  rankedHeadroomBytes,
  resourceShortageError,
} from "./resources.ts";

const maxBuilds = 32;
/** The maximum number of builds per namespace, so that one namespace cannot fill the queue. */
const maxNamespaceBuilds = 12;

export class BuildQueue {
  readonly #options: ExecuteOptions;
  /** The running build and the waiting builds. */
  readonly #builds = new Set<BuildHandle>();
  #running: BuildHandle | undefined;
  #early: EarlyBuilder | undefined;
  /** Resolves when all work that has been queued is finished. */
  #queueTail: Promise<unknown> = Promise.resolve();
  /** Resolves when the running build has stopped and the caches have been trimmed. */
  #currentBuildDone: Promise<unknown> = Promise.resolve();

  constructor(options: ExecuteOptions) {
    this.#options = options;
  }

  /**
   * Called before a server chooses the node for a new build. Cancels the namespace's earlier builds with the same
   * `key`, and reports whether this node can accept the new build.
   */
  async prepare(namespace: string, key: string | undefined): Promise<NodeBuildStatus> {
    const { builderHost, measureResources, nodeName } = this.#options;
    this.#supersede(namespace, key);
    const resources = await measureResources();
    // Ignore a shortage while a build is running, because that build frees its memory and disk space before the next
    // one starts.
    const isIdle = this.#builds.size === 0 && this.#running === undefined;
    const shortage = isIdle ? resourceShortageError(nodeName, resources) : undefined;
    return {
      problem: (await builderHost.whyCannotBuild()) ?? this.#queueProblem(namespace),
      builds: this.#activeBuilds().length,
      freeMemoryBytes: shortage === undefined ? rankedHeadroomBytes(resources) : 0,
    };
  }

  /** Starts a builder for the next build, if the node is idle. Returns when it has been taken or removed. */
  async startEarly(job: BuilderJob, signal: AbortSignal): Promise<void> {
    if (this.#builds.size > 0 || this.#running !== undefined || this.#early !== undefined || signal.aborted) return;
    const early = new EarlyBuilder(this.#options, job, this.#queueTail);
    const discard = () => void early.discard();
    this.#early = early;
    signal.addEventListener("abort", discard);
    await early.ended;
    signal.removeEventListener("abort", discard);
    this.#early = undefined;
  }

  async run(job: BuildJob, { signal, report }: OperationContext<Progress>): Promise<NodeOutcome> {
    const { nodeName, clock } = this.#options;
    this.#supersede(job.namespace, job.spec.key);
    const problem = this.#queueProblem(job.namespace);
    if (problem !== undefined) return { failure: buildFailedError("NoNode", `${nodeName}: ${problem}`).failure };
    const stop = new AbortController();
    const cancel = () => stop.abort(signal.reason);
    if (signal.aborted) cancel();
    signal.addEventListener("abort", cancel);
    const { promise: delivered, resolve: deliver } = Promise.withResolvers<NodeBuild>();
    const build = { job, stop, report, deliver, upload: new ContextUpload(clock, stop.signal) };
    report({ type: "queued", ahead: this.#activeBuilds().length });
    this.#builds.add(build);
    const cleanedUp = this.#queueTail.then(() => this.#start(build));
    this.#queueTail = cleanedUp
      .catch(() => undefined)
      .then(() => this.#currentBuildDone)
      .then(() => stop.abort());
    const result = Promise.race([delivered, cleanedUp.then(() => delivered)]);
    // If a waiting build is cancelled, fail at once. If a running build is cancelled, first wait until its builder
    // container has been removed.
    const cancelled = untilAborted(stop.signal).then(() =>
      this.#running === build ? result : Promise.reject(stop.signal.reason),
    );
    try {
      return await Promise.race([result, cancelled]);
    } catch (error) {
      return { failure: toBuildError(nodeName, error).failure };
    } finally {
      // Neither the end of the request nor a newer build interrupts the cleanup.
      signal.removeEventListener("abort", cancel);
      this.#builds.delete(build);
    }
  }

  async writeContextPiece(sender: Pick<BuildJob, "id" | "user" | "namespace">, piece: ContextPiece): Promise<void> {
    const build = this.#running;
    const { id, user, namespace } = sender;
    if (build?.job.id !== id || build.job.user !== user || build.job.namespace !== namespace) throw uploadClosedError();
    await build.upload.write(piece);
  }

  /**
   * Frees resources for the eviction manager, so that no pod has to be evicted. Stops the running build or, if there is
   * none and disk space is low, deletes the caches. Returns false if there was nothing to free.
   */
  async reclaim(resource: "memory" | "disk"): Promise<boolean> {
    const { nodeName } = this.#options;
    if (this.#early !== undefined) {
      await this.#early.discard();
      return true;
    }
    const build = this.#running;
    // Abort the running build, and wait until it has released its memory and files. For disk space, also wait if builds
    // are queued but none is running, because the caches are being trimmed or are about to be used.
    if (build !== undefined || (resource === "disk" && this.#builds.size > 0)) {
      build?.stop.abort(resource === "memory" ? lowMemoryError(nodeName) : lowDiskError(nodeName));
      await this.#currentBuildDone;
      return true;
    }
    return resource === "disk" && this.deleteCaches([]);
  }

  /** Deletes the caches of all other namespaces, once the builds that are queued now have finished. */
  deleteCaches(keptNamespaceUids: readonly string[]): Promise<boolean> {
    const deletion = Promise.all([this.#queueTail, this.#early?.discard()]).then(() =>
      this.#options.caches.deleteAll(keptNamespaceUids),
    );
    this.#queueTail = deletion.catch(() => undefined);
    return deletion;
  }

  #start(build: BuildHandle): Promise<void> {
    const { caches, settings, log } = this.#options;
    build.stop.signal.throwIfAborted();
    this.#running = build;
    const result = this.#builderFor(build.job).then((started) => executeBuild(this.#options, build, started));
    this.#currentBuildDone = result
      .catch(() => undefined)
      .then(() => {
        this.#running = undefined;
        return caches.trim(settings.cacheBytes);
      })
      .catch((error: unknown) => log.warn("cannot trim the build cache", { error: describeError(error) }));
    return result;
  }

  async #builderFor(job: BuildJob): Promise<StartedBuilder> {
    const taken = await this.#early?.take(job);
    if (taken !== undefined) return taken;
    await this.#ensureResources();
    return startBuilder(this.#options, job);
  }

  /** Deletes the caches if disk space is low. Throws BuildFailed if the node still lacks the resources for a build. */
  async #ensureResources(): Promise<void> {
    const { nodeName, caches, measureResources } = this.#options;
    if (resourceShortageError(nodeName, await measureResources())?.failure.reason === "DiskFull")
      await caches.deleteAll();
    const resources = await measureResources();
    const shortage = diskShortageError(nodeName, resources) ?? cannotFitError(nodeName, resources);
    if (shortage !== undefined) throw shortage;
  }

  #activeBuilds(): BuildHandle[] {
    return [...this.#builds].filter(({ stop }) => !stop.signal.aborted);
  }

  #queueProblem(namespace: string): string | undefined {
    const builds = this.#activeBuilds();
    const namespaceBuildCount = builds.filter(({ job }) => job.namespace === namespace).length;
    const isFull = builds.length >= maxBuilds || namespaceBuildCount >= maxNamespaceBuilds;
    return isFull ? "its build queue is full. Try again when a build has finished" : undefined;
  }

  #supersede(namespace: string, key: string | undefined): void {
    if (key === undefined) return;
    for (const { job, stop } of this.#builds)
      if (job.namespace === namespace && job.spec.key === key)
        stop.abort(buildFailedError("Superseded", "the build was cancelled, because a newer build replaces it"));
  }
}
