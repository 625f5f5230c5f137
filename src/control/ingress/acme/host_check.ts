/**
 * Decides how the CA is to validate a host, or why it cannot. The messages name no zone, because `certificateStatus`
 * would take its name for that of another host.
 */

import { describeError } from "../../../env/log.ts";
import { matchesHost } from "../../../ingress/certificates.ts";
import { hostLocalNodeIp } from "../../../lib/node_ipv6.ts";
import { allowsNamespace, type DnsZone, zoneOf } from "../../../wherry_api/networking/dns_zones.ts";
import type { RelayInfo } from "../../../wherry_api/networking/relay.ts";
import { type CertificateSpec, foreignAddresses, isIpv6, isPrivate } from "../certificate_plan.ts";
import { type ChallengeOptions, destinationOf } from "./http_challenges.ts";
import { checkRelayedHost } from "./relayed_host.ts";
import type { HostCheck } from "./validation.ts";

type Requester = Pick<CertificateSpec, "namespace" | "overlappingWildcards">;

interface CheckOptions extends ChallengeOptions {
  readonly zones: readonly DnsZone[];
  readonly relay: RelayInfo;
  resolveHost(host: string): Promise<readonly string[]>;
}

/** Returns the zone for the host's DNS challenge, or else a clause that says why the namespace has none. */
export function zoneForChallenge(zones: readonly DnsZone[], requester: Requester, host: string): DnsZone | string {
  const { namespace, overlappingWildcards } = requester;
  const zone = zoneOf(zones, host);
  if (zone === undefined) return 'an administrator must add its DNS zone with "wherry set dns-zone"';
  const coveredZones = zones.filter(({ name }) => matchesHost([host], name));
  if (![zone, ...coveredZones].every((one) => allowsNamespace(one, namespace)))
    return `the namespace "${namespace}" may not use its DNS zone. An administrator can allow that with "wherry set dns-zone ZONE --namespaces"`;
  if (overlappingWildcards.includes(host) && zone.namespaces.join() !== namespace)
    return `it covers a domain of another namespace. Use a wildcard that does not, or ask an administrator to allow only "${namespace}" to use its DNS zone`;
  return zone;
}

export async function checkHost(options: CheckOptions, requester: Requester, host: string): Promise<HostCheck> {
  const zone = zoneForChallenge(options.zones, requester, host);
  if (typeof zone !== "string") return { zone, addresses: [] };
  if (host.startsWith("*.")) return { problem: `${host} is a wildcard, which needs the DNS challenge: ${zone}` };
  const dnsAdvice = `If the internet cannot reach this cluster, the domain needs the DNS challenge: ${zone}`;
  return checkAddresses(options, host, dnsAdvice).catch((error: unknown) => ({ problem: describeError(error) }));
}

async function checkAddresses(options: CheckOptions, host: string, dnsAdvice: string): Promise<HostCheck> {
  const nodeAddresses = [...new Set(options.nodes().flatMap(({ allAddresses }) => allAddresses))]
    .filter((address) => address !== hostLocalNodeIp)
    .sort();
  const addresses = await options.resolveHost(host);
  const relayed = await checkRelayedHost(options, options.relay, { host, addresses });
  if (relayed !== undefined) return relayed;
  const mayBePrivate = zoneOf(options.zones, host) !== undefined || [...nodeAddresses, ...addresses].some(isPrivate);
  const adviceIfPrivate = mayBePrivate ? [dnsAdvice] : [];
  if (addresses.length === 0) {
    const type = nodeAddresses.length > 0 && nodeAddresses.every(isIpv6) ? "AAAA" : "A";
    const problem = `${host} has no address in DNS yet: create an ${type} record that points to your server (${nodeAddresses.join(", ")})`;
    return { problem: [problem, ...adviceIfPrivate].join(". "), lacksDnsRecords: true };
  }
  const foreign = foreignAddresses(addresses, nodeAddresses);
  const destination = foreign.length === 0 ? "cluster" : await destinationOf(options, host, foreign);
  if (destination === "cluster") return { addresses, advice: [dnsAdvice] };
  const mismatch = `${host} resolves to ${foreign.join(", ")}, but this cluster is at ${nodeAddresses.join(", ")}: change its A record`;
  if (destination === "otherServer") return { problem: [mismatch, ...adviceIfPrivate].join(". ") };
  // The CA may reach an address that this node cannot, such as its own floating address. It also follows a CDN's
  // redirect to HTTPS, and the challenge is served there too.
  const advice = `${mismatch}, or have that address pass /.well-known/acme-challenge/ on to port 80`;
  return { addresses, isUnproven: true, advice: [advice] };
}
