/** The pool on btrfs. DESIGN.md has the directory layout and the order of steps that makes each change atomic. */
import { chmod, mkdir, rename, rmdir } from "node:fs/promises";
import { KeyedMutex } from "../../../node/csi/keyed_mutex.ts";
import { type BudgetInput, checkNotNearlyFull, checkStageFits, planBudget, planGrowth, planShrink } from "../budget.ts";
import {
  type Budget,
  checkPoolName,
  type EvictionLimits,
  type LiveVolume,
  type Pool,
  type PoolDamage,
  PoolError,
  type PoolSpace,
  type Snapshot,
  snapshotPrefixes,
  type VolumeUsage,
} from "../pool.ts";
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
import { canReceiveHoles, withHoles } from "./holes.ts";
import { Incoming, type IncomingStream } from "./incoming.ts";
import { type Damage, isScrubDue, readScrubRecord, recordDamage, type ScrubTarget, scrub } from "./scrub.ts";
import { removeWithSubvolumes } from "./subvolume_removal.ts";
import { VolumeQuotas } from "./volume_quotas.ts";

/** An image keeps a surplus this long, because a volume that was emptied often fills again. */
const surplusDelayMs = 30_000;
/** Before Linux 6.11, every deleted snapshot leaves its quota group behind. */
const deletionsPerQuotaCleanup = 100;

const describe = (name: string, { uuid, receivedUuid, createdAtMs }: Subvolume): Snapshot => ({
  name,
  id: receivedUuid ?? uuid,
  createdAtMs,
});

const isReplicationCopy = (name: string) => name.startsWith(snapshotPrefixes.replication);

function asNoSpace(error: unknown, root: string): unknown {
  const isFull = error instanceof Error && "code" in error && error.code === "ENOSPC";
  return isFull ? new PoolError("NoSpace", `the pool at ${root} is full`, { cause: error }) : error;
}

export class BtrfsPool implements Pool {
  readonly root: string;
  readonly #fileSystem: PoolFileSystem;
  /** Keys: a volume's name, "receive VOLUME", and "" for the file system. */
  readonly #locks = new KeyedMutex();
  /** Snapshots never change, so each is read once. By volume and snapshot; `stamp` detects a reused name. */
  readonly #known = new Map<string, Map<string, { stamp: string; subvolume: Subvolume }>>();
  readonly #quotas = new VolumeQuotas(() => this.#fileSystem.counters);
  readonly #incoming = new Incoming({ measure: () => this.#grow(), freeDeleted: () => this.freeDeleted() });
  /** The expected size of each stage. */
  readonly #stages = new Map<string, number>();
  #deletions = 0;
  #canReceiveHoles = false;
  #surplusSinceMs: number | undefined;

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

  setEvictionLimits(limits: EvictionLimits): void {
    this.#fileSystem.evictionLimits = limits;
  }

  async ensureHeadroom(): Promise<PoolSpace> {
    const input = await this.#grow();
    this.#incoming.stopIfShort(input);
    checkNotNearlyFull(input);
    return input.space;
  }

