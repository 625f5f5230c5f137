/**
 * A simulated pool, which is the btrfs file system that stores a node's replicated volumes. Its contents are kept in
 * the host's simulated files, so that a deleted volume's directory can be moved to the trash as on a real host.
 */
import {
  type BudgetInput,
  checkNotNearlyFull,
  checkRestoreFits,
  defaultHeadroomBytes,
  noSpaceForCopyError,
  planBudget,
} from "../../data/volumes/pool/budget.ts";
import {
  checkVolumeOrSnapshotName,
  type Pool,
  type PoolBudget,
  type PoolDamage,
  PoolError,
  type PoolSpace,
  type Snapshot,
  type VolumeNote,
  type VolumeUsage,
} from "../../data/volumes/pool/pool.ts";
import type { SimPodFiles } from "./host.ts";

/** The text of each file, by relative path. */
export type Contents = Readonly<Record<string, string>>;

interface SendStream {
  readonly id: string;
  readonly parentId: string | undefined;
  readonly contents: Contents;
}

const encode = (text: string) => new TextEncoder().encode(text);
const sizeOf = (contents: Contents) => Object.values(contents).reduce((sum, text) => sum + text.length, 0);
const isEqual = (first: Contents, other: Contents) => JSON.stringify(first) === JSON.stringify(other);

export class SimPool implements Pool {
  /** Set this to simulate a node that cannot have a pool. */
  whyUnsupported: string | undefined;
  /** Set to make the pool's disk disappear. */
  isMissing = false;
  /** Set to make every operation that needs space fail. */
  isFull = false;
  /** The size of the pool's partition. Identical files in a volume and its snapshots take up space only once. */
  capacityBytes = 50 * 2 ** 30;
  /** Subvolumes that a pod has created, by volume. */
  readonly nestedSubvolumesByVolume = new Map<string, string[]>();
  readonly #files: SimPodFiles;
  readonly root: string;
  readonly #nodeName: string;
  readonly #now: () => number;
  /** For each volume with unsynced writes, the contents that would remain after a power cut. */
  readonly #contentsAtLastSync = new Map<string, Contents>();
  /** The volumes whose data a scrub cannot read. */
  readonly volumesWithDamagedData = new Set<string>();
  #isInitialized = false;
  #sequence = 0;

  constructor(files: SimPodFiles, options: { root: string; nodeName: string; now: () => number }) {
    this.#files = files;
    this.root = options.root;
    this.#nodeName = options.nodeName;
    this.#now = options.now;
  }

