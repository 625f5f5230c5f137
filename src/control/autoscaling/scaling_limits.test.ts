import { describe, expect, test } from "bun:test";
import type { HorizontalPodAutoscalerBehavior } from "../../kinds/autoscaling/autoscaler.ts";
import { limitReplicas, recordInHistory, type ScalingHistory } from "./scaling_limits.ts";

const nowMs = 10_000_000;
const scaleTargetRef = { apiVersion: "apps/v1", kind: "Deployment", name: "web" };
const timeAgo = (seconds: number) => nowMs - seconds * 1000;
const emptyHistory: ScalingHistory = { proposals: [], changes: [] };
const historyOfProposals = (...all: [secondsAgo: number, replicas: number][]): ScalingHistory => ({
  proposals: all.map(([seconds, replicas]) => ({ atMs: timeAgo(seconds), replicas })),
  changes: [],
});
const historyOfChanges = (...all: [secondsAgo: number, replicaDelta: number][]): ScalingHistory => ({
  proposals: [],
  changes: all.map(([seconds, replicaDelta]) => ({ atMs: timeAgo(seconds), replicaDelta })),
});

/** Builds a `spec.behavior` from the API server's defaults and the given overrides. */
const withDefaults = (overrides: HorizontalPodAutoscalerBehavior = {}): HorizontalPodAutoscalerBehavior => {
  const percentPolicy = { type: "Percent", value: 100, periodSeconds: 15 };
  return {
    scaleUp: {
      stabilizationWindowSeconds: 0,
      selectPolicy: "Max",
      policies: [{ type: "Pods", value: 4, periodSeconds: 15 }, percentPolicy],
      ...overrides.scaleUp,
    },
    scaleDown: { selectPolicy: "Max", policies: [percentPolicy], ...overrides.scaleDown },
  };
};

type Case = [
  name: string,
  behavior: HorizontalPodAutoscalerBehavior | undefined,
  current: number,
  proposedReplicas: number,
  history: ScalingHistory,
  expectedReplicas: number,
  expectedReasons: string,
];
const onePodPerMinute = [{ type: "Pods", value: 1, periodSeconds: 60 }];
const cases: Case[] = [
  [
    "applies a proposal within the limits immediately",
    undefined,
    2,
    4,
    emptyHistory,
    4,
    "ReadyForNewScale DesiredWithinRange",
  ],
  ["at most doubles the replicas in one step", undefined, 3, 9, emptyHistory, 6, "ReadyForNewScale ScaleUpLimit"],
  ["never exceeds maxReplicas", undefined, 8, 30, emptyHistory, 10, "ReadyForNewScale TooManyReplicas"],
  ["never goes below minReplicas", undefined, 3, 1, emptyHistory, 2, "ReadyForNewScale TooFewReplicas"],
  [
    "does not scale down within the five-minute window",
    undefined,
    5,
    2,
    historyOfProposals([290, 5]),
    5,
    "ScaleDownStabilized DesiredWithinRange",
  ],
  [
    "scales down when the window has passed",
    undefined,
    5,
    2,
    historyOfProposals([310, 5]),
    2,
    "ReadyForNewScale DesiredWithinRange",
  ],
  [
    "applies the five-minute scale-down window if spec.behavior has its default values",
    withDefaults(),
    5,
    2,
    historyOfProposals([290, 5]),
    5,
    "ScaleDownStabilized DesiredWithinRange",
  ],
  [
    "scales up only to the lowest proposal in the stabilization window",
    withDefaults({ scaleUp: { stabilizationWindowSeconds: 60 } }),
    2,
    6,
    historyOfProposals([30, 3]),
    3,
    "ScaleUpStabilized DesiredWithinRange",
  ],
  [
    "limits a scale-up to four pods or 100%, whichever is more",
    withDefaults(),
    2,
    10,
    emptyHistory,
    6,
    "ReadyForNewScale ScaleUpLimit",
  ],
  [
    "counts recent scaling towards the rate limit",
    withDefaults(),
    6,
    10,
    historyOfChanges([10, 4]),
    6,
    "ReadyForNewScale ScaleUpLimit",
  ],
  [
    "selectPolicy Min picks the smallest change",
    withDefaults({ scaleUp: { selectPolicy: "Min" } }),
    2,
    10,
    emptyHistory,
    4,
    "ReadyForNewScale ScaleUpLimit",
  ],
  [
    "removes one pod per minute",
    withDefaults({ scaleDown: { stabilizationWindowSeconds: 0, policies: onePodPerMinute } }),
    6,
    2,
    historyOfChanges([70, -1]),
    5,
    "ReadyForNewScale ScaleDownLimit",
  ],
  [
    "does not remove a second pod within the minute",
    withDefaults({ scaleDown: { stabilizationWindowSeconds: 0, policies: onePodPerMinute } }),
    5,
    2,
    historyOfChanges([50, -1]),
    5,
    "ReadyForNewScale ScaleDownLimit",
  ],
  [
    "does not scale down with selectPolicy Disabled",
    withDefaults({ scaleDown: { stabilizationWindowSeconds: 0, selectPolicy: "Disabled" } }),
    5,
    2,
    emptyHistory,
    5,
    "ReadyForNewScale ScaleDownLimit",
  ],
];
describe("limiting replicas to between 2 and 10", () => {
  for (const [name, behavior, current, proposedReplicas, history, replicas, reasons] of cases)
    test(name, () => {
      const spec = { minReplicas: 2, maxReplicas: 10, scaleTargetRef, ...(behavior ? { behavior } : {}) };
      const result = limitReplicas(spec, current, proposedReplicas, history, nowMs);
      expect([result.replicas, `${result.ableToScale.reason} ${result.scalingLimited.reason}`]).toEqual([
        replicas,
        reasons,
      ]);
    });
});

test("history older than an hour is dropped", () => {
  const history = recordInHistory({ ...historyOfProposals([3700, 5], [3500, 4]), changes: [] }, nowMs, 3, -2);
  expect(history).toEqual({
    proposals: [
      { atMs: timeAgo(3500), replicas: 4 },
      { atMs: nowMs, replicas: 3 },
    ],
    changes: [{ atMs: nowMs, replicaDelta: -2 }],
  });
});
