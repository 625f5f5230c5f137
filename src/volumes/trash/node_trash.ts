/** The trash of this node. DESIGN.md describes its layout on disk and the order of its writes. */

import { z } from "zod";
import { type Clock, sleep } from "../../env/clock.ts";
import type { Disk } from "../../env/disk.ts";
import { describeError, type Log } from "../../env/log.ts";
import type { Random } from "../../env/random.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { isRecord } from "../../lib/record.ts";
import { KeyedMutex } from "../../node/csi/keyed_mutex.ts";
import { conditionOf, isMet } from "../../node/eviction/pressure.ts";
import type { Threshold } from "../../node/eviction/thresholds.ts";
import type { StorageDirectories } from "../../node/local_path/storage_directories.ts";
import type { DiskStats } from "../../node/metrics/disk_stats.ts";
import { parentOf } from "../paths.ts";
import { Expiry } from "./expiry.ts";
import { type Trash, TrashEntry, type TrashItem, type TrashStorage } from "./trash.ts";

export interface NodeTrashOptions {
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
  readonly disk: Disk;
  readonly directories: StorageDirectories;
  readonly diskStats: DiskStats;
  readonly dataDir: string;
  /** The default directory of local volumes. Its trash is found even if the data directory was replaced. */
  readonly baseDirectory: string;
  /** 0 turns the trash off. */
  readonly retentionMs: number;
  /** The kubelet's eviction thresholds. */
  readonly thresholds: readonly Threshold[];
}

export const trashDirectoryName = ".trash";
/** In the data directory: the other directories that have a trash. */
export const trashIndexName = "trash.json";
export const TrashIndex = z.object({ version: z.literal(1), baseDirectories: z.array(z.string()) });

const checkEveryMs = 60_000;
/** Applies even if eviction is turned off. */
const lastResort: Threshold = { signal: "nodefs.available", least: { percent: 1 }, graceMs: 0 };

const nameOf = (path: string) => path.slice(path.lastIndexOf("/") + 1);
const recordOf = ({ path }: TrashEntry) => `${path}.json`;
const purgingPathOf = ({ path }: TrashEntry) => `${path}.purging`;
const codeOf = (error: unknown) => (isRecord(error) ? error.code : undefined);
const encode = (value: unknown) => new TextEncoder().encode(`${JSON.stringify(value)}\n`);

/** Sound: a host path's entry is never bound, so only the name is read. */
const placeholderFor = (path: string) =>
  ({ metadata: { name: nameOf(path) }, spec: {}, status: {} }) as TrashEntry["volume"];

export class NodeTrash implements Trash {
  readonly #options: NodeTrashOptions;
  readonly #storages = new Map<string, TrashStorage>();
  /** By entry ID, and by "index" for the index file. */
  readonly #mutex = new KeyedMutex();
  readonly #expiry: Expiry;
  /** Aborted by `put`, to wake the loop, which does not poll an empty trash. */
  #added = new AbortController();

  constructor(options: NodeTrashOptions) {
    this.#options = options;
    this.#expiry = new Expiry(options.clock, options.retentionMs);
  }

  get retentionMs(): number {
    return this.#options.retentionMs;
  }

  registerStorage(name: string, storage: TrashStorage): void {
    this.#storages.set(name, storage);
  }

  /** The directory to measure for an entry's size. */
  contentsOf({ path, storage }: TrashEntry): string {
    return this.#storages.get(storage ?? "")?.contentsOf?.(path) ?? path;
  }