  async budget(): Promise<Budget> {
    return planBudget(await this.#measure());
  }

  async shrink(): Promise<void> {
    if (!(await this.#openIfInitialized())) return;
    await this.#locks.take("", async () => {
      const plan = planShrink(await this.#measureOpen());
      const nowMs = performance.now();
      // The image has just grown for a stage, which is still being filled.
      this.#surplusSinceMs = plan === undefined || this.#stages.size > 0 ? undefined : (this.#surplusSinceMs ?? nowMs);
      if (plan === undefined || (!plan.isUrgent && nowMs - (this.#surplusSinceMs ?? nowMs) < surplusDelayMs)) return;
      await this.#fileSystem.shrink(plan.bytes);
    });
  }

  async freeDeleted(): Promise<void> {
    await this.#open();
    // The first command wakes the kernel's cleaner.
    await btrfs("filesystem", "sync", this.root);
    await btrfs("subvolume", "sync", this.root);
    await syncFileSystem(this.root);
  }

  async scrubIfDue(signal: AbortSignal): Promise<void> {
    if (!(await this.#openIfInitialized())) return;
    const { counters } = this.#fileSystem;
    if (!(await isScrubDue(this.root, counters))) return;
    const targets: ScrubTarget[] = [];
    for (const volume of await this.volumes()) {
      const withPath: ScrubTarget["withPath"] = (use) =>
        this.#locked(volume, async () => {
          // A scrub can take hours, and the node's role can change meanwhile.
          const part = (await exists(this.dataPath(volume))) ? "data" : "copy";
          const path = await this.#pathOf(volume, part);
          if (path !== undefined) await use(path, part);
          return path !== undefined;
        });
      targets.push({ volume, withPath });
    }
    await scrub(this.root, counters, targets, signal);
  }

  async damage(): Promise<PoolDamage | undefined> {
    const record = (await this.#openIfInitialized()) ? await readScrubRecord(this.root) : undefined;
    if (record === undefined || record.errors === 0) return undefined;
    const volumes: PoolDamage["volumes"][number][] = [];
    for (const { volume } of record.damaged) {
      const damage = await this.#locked(volume, () => this.#damageOf(volume));
      if (damage !== undefined) volumes.push({ volume, part: damage.part, file: damage.file });
    }
    return volumes.length === 0 && record.damaged.length > 0 ? undefined : { volumes };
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
      if (await exists(data)) return this.#quotas.limit(volume, data, limitBytes);
      await mkdir(this.directoryOf(volume), { recursive: true, mode: 0o700 });
      await btrfs("subvolume", "create", `${data}.new`);
      await chmod(`${data}.new`, 0o777);
      await this.#quotas.limit(volume, `${data}.new`, limitBytes);
      await rename(`${data}.new`, data);
    });
  }

  async hasData(volume: string): Promise<boolean> {
    return (await this.#openIfInitialized()) && this.#locked(volume, () => exists(this.dataPath(volume)));
  }

  setLimit(volume: string, limitBytes: number): Promise<void> {
    return this.#change(volume, async () => this.#quotas.limit(volume, await this.#data(volume), limitBytes));
  }

  async fitQuota(volume: string, sizeBytes: number): Promise<void> {
    await this.#open();
    const apply = await this.#quotas.planFit(volume, await this.#data(volume), sizeBytes);
    if (apply !== undefined) await this.#locked(volume, apply);
  }

  async usage(volume: string): Promise<VolumeUsage> {
    await this.#open();
    const data = await this.#data(volume);
    // This also restarts the accounting if the kernel has given it up.
    await showQuota(data);
    const { usedBytes, sizeBytes: limitBytes } = await this.#quotas.describe(volume, data);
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
    this.#quotas.forget(volume);
  }

  async removeTrashed(path: string): Promise<void> {
    await this.#open();
    await removeWithSubvolumes(path);
    await this.freeDeleted();
  }

  snapshot(volume: string, name: string): Promise<Snapshot> {
    return this.#locked(volume, () => this.#snapshot(volume, name));
  }

  async snapshots(volume: string): Promise<Snapshot[]> {
    if (!(await this.#openIfInitialized())) return [];
    return this.#locked(volume, async () => {
      const isDamaged = await this.#damageCheck(volume);
      return (await this.#list(volume)).map(([name, subvolume]) => ({
        ...describe(name, subvolume),
        ...(isDamaged(name, subvolume) && { isDamaged: true }),
      }));
    });
  }

  snapshotBytes(volume: string, name: string): Promise<{ totalBytes: number; exclusiveBytes: number }> {
    return this.#locked(volume, async () => {
      await this.#find(volume, name);
      const { usedBytes, exclusiveBytes } = await showQuota(this.snapshotPath(volume, name));
      return { totalBytes: usedBytes, exclusiveBytes };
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
    await this.#open({ mayCreate: true });
    // A stream can take hours, so it does not hold the volume's own lock.
    return this.#locks.take(`receive ${volume}`, () =>
      this.#incoming.track(volume, (tracked) => this.#receive(tracked, name, stream, signal)),
    );
  }

  clone(volume: string, snapshot: string, options: { keepAs: string; limitBytes: number }): Promise<void> {
    return this.#change(volume, async () => {
      const data = this.dataPath(volume);
      await this.#find(volume, snapshot);
      const hadData = await this.#keep(volume, options.keepAs);
      await btrfs("subvolume", "snapshot", this.snapshotPath(volume, snapshot), `${data}.new`);
      // The clone may share the damaged blocks. It counts as damaged until the next scrub has read it.
      await this.#passDamageOn(volume, "data", `${data}.new`);
      await this.#quotas.restoreHoles(`${data}.new`, options.limitBytes);
      await this.#quotas.limit(volume, `${data}.new`, options.limitBytes);
      await this.#replaceData(volume, `${data}.new`, hadData);
    });
  }

