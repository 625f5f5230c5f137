/**
 * Stores each large client CA and revocation list only once in the proxy's state, even if many routes use it. If each
 * route had a copy, one namespace could make the state too large to send, and the proxy would stop receiving updates.
 */

import { createHash } from "node:crypto";
import type { HttpFilter, HttpRoute, HttpState } from "./http_state.ts";

/** PEM texts up to this size stay inline in their filters. Larger ones are replaced by their digest. */
const maxInlineBytes = 2048;

export const isTooLargeToInline = (pem: string): boolean => pem.length > maxInlineBytes;

export function withSharedCas(state: HttpState): HttpState {
  const digests = new Map<string, string>();
  const pemOrDigest = (pem: string): string => {
    if (!isTooLargeToInline(pem)) return pem;
    const digest = digests.get(pem) ?? `sha256:${createHash("sha256").update(pem).digest("hex")}`;
    digests.set(pem, digest);
    return digest;
  };
  const filterWithDigests = (filter: HttpFilter): HttpFilter =>
    filter.type === "clientCertificate"
      ? { ...filter, ca: pemOrDigest(filter.ca), ...(filter.crl === undefined ? {} : { crl: pemOrDigest(filter.crl) }) }
      : filter;
  const routeWithDigests = (route: HttpRoute): HttpRoute =>
    route.filters?.some(({ type }) => type === "clientCertificate")
      ? { ...route, filters: route.filters.map(filterWithDigests) }
      : route;
  const listeners = state.listeners.map((listener) => ({
    ...listener,
    hosts: listener.hosts.map((host) => ({ ...host, routes: host.routes.map(routeWithDigests) })),
  }));
  if (digests.size === 0) return state;
  return { ...state, listeners, sharedPems: Object.fromEntries([...digests].map(([pem, digest]) => [digest, pem])) };
}
