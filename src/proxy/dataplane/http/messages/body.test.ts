import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import { BodyReader } from "./body.ts";
import { BadMessage, chunkedBody, type Headers } from "./head.ts";

/**
 * Feeds `text` to a `BodyReader`, split at the offsets in `cuts`. In the result, `rest` holds the bytes after the body.
 */
function read(text: string, length: number, cuts: readonly number[] = []) {
  const reader = new BodyReader();
  const result = { body: "", trailers: undefined as Headers | undefined, endCount: 0, rest: "" };
  const sink = {
    bodyData: (bytes: Uint8Array, from: number, to: number) => {
      result.body += Buffer.from(bytes.subarray(from, to)).toString("latin1");
    },
    bodyEnded: (trailers: Headers | undefined) => {
      result.endCount++;
      result.trailers = trailers;
    },
  };
  reader.begin(length);
  const offsets = [0, ...[...cuts].sort((a, b) => a - b), text.length];
  for (let at = 1; at < offsets.length; at++) {
    const piece = Buffer.from(text.slice(offsets[at - 1], offsets[at]), "latin1");
    result.rest += piece.toString("latin1", reader.isReading ? reader.read(piece, 0, sink) : 0);
  }
  return result;
}

const chunked = "5;name=value\r\nhello\r\n1\r\n \r\nA\r\nworld12345\r\n0\r\nX-Sum: 7\r\n\r\nGET";

describe("a chunked body", () => {
  test("is parsed identically regardless of how its bytes are split", () => {
    fc.assert(
      fc.property(fc.array(fc.nat(chunked.length)), (cuts) => {
        expect(read(chunked, chunkedBody, cuts)).toEqual({
          body: "hello world12345",
          trailers: ["x-sum", "7"],
          endCount: 1,
          rest: "GET",
        });
      }),
    );
  });

  test.each([
    ["no size", "\r\n"],
    ["a non-numeric size", "5x\r\nhello"],
    ["a size with a 0x prefix", "0x5\r\nhello"],
    ["a size with a sign", "+5\r\nhello"],
    ["a size that overflows", "fffffffffffffff1\r\n"],
    ["a bare LF", "5\nhello"],
    ["a bare CR", "5\rhello"],
    ["a LF in an extension", "5;a\n0\r\n"],
    ["more data than the chunk size", "5\r\nhello!\r\n"],
    ["malformed trailers", "0\r\nx y\r\n\r\n"],
    ["an endless extension", `5;${"x".repeat(5000)}`],
    ["endless trailers", `0\r\n${"x: y\r\n".repeat(5000)}`],
  ])("with %s is rejected", (_, text) => {
    expect(() => read(text, chunkedBody)).toThrow(BadMessage);
  });
});

test("a body with a Content-Length ends after that many bytes", () => {
  expect(read("helloGET", 5, [2])).toMatchObject({ body: "hello", endCount: 1, rest: "GET" });
});
