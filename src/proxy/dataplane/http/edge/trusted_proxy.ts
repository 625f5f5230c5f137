/** Reads the client information that a trusted proxy reports in `X-Forwarded-*` headers. */
import { type CidrSet, parseCidr } from "../../../../lib/cidr/cidr_set.ts";
import { formatIp } from "../../../../lib/ip.ts";
import type { PublicListener } from "../interfaces.ts";
import { type Headers, hostOf } from "../messages/fields.ts";

/** A client's address, and the port and scheme that the client connected to. */
export interface ClientOrigin {
  readonly address: string;
  readonly publicListener: PublicListener;
}

/**
 * Returns the client's address, scheme, port and host as the headers report them. Missing or invalid values fall back
 * to `peer`, which describes the connection from the trusted proxy to Wherry.
 */
export function originOf(headers: Headers, peer: ClientOrigin, trusted: CidrSet): ClientOrigin {
  const valuesOf = (name: string) => commaSeparatedValues(headers, name);
  const scheme = valuesOf("x-forwarded-proto").at(-1)?.toLowerCase();
  const hasScheme = scheme !== undefined && /^(http|ws)s?$/.test(scheme);
  const isSecure = hasScheme ? scheme.endsWith("s") : peer.publicListener.isSecure;
  // CDNs, which name themselves in CDN-Loop (RFC 8586), pass on the host and the port that a visitor claims.
  const lastUnlessCdn = (name: string) => (valuesOf("cdn-loop").length > 0 ? undefined : valuesOf(name).at(-1));
  const reportedPort = lastUnlessCdn("x-forwarded-port") ?? "";
  const hasPort = /^[1-9]\d{0,4}$/.test(reportedPort) && Number(reportedPort) <= 65_535;
  const defaultPort = hasScheme ? (isSecure ? 443 : 80) : peer.publicListener.port;
  const port = hasPort ? Number(reportedPort) : defaultPort;
  const host = lastUnlessCdn("x-forwarded-host");
  return {
    address: findClientAddress(valuesOf("x-forwarded-for"), peer.address, trusted),
    publicListener: {
      port,
      portText: String(port),
      isSecure,
      ...(host && hostOf(host) ? { forwardedHost: host } : {}),
    },
  };
}

/**
 * Finds the client in an X-Forwarded-For chain. Each proxy appends its peer's address, so the client is the last
 * address that is not a trusted proxy. Earlier entries come from the client and can be forged.
 */
function findClientAddress(chain: readonly string[], peer: string, trusted: CidrSet): string {
  let client = peer;
  for (const entry of chain.toReversed()) {
    // Some proxies add the port.
    const address = canonicalAddress(entry.replace(/^\[(.*)\](:\d+)?$/, "$1").replace(/^([\d.]+):\d+$/, "$1"));
    if (address === undefined) break;
    client = address;
    if (!trusted.has(address)) break;
  }
  return client;
}

/**
 * Normalizes an IP address, converting an IPv4-mapped address to IPv4. Returns undefined if the text is not an address.
 */
export function canonicalAddress(text: string): string | undefined {
  const ip = text.includes("/") ? undefined : parseCidr(text);
  return ip && formatIp(ip);
}

function commaSeparatedValues(headers: Headers, name: string): string[] {
  const items: string[] = [];
  for (let at = 0; at < headers.length; at += 2)
    if (headers[at] === name) items.push(...(headers[at + 1] ?? "").split(",").map((item) => item.trim()));
  return items;
}
