import { namespaceKind } from "../../kinds/core/namespace.ts";
import type { PodAffinityTerm } from "../../kinds/core/pod/node_selector.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import type { ObservedPod } from "../pod_state.ts";
import type { NodeView } from "./node_view.ts";
import type { FilterFailure, PluginHost, SchedulerPlugin } from "./plugin.ts";
import { selects } from "./selector_cache.ts";
import { changesDomain, domainOf } from "./topology_spread.ts";

type Term = DeepReadonly<PodAffinityTerm>;

/** Returns a namespace's labels, for terms with a namespaceSelector. */
export type NamespaceLabels = (name: string) => Readonly<Record<string, string>> | undefined;

const notBeside: FilterFailure = { reasons: ["node(s) didn't match pod affinity rules"], resolvable: false };
const notApart: FilterFailure = { reasons: ["node(s) didn't match pod anti-affinity rules"], resolvable: true };
const notWelcome: FilterFailure = {
  reasons: ["node(s) didn't satisfy existing pods anti-affinity rules"],
  resolvable: true,
};

const wantsBeside = ({ spec }: ObservedPod): readonly Term[] =>
  spec.affinity?.podAffinity?.requiredDuringSchedulingIgnoredDuringExecution ?? [];
const wantsApart = ({ spec }: ObservedPod): readonly Term[] =>
  spec.affinity?.podAntiAffinity?.requiredDuringSchedulingIgnoredDuringExecution ?? [];

/** Enforces required pod affinity and anti-affinity, including the anti-affinity of existing pods. */
export function podAffinity({ informers, retry }: PluginHost): SchedulerPlugin {
  const namespaces = informers.of(namespaceKind);
  const byNamespace = (pod: ObservedPod) =>
    [...wantsBeside(pod), ...wantsApart(pod)].some(({ namespaceSelector }) => namespaceSelector !== undefined);
  namespaces.on({
    add: () => retry(byNamespace),
    update: ({ metadata }, old) => {
      if (JSON.stringify(metadata.labels) !== JSON.stringify(old.metadata.labels)) retry(byNamespace);
    },
  });
  return podAffinityRule((name) => namespaces.get(undefined, name)?.metadata.labels);
}

export function podAffinityRule(labelsOf: NamespaceLabels): SchedulerPlugin {
  const means = meaning(labelsOf);
  return {
    name: "InterPodAffinity",
    prepare(pod, nodes) {
      const beside = wantsBeside(pod);
      const apart = wantsApart(pod);
      const none: readonly Term[] = [];
      // An existing pod satisfies the affinity only if it matches all terms.
      const found = domainsOf(beside.length > 0 ? nodes : nowhere, (other) =>
        beside.every((term) => means(term, pod, other)) ? beside : none,
      );
      const shunned = domainsOf(apart.length > 0 ? nodes : nowhere, (other) =>
        apart.filter((term) => means(term, pod, other)),
      );
      const unwelcome = domainsOf(nodes.some(hasChoosy) ? nodes : nowhere, (other) =>
        wantsApart(other).filter((term) => means(term, other, pod)),
      );
      if (beside.length === 0 && shunned.isEmpty && unwelcome.isEmpty) return undefined;
      // The first pod of a group with affinity to itself has no match yet, and may go anywhere.
      const begins = found.isEmpty && beside.every((term) => means(term, pod, pod));
      return (view) => {
        if (beside.some(({ topologyKey }) => domainOf(view, topologyKey) === undefined)) return notBeside;
        if (!begins && !beside.every((term) => found.at(view, term) > 0)) return notBeside;
        if (apart.some((term) => shunned.at(view, term) > 0)) return notApart;
        return unwelcome.isNear(view) ? notWelcome : undefined;
      };
    },
    mayHelp(pod, change) {
      const terms = [...wantsBeside(pod), ...wantsApart(pod)];
      // Any new node may help a pod that was rejected because of existing pods' anti-affinity.
      if (change.what === "node")
        return change.before === undefined || terms.some(({ topologyKey }) => changesDomain(change, topologyKey));
      const { before, now } = change;
      const meant = (term: Term, other: ObservedPod | undefined) => other !== undefined && means(term, pod, other);
      const shuns = (other: ObservedPod | undefined) =>
        other !== undefined && wantsApart(other).some((term) => means(term, other, pod));
      return terms.some((term) => meant(term, before) !== meant(term, now)) || (shuns(before) && !shuns(now));
    },
  };
}

