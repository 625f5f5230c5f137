/** Stores the rows of all apps in one file a day by the minute, and in one by the hour. See DESIGN.md. */
import { Buffer } from "node:buffer";
import { gunzipSync, gzipSync } from "node:zlib";
import { type Clock, sleep } from "../../env/clock.ts";
import type { Disk } from "../../env/disk.ts";
import { seriesRetentionDays } from "../../wherry_api/metrics/app_series.ts";
import type { SeriesSelection } from "./operations.ts";
import { dayMs, hourMs, minuteMs, type Row, RowSums } from "./rows.ts";

type Resolution = keyof typeof seriesRetentionDays;

interface Block {
  readonly lastMinute: number;
  readonly compressed: Uint8Array;
  /** The offset of the next block. */
  readonly end: number;
}

const headerBytes = 8;
const maxDecompressedBytes = 64 << 20;
const blocksBetweenYields = 25;

const dayOf = (ms: number) => new Date(ms).toISOString().slice(0, 10);

export class SeriesFiles {
  readonly #disk: Disk;
  readonly #clock: Clock;
  readonly #directory: string;
  readonly #maxBytes: number;
  /** Where the next block goes in the file that was written last. */
  #tail: { readonly path: string; readonly offset: number } | undefined;

  /** Calls must not overlap. */
  constructor({ disk, clock }: { readonly disk: Disk; readonly clock: Clock }, directory: string, maxBytes = 64 << 20) {
    this.#disk = disk;
    this.#clock = clock;
    this.#directory = directory;
    this.#maxBytes = maxBytes;
  }

  /** Appends rows of one day. It does not sync, so that an idle server writes little. */
  async append(rows: readonly Row[]): Promise<void> {
    const day = dayOf(rows[0]?.atMs ?? 0);
    const path = this.#pathOf("minutes", day);
    const offset = this.#tail?.path === path ? this.#tail.offset : await this.#endOfIntactBlocks(path);
    const block = encodeBlock(new RowSums(minuteMs).add(rows).rows);
    await this.#disk.makeDirectory(this.#directory);
    // The day's hours will be summed up again.
    await this.#disk.remove(this.#pathOf("hours", day));
    const file = await this.#disk.open(path, { create: true });
    try {
      await file.truncate(offset);
      await file.write(offset, block);
      this.#tail = { path, offset: offset + block.length };
    } finally {
      await file.close();
    }
  }

  /** Yields the rows that may be in the selection: at least those of its namespace, app and period. */
  async *read({ namespace, app, fromMs, toMs, stepMs }: SeriesSelection): AsyncGenerator<Row[]> {
    const prefix = `${JSON.stringify(app === undefined ? [namespace] : [namespace, app]).slice(0, -1)},`;
    const minutes = await this.#days("minutes");
    const hours = await this.#days("hours");
    for (const day of new Set([...hours, ...minutes])) {
      if (Date.parse(day) >= toMs || Date.parse(day) + dayMs <= fromMs) continue;
      const usesHours = hours.includes(day) && (stepMs % hourMs === 0 || !minutes.includes(day));
      yield* this.#rowsOf(this.#pathOf(usesHours ? "hours" : "minutes", day), prefix, fromMs);
    }
  }

