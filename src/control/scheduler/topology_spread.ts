import { matchesNodeSelection } from "../../kinds/core/pod/node_fit.ts";
import type { TopologySpreadConstraint } from "../../kinds/core/pod/node_selector.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import type { ObservedPod } from "../pod_state.ts";
import { toleratesTaints } from "./node_filters.ts";
import type { NodeView } from "./node_view.ts";
import type { ClusterChange, FilterFailure, SchedulerPlugin } from "./plugin.ts";
import { matchesSelectorCached } from "./selector_cache.ts";

type Constraint = DeepReadonly<TopologySpreadConstraint>;

const missingLabelFailure: FilterFailure = {
  reasons: ["node(s) didn't match pod topology spread constraints (missing required label)"],
  isResolvableByPreemption: false,
};
const skewFailure: FilterFailure = {
  reasons: ["node(s) didn't match pod topology spread constraints"],
  isResolvableByPreemption: true,
};

/** Spreads matching pods evenly over topology domains, such as zones or nodes. */
export const topologySpread: SchedulerPlugin = {
  name: "PodTopologySpread",
  prepare(pod, nodes) {
    const constraints = constraintsOf(pod, "DoNotSchedule");
    if (constraints.length === 0) return undefined;
    const rules = constraints.map((constraint) => {
      const counts = countPodsByDomain(pod, constraint, constraints, nodes);
      const minCount = counts.size < (constraint.minDomains ?? 1) ? 0 : Math.min(...counts.values());
      const maxCount = constraint.maxSkew + minCount - (isCounted(constraint, pod, pod) ? 1 : 0);
      return { topologyKey: constraint.topologyKey, counts, maxCount };
    });
    return (view) => {
      for (const { topologyKey, counts, maxCount } of rules) {
        const domain = domainOf(view, topologyKey);
        if (domain === undefined) return missingLabelFailure;
        if ((counts.get(domain) ?? 0) > maxCount) return skewFailure;
      }
      return undefined;
    };
  },
  mayMakeSchedulable(pod, change) {
    const constraints = constraintsOf(pod, "DoNotSchedule");
    if (change.kind === "node") return constraints.some(({ topologyKey }) => changesDomain(change, topologyKey));
    const isCountedPod = (other: ObservedPod | undefined, constraint: Constraint) =>
      other !== undefined && isCounted(constraint, pod, other);
    return constraints.some(
      (constraint) => isCountedPod(change.before, constraint) !== isCountedPod(change.after, constraint),
    );
  },
};

/** Scores nodes for ScheduleAnyway constraints, by the number of matching pods in their domains. Lower is better. */
export function topologySpreadScorer(
  pod: ObservedPod,
  nodes: readonly NodeView[],
): ((view: NodeView) => number | undefined) | undefined {
  const constraints = constraintsOf(pod, "ScheduleAnyway");
  if (constraints.length === 0) return undefined;
  const rules = constraints.map((constraint) => {
    const counts = countPodsByDomain(pod, constraint, constraints, nodes);
    // As in Kubernetes, each pod weighs more if there are many domains.
    return { ...constraint, counts, weight: Math.log(counts.size + 2) };
  });
  return (view) => {
    if (rules.some(({ topologyKey }) => domainOf(view, topologyKey) === undefined)) return undefined;
    return rules.reduce((sum, { topologyKey, counts, weight, maxSkew }) => {
      const count = counts.get(domainOf(view, topologyKey) ?? "") ?? 0;
      return sum + count * weight + maxSkew - 1;
    }, 0);
  };
}

function constraintsOf({ spec }: ObservedPod, whenUnsatisfiable: string): readonly Constraint[] {
  return spec.topologySpreadConstraints?.filter((each) => each.whenUnsatisfiable === whenUnsatisfiable) ?? [];
}

export function domainOf({ node }: Pick<NodeView, "node">, topologyKey: string): string | undefined {
  return node.metadata.labels?.[topologyKey];
}

/** Whether the node was added, was removed, or moved to another domain. */
export function changesDomain(
  { before, after }: Extract<ClusterChange, { kind: "node" }>,
  topologyKey: string,
): boolean {
  return before?.metadata.labels?.[topologyKey] !== after?.metadata.labels?.[topologyKey];
}

/** Counts the matching pods in each domain that is eligible for the pod. */
function countPodsByDomain(
  pod: ObservedPod,
  constraint: Constraint,
  constraints: readonly Constraint[],
  nodes: readonly NodeView[],
): ReadonlyMap<string, number> {
  const { topologyKey, nodeAffinityPolicy = "Honor", nodeTaintsPolicy = "Ignore" } = constraint;
  const counts = new Map<string, number>();
  const isMatchByGroupKey = new Map<string, boolean>();
  for (const view of nodes) {
    const domain = domainOf(view, topologyKey);
    if (domain === undefined || constraints.some((each) => domainOf(view, each.topologyKey) === undefined)) continue;
    if (nodeAffinityPolicy === "Honor" && !matchesNodeSelection(pod.spec, view.node)) continue;
    if (nodeTaintsPolicy === "Honor" && !toleratesTaints(pod, view.node)) continue;
    let count = counts.get(domain) ?? 0;
    // `equivalentPods` groups the node's pods so that a selector matches either all pods in a group or none. Testing
    // one sample per group is therefore enough.
    for (const [key, podGroup] of view.equivalentPods) {
      let isMatch = isMatchByGroupKey.get(key);
      if (isMatch === undefined) {
        isMatch = isCounted(constraint, pod, podGroup.sample);
        isMatchByGroupKey.set(key, isMatch);
      }
      if (isMatch) count += podGroup.count;
    }
    counts.set(domain, count);
  }
  return counts;
}

/**
 * Whether the constraint counts `other` when scheduling `pod`. Terminating pods do not count, because they will be gone
 * soon.
 */
function isCounted({ labelSelector, matchLabelKeys = [] }: Constraint, pod: ObservedPod, other: ObservedPod): boolean {
  const { labels, namespace, deletionTimestamp } = other.metadata;
  return (
    deletionTimestamp === undefined &&
    namespace === pod.metadata.namespace &&
    matchesSelectorCached(labelSelector, labels) &&
    matchLabelKeys.every((key) => {
      const podValue = pod.metadata.labels?.[key];
      return podValue === undefined || labels?.[key] === podValue;
    })
  );
}
