/**
 * Restores a volume's data on a node, in two steps. "Stage" writes a restic snapshot to a temporary directory next to
 * the volume. "Commit" renames that directory into place, and preserves the data that it replaces. Replicated volumes
 * are staged in the pool, the btrfs file system in which the node stores them.
 */

import type { OperationContext } from "../../../cluster/rpc/operation.ts";
import type { Clock } from "../../../env/clock.ts";
import { describeError, type Log } from "../../../env/log.ts";
import type { Random } from "../../../env/random.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import { formatBytes } from "../../../lib/byte_size.ts";
import type { StorageDirectories } from "../../../node/local_path/storage_directories.ts";
import { isSystemPath, isWithin } from "../../../wherry_api/storage/host_paths.ts";
import { parentOf } from "../paths.ts";
import { type Pool, snapshotPrefixes } from "../pool/pool.ts";
import type { Restic, ResticRepository } from "../repository/restic.ts";
import type { Trash } from "../trash/trash.ts";
import type { RestoreFiles } from "./files.ts";
import { keepExcluded, planKeepingExcludedFiles } from "./keep_excluded.ts";
import {
  type CommitRequest,
  type CommitResult,
  type CopyRequest,
  forkVolumePrefix,
  type RestoreProgress,
  type StageRequest,
  type Target,
  type TrashedFileRequest,
} from "./operations.ts";
import { longestExistingPrefix, replacePath } from "./replace_path.ts";
import { checkFreeSpace, type ReplayLog, withProgress } from "./staging.ts";

export interface NodeRestoreOptions {
  readonly nodeName: string;
  readonly restic: Restic;
  readonly files: RestoreFiles;
  readonly directories: Pick<StorageDirectories, "setQuota">;
  readonly trash: Pick<Trash, "put" | "list" | "markRestored">;
  readonly pool: Pool;
  /** Wherry's and Docker's own directories, which are never copied into a volume. */
  readonly protectedDirectories?: () => Promise<readonly string[]>;
  readonly isInUse: (target: Target) => Promise<boolean>;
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
  readonly target: Target;
  /**
   * The staging directory, which is removed after the commit. For a replicated volume, it is a btrfs subvolume that the
   * commit turns into the live volume.
   */
  readonly directory: string;
  /** The restored root directory of the volume. */
  readonly root: string;
  /** The patterns of the files that backups exclude. The commit carries these files over from the live volume. */
  readonly excludes: readonly string[];
  readonly stagedAtMs: number;
}

/** A fork commits a stage at once, so an older one has lost its coordinator. */
const abandonedAfterMs = 30_000;

const restoreError = (message: string) => new StatusError(409, "RestoreFailed", message);

export class NodeRestore {
  readonly #options: NodeRestoreOptions;
  readonly #stages = new Map<string, Stage>();
  readonly #busyVolumes = new Set<string>();

  constructor(options: NodeRestoreOptions) {
    this.#options = options;
  }

  /**
   * Reports what the target contains. "copies" means that the pool has snapshots of the volume, but no live data. The
   * epoch counts how often a replicated volume has changed nodes.
   */
  async inspect(target: Target): Promise<{ contains: "nothing" | "copies" | "data"; epoch?: number | undefined }> {
    const { volume, directory } = target;
    if (directory !== undefined) {
      // Ignore lost+found, so that a freshly formatted disk counts as empty.
      const entries = await this.#options.files.list(directory);
      return { contains: entries.some((name) => name !== "lost+found") ? "data" : "nothing" };
    }
    const { pool } = this.#options;
    const epoch = await pool.readEpoch(volume);
    if (await pool.hasData(volume)) return { contains: "data", epoch };
    return { contains: (await pool.snapshots(volume)).length > 0 ? "copies" : "nothing", epoch };
  }

