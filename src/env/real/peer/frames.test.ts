import { expect, test } from "bun:test";
import * as fc from "fast-check";
import { maxFrameBytes } from "../../peer_link.ts";
import {
  decodeHello,
  encodeHello,
  encodeMessage,
  MessageReader,
  messageTypes,
  ProtocolError,
  protocolVersion,
} from "./frames.ts";

const hello = {
  version: protocolVersion,
  clusterId: 0xffff_ffff_ffff_fffen,
  instance: Buffer.alloc(16, 5).toString("base64"),
  build: "0.1.0",
};
const helloMessage = encodeMessage(messageTypes.hello, encodeHello(hello));

function readAll(chunks: readonly Uint8Array[]): { type: number; payload: Uint8Array }[] {
  const reader = new MessageReader();
  const all: { type: number; payload: Uint8Array }[] = [];
  for (const chunk of chunks) reader.read(chunk, (type, payload) => all.push({ type, payload }) > 0);
  return all;
}

test("messages are decoded unchanged, however the stream is split into chunks", () => {
  fc.assert(
    fc.property(
      fc.array(fc.uint8Array({ maxLength: 60 }), { maxLength: 12 }),
      fc.array(fc.integer({ min: 1, max: 40 }), { minLength: 1 }),
      (payloads, chunkLengths) => {
        const stream = Buffer.concat([
          helloMessage,
          ...payloads.map((payload) => encodeMessage(messageTypes.data, payload)),
        ]);
        const chunks: Uint8Array[] = [];
        for (let at = 0, chunkIndex = 0; at < stream.length; chunkIndex++) {
          const length = chunkLengths[chunkIndex % chunkLengths.length] ?? 1;
          chunks.push(stream.subarray(at, at + length));
          at += length;
        }
        const [first, ...rest] = readAll(chunks);
        expect(first?.type).toBe(messageTypes.hello);
        expect(rest.map(({ payload }) => [...payload])).toEqual(payloads.map((payload) => [...payload]));
      },
    ),
  );
});

test("a small payload is copied out of its chunk into a plain Uint8Array", () => {
  const chunk = new Uint8Array(
    Buffer.concat([helloMessage, encodeMessage(messageTypes.data, new Uint8Array(10)), new Uint8Array(5000)]),
  );
  const reader = new MessageReader();
  const payloads: Uint8Array[] = [];
  reader.read(chunk, (_type, payload) => payloads.push(payload) < 2);
  expect(payloads[1]?.buffer.byteLength).toBeLessThanOrEqual(20);
  const slice = payloads[1]?.slice();
  slice?.fill(1);
  expect(payloads[1]).toEqual(new Uint8Array(10));
});

test("reading stops when the callback returns false", () => {
  const chunk = Buffer.concat([helloMessage, helloMessage, helloMessage]);
  let messageCount = 0;
  new MessageReader().read(chunk, () => ++messageCount < 2);
  expect(messageCount).toBe(2);
});

test("a missing hello or an invalid length is rejected before any payload is buffered", () => {
  const header = (length: number, type: number) => {
    const bytes = Buffer.alloc(5);
    bytes.writeUInt32BE(length, 0);
    bytes[4] = type;
    return bytes;
  };
  expect(() => readAll([Buffer.from("GET / HTTP/1.1\r\n\r\n")])).toThrow(ProtocolError);
  expect(() => readAll([encodeMessage(messageTypes.data, new Uint8Array(3))])).toThrow(
    "the first message is not a hello",
  );
  expect(() => readAll([header(1_000_000, messageTypes.hello)])).toThrow(ProtocolError);
  for (const length of [0, maxFrameBytes + 2, 0xffff_ffff])
    expect(() => readAll([helloMessage, header(length, messageTypes.data)])).toThrow(ProtocolError);
});

test("decodeHello accepts valid hellos of any version and rejects invalid data", () => {
  expect(decodeHello(encodeHello(hello))).toEqual(hello);
  expect(decodeHello(encodeHello({ ...hello, clusterId: undefined }))).toEqual({ ...hello, clusterId: undefined });
  expect(decodeHello(encodeHello({ ...hello, version: 9 }).subarray(0, 6))?.version).toBe(9);
  expect(decodeHello(encodeHello(hello).subarray(0, 20))).toBeUndefined();
  expect(decodeHello(Buffer.from("not at all a hello, but long enough"))).toBeUndefined();
  expect(decodeHello(new Uint8Array(0))).toBeUndefined();
});
