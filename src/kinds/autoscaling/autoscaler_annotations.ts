import { checkMessage, TypeMismatch } from "../machinery/check.ts";
import type { DeepReadonly, Infer, Message } from "../schema.ts";
import type { MetricSpec, MetricStatus, ResourceMetricSource, ResourceMetricStatus } from "./autoscaler.ts";

// autoscaling/v1 has fields only for CPU utilization, so it stores other metrics as JSON in annotations. This file
// converts between that JSON format and autoscaling/v2 metrics.

type AnyRecord = Readonly<Record<string, unknown>>;

function asRecord(value: unknown): AnyRecord {
  return typeof value === "object" && value !== null ? Object(value) : {};
}

function convertIfSet(value: unknown, convert: (source: AnyRecord) => unknown): unknown {
  return value === undefined || value === null ? undefined : convert(asRecord(value));
}

export function metricFromV1(spec: unknown): unknown {
  const { type, object, pods, resource, containerResource, external } = asRecord(spec);
  const convertResource = (source: AnyRecord) => ({
    name: source.name,
    target: {
      type: source.targetAverageUtilization === undefined ? "AverageValue" : "Utilization",
      averageUtilization: source.targetAverageUtilization,
      averageValue: source.targetAverageValue,
    },
  });
  return {
    type,
    object: convertIfSet(object, ({ target, metricName, selector, targetValue, averageValue }) => ({
      describedObject: target,
      metric: { name: metricName, selector },
      target: { type: averageValue === undefined ? "Value" : "AverageValue", value: targetValue, averageValue },
    })),
    pods: convertIfSet(pods, ({ metricName, selector, targetAverageValue }) => ({
      metric: { name: metricName, selector },
      target: { type: "AverageValue", averageValue: targetAverageValue },
    })),
    resource: convertIfSet(resource, convertResource),
    containerResource: convertIfSet(containerResource, (source) => ({
      ...convertResource(source),
      container: source.container,
    })),
    external: convertIfSet(external, ({ metricName, metricSelector, targetValue, targetAverageValue }) => ({
      metric: { name: metricName, selector: metricSelector },
      target: {
        type: targetValue === undefined ? "AverageValue" : "Value",
        value: targetValue,
        averageValue: targetAverageValue,
      },
    })),
  };
}

export function metricToV1({
  type,
  object,
  pods,
  resource,
  containerResource,
  external,
}: DeepReadonly<MetricSpec>): unknown {
  const convertResource = ({ name, target }: DeepReadonly<ResourceMetricSource>) => ({
    name,
    targetAverageUtilization: target.averageUtilization,
    targetAverageValue: target.averageValue,
  });
  return {
    type,
    object: object && {
      target: object.describedObject,
      metricName: object.metric.name,
      targetValue: object.target.value ?? "0",
      selector: object.metric.selector,
      averageValue: object.target.averageValue,
    },
    pods: pods && {
      metricName: pods.metric.name,
      targetAverageValue: pods.target.averageValue ?? "0",
      selector: pods.metric.selector,
    },
    resource: resource && convertResource(resource),
    containerResource: containerResource && {
      ...convertResource(containerResource),
      container: containerResource.container,
    },
    external: external && {
      metricName: external.metric.name,
      metricSelector: external.metric.selector,
      targetValue: external.target.value,
      targetAverageValue: external.target.averageValue,
    },
  };
}

export function metricStatusFromV1(status: unknown): unknown {
  const { type, object, pods, resource, containerResource, external } = asRecord(status);
  const convertResource = (source: AnyRecord) => ({
    name: source.name,
    current: { averageUtilization: source.currentAverageUtilization, averageValue: source.currentAverageValue },
  });
  return {
    type,
    object: convertIfSet(object, ({ target, metricName, selector, currentValue, averageValue }) => ({
      describedObject: target,
      metric: { name: metricName, selector },
      current: { value: currentValue, averageValue },
    })),
    pods: convertIfSet(pods, ({ metricName, selector, currentAverageValue }) => ({
      metric: { name: metricName, selector },
      current: { averageValue: currentAverageValue },
    })),
    resource: convertIfSet(resource, convertResource),
    containerResource: convertIfSet(containerResource, (source) => ({
      ...convertResource(source),
      container: source.container,
    })),
    external: convertIfSet(external, ({ metricName, metricSelector, currentValue, currentAverageValue }) => ({
      metric: { name: metricName, selector: metricSelector },
      current: { value: currentValue, averageValue: currentAverageValue },
    })),
  };
}

export function metricStatusToV1(status: DeepReadonly<MetricStatus>): unknown {
  const { type, object, pods, resource, containerResource, external } = status;
  const convertResource = ({ name, current }: DeepReadonly<ResourceMetricStatus>) => ({
    name,
    currentAverageUtilization: current.averageUtilization,
    currentAverageValue: current.averageValue ?? "0",
  });
  return {
    type,
    object: object && {
      target: object.describedObject,
      metricName: object.metric.name,
      currentValue: object.current.value ?? "0",
      selector: object.metric.selector,
      averageValue: object.current.averageValue,
    },
    pods: pods && {
      metricName: pods.metric.name,
      currentAverageValue: pods.current.averageValue ?? "0",
      selector: pods.metric.selector,
    },
    resource: resource && convertResource(resource),
    containerResource: containerResource && {
      ...convertResource(containerResource),
      container: containerResource.container,
    },
    external: external && {
      metricName: external.metric.name,
      metricSelector: external.metric.selector,
      currentValue: external.current.value ?? "0",
      currentAverageValue: external.current.averageValue,
    },
  };
}

// In the v1 annotation that stores `spec.behavior`, the keys are capitalized like Go field names: "ScaleUp" instead of
// "scaleUp".
export const capitalize = (key: string) => key.charAt(0).toUpperCase() + key.slice(1);
export const uncapitalize = (key: string) => key.charAt(0).toLowerCase() + key.slice(1);

/**
 * Parses and converts a JSON annotation. Returns undefined if it is malformed or does not match the schema, because
 * users can set the annotation to any value.
 */
export function parseAnnotation<M extends Message>(
  schema: M,
  annotation: string | undefined,
  convert: (parsed: unknown) => unknown,
): Infer<M> | undefined {
  if (annotation === undefined) return undefined;
  try {
    return checkMessage(schema, convert(JSON.parse(annotation))).object;
  } catch (error) {
    if (error instanceof SyntaxError || error instanceof TypeMismatch) return undefined;
    throw error;
  }
}

export const asArray = (value: unknown): readonly unknown[] => (Array.isArray(value) ? value : []);
