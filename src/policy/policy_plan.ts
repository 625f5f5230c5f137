/**
 * Computes this node's nftables rules from NetworkPolicies, pods and namespaces, without any I/O. DESIGN.md describes
 * how the rules are organized.
 */

import { labelMatcher, requirementsOf } from "../kinds/meta/label_selector.ts";
import type { LabelSelector } from "../kinds/meta/meta.ts";
import type { NetworkPolicy, NetworkPolicyPeer, NetworkPolicySpec } from "../kinds/networking/network_policy.ts";
import type { DeepReadonly } from "../kinds/schema.ts";
import { limitsOf } from "../wherry_api/access/limits.ts";
import { isLimitsPolicy } from "../wherry_api/access/names.ts";
import { type QuarantineScope, quarantineScopeOf } from "../wherry_api/storage/quarantine.ts";
import { blockedDnsProtocols } from "./dns_access.ts";
import { enforcedPolicies } from "./generated_policies.ts";
import { type Frontend, type ProxyInputs, proxyNftRules } from "./ingress_proxy.ts";
import { publishedPortRules, recordingRules, refusalsSet, refusalsSetName } from "./limits_rules.ts";
import type { NodeNetwork, PolicySet, PolicyView } from "./policy_view.ts";
import { type Direction, type NftSetProvider, nftRulesFor, type PolicyRule, peerKey, shortHash } from "./rule_text.ts";

type Labels = Readonly<Record<string, string>>;

/** The fields of a pod that policies depend on. Only pods with their own IP address are included. */
export interface PolicyPod {
  readonly namespace: string;
  readonly labels: Labels;
  readonly address: string;
  readonly ports: readonly NamedPort[];
  /**
   * Whether the pod runs on this node. Egress rules are enforced only for local pods, and ingress rules for all pods.
   */
  readonly isLocal: boolean;
}

export interface NamedPort {
  readonly name: string;
  /** In lower case, such as "tcp". */
  readonly protocol: string;
  readonly port: number;
}

export interface PolicyInputs {
  readonly node: NodeNetwork;
  /** The cluster DNS address, if the nodes serve DNS. */
  readonly clusterDns?: string | undefined;
  readonly serviceCidr?: string | undefined;
  /**
   * The addresses and ports on which the ingress proxy serves Ingresses and Gateways. If this is absent, no egress
   * rules are generated for traffic to the proxy.
   */
  readonly frontends?: readonly Frontend[] | undefined;
  readonly policies: readonly DeepReadonly<NetworkPolicy>[];
  readonly pods: readonly PolicyPod[];
  /** Labels by namespace name. */
  readonly namespaces: ReadonlyMap<string, Labels>;
}

const directions: readonly Direction[] = ["ingress", "egress"];

export function buildPolicyView(inputs: PolicyInputs): PolicyView {
  const { node, clusterDns, serviceCidr, frontends, policies, pods, namespaces } = inputs;
  const proxy = frontends && { clusterCidr: node.clusterCidr, frontends, namespaces };
  const podSets = new PodSets(pods, namespaces);
  const chains = new Map<string, readonly string[]>();
  const verdicts = { ingress: new Map<string, string>(), egress: new Map<string, string>() };
  const selfPairs = new Map<string, string>();
  const blockedDns = new Map<string, string>();
  const byNamespace = Map.groupBy(policies.map(parsePolicy), ({ namespace }) => namespace);
  // The quarantine of kube-system stands for the cluster, so it also covers the namespaces that are added later.
  const practice = (byNamespace.get("kube-system") ?? []).filter(
    ({ policy }) => quarantineScopeOf(policy) === "practice",
  );
  /** Chain names by direction and policy list, so that pods with the same policies share a chain. */
  const chainByPolicies = new Map<string, string>();
  /** With `next`, a packet that the policies allow must pass that chain too. */
  const addChain = (direction: Direction, selectingPolicies: PolicyInputs["policies"], next?: string): string => {
    const limits = direction === "egress" ? limitsIn(selectingPolicies) : [];
    const allowing = [
      ...selectingPolicies.flatMap((policy) => nftRulesOfPolicy(direction, policy, podSets, proxy)),
      ...limits.flatMap((one) => publishedPortRules(one, [node.clusterCidr, serviceCidr ?? []].flat(), podSets)),
    ];
    const rules = new Set(
      next === undefined ? allowing : allowing.map((one) => one.replace(/return$/, `goto ${next}`)),
    );
    const ordered = [...[...rules].sort(), ...limits.flatMap(({ namespace }) => recordingRules(namespace))];
    const name = `${direction}_${shortHash(ordered.join("\n"))}`;
    chains.set(name, [...ordered, "drop"]);
    return name;
  };
  for (const pod of pods) {
    const selectingPolicies = [...(byNamespace.get(pod.namespace) ?? []), ...practice].filter(({ matches }) =>
      matches(pod.labels),
    );
    for (const direction of pod.isLocal ? directions : (["ingress"] as const)) {
      const applicablePolicies = selectingPolicies.filter((policy) => policy[direction]);
      if (applicablePolicies.length === 0) continue;
      // An app's limits do not add to its other policies, which its users can write: a packet must pass both.
      const limits = applicablePolicies.map(({ policy }) => policy).filter(isLimitsPolicy);
      const others = applicablePolicies.map(({ policy }) => policy).filter((policy) => !limits.includes(policy));
      // A quarantine takes the place of the other policies, which would add to it. That of a copy is the narrower one.
      const quarantine = quarantineIn(others, "copy") ?? quarantineIn(others, "practice");
      const policiesToEnforce = quarantine === undefined ? enforcedPolicies(others) : [quarantine];
      const addChains = () => {
        const own = policiesToEnforce.length === 0 ? undefined : addChain(direction, policiesToEnforce);
        return own !== undefined && limits.length === 0 ? own : addChain(direction, limits, own);
      };
      const key = `${direction} ${applicablePolicies.map(({ index }) => index).join()}`;
      const chain = chainByPolicies.get(key) ?? addChains();
      chainByPolicies.set(key, chain);
      verdicts[direction].set(pod.address, `jump ${chain}`);
      if (direction === "egress" && clusterDns !== undefined && policiesToEnforce.length > 0)
        for (const protocol of blockedDnsProtocols(policiesToEnforce, clusterDns, namespaces))
          blockedDns.set(`${pod.address} . ${protocol}`, "");
      selfPairs.set(`${pod.address} . ${pod.address}`, "");
    }
  }
  const sets = new Map<string, PolicySet>(podSets.sets);
  for (const direction of directions)
    sets.set(direction, { type: "ipv4_addr : verdict", elements: verdicts[direction] });
  // The nft set "selves" lets a pod reach its own IP. The nft set "nameless" lists the pods and protocols for which DNS
  // is blocked.
  sets.set("selves", { type: "ipv4_addr . ipv4_addr", elements: selfPairs });
  sets.set("nameless", { type: "ipv4_addr . inet_proto", elements: blockedDns });
  // These exist without a local pod too, so that they outlast a deploy.
  for (const { namespace } of limitsIn(policies)) sets.set(refusalsSetName(namespace), refusalsSet);
  return { node, sets, chains };
}

