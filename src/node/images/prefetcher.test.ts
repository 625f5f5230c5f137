import { expect, test } from "bun:test";
import { type ImagePair, planTag } from "./prefetcher.ts";

const built = (local: string, remote: string, architecture = "amd64", isPulled = false): ImagePair => ({
  local: { id: local, architecture: "amd64", isPulled },
  remote: { id: remote, architecture, isPulled },
});
const pulled = (local: string, remote: string, architecture = "amd64") => built(local, remote, architecture, true);
const inTwoStores: ImagePair = {
  local: { id: "a", content: "x", isPulled: true },
  remote: { id: "b", content: "x", isPulled: true },
};

test.each([
  ["both have the same image", built("a", "a"), undefined, false, "keep"],
  ["two image stores give it different IDs", inTwoStores, undefined, false, "keep"],
  ["it has moved on the holder", built("a", "b"), built("a", "a"), false, "replace"],
  ["the holder has pulled a newer image", pulled("a", "b"), pulled("a", "a"), true, "replace"],
  ["it was built here", built("b", "a"), built("a", "a"), false, "differs"],
  ["it was pulled here", pulled("b", "a"), pulled("a", "a"), false, "differs"],
  ["it has moved on both", built("b", "c"), built("a", "a"), false, "differs"],
  ["nothing shows which is newer", built("a", "b"), undefined, false, "differs"],
  ["both were pulled, at different times", pulled("a", "b"), undefined, false, "replace"],
  ["both were pulled, and another app runs this one", pulled("a", "b"), undefined, true, "differs"],
  ["the holder has another architecture", built("a", "b", "arm64"), undefined, false, "keep"],
  ["such a holder has not pulled", pulled("a", "b", "arm64"), pulled("a", "b", "arm64"), false, "keep"],
  ["such a holder has pulled", pulled("a", "c", "arm64"), pulled("a", "b", "arm64"), false, "replace"],
] as const)("a standby's tag, if %s", (_, now, before, isInUse, expected) =>
  expect(planTag(now, before, isInUse)).toBe(expected),
);
