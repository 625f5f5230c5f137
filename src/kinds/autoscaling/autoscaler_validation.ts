import { pathSegmentProblems } from "../machinery/names.ts";
import { parseQuantity } from "../machinery/quantity.ts";
import { checkDnsLabel, checkName, checkOneOf, type Errors } from "../machinery/validation.ts";
import { forbiddenValue, invalidValue, notSupportedValue, requiredValue } from "../meta/status_error.ts";
import type { DeepReadonly } from "../schema.ts";
import type {
  HorizontalPodAutoscalerSpec,
  HPAScalingRules,
  MetricIdentifier,
  MetricSpec,
  MetricTarget,
} from "./autoscaler.ts";

interface CrossVersionReference {
  readonly apiVersion?: string | undefined;
  readonly kind: string;
  readonly name: string;
}

function checkPathSegmentName(name: string, path: string, detail = ""): Errors {
  return name === "" ? [requiredValue(path, detail)] : checkName(pathSegmentProblems, name, path);
}

function validateReference({ apiVersion = "", kind, name }: CrossVersionReference, path: string): Errors {
  const errors = [...checkPathSegmentName(kind, `${path}.kind`), ...checkPathSegmentName(name, `${path}.name`)];
  if (apiVersion.split("/").length > 2)
    errors.push(invalidValue(`${path}.apiVersion`, apiVersion, `unexpected GroupVersion string: ${apiVersion}`));
  return errors;
}

/**
 * Whether the scale target is missing a required API group. The group is not required for a ReplicationController, or
 * if the stored target already had no group.
 */
function lacksGroup({ apiVersion = "", kind }: CrossVersionReference, old: CrossVersionReference | undefined): boolean {
  return !apiVersion.includes("/") && kind !== "ReplicationController" && (old?.apiVersion ?? "/").includes("/");
}

/** Whether any metric can be read while the target has no pods. */
function hasPodIndependentMetric({ metrics = [] }: DeepReadonly<HorizontalPodAutoscalerSpec>): boolean {
  return metrics.some(({ type }) => type === "Object" || type === "External");
}

export function validateAutoscaler(
  spec: DeepReadonly<HorizontalPodAutoscalerSpec>,
  old?: DeepReadonly<HorizontalPodAutoscalerSpec>,
): Errors {
  const { minReplicas = 1, maxReplicas, scaleTargetRef, metrics = [], behavior } = spec;
  const errors: Errors = [];
  if (minReplicas < 0) errors.push(invalidValue("spec.minReplicas", minReplicas, "must be greater than or equal to 0"));
  if (minReplicas === 0 && !hasPodIndependentMetric(spec))
    errors.push(
      forbiddenValue(
        "spec.metrics",
        "must specify at least one Object or External metric to support scaling to zero replicas",
      ),
    );
  if (maxReplicas === 0) errors.push(requiredValue("spec.maxReplicas", "must be set and greater than 0"));
  else if (maxReplicas < 0)
    errors.push(invalidValue("spec.maxReplicas", maxReplicas, "must be greater than or equal to 1"));
  if (maxReplicas < minReplicas)
    errors.push(invalidValue("spec.maxReplicas", maxReplicas, "must be greater than or equal to `minReplicas`"));
  errors.push(...validateReference(scaleTargetRef, "spec.scaleTargetRef"));
  if (lacksGroup(scaleTargetRef, old?.scaleTargetRef)) {
    const targetApiVersion = scaleTargetRef.apiVersion ?? "";
    errors.push(invalidValue("spec.scaleTargetRef.apiVersion", targetApiVersion, "apiVersion must specify API group"));
  }
  for (const [index, metric] of metrics.entries()) errors.push(...validateMetric(metric, `spec.metrics[${index}]`));
  for (const direction of ["scaleUp", "scaleDown"] as const)
    if (behavior?.[direction] !== undefined)
      errors.push(...validateRules(behavior[direction], `spec.behavior.${direction}`));
  return errors;
}

function validateRules(rules: DeepReadonly<HPAScalingRules>, path: string): Errors {
  const { stabilizationWindowSeconds: window = 0, policies = [], tolerance } = rules;
  const errors: Errors = [];
  if (window < 0)
    errors.push(invalidValue(`${path}.stabilizationWindowSeconds`, window, "must be greater than or equal to zero"));
  if (window > 3600)
    errors.push(invalidValue(`${path}.stabilizationWindowSeconds`, window, "must be less than or equal to 3600"));
  errors.push(...checkOneOf(rules.selectPolicy, ["Disabled", "Max", "Min"], `${path}.selectPolicy`, "optional"));
  if (policies.length === 0) errors.push(requiredValue(`${path}.policies`, "must specify at least one Policy"));
  for (const [index, { type, value, periodSeconds }] of policies.entries()) {
    const at = `${path}.policies[${index}]`;
    if (type !== "Pods" && type !== "Percent") errors.push(notSupportedValue(`${at}.type`, type, ["Percent", "Pods"]));
    for (const [field, number] of Object.entries({ value, periodSeconds }))
      if (number <= 0) errors.push(invalidValue(`${at}.${field}`, number, "must be greater than zero"));
    if (periodSeconds > 1800)
      errors.push(invalidValue(`${at}.periodSeconds`, periodSeconds, "must be less than or equal to 1800"));
  }
  if (tolerance !== undefined && parseQuantity(tolerance).nanos < 0n)
    errors.push(invalidValue(`${path}.tolerance`, tolerance, "must be greater than or equal to 0"));
  return errors;
}

