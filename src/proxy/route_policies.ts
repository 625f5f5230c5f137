/** Restricts each route to the clients that the NetworkPolicies of its pods admit. Others get 403. Pure. */

import type { HttpBackend, HttpFilter, HttpRoute, HttpState } from "../ingress/http_state.ts";
import type { Frontends } from "./restricted_frontends.ts";

/** The IPv4 and IPv6 CIDRs of the clients that may reach a pod's port, or undefined if all may. */
export type AdmittedClients = (address: string, port: number) => readonly string[] | undefined;

export function applyRoutePolicies(state: HttpState, admitted: AdmittedClients, frontends?: Frontends): HttpState {
  const podsOf = ({ endpoints }: HttpBackend) =>
    endpoints.flatMap((endpoint) => frontends?.podsBehind(endpoint) ?? endpoint);
  const restrictFilter = (filter: HttpFilter): HttpFilter => {
    if (!("backend" in filter)) return filter;
    // An authentication subrequest is sent on the client's behalf, so auth-url cannot bypass a pod's policy.
    if (filter.type !== "mirror") return { ...filter, backend: restrictBackend(filter.backend) };
    // A mirrored request has no client to check.
    const endpoints = podsOf(filter.backend).filter(({ address, port }) => admitted(address, port) === undefined);
    return { ...filter, backend: { ...filter.backend, endpoints } };
  };
  /** A request can go to any pod, so every pod must admit the client. Pods that admit no client are left out. */
  const restrictBackend = (backend: HttpBackend): HttpBackend => {
    const all = podsOf(backend).map((endpoint) => ({ endpoint, allowed: admitted(endpoint.address, endpoint.port) }));
    const open = all.filter(({ allowed }) => allowed?.length !== 0);
    const selected = open.length > 0 ? open : all;
    const guards = new Map<string, HttpFilter>();
    for (const { allowed } of selected)
      if (allowed !== undefined) guards.set(allowed.join(), { type: "sources", allowed });
    const filters = [...guards.values(), ...(backend.filters ?? []).map(restrictFilter)];
    return {
      ...backend,
      endpoints: selected.map(({ endpoint }) => endpoint),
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
