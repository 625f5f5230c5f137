import type { Entry, HardState } from "../../raft/types.ts";
import { ByteReader, type ByteWriter, compareBytes } from "../bytes.ts";
import { crc32 } from "../checksum.ts";

/*
 * A segment is a zero-filled file of fixed size:
 *
 *   0     header, 64 bytes, alone in the first 512
 *   512   records, each at a multiple of 32
 *
 * A record is one group commit: the hard state and the entries that one fdatasync made durable. The next record is
 * written only after that sync, so a power failure cannot leave a damaged record followed by an intact one.
 *
 *   0   u32  length of the payload
 *   4   u8   mask, XORed with every byte of the payload
 *   5   3 x  0xA5
 *   8   u64  sequence number, consecutive across all segments
 *   16  u32  CRC-32 of the payload, continued from the CRC of bytes 0 to 16
 *   20  8 x  0xA5
 *   28  u32  CRC-32 of bytes 0 to 28, seeded with the segment's salt and the offset
 *   32  payload, padded with 0xA5 to a multiple of 32
 *
 * Torn writes are distinguished from bit rot as follows. A device writes 512-byte sectors atomically, and the file
 * starts out zeroed. So a torn record is all zeros in at least one sector. The mask is chosen so that an intact record
 * has at least two non-zero bytes in every sector. One flipped bit therefore cannot make an intact record look torn.
 */
/** The format version that this release writes. Version 2 added `Batch.restartAfter` and `SegmentHeader.size`. */
export const formatVersion = 2;
const oldestFormatVersion = 1;
const segmentHeaderBytes = 64;
export const firstRecordOffset = 512;
export const recordHeaderBytes = 32;
export const recordAlignment = 32;
const sectorBytes = 512;
const filler = 0xa5;
/** "WHERRYWL", little-endian. */
const magic = 0x4c57_5952_5245_4857n;

export interface SegmentHeader {
  readonly number: number;
  readonly clusterId: bigint;
  readonly memberId: bigint;
  readonly salt: number;
  /** The size of the file, or 0 in format version 1. */
  readonly size: number;
}

export function encodeSegmentHeader(header: SegmentHeader): Uint8Array {
  const bytes = new Uint8Array(segmentHeaderBytes);
  const view = new DataView(bytes.buffer);
  view.setBigUint64(0, magic, true);
  view.setUint32(8, formatVersion, true);
  view.setUint32(12, header.salt, true);
  view.setBigUint64(16, BigInt(header.number), true);
  view.setBigUint64(24, header.clusterId, true);
  view.setBigUint64(32, header.memberId, true);
  view.setBigUint64(40, BigInt(header.size), true);
  view.setUint32(60, crc32(bytes.subarray(0, 60)), true);
  return bytes;
}

/** Decodes a segment header. If the header is invalid, returns the reason as a string. */
export function decodeSegmentHeader(bytes: Uint8Array): SegmentHeader | string {
  if (bytes.length < segmentHeaderBytes) return `it has ${bytes.length} bytes, too few for a header`;
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  const isIntact = view.getUint32(60, true) === crc32(bytes.subarray(0, 60));
  if (view.getBigUint64(0, true) !== magic || !isIntact) return "its header has a wrong magic or checksum";
  const version = view.getUint32(8, true);
  if (version < oldestFormatVersion || version > formatVersion)
    return `its format is version ${version}, but this release reads only up to version ${formatVersion}: use the release that wrote it`;
  return {
    salt: view.getUint32(12, true),
    number: Number(view.getBigUint64(16, true)),
    clusterId: view.getBigUint64(24, true),
    memberId: view.getBigUint64(32, true),
    size: Number(view.getBigUint64(40, true)),
  };
}

/**
 * Reads the salt from a segment header without verifying the header's checksum. A damaged salt cannot cause bad data to
 * be accepted, because every record would then fail its own checksum.
 */
export function segmentSalt(bytes: Uint8Array): number {
  return bytes.length < 16 ? 0 : new DataView(bytes.buffer, bytes.byteOffset).getUint32(12, true);
}

export function recordSizeFor(payloadLength: number): number {
  return recordHeaderBytes + Math.ceil(payloadLength / recordAlignment) * recordAlignment;
}

function headerChecksum(header: Uint8Array, salt: number, offset: number): number {
  return crc32(header.subarray(0, 28), (salt ^ offset) >>> 0);
}

/** Whether the record has at least two non-zero bytes in every sector. */
function hasDataInEverySector(record: Uint8Array, offset: number): boolean {
  // Skip the first sector. It holds the header, which has its own checksum and many non-zero bytes.
  let at = sectorBytes - (offset % sectorBytes);
  while (at < record.length) {
    const end = Math.min(at + sectorBytes, record.length);
    let nonZeroCount = 0;
    for (let byte = at; byte < end && nonZeroCount < 2; byte++) if (record[byte] !== 0) nonZeroCount++;
    if (nonZeroCount < 2) return false;
    at = end;
  }
  return true;
}

/**
 * Pads and masks the record in `writer`, and fills in its header. `writer` must hold 32 reserved bytes, followed by the
 * payload. The record must be written at `offset`, because the header's checksum depends on the offset.
 */
