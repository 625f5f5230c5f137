import { expect, test } from "bun:test";
import { deleteNamespace, evictFairly } from "./namespaced_map.ts";

test("evictFairly trims the largest namespace, and deleteNamespace removes only the given namespace's entries", () => {
  const entries = new Map(["a/1", "ab/1", "b/1", "b/2", "b/3", "b/4"].map((key) => [key, 0]));
  evictFairly(entries, 4);
  deleteNamespace(entries, "a");
  expect([...entries.keys()]).toEqual(["ab/1", "b/3", "b/4"]);
});
