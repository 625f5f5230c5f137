/**
 * The node's part of a backup: saves its volumes, local images and database dumps with restic, and maintains the
 * repository on request. A "group" is a set of volumes that must be captured at the same instant.
 */

import type { OperationContext } from "../../../cluster/rpc/operation.ts";
import { sleep } from "../../../env/clock.ts";
import type { Disk } from "../../../env/disk.ts";
import { describeError } from "../../../env/log.ts";
import type { ContainerRuntime } from "../../../node/container/runtime.ts";
import type { ImageOrigins } from "../../../node/images/origins.ts";
import type { ExactImage } from "../../../wherry_api/deploy/exact_images.ts";
import { BackupError } from "../../backup/backup_error.ts";
import { parseBackupName } from "../../backup/names.ts";
import type { Repository } from "../repository/repository.ts";
import { type Restic, ResticError, type ResticRepository } from "../repository/restic.ts";
import { Mutex, ResticSlot } from "../repository/restic_queue.ts";
import { formatTag, isConsistent, itemKeyOf, parseSnapshotLabels } from "../repository/tags.ts";
import { CommandBudget } from "./command_budget.ts";
import { batchSizeFor, EarlyRestics, UpcomingGroups } from "./early_restics.ts";
import { GroupBackup, type GroupEffects } from "./group_backup.ts";
import { findImagesToSave } from "./node_images.ts";
import type { JobContext, NodeBackupContext } from "./node_run.ts";
import type {
  ForgetRequest,
  GroupJob,
  JobResult,
  MaintenanceRequest,
  PreflightResult,
  SaveProgress,
  SaveRequest,
  SaveResult,
} from "./operations.ts";
import { describeUnsharedDirectory } from "./preflight.ts";
import { expiredSnapshots } from "./retention.ts";
import { saveDump, saveImage } from "./stream_backup.ts";

export interface NodeBackupEffects extends GroupEffects {
  readonly runtime: Pick<ContainerRuntime, "list" | "exec" | "version" | "imageStatus" | "tagImage" | "saveImage">;
  readonly imageOrigins: Pick<ImageOrigins, "policy" | "policyWithSourceLookup" | "imageIdForName" | "digestOf">;
  readonly disk: Pick<Disk, "exists">;
  readonly restic: Restic | undefined;
  readonly isMemoryShort?: () => boolean;
  /** Without it, no restic starts ahead of its turn. */
  readonly availableMemoryBytes?: () => number;
  readonly withAdvice?: (error: unknown, repository: Repository, signal: AbortSignal) => Promise<unknown>;
}

/** How long an image waits for the backups of deploys and forks. */
const imageWaitMs = 3 * 60_000;

export class NodeBackup {
  readonly #effects: NodeBackupEffects;
  /**
   * These two locks limit restic's memory use on the node: each allows one restic to read at a time. Every job starts
   * with `#resticLock`. A long-running dump switches to `#slowDumpLock`, so that it does not block other jobs.
   */
  readonly #resticLock = new Mutex();
  readonly #slowDumpLock = new Mutex();
  /** Held for a whole dump while memory is short, because each dump pages its database in. */
  readonly #onlyDumpLock = new Mutex();
  /** One lock per namespace, so that two backups never freeze its pods or run its backup commands at the same time. */
  readonly #namespaceLocks = new Map<string, Mutex>();
  readonly #runningRequests = new Set<SaveRequest>();
  readonly #earlyRestics: EarlyRestics;

  constructor(effects: NodeBackupEffects) {
    this.#effects = effects;
    this.#earlyRestics = new EarlyRestics(effects.clock);
  }

