/** Classifies a backend host, which comes from an ExternalName Service or from a URL in an annotation. Does no I/O. */
import { formatIp, type IpNumber, parseCidr, parseIp } from "../lib/ip.ts";

export type BackendHost =
  | { readonly type: "address"; readonly address: string }
  /** A Service's DNS name. If `hostname` is set, the name refers to one pod of the Service. */
  | { readonly type: "service"; readonly namespace: string; readonly name: string; readonly hostname?: string }
  /** Any other DNS name, in lower case and without a trailing dot. */
  | { readonly type: "name"; readonly name: string }
  | { readonly type: "rejected"; readonly problem: string };

const defaultClusterDomain = "cluster.local";

/**
 * The networks that a backend must not be in. The proxy runs on the host's network, where these addresses reach the
 * node's private services or the cloud's metadata service.
 */
const forbiddenNetworks = [
  { cidr: "127.0.0.0/8", kind: "a loopback address" },
  { cidr: "::1/128", kind: "a loopback address" },
  { cidr: "0.0.0.0/8", kind: "an unspecified address" },
  { cidr: "::/128", kind: "an unspecified address" },
  { cidr: "169.254.0.0/16", kind: "a link-local address" },
  { cidr: "fe80::/10", kind: "a link-local address" },
].map(({ cidr, kind }) => ({ network: parseCidr(cidr), kind }));

/** Describes a forbidden address, such as "a loopback address". Returns undefined if the proxy may connect to it. */
export function forbiddenAddressKind(address: string): string | undefined {
  const parsed = parseIp(address);
  if (parsed === undefined) return undefined;
  const { family, value } = unwrapMappedIpv4(parsed);
  return forbiddenNetworks.find(({ network }) => {
    if (network?.family !== family) return false;
    const hostBits = BigInt((family === "IPv4" ? 32 : 128) - network.length);
    return value >> hostBits === network.value >> hostBits;
  })?.kind;
}

function unwrapMappedIpv4(ip: IpNumber): IpNumber {
  return ip.family === "IPv6" && ip.value >> 32n === 0xffffn ? { family: "IPv4", value: ip.value & 0xffffffffn } : ip;
}

/** Classifies `host`, which is a DNS name or an IP address. An IPv6 address may be in brackets. */
export function parseBackendHost(host: string, clusterDomain = defaultClusterDomain): BackendHost {
  const name = host
    .toLowerCase()
    .replace(/\.$/, "")
    .replace(/^\[(.*)\]$/, "$1");
  const ip = parseIp(name);
  if (ip !== undefined) return addressHost(formatIp(unwrapMappedIpv4(ip)));
  if (/(^|\.)localhost$/.test(name)) return rejectedHost(name, "a loopback name");
  // Reject names that end in a number, because resolvers treat "127.1", "0x7f000001" and "0177.0.0.1" as IP addresses.
  if (!/^[a-z0-9_-]+(\.[a-z0-9_-]+)*$/.test(name) || /(^|\.)(\d+|0x[0-9a-f]*)$/.test(name))
    return { type: "rejected", problem: `${JSON.stringify(host)} is neither a DNS name nor an IP address` };
  // Also accept "cluster.local", because manifests often hard-code it even if the cluster has a different domain.
  const domain = [clusterDomain.toLowerCase(), defaultClusterDomain].find((candidate) =>
    name.endsWith(`.${candidate}`),
  );
  const labels = (domain === undefined ? name : name.slice(0, -domain.length - 1)).split(".");
  const [zone, namespace, serviceOrPod, hostname, ...extraLabels] = labels.toReversed();
  if (namespace === undefined || serviceOrPod === undefined || extraLabels.length > 0) return { type: "name", name };
  if (zone === "svc")
    return { type: "service", namespace, name: serviceOrPod, ...(hostname === undefined ? {} : { hostname }) };
  const podAddress = serviceOrPod.replaceAll("-", ".");
  if (zone === "pod" && hostname === undefined && parseIp(podAddress) !== undefined) return addressHost(podAddress);
  return { type: "name", name };
}

function addressHost(address: string): BackendHost {
  const kind = forbiddenAddressKind(address);
  return kind === undefined ? { type: "address", address } : rejectedHost(address, kind);
}

function rejectedHost(host: string, kind: string): BackendHost {
  const problem = `${host} is ${kind}, which would expose the node's private services. Use a Service or a routable address`;
  return { type: "rejected", problem };
}
