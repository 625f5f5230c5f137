import type { PodTemplateSpec } from "../core/pod/spec.ts";
import { validatePodTemplate } from "../core/pod/validation.ts";
import {
  checkDnsSubdomain,
  checkImmutable,
  checkNotNegative,
  checkOneOf,
  checkQualifiedName,
  type Errors,
  tooManyItemsError,
  validateLabelSelector,
} from "../machinery/validation.ts";
import { matchesSelector } from "../meta/label_selector.ts";
import type { ObjectMeta } from "../meta/meta.ts";
import {
  duplicateValue,
  invalidField,
  invalidValue,
  notSupportedValue,
  requiredValue,
  tooLongValue,
} from "../meta/status_error.ts";
import type { DeepReadonly } from "../schema.ts";
import { parseIndexes } from "./job_indexes.ts";
import {
  generatedLabels,
  type JobSpec,
  type PodFailurePolicyOnExitCodesRequirement,
  type PodFailurePolicyRule,
  type SuccessPolicyRule,
} from "./job_spec.ts";

/** The maximum `parallelism` and `maxFailedIndexes` of an indexed Job. */
const indexedLimit = 100_000;
const highCompletionsThreshold = 100_000;
/**
 * The maximum `parallelism` and `maxFailedIndexes` of a Job that uses `backoffLimitPerIndex` and has more than
 * `highCompletionsThreshold` completions.
 */
const limitForHighCompletions = 10_000;
const failurePolicyActions = ["Count", "FailIndex", "FailJob", "Ignore"];

/** Validates a Job's spec or a CronJob's job template. Expects defaults to have been applied. */
export function validateJobSpec(spec: DeepReadonly<JobSpec>, path: string): Errors {
  const errors = (
    [
      "parallelism",
      "completions",
      "activeDeadlineSeconds",
      "backoffLimit",
      "ttlSecondsAfterFinished",
      "backoffLimitPerIndex",
      "maxFailedIndexes",
    ] as const
  ).flatMap((field) => checkNotNegative(spec[field], `${path}.${field}`));
  if (spec.maxFailedIndexes !== undefined && spec.backoffLimitPerIndex === undefined)
    errors.push(requiredValue(`${path}.backoffLimitPerIndex`, "when maxFailedIndexes is specified"));
  if (spec.managedBy !== undefined) errors.push(...checkManagedBy(spec.managedBy, `${path}.managedBy`));
  errors.push(...checkOneOf(spec.completionMode, ["Indexed", "NonIndexed"], `${path}.completionMode`, "optional"));
  errors.push(...(spec.completionMode === "Indexed" ? validateIndexed(spec, path) : validateUnindexed(spec, path)));
  for (const [index, rule] of (spec.podFailurePolicy?.rules ?? []).entries())
    errors.push(...validateFailureRule(spec, rule, `${path}.podFailurePolicy.rules[${index}]`));
  if ((spec.podFailurePolicy?.rules.length ?? 0) > 20)
    errors.push(tooManyItemsError(`${path}.podFailurePolicy.rules`, spec.podFailurePolicy?.rules.length ?? 0, 20));
  const allowedReplacementPolicies =
    spec.podFailurePolicy === undefined ? ["Failed", "TerminatingOrFailed"] : ["Failed"];
  errors.push(
    ...checkOneOf(spec.podReplacementPolicy, allowedReplacementPolicies, `${path}.podReplacementPolicy`, "optional"),
  );
  errors.push(...validatePodTemplate(spec.template, `${path}.template`));
  const { restartPolicy } = spec.template.spec ?? {};
  const at = `${path}.template.spec.restartPolicy`;
  // Report "Always" as a missing value, because defaulting has already turned an omitted restart policy into "Always".
  if (restartPolicy === undefined || restartPolicy === "" || restartPolicy === "Always")
    errors.push(requiredValue(at, 'valid values: "OnFailure", "Never"'));
  else if (restartPolicy !== "OnFailure" && restartPolicy !== "Never")
    errors.push(notSupportedValue(at, restartPolicy, ["OnFailure", "Never"]));
  else if (spec.podFailurePolicy !== undefined && restartPolicy !== "Never")
    errors.push(invalidValue(at, restartPolicy, 'only "Never" is supported when podFailurePolicy is specified'));
  return errors;
}

