/** Reads and writes the protobuf wire format, for gRPC messages and for Kubernetes request bodies. */
import { Buffer } from "node:buffer";

/** A protobuf message that cannot be decoded: it is truncated, has a wrong wire type, or is nested too deeply. */
export class MalformedMessage extends Error {
  override readonly name = "MalformedMessage";
  /** The error text that Go's decoder uses for this failure. The Kubernetes API returns this text to clients. */
  readonly reason: string;

  constructor(message: string, reason = message) {
    super(message);
    this.reason = reason;
  }
}

/** The wire types, which allow unknown fields to be skipped (protobuf encoding guide, "Message Structure"). */
export const wireType = { varint: 0, fixed64: 1, lengthDelimited: 2, fixed32: 5 } as const;

export type WireType = (typeof wireType)[keyof typeof wireType];

const twoTo32 = 0x1_0000_0000;
const unexpectedEof = "unexpected EOF";
const strictUtf8 = new TextDecoder("utf-8", { fatal: true });

/** Reads the protobuf wire format. Reading past the end throws MalformedMessage. */
export class WireReader {
  readonly bytes: Uint8Array;
  at = 0;
  /** The end of the message that is being read. */
  end: number;
  depth = 0;
  /** The low and high 32 bits of the most recently read varint. */
  #low = 0;
  #high = 0;

  constructor(bytes: Uint8Array) {
    this.bytes = bytes;
    this.end = bytes.length;
  }

  get done(): boolean {
    return this.at >= this.end;
  }

  /** Reads and validates a field's tag. */
  tag(): { readonly number: number; readonly wire: WireType } {
    const tag = this.uint64();
    const number = Math.floor(tag / 8);
    const wire = tag % 8;
    if (number < 1 || number > 0x1fffffff) throw new MalformedMessage(`illegal tag ${number}`);
    if (wire !== 0 && wire !== 1 && wire !== 2 && wire !== 5) throw new MalformedMessage(`illegal wireType ${wire}`);
    return { number, wire };
  }

  byte(): number {
    const value = this.bytes[this.at];
    if (value === undefined || this.at >= this.end)
      throw new MalformedMessage(
        `A message of ${this.bytes.length} bytes is truncated at byte ${this.at}`,
        unexpectedEof,
      );
    this.at++;
    return value;
  }

