/** Keeps visitors away from the Services that have `wherry.io/closed`. Checks of domains skip these filters. */
import type { Informer } from "../client/informer.ts";
import type { HttpBackend, HttpFilter, HttpState } from "../ingress/http_state.ts";
import type { Service } from "../kinds/core/service.ts";
import { isClosed } from "../wherry_api/networking/closed_service.ts";

const index = "closed";

const retryLater: readonly HttpFilter[] = [
  { type: "responseHeaders", change: { set: [{ name: "retry-after", value: "30" }] } },
  { type: "answer", status: 503, body: "This site is down for maintenance. Please try again in a few minutes.\n" },
];

/** Returns a function that lists the closed Services, as "namespace/name". */
export function watchClosedServices(services: Informer<Service>): () => string[] {
  services.addIndex(index, ({ metadata }) => (isClosed(metadata) ? [index] : []));
  return () => services.byIndex(index, index).map(({ metadata }) => `${metadata.namespace}/${metadata.name}`);
}

export function withClosedServices(state: HttpState, closed: readonly string[]): HttpState {
  if (closed.length === 0) return state;
  const closing = <Route extends { readonly backends: readonly HttpBackend[] }>(
    routes: readonly Route[],
    change: Partial<HttpBackend>,
  ) =>
    routes.map((route) => ({
      ...route,
      backends: route.backends.map((one) => ({ ...one, ...(closed.includes(one.key.replace(/:.*/, "")) && change) })),
    }));
  const listeners = state.listeners.map(({ hosts, tlsRoutes, ...listener }) => ({
    ...listener,
    hosts: hosts.map((host) => ({ ...host, routes: closing(host.routes, { filters: retryLater }) })),
    ...(tlsRoutes && { tlsRoutes: closing(tlsRoutes, { endpoints: [] }) }),
  }));
  return { ...state, listeners };
}
