/**
 * Restores a bind mount or host path on a node, in two steps. "Stage" writes the data to a work directory on the same
 * file system. "Commit" moves it into place, and moves the replaced data to the trash. See DESIGN.md.
 */

import type { OperationContext, OperationHandlers } from "../../../../cluster/rpc/operation.ts";
import type { Clock } from "../../../../env/clock.ts";
import { describeError, type Log } from "../../../../env/log.ts";
import type { Random } from "../../../../env/random.ts";
import { StatusError } from "../../../../kinds/meta/status_error.ts";
import {
  exactExcludePattern,
  isSystemPath,
  isWithin,
  restoreDirectoryName,
} from "../../../../wherry_api/storage/host_paths.ts";
import { describeMissingMount, type MissingMount } from "../../../../wherry_api/storage/missing_mount.ts";
import { parentOf } from "../../paths.ts";
import type { Restic } from "../../repository/restic.ts";
import type { Trash } from "../../trash/trash.ts";
import type { RestoreFiles } from "../files.ts";
import type { RestoreProgress } from "../operations.ts";
import { unsafePathReason } from "../replace_path.ts";
import { checkFreeSpace, type ReplayLog, withProgress } from "../staging.ts";
import { findExcluded } from "./kept.ts";
import {
  type CommitPathRequest,
  commitHostPath,
  discardHostPath,
  findHostPathUsers,
  inspectHostPath,
  type PathScope,
  type PathSource,
  type PathState,
  type StagePathRequest,
  stageHostPath,
} from "./operations.ts";
import { pathDigest } from "./path_hold.ts";
import { moveIn, moveOut, planSwap } from "./swap.ts";

export interface HostPathRestorerOptions {
  readonly nodeName: string;
  readonly restic: Restic;
  readonly files: RestoreFiles;
  readonly trash: Pick<Trash, "put" | "list">;
  /** Wherry's and Docker's own directories. A restore writes nothing inside them. */
  readonly protectedDirectories: () => Promise<readonly string[]>;
  /**
   * Finds the pods that mount the path. If any of them has a running container that may be using the path, `running` is
   * that pod's name.
   */
  readonly findPodsUsingPath: (path: string) => Promise<{ podUids: string[]; running?: string | undefined }>;
  /** Whether the path has a hold, which keeps pods that use it from starting during a restore. */
  readonly isHeld: (path: string) => Promise<boolean>;
  readonly findMissingMount: (path: string) => Promise<MissingMount | undefined>;
  readonly replayLog?: ReplayLog;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
}

/**
 * Restored data that is waiting to be committed. It is recorded only in memory, so data that was staged before a crash
 * is never committed.
 */
interface Stage {
  readonly id: string;
  readonly scope: PathScope;
  /** The path with its symbolic links resolved. */
  readonly target: string;
  /** The work directory, which contains the staged data. */
  readonly workDirectory: string;
  /** The restored directory or file. */
  readonly root: string;
}

/** The work directory is often inside a project's Git work tree, and its data must not be committed. */
const gitignore = { name: ".gitignore", text: "*\n" };
/**
 * Entries that often exist in an otherwise empty directory, such as a new file system or a fresh Git clone. They do not
 * count as a workload's data.
 */
export const nonDataFileNames = ["lost+found", ".gitkeep", ".keep", ".gitignore"];

const nameOf = (path: string) => path.slice(path.lastIndexOf("/") + 1);
const stagePathIn = (workDirectory: string, target: string) => `${workDirectory}/stage-${pathDigest(target)}`;
/** The path and the directories above it, nearest first. The last one is "", the root. */
const pathAndAncestors = (path: string): string[] => (path === "" ? [""] : [path, ...pathAndAncestors(parentOf(path))]);
/** Creates an error whose reason tells the client that no data was changed, so the pods may start again. */
const nothingChangedError = (message: string, code = 409) => new StatusError(code, unsafePathReason, message);

