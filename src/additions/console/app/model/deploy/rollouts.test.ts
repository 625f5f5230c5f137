import { expect, test } from "bun:test";
import { type ObservedApp, type UnfinishedWorkload, unfinishedWorkloads } from "./rollouts.ts";

/** A "held" rollout is deliberately waiting, for example because it is paused. */
const rollout = (state: "progressing" | "held") => ({ rollout: { state, reason: "" } });

// An expected state of undefined means that the object is not reported, because there is nothing to wait for.
test.each<[string, Partial<ObservedApp["status"]> | undefined, UnfinishedWorkload["state"] | undefined]>([
  ["Deployment", { state: "healthy" }, undefined],
  ["Deployment", { state: "stopped" }, undefined],
  ["Deployment", { state: "starting" }, "pending"],
  ["Deployment", rollout("progressing"), "pending"],
  ["StatefulSet", rollout("held"), "pending"],
  ["DaemonSet", { state: "degraded" }, "failing"],
  ["Job", { state: "healthy" }, "pending"],
  ["Job", { state: "failed" }, "failing"],
  ["Job", { state: "completed" }, undefined],
  ["Job", undefined, "unknown"],
  ["ConfigMap", undefined, undefined],
])("a %s with the status %j is reported as %s", (kind, status, expected) => {
  const ref = { apiVersion: kind === "Job" ? "batch/v1" : "apps/v1", kind, namespace: "shop", name: "a" };
  const apps = status ? [{ ...ref, status: { state: "healthy", reason: undefined, ...status } as const }] : [];
  expect(unfinishedWorkloads([ref], apps)[0]?.state).toBe(expected);
});
