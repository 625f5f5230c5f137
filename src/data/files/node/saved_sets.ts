/** The saved files of a node's stopped containers. See "Saving" in ../DESIGN.md. */
import type { Clock } from "../../../env/clock.ts";
import { type Disk, DiskError } from "../../../env/disk.ts";
import { describeError, type Log } from "../../../env/log.ts";
import { KeyedMutex } from "../../../node/csi/keyed_mutex.ts";
import { isMet } from "../../../node/eviction/pressure.ts";
import { availableBytesOf, realSpaceBytes } from "../../../node/eviction/ranking.ts";
import type { Threshold } from "../../../node/eviction/thresholds.ts";
import type { DiskStats } from "../../../node/metrics/disk_stats.ts";
import type { DataPlace, FilesGap } from "../../../wherry_api/storage/app_files.ts";
import { isWithin } from "../../../wherry_api/storage/app_files_api.ts";
import { ExpiryTracker } from "../../volumes/trash/expiry.ts";
import { Allowance, pressureRefusal, type Refusal, spaceOf } from "./allowance.ts";
import { chunksOf, type LayerFile } from "./layers.ts";
import { digestOf, Objects } from "./objects.ts";
import {
  type FoundFile,
  isSameService,
  needsPutBack,
  type Origin,
  otherPlacesOf,
  placesOf,
  RecordDirectory,
  returningOf,
  SetRecord,
  totalBytesOf,
} from "./records.ts";

export interface SavedSetsOptions {
  readonly clock: Clock;
  readonly log: Log;
  readonly disk: Disk;
  readonly diskStats: Pick<DiskStats, "fileSystem">;
  /** It is created at the first write, in a directory that exists. */
  readonly directory: string;
  readonly retentionMs: number;
  readonly thresholds: readonly Threshold[];
  /** Called when files that may be data were not saved, or were purged early. */
  onLost(origin: Origin, message: string): void;
  readonly collectTransferGarbage?: ((bytes: number) => void) | undefined;
}

/** A set without its files, which stay on the disk. */
export interface SetSummary extends Omit<SetRecord, "files" | "tree"> {
  readonly places: DataPlace[];
  readonly otherPlaces: DataPlace[];
  readonly count: number;
  readonly bytes: number;
  readonly restoredCount: number;
  /** Whether it has files that a restart would put back, and that nothing has got yet. */
  readonly hasFilesToPutBack: boolean;
}

type OpenFile = (path: string) => Promise<LayerFile | undefined>;

const saveTimeoutMs = 300_000;
const timeRefusal: Refusal = { reason: "time", message: "saving takes at most 5 minutes" };
const maxSetsPerApp = 500;
/** Up to 32 small files are in memory at once. */
const maxSmallGroupBytes = 512 * 1024;
/** A batch's files stay open until it is synced. */
const maxBatchGroups = 500;
const maxBatchBytes = 32 * 2 ** 20;
/** Less than this does not relieve even a disk that is completely full. */
const negligibleBytes = 16 * 2 ** 20;

/** What a restore has replaced was in a volume, so it is data whatever its content. What it has restored is in one. */
export const isData = ({ kind, place, isDeclined = false, isRestored }: FoundFile) =>
  !isRestored && ((kind ?? place) !== undefined || isDeclined);
const appOf = ({ namespace, app }: Origin) => `${namespace}/${app}`;

function rankOfFile({ kind, place, isFromStart }: FoundFile): number {
  if (kind === "database") return 0;
  if ((kind ?? place) !== undefined) return 1;
  return isFromStart ? 3 : 2;
}

const rankOf = (group: readonly FoundFile[]) => Math.min(...group.map(rankOfFile));

/** Databases first, then the other data, then what changed after the start. Each database comes with its journals. */
function inSavingOrder(files: readonly FoundFile[]): FoundFile[][] {
  const groups = [...Map.groupBy(files, ({ path, journalOf }) => journalOf ?? path).values()];
  return groups.sort((a, b) => rankOf(a) - rankOf(b) || totalBytesOf(a) - totalBytesOf(b));
}