  async put(item: TrashItem): Promise<TrashEntry | undefined> {
    const { clock, random, disk, directories, log, retentionMs } = this.#options;
    const { path, reason, storage, hostPath, replacement, group, snapshots, baseDirectory = parentOf(path) } = item;
    const volume = item.volume ?? placeholderFor(path);
    if (!(await this.#exists(path))) return undefined;
    if (retentionMs === 0) {
      await this.#storageOf(storage).remove(path);
      return undefined;
    }
    const id = Buffer.from(random.bytes(5)).toString("hex");
    const root = `${baseDirectory}/${trashDirectoryName}`;
    const { managedFields: _, ...metadata } = volume.metadata;
    const entry: TrashEntry = {
      version: 1,
      id,
      reason,
      ...(storage === undefined ? {} : { storage }),
      originalPath: path,
      path: `${root}/${id}_${nameOf(path).slice(0, 200)}`,
      trashedAtMs: clock.now(),
      volume: { ...volume, metadata },
      ...{ hostPath, replacement, group, snapshots },
    };
    try {
      await this.#mutex.take(id, async () => {
        await this.#remember(baseDirectory);
        await disk.makeDirectory(root);
        await disk.syncDirectory(baseDirectory);
        await disk.writeFileAtomic(recordOf(entry), encode(entry));
        await directories.move(path, entry.path);
      });
    } catch (error) {
      if (await this.#exists(path)) await disk.remove(recordOf(entry)).catch(() => undefined);
      if (codeOf(error) !== "ENOSPC" || reason !== "deleted") throw error;
      // Deleting a volume is how a user frees a full disk, so it has to work there.
      if (await this.purgeOldest(baseDirectory)) return this.put(item);
      log.warn("deleting a volume permanently because its disk is too full to move it to the trash", { path });
      await this.#storageOf(storage).remove(path);
      return undefined;
    }
    this.#expiry.isExpired(id, entry.trashedAtMs);
    this.#added.abort();
    log.info("moved a volume's data to the trash", { volume: metadata.name, reason, path: entry.path });
    return entry;
  }

  async list(): Promise<readonly TrashEntry[]> {
    const entries: TrashEntry[] = [];
    for (const entry of await this.#records()) if (await this.#exists(entry.path)) entries.push(entry);
    return entries;
  }

  /** Moves an entry's data to `path`, in the directory that it came from. Does nothing if that was done before. */
  recover(id: string, path: string): Promise<void> {
    return this.#mutex.take(id, async () => {
      const entry = (await this.#records()).find((each) => each.id === id);
      const isInTrash = entry !== undefined && (await this.#exists(entry.path));
      const isInPlace = await this.#exists(path);
      if (!isInTrash && !isInPlace)
        throw new StatusError(410, "Gone", `the trash entry ${id} has expired or was purged`, {});
      if (entry === undefined) return;
      if (parentOf(path) !== parentOf(entry.originalPath))
        throw new StatusError(400, "BadRequest", `${path} is not in ${parentOf(entry.originalPath)}`, {});
      if (isInTrash && isInPlace)
        throw new StatusError(409, "Conflict", `${path} already exists: move it aside and try again`, {});
      const storage = this.#storageOf(entry.storage);
      if (isInTrash) await storage.prepareRecovery?.(entry);
      if (isInTrash) await this.#options.directories.move(entry.path, path);
      await storage.recovered?.(entry);
      await this.#options.disk.remove(recordOf(entry));
    });
  }

  /** It is not an error if the entry does not exist. */
  async purge(id: string): Promise<void> {
    const entry = (await this.#records()).find((each) => each.id === id);
    if (entry !== undefined) await this.#purge(entry, "requested");
  }

  async purgeOldest(directory: string): Promise<boolean> {
    const entry = (await this.list()).find(({ path }) => path.startsWith(`${directory}/`));
    if (entry !== undefined) await this.#purge(entry, "disk pressure");
    return entry !== undefined;
  }

  /** Purges entries, oldest first, while their own file system is below the threshold. Never rejects. */
  async relieve(threshold: Threshold): Promise<void> {
    if (conditionOf(threshold.signal) !== "DiskPressure") return;
    await this.#logFailure(async () => {
      for (const entry of await this.#records())
        if (await this.#isShort(entry, [threshold])) await this.#logFailure(() => this.#purge(entry, "disk pressure"));
    });
  }

  /** Purges expired entries, and watches the disks that the kubelet does not. Runs until `signal` is aborted. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock } = this.#options;
    const thresholds = [...this.#options.thresholds.filter((each) => each.signal.startsWith("nodefs.")), lastResort];
    const wake = () => this.#added.abort();
    signal.addEventListener("abort", wake, { once: true });
    let wasShort = false;
    // The first check waits for the storages to be registered.
    await sleep(clock, checkEveryMs, signal);
    while (!signal.aborted) {
      this.#added = new AbortController();
      let isEmpty = false;
      await this.#logFailure(async () => {
        const records = await this.#records();
        isEmpty = records.length === 0;
        this.#expiry.retain(records.map(({ id }) => id));
        let isShort = false;
        for (const entry of records) {
          if (signal.aborted) return;
          if (this.#expiry.isExpired(entry.id, entry.trashedAtMs))
            await this.#logFailure(() => this.#purge(entry, "expired"));
          else if (!(await this.#exists(entry.path))) await this.#logFailure(() => this.#purge(entry, "leftover"));
          else isShort ||= await this.#isShort(entry, thresholds);
        }
        // The first minute of a shortage is left to the kubelet, which removes unused images first.
        if (isShort && wasShort) for (const threshold of thresholds) await this.relieve(threshold);
        wasShort = isShort;
      });
      // The long pause finds a trash on a disk that was mounted late.
      if (isEmpty) await sleep(clock, 60 * checkEveryMs, this.#added.signal);
      await sleep(clock, checkEveryMs, signal);
    }
  }

  /** "leftover" only clears up after an interrupted call. */
  #purge(entry: TrashEntry, cause: "requested" | "disk pressure" | "expired" | "leftover"): Promise<void> {
    const { directories, disk, log } = this.#options;
    return this.#mutex.take(entry.id, async () => {
      const storage = this.#storageOf(entry.storage);
      if (await this.#exists(entry.path)) {
        if (cause === "leftover") return;
        // Half-deleted data must never be undeleted, so it loses its name first. A full disk may refuse the rename.
        await directories.move(entry.path, purgingPathOf(entry)).catch(async (error: unknown) => {
          if (codeOf(error) !== "ENOSPC") throw error;
          await disk.remove(recordOf(entry));
          await disk.syncDirectory(parentOf(entry.path));
          await storage.remove(entry.path);
        });
        log.info("purging a volume's data from the trash", { volume: entry.volume.metadata.name, cause });
      }
      await storage.remove(purgingPathOf(entry));
      await disk.remove(recordOf(entry));
    });
  }

