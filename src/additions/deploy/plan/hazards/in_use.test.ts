import { expect, test } from "bun:test";
import { type HazardTestCase, hazardsAfter, secret, workload } from "../cluster.test_support.ts";

const workloadUsingKey = (extraFields = "") =>
  workload("app", `env: [{name: B, valueFrom: {secretKeyRef: {name: keys, key: b, ${extraFields}}}}]`);
const withKeysAAndB = { manifests: [secret("a: x, b: y"), workloadUsingKey()] };
const inUseHazard = ["in-use:secret:keys:b"];

/**
 * Each case has a title, a sequence of deploys, and the IDs of the hazards (risky changes) expected for the last
 * deploy. An orphan is a workload that was removed from the files but still runs.
 */
const cases: HazardTestCase[] = [
  ["a key that a workload needs", [withKeysAAndB, { manifests: [secret("a: x"), workloadUsingKey()] }], inUseHazard],
  ["a key that an orphan needs", [withKeysAAndB, { manifests: [secret("a: x")] }], inUseHazard],
  [
    "a key that is removed together with its workload",
    [withKeysAAndB, { manifests: [secret("a: x")], prunes: true }],
    [],
  ],
  [
    "a key that is removed together with the variable that reads it",
    [withKeysAAndB, { manifests: [secret("a: x"), workload("app")] }],
    [],
  ],
  ["an optional key", [withKeysAAndB, { manifests: [secret("a: x"), workloadUsingKey("optional: true")] }], []],
];

test.each(cases)("checks whether a removed Secret key is still needed: %s", async (_, history, expected) => {
  expect(await hazardsAfter(history)).toEqual([...expected]);
});
