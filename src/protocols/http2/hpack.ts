import { Buffer } from "node:buffer";
import { decodeHuffman } from "./huffman.ts";

/** Header compression (RFC 7541). Names and values are strings with one character per byte. */

/** The static table (RFC 7541, Appendix A). */
// biome-ignore format: a table
const staticTable: readonly (readonly [string, string])[] = [
  [":authority", ""], [":method", "GET"], [":method", "POST"], [":path", "/"], [":path", "/index.html"], [":scheme", "http"],
  [":scheme", "https"], [":status", "200"], [":status", "204"], [":status", "206"], [":status", "304"], [":status", "400"],
  [":status", "404"], [":status", "500"], ["accept-charset", ""], ["accept-encoding", "gzip, deflate"], ["accept-language", ""],
  ["accept-ranges", ""], ["accept", ""], ["access-control-allow-origin", ""], ["age", ""], ["allow", ""], ["authorization", ""],
  ["cache-control", ""], ["content-disposition", ""], ["content-encoding", ""], ["content-language", ""], ["content-length", ""],
  ["content-location", ""], ["content-range", ""], ["content-type", ""], ["cookie", ""], ["date", ""], ["etag", ""], ["expect", ""],
  ["expires", ""], ["from", ""], ["host", ""], ["if-match", ""], ["if-modified-since", ""], ["if-none-match", ""], ["if-range", ""],
  ["if-unmodified-since", ""], ["last-modified", ""], ["link", ""], ["location", ""], ["max-forwards", ""], ["proxy-authenticate", ""],
  ["proxy-authorization", ""], ["range", ""], ["referer", ""], ["refresh", ""], ["retry-after", ""], ["server", ""], ["set-cookie", ""],
  ["strict-transport-security", ""], ["transfer-encoding", ""], ["user-agent", ""], ["vary", ""], ["via", ""], ["www-authenticate", ""],
];
const staticNames = ["", ...staticTable.map(([name]) => name)];
const staticValues = ["", ...staticTable.map(([, value]) => value)];
const firstDynamicIndex = staticNames.length;

/**
 * The default size of the dynamic table, which is the initial value of SETTINGS_HEADER_TABLE_SIZE (RFC 9113, 6.5.2).
 */
const defaultTableBytes = 4096;
/** The overhead per table entry (RFC 7541, 4.1) and per field of a header list (RFC 9113, 6.5.2). */
export const entryOverheadBytes = 32;

/** A header block that cannot be decoded. This is a connection error, because the dynamic table is now out of sync. */
export class HpackError extends Error {
  override readonly name = "HpackError";
}

/** A flat list of headers: name, value, name, value. */
export type HeaderList = readonly string[];

export interface HeaderSink {
  header(name: string, value: string): void;
}

export class HpackDecoder {
  readonly #maxTableBytes: number;
  #tableLimit: number;
  #tableBytes = 0;
  /**
   * The dynamic table, stored as a ring buffer with the newest entry at `#newest`. Each entry counts as at least 32
   * bytes, so `maxTableBytes / 32` slots are always enough.
   */
  readonly #names: string[];
  readonly #values: string[];
  readonly #capacity: number;
  #newest = 0;
  #count = 0;
  #changeCount = 0;
  // The block being decoded.
  #bytes: Uint8Array = new Uint8Array();
  #at = 0;
  #end = 0;

  constructor(maxTableBytes = defaultTableBytes) {
    this.#maxTableBytes = maxTableBytes;
    this.#tableLimit = maxTableBytes;
    this.#capacity = Math.max(1, Math.floor(maxTableBytes / entryOverheadBytes));
    this.#names = new Array<string>(this.#capacity).fill("");
    this.#values = new Array<string>(this.#capacity).fill("");
  }

  /**
   * A counter that increases whenever the dynamic table changes. While it stays the same, equal blocks decode to equal
   * headers.
   */
  get changeCount(): number {
    return this.#changeCount;
  }