const quarantineIn = (policies: PolicyInputs["policies"], scope: QuarantineScope) =>
  policies.find((policy) => quarantineScopeOf(policy) === scope);

const limitsIn = (policies: PolicyInputs["policies"]) =>
  policies.filter(isLimitsPolicy).map((policy) => limitsOf(policy.metadata?.namespace ?? "", policy));

function parsePolicy(policy: DeepReadonly<NetworkPolicy>, index: number) {
  const { metadata, spec } = policy;
  return {
    policy,
    index,
    namespace: metadata?.namespace ?? "",
    matches: matcherOf(spec?.podSelector),
    ingress: restrictsDirection(spec, "ingress"),
    egress: restrictsDirection(spec, "egress"),
  };
}

/** Whether the policy applies to this direction. If `policyTypes` is absent, Kubernetes' default applies. */
export function restrictsDirection(spec: DeepReadonly<NetworkPolicySpec> = {}, direction: Direction): boolean {
  const { policyTypes = [], egress = [] } = spec;
  if (policyTypes.length === 0) return direction === "ingress" || egress.length > 0;
  return policyTypes.includes(direction === "ingress" ? "Ingress" : "Egress");
}

export function rulesOf(spec: DeepReadonly<NetworkPolicySpec> = {}, direction: Direction): PolicyRule[] {
  return direction === "ingress"
    ? (spec.ingress ?? []).map(({ from: peers = [], ports = [] }) => ({ peers, ports }))
    : (spec.egress ?? []).map(({ to: peers = [], ports = [] }) => ({ peers, ports }));
}

function nftRulesOfPolicy(
  direction: Direction,
  { metadata, spec }: DeepReadonly<NetworkPolicy>,
  sets: NftSetProvider,
  proxy: ProxyInputs | undefined,
): string[] {
  const namespace = metadata?.namespace ?? "";
  return rulesOf(spec, direction).flatMap((rule) => [
    ...nftRulesFor(direction, rule, namespace, sets),
    ...(direction === "egress" && proxy !== undefined ? proxyNftRules(rule, namespace, proxy) : []),
  ]);
}

/** An absent or empty selector matches everything. */
function matcherOf(selector: DeepReadonly<LabelSelector> | undefined): (labels: Labels) => boolean {
  return labelMatcher(requirementsOf(selector) ?? []);
}

/** Builds the nft sets that rules refer to, each only once. */
class PodSets implements NftSetProvider {
  readonly sets = new Map<string, PolicySet>();
  readonly #pods: ReadonlyMap<string, readonly PolicyPod[]>;
  readonly #namespaces: PolicyInputs["namespaces"];

  constructor(pods: readonly PolicyPod[], namespaces: PolicyInputs["namespaces"]) {
    this.#pods = Map.groupBy(pods, ({ namespace }) => namespace);
    this.#namespaces = namespaces;
  }

  setNameForPeer(peer: DeepReadonly<NetworkPolicyPeer>, namespace: string): string {
    const name = `pods_${shortHash(peerKey(peer, namespace))}`;
    if (this.sets.has(name)) return name;
    const elements = new Map<string, string>();
    const matches = matcherOf(peer.podSelector);
    for (const peerNamespace of this.#selectedNamespaces(peer, namespace))
      for (const { address, labels } of this.#pods.get(peerNamespace) ?? [])
        if (matches(labels)) elements.set(address, "");
    this.sets.set(name, { type: "ipv4_addr", elements });
    return name;
  }

  #selectedNamespaces({ namespaceSelector }: DeepReadonly<NetworkPolicyPeer>, namespace: string): string[] {
    if (namespaceSelector === undefined) return [namespace];
    const matches = matcherOf(namespaceSelector);
    return [...this.#namespaces].filter(([, labels]) => matches(labels)).map(([name]) => name);
  }

  setNameForPort(protocol: string, name: string): string {
    const setName = `port_${protocol}_${name}`;
    if (this.sets.has(setName)) return setName;
    const elements = new Map<string, string>();
    for (const pods of this.#pods.values())
      for (const { address, ports } of pods)
        for (const port of ports)
          if (port.protocol === protocol && port.name === name) elements.set(`${address} . ${port.port}`, "");
    this.sets.set(setName, { type: "ipv4_addr . inet_service", elements });
    return setName;
  }
}
