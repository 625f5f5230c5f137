/** Reads the labels of Traefik's routers, and writes the annotations that give them to an Ingress. */
import { defaultTlsOptions } from "../../../kinds/traefik/objects.ts";
import { parseRule } from "../../../kinds/traefik/rule.ts";
import { fieldOf, isRecord } from "../../../lib/record.ts";
import {
  middlewaresAnnotation,
  type Router,
  type Routers,
  routersAnnotation,
} from "../../../wherry_api/networking/routers.ts";
import { objectName } from "../project/names.ts";
import type { ServiceSpec } from "../project/service_spec.ts";
import type { ConversionContext } from "../service/context.ts";
import { mainServiceOf } from "../service/pod_groups.ts";
import { isHostname, type Route, refusedRoute, wordsOf } from "./route.ts";
import {
  type LabelMiddleware,
  type Labels,
  labelMiddlewares,
  mayRestrictAccess,
  qualifiedName,
} from "./traefik_middlewares.ts";

/** Converts keys to lower case, because Traefik's labels are case-insensitive. */
export function labelsOf({ labels, deploy }: ServiceSpec): Labels {
  return new Map(
    Object.entries({ ...deploy?.labels, ...labels }).map(([key, value]) => [key.toLowerCase(), value ?? ""]),
  );
}

const plainRule = /^\s*Host\([^()]*\)(?:(?:\s*\|\|\s*Host\([^()]*\))*|\s*&&\s*PathPrefix\([`"][^`"]*[`"]\))\s*$/;

/** The keys under "traefik.http" in Traefik 2 and 3. Middlewares are checked when a router uses them. */
const knownHttpKey =
  /^traefik\.http\.((services|middlewares|serverstransports)\.|routers\.[^.]+\.(rule|rulesyntax|entrypoints|middlewares|service|priority|observability\..+|tls(\.(certresolver|options|domains\[\d+\]\.(main|sans)))?)$)/;

export const redirectsToHttps = ({ spec }: LabelMiddleware) =>
  fieldOf(spec, "redirectScheme", "scheme") === "https" &&
  ["", "443"].includes(`${fieldOf(spec, "redirectScheme", "port") ?? ""}`);

export const hasStreamRouter = (labels: Labels): boolean =>
  labels.get("traefik.enable") !== "false" &&
  [...labels.keys()].some((key) => /^traefik\.(tcp|udp)\.routers\./.test(key));

