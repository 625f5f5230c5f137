/** Closes every route of a host if one of its Ingresses restricts the whole host in a way that cannot be enforced. */
import type { Observed } from "../../kinds/kind.ts";
import type { Ingress } from "../../kinds/networking/ingress.ts";
import { matchesHost } from "../certificates.ts";
import type { HttpHost, HttpRoute } from "../http_state.ts";
import type { Report } from "../report.ts";
import { classify } from "./catalog.ts";
import { closed, closedReason } from "./closing.ts";
import { Annotations, isWaived, waiverAnnotation } from "./reader.ts";

/** Reports the affected Ingresses, and returns a function that closes their hosts in a listener's table. */
export function closedHosts(
  served: readonly Observed<Ingress>[],
  reporter: (ingress: Observed<Ingress>) => Report,
): (hosts: readonly HttpHost[]) => readonly HttpHost[] {
  const names = new Set<string>();
  for (const cause of served) {
    const keys = hostWideGuards(cause);
    if (keys.length === 0) continue;
    const hosts = hostsOf(cause);
    for (const ingress of served) {
      const shared = hostsOf(ingress).filter((host) => hosts.includes(host));
      if (shared.length === 0) continue;
      for (const name of shared) names.add(name);
      if (ingress === cause) continue;
      const { namespace, name } = cause.metadata;
      reporter(ingress)(
        closedReason,
        `${shared.map((host) => host || "the default host").join(", ")} returns 503 because Ingress ${namespace}/${name} ` +
          `restricts the whole host with ${keys.join(", ")}, which cannot be enforced. ` +
          `Fix that Ingress, or annotate it with ${waiverAnnotation}=${keys.join(",")}`,
      );
    }
  }
  return (hosts) => (names.size === 0 ? hosts : closeTables(hosts, names, served));
}

function closeTables(
  hosts: readonly HttpHost[],
  names: ReadonlySet<string>,
  served: readonly Observed<Ingress>[],
): HttpHost[] {
  // Wildcard rules, rules without a host and default backends are also copied into the tables of other hosts.
  const affected = served
    .filter((ingress) => hostsOf(ingress).some((host) => names.has(host)))
    .map((ingress) => ({
      keyPrefix: `ingress/${ingress.metadata.namespace}/${ingress.metadata.name}/`,
      openHosts: hostsOf(ingress).filter((host) => !names.has(host)),
    }));
  const isClosed = (host: string, { key }: HttpRoute) =>
    names.has(host)
      ? !key.startsWith("acme/")
      : affected.some(
          ({ keyPrefix, openHosts }) =>
            key.startsWith(keyPrefix) &&
            !openHosts.includes("") &&
            !openHosts.includes(host) &&
            !matchesHost(openHosts, host),
        );
  return hosts.map((host) => ({
    ...host,
    routes: host.routes.map((route) =>
      isClosed(host.name, route) ? { key: route.key, path: route.path, filters: [closed], backends: [] } : route,
    ),
  }));
}

function hostWideGuards({ metadata: { annotations = {} } }: Observed<Ingress>): string[] {
  const guards = new Annotations(annotations)
    .omissions()
    .filter(({ key, restricts }) => restricts && !isWaived(key, annotations[waiverAnnotation]));
  // F5's minion Ingresses inherit from their master.
  const isMaster = annotations["nginx.org/mergeable-ingress-type"]?.trim() === "master";
  return guards.flatMap(({ key }) => {
    const { scope, implemented } = classify(key) ?? {};
    // If the paths that another guard protects are not understood, any route of the host might serve them.
    const hidesGuardedPaths = scope === "paths" && guards.length > 1;
    return scope === "host" || hidesGuardedPaths || (isMaster && !implemented) ? [key] : [];
  });
}

function hostsOf({ spec: { rules = [] } }: Observed<Ingress>): string[] {
  return rules.length === 0 ? [""] : [...new Set(rules.map(({ host = "" }) => host.toLowerCase()))];
}
