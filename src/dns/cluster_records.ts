/**
 * Computes the cluster's DNS records from Services, EndpointSlices and namespaces, in the compact form that the data
 * plane stores. Pure and deterministic.
 */

import type { Namespace } from "../kinds/core/namespace.ts";
import { dnsAliasesOf, networksAnnotation } from "../kinds/core/service/annotations.ts";
import type { Service } from "../kinds/core/service.ts";
import type { EndpointSlice } from "../kinds/discovery/endpoint_slice.ts";
import type { Observed } from "../kinds/kind.ts";
import { ipFamily } from "../lib/ip.ts";
import { isMarkedAsCopy } from "../wherry_api/storage/namespace_copy.ts";
import type { Directive } from "./directives.ts";

/** No Compose file can name the result, because network names have no slash. */
const privateNetwork = (namespace: string, network: string) => `${namespace}/${network.replace(/^shared:/, "")}`;

export interface ClusterRecords {
  /** The cluster's domain: "cluster.local". */
  readonly domain: string;
  /** The DNS server's addresses. Pods use the first, such as "10.43.0.10". */
  readonly addresses: readonly string[];
  readonly namespaces: readonly string[];
  readonly services: readonly DnsService[];
  /** Host entries: the user-defined entries and the nodes' names. */
  readonly hosts?: readonly HostEntry[];
  /**
   * Each alias maps one exact name to another name, in any zone. If a rewrite in `rules` also matches the name, the
   * rewrite takes precedence.
   */
  readonly aliases?: readonly NameAlias[];
  readonly rules?: readonly RuleBlock[];
  /** Zones whose queries are forwarded to custom upstream servers instead of the host's DNS servers. */
  readonly forwards?: readonly ForwardedZone[];
}

export interface HostEntry {
  readonly address: string;
  readonly names: readonly string[];
}

export interface NameAlias {
  readonly name: string;
  readonly target: string;
}

/** The `rewrite` and `template` directives of one Corefile server block, in their order. */
export interface RuleBlock {
  readonly zones: readonly string[];
  readonly directives: readonly Directive[];
}

/** A placeholder for the host's DNS servers in a zone's `servers`. */
export const hostServersPlaceholder = "/etc/resolv.conf";

export interface ForwardedZone {
  /** The zone's name, such as "example.com". The root zone "." matches every name. */
  readonly zone: string;
  /**
   * The upstream servers, such as "192.0.2.53:53". If the list is empty, a name without a local record gets NXDOMAIN.
   */
  readonly servers: readonly string[];
}

export interface DnsService {
  readonly namespace: string;
  readonly name: string;
  /** The target of an ExternalName Service. */
  readonly alias?: string;
  /**
   * Extra DNS names for the Service in its namespace, from an annotation. An extra name is ignored if it is the real
   * name of another Service.
   */
  readonly otherNames?: readonly string[];
  /**
   * The Docker Compose networks that the service has joined. Pods in these networks can resolve it by an unqualified
   * name such as "db" (see short_names.ts). Set only for a Compose service.
   */
  readonly networks?: readonly string[];
  /** For a Compose service: its pods, whether ready or not. */
  readonly pods?: readonly { readonly name: string; readonly address: string }[];
  /** Its cluster IPs. Absent for a headless Service, which resolves to its endpoints. */
  readonly addresses?: readonly string[];
  readonly ports: readonly DnsPort[];
  /** The ready endpoints, grouped by their ports. */
  readonly endpoints: readonly EndpointGroup[];
}

export interface DnsPort {
  /** May be "" if the Service has only one port. */
  readonly name: string;
  /** "tcp", "udp" or "sctp" */
  readonly protocol: string;
  readonly port: number;
}

export interface EndpointGroup {
  readonly ports: readonly DnsPort[];
  readonly members: readonly DnsEndpoint[];
}

export interface DnsEndpoint {
  readonly address: string;
  /**
   * The pod's hostname. Set only if the pod's `subdomain` is the Service's name. An endpoint without a hostname is
   * named after its address.
   */
  readonly hostname?: string;
}

const serviceNameLabel = "kubernetes.io/service-name";

export interface RecordSources {
  readonly namespaces: Iterable<Observed<Namespace>>;
  readonly services: Iterable<Observed<Service>>;
  readonly slices: Iterable<Observed<EndpointSlice>>;
}

