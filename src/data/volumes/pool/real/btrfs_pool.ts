/**
 * Implements the pool, a node's storage for replicated volumes, on a real btrfs file system. ../pool.ts documents the
 * methods. DESIGN.md describes the directory layout and the order of steps that makes each change atomic.
 */

import { checkRestoreFits } from "../budget.ts";
import {
  type EvictionLimits,
  type Pool,
  type PoolBudget,
  type PoolDamage,
  PoolError,
  type PoolSpace,
  type Snapshot,
  type VolumeNote,
  type VolumeUsage,
} from "../pool.ts";
import { btrfs, sendStream, showQuota, syncFileSystem } from "./btrfs.ts";
import { PoolFileSystem, type PoolOptions } from "./file_system.ts";
import { chmod, exists, listNames, mkdir, readText, rename, rmdir, writeAtomically } from "./files.ts";
import { Receiver } from "./receiver.ts";
import { Scrubber } from "./scrubber.ts";
import { PoolSpaceManager } from "./space.ts";
import { removeWithSubvolumes } from "./subvolume_removal.ts";
import { isReplicationSnapshot, Subvolumes } from "./subvolumes.ts";
import { VolumeQuotas } from "./volume_quotas.ts";

/**
 * How many snapshot deletions to allow between cleanups of stale btrfs quota groups. Before Linux 6.11, every deleted
 * snapshot leaves its quota group behind.
 */
const deletionsPerQuotaCleanup = 100;
/** Copies that are deleted this soon after each other come from rounds on demand. Scheduled rounds are slower. */
const rapidDeletionMs = 5000;

export class BtrfsPool implements Pool {
  readonly root: string;
  readonly #fileSystem: PoolFileSystem;
  readonly #quotas = new VolumeQuotas(() => this.#fileSystem.counters);
  readonly #subvolumes: Subvolumes;
  readonly #space: PoolSpaceManager;
  readonly #scrubber: Scrubber;
  readonly #receiver: Receiver;
  #snapshotDeletionCount = 0;
  readonly #lastDeletionAtMs = new Map<string, number>();

  constructor(options: PoolOptions) {
    this.#fileSystem = new PoolFileSystem(options);
    this.root = this.#fileSystem.root;
    this.#subvolumes = new Subvolumes(this.#fileSystem);
    this.#space = new PoolSpaceManager(this.#subvolumes, this.#quotas);
    this.#scrubber = new Scrubber(this.#subvolumes);
    this.#receiver = new Receiver(this.#subvolumes, this.#space, this.#scrubber);
  }

  isInitialized(): Promise<boolean> {
    return this.#fileSystem.isInitialized();
  }

  unsupportedReason(): Promise<string | undefined> {
    return this.#fileSystem.unsupportedReason();
  }

  async lacksPrograms(): Promise<boolean> {
    return (await btrfs("--version").catch(() => undefined)) === undefined;
  }

  setEvictionLimits(limits: EvictionLimits): void {
    this.#fileSystem.evictionLimits = limits;
  }

  ensureHeadroom(): Promise<PoolSpace> {
    return this.#space.ensureHeadroom();
  }

  budget(): Promise<PoolBudget> {
    return this.#space.budget();
  }

  shrink(): Promise<void> {
    return this.#space.shrink();
  }

  reclaimDeletedSpace(): Promise<void> {
    return this.#space.reclaimDeletedSpace();
  }

  scrubIfDue(signal: AbortSignal): Promise<void> {
    return this.#scrubber.scrubIfDue(signal);
  }

  damage(): Promise<PoolDamage | undefined> {
    return this.#scrubber.damage();
  }

