import type { Disk } from "../../env/disk.ts";
import type { Log } from "../../env/log.ts";
import type { Entry, HardState } from "../../raft/types.ts";
import { corruptionAdvice } from "../recovery/corruption_advice.ts";
import { StoreError } from "../store.ts";
import {
  type Batch,
  decodeBatch,
  decodeRecordHeader,
  decodeSegmentHeader,
  firstRecordOffset,
  isTorn,
  isZero,
  readPayload,
  recordAlignment,
  recordHeaderBytes,
  recordSizeFor,
  type SegmentHeader,
} from "./format.ts";

export interface RecoveredSegment {
  readonly header: SegmentHeader;
  readonly size: number;
  readonly batches: readonly Batch[];
  /** The offset of the last record, or `end` if there is none. */
  readonly lastRecordOffset: number;
  /** The offset for the next record. */
  readonly end: number;
  /** Undefined if the segment has no records. */
  readonly lastSequence: number | undefined;
}

export function segmentPath(directory: string, number: number): string {
  return `${directory}/${String(number).padStart(12, "0")}.wal`;
}

/** The error for damage that a power failure cannot explain. */
function corruptionError(path: string, offset: number, problem: string): StoreError {
  return new StoreError(
    "Corrupt",
    `${path} is damaged at byte ${offset}: ${problem}. A power failure cannot cause this; the disk or another process changed the file. ${corruptionAdvice}`,
  );
}

/** An incomplete last write, left by a power failure. It was never acknowledged. */
export interface TornTail {
  readonly path: string;
  readonly offset: number;
  readonly bytes: number;
}

/**
 * Reads and verifies every segment without changing anything. An incomplete last write is returned as `torn`. Any other
 * damage throws Corrupt with the file, the offset and advice for the user.
 *
 * `leftovers` lists the files to delete once the log is known to be complete:
 * - Temporary files.
 * - Segments before a gap in the numbering, which an interrupted deletion has left behind.
 */
export async function readSegments(
  disk: Disk,
  directory: string,
): Promise<{
  readonly segments: readonly RecoveredSegment[];
  readonly leftovers: readonly string[];
  readonly torn: TornTail | undefined;
}> {
  const leftovers: string[] = [];
  const numbers: number[] = [];
  for (const name of await disk.list(directory)) {
    if (name.endsWith(".tmp")) leftovers.push(`${directory}/${name}`);
    const match = /^(\d{12})\.wal$/.exec(name);
    if (match?.[1] !== undefined) numbers.push(Number(match[1]));
  }
  let firstContiguousIndex = numbers.length - 1;
  while (firstContiguousIndex > 0 && numbers[firstContiguousIndex - 1] === (numbers[firstContiguousIndex] ?? 0) - 1)
    firstContiguousIndex--;
  for (const number of numbers.slice(0, Math.max(0, firstContiguousIndex)))
    leftovers.push(segmentPath(directory, number));

  const segments: RecoveredSegment[] = [];
  let sequence: number | undefined;
  /** Where the log ends, judging by the segments read so far. */
  let logEnd: { readonly path: string; readonly offset: number; readonly rest: Uint8Array } | undefined;
  for (const number of numbers.slice(Math.max(0, firstContiguousIndex))) {
    const path = segmentPath(directory, number);
    const bytes = await disk.readFile(path);
    const header = decodeSegmentHeader(bytes);
    if (typeof header === "string") throw corruptionError(path, 0, header);
    if (header.number !== number)
      throw corruptionError(path, 16, `its header identifies it as segment ${header.number}`);
    if (bytes.length < header.size)
      throw corruptionError(path, bytes.length, `it is truncated: ${header.size} bytes were allocated`);
    const firstHeader = segments[0]?.header;
    if (
      firstHeader !== undefined &&
      (firstHeader.clusterId !== header.clusterId || firstHeader.memberId !== header.memberId)
    )
      throw corruptionError(path, 24, "it belongs to a different member than the preceding segments");
    const segment = readSegment(path, bytes, header, sequence);
    if (segment.lastSequence !== undefined) {
      if (logEnd !== undefined && !isZero(logEnd.rest))
        throw corruptionError(logEnd.path, logEnd.offset, `a record is corrupt, and ${path} holds later records`);
      sequence = segment.lastSequence;
    }
    const rest = bytes.subarray(segment.end);
    if (segment.lastSequence !== undefined || logEnd === undefined || isZero(logEnd.rest))
      logEnd = { path, offset: segment.end, rest };
    else if (!isZero(rest)) throw corruptionError(path, segment.end, "it should be empty");
    segments.push(segment);
  }
  // Only a new log, which starts at segment 1, can have no records at all.
  const [oldest] = segments;
  if (oldest !== undefined && oldest.header.number > 1 && sequence === undefined)
    throw new StoreError(
      "Corrupt",
      `The log in ${directory} holds no record, and its first segment is number ${oldest.header.number}: segments are missing. ${corruptionAdvice}`,
    );
  return { segments, leftovers, torn: tornTail(logEnd) };
}

function tornTail(logEnd: { path: string; offset: number; rest: Uint8Array } | undefined): TornTail | undefined {
  if (logEnd === undefined || isZero(logEnd.rest)) return undefined;
  let bytes = logEnd.rest.length;
  while (bytes > 0 && logEnd.rest[bytes - 1] === 0) bytes--;
  return { path: logEnd.path, offset: logEnd.offset, bytes };
}

/**
 * Overwrites a torn record with zeros, so that its remains cannot be mistaken for part of a later record.
 *
 * If the process is killed or the sync fails, the zeros may be only in the page cache, and the record could reappear
 * after the next power failure. To prevent that, a marker file named "cutting" is kept until the zeros are durable. If
 * the marker exists at startup, the zeros are written again.
 */
