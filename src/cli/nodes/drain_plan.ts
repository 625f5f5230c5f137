import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";

export interface DrainRules {
  readonly force: boolean;
  readonly ignoreDaemonSets: boolean;
  readonly deleteEmptyDirData: boolean;
}

export interface DrainPlan {
  readonly toEvict: readonly Observed<Pod>[];
  /** Reasons why the node cannot be drained. If there are any, no pod is evicted. */
  readonly errors: readonly string[];
  readonly warnings: readonly string[];
}

type Verdict = { readonly evict: boolean; readonly error?: string; readonly warning?: string };

/**
 * Selects the pods to evict, and reports the pods that block the drain, such as unmanaged pods or pods with local data.
 */
export function drainPlan(pods: readonly Observed<Pod>[], rules: DrainRules): DrainPlan {
  const toEvict: Observed<Pod>[] = [];
  const podNamesByError = new Map<string, string[]>();
  const podNamesByWarning = new Map<string, string[]>();
  for (const pod of pods) {
    const { evict, error, warning } = verdictOn(pod, rules);
    const name = `${pod.metadata.namespace}/${pod.metadata.name}`;
    if (evict) toEvict.push(pod);
    if (error !== undefined) podNamesByError.set(error, [...(podNamesByError.get(error) ?? []), name]);
    if (warning !== undefined) podNamesByWarning.set(warning, [...(podNamesByWarning.get(warning) ?? []), name]);
  }
  const formatMessages = (podsByMessage: ReadonlyMap<string, readonly string[]>) =>
    [...podsByMessage].map(([text, names]) => `${text}: ${names.join(", ")}`).sort();
  return { toEvict, errors: formatMessages(podNamesByError), warnings: formatMessages(podNamesByWarning) };
}

function verdictOn({ metadata, spec, status }: Observed<Pod>, rules: DrainRules): Verdict {
  // A mirror pod represents a static pod on the node, so it cannot be evicted.
  if (metadata.annotations?.["kubernetes.io/config.mirror"] !== undefined) return { evict: false };
  if (status.phase === "Succeeded" || status.phase === "Failed") return { evict: true };
  const controller = metadata.ownerReferences?.find((owner) => owner.controller === true);
  if (controller?.kind === "DaemonSet")
    return rules.ignoreDaemonSets
      ? { evict: false, warning: "ignoring DaemonSet-managed Pods" }
      : {
          evict: false,
          error: "cannot delete DaemonSet-managed Pods (use --ignore-daemonsets to ignore)",
        };
  if (!rules.deleteEmptyDirData && spec.volumes?.some(({ emptyDir }) => emptyDir != null) === true)
    return {
      evict: false,
      error: "cannot delete Pods with local storage (use --delete-emptydir-data to override)",
    };
  if (controller !== undefined) return { evict: true };
  return rules.force
    ? { evict: true, warning: "deleting Pods that declare no controller" }
    : { evict: false, error: "cannot delete Pods that declare no controller (use --force to override)" };
}