export function serveHostPathRestore(handlers: OperationHandlers, options: HostPathRestorerOptions): void {
  const restorer = new HostPathRestorer(options);
  handlers.handle(inspectHostPath, (scope) => restorer.inspect(scope));
  handlers.handle(findHostPathUsers, ({ path }) => options.findPodsUsingPath(path));
  handlers.handle(stageHostPath, (request, context) => restorer.stage(request, context));
  // A commit is not aborted when its caller disconnects, because a partial commit leaves the path unusable.
  handlers.handle(commitHostPath, async (request) => ({ trashPaths: await restorer.commit(request) }));
  handlers.handle(discardHostPath, ({ path, stageId }) => restorer.discard(path, stageId).then(() => ({})));
}

export class HostPathRestorer {
  readonly #options: HostPathRestorerOptions;
  readonly #stages = new Map<string, Stage>();
  readonly #busyTargets = new Set<string>();

  constructor(options: HostPathRestorerOptions) {
    this.#options = options;
  }

  async inspect(scope: PathScope): Promise<PathState> {
    const { files } = this.#options;
    const target = await this.#resolveSafeTarget(scope.path);
    const kind = await files.kindOf(target);
    if (kind !== "directory") return { contains: kind === undefined ? "nothing" : "data", exists: kind !== undefined };
    const swaps = await planSwap(files, target, undefined, await this.#preservedEntries(target, scope));
    const hasData = swaps.some(({ outgoing }) => outgoing.some((name) => !nonDataFileNames.includes(name)));
    return { contains: hasData ? "data" : "nothing", exists: true };
  }

  async stage({ source, ...scope }: StagePathRequest, context: OperationContext<RestoreProgress>) {
    const { files, random, replayLog } = this.#options;
    const target = await this.#resolveSafeTarget(scope.path);
    return this.#exclusively(target, async () => {
      for (const [id, earlier] of this.#stages) if (earlier.target === target) this.#stages.delete(id);
      await this.#tryRemoveStage(target);
      const workDirectory = await this.#workDirectory(target);
      try {
        const directory = stagePathIn(workDirectory, target);
        const write = () => this.#writeStage(directory, source, context);
        const { root, bytes } = await write();
        const kind = await files.kindOf(root);
        if (kind === undefined || kind === "symlink")
          throw nothingChangedError(`the backup of ${scope.path} has no data`);
        const { signal, report } = context;
        const base = { root, signal, report, restage: () => files.remove(directory).then(write) };
        const replayed =
          "trashId" in source || source.replay === undefined
            ? undefined
            : await replayLog?.({ ...base, repository: source.repository, replay: source.replay });
        await files.createFile(`${workDirectory}/${gitignore.name}`, gitignore.text);
        await files.sync(workDirectory);
        // Preserve the backup repository in case it is inside the target. No backup contains the repository itself, so
        // the restore would otherwise remove it.
        const keep = [...(scope.keep ?? []), ...("repository" in source ? [source.repository.to] : [])];
        const id = Buffer.from(random.bytes(8)).toString("hex");
        this.#stages.set(id, { id, scope: { ...scope, keep }, target, workDirectory, root });
        return { stageId: id, bytes, replayed };
      } catch (error) {
        await this.#tryRemoveStage(target);
        throw error;
      }
    });
  }