export function traefikRoutes(service: string, labels: Labels, labelsOfAllServices: readonly Labels[]): Route[] {
  if (labels.get("traefik.enable") === "false") return [];
  const keys = [...labels.keys()];
  const services = new Set(keys.flatMap((key) => /^traefik\.http\.services\.([^.]+)\./.exec(key)?.[1] ?? []));
  const routers = keys
    .flatMap((key) => /^traefik\.http\.routers\.([^.]+)\.rule$/.exec(key)?.[1] ?? [])
    .map((name) => {
      const option = (key: string) => labels.get(`traefik.http.routers.${name}.${key}`);
      const names = wordsOf(option("middlewares")).map(qualifiedName);
      const middlewares = labelMiddlewares(names, labelsOfAllServices, `${objectName(service)}-routes`);
      return { name, option, rule: option("rule") ?? "", names, middlewares };
    });
  // A service that only compresses and redirects to HTTPS gets Wherry's own redirect, which works behind a CDN.
  const isStrict = routers.some(
    ({ rule, middlewares }) =>
      !plainRule.test(rule) || middlewares.some((one) => one.type !== "compress" && !redirectsToHttps(one)),
  );
  const routes = routers.flatMap(({ name, option, rule, names, middlewares }): Route[] => {
    const { matches, problem: ruleProblem } = parseRule(rule);
    const serviceName = option("service")
      ?.toLowerCase()
      .replace(/@docker$/, "");
    const backendOption = (key: string) =>
      labels.get(`traefik.http.services.${serviceName ?? [...services][0]}.loadbalancer.${key}`);
    const entryPoints = wordsOf(option("entrypoints"));
    const hasEntryPoint = (pattern: RegExp) => entryPoints.some((entryPoint) => pattern.test(entryPoint));
    const customEntryPoint = entryPoints.find((entryPoint) => !/^(web|websecure|https?)$/.test(entryPoint));
    const unsupportedReason = [
      (ruleProblem !== undefined || matches.length === 0 || !matches.every(({ host }) => isHostname(host))) &&
        `the rule of the router ${name} is not supported (${ruleProblem ?? "it needs a hostname in Host()"})`,
      middlewares.find(({ problem }) => problem)?.problem,
      !/^-?\d{1,15}$/.test(option("priority") ?? "0") && `the priority of the router ${name} is not a number`,
      customEntryPoint !== undefined && `the entry point ${customEntryPoint} may not be public`,
      !defaultTlsOptions.test(option("tls.options") ?? "default") &&
        "tls.options is not supported, and it may require client certificates",
      serviceName !== undefined &&
        !services.has(serviceName) &&
        `the Traefik service ${serviceName} is defined elsewhere`,
      keys.some((key) => /^traefik\.http\.services\.[^.]+\.middlewares$/.test(key)) &&
        "the middlewares of a Traefik service are not supported, and they may restrict access",
      (backendOption("server.scheme") ?? "http") !== "http" && "the backend does not use plain HTTP",
    ].find((text) => typeof text === "string");
    const redirects = middlewares.some(redirectsToHttps);
    const isSecure = option("tls") === "true" || hasEntryPoint(/^(websecure|https)$/);
    const tls = option("tls.certresolver") ? "auto" : isSecure ? "internal" : undefined;
    const isTlsOnly = option("tls") === "true" || tls === "auto";
    const getsHttp = !isTlsOnly && (entryPoints.length === 0 || hasEntryPoint(/^(web|http)$/));
    const scheme = !getsHttp ? "https" : entryPoints.length === 0 || isSecure ? undefined : "http";
    const priority = Number(option("priority") ?? 0) || (isStrict && !ruleProblem ? rule.length : undefined);
    const kept = isStrict ? middlewares : middlewares.filter((one) => !redirectsToHttps(one));
    const route = {
      port: Number(backendOption("server.port")) || undefined,
      tls,
      http: redirects ? "redirect" : getsHttp ? "serve" : undefined,
      tlsNote:
        redirects && tls === undefined
          ? `${isStrict ? "has no certificate for its redirect" : "is not redirected"} to HTTPS, because no router of the service enables TLS for it. Add a router with tls.certresolver`
          : tls === "internal"
            ? "gets a certificate from the cluster's own CA, which browsers do not trust. For a public one, add tls.certresolver to its router"
            : undefined,
      unsupportedReason,
    } as const;
    const byPath = [...Map.groupBy(matches, ({ path, isExact }) => `${isExact} ${path}`).values()];
    return (byPath.length > 0 ? byPath : [[]]).map((same) => ({
      ...route,
      hosts: same.flatMap(({ host }) => host || []),
      path: same[0]?.path ?? "/",
      router: {
        isStrict,
        wasRefused: isStrict || hasStreamRouter(labels) || option("tls.options") !== undefined,
        isExact: same[0]?.isExact === true,
        isLogDisabled: option("observability.accesslogs")?.toLowerCase() === "false",
        scheme: isStrict ? scheme : undefined,
        priority,
        names: names.filter((one) => kept.some((middleware) => middleware.name === one)),
        middlewares: kept,
      },
    }));
  });
  const unsupportedKey = keys.find((key) => /^traefik\.(.+\.)?frontend\./.test(key));
  const unknownKey = keys.find((key) => key.startsWith("traefik.http") && !knownHttpKey.test(key));
  const unsupportedReason =
    [
      unknownKey !== undefined && `the label ${unknownKey} is unknown, and it may be meant to restrict access`,
      unsupportedKey !== undefined && `${unsupportedKey} is not supported`,
    ].find((text): text is string => typeof text === "string") ?? portConflict(routes);
  return unsupportedReason === undefined ? routes : [...routes, refusedRoute(unsupportedReason)];
}

/** Whether both have the same path, and a host in common. */
export const sharePath = (a: Route, b: Route) =>
  a.path === b.path && !a.router?.isExact === !b.router?.isExact && a.hosts.some((host) => b.hosts.includes(host));

/** An Ingress has one backend for a path, so one router's middlewares would protect the other's port. */
function portConflict(routes: readonly Route[]): string | undefined {
  const serving = routes.filter(({ router, http }) => router?.isStrict && http !== "redirect");
  const route = serving.find((one) => serving.some((other) => sharePath(one, other) && one.port !== other.port));
  return route && `two routers send ${route.hosts[0]}${route.path} to different ports`;
}

