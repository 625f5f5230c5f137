import { LabelSelector, ObjectMeta } from "../meta/meta.ts";
import { type Infer, int32, int64, list, message, optional, quantity, required, string, time } from "../schema.ts";

export const MetricTarget = message("io.k8s.api.autoscaling.v2.MetricTarget", {
  averageUtilization: optional(4, int32),
  averageValue: optional(3, quantity),
  type: required(1, string),
  value: optional(2, quantity),
});
export type MetricTarget = Infer<typeof MetricTarget>;

export const ContainerResourceMetricSource = message("io.k8s.api.autoscaling.v2.ContainerResourceMetricSource", {
  container: required(3, string),
  name: required(1, string),
  target: required(2, MetricTarget),
});
export type ContainerResourceMetricSource = Infer<typeof ContainerResourceMetricSource>;

export const MetricValueStatus = message("io.k8s.api.autoscaling.v2.MetricValueStatus", {
  averageUtilization: optional(3, int32),
  averageValue: optional(2, quantity),
  value: optional(1, quantity),
});
export type MetricValueStatus = Infer<typeof MetricValueStatus>;

export const ContainerResourceMetricStatus = message("io.k8s.api.autoscaling.v2.ContainerResourceMetricStatus", {
  container: required(3, string),
  current: required(2, MetricValueStatus),
  name: required(1, string),
});
export type ContainerResourceMetricStatus = Infer<typeof ContainerResourceMetricStatus>;

export const CrossVersionObjectReference = message("io.k8s.api.autoscaling.v2.CrossVersionObjectReference", {
  apiVersion: optional(3, string),
  kind: required(1, string),
  name: required(2, string),
});
export type CrossVersionObjectReference = Infer<typeof CrossVersionObjectReference>;

export const MetricIdentifier = message("io.k8s.api.autoscaling.v2.MetricIdentifier", {
  name: required(1, string),
  selector: optional(2, LabelSelector),
});
export type MetricIdentifier = Infer<typeof MetricIdentifier>;

export const ExternalMetricSource = message("io.k8s.api.autoscaling.v2.ExternalMetricSource", {
  metric: required(1, MetricIdentifier),
  target: required(2, MetricTarget),
});
export type ExternalMetricSource = Infer<typeof ExternalMetricSource>;

export const ExternalMetricStatus = message("io.k8s.api.autoscaling.v2.ExternalMetricStatus", {
  current: required(2, MetricValueStatus),
  metric: required(1, MetricIdentifier),
});
export type ExternalMetricStatus = Infer<typeof ExternalMetricStatus>;

export const HPAScalingPolicy = message("io.k8s.api.autoscaling.v2.HPAScalingPolicy", {
  periodSeconds: required(3, int32),
  type: required(1, string),
  value: required(2, int32),
});
export type HPAScalingPolicy = Infer<typeof HPAScalingPolicy>;

export const HPAScalingRules = message("io.k8s.api.autoscaling.v2.HPAScalingRules", {
  policies: optional(2, list(HPAScalingPolicy), { listType: "atomic" }),
  selectPolicy: optional(1, string),
  stabilizationWindowSeconds: optional(3, int32),
  tolerance: optional(4, quantity),
});
export type HPAScalingRules = Infer<typeof HPAScalingRules>;

export const HorizontalPodAutoscalerBehavior = message("io.k8s.api.autoscaling.v2.HorizontalPodAutoscalerBehavior", {
  scaleDown: optional(2, HPAScalingRules),
  scaleUp: optional(1, HPAScalingRules),
});
export type HorizontalPodAutoscalerBehavior = Infer<typeof HorizontalPodAutoscalerBehavior>;

export const ObjectMetricSource = message("io.k8s.api.autoscaling.v2.ObjectMetricSource", {
  describedObject: required(1, CrossVersionObjectReference),
  metric: required(3, MetricIdentifier),
  target: required(2, MetricTarget),
});
export type ObjectMetricSource = Infer<typeof ObjectMetricSource>;

export const PodsMetricSource = message("io.k8s.api.autoscaling.v2.PodsMetricSource", {
  metric: required(1, MetricIdentifier),
  target: required(2, MetricTarget),
});
export type PodsMetricSource = Infer<typeof PodsMetricSource>;

