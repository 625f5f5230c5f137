import type { Clock, Timer } from "../../env/clock.ts";
import { type Disk, DiskError, type DiskFile } from "../../env/disk.ts";
import type { Log } from "../../env/log.ts";
import type { Random } from "../../env/random.ts";
import type { Entry, HardState } from "../../raft/types.ts";
import { ByteWriter } from "../bytes.ts";
import { StoreError } from "../store.ts";
import {
  type Batch,
  encodeBatch,
  encodeSegmentHeader,
  finishRecord,
  firstRecordOffset,
  recordHeaderBytes,
  recordSizeFor,
  type SegmentHeader,
} from "./format.ts";
import { type RecoveredSegment, readSegments, replayBatches, segmentPath, zeroTornTail } from "./recovery.ts";
import { SyncMetrics } from "./sync_metrics.ts";

export interface WalOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
  readonly directory: string;
  /** The size of a segment. A record may be at most half this size. */
  readonly segmentBytes: number;
  /** Returns the cluster and member IDs for a new log. An existing log has them in its segment headers. */
  readonly identity: () => { readonly clusterId: bigint; readonly memberId: bigint };
  /** The position of the loaded snapshot. Entries up to it are not needed. */
  readonly snapshot: { readonly index: number; readonly term: number };
  /** Records sync latency. If absent, the WAL creates its own. */
  readonly syncMetrics?: SyncMetrics;
}

export interface WalContents {
  readonly wal: Wal;
  readonly clusterId: bigint;
  readonly memberId: bigint;
  readonly hardState: HardState;
  /** The consecutive entries after the snapshot. */
  readonly entries: readonly Entry[];
}

interface Segment {
  readonly header: SegmentHeader;
  readonly file: DiskFile;
  readonly size: number;
  /** The highest entry index in the segment, or 0 if it has no entries. */
  lastIndex: number;
  /** Whether it holds at least one durable record. */
  holdsRecords: boolean;
}

/** The retry interval for a write that failed because the disk was full. */
const fullDiskRetryMs = 500;
/** The space that is reserved for Raft's own records, such as this member's vote. Client writes may not use it. */
const reservedBytes = 4096;

/**
 * The write-ahead log. Each group commit is one record and one fdatasync (see format.ts). The next segment is always
 * allocated, zeroed and synced in advance. So an append changes no file metadata, and a full disk is detected before a
 * proposal is admitted (`checkSpace`) rather than in the middle of a write.
 *
 * A failed write is retried only if the disk was full. A failed sync is never retried, because it is unknown which data
 * reached the disk. After a failed sync, the current `append` and all later ones throw.
 */
export class Wal {
  readonly syncMetrics: SyncMetrics;
  readonly #options: WalOptions;
  readonly #identity: { readonly clusterId: bigint; readonly memberId: bigint };
  readonly #writer = new ByteWriter(64 * 1024);
  /** All segments, oldest first, the current one last. */
  readonly #segments: Segment[];
  #current: Segment;
  /** The preallocated next segment. */
  #spare: Segment | undefined;
  #sparePreparation: Promise<void> | undefined;
  #retryTimer: Timer | undefined;
  #offset: number;
  #sequence: number;
  #full = false;
  #failure: Error | undefined;
  #closed = false;

  static async open(options: WalOptions): Promise<WalContents> {
    const { disk, directory } = options;
    await disk.makeDirectory(directory);
    const recovered = await readSegments(disk, directory);
    const first = recovered.segments[0];
    const identity = first?.header ?? options.identity();
    const { hardState, entries } = replayBatches(recovered.segments, options.snapshot, directory);
    await zeroTornTail(disk, directory, recovered, options.log);
    for (const path of recovered.leftovers) await disk.remove(path);
    const wal = await Wal.#start(options, identity, recovered.segments);
    return { wal, clusterId: identity.clusterId, memberId: identity.memberId, hardState, entries };
  }

