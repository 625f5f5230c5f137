import type { Secret } from "../kinds/core/secret.ts";
import type { Observed } from "../kinds/kind.ts";
import type { HTTPIngressPath, Ingress, IngressBackend } from "../kinds/networking/ingress.ts";
import type { IngressClass } from "../kinds/networking/ingress_class.ts";
import type { DeepReadonly } from "../kinds/schema.ts";
import { accessFilters } from "./annotations/access.ts";
import { closed, mustClose } from "./annotations/closing.ts";
import { Annotations } from "./annotations/reader.ts";
import { ingressHosts, type PlacedRoute } from "./hosts.ts";
import type { HttpBackend, HttpCertificate, HttpFilter, HttpHost, HttpPathMatch, HttpRoute } from "./http_state.ts";
import { HostCertificates } from "./ingress_certificates.ts";
import { classNameOf, servedIngresses } from "./ingress_classes.ts";
import { type IngressSettings, ingressSettings } from "./nginx_annotations.ts";
import { challengePath, challengeSecret, challengesIn, tlsModeOf } from "./own_tls.ts";
import type { Report } from "./report.ts";
import { findServicePort, type ServiceObjects } from "./service_backends.ts";

export interface IngressObjects extends ServiceObjects {
  readonly ingresses: readonly Observed<Ingress>[];
  readonly classes: readonly Observed<IngressClass>[];
  secret(namespace: string, name: string): Observed<Secret> | undefined;
}

/** What people shall know of an Ingress, as an event of it. */
export interface IngressFinding {
  readonly ingress: Observed<Ingress>;
  readonly type: "Normal" | "Warning";
  readonly reason: string;
  readonly message: string;
}

export interface IngressRoutes {
  /** Those that are Wherry's, the oldest first. */
  readonly served: readonly Observed<Ingress>[];
  /** For plain HTTP, and for HTTPS. */
  readonly plain: readonly HttpHost[];
  readonly secure: readonly HttpHost[];
  readonly certificates: readonly HttpCertificate[];
  readonly findings: readonly IngressFinding[];
}

const plainRedirect: HttpFilter = { type: "redirect", scheme: "https", status: 308 };

/** Ingresses to routes: a function of its input, whatever its order. `nowMs` only says which certificates have ended. */
export function ingressRoutes(objects: IngressObjects, nowMs: number): IngressRoutes {
  const servingOf = servedIngresses(objects.classes);
  const served = objects.ingresses.filter((ingress) => servingOf(ingress) !== undefined).sort(olderFirst);
  const findings: IngressFinding[] = [];
  const reporter = (ingress: Observed<Ingress>, type: IngressFinding["type"] = "Warning"): Report => {
    return (reason, message) => findings.push({ ingress, type, reason, message });
  };
  const certificates = new HostCertificates(nowMs);
  for (const ingress of served) {
    const { namespace = "" } = ingress.metadata;
    certificates.add(ingress, (name) => objects.secret(namespace, name), reporter(ingress));
    if (servingOf(ingress) === "adopted")
      reporter(ingress, "Normal")(
        "ServedByWherry",
        `there is no IngressClass "${classNameOf(ingress)}": Wherry serves this Ingress in its place`,
      );
  }

  const table = new IngressTable();
  if (served.some((ingress) => tlsModeOf(ingress) === "auto")) table.answerChallenges(objects);
  for (const ingress of served) new IngressReader(ingress, objects, table, reporter(ingress)).read();
  const sentToHttps = ({ host, route }: PlacedRoute): PlacedRoute => {
    const how = table.httpsRedirectOf(route);
    const isSent = how === "always" || (how === "withTls" && certificates.has(host));
    if (!isSent || route.path.value.startsWith(challengePath)) return { host, route };
    const { key, path } = route;
    return { host, route: { key, path, filters: [plainRedirect], backends: [] } };
  };
  return {
    served,
    plain: ingressHosts(table.rules.map(sentToHttps), table.lastResorts.map(sentToHttps)),
    secure: ingressHosts(table.rules, table.lastResorts),
    certificates: certificates.list(),
    findings,
  };
}

