import { expect, test } from "bun:test";
import { deleteNamespace, evictFairly } from "./namespaced_map.ts";

test("the largest namespace loses its oldest entries, and a deleted one all of them", () => {
  const entries = new Map(["a/1", "ab/1", "b/1", "b/2", "b/3", "b/4"].map((key) => [key, 0]));
  evictFairly(entries, 4);
  deleteNamespace(entries, "a");
  expect([...entries.keys()]).toEqual(["ab/1", "b/3", "b/4"]);
});
