/** Lists the hosts that Ingresses use, so that TLSRoutes cannot take over their traffic. */
import type { IngressRoutes } from "./ingress_routes.ts";
import { effectiveTlsOf, isChallengePath } from "./managed_tls.ts";

/**
 * Returns the hosts of the Ingresses that Wherry serves. A host is omitted if its Ingress is in a namespace that is not
 * allowed to use the host.
 * - `all`: every host. A TLSRoute's wildcard hostname never matches these hosts.
 * - `withTls`: the hosts that are served over HTTPS. A TLSRoute cannot match these hosts, even by exact name.
 */
export function ingressHostsOf({ served, owners, reservedHosts, certificates }: IngressRoutes) {
  const certificateHosts = new Set(certificates.flatMap(({ hosts }) => hosts));
  const all = new Set(reservedHosts);
  const withTls = new Set(reservedHosts);
  for (const ingress of served) {
    const addHost = (name: string, isHttps: boolean) => {
      const host = name.toLowerCase();
      if (host === "" || !owners.allows(ingress.metadata.namespace ?? "", host)) return;
      all.add(host);
      if (isHttps) withTls.add(host);
    };
    const tls = effectiveTlsOf(ingress);
    for (const { hosts = [] } of tls) for (const host of hosts) addHost(host, /* isHttps */ true);
    for (const { host = "", http } of ingress.spec.rules ?? []) {
      // Do not count ACME HTTP-01 solver rules, which need only port 80. Otherwise, renewing a certificate would mark
      // the host as HTTPS and interrupt its TLS passthrough route.
      const hasNonChallengePaths = http?.paths.some(({ path = "" }) => !isChallengePath(path)) === true;
      const servesAppTraffic = hasNonChallengePaths || ingress.spec.defaultBackend !== undefined;
      const hasCertificate = certificateHosts.has(host) || certificateHosts.has(host.replace(/^[^.]+/, "*"));
      addHost(host, servesAppTraffic && (tls.length > 0 || hasCertificate));
    }
  }
  return { all: [...all], withTls };
}
