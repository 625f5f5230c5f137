/** A node's side of a conversion: the two passes of a move, from the volume's directory into the node's own pool. */
import type { Client } from "../../../client/client.ts";
import type { OperationHandlers } from "../../../cluster/rpc/operation.ts";
import type { Clock } from "../../../env/clock.ts";
import { describeError, type Log } from "../../../env/log.ts";
import { persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import { ignoreNotFound, StatusError } from "../../../kinds/meta/status_error.ts";
import { isReplicated, replicaRecordOf } from "../../../kinds/storage/replicated.ts";
import { holdOf } from "../../../kinds/storage/volume_hold.ts";
import { KeyedMutex } from "../../../node/csi/keyed_mutex.ts";
import type { DockerVolumes } from "../../../node/image_volumes/docker_volumes.ts";
import type { StorageDirectories } from "../../../node/local_path/storage_directories.ts";
import { imageVolumeOf } from "../../../wherry_api/storage/image_volumes.ts";
import type { Baseline, DirectoryCopier } from "../move/directory_copier.ts";
import { locationOf } from "../move/move_record.ts";
import type { Pool } from "../pool/pool.ts";
import { keptDataSnapshotName } from "../replication/snapshot_names.ts";
import type { Trash } from "../trash/trash.ts";
import { convertOperation } from "./conversion.ts";
import {
  type Commit,
  type Copy,
  commitInPool,
  copyIntoPool,
  discardFromPool,
  poolRoomOperation,
  type Room,
  type Source,
  trashSource,
} from "./operations.ts";

export interface NodeConversionsOptions {
  readonly nodeName: string;
  readonly client: Client;
  readonly clock: Clock;
  readonly log: Log;
  readonly pool: Pool;
  readonly directories: Pick<StorageDirectories, "freeBytes">;
  readonly loadCopier: () => Promise<DirectoryCopier>;
  readonly trash: Pick<Trash, "put">;
  readonly findWatchdogProblem?: (() => Promise<string | undefined>) | undefined;
  readonly docker?: Pick<DockerVolumes, "remove"> | undefined;
}

const rejection = (message: string) => new StatusError(409, "ConversionRefused", message);

export class NodeConversions {
  readonly #options: NodeConversionsOptions;
  readonly #mutex = new KeyedMutex();
  /** The finished first passes, by volume name. */
  readonly #staged = new Map<string, Copy & { readonly stage: string; readonly baseline: Baseline }>();
  /** The volumes whose data in the pool this process has put there. Other data may be a last copy. */
  readonly #committed = new Set<string>();

  constructor(options: NodeConversionsOptions) {
    this.#options = options;
  }

  serve(handlers: OperationHandlers): void {
    const run = (volumeName: string, work: () => Promise<void>) => this.#mutex.run(volumeName, work).then(() => ({}));
    handlers.handle(poolRoomOperation, async () => ({
      ...(await this.#room()),
      watchdogProblem: await this.#options.findWatchdogProblem?.(),
    }));
    handlers.handle(copyIntoPool, (copy, { signal }) => run(copy.volumeName, () => this.#copy(copy, signal)));
    handlers.handle(commitInPool, (commit, { signal }) => run(commit.volumeName, () => this.#commit(commit, signal)));
    handlers.handle(discardFromPool, ({ volumeName }) => run(volumeName, () => this.#discard(volumeName)));
    handlers.handle(trashSource, (request) => run(request.source.metadata.name, () => this.#trash(request)));
  }

  async #room(): Promise<Room> {
    const { pool, directories } = this.#options;
    const unsupported = await pool.unsupportedReason();
    if (unsupported !== undefined) return { unsupported, freeBytes: 0 };
    if (!(await pool.isInitialized())) return { freeBytes: await directories.freeBytes(pool.root) };
    const { availableBytes, reserveBytes } = await pool.budget();
    return { freeBytes: Math.max(0, availableBytes - reserveBytes) };
  }

  /** Only a held volume can switch to its copy. So a late request cannot change a copy that is about to be used. */
  async #sourcePath(name: string, { isHeld }: { readonly isHeld: boolean }): Promise<string> {
    const { client, nodeName } = this.#options;
    const volume = await client.get(persistentVolumeKind, { name });
    const location = locationOf(volume);
    if (location?.nodeName !== nodeName) throw rejection(`volume "${name}" is no longer local to node ${nodeName}`);
    if (holdOf(volume)?.operation !== (isHeld ? convertOperation : undefined))
      throw rejection(`another command is changing volume "${name}"`);
    return location.path;
  }

  async #copy(copy: Copy, signal: AbortSignal): Promise<void> {
    const { volumeName, usedBytes } = copy;
    const copier = await this.#options.loadCopier();
    const path = await this.#sourcePath(volumeName, { isHeld: false });
    await this.#discard(volumeName);
    const stage = await this.#options.pool.stage(volumeName, usedBytes);
    const baseline = await copier.recordBaseline(path, signal);
    await copier.extract(stage, copier.archive(path, { isLive: true }, signal), signal);
    // Less is then left to flush while the pods are stopped.
    await copier.sync(stage, signal);
    this.#staged.set(volumeName, { ...copy, stage, baseline });
  }

  async #commit({ volumeName, limitBytes, epoch }: Commit, signal: AbortSignal): Promise<void> {
    const { pool, clock, log, nodeName } = this.#options;
    const copier = await this.#options.loadCopier();
    const path = await this.#sourcePath(volumeName, { isHeld: true });
    const staged = this.#staged.get(volumeName);
    if (staged === undefined) throw rejection(`node ${nodeName} has restarted during the copy`);
    this.#staged.delete(volumeName);
    const { stage, baseline, usedBytes } = staged;
    const verify = async () => {
      const [source, copy] = await Promise.all([copier.summarize(path, signal), copier.summarize(stage, signal)]);
      if (source.digest !== copy.digest)
        throw rejection(`the copy of ${path} differs from it. Check that no program on ${nodeName} writes there`);
    };
    try {
      await baseline.patchLargeFiles(stage, signal);
      await copier.prune(stage, baseline.listUnchanged(signal), signal);
      await copier.extract(stage, baseline.archiveChanges(signal), signal);
      await verify();
    } catch (error) {
      signal.throwIfAborted();
      log.warn("cannot copy only the changes of a volume; copying all of it", {
        volume: volumeName,
        error: describeError(error),
      });
      await pool.stage(volumeName, usedBytes);
      await copier.extract(stage, copier.archive(path, { isLive: false }, signal), signal);
      await verify();
    }
    const keepAs = keptDataSnapshotName(epoch - 1, clock.now());
    await pool.commitStage(volumeName, { keepAs, limitBytes });
    this.#committed.add(volumeName);
    await pool.writeEpoch(volumeName, epoch);
  }

  async #discard(name: string): Promise<void> {
    const { client, pool } = this.#options;
    const volume = await client.get(persistentVolumeKind, { name }).catch(ignoreNotFound);
    if (volume !== undefined && (isReplicated(volume) || holdOf(volume)?.operation === convertOperation)) return;
    this.#staged.delete(name);
    if (!(await pool.isInitialized()) || !(await pool.volumes()).includes(name)) return;
    await pool.discardStage(name);
    const isOwn = (this.#committed.delete(name) && volume !== undefined) || !(await pool.hasData(name));
    if (isOwn && (await pool.snapshots(name)).length === 0) await pool.remove(name);
  }

  async #trash({ source, group }: Source): Promise<void> {
    const { client, pool, trash, docker, nodeName } = this.#options;
    const { name } = source.metadata;
    this.#committed.delete(name);
    const location = locationOf(source);
    const volume = await client.get(persistentVolumeKind, { name }).catch(ignoreNotFound);
    // A restore or an undelete can make the volume local again, with the same directory.
    if (location?.nodeName !== nodeName || (volume !== undefined && !isReplicated(volume))) return;
    if (volume !== undefined && replicaRecordOf(volume)?.holder === nodeName && !(await pool.hasData(name)))
      throw rejection(`the pool of node ${nodeName} lacks volume "${name}", so ${location.path} is kept`);
    await trash.put({ path: location.path, reason: "moved", volume: source, group });
    const dockerVolume = imageVolumeOf(source)?.dockerVolume;
    if (dockerVolume !== undefined) await docker?.remove(dockerVolume);
  }
}
