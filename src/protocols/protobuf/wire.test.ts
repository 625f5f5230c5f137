import { expect, test } from "bun:test";
import { MalformedMessage, WireReader, WireWriter, wireType } from "./wire.ts";

const readerOf = (...bytes: number[]) => new WireReader(Uint8Array.from(bytes));

function varintReader(value: bigint): WireReader {
  const writer = new WireWriter();
  writer.bigVarint(value);
  return new WireReader(writer.take());
}

function errorReasonOf(read: () => unknown): string | undefined {
  try {
    read();
  } catch (error) {
    if (error instanceof MalformedMessage) return error.reason;
    throw error;
  }
  return undefined;
}

test("varints are read as 64-bit and 32-bit integers", () => {
  for (const value of [0n, 127n, 128n, -1n, 2n ** 31n, -(2n ** 31n), 2n ** 53n + 1n, 2n ** 63n - 1n, -(2n ** 63n)]) {
    expect(varintReader(value).bigInt64()).toBe(value);
    expect(varintReader(value).int64()).toBe(Number(value));
    expect(varintReader(value).int32()).toBe(Number(BigInt.asIntN(32, value)));
  }
});

test("fields are read in order until the reader is done", () => {
  const bytes = Uint8Array.from([0xff, 0x0a, 2, 0xc3, 0xa4, 0x11, 0, 0, 0, 0, 0, 0, 0xf8, 0x3f]);
  const reader = new WireReader(bytes.subarray(1));
  expect([reader.tag(), reader.strictText(), reader.done]).toEqual([{ number: 1, wire: 2 }, "ä", false]);
  expect([reader.tag(), reader.double(), reader.done]).toEqual([{ number: 2, wire: 1 }, 1.5, true]);
});

test("rejects malformed input with the same error text as Go's decoder", () => {
  expect(errorReasonOf(() => readerOf(0x80).uint64())).toBe("unexpected EOF");
  expect(errorReasonOf(() => readerOf(3, 1).lengthDelimited())).toBe("unexpected EOF");
  expect(errorReasonOf(() => readerOf(1, 2, 3).double())).toBe("unexpected EOF");
  expect(errorReasonOf(() => readerOf(...new Array(10).fill(0x80), 0).skip(wireType.varint))).toBe("integer overflow");
  expect(errorReasonOf(() => readerOf(0).tag())).toBe("illegal tag 0");
  expect(errorReasonOf(() => readerOf(0x0b).tag())).toBe("illegal wireType 3");
});

test("`text` replaces invalid UTF-8, and `strictText` rejects it", () => {
  expect(readerOf(1, 0xff).text()).toBe("\ufffd");
  expect(errorReasonOf(() => readerOf(1, 0xff).strictText())).toBe("string field contains invalid UTF-8");
});
