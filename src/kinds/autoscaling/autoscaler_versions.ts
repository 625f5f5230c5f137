import { renameKeys } from "../../lib/rename_keys.ts";
import { type Conversion, createVersionConverter } from "../machinery/versions.ts";
import { ObjectMeta } from "../meta/meta.ts";
import { type DeepReadonly, type Infer, int32, int64, message, optional, required, string, time } from "../schema.ts";
import {
  defaultCpuUtilization,
  type HorizontalPodAutoscaler,
  HorizontalPodAutoscalerBehavior,
  HorizontalPodAutoscalerSpec,
  HorizontalPodAutoscalerStatus,
  type MetricSpec,
  type MetricStatus,
} from "./autoscaler.ts";
import {
  asArray,
  capitalize,
  metricFromV1,
  metricStatusFromV1,
  metricStatusToV1,
  metricToV1,
  parseAnnotation,
  uncapitalize,
} from "./autoscaler_annotations.ts";

export const CrossVersionObjectReferenceV1 = message(
  "io.k8s.api.autoscaling.v1.CrossVersionObjectReference",
  {
    apiVersion: optional(3, string),
    kind: required(1, string),
    name: required(2, string),
  },
  { mapType: "atomic" },
);
export type CrossVersionObjectReferenceV1 = Infer<typeof CrossVersionObjectReferenceV1>;

export const HorizontalPodAutoscalerSpecV1 = message("io.k8s.api.autoscaling.v1.HorizontalPodAutoscalerSpec", {
  maxReplicas: required(3, int32),
  minReplicas: optional(2, int32),
  scaleTargetRef: required(1, CrossVersionObjectReferenceV1),
  targetCPUUtilizationPercentage: optional(4, int32),
});
export type HorizontalPodAutoscalerSpecV1 = Infer<typeof HorizontalPodAutoscalerSpecV1>;

export const HorizontalPodAutoscalerStatusV1 = message("io.k8s.api.autoscaling.v1.HorizontalPodAutoscalerStatus", {
  currentCPUUtilizationPercentage: optional(5, int32),
  currentReplicas: required(3, int32),
  desiredReplicas: required(4, int32),
  lastScaleTime: optional(2, time),
  observedGeneration: optional(1, int64),
});
export type HorizontalPodAutoscalerStatusV1 = Infer<typeof HorizontalPodAutoscalerStatusV1>;

export const HorizontalPodAutoscalerV1 = message("io.k8s.api.autoscaling.v1.HorizontalPodAutoscaler", {
  apiVersion: optional([], string),
  kind: optional([], string),
  metadata: optional(1, ObjectMeta),
  spec: optional(2, HorizontalPodAutoscalerSpecV1),
  status: optional(3, HorizontalPodAutoscalerStatusV1),
});
export type HorizontalPodAutoscalerV1 = Infer<typeof HorizontalPodAutoscalerV1>;

/** Fields that v1 lacks are stored in these annotations, as JSON in the format of v1's Go types. */
const annotationKeys = {
  metrics: "autoscaling.alpha.kubernetes.io/metrics",
  behavior: "autoscaling.alpha.kubernetes.io/behavior",
  currentMetrics: "autoscaling.alpha.kubernetes.io/current-metrics",
  conditions: "autoscaling.alpha.kubernetes.io/conditions",
} as const;

const cpuUtilizationMetric = (averageUtilization: number): MetricSpec => ({
  type: "Resource",
  resource: { name: "cpu", target: { type: "Utilization", averageUtilization } },
});

function isCpuUtilization({ type, resource }: DeepReadonly<MetricSpec>): boolean {
  return type === "Resource" && resource?.name === "cpu" && resource.target.averageUtilization !== undefined;
}

