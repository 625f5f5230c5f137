import { expect, test } from "bun:test";
import { gunzipSync } from "node:zlib";
import { acceptsGzip, GzipEncoder } from "./compression.ts";

test.each([[[]], [["", "a"]], [["one ".repeat(50_000), "two", "three ".repeat(9)]]])(
  "pieces form one gzip stream (%#)",
  (pieces) => {
    const encoder = new GzipEncoder();
    const stream = Buffer.concat([...pieces.map((piece) => encoder.encode(Buffer.from(piece))), encoder.end()]);
    expect(`${gunzipSync(stream)}`).toBe(pieces.join(""));
    expect(stream.length).toBeLessThan(2000);
  },
);

test("gzip is accepted by name or by a wildcard, unless its weight is 0", () => {
  const values = ["br, GZIP", "*", "gzip;q=0.1", "br", "gzip; q=0, *", "x-gzip2", ""];
  expect(values.filter(acceptsGzip)).toEqual(values.slice(0, 3));
});