  /**
   * Writes a file to a volume, as a pod would. Without `sync`, a power cut undoes the write. Throws if the write
   * exceeds the volume's limit.
   */
  write(volume: string, path: string, text: string, { sync = false } = {}): void {
    const before = this.#contents(this.#requireDataPath(volume));
    if (this.isFull || text.length > this.#measureSpace().space.freeBytes)
      throw new Error("ENOSPC: no space left on device");
    if (sizeOf({ ...before, [path]: text }) > this.#limitBytesOf(volume))
      throw new Error("EDQUOT: disk quota exceeded");
    if (sync) this.#contentsAtLastSync.delete(volume);
    else if (!this.#contentsAtLastSync.has(volume)) this.#contentsAtLastSync.set(volume, before);
    this.#writeFile(`${this.dataPath(volume)}/${path}`, text);
  }

  /** The files of a volume's data or of one of its snapshots. Undefined if it does not exist. */
  read(volume: string, snapshot?: string): Contents | undefined {
    const path = snapshot === undefined ? this.dataPath(volume) : this.snapshotPath(volume, snapshot);
    return this.#files.directories.has(path) ? this.#contents(path) : undefined;
  }

  cutPower(): void {
    for (const [volume, contents] of this.#contentsAtLastSync)
      if (this.#files.directories.has(this.dataPath(volume))) this.#replaceDirectory(this.dataPath(volume), contents);
    this.#contentsAtLastSync.clear();
  }

  async isInitialized(): Promise<boolean> {
    return this.#isInitialized;
  }

  async unsupportedReason(): Promise<string | undefined> {
    return this.whyUnsupported;
  }

  lacksPrograms = async (): Promise<boolean> => this.whyUnsupported !== undefined;

  setEvictionLimits(): void {}

  async ensureHeadroom(): Promise<PoolSpace> {
    this.#requirePool();
    this.#requireNotFull();
    const input = this.#measureSpace();
    checkNotNearlyFull(input);
    return input.space;
  }

  async budget(): Promise<PoolBudget> {
    this.#requirePool();
    return planBudget(this.#measureSpace());
  }

  async shrink(): Promise<void> {}

  async reclaimDeletedSpace(): Promise<void> {}

  async scrubIfDue(): Promise<void> {}

  async damage(): Promise<PoolDamage | undefined> {
    const damaged = (await this.volumes()).filter((volume) =>
      this.#listSnapshots(volume).some(({ isDamaged }) => isDamaged),
    );
    const volumes = [
      ...damaged.map((volume) => ({ volume, part: "copy" as const, file: "." })),
      ...[...this.volumesWithDamagedData].map((volume) => ({ volume, part: "data" as const, file: "." })),
    ];
    return volumes.length === 0 ? undefined : { volumes };
  }

  async volumes(): Promise<string[]> {
    return this.#isInitializedAndPresent() ? [...(await this.#files.list(`${this.root}/volumes`))] : [];
  }

  directoryOf(volume: string): string {
    return `${this.root}/volumes/${checkVolumeOrSnapshotName(volume)}`;
  }

  dataPath(volume: string): string {
    return `${this.directoryOf(volume)}/data`;
  }

  snapshotPath(volume: string, snapshot: string): string {
    return `${this.#snapshotDirectory(volume, snapshot)}/data`;
  }

  async create(volume: string, limitBytes: number): Promise<void> {
    const path = this.dataPath(volume);
    this.#initialize();
    if (!this.#files.directories.has(path)) this.#replaceDirectory(path, {});
    await this.setLimit(volume, limitBytes);
  }

  async hasData(volume: string): Promise<boolean> {
    return this.#isInitializedAndPresent() && this.#files.directories.has(this.dataPath(volume));
  }

  async setLimit(volume: string, limitBytes: number): Promise<void> {
    this.#requireDataPath(volume);
    this.#writeFile(`${this.directoryOf(volume)}/limit`, String(limitBytes));
  }

  async adjustQuota(): Promise<void> {}

  async usage(volume: string): Promise<VolumeUsage> {
    const usedBytes = sizeOf(this.#contents(this.#requireDataPath(volume)));
    const limitBytes = this.#limitBytesOf(volume);
    return { usedBytes, limitBytes, availableBytes: this.isFull ? 0 : Math.max(0, limitBytes - usedBytes) };
  }

  async nestedSubvolumes(volume: string): Promise<string[]> {
    this.#requireDataPath(volume);
    return [...(this.nestedSubvolumesByVolume.get(volume) ?? [])];
  }

  async remove(volume: string): Promise<void> {
    if (!this.#isInitializedAndPresent()) return;
    this.#contentsAtLastSync.delete(volume);
    this.nestedSubvolumesByVolume.delete(volume);
    await this.#files.removeTree(this.directoryOf(volume));
  }

  async removeTrashed(path: string): Promise<void> {
    this.#requirePool();
    await this.#files.removeTree(path);
  }

  async snapshot(volume: string, name: string): Promise<Snapshot> {
    return this.#takeSnapshot(volume, name);
  }

  async snapshots(volume: string): Promise<Snapshot[]> {
    return this.#isInitializedAndPresent() ? this.#listSnapshots(volume) : [];
  }

  async snapshotBytes(volume: string, name: string): Promise<{ totalBytes: number; exclusiveBytes: number }> {
    this.#requireSnapshot(volume, name);
    const contents = this.read(volume, name) ?? {};
    // `undefined` stands for the volume's live data.
    const names = [undefined, ...this.#listSnapshots(volume).map((snapshot) => snapshot.name)].filter(
      (each) => each !== name,
    );
    const otherVersions = names.map((each) => this.read(volume, each));
    const exclusiveFiles = Object.entries(contents).filter(
      ([path, text]) => !otherVersions.some((other) => other?.[path] === text),
    );
    return { totalBytes: sizeOf(contents), exclusiveBytes: sizeOf(Object.fromEntries(exclusiveFiles)) };
  }

  async deleteSnapshot(volume: string, name: string): Promise<void> {
    if (this.#isInitializedAndPresent()) await this.#files.removeTree(this.#snapshotDirectory(volume, name));
  }

  async renameSnapshot(volume: string, name: string, newName: string): Promise<void> {
    this.#requireSnapshot(volume, name);
    this.#checkSnapshotNameUnused(volume, newName);
    const from = this.#snapshotDirectory(volume, name);
    const to = this.#snapshotDirectory(volume, newName);
    const info = JSON.stringify({ ...JSON.parse(this.#files.text(`${from}/info`) ?? "{}"), name: newName });
    this.#replaceDirectory(this.snapshotPath(volume, newName), this.#contents(this.snapshotPath(volume, name)));
    this.#writeFile(`${to}/info`, info);
    await this.#files.removeTree(from);
  }

  async sync(): Promise<void> {
    this.#requirePool();
    this.#contentsAtLastSync.clear();
  }

  async hasChangedSince(volume: string, snapshot: string): Promise<boolean> {
    const data = this.#contents(this.#requireDataPath(volume));
    this.#requireSnapshot(volume, snapshot);
    this.#contentsAtLastSync.delete(volume);
    return !isEqual(data, this.#contents(this.snapshotPath(volume, snapshot)));
  }

  async *send(
    volume: string,
    name: string,
    parent: string | undefined,
    signal: AbortSignal,
  ): AsyncIterable<Uint8Array> {
    const stream: SendStream = {
      id: this.#requireSnapshot(volume, name).id,
      parentId: parent === undefined ? undefined : this.#requireSnapshot(volume, parent).id,
      contents: this.#contents(this.snapshotPath(volume, name)),
    };
    const bytes = encode(JSON.stringify(stream));
    // Send two chunks, so that a fault can interrupt the stream halfway.
    for (const chunk of [bytes.slice(0, bytes.length >> 1), bytes.slice(bytes.length >> 1)]) {
      signal.throwIfAborted();
      yield chunk;
    }
  }

  async receive(
    volume: string,
    name: string,
    input: AsyncIterable<Uint8Array>,
    signal: AbortSignal,
  ): Promise<Snapshot> {
    this.#initialize();
    const isReplacement = this.#listSnapshots(volume).some((each) => each.name === name && each.isDamaged);
    if (!isReplacement) this.#checkSnapshotNameUnused(volume, name);
    const decoder = new TextDecoder();
    let text = "";
    for await (const chunk of input) text += decoder.decode(chunk, { stream: true });
    signal.throwIfAborted();
    let stream: SendStream;
    try {
      stream = JSON.parse(text);
    } catch (cause) {
      throw new PoolError("BadStream", `the stream for volume ${volume} is incomplete or damaged`, { cause });
    }
    if (
      stream.parentId !== undefined &&
      !this.#listSnapshots(volume).some(({ id, isDamaged }) => id === stream.parentId && !isDamaged)
    )
      throw new PoolError("BadStream", `the parent of the stream for volume ${volume} is missing or damaged`);
    const parentName = this.#listSnapshots(volume).find(({ id }) => id === stream.parentId)?.name;
    const parent = parentName === undefined ? undefined : this.read(volume, parentName);
    const changed = Object.entries(stream.contents).filter(([path, text]) => parent?.[path] !== text);
    const measured = this.#measureSpace();
    if (sizeOf(Object.fromEntries(changed)) >= planBudget(measured).availableForCopiesBytes)
      throw noSpaceForCopyError(volume, measured);
    if (isReplacement) void this.#files.removeTree(this.#snapshotDirectory(volume, name));
    return this.#storeSnapshot(volume, name, stream.id, stream.contents);
  }

  /**
   * Replaces the volume's data with a clone of `snapshot`. The old data is first saved as a new snapshot, whose name is
   * `options.keepAs`.
   */
  async clone(volume: string, snapshot: string, options: { keepAs: string; limitBytes: number }): Promise<void> {
    this.#requireSnapshot(volume, snapshot);
    this.#requireNotFull();
    this.#snapshotBeforeReplacing(volume, options.keepAs);
    this.#replaceDirectory(this.dataPath(volume), this.#contents(this.snapshotPath(volume, snapshot)));
    await this.setLimit(volume, options.limitBytes);
  }

  async convertDataToSnapshot(volume: string, keepAs: string): Promise<void> {
    if (!this.#isInitializedAndPresent()) return;
    this.#snapshotBeforeReplacing(volume, keepAs);
    await this.#files.removeTree(this.dataPath(volume));
  }

  /** Creates an empty staging directory for a restore of about `bytes`, and returns its path. */
  async stage(volume: string, bytes: number): Promise<string> {
    const stage = `${this.directoryOf(volume)}/stage`;
    this.#initialize();
    checkRestoreFits(volume, bytes, this.#measureSpace());
    this.#replaceDirectory(stage, {});
    return stage;
  }

  async commitStage(volume: string, options: { keepAs: string; limitBytes: number }): Promise<void> {
    const stage = `${this.directoryOf(volume)}/stage`;
    this.#requirePool();
    if (!this.#files.directories.has(stage)) throw new PoolError("NotFound", `volume ${volume} has no staged data`);
    this.#snapshotBeforeReplacing(volume, options.keepAs);
    this.#replaceDirectory(this.dataPath(volume), this.#contents(stage));
    await Promise.all([this.setLimit(volume, options.limitBytes), this.discardStage(volume)]);
  }

  async discardStage(volume: string): Promise<void> {
    if (this.#isInitializedAndPresent()) await this.#files.removeTree(`${this.directoryOf(volume)}/stage`);
  }

  /** Reads the volume's epoch, a counter that increases whenever the volume changes nodes. */
  async readEpoch(volume: string): Promise<number | undefined> {
    const text = this.#isInitializedAndPresent() ? this.#files.text(`${this.directoryOf(volume)}/epoch`) : undefined;
    return text === undefined ? undefined : Number(text);
  }

  async writeEpoch(volume: string, epoch: number): Promise<void> {
    this.#requirePool();
    this.#writeFile(`${this.directoryOf(volume)}/epoch`, String(epoch));
  }

  /** Reads the list of snapshots that the volume's data descends from. */
  async readLineage(volume: string): Promise<string | undefined> {
    return this.#isInitializedAndPresent() ? this.#files.text(`${this.directoryOf(volume)}/lineage`) : undefined;
  }

  async writeLineage(volume: string, text: string): Promise<void> {
    this.#requirePool();
    this.#writeFile(`${this.directoryOf(volume)}/lineage`, text);
  }

  async readNote(volume: string, note: VolumeNote): Promise<string> {
    return (this.#isInitializedAndPresent() && this.#files.text(`${this.directoryOf(volume)}/${note}`)) || "";
  }

  async writeNote(volume: string, note: VolumeNote, text: string): Promise<void> {
    this.#requirePool();
    this.#writeFile(`${this.directoryOf(volume)}/${note}`, text);
  }

  #initialize(): void {
    if (this.whyUnsupported !== undefined) throw new PoolError("Unsupported", this.whyUnsupported);
    if (this.#isInitialized) this.#requirePool();
    this.#requireNotFull();
    this.#isInitialized = true;
  }

  #requirePool(): void {
    if (!this.#isInitialized || this.isMissing) throw new PoolError("NoPool", `the pool at ${this.root} is missing`);
  }

  /** Whether the pool has been initialized. Throws if the disk of an initialized pool is missing. */
  #isInitializedAndPresent(): boolean {
    if (this.#isInitialized) this.#requirePool();
    return this.#isInitialized;
  }

  #measureSpace(): BudgetInput {
    const prefix = `${this.root}/`;
    const uniqueFileSizes = new Map<string, number>();
    const dataBytes = new Map<string, number>();
    for (const [path, { content }] of this.#files.files) {
      const match =
        path.startsWith(prefix) && /^(.+?)\/(snapshots\/[^/]+\/)?data\/(.+)$/.exec(path.slice(prefix.length));
      if (!match) continue;
      const [, directory = "", snapshot, file] = match;
      // Identify a file's contents by its length and its first and last bytes, which is accurate enough and cheap.
      uniqueFileSizes.set(
        `${directory} ${file} ${content.length} ${content.subarray(0, 8)} ${content.subarray(-8)}`,
        content.length,
      );
      if (snapshot === undefined) dataBytes.set(directory, (dataBytes.get(directory) ?? 0) + content.length);
    }
    const volumes = [...this.#files.directories.keys()].flatMap((path) => {
      const name = path.startsWith(prefix)
        ? /^volumes\/([^/]+)\/data$/.exec(path.slice(prefix.length))?.[1]
        : undefined;
      if (name === undefined) return [];
      return [{ name, sizeBytes: this.#limitBytesOf(name) || 0, usedBytes: dataBytes.get(`volumes/${name}`) ?? 0 }];
    });
    const usedBytes = [...uniqueFileSizes.values()].reduce((sum, bytes) => sum + bytes, 0);
    const space = { totalBytes: this.capacityBytes, freeBytes: Math.max(0, this.capacityBytes - usedBytes) };
    return { space, volumes, headroomBytes: defaultHeadroomBytes };
  }

  #requireNotFull(): void {
    if (this.isFull) throw new PoolError("NoSpace", `the pool at ${this.root} is full`);
  }

  #requireDataPath(volume: string): string {
    this.#requirePool();
    if (this.#files.directories.has(this.dataPath(volume))) return this.dataPath(volume);
    throw new PoolError("NotFound", `volume ${volume} has no data in this node's pool`);
  }

  #limitBytesOf(volume: string): number {
    return Number(this.#files.text(`${this.directoryOf(volume)}/limit`));
  }

  #snapshotDirectory(volume: string, name: string): string {
    return `${this.directoryOf(volume)}/snapshots/${checkVolumeOrSnapshotName(name)}`;
  }

  #listSnapshots(volume: string): Snapshot[] {
    return Object.entries(this.#contents(`${this.directoryOf(volume)}/snapshots`))
      .filter(([path]) => /^[^/]+\/info$/.test(path))
      .map(([, text]): Snapshot & { sequence: number } => JSON.parse(text))
      .sort((first, other) => first.sequence - other.sequence)
      .map(({ name, id, createdAtMs }) => ({
        name,
        id,
        createdAtMs,
        ...(this.#files.files.has(`${this.#snapshotDirectory(volume, name)}/damaged`) && { isDamaged: true }),
      }));
  }

  #requireSnapshot(volume: string, name: string): Snapshot {
    this.#requirePool();
    const found = this.#listSnapshots(volume).find((snapshot) => snapshot.name === name);
    if (found === undefined) throw new PoolError("NotFound", `volume ${volume} has no snapshot ${name}`);
    return found;
  }

  #checkSnapshotNameUnused(volume: string, name: string): void {
    if (this.read(volume, name) !== undefined)
      throw new PoolError("Exists", `volume ${volume} already has a snapshot ${name}`);
  }

  #takeSnapshot(volume: string, name: string): Snapshot {
    const contents = this.#contents(this.#requireDataPath(volume));
    const snapshot = this.#storeSnapshot(volume, name, `${this.#nodeName}-${this.#sequence}`, contents);
    this.#contentsAtLastSync.delete(volume);
    return snapshot;
  }

  #storeSnapshot(volume: string, name: string, id: string, contents: Contents): Snapshot {
    this.#checkSnapshotNameUnused(volume, name);
    this.#requireNotFull();
    const snapshot = { name, id, createdAtMs: Math.floor(this.#now() / 1000) * 1000 };
    this.#replaceDirectory(this.snapshotPath(volume, name), contents);
    const info = JSON.stringify({ ...snapshot, sequence: this.#sequence++ });
    this.#writeFile(`${this.#snapshotDirectory(volume, name)}/info`, info);
    return snapshot;
  }

  #snapshotBeforeReplacing(volume: string, keepAs: string): void {
    const data = this.read(volume);
    const kept = this.read(volume, keepAs);
    if (data === undefined) return;
    if (this.nestedSubvolumesByVolume.get(volume)?.length)
      throw new PoolError("Nested", `volume ${volume} contains nested subvolumes`);
    if (kept === undefined || !isEqual(data, kept)) this.#takeSnapshot(volume, keepAs);
    this.#contentsAtLastSync.delete(volume);
  }

  #contents(directory: string): Contents {
    const paths = [...this.#files.files.keys()].filter((path) => path.startsWith(`${directory}/`)).sort();
    return Object.fromEntries(paths.map((path) => [path.slice(directory.length + 1), this.#files.text(path) ?? ""]));
  }

  // Writes a file. The promise is not awaited, because the simulated files change synchronously. This makes each pool
  // operation atomic.
  #writeFile(path: string, text: string): void {
    void this.#files.writeFile(path, encode(text), 0o644);
  }

  #replaceDirectory(directory: string, contents: Contents): void {
    void this.#files.removeTree(directory);
    void this.#files.makeDirectory(directory, 0o777);
    for (const [path, text] of Object.entries(contents)) this.#writeFile(`${directory}/${path}`, text);
  }
}
