/**
 * Pure functions that build the routes for the web console's hostname. No other Ingress or Gateway can use that
 * hostname.
 */

import type { Observed } from "../kinds/kind.ts";
import type { Ingress } from "../kinds/networking/ingress.ts";
import {
  consoleHostHeader,
  consoleRedirectMarker,
  consoleServerParameter,
} from "../wherry_api/networking/console_ingress.ts";
import type { AnnotationContext } from "./annotations/context.ts";
import type { HttpBackend, HttpFilter, HttpHost, HttpRoute } from "./http_state.ts";
import type { Report } from "./report.ts";
import { findServicePort } from "./service_backends.ts";

const apiServerBackendKey = "default/kubernetes:443";
/** The name to verify the API servers' certificates against. Every API server's certificate includes it. */
const apiServerName = "kubernetes.default.svc";
/** A page opens dozens of connections at once, and a busy server needs longer than the default for their handshakes. */
const connectTimeoutMs = 10_000;

/**
 * Returns the backend for the API servers. The proxy verifies them against the cluster CA, and presents no client
 * certificate.
 */
export function apiServerBackend({ objects, report }: Pick<AnnotationContext, "objects" | "report">): HttpBackend {
  const ca = objects.configMap?.("kube-system", "kube-root-ca.crt")?.data?.["ca.crt"];
  const found = findServicePort(objects, "default", "kubernetes", 443);
  if ("problem" in found) report("BackendMissing", found.problem);
  if ("problem" in found || ca === undefined)
    return { key: apiServerBackendKey, weight: 1, protocol: "https", endpoints: [] };
  return {
    key: apiServerBackendKey,
    weight: 1,
    protocol: "https",
    endpoints: found.target.endpoints,
    tls: { serverName: apiServerName, verify: { name: apiServerName, ca } },
    // Pin each browser to one server, so that it reads its own writes and loads all files from the same release.
    hashBy: [{ variable: "remote_addr" }],
    filters: [
      { type: "requestHeaders", change: { set: [{ name: consoleHostHeader, value: "1" }], remove: ["authorization"] } },
    ],
  };
}

/**
 * Ensures that the console's hostnames (`reservedHosts`) serve only the console. Their entries in `hosts` are replaced
 * with `consoleHostEntries`.
 */
export function withConsoleHosts(
  hosts: readonly HttpHost[],
  reservedHosts: readonly string[],
  consoleHostEntries: readonly HttpHost[],
): readonly HttpHost[] {
  if (reservedHosts.length === 0) return hosts;
  return [
    ...hosts.filter((host) => !reservedHosts.includes(host.name)),
    ...reservedHosts.map((host) => ({
      name: host,
      routes: (consoleHostEntries.find(({ name }) => name === host)?.routes ?? []).map((route) => ({
        connectTimeoutMs,
        ...route,
      })),
    })),
  ];
}

/**
 * Adds a sign-in route for each API server. A sign-in code is valid only on the server that created it, so the sign-in
 * page names that server in a query parameter.
 */
export function withSignInRoutes(host: HttpHost): HttpHost {
  const signInRoutesOf = (route: HttpRoute): HttpRoute[] => {
    const [backend] = route.backends;
    if (backend?.key !== apiServerBackendKey || backend.endpoints.length < 2) return [];
    return backend.endpoints.map((endpoint) => ({
      ...route,
      path: { type: "exact", value: "/console/session" },
      query: [{ name: consoleServerParameter, type: "exact", value: endpoint.address }],
      backends: [{ ...backend, key: `${apiServerBackendKey}/${endpoint.address}`, endpoints: [endpoint] }],
    }));
  };
  return { ...host, routes: host.routes.flatMap((route) => [...signInRoutesOf(route), route]) };
}

const plainHttpAnswer: HttpFilter = {
  type: "answer",
  status: 400,
  body: `The console needs HTTPS, but a proxy or a tunnel has sent this request to the server over plain HTTP.

Do one of these:

- Make the proxy connect to port 443 of the server, with HTTPS.
- Start the server with --ingress-trusted-proxies PROXY_ADDRESS, and make the proxy send "X-Forwarded-Proto: https".
`,
};

/**
 * Makes the redirect to HTTPS end in an explanation if a proxy that terminates TLS would send it here again. Such a
 * request is never served, because only a trusted proxy can vouch for HTTPS.
 */
export function withoutRedirectLoop(host: HttpHost): HttpHost {
  const guarded = (filter: HttpFilter): HttpFilter[] =>
    filter.type === "redirect" && filter.scheme === "https"
      ? [{ ...filter, onlyIfPlainHttp: true, marker: consoleRedirectMarker }, plainHttpAnswer]
      : [filter];
  const routes = host.routes.map((route) =>
    route.filters ? { ...route, filters: route.filters.flatMap(guarded) } : route,
  );
  return { ...host, routes };
}

export function reportReservedHosts(
  ingress: Observed<Ingress>,
  reservedHosts: readonly string[],
  report: Report,
): void {
  for (const { host = "" } of ingress.spec.rules ?? [])
    if (reservedHosts.includes(host.toLowerCase()))
      report(
        "HostReserved",
        `${host} is the web console's hostname, so this Ingress does not serve it. Use another host`,
        { host: host.toLowerCase() },
      );
}