  /** Decodes one complete block and passes each header to `sink`. Throws HpackError. */
  decode(bytes: Uint8Array, from: number, to: number, sink: HeaderSink): void {
    this.#bytes = bytes;
    this.#at = from;
    this.#end = to;
    let mayResize = true;
    while (this.#at < to) {
      const byte = bytes[this.#at] ?? 0;
      if (byte >= 0x80) {
        const index = this.#readInteger(0x7f);
        sink.header(this.#nameAt(index), this.#valueAt(index));
      } else if (byte >= 0x40) {
        const name = this.#readName(0x3f);
        const value = this.#readString();
        this.#insert(name, value);
        sink.header(name, value);
      } else if (byte >= 0x20) {
        if (!mayResize) throw new HpackError("A table size update is not at the start of a header block");
        this.#resize(this.#readInteger(0x1f));
        continue;
      } else {
        const name = this.#readName(0x0f);
        sink.header(name, this.#readString());
      }
      mayResize = false;
    }
  }

  /** Reads an integer (RFC 7541, 5.1). `prefixMask` selects the bits of the first byte that belong to the integer. */
  #readInteger(prefixMask: number): number {
    let value = (this.#bytes[this.#at++] ?? 0) & prefixMask;
    if (value < prefixMask) return value;
    for (let factor = 1; factor <= 0x20_0000; factor *= 0x80) {
      if (this.#at >= this.#end) throw new HpackError("A header block ends in the middle of a number");
      const byte = this.#bytes[this.#at++] ?? 0;
      value += (byte & 0x7f) * factor;
      if (byte < 0x80) return value;
    }
    throw new HpackError("A number in a header block is too large");
  }

  #readName(prefixMask: number): string {
    const index = this.#readInteger(prefixMask);
    return index === 0 ? this.#readString() : this.#nameAt(index);
  }

  /** Reads a string literal (RFC 7541, 5.2). */
  #readString(): string {
    if (this.#at >= this.#end) throw new HpackError("A header block ends where a string should be");
    const isHuffman = (this.#bytes[this.#at] ?? 0) >= 0x80;
    const length = this.#readInteger(0x7f);
    const from = this.#at;
    const to = from + length;
    if (to > this.#end) throw new HpackError(`A string of ${length} bytes is longer than its header block`);
    this.#at = to;
    if (!isHuffman) return Buffer.prototype.latin1Slice.call(this.#bytes, from, to);
    const text = decodeHuffman(this.#bytes, from, to);
    if (text === undefined) throw new HpackError("A string's Huffman code is invalid");
    return text;
  }

  #nameAt(index: number): string {
    if (index < firstDynamicIndex && index > 0) return staticNames[index] ?? "";
    return this.#names[this.#slot(index)] ?? "";
  }

  #valueAt(index: number): string {
    if (index < firstDynamicIndex) return staticValues[index] ?? "";
    return this.#values[this.#slot(index)] ?? "";
  }

  #slot(index: number): number {
    const age = index - firstDynamicIndex;
    if (age < 0 || age >= this.#count)
      throw new HpackError(
        `A header block refers to entry ${index}, but the table has ${firstDynamicIndex - 1 + this.#count} entries`,
      );
    return (this.#newest + this.#capacity - age) % this.#capacity;
  }

  #insert(name: string, value: string): void {
    const size = name.length + value.length + entryOverheadBytes;
    this.#changeCount++;
    this.#evict(this.#tableLimit - size);
    // An entry larger than the table empties it, and is not an error (RFC 7541, 4.4).
    if (size > this.#tableLimit) return;
    this.#newest = (this.#newest + 1) % this.#capacity;
    this.#names[this.#newest] = name;
    this.#values[this.#newest] = value;
    this.#count++;
    this.#tableBytes += size;
  }

  #resize(limit: number): void {
    if (limit > this.#maxTableBytes)
      throw new HpackError(`A header table of ${limit} bytes was requested; the limit is ${this.#maxTableBytes}`);
    this.#changeCount++;
    this.#tableLimit = limit;
    this.#evict(limit);
  }

  #evict(limit: number): void {
    while (this.#count > 0 && this.#tableBytes > limit) {
      const oldest = (this.#newest + this.#capacity - this.#count + 1) % this.#capacity;
      this.#tableBytes -= (this.#names[oldest] ?? "").length + (this.#values[oldest] ?? "").length + entryOverheadBytes;
      this.#names[oldest] = "";
      this.#values[oldest] = "";
      this.#count--;
    }
  }
}

/**
 * Looks up the static table by header name. `index` is the name's first entry, and `values` maps each value to the
 * index of its entry.
 */
const staticIndex = new Map<string, { readonly index: number; readonly values: Map<string, number> }>();
for (const [at, [name, value]] of staticTable.entries()) {
  const entry = staticIndex.get(name) ?? { index: at + 1, values: new Map<string, number>() };
  entry.values.set(value, at + 1);
  staticIndex.set(name, entry);
}

/**
 * Encodes a block without the dynamic table, so that it can be computed once and sent on any connection. Strings are
 * not Huffman-coded, and must not contain characters above U+00FF.
 */
export function encodeHeaders(headers: Iterable<readonly [name: string, value: string]>): Uint8Array {
  return encodeHeaderList([...headers].flat());
}

/** Like `encodeHeaders`, for a flat list of names and values. */
export function encodeHeaderList(list: readonly string[]): Uint8Array {
  // Each length or index takes at most six bytes.
  let maxBytes = 0;
  for (const text of list) maxBytes += text.length + 6;
  const bytes = Buffer.allocUnsafe(maxBytes);
  let at = 0;
  for (let item = 0; item < list.length; item += 2) {
    const name = list[item] ?? "";
    const value = list[item + 1] ?? "";
    const entry = staticIndex.get(name);
    const exactIndex = entry?.values.get(value);
    if (exactIndex !== undefined) {
      at = putInteger(bytes, at, 0x80, 0x7f, exactIndex);
      continue;
    }
    at = putInteger(bytes, at, 0, 0x0f, entry?.index ?? 0);
    if (entry === undefined) at = putString(bytes, at, name);
    at = putString(bytes, at, value);
  }
  return bytes.subarray(0, at);
}

/**
 * The encoded "dynamic table size update" to 0. It must start the first header block after the peer changes the size
 * limit (RFC 7541, 4.2).
 */
export const zeroTableSizeUpdate = 0x20;

/** Writes an integer (RFC 7541, 5.1) and returns the offset after it. */
function putInteger(bytes: Buffer, from: number, flags: number, prefixMask: number, value: number): number {
  let at = from;
  if (value < prefixMask) {
    bytes[at++] = flags | value;
    return at;
  }
  bytes[at++] = flags | prefixMask;
  let remainder = value - prefixMask;
  for (; remainder >= 0x80; remainder = Math.floor(remainder / 0x80)) bytes[at++] = (remainder % 0x80) | 0x80;
  bytes[at++] = remainder;
  return at;
}

function putString(bytes: Buffer, from: number, text: string): number {
  const at = putInteger(bytes, from, 0, 0x7f, text.length);
  return at + bytes.write(text, at, "latin1");
}
