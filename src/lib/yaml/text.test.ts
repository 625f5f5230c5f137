import { expect, test } from "bun:test";
import { normalizeLineEndings } from "./text.ts";

test("CRLF and a lone CR both become LF", () => {
  expect(normalizeLineEndings("a\r\nb\rc\n\r\r\n")).toBe("a\nb\nc\n\n\n");
});
