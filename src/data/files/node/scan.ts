/** Finds the files that one container has written, and the data among them. */
import type { Clock } from "../../../env/clock.ts";
import type { DataKind, FilesGap } from "../../../wherry_api/storage/app_files.ts";
import { databaseOfJournal, dataKindOf, isJournal, isShellHistory, isSkippedDirectory } from "./content.ts";
import { ImageContents } from "./image_contents.ts";
import { type LayerEntry, type Layers, mapInBatches, type Overlay, readHead } from "./layers.ts";
import type { FoundFile } from "./records.ts";

export interface Scan {
  /** Sorted by path. */
  readonly files: readonly FoundFile[];
  readonly gaps: readonly FilesGap[];
}

export interface ScanLimits {
  readonly entries: number;
  readonly depth: number;
  readonly timeMs: number;
}

const defaultLimits: ScanLimits = { entries: 50_000, depth: 40, timeMs: 60_000 };
const maxNamedCount = 5;
const skippedName = "is named like a directory for temporary files, caches or logs";
const sqlitePageBytes = 512;

export class Scanner {
  readonly #layers: Layers;
  readonly #clock: Clock;
  readonly #overlay: Overlay;
  readonly #limits: ScanLimits;
  /** What the content of each file was at the last scan. */
  #contents = new Map<string, { readonly changedMs: number; readonly kind: DataKind | undefined }>();
  /** The ctime of each directory of the last complete scan, parents first. */
  #directories: ReadonlyMap<string, number | undefined> | undefined;
  /** Whether the latest scan has found data, even if it is unfinished. */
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

  /** The container was created at `createdMs`, and had finished starting at `startEndMs`. */
  async scan(createdMs: number, startEndMs: number): Promise<Scan> {
    const deadlineMs = this.#clock.monotonicMs() + this.#limits.timeMs;
    const isLate = () => this.#clock.monotonicMs() > deadlineMs;
    [this.#directories, this.hasMetData] = [undefined, false];
    const { entries, gaps, directories, skipped } = await this.#walk(isLate);
    const image = new ImageContents(this.#layers, this.#overlay.lowerDirectories);
    const databases = await this.#databasesWithJournals(entries);
    const describe = async ([path, entry]: readonly [string, LayerEntry]): Promise<FoundFile[]> => {
      const { bytes, modifiedMs, changedMs, mode, uid, gid } = entry;
      const named = databaseOfJournal(path);
      const journalOf = named !== undefined && databases.has(named) ? named : undefined;
      const isJournaled = databases.has(journalOf ?? path);
      // chown, chmod and opening for writing copy a file up from the image, with its time.
      if (!isJournaled && modifiedMs < createdMs && !isLate() && (await image.hasSame(path, entry))) return [];
      const isFromStart = changedMs <= startEndMs;
      // Docker makes an empty file for each file that it mounts.
      if (isFromStart && bytes === 0 && !isJournaled) return [];
      const mayBeData = bytes > 0 && (!isFromStart || bytes % sqlitePageBytes === 0) && !isLate();
      const content = isJournaled ? "database" : mayBeData ? await this.#kindOf(path, entry) : undefined;
      const kind = isFromStart && content !== "database" ? undefined : content;
      this.hasMetData ||= kind !== undefined;
      return [{ path, bytes, modifiedMs, mode, uid, gid, kind, journalOf, isFromStart }];
    };
    const files = (await mapInBatches([...entries], describe)).flat();
    for (const path of this.#contents.keys()) if (!entries.has(path)) this.#contents.delete(path);
    if (isLate()) gaps.push({ reason: "time", isData: true, message: "there was no time to look at every file" });
    const placed = await image.withPlaces(files.sort((a, b) => (a.path < b.path ? -1 : 1)));
    // Among uploads, a directory with such a name may be a user's.
    const places = [...new Set(placed.flatMap(({ place }) => (place?.isBesideCode === false ? `${place.path}/` : [])))];
    for (const path of skipped.filter((one) => places.some((place) => one.startsWith(place))).slice(0, maxNamedCount))
      gaps.push({ reason: "entries", isData: false, message: `${path} is left out, because it ${skippedName}` });
    if (!isLate()) this.#directories = directories;
    return { files: placed, gaps };
  }

  /** Goes breadth first, so that a huge tree does not hide the database beside it. */
  async #walk(isLate: () => boolean) {
    const limits = this.#limits;
    const entries = new Map<string, LayerEntry>();
    const directories = new Map([["", await this.#layers.changedMs(this.#overlay.directory, "")]]);
    const skipped: string[] = [];
    let [leftCount, unreadableCount, isTooDeep] = [limits.entries, 0, false];
    for (const directory of directories.keys()) {
      if (leftCount < 0 || isLate()) break;
      const listed = await this.#layers.list(this.#overlay.directory, directory, leftCount + 1);
      for (const entry of listed ?? []) {
        if (--leftCount < 0) break;
        const path = `${directory}/${entry.name}`;
        if (entry.type === "file" && !isShellHistory(entry.name)) entries.set(path, entry);
        if (entry.type === "unreadable") unreadableCount++;
        if (entry.type !== "directory") continue;
        if (isSkippedDirectory(path)) skipped.push(path);
        else if (path.split("/").length > limits.depth) isTooDeep = true;
        else directories.set(path, entry.changedMs);
      }
    }
    const gaps: FilesGap[] = [];
    if (leftCount < 0 || isTooDeep) {
      const message = `only ${limits.entries} files and directories were looked at, at most ${limits.depth} levels deep`;
      gaps.push({ reason: "entries", isData: true, message });
    }
    if (unreadableCount > 0) {
      const message = "some files cannot be read, or have names that are not UTF-8";
      gaps.push({ reason: "unreadable", isData: true, count: unreadableCount, message });
    }
    return { entries, gaps, directories, skipped };
  }

  /** Leaves out a database of the image that was only opened: its journals are empty. */
  async #databasesWithJournals(entries: ReadonlyMap<string, LayerEntry>): Promise<Set<string>> {
    const databases = new Set<string>();
    for (const [path, { bytes }] of entries) {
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
