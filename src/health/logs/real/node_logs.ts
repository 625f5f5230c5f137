/** The node's side of its logs. It only links and measures files, and starts workers for the rest. */

import { spawn } from "node:child_process";
import { existsSync, type Stats, statfsSync, statSync } from "node:fs";
import { copyFile, link, mkdir, readdir, readFile, rename, rm, stat, writeFile } from "node:fs/promises";
import { setPriority } from "node:os";
import { dirname, join } from "node:path";
import { text } from "node:stream/consumers";
import { type Clock, sleepUntilNextTick } from "../../../env/clock.ts";
import { describeError, type Log } from "../../../env/log.ts";
import { preferAsOomVictim } from "../../../env/real/host/oom_victim.ts";
import { tryParseJson } from "../../../lib/json/try_parse.ts";
import { fieldOf } from "../../../lib/record.ts";
import { rotationSuffixes } from "../../../protocols/docker_log.ts";
import type { LogStream } from "../../../wherry_api/metrics/logs.ts";
import { requestFlushMs } from "../../../wherry_api/metrics/request_files.ts";
import { type StoredGap, type StreamId, streamKey } from "../archive_index.ts";
import type { ContainerOrigin, NodeLogs, NodePage, NodeQuery } from "../node_logs.ts";
import type { ArchiveTask } from "./archiver.ts";
import {
  hasCode,
  type LogPaths,
  listDirectory,
  requestSourceId,
  requestStreamOf,
  sourceFileName,
  spoolOf,
} from "./layout.ts";
import type { SearchTask } from "./searcher.ts";

export interface RealNodeLogsOptions extends LogPaths {
  readonly maxBytes: number;
  /** The command that runs `runLogWorker`. */
  readonly executable: string;
  readonly args: readonly string[];
  readonly clock: Clock;
  readonly log: Log;
  readonly searchTimeoutMs?: number;
  readonly isDiskFull?: (path: string) => boolean;
}

interface Container {
  readonly origin: ContainerOrigin;
  /** The file that Docker writes to. */
  readonly path: string;
  readonly sourceId: string;
  /** The inode of that file when the files were last linked. */
  linkedInode?: number;
  /** Set while the spool lacks the container, so that no search finds it. */
  isUnlisted?: boolean;
}

const pollMs = 2000;
/** A source is archived when this much is new, because a search must parse all that is new. */
const dueBytes = 512 << 10;
/** A removed container and a new file of requests count as at least this much, so that they do not pile up. */
const minRemovedBytes = dueBytes / 50;
const minRequestFileBytes = dueBytes / 8;
/** The proxy limits its rate, so its files are measured only at every fifth poll. */
const pollsPerRequestPoll = 5;
const maxArchiveIntervalMs = 4 * 3_600_000;
const retryMs = 30_000;
const archiveTimeoutMs = 600_000;
/** A link keeps a file's space, so a noisy container whose files are not archived gets no more than this. */
const maxLinks = 12;
const maxLost = 1000;
/** Deleting this much would save no disk, and the newest lines may show what fills it. */
const minKeptBytes = 16 << 20;
const maxRunningSearches = 2;
const maxWaitingSearches = 16;
/** A line is in its file this long after its time. */
const settleMs = { output: 500, requests: requestFlushMs + 1000 } as const;

/** It is synchronous, because it runs for every container at every poll, and Docker keeps these inodes cached. */
const statAll = (paths: readonly string[]) => paths.flatMap((path) => statSync(path, { throwIfNoEntry: false }) ?? []);

/** Docker and the proxy run as root, so they can use ext4's reserve, except for 4096 blocks that count as free. */
function isDiskFull(path: string): boolean {
  if (!existsSync(path)) return false;
  const { type, bsize, bfree, bavail } = statfsSync(path);
  return Math.max(bavail, type === 0xef53 ? bfree - 4096 : 0) * bsize < 1 << 20;
}

