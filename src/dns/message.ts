/**
 * The DNS wire format (RFC 1035; RFC 6891 for EDNS): parses queries and writes responses. It covers only what a server
 * for the IN class needs. This is the data plane's hottest path, so unused parts of a message are not decoded.
 */
import { ipFamily, parseIp } from "../lib/ip.ts";
import { labelsOf, maxNameBytes } from "./domain_name.ts";

export const recordType = {
  A: 1,
  NS: 2,
  CNAME: 5,
  SOA: 6,
  PTR: 12,
  MX: 15,
  TXT: 16,
  AAAA: 28,
  SRV: 33,
  OPT: 41,
  IXFR: 251,
  AXFR: 252,
} as const;

export const responseCode = {
  NOERROR: 0,
  FORMERR: 1,
  SERVFAIL: 2,
  NXDOMAIN: 3,
  NOTIMP: 4,
  REFUSED: 5,
  BADVERS: 16,
} as const;
export type ResponseCode = (typeof responseCode)[keyof typeof responseCode];

/** Names are lower case, without a trailing dot. "" is the root. */
export type ResourceRecord = { readonly name: string; readonly ttl: number } & (
  | { readonly type: "A" | "AAAA"; readonly address: string }
  | { readonly type: "CNAME" | "PTR" | "NS"; readonly target: string }
  | { readonly type: "TXT"; readonly text: string }
  | { readonly type: "SRV"; readonly weight: number; readonly port: number; readonly target: string }
  | { readonly type: "SOA"; readonly server: string; readonly mailbox: string; readonly serial: number }
  // Any other record type, identified by its numeric code. The record's data (RDATA) consists of `leadingBytes`, then
  // the domain names in `names`, then `trailingBytes`.
  | {
      readonly type: "other";
      readonly code: number;
      readonly leadingBytes: ArrayLike<number>;
      readonly names: readonly string[];
      readonly trailingBytes: ArrayLike<number>;
    }
);

export const typeCode = (record: ResourceRecord): number =>
  record.type === "other" ? record.code : recordType[record.type];

export interface Query {
  /** The complete message as received. */
  readonly bytes: Uint8Array;
  /**
   * The queried name, in lower case and without a trailing dot. A dot within a label is escaped as "\.", so such a name
   * never matches a cluster name.
   */
  readonly name: string;
  readonly type: number;
  /** The end offset of the question, which starts at byte 12. */
  readonly questionEnd: number;
  /** The largest UDP response that the client accepts. */
  readonly maxUdpBytes: number;
  readonly hasEdns: boolean;
  /** The DO bit: the client wants DNSSEC signatures. */
  readonly dnssecOk: boolean;
}

export const headerBytes = 12;
/** The UDP size limit without EDNS (RFC 1035). */
const plainUdpBytes = 512;
/** The EDNS size limit that this server uses and advertises. It avoids fragmentation on common links. */
const ednsUdpBytes = 1232;
const classIn = 1;

/**
 * Parses a query. Returns an error code if the query is invalid, or undefined if the message is not a query and must be
 * ignored.
 */
export function readQuery(bytes: Uint8Array): Query | { readonly code: ResponseCode } | undefined {
  if (bytes.length < headerBytes || (byteAt(bytes, 2) & 0x80) !== 0) return undefined;
  if ((byteAt(bytes, 2) & 0x78) !== 0) return { code: responseCode.NOTIMP };
  const name = readName(bytes, headerBytes);
  if (uint16(bytes, 4) !== 1 || uint16(bytes, 6) !== 0 || name === undefined || name.end + 4 > bytes.length)
    return { code: responseCode.FORMERR };
  const questionEnd = name.end + 4;
  if (uint16(bytes, name.end + 2) !== classIn) return { code: responseCode.REFUSED };
  const edns = readEdns(bytes, questionEnd);
  if (edns === "malformed") return { code: responseCode.FORMERR };
  if (edns !== undefined && edns.version > 0) return { code: responseCode.BADVERS };
  return {
    bytes,
    name: name.text,
    type: uint16(bytes, name.end),
    questionEnd,
    maxUdpBytes: Math.min(Math.max(edns?.udpBytes ?? 0, plainUdpBytes), ednsUdpBytes),
    hasEdns: edns !== undefined,
    dnssecOk: edns?.dnssecOk ?? false,
  };
}

