/** Recognizes compressed streams by their content, and decompresses those that the runtime can. */
import { pipeline, Readable, type Transform } from "node:stream";
import zlib from "node:zlib";

type Chunks = AsyncIterable<Uint8Array>;

const magicNumbers = { gzip: /^1f8b08/, zstd: /^28b52ffd/, xz: /^fd377a585a00/, bzip2: /^425a68/ };
export type Compression = keyof typeof magicNumbers;

/** Returns the first `length` bytes, or fewer if that is all, and the whole stream. */
export async function peek(
  source: Chunks,
  length: number,
): Promise<{ readonly head: Buffer; readonly chunks: Chunks }> {
  const iterator = source[Symbol.asyncIterator]();
  let start = Buffer.alloc(0);
  while (start.length < length) {
    const { done, value } = await iterator.next();
    if (done) break;
    start = Buffer.concat([start, value]);
  }
  async function* chunks() {
    try {
      yield start;
      for (let next = await iterator.next(); !next.done; next = await iterator.next()) yield next.value;
    } finally {
      await iterator.return?.();
    }
  }
  return { head: start.subarray(0, length), chunks: chunks() };
}

export async function detectCompression(
  source: Chunks,
): Promise<{ readonly format?: Compression; readonly chunks: Chunks }> {
  const { head, chunks } = await peek(source, 6);
  const format = (Object.keys(magicNumbers) as Compression[]).find((one) =>
    magicNumbers[one].test(head.toString("hex")),
  );
  return format === undefined ? { chunks } : { format, chunks };
}

const decode = (chunks: Chunks, decoder: Transform): AsyncIterable<Buffer> =>
  // The callback can ignore errors, because iterating over the decoder throws them.
  pipeline(Readable.from(chunks, { objectMode: false }), decoder, () => {});

/** Throws if the stream is damaged or cut short. */
export async function* decompressed(format: "gzip" | "zstd", chunks: Chunks): AsyncGenerator<Uint8Array> {
  const options = { chunkSize: 256 * 1024 };
  if (format === "gzip") return yield* decode(chunks, zlib.createGunzip(options));
  // The runtime takes a cut frame for the end. A further frame is decoded only if the one before it is whole.
  const mark = Buffer.alloc(64, 1);
  async function* marked() {
    yield* chunks;
    yield zlib.zstdCompressSync(mark);
  }
  let tail: Buffer = Buffer.alloc(0);
  for await (const chunk of decode(marked(), zlib.createZstdDecompress(options))) {
    const bytes = Buffer.concat([tail, chunk]);
    yield bytes.subarray(0, -mark.length);
    tail = bytes.subarray(-mark.length);
  }
  if (!tail.equals(mark)) throw new Error("unexpected end of file");
}
