import type { Node } from "../../kinds/core/node.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { ObservedPod } from "../pod_state.ts";
import { type Amounts, add, amountsOf, podLoad, podRequests } from "./requests.ts";

/** Pods that are equivalent for scheduling: same namespace, labels and pod affinity terms. */
export interface EquivalentPods {
  readonly one: ObservedPod;
  readonly count: number;
}

/** A node with what runs on it, or is about to. Never changed: with one pod more or less it is another view. */
export interface NodeView {
  readonly node: Observed<Node>;
  readonly pods: readonly ObservedPod[];
  /** The pods again, by what makes them alike, which is the same text on every node. */
  readonly alike: ReadonlyMap<string, EquivalentPods>;
  /** How many of the pods say beside whom they want to be, or not. */
  readonly choosy: number;
  readonly allocatable: Amounts;
  readonly requested: Amounts;
  /** Processor and memory that the pods are taken to need, also those that ask for nothing. */
  readonly load: Amounts;
}

export function nodeView(node: Observed<Node>, pods: readonly ObservedPod[]): NodeView {
  const none: Amounts = new Map();
  const allocatable = amountsOf(node.status.allocatable);
  const empty = { node, pods: [], alike: new Map(), choosy: 0, allocatable, requested: none, load: none };
  return changedView(empty, pods, pods, 1);
}

export function withPod(view: NodeView, pod: ObservedPod): NodeView {
  return changedView(view, [...view.pods, pod], [pod], 1);
}

export function withoutPods(view: NodeView, gone: (pod: ObservedPod) => boolean): NodeView {
  return changedView(
    view,
    view.pods.filter((pod) => !gone(pod)),
    view.pods.filter(gone),
    -1,
  );
}

/** `times` is 1 for pods that came, -1 for those that went. */
function changedView(
  view: NodeView,
  pods: readonly ObservedPod[],
  difference: readonly ObservedPod[],
  times: 1 | -1,
): NodeView {
  const requested = new Map(view.requested);
  const load = new Map(view.load);
  const alike = new Map(view.alike);
  let { choosy } = view;
  for (const pod of difference) {
    add(requested, podRequests(pod), times);
    add(load, podLoad(pod), times);
    if (isChoosy(pod)) choosy += times;
    const likeness = likenessOf(pod);
    const { one = pod, count = 0 } = alike.get(likeness) ?? {};
    if (count + times === 0) alike.delete(likeness);
    else alike.set(likeness, { one, count: count + times });
  }
  return { ...view, pods, alike, choosy, requested, load };
}

function isChoosy({ spec }: ObservedPod): boolean {
  return spec.affinity?.podAffinity !== undefined || spec.affinity?.podAntiAffinity !== undefined;
}

const likenesses = new WeakMap<ObservedPod, string>();
/** One text for all that are alike: to compare a text with itself takes no time. Forgotten now and then, which costs no more than that. */
let texts = new Map<string, string>();
const mostTexts = 10_000;

function likenessOf(pod: ObservedPod): string {
  let likeness = likenesses.get(pod);
  if (likeness === undefined) {
    const { namespace, labels, deletionTimestamp } = pod.metadata;
    const { podAffinity, podAntiAffinity } = pod.spec.affinity ?? {};
    const text = JSON.stringify([namespace, labels, deletionTimestamp !== undefined, podAffinity, podAntiAffinity]);
    if (texts.size >= mostTexts) texts = new Map();
    likeness = texts.get(text) ?? text;
    texts.set(likeness, likeness);
    likenesses.set(pod, likeness);
  }
  return likeness;
}
