/**
 * Computes which clients may reach a pod through an Ingress or a Gateway, according to NetworkPolicies. The kernel
 * cannot enforce policies on proxied traffic, because it sees the node as the source, and the node is always allowed.
 * The ingress proxy therefore checks the client's IP against the same rules. This file does no I/O.
 */

import { matchesSelector } from "../kinds/meta/label_selector.ts";
import type { NetworkPolicyPeer, NetworkPolicyPort } from "../kinds/networking/network_policy.ts";
import type { DeepReadonly } from "../kinds/schema.ts";
import { formatIp, type IpFamily, parseIp } from "../lib/ip.ts";
import { enforcedPolicies } from "./generated_policies.ts";
import { selectedControllers, selectsPod } from "./ingress_proxy.ts";
import { type PolicyInputs, type PolicyPod, restrictsDirection, rulesOf } from "./policy_plan.ts";
import { mergeRanges, type Range } from "./ranges.ts";
import { addressBits, ipBlockRanges } from "./rule_text.ts";

/**
 * Returns the IPv4 and IPv6 CIDRs of the clients that may reach a pod's TCP port through the ingress proxy, or
 * undefined if all clients may. With `relayed`, it returns the clients that may reach a published port.
 */
export type AdmittedClientsLookup = (
  address: string,
  port: number,
  relayed?: "TCP" | "UDP",
) => readonly string[] | undefined;

type Peer = DeepReadonly<NetworkPolicyPeer>;
type Inputs = Pick<PolicyInputs, "policies" | "pods" | "namespaces">;

/** Returns a lookup that evaluates the policies on demand, for one pod and port at a time. */
export function createAdmittedClientsLookup(inputs: Inputs): AdmittedClientsLookup {
  let podsByAddress: ReadonlyMap<string, PolicyPod> | undefined;
  return (address, port, relayed) => {
    podsByAddress ??= new Map(inputs.pods.map((pod) => [pod.address, pod]));
    const pod = podsByAddress.get(address);
    if (pod === undefined) return undefined;
    const matchingPolicies = inputs.policies.filter(
      ({ metadata, spec }) =>
        metadata?.namespace === pod.namespace &&
        restrictsDirection(spec, "ingress") &&
        matchesSelector(spec?.podSelector ?? {}, pod.labels),
    );
    if (matchingPolicies.length === 0) return undefined;
    const rules = enforcedPolicies(matchingPolicies)
      .flatMap(({ spec }) => rulesOf(spec, "ingress"))
      .filter(({ ports }) => ports.length === 0 || ports.some((portSpec) => matchesPort(portSpec, pod, port, relayed)));
    const peers = rules.flatMap((rule) => rule.peers);
    // Wherry's proxy takes the place of well-known ingress controllers, such as ingress-nginx. A policy that allows the
    // pods of such a controller therefore allows all clients of the proxy.
    const selectsController = (peer: Peer) => selectedControllers(peer, pod.namespace, inputs.namespaces).length > 0;
    if (rules.some((rule) => rule.peers.length === 0) || (!relayed && peers.some(selectsController))) return undefined;
    const cidrsFor = (family: IpFamily) =>
      mergeRanges(peers.flatMap((peer) => rangesOf(peer, family, pod.namespace, inputs))).flatMap((range) =>
        rangeToCidrs(range, family),
      );
    const ipv4 = cidrsFor("IPv4");
    const ipv6 = cidrsFor("IPv6");
    // Pods have only IPv4 addresses, so a policy with "0.0.0.0/0" is meant to allow everyone. Allow IPv6 clients too,
    // unless the policies list specific IPv6 CIDRs.
    if (ipv4[0] === "0.0.0.0/0" && (ipv6.length === 0 || ipv6[0] === "::/0")) return undefined;
    return [...ipv4, ...ipv6];
  };
}

function matchesPort(
  { protocol = "TCP", port, endPort }: DeepReadonly<NetworkPolicyPort>,
  pod: PolicyPod,
  targetPort: number,
  targetProtocol = "TCP",
) {
  if (protocol !== targetProtocol) return false;
  if (typeof port === "string")
    return pod.ports.some(
      (portSpec) =>
        portSpec.protocol === protocol.toLowerCase() && portSpec.name === port && portSpec.port === targetPort,
    );
  return port === undefined || (port <= targetPort && targetPort <= (endPort ?? port));
}

function rangesOf(peer: Peer, family: IpFamily, ownNamespace: string, { pods, namespaces }: Inputs): Range[] {
  if (peer.ipBlock !== undefined) return ipBlockRanges(peer.ipBlock, family);
  return pods.flatMap((pod) => {
    const ip = selectsPod(peer, ownNamespace, namespaces, pod) ? parseIp(pod.address) : undefined;
    return ip?.family === family ? [{ from: ip.value, to: ip.value }] : [];
  });
}

/** The fewest CIDRs that cover exactly the range. */
function rangeToCidrs({ from, to }: Range, family: IpFamily): string[] {
  const cidrs: string[] = [];
  for (let value = from; value <= to;) {
    let length: number = addressBits[family];
    let size = 1n;
    while (length > 0 && value % (2n * size) === 0n && value + 2n * size - 1n <= to)
      [length, size] = [length - 1, 2n * size];
    cidrs.push(`${formatIp({ family, value })}/${length}`);
    value += size;
  }
  return cidrs;
}