  /**
   * Runs the preflight check on this node: whether restic works, which images must be saved, and whether `file`
   * exists.
   */
  async preflight(
    images: readonly string[],
    file: string | undefined,
    exactImages: readonly ExactImage[] = [],
  ): Promise<PreflightResult> {
    const { disk } = this.#effects;
    const { localImages, imageProblems } = await findImagesToSave(this.#effects, images, exactImages);
    const resticProblem = await (async () => this.#restic().version())().then(() => undefined, describeError);
    const hasFile = file !== undefined && (await disk.exists(file));
    const runningBackups = [...this.#runningRequests].map(({ backup }) => backup);
    return { resticProblem, localImages, imageProblems, hasFile, runningBackups };
  }

  save(request: SaveRequest, context: OperationContext<SaveProgress>): Promise<SaveResult> {
    this.#runningRequests.add(request);
    return this.#save(request, context).finally(() => this.#runningRequests.delete(request));
  }

  async #save(request: SaveRequest, { signal, report }: OperationContext<SaveProgress>) {
    const { backup, repository: repositoryConfig } = request;
    const repository = this.#restic().open(repositoryConfig, signal);
    const parentSnapshots = await this.#resticLock.run(signal, () => this.#findParentSnapshots(repository, request));
    report({ finished: [] });
    const context: NodeBackupContext = {
      repository,
      earlyRestics: this.#earlyRestics,
      to: repositoryConfig.to,
      backup,
      signal,
      parentSnapshots,
      report,
      snapshotIdsToForget: [],
      problems: [],
      rethrow: async (error) =>
        Promise.reject((await this.#effects.withAdvice?.(error, repositoryConfig, signal)) ?? error),
    };
    const results: JobResult[] = [];
    await this.#saveAll(request, context, (finished) => {
      signal.throwIfAborted();
      results.push(...finished);
      report({ finished });
    }).finally(() => this.#earlyRestics.stop(request.groups));
    return { results, problems: context.problems, superseded: context.snapshotIdsToForget };
  }

  async forget({ repository: repositoryConfig, snapshots }: ForgetRequest, signal: AbortSignal): Promise<null> {
    await this.#withRepository(repositoryConfig, signal, (repository) => repository.forget(snapshots));
    return null;
  }

  /**
   * Checks the repository, removes expired snapshots and prunes unused data, as far as the request asks for each step.
   * `forget` lists the expired backups. The last good snapshot of each volume, host path and dump is kept, unless its
   * backup is also in `released`, which lists the backups that the user has allowed to be deleted completely.
   */
  maintain(
    { repository: repositoryConfig, check, forget, released, shared, prune }: MaintenanceRequest,
    signal: AbortSignal,
  ) {
    return this.#withRepository(repositoryConfig, signal, async (repository) => {
      if (check !== undefined) await repository.check(check);
      const expired =
        forget.length === 0 ? [] : expiredSnapshots(await repository.snapshots([formatTag]), forget, released, shared);
      await repository.forget(expired);
      if (prune) await repository.prune();
      return { forgotten: expired.length };
    });
  }

  /** Finds the parent snapshot for each volume, host path, dump and image. Creates the repository if there is none. */
  async #findParentSnapshots(repository: ResticRepository, { backup, repository: { to } }: SaveRequest) {
    const { disk, nodeName } = this.#effects;
    // Check that this node sees the backup's archive file in the destination directory. The disk may have been
    // unmounted since the preflight check.
    const requireArchive = async () => {
      if (to.startsWith("/") && !(await disk.exists(`${to}/${backup}`)))
        throw new BackupError(describeUnsharedDirectory(nodeName, to));
    };
    await requireArchive();
    // If listing the snapshots fails because there is no repository, create it. Checking for the repository first would
    // cost another restic command.
    const snapshots = await repository.snapshots([formatTag]).catch(async (error: unknown) => {
      if (!(error instanceof ResticError && error.code === "NoRepository")) throw error;
      // A share that was unmounted just now looks the same, and a repository on its mount point would pass for it.
      await requireArchive();
      await repository.init();
      return [];
    });
    await repository.addQuickKey?.();
    // Prefer the newest consistent snapshot as the parent. An inconsistent snapshot is often temporary, and a
    // concurrent backup may be about to remove it.
    const candidates = parseSnapshotLabels(snapshots).sort((a, b) => Number(isConsistent(a)) - Number(isConsistent(b)));
    return new Map(candidates.map((snapshot) => [itemKeyOf(snapshot.label), snapshot]));
  }

