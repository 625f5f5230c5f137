import { expect, test } from "bun:test";
import * as fc from "fast-check";
import { GrpcError, grpcCodes } from "./grpc.ts";
import { ByteBudget, isOneMessage, MessageReader } from "./message_reader.ts";

function withPrefix(message: Uint8Array, flag = 0): Uint8Array {
  const bytes = Buffer.alloc(5 + message.length);
  bytes[0] = flag;
  bytes.writeUInt32BE(message.length, 1);
  bytes.set(message, 5);
  return bytes;
}

function readAll(reader: MessageReader, bytes: Uint8Array, sizes: readonly number[]): Uint8Array[] {
  const messages: Uint8Array[] = [];
  for (let at = 0, part = 0; at < bytes.length; part++) {
    const to = Math.min(bytes.length, at + (sizes[part % sizes.length] ?? 1));
    reader.read(bytes, at, to, (message) => messages.push(Uint8Array.from(message)) > 0);
    at = to;
  }
  return messages;
}

test("messages are reassembled from any chunking, and their memory is released", () => {
  const message = fc.oneof(fc.uint8Array({ maxLength: 50 }), fc.uint8Array({ minLength: 4000, maxLength: 9000 }));
  const sizes = fc.array(fc.oneof(fc.integer({ min: 1, max: 7 }), fc.integer({ min: 1, max: 6000 })), { minLength: 1 });
  fc.assert(
    fc.property(fc.array(message, { maxLength: 8 }), sizes, (messages, sizes) => {
      const budget = new ByteBudget(20_000);
      const reader = new MessageReader(10_000, budget);
      const bytes = Buffer.concat(messages.map((message) => withPrefix(message)));
      expect(readAll(reader, bytes, sizes)).toEqual(messages);
      expect(reader.hasPartialMessage).toBe(false);
      expect(budget.reserve(20_000)).toBe(true);
    }),
  );
});

test("a message's buffer grows with the bytes received, not with the declared length", () => {
  const budget = new ByteBudget(100_000);
  const reader = new MessageReader(1 << 30, budget);
  const bytes = withPrefix(new Uint8Array(60_000));
  bytes.set([0x20, 0, 0, 0], 1);
  reader.read(bytes, 0, 105, () => true);
  expect(budget.reserve(100_000 - 4096)).toBe(true);
  budget.release(100_000 - 4096);
  expect(reader.hasPartialMessage).toBe(true);
  // The first 60,000 bytes fit in a 64 KB buffer. The next 60,000 need a larger buffer, which exceeds the budget.
  expect(() => readAll(reader, bytes.subarray(105), [1000])).not.toThrow();
  expect(() => readAll(reader, new Uint8Array(60_000), [1000])).toThrow("Too many large messages");
  reader.drop();
  expect(budget.reserve(100_000)).toBe(true);
});

test("rejects compressed and oversized messages as soon as the prefix is read", () => {
  const codeOf = (bytes: Uint8Array) => {
    try {
      new MessageReader(100, new ByteBudget(1000)).read(bytes, 0, 5, () => true);
    } catch (error) {
      if (error instanceof GrpcError) return error.code;
      throw error;
    }
    return undefined;
  };
  expect(codeOf(withPrefix(new Uint8Array(10), 1))).toBe(grpcCodes.unimplemented);
  expect(codeOf(withPrefix(new Uint8Array(101)))).toBe(grpcCodes.resourceExhausted);
  expect(codeOf(withPrefix(new Uint8Array(100)))).toBeUndefined();
});

test("reading stops when the callback returns false", () => {
  const reader = new MessageReader(100, new ByteBudget(1000));
  const bytes = Buffer.concat([withPrefix(Uint8Array.of(1)), withPrefix(Uint8Array.of(2))]);
  const messages: number[] = [];
  reader.read(bytes, 0, bytes.length, (message) => {
    messages.push(message[0] ?? 0);
    return false;
  });
  expect(messages).toEqual([1]);
});

test("isOneMessage rejects partial, multiple and compressed messages", () => {
  const message = withPrefix(Uint8Array.of(1, 2, 3));
  expect(isOneMessage(message, 0, message.length)).toBe(true);
  expect(isOneMessage(withPrefix(new Uint8Array()), 0, 5)).toBe(true);
  expect(isOneMessage(message, 0, message.length - 1)).toBe(false);
  expect(isOneMessage(Buffer.concat([message, message]), 0, message.length * 2)).toBe(false);
  expect(isOneMessage(withPrefix(Uint8Array.of(1), 1), 0, 6)).toBe(false);
  expect(isOneMessage(message, 0, 0)).toBe(false);
});
