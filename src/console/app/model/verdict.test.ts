import { expect, test } from "bun:test";
import type { HealthState } from "../../../health/diagnosis/diagnosis.ts";
import { type Verdict, verdictOf } from "./verdict.ts";

test.each<[HealthState[], HealthState, Verdict]>([
  [["healthy", "completed"], "stopped", "running"],
  [["healthy"], "failed", "failing"],
  [["starting", "degraded"], "healthy", "failing"],
  [["down", "degraded", "healthy"], "healthy", "down"],
  [["starting", "healthy"], "healthy", "starting"],
  [["stopped", "healthy"], "healthy", "partlyStopped"],
  [["stopped", "completed"], "completed", "stopped"],
  [["completed"], "completed", "completed"],
])("services %j with a %s scheduled command are %s", (states, scheduled, verdict) => {
  const apps = states.map((state) => ({ kind: "Deployment", status: { state } }));
  expect(verdictOf([...apps, { kind: "CronJob", status: { state: scheduled } }])).toBe(verdict);
});
