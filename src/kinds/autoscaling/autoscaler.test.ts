import { describe, expect, test } from "bun:test";
import { problemsOnCreate, storedObject } from "../machinery/validation.test_support.ts";
import { podDisruptionBudgetKind } from "../policy/pod_disruption_budget.ts";
import { autoscalerConversion } from "./autoscaler_versions.ts";
import { horizontalPodAutoscalerKind, horizontalPodAutoscalerV1Kind } from "./horizontal_pod_autoscaler.ts";

type Fields = Record<string, unknown>;
const scaleTargetRef = { apiVersion: "apps/v1", kind: "Deployment", name: "web" };
const autoscaler = (spec: Fields = {}) => ({ spec: { scaleTargetRef, maxReplicas: 5, ...spec } });
const prefix = "autoscaling.alpha.kubernetes.io";
const resourceMetric = (name: string, averageUtilization: number) => ({
  type: "Resource",
  resource: { name, target: { type: "Utilization", averageUtilization } },
});

describe("an autoscaler", () => {
  test("defaults to a CPU utilization target", () => {
    expect(storedObject(horizontalPodAutoscalerKind, autoscaler()).spec).toMatchObject({
      minReplicas: 1,
      metrics: [resourceMetric("cpu", 80)],
    });
  });

  test("is rejected if a metric has no target, or maxReplicas is below minReplicas", () => {
    const metrics = [{ type: "Pods", pods: { metric: { name: "hits" }, target: { type: "AverageValue" } } }];
    expect(problemsOnCreate(horizontalPodAutoscalerKind, autoscaler({ metrics, minReplicas: 7 }))).toEqual([
      "spec.maxReplicas: Invalid value: 5: must be greater than or equal to `minReplicas`",
      "spec.metrics[0].pods.target.averageValue: Required value: must specify a positive target averageValue",
    ]);
  });

  test("requires an API group in its target, except for a ReplicationController", () => {
    const target = (kind: string, apiVersion?: string) =>
      autoscaler({ scaleTargetRef: { kind, apiVersion, name: "web" } });
    for (const kind of [horizontalPodAutoscalerKind, horizontalPodAutoscalerV1Kind]) {
      expect(problemsOnCreate(kind, target("Deployment"))).toEqual([
        'spec.scaleTargetRef.apiVersion: Invalid value: "": apiVersion must specify API group',
      ]);
      expect(problemsOnCreate(kind, target("ReplicationController", "v1"))).toEqual([]);
    }
  });

  test("round-trips through v1, including the fields that v1 lacks", () => {
    const v2Autoscaler = storedObject(
      horizontalPodAutoscalerKind,
      autoscaler({
        metrics: [
          { type: "Pods", pods: { metric: { name: "hits" }, target: { type: "AverageValue", averageValue: "1k" } } },
          {
            type: "Object",
            object: {
              describedObject: { kind: "Service", name: "web" },
              metric: { name: "queue", selector: { matchLabels: { a: "b" } } },
              target: { type: "Value", value: "30" },
            },
          },
          resourceMetric("memory", 60),
          resourceMetric("cpu", 70),
        ],
        behavior: { scaleDown: { stabilizationWindowSeconds: 60 } },
      }),
    );
    const status = {
      currentReplicas: 2,
      desiredReplicas: 3,
      currentMetrics: [
        { type: "Resource", resource: { name: "cpu", current: { averageUtilization: 90, averageValue: "900m" } } },
      ],
      conditions: [{ type: "AbleToScale", status: "True" }],
    };
    const autoscalerWithStatus = { ...v2Autoscaler, status };
    const v1Autoscaler = autoscalerConversion.fromStored(autoscalerWithStatus);
    expect(v1Autoscaler.spec).toMatchObject({ targetCPUUtilizationPercentage: 70 });
    expect(v1Autoscaler.status).toMatchObject({ currentCPUUtilizationPercentage: 90 });
    const annotations = v1Autoscaler.metadata?.annotations ?? {};
    expect(Object.keys(annotations).sort()).toEqual(
      ["behavior", "conditions", "current-metrics", "metrics"].map((name) => `${prefix}/${name}`),
    );
    expect(JSON.parse(annotations[`${prefix}/metrics`] ?? "")[0]).toEqual({
      type: "Pods",
      pods: { metricName: "hits", targetAverageValue: "1k" },
    });
    expect(JSON.parse(annotations[`${prefix}/behavior`] ?? "")).toMatchObject({
      ScaleDown: { StabilizationWindowSeconds: 60 },
    });
    expect(autoscalerConversion.toStored(v1Autoscaler)).toEqual(autoscalerWithStatus);
  });

  test("ignores malformed conversion annotations", () => {
    const annotations = { [`${prefix}/metrics`]: "{", [`${prefix}/behavior`]: '{"ScaleUp":7}', own: "kept" };
    const { spec, metadata } = autoscalerConversion.toStored(
      storedObject(horizontalPodAutoscalerV1Kind, { ...autoscaler(), metadata: { annotations } }),
    );
    expect(spec?.metrics).toEqual([resourceMetric("cpu", 80)]);
    expect(spec?.behavior).toBeUndefined();
    expect(metadata?.annotations).toEqual({ own: "kept" });
  });
});

test("a PodDisruptionBudget cannot set both minAvailable and maxUnavailable", () => {
  const problems = (spec: Fields) => problemsOnCreate(podDisruptionBudgetKind, { spec });
  expect(problems({ minAvailable: 1, selector: {} })).toEqual([]);
  expect(problems({ minAvailable: 1, maxUnavailable: "120%" })).toEqual([
    'spec: Invalid value: {"minAvailable":1,"maxUnavailable":"120%"}: minAvailable and maxUnavailable cannot be both set',
    'spec.maxUnavailable: Invalid value: "120%": must not be greater than 100%',
  ]);
});
