/** Finds the files that one container has written, and the data among them. See "The rule" in ../DESIGN.md. */
import type { Clock } from "../../../env/clock.ts";
import type { DataKind, FilesGap } from "../../../wherry_api/storage/app_files.ts";
import {
  databaseOfJournal,
  dataKindOf,
  hsqldbSuffixes,
  isJournal,
  isPidFile,
  isProcessId,
  isSkippedDirectory,
  storeOf,
} from "./content.ts";
import { ImageContents, type UnplacedFile } from "./image_contents.ts";
import { type LayerEntry, type Layers, mapInBatches, type Overlay, readHead } from "./layers.ts";
import { findInstalled } from "./packages.ts";
import { ancestorsOf } from "./paths.ts";
import { type FoundFile, needsPutBack, returningOf, type TreeEntry } from "./records.ts";
import { type Walk, walk } from "./walk.ts";

export interface Scan {
  /** Sorted by path. */
  readonly files: readonly FoundFile[];
  /** The directories and links that come back with the files, parents first. */
  readonly tree?: readonly TreeEntry[] | undefined;
  readonly gaps: readonly FilesGap[];
}

export interface ContainerHistory {
  readonly createdMs: number;
  /** When it had finished starting. */
  readonly startEndMs: number;
  /** The paths that an earlier container had changed after its start, and that Wherry has put back. */
  readonly inherited?: readonly string[] | undefined;
  /** The databases and directories that Wherry has put back as data. They stay data, whatever a start does to them. */
  readonly inheritedPlaces?: readonly string[] | undefined;
}

export interface ScanLimits {
  readonly entries: number;
  readonly depth: number;
  readonly timeMs: number;
}

const defaultLimits: ScanLimits = { entries: 50_000, depth: 40, timeMs: 60_000 };
/** How far the skipped directories are searched for databases. A cache can have millions of files. */
const maxSearchedEntries = 5000;
const sqlitePageBytes = 512;

type Entries = ReadonlyMap<string, LayerEntry>;

const filesIn = (entries: Entries) => [...entries].filter(([, { type }]) => type === "file");
const mayBeDatabase = ({ bytes }: LayerEntry) => bytes > 0 && bytes % sqlitePageBytes === 0;
const byPath = (a: { readonly path: string }, b: { readonly path: string }) => (a.path < b.path ? -1 : 1);

interface DescribeOptions {
  readonly image: ImageContents;
  readonly createdMs: number;
  readonly onlyDatabases: boolean;
  isFromStart(path: string, entry: LayerEntry, database?: string): boolean;
  isLate(): boolean;
}

export class Scanner {
  readonly #layers: Layers;
  readonly #clock: Clock;
  readonly #overlay: Overlay;
  readonly #limits: ScanLimits;
  /** What the content of each file was at the last scan. */
  #contents = new Map<string, { readonly changedMs: number; readonly kind: DataKind | undefined }>();
  /** The ctime of each directory of the last complete scan, parents first. */
  #directories: ReadonlyMap<string, number | undefined> | undefined;
  /** Whether the latest scan has found a database or an upload, even if it is unfinished. */
  hasMetData = false;

  constructor(layers: Layers, clock: Clock, overlay: Overlay, limits = defaultLimits) {
    this.#layers = layers;
    this.#clock = clock;
    this.#overlay = overlay;
    this.#limits = limits;
  }

