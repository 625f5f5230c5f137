import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";

export interface DrainRules {
  readonly force: boolean;
  readonly ignoreDaemonSets: boolean;
  readonly deleteEmptyDirData: boolean;
}

export interface DrainPlan {
  readonly leaving: readonly Observed<Pod>[];
  /** Reasons why the node cannot be drained. If there are any, no pod is evicted. */
  readonly errors: readonly string[];
  readonly warnings: readonly string[];
}

type Verdict = { readonly leaves: boolean; readonly error?: string; readonly warning?: string };

/**
 * Selects the pods to evict, and reports those that block the drain, such as unmanaged pods or pods with local data.
 */
export function drainPlan(pods: readonly Observed<Pod>[], rules: DrainRules): DrainPlan {
  const leaving: Observed<Pod>[] = [];
  const errors = new Map<string, string[]>();
  const warnings = new Map<string, string[]>();
  for (const pod of pods) {
    const { leaves, error, warning } = verdictOn(pod, rules);
    const name = `${pod.metadata.namespace}/${pod.metadata.name}`;
    if (leaves) leaving.push(pod);
    if (error !== undefined) errors.set(error, [...(errors.get(error) ?? []), name]);
    if (warning !== undefined) warnings.set(warning, [...(warnings.get(warning) ?? []), name]);
  }
  const texts = (about: ReadonlyMap<string, readonly string[]>) =>
    [...about].map(([text, names]) => `${text}: ${names.join(", ")}`).sort();
  return { leaving, errors: texts(errors), warnings: texts(warnings) };
}

function verdictOn({ metadata, spec, status }: Observed<Pod>, rules: DrainRules): Verdict {
  // A mirror pod represents a static pod on the node, so it cannot be evicted.
  if (metadata.annotations?.["kubernetes.io/config.mirror"] !== undefined) return { leaves: false };
  if (status.phase === "Succeeded" || status.phase === "Failed") return { leaves: true };
  const controller = metadata.ownerReferences?.find((owner) => owner.controller === true);
  if (controller?.kind === "DaemonSet")
    return rules.ignoreDaemonSets
      ? { leaves: false, warning: "ignoring DaemonSet-managed Pods" }
      : {
          leaves: false,
          error: "cannot delete DaemonSet-managed Pods (use --ignore-daemonsets to ignore)",
        };
  if (!rules.deleteEmptyDirData && spec.volumes?.some(({ emptyDir }) => emptyDir != null) === true)
    return {
      leaves: false,
      error: "cannot delete Pods with local storage (use --delete-emptydir-data to override)",
    };
  if (controller !== undefined) return { leaves: true };
  return rules.force
    ? { leaves: true, warning: "deleting Pods that declare no controller" }
    : { leaves: false, error: "cannot delete Pods that declare no controller (use --force to override)" };
}
