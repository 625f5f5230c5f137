/**
 * Stores the long-term history of Kubernetes Events on disk, in compressed segment files that are written atomically
 * and deleted when they expire.
 */
import { gunzipSync, gzipSync } from "node:zlib";
import type { Disk } from "../../env/disk.ts";
import { describeError, type Log } from "../../env/log.ts";
import { addOrMergeEvent, HistoryEvent } from "./history_event.ts";

export interface HistoryFilesOptions {
  readonly disk: Disk;
  readonly log: Log;
  readonly directory: string;
  readonly maxDays: number;
  readonly maxBytes: number;
}

interface Segment {
  readonly file: string;
  /** The times of the first and last writes that the file covers, in the format "20261219T093000Z". */
  readonly from: string;
  readonly to: string;
  /** The store revision when this file was written. The history contains all Events up to that revision. */
  readonly revision: number;
}

/**
 * The current day is compacted once it has more than `maxSegmentsPerDay` files. A day is never compacted if one of its
 * files has a size of `maxCompactionInputBytes` or more, because decompressing that file takes too much memory.
 */
const maxSegmentsPerDay = 24;
const maxCompactionInputBytes = 256 * 1024;
/** The limit on a file's decompressed size. It is far more than is ever written. */
const maxDecompressedBytes = 64 * 1024 * 1024;
/** When the history is trimmed, each namespace retains at least this many uncompressed bytes per day. */
const minQuotaBytes = 16 * 1024;
const dayMs = 86_400_000;

const formatTimestamp = (ms: number) => `${new Date(ms).toISOString().slice(0, 19).replace(/[-:]/g, "")}Z`;
const dayOf = (stamp: string) => stamp.slice(0, 8);

function parseSegmentName(file: string): Segment | undefined {
  const [, from, to, revision] = /^v1-(\d{8}T\d{6}Z)-(\d{8}T\d{6}Z)-(\d+)\.jsonl\.gz$/.exec(file) ?? [];
  return from === undefined || to === undefined ? undefined : { file, from, to, revision: Number(revision) };
}
const fileNameOf = ({ from, to, revision }: Omit<Segment, "file">) => `v1-${from}-${to}-${revision}.jsonl.gz`;

/**
 * Whether the file `other` has already been merged into the file `compacted`. Only compaction creates files that span a
 * time range (`from` differs from `to`), so no other file can supersede one.
 */
const supersedes = (compacted: Segment, other: Segment) =>
  compacted.file !== other.file &&
  compacted.from <= other.from &&
  compacted.to >= other.to &&
  compacted.revision >= other.revision &&
  compacted.from !== compacted.to;

export class HistoryFiles {
  readonly #options: HistoryFilesOptions;
  /** The past days to which the per-namespace quota has already been applied. */
  readonly #trimmedDays = new Set<string>();

  constructor(options: HistoryFilesOptions) {
    this.#options = options;
  }

  /** The store revision up to which the history is complete, or 0 if it is empty. */
  async revision(): Promise<number> {
    return (await this.#segments()).at(-1)?.revision ?? 0;
  }

  /**
   * Writes the events to a new file. They are durable when this resolves, and a power failure before that leaves the
   * existing history intact.
   */
  async write(events: readonly HistoryEvent[], revision: number, nowMs: number): Promise<void> {
    const { disk, directory } = this.#options;
    await disk.makeDirectory(directory);
    const rangeAt = (ms: number) => ({ from: formatTimestamp(ms), to: formatTimestamp(ms), revision });
    let ms = nowMs;
    while (await disk.exists(`${directory}/${fileNameOf(rangeAt(ms))}`)) ms += 1000;
    await this.#save(rangeAt(ms), events);
    await this.#compact(formatTimestamp(ms));
    await this.#trim(nowMs);
    await this.#deleteOldFiles(nowMs);
  }

  /** Returns the events since `sinceMs` for which `matches` is true, deduplicated. */
  async read(sinceMs: number, matches: (event: HistoryEvent) => boolean): Promise<Map<string, HistoryEvent>> {
    const found = new Map<string, HistoryEvent>();
    for (const segment of await this.#segments())
      if (segment.to >= formatTimestamp(sinceMs))
        for (const event of await this.#load(segment))
          if (event.lastMs >= sinceMs && matches(event)) addOrMergeEvent(found, event);
    return found;
  }

  async #listSegmentFiles(): Promise<Segment[]> {
    const { disk, directory } = this.#options;
    if (!(await disk.exists(directory))) return [];
    return (await disk.list(directory)).flatMap((file) => parseSegmentName(file) ?? []);
  }

  /**
   * Lists the segment files, oldest first. An interrupted compaction can leave its input files behind, so those are
   * skipped.
   */
  async #segments(): Promise<Segment[]> {
    const all = await this.#listSegmentFiles();
    const current = all.filter((segment) => !all.some((other) => supersedes(other, segment)));
    return current.sort((a, b) => (a.to < b.to ? -1 : a.to > b.to ? 1 : a.revision - b.revision));
  }

  async #save(range: Omit<Segment, "file">, events: readonly HistoryEvent[]): Promise<void> {
    const { disk, directory } = this.#options;
    const text = events.map((event) => `${JSON.stringify(event)}\n`).join("");
    await disk.writeFileAtomic(`${directory}/${fileNameOf(range)}`, gzipSync(text, { level: 9 }));
  }

