import { expect, test } from "bun:test";
import { withLineFeeds } from "./text.ts";

test("CRLF and a lone CR both become LF", () => {
  expect(withLineFeeds("a\r\nb\rc\n\r\r\n")).toBe("a\nb\nc\n\n\n");
});
