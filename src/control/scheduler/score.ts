import type { Node } from "../../kinds/core/node.ts";
import { matchesNodeTerm, tolerates } from "../../kinds/core/pod/node_fit.ts";
import type { Observed } from "../../kinds/kind.ts";
import { controllerOf } from "../ownership.ts";
import type { ObservedPod } from "../pod_state.ts";
import type { NodeView } from "./node_view.ts";
import { affinityScores, type NamespaceLabels } from "./pod_affinity.ts";
import { podScoringRequests } from "./requests.ts";
import { topologySpreadScorer } from "./topology_spread.ts";

/**
 * Returns the best of the feasible nodes, or undefined if there is none. The weights match Kubernetes: 3 for taints, 2
 * for affinity and spreading, and 1 for free resources and image locality. Ties are broken by name.
 */
export function bestNode(
  pod: ObservedPod,
  feasibleNodes: readonly NodeView[],
  allNodes: readonly NodeView[] = feasibleNodes,
  labelsOf: NamespaceLabels = () => undefined,
): NodeView | undefined {
  if (feasibleNodes.length < 2) return feasibleNodes[0];
  const spreadPenaltyOf = topologySpreadScorer(pod, allNodes);
  const spreadScores = spreadPenaltyOf
    ? constraintScores(feasibleNodes.map(spreadPenaltyOf))
    : scaleAndInvert(feasibleNodes.map((view) => siblingCount(pod, view)));
  const podAffinityScoreOf = affinityScores(pod, allNodes, labelsOf);
  const components: readonly [weight: number, values: readonly number[]][] = [
    [1, feasibleNodes.map((view) => resourceScore(pod, view))],
    [1, imageLocalityScores(pod, feasibleNodes, allNodes)],
    [2, spreadScores],
    [3, scaleAndInvert(feasibleNodes.map((view) => untoleratedSoftTaintCount(pod, view)))],
    [2, scaleTo100(feasibleNodes.map((view) => nodeAffinityScore(pod, view)))],
    [2, podAffinityScoreOf ? minMaxScaled(feasibleNodes.map(podAffinityScoreOf)) : []],
  ];
  let best: NodeView | undefined;
  let bestScore = -1;
  feasibleNodes.forEach((view, n) => {
    const score = components.reduce((sum, [weight, values]) => sum + weight * (values[n] ?? 0), 0);
    const winsTie = best === undefined || view.node.metadata.name < best.node.metadata.name;
    if (score > bestScore || (score === bestScore && winsTie)) {
      best = view;
      bestScore = score;
    }
  });
  return best;
}

/**
 * Scores a node from 0 to 200. Half of the score is for the CPU and memory that would remain free (Kubernetes'
 * LeastAllocated). The other half is for using both evenly (BalancedAllocation).
 */
function resourceScore(pod: ObservedPod, { allocatable, scoringRequests }: NodeView): number {
  const usedFraction = (name: string) => {
    const capacity = allocatable.get(name) ?? 0;
    return capacity === 0
      ? 1
      : Math.min(1, ((scoringRequests.get(name) ?? 0) + (podScoringRequests(pod).get(name) ?? 0)) / capacity);
  };
  const cpu = usedFraction("cpu");
  const memory = usedFraction("memory");
  return (2 - cpu - memory) * 50 + (1 - Math.abs(cpu - memory) / 2) * 100;
}

/**
 * The size range for image locality scoring. Images below `smallImageBytes` pull quickly on any node, so they score
 * nothing. The score reaches its maximum at `largeImageBytes` bytes per container.
 */
const smallImageBytes = 23 * 1024 * 1024;
const largeImageBytes = 1000 * 1024 * 1024;

/**
 * Scores by the size of the pod's images that each node already has. Each size is weighted by the fraction of nodes
 * that have the image, so that a single node does not attract all pods.
 */
