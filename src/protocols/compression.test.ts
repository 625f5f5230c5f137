import { expect, test } from "bun:test";
import { gzipSync, zstdCompressSync } from "node:zlib";
import { decompressed, detectCompression } from "./compression.ts";

async function* chunksOf(bytes: Uint8Array, size: number) {
  for (let at = 0; at < bytes.length; at += size) yield bytes.subarray(at, at + size);
}
const joined = async (chunks: AsyncIterable<Uint8Array>) => Buffer.concat(await Array.fromAsync(chunks)).toString();

test.each([
  ["gzip", gzipSync],
  ["zstd", zstdCompressSync],
] as const)(
  "%s is recognized and decompressed in small chunks, and is an error if it is cut",
  async (format, compress) => {
    // The short text is stored as it is.
    for (const text of ["SELECT 1;", "INSERT INTO orders VALUES (1);\n".repeat(50)]) {
      const bytes = compress(text);
      const detected = await detectCompression(chunksOf(bytes, 2));
      expect(detected.format).toBe(format);
      expect(await joined(decompressed(format, detected.chunks))).toBe(text);
      // A cut within zstd's header gives no output, which no reader accepts.
      for (let length = 7; length < bytes.length; length++)
        await expect(joined(decompressed(format, chunksOf(bytes.subarray(0, length), 1000)))).rejects.toThrow();
    }
  },
);
