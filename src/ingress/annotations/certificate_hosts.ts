/** As in ingress-nginx, client certificates apply to every route of a host, whichever Ingress it comes from. */
import type { Observed } from "../../kinds/kind.ts";
import type { Ingress } from "../../kinds/networking/ingress.ts";
import type { HttpFilter, HttpHost, HttpRoute } from "../http_state.ts";
import { challengePath } from "../managed_tls.ts";
import type { Report } from "../report.ts";
import { clientCertificateFilter } from "./client_certificates.ts";
import { closed, closedReason } from "./closing.ts";
import type { AnnotationContext } from "./context.ts";
import { Annotations } from "./reader.ts";

interface Requirement {
  readonly cause: Observed<Ingress>;
  /** `closed` if the requirement cannot be enforced. */
  readonly filter: HttpFilter;
}

/** Reports the affected Ingresses, and returns a function that adds the filters to a listener's table. */
export function certificateHosts(
  served: readonly Observed<Ingress>[],
  objects: AnnotationContext["objects"],
  reporter: (ingress: Observed<Ingress>) => Report,
): (hosts: readonly HttpHost[], isSecure: boolean) => readonly HttpHost[] {
  const byHost = new Map<string, Requirement>();
  const filters = new Map(served.map((ingress) => [ingress, filterOf(ingress, objects)]));
  // The oldest Ingress decides, but any Ingress that cannot be enforced closes the host.
  for (const [cause, filter] of filters)
    if (filter !== undefined)
      for (const host of hostsOf(cause))
        if (filter === closed || !byHost.has(host)) byHost.set(host, { cause, filter });
  if (byHost.size === 0) return (hosts) => hosts;
  for (const [ingress, own] of filters)
    for (const host of hostsOf(ingress)) {
      const requirement = byHost.get(host);
      if (requirement !== undefined && own !== closed) reportRequirement(host, requirement, own, reporter(ingress));
    }
  return (hosts, isSecure) => protect(hosts, byHost, isSecure);
}

function filterOf(ingress: Observed<Ingress>, objects: AnnotationContext["objects"]): HttpFilter | undefined {
  const given = new Annotations(ingress.metadata.annotations ?? {});
  const problems = () => given.rest().missingGuards.filter((entry) => /^\S*\/auth-tls-/.test(entry));
  const filter = clientCertificateFilter(given, { ingress, objects, report() {} });
  if (given.has("auth-tls-secret") && problems().length > 0) return closed;
  return filter?.type === "clientCertificate" ? filter : undefined;
}

function reportRequirement(host: string, { cause, filter }: Requirement, own: HttpFilter | undefined, report: Report) {
  const other = `Ingress ${cause.metadata.namespace}/${cause.metadata.name}`;
  const name = host || "the default host";
  if (filter === closed)
    report(
      closedReason,
      `${name} returns 503 because ${other} requires client certificates for the whole host, which cannot be enforced. Fix that Ingress`,
    );
  else if (own !== undefined && !isSame(own, filter))
    report(
      "ClientCertificateConflict",
      `the older ${other} has other auth-tls-* settings for ${name}. Both apply, and a different CA admits no client. Use the same settings`,
    );
}

function protect(hosts: readonly HttpHost[], byHost: ReadonlyMap<string, Requirement>, isSecure: boolean): HttpHost[] {
  // The routes of a wildcard and of the default host are also copied into the tables of more exact hosts.
  const hostless = new Set(hosts.find(({ name }) => name === "")?.routes.map(({ key }) => key));
  const inherited = new Map<string, Requirement>();
  for (const { name, routes } of hosts) {
    const requirement = name === "" || name.startsWith("*.") ? byHost.get(name) : undefined;
    if (requirement === undefined) continue;
    for (const { key } of routes) if (name === "" || !hostless.has(key)) inherited.set(key, requirement);
  }
  return hosts.map((host) => ({
    ...host,
    routes: host.routes.map((route) => {
      const { filter } = byHost.get(host.name) ?? inherited.get(route.key) ?? {};
      return filter === undefined || (!isSecure && isOpenOverHttp(route)) ? route : withFilter(route, filter);
    }),
  }));
}

/** ACME challenges, and redirects such as the one to HTTPS. */
function isOpenOverHttp({ key, path, backends }: HttpRoute): boolean {
  const isSolver = backends.every((backend) => backend.key.includes("/cm-acme-http-solver-"));
  return key.startsWith("acme/") || backends.length === 0 || (isSolver && path.value.startsWith(challengePath));
}

/** The filter comes first, because the engine takes a host's CA from the first one that it finds. */
function withFilter(route: HttpRoute, filter: HttpFilter): HttpRoute {
  if (filter === closed) return { key: route.key, path: route.path, filters: [closed], backends: [] };
  return { ...route, filters: [filter, ...(route.filters ?? []).filter((own) => !isSame(own, filter))] };
}

const isSame = (a: HttpFilter, b: HttpFilter): boolean => a.type === b.type && JSON.stringify(a) === JSON.stringify(b);

function hostsOf({ spec: { rules = [] } }: Observed<Ingress>): string[] {
  return rules.length === 0 ? [""] : [...new Set(rules.map(({ host = "" }) => host.toLowerCase()))];
}
