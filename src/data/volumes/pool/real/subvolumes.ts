/**
 * Manages the btrfs subvolumes that store each replicated volume's data and snapshots: their paths, their locks, and
 * the steps that change them atomically.
 */

import { KeyedMutex } from "../../../../node/csi/keyed_mutex.ts";
import { checkVolumeOrSnapshotName, PoolError, type Snapshot, snapshotPrefixes } from "../pool.ts";
import { btrfs, childSubvolumes, type Subvolume, showSubvolume, syncFileSystem } from "./btrfs.ts";
import type { PoolFileSystem } from "./file_system.ts";
import { exists, listNames, mkdir, rename, statIfExists } from "./files.ts";

export const toSnapshot = (name: string, { uuid, receivedUuid, createdAtMs }: Subvolume): Snapshot => ({
  name,
  id: receivedUuid ?? uuid,
  createdAtMs,
});

export const isReplicationSnapshot = (name: string) => name.startsWith(snapshotPrefixes.replication);

export class Subvolumes {
  readonly root: string;
  readonly fileSystem: PoolFileSystem;
  /**
   * The lock keys are:
   * - "VOLUME": locks that volume.
   * - "receive VOLUME": held while a snapshot of that volume is received from another node.
   * - "" (the empty string): held for operations on the file system itself, such as opening it.
   */
  readonly locks = new KeyedMutex();
  /**
   * Caches snapshot details by volume and name, because a snapshot never changes. `stamp` is the inode number and ctime
   * of the snapshot's directory. It changes if the name is reused for a new snapshot.
   */
  readonly #snapshotCache = new Map<string, Map<string, { stamp: string; subvolume: Subvolume }>>();
  /**
   * By volume, the data's uncommitted bytes just after the last commit that was made for it. Later readings are
   * compared with this one instead of with 0, because some kernels leak reservations.
   */
  readonly #afterCommit = new Map<string, { subvolumeId: number; uncommittedBytes: number }>();
  #lastSync: Promise<unknown> = Promise.resolve();
  #nextSync: Promise<void> | undefined;

  constructor(fileSystem: PoolFileSystem) {
    this.fileSystem = fileSystem;
    this.root = fileSystem.root;
  }

  directoryOf(volume: string): string {
    return `${this.root}/volumes/${checkVolumeOrSnapshotName(volume)}`;
  }

  dataPath(volume: string): string {
    return `${this.directoryOf(volume)}/data`;
  }

  snapshotPath(volume: string, snapshot: string): string {
    return `${this.snapshotDirectory(volume, snapshot)}/data`;
  }

  async open(options = { mayCreate: false }): Promise<void> {
    if (await this.fileSystem.isOpen()) return;
    await this.locks.run("", async () => {
      if (!(await this.fileSystem.isOpen())) await this.fileSystem.open(options);
    });
  }

  async openIfInitialized(): Promise<boolean> {
    if (!(await this.fileSystem.isInitialized())) return false;
    await this.open();
    return true;
  }

  /**
   * Runs `action` under the volume's lock. First cleans up any `data.old` or `data.new` subvolume that a crash left
   * behind while the data was being created or replaced.
   */
  async withVolumeLock<T>(volume: string, action: () => Promise<T>): Promise<T> {
    const data = this.dataPath(volume);
    await this.open();
    return this.locks.run(volume, async () => {
      const hasOld = await exists(`${data}.old`);
      if (hasOld && !(await exists(data))) await rename(`${data}.old`, data);
      else if (hasOld) await btrfs("subvolume", "delete", `${data}.old`);
      if (await exists(`${data}.new`)) await btrfs("subvolume", "delete", `${data}.new`);
      return action();
    });
  }

