import type { Node } from "../../kinds/core/node.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { ObservedPod } from "../pod_state.ts";
import { type Amounts, addAmounts, amountsOf, podRequests, podScoringRequests } from "./requests.ts";

/** Pods that are equivalent for scheduling: same namespace, labels and pod affinity terms. */
export interface EquivalentPods {
  readonly sample: ObservedPod;
  readonly count: number;
}

/** A node with its bound and assumed pods. Immutable: adding or removing a pod creates a new view. */
export interface NodeView {
  readonly node: Observed<Node>;
  readonly pods: readonly ObservedPod[];
  /** The same pods, grouped by `equivalenceKeyOf`. Equivalent pods have the same key on every node. */
  readonly equivalentPods: ReadonlyMap<string, EquivalentPods>;
  /** The number of pods that have pod affinity or anti-affinity. */
  readonly affinityPodCount: number;
  readonly allocatable: Amounts;
  readonly requested: Amounts;
  /** The CPU and memory requests used for scoring, with defaults for pods that request nothing. */
  readonly scoringRequests: Amounts;
}

export function nodeView(node: Observed<Node>, pods: readonly ObservedPod[]): NodeView {
  const none: Amounts = new Map();
  const allocatable = amountsOf(node.status.allocatable);
  const empty = {
    node,
    pods: [],
    equivalentPods: new Map(),
    affinityPodCount: 0,
    allocatable,
    requested: none,
    scoringRequests: none,
  };
  return changedView(empty, pods, pods, 1);
}

export function withPod(view: NodeView, pod: ObservedPod): NodeView {
  return changedView(view, [...view.pods, pod], [pod], 1);
}

export function withoutPods(view: NodeView, shouldRemove: (pod: ObservedPod) => boolean): NodeView {
  return changedView(
    view,
    view.pods.filter((pod) => !shouldRemove(pod)),
    view.pods.filter(shouldRemove),
    -1,
  );
}

/**
 * Returns a view with the given pods and updated totals. `sign` is 1 if `changedPods` were added, and -1 if they were
 * removed.
 */
function changedView(
  view: NodeView,
  pods: readonly ObservedPod[],
  changedPods: readonly ObservedPod[],
  sign: 1 | -1,
): NodeView {
  const requested = new Map(view.requested);
  const scoringRequests = new Map(view.scoringRequests);
  const equivalentPods = new Map(view.equivalentPods);
  let { affinityPodCount } = view;
  for (const pod of changedPods) {
    addAmounts(requested, podRequests(pod), sign);
    addAmounts(scoringRequests, podScoringRequests(pod), sign);
    if (hasPodAffinity(pod)) affinityPodCount += sign;
    const key = equivalenceKeyOf(pod);
    const { sample = pod, count = 0 } = equivalentPods.get(key) ?? {};
    if (count + sign === 0) equivalentPods.delete(key);
    else equivalentPods.set(key, { sample, count: count + sign });
  }
  return { ...view, pods, equivalentPods, affinityPodCount, requested, scoringRequests };
}

function hasPodAffinity({ spec }: ObservedPod): boolean {
  return spec.affinity?.podAffinity !== undefined || spec.affinity?.podAntiAffinity !== undefined;
}

const equivalenceKeys = new WeakMap<ObservedPod, string>();
/**
 * Interns the equivalence keys, because identical string instances compare quickly. Clearing this map affects only
 * speed.
 */
let internedKeys = new Map<string, string>();
const maxInternedKeys = 10_000;

function equivalenceKeyOf(pod: ObservedPod): string {
  let key = equivalenceKeys.get(pod);
  if (key === undefined) {
    const { namespace, labels, deletionTimestamp } = pod.metadata;
    const { podAffinity, podAntiAffinity } = pod.spec.affinity ?? {};
    const text = JSON.stringify([namespace, labels, deletionTimestamp !== undefined, podAffinity, podAntiAffinity]);
    if (internedKeys.size >= maxInternedKeys) internedKeys = new Map();
    key = internedKeys.get(text) ?? text;
    internedKeys.set(key, key);
    equivalenceKeys.set(pod, key);
  }
  return key;
}