  async stage(volume: string, bytes: number): Promise<string> {
    const stage = this.#stagePath(volume);
    await this.#open({ mayCreate: true });
    await this.discardStage(volume);
    checkStageFits(volume, bytes, await this.#measure());
    await this.#grow(bytes);
    await this.#change(volume, async () => {
      await mkdir(this.directoryOf(volume), { recursive: true, mode: 0o700 });
      await btrfs("subvolume", "create", stage);
      await chmod(stage, 0o777);
    });
    this.#stages.set(volume, bytes);
    return stage;
  }

  commitStage(volume: string, options: { keepAs: string; limitBytes: number }): Promise<void> {
    return this.#change(volume, async () => {
      const stage = this.#stagePath(volume);
      if (!(await exists(stage))) throw new PoolError("NotFound", `volume ${volume} has no staged data`);
      await syncFileSystem(stage);
      const hadData = await this.#keep(volume, options.keepAs);
      await this.#quotas.limit(volume, stage, options.limitBytes);
      await this.#replaceData(volume, stage, hadData);
      this.#stages.delete(volume);
    });
  }

  async discardStage(volume: string): Promise<void> {
    this.#stages.delete(volume);
    if (!(await this.#openIfInitialized())) return;
    await this.#change(volume, () => removeWithSubvolumes(this.#stagePath(volume)));
  }

  async retire(volume: string, keepAs: string): Promise<void> {
    if (!(await this.#openIfInitialized())) return;
    await this.#change(volume, async () => {
      if (await this.#keep(volume, keepAs)) {
        // The node's snapshots become the standby's copy, and share the blocks of its data.
        await this.#passDamageOn(volume, "copy", this.snapshotPath(volume, keepAs));
        await btrfs("subvolume", "delete", this.dataPath(volume));
      }
      this.#quotas.forget(volume);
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

  /** Oldest first. */
  async #list(volume: string): Promise<[string, Subvolume][]> {
    const found: [string, Subvolume][] = [];
    for (const name of await listNames(`${this.directoryOf(volume)}/snapshots`))
      if (await exists(this.snapshotPath(volume, name))) found.push([name, await this.#find(volume, name)]);
    return found.sort(([, one], [, other]) => one.number - other.number);
  }

  /** The data, or the newest copy. */
  async #pathOf(volume: string, part: "data" | "copy"): Promise<string | undefined> {
    if (part === "data") return (await exists(this.dataPath(volume))) ? this.dataPath(volume) : undefined;
    const [name] = (await this.#list(volume)).findLast(([each]) => isReplicationCopy(each)) ?? [];
    return name === undefined ? undefined : this.snapshotPath(volume, name);
  }

  /** What the last scrub found in the volume, unless that part has been replaced since. */
  async #damageOf(volume: string): Promise<Damage | undefined> {
    const damage = (await readScrubRecord(this.root))?.damaged.find((each) => each.volume === volume);
    const path = damage && (await this.#pathOf(volume, damage.part));
    if (damage === undefined || path === undefined) return undefined;
    return (await showSubvolume(path)).number <= damage.lastSubvolume ? damage : undefined;
  }

  /** Extends the volume's damage, if it has any, to all of its subvolumes up to the one at `path`. */
  async #passDamageOn(volume: string, part: Damage["part"], path: string): Promise<void> {
    const damage = await this.#damageOf(volume);
    if (damage === undefined) return;
    await recordDamage(this.root, { ...damage, part, lastSubvolume: (await showSubvolume(path)).number });
  }

  async #damageCheck(volume: string): Promise<(name: string, subvolume: Subvolume) => boolean> {
    const damaged = (await readScrubRecord(this.root))?.damaged ?? [];
    const last = damaged.find((each) => each.volume === volume && each.part === "copy")?.lastSubvolume ?? 0;
    return (name, subvolume) => isReplicationCopy(name) && subvolume.number <= last;
  }

  async #receive(tracked: IncomingStream, name: string, stream: AsyncIterable<Uint8Array>, signal: AbortSignal) {
    const { volume, stop } = tracked;
    const incoming = `${this.directoryOf(volume)}/incoming`;
    const isReplacement = (await this.snapshots(volume)).some((each) => each.name === name && each.isDamaged);
    if (!isReplacement) await this.#checkUnused(volume, name);
    this.#canReceiveHoles ||= await canReceiveHoles();
    const abort = () => stop.abort(signal.reason);
    signal.addEventListener("abort", abort);
    if (signal.aborted) abort();
    try {
      await removeWithSubvolumes(incoming);
      await mkdir(incoming, { recursive: true, mode: 0o700 });
      const limited = this.#incoming.limit(tracked, this.#canReceiveHoles ? withHoles(stream) : stream);
      await receiveStream(incoming, limited, stop.signal);
      const received = (await exists(`${incoming}/data`)) ? await showSubvolume(`${incoming}/data`) : undefined;
      if (received?.receivedUuid === undefined || !received.isReadOnly)
        throw new PoolError("BadStream", `the stream for volume ${volume} ended before its snapshot was complete`);
      await syncFileSystem(incoming);
      await this.#change(volume, async () => {
        const isDamaged = await this.#damageCheck(volume);
        const parent = (await this.#list(volume)).find(([, { uuid }]) => uuid === received.parentUuid);
        if (parent !== undefined && isDamaged(...parent))
          throw new PoolError("BadStream", `the copy of volume ${volume} is damaged, so it must be sent in full`);
        if (isReplacement) await removeWithSubvolumes(this.#snapshotDirectory(volume, name));
        await mkdir(`${this.directoryOf(volume)}/snapshots`, { recursive: true, mode: 0o700 });
        await rename(incoming, this.#snapshotDirectory(volume, name));
      });
      return describe(name, received);
    } catch (error) {
      // If this fails too, the next stream removes it.
      await removeWithSubvolumes(incoming).catch(() => undefined);
      const cause = stop.signal.reason instanceof PoolError ? stop.signal.reason : asNoSpace(error, this.root);
      const isFull = cause instanceof PoolError && cause.code === "NoSpace";
      if (isFull && tracked.writtenBytes > 0) await this.freeDeleted().catch(() => undefined);
      throw cause;
    } finally {
      signal.removeEventListener("abort", abort);
    }
  }

  async #measure(): Promise<BudgetInput> {
    await this.#open();
    return this.#measureOpen();
  }

  async #measureOpen(): Promise<BudgetInput> {
    const volumes: LiveVolume[] = [];
    for (const name of await listNames(`${this.root}/volumes`)) {
      const data = `${this.root}/volumes/${name}/data`;
      // Without the volume's lock, its data can vanish at any time.
      const live = (await exists(data)) ? await this.#quotas.describe(name, data).catch(() => undefined) : undefined;
      if (live === undefined) this.#quotas.forget(name);
      const stagedBytes = this.#stages.get(name);
      if (live !== undefined) volumes.push(live);
      else if (stagedBytes !== undefined) volumes.push({ name, sizeBytes: stagedBytes, usedBytes: 0 });
    }
    const fileSystem = this.#fileSystem;
    const [space, disk] = await Promise.all([fileSystem.space(), fileSystem.disk()]);
    return {
      space,
      disk,
      volumes,
      headroomBytes: fileSystem.headroomBytes,
      incomingBytes: this.#incoming.writtenBytes,
    };
  }

  /** `extraBytes` are about to be written. It waits for a shrink only if the image has to grow. */
  async #grow(extraBytes = 0): Promise<BudgetInput> {
    const input = await this.#measure();
    if (planGrowth(input, extraBytes) === 0) return input;
    return this.#locks.take("", async () => {
      const bytes = planGrowth(await this.#measureOpen(), extraBytes);
      if (bytes > 0) await this.#fileSystem.grow(bytes);
      return this.#measureOpen();
    });
  }
}
