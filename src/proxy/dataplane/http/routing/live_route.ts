import type { HttpBackend, HttpRoute } from "../../../../ingress/http_state.ts";
import { Balancer } from "../../../balancer.ts";
import { compileMiddlewarePatterns } from "../filters/middleware_patterns.ts";
import type { Headers } from "../messages/fields.ts";
import type { RouteMetrics } from "../metrics.ts";
import type { Endpoint, EndpointRegistry } from "../upstream/endpoints.ts";
import { Canary } from "./canary.ts";
import type { LiveBackend } from "./live_backend.ts";

export type { LiveBackend };

/** The ingress proxy's runtime data for one configured route. */
export interface LiveRoute {
  readonly key: string;
  readonly backends: readonly LiveBackend[];
  /** The sum of the backends' weights. */
  readonly totalWeight: number;
  readonly canary: Canary | undefined;
  readonly metrics: RouteMetrics;
  /** The backends used by the route's filters: mirrors and authentication services. */
  readonly filterBackends: ReadonlyMap<HttpBackend, LiveBackend>;
}

/** Retains each backend's load balancer across configuration updates, so that failed endpoints are remembered. */
export class BackendRegistry {
  readonly #endpoints: EndpointRegistry;
  readonly #nowMs: () => number;
  #currentBalancers = new Map<string, Balancer<Endpoint>>();
  #nextBalancers = new Map<string, Balancer<Endpoint>>();

  constructor(endpoints: EndpointRegistry, nowMs: () => number) {
    this.#endpoints = endpoints;
    this.#nowMs = nowMs;
  }

  /**
   * Returns a backend for the configuration that is being prepared, reusing its existing load balancer. Call `commit`
   * once all backends are acquired.
   */
  acquire(config: HttpBackend): LiveBackend {
    const key = balancerKey(config);
    let balancer = this.#nextBalancers.get(key);
    if (balancer === undefined) {
      balancer = this.#currentBalancers.get(key) ?? new Balancer<Endpoint>({ nowMs: this.#nowMs });
      this.#nextBalancers.set(key, balancer);
    }
    return { config, balancer };
  }

  createLiveRoute(route: HttpRoute, metrics: RouteMetrics): LiveRoute {
    const backends = route.backends.filter(({ weight }) => weight > 0).map((backend) => this.acquire(backend));
    compileMiddlewarePatterns(route.filters);
    const canaryBackend = route.backends.find((backend) => backend.canary !== undefined);
    const calledByFilters = backendsCalledByFilters(route);
    return {
      key: route.key,
      backends,
      totalWeight: backends.reduce((sum, { config }) => sum + config.weight, 0),
      canary: canaryBackend?.canary && new Canary(this.acquire(canaryBackend), canaryBackend.canary),
      metrics,
      filterBackends: new Map(calledByFilters.map((backend) => [backend, this.acquire(backend)])),
    };
  }

  /**
   * Switches to the prepared configuration: updates the endpoints of the acquired backends, and drops all other
   * backends.
   *
   * A removed endpoint may still be serving a recent request. The return value is the latest time at which such a
   * request may have been sent, or -Infinity if no endpoint was removed.
   */
  commit(acquired: Iterable<HttpBackend>): number {
    let lastPickMs = Number.NEGATIVE_INFINITY;
    for (const config of acquired) {
      const endpoints = this.#endpoints.acquireAll(config);
      const pickedMs = this.#nextBalancers.get(balancerKey(config))?.setEndpoints(endpoints);
      lastPickMs = Math.max(lastPickMs, pickedMs ?? lastPickMs);
    }
    for (const [key, balancer] of this.#currentBalancers)
      if (!this.#nextBalancers.has(key)) lastPickMs = Math.max(lastPickMs, balancer.setEndpoints([]));
    this.#currentBalancers = this.#nextBalancers;
    this.#nextBalancers = new Map();
    this.#endpoints.commit();
    return lastPickMs;
  }
}

/**
 * Returns the key under which backends share a load balancer. Routes to one Service share a balancer only if they use
 * the same protocol and TLS settings.
 */
const balancerKey = ({ protocol, key, tls }: HttpBackend) => `${protocol} ${key} ${JSON.stringify(tls)}`;

/** Returns the route's mirrors and authentication services. */
export function backendsCalledByFilters({ filters = [], backends }: HttpRoute): HttpBackend[] {
  const allFilters = [...filters, ...backends.flatMap((backend) => backend.filters ?? [])];
  return allFilters.flatMap((filter) => ("backend" in filter ? [filter.backend] : []));
}

/** Chooses the canary, or a backend by weight. `randomFraction` returns a random number in [0, 1). */
export function chooseBackend(
  { backends, totalWeight, canary }: Pick<LiveRoute, "backends" | "totalWeight" | "canary">,
  headers: Headers,
  randomFraction: () => number,
): LiveBackend | undefined {
  const first = backends[0];
  if (first !== undefined && canary?.shouldReceive(headers, first, randomFraction)) return canary.backend;
  if (backends.length < 2) return first;
  let remainingWeight = randomFraction() * totalWeight;
  for (const backend of backends) {
    remainingWeight -= backend.config.weight;
    if (remainingWeight < 0) return backend;
  }
  return backends.at(-1);
}
