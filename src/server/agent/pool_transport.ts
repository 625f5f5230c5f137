/** Sends API requests through the agent's tunnels. Each request goes to one server, and is not retried. */
import { httpTransport } from "../../client/http_transport.ts";
import type { Transport } from "../../client/transport.ts";
import type { HttpClient } from "../../env/http.ts";
import { describeError } from "../../env/log.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { childAbortController } from "../../lib/abort.ts";
import { fetchViaTunnel } from "../tunnel/http_stream.ts";
import type { ConnectedServer, ServerPool } from "./server_pool.ts";

/** The statuses with which a server reports that it has no quorum, or that its disk is full. */
const serverFailureStatusCodes: ReadonlySet<number> = new Set([503, 504, 507]);

/**
 * An HTTP client that sends every request through one server's tunnel. `rewritePath` can change the path, but not the
 * query.
 */
export function tunnelClient({ tunnel }: ConnectedServer, rewritePath = (path: string) => path): HttpClient {
  return {
    fetch(url, init = {}) {
      const { pathname, search } = new URL(url);
      return fetchViaTunnel(tunnel, "api", rewritePath(pathname) + search, init);
    },
  };
}

/**
 * Returns a transport that sends each request to the pool's preferred server. `userAgent` becomes the field manager of
 * writes.
 */
export function poolTransport(pool: ServerPool, userAgent: string, rewritePath?: (path: string) => string): Transport {
  const transportTo = (server: ConnectedServer) =>
    httpTransport({ http: tunnelClient(server, rewritePath), server: server.url, userAgent });
  return {
    async send(call, signal) {
      // Wait for a connection before sending an informer's list request, because a failure would make the informer back
      // off. Any request with a `limit` is assumed to come from an informer.
      if (call.query?.limit !== undefined) await pool.untilConnected(signal ?? new AbortController().signal);
      const server = await pool.preferredServer();
      try {
        return await transportTo(server).send(call, signal);
      } catch (error) {
        if (signal?.aborted) throw error;
        if (!(error instanceof StatusError)) {
          const message = `no complete response from ${server.url}: ${describeError(error)}`;
          throw new StatusError(503, "ServiceUnavailable", message, undefined, error);
        }
        if (serverFailureStatusCodes.has(error.code)) pool.reportFailure(server);
        throw error;
      }
    },

    async *watch(call, signal) {
      // Wait for a connection, because a failure would make the informer back off.
      await pool.untilConnected(signal);
      if (signal.aborted) return;
      const server = await pool.preferredServer();
      const watch = childAbortController(signal);
      const end = () => watch.abort();
      server.supersededSignal.addEventListener("abort", end);
      if (server.supersededSignal.aborted) end();
      try {
        yield* transportTo(server).watch(call, watch.signal);
      } catch (error) {
        if (!watch.signal.aborted) throw error;
      } finally {
        server.supersededSignal.removeEventListener("abort", end);
        end();
      }
    },
  };
}
