/** Saves one group of volumes as they were at one instant. DESIGN.md describes the methods. */
import { BackupError } from "../../backup/backup_error.ts";
import type { Client } from "../../client/client.ts";
import { abortAfter } from "../../env/clock.ts";
import type { Disk } from "../../env/disk.ts";
import { describeError } from "../../env/log.ts";
import { persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { replicaRecordOf, whyNotMountable } from "../../kinds/storage/replicated.ts";
import { describeHold, holdOf } from "../../kinds/storage/volume_hold.ts";
import { type Pool, snapshotPrefixes } from "../pool/pool.ts";
import type { Freezer } from "./freezer.ts";
import { type BackupProgress, describeItem, type ItemResult, type VolumeJob } from "./operations.ts";
import { type CommandEffects, runCommand } from "./pod_commands.ts";
import { defaultFreezeLimitMs, type PodSettings, podAnnotations, podSettings } from "./pod_settings.ts";
import type { BackupSummary, ResticRepository } from "./restic.ts";
import { type Consistency, tagsOf } from "./tags.ts";
import { usesVolume } from "./volume_groups.ts";

export interface GroupEffects extends CommandEffects {
  readonly nodeName: string;
  readonly client: Pick<Client, "get">;
  readonly disk: Pick<Disk, "list" | "exists">;
  readonly freezer: Pick<Freezer, "whileFrozen">;
  readonly pool: Pick<
    Pool,
    "hasData" | "dataPath" | "snapshotPath" | "nestedSubvolumes" | "snapshot" | "deleteSnapshot"
  >;
  readonly pods: () => readonly Observed<Pod>[];
}

export interface BackupRun {
  readonly repository: ResticRepository;
  readonly backup: string;
  readonly signal: AbortSignal;
  /** The newest snapshot of each volume, by the volume's name. */
  readonly parents: ReadonlyMap<string, string>;
  report(progress: BackupProgress): void;
}

/** The name is always the same, because restic recognises unchanged files by their path. */
const poolSnapshot = `${snapshotPrefixes.backup}data`;

interface Member {
  readonly job: VolumeJob;
  readonly directory: string;
  readonly canSnapshot: boolean;
  /** The snapshot that is to be kept. */
  saved?: BackupSummary & { readonly consistency: Consistency };
  problem?: string;
}

export class GroupBackup {
  readonly #effects: GroupEffects;
  readonly #run: BackupRun;
  readonly #jobs: readonly VolumeJob[];
  readonly #results: ItemResult[] = [];
  /** Every snapshot that was created. Those that no member keeps are forgotten at the end. */
  readonly #created: string[] = [];
  #members: Member[] = [];
  #frozenMs: number | undefined;

  constructor(effects: GroupEffects, run: BackupRun, jobs: readonly VolumeJob[]) {
    this.#effects = effects;
    this.#run = run;
    this.#jobs = jobs;
  }

  /** Returns a result for every volume, and one for each post command that failed. */
  async save(): Promise<ItemResult[]> {
    for (const job of this.#jobs) await this.#admit(job).catch((error: unknown) => this.#fail(job, error));
    try {
      if (this.#members.length > 0) await this.#capture();
    } catch (error) {
      for (const member of this.#members) member.problem ??= describeError(error);
    }
    // A restore or a failover may have replaced the data while it was read.
    await this.#forEach(this.#members, ({ job }) => this.#checkOwnership(job));
    const kept = this.#members.map(({ saved }) => saved?.snapshotId);
    await this.#run.repository.forget(this.#created.filter((id) => !kept.includes(id))).catch(() => {
      // Readers prefer the consistent snapshot, and retention removes the other one.
    });
    for (const { job, saved, problem } of this.#members)
      this.#results.push({
        ...itemOf(job),
        saved: saved && { bytes: saved.totalBytes, addedBytes: saved.addedBytes, consistency: saved.consistency },
        problem: saved === undefined || saved.consistency === "inconsistent" ? problem : undefined,
        frozenMs: this.#frozenMs,
      });
    return this.#results;
  }

  #fail(job: VolumeJob, error: unknown): void {
    this.#results.push({ ...itemOf(job), problem: describeError(error) });
  }

  /** A member for which `work` rejects has failed, and leaves the group. */
  async #forEach(members: readonly Member[], work: (member: Member) => Promise<void>): Promise<void> {
    for (const member of members)
      await work(member).catch((error: unknown) => {
        this.#members = this.#members.filter((other) => other !== member);
        this.#fail(member.job, error);
      });
  }

  async #admit(job: VolumeJob): Promise<void> {
    const { pool, disk, nodeName } = this.#effects;
    const { volume, path } = job;
    await this.#checkOwnership(job);
    if (path === undefined) {
      if (!(await pool.hasData(volume))) throw new BackupError(`its data is missing from the pool of node ${nodeName}`);
      const canSnapshot = (await pool.nestedSubvolumes(volume)).length === 0;
      this.#members.push({ job, directory: pool.dataPath(volume), canSnapshot });
      return;
    }
    if (!(await disk.exists(path)))
      throw new BackupError(`${path} does not exist on node ${nodeName}: mount its disk, or restore the volume`);
    if (job.mustHaveFiles && (await disk.list(path)).length === 0)
      throw new BackupError(
        `${path} on node ${nodeName} is empty, but had data at the last backup: mount its disk, or create a file in it if it is meant to be empty`,
      );
    this.#members.push({ job, directory: path, canSnapshot: false });
  }

  async #checkOwnership({ volume: name, path }: VolumeJob): Promise<void> {
    const { client, nodeName } = this.#effects;
    const volume = await client.get(persistentVolumeKind, { name });
    const hold = holdOf(volume);
    if (hold !== undefined) throw new BackupError(describeHold(hold));
    const reason = path === undefined ? whyNotMountable(replicaRecordOf(volume), nodeName) : undefined;
    if (reason !== undefined) throw new BackupError(`${reason}: back it up again afterwards`);
  }

  async #capture(): Promise<void> {
    const { pool } = this.#effects;
    const snapshotted = this.#members.filter(({ canSnapshot }) => canSnapshot);
    const deleteSnapshot = ({ job }: Member) => pool.deleteSnapshot(job.volume, poolSnapshot);
    // A crash may have left one behind.
    await this.#forEach(snapshotted, deleteSnapshot);
    try {
      if (await this.#captureUnused()) return;
      const obstacle = await this.#captureInUse().then(() => undefined, describeError);
      if (obstacle === undefined) return;
      for (const member of this.#members) member.problem = obstacle;
      // An inconsistent copy is better than none.
      const unsaved = this.#members.filter(({ saved }) => saved === undefined);
      await this.#forEach(unsaved, (member) => this.#livePass(member));
    } finally {
      for (const member of snapshotted) await deleteSnapshot(member).catch(() => undefined);
    }
  }

  /** False if a container uses the volumes, or started while they were read. */
  async #captureUnused(): Promise<boolean> {
    const before = await this.#containers();
    if (before.running.length > 0) return false;
    const summaries = new Map<Member, BackupSummary>();
    await this.#forEach(this.#members, async (member) => {
      if (member.canSnapshot) await this.#effects.pool.snapshot(member.job.volume, poolSnapshot);
      else summaries.set(member, await this.#pass(member, "unused"));
    });
    if ((await this.#containers()).started.some((id) => !before.started.includes(id))) {
      for (const { job, canSnapshot } of this.#members)
        if (canSnapshot) await this.#effects.pool.deleteSnapshot(job.volume, poolSnapshot);
      return false;
    }
    await this.#keep(summaries, "unused");
    return true;
  }

  /** Rejects with the reason if the volumes cannot be captured at one instant. */
  async #captureInUse(): Promise<void> {
    const pods = (await this.#containers()).runningPods.map(podSettings);
    const [first] = this.#members;
    if (this.#members.length === 1 && first?.canSnapshot) {
      await this.#betweenCommands(pods, () => this.#effects.pool.snapshot(first.job.volume, poolSnapshot));
      return this.#keep(new Map(), "snapshot");
    }
    const unfreezable = pods.find(({ freezeLimitMs }) => freezeLimitMs === 0);
    if (unfreezable !== undefined) {
      await this.#betweenCommands(pods, () => this.#forEach(this.#members, (member) => this.#livePass(member)));
      throw new BackupError(`pod ${unfreezable.name} was not frozen, because its ${podAnnotations.freezeLimit} is 0`);
    }
    const plain = this.#members.filter(({ canSnapshot }) => !canSnapshot);
    await this.#forEach(plain, (member) => this.#livePass(member));
    if (this.#members.length === 0) return;
    // The live pass can take hours, during which the pods may have been replaced.
    const current = (await this.#containers()).runningPods.map(podSettings);
    const limits = current.map(({ freezeLimitMs }) => freezeLimitMs);
    const limitMs = limits.length === 0 ? defaultFreezeLimitMs : Math.min(...limits);
    await this.#keep(await this.#betweenCommands(current, () => this.#frozenPass(limitMs)), "frozen");
  }

  async #frozenPass(limitMs: number): Promise<Map<Member, BackupSummary>> {
    const { clock, freezer, pool } = this.#effects;
    const before = await this.#containers();
    const summaries = new Map<Member, BackupSummary>();
    const startedMs = clock.monotonicMs();
    const deadline = abortAfter(clock, limitMs);
    const expired = new Promise<never>((_, reject) => {
      const advice = `raise the pod's annotation ${podAnnotations.freezeLimit}, or use the class "replicated"`;
      const problem = `the second pass did not finish within ${limitMs / 1000}s: ${advice}`;
      deadline.signal.addEventListener("abort", () => reject(new BackupError(problem)));
    });
    expired.catch(() => undefined);
    const readAll = async () => {
      for (const member of this.#members) {
        deadline.signal.throwIfAborted();
        if (member.canSnapshot) await pool.snapshot(member.job.volume, poolSnapshot);
        else summaries.set(member, await this.#pass(member, "frozen", deadline.signal));
      }
    };
    let reading = Promise.resolve();
    try {
      // The pods are thawed at the deadline, without waiting for restic to exit.
      await freezer.whileFrozen(before.running, limitMs, () => {
        reading = readAll();
        return Promise.race([expired, reading]);
      });
    } finally {
      deadline.cancel();
      this.#frozenMs = Math.round(clock.monotonicMs() - startedMs);
      await reading.catch(() => undefined);
    }
    if ((await this.#containers()).started.some((id) => !before.started.includes(id)))
      throw new BackupError("a container started during the second pass: back up again");
    return summaries;
  }

  /** Post commands run even if a pre command failed or the backup was cancelled, because they release locks. */
  async #betweenCommands<T>(pods: readonly PodSettings[], work: () => Promise<T>): Promise<T> {
    const begun: PodSettings[] = [];
    try {
      for (const pod of pods) {
        begun.push(pod);
        if (pod.commands.pre !== undefined) await runCommand(this.#effects, pod, "pre", this.#run.signal);
      }
      return await work();
    } finally {
      for (const pod of begun.reverse())
        if (pod.commands.post !== undefined)
          await runCommand(this.#effects, pod, "post").catch((error: unknown) => {
            this.#results.push({ kind: "command", name: pod.name, problem: describeError(error) });
          });
    }
  }

  /** Accepts the given passes, and saves the pool snapshots that were taken at the same instant. */
  #keep(summaries: ReadonlyMap<Member, BackupSummary>, consistency: Consistency): Promise<void> {
    return this.#forEach(this.#members, async (member) => {
      const summary = summaries.get(member) ?? (await this.#pass(member, "snapshot"));
      const addedBytes = summary.addedBytes + (member.saved?.addedBytes ?? 0);
      member.saved = { ...summary, addedBytes, consistency: member.canSnapshot ? "snapshot" : consistency };
    });
  }

  async #livePass(member: Member): Promise<void> {
    member.saved = { ...(await this.#pass(member, "inconsistent")), consistency: "inconsistent" };
  }

  async #pass(member: Member, consistency: Consistency, signal?: AbortSignal): Promise<BackupSummary> {
    const { repository, backup, parents, report } = this.#run;
    const { pool, nodeName: node } = this.#effects;
    const { volume, claim, excludes } = member.job;
    const subject = `${describeItem(itemOf(member.job))}${consistency === "frozen" ? " (pods frozen)" : ""}`;
    const directory = consistency === "snapshot" ? pool.snapshotPath(volume, poolSnapshot) : member.directory;
    const summary = await repository.backUpDirectory(directory, {
      tags: tagsOf({ kind: "volume", backup, node, volume, claim, consistency }),
      parentId: member.saved?.snapshotId ?? parents.get(volume),
      excludes,
      onProgress: (progress) => report({ subject, ...progress }),
      ...(signal === undefined ? {} : { signal }),
    });
    this.#created.push(summary.snapshotId);
    // Files may vanish during a live pass.
    if (summary.unreadable === undefined || consistency === "inconsistent") return summary;
    throw new BackupError(`some files cannot be read: check the disk of node ${node} (${summary.unreadable})`);
  }

  /** The containers of the pods that use the group's volumes. */
  async #containers() {
    const all = (await this.#effects.runtime.list()).containers;
    const pods = this.#effects.pods().filter((pod) => this.#jobs.some((job) => usesVolume(pod, job)));
    const containers = all.filter(({ pod }) => pods.some(({ metadata }) => metadata.uid === pod.uid));
    const running = containers.filter(({ state }) => state === "running");
    return {
      running: running.map(({ id }) => id),
      /** Includes those that have exited. */
      started: containers.filter(({ state }) => state !== "created").map(({ id }) => id),
      runningPods: pods.filter(({ metadata }) => running.some(({ pod }) => pod.uid === metadata.uid)),
    };
  }
}

const itemOf = ({ volume, claim }: VolumeJob) => ({ kind: "volume", name: volume, claim }) as const;