/** A part of a file would take the room that the index needs. */
async function copyWhole(path: string, target: string): Promise<void> {
  try {
    await copyFile(path, target);
  } catch (error) {
    await rm(target, { force: true });
    throw error;
  }
}

export class RealNodeLogs implements NodeLogs {
  readonly #options: RealNodeLogsOptions;
  readonly #containers = new Map<string, Container>();
  /** For each source, the sizes of its files when it was last archived, by inode. */
  readonly #archivedSizes = new Map<string, ReadonlyMap<number, number>>();
  readonly #dueIds = new Set<string>();
  #removed = { ids: new Set<string>(), bytes: 0 };
  /** The logs that a full disk had no room for, until the index has their gaps. */
  #lost: readonly StoredGap[] = [];
  /** The gaps that still grow, by their streams' keys. */
  #losing = new Map<string, StoredGap>();
  /** The gap that each removed container leaves if its files are deleted unarchived, by its source's ID. */
  readonly #unarchived = new Map<string, StoredGap>();
  #archiveBytes = Number.POSITIVE_INFINITY;
  #archiving: Promise<unknown> = Promise.resolve();
  #stopSignal: AbortSignal | undefined;
  /** Since this time, only files that exist now have been written to. */
  #lastDeletionMs: number;
  #runningSearches = 0;
  readonly #waitingSearches: (() => void)[] = [];
  #dockerRoot: string | undefined;
  #invisibleDockerRoot: string | undefined;

  constructor(options: RealNodeLogsOptions) {
    this.#options = options;
    this.#lastDeletionMs = options.clock.now();
  }

