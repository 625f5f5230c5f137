import { namespaceKind } from "../../kinds/core/namespace.ts";
import type { PodAffinityTerm } from "../../kinds/core/pod/node_selector.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import type { ObservedPod } from "../pod_state.ts";
import type { NodeView } from "./node_view.ts";
import type { FilterFailure, PluginHost, SchedulerPlugin } from "./plugin.ts";
import { matchesSelectorCached } from "./selector_cache.ts";
import { changesDomain, domainOf } from "./topology_spread.ts";

type Term = DeepReadonly<PodAffinityTerm>;

/** Returns a namespace's labels, for terms with a namespaceSelector. */
export type NamespaceLabels = (name: string) => Readonly<Record<string, string>> | undefined;

const affinityFailure: FilterFailure = {
  reasons: ["node(s) didn't match pod affinity rules"],
  isResolvableByPreemption: false,
};
const antiAffinityFailure: FilterFailure = {
  reasons: ["node(s) didn't match pod anti-affinity rules"],
  isResolvableByPreemption: true,
};
const existingAntiAffinityFailure: FilterFailure = {
  reasons: ["node(s) didn't satisfy existing pods anti-affinity rules"],
  isResolvableByPreemption: true,
};

const affinityTerms = ({ spec }: ObservedPod): readonly Term[] =>
  spec.affinity?.podAffinity?.requiredDuringSchedulingIgnoredDuringExecution ?? [];
const antiAffinityTerms = ({ spec }: ObservedPod): readonly Term[] =>
  spec.affinity?.podAntiAffinity?.requiredDuringSchedulingIgnoredDuringExecution ?? [];

/** Enforces required pod affinity and anti-affinity, including the anti-affinity of existing pods. */
export function podAffinity({ informers, retry }: PluginHost): SchedulerPlugin {
  const namespaces = informers.of(namespaceKind);
  const hasNamespaceSelector = (pod: ObservedPod) =>
    [...affinityTerms(pod), ...antiAffinityTerms(pod)].some(({ namespaceSelector }) => namespaceSelector !== undefined);
  namespaces.on({
    add: () => retry(hasNamespaceSelector),
    update: ({ metadata }, old) => {
      if (JSON.stringify(metadata.labels) !== JSON.stringify(old.metadata.labels)) retry(hasNamespaceSelector);
    },
  });
  return createPodAffinityPlugin((name) => namespaces.get(undefined, name)?.metadata.labels);
}

export function createPodAffinityPlugin(namespaceLabelsOf: NamespaceLabels): SchedulerPlugin {
  const matches = termMatcher(namespaceLabelsOf);
  return {
    name: "InterPodAffinity",
    prepare(pod, nodes) {
      const affinity = affinityTerms(pod);
      const antiAffinity = antiAffinityTerms(pod);
      const noTerms: readonly Term[] = [];
      // An existing pod satisfies the affinity only if it matches all terms.
      const affinityDomains = countMatchesByDomain(affinity.length > 0 ? nodes : noNodes, (other) =>
        affinity.every((term) => matches(term, pod, other)) ? affinity : noTerms,
      );
      const antiAffinityDomains = countMatchesByDomain(antiAffinity.length > 0 ? nodes : noNodes, (other) =>
        antiAffinity.filter((term) => matches(term, pod, other)),
      );
      const existingAntiAffinityDomains = countMatchesByDomain(nodes.some(hasAffinityPods) ? nodes : noNodes, (other) =>
        antiAffinityTerms(other).filter((term) => matches(term, other, pod)),
      );
      if (affinity.length === 0 && antiAffinityDomains.isEmpty && existingAntiAffinityDomains.isEmpty) return undefined;
      // The first pod of a co-located group has no existing pod to match, so it could never be scheduled. As an
      // exception, a pod that matches its own affinity terms may go to any domain while no existing pod matches them.
      const isFirstOfGroup = affinityDomains.isEmpty && affinity.every((term) => matches(term, pod, pod));
      return (view) => {
        if (affinity.some(({ topologyKey }) => domainOf(view, topologyKey) === undefined)) return affinityFailure;
        if (!isFirstOfGroup && !affinity.every((term) => affinityDomains.totalForTerm(view, term) > 0))
          return affinityFailure;
        if (antiAffinity.some((term) => antiAffinityDomains.totalForTerm(view, term) > 0)) return antiAffinityFailure;
        return existingAntiAffinityDomains.hasPositiveTotal(view) ? existingAntiAffinityFailure : undefined;
      };
    },
    mayMakeSchedulable(pod, change) {
      const terms = [...affinityTerms(pod), ...antiAffinityTerms(pod)];
      // Always retry for a new node, because the pod may have been rejected only by other pods' anti-affinity.
      if (change.kind === "node")
        return change.before === undefined || terms.some(({ topologyKey }) => changesDomain(change, topologyKey));
      const { before, after } = change;
      const isMatched = (term: Term, other: ObservedPod | undefined) =>
        other !== undefined && matches(term, pod, other);
      const hasAntiAffinityToPod = (other: ObservedPod | undefined) =>
        other !== undefined && antiAffinityTerms(other).some((term) => matches(term, other, pod));
      return (
        terms.some((term) => isMatched(term, before) !== isMatched(term, after)) ||
        (hasAntiAffinityToPod(before) && !hasAntiAffinityToPod(after))
      );
    },
  };
}

