import { describe, expect, test } from "bun:test";
import type { ObservedPod } from "../pod_state.ts";
import {
  type PerPodMetricTarget,
  type Reading,
  replicasByRatio,
  replicasForPodMetrics,
} from "./pod_metric_replicas.ts";

const nowMs = Date.UTC(2026, 0, 1, 12);
const timestampAgo = (secondsAgo: number) => new Date(nowMs - secondsAgo * 1000).toISOString().replace(".000Z", "Z");

/**
 * Builds pods and their metric readings from strings of the form "STATE [CPU]". For example, "ready 300" is a ready pod
 * that uses 300m of CPU. The states are ready, unready, pending, failed and silent. A silent pod is ready but has no
 * metrics.
 */
function podsOf(states: readonly string[]): { readonly pods: ObservedPod[]; readonly readings: Map<string, Reading> } {
  const readings = new Map<string, Reading>();
  const pods = states.map((text, index): ObservedPod => {
    const [state, milli] = text.split(" ");
    const name = `web-${index}`;
    if (milli !== undefined) readings.set(name, { milli: Number(milli), atMs: nowMs, windowMs: 10_000 });
    const isReady = state === "ready" || state === "silent";
    return {
      apiVersion: "v1",
      kind: "Pod",
      metadata: { name, uid: name, resourceVersion: "1", creationTimestamp: timestampAgo(9999) },
      spec: { containers: [{ name: "main", resources: { requests: { cpu: "100m" } } }] },
      status: {
        phase: state === "pending" ? "Pending" : state === "failed" ? "Failed" : "Running",
        startTime: timestampAgo(1000),
        conditions: [{ type: "Ready", status: isReady ? "True" : "False", lastTransitionTime: timestampAgo(990) }],
      },
    };
  });
  return { pods, readings };
}

const tolerance = { up: 0.1, down: 0.1 };
const fiftyPercentCpuTarget: PerPodMetricTarget = { resource: "cpu", average: { percent: 50 }, tolerance };
const cases: readonly [name: string, states: string[], expectedReplicas: number, percent?: number][] = [
  ["twice the target load doubles the replicas", ["ready 100", "ready 100"], 4, 100],
  ["half the target load halves the replicas", ["ready 25", "ready 25"], 1, 25],
  ["a load within the tolerance changes nothing", ["ready 54", "ready 54"], 2, 54],
  ["pending pods count as idle when scaling up", ["ready 100", "pending", "pending"], 3, 100],
  ["a pod that was never ready does not count", ["ready 100", "unready 900"], 2, 100],
  ["pods without metrics count as idle when scaling up", ["ready 150", "silent"], 3, 150],
  ["pods without metrics count as fully loaded when scaling down", ["ready 20", "ready 20", "silent"], 3, 20],
  ["failed pods are ignored", ["ready 100", "failed 900"], 2, 100],
];
describe("with a target utilization of 50%", () => {
  for (const [name, states, replicas, percent] of cases)
    test(name, () => {
      const { pods, readings } = podsOf(states);
      expect(replicasForPodMetrics(fiftyPercentCpuTarget, pods.length, pods, readings, nowMs)).toMatchObject({
        replicas,
        ...(percent === undefined ? {} : { percent }),
      });
    });

  test("error messages match Kubernetes", () => {
    const compute = (states: string[], target = fiftyPercentCpuTarget) => {
      const { pods, readings } = podsOf(states);
      return () => replicasForPodMetrics(target, 1, pods, readings, nowMs);
    };
    expect(compute([])).toThrow("no pods returned by selector while calculating replica count");
    expect(compute(["pending"])).toThrow("did not receive metrics for targeted pods (pods might be unready)");
    const memory = { ...fiftyPercentCpuTarget, resource: "memory" };
    expect(compute(["ready 5"], memory)).toThrow("missing request for memory in container main of Pod web-0");
    expect(compute(["ready 5"], { ...fiftyPercentCpuTarget, container: "x" })).toThrow(
      "container x not found in Pod web-0",
    );
  });
});

test("an average value target needs no resource requests", () => {
  const { pods, readings } = podsOf(["ready 3000", "ready 5000"]);
  const target = { average: { milli: 2000 }, tolerance };
  expect(replicasForPodMetrics(target, 2, pods, readings, nowMs)).toEqual({ replicas: 4, averageMilli: 4000 });
});

test("CPU usage is ignored until the pod has been ready for a full sampling window", () => {
  const { pods, readings } = podsOf(["ready 900", "ready 100"]);
  const withNewlyReadyPod = pods.map((pod, index) =>
    index > 0
      ? pod
      : {
          ...pod,
          status: {
            ...pod.status,
            startTime: timestampAgo(20),
            conditions: [{ type: "Ready", status: "True", lastTransitionTime: timestampAgo(5) }],
          },
        },
  );
  expect(replicasForPodMetrics(fiftyPercentCpuTarget, 2, withNewlyReadyPod, readings, nowMs)).toMatchObject({
    replicas: 2,
    percent: 100,
  });
});

test("a single-value metric scales in proportion to the ready pods", () => {
  const { pods } = podsOf(["ready", "ready", "unready"]);
  expect(replicasByRatio(2, 3, pods, tolerance)).toBe(4);
  expect(replicasByRatio(1.05, 3, pods, tolerance)).toBe(3);
  expect(replicasByRatio(2.5, 0, [], tolerance)).toBe(3);
});
