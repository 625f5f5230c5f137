/** What a node's kernel must know to isolate forks, and the pure plan that computes it. */
import type { Namespace } from "../../kinds/core/namespace.ts";
import type { Node } from "../../kinds/core/node.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Service } from "../../kinds/core/service.ts";
import type { Observed } from "../../kinds/kind.ts";
import { ipFamily } from "../../lib/ip.ts";
import { forkOf, isFork } from "../../wherry_api/storage/fork.ts";
import { type EgressDestination, egressDestinations } from "../../wherry_api/storage/fork_egress.ts";
import { policyPod } from "../policy_pod.ts";
import type { NodeNetwork } from "../policy_view.ts";

/** The host's end of a pod's veth pair, and the only source addresses that the pod may use. */
export interface PodLink {
  readonly name: string;
  /** Absent until the kubelet has reported the pod's address. The link then passes nothing. */
  readonly source?: { readonly address: string; readonly mac: string } | undefined;
}

export interface IsolatedFork {
  readonly name: string;
  /** Its pods on this node. */
  readonly links: readonly PodLink[];
  /** The addresses of its pods on all nodes. */
  readonly pods: readonly string[];
  readonly clusterIps: readonly string[];
  /** `addresses` has the CIDR of a network, and the known addresses of a hostname. */
  readonly egress: readonly (EgressDestination & { readonly addresses: readonly string[] })[];
}

export interface ForkView {
  readonly node: NodeNetwork;
  readonly clusterDns: string;
  readonly nodeAddresses: readonly string[];
  readonly forks: readonly IsolatedFork[];
}

/** The interface to the kernel and to DNS. ../real/kernel_forks.ts implements it. */
export interface ForkFirewall {
  /** Applies `view` atomically, or throws without changing anything. If `view` is undefined, removes the rules. */
  apply(view: ForkView | undefined): Promise<void>;
  /** Restores rules that another process has removed. Returns descriptions of what was missing. */
  restore(): Promise<readonly string[]>;
  /** Returns the IPv4 addresses that the DNS server has for the name, or none. Never throws. */
  resolve(name: string, server: string): Promise<readonly string[]>;
}

export interface ForkInputs extends Pick<ForkView, "node" | "clusterDns"> {
  readonly nodeName: string;
  readonly namespaces: readonly Observed<Namespace>[];
  readonly pods: readonly Observed<Pod>[];
  readonly services: readonly Observed<Service>[];
  readonly nodes: readonly Observed<Node>[];
  /** The forks' pods that the kubelet has given an address, by UID. */
  readonly attached: ReadonlyMap<string, { readonly namespace: string; readonly address: string }>;
  readonly resolved: ReadonlyMap<string, readonly string[]>;
  linkOf(podUid: string, address: string | undefined): PodLink;
}

const ipv4Only = (addresses: readonly (string | undefined)[]): string[] =>
  [...new Set(addresses)].flatMap((address = "") => (ipFamily(address) === "IPv4" ? address : [])).sort();

export const addressesOfNode = ({ status }: Observed<Node>) => (status.addresses ?? []).map(({ address }) => address);

export function buildForkView(inputs: ForkInputs): ForkView {
  const { node, clusterDns, nodeName, attached, resolved } = inputs;
  const records = new Map(inputs.namespaces.filter(isFork).map((each) => [each.metadata.name, forkOf(each)]));
  const livePods = inputs.pods.filter(({ status }) => status.phase !== "Succeeded" && status.phase !== "Failed");
  // A pod can be seen before its namespace. Its fork is then allowed nothing.
  const names = new Set([
    ...records.keys(),
    ...livePods.filter(isFork).map(({ metadata }) => metadata.namespace ?? ""),
    ...[...attached.values()].map(({ namespace }) => namespace),
  ]);
  // After a reboot, a pod's status has its old address for a while. So the status of a local pod is not used, and an
  // address that pods of two namespaces report belongs to neither.
  const remotePods = livePods.flatMap((pod) => policyPod(pod, nodeName) ?? []).filter(({ isLocal }) => !isLocal);
  const isolate = (name: string): IsolatedFork => {
    const [own, foreign] = [true, false].map((isOwn) =>
      remotePods.filter(({ namespace }) => (namespace === name) === isOwn).map(({ address }) => address),
    );
    const localUids = new Set([
      ...[...attached].flatMap(([uid, { namespace }]) => (namespace === name ? uid : [])),
      ...livePods.flatMap(({ metadata, spec }) =>
        metadata.namespace === name && spec.nodeName === nodeName ? metadata.uid : [],
      ),
    ]);
    const links = [...localUids].sort().map((uid) => inputs.linkOf(uid, attached.get(uid)?.address));
    const services = inputs.services.filter(({ metadata }) => metadata.namespace === name);
    return {
      name,
      links,
      pods: ipv4Only([
        ...links.map(({ source }) => source?.address),
        ...(own ?? []).filter((address) => !foreign?.includes(address)),
      ]),
      clusterIps: ipv4Only(services.map(({ spec }) => spec.clusterIP)),
      egress: egressDestinations(records.get(name)?.allowEgress).map((each) => ({
        ...each,
        addresses: each.type === "hostname" ? ipv4Only(resolved.get(each.host) ?? []) : [each.host],
      })),
    };
  };
  const nodeAddresses = ipv4Only(inputs.nodes.flatMap(addressesOfNode));
  return { node, clusterDns, nodeAddresses, forks: [...names].sort().map(isolate) };
}
