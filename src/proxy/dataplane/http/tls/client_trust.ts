import type { HttpHost, HttpListener, HttpRoute } from "../../../../ingress/http_state.ts";
import type { ClientTrust } from "../transport/wire.ts";

/** The hosts whose TLS handshakes request a client certificate. */
export class ClientTrusts {
  /** By host name. Hosts without a CA are included, because only the most specific name applies. */
  readonly #hosts = new Map<string, ClientTrust | undefined>();
  /** The wildcards that match more than one label, as ".example.com". */
  readonly #deepSuffixes: string[] = [];
  readonly #byContent = new Map<string, ClientTrust>();

  /** An unchanged CA remains the same object as in `previous`, so that its TLS context is reused. */
  constructor(listeners: readonly HttpListener[], previous?: ClientTrusts) {
    const before = previous === undefined ? undefined : previous.#byContent;
    const secureHosts = listeners.flatMap(({ tls, hosts }) => (tls ? hosts : []));
    const specificityOf = routeSpecificity(secureHosts);
    for (const host of secureHosts) {
      if (host.wildcardLabels === "many") this.#deepSuffixes.push(host.name.slice(1));
      const wanted = trustOf(host, specificityOf);
      if (wanted === undefined || this.#hosts.get(host.name) !== undefined) {
        this.#hosts.set(host.name, this.#hosts.get(host.name));
        continue;
      }
      const content = `${wanted.ca}\0${wanted.crl}\0${wanted.isRequired}`;
      const trust = this.#byContent.get(content) ?? before?.get(content) ?? wanted;
      this.#byContent.set(content, trust);
      this.#hosts.set(host.name, trust);
    }
    this.#deepSuffixes.sort((a, b) => b.length - a.length);
  }

  for(serverName: string): ClientTrust | undefined {
    if (this.#byContent.size === 0) return undefined;
    const name = [serverName, serverName.replace(/^[^.]+/, "*")].find((candidate) => this.#hosts.has(candidate));
    const suffix = this.#deepSuffixes.find((candidate) => serverName.endsWith(candidate));
    return this.#hosts.get(name ?? (suffix === undefined ? "" : `*${suffix}`));
  }
}

/**
 * The routes of the default host and of wildcards are copied into the tables of more exact hosts. A route's specificity
 * is the length of the shortest such name that has it.
 */
function routeSpecificity(hosts: readonly HttpHost[]): (route: HttpRoute) => number {
  const exact = Number.MAX_SAFE_INTEGER;
  const byKey = new Map<string, number>();
  for (const { name, routes } of hosts.filter(({ name }) => name === "" || name.startsWith("*.")))
    for (const { key } of routes) byKey.set(key, Math.min(name.length, byKey.get(key) ?? exact));
  return ({ key }) => byKey.get(key) ?? exact;
}

/**
 * A handshake has one CA. It is that of the most specific route, and among equals that of the oldest object, so that
 * neither a copied route nor a later one can lock out the host's clients.
 */
function trustOf({ routes }: HttpHost, specificityOf: (route: HttpRoute) => number): ClientTrust | undefined {
  const [{ filter } = {}] = routes
    .flatMap((route) => {
      const first = route.filters?.find((candidate) => candidate.type === "clientCertificate");
      return first ? { filter: first, specificity: specificityOf(route), createdAt: first.createdAt ?? "" } : [];
    })
    .sort((a, b) => b.specificity - a.specificity || a.createdAt.localeCompare(b.createdAt));
  if (filter === undefined) return undefined;
  const isRequired = routes.every(({ filters }) =>
    filters?.some((candidate) => candidate.type === "clientCertificate" && candidate.inHandshake),
  );
  return { ca: filter.ca, crl: filter.crl, ...(isRequired && { isRequired }) };
}