/** Returns a copy of the query with a different name, or undefined if the name is invalid. */
export function copyQueryWithName(name: string, { bytes, type, hasEdns, dnssecOk }: Query): Query | undefined {
  return buildQuery(bytes.subarray(0, 4), name, type, hasEdns ? optRecord(0, dnssecOk) : []);
}

/** A recursive query for a name's A records. Undefined if the name is invalid. */
export function addressQuery(name: string): Query | undefined {
  return buildQuery([0, 0, 0x01, 0], name, recordType.A, []);
}

function buildQuery(idAndFlags: Iterable<number>, name: string, type: number, opt: Uint8Array | []): Query | undefined {
  const labels = labelsOf(name)?.flatMap(labelBytes);
  if (labels === undefined) return undefined;
  const counts = [0, 1, 0, 0, 0, 0, 0, opt.length > 0 ? 1 : 0];
  const query = readQuery(
    Uint8Array.of(...idAndFlags, ...counts, ...labels, 0, type >> 8, type & 255, 0, classIn, ...opt),
  );
  return query === undefined || "code" in query ? undefined : query;
}

function readEdns(bytes: Uint8Array, questionEnd: number) {
  let start = questionEnd;
  // Scan the authority and additional sections for the OPT record.
  for (let left = uint16(bytes, 8) + uint16(bytes, 10); left > 0; left--) {
    const fieldsOffset = skipName(bytes, start);
    if (fieldsOffset === undefined || fieldsOffset + 10 > bytes.length) return "malformed";
    if (uint16(bytes, fieldsOffset) === recordType.OPT)
      return {
        udpBytes: uint16(bytes, fieldsOffset + 2),
        version: byteAt(bytes, fieldsOffset + 5),
        dnssecOk: (byteAt(bytes, fieldsOffset + 6) & 0x80) !== 0,
      };
    start = fieldsOffset + 10 + uint16(bytes, fieldsOffset + 8);
  }
  return undefined;
}

/**
 * Reads the name at `start`, and returns it with its end offset. If `allowPointers` is true, backward compression
 * pointers are followed.
 */
export function readName(
  bytes: Uint8Array,
  start: number,
  allowPointers = false,
): { readonly text: string; readonly end: number } | undefined {
  let text = "";
  let endOffset: number | undefined;
  let pointerLimit = start;
  let nameBytes = 1;
  let pointers = 0;
  for (let position = start; position < bytes.length;) {
    const length = byteAt(bytes, position++);
    if (length === 0) return { text, end: endOffset ?? position };
    if (length >= 0xc0 && allowPointers) {
      endOffset ??= position + 1;
      position = ((length & 0x3f) << 8) | byteAt(bytes, position);
      if (position >= pointerLimit || endOffset > bytes.length || ++pointers > maxNameBytes / 2) return undefined;
      pointerLimit = position;
      continue;
    }
    nameBytes += length + 1;
    if (length > 63 || nameBytes > maxNameBytes || position + length > bytes.length) return undefined;
    if (text !== "") text += ".";
    for (const end = position + length; position < end; position++) {
      const code = byteAt(bytes, position);
      if (code === 0x2e || code === 0x5c) text += "\\";
      text += String.fromCharCode(code >= 0x41 && code <= 0x5a ? code + 32 : code);
    }
  }
  return undefined;
}

/** Returns the end offset of a possibly compressed name, or undefined if the name is malformed or truncated. */
export function skipName(bytes: Uint8Array, start: number): number | undefined {
  for (let position = start; position < bytes.length;) {
    const length = byteAt(bytes, position);
    if (length === 0) return position + 1;
    if (length >= 0xc0) return position + 2;
    if (length > 63) return undefined;
    position += length + 1;
  }
  return undefined;
}

export const byteAt = (bytes: Uint8Array, index: number): number => bytes[index] ?? 0;
export const uint16 = (bytes: Uint8Array, index: number): number =>
  (byteAt(bytes, index) << 8) | byteAt(bytes, index + 1);

export interface Reply {
  readonly code: ResponseCode;
  readonly answers?: readonly ResourceRecord[];
  /** Usually the SOA record that gives a negative answer its TTL. */
  readonly authority?: readonly ResourceRecord[];
  /** The additional section. Records that do not fit are omitted. */
  readonly additional?: readonly ResourceRecord[];
  /** True if the reply came from an upstream server. Otherwise, the reply is authoritative. */
  readonly isForwarded?: boolean;
}

