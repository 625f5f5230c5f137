import { expect, test } from "bun:test";
import type { HealthState } from "../../../health/diagnosis/diagnosis.ts";
import { isRunning, type Verdict, verdictOf } from "./verdict.ts";

test.each<[HealthState[], HealthState, Verdict]>([
  [["healthy", "completed"], "stopped", "running"],
  [["healthy"], "failed", "degraded"],
  [["completed"], "failed", "failed"],
  [["starting", "degraded"], "healthy", "degraded"],
  [["down", "degraded", "healthy"], "healthy", "down"],
  [["starting", "healthy"], "healthy", "starting"],
  [["stopped", "healthy"], "healthy", "partlyStopped"],
  [["stopped", "completed"], "completed", "stopped"],
  [["completed"], "completed", "completed"],
])("services %j with a %s scheduled command are %s", (states, scheduled, verdict) => {
  const apps = states.map((state) => ({ kind: "Deployment", status: { state } }));
  expect(verdictOf([...apps, { kind: "CronJob", status: { state: scheduled } }])).toBe(verdict);
});

test.each<[HealthState[], boolean]>([
  [["healthy", "failed"], true],
  [["healthy", "stopped"], true],
  [["healthy", "down"], false],
  [["failed"], false],
  [["starting"], false],
])("services %j count as a running app: %p", (states, expected) => {
  expect(isRunning(states.map((state) => ({ kind: "Deployment", status: { state } })))).toBe(expected);
});
