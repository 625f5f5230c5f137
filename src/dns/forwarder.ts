import type { Clock, Timer } from "../env/clock.ts";
import type { Random } from "../env/random.ts";
import { type Query, responseCode, uint16 } from "./message.ts";
import {
  buildUpstreamQuery,
  hasTruncatedBit,
  mayLackEdns,
  readUpstreamReply,
  type UpstreamReply,
} from "./upstream_reply.ts";

/** An upstream server's IP address and port, such as "192.0.2.53:53". */
export type ServerAddress = string;

/**
 * Sends a query to an upstream server and returns its response. Throws if the connection is refused or `signal` is
 * aborted. The caller handles timeouts.
 */
export type Exchange = (
  server: ServerAddress,
  query: Uint8Array,
  transport: "udp" | "tcp",
  signal: AbortSignal,
) => Promise<Uint8Array>;

export interface ForwarderOptions {
  readonly exchange: Exchange;
  readonly clock: Clock;
  readonly random: Random;
}

/**
 * The initial delay before a query is resent or sent to the next server. It doubles after each retry. Without retries,
 * a lost datagram would stall a pod's resolver for five seconds.
 */
const retryDelayMs = 400;
/**
 * The overall timeout of a query. It allows two round trips over a satellite link, and expires before the client's own
 * retry at 5 s.
 */
const timeoutMs = 3000;
/**
 * A shorter timeout for the client, used while no upstream server is reachable (`#isOffline`). The upstream query
 * continues in the background, so that a late response can still clear `#isOffline`.
 */
const offlineTimeoutMs = 300;
/** The maximum number of concurrent queries, each of which holds a few sockets. Further queries fail immediately. */
const maxQueriesInFlight = 256;
/** After a server fails to respond, it moves to the end of the server list for this long. */
const unresponsivePenaltyMs = 10_000;

/**
 * Forwards queries to upstream servers. It starts with the first server that is not known to be unresponsive, and moves
 * on after a timeout or an error. Identical concurrent queries are sent once.
 */
export class Forwarder {
  readonly #options: ForwarderOptions;
  readonly #inFlight = new Map<string, Promise<UpstreamReply | undefined>>();
  readonly #unresponsiveUntilMs = new Map<ServerAddress, number>();
  #lastReplyMs = Number.NEGATIVE_INFINITY;
  /** True if a query timed out with no response from any server, and none has responded since. */
  #isOffline = false;

  constructor(options: ForwarderOptions) {
    this.#options = options;
  }

  /**
   * Forwards a query. Returns undefined if no server responded. Concurrent queries with the same `key` share one
   * upstream query.
   */
  forward(key: string, query: Query, servers: readonly ServerAddress[]): Promise<UpstreamReply | undefined> {
    const inFlight = this.#inFlight.get(key);
    if (inFlight !== undefined) return inFlight;
    if (this.#inFlight.size >= maxQueriesInFlight) return Promise.resolve(undefined);
    const pending = this.#queryWithFailover(query, servers).finally(() => this.#inFlight.delete(key));
    this.#inFlight.set(key, pending);
    return pending;
  }

  #isUnresponsive(server: ServerAddress): boolean {
    return (this.#unresponsiveUntilMs.get(server) ?? Number.NEGATIVE_INFINITY) > this.#options.clock.monotonicMs();
  }

  #queryWithFailover(query: Query, servers: readonly ServerAddress[]): Promise<UpstreamReply | undefined> {
    const { clock, random } = this.#options;
    const responsive = servers.filter((server) => !this.#isUnresponsive(server));
    const startedMs = clock.monotonicMs();
    const orderedServers = [...responsive, ...servers.filter((server) => this.#isUnresponsive(server))];
    const [high = 0, low = 0] = random.bytes(2);
    const id = (high << 8) | low;
    const done = new AbortController();
    const { promise, resolve } = Promise.withResolvers<UpstreamReply | undefined>();
    const responded = new Set<ServerAddress>();
    let errorReply: UpstreamReply | undefined;
    let attempts = 0;
    let pendingAttempts = 0;
    let retry: Timer | undefined;
    const finish = (reply: UpstreamReply | undefined) => {
      retry?.cancel();
      timeoutTimer.cancel();
      offlineTimer?.cancel();
      done.abort();
      resolve(reply);
    };
    const tryNext = () => {
      const server = orderedServers[attempts++ % orderedServers.length];
      if (server === undefined) return finish(undefined);
      pendingAttempts++;
      this.#queryServer(server, query, id, done.signal).then((reply) => {
        pendingAttempts--;
        if (done.signal.aborted) return;
        if (reply !== undefined) {
          this.#isOffline = false;
          this.#lastReplyMs = clock.monotonicMs();
          responded.add(server);
          this.#unresponsiveUntilMs.delete(server);
          if (reply.code === responseCode.NOERROR || reply.code === responseCode.NXDOMAIN) return finish(reply);
          errorReply = reply;
        }
        // Try the next server. When all have failed, return the last error response.
        if (attempts < orderedServers.length) tryNext();
        else if (pendingAttempts === 0) finish(errorReply);
      });
    };
    const scheduleRetry = (pauseMs: number) => {
      retry = clock.schedule(pauseMs, () => {
        for (const server of orderedServers.slice(0, attempts))
          if (!responded.has(server))
            this.#unresponsiveUntilMs.set(server, clock.monotonicMs() + unresponsivePenaltyMs);
        tryNext();
        scheduleRetry(2 * pauseMs);
      });
    };
    const timeoutTimer = clock.schedule(timeoutMs, () => {
      if (this.#lastReplyMs < startedMs) this.#isOffline = true;
      finish(errorReply);
    });
    const offlineTimer = this.#isOffline ? clock.schedule(offlineTimeoutMs, () => resolve(errorReply)) : undefined;
    for (let count = this.#isOffline ? orderedServers.length : 1; count > 0; count--) tryNext();
    if (!done.signal.aborted) scheduleRetry(retryDelayMs);
    return promise;
  }

  async #queryServer(
    server: ServerAddress,
    query: Query,
    id: number,
    signal: AbortSignal,
  ): Promise<UpstreamReply | undefined> {
    const { exchange } = this.#options;
    try {
      let message = buildUpstreamQuery(query, id);
      let datagram = await exchange(server, message, "udp", signal);
      if (mayLackEdns(datagram)) {
        message = buildUpstreamQuery(query, id, /* withEdns */ false);
        datagram = await exchange(server, message, "udp", signal);
      }
      if (!hasTruncatedBit(datagram)) return readUpstreamReply(datagram);
      const tcpReply = await exchange(server, message, "tcp", signal).catch(() => datagram);
      return readUpstreamReply(tcpReply) ?? readUpstreamReply(datagram);
    } catch {
      // The connection was refused, or the query was aborted.
      return undefined;
    }
  }
}

/** The key for caching and deduplication: the type, the DNSSEC DO and CD bits, and the name. */
export function questionKey({ bytes, name, questionEnd, dnssecOk }: Query): string {
  return `${uint16(bytes, questionEnd - 4)} ${dnssecOk ? 1 : 0}${(bytes[3] ?? 0) & 0x10} ${name}`;
}
