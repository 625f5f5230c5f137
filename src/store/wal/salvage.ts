import { type Disk, DiskError } from "../../env/disk.ts";
import type { Entry, HardState } from "../../raft/types.ts";
import {
  type Batch,
  decodeBatch,
  decodeSegmentHeader,
  firstRecordOffset,
  readIntactRecord,
  recordAlignment,
  recordSizeFor,
  segmentSalt,
} from "./format.ts";
import { segmentPath } from "./recovery.ts";

/** The data that can still be read from a damaged log. */
export interface SalvagedLog {
  readonly clusterId: bigint | undefined;
  readonly memberId: bigint | undefined;
  /** The consecutive entries after the snapshot. The list stops at the first gap in the log. */
  readonly entries: readonly Entry[];
  /** The newest hard state in any intact record, so that no term is reused. */
  readonly hardState: HardState;
  /** The highest entry or commit index in any intact record. That entry itself may be lost. */
  readonly highestSeenIndex: number;
  /** Whether there is damage after the last intact record, so that an unknown number of entries may be lost. */
  readonly isTailDamaged: boolean;
}

interface IntactRecord {
  readonly sequence: number;
  readonly batch: Batch;
}

/**
 * Reads every intact record, including those that follow a damaged record. Does not modify the log.
 *
 * Use this only for a single-member store. With several members, a new leader can replace uncommitted entries. If the
 * record with the replacements is lost, the obsolete entries would look valid.
 */
export async function salvageLog(
  disk: Disk,
  directory: string,
  snapshot: { readonly index: number },
): Promise<SalvagedLog> {
  const records: IntactRecord[] = [];
  let clusterId: bigint | undefined;
  let memberId: bigint | undefined;
  let isTailDamaged = false;
  for (const number of await segmentNumbers(disk, directory)) {
    const bytes = await disk.readFile(segmentPath(directory, number));
    const header = decodeSegmentHeader(bytes);
    if (typeof header !== "string") {
      clusterId ??= header.clusterId;
      memberId ??= header.memberId;
    }
    const found = intactRecords(bytes, segmentSalt(bytes));
    records.push(...found.records);
    // Ignore empty segments, which are preallocated but not yet used. The tail of the log is in the last non-empty
    // segment.
    if (found.records.length > 0 || found.hasTrailingData) isTailDamaged = found.hasTrailingData;
  }
  // A member that has ever run has written at least one record. If none was found, all records were lost.
  if (records.length === 0) isTailDamaged = true;
  return { clusterId, memberId, isTailDamaged, ...joinRecords(records, snapshot.index) };
}

async function segmentNumbers(disk: Disk, directory: string): Promise<number[]> {
  let names: string[] = [];
  try {
    names = await disk.list(directory);
  } catch (error) {
    if (!(error instanceof DiskError && error.code === "ENOENT")) throw error;
  }
  return names.flatMap((name) => {
    const number = /^(\d{12})\.wal$/.exec(name)?.[1];
    return number === undefined ? [] : [Number(number)];
  });
}

/** Returns a segment's intact records. `hasTrailingData` is true if there are non-zero bytes after the last one. */
function intactRecords(bytes: Uint8Array, salt: number): { records: IntactRecord[]; hasTrailingData: boolean } {
  const records: IntactRecord[] = [];
  let end = firstRecordOffset;
  for (let at = firstRecordOffset; at < bytes.length;) {
    const record = readIntactRecord(bytes, at, salt);
    let batch: Batch | undefined;
    try {
      if (record !== undefined) batch = decodeBatch(record.payload);
    } catch {
      // Treat a record that this release cannot decode as corrupt.
    }
    if (record === undefined || batch === undefined) {
      at += recordAlignment;
      continue;
    }
    records.push({ sequence: record.sequence, batch });
    at += recordSizeFor(record.payload.length);
    end = at;
  }
  return { records, hasTrailingData: bytes.subarray(end).some((byte) => byte !== 0) };
}

function joinRecords(
  records: readonly IntactRecord[],
  snapshotIndex: number,
): Pick<SalvagedLog, "entries" | "hardState" | "highestSeenIndex"> {
  const entries: Entry[] = [];
  let hardState: HardState = { term: 0, vote: 0n, commit: 0 };
  let highestSeenIndex = 0;
  let previousSequence: number | undefined;
  let hasGap = false;
  for (const { sequence, batch } of records) {
    if (batch.hardState.term >= hardState.term) hardState = batch.hardState;
    const first = batch.entries[0];
    const last = batch.entries[batch.entries.length - 1];
    highestSeenIndex = Math.max(highestSeenIndex, batch.hardState.commit, last?.index ?? 0);
    const isConsecutive = previousSequence === undefined || sequence === previousSequence + 1;
    previousSequence = sequence;
    // A jump in the sequence numbers means that records are missing. Ignore such a jump until the first entry is
    // salvaged, because the snapshot may cover the missing records. If it does not, the index check below finds the
    // gap.
    if (!isConsecutive && entries.length > 0) hasGap = true;
    if (hasGap || first === undefined) continue;
    if (first.index > snapshotIndex + entries.length + 1) {
      hasGap = true;
      continue;
    }
    for (const entry of batch.entries) {
      if (entry.index <= snapshotIndex) continue;
      entries.length = Math.min(entries.length, entry.index - snapshotIndex - 1);
      entries.push(entry);
    }
  }
  return { entries, hardState, highestSeenIndex };
}