export function finishRecord(writer: ByteWriter, sequence: number, salt: number, offset: number): Uint8Array {
  const payloadLength = writer.length - recordHeaderBytes;
  writer.fill(filler, recordSizeFor(payloadLength) - writer.length);
  const record = writer.view();
  const payload = record.subarray(recordHeaderBytes, recordHeaderBytes + payloadLength);
  const view = new DataView(record.buffer, record.byteOffset, record.byteLength);
  record.fill(filler, 0, recordHeaderBytes);
  view.setUint32(0, payloadLength, true);
  view.setBigUint64(8, BigInt(sequence), true);
  let mask = 0;
  // Try masks until every sector has at least two non-zero bytes. XOR turns each byte that equals the mask into zero,
  // so a mask fails only if almost all bytes of some sector equal the mask. Only a deliberately crafted payload could
  // make all masks fail.
  while (mask < 255 && !hasDataInEverySector(record, offset)) {
    const nextMask = mask + 1;
    for (let at = 0; at < payload.length; at++) payload[at] = (payload[at] ?? 0) ^ mask ^ nextMask;
    mask = nextMask;
  }
  view.setUint8(4, mask);
  view.setUint32(16, crc32(payload, crc32(record.subarray(0, 16))), true);
  view.setUint32(28, headerChecksum(record, salt, offset), true);
  return record;
}

export interface RecordHeader {
  readonly payloadLength: number;
  readonly mask: number;
  readonly sequence: number;
  readonly checksum: number;
  /** The CRC of header bytes 0 to 16, from which the payload's checksum continues. */
  readonly seed: number;
}

/** Decodes the record header at `offset`. Returns undefined if there is no valid header there. */
export function decodeRecordHeader(segment: Uint8Array, offset: number, salt: number): RecordHeader | undefined {
  const bytes = segment.subarray(offset, offset + recordHeaderBytes);
  if (bytes.length < recordHeaderBytes) return undefined;
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  if (view.getUint32(28, true) !== headerChecksum(bytes, salt, offset)) return undefined;
  return {
    payloadLength: view.getUint32(0, true),
    mask: view.getUint8(4),
    sequence: Number(view.getBigUint64(8, true)),
    checksum: view.getUint32(16, true),
    seed: crc32(bytes.subarray(0, 16)),
  };
}

/** Returns the unmasked payload, or undefined if it is truncated or its checksum does not match. */
export function readPayload(segment: Uint8Array, offset: number, record: RecordHeader): Uint8Array | undefined {
  const from = offset + recordHeaderBytes;
  const stored = segment.subarray(from, from + record.payloadLength);
  if (stored.length < record.payloadLength || crc32(stored, record.seed) !== record.checksum) return undefined;
  return record.mask === 0 ? stored : stored.map((byte) => byte ^ record.mask);
}

/** Reads the record at `offset`. Returns undefined if no intact record starts there. */
export function readIntactRecord(
  segment: Uint8Array,
  offset: number,
  salt: number,
): { readonly sequence: number; readonly payload: Uint8Array } | undefined {
  if (segment[offset + 5] !== filler) return undefined;
  const record = decodeRecordHeader(segment, offset, salt);
  const payload = record === undefined ? undefined : readPayload(segment, offset, record);
  return record === undefined || payload === undefined ? undefined : { sequence: record.sequence, payload };
}

const zeros = new Uint8Array(64 * 1024);

export function isZero(bytes: Uint8Array): boolean {
  // Compare against a block of zeros with the native memcmp. Speed matters, because entire segments are checked at
  // startup.
  for (let at = 0; at < bytes.length; at += zeros.length) {
    const part = bytes.subarray(at, at + zeros.length);
    if (compareBytes(part, part.length === zeros.length ? zeros : zeros.subarray(0, part.length)) !== 0) return false;
  }
  return true;
}

/** Whether a damaged record looks like a torn write, that is, whether it is all zeros in at least one sector. */
export function isTorn(segment: Uint8Array, offset: number, length: number): boolean {
  let at = offset + sectorBytes - (offset % sectorBytes);
  while (at < offset + length) {
    const end = Math.min(at + sectorBytes, offset + length);
    if (isZero(segment.subarray(at, end))) return true;
    at = end;
  }
  return false;
}

/** The contents of one WAL record: Raft's hard state (term, vote and commit index) and new log entries. */
export interface Batch {
  readonly hardState: HardState;
  readonly entries: readonly Entry[];
  /**
   * The index of a snapshot that was installed from a peer. The log restarts after this index, so all earlier records
   * are obsolete. A batch with this field has no entries.
   */
  readonly restartAfter?: number;
}

const entryTypes = ["normal", "confChange"] as const;

export function encodeBatch(writer: ByteWriter, batch: Batch): void {
  writer.varint(batch.hardState.term);
  writer.u64(batch.hardState.vote);
  writer.varint(batch.hardState.commit);
  writer.varint(batch.entries.length);
  writer.varint(batch.entries[0]?.index ?? (batch.restartAfter === undefined ? 0 : batch.restartAfter + 1));
  for (const entry of batch.entries) {
    writer.u8(entryTypes.indexOf(entry.type));
    writer.varint(entry.term);
    writer.bytes(entry.data);
  }
}

/** Throws RangeError if the payload is not a valid batch. */
export function decodeBatch(payload: Uint8Array): Batch {
  const reader = new ByteReader(payload);
  const hardState = { term: reader.varint(), vote: reader.u64(), commit: reader.varint() };
  const count = reader.varint();
  const firstIndex = reader.varint();
  if (count === 0 && firstIndex > 0) return { hardState, entries: [], restartAfter: firstIndex - 1 };
  const entries: Entry[] = [];
  for (let at = 0; at < count; at++) {
    const type = entryTypes[reader.u8()];
    if (type === undefined) throw new RangeError("an entry has a type that this release does not support");
    entries.push({ index: firstIndex + at, type, term: reader.varint(), data: reader.bytes() });
  }
  return { hardState, entries };
}
