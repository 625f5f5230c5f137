import { expect, test } from "bun:test";
import { sourceCauses, sourceFindings } from "./source_findings.ts";

const web = { apiVersion: "apps/v1", kind: "Deployment", namespace: "shop", name: "web" };
const db = { ...web, name: "db" };
const commit = { id: "0123456789", subject: "", author: "", time: "" };
const statusWithError = (reason: string) => ({ error: { reason, message: "first\nsecond", commit } });
const statusWithDrift = (override?: { message: string; command: string }) => ({
  drift: [{ object: web, isMissing: false, fields: [], override }],
});

// A Git source is a repository that the cluster deploys from. Its problems are reported as "findings" by `wherry
// doctor`, and as "causes" by `wherry why APP`.
test.each([
  ["no problem", {}, [], []],
  ["an error", statusWithError("Invalid"), ["medium SourceFails"], ["web", "db"]],
  ["a commit that needs approval", statusWithError("NeedsApproval"), ["medium SourceWaits"], ["web", "db"]],
  ["a commit whose pods fail", statusWithError("Degraded"), ["medium SourceDegraded"], []],
  ["drift", statusWithDrift(), ["low SourceDrifted"], []],
  ["a stopped app", statusWithDrift({ message: "it is stopped", command: "" }), ["medium SourceOverridden"], ["web"]],
])("the findings and causes for a Git source with %s", (_, status, expectedFindings, appsWithCause) => {
  const source = { name: "shop", state: "", status: { drift: [], ...status, objects: [web, db] } };
  expect(sourceFindings([source]).map(({ severity, id }) => `${severity} ${id}`)).toEqual([...expectedFindings]);
  const hasCause = (name: string) => sourceCauses([source], { ...web, typeName: "deployment", name }).length > 0;
  expect(["web", "db", "other"].filter(hasCause)).toEqual([...appsWithCause]);
  expect(sourceFindings([{ ...source, state: "Paused" }])).toEqual([]);
});

test("a finding includes only the first reason from an error that lists several", () => {
  const error = { reason: "Invalid", message: "nothing was changed, because:\n  first\n  second", commit };
  const [found] = sourceFindings([{ name: "shop", state: "", status: { drift: [], objects: [], error } }]);
  expect(found?.finding).toEndWith("because: first");
});

test("reports a source that cannot post commit statuses to its Git provider", () => {
  const failing = { name: "shop", state: "Synced", status: { drift: [], objects: [] }, commitStatus: { error: "401" } };
  expect(sourceFindings([failing])).toMatchObject([{ id: "CommitStatusFails", about: "shop" }]);
});
