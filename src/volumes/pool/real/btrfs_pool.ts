/** The pool on btrfs. DESIGN.md has the directory layout and the order of steps that makes each change atomic. */
import { chmod, mkdir, rename, rmdir } from "node:fs/promises";
import { KeyedMutex } from "../../../node/csi/keyed_mutex.ts";
import { checkPoolName, type Pool, PoolError, type PoolSpace, type Snapshot, type VolumeUsage } from "../pool.ts";
import {
  btrfs,
  childSubvolumes,
  receiveStream,
  type Subvolume,
  sendStream,
  showQuota,
  showSubvolume,
  syncFileSystem,
} from "./btrfs.ts";
import { PoolFileSystem, type PoolOptions } from "./file_system.ts";
import { exists, listNames, readText, statIfExists, writeAtomically } from "./files.ts";
import { removeWithSubvolumes } from "./subvolume_removal.ts";

const headroomCheckBytes = 32 * 2 ** 20;
/** Before Linux 6.11, every deleted snapshot leaves its quota group behind. */
const deletionsPerQuotaCleanup = 100;

const describe = (name: string, { uuid, receivedUuid, createdAtMs }: Subvolume): Snapshot => ({
  name,
  id: receivedUuid ?? uuid,
  createdAtMs,
});

export class BtrfsPool implements Pool {
  readonly root: string;
  readonly #fileSystem: PoolFileSystem;
  /** Keys: a volume's name, "receive VOLUME", and "" for the file system. */
  readonly #locks = new KeyedMutex();
  /** Snapshots never change, so each is read once. By volume and snapshot; `stamp` detects a reused name. */
  readonly #known = new Map<string, Map<string, { stamp: string; subvolume: Subvolume }>>();
  #deletions = 0;

  constructor(options: PoolOptions) {
    this.#fileSystem = new PoolFileSystem(options);
    this.root = this.#fileSystem.root;
  }

  isInitialized(): Promise<boolean> {
    return this.#fileSystem.isInitialized();
  }

  unsupportedReason(): Promise<string | undefined> {
    return this.#fileSystem.unsupportedReason();
  }

  async ensureHeadroom(): Promise<PoolSpace> {
    await this.#open();
    return this.#locks.take("", () => this.#fileSystem.ensureHeadroom());
  }

