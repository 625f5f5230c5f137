import type { GRPCRoute, GrpcRouteMatch, GrpcRouteRule } from "../../kinds/gateway/grpc_route.ts";
import type { HTTPRoute, HttpRouteMatch, HttpRouteRule } from "../../kinds/gateway/http_route.ts";
import type { ValueMatch } from "../../kinds/gateway/route.ts";
import type { StreamRoute } from "../../kinds/gateway/stream_routes.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import type { HttpBackend, HttpFilter, HttpPathMatch, HttpRoute, HttpValueMatch } from "../http_state.ts";
import { planRegex } from "../regex/regex_plan.ts";
import { routeOwner } from "../route_owner.ts";
import { backendOf, backendsOf, type ReferringRoute } from "./backends.ts";
import { filtersOf } from "./filters.ts";
import { falseCondition, type GatewayCondition, type GatewayObjects, trueCondition } from "./gateway_objects.ts";

/** A route's rules, independent of the Gateways that it is attached to. */
export interface ParsedRules {
  /** The proxy routes generated from an HTTPRoute or a GRPCRoute: one for each match of each rule. */
  readonly routes: readonly HttpRoute[];
  /** The backends of a TLSRoute, TCPRoute or UDPRoute. An invalid reference keeps its weight, and has no endpoints. */
  readonly backends: readonly HttpBackend[];
  /** The problems with the route's references and filters. */
  readonly problems: readonly GatewayCondition[];
}

type RequestMatch = Pick<HttpRoute, "path" | "method" | "headers" | "query">;
type Rule = DeepReadonly<Pick<HttpRouteRule, "filters" | "backendRefs" | "timeouts" | "retry" | "sessionPersistence">>;
type TlsFor = ReferringRoute["tlsFor"];

/** The delay between retries if the rule specifies none. */
const defaultBackoffMs = 25;
/**
 * The maximum number of retries. The Gateway API sets no limit. Without this limit, one request could retry a failing
 * backend for as long as the client waits.
 */
const maxRetries = 10;

/** If a backend has an unsupported filter, its requests get this 500 response instead of being forwarded unfiltered. */
const unsupportedFilterResponse: HttpFilter = { type: "answer", status: 500, body: "Internal Server Error\n" };

export function httpRules(route: Observed<HTTPRoute>, tlsFor: TlsFor, objects: GatewayObjects): ParsedRules {
  const rules = (route.spec.rules ?? []).map((rule) => ({ rule, matches: (rule.matches ?? [{}]).map(httpMatch) }));
  return readRules(route.metadata, "HTTPRoute", "http", rules, tlsFor, objects);
}

export function grpcRules(route: Observed<GRPCRoute>, tlsFor: TlsFor, objects: GatewayObjects): ParsedRules {
  const rules = (route.spec.rules ?? []).map((rule: DeepReadonly<GrpcRouteRule>) => ({
    rule,
    matches: (rule.matches?.length ? rule.matches : [{}]).map(grpcMatch),
  }));
  return readRules(route.metadata, "GRPCRoute", "h2c", rules, tlsFor, objects);
}

export function streamRules(
  kind: string,
  route: Observed<StreamRoute>,
  tlsFor: TlsFor,
  objects: GatewayObjects,
): ParsedRules {
  const { namespace = "" } = route.metadata;
  const problems: GatewayCondition[] = [];
  const referrer: ReferringRoute = {
    kind,
    namespace,
    protocol: "http",
    tlsFor,
    report: (problem) => problems.push(problem),
  };
  const backends = (route.spec.rules ?? [])
    .flatMap(({ backendRefs = [] }) => backendRefs)
    .map((ref): HttpBackend => {
      const { weight = 1, name } = ref;
      return (
        backendOf(ref, weight, referrer, objects) ?? {
          key: `${namespace}/${name}`,
          weight,
          endpoints: [],
          protocol: "http",
        }
      );
    });
  return { routes: [], backends: backends.filter(({ weight }) => weight > 0), problems };
}