  async add(id: string, origin: ContainerOrigin, dockerRoot: string): Promise<void> {
    if (this.#containers.has(id)) return;
    this.#invisibleDockerRoot = existsSync(join(dockerRoot, "containers")) ? undefined : dockerRoot;
    if (this.#invisibleDockerRoot !== undefined) return;
    this.#dockerRoot = dockerRoot;
    const path = join(dockerRoot, "containers", id, `${id}-json.log`);
    const container = { origin, path, sourceId: `${origin.namespace}_${id}` };
    this.#containers.set(id, container);
    await this.#link(container);
  }

  async save(id: string): Promise<void> {
    const container = this.#containers.get(id);
    if (container === undefined) return;
    const { namespace, app, createdAtMs } = container.origin;
    const period = { fromUs: createdAtMs * 1000, toUs: this.#options.clock.now() * 1000 };
    const gap = { namespace, app, stream: "output", reason: "limit", ...period } as const;
    await this.#link(container, { isLast: true });
    if (container.isUnlisted) this.#lost = [...this.#lost.slice(-maxLost), gap];
    else this.#unarchived.set(container.sourceId, gap);
    this.#forget(id, container);
  }

  #forget(id: string, { path, sourceId }: Container): void {
    this.#containers.delete(id);
    this.#lastDeletionMs = this.#options.clock.now();
    this.#removed.ids.add(sourceId);
    this.#removed.bytes += Math.max(minRemovedBytes, statAll([path])[0]?.size ?? 0);
    if (this.#removed.bytes < dueBytes) return;
    for (const one of this.#removed.ids) this.#dueIds.add(one);
    this.#removed = { ids: new Set(), bytes: 0 };
  }

  /** Links each of Docker's files that has no link in the spool. */
  async #link(container: Container, { isLast = false } = {}): Promise<void> {
    const { origin, path, sourceId } = container;
    const spool = join(spoolOf(this.#options), sourceId);
    try {
      await mkdir(spool, { recursive: true, mode: 0o700 });
      const sourcePath = join(spool, sourceFileName);
      const stored = tryParseJson(await readFile(sourcePath, "utf8").catch(() => ""));
      // It is not synced, so it may be empty after a power cut. One from a version before 0.6.0 lacks `isRun`.
      if (stored === undefined || (origin.isRun !== undefined && fieldOf(stored, "isRun") === undefined)) {
        await writeFile(`${spool}.new`, JSON.stringify({ ...origin, path }), { mode: 0o600 });
        await rename(`${spool}.new`, sourcePath);
      }
      const linked = (await readdir(spool)).map((name) => name.split(".")[0]);
      for (const suffix of isLast || linked.length < maxLinks ? rotationSuffixes : []) {
        const file = await stat(path + suffix, { bigint: true }).catch(() => undefined);
        if (!file?.size || linked.includes(String(file.ino))) continue;
        const target = join(spool, `${file.ino}${suffix}`);
        await link(path + suffix, target).catch((error: unknown) =>
          isLast && !hasCode(error, "ENOENT", "EEXIST") ? copyWhole(path + suffix, target) : undefined,
        );
      }
      container.isUnlisted = false;
    } catch (error) {
      if (!container.isUnlisted)
        this.#options.log.warn("cannot keep a container's log", { pod: origin.pod, error: describeError(error) });
      container.isUnlisted = true;
    }
  }

  /** Returns the files that each source of the stream writes to. */
  #measure(stream: LogStream, namespace?: string): (readonly [sourceId: string, files: readonly Stats[]])[] {
    const isWanted = (name: string) => namespace === undefined || name.startsWith(`${namespace}_`);
    if (stream === "output") {
      const containers = [...this.#containers.values()].filter(({ sourceId }) => isWanted(sourceId));
      return containers.map(({ sourceId, path }) => [sourceId, statAll([path])]);
    }
    const { requestsDirectory } = this.#options;
    const pathsIn = (directory: string) => listDirectory(directory).map((name) => join(directory, name));
    const names = listDirectory(requestsDirectory).filter(isWanted);
    return names.map((name) => [requestSourceId(name), statAll(pathsIn(join(requestsDirectory, name)))]);
  }

  /** Docker and the proxy cannot say on a full disk that they drop lines, so the node looks. */
  #noteLosses(): void {
    const { clock, requestsDirectory, isDiskFull: isFull = isDiskFull } = this.#options;
    const nowUs = Math.round(clock.now() * 1000);
    const losing = new Map<string, StoredGap>();
    const lose = ({ namespace, app }: Omit<StreamId, "stream">, stream: LogStream, sinceUs = nowUs - pollMs * 1000) => {
      const key = streamKey({ namespace, app, stream });
      const fromUs = Math.min(sinceUs, (losing.get(key) ?? this.#losing.get(key))?.fromUs ?? sinceUs);
      const toUs = nowUs + pollMs * 1000;
      losing.set(key, { namespace, app, stream, reason: "overrun", cause: "diskFull", fromUs, toUs });
    };
    const isDockerFull = this.#dockerRoot !== undefined && isFull(join(this.#dockerRoot, "containers"));
    const isOwnFull = isFull(dirname(this.#options.directory));
    for (const { origin, isUnlisted } of isDockerFull || isOwnFull ? this.#containers.values() : []) {
      if (isDockerFull) lose(origin, "output");
      if (isOwnFull && isUnlisted) lose(origin, "output", origin.createdAtMs * 1000);
    }
    for (const name of isOwnFull ? listDirectory(requestsDirectory) : []) lose(requestStreamOf(name), "requests");
    const ended = [...this.#losing].flatMap(([key, gap]) => (losing.has(key) ? [] : gap));
    if (ended.length > 0) this.#lost = [...this.#lost.slice(-maxLost), ...ended];
    this.#losing = losing;
  }

  /** Links new files, and notes the sources that are due. */
  async #poll(includesRequests: boolean): Promise<void> {
    for (const container of [...this.#containers.values()]) {
      const { sourceId, path } = container;
      const file = statSync(path, { throwIfNoEntry: false });
      if (container.isUnlisted) await this.#link(container);
      if (!file?.size) continue;
      if (this.#unarchivedBytes(sourceId, file) >= dueBytes) this.#dueIds.add(sourceId);
      if (container.linkedInode === file.ino) continue;
      // The file was rotated, so the one before it is complete.
      if (container.linkedInode !== undefined) this.#dueIds.add(sourceId);
      container.linkedInode = file.ino;
      await this.#link(container);
    }
    for (const [id, files] of includesRequests ? this.#measure("requests") : []) {
      const bytes = files.reduce((sum, file) => sum + this.#unarchivedBytes(id, file, minRequestFileBytes), 0);
      if (bytes >= dueBytes) this.#dueIds.add(id);
    }
  }

  /** A file that was never archived counts for `newFileBytes` more than its size. */
  #unarchivedBytes(sourceId: string, { ino, size }: Stats, newFileBytes = 0): number {
    const archivedBytes = this.#archivedSizes.get(sourceId)?.get(ino);
    return archivedBytes === undefined ? size + newFileBytes : size - archivedBytes;
  }

  /** Returns the sources that the next worker archives, and counts their present files as archived. */
  #takeDue(isAllDue: boolean): string[] | undefined {
    if (isAllDue) {
      for (const [id, one] of this.#containers) if (!existsSync(dirname(one.path))) this.#forget(id, one);
      this.#archivedSizes.clear();
    }
    for (const [id, files] of [...this.#measure("output"), ...this.#measure("requests")])
      if (isAllDue || this.#dueIds.has(id))
        this.#archivedSizes.set(id, new Map(files.map((one) => [one.ino, one.size])));
    const ids = [...this.#dueIds];
    this.#dueIds.clear();
    return isAllDue ? undefined : ids;
  }

  async run(signal: AbortSignal): Promise<void> {
    const { clock, log, maxBytes } = this.#options;
    this.#stopSignal = signal;
    // A node that restarts often must still delete what has expired.
    let allDueAtMs = clock.monotonicMs() + 600_000;
    let pausedUntilMs = 0;
    for (let count = 0; !signal.aborted; count++, await sleepUntilNextTick(clock, pollMs, signal))
      try {
        this.#noteLosses();
        await this.#poll(count % pollsPerRequestPoll === 0);
        const nowMs = clock.monotonicMs();
        const isAllDue = nowMs >= allDueAtMs;
        if ((!isAllDue && this.#dueIds.size + this.#lost.length === 0) || nowMs < pausedUntilMs) continue;
        const sourceIds = this.#takeDue(isAllDue);
        if (isAllDue) allDueAtMs = nowMs + maxArchiveIntervalMs;
        pausedUntilMs = Number.POSITIVE_INFINITY;
        // The polls go on, because files must be linked while the worker runs.
        void this.#archive(maxBytes, sourceIds).then((hasSucceeded) => {
          pausedUntilMs = hasSucceeded ? 0 : clock.monotonicMs() + retryMs;
          if (!hasSucceeded) allDueAtMs = 0;
        });
      } catch (error) {
        log.debug("cannot measure the logs", { error: describeError(error) });
      }
    await this.#archiving;
  }

  async free(bytes: number): Promise<void> {
    const { maxBytes } = this.#options;
    // The first run measures the archive, and the spool may hold the only links to large files.
    if (this.#archiveBytes > maxBytes || this.#dueIds.size > 0) await this.#archive(maxBytes);
    const keptBytes = Math.min(maxBytes, Math.max(minKeptBytes, this.#archiveBytes - bytes));
    if (keptBytes < this.#archiveBytes) await this.#archive(keptBytes, []);
  }

  #archive(maxBytes: number, sourceIds?: readonly string[]): Promise<boolean> {
    const { directory, requestsDirectory, clock, log } = this.#options;
    const result = this.#archiving.then(async () => {
      try {
        const task = { directory, requestsDirectory, nowMs: clock.now(), maxBytes, sourceIds, lost: this.#lost };
        this.#archiveBytes = Number(await this.#runWorker(task, archiveTimeoutMs, this.#stopSignal));
        this.#lost = this.#lost.filter((gap) => !task.lost.includes(gap));
        this.#lastDeletionMs = clock.now();
        this.#takeDeleted();
        return true;
      } catch (error) {
        if (!this.#stopSignal?.aborted) log.warn("cannot archive the logs", { error: describeError(error) });
        // On a full disk, the worker deletes the files of removed containers to make room for the index.
        this.#lost = [...this.#lost, ...this.#takeDeleted()];
        return false;
      }
    });
    this.#archiving = result;
    return result;
  }

  #takeDeleted(): StoredGap[] {
    const deleted = [...this.#unarchived].filter(([id]) => !existsSync(join(spoolOf(this.#options), id)));
    for (const [id] of deleted) this.#unarchived.delete(id);
    return deleted.map(([, gap]) => gap);
  }

  async search(given: NodeQuery, signal: AbortSignal): Promise<NodePage> {
    const { directory, requestsDirectory, clock, searchTimeoutMs = 30_000 } = this.#options;
    const { stream = "output", follows, namespace, sinceUs } = given;
    if (stream === "output" && this.#invisibleDockerRoot !== undefined)
      throw new Error(`Wherry cannot see Docker's directory ${this.#invisibleDockerRoot}`);
    const nowMs = clock.now();
    const untilUs = follows ? Math.min(given.untilUs, Math.round((nowMs - settleMs[stream]) * 1000)) : given.untilUs;
    const lost = [...this.#lost, ...this.#losing.values()].filter((gap) => gap.namespace === namespace);
    // Following a quiet app starts no process.
    const lastWritesMs = this.#measure(stream, namespace).flatMap(([, files]) => files.map(({ mtimeMs }) => mtimeMs));
    const changesMs = [this.#lastDeletionMs, ...lastWritesMs, ...lost.map(({ toUs }) => toUs / 1000)];
    if (changesMs.every((atMs) => (atMs + 1000) * 1000 < sinceUs))
      return { lines: [], hasMore: false, groups: [], gaps: [], untilUs };

    if (this.#waitingSearches.length >= maxWaitingSearches) throw new Error("too many searches are waiting");
    if (this.#runningSearches < maxRunningSearches) this.#runningSearches++;
    else await new Promise<void>((resolve) => this.#waitingSearches.push(resolve));
    try {
      const task = { directory, requestsDirectory, nowMs, query: { ...given, untilUs }, lost };
      // Safe cast: the worker has printed a NodePage.
      return JSON.parse(await this.#runWorker(task, searchTimeoutMs, signal)) as NodePage;
    } finally {
      const next = this.#waitingSearches.shift();
      if (next === undefined) this.#runningSearches--;
      next?.();
    }
  }

  async #runWorker(task: ArchiveTask | SearchTask, timeoutMs: number, signal?: AbortSignal): Promise<string> {
    signal?.throwIfAborted();
    const { executable, args, clock } = this.#options;
    const child = spawn(executable, args, { cwd: "/", stdio: "pipe" });
    const closed = new Promise((resolve, reject) => child.on("error", reject).on("close", resolve));
    let isLate = false;
    const kill = () => child.kill("SIGKILL");
    const deadline = clock.schedule(timeoutMs, () => {
      isLate = true;
      kill();
    });
    signal?.addEventListener("abort", kill);
    preferAsOomVictim(child);
    const yieldToOthers = async (pid: number) => setPriority(pid, 10);
    if (child.pid !== undefined) yieldToOthers(child.pid).catch(() => undefined);
    child.stdin.on("error", () => undefined).end(JSON.stringify(task));
    const [code, output, errors] = await Promise.all([closed, text(child.stdout), text(child.stderr)]).finally(() => {
      deadline.cancel();
      signal?.removeEventListener("abort", kill);
    });
    if (code === 0) return output;
    if (isLate) throw new Error(`it took more than ${timeoutMs / 1000} s; try a shorter period or a simpler pattern`);
    throw new Error(
      errors
        .replace(/^error: /, "")
        .trim()
        .slice(0, 300) || `it was stopped by ${child.signalCode}`,
    );
  }
}
