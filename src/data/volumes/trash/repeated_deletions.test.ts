import { expect, test } from "bun:test";
import type { DeletionSummary } from "./deletion_records.ts";
import { dataKeyOf, holderStateOf } from "./keep.ts";
import { separateDeletions } from "./repeated_deletions.ts";
import { poolStorageName, TrashEntry } from "./trash.ts";

const minuteMs = 60_000;

/**
 * Builds a trash entry of a replicated volume. An ID that starts with "a" is data from the holder (the node that served
 * the volume). An ID that starts with "b" is a standby's copy. Times are in minutes.
 */
const entry = (id: string, releasedMinute: number, trashedMinute = releasedMinute) =>
  TrashEntry.parse({
    version: 1,
    id,
    storage: poolStorageName,
    originalPath: "/v",
    path: "/t",
    trashedAtMs: trashedMinute * minuteMs,
    reason: id.startsWith("b") ? "replaced" : "deleted",
    volume: {
      metadata: { name: "v" },
      spec: { claimRef: { uid: "uid" } },
      status: { phase: "Released", lastPhaseTransitionTime: new Date(releasedMinute * minuteMs).toISOString() },
    },
  });

const deletionSummary = (deletedMinute: number): DeletionSummary => ({
  version: 1,
  id: "1",
  kind: "pvc",
  namespace: "default",
  name: "data",
  deletedAtMs: deletedMinute * minuteMs,
  retentionMs: 1,
  objectCount: 1,
  omitted: [],
  parts: 1,
  bytes: 1,
  claims: [{ name: "data", uid: "uid", volumeName: "v" }],
});

// The last column lists the expected group key of each entry. For the latest deletion, the key is the claim's UID. For
// an earlier deletion, the key is the ID of one of that deletion's entries.
test.each([
  [
    "one deletion, with wrong node clocks",
    [entry("a1", 50, 1), entry("b1", 50, 99)],
    [deletionSummary(50)],
    ["uid", "uid"],
  ],
  [
    "two deletions, and a standby that saw the first one late",
    [entry("a1", 10), entry("b1", 10, 99), entry("a2", 50), entry("b2", 50)],
    [],
    ["a1", "a1", "uid", "uid"],
  ],
  ["two deletions within a minute", [entry("a1", 10), entry("a2", 10.5)], [deletionSummary(10.5)], ["a1", "uid"]],
  ["a second deletion on an unreachable node", [entry("a1", 10), entry("b1", 10)], [deletionSummary(50)], ["a1", "a1"]],
  ["only a standby's copy remains of the first deletion", [entry("b1", 10), entry("a2", 50)], [], ["b1", "uid"]],
])("entries are grouped by deletion: %s", (_, entries, summaries, keys) => {
  expect(separateDeletions(entries, summaries).map(dataKeyOf)).toEqual(keys);
});

test("a standby's copy is redundant only if the holder's entry is from the same deletion", () => {
  expect(holderStateOf(entry("b1", 10), [entry("a2", 50)])).toBe("lacksData");
  expect(holderStateOf(entry("b1", 10), [entry("a1", 10)])).toBe("hasData");
});
