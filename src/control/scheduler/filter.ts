import type { ObservedPod } from "../pod_state.ts";
import { type NodeView, withPod } from "./node_view.ts";
import type { FilterFailure, NodeCheck, SchedulerPlugin } from "./plugin.ts";

/** Why a pod is currently unschedulable. */
export interface Unschedulable {
  /** Kubernetes' message: "0/3 nodes are available: 1 Insufficient cpu, 2 node(s) were unschedulable." */
  readonly message: string;
  /**
   * The names of the plugins that rejected a node. The pod is retried only after a change that is relevant to one of
   * these plugins. Empty if there are no nodes.
   */
  readonly rejectedBy: ReadonlySet<string>;
  /** The failure of each node, keyed by node name. Empty if a plugin rejected the pod before checking any node. */
  readonly filterFailures: ReadonlyMap<string, FilterFailure>;
}

export type FilterResult =
  | { readonly feasibleNodes: readonly NodeView[]; readonly rejection?: undefined }
  | { readonly feasibleNodes?: undefined; readonly rejection: Unschedulable };

/**
 * The nominated pods, by node name. A pod is nominated to a node while it waits for its preemption victims there to
 * terminate.
 */
export type NominatedPods = ReadonlyMap<string, readonly ObservedPod[]>;

/** Returns the feasible nodes, or the reason why there are none. */
export function findFeasibleNodes(
  pod: ObservedPod,
  nodes: readonly NodeView[],
  plugins: readonly SchedulerPlugin[],
  nominated: NominatedPods = new Map(),
): FilterResult {
  const emptyRejection = { rejectedBy: new Set<string>(), filterFailures: new Map<string, FilterFailure>() };
  if (nodes.length === 0) return { rejection: { ...emptyRejection, message: "no nodes available to schedule pods" } };
  const filters = prepareFilters(pod, nodes, plugins);
  if ("rejection" in filters) {
    const message = `${noNodesAvailablePrefix(nodes)}: ${filters.rejection}. not found`;
    return { rejection: { ...emptyRejection, message, rejectedBy: new Set([filters.name]) } };
  }
  // The pod must fit both with and without the nominated pods. It must leave room for them, but it cannot rely on them
  // (for pod affinity, for example), because they may never be bound to their nominated nodes.
  const viewsWithNominatedPods = nodes.map((view) =>
    (nominated.get(view.node.metadata.name) ?? []).reduce(withPod, view),
  );
  const filtersWithNominatedPods =
    nominated.size > 0 ? prepareFilters(pod, viewsWithNominatedPods, plugins) : undefined;
  const feasibleNodes: NodeView[] = [];
  const filterFailures = new Map<string, FilterFailure>();
  const rejectingPlugins = new Set<string>();
  for (const [at, view] of nodes.entries()) {
    const nominatedView = viewsWithNominatedPods[at];
    const nominatedFailure =
      filtersWithNominatedPods && !("rejection" in filtersWithNominatedPods) && nominatedView
        ? firstFailingFilter(filtersWithNominatedPods, nominatedView)
        : undefined;
    const failure = nominatedFailure ?? firstFailingFilter(filters, view);
    if (failure === undefined) {
      feasibleNodes.push(view);
      continue;
    }
    filterFailures.set(view.node.metadata.name, failure.filterFailure);
    rejectingPlugins.add(failure.name);
  }
  if (feasibleNodes.length > 0) return { feasibleNodes };
  const reasons = [...filterFailures.values()].flatMap((filterFailure) => filterFailure.reasons);
  return {
    rejection: {
      message: `${noNodesAvailablePrefix(nodes)}: ${formatReasonCounts(reasons)}.`,
      rejectedBy: rejectingPlugins,
      filterFailures,
    },
  };
}

type PreparedFilters = readonly { readonly name: string; readonly check: NodeCheck }[];

function prepareFilters(
  pod: ObservedPod,
  nodes: readonly NodeView[],
  plugins: readonly SchedulerPlugin[],
): PreparedFilters | { readonly name: string; readonly rejection: string } {
  const filters: { name: string; check: NodeCheck }[] = [];
  for (const plugin of plugins) {
    const check = plugin.prepare(pod, nodes);
    const { name } = plugin;
    if (typeof check === "function") filters.push({ name, check });
    else if (check !== undefined) return { name, rejection: check.rejection };
  }
  return filters;
}

function firstFailingFilter(
  filters: PreparedFilters,
  view: NodeView,
): { readonly name: string; readonly filterFailure: FilterFailure } | undefined {
  for (const { name, check } of filters) {
    const filterFailure = check(view);
    if (filterFailure !== undefined) return { name, filterFailure };
  }
  return undefined;
}

/** Runs the filters on one node. Returns undefined if the pod fits. */
export function runFiltersOnNode(
  pod: ObservedPod,
  view: NodeView,
  nodes: readonly NodeView[],
  plugins: readonly SchedulerPlugin[],
): FilterFailure | undefined {
  const filters = prepareFilters(pod, nodes, plugins);
  return "rejection" in filters
    ? { reasons: [filters.rejection], isResolvableByPreemption: false }
    : firstFailingFilter(filters, view)?.filterFailure;
}

/** Returns the start of the unschedulable message, such as "0/3 nodes are available". */
export function noNodesAvailablePrefix(nodes: readonly unknown[]): string {
  return `0/${nodes.length} nodes are available`;
}

/** Counts identical reasons and formats them, as in "1 Insufficient cpu, 2 node(s) were unschedulable". */
export function formatReasonCounts(texts: readonly string[]): string {
  const counts = new Map<string, number>();
  for (const text of texts) counts.set(text, (counts.get(text) ?? 0) + 1);
  return [...counts]
    .map(([text, count]) => `${count} ${text}`)
    .sort()
    .join(", ");
}