function checkManagedBy(manager: string, path: string): Errors {
  const [domain = "", ...pathSegments] = manager.split("/");
  const errors: Errors = [];
  if (pathSegments.length === 0 || domain === "" || pathSegments.join("/") === "")
    errors.push(invalidValue(path, manager, 'must be a domain-prefixed path (such as "acme.io/foo")'));
  else errors.push(...checkDnsSubdomain(domain, path));
  return manager.length > 63 ? [...errors, tooLongValue(path, 63)] : errors;
}

function validateIndexed(spec: DeepReadonly<JobSpec>, path: string): Errors {
  const { completions, parallelism = 0, maxFailedIndexes, backoffLimitPerIndex, successPolicy } = spec;
  const errors: Errors = [];
  const reject = (field: "parallelism" | "maxFailedIndexes", detail: string) =>
    errors.push(invalidValue(`${path}.${field}`, spec[field], detail));
  if (completions === undefined) errors.push(requiredValue(`${path}.completions`, "when completion mode is Indexed"));
  if (parallelism > indexedLimit)
    reject("parallelism", `must be less than or equal to ${indexedLimit} when completion mode is Indexed`);
  if (completions !== undefined && (maxFailedIndexes ?? 0) > completions)
    reject("maxFailedIndexes", "must be less than or equal to completions");
  if ((maxFailedIndexes ?? 0) > indexedLimit)
    reject("maxFailedIndexes", `must be less than or equal to ${indexedLimit}`);
  if ((completions ?? 0) > highCompletionsThreshold && backoffLimitPerIndex !== undefined) {
    const limitMessage = `must be less than or equal to ${limitForHighCompletions} when completions are above ${highCompletionsThreshold} and used with backoff limit per index`;
    if (maxFailedIndexes === undefined)
      errors.push(
        requiredValue(
          `${path}.maxFailedIndexes`,
          `must be specified when completions is above ${highCompletionsThreshold}`,
        ),
      );
    if (parallelism > limitForHighCompletions) reject("parallelism", limitMessage);
    if ((maxFailedIndexes ?? 0) > limitForHighCompletions) reject("maxFailedIndexes", limitMessage);
  }
  if (successPolicy === undefined) return errors;
  const rulesPath = `${path}.successPolicy.rules`;
  if (successPolicy.rules.length === 0)
    errors.push(requiredValue(rulesPath, "at least one rules must be specified when the successPolicy is specified"));
  if (successPolicy.rules.length > 20) errors.push(tooManyItemsError(rulesPath, successPolicy.rules.length, 20));
  for (const [index, rule] of successPolicy.rules.entries())
    errors.push(...validateSuccessRule(rule, completions ?? 0, `${rulesPath}[${index}]`));
  return errors;
}

function validateUnindexed(spec: DeepReadonly<JobSpec>, path: string): Errors {
  return (["backoffLimitPerIndex", "maxFailedIndexes", "successPolicy"] as const).flatMap((field) =>
    spec[field] === undefined
      ? []
      : [invalidValue(`${path}.${field}`, spec[field], "requires indexed completion mode")],
  );
}

