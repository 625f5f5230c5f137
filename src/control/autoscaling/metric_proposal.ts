import { describeError } from "../../env/log.ts";
import type { MetricSpec, MetricStatus, MetricTarget, MetricValueStatus } from "../../kinds/autoscaling/autoscaler.ts";
import { mutableCopy } from "../../kinds/kind.ts";
import { formatQuantity, milliValue, parseQuantity, type QuantityFormat } from "../../kinds/machinery/quantity.ts";
import type { LabelSelector } from "../../kinds/meta/meta.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import type { ObservedPod } from "../pod_state.ts";
import type { MetricsClient } from "./metrics.ts";
import { isWithinTolerance, replicasByRatio, replicasForPodMetrics, type Tolerance } from "./pod_metric_replicas.ts";

/** The current state of an autoscaler's target and its pods. */
export interface WorkloadState {
  readonly namespace: string;
  /** The label selector from the target's scale subresource. */
  readonly selector: string;
  readonly pods: readonly ObservedPod[];
  /** `spec.replicas` of the target's scale subresource. */
  readonly specReplicas: number;
  /** `status.replicas` of the target's scale subresource. */
  readonly statusReplicas: number;
  readonly tolerance: Tolerance;
  readonly nowMs: number;
}

/** The replica count that one metric proposes, or the reason why the metric is unavailable. */
export type Proposal =
  | { readonly replicas: number; readonly name: string; readonly status: MetricStatus }
  /** `summary` is this metric's text for the FailedComputeMetricsReplicas event. */
  | { readonly failure: { readonly reason: string; readonly message: string; readonly summary: string } };

/**
 * Computes the replica count that one metric proposes. Never throws: an unavailable metric is returned as a failure.
 * Names and messages match Kubernetes.
 */
export async function proposeByMetric(
  spec: DeepReadonly<MetricSpec>,
  workload: WorkloadState,
  metrics: MetricsClient,
): Promise<Proposal> {
  const { resource, containerResource, pods, object, external } = spec;
  const resourceMetric = resource ?? containerResource;
  if (resourceMetric !== undefined) {
    const container = containerResource?.container;
    const measure = resourceMetric.target.averageValue === undefined ? "utilization" : "usage";
    const kind = container === undefined ? "resource" : "container resource";
    const metricDescription = measure === "utilization" ? `${kind} utilization (percentage of request)` : "resource";
    try {
      const { replicas, current } = await replicasForResourceMetric(
        resourceMetric.name,
        resourceMetric.target,
        container,
        workload,
        metrics,
      );
      const status: MetricStatus =
        container === undefined
          ? { type: "Resource", resource: { name: resourceMetric.name, current } }
          : { type: "ContainerResource", containerResource: { name: resourceMetric.name, container, current } };
      return { replicas, name: `${resourceMetric.name} ${metricDescription}`, status };
    } catch (error) {
      const message = `failed to get ${resourceMetric.name} ${measure}: ${describeError(error)}`;
      return container === undefined
        ? failureProposal(
            "FailedGetResourceMetric",
            message,
            `failed to get ${resourceMetric.name} resource metric value`,
          )
        : failureProposal(
            "FailedGetContainerResourceMetric",
            message,
            `failed to get ${container} container metric value`,
          );
    }
  }
  if (pods !== undefined) {
    const { metric, target } = pods;
    try {
      const readings = await metrics
        .readPodsMetric(metric, workload.namespace, workload.selector)
        .catch((error: unknown) => {
          throw new Error(`unable to get metric ${metric.name}: ${describeError(error)}`);
        });
      const average = { milli: milliOf(target.averageValue) };
      const { tolerance, specReplicas, nowMs } = workload;
      const load = replicasForPodMetrics({ average, tolerance }, specReplicas, workload.pods, readings, nowMs);
      const current = { averageValue: formatMilli(load.averageMilli) };
      const status = { type: "Pods", pods: { metric: mutableCopy(metric), current } };
      return { replicas: load.replicas, name: `pods metric ${metric.name}`, status };
    } catch (error) {
      return failureProposal("FailedGetPodsMetric", describeError(error), "failed to get pods metric value");
    }
  }
  if (object !== undefined) {
    const { metric, target, describedObject } = object;
    const { kind, name } = describedObject;
    const errorDetail = target.averageValue === undefined ? "" : `: failed to get ${metric.name} object metric`;
    try {
      const milli = await metrics
        .readObjectMetric(metric, workload.namespace, describedObject)
        .catch((error: unknown) => {
          const source = `${kind} on ${workload.namespace} ${name}/`;
          throw new Error(`unable to get metric ${metric.name}: ${source}${describeError(error)}`);
        });
      const { replicas, current } = replicasForSingleValue(milli, target, workload);
      const status = {
        type: "Object",
        object: { metric: mutableCopy(metric), current, describedObject: mutableCopy(describedObject) },
      };
      // If an Object metric has an AverageValue target (`errorDetail` is then set), Kubernetes' messages call it an
      // "external metric". Use the same wording.
      const displayName = errorDetail === "" ? `${kind} metric ${metric.name}` : externalMetricName(metric);
      return { replicas, name: displayName, status };
    } catch (error) {
      return failureProposal(
        "FailedGetObjectMetric",
        describeError(error),
        `failed to get object metric value${errorDetail}`,
      );
    }
  }
  if (external !== undefined) {
    const { metric, target } = external;
    const { name, selector } = metric;
    const errorDetail =
      target.averageValue === undefined
        ? `failed to get external metric ${name}`
        : `failed to get ${name} external metric`;
    try {
      const milli = await metrics.readExternalMetric(metric, workload.namespace).catch((error: unknown) => {
        const source = `${workload.namespace}/${name}/${formatSelectorAsGo(selector)}`;
        throw new Error(`unable to get external metric ${source}: ${describeError(error)}`);
      });
      const { replicas, current } = replicasForSingleValue(milli, target, workload);
      const status = { type: "External", external: { metric: mutableCopy(metric), current } };
      return { replicas, name: externalMetricName(metric), status };
    } catch (error) {
      const summary = `failed to get ${name} external metric value: ${errorDetail}`;
      return failureProposal("FailedGetExternalMetric", describeError(error), summary);
    }
  }
  const message = `unknown metric source type "${spec.type}"`;
  return { failure: { reason: "InvalidMetricSourceType", message, summary: message } };
}

