import type { HttpHeaderChange, HttpRoute } from "../../../ingress/http_state.ts";
import type { Compress } from "../../../ingress/http_traefik.ts";
import type { AccessControl, AccessVerdict } from "./access/access_control.ts";
import { errorPage, type LocalResponse } from "./error_pages.ts";
import { forwardedHeaders } from "./filters/forwarded.ts";
import { RequestPlan } from "./filters/plan.ts";
import type { Client, ClientRequest, UpstreamRequestHead } from "./interfaces.ts";
import { inheritedGuards } from "./routing/inherited_guards.ts";
import { chooseBackend, type LiveBackend, type LiveRoute } from "./routing/live_route.ts";
import { pendingRe2Load } from "./routing/pattern.ts";
import type { Match, NoMatch, RouteTable } from "./routing/route_table.ts";
import { type Affinity, affinityOf } from "./upstream/affinity.ts";

export interface DecisionDependencies {
  /** Returns a random number in [0, 1). */
  readonly randomFraction: () => number;
  readonly requestId: () => string;
  /** Wall-clock time. */
  readonly nowMs: () => number;
  readonly access: AccessControl;
}

/** The result of routing a request: either a local response, or a backend to forward it to. */
export interface RoutingDecision {
  /** The matched route's runtime state, such as its backends and metrics. Absent if no route matches. */
  readonly liveRoute?: LiveRoute;
  readonly route?: HttpRoute;
  readonly response?: LocalResponse;
  /** Applied to both local and backend responses. */
  readonly responseChanges: readonly HttpHeaderChange[];
  /** Callbacks to run when the request completes, for example to release a concurrency limit. */
  readonly releaseCallbacks?: readonly (() => void)[];
  /** The request to send to a backend. Absent if the proxy responds itself. */
  readonly upstream?: {
    readonly backend: LiveBackend;
    readonly head: UpstreamRequestHead;
    readonly mirrors: readonly LiveBackend[];
    readonly affinity: Affinity | undefined;
    readonly compression?: readonly Compress[] | undefined;
  };
}

const emptyList: readonly never[] = [];
const errorDecision = (status: number, match?: Match<LiveRoute>): RoutingDecision => ({
  ...(match === undefined ? {} : { liveRoute: match.data, route: match.route }),
  response: errorPage(status),
  responseChanges: emptyList,
});

const statusWithoutRoute: Readonly<Record<NoMatch, number>> = { badPath: 400, none: 404, tooLong: 414 };

/**
 * Routes a request and applies the route's filters. Returns a promise only if an access filter is asynchronous or the
 * regular expression engine is still loading. `isCounted` is true if the rate limits have already admitted the request.
 */
export function routeRequest(
  client: Client,
  request: ClientRequest,
  table: RouteTable<LiveRoute>,
  dependencies: DecisionDependencies,
  isCounted = false,
): RoutingDecision | Promise<RoutingDecision> {
  const loading = pendingRe2Load();
  if (loading !== undefined) return loading.then(() => routeRequest(client, request, table, dependencies, isCounted));
  const match = table.find(request);
  if (typeof match === "string") return errorDecision(statusWithoutRoute[match]);
  const { route, data: liveRoute } = match;
  if (route.maxBodyBytes !== undefined && request.length > route.maxBodyBytes) return errorDecision(413, match);
  const backend = chooseBackend(liveRoute, request.headers, dependencies.randomFraction);
  const affinity = backend && affinityOf(backend, { client, request, match }, dependencies.nowMs);
  const buildHeaders = () => forwardedHeaders(client, request, dependencies.requestId);
  // Fast path: no filters apply.
  if (route.filters === undefined && backend?.config.filters === undefined && match.alsoGuardedBy === undefined) {
    if (backend === undefined) return errorDecision(500, match);
    const { method, target, authority, length, upgrade } = request;
    const head = { method, target, authority, headers: buildHeaders(), length, upgrade };
    return { liveRoute, route, responseChanges: emptyList, upstream: { backend, head, mirrors: emptyList, affinity } };
  }

  const ownFilters = [...(route.filters ?? emptyList), ...(backend?.config.filters ?? emptyList)];
  // The proxy and the backend may disagree about an ambiguous path: "/admin/../x" may match the route for "/x" here,
  // while the backend treats it as a path under "/admin". The request must therefore also pass the access filters
  // (guards) of the route for "/admin". These filters are called "inherited" below.
  const inheritedFilters = inheritedGuards(match);
  const filters = [...ownFilters, ...inheritedFilters.map(({ filter }) => filter)];
  let forwarded: readonly string[] | undefined;
  const buildHeadersOnce = () => {
    forwarded ??= buildHeaders();
    return forwarded;
  };
  const plan = new RequestPlan(client, request, match, dependencies.randomFraction, buildHeadersOnce);
  const releaseCallbacks: (() => void)[] = [];
  const buildDecision = (): RoutingDecision => {
    const { response, responseChanges, target, authority, compression } = plan;
    if (response !== undefined) return { liveRoute, route, response, responseChanges, releaseCallbacks };
    if (backend === undefined) return { ...errorDecision(500, match), releaseCallbacks };
    const { method, length, upgrade } = request;
    const head = { method, target, authority, headers: plan.headers(), length, upgrade };
    const mirrors = plan.mirrors.flatMap((mirror) => liveRoute.filterBackends.get(mirror) ?? []);
    return {
      liveRoute,
      route,
      responseChanges,
      releaseCallbacks,
      upstream: { backend, head, mirrors, affinity, compression },
    };
  };
  const applyFiltersFrom = (startIndex: number): RoutingDecision | Promise<RoutingDecision> => {
    const pendingCheck = plan.applyFilters(filters, startIndex);
    if (pendingCheck === undefined) return buildDecision();
    if (isCounted && pendingCheck.accessFilter.type === "rateLimit") return applyFiltersFrom(pendingCheck.nextIndex);
    // If the pending access filter is inherited, find the route that it came from.
    const inheritedMatch =
      pendingCheck.nextIndex > ownFilters.length
        ? inheritedFilters[pendingCheck.nextIndex - ownFilters.length - 1]?.match
        : undefined;
    const applyVerdict = ({ denial, requestChange, responseChange, release }: AccessVerdict) => {
      // Authentication may set identity headers. Changes from an inherited filter go first, so that the matched route's
      // own changes override them.
      if (requestChange !== undefined) plan.requestChanges[inheritedMatch ? "unshift" : "push"](requestChange);
      if (responseChange !== undefined) plan.responseChanges.push(responseChange);
      if (release !== undefined) releaseCallbacks.push(release);
      plan.response = denial;
      return applyFiltersFrom(pendingCheck.nextIndex);
    };
    const verdict = dependencies.access.check(pendingCheck.accessFilter, {
      client,
      request,
      match: inheritedMatch ?? match,
      // A middleware sees what the earlier ones have changed. An inherited one belongs to another chain.
      ...(plan.hasMiddlewares &&
        inheritedMatch === undefined && {
          changed: () => ({ ...request, target: plan.target, authority: plan.authority, headers: plan.headers() }),
        }),
    });
    return verdict instanceof Promise ? verdict.then(applyVerdict) : applyVerdict(verdict);
  };
  return applyFiltersFrom(0);
}