  /** Syncs the file system. Callers that arrive during a sync share the next one. */
  sync(): Promise<void> {
    this.#nextSync ??= this.#lastSync.then(() => {
      this.#nextSync = undefined;
      const sync = syncFileSystem(this.root);
      this.#lastSync = sync.catch(() => undefined);
      return sync;
    });
    return this.#nextSync;
  }

  /** Like `withVolumeLock`, but also syncs the file system afterwards, so that the change is durable. */
  withVolumeLockAndSync(volume: string, action: () => Promise<void>): Promise<void> {
    return this.withVolumeLock(volume, async () => {
      await action();
      await this.sync();
    });
  }

  snapshotDirectory(volume: string, name: string): string {
    return `${this.directoryOf(volume)}/snapshots/${checkVolumeOrSnapshotName(name)}`;
  }

  async replaceData(volume: string, replacement: string, hadData: boolean): Promise<void> {
    const data = this.dataPath(volume);
    if (hadData) await rename(data, `${data}.old`);
    await rename(replacement, data);
    if (hadData) await btrfs("subvolume", "delete", `${data}.old`);
  }

  /** Returns the path of the volume's writable subvolume. Throws if it does not exist. */
  async requireDataPath(volume: string): Promise<string> {
    if (await exists(this.dataPath(volume))) return this.dataPath(volume);
    throw new PoolError("NotFound", `volume ${volume} has no data in this node's pool`);
  }

  async requireSnapshot(volume: string, name: string): Promise<Subvolume> {
    const path = this.snapshotPath(volume, name);
    const parent = await statIfExists(this.snapshotDirectory(volume, name));
    const stats = await statIfExists(path);
    if (stats === undefined) throw new PoolError("NotFound", `volume ${volume} has no snapshot ${name}`);
    const stamp = `${parent?.ino} ${parent?.ctimeMs}`;
    const volumeCache = this.#snapshotCache.get(volume) ?? new Map<string, { stamp: string; subvolume: Subvolume }>();
    const cached = volumeCache.get(name);
    if (cached?.stamp === stamp) return cached.subvolume;
    const subvolume = await showSubvolume(path);
    this.#snapshotCache.set(volume, volumeCache.set(name, { stamp, subvolume }));
    return subvolume;
  }

  async checkSnapshotNameFree(volume: string, name: string): Promise<void> {
    if (await exists(this.snapshotPath(volume, name)))
      throw new PoolError("Exists", `volume ${volume} already has a snapshot ${name}`);
  }

  /** Takes a read-only snapshot. No sync is needed, because the ioctl commits the transaction. */
  async takeSnapshot(volume: string, name: string): Promise<Snapshot> {
    const data = await this.requireDataPath(volume);
    await this.checkSnapshotNameFree(volume, name);
    await mkdir(this.snapshotDirectory(volume, name), { recursive: true, mode: 0o700 });
    await btrfs("subvolume", "snapshot", "-r", data, this.snapshotPath(volume, name));
    await this.#noteCommit(volume, this.#afterCommit.get(volume)?.subvolumeId);
    return toSnapshot(name, await this.requireSnapshot(volume, name));
  }

  async hasChangedSinceSnapshot(volume: string, name: string): Promise<boolean> {
    const path = await this.requireDataPath(volume);
    const snapshot = await this.requireSnapshot(volume, name);
    if (await this.#hasUncommittedChanges(volume)) return true;
    // A change is detected by the subvolume's generation number, which btrfs increases only when it commits a
    // transaction. Sync first, so that writes that are still in the page cache are committed too.
    await this.sync();
    const data = await showSubvolume(path);
    await this.#noteCommit(volume, data.id);
    return snapshot.parentUuid !== data.uuid || data.generation > snapshot.generationAtCreation;
  }

  /** Finds most changes without a commit. A result of false proves nothing. */
  async #hasUncommittedChanges(volume: string): Promise<boolean> {
    const last = this.#afterCommit.get(volume);
    if (last === undefined) return false;
    return ((await this.fileSystem.counters.uncommittedBytes(last.subvolumeId)) ?? 0) > last.uncommittedBytes;
  }

  async #noteCommit(volume: string, subvolumeId: number | undefined): Promise<void> {
    if (subvolumeId === undefined) return;
    const uncommittedBytes = (await this.fileSystem.counters.uncommittedBytes(subvolumeId)) ?? 0;
    this.#afterCommit.set(volume, { subvolumeId, uncommittedBytes });
  }

  /** Returns the relative paths of the subvolumes that were created inside the volume's data. */
  async nestedSubvolumes(volume: string): Promise<string[]> {
    const children = await childSubvolumes(await this.requireDataPath(volume));
    return children.map((path) => path.split(`${volume}/data/`).at(-1) ?? path);
  }

  /**
   * Preserves the volume's current data as the snapshot `keepAs`, unless an up-to-date snapshot with that name exists.
   * Returns false if the volume has no data.
   */
  async preserveAsSnapshot(volume: string, keepAs: string): Promise<boolean> {
    if (!(await exists(this.dataPath(volume)))) return false;
    const nested = await this.nestedSubvolumes(volume);
    if (nested.length > 0)
      throw new PoolError(
        "Nested",
        `volume ${volume} contains btrfs subvolumes, whose files a snapshot would lose: ${nested.join(", ")}. ` +
          "Replace them with ordinary directories",
      );
    const isAlreadyPreserved =
      (await exists(this.snapshotPath(volume, keepAs))) && !(await this.hasChangedSinceSnapshot(volume, keepAs));
    if (!isAlreadyPreserved) await this.takeSnapshot(volume, keepAs);
    return true;
  }

  /** The volume's snapshots, oldest first. */
  async listSnapshots(volume: string): Promise<[string, Subvolume][]> {
    const found: [string, Subvolume][] = [];
    for (const name of await listNames(`${this.directoryOf(volume)}/snapshots`))
      if (await exists(this.snapshotPath(volume, name))) found.push([name, await this.requireSnapshot(volume, name)]);
    return found.sort(([, a], [, b]) => a.id - b.id);
  }

  /**
   * For "data", returns the path of the volume's writable subvolume. For "copy", returns the path of its newest
   * replication snapshot.
   */
  async pathOf(volume: string, part: "data" | "copy"): Promise<string | undefined> {
    if (part === "data") return (await exists(this.dataPath(volume))) ? this.dataPath(volume) : undefined;
    const [name] = (await this.listSnapshots(volume)).findLast(([each]) => isReplicationSnapshot(each)) ?? [];
    return name === undefined ? undefined : this.snapshotPath(volume, name);
  }

  /** Removes one snapshot, or all snapshots of the volume, from the cache. */
  evictFromCache(volume: string, snapshot?: string): void {
    if (snapshot !== undefined) this.#snapshotCache.get(volume)?.delete(snapshot);
    else for (const cache of [this.#snapshotCache, this.#afterCommit]) cache.delete(volume);
  }
}
