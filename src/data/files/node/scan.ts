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
const sqlitePageBytes = 512;

export class Scanner {
  readonly #layers: Layers;
  readonly #clock: Clock;
  readonly #overlay: Overlay;
  readonly #limits: ScanLimits;
  /** What the content of each file was at the last scan. */
  #contents = new Map<string, { readonly changedMs: number; readonly kind: DataKind | undefined }>();

  constructor(layers: Layers, clock: Clock, overlay: Overlay, limits = defaultLimits) {
    this.#layers = layers;
    this.#clock = clock;
    this.#overlay = overlay;
    this.#limits = limits;
  }

  /** The container was created at `createdMs`, and had finished starting at `startEndMs`. */
  async scan(createdMs: number, startEndMs: number): Promise<Scan> {
    const deadlineMs = this.#clock.monotonicMs() + this.#limits.timeMs;
    const isLate = () => this.#clock.monotonicMs() > deadlineMs;
    const { entries, gaps } = await this.#walk(isLate);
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
      return [{ path, bytes, modifiedMs, mode, uid, gid, kind, journalOf, isFromStart }];
    };
    const files = (await mapInBatches([...entries], describe)).flat();
    for (const path of this.#contents.keys()) if (!entries.has(path)) this.#contents.delete(path);
    if (isLate()) gaps.push({ reason: "time", isData: true, message: "there was no time to look at every file" });
    return { files: await image.withPlaces(files.sort((a, b) => (a.path < b.path ? -1 : 1))), gaps };
  }

  /** Goes breadth first, so that a huge tree does not hide the database beside it. */
  async #walk(isLate: () => boolean): Promise<{ entries: Map<string, LayerEntry>; gaps: FilesGap[] }> {
    const limits = this.#limits;
    const entries = new Map<string, LayerEntry>();
    const directories = [""];
    let [leftCount, unreadableCount, isTooDeep] = [limits.entries, 0, false];
    for (const directory of directories) {
      if (leftCount < 0 || isLate()) break;
      const listed = await this.#layers.list(this.#overlay.directory, directory, leftCount + 1);
      for (const entry of listed ?? []) {
        if (--leftCount < 0) break;
        const path = `${directory}/${entry.name}`;
        if (entry.type === "file" && !isShellHistory(entry.name)) entries.set(path, entry);
        if (entry.type === "unreadable") unreadableCount++;
        if (entry.type !== "directory" || isSkippedDirectory(path)) continue;
        if (path.split("/").length > limits.depth) isTooDeep = true;
        else directories.push(path);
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
    return { entries, gaps };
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
