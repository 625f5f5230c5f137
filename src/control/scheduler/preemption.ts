import type { Observed } from "../../kinds/kind.ts";
import { budgetSelectsPod } from "../../kinds/policy/disruption.ts";
import type { PodDisruptionBudget } from "../../kinds/policy/pod_disruption_budget.ts";
import { type ObservedPod, podCondition } from "../pod_state.ts";
import { formatReasonCounts, noNodesAvailablePrefix, runFiltersOnNode, type Unschedulable } from "./filter.ts";
import { type NodeView, withoutPods, withPod } from "./node_view.ts";
import type { SchedulerPlugin } from "./plugin.ts";

export interface Preemption {
  readonly nodeName: string;
  /** The pods to preempt in order to make room for the unschedulable pod, highest priority first. */
  readonly victims: readonly ObservedPod[];
}

export type PreemptionPlan =
  | Preemption
  | {
      readonly nodeName?: undefined;
      /** Why preemption does not help. The text matches Kubernetes. */
      readonly message: string;
      /** True if victims are already terminating on the pod's nominated node. */
      readonly isWaitingForVictims: boolean;
    };

/** The message for an unschedulable pod's condition and event. */
export function unschedulableMessage(rejection: Unschedulable, plan: PreemptionPlan | undefined): string {
  if (plan === undefined || plan.nodeName !== undefined) return rejection.message;
  return `${rejection.message} no new claims to deallocate, preemption: ${plan.message}`;
}

interface PreemptionContext {
  readonly nodes: readonly NodeView[];
  readonly plugins: readonly SchedulerPlugin[];
  readonly budgets: readonly Observed<PodDisruptionBudget>[];
  /** The node that an earlier preemption nominated for the pod. */
  readonly nominatedNodeName: string | undefined;
}

interface Candidate extends Preemption {
  /** The number of victims whose preemption violates a PodDisruptionBudget. */
  readonly budgetViolations: number;
}

/**
 * Chooses the lower-priority pods to preempt so that an unschedulable pod fits. Prefers the node with the fewest budget
 * violations, then the one with the lowest-priority victims, then the one with the fewest victims.
 */
export function planPreemption(pod: ObservedPod, rejection: Unschedulable, context: PreemptionContext): PreemptionPlan {
  const { nodes, nominatedNodeName } = context;
  if (pod.spec.preemptionPolicy === "Never")
    return { message: "not eligible due to preemptionPolicy=Never.", isWaitingForVictims: false };
  const nominatedView = nodes.find(({ node }) => node.metadata.name === nominatedNodeName);
  if (
    nominatedView &&
    rejection.filterFailures.get(nominatedView.node.metadata.name)?.isResolvableByPreemption !== false &&
    nominatedView.pods.some(isTerminatingVictimOf(pod))
  )
    return { message: "not eligible due to a terminating pod on the nominated node.", isWaitingForVictims: true };
  const reasons: string[] = [];
  const candidates: Candidate[] = [];
  for (const view of nodes) {
    if (rejection.filterFailures.get(view.node.metadata.name)?.isResolvableByPreemption !== true) {
      reasons.push("Preemption is not helpful for scheduling");
      continue;
    }
    const found = selectVictimsOnNode(view, pod, context);
    if ("victims" in found) candidates.push(found);
    else reasons.push(...found.reasons);
  }
  const best = candidates.reduce<Candidate | undefined>(
    (current, each) => (current === undefined || isLessDisruptive(each, current) ? each : current),
    undefined,
  );
  return (
    best ?? { message: `${noNodesAvailablePrefix(nodes)}: ${formatReasonCounts(reasons)}.`, isWaitingForVictims: false }
  );
}

const priorityOf = ({ spec }: ObservedPod) => spec.priority ?? 0;

function isTerminatingVictimOf(pod: ObservedPod): (other: ObservedPod) => boolean {
  return (other) =>
    other.metadata.deletionTimestamp !== undefined &&
    priorityOf(other) < priorityOf(pod) &&
    podCondition(other, "DisruptionTarget")?.reason === "PreemptionByScheduler";
}

