/**
 * Implements this node's trash, which keeps deleted and replaced volume data for a while so that `wherry undelete` can
 * restore it. DESIGN.md describes its layout on disk and the order of its writes.
 *
 * Each entry consists of the data and a "record", the JSON file beside it that describes the data.
 */

import { z } from "zod";
import { abortAfter, type Clock, sleep } from "../../../env/clock.ts";
import type { Disk } from "../../../env/disk.ts";
import { describeError, type Log } from "../../../env/log.ts";
import type { Random } from "../../../env/random.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import { isReplicated, replicaRecordOf } from "../../../kinds/storage/replicated.ts";
import { untilAborted } from "../../../lib/abort.ts";
import { isRecord } from "../../../lib/record.ts";
import { KeyedMutex } from "../../../node/csi/keyed_mutex.ts";
import { conditionOf, isMet, type Shortage } from "../../../node/eviction/pressure.ts";
import { availableBytesOf, realSpaceBytes } from "../../../node/eviction/ranking.ts";
import { maxDefaultThreshold } from "../../../node/eviction/settings.ts";
import type { Threshold } from "../../../node/eviction/thresholds.ts";
import type { StorageDirectories } from "../../../node/local_path/storage_directories.ts";
import type { DiskStats } from "../../../node/metrics/disk_stats.ts";
import { isFork } from "../../../wherry_api/storage/fork.ts";
import { imageVolumeOf } from "../../../wherry_api/storage/image_volumes.ts";
import { parentOf } from "../paths.ts";
import { ExpiryTracker } from "./expiry.ts";
import {
  dataKeyOf,
  type EntryState,
  holderStateOf,
  isSecondaryCopy,
  purgeRank,
  replacementInfoOf,
  whyKeepEntry,
} from "./keep.ts";
import {
  dockerStorageName,
  poolStorageName,
  type Trash,
  TrashEntry,
  type TrashItem,
  type TrashStorage,
} from "./trash.ts";

export interface NodeTrashOptions {
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
  readonly disk: Disk;
  readonly directories: StorageDirectories;
  readonly diskStats: DiskStats;
  readonly dataDir: string;
  /**
   * The default directory of local volumes. Its `.trash` is always searched, even if the index of trash directories
   * (`trashIndexName`) was lost.
   */
  readonly baseDirectory: string;
  /**
   * How long entries stay in the trash. With 0, data is deleted at once, unless `whyKeepEntry` exempts it from expiry.
   */
  readonly retentionMs: number;
  /** The kubelet's eviction thresholds. */
  readonly thresholds: readonly Threshold[];
  /** Lists the trash entries of another node. Throws if that node does not respond. */
  readonly listOnNode?: ((nodeName: string) => Promise<readonly TrashEntry[]>) | undefined;
  /** Whether a cluster restore has brought back the entry's claim. Throws if the API is unavailable. */
  readonly isClaimRestored?: ((entry: TrashEntry) => Promise<boolean>) | undefined;
  /** Called after an entry was purged before it expired, because its disk is short of space. */
  readonly onPurgedEarly?: ((entry: TrashEntry, hasOtherCopy: boolean) => void) | undefined;
}

export const trashDirectoryName = ".trash";
/** The name of the index file, which is stored in `dataDir`. It lists the directories that contain a `.trash`. */
export const trashIndexName = "trash.json";
export const TrashIndex = z.object({ version: z.literal(1), baseDirectories: z.array(z.string()) });

const checkEveryMs = 60_000;
const claimTimeoutMs = 5000;
/** Less than this does not relieve even a disk that is completely full. */
const negligibleBytes = 16 * 2 ** 20;
/** Entries are purged early if free space falls below this threshold, even if the kubelet's eviction is turned off. */
const fallbackThreshold: Threshold = {
  signal: "nodefs.available",
  minAvailable: { percent: 1, maxQuantity: maxDefaultThreshold.bytes },
  graceMs: 0,
};

const nameOf = (path: string) => path.slice(path.lastIndexOf("/") + 1);
const recordPathOf = ({ path }: TrashEntry) => `${path}.json`;
const purgingPathOf = ({ path }: TrashEntry) => `${path}.purging`;
const codeOf = (error: unknown) => (isRecord(error) ? error.code : undefined);
const encode = (value: unknown) => new TextEncoder().encode(`${JSON.stringify(value)}\n`);

