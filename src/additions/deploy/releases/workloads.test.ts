import { expect, test } from "bun:test";
import type { Health } from "../../diagnosis/app_health.ts";
import { failuresOfDeletedWorkloads, rolloutIssuesOf } from "./workloads.ts";

function job(state: Health["state"]) {
  const health = { state, ready: 0, wanted: 1, reason: "", pods: [], failingPods: [], reachabilityCauses: [] };
  return { ref: { apiVersion: "batch/v1", kind: "Job", namespace: "shop", name: "migrate" }, object: {}, health };
}

test("a Job that has failed permanently is still reported after it is deleted", () => {
  const failed = rolloutIssuesOf([job("failed")], "", 0);
  expect(failuresOfDeletedWorkloads(failed, [])).toMatchObject([{ isFailing: true }]);
  expect(failuresOfDeletedWorkloads(failed, [job("completed")])).toEqual([]);
  expect(failuresOfDeletedWorkloads(rolloutIssuesOf([job("degraded")], "", 0), [])).toEqual([]);
});
