/** Implements the `Restic` interface by running the restic binary, version 0.14 or later. */

import { execFile } from "node:child_process";
import { stat } from "node:fs/promises";
import { basename, dirname } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { z } from "zod";
import { realDisk } from "../../../../env/real/fs/disk.ts";
import { realPodFiles } from "../../../../env/real/fs/pod_files.ts";
import { realHttpClient } from "../../../../env/real/http/client.ts";
import { destinationAt } from "../../../backup/schedule.ts";
import { repositoryLocation, writeSmallFile } from "../../repository/repository.ts";
import {
  type BackupOptions,
  type BackupSummary,
  type DirectoryBackupOptions,
  notNeeded,
  oldestResticVersion,
  type Restic,
  ResticError,
  type ResticRepository,
  type RestoreOptions,
  type Snapshot,
  type SnapshotEntry,
} from "../../repository/restic.ts";
import { errorLines } from "../../repository/restic_errors.ts";
import { isGeneratedPassword, quickKeyFile, quickKeyPrefix } from "./quick_key.ts";
import { withReadGate } from "./read_gate.ts";
import { type ResticCommand, runRestic } from "./restic_process.ts";
import {
  chooseStreamedFiles,
  punchHoles,
  readSparseFiles,
  type SparseFile,
  type StreamedFile,
  writeStreamedFile,
  zeroBlobId,
} from "./sparse_files.ts";

export interface ResticOptions {
  /** restic's cache directory. Without a cache, restic downloads the repository's metadata for each command. */
  readonly cacheDirectory?: string | undefined;
  /** The restic binary (default: "restic", from the PATH). */
  readonly executable?: string | undefined;
}

export function realRestic(options: ResticOptions = {}): Restic {
  const { executable = "restic", cacheDirectory } = options;
  return {
    version: () => versionOf(executable),
    open: (repository, signal) => new RealResticRepository({ executable, cacheDirectory, repository, signal }),
  };
}

async function versionOf(executable: string): Promise<string> {
  const { stdout } = await promisify(execFile)(executable, ["version"], { timeout: 60_000 }).catch((error: unknown) => {
    const isMissing = error instanceof Error && "code" in error && error.code === "ENOENT";
    if (!isMissing) throw new ResticError("Failed", `restic version failed: ${String(error)}`);
    throw new ResticError("NotInstalled", "restic is not installed: install it (apt install restic)");
  });
  const version = /^restic (\d+\.\d+\.\d+)/.exec(stdout)?.[1] ?? "0";
  if (version.localeCompare(oldestResticVersion, "en", { numeric: true }) >= 0) return version;
  throw new ResticError("NotInstalled", `restic ${version} is too old: install ${oldestResticVersion} or later`);
}

const Snapshots = z
  .array(
    z.object({ id: z.string(), time: z.string(), paths: z.array(z.string()), tags: z.array(z.string()).nullish() }),
  )
  .nullable();
const MasterKey = z.strictObject({ mac: z.strictObject({ k: z.base64(), r: z.base64() }), encrypt: z.base64() });
const Entry = z.object({ path: z.string(), type: z.string(), size: z.number().default(0) });
const StatusMessage = z.object({
  message_type: z.literal("status"),
  seconds_elapsed: z.number().default(0),
  total_bytes: z.number().optional(),
  bytes_done: z.number().optional(),
  bytes_restored: z.number().optional(),
});
const SummaryMessage = z.object({
  message_type: z.literal("summary"),
  snapshot_id: z.string(),
  total_bytes_processed: z.number().default(0),
  data_added: z.number().default(0),
});

const maxLockAttempts = 12;
const lockRetryMs = 5000;
/** The time limit of the steps that only make a backup faster. */
const optionalStepMs = 20_000;
/** A larger directory never looks unchanged, because a wrong guess would take too long to read. */
const maxUnchangedEntries = 1000;

/** Escapes a path so that it is matched literally in a restic pattern. */
const escapePattern = (path: string) => path.replace(/[\\*?[\]]/g, "\\$&");

