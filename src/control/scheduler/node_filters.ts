import type { Node } from "../../kinds/core/node.ts";
import { hasHostPortConflict, matchesNodeSelection, tolerates } from "../../kinds/core/pod/node_fit.ts";
import type { NodeSelectorTerm } from "../../kinds/core/pod/node_selector.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import { isFork } from "../../wherry_api/storage/fork.ts";
import { canRunForks } from "../../wherry_api/storage/fork_rules.ts";
import type { ObservedPod } from "../pod_state.ts";
import type { NodeView } from "./node_view.ts";
import type { ClusterChange, FilterFailure, SchedulerPlugin } from "./plugin.ts";
import { podRequests } from "./requests.ts";

type ObservedNode = Observed<Node>;

const unschedulableTaint = { key: "node.kubernetes.io/unschedulable", effect: "NoSchedule" };

/** Creates a filter that depends only on the node, not on the pods that run there. */
function nodePropertyFilter(
  name: string,
  reason: string,
  isSuitable: (pod: ObservedPod, node: ObservedNode) => boolean,
): SchedulerPlugin {
  const filterFailure: FilterFailure = { reasons: [reason], isResolvableByPreemption: false };
  return {
    name,
    prepare:
      (pod) =>
      ({ node }) =>
        isSuitable(pod, node) ? undefined : filterFailure,
    mayMakeSchedulable: (pod, { kind, after, before }) =>
      kind === "node" &&
      after !== undefined &&
      isSuitable(pod, after) &&
      (before === undefined || !isSuitable(pod, before)),
  };
}

export function toleratesTaints({ spec }: ObservedPod, node: ObservedNode): boolean {
  const tolerations = spec.tolerations ?? [];
  return (node.spec.taints ?? []).every(
    (taint) => taint.effect === "PreferNoSchedule" || tolerates(tolerations, taint),
  );
}

/**
 * Returns the node names that the pod's required affinity allows, or undefined if the affinity does not select by name.
 * DaemonSet pods select their node this way.
 */
function allowedNodeNames({ spec }: ObservedPod): ReadonlySet<string> | undefined {
  const terms = spec.affinity?.nodeAffinity?.requiredDuringSchedulingIgnoredDuringExecution?.nodeSelectorTerms ?? [];
  const names = new Set<string>();
  for (const term of terms) {
    const termNames = nodeNamesInTerm(term);
    if (termNames === undefined) return undefined;
    for (const name of termNames) names.add(name);
  }
  return terms.length === 0 ? undefined : names;
}

function nodeNamesInTerm({ matchFields = [] }: DeepReadonly<NodeSelectorTerm>): readonly string[] | undefined {
  const [first, ...others] = matchFields
    .filter(({ key, operator }) => key === "metadata.name" && operator === "In")
    .map(({ values = [] }) => values);
  return first?.filter((name) => others.every((names) => names.includes(name)));
}

/**
 * Rejects the nodes that the pod's affinity excludes by name. Runs before all other filters, so that no other reason is
 * reported for those nodes.
 */
const nodeNameFilter: SchedulerPlugin = {
  name: "NodeAffinity",
  prepare(pod) {
    const names = allowedNodeNames(pod);
    const filterFailure: FilterFailure = {
      reasons: ["node(s) didn't satisfy plugin(s) [NodeAffinity]"],
      isResolvableByPreemption: false,
    };
    return names && (({ node }) => (names.has(node.metadata.name) ? undefined : filterFailure));
  },
  mayMakeSchedulable: (_, { kind, before }) => kind === "node" && before === undefined,
};

const hostPortFilter: SchedulerPlugin = {
  name: "NodePorts",
  prepare(pod) {
    if (!hasPorts(pod)) return undefined;
    const filterFailure: FilterFailure = {
      reasons: ["node(s) didn't have free ports for the requested pod ports"],
      isResolvableByPreemption: true,
    };
    return ({ pods }) => (hasPortConflict(pod, pods) ? filterFailure : undefined);
  },
  mayMakeSchedulable: (pod, change) =>
    change.kind === "node"
      ? change.before === undefined
      : change.before !== undefined &&
        hasPortConflict(pod, [change.before]) &&
        !hasPortConflict(pod, change.after ? [change.after] : []),
};

function hasPorts({ spec }: ObservedPod): boolean {
  return [...spec.containers, ...(spec.initContainers ?? [])].some(({ ports = [] }) => ports.length > 0);
}

function hasPortConflict({ spec }: ObservedPod, others: readonly ObservedPod[]): boolean {
  return hasHostPortConflict(
    spec,
    others.map((other) => other.spec),
  );
}

const resourceFilter: SchedulerPlugin = {
  name: "NodeResourcesFit",
  prepare: (pod) => (view) => insufficientResources(pod, view),
  mayMakeSchedulable(pod, change) {
    if (change.kind === "node") return change.after !== undefined && hasAllocatableChanged(change);
    const { before, after } = change;
    if (before === undefined) return false;
    if (after === undefined) return true;
    const previous = podRequests(before);
    const current = podRequests(after);
    return [...podRequests(pod).keys()].some((name) => (current.get(name) ?? 0) < (previous.get(name) ?? 0));
  },
};

function hasAllocatableChanged({ before, after }: Extract<ClusterChange, { kind: "node" }>): boolean {
  const previous = before?.status.allocatable ?? {};
  return Object.entries(after?.status.allocatable ?? {}).some(([name, amount]) => previous[name] !== amount);
}

function insufficientResources(pod: ObservedPod, view: NodeView): FilterFailure | undefined {
  const reasons: string[] = [];
  const podsAllowed = view.allocatable.get("pods");
  if (podsAllowed !== undefined && view.pods.length + 1 > podsAllowed) reasons.push("Too many pods");
  let isResolvableByPreemption = true;
  for (const [name, amount] of podRequests(pod)) {
    const allocatable = view.allocatable.get(name) ?? 0;
    if (amount === 0 || amount <= allocatable - (view.requested.get(name) ?? 0)) continue;
    reasons.push(`Insufficient ${name}`);
    if (amount > allocatable) isResolvableByPreemption = false;
  }
  return reasons.length > 0 ? { reasons, isResolvableByPreemption } : undefined;
}

/**
 * The filters on a node's properties and resources, in Kubernetes' order. The first one that fails provides the reason.
 */
export const nodeFilters: readonly SchedulerPlugin[] = [
  nodeNameFilter,
  nodePropertyFilter(
    "NodeUnschedulable",
    "node(s) were unschedulable",
    ({ spec }, node) => !node.spec.unschedulable || tolerates(spec.tolerations ?? [], unschedulableTaint),
  ),
  // The message does not name the taint, because the pod's creator may not be allowed to read nodes.
  nodePropertyFilter("TaintToleration", "node(s) had untolerated taint(s)", toleratesTaints),
  nodePropertyFilter("NodeAffinity", "node(s) didn't match Pod's node affinity/selector", (pod, node) =>
    matchesNodeSelection(pod.spec, node),
  ),
  nodePropertyFilter(
    "ForkIsolation",
    "node(s) run a release that cannot isolate a fork",
    (pod, node) => !isFork(pod) || canRunForks(node),
  ),
  hostPortFilter,
  resourceFilter,
];