export const autoscalerConversion: Conversion<HorizontalPodAutoscalerV1, HorizontalPodAutoscaler> = {
  toStored({ spec, status, metadata, kind }) {
    const { targetCPUUtilizationPercentage, ...commonSpec } = spec ?? {
      maxReplicas: 0,
      scaleTargetRef: { kind: "", name: "" },
    };
    const { currentCPUUtilizationPercentage: currentCpuUtilization, ...commonStatus } = status ?? {
      currentReplicas: 0,
      desiredReplicas: 0,
    };
    const {
      [annotationKeys.metrics]: metrics,
      [annotationKeys.behavior]: behavior,
      ...remainingAnnotations
    } = metadata?.annotations ?? {};
    const {
      [annotationKeys.currentMetrics]: currentMetrics,
      [annotationKeys.conditions]: conditions,
      ...annotations
    } = remainingAnnotations;
    const annotatedSpec = parseAnnotation(HorizontalPodAutoscalerSpec, metrics, (parsed) => ({
      metrics: asArray(parsed).map(metricFromV1),
    }));
    const annotatedBehavior = parseAnnotation(HorizontalPodAutoscalerBehavior, behavior, (parsed) =>
      renameKeys(parsed, uncapitalize),
    );
    const annotatedStatus = parseAnnotation(HorizontalPodAutoscalerStatus, currentMetrics, (parsed) => ({
      currentMetrics: asArray(parsed).map(metricStatusFromV1),
    }));
    const annotatedConditions = parseAnnotation(HorizontalPodAutoscalerStatus, conditions, (parsed) => ({
      conditions: parsed,
    }));
    const allMetrics = [
      ...(annotatedSpec?.metrics ?? []),
      ...(targetCPUUtilizationPercentage === undefined ? [] : [cpuUtilizationMetric(targetCPUUtilizationPercentage)]),
    ];
    const currentCpuMetrics: MetricStatus[] =
      currentCpuUtilization === undefined
        ? []
        : [{ type: "Resource", resource: { name: "cpu", current: { averageUtilization: currentCpuUtilization } } }];
    const statusMetrics = annotatedStatus?.currentMetrics ?? currentCpuMetrics;
    return {
      apiVersion: "autoscaling/v2",
      kind,
      metadata: { ...metadata, annotations: Object.keys(annotations).length === 0 ? undefined : annotations },
      spec: {
        ...commonSpec,
        metrics: allMetrics.length === 0 ? [cpuUtilizationMetric(defaultCpuUtilization)] : allMetrics,
        ...(annotatedBehavior === undefined ? {} : { behavior: annotatedBehavior }),
      },
      status: {
        ...commonStatus,
        ...(statusMetrics.length === 0 ? {} : { currentMetrics: statusMetrics }),
        ...(annotatedConditions?.conditions === undefined ? {} : { conditions: annotatedConditions.conditions }),
      },
    };
  },
  fromStored({ spec, status, metadata, kind }) {
    const {
      metrics = [],
      behavior,
      ...commonSpec
    } = spec ?? { maxReplicas: 0, scaleTargetRef: { kind: "", name: "" } };
    const { currentMetrics = [], conditions = [], ...commonStatus } = status ?? { desiredReplicas: 0 };
    const annotations: Record<string, string> = { ...metadata?.annotations };
    for (const name of Object.values(annotationKeys)) delete annotations[name];
    const otherMetrics = metrics.filter((metric) => !isCpuUtilization(metric));
    if (otherMetrics.length > 0) annotations[annotationKeys.metrics] = JSON.stringify(otherMetrics.map(metricToV1));
    if (currentMetrics.length > 0)
      annotations[annotationKeys.currentMetrics] = JSON.stringify(currentMetrics.map(metricStatusToV1));
    if (behavior !== undefined) annotations[annotationKeys.behavior] = JSON.stringify(renameKeys(behavior, capitalize));
    if (conditions.length > 0) annotations[annotationKeys.conditions] = JSON.stringify(conditions);
    const target = metrics.find(isCpuUtilization)?.resource?.target.averageUtilization;
    const currentCpuMetric = currentMetrics.findLast(
      ({ type, resource }) => type === "Resource" && resource?.name === "cpu",
    );
    const utilization = currentCpuMetric?.resource?.current.averageUtilization;
    return {
      apiVersion: "autoscaling/v1",
      kind,
      metadata: { ...metadata, annotations: Object.keys(annotations).length === 0 ? undefined : annotations },
      spec: { ...commonSpec, ...(target === undefined ? {} : { targetCPUUtilizationPercentage: target }) },
      status: {
        ...commonStatus,
        currentReplicas: commonStatus.currentReplicas ?? 0,
        ...(utilization === undefined ? {} : { currentCPUUtilizationPercentage: utilization }),
      },
    };
  },
};

export const autoscalerVersions = createVersionConverter(
  { group: "autoscaling", plural: "horizontalpodautoscalers", storedVersion: "autoscaling/v2" },
  { "autoscaling/v1": autoscalerConversion },
);