  stage(request: StageRequest, context: OperationContext<RestoreProgress>) {
    const { restic, files, directories, random, clock, replayLog } = this.#options;
    const { snapshot, path, entry, replay, excludes = [] } = request;
    return this.#exclusively(request.target.volume, async () => {
      const target = await this.#resolve(request.target);
      const repository = restic.open(request.repository, context.signal);
      const bytes = await sizeOf(repository, request);
      this.#stages.delete(target.volume);
      try {
        const directory = await this.#createStage(target, bytes);
        const id = Buffer.from(random.bytes(8)).toString("hex");
        // Restore into a subdirectory with a random name. For a replicated volume, the commit moves the restored files
        // up into `directory`, where a fixed name could collide with one of them.
        const output = `${directory}/${id}`;
        const restored = `${output}/${snapshot.root}`;
        const root = entry === undefined ? restored : output;
        const write = async () => {
          await files.makeDirectory(root);
          // Set the quota before restoring, because a project quota counts only the files that are created after it is
          // set.
          if (target.directory !== undefined && target.limitBytes !== undefined && path === undefined)
            await directories.setQuota(root, target.limitBytes);
          await withProgress(this.#options, directory, bytes, context, (onProgress) =>
            repository.restore(snapshot, output, { path, onProgress: ({ doneBytes }) => onProgress(doneBytes) }),
          );
          if (entry !== undefined && entry !== snapshot.root) await files.rename(restored, `${root}/${entry}`);
          if ((await files.kindOf(root)) !== "directory")
            throw restoreError(`snapshot ${snapshot.id} is not a directory`);
        };
        await write();
        const base = {
          repository: request.repository,
          signal: context.signal,
          report: context.report,
          root: entry === undefined ? root : `${root}/${entry}`,
          restage: () => files.remove(output).then(write),
        };
        const replayed = replay && (await replayLog?.({ ...base, replay }));
        if (path !== undefined && (await longestExistingPrefix(files, root, path)) !== path)
          throw restoreError(`the backup does not contain ${path}`);
        // Check now that the excluded files can be carried over. A workload's volumes are all staged before any is
        // committed, so a failure here leaves all of them unchanged.
        if (excludes.length > 0)
          await planKeepingExcludedFiles(files, {
            liveRoot: this.#dataPathOf(target),
            stagedRoot: root,
            excludes,
            path,
          });
        await files.sync(directory);
        this.#stages.set(target.volume, { id, target, directory, root, excludes, stagedAtMs: clock.monotonicMs() });
        return { stageId: id, bytes, keepsExcluded: true, replayed };
      } catch (error) {
        await this.#tryRemoveStage(target);
        throw error;
      }
    });
  }

  stageCopy({ target: requested, path, entry }: CopyRequest) {
    const { files, protectedDirectories } = this.#options;
    return this.#exclusively(requested.volume, async () => {
      const target = await this.#resolve(requested);
      const source = await files.resolve(path);
      const protectedPaths = await Promise.all(
        ((await protectedDirectories?.()) ?? []).map((each) => files.resolve(each)),
      );
      if (entry === undefined) await this.#requireKeptData(path);
      else if (isSystemPath(source) || protectedPaths.some((each) => isWithin(source, each) || isWithin(each, source)))
        throw restoreError(
          `${source} overlaps the files of the system, Wherry or Docker. Leave the mount out with the label wherry.io/backup-skip-mounts`,
        );
      return this.#stageLocalData(target, async (root) => {
        await files.makeDirectory(root);
        await files.copyTree(source, entry === undefined ? root : `${root}/${entry}`);
      });
    });
  }

  stageTrashedFile({ target, trashId }: TrashedFileRequest) {
    const { files, trash } = this.#options;
    return this.#exclusively(target.volume, async () => {
      const entry = (await trash.list()).find(({ id }) => id === trashId);
      if (entry?.file === undefined) throw new StatusError(410, "Gone", `the trash entry ${trashId} was purged`, {});
      return this.#stageLocalData(await this.#resolve(target), (root) => files.linkOrCopyTree(entry.path, root));
    });
  }

  /** `write` creates the stage's root directory. */
  async #stageLocalData(target: Target, write: (root: string) => Promise<void>) {
    const { files, random, clock } = this.#options;
    try {
      const directory = await this.#createStage(target, 0);
      const id = Buffer.from(random.bytes(8)).toString("hex");
      const root = `${directory}/${id}`;
      await write(root);
      await files.sync(directory);
      this.#stages.set(target.volume, { id, target, directory, root, excludes: [], stagedAtMs: clock.monotonicMs() });
      return { stageId: id, bytes: 0 };
    } catch (error) {
      await this.#tryRemoveStage(target);
      throw error;
    }
  }

  async #requireKeptData(path: string): Promise<void> {
    const { pool, nodeName } = this.#options;
    for (const volume of await pool.volumes())
      for (const { name } of await pool.snapshots(volume))
        if (name.startsWith(snapshotPrefixes.kept) && pool.snapshotPath(volume, name) === path) return;
    throw restoreError(`node ${nodeName} has no kept data at ${path}`);
  }

  async removeAbandonedForkStages(baseDirectory: string): Promise<void> {
    const { files, clock } = this.#options;
    for (const name of await files.list(baseDirectory)) {
      const volume = name.slice(".restore-".length);
      const ageMs = clock.monotonicMs() - (this.#stages.get(volume)?.stagedAtMs ?? -Infinity);
      if (!name.startsWith(`.restore-${forkVolumePrefix}`) || this.#busyVolumes.has(volume) || ageMs < abandonedAfterMs)
        continue;
      this.#stages.delete(volume);
      await files.remove(`${baseDirectory}/${name}`);
    }
  }

  commit(request: CommitRequest): Promise<CommitResult> {
    const { volume } = request.target;
    const { isInUse, nodeName, files, trash } = this.#options;
    return this.#exclusively(volume, async () => {
      const stage = this.#stages.get(volume);
      if (stage?.id !== request.stageId)
        throw restoreError(
          `node ${nodeName} no longer has the restored data of volume ${volume}, because it was restarted or another restore began. Run the restore again`,
        );
      if (await isInUse(stage.target))
        throw restoreError(`a pod on node ${nodeName} is using volume ${volume}: stop it first`);
      this.#stages.delete(volume);
      const { directory } = stage.target;
      try {
        // A cluster restore can re-create a deleted PVC with its old UID. Mark that PVC's trash entry as replaced by a
        // restore, so that it does not expire and is not mistaken for the PVC's current data.
        const claimUid = request.volume.spec.claimRef?.uid;
        if (claimUid) await trash.markRestored(claimUid);
        const hadInterruptedSwap = directory !== undefined && (await this.#finishInterruptedSwap(volume, directory));
        const { root: staged, excludes } = stage;
        if (excludes.length > 0)
          await keepExcluded(files, {
            liveRoot: this.#dataPathOf(stage.target),
            stagedRoot: staged,
            excludes,
            path: request.path,
          });
        return await (directory === undefined
          ? this.#commitToPool(stage, request)
          : this.#commitToDirectory(stage, directory, request, hadInterruptedSwap));
      } finally {
        await this.#tryRemoveStage(stage.target);
      }
    });
  }

  discard({ volume }: Target, stageId: string): Promise<void> {
    return this.#exclusively(volume, async () => {
      const stage = this.#stages.get(volume);
      if (stage?.id !== stageId) return;
      this.#stages.delete(volume);
      await this.#tryRemoveStage(stage.target);
    });
  }

  async #commitToDirectory(
    stage: Stage,
    directory: string,
    request: CommitRequest,
    hadInterruptedSwap: boolean,
  ): Promise<CommitResult> {
    const { files, trash } = this.#options;
    const { path, volume, backupTimeMs: timeMs, runId: group } = request;
    const trashFields = { reason: "restored", replacement: timeMs === undefined ? undefined : { timeMs } } as const;
    // If only one path is restored, its old content is trashed under another volume name and without a claim. This
    // keeps `wherry undelete` from mistaking it for the entire volume.
    const volumeWithoutClaim = {
      ...volume,
      metadata: { ...volume.metadata, name: `${volume.metadata.name}-path` },
      spec: { ...volume.spec, claimRef: { namespace: volume.spec.claimRef?.namespace } },
    };
    if (path === undefined) {
      // Overwrite an empty directory instead of trashing it. Otherwise `wherry undelete` could bring back the empty
      // directory instead of the real data.
      const isEmpty = (await files.list(directory)).length === 0;
      // Move the new data out of the staging directory if it includes excluded files. Those files are in no backup, and
      // the staging directory is deleted after a crash. A crash between trashing the old directory and renaming the new
      // one would otherwise lose them.
      const source = stage.excludes.length === 0 ? stage.root : incomingDirectory(stage.target.volume, directory);
      if (source !== stage.root) await files.rename(stage.root, source);
      // If an earlier commit was interrupted, the workload's original data is already in the trash, and this directory
      // has only restored data. Trash it without a claim, so that `wherry undelete` finds the original.
      const trashIdentity = hadInterruptedSwap ? { volume: volumeWithoutClaim } : { volume, group };
      const trashPath = isEmpty
        ? undefined
        : (await trash.put({ path: directory, ...trashFields, ...trashIdentity }))?.path;
      await files.rename(source, directory);
      return { trashPath };
    }
    // Keep the replaced files outside the staging directory, so that cleaning up after a crash cannot delete them.
    const replacedPath = `${parentOf(directory)}/.replaced-${stage.target.volume}`;
    const replacedItem = { path: replacedPath, ...trashFields, volume: volumeWithoutClaim };
    // An interrupted restore may have left the files of any path here.
    await trash.put(replacedItem);
    await replacePath(files, {
      restoredRoot: stage.root,
      volumeRoot: directory,
      path,
      replacedDirectory: replacedPath,
    });
    const claim = volume.spec.claimRef?.name;
    const entry = await trash.put({ ...replacedItem, file: claim ? { claim, path } : undefined });
    return { trashPath: entry?.path };
  }

  /**
   * Completes an interrupted swap: a commit that crashed after trashing the old directory, but before renaming the new
   * one into place. Completing the swap puts the excluded files back in the volume. Returns whether a swap was
   * completed.
   */
  async #finishInterruptedSwap(volume: string, directory: string): Promise<boolean> {
    const { files } = this.#options;
    const incoming = incomingDirectory(volume, directory);
    if ((await files.kindOf(incoming)) === undefined) return false;
    const isVolumeEmpty = (await files.list(directory)).length === 0;
    await (isVolumeEmpty ? files.rename(incoming, directory) : files.remove(incoming));
    return isVolumeEmpty;
  }

  #dataPathOf({ volume, directory }: Target): string {
    return directory ?? this.#options.pool.dataPath(volume);
  }

  async #commitToPool(stage: Stage, { path, epoch, target, runId }: CommitRequest): Promise<CommitResult> {
    const { files, clock, pool } = this.#options;
    const { volume, limitBytes } = target;
    if (limitBytes === undefined) throw restoreError(`volume ${volume} has no capacity`);
    const time = new Date(clock.now()).toISOString().replace(/\D/g, "").slice(0, 14);
    // The replaced data is kept as a snapshot. Volumes that are restored together use the same snapshot name, so that a
    // rollback finds all of them. If an earlier attempt already used that name, generate a unique name.
    const sharedName = `${snapshotPrefixes.kept}restore-${runId}`;
    const isSharedNameFree =
      runId !== undefined && !(await pool.snapshots(volume)).some(({ name }) => name === sharedName);
    const keepAs = isSharedNameFree ? sharedName : `${snapshotPrefixes.kept}restore-${time}-${stage.id.slice(0, 4)}`;
    const hadData = await pool.hasData(volume);
    if (path === undefined) {
      await files.moveContents(stage.root, stage.directory);
      await pool.commitStage(volume, { keepAs, limitBytes });
    } else {
      const [nested] = await pool.nestedSubvolumes(volume);
      if (nested !== undefined)
        throw restoreError(
          `volume ${volume} contains the btrfs subvolume ${nested}, whose files a snapshot would not keep`,
        );
      await pool.snapshot(volume, keepAs);
      await replacePath(files, { restoredRoot: stage.root, volumeRoot: pool.dataPath(volume), path });
    }
    if (epoch !== undefined) await pool.writeEpoch(volume, epoch);
    return hadData ? { keptSnapshot: keepAs } : {};
  }

  /** Resolves symbolic links, because an administrator may have replaced the directory with a link to another disk. */
  async #resolve(target: Target): Promise<Target> {
    const { directory } = target;
    return directory === undefined ? target : { ...target, directory: await this.#options.files.resolve(directory) };
  }

  /** Checks the free space, and returns an empty directory on the target's file system. */
  async #createStage(target: Target, bytes: number): Promise<string> {
    const { files, nodeName } = this.#options;
    const { volume, directory, limitBytes = Number.POSITIVE_INFINITY } = target;
    if (directory === undefined) {
      if (bytes > limitBytes)
        throw restoreError(
          `the backup has ${formatBytes(bytes)}, but volume ${volume} is limited to ${formatBytes(limitBytes)}. Enlarge its claim first`,
        );
      return this.#options.pool.stage(volume, bytes);
    }
    if (await files.isMountPoint(directory))
      throw restoreError(
        `${directory} on node ${nodeName} is a mount point, so it cannot be replaced in one step. Restore with --new-name, and copy the files`,
      );
    const stage = stageDirectory(volume, directory);
    await files.remove(stage);
    await checkFreeSpace(files, nodeName, parentOf(directory), bytes);
    await files.makeDirectory(stage);
    return stage;
  }

  /** Removes the staged data. If that fails, the next restore of the volume removes it. */
  async #tryRemoveStage({ volume, directory }: Target): Promise<void> {
    const { files, pool, log } = this.#options;
    try {
      await (directory === undefined ? pool.discardStage(volume) : files.remove(stageDirectory(volume, directory)));
    } catch (error) {
      log.warn("cannot remove the temporary files of a restore", { volume, error: describeError(error) });
    }
  }

  async #exclusively<T>(volume: string, work: () => Promise<T>): Promise<T> {
    if (this.#busyVolumes.has(volume))
      throw restoreError(`another restore of volume ${volume} is running: wait until it finishes`);
    this.#busyVolumes.add(volume);
    try {
      return await work();
    } finally {
      this.#busyVolumes.delete(volume);
    }
  }
}

const incomingDirectory = (volume: string, directory: string) => `${parentOf(directory)}/.incoming-${volume}`;
const stageDirectory = (volume: string, directory: string) => `${parentOf(directory)}/.restore-${volume}`;

/**
 * The maximum number of directories to list when computing the size of a path. If the path has more, the size of the
 * entire snapshot is used as an upper bound.
 */
const maxListedDirectories = 20;

async function sizeOf(repository: ResticRepository, { snapshot, path }: StageRequest): Promise<number> {
  if (path === undefined) return repository.sizeBytes(snapshot);
  const directories = [path];
  let bytes = 0;
  for (const directory of directories) {
    for (const entry of await repository.ls(snapshot, directory)) {
      if (entry.type !== "dir") bytes += entry.bytes;
      else if (entry.path !== directory) directories.push(entry.path);
    }
    if (directories.length > maxListedDirectories) return repository.sizeBytes(snapshot);
  }
  // Cap the result at the snapshot's size, because the sizes in a listing include the holes of sparse files.
  return Math.min(bytes, await repository.sizeBytes(snapshot));
}