/**
 * Every trash entry needs a PersistentVolume, but a host path has none, so this function creates a placeholder. The
 * cast is safe because only the placeholder's name is ever read.
 */
const placeholderFor = (path: string) =>
  ({ metadata: { name: nameOf(path) }, spec: {}, status: {} }) as TrashEntry["volume"];

export class NodeTrash implements Trash {
  readonly #options: NodeTrashOptions;
  readonly #storages = new Map<string, TrashStorage>();
  /** Each entry is locked by its ID. The index file is locked by the key "index". */
  readonly #mutex = new KeyedMutex();
  readonly #expiry: ExpiryTracker;
  /** Aborted by `put` to wake the `run` loop, which sleeps much longer while the trash is empty. */
  #wakeUp = new AbortController();

  constructor(options: NodeTrashOptions) {
    this.#options = options;
    this.#expiry = new ExpiryTracker(options.clock, options.retentionMs);
  }

  get retentionMs(): number {
    return this.#options.retentionMs;
  }

  registerStorage(name: string, storage: TrashStorage): void {
    this.#storages.set(name, storage);
  }

  /** The directory to measure for an entry's size. */
  contentsPathOf({ path, storage }: TrashEntry): string {
    return this.#storages.get(storage ?? "")?.contentsPathOf?.(path) ?? path;
  }