  /**
   * Saves all volume groups, dumps and images. The jobs of one namespace run in sequence, and the namespaces take turns
   * to run restic.
   *
   * The volume groups of all namespaces are saved before the dumps and images, for two reasons:
   * - A dump occupies restic for as long as its command runs, which would delay the groups.
   * - Dumps and images are streamed to restic, so they cannot be retried if the repository has a stale lock. Once a
   *   group has been saved, no stale lock is left, so they need no extra `restic unlock`.
   *
   * If a namespace's backup commands turn out to be slow, the dumps of other namespaces stop waiting for
   * that namespace.
   */
  async #saveAll(
    request: SaveRequest,
    context: NodeBackupContext,
    onFinished: (results: JobResult[]) => void,
  ): Promise<void> {
    const effects = this.#effects;
    const { clock } = effects;
    const { groups, images, dumps, commandLimitMs, dumpLimitBytes: limitBytes } = request;
    const newBudget = () => new CommandBudget(clock, commandLimitMs);
    const locks = { main: this.#resticLock, slowDump: this.#slowDumpLock };
    const upcoming = new UpcomingGroups(groups);
    const namespaceRuns = [...new Set([...groups, ...dumps].map(({ namespace }) => namespace))].map((namespace) => {
      const budgets = { budget: newBudget(), postCommandBudget: newBudget() };
      const becameSlow = Promise.withResolvers<void>();
      const runJob = async (job: (jobContext: JobContext) => Promise<JobResult[]>) => {
        const slot = new ResticSlot(locks, clock, context.signal, becameSlow.resolve);
        onFinished(await job({ ...context, ...budgets, resticSlot: slot }).finally(() => slot.release()));
      };
      const lock = this.#namespaceLocks.get(namespace) ?? new Mutex();
      this.#namespaceLocks.set(namespace, lock);
      const saveGroups = async () => {
        for (const group of groups.filter((job) => job.namespace === namespace))
          await runJob(async (jobContext) => {
            // A concurrent backup may hold the namespace's lock while it runs a slow command. If the wait is long,
            // release the restic slot so that other jobs can run.
            const unlock = await jobContext.resticSlot.releaseIfSlow(lock.acquire(context.signal));
            return this.#saveGroup(request, jobContext, group, upcoming).finally(unlock);
          });
      };
      const savingGroups = saveGroups();
      return { namespace, runJob, savingGroups, groupsDoneOrSlow: Promise.race([savingGroups, becameSlow.promise]) };
    });
    const allGroupsDoneOrSlow = awaitAll(namespaceRuns.map(({ groupsDoneOrSlow }) => groupsDoneOrSlow));
    const options = { limitBytes, assignedPods: new Set(dumps.map(({ pod }) => pod)) };
    await awaitAll(
      namespaceRuns.map(async ({ namespace, runJob, savingGroups }) => {
        await awaitAll([savingGroups, allGroupsDoneOrSlow]);
        for (const dump of dumps.filter((job) => job.namespace === namespace)) {
          const save = () => runJob(async (jobContext) => [await saveDump(effects, jobContext, dump, options)]);
          await (effects.isMemoryShort?.() ? this.#onlyDumpLock.run(context.signal, save) : save());
        }
      }),
    );
    // Images come last, so that a slow export delays no data.
    for (const image of images) {
      await this.#waitForAppBackups(request, context.signal);
      onFinished([await this.#resticLock.run(context.signal, () => saveImage(effects, context, image))]);
    }
  }

  /** Saves the group. If no restic waits, it first starts those of this group and of the next ones. */
  async #saveGroup({ repository }: SaveRequest, context: JobContext, group: GroupJob, upcoming: UpcomingGroups) {
    const effects = this.#effects;
    const earlyRestics = this.#earlyRestics;
    await context.resticSlot.acquire();
    const mayStart = earlyRestics.isEmpty && !effects.isMemoryShort?.();
    const batchSize = mayStart ? batchSizeFor(effects.availableMemoryBytes?.() ?? 0, repository.memoryLimitBytes) : 1;
    const batch = upcoming.begin(group, batchSize);
    const guess = (next: GroupJob) => new GroupBackup(effects, context, next).guessFirstPass();
    if (batch.length > 0 && !(await earlyRestics.start(context.repository, batch, guess))) upcoming.giveUp();
    const results = await new GroupBackup(effects, context, group).save().finally(() => earlyRestics.stop([group]));
    upcoming.finish(results.every(({ problem }) => problem === undefined));
    return results;
  }

  /** A backup for a deploy or a fork runs restic several times, and must not queue behind another image each time. */
  async #waitForAppBackups(request: SaveRequest, signal: AbortSignal): Promise<void> {
    const { clock } = this.#effects;
    const isForApp = ({ backup }: SaveRequest) => parseBackupName(backup)?.fork !== undefined;
    if (isForApp(request)) return;
    const deadlineMs = clock.monotonicMs() + imageWaitMs;
    while ([...this.#runningRequests].some(isForApp) && clock.monotonicMs() < deadlineMs)
      await sleep(clock, 1000, signal);
  }

  #withRepository<T>(
    repositoryConfig: Repository,
    signal: AbortSignal,
    work: (opened: ResticRepository) => Promise<T>,
  ) {
    return this.#resticLock.run(signal, async () => {
      // `forget` and `prune` need the only lock on the repository.
      await this.#earlyRestics.stop();
      return work(this.#restic().open(repositoryConfig, signal));
    });
  }

  #restic(): Restic {
    if (this.#effects.restic === undefined) throw new BackupError("restic cannot run on this node");
    return this.#effects.restic;
  }
}

/** Like Promise.all, but waits for every promise before it throws, so that all post-backup commands have run. */
async function awaitAll(work: readonly Promise<void>[]): Promise<void> {
  await Promise.allSettled(work);
  await Promise.all(work);
}
