/** Turns the routing labels of Traefik and caddy-docker-proxy, and Coolify's domain variables, into Ingresses. */

import { httpsRedirectAnnotation, httpsRedirectValue } from "../../wherry_api/networking/https_redirect.ts";
import { type TlsMode, tlsAnnotation } from "../../wherry_api/networking/tls_annotation.ts";
import { ComposeError } from "./compose_error.ts";
import type { ComposedObject, ConversionContext } from "./context.ts";
import { declaredRoute, domainOf, noDomain } from "./coolify.ts";
import { objectName } from "./names.ts";
import { mainServiceOf } from "./pod_groups.ts";
import { chooseRoutePort } from "./route_port.ts";
import type { ServiceSpec } from "./service_spec.ts";

type Labels = ReadonlyMap<string, string>;

export interface Route {
  readonly hosts: readonly string[];
  readonly path: string;
  /** If undefined, `chooseRoutePort` chooses it, or else the node takes it from the image. */
  readonly port: number | undefined;
  readonly tls: TlsMode | undefined;
  /** What the labels say about HTTP requests, if anything. */
  readonly http?: "serve" | "redirect" | undefined;
  /** How `tls` differs from what the labels ask for, and what to do. It follows the hostname in a note. */
  readonly tlsNote?: string | undefined;
  /** Why the route cannot become an Ingress. */
  readonly unsupportedReason: string | undefined;
  /** True if the route is unsupported only because of middlewares that are known not to restrict access. */
  readonly isHarmless?: boolean;
  /** True if the Service targets `port` by name instead of by number. See `namedDomainPort`. */
  readonly isPortNamed?: boolean;
}

export const isHostname = (host: string): boolean =>
  /^(\*\.)?[a-z0-9]([a-z0-9-]*[a-z0-9])?(\.[a-z0-9]([a-z0-9-]*[a-z0-9])?)*$/.test(host) && !/^[\d.]+$/.test(host);
const listOf = (text = "") => text.split(/[\s,]+/).filter((word) => word !== "");

/** Converts keys to lower case, because Traefik's labels are case-insensitive. */
function labelsOf({ labels, deploy }: ServiceSpec): Labels {
  return new Map(
    Object.entries({ ...deploy?.labels, ...labels }).map(([key, value]) => [key.toLowerCase(), value ?? ""]),
  );
}

const unrestrictingMiddlewares =
  /^(compress|redirect(scheme|regex)|headers|(strip|add)prefix(regex)?|replacepath(regex)?|retry|buffering|errors)\b/;

