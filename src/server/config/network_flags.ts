/** The flags of `wherry up` for the pod network, Services and DNS. */
import { z } from "zod";
import { AddressPool } from "../../control/services/load_balancer_pool.ts";
import type { ForwardedZone } from "../../dns/cluster_records.ts";
import { parseUpstreamAddress } from "../../dns/upstream_address.ts";
import type { HttpSettings } from "../../ingress/http_settings.ts";
import { dnsSubdomainProblems } from "../../kinds/machinery/names.ts";
import { cidrsOverlap, parseIpv4 } from "../../lib/ipv4.ts";
import { type PodNetworkMode, podNetworkModes } from "../../node/network/pod_network_mode.ts";
import { ingressFlagSchemas, ingressSettingsOf } from "./ingress_flags.ts";
import { ConfigError, dnsNameSchema, ipv4, type Setting, stringList } from "./settings.ts";

export const networkFlags: readonly Setting[] = [
  { name: "cluster-cidr", value: "CIDR", help: "IP range for pods", default: "10.42.0.0/16" },
  { name: "service-cidr", value: "CIDR", help: "IP range for the ClusterIPs of Services", default: "10.43.0.0/16" },
  { name: "service-node-port-range", value: "A-B", help: "Port range for NodePort Services", default: "30000-32767" },
  {
    name: "cluster-dns",
    value: "IP",
    help: "ClusterIP of the cluster's DNS server",
    defaultDescription: "the tenth address of --service-cidr",
  },
  { name: "cluster-domain", value: "NAME", help: "DNS domain of the cluster", default: "cluster.local" },
  {
    name: "dns-forward",
    value: "ZONE=IP",
    help: "Forward DNS queries for ZONE to this server, such as corp.example=192.0.2.53:5353",
  },
  {
    name: "pod-network",
    value: "MODE",
    help: "Transport for pod traffic between nodes: auto, routes, vxlan or wireguard; auto uses WireGuard between public addresses and otherwise VXLAN, but keeps the paths between nodes that an earlier release added",
    default: "auto",
  },
  {
    name: "load-balancer-pool",
    value: "RANGES",
    help: "IPs for LoadBalancer Services, such as 192.0.2.100-192.0.2.120,192.0.2.128/28; must be the same on every server",
    defaultDescription: "the node IPs",
  },
];

/** Returns a schema for an IPv4 network whose host bits are zero, and whose prefix length is within `prefixLengths`. */
function networkSchema(prefixLengths: { readonly from: number; readonly to: number }) {
  return z.string().refine(
    (text) => {
      const match = /^(\d+)\.(\d+)\.(\d+)\.(\d+)\/(\d+)$/.exec(text);
      if (!match) return false;
      const address = parseIpv4(match.slice(1, 5).join("."), { allowLeadingZeros: true });
      const prefix = Number(match[5]);
      if (address === undefined || prefix < prefixLengths.from || prefix > prefixLengths.to) return false;
      return address % 2 ** (32 - prefix) === 0;
    },
    {
      error: `must be an IPv4 network with zero host bits and a prefix of /${prefixLengths.from} to /${prefixLengths.to}`,
    },
  );
}

const forwardedZoneSchema = z.string().transform((text, context) => {
  const [zone = "", server = "", ...extraParts] = text.split("=").map((part) => part.trim());
  const address = parseUpstreamAddress(server);
  if (
    address !== undefined &&
    extraParts.length === 0 &&
    (zone === "." || dnsSubdomainProblems(zone.toLowerCase()).length === 0)
  )
    return { zone: zone.toLowerCase(), servers: [address] };
  context.addIssue("must be ZONE=IP or ZONE=IP:PORT, as in corp.example=192.0.2.53; ZONE may be . for all names");
  return z.NEVER;
});

const addressPoolSchema = stringList.transform((parts, context) => {
  const pool = parts.length === 0 ? undefined : AddressPool.parse(parts);
  if (pool !== undefined) return pool;
  context.addIssue("must be ranges or networks of IPv4 addresses, as in 192.0.2.100-192.0.2.120,192.0.2.128/28");
  return z.NEVER;
});

