import type { DaemonSetStatus } from "../../../kinds/apps/daemon_set.ts";
import type { Node } from "../../../kinds/core/node.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { isPodReady, isPodTerminal, msUntilAvailable, type ObservedPod } from "../../pod_state.ts";
import { resolveIntOrPercent } from "../deployment/rollout.ts";
import { omitZeroCounts } from "../deployment/status.ts";
import { revisionHashLabel } from "../revisions.ts";
import { eligibilityOf, type ObservedDaemonSet, targetNode, templateGenerationAnnotation } from "./nodes.ts";

export interface DaemonSetView {
  readonly set: ObservedDaemonSet;
  readonly nodes: readonly Observed<Node>[];
  /** The pods that the DaemonSet controls. */
  readonly pods: readonly ObservedPod[];
  /** The hash of the current template. */
  readonly hash: string;
  readonly collisionCount: number;
  /** Whether the pod's deletion was requested, even if the cache does not show it yet. */
  isTerminating(pod: ObservedPod): boolean;
  readonly nowMs: number;
}

export interface DaemonSetPlan {
  /** The names of the nodes that need a pod. */
  readonly create: readonly string[];
  readonly remove: readonly ObservedPod[];
  /** Pods that terminated on their own. They are replaced with a per-node back-off. */
  readonly replace: readonly { readonly pod: ObservedPod; readonly nodeName: string }[];
  readonly status: DaemonSetStatus;
  readonly requeueAfterMs?: number;
}

/** A node and its daemon pods, oldest first. */
interface NodeState {
  readonly name: string;
  readonly shouldRun: boolean;
  readonly shouldContinueRunning: boolean;
  readonly pods: readonly ObservedPod[];
  /** The pods that are neither terminated nor being deleted. */
  readonly activePods: readonly ObservedPod[];
}

interface Steps {
  readonly create: string[];
  readonly remove: ObservedPod[];
  readonly replace: { readonly pod: ObservedPod; readonly nodeName: string }[];
}

export function planDaemonSet(view: DaemonSetView): DaemonSetPlan {
  const { set, pods, nowMs } = view;
  const nodeStates = nodeStatesOf(view);
  const steps: Steps = { create: [], remove: [], replace: [] };
  if (set.metadata.deletionTimestamp === undefined) {
    const limits = rollingUpdateLimitsOf(set, nodeStates.filter(({ shouldRun }) => shouldRun).length);
    for (const nodeState of nodeStates) planNode(view, nodeState, limits.maxSurge > 0, steps);
    steps.remove.push(...podsOfMissingNodes(view));
    if (set.spec.updateStrategy?.type !== "OnDelete") {
      if (limits.maxSurge > 0) updateWithSurge(view, nodeStates, limits.maxSurge, steps);
      else updateWithoutSurge(view, nodeStates, limits.maxUnavailable, steps);
    }
  }
  const availabilityDelaysMs = pods.flatMap((pod) => msUntilAvailable(pod, set.spec.minReadySeconds ?? 0, nowMs) || []);
  return {
    ...steps,
    status: daemonSetStatus(view, nodeStates),
    ...(availabilityDelaysMs.length > 0 ? { requeueAfterMs: Math.min(...availabilityDelaysMs) } : {}),
  };
}

function nodeStatesOf({ set, nodes, pods, isTerminating }: DaemonSetView): NodeState[] {
  const byNode = new Map<string, ObservedPod[]>();
  for (const pod of [...pods].sort(scheduledThenOldestFirst)) {
    const name = targetNode(pod);
    if (name === undefined || (isPodTerminal(pod) && isTerminating(pod))) continue;
    byNode.set(name, [...(byNode.get(name) ?? []), pod]);
  }
  return nodes.map((node) => {
    const { name } = node.metadata;
    const nodePods = byNode.get(name) ?? [];
    const activePods = nodePods.filter((pod) => !isTerminating(pod) && !isPodTerminal(pod));
    return { name, ...eligibilityOf(set, node), pods: nodePods, activePods };
  });
}

/** Sorts scheduled pods before unscheduled ones, then oldest first. */
function scheduledThenOldestFirst(a: ObservedPod, b: ObservedPod): number {
  const first = a.metadata;
  const second = b.metadata;
  if (!a.spec.nodeName !== !b.spec.nodeName) return a.spec.nodeName ? -1 : 1;
  if (first.creationTimestamp !== second.creationTimestamp)
    return first.creationTimestamp < second.creationTimestamp ? -1 : 1;
  return first.name < second.name ? -1 : 1;
}

/**
 * Resolves maxSurge and maxUnavailable. Percentages refer to the number of eligible nodes. The results are never both
 * 0, because a rollout could then make no progress.
 */
function rollingUpdateLimitsOf(
  set: ObservedDaemonSet,
  eligibleNodeCount: number,
): { maxSurge: number; maxUnavailable: number } {
  const { maxSurge = 0, maxUnavailable = 1 } = set.spec.updateStrategy?.rollingUpdate ?? {};
  const surge = resolveIntOrPercent(maxSurge, eligibleNodeCount, Math.ceil);
  const unavailable = resolveIntOrPercent(maxUnavailable, eligibleNodeCount, Math.ceil);
  return { maxSurge: surge, maxUnavailable: surge === 0 ? Math.max(1, unavailable) : unavailable };
}

