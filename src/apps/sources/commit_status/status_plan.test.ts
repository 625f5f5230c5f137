import { expect, test } from "bun:test";
import type { StatusReports } from "../definition/commit_status.ts";
import { SourceStatus } from "../definition/source.ts";
import { planStatuses } from "./status_plan.ts";

const commit = (id: string) => ({ id, subject: "", author: "", time: "" });
const withError = (reason: string, id?: string) => ({ error: { reason, message: "", commit: id && commit(id) } });
const object = { apiVersion: "apps/v1", kind: "Deployment", name: "web" };
const inRollbackWindow = { trial: { startedAt: "", workloads: [] } };
const awaitingApproval = withError("NeedsApproval", "b");

// Each case has a title, a sequence of Git source states, and the expected commit statuses. Commit "a" is deployed, and
// "b" is a newer commit.
test.each<[string, object[], string]>([
  ["a commit that may still be rolled back is pending", [inRollbackWindow], "a pending"],
  [
    "the commit is pending while its app is stopped",
    [{ drift: [{ object, isMissing: false, fields: [], override: { message: "", command: "" } }] }],
    "a pending",
  ],
  ["the commit is pending if its workloads could not be checked", [withError("Forbidden")], "a pending"],
  ["a later outage does not change a success", [{}, withError("Degraded", "a")], "a success"],
  [
    "a Job that fails late turns a success into a failure",
    [{}, { rollouts: [{ object: { ...object, kind: "Job" }, message: "", isFailing: true, isFinal: true }] }],
    "a failure",
  ],
  ["a commit that recovers succeeds", [withError("Degraded", "a"), {}], "a success"],
  [
    "a rejected commit does not supersede the running one",
    [inRollbackWindow, withError("Invalid", "b")],
    "a success, b failure",
  ],
  [
    "a commit stays pending while the repository is unreachable",
    [awaitingApproval, withError("Unreachable")],
    "a success, b pending",
  ],
  ["a commit that is removed from the branch is superseded", [awaitingApproval, {}], "a success, b superseded"],
])("%s", (_, sequence, expected) => {
  let statuses: StatusReports["statuses"] = [];
  for (const fields of sequence) {
    const status = SourceStatus.parse({ applied: { commit: commit("a"), revision: "1", at: "" }, ...fields });
    statuses = planStatuses({ status, revision: "" }, statuses).map((one) => ({ ...one, sentAt: "now" }));
    expect(planStatuses({ status, revision: "" }, statuses)).toEqual(statuses);
  }
  expect(statuses.map(({ commit, state }) => `${commit} ${state}`).join(", ")).toBe(expected);
});
