import { expect, test } from "bun:test";
import type { PlannedPath } from "../../../../wherry_api/storage/restore_files_api.ts";
import { restoreFrom } from "./saved_data.ts";

const version = { bytes: 1, modifiedMs: 0 };
const planned = (path: string, containers: readonly string[], more: Partial<PlannedPath> = {}): PlannedPath => ({
  service: "web",
  path,
  copies: containers.map((container) => ({ ...version, container, isInVolume: false, isFromStart: false })),
  needsChoice: containers.length > 1,
  ...more,
});
const paths = [
  planned("/data/db", ["a", "b"], { existing: version }),
  planned("/data/old", ["b"]),
  planned("/data/taken", ["b"], { existing: version }),
];
const plan = { paths, hasData: true, omissions: [] };

test("a restore takes the chosen container's copies, and lets no other container replace a file", () => {
  expect(restoreFrom(plan, "a")).toEqual({
    decisions: [{ service: "web", path: "/data/db", container: "a", replaces: true }],
    paths: ["/data/db", "/data/old"],
    replaced: ["/data/db"],
  });
});

test("nothing is restored if no volume has a path of the container", () => {
  expect(restoreFrom(plan, "c").paths).toEqual([]);
});