  /** Whether a file may have been added or removed since the last scan. It costs one call for each directory. */
  async hasChanged(): Promise<boolean> {
    // A directory that became a link has changed its parent, so nothing below it is asked for.
    for (const [path, changedMs] of this.#directories ?? [])
      if (changedMs === undefined || changedMs !== (await this.#layers.changedMs(this.#overlay.directory, path)))
        return true;
    return this.#directories === undefined;
  }

  async scan(history: ContainerHistory): Promise<Scan> {
    const { directory: layer, lowerDirectories } = this.#overlay;
    const deadlineMs = this.#clock.monotonicMs() + this.#limits.timeMs;
    const isLate = () => this.#clock.monotonicMs() > deadlineMs;
    const walkBelow = (roots: Iterable<string>, maxEntries: number, skips = (_: string) => false) =>
      walk(this.#layers, layer, roots, { maxEntries, maxDepth: this.#limits.depth, isLate, skips });
    const inherited = new Set(history.inherited);
    const inheritedPlaces = new Set(history.inheritedPlaces);
    const isInstalled = await findInstalled(this.#layers, layer, history);
    const isMadeByStart = (path: string, entry: LayerEntry) =>
      (entry.changedMs <= history.startEndMs || isInstalled(path, entry)) && !inherited.has(path);
    const isFromStart = (path: string, entry: LayerEntry, database = path) =>
      isMadeByStart(path, entry) && ![...ancestorsOf(path), database].some((one) => inheritedPlaces.has(one));
    const image = new ImageContents(this.#layers, lowerDirectories);
    const describe = (entries: Entries, onlyDatabases = false) =>
      this.#describe(entries, { image, createdMs: history.createdMs, isFromStart, isLate, onlyDatabases });
    this.#directories = undefined;
    this.hasMetData = false;

    const rootChangedMs = await this.#layers.changedMs(layer, "");
    const main = await walkBelow([""], this.#limits.entries, isSkippedDirectory);
    const searched = await walkBelow(main.skipped.keys(), maxSearchedEntries);
    const found = [...(await describe(main.entries)), ...(await describe(searched.entries, true))];
    const { files: placed, directoryOf, isInStore } = await image.withPlaces(found);

    // A directory with data is taken whole, so that no store comes back in part.
    const skippedInData = [...main.skipped.keys()].filter(directoryOf);
    const skippedStores = [...searched.entries.keys()].filter((path) => directoryOf(path)?.path === path);
    const rest = await walkBelow([...skippedInData, ...skippedStores], this.#limits.entries - main.entries.size);
    const locksInData = [...filesIn(main.locks), ...filesIn(rest.locks)].filter(([path]) => directoryOf(path));
    const locks = await this.#withoutProcessIds(new Map(locksInData), isMadeByStart);
    const placedPaths = new Set(placed.map(({ path }) => path));
    const others = (await describe(new Map([...rest.entries, ...locks])))
      .filter(({ path }) => !placedPaths.has(path))
      .map(({ database: _, ...file }) => file);
    const written = [...placed, ...others].map((file): FoundFile => {
      const place = file.place === undefined ? directoryOf(file.path) : undefined;
      if (place !== undefined) return { ...file, place, kind: isInStore(file.path) ? "database" : file.kind };
      const entry = main.entries.get(file.path);
      return entry !== undefined && isInstalled(file.path, entry) ? { ...file, isInstalled: true } : file;
    });
    // An empty file is a mount point or a marker, and matters only if the files are put back.
    const files = written.some(needsPutBack) ? written : written.filter(({ bytes }) => bytes > 0);

    const entries = new Map([...main.entries, ...main.skipped, ...searched.entries, ...rest.entries]);
    const needed = new Set(returningOf(files).flatMap(({ path }) => ancestorsOf(path)));
    const tree = [...entries].flatMap(([path, entry]): TreeEntry[] => {
      const { type, mode, uid, gid, target } = entry;
      if (type === "file" || needed.size === 0) return [];
      const isWritten = main.entries.has(path) && !(isFromStart(path, entry) && isInstalled(path, entry));
      return isWritten || needed.has(path) || directoryOf(path) ? [{ path, mode, uid, gid, target }] : [];
    });
    for (const path of this.#contents.keys()) if (!entries.has(path)) this.#contents.delete(path);
    const gaps = this.#gapsOf([main, rest]);
    if (isLate()) gaps.push({ reason: "time", isData: true, message: "there was no time to look at every file" });
    else {
      const directories = [...main.entries].filter(([, { type }]) => type === "directory");
      const times = directories.map(([path, { changedMs }]) => [path, changedMs] as const);
      this.#directories = new Map([["", rootChangedMs], ...times]);
    }
    return { files: files.sort(byPath), tree: tree.sort(byPath), gaps };
  }

  /** If a process ID came back, the next process could take it for a running one's. Other locks may mark an event. */
  async #withoutProcessIds(locks: Entries, isMadeByStart: DescribeOptions["isFromStart"]): Promise<Entries> {
    const kept = new Map<string, LayerEntry>();
    for (const [path, entry] of locks) {
      if (isPidFile(path)) continue;
      if (isMadeByStart(path, entry) && isProcessId(await readHead(this.#layers, this.#overlay.directory, path)))
        continue;
      kept.set(path, entry);
    }
    return kept;
  }

  #gapsOf(walks: readonly Walk[]): FilesGap[] {
    const { entries, depth } = this.#limits;
    const gaps: FilesGap[] = [];
    if (walks.some(({ isCut }) => isCut)) {
      const message = `only ${entries} files and directories were looked at, at most ${depth} levels deep`;
      gaps.push({ reason: "entries", isData: true, message });
    }
    const count = walks.reduce((sum, { unreadableCount }) => sum + unreadableCount, 0);
    const message = "some files cannot be read, or have names that are not UTF-8";
    if (count > 0) gaps.push({ reason: "unreadable", isData: true, count, message });
    return gaps;
  }

  async #describe(
    entries: Entries,
    { image, createdMs, isFromStart: hasStartTime, isLate, onlyDatabases }: DescribeOptions,
  ): Promise<UnplacedFile[]> {
    const databases = await this.#databasesWithJournals(entries);
    const scripts = await this.#hsqldbScripts(entries);
    const describe = async ([path, entry]: readonly [string, LayerEntry]): Promise<UnplacedFile[]> => {
      const { bytes, modifiedMs, mode, uid, gid } = entry;
      const named = databaseOfJournal(path);
      const journalOf = named !== undefined && databases.has(named) ? named : undefined;
      const isJournaled = databases.has(journalOf ?? path);
      const database = journalOf ?? scripts.get(path);
      const isDatabase = isJournaled || scripts.has(path) || storeOf(path) !== undefined;
      if (onlyDatabases && !isDatabase && !mayBeDatabase(entry)) return [];
      // chown, chmod and opening for writing copy a file up from the image, with its time.
      if (!isJournaled && modifiedMs < createdMs && !isLate() && (await image.hasSame(path, entry))) return [];
      // A reader makes an empty log, and changes the shared memory.
      const isFromReader = named !== undefined && entries.has(named) && (bytes === 0 || path.endsWith("-shm"));
      const isFromStart = isFromReader || hasStartTime(path, entry, database);
      const isRead = !isDatabase && !isLate() && (isFromStart ? mayBeDatabase(entry) : bytes > 0);
      const signature = isRead ? await this.#kindOf(path, entry) : undefined;
      const content = isDatabase ? "database" : signature;
      if (onlyDatabases && content !== "database") return [];
      const kind = isFromStart && content !== "database" ? undefined : content;
      this.hasMetData ||= kind !== undefined;
      return [{ path, bytes, modifiedMs, mode, uid, gid, kind, journalOf, database, isFromStart }];
    };
    return (await mapInBatches(filesIn(entries), describe)).flat();
  }

  /** Leaves out a database of the image that was only opened: its journals are empty. */
  async #databasesWithJournals(entries: Entries): Promise<Set<string>> {
    const databases = new Set<string>();
    for (const [path, { bytes }] of filesIn(entries)) {
      const database = databaseOfJournal(path) ?? "";
      const entry = entries.get(database);
      if (entry === undefined || bytes === 0 || path.endsWith("-shm")) continue;
      const isDatabase = (await this.#kindOf(database, entry)) === "database";
      if (isDatabase || isJournal(await readHead(this.#layers, this.#overlay.directory, path))) databases.add(database);
    }
    return databases;
  }

  /** Maps each file of an HSQLDB database to its script. */
  async #hsqldbScripts(entries: Entries): Promise<Map<string, string>> {
    const scripts = new Map<string, string>();
    for (const [path, entry] of filesIn(entries)) {
      const name = /^(.+)\.properties$/s.exec(path)?.[1];
      if (name === undefined || (await this.#kindOf(path, entry)) !== "database") continue;
      for (const suffix of hsqldbSuffixes) scripts.set(name + suffix, `${name}.script`);
    }
    return scripts;
  }

  async #kindOf(path: string, { changedMs }: LayerEntry): Promise<DataKind | undefined> {
    const known = this.#contents.get(path);
    if (known?.changedMs === changedMs) return known.kind;
    const kind = dataKindOf(path, await readHead(this.#layers, this.#overlay.directory, path));
    this.#contents.set(path, { changedMs, kind });
    return kind;
  }
}