/**
 * Encodes a reply of at most `maxBytes`. Answers that do not fit are omitted, and the TC bit is set. Most clients then
 * retry over TCP. Those that do not (musl before 1.2.4) use the partial answer.
 */
export function writeReply(query: Query, reply: Reply, maxBytes: number): Uint8Array {
  try {
    return writeSections(query, reply, maxBytes);
  } catch (error) {
    if (error instanceof InvalidName) return writeSections(query, { code: responseCode.SERVFAIL }, maxBytes);
    throw error;
  }
}

/** Thrown if a record has a name that cannot be encoded, such as an ExternalName with a 64-character label. */
class InvalidName extends Error {}

function writeSections(query: Query, reply: Reply, maxBytes: number): Uint8Array {
  const writer = new Writer(query.bytes.subarray(0, query.questionEnd), query.name);
  const limit = maxBytes - (query.hasEdns ? optBytes : 0);
  const write = (records: readonly ResourceRecord[] = []) => {
    const firstUnwrittenIndex = records.findIndex((record) => !writer.writeIfFits(record, limit));
    return firstUnwrittenIndex < 0 ? records.length : firstUnwrittenIndex;
  };
  const answerCount = write(reply.answers);
  const isTruncated = answerCount < (reply.answers?.length ?? 0);
  const authorityCount = isTruncated ? 0 : write(reply.authority);
  const additionalCount = isTruncated ? 0 : write(reply.additional);
  if (query.hasEdns) writer.writeOptRecord(reply.code, query.dnssecOk);
  const authoritativeBit = reply.isForwarded ? 0 : 0x04;
  const counts = [1, answerCount, authorityCount, additionalCount + (query.hasEdns ? 1 : 0)];
  return writer.finish(
    0x80 | authoritativeBit | (isTruncated ? 0x02 : 0) | (byteAt(query.bytes, 2) & 0x01),
    0x80 | (byteAt(query.bytes, 3) & 0x10) | (reply.code & 15),
    counts,
  );
}

/** The response to a query that cannot be parsed: a header with the error code, and no question. */
export function writeErrorReply(bytes: Uint8Array, code: ResponseCode): Uint8Array {
  const reply = new Uint8Array(code > 15 ? headerBytes + optBytes : headerBytes);
  reply.set(bytes.subarray(0, 3));
  reply[2] = 0x80 | (byteAt(bytes, 2) & 0x79);
  reply[3] = 0x80 | (code & 15);
  if (code > 15) {
    reply[11] = 1;
    reply.set(optRecord(code), headerBytes);
  }
  return reply;
}

/**
 * Builds the EDNS OPT record, which ends a message. `dnssecOk` is the DO bit, which a response copies from the
 * query (RFC 3225).
 */
export function optRecord(code: number, dnssecOk = false): Uint8Array {
  const size = [ednsUdpBytes >> 8, ednsUdpBytes & 255];
  return Uint8Array.of(0, 0, recordType.OPT, ...size, code >> 4, 0, dnssecOk ? 0x80 : 0, 0, 0, 0);
}
/** The size of the OPT record. */
const optBytes = 11;

class Writer {
  #bytes = new Uint8Array(512);
  #length = 0;
  /** The offsets of names already in the message, for compression pointers. */
  readonly #offsets = new Map<string, number>();

  constructor(headerAndQuestion: Uint8Array, questionName: string) {
    this.#append(headerAndQuestion);
    let position = headerBytes;
    for (
      let suffix = questionName;
      suffix !== "" && !suffix.includes("\\");
      suffix = suffix.slice(suffix.indexOf(".") + 1)
    ) {
      this.#offsets.set(suffix, position);
      if (!suffix.includes(".")) break;
      position += suffix.indexOf(".") + 1;
    }
  }

