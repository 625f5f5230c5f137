import { expect, test } from "bun:test";
import * as fc from "fast-check";
import { decodeMessage, encodeMessage } from "./status_message.ts";

test("a status message is encoded as printable ASCII and round-trips", () => {
  fc.assert(
    fc.property(fc.string({ unit: "grapheme", maxLength: 200 }), (text) => {
      const encoded = encodeMessage(text);
      expect(encoded).toMatch(/^[ -~]*$/);
      expect(decodeMessage(encoded)).toBe(Buffer.from(text).toString());
    }),
  );
  expect(encodeMessage("key not found")).toBe("key not found");
  expect(encodeMessage("50 % größer\n")).toBe("50 %25 gr%C3%B6%C3%9Fer%0A");
  expect(encodeMessage("x".repeat(10_000))).toHaveLength(4096);
});

test("invalid escapes in a status message are left unchanged", () => {
  expect(decodeMessage("100% of %zz and %4")).toBe("100% of %zz and %4");
  expect(decodeMessage("%ff")).toBe("\ufffd");
});