function traefikRoutes(labels: Labels, labelsOfAllServices: readonly Labels[]): Route[] {
  if (labels.get("traefik.enable") === "false") return [];
  const keys = [...labels.keys()];
  const routers = keys.flatMap((key) => /^traefik\.http\.routers\.([^.]+)\.rule$/.exec(key)?.[1] ?? []);
  const services = new Set(keys.flatMap((key) => /^traefik\.http\.services\.([^.]+)\./.exec(key)?.[1] ?? []));
  /**
   * Only two kinds of middleware are accepted: HTTPS redirects, which `ingressesOf` converts, and compression, which
   * is optional.
   */
  const canIgnoreMiddleware = (middleware: string) => hasOnlyTypes(middleware, /^(compress|redirectscheme)\b/);
  const hasOnlyTypes = (middleware: string, types: RegExp) => {
    const prefix = `traefik.http.middlewares.${middleware.replace(/@docker$/, "")}.`;
    const middlewareKeys = labelsOfAllServices.flatMap((each) =>
      [...each.keys()].filter((key) => key.startsWith(prefix)),
    );
    return middlewareKeys.length > 0 && middlewareKeys.every((key) => types.test(key.slice(prefix.length)));
  };
  const routes = routers.map((router): Route => {
    const option = (name: string) => labels.get(`traefik.http.routers.${router}.${name}`);
    const rule = option("rule") ?? "";
    const [, hostPart = "", path = "/"] =
      /^\s*(Host\([^()]*\)(?:\s*\|\|\s*Host\([^()]*\))*)\s*$/.exec(rule) ??
      /^\s*(Host\([^()]*\))\s*&&\s*PathPrefix\([`"](\/[\w./~-]*)[`"]\)\s*$/.exec(rule) ??
      [];
    const hosts = [...hostPart.matchAll(/[`"]([^`"]*)[`"]/g)].map(([, host = ""]) => host.toLowerCase());
    const serviceName = option("service")?.toLowerCase();
    const backendOption = (name: string) =>
      labels.get(`traefik.http.services.${serviceName ?? [...services][0]}.loadbalancer.${name}`);
    const entryPoints = listOf(option("entrypoints"));
    const isSecure = option("tls") === "true" || entryPoints.some((name) => /^(websecure|https)$/.test(name));
    const middlewares = listOf(option("middlewares")?.toLowerCase());
    const restrictingMiddleware = middlewares.find((name) => !hasOnlyTypes(name, unrestrictingMiddlewares));
    const otherMiddleware = middlewares.find((name) => !canIgnoreMiddleware(name));
    const customEntryPoint = entryPoints.find((name) => !/^(web|websecure|https?)$/.test(name));
    const unsupportedReasons = [
      (hosts.length === 0 || !hosts.every(isHostname)) && `the rule of the router ${router} is not supported`,
      restrictingMiddleware !== undefined &&
        `the middleware ${restrictingMiddleware} is not supported, and it may restrict access`,
      customEntryPoint !== undefined && `the entry point ${customEntryPoint} may not be public`,
      option("tls.options") !== undefined && "tls.options is not supported, and it may require client certificates",
      serviceName !== undefined &&
        !services.has(serviceName) &&
        `the Traefik service ${serviceName} is defined elsewhere`,
      (backendOption("server.scheme") ?? "http") !== "http" && "the backend does not use plain HTTP",
    ];
    const redirects = middlewares.some((name) =>
      labelsOfAllServices.some(
        (each) =>
          each.get(`traefik.http.middlewares.${name.replace(/@docker$/, "")}.redirectscheme.scheme`) === "https",
      ),
    );
    const tls = option("tls.certresolver") ? "auto" : isSecure ? "internal" : undefined;
    const isTlsOnly = option("tls") === "true" || tls === "auto";
    const getsHttp = !isTlsOnly && (entryPoints.length === 0 || entryPoints.some((name) => /^(web|http)$/.test(name)));
    const http = redirects ? "redirect" : getsHttp ? "serve" : undefined;
    const tlsNote =
      redirects && tls === undefined
        ? "is not redirected to HTTPS, because no router of the service enables TLS for it. Add a router with tls.certresolver"
        : undefined;
    const port = Number(backendOption("server.port")) || undefined;
    const unsupportedReason = unsupportedReasons.find((text) => text !== false);
    if (unsupportedReason !== undefined || otherMiddleware === undefined)
      return { hosts, path, port, tls, http, tlsNote, unsupportedReason };
    const harmlessReason = `the middleware ${otherMiddleware} is not supported`;
    return { hosts, path, port, tls, unsupportedReason: harmlessReason, isHarmless: true };
  });
  const unsupportedKey = keys.find((key) => /^traefik\.(tcp|udp)\.routers\.|^traefik\.(.+\.)?frontend\./.test(key));
  const usesDefaultRouter = routes.length === 0 && labels.get("traefik.enable") === "true";
  if (unsupportedKey === undefined && !usesDefaultRouter) return routes;
  const unsupportedReason =
    unsupportedKey === undefined ? "no router has a rule" : `${unsupportedKey} is not supported`;
  return [...routes, { hosts: [], path: "/", port: undefined, tls: undefined, unsupportedReason }];
}

function caddyRoutes(labels: Labels): Route[] {
  return [...labels].flatMap(([site, addresses]): Route[] => {
    if (!/^caddy(_\d+)?$/.test(site)) return [];
    const hosts = listOf(addresses.toLowerCase()).map((address) => address.replace(/^https?:\/\//, ""));
    const upstream = /^\{\{\s*upstreams(?:\s+http)?(?:\s+(\d+))?\s*\}\}$/.exec(
      labels.get(`${site}.reverse_proxy`) ?? "",
    );
    const issuer = labels.get(`${site}.tls`);
    const unsupportedKey = [...labels.keys()].find(
      (key) => key.startsWith(`${site}.`) && !/^(reverse_proxy|encode|tls)$/.test(key.slice(site.length + 1)),
    );
    const unsupportedReasons = [
      unsupportedKey !== undefined && `${unsupportedKey} is not supported, and it may restrict access`,
      (hosts.length === 0 || !hosts.every(isHostname)) && `the address of ${site} is not a hostname`,
      upstream === null && `${site}.reverse_proxy is not {{upstreams PORT}}`,
    ];
    // The first address decides for the whole site. Another rule would change the certificates of deployed hosts.
    const tls = addresses.startsWith("http://") ? undefined : issuer === "internal" ? "internal" : "auto";
    const unsupportedReason = unsupportedReasons.find((text) => text !== false);
    const route: Route = { hosts, path: "/", port: Number(upstream?.[1] ?? 80), tls, unsupportedReason };
    const isPlain = (at: number) => /^http:\/\//i.test(listOf(addresses)[at] ?? "");
    const secureHosts = hosts.filter((_, at) => !isPlain(at));
    if (unsupportedReason || secureHosts.length === hosts.length) return [route];
    if (secureHosts.length === 0) return [{ ...route, http: "serve" }];
    const tlsNote = `gets ${tls ? "a" : "no"} certificate, because the first address of ${site} decides for all of them. Put the http:// addresses in a site of their own (caddy_0, caddy_1)`;
    return hosts.map((host, at) => ({
      ...route,
      hosts: [host],
      http: isPlain(at) ? "serve" : undefined,
      tlsNote: secureHosts.includes(host) === (tls === undefined) ? tlsNote : undefined,
    }));
  });
}

function coolifyRoutes(
  { project, domains, note }: ConversionContext,
  service: string,
  { environment = {} }: ServiceSpec,
): Route[] {
  return Object.entries(environment).flatMap(([name, value]): Route[] => {
    const declared = declaredRoute(service, name, value, project.isCoolify === true);
    if (declared === undefined) return [];
    const domain = domainOf(name, project.environment);
    if (domain === undefined) {
      note(
        `services.${service}.environment: ${name} has no value, so the service gets no domain. Set it to a hostname`,
      );
      return [];
    }
    const { hosts, isPlainHttp } = domain;
    if (hosts.join() === noDomain) return [];
    const path = `${domain.path}${declared.path}`.replace(/\/+$/, "") || "/";
    // In a template, the app's own domain has the route for all paths, and decides on the certificate.
    const own = project.mainDomain && domains.find(({ host }) => hosts.join() === host);
    if (own && path === "/") return [];
    const tls = own?.tls ?? (isPlainHttp ? undefined : "auto");
    const unsupportedReason =
      hosts.every(isHostname) && /^[\w./~-]+$/.test(path) ? undefined : `${name} is not a hostname or a URL`;
    return [{ hosts, path, port: declared.port, tls, unsupportedReason }];
  });
}

function routesInFile(context: ConversionContext, service: string, spec: ServiceSpec): Route[] {
  const labels = labelsOf(spec);
  return [
    ...traefikRoutes(labels, [...context.specs.values()].map(labelsOf)),
    ...caddyRoutes(labels),
    ...coolifyRoutes(context, service, spec),
  ];
}

/**
 * Decides whether the Service for a service's first domain can refer to the container port by the name "image-port"
 * (`imagePortName`). If so, returns the number of the port that gets this name. Otherwise returns undefined.
 *
 * A named target port is preferable, because Kubernetes resolves the name separately for each pod. If a rollout changes
 * the port number, the old pods therefore keep receiving traffic.
 */
export function namedDomainPort(context: ConversionContext, service: string, spec: ServiceSpec): number | undefined {
  const domains = context.domains.filter((one) => one.service === service);
  if (domains.length === 0 || spec.network_mode !== undefined) return undefined;
  // Another route may already need the name "image-port": if a route specifies no port, that name goes to
  // the lowest port that the image exposes. The domain's port cannot have the name too.
  return [...routesInFile(context, service, spec), ...domains].some(targetsPortByName) ? undefined : domains[0]?.port;
}

/**
 * Whether the route targets the container port by name. Such routes use a separate Service (see
 * `namedPortServiceName`).
 */
export const targetsPortByName = ({ port, isPortNamed }: Pick<Route, "port" | "isPortNamed">): boolean =>
  port === undefined || isPortNamed === true;

/**
 * Returns the service's routes that become Ingresses. If any route is unsupported, adds a note about it and returns no
 * routes.
 */
export function routesOf(context: ConversionContext, service: string, spec: ServiceSpec): Route[] {
  const { specs, objectNames, note } = context;
  const domains = context.domains.filter((one) => one.service === service);
  const [domain] = domains;
  const name = objectNames.get(mainServiceOf(specs, service));
  const parsedRoutes = routesInFile(context, service, spec);
  for (const { host, port, tls } of domains) {
    const isPortNamed = port !== undefined && port === namedDomainPort(context, service, spec);
    parsedRoutes.push({ hosts: [host], path: "/", port, isPortNamed, tls, unsupportedReason: undefined });
  }
  const [proxyService] =
    [...specs].find(([, { ports }]) => ports?.some(({ published }) => published === 80 || published === 443)) ?? [];
  if (domain !== undefined && proxyService !== undefined)
    throw new ComposeError(
      `services.${proxyService}.ports: the domain ${domain.host} needs the ports 80 and 443. Publish another port, or list the container's port under expose instead`,
    );
  // A route without a port can fall back to a port that the image exposes, but only for the main service of a pod.
  // (Compose services that share a network namespace run in one pod.) The node does not report the exposed ports of the
  // other services' images.
  const canUseImagePort = mainServiceOf(specs, service) === service;
  const routes = parsedRoutes.map((route) => {
    const deployed = context.earlier.routes.find(
      (one) => one.workload === name && route.hosts.some((host) => one.route === host + route.path),
    );
    const isChosen = route.port !== undefined || route.isPortNamed !== undefined;
    const port = isChosen ? route.port : chooseRoutePort(context, { service, spec }, deployed, "name it in the route");
    const proxyConflict =
      proxyService &&
      `the service ${proxyService} publishes port 80 or 443, and it cannot see the labels of pods. Remove it`;
    return {
      ...route,
      port,
      unsupportedReason:
        route.unsupportedReason ?? proxyConflict ?? (port || canUseImagePort ? undefined : "no port is given"),
    };
  });
  // If any route is unsupported, create no routes at all. The unsupported route may restrict access to a host, and
  // clients could bypass that restriction through the remaining routes.
  const unsupportedRoutes = routes.filter(({ unsupportedReason }) => unsupportedReason !== undefined);
  if (unsupportedRoutes.length === 0) return routes;
  if (domain !== undefined)
    throw new ComposeError(
      `services.${service}: the domain ${domain.host} cannot be added, because ${unsupportedRoutes[0]?.unsupportedReason}`,
    );
  if (unsupportedRoutes.every(({ isHarmless }) => isHarmless))
    context.blockedRoutes.set(objectNames.get(service) ?? service, unsupportedRoutes[0]?.unsupportedReason ?? "");
  const portFlag = (port: number | undefined) =>
    port === undefined && canUseImagePort ? "" : ` --port ${port ?? "PORT"}`;
  for (const { hosts, port, tls, unsupportedReason } of unsupportedRoutes)
    note(
      `services.${service}.labels: no Ingress is created, because ${unsupportedReason}. To publish the service without these labels' options, run: wherry expose deployment ${name} --name ${name}-http${portFlag(port)} --host ${hosts[0] ?? "HOSTNAME"}${tls ? ` --tls ${tls}` : ""}`,
    );
  return [];
}

/**
 * Returns the name of the extra Service for routes that target a named port. That Service forwards port 80 to the
 * `namedDomainPort` if there is one, and otherwise to the image's lowest exposed port.
 */
export const namedPortServiceName = (backend: string) => `${backend.slice(0, 52).replace(/-+$/, "")}-image-port`;

/** Builds one Ingress for each TLS mode. If any route of a host uses TLS, all routes of that host do. */
export function ingressesOf(
  { labels, domains, note }: ConversionContext,
  service: string,
  backend: string,
  routes: readonly Route[],
): ComposedObject[] {
  const entries = routes.flatMap(({ hosts, ...route }) => hosts.map((host) => ({ ...route, host })));
  const modeOf = (host: string) =>
    (["auto", "internal"] as const).find((tls) => entries.some((one) => one.host === host && one.tls === tls));
  const tlsNotes = entries.flatMap(({ host, tls, tlsNote }) =>
    tlsNote !== undefined && modeOf(host) === tls ? `services.${service}.labels: ${host} ${tlsNote}` : [],
  );
  for (const text of new Set(tlsNotes)) note(text);
  const redirectOf = (host: string) => {
    const own = entries.filter((one) => one.host === host);
    if (own.some(({ http }) => http === "redirect")) return true;
    // The choice applies to the whole host, so HTTP stays only if no path, and no --host, asks for HTTPS alone.
    const isServedOverHttp = (path: string) =>
      own.some((one) => one.http === "serve" && (one.path === path || one.path === "/"));
    const keepsHttp = own.every(({ path }) => isServedOverHttp(path)) && !domains.some((one) => one.host === host);
    return keepsHttp ? false : undefined;
  };
  const annotationsOf = (tls: TlsMode, hosts: readonly string[]) => {
    const redirect = httpsRedirectValue(hosts, redirectOf);
    return { [tlsAnnotation]: tls, ...(redirect && { [httpsRedirectAnnotation]: redirect }) };
  };
  const unique = [...new Map(entries.map((entry) => [`${entry.host} ${entry.path}`, entry])).values()];
  return [...Map.groupBy(unique, ({ host }) => modeOf(host))].map(([tls, ingressEntries], at) => ({
    apiVersion: "networking.k8s.io/v1",
    kind: "Ingress",
    metadata: {
      name: `${objectName(service)}-routes${at === 0 ? "" : `-${tls ?? "http"}`}`,
      labels,
      ...(tls === undefined
        ? {}
        : {
            annotations: annotationsOf(
              tls,
              ingressEntries.map(({ host }) => host),
            ),
          }),
    },
    spec: {
      rules: [...Map.groupBy(ingressEntries, ({ host }) => host)].map(([host, paths]) => ({
        host,
        http: {
          paths: paths.map((route) => ({
            path: route.path,
            pathType: "Prefix",
            backend: {
              service: targetsPortByName(route)
                ? { name: namedPortServiceName(backend), port: { number: 80 } }
                : { name: backend, port: { number: route.port } },
            },
          })),
        },
      })),
    },
  }));
}
