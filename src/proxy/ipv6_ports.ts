/** Decides which ports this node publishes over IPv6, and to which clients. Does no I/O. See DESIGN.md. */
import type { Pod } from "../kinds/core/pod.ts";
import { ipv4OnlyPortsOf, ipv6Annotation, ipv6ChoiceOf } from "../kinds/core/service/annotations.ts";
import type { Service } from "../kinds/core/service.ts";
import type { Observed } from "../kinds/kind.ts";
import { cidrsOverlap } from "../lib/ipv4.ts";
import type { AdmittedClients } from "./route_policies.ts";
import { sourceRangesOf } from "./source_ranges.ts";
import type { Ipv6Port, Listener } from "./state.ts";

export interface HostIpv6 {
  /** The IPv6 sockets on which host processes listen. The address "::" means all addresses. */
  readonly sockets: readonly { readonly protocol: string; readonly address: string; readonly port: number }[];
  /** Whether the owner's firewall rules filter published ports. They would not see IPv6 clients. */
  readonly hasOwnRules: boolean;
}

/** A port of the node whose Service or pod asks for IPv6. */
export interface Ipv6Request {
  readonly listener: Listener;
  readonly owner: Observed<Service> | Observed<Pod>;
  /** The source ranges of a load balancer. Undefined if it has none. */
  readonly ranges?: readonly string[] | undefined;
}

interface Owners {
  readonly nodeIp: string | undefined;
  service(key: string): Observed<Service> | undefined;
  pod(key: string): Observed<Pod> | undefined;
}

const portOf = ({ frontend, protocol }: Listener) => `${frontend.port}/${protocol}`;

/** A port of the node's IP comes first, because it has the IPv4 traffic too if a node port has the same number. */
export function ipv6Requests(listeners: readonly Listener[], owners: Owners): Ipv6Request[] {
  const atNodeIp = `/at/${owners.nodeIp}`;
  const requests = listeners.flatMap((listener): Ipv6Request[] => {
    const { key, frontend } = listener;
    if (frontend.type === "nodePort" ? key.endsWith("/all") : !key.endsWith(atNodeIp)) return [];
    const ownerKey = key.slice(0, key.indexOf(":"));
    if (key.endsWith("/host")) {
      const pod = owners.pod(ownerKey);
      return pod !== undefined && ipv6ChoiceOf(pod) !== "false" ? [{ listener, owner: pod }] : [];
    }
    const service = owners.service(ownerKey);
    if (service === undefined || ipv6ChoiceOf(service) === "false") return [];
    // An external IP is a binding to one IPv4 address.
    if (frontend.type !== "nodePort" && service.spec.type !== "LoadBalancer") return [];
    if (service.spec.selector === undefined || ipv4OnlyPortsOf(service).includes(portOf(listener))) return [];
    return [{ listener, owner: service, ranges: ipv6Among(sourceRangesOf(service)) }];
  });
  const isNodePort = ({ listener }: Ipv6Request) => Number(listener.frontend.type === "nodePort");
  return requests.sort((a, b) => isNodePort(a) - isNodePort(b));
}

const ipv6Among = (cidrs: readonly string[] | undefined) => cidrs?.filter((cidr) => cidr.includes(":"));

export interface Ipv6Plan {
  readonly ports: readonly Ipv6Port[];
  /** The ports that stay closed until their owner decides otherwise. */
  readonly closed: readonly { readonly owner: Ipv6Request["owner"]; readonly message: string }[];
}

export function planIpv6Ports(
  requests: readonly Ipv6Request[],
  host: HostIpv6,
  clusterCidr: string,
  admittedClients: AdmittedClients,
): Ipv6Plan {
  const ports: Ipv6Port[] = [];
  const closed: Ipv6Plan["closed"][number][] = [];
  const decided = new Set<string>();
  for (const { listener, owner, ranges } of requests) {
    if (decided.has(portOf(listener))) continue;
    decided.add(portOf(listener));
    const { protocol, frontend, affinitySeconds, relay } = listener;
    const obstacle = ipv6ChoiceOf(owner) === "always" ? undefined : obstacleTo(listener, host);
    if (obstacle !== undefined) {
      const message = `port ${portOf(listener)} is closed to IPv6 clients, because ${obstacle}. To open it anyway, set the annotation ${ipv6Annotation} to "always"`;
      closed.push({ owner, message });
      continue;
    }
    const keptAddresses = host.sockets.flatMap((one) =>
      one.protocol === protocol && one.port === frontend.port ? one.address : [],
    );
    // The relay connects as the node, which every policy admits. Any endpoint other than a pod, such as the first
    // address of a node's pod CIDR, could be a frontend of a restricted pod.
    const pods = listener.endpoints
      .filter(({ address }) => cidrsOverlap(clusterCidr, `${address}/32`) && !address.endsWith(".1"))
      .map((endpoint) => ({ endpoint, allowed: ipv6Among(admittedClients(endpoint.address, endpoint.port, protocol)) }))
      .filter(({ allowed }) => allowed?.length !== 0);
    if (pods.length === 0 || ranges?.length === 0 || keptAddresses.includes("::")) continue;
    const allowLists = [ranges, ...pods.map(({ allowed }) => allowed)].filter((list) => list !== undefined);
    ports.push({
      protocol,
      port: frontend.port,
      endpoints: pods.map(({ endpoint }) => endpoint),
      allowLists: [...new Map(allowLists.map((list) => [list.join(), list])).values()],
      keptAddresses: [...new Set(keptAddresses)].sort(),
      ...(affinitySeconds === undefined ? {} : { affinitySeconds }),
      ...(relay === undefined ? {} : { relay }),
    });
  }
  return { ports, closed };
}

/** Names a protection that the relay would bypass, and that Wherry cannot enforce in its place. */
function obstacleTo({ exposure, relay }: Listener, host: HostIpv6): string | undefined {
  if (host.hasOwnRules) return "this node's firewall rules in DOCKER-USER or a forward chain would not apply to them";
  if (exposure === "local" && relay?.proxyProtocol === undefined)
    return "its pods would not see their addresses, although externalTrafficPolicy is Local";
  return undefined;
}
