/**
 * API failover for a server with a full disk. Such a server falls behind the other servers, so its own API can neither
 * write nor show the current state. Until space is freed, its kubelet, proxy and other in-process clients use the API
 * of another server, under their usual identities.
 */

import { httpTransport } from "../../client/http_transport.ts";
import type { ApiCall, Transport, TransportEvent, WatchCall } from "../../client/transport.ts";
import { abortAfter, sleepUntilNextTick } from "../../env/clock.ts";
import type { Env } from "../../env/env.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import type { Servers } from "../members/membership.ts";
import type { Rpc } from "../rpc/open_rpc.ts";
import type { ApiUser } from "../rpc/server_links.ts";

export interface ApiFailoverOptions extends Pick<Env, "clock" | "log"> {
  readonly servers: Pick<Servers, "failoverUrl" | "otherUrls">;
  readonly rpc: Pick<Rpc, "apiClientFor">;
}

/**
 * The timeout of a request to another server. It is longer than that server's own quorum timeout, so that a lost quorum
 * is reported to the client as a quorum error, not as a timeout.
 */
const requestTimeoutMs = 15_000;
const checkEveryMs = 1000;
const singleServerCheckEveryMs = 5000;

export class ApiFailover {
  readonly #options: ApiFailoverOptions;
  /** Maps each open watch to the URL of the server that it reads from, or to undefined if it reads from this server. */
  readonly #watches = new Map<AbortController, string | undefined>();

  constructor(options: ApiFailoverOptions) {
    this.#options = options;
  }

  /** Returns a transport that uses `local` normally, and another server during a failover. Requests are not retried. */
  transport(local: Transport, user: ApiUser, userAgent: string): Transport {
    const { servers, rpc } = this.#options;
    const remote = (server: string) => httpTransport({ http: rpc.apiClientFor(server, user), server, userAgent });
    return {
      send: (call, signal) => {
        const url = servers.failoverUrl();
        return url === undefined ? local.send(call, signal) : this.#send(remote(url), url, call, signal);
      },
      watch: (call, signal) => this.#watch((url) => (url === undefined ? local : remote(url)), call, signal),
    };
  }

  /**
   * Closes the open watches whenever this node switches to another server's API or back to its own. Informers then
   * reopen their watches on the right server. Runs until `signal` is aborted.
   */
  async run(signal: AbortSignal): Promise<void> {
    const { servers, clock, log } = this.#options;
    let previous: string | undefined;
    while (!signal.aborted) {
      const url = servers.failoverUrl();
      if (url !== previous) {
        if (url === undefined) log.info("this node is using its local API server again");
        else
          log.warn("the store's disk is full; this node now reads and writes through another server", { server: url });
        previous = url;
      }
      for (const [watch, source] of this.#watches) if (source !== url) watch.abort();
      await sleepUntilNextTick(
        clock,
        servers.otherUrls().length === 0 ? singleServerCheckEveryMs : checkEveryMs,
        signal,
      );
    }
  }

  async #send(remote: Transport, url: string, call: ApiCall, signal: AbortSignal | undefined): Promise<unknown> {
    const timeout = abortAfter(this.#options.clock, requestTimeoutMs);
    try {
      return await remote.send(call, signal === undefined ? timeout.signal : AbortSignal.any([signal, timeout.signal]));
    } catch (error) {
      if (error instanceof StatusError || signal?.aborted) throw error;
      const message = `no complete response from ${url}: the request may or may not have been applied`;
      throw new StatusError(503, "ServiceUnavailable", message, undefined, error);
    } finally {
      timeout.cancel();
    }
  }

  async *#watch(
    transportFor: (url: string | undefined) => Transport,
    call: WatchCall,
    signal: AbortSignal,
  ): AsyncIterable<TransportEvent> {
    if (signal.aborted) return;
    const url = this.#options.servers.failoverUrl();
    const watch = new AbortController();
    const abort = () => watch.abort();
    signal.addEventListener("abort", abort, { once: true });
    this.#watches.set(watch, url);
    try {
      yield* transportFor(url).watch(call, watch.signal);
    } catch (error) {
      if (!watch.signal.aborted) throw error;
    } finally {
      this.#watches.delete(watch);
      signal.removeEventListener("abort", abort);
    }
  }
}