/** Joins consecutive small groups of one rank, which are then synced together. Any other group is a batch by itself. */
function* inBatches(groups: readonly FoundFile[][]): Generator<FoundFile[][]> {
  let batch: FoundFile[][] = [];
  let bytes = 0;
  for (const group of groups) {
    const groupBytes = totalBytesOf(group);
    const isSmall = groupBytes <= maxSmallGroupBytes;
    const [first] = batch;
    const isFull = batch.length === maxBatchGroups || bytes > maxBatchBytes;
    if (first !== undefined && (!isSmall || isFull || rankOf(first) !== rankOf(group))) {
      yield batch;
      [batch, bytes] = [[], 0];
    }
    if (isSmall) {
      batch.push(group);
      bytes += groupBytes;
    } else yield [group];
  }
  if (batch.length > 0) yield batch;
}

/** Until a file is read, its path stands for its digest, so that it counts as new content. */
const asNew = (file: FoundFile): FoundFile => ({ ...file, digest: file.path });

/** Returns the sets of one service that a crash loop has made superfluous. `sets` are sorted, the oldest first. */
function superfluousOf(sets: readonly SetRecord[]): SetRecord[] {
  const byWorth = Object.groupBy(sets, ({ files, gaps, isPutBack }) => {
    if (files.some((file) => isData(file) && !file.isFromStart)) return "data";
    if (!isPutBack && gaps.some((gap) => gap.isData)) return "gap";
    return files.some((file) => isData(file) || !file.isFromStart) ? "some" : "none";
  });
  const { gap = [], some = [], none = [] } = byWorth;
  return [...gap.slice(5, -5), ...some.slice(5, -5), ...none.slice(0, -1)];
}

function withGap(gaps: readonly FilesGap[], why: Refusal, files: readonly FoundFile[], fate: string): FilesGap[] {
  const isDataGap = files.some(isData);
  const subject = isDataGap ? "data" : "what is restored or is not data";
  const message = `${subject} ${fate}, because ${why.message}`;
  const count = files.length + (gaps.find((gap) => gap.message === message)?.count ?? 0);
  return [...gaps.filter((gap) => gap.message !== message), { reason: why.reason, isData: isDataGap, count, message }];
}

export class SavedSets {
  readonly #options: SavedSetsOptions;
  readonly #records: RecordDirectory<SetRecord>;
  readonly #objects: Objects;
  readonly #expiry: ExpiryTracker;
  readonly #mutex = new KeyedMutex();
  readonly #summaries = new Map<string, SetSummary>();
  /** The space that saved data takes, for each app and, under "", for the server. */
  #dataBytes = new Map<string, number>();
  /** Without all records, the contents of the missing ones would be deleted. */
  #isLoaded = false;

  constructor(options: SavedSetsOptions) {
    this.#options = options;
    this.#records = new RecordDirectory(options.disk, `${options.directory}/sets`, SetRecord);
    this.#objects = new Objects(options.disk, `${options.directory}/objects`);
    this.#expiry = new ExpiryTracker(options.clock, options.retentionMs);
  }