  #readVarint(): void {
    let low = 0;
    let high = 0;
    for (let shift = 0; shift < 70; shift += 7) {
      const byte = this.byte();
      const part = byte & 0x7f;
      if (shift < 28) low |= part << shift;
      else if (shift === 28) {
        low |= part << 28;
        high = part >>> 4;
      } else high |= part << (shift - 32);
      if (byte < 0x80) {
        this.#low = low >>> 0;
        this.#high = high >>> 0;
        return;
      }
    }
    throw new MalformedMessage(`A varint at byte ${this.at} has more than ten bytes`, "integer overflow");
  }

  /** Reads an unsigned varint as a number. Values above 2^53 are rounded. */
  uint64(): number {
    const first = this.bytes[this.at] ?? 0xff;
    if (first < 0x80 && this.at < this.end) {
      this.at++;
      return first;
    }
    this.#readVarint();
    return this.#high * twoTo32 + this.#low;
  }

  /** Reads a signed varint as a number. Values beyond ±2^53 are rounded. */
  int64(): number {
    const first = this.bytes[this.at] ?? 0xff;
    if (first < 0x80 && this.at < this.end) {
      this.at++;
      return first;
    }
    this.#readVarint();
    return (this.#high | 0) * twoTo32 + this.#low;
  }

  /** Reads a varint and returns its low 32 bits as a signed integer. */
  int32(): number {
    this.#readVarint();
    return this.#low | 0;
  }

  double(): number {
    const start = this.at;
    this.skip(wireType.fixed64);
    return new DataView(this.bytes.buffer, this.bytes.byteOffset + start, 8).getFloat64(0, true);
  }

  bigUint64(): bigint {
    this.#readVarint();
    return this.#high < 0x20_0000
      ? BigInt(this.#high * twoTo32 + this.#low)
      : (BigInt(this.#high) << 32n) | BigInt(this.#low);
  }

  bigInt64(): bigint {
    return BigInt.asIntN(64, this.bigUint64());
  }

  /** Reads the length of a length-delimited field, and returns the offset at which its value ends. */
  readValueEndOffset(): number {
    const length = this.uint64();
    const end = this.at + length;
    if (end > this.end)
      throw new MalformedMessage(
        `A field of ${length} bytes at byte ${this.at} is longer than its message`,
        unexpectedEof,
      );
    return end;
  }

  /** Reads a length-delimited value. Returns a view of the input, not a copy. */
  lengthDelimited(): Uint8Array {
    const end = this.readValueEndOffset();
    const value = this.bytes.subarray(this.at, end);
    this.at = end;
    return value;
  }

  /** Reads a string, replacing invalid UTF-8 with U+FFFD. */
  text(): string {
    const end = this.readValueEndOffset();
    const value = Buffer.prototype.utf8Slice.call(this.bytes, this.at, end);
    this.at = end;
    return value;
  }

  /** Reads a string. Throws if it is not valid UTF-8. */
  strictText(): string {
    const bytes = this.lengthDelimited();
    try {
      return strictUtf8.decode(bytes);
    } catch {
      throw new MalformedMessage("string field contains invalid UTF-8");
    }
  }

  skip(type: number): void {
    if (type === wireType.varint) this.#readVarint();
    else if (type === wireType.lengthDelimited) this.at = this.readValueEndOffset();
    else if (type === wireType.fixed64 || type === wireType.fixed32) {
      this.at += type === wireType.fixed64 ? 8 : 4;
      if (this.at > this.end) throw new MalformedMessage(`A message is truncated at byte ${this.end}`, unexpectedEof);
    } else throw new MalformedMessage(`A field at byte ${this.at} has the unknown wire type ${type}`);
  }
}

const initialBytes = 64 * 1024;

/**
 * Writes the protobuf wire format backwards, from the end of the buffer. A nested message is therefore written before
 * its length prefix, so one pass is enough. Callers must write fields and repeated items in reverse order.
 */
export class WireWriter {
  bytes = new Uint8Array(initialBytes);
  /** The offset at which the output starts. It decreases with each write. */
  at = initialBytes;

  get length(): number {
    return this.bytes.length - this.at;
  }

  #reserve(byteCount: number): void {
    if (byteCount <= this.at) return;
    const size = Math.max(this.bytes.length * 2, this.length + byteCount);
    const grown = new Uint8Array(size);
    grown.set(this.bytes.subarray(this.at), size - this.length);
    this.at = size - this.length;
    this.bytes = grown;
  }

  raw(value: Uint8Array): void {
    this.#reserve(value.length);
    this.at -= value.length;
    this.bytes.set(value, this.at);
  }

  text(value: string): void {
    const length = Buffer.byteLength(value);
    this.#reserve(length);
    this.at -= length;
    Buffer.prototype.utf8Write.call(this.bytes, value, this.at, length);
  }

  /** Writes a safe integer. A negative value takes ten bytes, like an int64. */
  varint(value: number): void {
    this.#reserve(10);
    if ((value & 0x7f) === value) {
      this.bytes[--this.at] = value;
      return;
    }
    if (!Number.isSafeInteger(value)) throw new RangeError(`Cannot encode ${value}: it is not a safe integer`);
    const high = Math.floor(value / twoTo32);
    this.#writeVarintHalves(value >>> 0, high >>> 0);
  }

  bigVarint(value: bigint): void {
    this.#reserve(10);
    this.#writeVarintHalves(Number(BigInt.asUintN(32, value)), Number(BigInt.asUintN(32, value >> 32n)));
  }

  #writeVarintHalves(low: number, high: number): void {
    let size = 1;
    if (high !== 0) size = Math.ceil((64 - Math.clz32(high)) / 7);
    else if (low !== 0) size = Math.ceil((32 - Math.clz32(low)) / 7);
    this.at -= size;
    const { bytes } = this;
    let at = this.at;
    let restLow = low;
    let restHigh = high;
    for (let left = size - 1; left > 0; left--) {
      bytes[at++] = (restLow & 0x7f) | 0x80;
      restLow = ((restLow >>> 7) | (restHigh << 25)) >>> 0;
      restHigh >>>= 7;
    }
    bytes[at] = restLow;
  }

  u8(value: number): void {
    this.#reserve(1);
    this.bytes[--this.at] = value;
  }

  u32BigEndian(value: number): void {
    for (let shift = 0; shift < 32; shift += 8) this.u8((value >>> shift) & 0xff);
  }

  /** Returns a copy of the output and resets the writer. */
  take(): Uint8Array {
    const output = this.bytes.slice(this.at);
    this.reset();
    return output;
  }

  reset(): void {
    // Release a buffer that has grown for a large message.
    if (this.bytes.length > 16 * initialBytes) this.bytes = new Uint8Array(initialBytes);
    this.at = this.bytes.length;
  }
}
