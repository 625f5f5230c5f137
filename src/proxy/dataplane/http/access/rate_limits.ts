import type { Clock } from "../../../../env/clock.ts";
import type { RateLimit } from "../../../../ingress/http_access.ts";
import { clientKey } from "../../../../lib/cidr/cidr_set.ts";
import { InFlightCounter } from "./in_flight.ts";
import { isInCidrs } from "./sources.ts";
import { type AccessVerdict, allowed, denied } from "./verdict.ts";

/**
 * Limits the request rate with leaky buckets, like nginx's `limit_req ... nodelay`, and limits concurrent requests,
 * like nginx's `limit_conn`.
 */
export class RateLimiter {
  readonly #clock: Clock;
  readonly #generationSize: number;
  /**
   * For each bucket, the time at which it will be empty. The two maps ("generations") form an approximate LRU cache,
   * which bounds memory use. Every request writes its buckets to `#current`. When `#current` is full, it becomes
   * `#previous`, and the old `#previous` is dropped.
   */
  #current = new Map<string, number>();
  #previous = new Map<string, number>();
  readonly #inFlight = new InFlightCounter();

  constructor(clock: Clock, generationSize = 16_384) {
    this.#clock = clock;
    this.#generationSize = generationSize;
  }

  check({ zone, rates, connections, exempt, status = 503 }: RateLimit, address: string): AccessVerdict {
    if (isInCidrs(address, exempt)) return allowed;
    const client = `${zone} ${clientKey(address)}`;
    const nowMs = this.#clock.monotonicMs();
    const buckets = rates.map(({ requests, perMs, burst }) => {
      const key = `${client} ${requests}/${perMs}`;
      const emptyAtMs = Math.max(nowMs, this.#current.get(key) ?? this.#previous.get(key) ?? nowMs);
      const intervalMs = perMs / requests;
      // The 0.001 absorbs accumulated floating-point errors.
      return { key, emptyAtMs, intervalMs, waitMs: emptyAtMs - nowMs - (burst + 0.001) * intervalMs };
    });
    const waitMs = Math.max(0, ...buckets.map((bucket) => bucket.waitMs));
    // A rejected request does not count against any bucket.
    for (const { key, emptyAtMs, intervalMs } of buckets)
      this.#store(key, waitMs > 0 ? emptyAtMs : emptyAtMs + intervalMs);
    if (waitMs > 0) return denied(status, ["retry-after", String(Math.ceil(waitMs / 1000))]);
    if (connections === undefined) return allowed;
    const release = this.#inFlight.acquire(client, connections);
    return release === undefined ? denied(503, ["retry-after", "1"]) : { release };
  }

  #store(key: string, emptyAtMs: number): void {
    this.#current.set(key, emptyAtMs);
    if (this.#current.size < this.#generationSize) return;
    this.#previous = this.#current;
    this.#current = new Map();
  }
}
