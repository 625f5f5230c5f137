/** Chooses the name constraints of the internal CA. See acme/DESIGN.md. */
import { addressDomainOf, addressInHost } from "../../wherry_api/networking/apps_domain.ts";
import { type CaDomains, caDomainOf } from "../../wherry_api/networking/ca_domains.ts";

/** No public site has such a name, so every CA permits them from the start. */
export const localDomains = ["home.arpa", "internal", "local", "localhost", "lan", "home", "test", "example"];

/** Their subdomains belong to everybody, although the Public Suffix List does not say so. */
const wildcardDnsServices = ["sslip.io", "nip.io", "traefik.me"];

/** The CA's certificate is part of every handshake. */
const maxDomains = 500;

/** The CA cannot permit a host. The message is for the host's owner. */
export class CaConstraintError extends Error {
  override readonly name = "CaConstraintError";
}

/** Returns the domains that the CA needs for the hosts, in addition to `permitted`. */
export async function missingDomains(permitted: CaDomains["domains"], hosts: readonly string[]): Promise<string[]> {
  const outside = hosts.filter((host) => caDomainOf(permitted, host) === undefined);
  const missing = [...new Set(await Promise.all(outside.map(ownDomainOf)))];
  if (missing.length > 0 && permitted.length + missing.length > maxDomains)
    throw new CaConstraintError(
      `the internal CA cannot permit ${missing.join(", ")}, because it takes at most ${maxDomains} domains. Use a name under home.arpa, or a public certificate`,
    );
  return missing;
}

/** Returns the registrable domain, so that the owner's later names under it need no new CA certificate. */
async function ownDomainOf(host: string): Promise<string> {
  const name = host.replace(/^\*\./, "");
  const address = addressInHost(name);
  if (address !== undefined && name.endsWith(addressDomainOf(address))) return addressDomainOf(address);
  // The list is large, and is needed only for a new domain.
  const { parse } = await import("tldts");
  const { domain, isIcann, isPrivate } = parse(name, { allowPrivateDomains: true, validateHostname: false });
  const isPublicSuffix = domain === null && (isIcann || isPrivate);
  if (isPublicSuffix || wildcardDnsServices.includes(name))
    throw new CaConstraintError(
      `the internal CA does not sign ${host}, because ${name} is a public suffix, under which other people have their sites. Use a name under a domain of your own`,
    );
  return domain === null || wildcardDnsServices.includes(domain) ? name : domain;
}
