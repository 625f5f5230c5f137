/**
 * A DEFLATE decompressor (RFC 1951) for SPDY header blocks. All blocks on a connection form one compressed stream,
 * which is flushed after each block. The zlib bindings are not used, for two reasons:
 * - They are asynchronous, and cannot return exactly the output up to a flush.
 * - The decompressed size of a client's data must be limited.
 */
export class InflateError extends Error {
  override readonly name = "InflateError";
}

const windowSize = 32 * 1024;
/**
 * The maximum decompressed size of a header block. Legitimate blocks are tiny, so only decompression bombs reach it.
 */
const maxHeaderBlockBytes = 64 * 1024;

const lengthBase = [
  3, 4, 5, 6, 7, 8, 9, 10, 11, 13, 15, 17, 19, 23, 27, 31, 35, 43, 51, 59, 67, 83, 99, 115, 131, 163, 195, 227, 258,
];
const lengthExtra = [0, 0, 0, 0, 0, 0, 0, 0, 1, 1, 1, 1, 2, 2, 2, 2, 3, 3, 3, 3, 4, 4, 4, 4, 5, 5, 5, 5, 0];
const distanceBase = [
  1, 2, 3, 4, 5, 7, 9, 13, 17, 25, 33, 49, 65, 97, 129, 193, 257, 385, 513, 769, 1025, 1537, 2049, 3073, 4097, 6145,
  8193, 12289, 16385, 24577,
];
const codeLengthOrder = [16, 17, 18, 0, 8, 7, 9, 6, 10, 5, 11, 4, 12, 3, 13, 2, 14, 1, 15];

/** A canonical Huffman code: the number of codes of each length, and the symbols in order. */
interface Huffman {
  readonly counts: readonly number[];
  readonly symbols: readonly number[];
}

function huffman(lengths: readonly number[]): Huffman {
  const counts = new Array<number>(16).fill(0);
  for (const length of lengths) counts[length] = (counts[length] ?? 0) + 1;
  counts[0] = 0;
  const symbols = lengths
    .map((length, symbol) => ({ length, symbol }))
    .filter(({ length }) => length > 0)
    .sort((a, b) => a.length - b.length || a.symbol - b.symbol)
    .map(({ symbol }) => symbol);
  return { counts, symbols };
}

const fixedLiterals = huffman(
  Array.from({ length: 288 }, (_, symbol) => (symbol < 144 ? 8 : symbol < 256 ? 9 : symbol < 280 ? 7 : 8)),
);
const fixedDistances = huffman(new Array<number>(30).fill(5));