/** Scores nodes by the preferred affinity terms of the pod and of existing pods. Undefined if no term applies. */
export function affinityScores(
  pod: ObservedPod,
  nodes: readonly NodeView[],
  namespaceLabelsOf: NamespaceLabels,
): ((view: NodeView) => number) | undefined {
  const matches = termMatcher(namespaceLabelsOf);
  const podPreferences = preferencesOf(pod);
  const scores = new DomainTotals();
  const nodesToScan = podPreferences.length > 0 || nodes.some(hasAffinityPods) ? nodes : noNodes;
  forEachGroup(
    nodesToScan,
    (other) => [
      ...podPreferences.filter(({ term }) => matches(term, pod, other)),
      ...preferencesOf(other).filter(({ term }) => matches(term, other, pod)),
      ...affinityTerms(other)
        .filter((term) => matches(term, other, pod))
        .map((term) => ({ term, weight: 1 })),
    ],
    (view, { term, weight }, count) => scores.add(view, term, weight * count),
  );
  return scores.isEmpty ? undefined : (view) => scores.totalForNode(view);
}

const hasAffinityPods = ({ affinityPodCount }: NodeView) => affinityPodCount > 0;

interface PodGroup {
  readonly samplePod: ObservedPod;
  readonly views: NodeView[];
  /** The number of these pods on each of the nodes, in the same order. */
  readonly counts: number[];
}

/** The results of `podGroupsOn`, cached because one scheduling attempt scans the same node list several times. */
const groupCache = new WeakMap<readonly NodeView[], ReadonlyMap<string, PodGroup>>();

/**
 * Groups the pods on `nodes`, and lists the nodes of each group. The pods in a group are equivalent for affinity: they
 * have the same namespace, labels and affinity terms.
 */
function podGroupsOn(nodes: readonly NodeView[]): ReadonlyMap<string, PodGroup> {
  const cached = groupCache.get(nodes);
  if (cached !== undefined) return cached;
  const groups = new Map<string, PodGroup>();
  for (const view of nodes) {
    for (const [key, { sample, count }] of view.equivalentPods) {
      const group = groups.get(key);
      if (group === undefined) groups.set(key, { samplePod: sample, views: [view], counts: [count] });
      else {
        group.views.push(view);
        group.counts.push(count);
      }
    }
  }
  groupCache.set(nodes, groups);
  return groups;
}

/**
 * Calls `evaluate` once for each group of equivalent pods. Then calls `report` with each result, once for each node
 * that runs pods of the group.
 */
function forEachGroup<T>(
  nodes: readonly NodeView[],
  evaluate: (other: ObservedPod) => readonly T[],
  report: (view: NodeView, result: T, count: number) => void,
): void {
  for (const { samplePod, views, counts } of podGroupsOn(nodes).values())
    for (const result of evaluate(samplePod))
      for (const [at, view] of views.entries()) report(view, result, counts[at] ?? 0);
}

const noNodes: readonly NodeView[] = [];

/** Counts, per topology domain, the pods that the terms match. */
function countMatchesByDomain(
  nodes: readonly NodeView[],
  termsMatching: (other: ObservedPod) => readonly Term[],
): DomainTotals {
  const domains = new DomainTotals();
  forEachGroup(nodes, termsMatching, (view, term, count) => domains.add(view, term, count));
  return domains;
}

function preferencesOf({ spec }: ObservedPod): { readonly term: Term; readonly weight: number }[] {
  const { podAffinity: affinity, podAntiAffinity: antiAffinity } = spec.affinity ?? {};
  const preferences = (sign: number, terms = affinity?.preferredDuringSchedulingIgnoredDuringExecution) =>
    (terms ?? []).map(({ podAffinityTerm: term, weight }) => ({ term, weight: sign * weight }));
  return [...preferences(1), ...preferences(-1, antiAffinity?.preferredDuringSchedulingIgnoredDuringExecution ?? [])];
}

/**
 * Returns a predicate that tests whether an affinity term of the pod `termPod` matches the pod `other`. Without
 * `namespaces` or `namespaceSelector`, the term applies to the namespace of `termPod`.
 */
function termMatcher(namespaceLabelsOf: NamespaceLabels) {
  return ({ namespaces = [], namespaceSelector, labelSelector }: Term, termPod: ObservedPod, other: ObservedPod) => {
    const { namespace = "", labels } = other.metadata;
    const usesTermPodNamespace = namespaces.length === 0 && namespaceSelector === undefined;
    const isInNamespace = usesTermPodNamespace
      ? namespace === termPod.metadata.namespace
      : namespaces.includes(namespace);
    return (
      (isInNamespace || matchesSelectorCached(namespaceSelector, namespaceLabelsOf(namespace))) &&
      matchesSelectorCached(labelSelector, labels)
    );
  };
}

/** Accumulates a sum for each topology domain. A domain is a topology key and one of its values. */
class DomainTotals {
  readonly #totals = new Map<string, Map<string, number>>();

  get isEmpty(): boolean {
    return this.#totals.size === 0;
  }

  /** Adds to the node's domain. A node without the topology key has no domain. */
  add(view: NodeView, { topologyKey }: Term, amount: number): void {
    const domain = domainOf(view, topologyKey);
    if (domain === undefined) return;
    const sums = this.#totals.get(topologyKey) ?? new Map<string, number>();
    sums.set(domain, (sums.get(domain) ?? 0) + amount);
    this.#totals.set(topologyKey, sums);
  }

  totalForTerm(view: NodeView, { topologyKey }: Pick<Term, "topologyKey">): number {
    return this.#totals.get(topologyKey)?.get(domainOf(view, topologyKey) ?? "") ?? 0;
  }

  /** The sum over all of the node's domains. */
  totalForNode(view: NodeView): number {
    let sum = 0;
    for (const topologyKey of this.#totals.keys()) sum += this.totalForTerm(view, { topologyKey });
    return sum;
  }

  hasPositiveTotal(view: NodeView): boolean {
    return this.totalForNode(view) > 0;
  }
}
