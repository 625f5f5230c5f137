/**
 * Starts the restic commands of the next few groups together, so that they share restic's wait of 0.2 s for its lock.
 * Each waits at its read gate until its group asks for exactly that command. See "Starting ahead" in DESIGN.md.
 */
import { type Clock, sleep } from "../../../env/clock.ts";
import {
  type BackupOptions,
  type BackupSummary,
  type DirectoryBackupOptions,
  notNeeded,
  type ResticRepository,
} from "../repository/restic.ts";
import type { GroupJob } from "./operations.ts";

/** The arguments of one `restic backup`. */
export interface Pass extends Pick<BackupOptions, "tags" | "parentId" | "excludes"> {
  readonly directory: string;
}

const maxBatchSize = 8;
/** The memory that is left for the one restic that reads. */
const readerBytes = 512 * 2 ** 20;
/** A waiting restic has not loaded the index. Its peak is the key derivation, if the repository has no quick key. */
const waiterBytes = 96 * 2 ** 20;
/** The time limit of the guesses, which inspect paths that may be on a hung share, and then of the starts. */
const startLimitMs = 10_000;
/** A waiting restic holds a lock, and has already chosen its snapshot's time. */
const waitLimitMs = 30_000;

/** How many restic processes may exist at once, including the one that reads. */
export function batchSizeFor(availableBytes: number, memoryLimitBytes = 0): number {
  const spareBytes = Math.max(0, availableBytes - Math.max(readerBytes, memoryLimitBytes));
  return Math.min(maxBatchSize, 1 + Math.floor(spareBytes / waiterBytes));
}

const keyOf = ({ directory, tags, parentId, excludes }: Pass) => JSON.stringify([directory, tags, parentId, excludes]);

/** One restic that reads nothing before `claim` is called. */
class WaitingRestic {
  readonly key: string;
  /** Resolves when restic has locked the repository. */
  readonly atGate: Promise<void>;
  readonly exited: Promise<unknown>;
  readonly #result: Promise<BackupSummary>;
  readonly #stop = new AbortController();
  readonly #claimed = Promise.withResolvers<DirectoryBackupOptions>();
  #onProgress: BackupOptions["onProgress"];

  constructor(repository: ResticRepository, pass: Pass) {
    const { directory, ...options } = pass;
    const atGate = Promise.withResolvers<void>();
    this.key = keyOf(pass);
    this.atGate = atGate.promise;
    this.#claimed.promise.catch(() => undefined);
    this.#result = repository.backUpDirectory(directory, {
      ...options,
      signal: this.#stop.signal,
      onProgress: (progress) => this.#onProgress?.(progress),
      beforeReading: async () => {
        atGate.resolve();
        await (await this.#claimed.promise).beforeReading?.();
      },
    });
    this.exited = this.#result.catch(() => undefined);
  }

  claim(options: DirectoryBackupOptions): Promise<BackupSummary> {
    const { signal, onProgress } = options;
    const abort = () => this.#stop.abort(signal?.reason);
    if (signal?.aborted) abort();
    signal?.addEventListener("abort", abort);
    this.#onProgress = onProgress;
    this.#claimed.resolve(options);
    return this.#result.finally(() => signal?.removeEventListener("abort", abort));
  }

  stop(): Promise<unknown> {
    this.#stop.abort(notNeeded);
    this.#claimed.reject(notNeeded);
    return this.exited;
  }
}