function readRules(
  metadata: Observed<HTTPRoute>["metadata"],
  kind: string,
  protocol: ReferringRoute["protocol"],
  rules: readonly { readonly rule: Rule; readonly matches: readonly RequestMatch[] }[],
  tlsFor: TlsFor,
  objects: GatewayObjects,
): ParsedRules {
  const { namespace = "", name } = metadata;
  const problems: GatewayCondition[] = [];
  const referrer: ReferringRoute = { kind, namespace, protocol, tlsFor, report: (problem) => problems.push(problem) };
  const routes = rules.flatMap(({ rule, matches }, index) => {
    const filters = filtersOf(rule.filters ?? [], referrer, objects);
    const backendFilters = (ref: { readonly filters?: Rule["filters"] }) =>
      filtersOf(ref.filters ?? [], referrer, objects) ?? [unsupportedFilterResponse];
    const backends = backendsOf(rule.backendRefs ?? [], backendFilters, referrer, objects);
    const { request, backendRequest } = rule.timeouts ?? {};
    const requestTimeoutMs = durationMs(request);
    const responseTimeoutMs = durationMs(backendRequest);
    const ownServices = (rule.backendRefs ?? []).filter((ref) => (ref.namespace ?? namespace) === namespace);
    const commonFields = {
      key: `${kind.toLowerCase()}/${namespace}/${name}/${index}`,
      ...routeOwner(
        metadata,
        ownServices.map((ref) => ref.name),
        objects,
      ),
      ...(filters === undefined || filters.length === 0 ? {} : { filters }),
      // If a filter is unsupported, drop the backends, so that the rule responds with 500 instead of skipping the
      // filter.
      backends: filters === undefined ? [] : backends,
      ...(requestTimeoutMs === undefined ? {} : { requestTimeoutMs }),
      ...(responseTimeoutMs === undefined ? {} : { responseTimeoutMs }),
      ...(rule.retry === undefined ? {} : { retryPolicy: retryPolicyOf(rule.retry) }),
    };
    if (rule.sessionPersistence !== undefined)
      problems.push(trueCondition("Accepted", "Accepted", "sessionPersistence is not supported and has no effect"));
    if ((rule.retry?.attempts ?? 0) > maxRetries)
      problems.push(trueCondition("Accepted", "Accepted", `retry.attempts is limited to ${maxRetries}`));
    problems.push(...matches.flatMap(regexProblems));
    return matches.map((match): HttpRoute => ({ ...commonFields, ...match }));
  });
  return { routes, backends: [], problems };
}

function retryPolicyOf({ attempts = 1, codes = [], backoff }: NonNullable<Rule["retry"]>) {
  const backoffMs = backoff === undefined ? defaultBackoffMs : (durationMs(backoff) ?? 0);
  return { attempts: Math.min(attempts, maxRetries), codes, backoffMs };
}

/** Returns a condition for each regular expression that cannot be used. Such an expression matches no request. */
function regexProblems({ path, headers = [], query = [] }: RequestMatch): GatewayCondition[] {
  return [path, ...headers, ...query].flatMap((match) => {
    if (match.type !== "regex") return [];
    // A path pattern is anchored only at the start. A header or query pattern must match the whole value.
    const plan = planRegex(match.value, match === path ? "start" : "whole");
    if (!("problem" in plan)) return [];
    return [
      falseCondition(
        "Accepted",
        "UnsupportedValue",
        `cannot use the regular expression ${match.value}: ${plan.problem}`,
      ),
    ];
  });
}

function httpMatch({ path = {}, method, headers, queryParams }: DeepReadonly<HttpRouteMatch>): RequestMatch {
  return {
    path: pathMatch(path.type, path.value || "/"),
    ...(method === undefined ? {} : { method }),
    ...(headers?.length ? { headers: valueMatches(headers, /* lowercaseNames */ true) } : {}),
    ...(queryParams?.length ? { query: valueMatches(queryParams, /* lowercaseNames */ false) } : {}),
  };
}

function pathMatch(type = "PathPrefix", value: string): HttpPathMatch {
  if (type === "Exact") return { type: "exact", value };
  if (type === "RegularExpression") return { type: "regex", value };
  return { type: "prefix", value: value.replace(/(?<=.)\/+$/, "") };
}

/** Converts a gRPC match to an HTTP match. A gRPC call is a POST to /package.Service/Method. */
function grpcMatch({ method: methodMatch = {}, headers }: DeepReadonly<GrpcRouteMatch>): RequestMatch {
  const { type, service, method } = methodMatch;
  const path = (): HttpPathMatch => {
    if (service === undefined && method === undefined) return { type: "prefix", value: "/" };
    if (type === "RegularExpression")
      return { type: "regex", value: `/(?:${service ?? "[^/]+"})/(?:${method ?? "[^/]+"})$` };
    if (method === undefined) return { type: "prefix", value: `/${service}` };
    return service === undefined
      ? { type: "regex", value: `/[^/]+/${method}$` }
      : { type: "exact", value: `/${service}/${method}` };
  };
  return { path: path(), ...(headers?.length ? { headers: valueMatches(headers, /* lowercaseNames */ true) } : {}) };
}

/** Converts header or query matches. If several have the same name, only the first applies. */
function valueMatches(matches: readonly DeepReadonly<ValueMatch>[], lowercaseNames: boolean): HttpValueMatch[] {
  const matchesByName = new Map<string, HttpValueMatch>();
  for (const { name: declaredName, type, value } of matches) {
    const name = lowercaseNames ? declaredName.toLowerCase() : declaredName;
    if (!matchesByName.has(name))
      matchesByName.set(name, { name, type: type === "RegularExpression" ? "regex" : "exact", value });
  }
  return [...matchesByName.values()];
}

/** Parses a duration such as "1h30m" or "500ms". "0s" means no timeout, and gives undefined. */
function durationMs(text: string | undefined): number | undefined {
  const units: Readonly<Record<string, number>> = { h: 3_600_000, m: 60_000, s: 1000, ms: 1 };
  let sum = 0;
  for (const [, digits, unit = ""] of (text ?? "").matchAll(/(\d+)(ms|h|m|s)/g))
    sum += Number(digits) * (units[unit] ?? 0);
  return sum || undefined;
}
