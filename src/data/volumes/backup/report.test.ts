import { expect, test } from "bun:test";
import type { ItemOutcome } from "./outcome.ts";
import { describeOutcome } from "./report.ts";

test("an image that an earlier backup has is not called empty if its size is unknown", () => {
  // Safe cast: the line uses no other field.
  const outcome = { item: { kind: "image", title: "image web" }, saved: { bytes: 0, addedBytes: 0 } } as ItemOutcome;
  expect(describeOutcome(outcome)).toBe("image web: unchanged");
});