/** The waiting restic processes of a node. Only the holder of the node's restic lock may start or claim one. */
export class EarlyRestics {
  readonly #clock: Clock;
  readonly #waiting = new Map<GroupJob, WaitingRestic>();
  /** Resolves when every restic that has been told to stop has exited. */
  #stopped: Promise<unknown> = Promise.resolve();
  /** Set while `backUp` runs a new restic, which would stall if the lock of a waiting one vanished during its start. */
  #expiredMeanwhile: GroupJob[] | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get isEmpty(): boolean {
    return this.#waiting.size === 0;
  }

  /**
   * Starts the pass that `guess` expects of each group. Returns when all of them wait, because restic stalls if another
   * one exits while it starts. Returns false, with none left, if one has failed or is late. Never throws.
   */
  async start(
    repository: ResticRepository,
    groups: readonly GroupJob[],
    guess: (group: GroupJob) => Promise<Pass | undefined>,
  ): Promise<boolean> {
    const guessing = Promise.all(groups.map((group) => guess(group).catch(() => undefined)));
    const passes = await this.#inTime(guessing);
    if (passes === undefined) return false;
    await this.#stopped;
    const starts = groups.map((group, index) => {
      const pass = passes[index];
      return pass === undefined || this.#startOne(repository, group, pass);
    });
    const haveStarted = (await this.#inTime(Promise.all(starts)))?.every(Boolean) ?? false;
    if (!haveStarted) await this.stop(groups);
    return haveStarted;
  }

  /** Runs the pass in the group's waiting restic if that has the same arguments, and otherwise in a new one. */
  async backUp(
    repository: ResticRepository,
    group: GroupJob,
    pass: Pass,
    options: Omit<DirectoryBackupOptions, keyof Pass>,
  ): Promise<BackupSummary> {
    const { directory, ...passOptions } = pass;
    const waiting = this.#waiting.get(group);
    if (waiting?.key === keyOf(pass)) {
      this.#waiting.delete(group);
      return waiting.claim({ ...passOptions, ...options });
    }
    const expired: GroupJob[] = [];
    this.#expiredMeanwhile = expired;
    try {
      await this.stop([group]);
      return await repository.backUpDirectory(directory, { ...passOptions, ...options });
    } finally {
      this.#expiredMeanwhile = undefined;
      // This is not awaited, because the group's pods may still be frozen.
      void this.stop(expired);
    }
  }

  /** Stops the waiting restics of the groups (default: all), and resolves when they have removed their locks. */
  async stop(groups: readonly GroupJob[] = [...this.#waiting.keys()]): Promise<void> {
    for (const group of groups) {
      const exited = this.#waiting.get(group)?.stop();
      this.#waiting.delete(group);
      if (exited !== undefined) this.#stopped = this.#stopped.then(() => exited);
    }
    await this.#stopped;
  }

  /** Returns whether restic has reached its gate. */
  #startOne(repository: ResticRepository, group: GroupJob, pass: Pass): Promise<boolean> {
    const restic = new WaitingRestic(repository, pass);
    this.#waiting.set(group, restic);
    const expiry = this.#clock.schedule(waitLimitMs, () => {
      if (this.#expiredMeanwhile === undefined) void this.stop([group]);
      else this.#expiredMeanwhile.push(group);
    });
    const exited = restic.exited.then(() => {
      expiry.cancel();
      if (this.#waiting.get(group) === restic) this.#waiting.delete(group);
      return false;
    });
    return Promise.race([restic.atGate.then(() => true), exited]);
  }

  async #inTime<T>(work: Promise<T>): Promise<T | undefined> {
    const done = new AbortController();
    const timeout = sleep(this.#clock, startLimitMs, done.signal).then(() => undefined);
    return Promise.race([work, timeout]).finally(() => done.abort());
  }
}

/** Chooses the batches of one backup. */
export class UpcomingGroups {
  /** The groups that have not begun, in the order in which the namespaces will take turns. */
  readonly #groups: Set<GroupJob>;
  #hasLastGroupSucceeded = false;
  #hasGivenUp = false;

  constructor(groups: readonly GroupJob[]) {
    const turns = [...Map.groupBy(groups, ({ namespace }) => namespace).values()].flatMap((ofNamespace) =>
      ofNamespace.map((group, turn) => ({ group, turn })),
    );
    this.#groups = new Set(turns.sort((a, b) => a.turn - b.turn).map(({ group }) => group));
  }

  /**
   * Marks the group as begun. Returns it and the groups after it, or nothing if they should not start together. The
   * first group, and the next after a failure, run alone, because the destination may be broken.
   */
  begin(group: GroupJob, batchSize: number): GroupJob[] {
    this.#groups.delete(group);
    if (!this.#hasLastGroupSucceeded || this.#hasGivenUp) return [];
    const next = [group, ...this.#groups.values().take(batchSize - 1)];
    const firstWithSeveral = next.findIndex(({ members }) => members.length > 1);
    const batch = firstWithSeveral === -1 ? next : next.slice(0, firstWithSeveral);
    return batch.length > 1 ? batch : [];
  }

  finish(hasSucceeded: boolean): void {
    this.#hasLastGroupSucceeded = hasSucceeded;
  }

  /** A slow destination or a hung path then delays the backup only once. */
  giveUp(): void {
    this.#hasGivenUp = true;
  }
}
