import { createHash } from "node:crypto";
import type { Clock } from "../../../../env/clock.ts";
import type { Log } from "../../../../env/log.ts";
import { expandVariables } from "../../../../ingress/auth_variables.ts";
import type { AuthBackend, AuthService, TraefikForwardAuth } from "../../../../ingress/http_access.ts";
import type { HttpHeaderChange } from "../../../../ingress/http_state.ts";
import { clientKey } from "../../../../lib/cidr/cidr_set.ts";
import type { LocalResponse } from "../error_pages.ts";
import type { Client, ClientRequest, UpstreamRequestHead } from "../interfaces.ts";
import type { LiveBackend } from "../routing/live_route.ts";
import { AuthCache } from "./auth_cache.ts";
import { subrequestHeaders, verdictOf } from "./auth_headers.ts";
import { InFlightCounter } from "./in_flight.ts";
import { RequestVariables } from "./request_variables.ts";
import { isInCidrs } from "./sources.ts";
import { type SubrequestResult, sendSubrequest } from "./subrequest.ts";
import { traefikSubrequest, traefikVerdict } from "./traefik_auth.ts";
import { type AccessRequest, type AccessVerdict, denied } from "./verdict.ts";

/**
 * The part of a routing decision that is needed to send a subrequest (the proxy's request to an authentication
 * service).
 */
interface RoutingResult {
  readonly route?: { readonly key: string };
  readonly response?: LocalResponse;
  readonly upstream?: { readonly backend: LiveBackend; readonly head: UpstreamRequestHead };
}

/**
 * Routes a request inside this proxy, as if it had arrived at the HTTPS or HTTP Ingress listener. Returns undefined if
 * that listener does not exist.
 */
export type LocalRouter = (
  client: Client,
  request: ClientRequest,
  isSecure: boolean,
) => RoutingResult | Promise<RoutingResult> | undefined;

export interface ForwardAuthOptions {
  readonly clock: Clock;
  readonly log: Log;
  readonly routeLocally?: LocalRouter;
}

/**
 * The maximum number of subrequests in flight per route. This bounds the number of connections to an unresponsive
 * authentication service.
 */
const maxInFlight = 1024;
/** The maximum number of subrequests in flight for one client of a route. */
const maxInFlightPerClient = 512;
const traefikTimeoutMs = 30_000;
/** The largest login page that is passed on to a client. */
const maxDenialBytes = 256 << 10;
const logIntervalMs = 60_000;
const dotDotSegmentPattern = /(\/|\\|%2f|%5c)(\.|%2e){2}($|[/\\;]|%2f|%5c)/i;

/** Sends subrequests to authentication services, which decide whether a request is served. */
export class ForwardAuthenticator {
  readonly #options: ForwardAuthOptions;
  readonly #cache: AuthCache;
  readonly #inFlight = new InFlightCounter();
  readonly #subrequests = new WeakSet<ClientRequest>();
  readonly #fingerprints = new WeakMap<AuthService, string>();
  /** The routes whose failure was logged since `#loggedSinceMs`. */
  readonly #loggedRoutes = new Set<string>();
  #loggedSinceMs = Number.NEGATIVE_INFINITY;

  constructor(options: ForwardAuthOptions) {
    this.#options = options;
    this.#cache = new AuthCache(options.clock);
  }

  /** Whether this authenticator created the request as a subrequest. */
  isSubrequest(request: ClientRequest): boolean {
    return this.#subrequests.has(request);
  }

