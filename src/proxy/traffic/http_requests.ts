import type { HttpState } from "../../ingress/http_state.ts";
import type { HttpMetrics } from "../http_metrics.ts";
import type { ProxyLink } from "../state.ts";

/**
 * Wraps the link to the proxy process. Whenever a proxy state is applied, `observe` is called with its HTTP
 * configuration.
 */
export function withHttpObserver(link: ProxyLink, observe: (http: HttpState | undefined) => void): ProxyLink {
  return {
    apply(state) {
      observe(state.http);
      return link.apply(state);
    },
    status: async () => (await link.status?.()) ?? {},
    httpMetrics: async () => (await link.httpMetrics?.()) ?? {},
  };
}

export interface ServiceHttpTotals {
  readonly requests: number;
  readonly bytes: number;
}

/**
 * Returns the HTTP request and byte totals since the proxy started, by "namespace/service". A route's totals are
 * divided among its Services in proportion to their weights.
 */
export function requestsByService(
  http: HttpState | undefined,
  metrics: Readonly<Record<string, HttpMetrics>>,
): Map<string, ServiceHttpTotals> {
  const totals = new Map<string, ServiceHttpTotals>();
  const countedRoutes = new Set<string>();
  for (const { key, backends } of (http?.listeners ?? []).flatMap(({ hosts }) =>
    hosts.flatMap(({ routes }) => routes),
  )) {
    const routeMetrics = metrics[key];
    // A route can appear on several ports, and is counted only once.
    if (routeMetrics === undefined || countedRoutes.has(key)) continue;
    countedRoutes.add(key);
    const totalWeight = backends.reduce((sum, { weight }) => sum + weight, 0);
    for (const backend of backends) {
      const service = backend.key.replace(/:[^:]*$/, "");
      const share = totalWeight === 0 ? 0 : backend.weight / totalWeight;
      const { requests, bytes } = totals.get(service) ?? { requests: 0, bytes: 0 };
      totals.set(service, {
        requests: requests + routeMetrics.requests * share,
        bytes: bytes + (routeMetrics.receivedBytes + routeMetrics.sentBytes) * share,
      });
    }
  }
  return totals;
}
