import type { DeepReadonly } from "../schema.ts";
import type { NodeSelectorTerm } from "./pod/node_selector.ts";

/** Deprecated node labels, with Kubernetes' warning for each. */
const deprecatedLabels: Readonly<Record<string, string>> = {
  "beta.kubernetes.io/arch": 'deprecated since v1.14; use "kubernetes.io/arch" instead',
  "beta.kubernetes.io/os": 'deprecated since v1.14; use "kubernetes.io/os" instead',
  "failure-domain.beta.kubernetes.io/region": 'deprecated since v1.17; use "topology.kubernetes.io/region" instead',
  "failure-domain.beta.kubernetes.io/zone": 'deprecated since v1.17; use "topology.kubernetes.io/zone" instead',
  "beta.kubernetes.io/instance-type": 'deprecated since v1.17; use "node.kubernetes.io/instance-type" instead',
  "app.kubernetes.io/created-by": "deprecated since v1.19",
  "scheduler.alpha.kubernetes.io/preferAvoidPods": "deprecated since v1.22; use Taints and Tolerations instead",
  "node-role.kubernetes.io/master": 'use "node-role.kubernetes.io/control-plane" instead',
};

/**
 * Returns a warning if `key` is a deprecated node label. Set `includeKey` if `path` does not contain the label's key,
 * so that the warning names it.
 */
export function nodeLabelWarnings(key: string, path: string, includeKey = false): string[] {
  const text = Object.hasOwn(deprecatedLabels, key) ? deprecatedLabels[key] : undefined;
  return text === undefined ? [] : [includeKey ? `${path}: ${key} is ${text}` : `${path}: ${text}`];
}

export function nodeSelectorTermWarnings(
  { matchExpressions = [] }: DeepReadonly<NodeSelectorTerm>,
  path: string,
): string[] {
  return matchExpressions.flatMap(({ key }, index) =>
    nodeLabelWarnings(key, `${path}.matchExpressions[${index}].key`, true),
  );
}
