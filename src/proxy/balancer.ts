import type { EndpointAddress } from "./state.ts";

export interface BalancerOptions {
  /** Returns the monotonic time in milliseconds. */
  readonly nowMs: () => number;
  /** How long a failed endpoint is skipped if other endpoints are available. */
  readonly failureCooldownMs?: number;
  /** The maximum number of session affinity entries. The least recently used entry is evicted first. */
  readonly affinityLimit?: number;
}

/**
 * Picks an endpoint for a new connection or UDP flow in round-robin order, and skips endpoints that failed recently. A
 * removed endpoint is never picked again, but its open connections are not affected. Does no I/O.
 *
 * Least-connections balancing is opt-in, because it favours a broken endpoint that closes every connection immediately.
 * That endpoint always has the fewest connections, so it would get all the traffic.
 */
export class Balancer<E extends EndpointAddress = EndpointAddress> {
  readonly #nowMs: () => number;
  readonly #failureCooldownMs: number;
  readonly #affinityLimit: number;
  /**
   * If true, picks the endpoint with the fewest open connections, as counted by `connectionOpened` and
   * `connectionClosed`.
   */
  usesLeastConnections = false;
  readonly #openConnections = new Map<string, number>();
  #endpoints: readonly E[] = [];
  #affinityMs = 0;
  #nextIndex = 0;
  #lastPickMs = Number.NEGATIVE_INFINITY;
  readonly #failedUntilMs = new Map<string, number>();
  readonly #affinity = new Map<string, { key: string; untilMs: number }>();

  constructor(options: BalancerOptions) {
    this.#nowMs = options.nowMs;
    this.#failureCooldownMs = options.failureCooldownMs ?? 2000;
    this.#affinityLimit = options.affinityLimit ?? 10_000;
  }

  get endpoints(): readonly E[] {
    return this.#endpoints;
  }

  /** Whether session affinity is enabled. */
  get isSticky(): boolean {
    return this.#affinityMs > 0;
  }

  /**
   * Replaces the endpoints. An `affinitySeconds` of 0 disables session affinity.
   *
   * Returns the latest time at which a connection may have been sent to an endpoint that this call removes. That is the
   * time of the last `pick`, or -Infinity if no endpoint is removed.
   */
  setEndpoints(endpoints: readonly E[], affinitySeconds = 0): number {
    const previousEndpoints = this.#endpoints;
    this.#endpoints = endpoints;
    this.#affinityMs = affinitySeconds * 1000;
    if (this.#affinityMs === 0) this.#affinity.clear();
    const currentKeys = new Set(endpoints.map(endpointKey));
    for (const key of this.#failedUntilMs.keys()) if (!currentKeys.has(key)) this.#failedUntilMs.delete(key);
    const anyRemoved = previousEndpoints.some((endpoint) => !currentKeys.has(endpointKey(endpoint)));
    return anyRemoved ? this.#lastPickMs : Number.NEGATIVE_INFINITY;
  }

  has(endpoint: EndpointAddress): boolean {
    return this.#endpoints.some(({ address, port }) => address === endpoint.address && port === endpoint.port);
  }

  /** Picks an endpoint for `client`, excluding the endpoints in `tried`. Returns undefined if no endpoint is left. */
  pick(client: string, tried?: ReadonlySet<E>): E | undefined {
    const chosen = (this.isSticky ? this.#affinityEndpoint(client, tried) : undefined) ?? this.#pickNext(tried);
    this.#lastPickMs = this.#nowMs();
    if (chosen !== undefined && this.isSticky) this.#recordAffinity(client, chosen);
    return chosen;
  }

  recordFailure(endpoint: EndpointAddress): void {
    if (this.has(endpoint)) this.#failedUntilMs.set(endpointKey(endpoint), this.#nowMs() + this.#failureCooldownMs);
  }

  recordSuccess(endpoint: EndpointAddress): void {
    if (this.#failedUntilMs.size > 0) this.#failedUntilMs.delete(endpointKey(endpoint));
  }

  connectionOpened(endpoint: E): void {
    const key = endpointKey(endpoint);
    this.#openConnections.set(key, (this.#openConnections.get(key) ?? 0) + 1);
  }

  /** Records that a connection has closed or that a connection attempt has failed. */
  connectionClosed(endpoint: E): void {
    const key = endpointKey(endpoint);
    const count = (this.#openConnections.get(key) ?? 1) - 1;
    if (count > 0) this.#openConnections.set(key, count);
    else this.#openConnections.delete(key);
  }

  #pickNext(tried: ReadonlySet<E> | undefined): E | undefined {
    const count = this.#endpoints.length;
    let lastResort: E | undefined;
    let leastLoaded: { readonly endpoint: E; readonly index: number; readonly connections: number } | undefined;
    for (let step = 0; step < count; step++) {
      const index = (this.#nextIndex + step) % count;
      const endpoint = this.#endpoints[index];
      if (endpoint === undefined || tried?.has(endpoint)) continue;
      if (this.#failedRecently(endpoint)) {
        lastResort ??= endpoint;
        continue;
      }
      if (this.usesLeastConnections) {
        const connections = this.#openConnections.get(endpointKey(endpoint)) ?? 0;
        if (leastLoaded === undefined || connections < leastLoaded.connections)
          leastLoaded = { endpoint, index, connections };
        continue;
      }
      this.#nextIndex = (index + 1) % count;
      return endpoint;
    }
    if (leastLoaded === undefined) return lastResort;
    this.#nextIndex = (leastLoaded.index + 1) % count;
    return leastLoaded.endpoint;
  }

  #failedRecently(endpoint: EndpointAddress): boolean {
    if (this.#failedUntilMs.size === 0) return false;
    const key = endpointKey(endpoint);
    const untilMs = this.#failedUntilMs.get(key);
    if (untilMs === undefined) return false;
    if (untilMs > this.#nowMs()) return true;
    this.#failedUntilMs.delete(key);
    return false;
  }

  #affinityEndpoint(client: string, tried: ReadonlySet<E> | undefined): E | undefined {
    const entry = this.#affinity.get(client);
    if (entry === undefined || entry.untilMs <= this.#nowMs()) return undefined;
    return this.#endpoints.find(
      (endpoint) => endpointKey(endpoint) === entry.key && !tried?.has(endpoint) && !this.#failedRecently(endpoint),
    );
  }

  #recordAffinity(client: string, endpoint: E): void {
    // Delete first, so that the map stays in least-recently-used order.
    this.#affinity.delete(client);
    this.#affinity.set(client, { key: endpointKey(endpoint), untilMs: this.#nowMs() + this.#affinityMs });
    if (this.#affinity.size <= this.#affinityLimit) return;
    const oldest = this.#affinity.keys().next().value;
    if (oldest !== undefined) this.#affinity.delete(oldest);
  }
}

export function endpointKey(endpoint: EndpointAddress): string {
  return `${endpoint.address}:${endpoint.port}`;
}
