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
import type { Directive } from "./directives.ts";

export interface ClusterRecords {
  /** The cluster's domain: "cluster.local". */
  readonly domain: string;
  /** Where clients ask; the first is the one that pods know: "10.43.0.10". */
  readonly addresses: readonly string[];
  readonly namespaces: readonly string[];
  readonly services: readonly NamedService[];
  /** Given by people, and the nodes' own. */
  readonly hosts?: readonly HostEntry[];
  /** Rewrites of single names. They apply in every zone, if no rewrite in `rules` does. */
  readonly aliases?: readonly NameAlias[];
  readonly rules?: readonly RuleBlock[];
  /** Names that other servers than the machine's know. */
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

/** The `rewrite` and `template` directives of one server block, in their order. */
export interface RuleBlock {
  readonly zones: readonly string[];
  readonly directives: readonly Directive[];
}

/** In a zone's `servers`, stands for the host's DNS servers. */
export const hostServers = "/etc/resolv.conf";

export interface ForwardedZone {
  /** "example.com"; "." is every name. */
  readonly zone: string;
  /** "192.0.2.53:53". None: what is not known here is nowhere. */
  readonly servers: readonly string[];
}

export interface NamedService {
  readonly namespace: string;
  readonly name: string;
  /** Of type ExternalName: the name that it stands for. */
  readonly alias?: string;
  /** Further names in its namespace. A Service of that name takes precedence. */
  readonly otherNames?: readonly string[];
  /** Of a Compose service: its networks, in which it has short names (short_names.ts). */
  readonly networks?: readonly string[];
  /** Of a Compose service: its pods, ready or not. */
  readonly pods?: readonly { readonly name: string; readonly address: string }[];
  /** Its own addresses; absent: it is headless, and its endpoints' addresses stand for it. */
  readonly addresses?: readonly string[];
  readonly ports: readonly NamedPort[];
  /** Ready ones, those with the same ports together. */
  readonly endpoints: readonly EndpointGroup[];
}

export interface NamedPort {
  /** "" for the only one of a Service. */
  readonly name: string;
  /** "tcp", "udp" or "sctp" */
  readonly protocol: string;
  readonly port: number;
}

export interface EndpointGroup {
  readonly ports: readonly NamedPort[];
  readonly members: readonly NamedEndpoint[];
}

export interface NamedEndpoint {
  readonly address: string;
  /** The pod's, where its subdomain is the Service; others are named by their address. */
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
  const groups = new Map<string, { readonly slice: string; readonly group: EndpointGroup }[]>();
  const slicesOf = new Map<string, Observed<EndpointSlice>[]>();
  for (const slice of slices) {
    const { namespace = "", name, labels } = slice.metadata;
    const service = labels?.[serviceNameLabel];
    if (service === undefined) continue;
    const key = `${namespace}/${service}`;
    slicesOf.set(key, [...(slicesOf.get(key) ?? []), slice]);
    const group = groupOf(slice);
    if (group === undefined) continue;
    groups.set(key, [...(groups.get(key) ?? []), { slice: name, group }]);
  }
  const named: NamedService[] = [];
  for (const { metadata, spec } of services) {
    const { namespace = "", name } = metadata;
    if (spec.type === "ExternalName") {
      const alias = (spec.externalName ?? "").toLowerCase().replace(/\.$/, "");
      // An address is no name, though Services may say so.
      if (alias !== "" && ipFamily(alias) === undefined)
        named.push({ namespace, name, alias, ports: [], endpoints: [] });
      continue;
    }
    const addresses = (spec.clusterIPs ?? [spec.clusterIP ?? ""]).filter((address) => address !== "");
    const isHeadless = addresses[0] === "None";
    if (addresses.length === 0) continue;
    const own = groups.get(`${namespace}/${name}`) ?? [];
    const otherNames = dnsAliasesOf({ metadata });
    const networks = metadata.annotations?.[networksAnnotation];
    named.push({
      namespace,
      name,
      ...(networks ? { networks: networks.split(","), pods: podsIn(slicesOf.get(`${namespace}/${name}`) ?? []) } : {}),
      ...(otherNames.length === 0 ? {} : { otherNames }),
      ...(isHeadless ? {} : { addresses }),
      ports: portsOf(spec.ports ?? []),
      endpoints: own.sort((a, b) => (a.slice < b.slice ? -1 : 1)).map(({ group }) => group),
    });
  }
  const keyOf = ({ namespace, name }: NamedService) => `${namespace}/${name}`;
  return {
    namespaces: [...namespaces].map(({ metadata }) => metadata.name).sort(),
    services: named.sort((a, b) => (keyOf(a) < keyOf(b) ? -1 : 1)),
  };
}

function podsIn(slices: readonly Observed<EndpointSlice>[]): NonNullable<NamedService["pods"]> {
  return slices
    .flatMap(({ addressType, endpoints }) => (addressType === "IPv4" ? endpoints : []))
    .flatMap(({ addresses: [address], targetRef }) =>
      address && targetRef?.name ? { name: targetRef.name, address } : [],
    )
    .sort((a, b) => (a.name < b.name ? -1 : 1));
}

/** Undefined: nobody in it is ready. */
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
): NamedPort[] {
  return ports.map(({ name = "", protocol = "TCP", port = 0 }) => ({ name, protocol: protocol.toLowerCase(), port }));
}
