/**
 * The format of a block: a skippable zstd frame with a line of JSON and the compressed times, and then a zstd frame
 * with the text. `zstdcat` therefore prints the text of an archive's file, and a search decodes times only for a match.
 */
import { promisify } from "node:util";
import { zstdCompressSync, zstdDecompress, zstdDecompressSync } from "node:zlib";
import type { Lines, Period } from "./lines.ts";
import type { LineOrigin } from "./node_logs.ts";

export interface BlockHeader extends Period {
  readonly origin: LineOrigin;
  readonly timesBytes: number;
  readonly textBytes: number;
}

const skippableFrameMagic = 0x184d2a50;
const frameHeaderBytes = 8;
/** Kubernetes limits the length of each name in a header. */
export const maxHeaderBytes = 2048;

/** `texts` must not be empty. `start` precedes `body` in the file. */
export function encodeBlock({ origin, timesUs, texts }: Lines) {
  const deltas = Float64Array.from(timesUs, (atUs, at) => atUs - (timesUs[at - 1] ?? 0));
  const times = zstdCompressSync(deltas);
  const text = zstdCompressSync(`${texts.join("\n")}\n`);
  const header: BlockHeader = {
    origin,
    fromUs: timesUs.reduce((a, b) => Math.min(a, b)),
    toUs: timesUs.reduce((a, b) => Math.max(a, b)),
    timesBytes: times.length,
    textBytes: text.length,
  };
  const start = Buffer.concat([Buffer.alloc(frameHeaderBytes), Buffer.from(`${JSON.stringify(header)}\n`)]);
  start.writeUInt32LE(skippableFrameMagic);
  start.writeUInt32LE(start.length - frameHeaderBytes + times.length, 4);
  return { header, start, body: Buffer.concat([times, text]) };
}

/** Returns the header at the start of `bytes`, and the offset of the block's body. Throws if it is damaged. */
export function decodeHeader(bytes: Buffer): { readonly header: BlockHeader; readonly bodyOffset: number } {
  if (bytes.readUInt32LE() !== skippableFrameMagic) throw new Error("no block starts here");
  const bodyOffset = bytes.indexOf("\n", frameHeaderBytes) + 1;
  // Safe cast: `encodeBlock` wrote it.
  return { header: JSON.parse(bytes.toString("utf8", frameHeaderBytes, bodyOffset)) as BlockHeader, bodyOffset };
}

/** One output buffer holds a usual block, which saves joining many small ones. */
const chunkSize = 1 << 20;

export interface BlockContent {
  /** Every line ends with a newline. */
  readonly text: string;
  timesUs(): Float64Array;
}

/** The text is decompressed on another thread. Rejects if it is damaged. */
export async function decodeBody({ timesBytes }: BlockHeader, body: Buffer): Promise<BlockContent> {
  return {
    text: (await promisify(zstdDecompress)(body.subarray(timesBytes), { chunkSize })).toString(),
    timesUs() {
      const timesUs = new Float64Array(new Uint8Array(zstdDecompressSync(body.subarray(0, timesBytes))).buffer);
      for (let at = 1; at < timesUs.length; at++) timesUs[at] = (timesUs[at] ?? 0) + (timesUs[at - 1] ?? 0);
      return timesUs;
    },
  };
}