  async check(
    service: AuthService,
    access: AccessRequest,
    certificateHeaders: HttpHeaderChange["set"],
  ): Promise<AccessVerdict> {
    const { request } = access;
    // If a subrequest reaches this check, the authentication URL itself requires authentication. Stop the infinite
    // loop.
    if (this.isSubrequest(request)) return denied(508);
    // "OPTIONS *" has no path that could be reported to the authentication service.
    if (!request.target.startsWith("/")) return denied(400);
    const { subrequest } = service;
    const variables = new RequestVariables(access);
    const cacheKey = this.#cacheKey(service, access, variables);
    const cached = cacheKey === undefined ? undefined : this.#cache.get(cacheKey);
    if (cached !== undefined) return this.#verdict(service, cached, access, variables);

    return this.#withinLimits(access, async () => {
      const result = await this.#send(service, access, variables, certificateHeaders);
      if (cacheKey !== undefined && subrequest.cache !== undefined && "status" in result)
        this.#cache.set(cacheKey, result, subrequest.cache);
      return this.#verdict(service, result, access, variables);
    });
  }

  checkAsTraefik(filter: TraefikForwardAuth, access: AccessRequest): Promise<AccessVerdict> {
    const { client, match, changed } = access;
    const request = changed?.() ?? { ...access.request, headers: new RequestVariables(access).forwardedHeaders };
    // Without `changed`, nothing has removed the client's own X-Forwarded-Uri.
    const trustsEarlierHeaders = filter.trustsEarlierHeaders && changed !== undefined;
    const { isSecure } = client.publicListener;
    const head = traefikSubrequest({ ...filter, trustsEarlierHeaders }, request, {
      address: client.address(),
      isSecure,
    });
    return this.#withinLimits(access, async () => {
      const backend = admittedBackend(filter.backend, access);
      const maxBytes = Math.min(filter.maxBodyBytes ?? maxDenialBytes, maxDenialBytes);
      const result =
        "failure" in backend
          ? backend
          : await sendSubrequest(backend, head, this.#options.clock, traefikTimeoutMs, maxBytes);
      if ("status" in result) return traefikVerdict(filter, result, request);
      this.#logFailure(match.route.key, result.failure);
      return denied(500);
    });
  }

  async #withinLimits({ client, match }: AccessRequest, check: () => Promise<AccessVerdict>): Promise<AccessVerdict> {
    const releaseClientSlot = this.#inFlight.acquire(
      `${match.route.key} ${clientKey(client.address())}`,
      maxInFlightPerClient,
    );
    const releaseRouteSlot = releaseClientSlot && this.#inFlight.acquire(match.route.key, maxInFlight);
    try {
      return releaseRouteSlot === undefined ? denied(503, ["retry-after", "1"]) : await check();
    } finally {
      releaseClientSlot?.();
      releaseRouteSlot?.();
    }
  }

  async #send(
    service: AuthService,
    { client, request, match }: AccessRequest,
    variables: RequestVariables,
    certificateHeaders: HttpHeaderChange["set"],
  ): Promise<SubrequestResult> {
    const { clock, routeLocally } = this.#options;
    const { subrequest } = service;
    const head = {
      method: subrequest.method,
      target: variables.expandUrl(subrequest.target),
      headers: subrequestHeaders(subrequest, variables, certificateHeaders),
      length: 0,
      upgrade: undefined,
    };
    // Reject "..", so that a client cannot use a variable in the URL to escape the configured path.
    if (dotDotSegmentPattern.test(head.target.replace(/\?.*/, ""))) return { status: 403, headers: [] };
    if ("backend" in service) {
      const backend = admittedBackend(service.backend, { client, request, match });
      if ("failure" in backend) return backend;
      const host = subrequest.headers.findLast(({ name }) => name === "host");
      const authority = (host && variables.expandUrl(host.value)) || service.authority;
      return sendSubrequest(backend, { ...head, authority }, clock, subrequest.timeoutMs);
    }
    // The authentication URL points to an Ingress of this proxy, so route the subrequest locally.
    const host = service.fixedHost ?? subrequestRoutingHost(request.host, service.ownHosts);
    const routeFor = (routedHost: string) => {
      const authority = service.fixedHost ?? request.host;
      const localRequest = { ...request, ...head, host: routedHost, authority, expectsContinue: false };
      this.#subrequests.add(localRequest);
      return routeLocally?.(client, localRequest, service.isSecure);
    };
    const { route: matchedRoute, response, upstream } = (await routeFor(host)) ?? {};
    // If the authentication service's Ingress is missing, the subrequest may match another application's catch-all
    // route. That application must not approve requests.
    const isCatchAll = upstream !== undefined && host !== "" && (await routeFor(""))?.route?.key === matchedRoute?.key;
    if (upstream !== undefined && !isCatchAll)
      return sendSubrequest(upstream.backend, upstream.head, clock, subrequest.timeoutMs);
    if (response?.status === 403) return { status: 403, headers: [] };
    const cause = response?.status === 508 ? "requires authentication itself" : `gets ${response?.status ?? 404}`;
    return { failure: `${subrequest.target} ${cause}; it needs an Ingress without auth-url on the same host` };
  }

  #verdict(
    { subrequest }: AuthService,
    result: SubrequestResult,
    { match }: AccessRequest,
    variables: RequestVariables,
  ): AccessVerdict {
    if ("status" in result && (Math.floor(result.status / 100) === 2 || [401, 403].includes(result.status)))
      return verdictOf(subrequest, result, variables);
    const reason = "status" in result ? `it responded with ${result.status}, not 2xx, 401 or 403` : result.failure;
    this.#logFailure(match.route.key, reason);
    return denied(500);
  }

  #logFailure(route: string, reason: string): void {
    const { clock, log } = this.#options;
    if (clock.monotonicMs() - this.#loggedSinceMs > logIntervalMs) {
      this.#loggedRoutes.clear();
      this.#loggedSinceMs = clock.monotonicMs();
    }
    if (this.#loggedRoutes.has(route)) return;
    this.#loggedRoutes.add(route);
    log.warn("the authentication service failed, so requests get 500", { route, reason });
  }

  /** Returns the cache key for a request, or undefined if the response must not be cached. */
  #cacheKey(service: AuthService, { request, match }: AccessRequest, variables: RequestVariables): string | undefined {
    const { cache } = service.subrequest;
    if (cache === undefined) return undefined;
    const values: string[] = [];
    expandVariables(cache.key, (name) => {
      values.push(variables.get(name));
      return "";
    });
    // Do not cache if all of the key's variables are empty, because unrelated clients would share one result.
    if (values.length > 0 && values.every((value) => value === "")) return undefined;
    const parts = [this.#fingerprint(service), match.route.key, request.host, values];
    return createHash("sha256").update(JSON.stringify(parts)).digest("base64");
  }

  /**
   * Serializes the service's settings for the cache key, so that cached responses become invalid when the annotations
   * change, but not on other configuration updates.
   */
  #fingerprint(service: AuthService): string {
    const target = "backend" in service ? service.backend.key : service.fixedHost;
    const fingerprint = this.#fingerprints.get(service) ?? JSON.stringify([service.subrequest, target]);
    this.#fingerprints.set(service, fingerprint);
    return fingerprint;
  }
}

/** Enforces the NetworkPolicies of the authentication service's pods. */
function admittedBackend(config: AuthBackend, { client, match }: AccessRequest): LiveBackend | { failure: string } {
  const backend = match.data.filterBackends.get(config);
  if (backend === undefined) return { failure: "it has no backend" };
  const { filters = [] } = backend.config;
  const isRefused = filters.some((filter) => filter.type === "sources" && !isInCidrs(client.address(), filter.allowed));
  return isRefused ? { failure: "a NetworkPolicy of its pods does not admit the client" } : backend;
}

/**
 * Returns the hostname by which a subrequest is routed. `ownHosts` lists the hosts of the protected Ingress. The result
 * is the entry that matches the request's `host`, or "" if there is none.
 *
 * Routing by `host` itself would be unsafe, because the client chooses it. If the protected Ingress has a wildcard host
 * or no host, the client could send the hostname of another Ingress. That Ingress would then receive the subrequest and
 * could approve it.
 */
function subrequestRoutingHost(host: string, ownHosts: readonly string[]): string {
  return [host, `*${host.replace(/^[^.]+/, "")}`].find((name) => ownHosts.includes(name)) ?? "";
}