class BitReader {
  readonly #bytes: Uint8Array;
  #byteOffset = 0;
  #bitOffset = 0;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
  }
  get done(): boolean {
    return this.#byteOffset >= this.#bytes.length;
  }
  readBits(count: number): number {
    let value = 0;
    for (let index = 0; index < count; index++) {
      const byte = this.#bytes[this.#byteOffset];
      if (byte === undefined) throw new InflateError("the header block is truncated");
      value |= ((byte >> this.#bitOffset) & 1) << index;
      if (++this.#bitOffset === 8) {
        this.#bitOffset = 0;
        this.#byteOffset++;
      }
    }
    return value;
  }
  align(): void {
    if (this.#bitOffset === 0) return;
    this.#bitOffset = 0;
    this.#byteOffset++;
  }
  readSymbol({ counts, symbols }: Huffman): number {
    let code = 0;
    let first = 0;
    let index = 0;
    for (let length = 1; length <= 15; length++) {
      code |= this.readBits(1);
      const count = counts[length] ?? 0;
      if (code - count < first) {
        const symbol = symbols[index + (code - first)];
        if (symbol !== undefined) return symbol;
      }
      index += count;
      first = (first + count) << 1;
      code <<= 1;
    }
    throw new InflateError("invalid Huffman code");
  }
}

export class Inflate {
  /** The last 32 KiB of output, which later blocks refer back to. */
  #window: number[];
  #isFirstChunk = true;
  readonly #dictionary: Uint8Array;

  constructor(dictionary: Uint8Array) {
    this.#window = [];
    this.#dictionary = dictionary;
  }

  /** Inflates the stream up to its next flush. The first chunk starts with the zlib header (RFC 1950). */
  push(bytes: Uint8Array): Uint8Array {
    const bits = new BitReader(bytes);
    if (this.#isFirstChunk) {
      if ((bits.readBits(8) & 0x0f) !== 8) throw new InflateError("not a zlib stream");
      if ((bits.readBits(8) & 0x20) !== 0) {
        // Skip the four-byte ID of the preset dictionary.
        bits.readBits(16);
        bits.readBits(16);
        this.#window = [...this.#dictionary];
      }
      this.#isFirstChunk = false;
    }
    const outputStart = this.#window.length;
    let final = false;
    while (!bits.done && !final) {
      final = bits.readBits(1) === 1;
      const type = bits.readBits(2);
      if (type === 0) this.#readStoredBlock(bits, outputStart);
      else if (type === 1) this.#readCompressedBlock(bits, fixedLiterals, fixedDistances, outputStart);
      else if (type === 2) {
        const { literals, distances } = readDynamicCodes(bits);
        this.#readCompressedBlock(bits, literals, distances, outputStart);
      } else throw new InflateError("invalid block type");
      // `bits.done` becomes true exactly at the end of the chunk, because a flush ends with an empty stored block,
      // which is byte-aligned.
    }
    const output = Uint8Array.from(this.#window.slice(outputStart));
    if (this.#window.length > windowSize) this.#window = this.#window.slice(-windowSize);
    return output;
  }

  #emit(byte: number, outputStart: number): void {
    if (this.#window.length - outputStart >= maxHeaderBlockBytes)
      throw new InflateError(`more than ${maxHeaderBlockBytes} bytes`);
    this.#window.push(byte);
  }

  #readStoredBlock(bits: BitReader, outputStart: number): void {
    bits.align();
    const length = bits.readBits(16);
    if ((length ^ bits.readBits(16)) !== 0xffff) throw new InflateError("invalid stored block length");
    for (let index = 0; index < length; index++) this.#emit(bits.readBits(8), outputStart);
  }

  #readCompressedBlock(bits: BitReader, literals: Huffman, distances: Huffman, outputStart: number): void {
    for (;;) {
      const symbol = bits.readSymbol(literals);
      if (symbol === 256) return;
      if (symbol < 256) {
        this.#emit(symbol, outputStart);
        continue;
      }
      const base = lengthBase[symbol - 257];
      if (base === undefined) throw new InflateError("invalid length code");
      const length = base + bits.readBits(lengthExtra[symbol - 257] ?? 0);
      const code = bits.readSymbol(distances);
      const distance = (distanceBase[code] ?? 0) + bits.readBits(code < 2 ? 0 : (code >> 1) - 1);
      if (distance === 0 || distance > this.#window.length) throw new InflateError("invalid distance: too far back");
      for (let index = 0; index < length; index++)
        this.#emit(this.#window[this.#window.length - distance] ?? 0, outputStart);
    }
  }
}

function readDynamicCodes(bits: BitReader): { readonly literals: Huffman; readonly distances: Huffman } {
  const literalCount = bits.readBits(5) + 257;
  const distanceCount = bits.readBits(5) + 1;
  const codeCount = bits.readBits(4) + 4;
  const codeLengths = new Array<number>(19).fill(0);
  for (const position of codeLengthOrder.slice(0, codeCount)) codeLengths[position] = bits.readBits(3);
  const codes = huffman(codeLengths);
  const lengths: number[] = [];
  while (lengths.length < literalCount + distanceCount) {
    const symbol = bits.readSymbol(codes);
    if (symbol < 16) {
      lengths.push(symbol);
      continue;
    }
    const previous = lengths.at(-1);
    if (symbol === 16 && previous === undefined) throw new InflateError("invalid repeat: no previous code length");
    const times = symbol === 16 ? 3 + bits.readBits(2) : symbol === 17 ? 3 + bits.readBits(3) : 11 + bits.readBits(7);
    for (let index = 0; index < times; index++) lengths.push(symbol === 16 ? (previous ?? 0) : 0);
  }
  return {
    literals: huffman(lengths.slice(0, literalCount)),
    distances: huffman(lengths.slice(literalCount, literalCount + distanceCount)),
  };
}
