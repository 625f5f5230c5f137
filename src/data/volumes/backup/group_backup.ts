/**
 * Backs up a group with restic. A group is a set of volumes and host paths that are used by the same pods, so its
 * members must be captured at the same instant.
 *
 * Volumes that are in use are read twice: in a live pass while the pods run, and then in a short frozen pass while the
 * pods are paused. Replicated volumes are stored in the node's btrfs file system (the "pool"), and are read from a
 * btrfs snapshot instead. See DESIGN.md.
 */

import type { Client } from "../../../client/client.ts";
import { skipMountsAnnotation } from "../../../cluster/inventory/host_path_items.ts";
import { type Clock, sleep, type Timer } from "../../../env/clock.ts";
import { describeError } from "../../../env/log.ts";
import { persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import type { Pod } from "../../../kinds/core/pod.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { replicaRecordOf, whyNotMountable } from "../../../kinds/storage/replicated.ts";
import { describeHold, holdOf } from "../../../kinds/storage/volume_hold.ts";
import type { ContainerRuntime } from "../../../node/container/runtime.ts";
import { BackupError } from "../../backup/backup_error.ts";
import { parseBackupName } from "../../backup/names.ts";
import { type Pool, snapshotPrefixes } from "../pool/pool.ts";
import type { BackupSummary } from "../repository/restic.ts";
import { type Consistency, itemKeyOf, type SnapshotLabel, tagsOf } from "../repository/tags.ts";
import { pathHoldOf } from "../restore/paths/path_hold.ts";
import type { FinishBase } from "../wal/node_shipping.ts";
import type { WalBase } from "../wal/operations.ts";
import type { Pass } from "./early_restics.ts";
import type { Freezer } from "./freezer.ts";
import { checkDataExists, inspectHostPath, type PathEffects, standardExcludes } from "./host_paths.ts";
import { canWriteToJobStorage } from "./job_pods.ts";
import { discardSnapshots, type JobContext } from "./node_run.ts";
import type { GroupJob, JobResult, StorageJob } from "./operations.ts";
import { runCommand } from "./pod_commands.ts";
import { defaultFreezeLimitMs, type PodSettings, parsePodSettings, podAnnotations } from "./pod_settings.ts";

export interface GroupEffects extends PathEffects {
  readonly runtime: Pick<ContainerRuntime, "list" | "exec" | "version">;
  readonly clock: Clock;
  readonly client: Pick<Client, "get">;
  readonly freezer: Pick<Freezer, "whileFrozen">;
  readonly pool: Pick<
    Pool,
    "hasData" | "dataPath" | "snapshotPath" | "nestedSubvolumes" | "snapshot" | "deleteSnapshot"
  >;
  readonly pods: () => readonly Observed<Pod>[];
  readonly beginBase?: (item: string, to: string) => FinishBase | undefined;
}

/**
 * The name of the temporary pool snapshot. Every backup uses the same name, because restic skips an unchanged file only
 * if its path is the same as last time.
 */
const poolSnapshotName = `${snapshotPrefixes.backup}data`;

/** The timeout for inspecting a path, which may be on a hung network file system. */
const inspectTimeoutMs = 60_000;

/** The most data that may skip the live pass. restic may have to read all of it while the pods are frozen. */
const maxSkippedBytes = 8 * 2 ** 20;

/**
 * How long the freeze waits for restic to start. A pre-backup command may have locked a database. restic retries for
 * about 45 s if another node removes its lock file just before restic reads it.
 */
const maxResticStartMs = { afterCommand: 2000, otherwise: 90_000 };

interface Member {
  readonly job: StorageJob;
  readonly directory: string;
  readonly mountPoint?: string;
  /** The volume's name. Set only if the volume can be read from a pool snapshot. */
  readonly snapshottableVolume?: string | undefined;
  /** The exclude patterns that the node adds to those of the job. */
  readonly excludes?: readonly string[];
  /** The restic snapshot that is kept for this member. */
  saved?: BackupSummary & { readonly consistency: Consistency };
  problem?: string;
  finishBase?: FinishBase | undefined;
  wal?: WalBase | undefined;
}

export class GroupBackup {
  readonly #effects: GroupEffects;
  readonly #context: JobContext;
  readonly #group: GroupJob;
  readonly #results: JobResult[] = [];
  /**
   * The consistency tag of each restic snapshot that was created, by snapshot ID. At the end, all snapshots except each
   * member's `saved` snapshot are removed with `restic forget`.
   */
  readonly #createdSnapshots = new Map<string, Consistency>();
  #members: Member[] = [];
  #frozenMs: number | undefined;
  /** When the data of running pods was captured. */
  #capturedAtMs: number | undefined;

  constructor(effects: GroupEffects, context: JobContext, group: GroupJob) {
    this.#effects = effects;
    this.#context = context;
    this.#group = group;
  }

  /** Backs up the group, and returns a result for every member. */
  async save(): Promise<JobResult[]> {
    const { resticSlot, snapshotIdsToForget } = this.#context;
    // The slot is this job's permission to run restic. It limits the number of restic processes on the node.
    await resticSlot.acquire();
    for (const job of this.#group.members)
      await this.#addMember(job).catch((error: unknown) => this.#recordFailure(job, error));
    // A fork's backup lasts only a day, so it is no base.
    for (const member of parseBackupName(this.#context.backup)?.fork ? [] : this.#members)
      member.finishBase = this.#effects.beginBase?.(member.job.item, this.#context.to);
    try {
      if (this.#members.length > 0) await this.#capture();
    } catch (error) {
      for (const member of this.#members) member.problem ??= describeError(error);
    }
    // Check each member again, because a restore or a failover may have replaced its data while it was being read.
    await this.#tryEachMember(this.#members, ({ job }) => this.#checkUsableOnNode(job));
    const unneededSnapshotIds = [...this.#createdSnapshots.keys()].filter(
      (id) => !this.#members.some(({ saved }) => saved?.snapshotId === id),
    );
    // Some unneeded snapshots may be tagged as consistent although their capture failed, because the tag is set in
    // advance. Remove them now: if this backup were interrupted, they would remain, and a restore would trust them. The
    // other unneeded snapshots are removed when the backup finishes.
    const wronglyTaggedIds = unneededSnapshotIds.filter((id) => this.#createdSnapshots.get(id) !== "inconsistent");
    snapshotIdsToForget.push(...unneededSnapshotIds.filter((id) => !wronglyTaggedIds.includes(id)));
    if (wronglyTaggedIds.length > 0)
      await resticSlot.acquire().then(() => discardSnapshots(this.#context, wronglyTaggedIds));
    await this.#finishBases();
    for (const { job, saved, problem, mountPoint, wal, excludes = [] } of this.#members)
      this.#results.push({
        item: job.item,
        saved: saved && { ...saved, bytes: saved.totalBytes, mountPoint, wal },
        problem: saved === undefined || saved.consistency === "inconsistent" ? problem : undefined,
        excludes: [...excludes],
        frozenMs: this.#frozenMs,
      });
    return this.#results;
  }

  /**
   * Returns the first restic command that `save` would run now for a group of one. It changes nothing. A replicated
   * volume has none, because restic cannot start before its pool snapshot exists.
   */
  async guessFirstPass(): Promise<Pass | undefined> {
    for (const job of this.#group.members) if (job.path !== undefined) await this.#addMember(job);
    const [member] = this.#members;
    if (member === undefined) return undefined;
    const pods = (await this.#listContainers()).runningPods.map(parsePodSettings);
    if (pods.length === 0) return this.#passOf(member, "unused");
    const maySkipLivePass = this.#group.maxFreezeMs !== 0 && this.#maySkipLivePass(pods);
    return this.#passOf(member, maySkipLivePass && (await this.#looksUnchanged(member)) ? "frozen" : "inconsistent");
  }

  async #finishBases(): Promise<void> {
    for (const member of this.#members) {
      const { finishBase, saved } = member;
      if (!finishBase || !saved || saved.consistency === "inconsistent" || this.#capturedAtMs === undefined) continue;
      // A flush can take two minutes, for which other jobs must not wait.
      this.#context.resticSlot.release();
      member.wal = await finishBase(this.#capturedAtMs);
    }
  }

  #recordFailure({ item }: StorageJob, error: unknown): void {
    this.#results.push({ item, problem: describeError(error) });
  }

  /** Runs `work` for each member. If it throws, that member is marked as failed and removed from the group. */
  async #tryEachMember(members: readonly Member[], work: (member: Member) => Promise<void>): Promise<void> {
    for (const member of members)
      await work(member).catch((error: unknown) => {
        this.#members = this.#members.filter((other) => other !== member);
        this.#recordFailure(member.job, error);
      });
  }

  async #addMember(job: StorageJob): Promise<void> {
    const { clock, nodeName } = this.#effects;
    const timeout = Promise.withResolvers<never>();
    const problem = `node ${nodeName} could not inspect it within ${inspectTimeoutMs / 1000}s: check its disk or share`;
    const timer = clock.schedule(inspectTimeoutMs, () => timeout.reject(new BackupError(problem)));
    const inspection = await Promise.race([this.#inspect(job), timeout.promise]).finally(() => timer.cancel());
    if ("skipped" in inspection) this.#results.push({ item: job.item, skipped: inspection.skipped });
    else this.#members.push(inspection);
  }

  async #inspect(job: StorageJob): Promise<Member | { readonly skipped: string }> {
    const { pool, nodeName } = this.#effects;
    await this.#checkUsableOnNode(job);
    if (job.kind === "path") {
      const inspection = await inspectHostPath(this.#effects, job, this.#context.to);
      return "skipped" in inspection ? inspection : { ...inspection, job, directory: inspection.path };
    }
    const { volume, path } = job;
    if (path !== undefined)
      return { job, directory: path, mountPoint: await checkDataExists(this.#effects, path, job) };
    if (!(await pool.hasData(volume))) throw new BackupError(`its data is missing from the pool of node ${nodeName}`);
    const canSnapshot = (await pool.nestedSubvolumes(volume)).length === 0;
    return { job, directory: pool.dataPath(volume), snapshottableVolume: canSnapshot ? volume : undefined };
  }

  /**
   * Throws if the data has a "hold", which is a lock that an operation such as a restore places on it. Also throws if
   * the volume is replicated and can no longer be mounted on this node.
   */
  async #checkUsableOnNode(job: StorageJob): Promise<void> {
    const { client, nodeName } = this.#effects;
    if (job.kind === "path") {
      if ((await pathHoldOf(client, { nodeName, path: job.path })) === undefined) return;
      throw new BackupError("it is held by a restore: finish the restore, and back up again");
    }
    const volume = await client.get(persistentVolumeKind, { name: job.volume });
    const hold = holdOf(volume);
    if (hold !== undefined) throw new BackupError(describeHold(hold));
    const reason = job.path === undefined ? whyNotMountable(replicaRecordOf(volume), nodeName) : undefined;
    if (reason !== undefined) throw new BackupError(`${reason}: back it up again afterwards`);
  }

  async #deletePoolSnapshot({ snapshottableVolume }: Member): Promise<void> {
    if (snapshottableVolume !== undefined)
      await this.#effects.pool.deleteSnapshot(snapshottableVolume, poolSnapshotName);
  }

  async #capture(): Promise<void> {
    const initialMembers = this.#members;
    // Delete any pool snapshots that a crashed backup left behind.
    await this.#tryEachMember(initialMembers, (member) => this.#deletePoolSnapshot(member));
    try {
      if (await this.#captureIfUnused()) return;
      const failureReason = await this.#captureInUse().then(() => undefined, describeError);
      if (failureReason === undefined) return;
      for (const member of this.#members) member.problem = failureReason;
      // Fall back to a live pass, because an inconsistent copy is better than no copy.
      const unsaved = this.#members.filter(({ saved }) => saved === undefined);
      await this.#tryEachMember(unsaved, (member) => this.#livePass(member));
    } finally {
      for (const member of initialMembers) await this.#deletePoolSnapshot(member).catch(() => undefined);
    }
  }

  /**
   * Backs up the volumes without freezing, if no container uses them. Returns false if a container is running, or if a
   * container started during the read.
   */
  async #captureIfUnused(): Promise<boolean> {
    const containersBefore = await this.#listContainers();
    if (containersBefore.running.length > 0) return false;
    const summaries = new Map<Member, BackupSummary>();
    await this.#tryEachMember(this.#members, async (member) => {
      if (member.snapshottableVolume !== undefined)
        await this.#effects.pool.snapshot(member.snapshottableVolume, poolSnapshotName);
      else summaries.set(member, await this.#runResticPass(member, "unused"));
    });
    if ((await this.#listContainers()).started.some((id) => !containersBefore.started.includes(id))) {
      for (const member of this.#members) await this.#deletePoolSnapshot(member);
      return false;
    }
    await this.#finishMembers(summaries, "unused");
    return true;
  }

  /** Backs up volumes that running pods use. Throws with the reason if they cannot be captured at one instant. */
  async #captureInUse(): Promise<void> {
    const pods = (await this.#listContainers()).runningPods.map(parsePodSettings);
    const snapshottableVolume = this.#members[0]?.snapshottableVolume;
    if (this.#members.length === 1 && snapshottableVolume !== undefined) {
      await this.#withPreAndPostCommands(pods, () =>
        this.#effects.pool.snapshot(snapshottableVolume, poolSnapshotName),
      );
      return this.#finishMembers(new Map(), "snapshot");
    }
    const { maxFreezeMs = Number.POSITIVE_INFINITY } = this.#group;
    if (maxFreezeMs === 0) {
      await this.#tryEachMember(this.#members, (member) => this.#livePass(member));
      throw new BackupError("it was only read ahead, while its pods ran");
    }
    const unfreezablePod = pods.find(({ freezeLimitMs }) => freezeLimitMs === 0);
    if (unfreezablePod !== undefined) {
      await this.#withPreAndPostCommands(pods, () =>
        this.#tryEachMember(this.#members, (member) => this.#livePass(member)),
      );
      throw new BackupError(
        `pod ${unfreezablePod.name} was not frozen, because its ${podAnnotations.freezeLimit} is 0`,
      );
    }
    const maySkipLivePass = this.#maySkipLivePass(pods);
    await this.#tryEachMember(this.#withoutPoolSnapshot(), async (member) => {
      // The live pass only shortens the frozen pass, which saves every change by itself.
      if (!maySkipLivePass || !(await this.#looksUnchanged(member))) await this.#livePass(member);
    });
    if (this.#members.length === 0) return;
    // The live pass can take hours, during which the pods may have been replaced.
    const currentPods = (await this.#listContainers()).runningPods.map(parsePodSettings);
    const limits = currentPods.map(({ freezeLimitMs }) => freezeLimitMs);
    const limitMs = Math.min(maxFreezeMs, limits.length === 0 ? defaultFreezeLimitMs : Math.min(...limits));
    const maxStartMs =
      maxResticStartMs[currentPods.some(({ commands }) => commands.pre) ? "afterCommand" : "otherwise"];
    const summaries = await this.#withPreAndPostCommands(currentPods, () => this.#frozenPass(limitMs, maxStartMs));
    await this.#finishMembers(summaries, "frozen");
  }

  #withoutPoolSnapshot(): Member[] {
    return this.#members.filter((member) => member.snapshottableVolume === undefined);
  }

  #maySkipLivePass(pods: readonly PodSettings[]): boolean {
    return (
      pods.every(({ freezeLimitMs }) => freezeLimitMs >= defaultFreezeLimitMs) &&
      this.#withoutPoolSnapshot().reduce((sum, { job }) => sum + (job.savedBytes ?? 0), 0) <= maxSkippedBytes
    );
  }

  async #frozenPass(limitMs: number, maxStartMs: number): Promise<Map<Member, BackupSummary>> {
    const { clock, freezer, pool } = this.#effects;
    // Acquire the restic slot before freezing the pods, so that they do not stay frozen while another job runs restic.
    await this.#context.resticSlot.acquire();
    // The second member's restic starts during the freeze, and would have to read the lock of each waiting one.
    if (this.#members.length > 1) await this.#context.earlyRestics.stop();
    const summaries = new Map<Member, BackupSummary>();
    const stop = new AbortController();
    // The first restic starts before the freeze, and then waits for it.
    const isReady = new AbortController();
    const frozen = Promise.withResolvers<void>();
    const stopped = Promise.withResolvers<never>();
    stopped.promise.catch(() => undefined);
    const untilFrozen = () => {
      isReady.abort();
      return Promise.race([stopped.promise, frozen.promise]);
    };
    const readAll = async () => {
      for (const member of this.#members) {
        stop.signal.throwIfAborted();
        if (member.snapshottableVolume === undefined)
          summaries.set(member, await this.#runResticPass(member, "frozen", stop.signal, untilFrozen));
        else {
          await untilFrozen();
          await pool.snapshot(member.snapshottableVolume, poolSnapshotName);
        }
      }
    };
    const stopReading = (reason: unknown) => {
      stopped.reject(reason);
      stop.abort(reason);
    };
    const reading = readAll();
    let deadline: Timer | undefined;
    try {
      await Promise.race([reading, sleep(clock, maxStartMs, isReady.signal)]);
      const containersBefore = await this.#listContainers();
      const startedMs = clock.monotonicMs();
      deadline = clock.schedule(limitMs, () => stopReading(this.#freezeLimitError(limitMs)));
      // The pods are thawed at the deadline, without waiting for restic to exit.
      await freezer
        .whileFrozen(containersBefore.running, limitMs, () => {
          frozen.resolve();
          return Promise.race([stopped.promise, reading]);
        })
        .finally(() => {
          this.#frozenMs = Math.round(clock.monotonicMs() - startedMs);
        });
      if ((await this.#listContainers()).started.some((id) => !containersBefore.started.includes(id)))
        throw new BackupError("a container started during the second pass: back up again");
      return summaries;
    } catch (error) {
      stopReading(error);
      throw error;
    } finally {
      deadline?.cancel();
      isReady.abort();
      await reading.catch(() => undefined);
    }
  }

  #freezeLimitError(limitMs: number): BackupError {
    if (limitMs === this.#group.maxFreezeMs)
      return new BackupError(
        `the second pass did not finish within ${limitMs / 1000}s. The next backup allows more time`,
      );
    const hasPaths = this.#members.some(({ job }) => job.kind === "path");
    const alternative = hasPaths ? `leave mounts out with ${skipMountsAnnotation}` : 'use the class "replicated"';
    const advice = `raise the pod's annotation ${podAnnotations.freezeLimit}, or ${alternative}`;
    return new BackupError(`the second pass did not finish within ${limitMs / 1000}s: ${advice}`);
  }

  /**
   * Runs `work` between the pods' pre-backup and post-backup commands. The post-backup commands release locks, so they
   * run even if a pre-backup command failed or the backup was cancelled.
   */
  async #withPreAndPostCommands<T>(pods: readonly PodSettings[], work: () => Promise<T>): Promise<T> {
    const { resticSlot, budget, postCommandBudget, signal, problems } = this.#context;
    const podsNeedingPostCommand: PodSettings[] = [];
    const runPreCommands = async () => {
      for (const pod of pods) {
        // If the time budget for commands is used up, `runCommand` does not start the pre-backup command. The pod then
        // needs no post-backup command.
        const budgetProblem = pod.commands.pre === undefined ? undefined : budget.whyExhausted();
        if (budgetProblem === undefined) podsNeedingPostCommand.push(pod);
        if (pod.commands.pre !== undefined) await runCommand(this.#effects, pod, "pre", budget, signal);
      }
    };
    const runPostCommands = async () => {
      for (const pod of podsNeedingPostCommand.reverse())
        if (pod.commands.post !== undefined)
          await runCommand(this.#effects, pod, "post", postCommandBudget).catch((error: unknown) => {
            problems.push(describeError(error));
          });
    };
    try {
      await resticSlot.releaseIfSlow(runPreCommands());
      const result = await work();
      this.#capturedAtMs = this.#effects.clock.now();
      return result;
    } finally {
      await resticSlot.releaseIfSlow(runPostCommands());
    }
  }

  /**
   * Records each member's restic summary as its result. A member that was captured in a pool snapshot has no summary
   * yet, so restic reads that snapshot first.
   */
  #finishMembers(summaries: ReadonlyMap<Member, BackupSummary>, consistency: Consistency): Promise<void> {
    return this.#tryEachMember(this.#members, async (member) => {
      const summary = summaries.get(member) ?? (await this.#runResticPass(member, "snapshot"));
      const addedBytes = summary.addedBytes + (member.saved?.addedBytes ?? 0);
      member.saved = {
        ...summary,
        addedBytes,
        consistency: member.snapshottableVolume === undefined ? consistency : "snapshot",
      };
    });
  }

  async #looksUnchanged({ job, directory }: Member): Promise<boolean> {
    const { repository, parentSnapshots } = this.#context;
    const parent = parentSnapshots.get(itemKeyOf(this.#labelOf(job, "frozen")));
    if (parent === undefined || job.savedBytes === undefined) return false;
    return (await repository.looksUnchanged?.(directory, { time: parent.time, totalBytes: job.savedBytes })) ?? false;
  }

  async #livePass(member: Member): Promise<void> {
    member.saved = { ...(await this.#runResticPass(member, "inconsistent")), consistency: "inconsistent" };
  }

  async #runResticPass(
    member: Member,
    consistency: Consistency,
    signal?: AbortSignal,
    beforeReading?: () => Promise<void>,
  ): Promise<BackupSummary> {
    const { repository, earlyRestics, report, resticSlot } = this.#context;
    const { nodeName: node } = this.#effects;
    const subject = `${member.job.title}${consistency === "frozen" ? " (pods frozen)" : ""}`;
    const backUp = (pass: Pass) =>
      earlyRestics.backUp(repository, this.#group, pass, {
        beforeReading,
        onProgress: (progress) => report({ subject, ...progress }),
        ...(signal === undefined ? {} : { signal }),
      });
    await resticSlot.acquire();
    const pass = this.#passOf(member, consistency);
    const { parentId } = pass;
    const summary = await backUp(pass)
      .catch((error: unknown) => {
        // Retry without a parent snapshot if retention has removed the parent since this backup began.
        if (parentId === undefined || !describeError(error).includes(parentId.slice(0, 8))) throw error;
        return backUp({ ...pass, parentId: undefined });
      })
      .catch(this.#context.rethrow);
    this.#createdSnapshots.set(summary.snapshotId, consistency);
    // Unreadable files are tolerated in a live pass, because running pods may delete files.
    if (summary.readError === undefined || consistency === "inconsistent") return summary;
    throw new BackupError(`some files cannot be read: check the disk of node ${node} (${summary.readError})`);
  }

  #passOf(member: Member, consistency: Consistency): Pass {
    const { job, snapshottableVolume, excludes = [] } = member;
    const isFromPool = consistency === "snapshot" && snapshottableVolume !== undefined;
    const label = this.#labelOf(job, consistency);
    return {
      directory: isFromPool ? this.#effects.pool.snapshotPath(snapshottableVolume, poolSnapshotName) : member.directory,
      tags: tagsOf(label),
      parentId: member.saved?.snapshotId ?? this.#context.parentSnapshots.get(itemKeyOf(label))?.id,
      excludes: [...job.excludes, ...excludes, ...(job.kind === "path" ? standardExcludes : [])],
    };
  }

  #labelOf(job: StorageJob, consistency: Consistency): SnapshotLabel {
    const common = {
      backup: this.#context.backup,
      node: this.#effects.nodeName,
      item: job.item,
      group: this.#group.id,
    };
    return job.kind === "path"
      ? { kind: "path", ...common, namespace: job.namespace, path: job.path, consistency }
      : { kind: "volume", ...common, volume: job.volume, claim: job.claim, consistency };
  }

  /** Lists the containers of the pods that use the group's volumes and paths. */
  async #listContainers() {
    const pods = this.#effects
      .pods()
      .filter((pod) => this.#group.members.some((job) => canWriteToJobStorage(pod, job)));
    // Listing all of a full node's containers would take longer than restic takes for a small volume.
    const all = (await this.#effects.runtime.list(pods.map(({ metadata }) => metadata.uid))).containers;
    const containers = all.filter(({ pod }) => pods.some(({ metadata }) => metadata.uid === pod.uid));
    const running = containers.filter(({ state }) => state === "running");
    return {
      running: running.map(({ id }) => id),
      /** The IDs of all containers that have started, including exited containers. */
      started: containers.filter(({ state }) => state !== "created").map(({ id }) => id),
      runningPods: pods.filter(({ metadata }) => running.some(({ pod }) => pod.uid === metadata.uid)),
    };
  }
}
