/**
 * Handles the requests that `wherry volume move` sends to a node. The source node serves the volume's files. The target
 * node copies them into a staging directory, verifies them, and renames the directory into place.
 * The copy has two passes: the first runs while the pods are running, and the second sends the remaining changes after
 * they have stopped.
 */

import type { Client } from "../../../client/client.ts";
import type { NodeRpcClient, OperationContext, OperationHandlers } from "../../../cluster/rpc/operation.ts";
import type { Clock, Timer } from "../../../env/clock.ts";
import { describeError, type Log } from "../../../env/log.ts";
import { type PersistentVolume, persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { integerValue, parseQuantity } from "../../../kinds/machinery/quantity.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import { storageClassKind } from "../../../kinds/storage/storage_class.ts";
import { KeyedMutex } from "../../../node/csi/keyed_mutex.ts";
import type { PodFiles } from "../../../node/host.ts";
import type { DockerVolumes } from "../../../node/image_volumes/docker_volumes.ts";
import type { StorageDirectories } from "../../../node/local_path/storage_directories.ts";
import { imageVolumeOf } from "../../../wherry_api/storage/image_volumes.ts";
import { parentOf } from "../paths.ts";
import type { Trash } from "../trash/trash.ts";
import type { Baseline, ByteStream, DirectoryCopier } from "./directory_copier.ts";
import { locationOf, moveRecordOf } from "./move_record.ts";
import {
  type CopyProgress,
  copyLive,
  copyRemainder,
  type DirectoryInspection,
  type DownloadPart,
  discardCopy,
  inspectDirectoryOperation,
  readVolume,
  summarizeVolume,
} from "./operations.ts";
import { withLocation } from "./relocate.ts";

export interface NodeMovesOptions {
  readonly nodeName: string;
  /** The directory in which this node provisions volumes, unless their StorageClass sets the `nodePath` parameter. */
  readonly baseDirectory: string;
  readonly client: Client;
  readonly nodeRpc: NodeRpcClient;
  readonly clock: Clock;
  readonly log: Log;
  readonly files: Pick<PodFiles, "kindOf">;
  readonly directories: StorageDirectories;
  /** Loads the file copying implementation, which is imported on first use. */
  readonly loadCopier: () => Promise<DirectoryCopier>;
  readonly trash: Pick<Trash, "put">;
  /** Absent if the container runtime does not support Docker volumes. */
  readonly docker?: Pick<DockerVolumes, "exists" | "ensure" | "remove"> | undefined;
}

type Volume = Observed<PersistentVolume>;
/** One attempt to move a volume. Both copy passes of the attempt have the same ID. */
interface Attempt {
  readonly volumeName: string;
  readonly id: string;
}

const stagingPrefix = ".move-";
const reportEveryMs = 500;
/** The state of a first pass is discarded if no second pass follows within this time. */
const abandonAfterMs = 3_600_000;

const moveRejectedError = (message: string) => new StatusError(409, "MoveRefused", message);

/**
 * Returns the staging directory, which is normally next to the volume's directory. The exception is an "image volume":
 * a Docker volume that was created for an image's VOLUME instruction. Its data is in DOCKER_ROOT/volumes/NAME/_data. It
 * is staged directly in DOCKER_ROOT, because only Docker may add entries to DOCKER_ROOT/volumes.
 */
function stagingDirectoryOf(path: string, volume: Volume): string {
  const base = imageVolumeOf(volume) === undefined ? parentOf(path) : parentOf(parentOf(parentOf(path)));
  return `${base}/${stagingPrefix}${volume.metadata.name}`;
}

export class NodeMoves {
  readonly #options: NodeMovesOptions;
  /** Serialises the operations on each volume's target directory. The key is the volume name. */
  readonly #mutex = new KeyedMutex();
  /** Used on the source node: the state of each volume's files at the first pass, by volume name. */
  readonly #baselines = new Map<string, { readonly id: string; readonly baseline: Baseline; timer?: Timer }>();
  /**
   * Used on the target node: the attempts that have finished their first pass, by volume name. Their files are in the
   * staging directory.
   */
  readonly #stagedAttempts = new Map<string, { readonly id: string; readonly timer: Timer }>();

  constructor(options: NodeMovesOptions) {
    this.#options = options;
  }

  serve(handlers: OperationHandlers): void {
    const mutex = this.#mutex;
    handlers.handle(inspectDirectoryOperation, async ({ volumeName, path }) =>
      this.#inspect(path ?? (await this.#provisionedPath(await this.#getVolume(volumeName)))),
    );
    handlers.handle(copyLive, (attempt, context) =>
      mutex.run(attempt.volumeName, () => this.#copyFirstPass(attempt, context)),
    );
    handlers.handle(copyRemainder, (attempt, context) =>
      mutex.run(attempt.volumeName, () => this.#copySecondPass(attempt, context)),
    );
    handlers.handle(discardCopy, ({ volumeName }) => mutex.run(volumeName, () => this.#discard(volumeName)));
    handlers.serve(readVolume, async (request, signal) => this.#read(request, signal));
    handlers.handle(summarizeVolume, async ({ volumeName }, { signal }) =>
      (await this.#options.loadCopier()).summarize(await this.#sourcePath(volumeName), signal),
    );
  }

  /** Removes the partial copies that a crash left. They are never resumed, and the source still has the data. */
  async removeStaleStaging(): Promise<void> {
    const { client, directories, baseDirectory } = this.#options;
    const classes = (await client.list(storageClassKind)).items;
    for (const base of new Set([baseDirectory, ...classes.flatMap(({ parameters }) => parameters?.nodePath ?? [])]))
      for (const name of (await directories.list(base)).filter((each) => each.startsWith(`${stagingPrefix}pvc-`))) {
        const volumeName = name.slice(stagingPrefix.length);
        await this.#mutex.run(volumeName, async () => {
          if (!this.#stagedAttempts.has(volumeName)) await directories.remove(`${base}/${name}`);
        });
      }
  }

  #getVolume(name: string): Promise<Volume> {
    return this.#options.client.get(persistentVolumeKind, { name });
  }

  #requireLocation(volume: Volume) {
    const location = locationOf(volume);
    if (location === undefined)
      throw moveRejectedError(`volume "${volume.metadata.name}" is neither a local-path volume nor an image volume`);
    return location;
  }

  /** Returns the directory that this node's provisioner would have created for the volume. */
  async #provisionedPath(volume: Volume): Promise<string> {
    const { client, baseDirectory } = this.#options;
    const { path } = this.#requireLocation(volume);
    const dockerVolumeRecord = imageVolumeOf(volume);
    if (dockerVolumeRecord !== undefined) return this.#dockerPath(dockerVolumeRecord.dockerVolume);
    const { items } = await client.list(storageClassKind);
    const storageClass = items.find(({ metadata }) => metadata.name === volume.spec.storageClassName);
    return (storageClass?.parameters?.nodePath ?? baseDirectory) + path.slice(path.lastIndexOf("/"));
  }

  /**
   * Returns a Docker volume's directory. Docker reports it only for an existing volume, so a missing volume is created
   * temporarily.
   */
  async #dockerPath(name: string): Promise<string> {
    const { docker, directories, nodeName } = this.#options;
    if (docker === undefined) throw moveRejectedError(`node "${nodeName}" has no Docker volumes`);
    const isNew = !(await docker.exists(name));
    const path = await docker.ensure(name);
    // Remove the temporary volume only if it is empty. A new Docker volume adopts any data that is already in its
    // directory, and removing the volume would delete that data.
    if (isNew && (await directories.list(path)).length === 0) await docker.remove(name);
    return path;
  }

  async #inspect(path: string): Promise<DirectoryInspection> {
    const { files, directories, baseDirectory } = this.#options;
    const baseFields = { path, containsStorage: `${baseDirectory}/`.startsWith(`${path}/`) };
    const kind = await files.kindOf(path);
    if (kind !== undefined && kind !== "directory") return { ...baseFields, state: "notDirectory", freeBytes: 0 };
    const freeBytes = await directories.freeBytes(path);
    if (kind === undefined) return { ...baseFields, state: "missing", freeBytes };
    const hasData = (await directories.list(path)).some((name) => name !== "lost+found");
    return { ...baseFields, state: hasData ? "data" : "empty", freeBytes };
  }

  async #sourcePath(volumeName: string): Promise<string> {
    const { nodeName, path } = this.#requireLocation(await this.#getVolume(volumeName));
    if (nodeName !== this.#options.nodeName)
      throw moveRejectedError(`volume "${volumeName}" is now on node "${nodeName}"`);
    if ((await this.#options.files.kindOf(path)) === "directory") return path;
    throw moveRejectedError(`the directory ${path} of volume "${volumeName}" is missing on node "${nodeName}"`);
  }

  /**
   * Streams one part of the copy to the target node:
   * - "live": all files, for the first pass.
   * - "unchanged": the list of files that have not changed since the first pass.
   * - "changes": the files that have changed since the first pass.
   * - "all": all files again, if the second pass cannot copy only the changes.
   */
  async *#read({ volumeName, id, part }: Attempt & { readonly part: DownloadPart }, signal: AbortSignal): ByteStream {
    const copier = await this.#options.loadCopier();
    const path = await this.#sourcePath(volumeName);
    const dropBaseline = () => {
      this.#baselines.get(volumeName)?.timer?.cancel();
      this.#baselines.delete(volumeName);
    };
    const existing = this.#baselines.get(volumeName);
    if (part === "live") {
      const baseline = await copier.recordBaseline(path, signal);
      yield* copier.archive(path, { isLive: true }, signal);
      dropBaseline();
      this.#baselines.set(volumeName, {
        id,
        baseline,
        timer: this.#options.clock.schedule(abandonAfterMs, dropBaseline),
      });
    } else if (part === "all") {
      dropBaseline();
      yield* copier.archive(path, { isLive: false }, signal);
    } else if (existing?.id !== id) throw moveRejectedError("the source no longer has the state of the first pass");
    else if (part === "unchanged") yield* existing.baseline.listUnchanged(signal);
    else {
      dropBaseline();
      yield* existing.baseline.archiveChanges(signal);
    }
  }

  /**
   * Returns a `download` function that streams volume data from the source node and reports progress. `copied` counts
   * the bytes downloaded so far.
   */
  #downloader(source: string, attempt: Attempt, { signal, report }: OperationContext<CopyProgress>) {
    const { nodeRpc, clock } = this.#options;
    const copied = { bytes: 0 };
    let lastReportAtMs = clock.monotonicMs();
    async function* download(part: DownloadPart): ByteStream {
      for await (const chunk of await nodeRpc.stream(source, readVolume, { ...attempt, part }, signal)) {
        yield chunk;
        copied.bytes += chunk.length;
        if (clock.monotonicMs() - lastReportAtMs < reportEveryMs) continue;
        lastReportAtMs = clock.monotonicMs();
        report({ ...copied });
      }
    }
    return { download, copied };
  }

  async #clearStaging(volumeName: string, staging: string): Promise<void> {
    this.#stagedAttempts.get(volumeName)?.timer.cancel();
    this.#stagedAttempts.delete(volumeName);
    await this.#options.directories.remove(staging);
  }

  async #recreateStaging({ metadata, spec }: Volume, staging: string): Promise<void> {
    const { directories } = this.#options;
    await this.#clearStaging(metadata.name, staging);
    await directories.create(staging);
    // An image volume gets no size limit, because its declared capacity is only a placeholder.
    if (imageVolumeOf({ metadata }) !== undefined) return;
    await directories.setQuota(staging, integerValue(parseQuantity(spec.capacity?.storage ?? "0")));
  }

  async #copyFirstPass(attempt: Attempt, context: OperationContext<CopyProgress>): Promise<CopyProgress> {
    const { volumeName, id } = attempt;
    const { clock, log } = this.#options;
    const copier = await this.#options.loadCopier();
    const volume = await this.#getVolume(volumeName);
    const staging = stagingDirectoryOf(await this.#provisionedPath(volume), volume);
    const { download, copied } = this.#downloader(this.#requireLocation(volume).nodeName, attempt, context);
    try {
      await this.#recreateStaging(volume, staging);
      await copier.extract(staging, download("live"), context.signal);
      // Flush the files to disk now, so that less data must be flushed while the pods are stopped.
      await copier.sync(staging, context.signal);
    } catch (error) {
      await this.#clearStaging(volumeName, staging);
      throw error;
    }
    const abandon = () =>
      this.#mutex
        .run(volumeName, async () => {
          if (this.#stagedAttempts.get(volumeName)?.id === id) await this.#clearStaging(volumeName, staging);
        })
        .catch((error: unknown) => log.warn("cannot remove a partial copy", { staging, error: describeError(error) }));
    this.#stagedAttempts.set(volumeName, { id, timer: clock.schedule(abandonAfterMs, abandon) });
    return copied;
  }

  async #copySecondPass(attempt: Attempt, context: OperationContext<CopyProgress>): Promise<CopyProgress> {
    const { volumeName, id } = attempt;
    const { signal } = context;
    const { nodeName, nodeRpc, directories, docker, log } = this.#options;
    const copier = await this.#options.loadCopier();
    const volume = await this.#getVolume(volumeName);
    const move = moveRecordOf(volume);
    if (move?.to !== nodeName || move.cancelled || move.toPath !== (await this.#provisionedPath(volume)))
      throw moveRejectedError(`volume "${volumeName}" is not held for a move to node "${nodeName}"`);
    const staging = stagingDirectoryOf(move.toPath, volume);
    const { download, copied } = this.#downloader(move.from, attempt, context);
    const verify = async (path: string) => {
      const [sourceSummary, targetSummary] = await Promise.all([
        nodeRpc.call(move.from, summarizeVolume, { volumeName }, { signal }),
        copier.summarize(path, signal),
      ]);
      if (sourceSummary.digest === targetSummary.digest) return;
      throw moveRejectedError(
        `the copy ${path} on node "${nodeName}" (${targetSummary.entries} entries) differs from the volume (${sourceSummary.entries} ` +
          "entries). Check that no process on the host writes to the volume, and that both file systems support owners and modes",
      );
    };
    const tryCopyChanges = async () => {
      try {
        await copier.prune(staging, download("unchanged"), signal);
        await copier.extract(staging, download("changes"), signal);
        await verify(staging);
        return true;
      } catch (error) {
        if (signal.aborted || (error instanceof StatusError && error.code === 503)) throw error;
        log.warn("cannot copy only the changes of a volume; copying all of it", {
          volume: volumeName,
          error: describeError(error),
        });
        return false;
      }
    };
    try {
      // If the target directory exists, an interrupted command has already renamed the copy into place. No pod has been
      // able to use the volume since then, so the copy only needs to be verified.
      const dockerVolume = imageVolumeOf(volume)?.dockerVolume;
      const { state } = await this.#inspect(move.toPath);
      if (state !== "missing" && (state !== "empty" || dockerVolume === undefined)) await verify(move.toPath);
      else {
        if (this.#stagedAttempts.get(volumeName)?.id !== id || !(await tryCopyChanges())) {
          await this.#recreateStaging(volume, staging);
          await copier.extract(staging, download("all"), signal);
          await verify(staging);
        }
        await copier.sync(staging, signal);
        if (dockerVolume !== undefined) {
          await docker?.ensure(dockerVolume);
          await directories.removeEmpty(move.toPath);
        }
        await copier.rename(staging, move.toPath);
      }
      return copied;
    } finally {
      await this.#clearStaging(volumeName, staging);
    }
  }

  async #discard(volumeName: string): Promise<object> {
    const { nodeName, nodeRpc, trash, docker } = this.#options;
    const volume = await this.#getVolume(volumeName);
    const move = moveRecordOf(volume);
    const current = this.#requireLocation(volume);
    await this.#clearStaging(volumeName, stagingDirectoryOf(await this.#provisionedPath(volume), volume));
    if (move === undefined || current.nodeName === nodeName) return {};
    const isSource = move.from === nodeName;
    if (!isSource && !(move.to === nodeName && move.cancelled)) return {};
    // Confirm that the other node has the data before discarding this copy. The copy normally goes to the trash, but is
    // deleted permanently if the trash is turned off.
    const { state } = await nodeRpc.call(current.nodeName, inspectDirectoryOperation, {
      volumeName,
      path: current.path,
    });
    if (state !== "data" && state !== "empty")
      throw moveRejectedError(
        `the directory ${current.path} is missing on node "${current.nodeName}", so this copy is kept`,
      );
    const trashGroup = isSource && move.id !== undefined ? `move-${move.id}` : undefined;
    const path = isSource ? move.fromPath : move.toPath;
    // The trash entry stores a copy of the PersistentVolume, whose location is the other node. For an image volume,
    // store this node as the location instead, because `wherry undelete` re-creates an image volume on the node that
    // has the trashed data.
    const dockerVolumeRecord = imageVolumeOf(volume);
    await trash.put({
      path,
      reason: "moved",
      volume: dockerVolumeRecord ? withLocation(volume, { nodeName, path }) : volume,
      group: trashGroup,
    });
    if (dockerVolumeRecord !== undefined) await docker?.remove(dockerVolumeRecord.dockerVolume);
    return {};
  }
}
