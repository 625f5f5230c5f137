import type { Clock } from "../../env/clock.ts";
import type { Peer } from "../../env/http.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { clientKey } from "../../lib/cidr/cidr_set.ts";

const windowMs = 60_000;
const maxPerClient = 10;
/** A client's address behind the proxy is only a header, so the address of the connection has a limit too. */
const maxPerConnectingAddress = 100;
const maxAddresses = 10_000;

/** Limits the failed attempts to sign in from one address or IPv6 /64, on one server. */
export class AttemptLimiter {
  readonly #clock: Clock;
  readonly #failures = new Map<string, { count: number; readonly untilMs: number }>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Runs `attempt`, which fails by throwing. Throws StatusError 429 instead if the peer has failed too often. */
  async run<T>({ address, forwardedFor = "" }: Peer, attempt: () => Promise<T>): Promise<T> {
    const peer = clientKey(address);
    const windows = [this.#window(peer, maxPerConnectingAddress), this.#window(`${peer} ${clientKey(forwardedFor)}`)];
    // Counted in advance, so that concurrent attempts cannot exceed the limit.
    for (const window of windows) window.count++;
    const result = await attempt();
    for (const window of windows) window.count--;
    return result;
  }

  #window(key: string, limit = maxPerClient) {
    const nowMs = this.#clock.monotonicMs();
    for (const [oldKey, { untilMs }] of this.#failures) {
      if (untilMs > nowMs && this.#failures.size < maxAddresses) break;
      this.#failures.delete(oldKey);
    }
    const window = this.#failures.get(key) ?? { count: 0, untilMs: nowMs + windowMs };
    this.#failures.set(key, window);
    if (window.count < limit) return window;
    const retryAfterSeconds = Math.ceil((window.untilMs - nowMs) / 1000);
    const message = `Too many attempts have failed. Try again in ${retryAfterSeconds} s.`;
    throw new StatusError(429, "TooManyRequests", message, { retryAfterSeconds });
  }
}