  async commit(request: CommitPathRequest): Promise<string[]> {
    const { nodeName, isHeld, findPodsUsingPath } = this.#options;
    const { path, stageId } = request;
    const target = await this.#resolveSafeTarget(path);
    return this.#exclusively(target, async () => {
      const stage = this.#stages.get(stageId);
      if (stage?.target !== target)
        throw nothingChangedError(
          `node ${nodeName} no longer has the restored data of ${path}, because it was restarted or another restore began. Run the restore again`,
        );
      if (!(await isHeld(path)))
        throw nothingChangedError(
          `node ${nodeName} finds no hold on ${path}, because another command released it. Run the restore again`,
        );
      const { running: runningPod } = await findPodsUsingPath(path);
      if (runningPod !== undefined)
        throw nothingChangedError(`pod ${runningPod} on node ${nodeName} may be using ${path}: stop it first`);
      this.#stages.delete(stageId);
      try {
        return await this.#swap(stage, request);
      } finally {
        await this.#tryRemoveStage(target);
      }
    });
  }

  async discard(path: string, stageId: string): Promise<void> {
    const stage = this.#stages.get(stageId);
    if (stage?.scope.path !== path) return;
    await this.#exclusively(stage.target, async () => {
      this.#stages.delete(stageId);
      await this.#tryRemoveStage(stage.target);
    });
  }

  async #writeStage(directory: string, source: PathSource, context: OperationContext<RestoreProgress>) {
    const { files, restic, trash, nodeName } = this.#options;
    if ("trashId" in source) {
      const entry = (await trash.list()).find(({ id }) => id === source.trashId);
      if (entry === undefined) throw new StatusError(410, "Gone", `the trash entry ${source.trashId} was purged`, {});
      await files.makeDirectory(directory);
      await files.linkTree(entry.path, `${directory}/data`);
      return { root: `${directory}/data`, bytes: 0 };
    }
    const { snapshot } = source;
    const repository = restic.open(source.repository, context.signal);
    const bytes = await repository.sizeBytes(snapshot);
    await checkFreeSpace(files, nodeName, parentOf(parentOf(directory)), bytes);
    await files.makeDirectory(directory);
    await withProgress(this.#options, directory, bytes, context, (onProgress) =>
      repository.restore(snapshot, directory, { onProgress: ({ doneBytes }) => onProgress(doneBytes) }),
    );
    return { root: `${directory}/${snapshot.root}`, bytes };
  }

  /** Replaces the target with the staged data. Returns the trash paths of the replaced data. */
  async #swap({ scope, target, workDirectory, root }: Stage, request: CommitPathRequest): Promise<string[]> {
    const { files, trash } = this.#options;
    const { itemId: id, namespace, path, group, replacement } = request;
    const trashPaths: string[] = [];
    const putInTrash = async (old: string) => {
      const hostPath = { id, namespace, path, excludes: scope.excludes, keep: scope.keep };
      const entry = await trash.put({
        path: old,
        reason: "restored",
        baseDirectory: workDirectory,
        hostPath,
        group,
        replacement,
      });
      if (entry !== undefined) trashPaths.push(entry.path);
    };
    const preservedEntries = await this.#preservedEntries(target, scope);
    const swapsEntryByEntry = preservedEntries.length > 0 || (await files.isMountPoint(target));
    const swaps = swapsEntryByEntry ? await planSwap(files, target, root, preservedEntries) : [];
    // Keep the replaced files outside the staged data, so that cleaning up after a crash cannot delete them.
    const replacedPath = `${workDirectory}/old-${pathDigest(target)}-${nameOf(target).slice(0, 100)}`;
    // First trash any replaced files that an interrupted restore left at this path.
    await putInTrash(replacedPath);
    if (swapsEntryByEntry) {
      if (swaps.some(({ outgoing }) => outgoing.length > 0)) await moveOut(files, swaps, target, replacedPath);
      await putInTrash(replacedPath);
      await moveIn(files, swaps, root, target);
      return trashPaths;
    }
    const isEmpty = (await files.kindOf(target)) === "directory" && (await files.list(target)).length === 0;
    await (isEmpty ? files.remove(target) : putInTrash(target));
    await files.makeDirectory(parentOf(target) || "/", 0o755);
    await files.rename(root, target);
    // Sync the file system, because the parent directories may be new.
    await files.sync(target);
    return trashPaths;
  }

  /** Lists the existing entries that the restore must preserve, relative to `target`. */
  async #preservedEntries(target: string, { excludes = [], keep = [] }: PathScope): Promise<string[]> {
    const { files, protectedDirectories } = this.#options;
    const listedPaths = [...keep, ...(await protectedDirectories())].filter((path) => path.startsWith("/"));
    const protectedPaths = [
      ...(await Promise.all(listedPaths.map((path) => files.resolve(path)))),
      ...(await files.mountsBelow(target)),
    ];
    const workDirectories = [target, ...protectedPaths]
      .flatMap(pathAndAncestors)
      .map((directory) => `${directory}/${restoreDirectoryName}`);
    const pathsInTarget = [...new Set([...protectedPaths, ...workDirectories])].filter((path) =>
      path.startsWith(`${target}/`),
    );
    return findExcluded(files, target, [
      ...excludes,
      ...pathsInTarget.map((path) => exactExcludePattern(path.slice(target.length + 1))),
    ]);
  }

  /** Resolves symbolic links in the path. Throws if a restore must not write there. */
  async #resolveSafeTarget(path: string): Promise<string> {
    const { files, nodeName, protectedDirectories, findMissingMount } = this.#options;
    const missing = await findMissingMount(path);
    if (missing !== undefined) throw nothingChangedError(describeMissingMount(missing));
    const target = await files.resolve(path);
    const unsafePathError = (why: string) => {
      const subject = target === path ? "it" : `it resolves to ${target}, which`;
      const advice = "Mount another directory in the workload, or restore without it";
      return nothingChangedError(`cannot restore ${path} on node ${nodeName}: ${subject} ${why}. ${advice}`, 403);
    };
    if (isSystemPath(path) || isSystemPath(target)) throw unsafePathError("is part of the host's system");
    for (const protectedDirectory of await protectedDirectories())
      if (isWithin(target, await files.resolve(protectedDirectory)))
        throw unsafePathError(`is in ${protectedDirectory}, which belongs to Wherry or Docker`);
    if (target.split("/").includes(restoreDirectoryName))
      throw unsafePathError("is in the work directory of a restore");
    return target;
  }

  /**
   * Returns a work directory on the target's file system. It is inside the target if that is a mount point, and
   * otherwise in the nearest existing parent directory.
   */
  async #workDirectory(target: string): Promise<string> {
    const { files, nodeName } = this.#options;
    const candidates = pathAndAncestors((await files.isMountPoint(target)) ? target : parentOf(target));
    for (const directory of candidates) {
      const kind = await files.kindOf(directory || "/");
      if (kind === undefined) continue;
      const workDirectory = `${directory}/${restoreDirectoryName}`;
      const existingKind = kind === "directory" ? await files.kindOf(workDirectory) : kind;
      if (existingKind === undefined || existingKind === "directory") return workDirectory;
      const nonDirectoryPath = kind === "directory" ? workDirectory : directory;
      throw nothingChangedError(
        `cannot restore ${target} on node ${nodeName}: ${nonDirectoryPath} is not a directory. Move it away`,
      );
    }
    return `/${restoreDirectoryName}`;
  }

  /**
   * Removes the target's staged data. Checks every possible work directory, because an earlier attempt may have used a
   * different location. If the removal fails, the next restore retries it.
   */
  async #tryRemoveStage(target: string): Promise<void> {
    const { files, log } = this.#options;
    try {
      for (const directory of pathAndAncestors(target)) {
        const workDirectory = `${directory}/${restoreDirectoryName}`;
        if (
          (await files.kindOf(directory || "/")) !== "directory" ||
          (await files.kindOf(workDirectory)) !== "directory"
        )
          continue;
        await files.remove(stagePathIn(workDirectory, target));
        // Remove an empty work directory only if no other restore is running, because another restore may be about to
        // use it.
        if ((await files.list(workDirectory)).every((name) => name === gitignore.name) && this.#busyTargets.size === 1)
          await files.remove(workDirectory);
      }
    } catch (error) {
      log.warn("cannot remove the temporary files of a restore", { path: target, error: describeError(error) });
    }
  }

  async #exclusively<T>(target: string, action: () => Promise<T>): Promise<T> {
    if (this.#busyTargets.has(target))
      throw nothingChangedError(`another restore of ${target} is running: wait until it finishes`);
    this.#busyTargets.add(target);
    try {
      return await action();
    } finally {
      this.#busyTargets.delete(target);
    }
  }
}
