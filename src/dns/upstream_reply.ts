/**
 * An upstream server's response, kept as bytes. Only record boundaries and TTLs are parsed, so unknown record types
 * pass through.
 */
import {
  byteAt,
  headerBytes,
  optRecord,
  type Query,
  type Reply,
  type ResourceRecord,
  readName,
  recordType,
  responseCode,
  skipName,
  uint16,
} from "./message.ts";

export interface UpstreamReply {
  /**
   * The message without its additional section. Those records are dropped because they are optional or, like OPT, apply
   * only to one hop.
   */
  readonly bytes: Uint8Array;
  readonly code: number;
  readonly questionEnd: number;
  /** The end offset of each answer record. */
  readonly answerEnds: readonly number[];
  /** The offset of each record's TTL. */
  readonly ttlOffsets: readonly number[];
  /** How long the reply may be cached. 0 means not at all. */
  readonly ttlSeconds: number;
  readonly isTruncated: boolean;
}

/** The TTL of a negative response that has no SOA record. */
const defaultNegativeTtlSeconds = 5;
/**
 * The maximum time to cache a negative response, so that a new record is found soon. Matches CoreDNS's default, and is
 * below the three hours that section 5 of RFC 2308 advises.
 */
const maxNegativeTtlSeconds = 1800;

/** Parses an upstream server's response. Returns undefined if the response is malformed. */
export function readUpstreamReply(bytes: Uint8Array): UpstreamReply | undefined {
  const nameEnd = skipName(bytes, headerBytes);
  if (nameEnd === undefined || uint16(bytes, 4) !== 1) return undefined;
  const questionEnd = nameEnd + 4;
  if (questionEnd > bytes.length) return undefined;
  const isTruncated = hasTruncatedBit(bytes);
  const code = byteAt(bytes, 3) & 15;
  const answerCount = uint16(bytes, 6);
  const answerEnds: number[] = [];
  const ttlOffsets: number[] = [];
  let end = questionEnd;
  let ttlSeconds = Number.POSITIVE_INFINITY;
  let negativeTtlSeconds: number | undefined;
  for (let index = 0; index < answerCount + uint16(bytes, 8); index++) {
    const fieldsOffset = skipName(bytes, end);
    if (fieldsOffset === undefined || fieldsOffset + 10 + uint16(bytes, fieldsOffset + 8) > bytes.length) {
      // Tolerate an incomplete record in a truncated response. Some servers cut the message at a byte limit without
      // updating the record counts.
      if (isTruncated) break;
      return undefined;
    }
    end = fieldsOffset + 10 + uint16(bytes, fieldsOffset + 8);
    ttlOffsets.push(fieldsOffset + 4);
    const ttl = ttlAt(bytes, fieldsOffset + 4);
    if (index < answerCount) {
      answerEnds.push(end);
      ttlSeconds = Math.min(ttlSeconds, ttl);
    } else if (uint16(bytes, fieldsOffset) === recordType.SOA)
      negativeTtlSeconds = Math.min(ttl, ttlAt(bytes, end - 4), maxNegativeTtlSeconds);
  }
  const isPositive = code === responseCode.NOERROR && answerCount > 0;
  const isNegative = !isPositive && (code === responseCode.NOERROR || code === responseCode.NXDOMAIN);
  // An SOA record marks a negative response, so the negative TTL limits caching. A negative response can still have
  // answer records, if a CNAME chain leads to a name that has no record of the requested type.
  const limitSeconds = negativeTtlSeconds ?? (isPositive ? ttlSeconds : defaultNegativeTtlSeconds);
  const trimmed = new Uint8Array(bytes.subarray(0, end));
  const authorityCount = ttlOffsets.length - answerEnds.length;
  trimmed.set([answerEnds.length >> 8, answerEnds.length & 255, authorityCount >> 8, authorityCount & 255, 0, 0], 6);
  return {
    bytes: trimmed,
    code,
    questionEnd,
    answerEnds,
    ttlOffsets,
    ttlSeconds: isPositive || isNegative ? Math.min(ttlSeconds, limitSeconds) : 0,
    isTruncated,
  };
}

export const hasTruncatedBit = (message: Uint8Array): boolean => (byteAt(message, 2) & 0x02) !== 0;

/**
 * Returns true if the reply suggests that the server does not support EDNS. Such servers return FORMERR or NOTIMP (RFC
 * 6891, 7).
 */
export function mayLackEdns(reply: Uint8Array): boolean {
  const code = byteAt(reply, 3) & 15;
  return code === responseCode.FORMERR || code === responseCode.NOTIMP;
}

/** Encodes an upstream reply for a client's query, reducing the TTLs by `ageSeconds`. */
export function encodeForwardedReply(
  query: Query,
  reply: UpstreamReply,
  ageSeconds: number,
  maxBytes: number,
): Uint8Array {
  const opt = query.hasEdns ? optRecord(0, query.dnssecOk) : new Uint8Array();
  const isTooLong = reply.bytes.length + opt.length > maxBytes;
  const sentAnswerEnds = isTooLong ? reply.answerEnds.filter((end) => end + opt.length <= maxBytes) : reply.answerEnds;
  const length = isTooLong ? (sentAnswerEnds.at(-1) ?? reply.questionEnd) : reply.bytes.length;
  const bytes = new Uint8Array(length + opt.length);
  bytes.set(reply.bytes.subarray(0, length));
  bytes.set(opt, length);
  // Echo the question with the client's letter case, which some clients verify.
  bytes.set(query.bytes.subarray(headerBytes, query.questionEnd), headerBytes);
  bytes.set(query.bytes.subarray(0, 2));
  const isTruncated = reply.isTruncated || isTooLong;
  bytes[2] = 0x80 | (isTruncated ? 0x02 : 0) | (byteAt(query.bytes, 2) & 0x01);
  // Pass on the AD bit only to clients that set the DO bit.
  bytes[3] = 0x80 | (query.dnssecOk ? byteAt(reply.bytes, 3) & 0x20 : 0) | (byteAt(query.bytes, 3) & 0x10) | reply.code;
  bytes[6] = sentAnswerEnds.length >> 8;
  bytes[7] = sentAnswerEnds.length & 255;
  if (isTooLong) bytes[8] = bytes[9] = 0;
  bytes[10] = 0;
  bytes[11] = query.hasEdns ? 1 : 0;
  if (ageSeconds > 0)
    for (const position of reply.ttlOffsets)
      if (position < length) writeUint32(bytes, position, Math.max(0, uint32(bytes, position) - ageSeconds));
  return bytes;
}

