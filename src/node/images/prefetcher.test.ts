import { expect, test } from "bun:test";
import { type ImagePair, planTag } from "./prefetcher.ts";

const pair = (local: string, offered: string, fields: object = {}): ImagePair => ({
  local: { id: local, architecture: "amd64" },
  offer: { id: offered, architecture: "amd64", isPublic: false, ...fields },
});

test.each([
  ["both have the same image", pair("a", "a"), undefined, "keep"],
  ["it has moved on the holder", pair("a", "b"), pair("a", "a"), "replace"],
  ["the holder has pulled a newer image", pair("a", "b", { isPublic: true }), pair("a", "a"), "replace"],
  ["it was built here", pair("b", "a"), pair("a", "a"), "differs"],
  ["it has moved on both", pair("b", "c"), pair("a", "a"), "differs"],
  ["nothing shows which is newer", pair("a", "b"), undefined, "differs"],
  ["both were pulled, at different times", pair("a", "b", { isPublic: true }), undefined, "keep"],
  ["the holder has another architecture", pair("a", "b", { architecture: "arm64" }), undefined, "keep"],
] as const)("a standby's tag, if %s", (_, now, before, expected) => expect(planTag(now, before)).toBe(expected));