  /** Reads the sets, and deletes what an interrupted save or purge has left. */
  async load(): Promise<void> {
    for await (const record of this.#records.load(this.#options.log)) this.#summarize(record);
    this.#isLoaded = true;
    await this.#change(async () => {});
  }

  /** Oldest first. */
  list(): SetSummary[] {
    return [...this.#summaries.values()].sort((a, b) => a.stoppedMs - b.stoppedMs);
  }

  has(id: string): boolean {
    return this.#summaries.has(id);
  }

  async filesOf(id: string): Promise<readonly FoundFile[]> {
    return (await this.#records.read(id)).files;
  }

  read(id: string): Promise<SetRecord> {
    return this.#records.read(id);
  }

  open(digest: string): Promise<LayerFile> {
    return this.#objects.open(digest);
  }

  /** Returns the gaps in data that saving `files` now would leave, after the same app's `earlier` ones. */
  async forecast(origin: Origin, files: readonly FoundFile[], earlier: readonly FoundFile[] = []): Promise<FilesGap[]> {
    const { diskStats, directory, thresholds } = this.#options;
    // Nothing is read, so each file counts as new.
    const dataOf = (some: readonly FoundFile[], prefix: string) =>
      some.filter(isData).map((file, index) => ({ ...file, digest: prefix + index }));
    const data = dataOf(files, "own");
    if (data.length === 0) return [];
    const disk = await diskStats.fileSystem(directory);
    const allowance = new Allowance([], [], this.#dataBytes.get(""), this.#dataBytes.get(appOf(origin)));
    allowance.reserve(dataOf(earlier, "earlier"));
    let gaps: FilesGap[] = [];
    for (const group of allowance.refusalOf(data, disk, thresholds) ? inSavingOrder(data) : []) {
      const refusal = allowance.refusalOf(group, disk, thresholds);
      if (refusal === undefined) allowance.reserve(group);
      else gaps = withGap(gaps, refusal, group, "will not be saved");
    }
    return gaps.map((gap) => ({ ...gap, isForecast: true }));
  }

  /** Saves as many of the set's files as fit. If `signal` is aborted, it throws and saves nothing. */
  save(found: SetRecord, open: OpenFile, signal: AbortSignal): Promise<void> {
    const { clock, onLost } = this.#options;
    const { origin } = found;
    return this.#change(async (sets) => {
      const deadlineMs = clock.monotonicMs() + saveTimeoutMs;
      const isLate = () => signal.aborted || clock.monotonicMs() > deadlineMs;
      const { files, gaps } = await this.#copy(found, sets, open, isLate);
      signal.throwIfAborted();
      await this.#objects.sync();
      await this.#write(sets, { ...found, files: files.sort((a, b) => (a.path < b.path ? -1 : 1)), gaps });
      for (const gap of gaps) if (gap.isData && !origin.isReplaced) onLost(origin, gap.message);
      for (const set of superfluousOf([...sets.values()].filter((set) => isSameService(set.origin, origin))))
        await this.#remove(sets, set.origin.id);
    });
  }

  async #copy(found: SetRecord, sets: Map<string, SetRecord>, open: OpenFile, isLate: () => boolean) {
    const { diskStats, directory, thresholds, collectTransferGarbage } = this.#options;
    // The files that a restore replaces have a limit of their own, or an app at its limit could not be restored.
    const isOwn = (one: Origin) => appOf(one) === appOf(found.origin) && (one.isReplaced || !found.origin.isReplaced);
    const own = () => [...sets.values()].filter(({ origin }) => isOwn(origin));
    const sizes = new Set([...sets.values()].flatMap((set) => set.files.map(({ bytes }) => bytes)));
    const files: FoundFile[] = [];
    let gaps = found.gaps;
    let allowance = new Allowance([...sets.values()], own());
    async function* contentOf({ path }: FoundFile): AsyncGenerator<Uint8Array> {
      const file = await open(path);
      if (file === undefined) throw new Error("it no longer exists");
      try {
        for await (const chunk of chunksOf(file, path)) {
          if (isLate()) throw new Error(timeRefusal.message);
          collectTransferGarbage?.(chunk.length / 4);
          yield chunk;
        }
      } finally {
        await file.close();
      }
    }
    const store = async (batch: readonly FoundFile[]) => {
      const contents = batch.map((file) => ({
        digest: file.digest === file.path ? undefined : file.digest,
        read: () => contentOf(file),
      }));
      const digests = await this.#objects.put(contents, allowance);
      const stored = batch.map((file, index) => ({ ...file, digest: digests[index] }));
      for (const { bytes } of stored) sizes.add(bytes);
      allowance.add(stored);
      files.push(...stored);
    };
    const keep = async (unhashed: readonly FoundFile[]): Promise<Refusal | undefined> => {
      const group: FoundFile[] = [];
      // Only a file with the size of a stored one can be a copy, so any other is refused without being read.
      for (const file of unhashed)
        group.push(sizes.has(file.bytes) ? { ...file, digest: await digestOf(contentOf(file)) } : asNew(file));
      for (;;) {
        const disk = await diskStats.fileSystem(directory);
        const refusal = allowance.refusalOf(group, disk, thresholds);
        if (refusal === undefined) break;
        // No file gives way to one that would not fit by itself.
        if (new Allowance([], []).refusalOf(group, disk, [])?.isOwn) return refusal;
        const giver = (refusal.isOwn ? own() : [...sets.values()]).find((set) => !set.files.every(isData));
        if (giver === undefined || !group.some(isData)) return refusal;
        await this.#drop(
          sets,
          giver,
          giver.files.filter((file) => !isData(file)),
          refusal,
        );
        allowance = new Allowance([...sets.values()], own());
        allowance.add(files);
        await this.#objects.retainOnly(allowance);
      }
      await store(group);
      return undefined;
    };
    const countRefusal: Refusal | undefined =
      own().length < maxSetsPerApp
        ? undefined
        : { reason: "entries", message: `an app keeps the files of at most ${maxSetsPerApp} containers` };
    const refusalOf = (error: unknown): Refusal =>
      isLate() ? timeRefusal : { reason: "unreadable", message: `copying failed: ${describeError(error)}` };
    /** Returns false if the files do not all fit as new ones, or if one fails. */
    const keepTogether = async (batch: readonly FoundFile[]) => {
      if (countRefusal !== undefined || isLate()) return false;
      if (allowance.refusalOf(batch, await diskStats.fileSystem(directory), thresholds)) return false;
      return store(batch).then(
        () => true,
        () => false,
      );
    };
    // Halving a batch finds the groups that need a decision of their own, so that they cost no other group its place.
    const keepBatch = async (groups: readonly FoundFile[][]): Promise<void> => {
      const batch = groups.flat();
      if (groups.length === 1) {
        const refusal = countRefusal ?? (isLate() ? timeRefusal : await keep(batch).catch(refusalOf));
        if (refusal !== undefined) gaps = withGap(gaps, refusal, batch, "was not kept");
      } else if (!(await keepTogether(batch.map(asNew)))) {
        await keepBatch(groups.slice(0, groups.length / 2));
        await keepBatch(groups.slice(groups.length / 2));
      }
    };
    for (const groups of inBatches(inSavingOrder(found.files))) await keepBatch(groups);
    return { files, gaps };
  }

