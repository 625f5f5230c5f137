import { readObject } from "../../client/rest/object.ts";
import type {
  HPAScalingRules,
  MetricSpec,
  MetricStatus,
  MetricTarget,
  MetricValueStatus,
} from "../../kinds/autoscaling/autoscaler.ts";
import { horizontalPodAutoscalerKind } from "../../kinds/autoscaling/horizontal_pod_autoscaler.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import { eventLines } from "./events.ts";
import { annotationLines, formatRfc1123, keyValueLines } from "./lines.ts";
import type { DescribeTarget } from "./target.ts";

export async function describeAutoscaler({ api, namespace, name, nowMs }: DescribeTarget): Promise<string[]> {
  const { metadata, spec, status } = await readObject(api, horizontalPodAutoscalerKind, namespace, name);
  const { scaleTargetRef, metrics = [], behavior } = spec;
  const { conditions = [], currentMetrics = [], currentReplicas = 0, desiredReplicas } = status;
  const involvedObject = { kind: "HorizontalPodAutoscaler", namespace: metadata.namespace, name, uids: [metadata.uid] };
  return [
    `Name:\t${metadata.name}`,
    `Namespace:\t${metadata.namespace ?? ""}`,
    ...keyValueLines("Labels", metadata.labels),
    ...annotationLines(metadata),
    `CreationTimestamp:\t${formatRfc1123(metadata.creationTimestamp)}`,
    `Reference:\t${scaleTargetRef.kind}/${scaleTargetRef.name}`,
    "Metrics:\t( current / target )",
    ...metrics.map((metric, index) => `  ${metricLine(metric, currentMetrics[index])}`),
    `Min replicas:\t${spec.minReplicas ?? "<unset>"}`,
    `Max replicas:\t${spec.maxReplicas}`,
    ...(behavior === undefined
      ? []
      : ["Behavior:", ...rulesLines("Scale Up", behavior.scaleUp), ...rulesLines("Scale Down", behavior.scaleDown)]),
    `${scaleTargetRef.kind} pods:\t${currentReplicas} current / ${desiredReplicas ?? 0} desired`,
    ...(conditions.length === 0
      ? []
      : ["Conditions:", "  Type\tStatus\tReason\tMessage", "  ----\t------\t------\t-------"]),
    ...conditions.map(
      (condition) => `  ${condition.type}\t${condition.status}\t${condition.reason ?? ""}\t${condition.message ?? ""}`,
    ),
    ...(await eventLines(api, involvedObject, nowMs)),
  ];
}

function metricLine(
  { type, external, pods, object, resource, containerResource }: DeepReadonly<MetricSpec>,
  status: DeepReadonly<MetricStatus> | undefined,
): string {
  if (external !== undefined)
    return `"${external.metric.name}" ${valueText(external.target, status?.external?.current)}`;
  if (pods !== undefined)
    return `"${pods.metric.name}" on pods:\t${status?.pods?.current.averageValue ?? unknownText} / ${pods.target.averageValue}`;
  if (object !== undefined) {
    const { kind, name } = object.describedObject;
    return `"${object.metric.name}" on ${kind}/${name} ${valueText(object.target, status?.object?.current)}`;
  }
  if (resource !== undefined)
    return `resource ${resource.name} on pods${usageText(resource.target, status?.resource?.current)}`;
  if (containerResource !== undefined) {
    const { name, container, target } = containerResource;
    return `resource ${name} of container "${container}" on pods${usageText(target, status?.containerResource?.current)}`;
  }
  return `<unknown metric type "${type}">`;
}

const unknownText = "<unknown>";
type Target = DeepReadonly<MetricTarget>;
type CurrentMetricValue = DeepReadonly<MetricValueStatus> | undefined;

function valueText({ averageValue, value }: Target, current: CurrentMetricValue): string {
  return averageValue === undefined
    ? `(target value):\t${current?.value ?? unknownText} / ${value}`
    : `(target average value):\t${current?.averageValue ?? unknownText} / ${averageValue}`;
}

function usageText({ averageValue, averageUtilization }: Target, current: CurrentMetricValue): string {
  if (averageValue !== undefined) return `:\t${current?.averageValue ?? unknownText} / ${averageValue}`;
  const currentText =
    current?.averageUtilization === undefined
      ? unknownText
      : `${current.averageUtilization}% (${current.averageValue})`;
  const targetText = averageUtilization === undefined ? "<auto>" : `${averageUtilization}%`;
  return `  (as a percentage of request):\t${currentText} / ${targetText}`;
}

function rulesLines(title: string, rules: DeepReadonly<HPAScalingRules> | undefined): string[] {
  if (rules === undefined) return [];
  const { stabilizationWindowSeconds: window, selectPolicy, policies = [] } = rules;
  return [
    `  ${title}:`,
    ...(window === undefined ? [] : [`    Stabilization Window: ${window} seconds`]),
    ...(policies.length === 0 ? [] : [`    Select Policy: ${selectPolicy ?? "Max"}`, "    Policies:"]),
    ...policies.map(
      ({ type, value, periodSeconds }) => `      - Type: ${type}\tValue: ${value}\tPeriod: ${periodSeconds} seconds`,
    ),
  ];
}