/** The field that each metric type requires. */
const metricSourceFields = {
  ContainerResource: "containerResource",
  External: "external",
  Object: "object",
  Pods: "pods",
  Resource: "resource",
} as const;

function isMetricSourceType(type: string): type is keyof typeof metricSourceFields {
  return Object.hasOwn(metricSourceFields, type);
}

function validateMetric(metric: DeepReadonly<MetricSpec>, path: string): Errors {
  const { type, object, external, pods, resource, containerResource } = metric;
  const errors: Errors = [];
  if (type === "") errors.push(requiredValue(`${path}.type`, "must specify a metric source type"));
  if (!isMetricSourceType(type)) errors.push(notSupportedValue(`${path}.type`, type, Object.keys(metricSourceFields)));
  if (object !== undefined) {
    errors.push(...validateReference(object.describedObject, `${path}.object.describedObject`));
    errors.push(...validateNamedMetric(object, "must set either a target value or averageValue", `${path}.object`));
  }
  if (external !== undefined) {
    const at = `${path}.external`;
    errors.push(...validateNamedMetric(external, "must set either a target value for metric or a per-pod target", at));
    if (external.target.value !== undefined && external.target.averageValue !== undefined)
      errors.push(
        forbiddenValue(`${at}.target.value`, "may not set both a target value for metric and a per-pod target"),
      );
  }
  if (pods !== undefined)
    errors.push(
      ...validateNamedMetric(
        { ...pods, target: { ...pods.target, value: undefined } },
        "must specify a positive target averageValue",
        `${path}.pods`,
      ),
    );
  if (resource !== undefined) errors.push(...validateResource(resource, `${path}.resource`));
  if (containerResource !== undefined) {
    const at = `${path}.containerResource`;
    errors.push(...validateResource(containerResource, at));
    errors.push(
      ...(containerResource.container === ""
        ? [requiredValue(`${at}.container`, "must specify a container")]
        : checkDnsLabel(containerResource.container, `${at}.container`)),
    );
  }
  const expectedField = isMetricSourceType(type) ? metricSourceFields[type] : undefined;
  if (expectedField !== undefined && metric[expectedField] === undefined)
    errors.push(requiredValue(`${path}.${expectedField}`, "must populate information for the given metric source"));
  for (const field of Object.values(metricSourceFields))
    if (field !== expectedField && metric[field] !== undefined)
      errors.push(forbiddenValue(`${path}.${field}`, "must populate the given metric source only"));
  return errors;
}

/** Validates a Pods, Object or External metric. `missingTargetMessage` is the error message if no target is set. */
function validateNamedMetric(
  { metric, target }: { readonly metric: DeepReadonly<MetricIdentifier>; readonly target: DeepReadonly<MetricTarget> },
  missingTargetMessage: string,
  path: string,
): Errors {
  const errors = checkPathSegmentName(metric.name, `${path}.metric.name`, "must specify a metric name");
  errors.push(...validateTarget(target, `${path}.target`));
  if (target.value === undefined && target.averageValue === undefined)
    errors.push(requiredValue(`${path}.target.averageValue`, missingTargetMessage));
  return errors;
}

function validateResource(
  { name, target }: { readonly name: string; readonly target: DeepReadonly<MetricTarget> },
  path: string,
): Errors {
  const errors = name === "" ? [requiredValue(`${path}.name`, "must specify a resource name")] : [];
  errors.push(...validateTarget(target, `${path}.target`));
  const { averageUtilization, averageValue } = target;
  if (averageUtilization === undefined && averageValue === undefined)
    errors.push(
      requiredValue(`${path}.target.averageUtilization`, "must set either a target raw value or a target utilization"),
    );
  if (averageUtilization !== undefined && averageValue !== undefined)
    errors.push(
      forbiddenValue(`${path}.target.averageValue`, "may not set both a target raw value and a target utilization"),
    );
  return errors;
}

function validateTarget(target: DeepReadonly<MetricTarget>, path: string): Errors {
  const { type, averageUtilization } = target;
  const errors: Errors = [];
  if (type === "") errors.push(requiredValue(`${path}.type`, "must specify a metric target type"));
  if (!["Utilization", "Value", "AverageValue"].includes(type))
    errors.push(invalidValue(`${path}.type`, type, "must be either Utilization, Value, or AverageValue"));
  for (const field of ["value", "averageValue"] as const) {
    const amount = target[field];
    if (amount !== undefined && parseQuantity(amount).nanos <= 0n)
      errors.push(invalidValue(`${path}.${field}`, amount, "must be positive"));
  }
  if (averageUtilization !== undefined && averageUtilization < 1)
    errors.push(invalidValue(`${path}.averageUtilization`, averageUtilization, "must be greater than 0"));
  return errors;
}
