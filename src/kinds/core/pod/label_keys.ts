import type { LabelSelector } from "../../meta/meta.ts";
import type { PodAffinityTerm } from "./node_selector.ts";
import type { PodSpec } from "./spec.ts";

/**
 * Merges `matchLabelKeys` and `mismatchLabelKeys` into the label selectors of affinity terms and topology spread
 * constraints, using the pod's own label values. This runs when the pod is created, so other code only needs to read
 * the selectors.
 */
export function mergeLabelKeys(spec: PodSpec, labels: Readonly<Record<string, string>> = {}): void {
  const { podAffinity, podAntiAffinity } = spec.affinity ?? {};
  for (const affinity of [podAffinity, podAntiAffinity]) {
    for (const term of affinity?.requiredDuringSchedulingIgnoredDuringExecution ?? []) mergeTerm(term, labels);
    for (const { podAffinityTerm } of affinity?.preferredDuringSchedulingIgnoredDuringExecution ?? [])
      mergeTerm(podAffinityTerm, labels);
  }
  for (const { labelSelector, matchLabelKeys } of spec.topologySpreadConstraints ?? [])
    addRequirements(labelSelector, "In", matchLabelKeys, labels);
}

function mergeTerm({ labelSelector, matchLabelKeys, mismatchLabelKeys }: PodAffinityTerm, labels: Labels): void {
  addRequirements(labelSelector, "In", matchLabelKeys, labels);
  addRequirements(labelSelector, "NotIn", mismatchLabelKeys, labels);
}

type Labels = Readonly<Record<string, string>>;

/** Adds a requirement for each key to `selector`. Keys that are not among the pod's labels are ignored. */
function addRequirements(
  selector: LabelSelector | undefined,
  operator: "In" | "NotIn",
  keys: readonly string[] = [],
  labels: Labels,
): void {
  if (selector === undefined) return;
  for (const key of keys) {
    const value = Object.hasOwn(labels, key) ? labels[key] : undefined;
    if (value !== undefined)
      selector.matchExpressions = [...(selector.matchExpressions ?? []), { key, operator, values: [value] }];
  }
}