  markRestored(id: string, paths: readonly string[] | undefined, isDeclined = false): Promise<void> {
    const chosen = paths && new Set(paths);
    return this.#change(async (sets) => {
      const set = sets.get(id);
      const mark = (file: FoundFile) =>
        chosen?.has(file.path) === false ? file : { ...file, isRestored: !isDeclined, isDeclined };
      if (set !== undefined) await this.#write(sets, { ...set, files: set.files.map(mark) });
    });
  }

  /** Records that a later container or a volume has got the files below `directory`. */
  async markPutBack(id: string, isWhole: boolean, directory: string): Promise<void> {
    const summary = this.#summaries.get(id);
    if (summary === undefined || (summary.isPutBack === isWhole && !summary.hasFilesToPutBack)) return;
    await this.#change(async (sets) => {
      const set = sets.get(id);
      if (set === undefined) return;
      const returning = new Set(returningOf(set.files).filter(({ path }) => isWithin(path, directory)));
      const files = set.files.map((file) => (returning.has(file) ? { ...file, isRestored: true } : file));
      await this.#write(sets, { ...set, files, isPutBack: isWhole });
    });
  }

  /** Starts the retention of the sets again. */
  renew(ids: readonly string[]): Promise<void> {
    return this.#change(async (sets) => {
      for (const set of ids.flatMap((id) => sets.get(id) ?? []))
        await this.#write(sets, { ...set, savedMs: this.#options.clock.now() });
    });
  }

  /** Permanently deletes the sets. An unknown ID is no error. */
  purge(ids: readonly string[]): Promise<void> {
    return this.#change(async (sets) => {
      for (const id of ids) await this.#remove(sets, id);
    });
  }

  async purgeExpired(isKept = (_: SetSummary) => false): Promise<void> {
    const keyOf = ({ origin, savedMs }: SetSummary) => `${origin.id} ${savedMs}`;
    // A set that is dated in the future has no known age.
    const dated = this.list().filter(({ savedMs }) => savedMs <= this.#options.clock.now());
    this.#expiry.retainOnly(dated.map(keyOf));
    const expired = dated.filter((set) => this.#expiry.isExpired(keyOf(set), set.savedMs) && !isKept(set));
    if (expired.length > 0) await this.purge(expired.map(({ origin }) => origin.id));
  }

  /**
   * Purges until the threshold is no longer met: what is not data, then data in steps, the largest first, and databases
   * last. Data stays if all of it together holds no real space.
   */
  async reclaim(threshold: Threshold): Promise<void> {
    const { diskStats, directory, onLost } = this.#options;
    const helpfulBytes = async () => {
      const disk = await diskStats.fileSystem(directory);
      if (disk === undefined) return undefined;
      const observation = threshold.signal.endsWith(".inodesFree")
        ? { available: disk.freeInodes, capacity: disk.inodes }
        : { available: disk.availableBytes, capacity: disk.sizeBytes };
      if (observation.capacity === 0 || !isMet(threshold, observation, true)) return undefined;
      const shortage = { threshold, observation };
      return Math.min(realSpaceBytes(shortage), Math.max(availableBytesOf(shortage), negligibleBytes));
    };
    const isHelpful = async () => totalBytesOf(this.list()) >= ((await helpfulBytes()) ?? Number.POSITIVE_INFINITY);
    if (!(await isHelpful())) return;
    const stepBytes = totalBytesOf(this.list()) / 10;
    await this.#change(async (sets) => {
      for (const tier of [0, 1, 2]) {
        const giving = ({ files }: SetRecord) =>
          files.filter((file) => tier === (!isData(file) ? 0 : file.kind === "database" ? 2 : 1));
        for (;;) {
          const givers = [...sets.values()].filter((set) => giving(set).length > 0);
          const [set] = givers.sort((a, b) => totalBytesOf(giving(b)) - totalBytesOf(giving(a)));
          if (set === undefined || (tier > 0 && !(await isHelpful()))) break;
          const purged: FoundFile[] = [];
          let bytes = 0;
          for (const group of inSavingOrder(giving(set)).reverse()) {
            if (tier > 0 && bytes > stepBytes) break;
            bytes += totalBytesOf(group);
            purged.push(...group);
          }
          await this.#drop(sets, set, purged, pressureRefusal);
          await this.#sweep(sets);
          if (tier > 0) onLost(set.origin, `saved data was purged early, because ${pressureRefusal.message}`);
        }
      }
    });
  }

  async #drop(sets: Map<string, SetRecord>, set: SetRecord, dropped: readonly FoundFile[], why: Refusal) {
    const paths = new Set(dropped.map(({ path }) => path));
    const files = set.files.filter(({ path }) => !paths.has(path));
    const rest = { ...set, files, gaps: withGap(set.gaps, why, dropped, "was purged early") };
    await this.#write(sets, rest).catch(async (error: unknown) => {
      if (why !== pressureRefusal) throw error;
      // A full disk has room for the new record only once the contents are gone.
      await this.#sweep(sets.set(set.origin.id, rest));
      await this.#write(sets, rest);
    });
  }

  /** Runs one change at a time on all sets, the oldest first. Afterwards, deletes the contents that no set names. */
  #change(work: (sets: Map<string, SetRecord>) => Promise<void>): Promise<void> {
    return this.#mutex.run("", async () => {
      if (!this.#isLoaded) throw new Error(`${this.#options.directory} could not be read. Fix it, and restart Wherry`);
      const sets = new Map<string, SetRecord>();
      for (const { origin } of this.list())
        try {
          sets.set(origin.id, await this.#records.read(origin.id));
        } catch (error) {
          // An I/O error may pass, so it must not cause a deletion.
          if (error instanceof DiskError && error.code !== "ENOENT") throw error;
          this.#summaries.delete(origin.id);
          this.#options.onLost(origin, `their record is damaged: ${describeError(error)}`);
        }
      await work(sets).finally(() => this.#sweep(sets));
    });
  }

  #sweep(sets: ReadonlyMap<string, SetRecord>): Promise<void> {
    const all = [...sets.values()];
    const groups = [["", all] as const, ...Map.groupBy(all, ({ origin }) => appOf(origin))];
    this.#dataBytes = new Map(
      groups.map(([key, own]) => [key, spaceOf(own.flatMap(({ files }) => files.filter(isData)))]),
    );
    return this.#objects.retainOnly(new Allowance(all, []));
  }

  async #write(sets: Map<string, SetRecord>, set: SetRecord): Promise<void> {
    await this.#records.write(set);
    sets.set(set.origin.id, set);
    this.#summarize(set);
  }

  async #remove(sets: Map<string, SetRecord>, id: string): Promise<void> {
    if (!sets.has(id)) return;
    await this.#records.remove(id);
    sets.delete(id);
    this.#summaries.delete(id);
    // A record that came back after a power cut would name contents that are gone.
    await this.#options.disk.syncDirectory(`${this.#options.directory}/sets`);
  }

  #summarize({ files, tree: _, ...set }: SetRecord): void {
    const restoredCount = files.filter(({ isRestored }) => isRestored).length;
    const places = { places: placesOf(files), otherPlaces: otherPlacesOf(files) };
    const summary = { ...set, ...places, count: files.length, bytes: totalBytesOf(files), restoredCount };
    const hasFilesToPutBack = !set.origin.isReplaced && files.some((file) => needsPutBack(file) && !file.isRestored);
    this.#summaries.set(set.origin.id, { ...summary, hasFilesToPutBack });
  }
}