  async #isShort({ path }: TrashEntry, thresholds: readonly Threshold[]): Promise<boolean> {
    const stats = await this.#options.diskStats.fileSystem(parentOf(path));
    if (stats === undefined) return false;
    const bytes = { available: stats.availableBytes, capacity: stats.sizeBytes };
    const inodes = { available: stats.freeInodes, capacity: stats.inodes };
    return thresholds.some((threshold) =>
      threshold.signal.endsWith(".inodesFree")
        ? stats.inodes > 0 && isMet(threshold, inodes, true)
        : isMet(threshold, bytes, true),
    );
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
  async #records(): Promise<TrashEntry[]> {
    const { disk, log } = this.#options;
    const entries: TrashEntry[] = [];
    for (const base of await this.#baseDirectories()) {
      const root = `${base}/${trashDirectoryName}`;
      if (!(await disk.exists(root))) continue;
      for (const name of (await disk.list(root)).filter((each) => each.endsWith(".json")))
        try {
          const entry = TrashEntry.parse(JSON.parse(new TextDecoder().decode(await disk.readFile(`${root}/${name}`))));
          // The path comes from the record's location, so a record cannot make the trash delete anything outside it.
          if (name.startsWith(`${entry.id}_`)) entries.push({ ...entry, path: `${root}/${name.slice(0, -5)}` });
        } catch (error) {
          log.debug("skipping an unreadable record in the trash", { root, name, error: describeError(error) });
        }
    }
    return entries.sort((a, b) => a.trashedAtMs - b.trashedAtMs);
  }

  async #baseDirectories(): Promise<string[]> {
    return [...new Set([this.#options.baseDirectory, ...(await this.#indexed())])];
  }

  async #indexed(): Promise<string[]> {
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

  #remember(base: string): Promise<void> {
    const { disk, dataDir } = this.#options;
    return this.#mutex.take("index", async () => {
      const known = await this.#indexed();
      if (known.includes(base)) return;
      const index = { version: 1, baseDirectories: [...known, base] };
      await disk.writeFileAtomic(`${dataDir}/${trashIndexName}`, encode(index));
    });
  }

  async #logFailure(work: () => Promise<void>): Promise<void> {
    try {
      await work();
    } catch (error) {
      this.#options.log.warn("cannot clean up the trash", { error: describeError(error) });
    }
  }
}
