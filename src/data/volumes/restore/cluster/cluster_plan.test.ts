import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { groupsIn } from "./cluster_group.ts";
import { ClusterPlan } from "./cluster_plan.ts";

/** `wherry restore` of 0.2.0 wrote this file. */
const stored = JSON.parse(readFileSync(join(import.meta.dirname, "testdata/plan_of_8bff029.json"), "utf8"));
const groupedNames = (plan: unknown) =>
  groupsIn(ClusterPlan.parse(plan)).map(({ volumes }) => volumes.map(({ volume }) => volume.metadata.name));

test("a plan of 0.2.0 is read whole, and each of its volumes is its own group", () => {
  expect(ClusterPlan.parse(stored)).toMatchObject(stored);
  expect(groupedNames(stored)).toEqual([["db"], ["uploads"]]);
});

test("volumes keep the group that is stored", () => {
  const volumes = stored.volumes.map((volume: object) => ({ ...volume, group: "shop" }));
  expect(groupedNames({ ...stored, volumes })).toEqual([["db", "uploads"]]);
});