/**
 * Ensures one pod on an eligible node and none on other nodes. With surge, a new pod runs alongside the old one until
 * the new pod is available.
 */
function planNode(view: DaemonSetView, nodeState: NodeState, usesSurge: boolean, steps: Steps): void {
  const { name, shouldRun, shouldContinueRunning, pods, activePods } = nodeState;
  if (!shouldContinueRunning) {
    steps.remove.push(...pods.filter((pod) => !view.isTerminating(pod)));
    return;
  }
  for (const pod of pods)
    if (isPodTerminal(pod) && !view.isTerminating(pod)) steps.replace.push({ pod, nodeName: name });
  // Without surge, the replacement is created only after the previous pod is gone.
  if (shouldRun && (usesSurge ? activePods : pods).length === 0) steps.create.push(name);
  if (!usesSurge) {
    steps.remove.push(...activePods.slice(1));
    return;
  }
  const [updatedPod, ...extraUpdated] = activePods.filter((pod) => isUpdated(view, pod));
  const [old, ...extraOld] = activePods.filter((pod) => !isUpdated(view, pod));
  steps.remove.push(...extraUpdated, ...extraOld);
  if (updatedPod !== undefined && old !== undefined && (!isPodReady(old) || isAvailable(view, updatedPod)))
    steps.remove.push(old);
}

/**
 * Returns the unscheduled pods whose target node no longer exists. They can never be scheduled, and no other controller
 * deletes them.
 */
function podsOfMissingNodes({ nodes, pods, isTerminating }: DaemonSetView): ObservedPod[] {
  const names = new Set(nodes.map(({ metadata }) => metadata.name));
  return pods.filter((pod) => !pod.spec.nodeName && !isTerminating(pod) && !names.has(targetNode(pod) ?? ""));
}

function isUpdated({ set, hash }: DaemonSetView, { metadata }: ObservedPod): boolean {
  const generation = set.metadata.annotations?.[templateGenerationAnnotation];
  return (
    metadata.labels?.[revisionHashLabel] === hash ||
    (generation !== undefined && metadata.labels?.["pod-template-generation"] === generation)
  );
}

function isAvailable({ set, nowMs }: DaemonSetView, pod: ObservedPod): boolean {
  return msUntilAvailable(pod, set.spec.minReadySeconds ?? 0, nowMs) === 0;
}

/**
 * Deletes outdated pods, but leaves at most `maxUnavailable` nodes without an available pod. An outdated pod that is
 * already unavailable is always deleted. A later reconcile creates the replacements.
 */
function updateWithoutSurge(
  view: DaemonSetView,
  nodeStates: readonly NodeState[],
  maxUnavailable: number,
  steps: Steps,
): void {
  const eligibleNodes = nodeStates.filter(({ shouldRun }) => shouldRun);
  const availableNodes = eligibleNodes.filter(({ activePods }) => activePods.some((pod) => isAvailable(view, pod)));
  let budget = maxUnavailable - (eligibleNodes.length - availableNodes.length);
  for (const nodeState of nodeStates) {
    const [pod] = nodeState.activePods;
    if (pod === undefined || isUpdated(view, pod) || steps.remove.includes(pod)) continue;
    if (isAvailable(view, pod)) {
      if (budget <= 0) continue;
      budget--;
    }
    steps.remove.push(pod);
  }
}

/**
 * Creates new pods alongside old ones, up to `maxSurge`. An old pod that is unavailable gets its replacement
 * immediately.
 */
function updateWithSurge(view: DaemonSetView, nodeStates: readonly NodeState[], maxSurge: number, steps: Steps): void {
  const surgingNodes = nodeStates.filter(
    ({ activePods }) =>
      activePods.some((pod) => !isUpdated(view, pod)) &&
      activePods.some((pod) => isUpdated(view, pod) && !isAvailable(view, pod)),
  );
  let budget = maxSurge - surgingNodes.length;
  for (const { name, shouldRun, activePods } of nodeStates) {
    const [old] = activePods;
    if (!shouldRun || old === undefined || activePods.some((pod) => isUpdated(view, pod))) continue;
    if (isAvailable(view, old)) {
      if (budget <= 0) continue;
      budget--;
    }
    steps.create.push(name);
  }
}

function daemonSetStatus(view: DaemonSetView, nodeStates: readonly NodeState[]): DaemonSetStatus {
  const eligibleNodes = nodeStates.filter(({ shouldRun }) => shouldRun);
  const oldestPodPerNode = eligibleNodes.flatMap(({ pods }) => pods.slice(0, 1));
  const ready = oldestPodPerNode.filter(isPodReady);
  const available = ready.filter((pod) => isAvailable(view, pod)).length;
  return {
    currentNumberScheduled: oldestPodPerNode.length,
    numberMisscheduled: nodeStates.filter(({ shouldRun, pods }) => !shouldRun && pods.length > 0).length,
    desiredNumberScheduled: eligibleNodes.length,
    numberReady: ready.length,
    observedGeneration: view.set.metadata.generation,
    ...omitZeroCounts({
      updatedNumberScheduled: oldestPodPerNode.filter((pod) => isUpdated(view, pod)).length,
      numberAvailable: available,
      numberUnavailable: eligibleNodes.length - available,
      collisionCount: view.collisionCount,
    }),
  };
}