  async put(item: TrashItem): Promise<TrashEntry | undefined> {
    const { path, volume, baseDirectory } = item;
    const directory = parentOf(path);
    const dockerVolume = volume && imageVolumeOf(volume)?.dockerVolume;
    if (baseDirectory !== undefined || dockerVolume !== nameOf(directory))
      return this.#put(item, baseDirectory ?? directory);
    // This is a Docker volume, at DOCKER-ROOT/volumes/NAME/_data. Its trash directory goes in DOCKER-ROOT.
    // - It cannot go in NAME, because Docker deletes that directory with the volume.
    // - It should not go in `volumes`, because Docker treats every directory there as a volume.
    // If `volumes` is a separate mount, the move to DOCKER-ROOT fails with EXDEV, and `volumes` is used after all.
    const volumesDirectory = parentOf(directory);
    const dockerItem = nameOf(path) === "_data" ? { ...item, storage: dockerStorageName } : item;
    return this.#put(dockerItem, parentOf(volumesDirectory)).catch((error: unknown) => {
      if (codeOf(error) === "EXDEV") return this.#put(dockerItem, volumesDirectory);
      throw error;
    });
  }

  async #put(item: TrashItem, baseDirectory: string): Promise<TrashEntry | undefined> {
    const { clock, random, disk, directories, log, retentionMs, onPurgedEarly } = this.#options;
    const { path, volume = placeholderFor(path), baseDirectory: _base, ...itemFields } = item;
    if (!(await this.#exists(path))) return undefined;
    const id = Buffer.from(random.bytes(5)).toString("hex");
    const root = `${baseDirectory}/${trashDirectoryName}`;
    const { managedFields: _, ...metadata } = volume.metadata;
    const entry: TrashEntry = {
      version: 1,
      id,
      ...itemFields,
      originalPath: path,
      path: `${root}/${id}_${nameOf(path).slice(0, 200)}`,
      trashedAtMs: clock.now(),
      volume: { ...volume, metadata },
    };
    const mayDelete = async () => whyKeepEntry(entry, await this.#stateOf({ ...entry, path })) === undefined;
    if (isFork(volume) || (retentionMs === 0 && (await mayDelete()))) {
      await this.#storageOf(entry.storage).remove(path);
      return undefined;
    }
    try {
      await this.#mutex.run(id, async () => {
        await this.#addToIndex(baseDirectory);
        await disk.makeDirectory(root);
        await disk.syncDirectory(baseDirectory);
        await disk.writeFileAtomic(recordPathOf(entry), encode(entry));
        await directories.move(path, entry.path);
      });
    } catch (error) {
      if (await this.#exists(path)) await disk.remove(recordPathOf(entry)).catch(() => undefined);
      if (codeOf(error) !== "ENOSPC" || entry.reason !== "deleted") throw error;
      // Users delete volumes to free a full disk, so the deletion must succeed even without space for a trash record.
      if (await this.purgeLeastValuable(baseDirectory)) return this.#put(item, baseDirectory);
      if (!(await mayDelete())) throw error;
      log.warn("deleting a volume permanently because its disk is too full to move it to the trash", { path });
      await this.#storageOf(entry.storage).remove(path);
      onPurgedEarly?.(entry, false);
      return undefined;
    }
    // `isExpired` is called only for its side effect: the first call for an ID starts the retention timer.
    this.#expiry.isExpired(id, entry.trashedAtMs);
    this.#wakeUp.abort();
    log.info("moved a volume's data to the trash", { volume: metadata.name, reason: entry.reason, path: entry.path });
    return entry;
  }

  /**
   * Whether the entry's data is an empty directory, such as the volume of a claim that was re-created but never used.
   */
  async isEmpty({ path, storage, hostPath }: TrashEntry): Promise<boolean> {
    if (storage === poolStorageName || hostPath !== undefined) return false;
    return this.#options.directories.list(path).then(
      (names) => names.length === 0,
      () => false,
    );
  }

  async #stateOf(entry: TrashEntry): Promise<EntryState> {
    // If the entry is a replica, it may be the last copy of the volume. To find out, look for another copy in the trash
    // of the node that had the primary copy (the "holder").
    const holder = isSecondaryCopy(entry) ? replicaRecordOf(entry.volume)?.holder : undefined;
    if (holder === undefined) return { isEmpty: await this.isEmpty(entry) };
    return { holder: holderStateOf(entry, await this.#options.listOnNode?.(holder).catch(() => undefined)) };
  }

  async list(): Promise<readonly TrashEntry[]> {
    const entries: TrashEntry[] = [];
    for (const entry of await this.#readRecords()) if (await this.#exists(entry.path)) entries.push(entry);
    return entries;
  }

  recover(id: string, path: string): Promise<void> {
    return this.#mutex.run(id, async () => {
      const entry = (await this.#readRecords()).find((each) => each.id === id);
      const isInTrash = entry !== undefined && (await this.#exists(entry.path));
      const isAtDestination = await this.#exists(path);
      if (!isInTrash && !isAtDestination)
        throw new StatusError(410, "Gone", `the trash entry ${id} has expired or was purged`, {});
      if (entry === undefined) return;
      if (parentOf(path) !== parentOf(entry.originalPath))
        throw new StatusError(400, "BadRequest", `${path} is not in ${parentOf(entry.originalPath)}`, {});
      if (isInTrash && isAtDestination)
        throw new StatusError(409, "Conflict", `${path} already exists: move it aside and try again`, {});
      const storage = this.#storageOf(entry.storage);
      if (isInTrash) await storage.prepareRecovery?.(entry);
      if (isInTrash) await this.#options.directories.move(entry.path, path);
      await storage.afterRecovery?.(entry);
      await this.#options.disk.remove(recordPathOf(entry));
    });
  }

  /** Moves an entry's data to `current.path`, and moves the data that was there to the trash. It is safe to repeat. */
  swap(id: string, current: TrashItem): Promise<void> {
    const { directories, disk } = this.#options;
    return this.#mutex.run(id, async () => {
      const entry = (await this.list()).find((each) => each.id === id);
      if (entry === undefined)
        throw new StatusError(410, "Gone", `the trash entry ${id} has expired or was purged`, {});
      const displaced = await this.put(current);
      await directories.move(entry.path, current.path).catch(async (error: unknown) => {
        if (displaced !== undefined) await this.recover(displaced.id, current.path);
        throw error;
      });
      await disk.remove(recordPathOf(entry));
    });
  }

  /**
   * Looks for an existing trash directory near the volume's data, and adds it to the index. This is needed after a
   * reinstall, because an uninstall removes the index but keeps the trash directories.
   */
  async indexTrashOf(volume: TrashEntry["volume"]): Promise<void> {
    const { disk, dataDir } = this.#options;
    for (const base of await this.#baseDirectoriesFor(volume)) {
      // A cluster that is restored beside its original must not expire the trash in that one's data directory.
      const isOfOtherNode = parentOf(base) !== dataDir && (await disk.exists(`${parentOf(base)}/${trashIndexName}`));
      if (!isOfOtherNode && (await disk.exists(`${base}/${trashDirectoryName}`))) await this.#addToIndex(base);
    }
  }

  async #baseDirectoriesFor(volume: TrashEntry["volume"]): Promise<string[]> {
    const path = volume.spec.local?.path;
    if (path === undefined) {
      const root = isReplicated(volume) ? await this.#storages.get(poolStorageName)?.openRoot?.() : undefined;
      return root === undefined ? [] : [root];
    }
    const directory = parentOf(path);
    const isInDocker = imageVolumeOf(volume)?.dockerVolume === nameOf(directory);
    return isInDocker ? [parentOf(parentOf(directory)), parentOf(directory)] : [directory];
  }

  async markRestored(claimUid: string): Promise<void> {
    for (const entry of await this.list()) {
      if (entry.reason !== "deleted" || dataKeyOf(entry) !== claimUid) continue;
      const { replacement, group } = replacementInfoOf(entry);
      const marked: TrashEntry = { ...entry, reason: "restored", replacement, group };
      await this.#mutex.run(entry.id, async () => {
        if (await this.#exists(entry.path))
          await this.#options.disk.writeFileAtomic(recordPathOf(entry), encode(marked));
      });
    }
  }

  /**
   * Marks the entry as restored if a cluster restore has re-created its PVC. The restore normally marks such entries
   * itself, but it cannot do so on a node that is down. Returns "unknown" if the API is unavailable.
   */
  async #markIfRestored(entry: TrashEntry): Promise<"restored" | "unchanged" | "unknown"> {
    const { clock, log, isClaimRestored } = this.#options;
    if (entry.reason !== "deleted" || isClaimRestored === undefined) return "unchanged";
    const { signal, cancel } = abortAfter(clock, claimTimeoutMs);
    const isRestored = await Promise.race([isClaimRestored(entry), untilAborted(signal)])
      .catch((error: unknown) => log.debug("cannot read a deleted volume's claim", { error: describeError(error) }))
      .finally(cancel);
    if (isRestored === undefined) return "unknown";
    if (!isRestored) return "unchanged";
    log.warn(`the trash has later data of a restored claim; see "wherry undelete --list"`, { path: entry.path });
    await this.#runAndLogErrors(() => this.markRestored(dataKeyOf(entry)));
    return "restored";
  }

  /** Permanently deletes an entry. It does nothing if the entry does not exist. */
  async purge(id: string): Promise<void> {
    const entry = (await this.#readRecords()).find((each) => each.id === id);
    if (entry !== undefined) await this.#purge(entry, "requested");
  }

  async purgeLeastValuable(directory: string): Promise<boolean> {
    const [first] = await this.#purgeCandidates(
      (await this.list()).filter(({ path }) => path.startsWith(`${directory}/`)),
    );
    await first?.purge();
    return first !== undefined;
  }

  /**
   * Purges entries, the least valuable first, while their file system has less free space than the threshold. Entries
   * that would free no real space are kept. It never throws.
   */
  async reclaimDiskSpace(threshold: Threshold): Promise<void> {
    if (conditionOf(threshold.signal) !== "DiskPressure") return;
    await this.#runAndLogErrors(async () => {
      const lowOnSpace: TrashEntry[] = [];
      for (const entry of await this.#readRecords())
        if (!(await this.#exists(entry.path))) await this.#runAndLogErrors(() => this.#purge(entry, "leftover"));
        else if (await this.#isLowOnSpace(entry, [threshold])) lowOnSpace.push(entry);
      const candidates = await this.#purgeCandidates(lowOnSpace);
      const kept = await this.#tooSmallToHelp(
        candidates.map(({ entry }) => entry),
        threshold,
      );
      for (const { entry, purge } of candidates)
        if (!kept.has(entry) && (await this.#isLowOnSpace(entry, [threshold]))) await this.#runAndLogErrors(purge);
    });
  }

  /** The smallest entries of each trash directory, as long as they together hold no real space. */
  async #tooSmallToHelp(entries: readonly TrashEntry[], threshold: Threshold): Promise<Set<TrashEntry>> {
    const sizes = await this.#options.diskStats.usedBytes(entries.map((entry) => this.contentsPathOf(entry)));
    const sizeOf = (entry: TrashEntry) => sizes.get(this.contentsPathOf(entry)) ?? Number.MAX_SAFE_INTEGER;
    const kept = new Set<TrashEntry>();
    const totals = new Map<string, number>();
    for (const entry of entries.toSorted((a, b) => sizeOf(a) - sizeOf(b))) {
      const shortage = await this.#shortageOf(entry, [threshold]);
      const totalBytes = (totals.get(parentOf(entry.path)) ?? 0) + sizeOf(entry);
      totals.set(parentOf(entry.path), totalBytes);
      // The fuller the disk, the less it takes to help.
      const helpfulBytes =
        shortage && Math.min(realSpaceBytes(shortage), Math.max(availableBytesOf(shortage), negligibleBytes));
      if (helpfulBytes === undefined || totalBytes < helpfulBytes) kept.add(entry);
    }
    return kept;
  }

  /** The entries that may be purged early, in the order in which to purge them. */
  async #purgeCandidates(entries: readonly TrashEntry[]) {
    const ranked = entries.map(async (entry) => {
      // Never purge the data of a restored claim. If that cannot be checked because the API is unavailable, allow the
      // purge: the full disk may be the reason why the API is down.
      if ((await this.#markIfRestored(entry)) === "restored") return [];
      const rank = purgeRank(entry, await this.#stateOf(entry));
      const purge = async () => {
        // Rank 0 means that another good copy of the data exists.
        if (await this.#purge(entry, "disk pressure")) this.#options.onPurgedEarly?.(entry, rank === 0);
      };
      return rank === undefined ? [] : [{ entry, rank, purge }];
    });
    return (await Promise.all(ranked)).flat().sort((a, b) => a.rank - b.rank);
  }

  /**
   * Periodically purges expired entries. It also purges entries early if their disk is low on space, because the
   * kubelet does not monitor every disk.
   */
  async run(signal: AbortSignal): Promise<void> {
    const { clock } = this.#options;
    const thresholds = [
      ...this.#options.thresholds.filter((each) => each.signal.startsWith("nodefs.")),
      fallbackThreshold,
    ];
    const wake = () => this.#wakeUp.abort();
    signal.addEventListener("abort", wake, { once: true });
    let wasLowOnSpace = false;
    // Delay the first check, so that all kinds of storage are registered by then.
    await sleep(clock, checkEveryMs, signal);
    while (!signal.aborted) {
      this.#wakeUp = new AbortController();
      let isEmpty = false;
      await this.#runAndLogErrors(async () => {
        const records = await this.#readRecords();
        isEmpty = records.length === 0;
        this.#expiry.retainOnly(records.map(({ id }) => id));
        let isLowOnSpace = false;
        let isApiAvailable = true;
        for (const entry of records) {
          if (signal.aborted) return;
          const isExpired = this.#expiry.isExpired(entry.id, entry.trashedAtMs);
          const hasData = await this.#exists(entry.path);
          if (isApiAvailable && hasData) {
            const result = await this.#markIfRestored(entry);
            if (result === "restored") continue;
            isApiAvailable = result !== "unknown";
          }
          if (!hasData) await this.#runAndLogErrors(() => this.#purge(entry, "leftover"));
          else if (isExpired && isApiAvailable && whyKeepEntry(entry, await this.#stateOf(entry)) === undefined)
            await this.#runAndLogErrors(() => this.#purge(entry, "expired"));
          else isLowOnSpace ||= await this.#isLowOnSpace(entry, thresholds);
        }
        // Purge only if space is low in two consecutive checks. This gives the kubelet time to free space by removing
        // unused images first.
        if (isLowOnSpace && wasLowOnSpace) for (const threshold of thresholds) await this.reclaimDiskSpace(threshold);
        wasLowOnSpace = isLowOnSpace;
      });
      // Check less often while the trash is empty. Do not stop checking, because a disk with trash entries may be
      // mounted later.
      if (isEmpty) await sleep(clock, 60 * checkEveryMs, this.#wakeUp.signal);
      await sleep(clock, checkEveryMs, signal);
    }
  }

  /**
   * Purges an entry, and returns whether it had data. If `cause` is "leftover", this only removes the remains of an
   * interrupted purge, and leaves intact data alone.
   */
  #purge(entry: TrashEntry, cause: "requested" | "disk pressure" | "expired" | "leftover"): Promise<boolean> {
    const { directories, disk, log } = this.#options;
    return this.#mutex.run(entry.id, async () => {
      const storage = this.#storageOf(entry.storage);
      const hasData = await this.#exists(entry.path);
      if (hasData) {
        if (cause === "leftover") return true;
        // `wherry undelete` must never restore half-deleted data, so hide the data by renaming it before deleting it.
        // If the disk is too full for the rename, hide the data by removing its record instead.
        await directories.move(entry.path, purgingPathOf(entry)).catch(async (error: unknown) => {
          if (codeOf(error) !== "ENOSPC") throw error;
          await disk.remove(recordPathOf(entry));
          await disk.syncDirectory(parentOf(entry.path));
          await storage.remove(entry.path);
        });
        log.info("purging a volume's data from the trash", { volume: entry.volume.metadata.name, cause });
      }
      await storage.remove(purgingPathOf(entry));
      await disk.remove(recordPathOf(entry));
      return hasData;
    });
  }

  async #isLowOnSpace(entry: TrashEntry, thresholds: readonly Threshold[]): Promise<boolean> {
    return (await this.#shortageOf(entry, thresholds)) !== undefined;
  }

  async #shortageOf({ path }: TrashEntry, thresholds: readonly Threshold[]): Promise<Shortage | undefined> {
    const stats = await this.#options.diskStats.fileSystem(parentOf(path));
    if (stats === undefined) return undefined;
    const bytes = { available: stats.availableBytes, capacity: stats.sizeBytes };
    const inodes = { available: stats.freeInodes, capacity: stats.inodes };
    // The last argument of `isMet` adds `minimumReclaim` to the threshold, so purging goes on until that much extra
    // space is free.
    return thresholds
      .map((threshold) => ({ threshold, observation: threshold.signal.endsWith(".inodesFree") ? inodes : bytes }))
      .find(({ threshold, observation }) => observation.capacity > 0 && isMet(threshold, observation, true));
  }

  #storageOf(name: string | undefined): TrashStorage {
    const storage = name === undefined ? this.#options.directories : this.#storages.get(name);
    if (storage === undefined) throw new Error(`the storage "${name}" is not available on this node`);
    return storage;
  }

  async #exists(path: string): Promise<boolean> {
    return (await this.#options.directories.list(parentOf(path))).includes(nameOf(path));
  }

  /** All readable records, oldest first, including those whose data is not in the trash. */
  async #readRecords(): Promise<TrashEntry[]> {
    const { disk, log } = this.#options;
    const entries: TrashEntry[] = [];
    for (const base of await this.#baseDirectories()) {
      const root = `${base}/${trashDirectoryName}`;
      if (!(await disk.exists(root))) continue;
      for (const name of (await disk.list(root)).filter((each) => each.endsWith(".json")))
        try {
          const entry = TrashEntry.parse(JSON.parse(new TextDecoder().decode(await disk.readFile(`${root}/${name}`))));
          // Derive the data's path from the record's file name, and ignore the path stored in the record. A damaged or
          // forged record then cannot cause a deletion outside the trash directory.
          if (name.startsWith(`${entry.id}_`)) entries.push({ ...entry, path: `${root}/${name.slice(0, -5)}` });
        } catch (error) {
          log.debug("skipping an unreadable record in the trash", { root, name, error: describeError(error) });
        }
    }
    return entries.sort((a, b) => a.trashedAtMs - b.trashedAtMs);
  }

  async #baseDirectories(): Promise<string[]> {
    return [...new Set([this.#options.baseDirectory, ...(await this.#readIndex())])];
  }

  async #readIndex(): Promise<string[]> {
    const { disk, dataDir } = this.#options;
    const path = `${dataDir}/${trashIndexName}`;
    if (!(await disk.exists(path))) return [];
    try {
      return TrashIndex.parse(JSON.parse(new TextDecoder().decode(await disk.readFile(path)))).baseDirectories;
    } catch (cause) {
      throw new Error(`Cannot read ${path}, which lists the directories that have a trash: fix or remove it`, {
        cause,
      });
    }
  }

  #addToIndex(base: string): Promise<void> {
    const { disk, dataDir } = this.#options;
    return this.#mutex.run("index", async () => {
      const indexed = await this.#readIndex();
      if (indexed.includes(base)) return;
      const index = { version: 1, baseDirectories: [...indexed, base] };
      await disk.writeFileAtomic(`${dataDir}/${trashIndexName}`, encode(index));
    });
  }

  async #runAndLogErrors(work: () => Promise<unknown>): Promise<void> {
    try {
      await work();
    } catch (error) {
      this.#options.log.warn("cannot clean up the trash", { error: describeError(error) });
    }
  }
}