  /** Yields the minutes of all apps, at least those since `fromMs`, which must be less than a day ago. */
  async *readSince(fromMs: number): AsyncGenerator<Row[]> {
    for (const day of await this.#days("minutes"))
      if (day >= dayOf(fromMs)) yield* this.#rowsOf(this.#pathOf("minutes", day), "[", fromMs);
  }

  /** Sums up the hours of each day that has ended, and deletes the files that have expired or exceed the limit. */
  async maintain(): Promise<void> {
    const nowMs = this.#clock.now();
    const summedDays = await this.#days("hours");
    for (const day of await this.#days("minutes")) {
      if (day >= dayOf(nowMs) || summedDays.includes(day)) continue;
      const sums = new RowSums(hourMs);
      for await (const rows of this.#rowsOf(this.#pathOf("minutes", day), "[", 0)) sums.add(rows);
      const hours = Map.groupBy(sums.rows, ({ atMs }) => Math.floor(atMs / hourMs));
      await this.#disk.writeFileAtomic(this.#pathOf("hours", day), Buffer.concat([...hours.values()].map(encodeBlock)));
    }
    let bytes = 0;
    // Hours come first, so the oldest minutes are the first to go.
    for (const resolution of ["hours", "minutes"] as const)
      for (const day of (await this.#days(resolution)).reverse()) {
        const path = this.#pathOf(resolution, day);
        const file = await this.#disk.open(path, { readOnly: true });
        bytes += await file.size().finally(() => file.close());
        if (bytes <= this.#maxBytes && day >= dayOf(nowMs - seriesRetentionDays[resolution] * dayMs)) continue;
        await this.#disk.remove(path);
        this.#tail = undefined;
      }
  }

  #pathOf(resolution: Resolution, day: string): string {
    return `${this.#directory}/v1-${resolution}-${day}`;
  }

  async #days(resolution: Resolution): Promise<string[]> {
    const files = (await this.#disk.exists(this.#directory)) ? await this.#disk.list(this.#directory) : [];
    return files.flatMap((file) => new RegExp(`^v1-${resolution}-([\\d-]{10})$`).exec(file)?.[1] ?? []);
  }

  async *#rowsOf(path: string, prefix: string, fromMs: number): AsyncGenerator<Row[]> {
    const blocks = blocksOf(await this.#disk.readFile(path));
    for (const [index, block] of blocks.filter(({ lastMinute }) => (lastMinute + 1) * minuteMs > fromMs).entries()) {
      // The store and the API share this thread.
      if (index % blocksBetweenYields === blocksBetweenYields - 1) await sleep(this.#clock, 0);
      yield decodeBlock(block, prefix) ?? [];
    }
  }

  /** A power cut or a full disk can leave half a block at the end. */
  async #endOfIntactBlocks(path: string): Promise<number> {
    if (!(await this.#disk.exists(path))) return 0;
    return (
      blocksOf(await this.#disk.readFile(path)).findLast((block) => decodeBlock(block, "[") !== undefined)?.end ?? 0
    );
  }
}

function encodeBlock(rows: readonly Row[]): Uint8Array {
  const lines = rows.map(({ namespace, app, name, atMs, totals }) =>
    JSON.stringify([namespace, app, name, atMs, totals]),
  );
  // Sorted lines compress better.
  const compressed = gzipSync(`\n${lines.sort().join("\n")}\n`);
  const header = Buffer.alloc(headerBytes);
  header.writeUInt32LE(compressed.length);
  header.writeUInt32LE(Math.floor(rows.reduce((last, { atMs }) => Math.max(last, atMs), 0) / minuteMs), 4);
  return Buffer.concat([header, compressed]);
}

function blocksOf(bytes: Uint8Array): Block[] {
  const file = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  const blocks: Block[] = [];
  for (let at = 0; at + headerBytes < file.length;) {
    const end = at + headerBytes + file.readUInt32LE(at);
    if (end === at + headerBytes || end > file.length) break;
    blocks.push({ lastMinute: file.readUInt32LE(at + 4), compressed: file.subarray(at + headerBytes, end), end });
    at = end;
  }
  return blocks;
}

/** Parses only the lines that begin with `prefix`. Returns undefined if the block is damaged. */
function decodeBlock({ compressed }: Block, prefix: string): Row[] | undefined {
  try {
    const text = gunzipSync(compressed, { maxOutputLength: maxDecompressedBytes });
    const rows: Row[] = [];
    for (let at = text.indexOf(`\n${prefix}`); at >= 0; at = text.indexOf(`\n${prefix}`, at + 1)) {
      // gzip's checksum has shown that `encodeBlock` wrote this line.
      const [namespace, app, name, atMs, totals] = JSON.parse(text.toString("utf8", at, text.indexOf("\n", at + 1)));
      rows.push({ namespace, app, name, atMs, totals });
    }
    return rows;
  } catch {
    return undefined;
  }
}