function validateSuccessRule(
  { succeededCount, succeededIndexes }: DeepReadonly<SuccessPolicyRule>,
  completions: number,
  path: string,
): Errors {
  const errors: Errors = [];
  if (succeededCount === undefined && succeededIndexes === undefined)
    errors.push(requiredValue(path, "at least one of succeededCount or succeededIndexes must be specified"));
  let indexCount: number | undefined;
  if (succeededIndexes !== undefined) {
    const at = `${path}.succeededIndexes`;
    if (succeededIndexes.length > 64 * 1024) errors.push(tooLongValue(at, 64 * 1024));
    const indexes = parseIndexes(succeededIndexes, completions);
    if ("problem" in indexes)
      errors.push(invalidValue(at, succeededIndexes, `error parsing succeededIndexes: ${indexes.problem}`));
    indexCount = "total" in indexes ? indexes.total : 0;
  }
  if (succeededCount === undefined) return errors;
  const at = `${path}.succeededCount`;
  errors.push(...checkNotNegative(succeededCount, at));
  if (succeededCount > completions)
    errors.push(
      invalidValue(
        at,
        succeededCount,
        `must be less than or equal to ${completions} (the number of specified completions)`,
      ),
    );
  if (indexCount !== undefined && succeededCount > indexCount)
    errors.push(
      invalidValue(
        at,
        succeededCount,
        `must be less than or equal to ${indexCount} (the number of indexes in the specified succeededIndexes field)`,
      ),
    );
  return errors;
}

function validValuesMessage(values: readonly string[]): string {
  return `valid values: [${values.map((value) => JSON.stringify(value)).join(" ")}]`;
}

function checkChoice(value: string | undefined, values: readonly string[], path: string): Errors {
  if (value === undefined || value === "") return [requiredValue(path, validValuesMessage(values))];
  return values.includes(value) ? [] : [notSupportedValue(path, value, values)];
}

function validateFailureRule(
  spec: DeepReadonly<JobSpec>,
  rule: DeepReadonly<PodFailurePolicyRule>,
  path: string,
): Errors {
  const { action, onExitCodes, onPodConditions = [] } = rule;
  const errors = checkChoice(action, failurePolicyActions, `${path}.action`);
  if (action === "FailIndex" && spec.backoffLimitPerIndex === undefined)
    errors.push(invalidValue(`${path}.action`, action, "requires the backoffLimitPerIndex to be set"));
  if (onExitCodes !== undefined) errors.push(...validateExitCodes(spec, onExitCodes, `${path}.onExitCodes`));
  if (onPodConditions.length > 20)
    errors.push(tooManyItemsError(`${path}.onPodConditions`, onPodConditions.length, 20));
  for (const [index, { type, status }] of onPodConditions.entries()) {
    const at = `${path}.onPodConditions[${index}]`;
    errors.push(...checkQualifiedName(type, `${at}.type`));
    errors.push(...checkChoice(status, ["False", "True", "Unknown"], `${at}.status`));
  }
  // Exactly one of `onExitCodes` and `onPodConditions` must be set.
  if ((onExitCodes !== undefined) === onPodConditions.length > 0)
    errors.push(
      invalidField(
        path,
        onExitCodes === undefined
          ? "specifying one of OnExitCodes and OnPodConditions is required"
          : "specifying both OnExitCodes and OnPodConditions is not supported",
      ),
    );
  return errors;
}

function validateExitCodes(
  { template }: DeepReadonly<JobSpec>,
  { operator, containerName, values }: DeepReadonly<PodFailurePolicyOnExitCodesRequirement>,
  path: string,
): Errors {
  const errors = checkChoice(operator, ["In", "NotIn"], `${path}.operator`);
  const containers = [...(template.spec?.containers ?? []), ...(template.spec?.initContainers ?? [])];
  if (containerName !== undefined && !containers.some(({ name }) => name === containerName))
    errors.push(
      invalidValue(
        `${path}.containerName`,
        containerName,
        "must be one of the container or initContainer names in the pod template",
      ),
    );
  if (values.length === 0) errors.push(invalidValue(`${path}.values`, values, "at least one value is required"));
  if (values.length > 255) errors.push(tooManyItemsError(`${path}.values`, values.length, 255));
  for (const [index, value] of values.entries()) {
    const at = `${path}.values[${index}]`;
    if (operator === "In" && value === 0) errors.push(invalidValue(at, value, "must not be 0 for the In operator"));
    if (values.indexOf(value) < index) errors.push(duplicateValue(at, value));
  }
  if (values.some((value, index) => value < (values[index - 1] ?? value)))
    errors.push(invalidValue(`${path}.values`, values, "must be ordered"));
  return errors;
}

