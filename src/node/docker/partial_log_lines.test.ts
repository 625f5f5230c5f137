import { expect, test } from "bun:test";
import type { LogChunk } from "../container/runtime.ts";
import { withOneTimestampPerLine } from "./partial_log_lines.ts";

const timestamp = (second: number) => `2026-01-01T00:00:0${second}.000000000Z `;
/** Docker splits a long log line into pieces of 16 KiB, and gives each piece its own timestamp. */
const linePiece = "x".repeat(16_384);

async function filterInChunks(text: string, chunkLength: number): Promise<string> {
  const bytes = new TextEncoder().encode(text);
  async function* chunks(): AsyncGenerator<LogChunk> {
    for (let at = 0; at < bytes.length; at += chunkLength)
      yield { stream: "stdout", bytes: bytes.subarray(at, at + chunkLength) };
  }
  let output = "";
  for await (const chunk of withOneTimestampPerLine(chunks())) output += new TextDecoder().decode(chunk.bytes);
  return output;
}

test.each([1 << 20, 16_415, 1000, 31, 7, 1])(
  "a long line has one timestamp when it arrives in chunks of %i bytes",
  async (length) => {
    const stored =
      `${timestamp(1)}short\n${timestamp(2)}${linePiece}${timestamp(3)}${linePiece}${timestamp(4)}end\n` +
      `${timestamp(5)}${linePiece}${timestamp(6)}\n${timestamp(7)}\n${timestamp(8)}no end of line`;
    expect(await filterInChunks(stored, length)).toBe(
      `${timestamp(1)}short\n${timestamp(2)}${linePiece}${linePiece}end\n${timestamp(5)}${linePiece}\n${timestamp(7)}\n${timestamp(8)}no end of line`,
    );
  },
);