function pathInSnapshot({ root }: Snapshot, path: string): string {
  const segments = path.split("/").filter((segment) => segment !== "" && segment !== ".");
  if (segments.includes("..")) throw new ResticError("NotFound", `the path "${path}" leaves the volume: remove ".."`);
  return ["", root, ...segments].join("/");
}

/** Identifies what a restic would read that runs in the directory's parent. */
async function placeOf(directory: string): Promise<string> {
  const parent = await stat(dirname(directory), { bigint: true }).catch(() => undefined);
  return `${parent?.dev}:${parent?.ino}:${directory}`;
}

function parseLine(line: string): unknown {
  try {
    return JSON.parse(line.slice(line.search(/[[{]/)));
  } catch {
    // Older restic versions print plain text for some commands, despite --json.
    return undefined;
  }
}

type RepositoryContext = Pick<ResticCommand, "executable" | "cacheDirectory" | "repository" | "signal">;
type Invocation = Partial<Pick<ResticCommand, "cwd" | "input" | "signal" | "onIncomplete">>;

interface SparseFileInfo {
  readonly files: readonly SparseFile[];
  /**
   * restic 0.14 has no `restore --sparse`, so files with large holes are written from the output of `restic dump`
   * instead. This field lists those files. It is undefined for later restic versions.
   */
  readonly streamedFiles: readonly StreamedFile[] | undefined;
}

/**
 * Returns the flags that restore `requestedPath` (or everything, if it is undefined), except the paths in `skipped`.
 */
function restoreFilter(requestedPath: string | undefined, skipped: readonly string[]): string[] {
  if (requestedPath === undefined) return skipped.map((path) => `--exclude=${escapePattern(path)}`);
  if (!skipped.includes(requestedPath))
    return [`--include=${escapePattern(requestedPath)}`, ...skipped.map((path) => `--include=!${escapePattern(path)}`)];
  // `requestedPath` itself is skipped. Its parent directories are still restored, so that they get their original
  // owners and modes.
  return [
    `--include=${escapePattern(dirname(requestedPath))}`,
    `--include=!${escapePattern(dirname(requestedPath))}/*`,
  ];
}

class RealResticRepository implements ResticRepository {
  /** The sparse files of each snapshot, cached by snapshot ID. */
  readonly #sparseInfoCache = new Map<string, SparseFileInfo>();
  readonly #context: RepositoryContext;
  #version: Promise<string> | undefined;
  /** True if the latest backup has succeeded, which shows that the destination works and has no stale lock. */
  #hasBackedUp = false;

  constructor(context: RepositoryContext) {
    this.#context = context;
  }

  async snapshots(tags: readonly string[] = []): Promise<Snapshot[]> {
    const filter = tags.length === 0 ? [] : [`--tag=${tags.join(",")}`];
    const found = Snapshots.parse(await this.#runForJson(["snapshots", "--no-lock", "--json", ...filter])) ?? [];
    return found
      .map(({ id, time, paths, tags }) => ({
        id,
        time: new Date(time).toISOString(),
        tags: tags ?? [],
        root: basename(paths[0] ?? ""),
      }))
      .sort((a, b) => a.time.localeCompare(b.time));
  }

  async restore(snapshot: Snapshot, target: string, { path, onProgress }: RestoreOptions = {}): Promise<void> {
    // Check that the path exists, because restic succeeds even if its filter matches nothing.
    if (path !== undefined) await this.ls(snapshot, path);
    const requestedPath = path === undefined ? undefined : pathInSnapshot(snapshot, path);
    const isWanted = (filePath: string) =>
      requestedPath === undefined || `${filePath}/`.startsWith(`${requestedPath}/`);
    const sparseInfo = await this.#sparseInfoOf(snapshot);
    const skipped: string[] = [];
    // Write the streamed files before `restic restore` runs, because creating them later would change the restored
    // modification times of their directories.
    for (const file of sparseInfo.streamedFiles ?? []) {
      const paths = file.paths.filter(isWanted);
      if (paths[0] === undefined) continue;
      await writeStreamedFile(
        target,
        { ...file, paths },
        this.#streamOutput(["dump", "--no-lock", "--", snapshot.id, paths[0]], {}),
      );
      skipped.push(...paths);
    }
    const flags = [
      ...(sparseInfo.streamedFiles === undefined ? ["--sparse"] : []),
      ...restoreFilter(requestedPath, skipped),
    ];
    const args = ["restore", "--no-lock", "--json", "--verify", `--target=${target}`, ...flags, "--", snapshot.id];
    await this.#run(args, {}, (message) => reportProgress(message, onProgress));
    for (const file of sparseInfo.files) if (isWanted(file.path)) await punchHoles(target + file.path);
  }

  async ls(snapshot: Snapshot, path: string): Promise<SnapshotEntry[]> {
    const requestedPath = pathInSnapshot(snapshot, path);
    const entries: SnapshotEntry[] = [];
    await this.#run(["ls", "--no-lock", "--json", "--", snapshot.id, requestedPath], {}, (message) => {
      const { data } = Entry.safeParse(message);
      if (data !== undefined && (data.path === requestedPath || dirname(data.path) === requestedPath))
        entries.push({ path: data.path.slice(snapshot.root.length + 2), type: data.type, bytes: data.size });
    });
    if (entries.length > 0) return entries;
    throw new ResticError("NotFound", `the snapshot of ${snapshot.time} does not contain "${path}"`);
  }

  dump(snapshot: Snapshot, path = ""): AsyncIterable<Uint8Array> {
    return this.#streamOutput(["dump", "--no-lock", "--", snapshot.id, pathInSnapshot(snapshot, path)], {});
  }

  async sizeBytes(snapshot: Snapshot): Promise<number> {
    const [stats, { files, streamedFiles }] = await Promise.all([
      this.#runForJson(["stats", "--no-lock", "--json", "--", snapshot.id]),
      this.#sparseInfoOf(snapshot),
    ]);
    const holeBytes = (streamedFiles ?? files).reduce((sum, file) => sum + file.holeBytes, 0);
    // Holes take no disk space, so subtract them from the total size. The holes of a file with several hard links may
    // be subtracted more than once, which can leave zero or less. A snapshot with holes is therefore reported as at
    // least 1 byte, so that it does not appear empty.
    return Math.max(Math.min(holeBytes, 1), z.object({ total_size: z.number() }).parse(stats).total_size - holeBytes);
  }

  init(): Promise<void> {
    return this.#run(["init"]);
  }

  async addQuickKey(): Promise<void> {
    const { repository } = this.#context;
    if (!isGeneratedPassword(repository.password)) return;
    const signal = AbortSignal.any([this.#context.signal, AbortSignal.timeout(optionalStepMs)]);
    // restic collapses repeated slashes in a bucket's prefix.
    const location = `${repositoryLocation(repository)}/keys`.replace(/(?<!^s3:)\/{2,}/g, "/");
    try {
      const keys = destinationAt(location, repository.s3, { disk: realDisk, httpClient: realHttpClient }, signal);
      if ((await keys.list()).some(({ name }) => name.startsWith(quickKeyPrefix))) return;
      const output = await Array.fromAsync(this.#streamOutput(["cat", "--no-lock", "masterkey"], { signal }));
      // A key file that restic can decrypt but not parse would make every command fail.
      const masterKey = MasterKey.parse(JSON.parse(Buffer.concat(output).toString()));
      const { name, content } = quickKeyFile(repository.password, Buffer.from(JSON.stringify(masterKey)));
      await writeSmallFile(keys, name, content);
    } catch {
      // restic's own key still opens the repository, and the backup reports any problem with the destination.
    }
  }

  async looksUnchanged(directory: string, parent: { readonly time: string; readonly totalBytes: number }) {
    if (!this.#hasBackedUp) return false;
    // Renaming an entry changes its ctime too. The sizes reveal old files that the parent has excluded.
    const changed = ["-newerct", `@${Math.floor(Date.parse(parent.time) / 1000)}`, "-printf", "changed\\n", "-quit"];
    const args = ["-H", directory, ...changed, "-o", "-type", "f", "-printf", "%s\\n", "-o", "-printf", "0\\n"];
    const signal = AbortSignal.any([this.#context.signal, AbortSignal.timeout(optionalStepMs)]);
    const found = await promisify(execFile)("find", args, { signal }).catch(() => undefined);
    if (found === undefined || found.stdout.includes("changed")) return false;
    const sizes = found.stdout.split("\n").map(Number);
    return sizes.length <= maxUnchangedEntries && sizes.reduce((sum, size) => sum + size, 0) <= parent.totalBytes;
  }

  unlock(): Promise<void> {
    return this.#run(["unlock"]);
  }

  async backUpDirectory(requestedPath: string, options: DirectoryBackupOptions): Promise<BackupSummary> {
    const directory = await realPodFiles.resolve(requestedPath);
    if (directory === "/" || !(await realDisk.exists(directory)))
      throw new ResticError("NotFound", `${requestedPath} does not exist, or is /`);
    // Anchor each pattern to the directory. restic matches patterns against absolute paths, so an unanchored pattern
    // could match a parent of the volume.
    const excludes = (options.excludes ?? []).map(
      (pattern) => `--exclude=${escapePattern(directory)}${pattern.startsWith("/") ? "" : "/**/"}${pattern}`,
    );
    const location = repositoryLocation(this.#context.repository);
    const repository = location.startsWith("/") ? await realPodFiles.resolve(location) : "";
    if (repository.startsWith(`${directory}/`)) excludes.push(`--exclude=${escapePattern(repository)}`);
    // Pass the directory by name instead of as ".". restic then saves the directory's own owner and mode, and accepts
    // an empty directory.
    const args = [...excludes, "--", `./${basename(directory)}`];
    const invocation = { cwd: dirname(directory) };
    const { beforeReading } = options;
    if (beforeReading === undefined) return this.#backUp(args, invocation, options);
    const place = await placeOf(directory);
    let hasMoved = false;
    const untilReading = async () => {
      await beforeReading();
      hasMoved = (await placeOf(await realPodFiles.resolve(requestedPath))) !== place;
      if (hasMoved) throw notNeeded;
    };
    return withReadGate(untilReading, (flags, gateSignal) => {
      const signal = AbortSignal.any([gateSignal, ...(options.signal ? [options.signal] : [])]);
      return this.#backUp([...flags, ...args], invocation, { ...options, signal });
    }).catch((error: unknown) => {
      // The waiting restic would have read the old directory.
      if (hasMoved) return this.backUpDirectory(requestedPath, { ...options, beforeReading: undefined });
      throw error;
    });
  }

  async backUpStream(fileName: string, input: AsyncIterable<Uint8Array>, options: BackupOptions) {
    // Remove stale locks before starting. Unlike other commands, this one cannot be retried after a lock error, because
    // the input stream can be read only once.
    if (!this.#hasBackedUp) await this.unlock();
    return this.#backUp(["--stdin", `--stdin-filename=${fileName}`], { input }, options);
  }

  async forget(snapshotIds: readonly string[]): Promise<void> {
    const batchSize = 500;
    for (let offset = 0; offset < snapshotIds.length; offset += batchSize)
      await this.#run(["forget", "--", ...snapshotIds.slice(offset, offset + batchSize)]);
  }

  prune(): Promise<void> {
    return this.#run(["prune"]);
  }

  check({ part, parts }: { readonly part: number; readonly parts: number }): Promise<void> {
    return this.#run(["check", "--no-lock", parts === 1 ? "--read-data" : `--read-data-subset=${part}/${parts}`]);
  }

  async #sparseInfoOf({ id }: Snapshot): Promise<SparseFileInfo> {
    const cached = this.#sparseInfoCache.get(id);
    if (cached !== undefined) return cached;
    const findArgs = ["find", "--no-lock", "--json", `--snapshot=${id}`, "--blob", zeroBlobId()];
    const files = await readSparseFiles(this.#streamOutput(findArgs, {}));
    const readTree = (tree: string) => this.#runForJson(["cat", "--no-lock", "blob", tree]);
    const streamedFiles = (await this.#version)?.startsWith("0.14.")
      ? await chooseStreamedFiles(files, readTree)
      : undefined;
    this.#sparseInfoCache.set(id, { files, streamedFiles });
    return { files, streamedFiles };
  }

  async #backUp(sourceArgs: readonly string[], invocation: Invocation, options: BackupOptions): Promise<BackupSummary> {
    const { tags, parentId, onProgress } = options;
    const flags = [...tags.map((tag) => `--tag=${tag}`), ...(parentId === undefined ? [] : [`--parent=${parentId}`])];
    const signal = AbortSignal.any([this.#context.signal, ...(options.signal ? [options.signal] : [])]);
    let summary: z.infer<typeof SummaryMessage> | undefined;
    let readError: string | undefined;
    const onIncomplete = (stderr: string) => {
      readError = errorLines(stderr)[0] ?? "a file cannot be read";
    };
    await this.#run(
      ["backup", "--json", ...flags, ...sourceArgs],
      { ...invocation, signal, onIncomplete },
      (message) => {
        reportProgress(message, onProgress);
        summary = SummaryMessage.safeParse(message).data ?? summary;
      },
    ).catch((error: unknown) => {
      if (signal.reason !== notNeeded) this.#hasBackedUp = false;
      throw error;
    });
    if (summary === undefined) throw new ResticError("Failed", "restic backup did not report a snapshot");
    this.#hasBackedUp = true;
    const { snapshot_id: snapshotId, total_bytes_processed: totalBytes, data_added: addedBytes } = summary;
    return { snapshotId, totalBytes, addedBytes, readError };
  }

  async #runForJson(args: readonly string[]): Promise<unknown> {
    let document: unknown;
    await this.#run(args, {}, (message) => {
      document = message;
    });
    return document ?? null;
  }

  /** Runs a restic command. If the repository is locked, removes stale locks and retries for up to a minute. */
  async #run(args: readonly string[], invocation: Invocation = {}, onMessage?: (message: unknown) => void) {
    for (let attempt = 1; ; attempt++)
      try {
        const decoder = new TextDecoder();
        let partialLine = "";
        for await (const chunk of this.#streamOutput(args, invocation)) {
          const lines = (partialLine + decoder.decode(chunk, { stream: true })).split("\n");
          partialLine = lines.pop() ?? "";
          for (const message of lines.map(parseLine)) if (message !== undefined) onMessage?.(message);
        }
        return;
      } catch (error) {
        const isLocked = error instanceof ResticError && error.code === "Locked";
        if (!isLocked || invocation.input !== undefined || attempt === maxLockAttempts) throw error;
        const { signal = this.#context.signal } = invocation;
        if (attempt > 1) await sleep(lockRetryMs, undefined, { signal }).catch(() => undefined);
        await this.unlock();
      }
  }

  async *#streamOutput(args: readonly string[], invocation: Invocation): AsyncGenerator<Uint8Array> {
    this.#version ??= versionOf(this.#context.executable);
    await this.#version;
    yield* runRestic({ ...this.#context, ...invocation, args });
  }
}

function reportProgress(message: unknown, onProgress: BackupOptions["onProgress"]): void {
  const { data } = StatusMessage.safeParse(message);
  if (data === undefined) return;
  const doneBytes = data.bytes_done ?? data.bytes_restored ?? 0;
  onProgress?.({ doneBytes, totalBytes: data.total_bytes, elapsedSeconds: data.seconds_elapsed });
}