/**
 * The data layout of record types that may contain compressed names (RFC 3597, 4): the offset of the first name, and
 * the number of names.
 */
const nameLayouts: ReadonlyMap<number, readonly [offset: number, count: number]> = new Map([
  // NS, MD, MF, CNAME, MB, MG, MR, PTR, DNAME
  ...[2, 3, 4, 5, 7, 8, 9, 12, 39].map((type) => [type, [0, 1]] as const),
  // SOA, MINFO, RP
  ...[6, 14, 17].map((type) => [type, [0, 2]] as const),
  // MX, AFSDB, RT, KX
  ...[15, 18, 21, 36].map((type) => [type, [2, 1]] as const),
  [recordType.SRV, [6, 1]],
] as (readonly [number, readonly [number, number]])[]);

/**
 * Decodes the response into records, so that they can be reused in another reply, for example after a CNAME or a
 * rewrite.
 */
export function decodeUpstreamReply(reply: UpstreamReply, ageSeconds: number): Reply {
  const { bytes, code, answerEnds, ttlOffsets, isTruncated } = reply;
  const failure = { code: responseCode.SERVFAIL, isForwarded: true };
  if (isTruncated || (code !== responseCode.NOERROR && code !== responseCode.NXDOMAIN)) return failure;
  const records: ResourceRecord[] = [];
  let start = reply.questionEnd;
  for (const ttlOffset of ttlOffsets) {
    const owner = readName(bytes, start, /* allowPointers */ true);
    const type = uint16(bytes, ttlOffset - 4);
    const dataOffset = ttlOffset + 6;
    const end = dataOffset + uint16(bytes, ttlOffset + 4);
    const [offset, count] = nameLayouts.get(type) ?? [end - dataOffset, 0];
    const names: string[] = [];
    let position = dataOffset + offset;
    while (names.length < count) {
      const name = readName(bytes, position, /* allowPointers */ true);
      if (name === undefined) return failure;
      names.push(name.text);
      position = name.end;
    }
    if (owner === undefined || position > end) return failure;
    const ttl = Math.max(0, ttlAt(bytes, ttlOffset) - ageSeconds);
    const leadingBytes = bytes.subarray(dataOffset, dataOffset + offset);
    const trailingBytes = bytes.subarray(position, end);
    records.push({ name: owner.text, ttl, type: "other", code: type, leadingBytes, names, trailingBytes });
    start = end;
  }
  const answers = records.splice(0, answerEnds.length);
  return { code, answers, authority: records, isForwarded: true };
}

/** Builds the upstream query, which has only the question and an optional OPT record. `id` must be unpredictable. */
export function buildUpstreamQuery({ bytes, questionEnd, dnssecOk }: Query, id: number, withEdns = true): Uint8Array {
  const opt = withEdns ? optRecord(0, dnssecOk) : new Uint8Array();
  const message = new Uint8Array(questionEnd + opt.length);
  message.set(bytes.subarray(0, questionEnd));
  message.set([id >> 8, id & 255, 0x01, byteAt(bytes, 3) & 0x10, 0, 1, 0, 0, 0, 0, 0, withEdns ? 1 : 0]);
  message.set(opt, questionEnd);
  return message;
}

/** Whether a response matches the query's ID and question, which guards against spoofing. */
export function isReplyTo(query: Uint8Array, reply: Uint8Array): boolean {
  const nameEnd = skipName(query, headerBytes) ?? query.length;
  if (reply.length < headerBytes || uint16(reply, 0) !== uint16(query, 0) || (byteAt(reply, 2) & 0x80) === 0)
    return false;
  // An error or a truncated response may come without the question.
  if (uint16(reply, 4) === 0) return (byteAt(reply, 3) & 15) !== 0 || hasTruncatedBit(reply);
  for (let index = headerBytes; index < nameEnd; index++)
    if (lower(byteAt(reply, index)) !== lower(byteAt(query, index))) return false;
  return uint32(reply, nameEnd) === uint32(query, nameEnd);
}

const lower = (code: number) => (code >= 0x41 && code <= 0x5a ? code + 32 : code);

function uint32(bytes: Uint8Array, index: number): number {
  return uint16(bytes, index) * 0x10000 + uint16(bytes, index + 2);
}

/** Reads the TTL at `index`. A TTL with the top bit set is treated as zero (RFC 2181, 8). */
function ttlAt(bytes: Uint8Array, index: number): number {
  return byteAt(bytes, index) >= 0x80 ? 0 : uint32(bytes, index);
}

function writeUint32(bytes: Uint8Array, index: number, value: number): void {
  bytes[index] = value >>> 24;
  bytes[index + 1] = value >>> 16;
  bytes[index + 2] = value >>> 8;
  bytes[index + 3] = value;
}
