import type { Observed } from "../../kinds/kind.ts";
import type { PodDisruptionBudget } from "../../kinds/policy/pod_disruption_budget.ts";
import type { ObservedPod } from "../pod_state.ts";
import { findFeasibleNodes } from "./filter.ts";
import { nodeFilters } from "./node_filters.ts";
import type { NodeView } from "./node_view.ts";
import { createPodAffinityPlugin, type NamespaceLabels } from "./pod_affinity.ts";
import { type Preemption, planPreemption, unschedulableMessage } from "./preemption.ts";
import { bestNode } from "./score.ts";
import { topologySpread } from "./topology_spread.ts";

export interface SchedulingDecision {
  readonly nodeName?: string;
  readonly message?: string;
  readonly preemption?: Preemption;
}

/**
 * Returns the scheduler's decision for the pod. Skips the plugins that need more than pods and nodes, such as the
 * volume plugins.
 */
export function chooseNode(
  pod: ObservedPod,
  nodes: readonly NodeView[],
  budgets: readonly Observed<PodDisruptionBudget>[] = [],
  labelsOf: NamespaceLabels = () => undefined,
): SchedulingDecision {
  const plugins = [...nodeFilters, topologySpread, createPodAffinityPlugin(labelsOf)];
  const { feasibleNodes, rejection } = findFeasibleNodes(pod, nodes, plugins);
  if (rejection === undefined)
    return { nodeName: bestNode(pod, feasibleNodes, nodes, labelsOf)?.node.metadata.name ?? "" };
  if (rejection.filterFailures.size === 0) return { message: rejection.message };
  const plan = planPreemption(pod, rejection, { nodes, plugins, budgets, nominatedNodeName: undefined });
  const message = unschedulableMessage(rejection, plan);
  return plan.nodeName === undefined ? { message } : { message, preemption: plan };
}
