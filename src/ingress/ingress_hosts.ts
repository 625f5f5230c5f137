/** Lists the hosts of Ingresses that TLSRoutes must not capture. */
import type { IngressRoutes } from "./ingress_routes.ts";
import { isChallengePath, tlsOf } from "./managed_tls.ts";

/**
 * Returns all Ingress hosts (`all`), which a wildcard TLSRoute must not capture, and the HTTPS hosts (`withTls`), which
 * no TLSRoute may capture. Hosts that an Ingress's namespace is not allowed to use are left out.
 */
export function ingressHostsOf({ served, owners, reservedHosts, certificates }: IngressRoutes) {
  const certificateHosts = new Set(certificates.flatMap(({ hosts }) => hosts));
  const all = new Set(reservedHosts);
  const withTls = new Set(reservedHosts);
  for (const ingress of served) {
    const add = (name: string, isHttps: boolean) => {
      const host = name.toLowerCase();
      if (host === "" || !owners.allows(ingress.metadata.namespace ?? "", host)) return;
      all.add(host);
      if (isHttps) withTls.add(host);
    };
    const tls = tlsOf(ingress);
    for (const { hosts = [] } of tls) for (const host of hosts) add(host, true);
    for (const { host = "", http } of ingress.spec.rules ?? []) {
      // Ignore ACME HTTP-01 solver rules. They need only port 80, and must not interrupt a TLS passthrough route while
      // its certificate is renewed.
      const hasPaths = http?.paths.some(({ path = "" }) => !isChallengePath(path)) === true;
      const isServed = hasPaths || ingress.spec.defaultBackend !== undefined;
      const hasCertificate = certificateHosts.has(host) || certificateHosts.has(host.replace(/^[^.]+/, "*"));
      add(host, isServed && (tls.length > 0 || hasCertificate));
    }
  }
  return { all: [...all], withTls };
}