/**
 * Selects the victims on one node. It simulates removing all lower-priority pods, and then tries to add them back one
 * at a time. A pod becomes a victim if adding it back leaves no room for the preemptor. Pods that a disruption budget
 * protects are added back first, and then the unprotected pods. Both groups are ordered from highest to lowest
 * priority.
 */
function selectVictimsOnNode(
  view: NodeView,
  pod: ObservedPod,
  { nodes, plugins, budgets }: PreemptionContext,
): Candidate | { readonly reasons: readonly string[] } {
  const lowerPriority = view.pods.filter((other) => priorityOf(other) < priorityOf(pod));
  if (lowerPriority.length === 0) return { reasons: ["No preemption victims found for incoming pod"] };
  const failureOn = (modifiedView: NodeView) =>
    runFiltersOnNode(
      pod,
      modifiedView,
      nodes.map((each) => (each === view ? modifiedView : each)),
      plugins,
    );
  const removable = new Set(lowerPriority);
  let simulatedNode = withoutPods(view, (other) => removable.has(other));
  const filterFailure = failureOn(simulatedNode);
  if (filterFailure !== undefined) return { reasons: filterFailure.reasons };
  const { violating, others } = splitByBudget([...lowerPriority].sort(byImportance), budgets);
  const victims: ObservedPod[] = [];
  let budgetViolations = 0;
  for (const other of [...violating, ...others]) {
    const withPodRestored = withPod(simulatedNode, other);
    if (failureOn(withPodRestored) === undefined) {
      simulatedNode = withPodRestored;
      continue;
    }
    victims.push(other);
    if (violating.includes(other)) budgetViolations++;
  }
  return { nodeName: view.node.metadata.name, victims: victims.sort(byImportance), budgetViolations };
}

/** A pod that has not started sorts after all others. */
const startTimeOf = ({ status }: ObservedPod) => status.startTime ?? "9999";

/** Highest priority first. Among equal priorities, the pod that has run longer comes first. */
function byImportance(a: ObservedPod, b: ObservedPod): number {
  return (
    priorityOf(b) - priorityOf(a) || (startTimeOf(a) < startTimeOf(b) ? -1 : startTimeOf(a) > startTimeOf(b) ? 1 : 0)
  );
}

/**
 * Splits the pods into those whose preemption would violate a PodDisruptionBudget (`violating`) and the others. Assumes
 * that the pods are preempted in the given order.
 */
function splitByBudget(pods: readonly ObservedPod[], budgets: PreemptionContext["budgets"]) {
  const remaining = new Map(budgets.map((budget) => [budget, budget.status.disruptionsAllowed]));
  const violating: ObservedPod[] = [];
  const others: ObservedPod[] = [];
  for (const pod of pods) {
    let violatesBudget = false;
    for (const [budget, allowed] of remaining) {
      if (!budgetSelectsPod(budget, pod) || budget.status.disruptedPods?.[pod.metadata.name] !== undefined) continue;
      remaining.set(budget, allowed - 1);
      if (allowed <= 0) violatesBudget = true;
    }
    (violatesBudget ? violating : others).push(pod);
  }
  return { violating, others };
}

/** Whether `a` is less disruptive than `b`. False on a tie, so that the earlier candidate wins. */
function isLessDisruptive(a: Candidate, b: Candidate): boolean {
  const topVictimA = a.victims[0];
  const topVictimB = b.victims[0];
  // Add 2^31 to make every priority non-negative. Otherwise an extra victim with a negative priority would lower the
  // sum.
  const prioritySum = ({ victims }: Candidate) => victims.reduce((total, pod) => total + priorityOf(pod) + 2 ** 31, 0);
  const earliestStartTime = ({ victims }: Candidate) => {
    const first = victims[0];
    const highestPriorityVictims = victims.filter(
      (pod) => first !== undefined && priorityOf(pod) === priorityOf(first),
    );
    return highestPriorityVictims.map(startTimeOf).sort()[0] ?? "";
  };
  const difference =
    a.budgetViolations - b.budgetViolations ||
    (topVictimA && topVictimB
      ? priorityOf(topVictimA) - priorityOf(topVictimB)
      : a.victims.length - b.victims.length) ||
    prioritySum(a) - prioritySum(b) ||
    a.victims.length - b.victims.length;
  return difference < 0 || (difference === 0 && earliestStartTime(a) > earliestStartTime(b));
}
