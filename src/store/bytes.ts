import { Buffer } from "node:buffer";

/** Converts a key to a Latin-1 string, one character per byte. Such strings sort like the bytes, and compare faster. */
export function keyText(bytes: Uint8Array): string {
  // Calling Buffer's method directly works on any Uint8Array and avoids allocating a view.
  return Buffer.prototype.latin1Slice.call(bytes, 0, bytes.length);
}

export function keyBytes(text: string): Uint8Array {
  const bytes = new Uint8Array(text.length);
  Buffer.prototype.latin1Write.call(bytes, text, 0, text.length);
  return bytes;
}

export function compareBytes(a: Uint8Array, b: Uint8Array): number {
  return Buffer.compare(a, b);
}

/**
 * A growable buffer for the store's binary formats. Numbers are little-endian or LEB128. Byte strings are
 * length-prefixed.
 */
export class ByteWriter {
  #bytes: Uint8Array;
  #view: DataView;
  length = 0;

  constructor(capacity = 256) {
    this.#bytes = new Uint8Array(capacity);
    this.#view = new DataView(this.#bytes.buffer);
  }

  #reserve(extraBytes: number): void {
    const requiredBytes = this.length + extraBytes;
    if (requiredBytes <= this.#bytes.length) return;
    const grown = new Uint8Array(Math.max(requiredBytes, this.#bytes.length * 2));
    grown.set(this.#bytes.subarray(0, this.length));
    this.#bytes = grown;
    this.#view = new DataView(grown.buffer);
  }

  u8(value: number): void {
    this.#reserve(1);
    this.#bytes[this.length++] = value;
  }

  u32(value: number): void {
    this.#reserve(4);
    this.#view.setUint32(this.length, value, true);
    this.length += 4;
  }

  u64(value: bigint): void {
    this.#reserve(8);
    this.#view.setBigUint64(this.length, BigInt.asUintN(64, value), true);
    this.length += 8;
  }

  /** Writes a non-negative safe integer as LEB128, in 1 to 8 bytes. */
  varint(value: number): void {
    if (!Number.isSafeInteger(value) || value < 0) throw new RangeError(`${value} is not a non-negative safe integer`);
    this.#reserve(8);
    let remaining = value;
    while (remaining >= 0x80) {
      this.#bytes[this.length++] = (remaining % 0x80) | 0x80;
      remaining = remaining < 0x8000_0000 ? remaining >>> 7 : Math.floor(remaining / 0x80);
    }
    this.#bytes[this.length++] = remaining;
  }

  raw(bytes: Uint8Array): void {
    this.#reserve(bytes.length);
    this.#bytes.set(bytes, this.length);
    this.length += bytes.length;
  }

  bytes(bytes: Uint8Array): void {
    this.varint(bytes.length);
    this.raw(bytes);
  }

  /** Like `bytes`, for a Latin-1 string. */
  text(text: string): void {
    this.varint(text.length);
    this.#reserve(text.length);
    Buffer.prototype.latin1Write.call(this.#bytes, text, this.length, text.length);
    this.length += text.length;
  }

  /** Writes `value` `count` times. */
  fill(value: number, count: number): void {
    this.#reserve(count);
    this.#bytes.fill(value, this.length, this.length + count);
    this.length += count;
  }

  /** A view of what was written so far; valid until the next write. */
  view(): Uint8Array {
    return this.#bytes.subarray(0, this.length);
  }

  /** Returns a copy of what was written so far. */
  copy(): Uint8Array {
    return this.#bytes.slice(0, this.length);
  }

  reset(): void {
    this.length = 0;
  }
}

/**
 * Scratch space for fixed-width integers. Creating a DataView per reader would cost more than decoding a small message.
 */
const scratch = new Uint8Array(8);
const scratchView = new DataView(scratch.buffer);

/**
 * Reads data in ByteWriter's format. Reading past the end throws a RangeError. The reader does not know which file the
 * data came from, so the caller may want to add the file name to the error.
 */
export class ByteReader {
  readonly #bytes: Uint8Array;
  /** The offset of the next byte to read. */
  offset: number;

  constructor(bytes: Uint8Array, at = 0) {
    this.#bytes = bytes;
    this.offset = at;
  }

  get remaining(): number {
    return this.#bytes.length - this.offset;
  }

  u8(): number {
    const value = this.#bytes[this.offset];
    if (value === undefined) throw new RangeError(`unexpected end of data at byte ${this.offset}`);
    this.offset++;
    return value;
  }

  u32(): number {
    this.#readIntoScratch(4);
    return scratchView.getUint32(0, true);
  }

  u64(): bigint {
    this.#readIntoScratch(8);
    return scratchView.getBigUint64(0, true);
  }

  i64(): bigint {
    this.#readIntoScratch(8);
    return scratchView.getBigInt64(0, true);
  }

  #readIntoScratch(count: number): void {
    if (count > this.remaining) throw new RangeError(`unexpected end of data at byte ${this.#bytes.length}`);
    for (let at = 0; at < count; at++) scratch[at] = this.#bytes[this.offset++] ?? 0;
  }

  varint(): number {
    let value = 0;
    let scale = 1;
    while (true) {
      const byte = this.u8();
      value += (byte & 0x7f) * scale;
      if (byte < 0x80) break;
      scale *= 0x80;
    }
    if (!Number.isSafeInteger(value)) throw new RangeError(`a number at byte ${this.offset} is out of range`);
    return value;
  }

  /** Reads a count, then that many items. The count is untrusted, so the array is not preallocated. */
  list<T>(read: () => T): T[] {
    const items: T[] = [];
    for (let left = this.varint(); left > 0; left--) items.push(read());
    return items;
  }

  /** Reads a length-prefixed byte string. Returns a copy, so that the result does not keep the entire buffer alive. */
  bytes(): Uint8Array {
    const from = this.#skipByteString();
    return this.#bytes.slice(from, this.offset);
  }

  /** Like `bytes`, but returns a Latin-1 string. */
  text(): string {
    const from = this.#skipByteString();
    return Buffer.prototype.latin1Slice.call(this.#bytes, from, this.offset);
  }

  /** Advances past a length-prefixed byte string, and returns the offset of its first byte. */
  #skipByteString(): number {
    const length = this.varint();
    if (length > this.remaining)
      throw new RangeError(`${length} bytes expected at byte ${this.offset}, but only ${this.remaining} remain`);
    const from = this.offset;
    this.offset += length;
    return from;
  }
}

/** Returns the enum value at a decoded index. Throws RangeError if the index is unknown. */
export function enumValueAt<T>(values: readonly T[], index: number): T {
  const value = values[index];
  if (value === undefined) throw new RangeError(`${index} is not one of the ${values.length} known kinds`);
  return value;
}