  static async #start(
    options: WalOptions,
    identity: { readonly clusterId: bigint; readonly memberId: bigint },
    recovered: readonly RecoveredSegment[],
  ): Promise<Wal> {
    const segments: Segment[] = [];
    for (const { header, size, batches } of recovered) {
      const file = await options.disk.open(segmentPath(options.directory, header.number));
      segments.push({ header, file, size, lastIndex: lastIndexOf(batches), holdsRecords: batches.length > 0 });
    }
    // The current segment is the last one with records. An empty segment after it is the preallocated next segment
    // (`spare`).
    let currentIndex = 0;
    recovered.forEach((segment, at) => {
      if (segment.batches.length > 0) currentIndex = at;
    });
    let current = segments[currentIndex];
    if (current === undefined) {
      current = await createSegment(options, identity, 1);
      segments.push(current);
    }
    const recoveredCurrent = recovered[currentIndex];
    const spare = segments[currentIndex + 1];
    const wal = new Wal(
      options,
      identity,
      segments.slice(0, currentIndex + 1),
      current,
      spare,
      recoveredCurrent?.end ?? firstRecordOffset,
      recovered.reduce((sequence, segment) => segment.lastSequence ?? sequence, 0),
    );
    // The recovered data may be only in the page cache, so sync it. A sync alone is not enough if the previous
    // process's last sync failed, because the kernel then marked the unwritten pages as clean. So first write the last
    // record again, which makes those pages dirty.
    if (recoveredCurrent !== undefined) {
      const { lastRecordOffset, end } = recoveredCurrent;
      if (end > lastRecordOffset)
        await current.file.write(lastRecordOffset, await current.file.read(lastRecordOffset, end - lastRecordOffset));
    }
    await current.file.sync();
    await options.disk.syncDirectory(options.directory);
    if (spare === undefined) wal.#prepareSpare();
    return wal;
  }

  private constructor(
    options: WalOptions,
    identity: { readonly clusterId: bigint; readonly memberId: bigint },
    segments: Segment[],
    current: Segment,
    spare: Segment | undefined,
    offset: number,
    sequence: number,
  ) {
    this.syncMetrics = options.syncMetrics ?? new SyncMetrics(options.clock);
    this.#options = options;
    this.#identity = identity;
    this.#segments = segments;
    this.#current = current;
    this.#spare = spare;
    this.#offset = offset;
    this.#sequence = sequence;
  }

  /** Whether the last attempt to write or allocate failed for lack of space. */
  get isFull(): boolean {
    return this.#full;
  }

  get bytesOnDisk(): number {
    return this.#segments.reduce((sum, segment) => sum + segment.size, this.#spare?.size ?? 0);
  }

  /** The maximum size of a batch's entries, including their overhead. */
  get maxBatchBytes(): number {
    return Math.floor((this.#options.segmentBytes - firstRecordOffset) / 2) - recordHeaderBytes - 128;
  }

  /** The size of the largest entry that the log can store. */
  get maxEntryBytes(): number {
    return Math.min(this.maxBatchBytes, this.#options.segmentBytes - firstRecordOffset - reservedBytes);
  }

  /**
   * Checks whether `bytes` are guaranteed to fit. `bytes` is the total size of all entries that have reserved space but
   * are not yet appended. If the result is "wait", call again after `waitForNextSegment()`.
   */
  checkSpace(bytes: number): "available" | "wait" | "full" {
    const availableBytes =
      this.#spare === undefined
        ? this.#current.size - this.#offset - reservedBytes
        : this.#spare.size - firstRecordOffset - reservedBytes;
    if (bytes <= availableBytes) return "available";
    if (this.#sparePreparation !== undefined) return "wait";
    if (this.#spare !== undefined) return "wait";
    return "full";
  }

  /** Resolves when the preparation of the next segment has succeeded or failed. */
  async waitForNextSegment(): Promise<void> {
    await this.#sparePreparation;
  }

  /**
   * Writes a batch and resolves when it is durable. Calls must not overlap. Throws if an earlier sync failed or the log
   * is closed.
   */
  async append(batch: Batch): Promise<void> {
    if (this.#failure !== undefined) throw this.#failure;
    this.#encode(batch);
    const length = recordSizeFor(this.#writer.length - recordHeaderBytes);
    if (this.#offset + length > this.#current.size) await this.#switchSegment(length);
    const record = finishRecord(this.#writer, this.#sequence + 1, this.#current.header.salt, this.#offset);
    await this.#write(record);
    await this.#sync(this.#current.file, record.length);
    this.#current.holdsRecords = true;
    this.#sequence++;
    this.#offset += record.length;
    const last = batch.entries[batch.entries.length - 1];
    if (last !== undefined) this.#current.lastIndex = Math.max(this.#current.lastIndex, last.index);
  }

  #encode(batch: Batch): void {
    this.#writer.reset();
    this.#writer.fill(0, recordHeaderBytes);
    encodeBatch(this.#writer, batch);
  }

  async #write(record: Uint8Array): Promise<void> {
    while (true) {
      try {
        await this.#current.file.write(this.#offset, record);
        // Clear the disk-full flag only if the spare segment exists. Otherwise the disk may still be full, and
        // `#prepareSpare` clears the flag once it succeeds.
        if (this.#spare !== undefined) this.#setFull(false);
        return;
      } catch (error) {
        if (!(error instanceof DiskError && (error.code === "ENOSPC" || error.code === "EDQUOT"))) this.#fail(error);
        // A copy-on-write filesystem needs free space even to overwrite allocated blocks. It is safe to wait and retry.
        this.#setFull(true, error);
        await this.#waitBeforeRetry();
        if (this.#closed) throw new StoreError("Unavailable", "The log is closed");
      }
    }
  }

  async #sync(file: DiskFile, bytes: number): Promise<void> {
    this.syncMetrics.recordStart();
    try {
      await file.sync();
    } catch (error) {
      this.#fail(error);
    }
    this.syncMetrics.recordEnd(bytes);
  }

  #fail(error: unknown): never {
    this.#failure ??= new StoreError(
      "Unavailable",
      `Cannot write the log in ${this.#options.directory}. This member is stopping because it is unknown how much of the last write reached the disk. ` +
        "Check the disk, then restart the server",
      { cause: error },
    );
    throw this.#failure;
  }

  #waitBeforeRetry(): Promise<void> {
    return new Promise((resolve) => {
      this.#options.clock.schedule(fullDiskRetryMs, resolve);
    });
  }

  async #switchSegment(length: number): Promise<void> {
    if (length > this.#options.segmentBytes - firstRecordOffset)
      throw new StoreError("TooLarge", `A record of ${length} bytes does not fit into a segment of the log`);
    while (this.#spare === undefined) {
      if (this.#closed) throw new StoreError("Unavailable", "The log is closed");
      if (this.#sparePreparation === undefined) this.#prepareSpare();
      await this.#sparePreparation;
      if (this.#failure !== undefined) throw this.#failure;
      if (this.#spare === undefined) await this.#waitBeforeRetry();
    }
    this.#current = this.#spare;
    this.#segments.push(this.#current);
    this.#spare = undefined;
    this.#offset = firstRecordOffset;
    this.#prepareSpare();
  }

  #prepareSpare(): void {
    if (this.#sparePreparation !== undefined || this.#spare !== undefined || this.#closed) return;
    this.#retryTimer?.cancel();
    this.#retryTimer = undefined;
    const number = this.#current.header.number + 1;
    this.#sparePreparation = createSegment(this.#options, this.#identity, number)
      .then(
        (segment) => {
          this.#spare = segment;
          this.#setFull(false);
        },
        (error: unknown) => {
          if (error instanceof DiskError && (error.code === "ENOSPC" || error.code === "EDQUOT")) {
            this.#setFull(true, error);
            this.#retryTimer = this.#options.clock.schedule(fullDiskRetryMs, () => this.#prepareSpare());
          } else if (!this.#closed) {
            this.#failure ??= new StoreError(
              "Unavailable",
              "Cannot prepare the next log segment, so this member is stopping",
              {
                cause: error,
              },
            );
          }
        },
      )
      .finally(() => {
        this.#sparePreparation = undefined;
      });
  }

  #setFull(full: boolean, error?: unknown): void {
    if (full !== this.#full) {
      if (full) this.#options.log.error("the disk is full; writes are rejected until disk space is freed", { error });
      else this.#options.log.info("the disk has free space again; writes have resumed");
    }
    this.#full = full;
  }

  /**
   * Deletes the segments that hold only entries up to `index`. The newest segment that has a durable record is always
   * kept, because its last record holds the term and vote. Keeping just the current segment would not be enough,
   * because that segment may still be empty.
   */
  async deleteSegmentsThrough(index: number): Promise<void> {
    let removedCount = 0;
    while (this.#segments.length > 1) {
      const oldest = this.#segments[0];
      const hasLaterRecords = this.#segments.some((segment) => segment !== oldest && segment.holdsRecords);
      if (oldest === undefined || oldest.lastIndex > index || !hasLaterRecords) break;
      this.#segments.shift();
      await oldest.file.close();
      await this.#options.disk.remove(segmentPath(this.#options.directory, oldest.header.number));
      removedCount++;
    }
    if (removedCount > 0) await this.#options.disk.syncDirectory(this.#options.directory);
  }

  /** Closes the segment files. The caller must have awaited its last `append`. */
  async close(): Promise<void> {
    this.#closed = true;
    this.#retryTimer?.cancel();
    await this.#sparePreparation;
    const files = [...this.#segments, ...(this.#spare === undefined ? [] : [this.#spare])];
    for (const { file } of files) await file.close();
  }

  /** Aborts an append that is waiting for disk space. The append throws Unavailable. Used at shutdown. */
  abortPendingAppend(): void {
    this.#closed = true;
  }
}

function lastIndexOf(batches: readonly Batch[]): number {
  let last = 0;
  for (const { entries } of batches) last = Math.max(last, entries[entries.length - 1]?.index ?? 0);
  return last;
}

/** Creates a segment under a temporary name, and renames it once it is complete and durable. */
async function createSegment(
  options: WalOptions,
  identity: { readonly clusterId: bigint; readonly memberId: bigint },
  number: number,
): Promise<Segment> {
  const { disk, directory, segmentBytes } = options;
  const temporaryPath = `${directory}/next.tmp`;
  const saltBytes = options.random.bytes(4);
  const header: SegmentHeader = {
    number,
    clusterId: identity.clusterId,
    memberId: identity.memberId,
    size: segmentBytes,
    salt: new DataView(saltBytes.buffer, saltBytes.byteOffset).getUint32(0),
  };
  await disk.remove(temporaryPath);
  const file = await disk.open(temporaryPath, { create: "new" });
  try {
    await file.allocate(segmentBytes);
    await file.write(0, encodeSegmentHeader(header));
    await file.sync();
    await disk.rename(temporaryPath, segmentPath(directory, number));
    await disk.syncDirectory(directory);
  } catch (error) {
    await file.close().catch(() => undefined);
    await disk.remove(temporaryPath).catch(() => undefined);
    throw error;
  }
  return { header, file, size: segmentBytes, lastIndex: 0, holdsRecords: false };
}