function olderFirst({ metadata: a }: Observed<Ingress>, { metadata: b }: Observed<Ingress>): number {
  if (a.creationTimestamp !== b.creationTimestamp) return a.creationTimestamp < b.creationTimestamp ? -1 : 1;
  return `${a.namespace}/${a.name}` < `${b.namespace}/${b.name}` ? -1 : 1;
}

/** Who has which host and path. */
class IngressTable {
  readonly rules: PlacedRoute[] = [];
  readonly lastResorts: PlacedRoute[] = [];
  readonly #owners = new Map<string, Observed<Ingress>>();
  readonly #redirects = new Map<HttpRoute, IngressSettings["httpsRedirect"]>();

  /** The Ingress that has the place already, if there is one. */
  claim(ingress: Observed<Ingress>, place: string): Observed<Ingress> | undefined {
    const owner = this.#owners.get(place);
    if (owner === undefined) this.#owners.set(place, ingress);
    return owner;
  }

  put(to: PlacedRoute[], placed: PlacedRoute, httpsRedirect: IngressSettings["httpsRedirect"]): void {
    to.push(placed);
    this.#redirects.set(placed.route, httpsRedirect);
  }

  /** Before any Ingress: what an authority wants to hear is nobody's path. */
  answerChallenges(objects: IngressObjects): void {
    const { namespace, name } = challengeSecret;
    for (const { host, token, answer } of challengesIn(objects.secret(namespace, name)?.data)) {
      const path = { type: "exact", value: `${challengePath}${token}` } as const;
      const filters: HttpFilter[] = [{ type: "answer", status: 200, body: answer, contentType: "text/plain" }];
      this.rules.push({ host, route: { key: `acme/${host}`, path, filters, backends: [] } });
    }
  }

  httpsRedirectOf(route: HttpRoute): IngressSettings["httpsRedirect"] {
    return this.#redirects.get(route) ?? "never";
  }
}

/** One Ingress, into the table. */
class IngressReader {
  readonly #ingress: Observed<Ingress>;
  readonly #objects: IngressObjects;
  readonly #table: IngressTable;
  readonly #report: Report;
  readonly #settings: IngressSettings;
  readonly #guards: readonly HttpFilter[];
  readonly #key: string;
  #count = 0;

  constructor(ingress: Observed<Ingress>, objects: IngressObjects, table: IngressTable, report: Report) {
    this.#ingress = ingress;
    this.#objects = objects;
    this.#table = table;
    this.#report = report;
    const given = new Annotations(ingress.metadata.annotations ?? {});
    const context = { ingress, objects, report };
    this.#settings = ingressSettings(given, context);
    this.#key = `ingress/${ingress.metadata.namespace}/${ingress.metadata.name}`;
    // A CORS preflight carries no credentials, so it comes before authentication.
    const { cors } = this.#settings;
    const guards = [...(cors === undefined ? [] : [cors]), ...accessFilters(given, context)];
    this.#guards = mustClose(given, context) ? [closed] : guards;
  }