function failureProposal(reason: string, message: string, summaryPrefix: string): Proposal {
  return { failure: { reason, message, summary: `${summaryPrefix}: ${message}` } };
}

async function replicasForResourceMetric(
  resource: string,
  { averageValue, averageUtilization = 0 }: DeepReadonly<MetricTarget>,
  container: string | undefined,
  { namespace, selector, pods, specReplicas, tolerance, nowMs }: WorkloadState,
  metrics: MetricsClient,
): Promise<{ readonly replicas: number; readonly current: MetricValueStatus }> {
  const readings = await metrics
    .readResourceMetric(resource, namespace, selector, container)
    .catch((error: unknown) => {
      throw new Error(`unable to get metrics for resource ${resource}: ${describeError(error)}`);
    });
  const average = averageValue === undefined ? { percent: averageUtilization } : { milli: milliOf(averageValue) };
  const target = { resource, average, tolerance, ...(container === undefined ? {} : { container }) };
  const { replicas, averageMilli, percent } = replicasForPodMetrics(target, specReplicas, pods, readings, nowMs);
  const format = resource === "memory" ? "BinarySI" : "DecimalSI";
  return {
    replicas,
    current: {
      ...(percent === undefined ? {} : { averageUtilization: percent }),
      averageValue: formatMilli(averageMilli, format),
    },
  };
}

/**
 * Computes the replica count for an Object or External metric, which has one value for the whole workload. A `Value`
 * target is compared with the metric directly. An `AverageValue` target is compared with the metric divided by the
 * number of replicas.
 */
function replicasForSingleValue(
  milli: number,
  { value, averageValue }: DeepReadonly<MetricTarget>,
  { specReplicas, statusReplicas, pods, tolerance }: WorkloadState,
): { readonly replicas: number; readonly current: MetricValueStatus } {
  if (averageValue === undefined) {
    const replicas = replicasByRatio(milli / milliOf(value), specReplicas, pods, tolerance);
    return { replicas, current: { value: formatMilli(milli) } };
  }
  const targetPerPod = milliOf(averageValue);
  return {
    replicas: isWithinTolerance(tolerance, milli / (targetPerPod * statusReplicas))
      ? statusReplicas
      : Math.ceil(milli / targetPerPod),
    current: { averageValue: formatMilli(statusReplicas === 0 ? milli : Math.ceil(milli / statusReplicas)) },
  };
}

const milliOf = (quantity: string | undefined) => milliValue(parseQuantity(quantity ?? "0"));

function formatMilli(milli: number, format: QuantityFormat = "DecimalSI"): string {
  return formatQuantity({ nanos: BigInt(Math.trunc(milli)) * 1_000_000n, format });
}

function externalMetricName({ name, selector }: MetricIdentifier): string {
  return `external metric ${name}(${formatSelectorAsGo(selector)})`;
}
type MetricIdentifier = { readonly name: string; readonly selector?: DeepReadonly<LabelSelector> | undefined };

/** Formats a selector as Go prints it, so that messages match Kubernetes' text when users search for them. */
function formatSelectorAsGo(selector: DeepReadonly<LabelSelector> | undefined): string {
  if (selector === undefined) return "nil";
  const labels = Object.entries(selector.matchLabels ?? {}).sort(([a], [b]) => (a < b ? -1 : 1));
  const expressions = (selector.matchExpressions ?? []).map(
    ({ key, operator, values = [] }) =>
      `LabelSelectorRequirement{Key:${key},Operator:${operator},Values:[${values.join(" ")}],},`,
  );
  const matchLabels = labels.map(([key, value]) => `${key}: ${value},`).join("");
  return `&LabelSelector{MatchLabels:map[string]string{${matchLabels}},MatchExpressions:[]LabelSelectorRequirement{${expressions.join("")}},}`;
}
