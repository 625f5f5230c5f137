import { defineKind, mutableCopy, type Observed } from "../kind.ts";
import { ageColumn, nameColumn } from "../machinery/columns.ts";
import { sameValue } from "../machinery/equality.ts";
import { checkNotNegative, type Errors } from "../machinery/validation.ts";
import { convertColumns, updateViaStorageVersion } from "../machinery/versions.ts";
import type { DeepReadonly } from "../schema.ts";
import {
  defaultCpuUtilization,
  HorizontalPodAutoscaler,
  type HorizontalPodAutoscalerSpec,
  type HPAScalingRules,
  type MetricSpec,
  type MetricStatus,
  type MetricTarget,
  type MetricValueStatus,
  type ResourceMetricSource,
} from "./autoscaler.ts";
import { validateAutoscaler } from "./autoscaler_validation.ts";
import { autoscalerConversion, autoscalerVersions, HorizontalPodAutoscalerV1 } from "./autoscaler_versions.ts";

/** Formats the first two metrics: "cpu: 12%/80%, 3/10 (avg)". */
function targetsText({ spec, status }: Observed<HorizontalPodAutoscaler>): string {
  const { metrics = [] } = spec;
  if (metrics.length === 0) return "<none>";
  const texts = metrics.map((metric, index) => targetText(metric, status.currentMetrics?.[index]));
  const shown = texts.slice(0, 2).join(", ");
  return texts.length > 2 ? `${shown} + ${texts.length - 2} more...` : shown;
}

function targetText(metric: DeepReadonly<MetricSpec>, status: DeepReadonly<MetricStatus> | undefined): string {
  switch (metric.type) {
    case "External":
      return valuesText(metric.external?.target, status?.external?.current);
    case "Object":
      return valuesText(metric.object?.target, status?.object?.current);
    case "Pods":
      return `${status?.pods?.current.averageValue ?? "<unknown>"}/${metric.pods?.target.averageValue ?? "0"}`;
    case "Resource":
      return resourceText(metric.resource, status?.resource?.current);
    case "ContainerResource":
      return resourceText(metric.containerResource, status?.containerResource?.current);
    default:
      return "<unknown type>";
  }
}

function valuesText(
  target: DeepReadonly<MetricTarget> | undefined,
  current: DeepReadonly<MetricValueStatus> | undefined,
): string {
  return target?.averageValue === undefined
    ? `${current?.value ?? "<unknown>"}/${target?.value ?? "0"}`
    : `${current?.averageValue ?? "<unknown>"}/${target.averageValue} (avg)`;
}

function resourceText(
  source: DeepReadonly<ResourceMetricSource> | undefined,
  current: DeepReadonly<MetricValueStatus> | undefined,
): string {
  const { name = "", target } = source ?? {};
  if (target?.averageValue !== undefined)
    return `${name}: ${current?.averageValue ?? "<unknown>"}/${target.averageValue}`;
  const percent = (value: number | undefined, fallback: string) => (value === undefined ? fallback : `${value}%`);
  return `${name}: ${percent(current?.averageUtilization, "<unknown>")}/${percent(target?.averageUtilization, "<auto>")}`;
}

function withRuleDefaults(rules: HPAScalingRules | undefined, defaults: HPAScalingRules): HPAScalingRules {
  const specifiedEntries = Object.entries(rules ?? {}).filter(([, value]) => value !== undefined);
  return { ...defaults, ...Object.fromEntries(specifiedEntries) };
}

function defaultAutoscaler({ spec }: HorizontalPodAutoscaler): void {
  if (spec === undefined) return;
  spec.minReplicas ??= 1;
  if ((spec.metrics ?? []).length === 0) {
    const target = { type: "Utilization", averageUtilization: defaultCpuUtilization };
    spec.metrics = [{ type: "Resource", resource: { name: "cpu", target } }];
  }
  if (spec.behavior === undefined) return;
  const hundredPercentPolicy = { type: "Percent", value: 100, periodSeconds: 15 };
  spec.behavior.scaleUp = withRuleDefaults(spec.behavior.scaleUp, {
    stabilizationWindowSeconds: 0,
    selectPolicy: "Max",
    policies: [{ type: "Pods", value: 4, periodSeconds: 15 }, hundredPercentPolicy],
  });
  spec.behavior.scaleDown = withRuleDefaults(spec.behavior.scaleDown, {
    selectPolicy: "Max",
    policies: [hundredPercentPolicy],
  });
}

const commonKindOptions = {
  group: "autoscaling",
  kind: "HorizontalPodAutoscaler",
  plural: "horizontalpodautoscalers",
  singular: "horizontalpodautoscaler",
  shortNames: ["hpa"],
  categories: ["all"],
  namespaced: true,
  versions: autoscalerVersions,
  status: true,
};

