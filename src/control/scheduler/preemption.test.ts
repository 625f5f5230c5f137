import { expect, test } from "bun:test";
import { nodeKind } from "../../kinds/core/node.ts";
import type { Observed } from "../../kinds/kind.ts";
import { type PodDisruptionBudget, podDisruptionBudgetKind } from "../../kinds/policy/pod_disruption_budget.ts";
import type { ObservedPod } from "../pod_state.ts";
import { nodeView } from "./node_view.ts";
import { chooseNode } from "./plugins.test_support.ts";

const baseMetadata = (name: string) => ({
  name,
  uid: name,
  resourceVersion: "1",
  creationTimestamp: "2026-01-01T00:00:00Z",
});

/** Builds a pod that requests `cpu` CPUs. Each node in these tests has 4. */
function aPod(
  name: string,
  priority: number,
  cpu: number,
  options: { app?: string; started?: string } = {},
): ObservedPod {
  return {
    apiVersion: "v1",
    kind: "Pod",
    metadata: { ...baseMetadata(name), namespace: "default", labels: { app: options.app ?? name } },
    spec: { priority, containers: [{ name: "m", resources: { requests: { cpu: String(cpu) } } }] },
    status: { startTime: options.started ?? "2026-01-01T00:00:00Z" },
  };
}

function budget(app: string, disruptionsAllowed: number): Observed<PodDisruptionBudget> {
  return {
    apiVersion: podDisruptionBudgetKind.apiVersion,
    kind: podDisruptionBudgetKind.kind,
    metadata: { ...baseMetadata(app), namespace: "default" },
    spec: { selector: { matchLabels: { app } } },
    status: { disruptionsAllowed, currentHealthy: 1, desiredHealthy: 1, expectedPods: 1 },
  };
}

/** Runs the scheduler for the pod. Returns the chosen node and its victims, or the unschedulable message. */
function preempt(
  pod: ObservedPod,
  existing: Record<string, ObservedPod[]>,
  budgets: Observed<PodDisruptionBudget>[] = [],
) {
  const views = Object.entries(existing).map(([name, pods]) =>
    nodeView(
      {
        apiVersion: nodeKind.apiVersion,
        kind: nodeKind.kind,
        metadata: baseMetadata(name),
        spec: {},
        status: { allocatable: { cpu: "4", memory: "8Gi", pods: "110" } },
      },
      pods,
    ),
  );
  const { preemption, message, nodeName } = chooseNode(pod, views, budgets);
  if (preemption === undefined) return nodeName ?? message;
  return `${preemption.nodeName}: ${preemption.victims.map(({ metadata }) => metadata.name).join(" ")}`;
}

test("preempts as few pods as possible, starting with the lowest priority and the newest", () => {
  const existing = [aPod("base", 5, 1), aPod("old", 1, 1), aPod("new", 1, 1, { started: "2026-01-02T00:00:00Z" })];
  expect(preempt(aPod("high", 10, 2), { n: [...existing, aPod("top", 20, 1)] })).toBe("n: old new");
  expect(preempt(aPod("high", 10, 1), { n: [...existing, aPod("top", 20, 1)] })).toBe("n: new");
  expect(preempt(aPod("high", 1, 1), { n: [...existing, aPod("top", 20, 1)] })).toBe(
    "0/1 nodes are available: 1 Insufficient cpu. no new claims to deallocate, preemption: 0/1 nodes are available: 1 No preemption victims found for incoming pod.",
  );
});

test("reports the missing resource if preempting all lower-priority pods is not enough", () => {
  expect(preempt(aPod("high", 10, 3), { n: [aPod("low", 1, 2), aPod("top", 20, 2)] })).toBe(
    "0/1 nodes are available: 1 Insufficient cpu. no new claims to deallocate, preemption: 0/1 nodes are available: 1 Insufficient cpu.",
  );
});

test("a pod with preemptionPolicy Never does not preempt other pods", () => {
  const pod = aPod("high", 10, 3);
  const nonPreemptingPod = { ...pod, spec: { ...pod.spec, preemptionPolicy: "Never" } };
  expect(preempt(nonPreemptingPod, { n: [aPod("low", 1, 2)] })).toBe(
    "0/1 nodes are available: 1 Insufficient cpu. no new claims to deallocate, preemption: not eligible due to preemptionPolicy=Never.",
  );
});

test("disruption budgets are respected if possible, and violated otherwise", () => {
  const protectedPod = aPod("guarded", 1, 2);
  const unprotectedPod = aPod("free", 2, 2);
  const budgets = [budget("guarded", 0)];
  expect(preempt(aPod("high", 10, 2), { n: [protectedPod, unprotectedPod] }, budgets)).toBe("n: free");
  expect(preempt(aPod("high", 10, 2), { n: [protectedPod, unprotectedPod] }, [budget("guarded", 1)])).toBe(
    "n: guarded",
  );
  expect(preempt(aPod("high", 10, 4), { n: [protectedPod, unprotectedPod] }, budgets)).toBe("n: free guarded");
  // Another node is preferred, even though its victims have a higher priority.
  expect(preempt(aPod("high", 10, 4), { a: [protectedPod], b: [aPod("many", 5, 1), unprotectedPod] }, budgets)).toBe(
    "b: many free",
  );
});

test("picks the node by victim priority, then victim count, then victim age", () => {
  const highPriorityPod = aPod("high", 10, 4);
  expect(preempt(highPriorityPod, { a: [aPod("x", 3, 1)], b: [aPod("y", 1, 1), aPod("z", 2, 1)] })).toBe("b: z y");
  expect(preempt(highPriorityPod, { a: [aPod("x", 1, 1), aPod("y", 1, 1)], b: [aPod("z", 1, 1)] })).toBe("b: z");
  const newestPod = aPod("z", 1, 1, { started: "2026-01-02T00:00:00Z" });
  expect(preempt(highPriorityPod, { a: [aPod("x", 1, 1)], b: [newestPod] })).toBe("b: z");
});
