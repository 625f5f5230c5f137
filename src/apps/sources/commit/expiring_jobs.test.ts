import { expect, test } from "bun:test";
import { Cluster } from "../../check/cluster.test_support.ts";
import type { LiveWorkload } from "../../model/readiness/workloads.ts";
import { checkExpiringJobs, failuresOfDeletedWorkloads } from "./expiring_jobs.ts";

test.each([
  [[], 1],
  [["Failed"], 1],
  [["Succeeded"], 1],
  [["Failed", "Running"], 0],
])(
  "an unfinished Job whose pods have the phases %j gets %d status entries for a pending result",
  async (phases, count) => {
    const ref = { apiVersion: "batch/v1", kind: "Job", namespace: "shop", name: "j" };
    // Safe cast: only the pods' phases are read.
    const health = { pods: phases.map((phase) => ({ status: { phase } })) } as unknown as LiveWorkload["health"];
    const jobs = [{ object: ref, uid: "1" }];
    const { rollouts } = await checkExpiringJobs(new Cluster().api, jobs, [{ ref, object: {}, health }], 0);
    expect(rollouts).toHaveLength(count);
  },
);

test("a Job that has failed permanently is still reported after it is deleted", () => {
  const object = { apiVersion: "batch/v1", kind: "Job", namespace: "shop", name: "migrate" };
  const failed = { object, isFailing: true, isFinal: true, message: "it has failed" };
  expect(failuresOfDeletedWorkloads([failed], [])).toEqual([failed]);
  expect(failuresOfDeletedWorkloads([failed], [{ ref: object, object: {} }])).toEqual([]);
  expect(failuresOfDeletedWorkloads([{ ...failed, isFinal: undefined }], [])).toEqual([]);
});
