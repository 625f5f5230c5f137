/** Finds the files that one container has written, and the data among them. See "The rule" in ../DESIGN.md. */
import type { Clock } from "../../../env/clock.ts";
import type { DataKind, FilesGap } from "../../../wherry_api/storage/app_files.ts";
import { databaseOfJournal, dataKindOf, isJournal, isSkippedDirectory } from "./content.ts";
import { ImageContents } from "./image_contents.ts";
import { type LayerEntry, type Layers, mapInBatches, type Overlay, readHead } from "./layers.ts";
import { ancestorsOf } from "./paths.ts";
import { type FoundFile, returningOf, type TreeEntry } from "./records.ts";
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
  isFromStart(path: string, entry: LayerEntry): boolean;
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
    const isFromStart = (path: string, { changedMs }: LayerEntry) =>
      changedMs <= history.startEndMs && !inherited.has(path);
    const image = new ImageContents(this.#layers, lowerDirectories);
    const describe = (entries: Entries, onlyDatabases = false) =>
      this.#describe(entries, { image, createdMs: history.createdMs, isFromStart, isLate, onlyDatabases });
    this.#directories = undefined;
    this.hasMetData = false;

    const rootChangedMs = await this.#layers.changedMs(layer, "");
    const main = await walkBelow([""], this.#limits.entries, isSkippedDirectory);
    const searched = await walkBelow(main.skipped.keys(), maxSearchedEntries);
    const found = [...(await describe(main.entries)), ...(await describe(searched.entries, true))];
    const { files: placed, directoryOf } = await image.withPlaces(found);

    // A directory with data is taken whole, so that no store comes back in part.
    const skippedInData = [...main.skipped.keys()].filter(directoryOf);
    const rest = await walkBelow(skippedInData, this.#limits.entries - main.entries.size);
    const placedPaths = new Set(placed.map(({ path }) => path));
    const others = (await describe(rest.entries)).filter(({ path }) => !placedPaths.has(path));
    const files = [...placed, ...others].flatMap((file): FoundFile[] => {
      const directory = file.place === undefined ? directoryOf(file.path) : undefined;
      if (directory !== undefined) return [{ ...file, place: { path: directory, isBesideCode: false } }];
      // Docker makes an empty file for each file that it mounts.
      return file.isFromStart && file.bytes === 0 && file.place === undefined ? [] : [file];
    });

    const entries = new Map([...main.entries, ...main.skipped, ...searched.entries, ...rest.entries]);
    const needed = new Set(returningOf(files).flatMap(({ path }) => ancestorsOf(path)));
    const tree = [...entries].flatMap(([path, entry]): TreeEntry[] => {
      const { type, mode, uid, gid, target } = entry;
      if (type === "file" || needed.size === 0) return [];
      const isChanged = main.entries.has(path) && !isFromStart(path, entry);
      return isChanged || needed.has(path) || directoryOf(path) ? [{ path, mode, uid, gid, target }] : [];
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
  ): Promise<FoundFile[]> {
    const databases = await this.#databasesWithJournals(entries);
    const describe = async ([path, entry]: readonly [string, LayerEntry]): Promise<FoundFile[]> => {
      const { bytes, modifiedMs, mode, uid, gid } = entry;
      const named = databaseOfJournal(path);
      const journalOf = named !== undefined && databases.has(named) ? named : undefined;
      const isJournaled = databases.has(journalOf ?? path);
      if (onlyDatabases && !isJournaled && !mayBeDatabase(entry)) return [];
      // chown, chmod and opening for writing copy a file up from the image, with its time.
      if (!isJournaled && modifiedMs < createdMs && !isLate() && (await image.hasSame(path, entry))) return [];
      // A reader makes an empty log, and changes the shared memory.
      const isFromReader = named !== undefined && entries.has(named) && (bytes === 0 || path.endsWith("-shm"));
      const isFromStart = isFromReader || hasStartTime(path, entry);
      const isRead = !isLate() && (isFromStart ? mayBeDatabase(entry) : bytes > 0);
      const content = isJournaled ? "database" : isRead ? await this.#kindOf(path, entry) : undefined;
      if (onlyDatabases && content !== "database") return [];
      const kind = isFromStart && content !== "database" ? undefined : content;
      this.hasMetData ||= kind !== undefined;
      return [{ path, bytes, modifiedMs, mode, uid, gid, kind, journalOf, isFromStart }];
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

  async #kindOf(path: string, { changedMs }: LayerEntry): Promise<DataKind | undefined> {
    const known = this.#contents.get(path);
    if (known?.changedMs === changedMs) return known.kind;
    const kind = dataKindOf(path, await readHead(this.#layers, this.#overlay.directory, path));
    this.#contents.set(path, { changedMs, kind });
    return kind;
  }
}
