/** Finds the Traefik routers of an Ingress's rules. */
import type { RouteService } from "../../kinds/traefik/ingress_route.ts";
import { routeKindOf } from "../../wherry_api/networking/ingress_route.ts";
import {
  middlewaresAnnotation,
  parseRouters,
  type Router,
  routersAnnotation,
} from "../../wherry_api/networking/routers.ts";
import { closedRouteEventReason } from "../annotations/closing.ts";
import type { AnnotationContext } from "../annotations/context.ts";
import type { Annotations } from "../annotations/reader.ts";
import { splitCommaSeparated } from "../annotations/values.ts";
import type { HttpFilter } from "../http_state.ts";
import { traefikPrefix } from "../ingress_classes.ts";
import { ingressKeyOf } from "../owners/namespace_limits.ts";
import { MiddlewareTranslator } from "./middlewares.ts";

export interface RuleRouter extends Pick<Router, "scheme" | "priority"> {
  readonly filters: readonly HttpFilter[];
  readonly services?: readonly RouteService[] | undefined;
  readonly isClosed?: boolean;
}

export interface RuleLocation {
  readonly host: string;
  readonly path: string;
  readonly isExact: boolean;
}

/** Returns one router for both schemes, or one for each scheme that has one. */
export type FindRouters = (location: RuleLocation) => readonly RuleRouter[];

/** The length of the rule that Traefik writes for the path of an Ingress. */
export const defaultPriority = ({ host, path, isExact }: RuleLocation): number =>
  `${host && `Host("${host}") && `}${isExact ? "Path" : "PathPrefix"}("${path}")`.length;

const closed = { filters: [], isClosed: true };
const sanitize: HttpFilter = { type: "sanitizeRequest" };

/** Returns undefined if the Ingress has no middleware or priority. One that `alwaysRedirects` is not closed. */
export function routersOf(
  annotations: Annotations,
  context: AnnotationContext,
  alwaysRedirects: boolean,
): FindRouters | undefined {
  const { ingress, report } = context;
  const text = ingress.metadata.annotations?.[routersAnnotation];
  const names = splitCommaSeparated(annotations.take(middlewaresAnnotation) ?? "");
  const priority = annotations.read(`${traefikPrefix}router.priority`, (value) =>
    /^-?\d{1,15}$/.test(value) ? Number(value) : undefined,
  );
  if (text === undefined && names.length === 0 && !priority) return undefined;
  const parsed = parseRouters(text);
  const translator = new MiddlewareTranslator(context, parsed?.middlewares);
  const results = names
    .filter((name) => !Object.hasOwn(parsed?.middlewares ?? {}, name))
    .map((name) =>
      name.includes("@")
        ? translator.translate({ name })
        : { problem: `write ${name} as ${ingress.metadata.namespace}-${name}@kubernetescrd` },
    );
  const problems = results.flatMap((result) => ("problem" in result ? result.problem : []));
  if (problems.length > 0) annotations.markUnenforceable(middlewaresAnnotation, problems.join("; "));
  const common = results.flatMap((result) => ("filters" in result ? result.filters : []));
  /** As in Traefik, each router counts its own requests. */
  const finish = (filters: readonly HttpFilter[], router: string): HttpFilter[] =>
    [...(filters.length > 0 ? [sanitize] : []), ...filters].map((filter, at) =>
      filter.type === "rateLimit" ? { ...filter, zone: `${ingressKeyOf(ingress)} ${router} ${at}` } : filter,
    );
  if (text === undefined)
    return common.length === 0 && !priority
      ? undefined
      : (location) => [
          { priority: priority || defaultPriority(location), filters: finish(common, location.host + location.path) },
        ];

  if (parsed?.ignored?.length) report("OptionIgnored", `options that have no effect: ${parsed.ignored.join(", ")}`);
  const close = ({ host, path }: RuleLocation, problem: string) => {
    if (!alwaysRedirects)
      report(closedRouteEventReason, `${host}${path} of this ${routeKindOf(ingress)} returns 503: ${problem}`);
    return closed;
  };
  const translate = (router: Router, location: RuleLocation): RuleRouter => {
    const { scheme, priority, services } = router;
    if (router.problem !== undefined) return { scheme, priority, ...close(location, router.problem) };
    const filters = [...common];
    for (const reference of router.middlewares) {
      const result = translator.translate(reference);
      if ("problem" in result) return { scheme, priority, ...close(location, result.problem) };
      filters.push(...result.filters);
    }
    return { scheme, priority, services, filters: finish(filters, `${router.hosts[0]}${router.path} ${scheme}`) };
  };
  const byPath = Map.groupBy(
    (parsed?.routers ?? []).toSorted(byPrecedence),
    ({ path, isExact = false }) => `${isExact} ${path}`,
  );
  return (location) => {
    const onPath = byPath.get(`${location.isExact} ${location.path}`) ?? [];
    const named = onPath.filter(({ hosts }) => hosts.includes(location.host));
    // A host that was renamed or added, as in a fork, gets the path's routers if all other hosts have the same ones.
    const routers = named.length === 0 && new Set(onPath.map(({ hosts }) => hosts.join())).size === 1 ? onPath : named;
    const [http, https] = ["https", "http"].map((other) => routers.find(({ scheme }) => scheme !== other));
    if (http === https)
      return [
        http ? translate(http, location) : close(location, `${routersAnnotation} is malformed, or lacks this path`),
      ];
    return [
      ...(http ? [translate({ ...http, scheme: "http" }, location)] : []),
      ...(https ? [translate({ ...https, scheme: "https" }, location)] : []),
    ];
  };
}

/** Traefik leaves a tie open, so the router that is likelier to restrict access wins it. */
const byPrecedence = (a: Router, b: Router) =>
  (b.priority ?? 0) - (a.priority ?? 0) ||
  Number(b.problem !== undefined) - Number(a.problem !== undefined) ||
  b.middlewares.length - a.middlewares.length;