/** Validates the generated selector and labels, unless `manualSelector` is set. */
export function validateGeneratedSelector(
  job: { readonly metadata?: DeepReadonly<ObjectMeta> | undefined },
  spec: DeepReadonly<JobSpec>,
): Errors {
  if (spec.manualSelector === true || spec.selector === undefined) return [];
  const expected = generatedLabels(job.metadata?.name ?? "", job.metadata?.uid ?? "");
  const labels = spec.template.metadata?.labels ?? {};
  const errors: Errors = [];
  for (const [label, value] of Object.entries(expected)) {
    const at = `spec.template.metadata.labels[${label}]`;
    if (labels[label] === undefined) errors.push(requiredValue(at, `must be '${value}'`));
    if (labels[label] !== value) errors.push(invalidValue(at, labels, `must be '${value}'`));
  }
  if (validateLabelSelector(spec.selector, "").length === 0 && !matchesSelector(spec.selector, expected))
    errors.push(invalidValue("spec.selector", spec.selector, "`selector` not auto-generated"));
  return errors;
}

/**
 * Checks that an update leaves the immutable fields of a Job's spec unchanged. Parts of the pod template may change if
 * `isIdle` is true, which means that the Job is suspended and has no active pods.
 */
export function validateJobUpdate(spec: DeepReadonly<JobSpec>, old: DeepReadonly<JobSpec>, isIdle: boolean): Errors {
  const errors: Errors = [];
  const { completions } = spec;
  if (spec.completionMode !== "Indexed")
    errors.push(...checkImmutable(completions, old.completions, "spec.completions"));
  else if (completions !== undefined && completions !== old.completions && completions !== spec.parallelism)
    errors.push(invalidValue("spec.completions", completions, "can only be modified in tandem with spec.parallelism"));
  errors.push(...checkImmutable(spec.selector, old.selector, "spec.selector"));
  const allowedTemplate = isIdle ? withMutableFieldsFrom(spec.template, old.template) : old.template;
  errors.push(...checkImmutable(spec.template, allowedTemplate, "spec.template"));
  for (const field of [
    "completionMode",
    "podFailurePolicy",
    "backoffLimitPerIndex",
    "managedBy",
    "successPolicy",
  ] as const)
    errors.push(...checkImmutable(spec[field], old[field], `spec.${field}`));
  return errors;
}

/**
 * Returns a copy of `old` whose mutable fields are taken from `template`. While a Job is idle, the mutable fields are
 * labels, annotations, scheduling constraints and container resources.
 */
function withMutableFieldsFrom(
  template: DeepReadonly<PodTemplateSpec>,
  old: DeepReadonly<PodTemplateSpec>,
): DeepReadonly<PodTemplateSpec> {
  const { labels, annotations } = template.metadata ?? {};
  const { nodeSelector, tolerations, schedulingGates, affinity } = template.spec ?? {};
  const withNewResources = (list: "containers" | "initContainers") =>
    (old.spec?.[list] ?? []).map((container, index) => ({
      ...container,
      resources: template.spec?.[list]?.[index]?.resources,
    }));
  return {
    metadata: { ...old.metadata, labels, annotations },
    spec: {
      ...old.spec,
      containers: withNewResources("containers"),
      initContainers: withNewResources("initContainers"),
      nodeSelector,
      tolerations,
      schedulingGates,
      affinity: { ...old.spec?.affinity, nodeAffinity: affinity?.nodeAffinity },
    },
  };
}
