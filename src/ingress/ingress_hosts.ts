/** Lists the hosts of Ingresses that TLSRoutes must not capture. Pure. */
import type { IngressRoutes } from "./ingress_routes.ts";
import { isChallengePath, tlsOf } from "./managed_tls.ts";

/**
 * A wildcard TLSRoute does not get the hosts in `all`, and no TLSRoute gets those in `withTls`. An Ingress contributes
 * only the hosts that it may use.
 */
export function ingressHostsOf({ served, owners, reservedHosts, certificates }: IngressRoutes) {
  const certified = new Set(certificates.flatMap(({ hosts }) => hosts));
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
      // An HTTP-01 solver needs only port 80, and must not interrupt the passthrough whose certificate it renews.
      const hasPaths = http?.paths.some(({ path = "" }) => !isChallengePath(path)) === true;
      const isServed = hasPaths || ingress.spec.defaultBackend !== undefined;
      const hasCertificate = certified.has(host) || certified.has(host.replace(/^[^.]+/, "*"));
      add(host, isServed && (tls.length > 0 || hasCertificate));
    }
  }
  return { all: [...all], withTls };
}
