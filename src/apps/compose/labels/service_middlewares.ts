/** Applies the middlewares that a service's labels name outside its routers, as Coolify does. */
import { fieldOf } from "../../../lib/record.ts";
import { objectName } from "../project/names.ts";
import type { ServiceSpec } from "../project/service_spec.ts";
import type { ConversionContext } from "../service/context.ts";
import { type Route, refusedRoute, wordsOf } from "./route.ts";
import { labelMiddlewares, mayRestrictAccess, qualifiedName, shortName } from "./traefik_middlewares.ts";
import { labelsOf, redirectsToHttps, sharePath } from "./traefik_routes.ts";

/** Gives them to the routes that have no router. Adds a refused route if a restriction would have no effect. */
export function withServiceMiddlewares(
  { specs, project }: ConversionContext,
  { service, spec, isCoolify }: { readonly service: string; readonly spec: ServiceSpec; readonly isCoolify: boolean },
  routes: readonly Route[],
): readonly Route[] {
  const labels = labelsOf(spec);
  if (routes.length === 0 || (labels.get("traefik.enable") === "false" && !isCoolify)) return routes;
  const allLabels = [...specs.values()].map(labelsOf);
  const resolve = (...names: string[]) => labelMiddlewares(names, allLabels, `${objectName(service)}-routes`);
  const restricts = (name: string) => resolve(name).some(mayRestrictAccess);
  const listed = (entries: readonly [string, unknown][]) =>
    entries.flatMap(([key, value]) => (/\.middlewares$/i.test(key) ? wordsOf(`${value}`).map(qualifiedName) : []));
  const inUse = listed([
    ...allLabels.flatMap((one) => [...one]),
    ...Object.values(project.inactiveServices ?? {}).flatMap((one) => Object.entries(one.labels ?? {})),
  ]);
  // A login service defines its middleware for the others, and cannot be behind it.
  const isOwnLogin = (name: string) => {
    const host = URL.parse(`${fieldOf(resolve(name)[0]?.spec, "forwardAuth", "address")}`)?.hostname.split(".")[0];
    return host !== undefined && [service, spec.container_name].some((own) => own?.toLowerCase() === host);
  };
  const defined = [...labels.keys()]
    .flatMap((key) => /^traefik\.http\.middlewares\.([^.]+)\./.exec(key)?.[1] ?? [])
    .map(qualifiedName)
    .filter((name) => !isOwnLogin(name) && !resolve(name).every(redirectsToHttps))
    .filter((name) => (inUse.includes(name) ? isCoolify && restricts(name) : isCoolify || restricts(name)));
  // These are for a router or a Caddy site that Coolify or the proxy would generate.
  const loose = [...labels].filter(([key]) => {
    const [, router, site] = /^(?:(traefik\.http\.routers\.[^.]+)|(caddy(?:_\d+)?))\./.exec(key) ?? [];
    return router || site ? !labels.has(site ?? `${router}.rule`) : key === "coolify.traefik.middlewares";
  });
  const [unsupportedKey] = loose.find(([key, value]) => mayRestrictOtherwise.test(`${key}=${value}`)) ?? [];
  if (unsupportedKey)
    return [...routes, refusedRoute(`${unsupportedKey} is not supported, and it may restrict access`)];
  const wanted = [...new Set([...listed(loose), ...defined])];
  const middlewares = resolve(...wanted);
  const inChains = wanted.flatMap((name) => resolve(name).slice(1)).map(({ name }) => name);
  const names = wanted.filter((name) => !inChains.includes(name));
  const isPlain = (route: Route) => !routes.some((other) => other.router && sharePath(other, route));
  if (wanted.length === 0) return routes;
  if (!routes.some(isPlain)) {
    const applied = routes.flatMap(({ router }) => router?.middlewares ?? []);
    // Beside a restriction that is in use, one that is only defined may be a spare.
    const required = applied.some(mayRestrictAccess) ? listed(loose) : names;
    const unused = required.find((name) => restricts(name) && !applied.some((one) => one.name === name));
    if (unused === undefined) return routes;
    return [...routes, refusedRoute(`no router uses the middleware ${shortName(unused)}, so it would protect nothing`)];
  }
  const router = { isStrict: true, wasRefused: false, isExact: false, names, middlewares };
  const problem = middlewares.find((one) => one.problem)?.problem;
  return routes.map((route) =>
    isPlain(route) ? { ...route, router, unsupportedReason: route.unsupportedReason ?? problem } : route,
  );
}

/** Matches "KEY=VALUE" for most of Caddy's directives, and for TLS options and entry points other than the defaults. */
const mayRestrictOtherwise =
  /^(caddy\w*\.(?!encode|header|try_files)|[^=]+\.(tls\.options=(?!default(@file)?$)|entrypoints=(?!((web|websecure|https?),? *)*$)))/;