  read(): void {
    const { rules = [], defaultBackend } = this.#ingress.spec;
    if (this.#settings.isCanary) {
      this.#report(
        "CanaryIgnored",
        "canary releases are not served: an HTTPRoute shares calls by the weights of its back ends",
      );
      return;
    }
    const hosts = new Set<string>();
    for (const { host = "", http } of rules) {
      const name = host.toLowerCase();
      hosts.add(name);
      for (const path of http?.paths ?? []) this.#rule(name, path);
    }
    for (const host of hosts) this.#appRoot(host);
    if (defaultBackend === undefined) return;
    const route = this.#routeTo(defaultBackend, { type: "prefix", value: "/" });
    // Its own hosts ask it before anybody else's.
    for (const host of new Set([...hosts, ""])) {
      const owner = this.#table.claim(this.#ingress, `default ${host}`);
      if (owner === undefined) this.#put(this.#table.lastResorts, host, route);
      else if (host === "" && hosts.size === 0)
        this.#report("DefaultBackendTaken", `the default back end is that of the older Ingress ${nameOf(owner)}`);
    }
  }

  #rule(host: string, path: DeepReadonly<HTTPIngressPath>): void {
    const match = pathMatch(path, this.#settings);
    const owner = this.#table.claim(this.#ingress, `${host} ${match.type} ${match.value}`);
    if (owner !== undefined) {
      const place = `${host || "every host"}, path ${path.path || "/"}`;
      if (owner !== this.#ingress)
        this.#report(
          "PathTaken",
          `${place}: the older Ingress ${nameOf(owner)} has it, and this one is not asked: take it out of one of them`,
        );
      return;
    }
    this.#put(this.#table.rules, host, this.#routeTo(path.backend, match));
  }

  #appRoot(host: string): void {
    const { appRoot } = this.#settings;
    const path = { type: "exact", value: "/" } as const;
    if (appRoot === undefined || this.#table.claim(this.#ingress, `${host} exact /`) !== undefined) return;
    const filters: HttpFilter[] = [{ type: "redirect", path: { type: "full", value: appRoot }, status: 302 }];
    this.#put(this.#table.rules, host, { key: this.#nextKey(), path, filters, backends: [] });
  }

  #put(to: PlacedRoute[], host: string, route: HttpRoute): void {
    this.#table.put(to, { host, route }, this.#settings.httpsRedirect);
  }

  #nextKey(): string {
    return `${this.#key}/${this.#count++}`;
  }

  #routeTo(backend: DeepReadonly<IngressBackend>, path: HttpPathMatch): HttpRoute {
    const { redirect, limits, rewriteTarget } = this.#settings;
    const key = this.#nextKey();
    if (redirect !== undefined) return { key, path, filters: [redirect], backends: [] };
    const filters = [...this.#guards];
    if (rewriteTarget !== undefined) {
      const type = path.type === "regex" ? "regex" : "full";
      filters.push({ type: "rewrite", path: { type, value: rewriteTarget } });
    }
    return {
      key,
      path,
      ...(filters.length === 0 ? {} : { filters }),
      backends: [this.#backend(backend)],
      ...limits,
    };
  }

  #backend({ service, resource }: DeepReadonly<IngressBackend>): HttpBackend {
    const { namespace = "" } = this.#ingress.metadata;
    const shared = { weight: 1, ...this.#settings.backend };
    if (service === undefined) {
      this.#report("BackendUnknown", `a back end of kind ${resource?.kind} is not served: only Services are`);
      return { ...shared, key: `${namespace}/${resource?.name}`, endpoints: [] };
    }
    const port = service.port?.name || service.port?.number || 0;
    const found = findServicePort(this.#objects, namespace, service.name, port);
    if ("problem" in found) this.#report("BackendMissing", found.problem);
    return {
      ...shared,
      key: `${namespace}/${service.name}:${port}`,
      ...("problem" in found ? { endpoints: [] } : found.target),
    };
  }
}

const nameOf = ({ metadata }: Observed<Ingress>) => `${metadata.namespace}/${metadata.name}`;

/** "/foo/" and "/foo" are one prefix. What has the signs of a regular expression is one where the annotations say that there are any. */
function pathMatch(
  { path = "", pathType }: DeepReadonly<HTTPIngressPath>,
  { hasRegexPaths, rewriteTarget }: IngressSettings,
): HttpPathMatch {
  const value = path || "/";
  if (pathType === "Exact") return { type: "exact", value };
  if ((hasRegexPaths || rewriteTarget !== undefined) && /[\\^$*+?()[\]{}|]/.test(value))
    return { type: "regex", value, ignoreCase: true };
  return { type: "prefix", value: value.replace(/(?<=.)\/+$/, "") };
}