  /** Writes a record if it fits, and returns whether it did. */
  writeIfFits(record: ResourceRecord, limit: number): boolean {
    const recordStart = this.#length;
    this.#writeRecord(record);
    if (this.#length <= limit) return true;
    this.#length = recordStart;
    for (const [name, position] of this.#offsets) if (position >= recordStart) this.#offsets.delete(name);
    return false;
  }

  writeOptRecord(code: number, dnssecOk: boolean): void {
    this.#append(optRecord(code, dnssecOk));
  }

  finish(highFlagByte: number, lowFlagByte: number, counts: readonly number[]): Uint8Array {
    const reply = this.#bytes.slice(0, this.#length);
    reply[2] = highFlagByte;
    reply[3] = lowFlagByte;
    for (const [index, count] of counts.entries()) {
      reply[4 + 2 * index] = count >> 8;
      reply[5 + 2 * index] = count & 255;
    }
    return reply;
  }

  #writeRecord(record: ResourceRecord): void {
    this.#writeName(record.name);
    this.#uint16(typeCode(record));
    this.#uint16(classIn);
    this.#uint32(record.ttl);
    const lengthAt = this.#length;
    this.#uint16(0);
    this.#writeData(record);
    const length = this.#length - lengthAt - 2;
    this.#bytes[lengthAt] = length >> 8;
    this.#bytes[lengthAt + 1] = length & 255;
  }

  #writeData(record: ResourceRecord): void {
    switch (record.type) {
      case "A":
      case "AAAA":
        this.#append(addressBytes(record.address));
        break;
      case "CNAME":
      case "PTR":
      case "NS":
        this.#writeName(record.target);
        break;
      case "TXT": {
        const text = new TextEncoder().encode(record.text).subarray(0, 255);
        this.#append([text.length, ...text]);
        break;
      }
      case "SRV":
        this.#uint16(0);
        this.#uint16(record.weight);
        this.#uint16(record.port);
        // Write the target uncompressed, because some clients cannot read a compressed name here (RFC 2782).
        this.#writeName(record.target, false);
        break;
      case "other":
        this.#append(record.leadingBytes);
        // Only the types of RFC 1035 may have compressed names (RFC 3597, 4).
        for (const name of record.names) this.#writeName(name, record.code <= recordType.MX);
        this.#append(record.trailingBytes);
        break;
      case "SOA":
        this.#writeName(record.server);
        this.#writeName(record.mailbox);
        // Serial, refresh, retry, expire and the negative caching TTL. There are no secondary servers, so only the TTL
        // matters.
        for (const value of [record.serial, 7200, 1800, 86_400, record.ttl]) this.#uint32(value);
    }
  }

  #writeName(name: string, mayCompress = true): void {
    const pointer = mayCompress ? this.#offsets.get(name) : undefined;
    if (pointer !== undefined) {
      this.#uint16(0xc000 | pointer);
      return;
    }
    const labels = labelsOf(name);
    if (labels === undefined) throw new InvalidName();
    // Names with backslash escapes are rare, so they are not compressed.
    const isPlain = !name.includes("\\");
    let suffix = name;
    for (const label of labels) {
      const suffixOffset = mayCompress && isPlain ? this.#offsets.get(suffix) : undefined;
      if (suffixOffset !== undefined) {
        this.#uint16(0xc000 | suffixOffset);
        return;
      }
      if (isPlain && this.#length < 0x4000 && !this.#offsets.has(suffix)) this.#offsets.set(suffix, this.#length);
      this.#append(labelBytes(label));
      suffix = suffix.slice(label.length + 1);
    }
    this.#append([0]);
  }

  #uint16(value: number): void {
    this.#append([(value >> 8) & 255, value & 255]);
  }

  #uint32(value: number): void {
    this.#uint16(value >>> 16);
    this.#uint16(value & 0xffff);
  }

  #append(bytes: ArrayLike<number>): void {
    if (this.#length + bytes.length > this.#bytes.length) {
      const larger = new Uint8Array(2 * (this.#length + bytes.length));
      larger.set(this.#bytes.subarray(0, this.#length));
      this.#bytes = larger;
    }
    this.#bytes.set(bytes, this.#length);
    this.#length += bytes.length;
  }
}

function labelBytes(label: string): number[] {
  return [label.length, ...Array.from(label, (letter) => letter.charCodeAt(0))];
}

function addressBytes(address: string): number[] {
  const parsed = parseIp(address);
  if (parsed === undefined) throw new Error(`${JSON.stringify(address)} is not an IP address`);
  const count = ipFamily(address) === "IPv4" ? 4 : 16;
  return Array.from({ length: count }, (_, index) => Number((parsed.value >> BigInt(8 * (count - 1 - index))) & 255n));
}
