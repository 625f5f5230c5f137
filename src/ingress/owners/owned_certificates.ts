/** Chooses each host's certificate from those that Ingresses and Gateways offer. */
import type { HttpCertificate } from "../http_state.ts";
import type { HostOwners } from "./host_owners.ts";

export interface OfferedCertificate extends HttpCertificate {
  readonly namespace: string;
  /** The Ingress, Gateway or ListenerSet that offers the certificate, as "kind/namespace/name". */
  readonly source: string;
  /** The ID of the Gateway listener that offers the certificate. */
  readonly listener?: string;
}

/**
 * Chooses a certificate for each host. A certificate from the namespace that owns the host is preferred. Otherwise, the
 * first certificate from a namespace that may serve the host is used. In the result, exact names come before wildcards.
 */
export function chooseCertificates(offers: readonly OfferedCertificate[], owners: HostOwners): HttpCertificate[] {
  return chooseCertificatesWithOffers(offers, owners).map(({ served }) => served);
}

/** Like `chooseCertificates`, but also returns the offer that each certificate comes from. */
export function chooseCertificatesWithOffers(
  offers: readonly OfferedCertificate[],
  owners: HostOwners,
): { readonly served: HttpCertificate; readonly offer: OfferedCertificate }[] {
  const byHost = new Map<string, OfferedCertificate[]>();
  for (const offer of offers)
    for (const host of offer.hosts) {
      const list = byHost.get(host);
      if (list === undefined) byHost.set(host, [offer]);
      else list.push(offer);
    }
  const bestOffer = (host: string, candidates: readonly OfferedCertificate[] = []) =>
    candidates.find(({ namespace }) => namespace === owners.ownerOf(host)) ??
    candidates.find(({ namespace, listener }) => owners.allowsFallbackRoutes(namespace, host, listener));
  const chosen = new Map<string, OfferedCertificate>();
  for (const [host, candidates] of byHost) {
    const offer = bestOffer(host, candidates);
    if (offer !== undefined) chosen.set(host, offer);
  }
  // Several namespaces can offer a certificate for the same wildcard. A host under that wildcard gets the certificate
  // of the namespace that owns the host.
  for (const host of owners.hosts()) {
    const wildcard = host.replace(/^[^.]+/, "*");
    const offer = chosen.has(host) ? undefined : bestOffer(host, byHost.get(wildcard));
    if (offer !== undefined && offer !== chosen.get(wildcard)) chosen.set(host, offer);
  }
  const certificatesFor = (isWildcard: boolean) => {
    const entries = [...chosen].filter(([host]) => host.startsWith("*.") === isWildcard);
    return [...Map.groupBy(entries, ([, offer]) => offer)].map(([offer, hosts]) => ({
      served: { hosts: hosts.map(([host]) => host).sort(), certificate: offer.certificate, key: offer.key },
      offer,
    }));
  };
  return [...certificatesFor(/* isWildcard */ false), ...certificatesFor(/* isWildcard */ true)];
}
