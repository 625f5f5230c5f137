import { expect, test } from "bun:test";
import { type Case, hazardsAfter, secret, workload } from "../cluster.test_support.ts";

const user = (more = "") =>
  workload("app", `env: [{name: B, valueFrom: {secretKeyRef: {name: keys, key: b, ${more}}}}]`);
const both = { manifests: [secret("a: x, b: y"), user()] };
const needed = ["in-use:secret:keys:b"];

/**
 * Each case has a title, a sequence of deploys, and the IDs of the hazards (risky changes) expected for the last
 * deploy. An orphan is a workload that was removed from the files but still runs.
 */
const cases: Case[] = [
  ["a key that a workload needs", [both, { manifests: [secret("a: x"), user()] }], needed],
  ["a key that an orphan needs", [both, { manifests: [secret("a: x")] }], needed],
  ["a key that goes with its workload", [both, { manifests: [secret("a: x")], prunes: true }], []],
  ["a key that goes with its variable", [both, { manifests: [secret("a: x"), workload("app")] }], []],
  ["an optional key", [both, { manifests: [secret("a: x"), user("optional: true")] }], []],
];

test.each(cases)("checks whether a removed Secret key is still needed: %s", async (_, history, expected) => {
  expect(await hazardsAfter(history)).toEqual([...expected]);
});
