/** Resolves the target of pods/proxy, services/proxy and nodes/proxy. */

import { badRequest } from "../../../kinds/meta/status_error.ts";
import { formatIp, parseIp } from "../../../lib/ip.ts";
import { arrayAt, recordAt, stringAt } from "../codec/json_value.ts";
import type { HttpOptions } from "../options.ts";
import type { ResourceRequest } from "../resource_routes.ts";
import { noEndpointsError, ObjectReader, serviceEndpoints } from "./service_endpoints.ts";

/** The name segment of a proxy URL: "web", "web:8080" or "https:web:8443". A Service's port may be a name. */
export interface ProxyName {
  readonly scheme: "http" | "https";
  readonly name: string;
  readonly port: string;
}

export function parseProxyName(text: string): ProxyName | undefined {
  const parts = text.split(":");
  const [scheme, name = "", port = ""] = parts.length === 3 ? parts : ["", ...parts];
  const isKnownScheme = scheme === "" || scheme === "http" || scheme === "https";
  if (!isKnownScheme || name === "" || parts.length > 3) return undefined;
  return { scheme: scheme === "https" ? "https" : "http", name, port };
}

/**
 * The destination of a proxied request: either an origin such as "http://10.42.0.7:8080", or the kubelet API of the
 * named node.
 */
export type ProxyTarget = { readonly origin: string } | { readonly kubeletNodeName: string };

/**
 * Resolves a proxy URL to its destination. `randomFraction` is a random number from 0 to 1 that selects among a
 * Service's endpoints. Throws StatusError with Kubernetes' messages.
 */
export async function proxyTarget(
  options: HttpOptions,
  { path }: Pick<ResourceRequest, "path">,
  randomFraction: number,
): Promise<ProxyTarget> {
  const { plural, namespace = "", name: text = "" } = path;
  const proxyName = parseProxyName(text);
  if (!proxyName) throw badRequest(`invalid ${plural.slice(0, -1)} request ${JSON.stringify(text)}`);
  const reader = new ObjectReader(options.core, namespace);
  if (plural === "pods") return podOrigin(await reader.get("", "pods", proxyName.name), proxyName);
  if (plural === "services") return serviceOrigin(reader, proxyName, randomFraction);
  const node = await reader.get("", "nodes", proxyName.name);
  if (proxyName.port === "" || proxyName.port === "10250") return { kubeletNodeName: proxyName.name };
  const addresses = arrayAt(recordAt(node, "status"), "addresses");
  const nodeAddress = addresses.find((each) => stringAt(each, "type") === "InternalIP") ?? addresses[0];
  return { origin: originOf(proxyName.scheme, stringAt(nodeAddress, "address"), proxyName.port) };
}

/**
 * Returns the pod's origin. If the URL has no port, the first container port is used. If the pod declares no port
 * either, the scheme's default port is used.
 */
function podOrigin(pod: unknown, { scheme, port }: ProxyName): ProxyTarget {
  const ports = arrayAt(recordAt(pod, "spec"), "containers").flatMap((container) => arrayAt(container, "ports"));
  const firstPort = recordAt({ port: ports[0] }, "port").containerPort;
  const targetPort = port !== "" ? port : typeof firstPort === "number" ? String(firstPort) : "";
  return { origin: originOf(scheme, stringAt(recordAt(pod, "status"), "podIP"), targetPort) };
}

/**
 * Picks one of the Service's ready pods. As in Kubernetes, endpoints that do not belong to a pod are skipped. Without
 * this rule, a user who can write endpoints could reach any address that this server can reach.
 */
async function serviceOrigin(
  reader: ObjectReader,
  { name, scheme, port }: ProxyName,
  randomFraction: number,
): Promise<ProxyTarget> {
  for (const { address, port: targetPort, podName } of await serviceEndpoints(reader, name, port, randomFraction)) {
    if (podName === undefined) continue;
    const pod = await reader.get("", "pods", podName).catch(() => undefined);
    const ips = arrayAt(recordAt(pod, "status"), "podIPs").map((each) => stringAt(each, "ip"));
    if (ips.includes(address)) return { origin: originOf(scheme, address, targetPort) };
  }
  throw noEndpointsError(name);
}

/** As in Kubernetes, loopback, link-local, unspecified and multicast addresses are not proxied. */
const forbiddenAddresses = /^(127\.|169\.254\.|0\.|22[4-9]\.|23\d\.|255\.|::1?$|fe[89ab]|ff)/;

/**
 * Whether the proxy may connect to this address. The address is normalized first, because "0:0:0:0:0:0:0:1" and
 * "::ffff:127.0.0.1" are also loopback. Hostnames are rejected, because they could resolve to any address.
 */
function isAllowedAddress(address: string): boolean {
  const ip = parseIp(address);
  if (ip === undefined) return false;
  const isMapped = ip.family === "IPv6" && ip.value >> 32n === 0xffffn;
  const unmappedIp = isMapped ? ({ family: "IPv4", value: ip.value & 0xffff_ffffn } as const) : ip;
  return !forbiddenAddresses.test(formatIp(unmappedIp));
}

function originOf(scheme: string, address: string, port: string): string {
  if (!isAllowedAddress(address)) throw badRequest("address not allowed");
  if (port !== "" && !(/^\d{1,5}$/.test(port) && Number(port) >= 1 && Number(port) <= 65535))
    throw badRequest(`invalid port ${JSON.stringify(port)}: must be a number from 1 to 65535`);
  return `${scheme}://${address.includes(":") ? `[${address}]` : address}${port === "" ? "" : `:${port}`}`;
}
