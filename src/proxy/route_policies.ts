/**
 * Enforces NetworkPolicies on Ingress and Gateway routes. A client gets 403 unless the policies of the backend pods
 * admit it.
 */

import type { HttpBackend, HttpFilter, HttpRoute, HttpState } from "../ingress/http_state.ts";
import type { RestrictedFrontendIndex } from "./restricted_frontends.ts";

/** The CIDRs of the clients that may reach a pod's port, or undefined if all may (policy/admitted_clients.ts). */
export type AdmittedClients = (address: string, port: number, relayed?: "TCP" | "UDP") => readonly string[] | undefined;

export function applyRoutePolicies(
  state: HttpState,
  admittedClients: AdmittedClients,
  frontends?: RestrictedFrontendIndex,
): HttpState {
  // An endpoint is usually a pod, but it can also be a "frontend" (a Service address or node port). If a NetworkPolicy
  // restricts the pods behind a frontend, replace the frontend with those pods.
  const podsOf = ({ endpoints }: HttpBackend) =>
    endpoints.flatMap((endpoint) => frontends?.podsBehind(endpoint) ?? endpoint);
  const restrictFilter = (filter: HttpFilter): HttpFilter => {
    if (!("backend" in filter)) return filter;
    // A filter with a backend either mirrors requests or sends an authentication subrequest on the client's behalf.
    // Restrict an authentication backend like any other backend, so that the auth-url annotation cannot bypass a pod's
    // policy.
    if (filter.type !== "mirror") return { ...filter, backend: restrictBackend(filter.backend) };
    // The proxy does not check the client's IP when it mirrors a request, so mirror only to pods without a policy.
    const endpoints = podsOf(filter.backend).filter(
      ({ address, port }) => admittedClients(address, port) === undefined,
    );
    return { ...filter, backend: { ...filter.backend, endpoints } };
  };
  /**
   * Adds client IP allowlists ("sources" filters) to a backend. A request can go to any of the backend's pods, so the
   * client must be on every pod's allowlist. One pod that admits no client would thus block all requests. Such pods are
   * removed from the backend, unless no pod would remain.
   */
  const restrictBackend = (backend: HttpBackend): HttpBackend => {
    const pods = podsOf(backend).map((endpoint) => ({
      endpoint,
      allowed: admittedClients(endpoint.address, endpoint.port),
    }));
    const reachablePods = pods.filter(({ allowed }) => allowed?.length !== 0);
    const selectedPods = reachablePods.length > 0 ? reachablePods : pods;
    const sourceFilters = new Map<string, HttpFilter>();
    for (const { allowed } of selectedPods)
      if (allowed !== undefined) sourceFilters.set(allowed.join(), { type: "sources", allowed });
    const filters = [...sourceFilters.values(), ...(backend.filters ?? []).map(restrictFilter)];
    return {
      ...backend,
      endpoints: selectedPods.map(({ endpoint }) => endpoint),
      ...(filters.length > 0 ? { filters } : {}),
    };
  };
  const restrictRoute = (route: HttpRoute): HttpRoute => ({
    ...route,
    ...(route.filters === undefined ? {} : { filters: route.filters.map(restrictFilter) }),
    backends: route.backends.map(restrictBackend),
  });
  const listeners = state.listeners.map((listener) => ({
    ...listener,
    hosts: listener.hosts.map((host) => ({ ...host, routes: host.routes.map(restrictRoute) })),
    ...(listener.tlsRoutes && {
      tlsRoutes: listener.tlsRoutes.map((route) => ({ ...route, backends: route.backends.map(restrictBackend) })),
    }),
  }));
  return { ...state, listeners, ...(frontends && { restrictedFrontends: frontends.forProxy }) };
}
