import type { DaemonSet } from "../../../kinds/apps/daemon_set.ts";
import type { Node, Taint } from "../../../kinds/core/node.ts";
import { matchesNodeSelection, tolerates } from "../../../kinds/core/pod/node_fit.ts";
import type { Toleration } from "../../../kinds/core/pod/node_selector.ts";
import type { Pod } from "../../../kinds/core/pod.ts";
import type { Observed } from "../../../kinds/kind.ts";
import type { DeepReadonly } from "../../../kinds/schema.ts";
import { podFromTemplate } from "../../pod_control.ts";
import type { ObservedPod } from "../../pod_state.ts";
import { revisionHashLabel } from "../revisions.ts";

/**
 * Decides which nodes are eligible for a DaemonSet. Each pod gets a node affinity for one node, and the scheduler binds
 * it there.
 */

export type ObservedDaemonSet = Observed<DaemonSet>;

/** The annotation that counts the versions of the template. The API server maintains it. */
export const templateGenerationAnnotation = "deprecated.daemonset.template.generation";

const toleratedConditions: readonly (readonly [condition: string, effect: string])[] = [
  ["not-ready", "NoExecute"],
  ["unreachable", "NoExecute"],
  ["disk-pressure", "NoSchedule"],
  ["memory-pressure", "NoSchedule"],
  ["pid-pressure", "NoSchedule"],
  ["unschedulable", "NoSchedule"],
];

/** The template's tolerations, plus the automatic ones that let DaemonSet pods tolerate node conditions. */
function tolerationsOf({ spec }: ObservedDaemonSet): DeepReadonly<Toleration>[] {
  const template = spec.template.spec;
  const automaticTolerations = [
    ...toleratedConditions,
    ...(template?.hostNetwork ? [["network-unavailable", "NoSchedule"] as const] : []),
  ].map(([condition, effect]) => ({ key: `node.kubernetes.io/${condition}`, operator: "Exists", effect }));
  // If the template has a toleration that is equivalent to an automatic one, use the automatic one. This drops the
  // template's `tolerationSeconds`, so the pod tolerates the taint indefinitely.
  const isEquivalent = (a: DeepReadonly<Toleration>, b: DeepReadonly<Toleration>) =>
    a.key === b.key && a.operator === b.operator && a.effect === b.effect && !a.value;
  const fromTemplate = (template?.tolerations ?? []).map(
    (each) => automaticTolerations.find((other) => isEquivalent(each, other)) ?? each,
  );
  return [...fromTemplate, ...automaticTolerations.filter((each) => !fromTemplate.includes(each))];
}

export interface NodeEligibility {
  /** Whether a pod should be scheduled on the node. */
  readonly shouldRun: boolean;
  /** Whether an existing pod may keep running on the node. */
  readonly shouldContinueRunning: boolean;
}

export function eligibilityOf(set: ObservedDaemonSet, node: Observed<Node>): NodeEligibility {
  const spec = set.spec.template.spec;
  if (spec?.nodeName && spec.nodeName !== node.metadata.name) return { shouldRun: false, shouldContinueRunning: false };
  if (!matchesNodeSelection(spec ?? { containers: [] }, node))
    return { shouldRun: false, shouldContinueRunning: false };
  const tolerations = tolerationsOf(set);
  const isUntolerated = (taint: DeepReadonly<Taint>) => !tolerates(tolerations, taint);
  const taints = node.spec.taints ?? [];
  return {
    shouldRun: !taints.some((taint) => taint.effect !== "PreferNoSchedule" && isUntolerated(taint)),
    shouldContinueRunning: !taints.some((taint) => taint.effect === "NoExecute" && isUntolerated(taint)),
  };
}

/** The node that the pod is bound to, or that its node affinity pins it to. */
export function targetNode({ spec }: ObservedPod): string | undefined {
  if (spec.nodeName) return spec.nodeName;
  const required = spec.affinity?.nodeAffinity?.requiredDuringSchedulingIgnoredDuringExecution;
  for (const { matchFields = [] } of required?.nodeSelectorTerms ?? []) {
    const field = matchFields.find(({ key, operator }) => key === "metadata.name" && operator === "In");
    if (field?.values?.length === 1) return field.values[0];
  }
  return undefined;
}

export function daemonPod(set: ObservedDaemonSet, hash: string, nodeName: string): Pod {
  const { metadata, spec } = podFromTemplate(set, set.spec.template);
  const generation = set.metadata.annotations?.[templateGenerationAnnotation];
  // It is safe to replace the template's node selector terms, because this node is already known to satisfy them.
  const terms = [{ matchFields: [{ key: "metadata.name", operator: "In", values: [nodeName] }] }];
  const nodeAffinity = {
    ...spec?.affinity?.nodeAffinity,
    requiredDuringSchedulingIgnoredDuringExecution: { nodeSelectorTerms: terms },
  };
  return {
    metadata: {
      ...metadata,
      labels: {
        ...metadata?.labels,
        [revisionHashLabel]: hash,
        ...(generation === undefined ? {} : { "pod-template-generation": generation }),
      },
    },
    spec: {
      containers: [],
      ...spec,
      affinity: { ...spec?.affinity, nodeAffinity },
      tolerations: tolerationsOf(set).map((toleration) => ({ ...toleration })),
    },
  };
}