/** Scores nodes by the preferred affinity terms of the pod and of existing pods. Undefined if no term applies. */
export function affinityScores(
  pod: ObservedPod,
  nodes: readonly NodeView[],
  labelsOf: NamespaceLabels,
): ((view: NodeView) => number) | undefined {
  const means = meaning(labelsOf);
  const own = preferencesOf(pod);
  const preferences = new Domains();
  const concerned = own.length > 0 || nodes.some(hasChoosy) ? nodes : nowhere;
  forAlike(
    concerned,
    (other) => [
      ...own.filter(({ term }) => means(term, pod, other)),
      ...preferencesOf(other).filter(({ term }) => means(term, other, pod)),
      ...wantsBeside(other)
        .filter((term) => means(term, other, pod))
        .map((term) => ({ term, weight: 1 })),
    ],
    (view, { term, weight }, count) => preferences.add(view, term, weight * count),
  );
  return preferences.isEmpty ? undefined : (view) => preferences.near(view);
}

const hasChoosy = ({ choosy }: NodeView) => choosy > 0;

interface Crowd {
  readonly one: ObservedPod;
  readonly places: NodeView[];
  /** The number of these pods on each of the nodes, in the same order. */
  readonly counts: number[];
}

/** Cached by node list, because one scheduling attempt scans the same list several times. */
const crowds = new WeakMap<readonly NodeView[], ReadonlyMap<string, Crowd>>();

/** Groups of equivalent pods, with the nodes that they are on. */
function crowdsOn(nodes: readonly NodeView[]): ReadonlyMap<string, Crowd> {
  const known = crowds.get(nodes);
  if (known !== undefined) return known;
  const made = new Map<string, Crowd>();
  for (const view of nodes) {
    for (const [likeness, { one, count }] of view.alike) {
      const crowd = made.get(likeness);
      if (crowd === undefined) made.set(likeness, { one, places: [view], counts: [count] });
      else {
        crowd.places.push(view);
        crowd.counts.push(count);
      }
    }
  }
  crowds.set(nodes, made);
  return made;
}

/** Evaluates each group of equivalent pods once, and reports the results for every node that has such pods. */
function forAlike<T>(
  nodes: readonly NodeView[],
  look: (other: ObservedPod) => readonly T[],
  tell: (view: NodeView, found: T, count: number) => void,
): void {
  for (const { one, places, counts } of crowdsOn(nodes).values())
    for (const found of look(one)) for (const [at, view] of places.entries()) tell(view, found, counts[at] ?? 0);
}

const nowhere: readonly NodeView[] = [];

/** Counts, per topology domain, the pods that the terms match. */
function domainsOf(nodes: readonly NodeView[], termsAbout: (other: ObservedPod) => readonly Term[]): Domains {
  const domains = new Domains();
  forAlike(nodes, termsAbout, (view, term, count) => domains.add(view, term, count));
  return domains;
}

function preferencesOf({ spec }: ObservedPod): { readonly term: Term; readonly weight: number }[] {
  const { podAffinity: beside, podAntiAffinity: apart } = spec.affinity ?? {};
  const preferences = (sign: number, terms = beside?.preferredDuringSchedulingIgnoredDuringExecution) =>
    (terms ?? []).map(({ podAffinityTerm: term, weight }) => ({ term, weight: sign * weight }));
  return [...preferences(1), ...preferences(-1, apart?.preferredDuringSchedulingIgnoredDuringExecution ?? [])];
}

/**
 * Returns a predicate for whether `owner`'s term matches `other`. Without `namespaces` or `namespaceSelector`, a term
 * applies to the owner's namespace.
 */
function meaning(labelsOf: NamespaceLabels) {
  return ({ namespaces = [], namespaceSelector, labelSelector }: Term, owner: ObservedPod, other: ObservedPod) => {
    const { namespace = "", labels } = other.metadata;
    const isHome = namespaces.length === 0 && namespaceSelector === undefined;
    const isNear = isHome ? namespace === owner.metadata.namespace : namespaces.includes(namespace);
    return (isNear || selects(namespaceSelector, labelsOf(namespace))) && selects(labelSelector, labels);
  };
}

/** Sums by topology domain. A domain is a topology key and one of its values. */
class Domains {
  readonly #sums = new Map<string, Map<string, number>>();

  get isEmpty(): boolean {
    return this.#sums.size === 0;
  }

  /** Adds to the node's domain. A node without the topology key has no domain. */
  add(view: NodeView, { topologyKey }: Term, amount: number): void {
    const domain = domainOf(view, topologyKey);
    if (domain === undefined) return;
    const sums = this.#sums.get(topologyKey) ?? new Map<string, number>();
    sums.set(domain, (sums.get(domain) ?? 0) + amount);
    this.#sums.set(topologyKey, sums);
  }

  at(view: NodeView, { topologyKey }: Pick<Term, "topologyKey">): number {
    return this.#sums.get(topologyKey)?.get(domainOf(view, topologyKey) ?? "") ?? 0;
  }

  /** The sum over all of the node's domains. */
  near(view: NodeView): number {
    let sum = 0;
    for (const topologyKey of this.#sums.keys()) sum += this.at(view, { topologyKey });
    return sum;
  }

  isNear(view: NodeView): boolean {
    return this.near(view) > 0;
  }
}