export async function zeroTornTail(
  disk: Disk,
  directory: string,
  { segments, torn }: { readonly segments: readonly RecoveredSegment[]; readonly torn: TornTail | undefined },
  log: Log,
): Promise<void> {
  const markerPath = `${directory}/cutting`;
  if (torn === undefined && !(await disk.exists(markerPath))) return;
  if (torn !== undefined)
    log.warn("discarded an incomplete write at the end of the log, left by a crash or power failure", { ...torn });
  await (await disk.open(markerPath, { create: true })).close();
  await disk.syncDirectory(directory);
  const lastUsedSegment = segments.findLastIndex(({ batches }) => batches.length > 0);
  for (const { header, size, end } of segments.slice(Math.max(0, lastUsedSegment))) {
    const file = await disk.open(segmentPath(directory, header.number));
    try {
      await file.write(end, new Uint8Array(size - end));
      await file.sync();
    } finally {
      await file.close();
    }
  }
  await disk.remove(markerPath);
  await disk.syncDirectory(directory);
}

function readSegment(
  path: string,
  bytes: Uint8Array,
  header: SegmentHeader,
  sequenceBefore: number | undefined,
): RecoveredSegment {
  const batches: Batch[] = [];
  let sequence = sequenceBefore;
  let at = firstRecordOffset;
  let lastRecordOffset = at;
  while (at + recordHeaderBytes <= bytes.length) {
    if (isZero(bytes.subarray(at, at + recordHeaderBytes))) break;
    const record = decodeRecordHeader(bytes, at, header.salt);
    if (record === undefined) throw corruptionError(path, at, "the header of a record has a wrong checksum");
    if (sequence !== undefined && record.sequence !== sequence + 1)
      throw corruptionError(path, at, `found record ${record.sequence} where record ${sequence + 1} was expected`);
    const length = recordSizeFor(record.payloadLength);
    if (at + length > bytes.length)
      throw corruptionError(path, at, `a record of ${length} bytes extends past the end of the file`);
    const payload = readPayload(bytes, at, record);
    if (payload === undefined) {
      if (!isTorn(bytes, at, length)) throw corruptionError(path, at, "a record has a wrong checksum");
      break;
    }
    try {
      batches.push(decodeBatch(payload));
    } catch (error) {
      throw corruptionError(
        path,
        at,
        `a record cannot be read (${error instanceof Error ? error.message : String(error)})`,
      );
    }
    sequence = record.sequence;
    lastRecordOffset = at;
    at += length;
  }
  // Check that no intact record follows the point where reading stopped. A record is written only after the previous
  // one is durable, so a later record means that the log is corrupt, and not just cut off by a power failure.
  for (let laterOffset = at + recordAlignment; laterOffset < bytes.length; laterOffset += recordAlignment) {
    // Byte 5 of every record header is the filler byte 0xa5, so most offsets can be skipped without decoding.
    const record = bytes[laterOffset + 5] === 0xa5 ? decodeRecordHeader(bytes, laterOffset, header.salt) : undefined;
    if (record !== undefined && record.sequence > (sequence ?? -1) + 1)
      throw corruptionError(
        path,
        at,
        `a record is corrupt or missing, and a later intact record starts at byte ${laterOffset}`,
      );
  }
  const lastSequence = batches.length > 0 ? sequence : undefined;
  return { header, size: bytes.length, batches, lastRecordOffset, end: at, lastSequence };
}

/**
 * Replays the records, and returns the last hard state and the entries after the snapshot. If an index appears again,
 * the log is truncated at that index and continues with the new entry (Raft thesis §3.5).
 *
 * If the log conflicts with the snapshot's last entry, no entries are returned. This happens if a member installs a
 * peer's snapshot and then crashes before it writes the batch that marks its old log as obsolete (`restartAfter`).
 */
export function replayBatches(
  segments: readonly RecoveredSegment[],
  snapshot: { readonly index: number; readonly term: number },
  directory: string,
): { hardState: HardState; entries: Entry[] } {
  let hardState: HardState = { term: 0, vote: 0n, commit: 0 };
  let entries: Entry[] = [];
  let firstIndex = snapshot.index + 1;
  let matchesSnapshot = true;
  for (const { batches } of segments) {
    for (const batch of batches) {
      hardState = batch.hardState;
      if (batch.restartAfter !== undefined) {
        entries = [];
        matchesSnapshot = true;
        firstIndex = Math.max(batch.restartAfter, snapshot.index) + 1;
      }
      for (const entry of batch.entries) {
        if (entry.index <= snapshot.index) {
          matchesSnapshot = entry.index < snapshot.index || entry.term === snapshot.term;
          entries.length = 0;
          continue;
        }
        const expectedIndex = firstIndex + entries.length;
        if (entry.index > expectedIndex)
          throw new StoreError(
            "Corrupt",
            `The log in ${directory} lacks entries ${expectedIndex} to ${entry.index - 1}, which the snapshot does not hold either. ${corruptionAdvice}`,
          );
        if (entry.index < expectedIndex) entries.length = entry.index - firstIndex;
        entries.push(entry);
      }
    }
  }
  if (firstIndex > snapshot.index + 1)
    throw new StoreError(
      "Corrupt",
      `The log in ${directory} begins after entry ${firstIndex - 1}, and the snapshot ends with ${snapshot.index}. ${corruptionAdvice}`,
    );
  return { hardState, entries: matchesSnapshot ? entries : [] };
}