  async volumes(): Promise<string[]> {
    return (await this.#openIfInitialized()) ? listNames(`${this.root}/volumes`) : [];
  }

  directoryOf(volume: string): string {
    return `${this.root}/volumes/${checkPoolName(volume)}`;
  }

  dataPath(volume: string): string {
    return `${this.directoryOf(volume)}/data`;
  }

  snapshotPath(volume: string, snapshot: string): string {
    return `${this.#snapshotDirectory(volume, snapshot)}/data`;
  }

  async create(volume: string, limitBytes: number): Promise<void> {
    const data = this.dataPath(volume);
    await this.#open({ mayCreate: true });
    await this.#change(volume, async () => {
      if (await exists(data)) return this.#limit(data, limitBytes);
      await mkdir(this.directoryOf(volume), { recursive: true, mode: 0o700 });
      await btrfs("subvolume", "create", `${data}.new`);
      await chmod(`${data}.new`, 0o777);
      await this.#limit(`${data}.new`, limitBytes);
      await rename(`${data}.new`, data);
    });
  }

  async hasData(volume: string): Promise<boolean> {
    return (await this.#openIfInitialized()) && this.#locked(volume, () => exists(this.dataPath(volume)));
  }

  setLimit(volume: string, limitBytes: number): Promise<void> {
    return this.#change(volume, async () => this.#limit(await this.#data(volume), limitBytes));
  }

  async usage(volume: string): Promise<VolumeUsage> {
    await this.#open();
    const { usedBytes, limitBytes } = await showQuota(await this.#data(volume));
    const { freeBytes } = await this.#fileSystem.space();
    return { usedBytes, limitBytes, availableBytes: Math.max(0, Math.min(limitBytes - usedBytes, freeBytes)) };
  }

  nestedSubvolumes(volume: string): Promise<string[]> {
    return this.#locked(volume, () => this.#nested(volume));
  }

  async remove(volume: string): Promise<void> {
    if (!(await this.#openIfInitialized())) return;
    await this.#change(volume, () => removeWithSubvolumes(this.directoryOf(volume)));
    this.#known.delete(volume);
  }

  async removeTrashed(path: string): Promise<void> {
    await this.#open();
    await removeWithSubvolumes(path);
    // The kernel frees a deleted subvolume in the background; the first command wakes it.
    await btrfs("filesystem", "sync", this.root);
    await btrfs("subvolume", "sync", this.root);
    await syncFileSystem(this.root);
  }

  snapshot(volume: string, name: string): Promise<Snapshot> {
    return this.#locked(volume, () => this.#snapshot(volume, name));
  }

  async snapshots(volume: string): Promise<Snapshot[]> {
    if (!(await this.#openIfInitialized())) return [];
    return this.#locked(volume, async () => {
      const found: [string, Subvolume][] = [];
      for (const name of await listNames(`${this.directoryOf(volume)}/snapshots`))
        if (await exists(this.snapshotPath(volume, name))) found.push([name, await this.#find(volume, name)]);
      return found.sort(([, one], [, other]) => one.number - other.number).map((entry) => describe(...entry));
    });
  }

  async deleteSnapshot(volume: string, name: string): Promise<void> {
    const path = this.snapshotPath(volume, name);
    if (!(await this.#openIfInitialized())) return;
    await this.#change(volume, async () => {
      if (await exists(path)) await btrfs("subvolume", "delete", path);
      if (await exists(this.#snapshotDirectory(volume, name))) await rmdir(this.#snapshotDirectory(volume, name));
      this.#known.get(volume)?.delete(name);
      if (this.#deletions++ % deletionsPerQuotaCleanup === 0)
        await btrfs("qgroup", "clear-stale", this.root).catch(() => undefined);
    });
  }

  renameSnapshot(volume: string, name: string, newName: string): Promise<void> {
    return this.#change(volume, async () => {
      await this.#find(volume, name);
      await this.#checkUnused(volume, newName);
      await rename(this.#snapshotDirectory(volume, name), this.#snapshotDirectory(volume, newName));
      this.#known.get(volume)?.delete(name);
    });
  }

  async sync(): Promise<void> {
    await this.#open();
    await syncFileSystem(this.root);
  }

  hasChangedSince(volume: string, snapshot: string): Promise<boolean> {
    return this.#locked(volume, () => this.#hasChanged(volume, snapshot));
  }

  async *send(
    volume: string,
    name: string,
    parent: string | undefined,
    signal: AbortSignal,
  ): AsyncIterable<Uint8Array> {
    await this.#open();
    await this.#find(volume, name);
    if (parent !== undefined) await this.#find(volume, parent);
    const parentPath = parent === undefined ? undefined : this.snapshotPath(volume, parent);
    yield* sendStream(this.snapshotPath(volume, name), parentPath, signal);
  }

  async receive(
    volume: string,
    name: string,
    stream: AsyncIterable<Uint8Array>,
    signal: AbortSignal,
  ): Promise<Snapshot> {
    const incoming = `${this.directoryOf(volume)}/incoming`;
    await this.#open({ mayCreate: true });
    // A stream can take hours, so it does not hold the volume's own lock.
    return this.#locks.take(`receive ${volume}`, async () => {
      await this.#checkUnused(volume, name);
      await removeWithSubvolumes(incoming);
      await mkdir(incoming, { recursive: true, mode: 0o700 });
      try {
        await receiveStream(incoming, this.#withHeadroom(stream), signal);
        const received = (await exists(`${incoming}/data`)) ? await showSubvolume(`${incoming}/data`) : undefined;
        if (received?.receivedUuid === undefined || !received.isReadOnly)
          throw new PoolError("BadStream", `the stream for volume ${volume} ended before its snapshot was complete`);
        await syncFileSystem(incoming);
        await this.#change(volume, async () => {
          await mkdir(`${this.directoryOf(volume)}/snapshots`, { recursive: true, mode: 0o700 });
          await rename(incoming, this.#snapshotDirectory(volume, name));
        });
        return describe(name, received);
      } catch (error) {
        // If this fails too, the next stream removes it.
        await removeWithSubvolumes(incoming).catch(() => undefined);
        throw error;
      }
    });
  }

  clone(volume: string, snapshot: string, options: { keepAs: string; limitBytes: number }): Promise<void> {
    return this.#change(volume, async () => {
      const data = this.dataPath(volume);
      await this.#find(volume, snapshot);
      const hadData = await this.#keep(volume, options.keepAs);
      await btrfs("subvolume", "snapshot", this.snapshotPath(volume, snapshot), `${data}.new`);
      await this.#limit(`${data}.new`, options.limitBytes);
      await this.#replaceData(volume, `${data}.new`, hadData);
    });
  }

  async stage(volume: string, bytes: number): Promise<string> {
    const stage = this.#stagePath(volume);
    await this.#open({ mayCreate: true });
    await this.discardStage(volume);
    const { freeBytes } = await this.#locks.take("", () => this.#fileSystem.ensureHeadroom(bytes));
    if (freeBytes < bytes)
      throw new PoolError(
        "NoSpace",
        `volume ${volume} needs ${bytes} bytes, but ${this.root} has only ${freeBytes} free`,
      );
    await this.#change(volume, async () => {
      await mkdir(this.directoryOf(volume), { recursive: true, mode: 0o700 });
      await btrfs("subvolume", "create", stage);
      await chmod(stage, 0o777);
    });
    return stage;
  }

  commitStage(volume: string, options: { keepAs: string; limitBytes: number }): Promise<void> {
    return this.#change(volume, async () => {
      const stage = this.#stagePath(volume);
      if (!(await exists(stage))) throw new PoolError("NotFound", `volume ${volume} has no staged data`);
      await syncFileSystem(stage);
      const hadData = await this.#keep(volume, options.keepAs);
      await this.#limit(stage, options.limitBytes);
      await this.#replaceData(volume, stage, hadData);
    });
  }

  async discardStage(volume: string): Promise<void> {
    if (!(await this.#openIfInitialized())) return;
    await this.#change(volume, () => removeWithSubvolumes(this.#stagePath(volume)));
  }

  async retire(volume: string, keepAs: string): Promise<void> {
    if (!(await this.#openIfInitialized())) return;
    await this.#change(volume, async () => {
      if (await this.#keep(volume, keepAs)) await btrfs("subvolume", "delete", this.dataPath(volume));
    });
  }

  async readEpoch(volume: string): Promise<number | undefined> {
    const path = `${this.directoryOf(volume)}/epoch`;
    const text = (await this.#openIfInitialized()) ? await readText(path) : undefined;
    if (text === undefined) return undefined;
    if (!/^\d+\n$/.test(text)) throw new PoolError("Failed", `the epoch marker ${path} does not contain a number`);
    return Number(text);
  }

  writeEpoch(volume: string, epoch: number): Promise<void> {
    return this.#change(volume, async () => {
      await mkdir(this.directoryOf(volume), { recursive: true, mode: 0o700 });
      await writeAtomically(`${this.directoryOf(volume)}/epoch`, `${epoch}\n`);
    });
  }

  async readLineage(volume: string): Promise<string | undefined> {
    return (await this.#openIfInitialized()) ? readText(`${this.directoryOf(volume)}/lineage`) : undefined;
  }

  writeLineage(volume: string, text: string): Promise<void> {
    return this.#locked(volume, () => writeAtomically(`${this.directoryOf(volume)}/lineage`, text));
  }

  async #open(options = { mayCreate: false }): Promise<void> {
    if (await this.#fileSystem.isOpen()) return;
    await this.#locks.take("", async () => {
      if (!(await this.#fileSystem.isOpen())) await this.#fileSystem.open(options);
    });
  }

  async #openIfInitialized(): Promise<boolean> {
    if (!(await this.isInitialized())) return false;
    await this.#open();
    return true;
  }

  /** Runs `action` alone on the volume, after completing or undoing a `create` or `clone` that was interrupted. */
  async #locked<T>(volume: string, action: () => Promise<T>): Promise<T> {
    const data = this.dataPath(volume);
    await this.#open();
    return this.#locks.take(volume, async () => {
      const hasOld = await exists(`${data}.old`);
      if (hasOld && !(await exists(data))) await rename(`${data}.old`, data);
      else if (hasOld) await btrfs("subvolume", "delete", `${data}.old`);
      if (await exists(`${data}.new`)) await btrfs("subvolume", "delete", `${data}.new`);
      return action();
    });
  }

  #change(volume: string, action: () => Promise<void>): Promise<void> {
    return this.#locked(volume, async () => {
      await action();
      await syncFileSystem(this.root);
    });
  }

  #snapshotDirectory(volume: string, name: string): string {
    return `${this.directoryOf(volume)}/snapshots/${checkPoolName(name)}`;
  }

  #stagePath(volume: string): string {
    return `${this.directoryOf(volume)}/stage`;
  }

  async #replaceData(volume: string, replacement: string, hadData: boolean): Promise<void> {
    const data = this.dataPath(volume);
    if (hadData) await rename(data, `${data}.old`);
    await rename(replacement, data);
    if (hadData) await btrfs("subvolume", "delete", `${data}.old`);
  }

  async #data(volume: string): Promise<string> {
    if (await exists(this.dataPath(volume))) return this.dataPath(volume);
    throw new PoolError("NotFound", `volume ${volume} has no data in this node's pool`);
  }

  async #find(volume: string, name: string): Promise<Subvolume> {
    const path = this.snapshotPath(volume, name);
    const [parent, stats] = [await statIfExists(this.#snapshotDirectory(volume, name)), await statIfExists(path)];
    if (stats === undefined) throw new PoolError("NotFound", `volume ${volume} has no snapshot ${name}`);
    const stamp = `${parent?.ino} ${parent?.ctimeMs}`;
    const known = this.#known.get(volume) ?? new Map<string, { stamp: string; subvolume: Subvolume }>();
    const cached = known.get(name);
    if (cached?.stamp === stamp) return cached.subvolume;
    const subvolume = await showSubvolume(path);
    this.#known.set(volume, known.set(name, { stamp, subvolume }));
    return subvolume;
  }

  async #checkUnused(volume: string, name: string): Promise<void> {
    if (await exists(this.snapshotPath(volume, name)))
      throw new PoolError("Exists", `volume ${volume} already has a snapshot ${name}`);
  }

  async #limit(path: string, limitBytes: number): Promise<void> {
    await btrfs("qgroup", "limit", String(limitBytes), path);
  }

  /** The ioctl commits the transaction, so no further sync is needed. */
  async #snapshot(volume: string, name: string): Promise<Snapshot> {
    const data = await this.#data(volume);
    await this.#checkUnused(volume, name);
    await mkdir(this.#snapshotDirectory(volume, name), { recursive: true, mode: 0o700 });
    await btrfs("subvolume", "snapshot", "-r", data, this.snapshotPath(volume, name));
    return describe(name, await this.#find(volume, name));
  }

  async #hasChanged(volume: string, name: string): Promise<boolean> {
    const path = await this.#data(volume);
    const snapshot = await this.#find(volume, name);
    // The generation advances only when a transaction commits, and dirty pages are not yet part of any transaction.
    await syncFileSystem(path);
    const data = await showSubvolume(path);
    return snapshot.parentUuid !== data.uuid || data.generation > snapshot.generationAtCreation;
  }

  async #nested(volume: string): Promise<string[]> {
    const children = await childSubvolumes(await this.#data(volume));
    return children.map((path) => path.split(`${volume}/data/`).at(-1) ?? path);
  }

  /** Makes sure that the snapshot `keepAs` equals the data. Resolves to false if there is no data. */
  async #keep(volume: string, keepAs: string): Promise<boolean> {
    if (!(await exists(this.dataPath(volume)))) return false;
    const nested = await this.#nested(volume);
    if (nested.length > 0)
      throw new PoolError(
        "Nested",
        `volume ${volume} contains btrfs subvolumes, whose files a snapshot would lose: ${nested.join(", ")}. ` +
          "Replace them with ordinary directories",
      );
    const isKept = (await exists(this.snapshotPath(volume, keepAs))) && !(await this.#hasChanged(volume, keepAs));
    if (!isKept) await this.#snapshot(volume, keepAs);
    return true;
  }

  /** A stream can arrive faster than the periodic check grows the image. */
  async *#withHeadroom(stream: AsyncIterable<Uint8Array>): AsyncIterable<Uint8Array> {
    let uncheckedBytes = 0;
    for await (const chunk of stream) {
      uncheckedBytes += chunk.length;
      if (uncheckedBytes >= headroomCheckBytes) {
        uncheckedBytes = 0;
        // The rest may still fit. If it does not, btrfs reports that.
        await this.ensureHeadroom().catch(() => undefined);
      }
      yield chunk;
    }
  }
}
