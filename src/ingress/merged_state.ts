import { withConsoleHosts } from "./console_routes.ts";
import type { GatewayRoutes } from "./gateway/gateway_routes.ts";
import { compareRoutes } from "./hosts.ts";
import type { HttpHost, HttpListener, HttpRoute, HttpState } from "./http_state.ts";
import type { IngressRoutes } from "./ingress_routes.ts";
import { chooseCertificates } from "./owners/owned_certificates.ts";

/**
 * Merges the Ingress routes and the Gateway routes into one proxy state, because both use the same ports and hosts. If
 * `hasIngresses` is set, ports 80 and 443 are open even if no Gateway uses them.
 */
export function mergedState(
  { httpHosts, httpsHosts, certificates, reservedHosts, owners }: IngressRoutes,
  gateways: Pick<GatewayRoutes, "listeners" | "certificates"> &
    Partial<Pick<GatewayRoutes, "clientCertificates" | "forwardedPorts">>,
  hasIngresses: boolean,
): HttpState {
  const listeners = new Map<number, HttpListener>();
  if (hasIngresses) {
    listeners.set(80, { port: 80, tls: false, hosts: httpHosts });
    listeners.set(443, { port: 443, tls: true, hosts: httpsHosts });
  }
  for (const listener of gateways.listeners) {
    const existing = listeners.get(listener.port);
    const hosts = existing ? mergeHosts(existing.hosts, listener.hosts) : listener.hosts;
    // Reserve the console's host on every port, because a browser sends the console's cookie to all ports of that host.
    listeners.set(listener.port, {
      ...(existing ?? listener),
      ...(listener.tlsRoutes && { tlsRoutes: listener.tlsRoutes }),
      hosts: withConsoleHosts(hosts, reservedHosts, existing?.hosts ?? []),
    });
  }
  return {
    ...(gateways.forwardedPorts?.length ? { hasForwardedPorts: true } : {}),
    listeners: [...listeners.values()].sort((a, b) => a.port - b.port),
    certificates: [
      ...chooseCertificates([...certificates, ...gateways.certificates], owners),
      ...(gateways.clientCertificates ?? []),
    ],
  };
}

function mergeHosts(fromIngresses: readonly HttpHost[], fromGateways: readonly HttpHost[]): HttpHost[] {
  const hosts = new Map(fromIngresses.map((host) => [host.name, host]));
  for (const host of fromGateways) {
    const existing = hosts.get(host.name);
    if (existing === undefined) hosts.set(host.name, host);
    else hosts.set(host.name, { ...host, routes: interleaveRoutes(existing.routes, host.routes) });
  }
  return [...hosts.values()];
}

/**
 * Merges two route lists while preserving the order within each. An Ingress list can end with catch-all rules, which
 * specify no host. Sorting could move such a rule ahead of the host's own rules, and requests would then bypass the
 * access control of those rules.
 */
function interleaveRoutes(fromIngresses: readonly HttpRoute[], fromGateways: readonly HttpRoute[]): HttpRoute[] {
  const routes: HttpRoute[] = [];
  const remainingGatewayRoutes = [...fromGateways];
  for (const route of fromIngresses) {
    const insertionIndex = remainingGatewayRoutes.findIndex((other) => compareRoutes(other, route) >= 0);
    routes.push(
      ...remainingGatewayRoutes.splice(0, insertionIndex < 0 ? remainingGatewayRoutes.length : insertionIndex),
      route,
    );
  }
  return [...routes, ...remainingGatewayRoutes];
}