export const ResourceMetricSource = message("io.k8s.api.autoscaling.v2.ResourceMetricSource", {
  name: required(1, string),
  target: required(2, MetricTarget),
});
export type ResourceMetricSource = Infer<typeof ResourceMetricSource>;

export const MetricSpec = message("io.k8s.api.autoscaling.v2.MetricSpec", {
  containerResource: optional(7, ContainerResourceMetricSource),
  external: optional(5, ExternalMetricSource),
  object: optional(2, ObjectMetricSource),
  pods: optional(3, PodsMetricSource),
  resource: optional(4, ResourceMetricSource),
  type: required(1, string),
});
export type MetricSpec = Infer<typeof MetricSpec>;

export const HorizontalPodAutoscalerSpec = message("io.k8s.api.autoscaling.v2.HorizontalPodAutoscalerSpec", {
  behavior: optional(5, HorizontalPodAutoscalerBehavior),
  maxReplicas: required(3, int32),
  metrics: optional(4, list(MetricSpec), { listType: "atomic" }),
  minReplicas: optional(2, int32),
  scaleTargetRef: required(1, CrossVersionObjectReference),
});
export type HorizontalPodAutoscalerSpec = Infer<typeof HorizontalPodAutoscalerSpec>;

export const HorizontalPodAutoscalerCondition = message("io.k8s.api.autoscaling.v2.HorizontalPodAutoscalerCondition", {
  lastTransitionTime: optional(3, time),
  message: optional(5, string),
  observedGeneration: optional(6, int64),
  reason: optional(4, string),
  status: required(2, string),
  type: required(1, string),
});
export type HorizontalPodAutoscalerCondition = Infer<typeof HorizontalPodAutoscalerCondition>;

export const ObjectMetricStatus = message("io.k8s.api.autoscaling.v2.ObjectMetricStatus", {
  current: required(2, MetricValueStatus),
  describedObject: required(3, CrossVersionObjectReference),
  metric: required(1, MetricIdentifier),
});
export type ObjectMetricStatus = Infer<typeof ObjectMetricStatus>;

export const PodsMetricStatus = message("io.k8s.api.autoscaling.v2.PodsMetricStatus", {
  current: required(2, MetricValueStatus),
  metric: required(1, MetricIdentifier),
});
export type PodsMetricStatus = Infer<typeof PodsMetricStatus>;

export const ResourceMetricStatus = message("io.k8s.api.autoscaling.v2.ResourceMetricStatus", {
  current: required(2, MetricValueStatus),
  name: required(1, string),
});
export type ResourceMetricStatus = Infer<typeof ResourceMetricStatus>;

export const MetricStatus = message("io.k8s.api.autoscaling.v2.MetricStatus", {
  containerResource: optional(7, ContainerResourceMetricStatus),
  external: optional(5, ExternalMetricStatus),
  object: optional(2, ObjectMetricStatus),
  pods: optional(3, PodsMetricStatus),
  resource: optional(4, ResourceMetricStatus),
  type: required(1, string),
});
export type MetricStatus = Infer<typeof MetricStatus>;

export const HorizontalPodAutoscalerStatus = message("io.k8s.api.autoscaling.v2.HorizontalPodAutoscalerStatus", {
  conditions: optional(6, list(HorizontalPodAutoscalerCondition), {
    patchMergeKey: "type",
    patchStrategy: "merge",
    listType: "map",
    listMapKeys: ["type"],
  }),
  currentMetrics: optional(5, list(MetricStatus), { listType: "atomic" }),
  currentReplicas: optional(3, int32),
  desiredReplicas: required(4, int32),
  lastScaleTime: optional(2, time),
  observedGeneration: optional(1, int64),
});
export type HorizontalPodAutoscalerStatus = Infer<typeof HorizontalPodAutoscalerStatus>;

export const HorizontalPodAutoscaler = message("io.k8s.api.autoscaling.v2.HorizontalPodAutoscaler", {
  apiVersion: optional([], string),
  kind: optional([], string),
  metadata: optional(1, ObjectMeta),
  spec: optional(2, HorizontalPodAutoscalerSpec),
  status: optional(3, HorizontalPodAutoscalerStatus),
});
export type HorizontalPodAutoscaler = Infer<typeof HorizontalPodAutoscaler>;

/** The default CPU utilization target, as a percentage of the CPU request. Used if no metrics are specified. */
export const defaultCpuUtilization = 80;
