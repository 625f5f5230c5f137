import { expect, test } from "bun:test";
import { nextInventory, toRecordedObjects } from "./inventory.ts";
import { SourceStatus } from "./source.ts";

const job = (name: string) => ({ apiVersion: "batch/v1", kind: "Job", namespace: "shop", name });

test("tracks UIDs only for objects that the Git source created", () => {
  const before = [{ ...job("own"), uid: "1" }, job("adopted"), { ...job("left"), uid: "2" }];
  const actions = { own: "replace", adopted: "replace", left: "orphan", new: "create", found: "change" } as const;
  const changes = Object.entries(actions).map(([name, action]) => ({ object: job(name), action, fields: [] }));
  const objectsAfterApply = [...Object.keys(actions), "forged"].map((name) => ({ ...job(name), uid: `new ${name}` }));
  const uids = nextInventory(before, changes, objectsAfterApply).map(({ uid }) => uid);
  expect(uids).toEqual(["new own", undefined, "2", "new new", undefined]);
});

test("keeps an object in the inventory until its deletion has succeeded", () => {
  const before = ["gone", "stuck"].map((name) => ({ ...job(name), uid: name }));
  const changes = before.map((object) => ({ object, action: "delete" as const, fields: [] }));
  expect(nextInventory(before, changes, before.slice(1))).toEqual(before.slice(1));
});

test("protects pre-existing objects and objects of other sources from pruning", () => {
  const objects = [{ ...job("own"), uid: "1" }, job("found"), { ...job("shared"), uid: "2" }];
  const otherSource = SourceStatus.parse({ objects: [job("shared"), job("own")], removed: [job("own")] });
  // `isAdopted` is the flag that protects an object from pruning.
  expect(toRecordedObjects(objects, [otherSource]).map(({ isAdopted }) => isAdopted)).toEqual([undefined, true, true]);
});