  async volumes(): Promise<string[]> {
    return (await this.#subvolumes.openIfInitialized()) ? listNames(`${this.root}/volumes`) : [];
  }

  directoryOf(volume: string): string {
    return this.#subvolumes.directoryOf(volume);
  }

  dataPath(volume: string): string {
    return this.#subvolumes.dataPath(volume);
  }

  snapshotPath(volume: string, snapshot: string): string {
    return this.#subvolumes.snapshotPath(volume, snapshot);
  }

  async create(volume: string, limitBytes: number): Promise<void> {
    const dataPath = this.dataPath(volume);
    await this.#subvolumes.open({ mayCreate: true });
    await this.#subvolumes.withVolumeLockAndSync(volume, async () => {
      if (await exists(dataPath)) return this.#quotas.setLimit(volume, dataPath, limitBytes);
      await mkdir(this.directoryOf(volume), { recursive: true, mode: 0o700 });
      await btrfs("subvolume", "create", `${dataPath}.new`);
      await chmod(`${dataPath}.new`, 0o777);
      await this.#quotas.setLimit(volume, `${dataPath}.new`, limitBytes);
      await rename(`${dataPath}.new`, dataPath);
    });
  }

  async hasData(volume: string): Promise<boolean> {
    return (
      (await this.#subvolumes.openIfInitialized()) &&
      this.#subvolumes.withVolumeLock(volume, () => exists(this.dataPath(volume)))
    );
  }

  setLimit(volume: string, limitBytes: number): Promise<void> {
    return this.#subvolumes.withVolumeLockAndSync(volume, async () =>
      this.#quotas.setLimit(volume, await this.#subvolumes.requireDataPath(volume), limitBytes),
    );
  }

  async adjustQuota(volume: string, sizeBytes: number): Promise<void> {
    await this.#subvolumes.open();
    const applyQuota = await this.#quotas.planAdjustment(
      volume,
      await this.#subvolumes.requireDataPath(volume),
      sizeBytes,
    );
    if (applyQuota !== undefined) await this.#subvolumes.withVolumeLock(volume, applyQuota);
  }

  async usage(volume: string): Promise<VolumeUsage> {
    await this.#subvolumes.open();
    const dataPath = await this.#subvolumes.requireDataPath(volume);
    // Called for its side effect: it starts a rescan if the kernel has stopped quota accounting.
    await showQuota(dataPath);
    const { usedBytes, sizeBytes: limitBytes } = await this.#quotas.readUsage(volume, dataPath);
    const { freeBytes } = await this.#fileSystem.space();
    return { usedBytes, limitBytes, availableBytes: Math.max(0, Math.min(limitBytes - usedBytes, freeBytes)) };
  }

  nestedSubvolumes(volume: string): Promise<string[]> {
    return this.#subvolumes.withVolumeLock(volume, () => this.#subvolumes.nestedSubvolumes(volume));
  }

  async remove(volume: string): Promise<void> {
    if (!(await this.#subvolumes.openIfInitialized())) return;
    await this.#subvolumes.withVolumeLockAndSync(volume, () => removeWithSubvolumes(this.directoryOf(volume)));
    this.#subvolumes.evictFromCache(volume);
    this.#quotas.forget(volume);
    this.#lastDeletionAtMs.delete(volume);
  }

  async removeTrashed(path: string): Promise<void> {
    await this.#subvolumes.open();
    await removeWithSubvolumes(path);
    await this.reclaimDeletedSpace();
  }

  snapshot(volume: string, name: string): Promise<Snapshot> {
    return this.#subvolumes.withVolumeLock(volume, () => this.#subvolumes.takeSnapshot(volume, name));
  }

  snapshots(volume: string): Promise<Snapshot[]> {
    return this.#scrubber.snapshotsWithDamageFlags(volume);
  }

  snapshotBytes(volume: string, name: string): Promise<{ totalBytes: number; exclusiveBytes: number }> {
    return this.#subvolumes.withVolumeLock(volume, async () => {
      await this.#subvolumes.requireSnapshot(volume, name);
      const { usedBytes, exclusiveBytes } = await showQuota(this.snapshotPath(volume, name));
      return { totalBytes: usedBytes, exclusiveBytes };
    });
  }

  async deleteSnapshot(volume: string, name: string): Promise<void> {
    const path = this.snapshotPath(volume, name);
    if (!(await this.#subvolumes.openIfInitialized())) return;
    await this.#subvolumes.withVolumeLock(volume, async () => {
      if (await exists(path)) await btrfs("subvolume", "delete", path);
      if (await exists(this.#subvolumes.snapshotDirectory(volume, name)))
        await rmdir(this.#subvolumes.snapshotDirectory(volume, name));
      this.#subvolumes.evictFromCache(volume, name);
      if (this.#snapshotDeletionCount++ % deletionsPerQuotaCleanup === 0)
        await btrfs("qgroup", "clear-stale", this.root).catch(() => undefined);
      // A copy that a power cut brings back is only deleted again, so a round saves this commit.
      if (!isReplicationSnapshot(name)) await this.#subvolumes.sync();
    });
    // The kernel frees deleted snapshots every 30 s, and until then quota accounting visits each of them at every
    // commit. `filesystem sync` makes it free them now.
    const isRapid = performance.now() - (this.#lastDeletionAtMs.get(volume) ?? -Infinity) < rapidDeletionMs;
    this.#lastDeletionAtMs.set(volume, performance.now());
    if (isRapid) await btrfs("filesystem", "sync", this.root).catch(() => undefined);
  }

  renameSnapshot(volume: string, name: string, newName: string): Promise<void> {
    return this.#subvolumes.withVolumeLockAndSync(volume, async () => {
      await this.#subvolumes.requireSnapshot(volume, name);
      await this.#subvolumes.checkSnapshotNameFree(volume, newName);
      await rename(
        this.#subvolumes.snapshotDirectory(volume, name),
        this.#subvolumes.snapshotDirectory(volume, newName),
      );
      this.#subvolumes.evictFromCache(volume, name);
    });
  }

  async sync(): Promise<void> {
    await this.#subvolumes.open();
    await this.#subvolumes.sync();
  }

  hasChangedSince(volume: string, snapshot: string): Promise<boolean> {
    return this.#subvolumes.withVolumeLock(volume, () => this.#subvolumes.hasChangedSinceSnapshot(volume, snapshot));
  }

  async *send(
    volume: string,
    name: string,
    parent: string | undefined,
    signal: AbortSignal,
  ): AsyncIterable<Uint8Array> {
    await this.#subvolumes.open();
    await this.#subvolumes.requireSnapshot(volume, name);
    if (parent !== undefined) await this.#subvolumes.requireSnapshot(volume, parent);
    const parentPath = parent === undefined ? undefined : this.snapshotPath(volume, parent);
    yield* sendStream(this.snapshotPath(volume, name), parentPath, signal);
  }

  receive(volume: string, name: string, stream: AsyncIterable<Uint8Array>, signal: AbortSignal): Promise<Snapshot> {
    return this.#receiver.receive(volume, name, stream, signal);
  }

  clone(volume: string, snapshot: string, options: { keepAs: string; limitBytes: number }): Promise<void> {
    return this.#subvolumes.withVolumeLockAndSync(volume, async () => {
      const dataPath = this.dataPath(volume);
      await this.#subvolumes.requireSnapshot(volume, snapshot);
      const hadData = await this.#subvolumes.preserveAsSnapshot(volume, options.keepAs);
      await btrfs("subvolume", "snapshot", this.snapshotPath(volume, snapshot), `${dataPath}.new`);
      // The clone becomes the volume's data, and may share blocks with the old data. If a scrub found bad blocks in
      // this volume, the clone therefore counts as damaged until the next scrub.
      await this.#scrubber.propagateDamage(volume, "data", `${dataPath}.new`);
      await this.#quotas.makeSparseIfOversized(`${dataPath}.new`, options.limitBytes);
      await this.#quotas.setLimit(volume, `${dataPath}.new`, options.limitBytes);
      await this.#subvolumes.replaceData(volume, `${dataPath}.new`, hadData);
    });
  }

  /** Creates an empty staging subvolume into which a restore writes its data, and returns the path. */
  async stage(volume: string, bytes: number): Promise<string> {
    const stagePath = this.#stagePath(volume);
    await this.#subvolumes.open({ mayCreate: true });
    await this.discardStage(volume);
    checkRestoreFits(volume, bytes, await this.#space.measure());
    await this.#space.growIfNeeded(bytes);
    await this.#subvolumes.withVolumeLockAndSync(volume, async () => {
      await mkdir(this.directoryOf(volume), { recursive: true, mode: 0o700 });
      await btrfs("subvolume", "create", stagePath);
      await chmod(stagePath, 0o777);
    });
    this.#space.stagedRestoreBytes.set(volume, bytes);
    return stagePath;
  }

  commitStage(volume: string, options: { keepAs: string; limitBytes: number }): Promise<void> {
    return this.#subvolumes.withVolumeLockAndSync(volume, async () => {
      const stagePath = this.#stagePath(volume);
      if (!(await exists(stagePath))) throw new PoolError("NotFound", `volume ${volume} has no staged data`);
      await syncFileSystem(stagePath);
      const hadData = await this.#subvolumes.preserveAsSnapshot(volume, options.keepAs);
      await this.#quotas.setLimit(volume, stagePath, options.limitBytes);
      await this.#subvolumes.replaceData(volume, stagePath, hadData);
      this.#space.stagedRestoreBytes.delete(volume);
    });
  }

  async discardStage(volume: string): Promise<void> {
    this.#space.stagedRestoreBytes.delete(volume);
    if (!(await this.#subvolumes.openIfInitialized())) return;
    await this.#subvolumes.withVolumeLockAndSync(volume, () => removeWithSubvolumes(this.#stagePath(volume)));
  }

  async convertDataToSnapshot(volume: string, keepAs: string): Promise<void> {
    if (!(await this.#subvolumes.openIfInitialized())) return;
    await this.#subvolumes.withVolumeLockAndSync(volume, async () => {
      if (await this.#subvolumes.preserveAsSnapshot(volume, keepAs)) {
        // If a scrub found damage in the data, mark the volume's replication snapshots ("copy") as damaged too. They
        // share the bad blocks, so a later failover must not use them.
        await this.#scrubber.propagateDamage(volume, "copy", this.snapshotPath(volume, keepAs));
        await btrfs("subvolume", "delete", this.dataPath(volume));
      }
      this.#quotas.forget(volume);
    });
  }

  async readEpoch(volume: string): Promise<number | undefined> {
    const path = `${this.directoryOf(volume)}/epoch`;
    const text = (await this.#subvolumes.openIfInitialized()) ? await readText(path) : undefined;
    if (text === undefined) return undefined;
    if (!/^\d+\n$/.test(text)) throw new PoolError("Failed", `the epoch marker ${path} does not contain a number`);
    return Number(text);
  }

  writeEpoch(volume: string, epoch: number): Promise<void> {
    return this.#subvolumes.withVolumeLockAndSync(volume, async () => {
      await mkdir(this.directoryOf(volume), { recursive: true, mode: 0o700 });
      await writeAtomically(`${this.directoryOf(volume)}/epoch`, `${epoch}\n`);
    });
  }

  async readLineage(volume: string): Promise<string | undefined> {
    return (await this.#subvolumes.openIfInitialized()) ? readText(`${this.directoryOf(volume)}/lineage`) : undefined;
  }

  writeLineage(volume: string, text: string): Promise<void> {
    return this.#subvolumes.withVolumeLock(volume, () => writeAtomically(`${this.directoryOf(volume)}/lineage`, text));
  }

  async readNote(volume: string, note: VolumeNote): Promise<string> {
    return (
      ((await this.#subvolumes.openIfInitialized()) && (await readText(`${this.directoryOf(volume)}/${note}`))) || ""
    );
  }

  writeNote(volume: string, note: VolumeNote, text: string): Promise<void> {
    return this.#subvolumes.withVolumeLock(volume, () => writeAtomically(`${this.directoryOf(volume)}/${note}`, text));
  }

  #stagePath(volume: string): string {
    return `${this.directoryOf(volume)}/stage`;
  }
}