const emptySpec: HorizontalPodAutoscalerSpec = { maxReplicas: 0, scaleTargetRef: { kind: "", name: "" } };

function validateAutoscalerStatus(status: DeepReadonly<HorizontalPodAutoscaler>["status"]): Errors {
  return [
    ...(status?.conditions ?? []).flatMap(({ observedGeneration }, index) =>
      checkNotNegative(observedGeneration, `status.conditions[${index}].observedGeneration`),
    ),
    ...(["currentReplicas", "desiredReplicas"] as const).flatMap((field) =>
      checkNotNegative(status?.[field], `status.${field}`),
    ),
  ];
}

/**
 * Increments `metadata.generation` if the spec changed. The API server's generic `generation` option cannot be used,
 * because v1 stores parts of the spec in annotations.
 */
function bumpGeneration(
  { metadata }: Pick<HorizontalPodAutoscaler, "metadata">,
  spec: DeepReadonly<HorizontalPodAutoscaler>["spec"],
  old: DeepReadonly<HorizontalPodAutoscaler>,
): void {
  if (metadata && !sameValue(spec, old.spec)) metadata.generation = Number(old.metadata?.generation ?? 0) + 1;
}

export const horizontalPodAutoscalerKind = defineKind<typeof HorizontalPodAutoscaler>({
  ...commonKindOptions,
  version: "v2",
  schema: HorizontalPodAutoscaler,
  columns: [
    nameColumn,
    {
      name: "Reference",
      type: "string",
      description: "The scale target.",
      cell: ({ spec: { scaleTargetRef } }) => `${scaleTargetRef.kind}/${scaleTargetRef.name}`,
    },
    {
      name: "Targets",
      type: "string",
      description: "The current and target value of each metric.",
      cell: targetsText,
    },
    {
      name: "MinPods",
      type: "string",
      description: "The minimum number of replicas.",
      cell: ({ spec }) => String(spec.minReplicas ?? "<unset>"),
    },
    {
      name: "MaxPods",
      type: "string",
      description: "The maximum number of replicas.",
      cell: ({ spec }) => spec.maxReplicas,
    },
    {
      name: "Replicas",
      type: "string",
      description: "The number of replicas that the autoscaler last observed.",
      cell: ({ status }) => status.currentReplicas ?? 0,
    },
    ageColumn,
  ],
  defaults: defaultAutoscaler,
  prepareForCreate(autoscaler) {
    autoscaler.status = { currentReplicas: 0, desiredReplicas: 0 };
    if (autoscaler.metadata) autoscaler.metadata.generation = 1;
  },
  prepareForUpdate: (autoscaler, old) => bumpGeneration(autoscaler, autoscaler.spec, old),
  validate: ({ spec }, { old }) => validateAutoscaler(spec ?? emptySpec, old?.spec),
  validateStatus: ({ status }) => validateAutoscalerStatus(status),
});

/** autoscaling/v1, which has fields only for CPU utilization. It is validated with the rules of v2. */
export const horizontalPodAutoscalerV1Kind = defineKind<typeof HorizontalPodAutoscalerV1>({
  ...commonKindOptions,
  version: "v1",
  schema: HorizontalPodAutoscalerV1,
  columns: convertColumns(autoscalerConversion, horizontalPodAutoscalerKind.columns),
  defaults({ spec }) {
    if (spec !== undefined) spec.minReplicas ??= 1;
  },
  prepareForCreate(autoscaler) {
    updateViaStorageVersion(autoscalerConversion, autoscaler, (stored) =>
      horizontalPodAutoscalerKind.prepareForCreate?.(stored),
    );
    if (autoscaler.metadata) autoscaler.metadata.generation = 1;
  },
  // In v1, parts of both the spec and the status are stored in annotations. A regular update could therefore change the
  // status, and a status update could change the spec. These two hooks undo such changes.
  prepareForUpdate(autoscaler, old) {
    const oldStored = mutableCopy(autoscalerConversion.toStored(old));
    updateViaStorageVersion(autoscalerConversion, autoscaler, (stored) => {
      stored.status = oldStored.status;
    });
    bumpGeneration(autoscaler, autoscalerConversion.toStored(autoscaler).spec, oldStored);
  },
  prepareForStatusUpdate(autoscaler, old) {
    const { spec } = mutableCopy(autoscalerConversion.toStored(old));
    updateViaStorageVersion(autoscalerConversion, autoscaler, (stored) => {
      stored.spec = spec;
    });
  },
  validate: (autoscaler, { old }) =>
    validateAutoscaler(
      autoscalerConversion.toStored(autoscaler).spec ?? emptySpec,
      old && autoscalerConversion.toStored(mutableCopy(old)).spec,
    ),
  validateStatus: (autoscaler) => validateAutoscalerStatus(autoscalerConversion.toStored(autoscaler).status),
});
