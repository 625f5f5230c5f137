/** Turns the routing labels of Traefik and caddy-docker-proxy, and Coolify's domain variables, into Ingresses. */

import { either } from "../../../wherry_api/deploy/wording.ts";
import { addressInHost, isRelayName } from "../../../wherry_api/networking/apps_domain.ts";
import { httpsRedirectAnnotation, httpsRedirectValue } from "../../../wherry_api/networking/https_redirect.ts";
import { requestLogAnnotation } from "../../../wherry_api/networking/request_log.ts";
import { type TlsMode, tlsAnnotation } from "../../../wherry_api/networking/tls_annotation.ts";
import { isHostname, type Route, wordsOf } from "../labels/route.ts";
import { withServiceMiddlewares } from "../labels/service_middlewares.ts";
import type { Labels } from "../labels/traefik_middlewares.ts";
import { bypassReason, hasStreamRouter, labelsOf, routerAnnotations, traefikRoutes } from "../labels/traefik_routes.ts";
import { declaredRoute, domainOf, noDomain } from "../project/coolify.ts";
import { objectName } from "../project/names.ts";
import type { ServiceSpec } from "../project/service_spec.ts";
import type { ComposedObject, ConversionContext } from "../service/context.ts";
import { mainServiceOf } from "../service/pod_groups.ts";
import { ComposeError } from "../syntax/compose_error.ts";
import { chooseRoutePort } from "./route_port.ts";

