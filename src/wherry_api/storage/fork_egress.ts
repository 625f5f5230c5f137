/** The syntax of the destinations that a fork may reach (`--allow-egress`). */
import { dnsSubdomainProblems } from "../../kinds/machinery/names.ts";
import { cidrFamily, ipFamily } from "../../lib/ip.ts";

export interface EgressDestination {
  readonly type: "address" | "network" | "hostname";
  /** "192.0.2.7", "192.0.2.0/24" or "api.example.com". */
  readonly host: string;
  /** A TCP and UDP port. If absent, every port and protocol is allowed. */
  readonly port?: number;
}

/** Every message that suggests the flag uses these words. */
export const egressAdvice =
  "--allow-egress HOST, but never for a database: the copy has production's credentials, and would change its data";

/** Takes the place of "production was not changed", which is known only of a copy that reaches nothing. */
export const egressCaveat = (allowEgress: readonly string[]): string =>
  `the copy could reach ${allowEgress.join(", ")}, and may have changed data there`;

const syntax = "use an IPv4 address, a CIDR or a hostname, with an optional port, such as smtp.example.com:587";

/** Parses `HOST[:PORT]`. The problem is a complete message. */
export function parseEgress(text: string): EgressDestination | { readonly problem: string } {
  const invalid = (why: string) => ({ problem: `invalid destination ${JSON.stringify(text)}: ${why}` });
  if (/^\[.*\]/.test(text) || (ipFamily(text) ?? cidrFamily(text)) === "IPv6")
    return invalid(`a fork has no IPv6; ${syntax}`);
  const [, name, portText] = /^([^:]+)(?::(\d+))?$/.exec(text) ?? [];
  if (name === undefined) return invalid(syntax);
  const port = portText === undefined ? {} : { port: Number(portText) };
  if (port.port === 0 || (port.port ?? 0) > 65_535) return invalid("the port must be between 1 and 65535");
  const host = name.toLowerCase().replace(/\.$|\/32$/, "");
  if (ipFamily(host) === "IPv4") return { type: "address", host, ...port };
  if (cidrFamily(host) === "IPv4") return { type: "network", host, ...port };
  if (host.includes("*")) return invalid("wildcards are not supported; name each host, or use a CIDR");
  // A name that ends in a number is a mistyped address.
  const isHostname = dnsSubdomainProblems(host).length === 0 && !/(^|\.)\d+$/.test(host);
  return isHostname ? { type: "hostname", host, ...port } : invalid(syntax);
}

/** Returns the message for the first invalid entry. */
export const egressProblem = (entries: readonly string[] = []): string | undefined =>
  entries.map(parseEgress).find((each) => "problem" in each)?.problem;

/** An invalid entry allows nothing. */
export const egressDestinations = (entries: readonly string[] = []): EgressDestination[] =>
  entries.map(parseEgress).filter((each) => "host" in each);
