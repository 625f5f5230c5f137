import { expect, test } from "bun:test";
import type { ClusterApp } from "../../health/diagnosis/apps.ts";
import { composeProjectLabel } from "../../wherry_api/deploy/compose_label.ts";
import { formatApps } from "./apps.ts";

/** Parses "NAMESPACE/PROJECT STATE [KIND]". */
function workload(text: string): ClusterApp {
  const [namespace, project, state, kind = "Deployment"] = text.split(/[/ ]/);
  // Safe cast: these are the only fields that the line depends on.
  return { namespace, kind, metadata: {}, labels: { [composeProjectLabel]: project }, status: { state } } as never;
}

test.each([
  [[], "none"],
  [["a/a healthy", "a/a healthy", "a/a completed Job", "a/a stopped CronJob"], "1 healthy (a)"],
  [["a/a healthy", "b/b healthy", "b/b down", "c/c healthy"], "1 down (b), 2 healthy (a, c)"],
  [["a/a healthy", "a/a failed Job"], "1 degraded (a)"],
  [["a/a failed Job"], "1 failed (a)"],
  [["a/a healthy", "a/a stopped"], "1 partly stopped (a)"],
  [["a/a completed Job", "a/a stopped"], "1 stopped (a)"],
  [["a/a stopped CronJob"], "1 idle (a)"],
  [["a/ healthy", "a/b healthy", "b/b healthy"], "3 healthy (a, a/b, b)"],
  [[..."abcdef"].map((name) => `${name}/ healthy`).concat("g/g starting"), "1 starting (g), 6 healthy"],
])("the workloads %j are shown as %s", (workloads, expected) => {
  expect(formatApps(workloads.map(workload))).toBe(expected);
});
