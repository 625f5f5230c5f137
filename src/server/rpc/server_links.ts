/**
 * Sends RPC calls to other servers, and to agents by way of the server that they are connected to. server_routes.ts
 * receives the calls.
 */

import type { CallCredentials } from "../../cluster/rpc/credentials.ts";
import type { Env } from "../../env/env.ts";
import { type HttpClient, readBodyText } from "../../env/http.ts";
import { describeError } from "../../env/log.ts";
import { parseStatusError } from "../../kinds/meta/read_status.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { Tunnel } from "../../protocols/tunnel/tunnel.ts";
import type { KubeletLink } from "../../wherry_api/node/kubelet_request_handler.ts";
import { tunnelProtocol } from "../tunnel/agent_protocol.ts";
import { type KubeletStreamHeader, kubeletViaTunnel } from "../tunnel/kubelet_stream.ts";
import { operationResponseBody } from "../tunnel/operation_stream.ts";
import { type NodeLink, nodeUnreachableError, type ServerAddress } from "./node_link.ts";
import { type ServerCall, urlOfCall } from "./server_protocol.ts";

export interface ServerLinksOptions extends Pick<Env, "clock" | "httpClient" | "httpRelay"> {
  readonly caPem: string;
  readonly credentials: CallCredentials;
}

/** The identity of a forwarded API request. */
export interface ApiUser {
  readonly name: string;
  readonly group: string | undefined;
}

type Signal = AbortSignal | null | undefined;

const connectTimeoutMs = 10_000;
const maxStatusBytes = 64 * 1024;
const noBody = new Uint8Array();

export class ServerLinks {
  readonly #options: ServerLinksOptions;

  constructor(options: ServerLinksOptions) {
    this.#options = options;
  }

  /** Returns a link to `node`, which is either `server` itself or an agent that has a tunnel to `server`. */
  link(server: ServerAddress, node: string): NodeLink {
    const stream = <T>(purpose: KubeletStreamHeader["type"], use: (kubelet: KubeletLink) => Promise<T>) =>
      this.#send(server, node, undefined, async () =>
        use(kubeletViaTunnel(await this.#dial(server, { purpose, node }), node)),
      );
    return {
      open: (request) => {
        const { operation, access, body, signal } = request;
        const init = { method: "POST", body: JSON.stringify(body), signal };
        return this.#send(server, node, signal, async () => {
          const response = await this.#fetch(server, { purpose: "operation", node, operation, access }, init);
          return operationResponseBody(node, Promise.resolve(response));
        });
      },
      kubelet: {
        logs: (request, signal) => stream("logs", (kubelet) => kubelet.logs(request, signal)),
        exec: (request) => stream("exec", (kubelet) => kubelet.exec(request)),
        attach: (request) => stream("attach", (kubelet) => kubelet.attach(request)),
        portForward: (pod, port) => stream("portForward", (kubelet) => kubelet.portForward(pod, port)),
        serve: (method, path, signal) =>
          this.#send(server, node, signal, () =>
            this.#fetch(server, { purpose: "kubelet", node, path }, { method, signal }),
          ),
      },
    };
  }

  /** Returns an HTTP client that sends API requests to the server as `user`. Request bodies must be strings. */
  api(server: ServerAddress, user: ApiUser): HttpClient {
    return {
      fetch: (url, init = {}) => {
        const { pathname, search } = new URL(url);
        const identity = { user: user.name, ...(user.group === undefined ? {} : { group: user.group }) };
        return this.#send(server, server.name, init.signal, () =>
          this.#fetch(server, { purpose: "api", ...identity, path: pathname + search }, init),
        );
      },
    };
  }

  async #send<T>(server: ServerAddress, node: string, signal: Signal, send: () => Promise<T>): Promise<T> {
    if (!server.url.startsWith("https://"))
      throw nodeUnreachableError(node, `the URL of server "${server.name}" is not HTTPS`);
    for (let isRetry = false; ; isRetry = true)
      try {
        return await send();
      } catch (error) {
        if (signal?.aborted) throw error;
        const code = error instanceof StatusError ? error.code : undefined;
        if (code === undefined) throw nodeUnreachableError(node, this.#describeFailure(error));
        if (code !== 401) throw error;
        // Retry once after a 401. This is safe, because the call was not executed. If the retry gets a 401 too, throw a
        // 503. The other server rejected this server's credentials, but end users would take a 401 to mean that their
        // own credentials are invalid.
        if (isRetry) throw nodeUnreachableError(node, `${server.url} rejected this server: ${describeError(error)}`);
      }
  }

  /**
   * Describes an error. For a certificate date error, adds this host's time, because a power failure may have reset
   * this host's clock.
   */
  #describeFailure(error: unknown): string {
    const message = describeError(error);
    if (!/not.yet.valid|cert\w*.has.expired/i.test(message)) return message;
    const now = new Date(this.#options.clock.now()).toISOString();
    return `${message}. The calling server's clock says ${now}: correct the clock on whichever server is wrong`;
  }

  /** Sends a signed request. Throws StatusError if the response is 401. */
  async #fetch(server: ServerAddress, call: ServerCall, init: RequestInit): Promise<Response> {
    const { httpClient, caPem, credentials } = this.#options;
    const { method = "GET", body } = init;
    const url = urlOfCall(server.url, call);
    const headers = new Headers(init.headers);
    const bytes = typeof body === "string" ? Buffer.from(body) : noBody;
    headers.set("authorization", credentials.sign(server.name, { method, url }, bytes));
    const response = await httpClient.fetch(url.href, { ...init, headers, tls: { caPem } });
    if (response.status !== 401) return response;
    credentials.recordClockOffset(server.name, response.headers);
    throw parseStatusError(401, await readBodyText(response.body, maxStatusBytes));
  }

  /** Opens a tunnel for one stream. */
  async #dial(server: ServerAddress, call: ServerCall): Promise<Tunnel> {
    const { httpRelay, clock, caPem, credentials } = this.#options;
    const url = urlOfCall(server.url, call);
    const authorization = credentials.sign(server.name, { method: "GET", url }, noBody);
    const headers = new Headers({ authorization, connection: "Upgrade", upgrade: tunnelProtocol });
    const connection = await this.#withConnectTimeout(undefined, async (signal) => {
      const request = { url: url.href, method: "GET", headers, body: null, tls: { caPem }, signal };
      const { status, headers: received, body, upgradedConnection } = await httpRelay.send(request);
      if (status === 401) credentials.recordClockOffset(server.name, received);
      if (upgradedConnection === undefined) throw parseStatusError(status, await readBodyText(body, maxStatusBytes));
      return upgradedConnection;
    });
    const serve = () => Promise.reject(new Error("only the caller opens streams"));
    return new Tunnel({ connection, clock, isDialer: true, isSingleUse: true, serve });
  }

  /**
   * Runs `work`, and aborts it on timeout or if `signal` is aborted. The signal passed to `work` is never aborted after
   * `work` has resolved, because `work` may return an upgraded connection that must stay open.
   */
  async #withConnectTimeout<T>(signal: Signal, work: (signal: AbortSignal) => Promise<T>): Promise<T> {
    signal?.throwIfAborted();
    const attempt = new AbortController();
    const cancel = () => attempt.abort();
    const timeout = this.#options.clock.schedule(connectTimeoutMs, cancel);
    signal?.addEventListener("abort", cancel);
    try {
      return await work(attempt.signal);
    } catch (error) {
      throw attempt.signal.aborted ? new Error(`no response within ${connectTimeoutMs / 1000} s`) : error;
    } finally {
      timeout.cancel();
      signal?.removeEventListener("abort", cancel);
    }
  }
}
