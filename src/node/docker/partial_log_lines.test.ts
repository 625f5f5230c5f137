import { expect, test } from "bun:test";
import type { LogChunk } from "../container/runtime.ts";
import { withOneTimestampPerLine } from "./partial_log_lines.ts";

const stamp = (second: number) => `2026-01-01T00:00:0${second}.000000000Z `;
const piece = "x".repeat(16_384);

async function read(text: string, pieceLength: number): Promise<string> {
  const bytes = new TextEncoder().encode(text);
  async function* chunks(): AsyncGenerator<LogChunk> {
    for (let at = 0; at < bytes.length; at += pieceLength)
      yield { stream: "stdout", bytes: bytes.subarray(at, at + pieceLength) };
  }
  let read = "";
  for await (const chunk of withOneTimestampPerLine(chunks())) read += new TextDecoder().decode(chunk.bytes);
  return read;
}

test.each([1 << 20, 16_415, 1000, 31, 7, 1])(
  "a long line has one timestamp when it arrives in chunks of %i bytes",
  async (length) => {
    const stored =
      `${stamp(1)}short\n${stamp(2)}${piece}${stamp(3)}${piece}${stamp(4)}end\n` +
      `${stamp(5)}${piece}${stamp(6)}\n${stamp(7)}\n${stamp(8)}no end of line`;
    expect(await read(stored, length)).toBe(
      `${stamp(1)}short\n${stamp(2)}${piece}${piece}end\n${stamp(5)}${piece}\n${stamp(7)}\n${stamp(8)}no end of line`,
    );
  },
);
