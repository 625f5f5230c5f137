import type { PodTemplateSpec } from "../core/pod/spec.ts";
import { validatePodTemplate } from "../core/pod/validation.ts";
import { podTemplateWarnings } from "../core/pod/warnings.ts";
import { percentProblems } from "../machinery/names.ts";
import { checkName, checkNotNegative, type Errors, validateLabelSelector } from "../machinery/validation.ts";
import { matchesSelector } from "../meta/label_selector.ts";
import type { LabelSelector } from "../meta/meta.ts";
import { forbiddenValue, invalidValue, notSupportedValue, requiredValue } from "../meta/status_error.ts";
import type { DeepReadonly } from "../schema.ts";

/**
 * Validates the selector and pod template of a Deployment or ReplicaSet. The selector must be non-empty and match the
 * template, and the restart policy must be Always.
 */
export function validateSelectorAndTemplate(
  selector: DeepReadonly<LabelSelector> | undefined,
  template: DeepReadonly<PodTemplateSpec>,
): Errors {
  return [
    ...validateWorkloadSelector(selector, template, "deployment"),
    ...validatePodTemplate(template, "spec.template"),
    ...validateAlwaysRunning(template.spec, "ReplicaSet"),
  ];
}

/**
 * Checks that the selector is valid and matches the template's labels. For a ReplicaSet, pass "deployment" as
 * `kindInMessages`, because Kubernetes' ReplicaSet errors also say "deployment".
 */
export function validateWorkloadSelector(
  selector: DeepReadonly<LabelSelector> | undefined,
  template: DeepReadonly<PodTemplateSpec>,
  kindInMessages: "deployment" | "statefulset" | "daemonset",
): Errors {
  const errors: Errors = [];
  let isSelectorValid = true;
  if (selector === undefined) {
    if (kindInMessages !== "daemonset") errors.push(requiredValue("spec.selector"));
  } else {
    const problems = validateLabelSelector(selector, "spec.selector");
    isSelectorValid = problems.length === 0;
    errors.push(...problems);
    if (isEmpty(selector))
      errors.push(invalidValue("spec.selector", selector, `empty selector is invalid for ${kindInMessages}`));
  }
  const labels = template.metadata?.labels;
  if (isSelectorValid && !(selector !== undefined && isEmpty(selector)) && !matchesSelector(selector, labels))
    errors.push(
      invalidValue("spec.template.metadata.labels", labels ?? null, "`selector` does not match template `labels`"),
    );
  return errors;
}

/** Checks that the pods always restart and have no deadline, as long-running workloads require. */
export function validateAlwaysRunning(spec: DeepReadonly<PodTemplateSpec>["spec"], kind: string): Errors {
  const errors: Errors = [];
  const path = "spec.template.spec";
  if (spec?.restartPolicy !== undefined && ["Never", "OnFailure"].includes(spec.restartPolicy))
    errors.push(notSupportedValue(`${path}.restartPolicy`, spec.restartPolicy, ["Always"]));
  if (spec?.activeDeadlineSeconds !== undefined)
    errors.push(forbiddenValue(`${path}.activeDeadlineSeconds`, `activeDeadlineSeconds in ${kind} is not Supported`));
  return errors;
}

function isEmpty({ matchLabels, matchExpressions }: DeepReadonly<LabelSelector>): boolean {
  return Object.keys(matchLabels ?? {}).length === 0 && (matchExpressions ?? []).length === 0;
}

export function templateWarnings(template: PodTemplateSpec | undefined, path: string): string[] {
  return template === undefined ? [] : podTemplateWarnings(template, `${path}.`);
}

/** Checks that `status.collisionCount` does not decrease. */
export function checkCollisionCount(count: number | undefined, old: number | undefined): Errors {
  return (count ?? 0) < (old ?? 0) ? [invalidValue("status.collisionCount", count ?? 0, "cannot be decremented")] : [];
}

/** Accepts a percentage such as "25%", or a non-negative number. */
export function checkNumberOrPercent(value: number | string, path: string): Errors {
  return typeof value === "string" ? checkName(percentProblems, value, path) : checkNotNegative(value, path);
}

/** Returns 25 for "25%", and undefined for a plain number. */
export function percentOf(value: number | string): number | undefined {
  return typeof value === "string" && percentProblems(value).length === 0 ? Number(value.slice(0, -1)) : undefined;
}

export function isZero(value: number | string): boolean {
  return value === 0 || percentOf(value) === 0;
}

export function checkAtMost100Percent(value: number | string, path: string): Errors {
  return (percentOf(value) ?? 0) > 100 ? [invalidValue(path, value, "must not be greater than 100%")] : [];
}