function caddyRoutes(labels: Labels): Route[] {
  return [...labels].flatMap(([site, addresses]): Route[] => {
    if (!/^caddy(_\d+)?$/.test(site)) return [];
    const hosts = wordsOf(addresses.toLowerCase()).map((address) => address.replace(/^https?:\/\//, ""));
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
    const isPlain = (at: number) => /^http:\/\//i.test(wordsOf(addresses)[at] ?? "");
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
      note`EmptyDomainVariable: services.${service}.environment: ${name} has no value, so the service gets no domain from it. To publish the service, set it to a hostname`;
      return [];
    }
    const { hosts, isPlainHttp } = domain;
    if (hosts.join() === noDomain) return [];
    const path = `${domain.path}${declared.path}`.replace(/\/+$/, "") || "/";
    // The app's own domain decides on the certificate. If it sets the variable, it also has the route for all paths.
    const own = domains.find(({ host }) => hosts.join() === host);
    if (own && project.mainDomain && path === "/") return [];
    const tls = own && (project.mainDomain || own.tls) ? own.tls : isPlainHttp ? undefined : "auto";
    const unsupportedReason =
      hosts.every(isHostname) && /^[\w./~-]+$/.test(path) ? undefined : `${name} is not a hostname or a URL`;
    return [{ hosts, path, port: declared.port, tls, unsupportedReason }];
  });
}

function routesInFile(context: ConversionContext, service: string, spec: ServiceSpec): Route[] {
  const labels = labelsOf(spec);
  return [
    ...traefikRoutes(service, labels, [...context.specs.values()].map(labelsOf)),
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

/** Returns the service's routes that become Ingresses. There are none if any is unsupported: see `refuseLabels`. */
export function routesOf(context: ConversionContext, service: string, spec: ServiceSpec): Route[] {
  const { specs, objectNames, note } = context;
  const domains = context.domains.filter((one) => one.service === service);
  const [domain] = domains;
  const name = objectNames.get(mainServiceOf(specs, service));
  const parsedRoutes = routesInFile(context, service, spec);
  if (hasStreamRouter(labelsOf(spec)))
    note`IgnoredTcpRouter: services.${service}.labels: Traefik's TCP and UDP routers and their middlewares have no effect. To publish such a port, list it under "ports:"`;
  for (const { host, port, tls } of domains) {
    const bypass = parsedRoutes.some((route) => route.unsupportedReason) ? undefined : bypassReason(host, parsedRoutes);
    if (bypass !== undefined)
      throw ComposeError.at(`services.${service}`, `: the domain ${host} cannot be served, because ${bypass}`);
    const isPortNamed = port !== undefined && port === namedDomainPort(context, service, spec);
    parsedRoutes.push({ hosts: [host], path: "/", port, isPortNamed, tls, unsupportedReason: undefined });
  }
  const [proxyService] =
    [...specs].find(([, { ports }]) => ports?.some(({ published }) => published === 80 || published === 443)) ?? [];
  if (domain !== undefined && proxyService !== undefined)
    throw ComposeError.at(
      `services.${proxyService}.ports`,
      `: the domain ${domain.host} needs the ports 80 and 443. Publish another port, or list the container's port under expose instead`,
    );
  // A route without a port can fall back to a port that the image exposes, but only for the main service of a pod.
  // (Compose services that share a network namespace run in one pod.) The node does not report the exposed ports of the
  // other services' images.
  const canUseImagePort = mainServiceOf(specs, service) === service;
  if (parsedRoutes.length === 0 && labelsOf(spec).get("traefik.enable") === "true" && !hasStreamRouter(labelsOf(spec)))
    note`NoRouterRule: services.${service}.labels: no router has a rule, so the service gets no domain. Add a rule, or ${either("use --host", "add a domain under Domains")}`;
  const isCoolify = context.project.mainDomain !== undefined || coolifyRoutes(context, service, spec).length > 0;
  const routes = withServiceMiddlewares(context, { service, spec, isCoolify }, parsedRoutes).map((route) => {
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
  // If any route is unsupported, serve no routes at all. The unsupported route may restrict access to a host, and
  // clients could bypass that restriction through the remaining routes.
  const unsupportedRoutes = routes.filter(({ unsupportedReason }) => unsupportedReason !== undefined);
  if (unsupportedRoutes.length === 0)
    return domain === undefined && isServedByHand(context, service, routes) ? [] : routes;
  if (domain !== undefined)
    throw ComposeError.at(
      `services.${service}`,
      `: the domain ${domain.host} cannot be served, because ${unsupportedRoutes[0]?.unsupportedReason}`,
    );
  const reason = [...new Set(unsupportedRoutes.map(({ unsupportedReason }) => unsupportedReason))].join("; ");
  // A project with its own proxy gets no domain from Wherry, whatever its labels say.
  if (proxyService !== undefined)
    note`LabelsNotRouted: services.${service}.labels: no Ingress is created, because ${reason}`;
  else refuseLabels(context, service, routes, reason);
  return [];
}

/** Fails the plan, unless the owner serves all these routes with `expose`, as versions before 0.3.0 advised. */
function refuseLabels(context: ConversionContext, service: string, routes: readonly Route[], reason: string): void {
  const { otherRoutes = [], ownRoutes = [] } = context.earlier;
  const name = context.objectNames.get(service) ?? service;
  const addresses = [...new Set(routes.flatMap(({ hosts, path }) => hosts.map((host) => host + path)))];
  const isExposed = (address = "") =>
    otherRoutes.some(
      ({ route, ingress }) => route === address || (ingress === `${name}-http` && !ownRoutes.includes(address)),
    );
  const where = `services.${service}.labels`;
  const subject = addresses.map((address) => address.replace(/\/$/, "")).join(", ") || service;
  if (addresses.length === 0 ? isExposed() : addresses.every(isExposed))
    context.note`LabelsNotApplied: ${where}: another Ingress serves ${subject} without these labels, because ${reason}`;
  else
    context.labelErrors.set(
      name,
      `${where}: ${subject} cannot be served, because ${reason}. Correct or remove these labels`,
    );
}

/**
 * Whether another Ingress already serves what the labels describe, as after the advice of a release that refused their
 * middlewares. It may have protections of its own, so it stays until its owner deletes it.
 */
function isServedByHand({ earlier, objectNames, note }: ConversionContext, service: string, routes: readonly Route[]) {
  const isAdvised = (ingress: string) => ingress === `${objectNames.get(service)}-http`;
  const found = earlier.otherRoutes?.find(({ ingress, route }) =>
    routes.some(
      ({ hosts, path, router }) =>
        router?.wasRefused &&
        hosts.some((host) => route === host + path || (isAdvised(ingress) && route === `${host}/`)),
    ),
  );
  if (found !== undefined)
    note`ServedByHand: services.${service}.labels: no Ingress is created, because the route ${found.ingress} serves ${found.route.replace(/\/$/, "")}, without these labels' middlewares. To use the labels, run "wherry delete ingress ${found.ingress} -n ${found.namespace}", and deploy again`;
  return found !== undefined;
}

/**
 * Returns the name of the extra Service for routes that target a named port. That Service forwards port 80 to the
 * `namedDomainPort` if there is one, and otherwise to the image's lowest exposed port.
 */
export const namedPortServiceName = (backend: string) => `${backend.slice(0, 52).replace(/-+$/, "")}-image-port`;

/** Builds one Ingress for each TLS mode. If any route of a host uses TLS, all routes of that host do. */
export function ingressesOf(
  context: ConversionContext,
  service: string,
  backend: string,
  routes: readonly Route[],
): ComposedObject[] {
  const { labels, domains, note } = context;
  const entries = routes.flatMap(({ hosts, ...route }) => hosts.map((host) => ({ ...route, host })));
  const modeOf = (host: string) =>
    (["auto", "internal"] as const).find((tls) => entries.some((one) => one.host === host && one.tls === tls));
  for (const { host, tls, tlsNote } of entries)
    if (tlsNote !== undefined && modeOf(host) === tls) note`LabelTls: services.${service}.labels: ${host} ${tlsNote}`;
  const redirectOf = (host: string) => {
    const own = entries.filter((one) => one.host === host);
    if (own.some(({ http }) => http === "redirect")) return true;
    // The choice applies to the whole host, so HTTP stays only if no path, and no --host, asks for HTTPS alone.
    const isServedOverHttp = (path: string) =>
      own.some((one) => one.http === "serve" && (one.path === path || one.path === "/"));
    const keepsHttp = own.every(({ path }) => isServedOverHttp(path)) && !domains.some((one) => one.host === host);
    return keepsHttp ? false : undefined;
  };
  const annotationsOf = (tls: TlsMode | undefined, hosts: readonly string[]) => {
    const redirect = httpsRedirectValue(hosts, redirectOf);
    const annotations = {
      ...(tls && { [tlsAnnotation]: tls, ...(redirect && { [httpsRedirectAnnotation]: redirect }) }),
      ...routerAnnotations(context, routes, hosts),
      ...(routes.some((one) => one.router?.isLogDisabled && one.hosts.some((host) => hosts.includes(host))) && {
        [requestLogAnnotation]: "off",
      }),
    };
    return Object.keys(annotations).length === 0 ? {} : { annotations };
  };
  // The last entry of a path decides its port, and a router that only redirects has none of its own.
  const onlyRedirects = ({ http, router }: (typeof entries)[number]) =>
    Number(http === "redirect" && router?.scheme === "http");
  const ordered = entries.toSorted((a, b) => onlyRedirects(b) - onlyRedirects(a));
  const unique = [...new Map(ordered.map((one) => [`${one.host} ${one.path} ${!one.router?.isExact}`, one])).values()];
  // The first Ingress names the certificate, which must stay when an automatic name without one is removed.
  const isLast = ({ host }: (typeof entries)[number]) => Number(addressInHost(host) !== undefined);
  unique.sort((a, b) => isLast(a) - isLast(b));
  // A relay's automatic name has a certificate of its own, which is from the internal CA at first.
  const groupOf = (host: string) => (modeOf(host) === "auto" && isRelayName(host) ? "relay" : modeOf(host));
  return [...Map.groupBy(unique, ({ host }) => groupOf(host))].map(([group, ingressEntries], at) => ({
    apiVersion: "networking.k8s.io/v1",
    kind: "Ingress",
    metadata: {
      name: `${objectName(service)}-routes${at === 0 ? "" : `-${group ?? "http"}`}`,
      labels,
      ...annotationsOf(
        group === "relay" ? "auto" : group,
        ingressEntries.map(({ host }) => host),
      ),
    },
    spec: {
      rules: [...Map.groupBy(ingressEntries, ({ host }) => host)].map(([host, paths]) => ({
        host,
        http: {
          paths: paths.map((route) => ({
            path: route.path,
            pathType: route.router?.isExact ? "Exact" : "Prefix",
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