function imageLocalityScores(
  { spec }: ObservedPod,
  feasibleNodes: readonly NodeView[],
  allNodes: readonly NodeView[],
): number[] {
  const containers = [...spec.containers, ...(spec.initContainers ?? [])];
  const names = containers.map(({ image = "" }) => normalizeImageName(image));
  const nodeFractions = names.map(
    (name) => allNodes.filter(({ node }) => imageSizesOf(node).has(name)).length / allNodes.length,
  );
  if (nodeFractions.every((part) => part === 0)) return [];
  const maxBytes = largeImageBytes * containers.length;
  return feasibleNodes.map(({ node }) => {
    const bytes = names.reduce(
      (sum, name, at) => sum + (imageSizesOf(node).get(name) ?? 0) * (nodeFractions[at] ?? 0),
      0,
    );
    return (
      ((Math.min(Math.max(bytes, smallImageBytes), maxBytes) - smallImageBytes) * 100) / (maxBytes - smallImageBytes)
    );
  });
}

const imageSizeCache = new WeakMap<Observed<Node>, ReadonlyMap<string, number>>();

function imageSizesOf(node: Observed<Node>): ReadonlyMap<string, number> {
  let cached = imageSizeCache.get(node);
  if (cached === undefined) {
    const entries = (node.status.images ?? []).flatMap(({ names = [], sizeBytes = 0 }) =>
      names.map((name) => [normalizeImageName(name), Number(sizeBytes)] as const),
    );
    cached = new Map(entries);
    imageSizeCache.set(node, cached);
  }
  return cached;
}

/** Normalizes an image name, so that "docker.io/library/nginx" equals "nginx:latest". */
function normalizeImageName(name: string): string {
  const plain = name.replace(/^docker\.io\/(library\/)?/, "");
  return /[:@][^/]*$/.test(plain) ? plain : `${plain}:latest`;
}

/** Gives 100 to the smallest penalty, and 0 to a node that has none because it lacks a topology label. */
function constraintScores(penalties: readonly (number | undefined)[]): number[] {
  const known = penalties.filter((penalty) => penalty !== undefined);
  const min = Math.min(...known);
  const max = Math.max(...known);
  return penalties.map((penalty) => (penalty === undefined ? 0 : 100 - (100 * (penalty - min)) / (max || 1)));
}

/** The number of pods on the node that have the same controller. */
function siblingCount(pod: ObservedPod, view: NodeView): number {
  const owner = controllerOf(pod)?.uid;
  return owner === undefined ? 0 : view.pods.filter((each) => controllerOf(each)?.uid === owner).length;
}

/** Counts the node's PreferNoSchedule taints that the pod does not tolerate. */
function untoleratedSoftTaintCount(pod: ObservedPod, view: NodeView): number {
  const tolerations = pod.spec.tolerations ?? [];
  return (view.node.spec.taints ?? []).filter(
    (taint) => taint.effect === "PreferNoSchedule" && !tolerates(tolerations, taint),
  ).length;
}

function nodeAffinityScore(pod: ObservedPod, view: NodeView): number {
  const terms = pod.spec.affinity?.nodeAffinity?.preferredDuringSchedulingIgnoredDuringExecution ?? [];
  return terms.reduce((sum, { preference, weight }) => sum + (matchesNodeTerm(preference, view.node) ? weight : 0), 0);
}

/** Scales the values so that the largest becomes 100. */
function scaleTo100(values: readonly number[]): number[] {
  const largest = Math.max(...values, 0);
  return values.map((value) => (largest === 0 ? 0 : (value * 100) / largest));
}

/** Scales the values so that the largest becomes 0, and 0 becomes 100. */
function scaleAndInvert(values: readonly number[]): number[] {
  return scaleTo100(values).map((value) => 100 - value);
}

/** Scales the values so that the smallest becomes 0, and the largest 100. */
function minMaxScaled(values: readonly number[]): number[] {
  const min = Math.min(...values);
  return scaleTo100(values.map((value) => value - min));
}