export const networkFlagSchemas = {
  "cluster-cidr": networkSchema({ from: 8, to: 22 }).default("10.42.0.0/16"),
  "service-cidr": networkSchema({ from: 12, to: 24 }).default("10.43.0.0/16"),
  "service-node-port-range": z
    .string()
    .regex(/^\d+-\d+$/, "must be two ports, as in 30000-32767")
    .transform((text) => {
      const [from = 0, to = 0] = text.split("-").map(Number);
      return { from, to };
    })
    .refine(({ from, to }) => from >= 1 && to <= 65535 && from < to, "must be an ascending range within 1-65535")
    .default({ from: 30000, to: 32767 }),
  "cluster-dns": ipv4.optional(),
  "dns-forward": stringList.pipe(z.array(forwardedZoneSchema)).default([]),
  "pod-network": z.enum(podNetworkModes, { error: `must be ${podNetworkModes.join(", ")}` }).default("auto"),
  "load-balancer-pool": addressPoolSchema.optional(),
  "cluster-domain": dnsNameSchema.default("cluster.local"),
  ...ingressFlagSchemas,
};

const FlagValues = z.object(networkFlagSchemas);

export interface NetworkSettings {
  readonly clusterCidr: string;
  readonly serviceCidr: string;
  readonly nodePortRange: { readonly from: number; readonly to: number };
  /** The ClusterIP of the cluster's DNS server, within `serviceCidr`. */
  readonly clusterDns: string;
  /** DNS zones that are forwarded to specific servers instead of the host's resolvers. */
  readonly dnsForward: readonly ForwardedZone[];
  readonly podNetwork: PodNetworkMode;
  /** The addresses for LoadBalancer Services. If undefined, they use the node IPs. */
  readonly loadBalancerPool: AddressPool | undefined;
  readonly clusterDomain: string;
  readonly ingress: HttpSettings;
}

/** Converts the flag values into network settings. Throws ConfigError if they are invalid. */
export function networkSettingsOf(
  values: z.infer<typeof FlagValues>,
  sourceOf: (name: string) => string,
): NetworkSettings {
  const clusterCidr = values["cluster-cidr"];
  const serviceCidr = values["service-cidr"];
  if (cidrsOverlap(clusterCidr, serviceCidr)) {
    const bothRanges = `cluster-cidr ${clusterCidr} and service-cidr ${serviceCidr}`;
    throw new ConfigError(
      `${bothRanges} overlap: a pod and a Service could have the same address; choose ranges that do not overlap`,
    );
  }
  return {
    clusterCidr,
    serviceCidr,
    nodePortRange: values["service-node-port-range"],
    clusterDns: clusterDnsOf(values, sourceOf),
    dnsForward: values["dns-forward"],
    podNetwork: values["pod-network"],
    loadBalancerPool: loadBalancerPoolOf(values, sourceOf),
    clusterDomain: values["cluster-domain"],
    ingress: ingressSettingsOf(values, [clusterCidr, serviceCidr]),
  };
}

function clusterDnsOf(values: z.infer<typeof FlagValues>, sourceOf: (name: string) => string): string {
  const { "service-cidr": cidr, "cluster-dns": clusterDnsFlag } = values;
  const [network = ""] = cidr.split("/");
  // The default address is x.y.z.10. Replacing the last octet is safe: the prefix is at most /24, so that octet is 0.
  if (clusterDnsFlag === undefined) return network.replace(/\d+$/, "10");
  if (
    !cidrsOverlap(cidr, `${clusterDnsFlag}/32`) ||
    clusterDnsFlag === network ||
    clusterDnsFlag === network.replace(/\d+$/, "1")
  )
    throw new ConfigError(
      `${sourceOf("cluster-dns")} ${clusterDnsFlag} cannot be the DNS server's address: choose an address in service-cidr ${cidr} other than the first two, which are reserved`,
    );
  return clusterDnsFlag;
}

function loadBalancerPoolOf(
  values: z.infer<typeof FlagValues>,
  sourceOf: (name: string) => string,
): AddressPool | undefined {
  const pool = values["load-balancer-pool"];
  for (const name of ["cluster-cidr", "service-cidr"] as const)
    if (pool?.overlaps(values[name]))
      throw new ConfigError(
        `${sourceOf("load-balancer-pool")} ${pool} overlaps ${name} ${values[name]}, which is not reachable from outside the cluster: ` +
          "choose unused addresses on the nodes' network",
      );
  return pool;
}