export function clusterRecordsOf({
  namespaces,
  services,
  slices,
}: RecordSources): Pick<ClusterRecords, "namespaces" | "services"> {
  const groupsByService = new Map<string, { readonly slice: string; readonly group: EndpointGroup }[]>();
  const slicesByService = new Map<string, Observed<EndpointSlice>[]>();
  for (const slice of slices) {
    const { namespace = "", name, labels } = slice.metadata;
    const service = labels?.[serviceNameLabel];
    if (service === undefined) continue;
    const key = `${namespace}/${service}`;
    slicesByService.set(key, [...(slicesByService.get(key) ?? []), slice]);
    const group = groupOf(slice);
    if (group === undefined) continue;
    groupsByService.set(key, [...(groupsByService.get(key) ?? []), { slice: name, group }]);
  }
  const allNamespaces = [...namespaces];
  const copies = new Set(allNamespaces.filter(isMarkedAsCopy).map(({ metadata }) => metadata.name));
  const dnsServices: DnsService[] = [];
  for (const { metadata, spec } of services) {
    const { namespace = "", name } = metadata;
    if (spec.type === "ExternalName") {
      const alias = (spec.externalName ?? "").toLowerCase().replace(/\.$/, "");
      // An ExternalName may be set to an IP address, but that is not a valid CNAME target.
      if (alias !== "" && ipFamily(alias) === undefined)
        dnsServices.push({ namespace, name, alias, ports: [], endpoints: [] });
      continue;
    }
    const addresses = (spec.clusterIPs ?? [spec.clusterIP ?? ""]).filter((address) => address !== "");
    const isHeadless = addresses[0] === "None";
    if (addresses.length === 0) continue;
    const serviceGroups = groupsByService.get(`${namespace}/${name}`) ?? [];
    const otherNames = dnsAliasesOf({ metadata });
    const networks = (metadata.annotations?.[networksAnnotation] || undefined)
      ?.split(",")
      .map((network) => (copies.has(namespace) ? privateNetwork(namespace, network) : network));
    dnsServices.push({
      namespace,
      name,
      ...(networks ? { networks, pods: podsIn(slicesByService.get(`${namespace}/${name}`) ?? []) } : {}),
      ...(otherNames.length === 0 ? {} : { otherNames }),
      ...(isHeadless ? {} : { addresses }),
      ports: portsOf(spec.ports ?? []),
      endpoints: serviceGroups.sort((a, b) => (a.slice < b.slice ? -1 : 1)).map(({ group }) => group),
    });
  }
  const keyOf = ({ namespace, name }: DnsService) => `${namespace}/${name}`;
  return {
    namespaces: allNamespaces.map(({ metadata }) => metadata.name).sort(),
    services: dnsServices.sort((a, b) => (keyOf(a) < keyOf(b) ? -1 : 1)),
  };
}

function podsIn(slices: readonly Observed<EndpointSlice>[]): NonNullable<DnsService["pods"]> {
  return slices
    .flatMap(({ addressType, endpoints }) => (addressType === "IPv4" ? endpoints : []))
    .flatMap(({ addresses: [address], targetRef }) =>
      address && targetRef?.name ? { name: targetRef.name, address } : [],
    )
    .sort((a, b) => (a.name < b.name ? -1 : 1));
}

/** Returns the slice's ports and ready endpoints, or undefined if the slice has no ready IP endpoints. */
function groupOf({ addressType, endpoints, ports }: Observed<EndpointSlice>): EndpointGroup | undefined {
  if (addressType !== "IPv4" && addressType !== "IPv6") return undefined;
  const members = endpoints
    .filter(({ conditions }) => conditions?.ready !== false)
    .flatMap(({ addresses, hostname }) => addresses.map((address) => ({ address, ...(hostname ? { hostname } : {}) })));
  return members.length === 0 ? undefined : { ports: portsOf(ports ?? []), members };
}

function portsOf(
  ports: readonly {
    readonly name?: string | undefined;
    readonly protocol?: string | undefined;
    readonly port?: number | undefined;
  }[],
): DnsPort[] {
  return ports.map(({ name = "", protocol = "TCP", port = 0 }) => ({ name, protocol: protocol.toLowerCase(), port }));
}