  async #load({ file }: Segment): Promise<HistoryEvent[]> {
    const { disk, directory, log } = this.#options;
    try {
      const compressed = await disk.readFile(`${directory}/${file}`);
      const text = new TextDecoder().decode(gunzipSync(compressed, { maxOutputLength: maxDecompressedBytes }));
      return text.split("\n").flatMap((line) => (line === "" ? [] : [HistoryEvent.parse(JSON.parse(line))]));
    } catch (error) {
      log.warn("cannot read an event history file", { file, error: describeError(error) });
      return [];
    }
  }

  /** Compacts the files of each finished day into one, with a single line per distinct event. */
  async #compact(now: string): Promise<void> {
    const { disk, directory } = this.#options;
    const days = Map.groupBy(await this.#segments(), ({ to }) => dayOf(to));
    for (const [day, segments] of days) {
      const sizes = await Promise.all(segments.map(({ file }) => this.#size(file)));
      const smallSegments = segments.filter((_, at) => (sizes[at] ?? 0) < maxCompactionInputBytes);
      const first = smallSegments[0];
      const last = smallSegments.at(-1);
      if (first === undefined || last === undefined || first === last) continue;
      if (day === dayOf(now) && smallSegments.length <= maxSegmentsPerDay) continue;
      // Merge all of a day's files or none. A file that was left out could fall within the merged time range, and would
      // then be deleted as superseded.
      if (smallSegments.length !== segments.length) continue;
      const entries = new Map<string, HistoryEvent>();
      for (const segment of smallSegments)
        for (const event of await this.#load(segment)) addOrMergeEvent(entries, event);
      await this.#save({ from: first.from, to: last.to, revision: last.revision }, [...entries.values()]);
      for (const { file } of smallSegments) await disk.remove(`${directory}/${file}`);
    }
  }

  async #size(file: string): Promise<number> {
    const { disk, directory } = this.#options;
    const handle = await disk.open(`${directory}/${file}`);
    try {
      return await handle.size();
    } finally {
      await handle.close();
    }
  }

  /**
   * If the history exceeds its size limit, drops the events that exceed each namespace's daily quota. It starts with
   * the oldest day, and stops once the history fits. Otherwise, one noisy namespace could push the events of all other
   * namespaces out of the history.
   */
  async #trim(nowMs: number): Promise<void> {
    const { maxDays, maxBytes } = this.#options;
    const quotaBytes = Math.max(minQuotaBytes, maxBytes / maxDays / 4);
    const segments = (await this.#segments()).filter(({ to }) => to >= formatTimestamp(nowMs - maxDays * dayMs));
    let bytes = 0;
    for (const { file } of segments) bytes += await this.#size(file);
    for (const [day, daySegments] of Map.groupBy(segments, ({ to }) => dayOf(to))) {
      if (bytes <= maxBytes) return;
      if (this.#trimmedDays.has(day)) continue;
      const bytesByNamespace = new Map<string, number>();
      const countAndCheckQuota = (event: HistoryEvent) => {
        const total = (bytesByNamespace.get(event.namespace) ?? 0) + JSON.stringify(event).length;
        bytesByNamespace.set(event.namespace, total);
        return total <= quotaBytes;
      };
      for (const segment of daySegments.toReversed()) {
        const events = await this.#load(segment);
        const kept = events.toReversed().filter(countAndCheckQuota).reverse();
        if (kept.length === events.length) continue;
        bytes -= await this.#size(segment.file);
        await this.#save(segment, kept);
        bytes += await this.#size(segment.file);
      }
      if (day < dayOf(formatTimestamp(nowMs))) this.#trimmedDays.add(day);
    }
  }

  /** Deletes expired files. Also deletes the oldest files until the total size is within the limit. */
  async #deleteOldFiles(nowMs: number): Promise<void> {
    const { disk, directory, maxDays, maxBytes } = this.#options;
    const cutoff = formatTimestamp(nowMs - maxDays * dayMs);
    const kept = new Set<string>();
    let bytes = 0;
    for (const { file, to } of (await this.#segments()).reverse()) {
      bytes += await this.#size(file);
      if (to >= cutoff && bytes <= maxBytes) kept.add(file);
    }
    for (const file of await disk.list(directory))
      if (!kept.has(file) && (parseSegmentName(file) !== undefined || file.endsWith(".tmp")))
        await disk.remove(`${directory}/${file}`);
  }
}
