import { Buffer } from "node:buffer";

/**
 * The length in bits of each symbol's Huffman code (RFC 7541, Appendix B). Symbol 256 is end-of-string. HPACK uses a
 * canonical Huffman code, so the codes can be derived from these lengths.
 */
// biome-ignore format: a table
const codeLengths = [
  13, 23, 28, 28, 28, 28, 28, 28, 28, 24, 30, 28, 28, 30, 28, 28, 28, 28, 28, 28, 28, 28, 30, 28, 28, 28, 28, 28, 28, 28, 28, 28,
  6, 10, 10, 12, 13, 6, 8, 11, 10, 10, 8, 11, 8, 6, 6, 6, 5, 5, 5, 6, 6, 6, 6, 6, 6, 6, 7, 8, 15, 6, 12, 10,
  13, 6, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 8, 7, 8, 13, 19, 13, 14, 6,
  15, 5, 6, 5, 6, 5, 6, 6, 6, 5, 7, 7, 6, 6, 6, 5, 6, 7, 6, 5, 5, 6, 7, 7, 7, 7, 7, 15, 11, 14, 13, 28,
  20, 22, 20, 20, 22, 22, 22, 23, 22, 23, 23, 23, 23, 23, 24, 23, 24, 24, 22, 23, 24, 23, 23, 23, 23, 21, 22, 23, 22, 23, 23, 24,
  22, 21, 20, 22, 22, 23, 23, 21, 23, 22, 22, 24, 21, 22, 23, 23, 21, 21, 22, 21, 23, 22, 23, 23, 20, 22, 22, 22, 23, 22, 22, 23,
  26, 26, 20, 19, 22, 23, 22, 25, 26, 26, 26, 27, 27, 26, 24, 25, 19, 21, 26, 27, 27, 26, 27, 24, 21, 21, 26, 26, 28, 27, 27, 27,
  20, 24, 20, 21, 22, 21, 21, 23, 22, 22, 25, 25, 24, 24, 26, 23, 26, 27, 26, 26, 27, 27, 27, 27, 27, 28, 27, 27, 27, 27, 27, 26,
  30,
];
const endOfString = 256;

/** The Huffman code of each symbol, with its length in bits. */
export const huffmanCodes: readonly { readonly code: number; readonly bits: number }[] = (() => {
  const codes = codeLengths.map((bits) => ({ code: 0, bits }));
  const order = codes.map((_, symbol) => symbol).sort((a, b) => (codeLengths[a] ?? 0) - (codeLengths[b] ?? 0) || a - b);
  let code = 0;
  let previousBits = 0;
  for (const symbol of order) {
    const entry = codes[symbol];
    if (entry === undefined) continue;
    code *= 2 ** (entry.bits - previousBits);
    previousBits = entry.bits;
    entry.code = code++;
  }
  return codes;
})();

const hasSymbolBit = 1 << 16;
const mayEndBit = 1 << 17;
const invalidBit = 1 << 18;

/**
 * The decoder's transition table, indexed by (tree node * 16 + nibble). Each entry contains:
 * - Bits 0..7: the decoded symbol, if `hasSymbolBit` is set.
 * - Bits 8..15: the next node.
 * - `mayEndBit`: the input may end here, because the leftover bits are valid padding (up to seven 1 bits; RFC 7541,
 *   5.2).
 * - `invalidBit`: the input contains the end-of-string symbol, which is an error.
 *
 * A nibble completes at most one symbol, because every code has at least five bits.
 */
const transitions: Int32Array = (() => {
  /**
   * The code tree, with two entries per node. An entry is a child node's number, or `-1 - symbol` for a leaf. The root
   * is node 0.
   */
  const children: number[] = [0, 0];
  const paddingNodes = new Set([0]);
  for (const [symbol, { code, bits }] of huffmanCodes.entries()) {
    let node = 0;
    for (let bit = bits - 1; bit > 0; bit--) {
      const at = node * 2 + (Math.floor(code / 2 ** bit) % 2);
      let next = children[at] ?? 0;
      if (next === 0) {
        next = children.length / 2;
        children.push(0, 0);
        children[at] = next;
      }
      node = next;
    }
    children[node * 2 + (code % 2)] = -1 - symbol;
  }
  for (let node = 0, ones = 0; ones < 7; ones++) {
    node = children[node * 2 + 1] ?? 0;
    paddingNodes.add(node);
  }
  const table = new Int32Array((children.length / 2) * 16);
  for (let from = 0; from < children.length / 2; from++) {
    for (let nibble = 0; nibble < 16; nibble++) {
      let node = from;
      let transition = 0;
      for (let bit = 3; bit >= 0 && transition !== invalidBit; bit--) {
        const next = children[node * 2 + ((nibble >> bit) & 1)] ?? 0;
        if (next >= 0) node = next;
        else if (next === -1 - endOfString) transition = invalidBit;
        else {
          transition = hasSymbolBit | (-1 - next);
          node = 0;
        }
      }
      table[from * 16 + nibble] =
        transition === invalidBit ? invalidBit : transition | (node << 8) | (paddingNodes.has(node) ? mayEndBit : 0);
    }
  }
  return table;
})();

let decodeBuffer = Buffer.allocUnsafe(4096);

/** Decodes to a Latin-1 string, or returns undefined if the encoding is invalid (RFC 7541, 5.2). */
export function decodeHuffman(bytes: Uint8Array, from: number, to: number): string | undefined {
  const maxLength = Math.floor(((to - from) * 8) / 5);
  if (decodeBuffer.length < maxLength) decodeBuffer = Buffer.allocUnsafe(maxLength);
  const out = decodeBuffer;
  let length = 0;
  let transition = mayEndBit;
  for (let at = from; at < to; at++) {
    const byte = bytes[at] ?? 0;
    transition = transitions[((transition >> 4) & 0xff0) | (byte >> 4)] ?? invalidBit;
    if ((transition & hasSymbolBit) !== 0) out[length++] = transition & 0xff;
    else if (transition === invalidBit) return undefined;
    transition = transitions[((transition >> 4) & 0xff0) | (byte & 15)] ?? invalidBit;
    if ((transition & hasSymbolBit) !== 0) out[length++] = transition & 0xff;
    else if (transition === invalidBit) return undefined;
  }
  return (transition & mayEndBit) === 0 ? undefined : Buffer.prototype.latin1Slice.call(out, 0, length);
}
