import { expect, test } from "bun:test";
import { Readable } from "node:stream";
import { demultiplex } from "./streams.ts";

const frame = (type: number, text: string) => [type, 0, 0, 0, 0, 0, 0, text.length, ...Buffer.from(text)];
const frames = [
  frame(1, "one "),
  frame(1, "a longer second "),
  frame(2, "error"),
  frame(1, "three "),
  frame(1, "four"),
];

async function read(cutAt: number) {
  const bytes = Buffer.from(frames.flat());
  const chunks = Readable.from([bytes.subarray(0, cutAt), bytes.subarray(cutAt)]);
  const parts = await Array.fromAsync(demultiplex(chunks, { joinsFrames: true }));
  return parts.map((part) => ({ stream: part.stream, text: Buffer.from(part.bytes).toString() }));
}

test("joined frames keep their streams and their order, wherever a chunk ends", async () => {
  expect((await read(0)).map(({ text }) => text)).toEqual(["one a longer second ", "error", "three four"]);
  for (let cutAt = 0; cutAt < frames.flat().length; cutAt++) {
    const texts = (await read(cutAt)).map(({ stream, text }) => (stream === "stderr" ? text.toUpperCase() : text));
    expect(texts.join("")).toBe("one a longer second ERRORthree four");
  }
});