/** Says why `--host` cannot add the domain, if its visitors would get past a middleware. */
export function bypassReason(host: string, routes: readonly Route[]): string | undefined {
  const guard = routes.flatMap(({ router }) => router?.middlewares ?? []).find(mayRestrictAccess);
  const isRouted = routes.some(
    ({ hosts, path, http, router }) =>
      router?.isExact === false &&
      path === "/" &&
      hosts.includes(host) &&
      (http !== "redirect" || router.scheme !== "http"),
  );
  return guard && !isRouted
    ? `it would bypass the middleware ${guard.name.replace(/@docker$/, "")}. Add it to the rule of the router instead`
    : undefined;
}

/** The addresses of forwardAuth as "HOST:PORT", so that the login service's Service lists that port. */
export function loginAddresses(specs: ConversionContext["specs"]): string[] {
  return [...specs.values()].flatMap((spec) =>
    [...labelsOf(spec)].flatMap(([key, value]) => {
      const url = /^traefik\..*\.forwardauth\.address$/.test(key) ? URL.parse(value) : null;
      return url === null ? [] : `${value.split(/[/:?]/)[3]}:${url.port || (url.protocol === "https:" ? 443 : 80)}`;
    }),
  );
}

/**
 * Returns the annotations for the Ingress of `hosts`, and adds the Secrets that they name. There are none if plain
 * rules do the same.
 */
export function routerAnnotations(
  context: ConversionContext,
  allRoutes: readonly Route[],
  hosts: readonly string[],
): Record<string, string> {
  const routes = allRoutes.flatMap((route) =>
    route.hosts.filter((host) => hosts.includes(host)).map((host) => ({ ...route, hosts: [host] })),
  );
  if (!routes.some(({ router }) => router !== undefined && (router.priority !== undefined || router.names.length > 0)))
    return {};
  const routers = routes.flatMap((route): Router[] => {
    const { hosts, path, router, http } = route;
    const others = routes.filter((other) => other !== route && sharePath(other, route));
    if (router === undefined) return others.some((other) => other.router) ? [] : [{ hosts, path, middlewares: [] }];
    if (!router.isStrict && http === "redirect" && others.some((other) => other.router && other.http !== "redirect"))
      return [];
    // `--host` adds HTTPS to a router that has only HTTP.
    const gainsHttps =
      others.some((other) => !other.router) && others.every((other) => !other.router || other.router.scheme === "http");
    const scheme = router.scheme === "http" && http !== "redirect" && gainsHttps ? undefined : router.scheme;
    const middlewares = router.names.map((name) => ({ name }));
    return [{ hosts, path, ...(router.isExact && { isExact: true }), scheme, priority: router.priority, middlewares }];
  });
  const merged = [...Map.groupBy(routers, ({ hosts: _, ...router }) => JSON.stringify(router)).values()].flatMap(
    (same) => same.slice(0, 1).map((router) => ({ ...router, hosts: [...new Set(same.flatMap((one) => one.hosts))] })),
  );
  const used = [
    ...new Map(routes.flatMap(({ router }) => router?.middlewares ?? []).map((one) => [one.name, one])).values(),
  ];
  for (const { name, users } of used.flatMap(({ secret }) => secret ?? []))
    context.addObject({
      apiVersion: "v1",
      kind: "Secret",
      metadata: { name, labels: context.labels },
      data: { users: Buffer.from(users).toString("base64") },
    });
  const middlewares = Object.fromEntries(used.map(({ name, spec }) => [name, withServiceAddress(context, spec)]));
  const needed = used.filter(({ type }) => type !== "compress").map(({ name }) => name);
  return {
    [routersAnnotation]: JSON.stringify({ routers: merged, middlewares } satisfies Routers),
    ...(needed.length > 0 && { [middlewaresAnnotation]: needed.join() }),
  };
}

/** Replaces Docker's name for the login service with the name of its Service. */
function withServiceAddress({ specs, objectNames }: ConversionContext, spec: LabelMiddleware["spec"]) {
  const { forwardAuth } = spec;
  if (!isRecord(forwardAuth)) return spec;
  const url = new URL(String(forwardAuth.address));
  const [service] =
    [...specs].find(([name, one]) => [name.toLowerCase(), one.container_name?.toLowerCase()].includes(url.hostname)) ??
    [];
  if (service !== undefined) url.hostname = objectNames.get(mainServiceOf(specs, service)) ?? url.hostname;
  return { forwardAuth: { ...forwardAuth, address: url.href } };
}
