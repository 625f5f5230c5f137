import {
  type HttpClient,
  type HttpHandler,
  type HttpListener,
  type HttpRelay,
  type HttpServer,
  type ListenOptions,
  notifyWritten,
  type Peer,
  type RawConnection,
  type RelayedResponse,
} from "../../env/http.ts";

/**
 * An HTTP server without a network: each request is a function call. It works in virtual time, because the HTTP
 * framework (Hono) uses no timers, only microtasks.
 */
export class SimulatedHttp implements HttpServer {
  readonly #handlers = new Map<number, HttpHandler>();
  /** For each open connection, a function that resets it. */
  readonly #connections = new Set<(error: Error) => void>();
  #nextPort = 40_000;

  async listen(options: ListenOptions, handler: HttpHandler): Promise<HttpListener> {
    const port = options.port === 0 ? this.#nextPort++ : options.port;
    if (this.#handlers.has(port)) throw new Error(`Cannot listen on port ${port}: it is in use`);
    this.#handlers.set(port, handler);
    return {
      port,
      replaceCertificate: () => undefined,
      close: async () => {
        this.#handlers.delete(port);
      },
    };
  }

  /** Simulates the server's exit: frees its ports and resets its connections. */
  closeAll(): void {
    this.#handlers.clear();
    for (const resetConnection of [...this.#connections]) resetConnection(new Error("connection reset by peer"));
  }

  /**
   * Sends a request, and returns the response that a network client would get. Throws if the port is closed, or if the
   * server exits before it responds.
   */
  async fetch(port: number, request: Request, peer: Peer = { address: "127.0.0.1" }): Promise<Response> {
    const handler = this.#handlers.get(port);
    if (handler === undefined) throw new Error(`Connection refused: no server listens on port ${port}`);
    const { promise: connectionFailure, reject } = Promise.withResolvers<never>();
    connectionFailure.catch(() => undefined);
    const abort = () => reject(request.signal.reason);
    this.#connections.add(reject);
    request.signal.addEventListener("abort", abort, { once: true });
    let sentResponse: Response | undefined;
    const finish = () => {
      if (sentResponse) notifyWritten(sentResponse);
      this.#connections.delete(reject);
      request.signal.removeEventListener("abort", abort);
    };
    let response: Response;
    try {
      response = await Promise.race([handler.fetch(request, peer), connectionFailure]);
      sentResponse = response;
    } catch (error) {
      finish();
      throw error;
    }
    const { body } = response;
    if (body === null || response.headers.has("content-length")) {
      finish();
      return response;
    }
    const reader = body.getReader();
    const resettableBody = new ReadableStream<Uint8Array>(
      {
        async pull(controller) {
          try {
            const { done, value } = await Promise.race([reader.read(), connectionFailure]);
            if (!done) return controller.enqueue(value);
            finish();
            controller.close();
          } catch (error) {
            finish();
            void reader.cancel().catch(() => undefined);
            controller.error(error);
          }
        },
        cancel() {
          finish();
          return reader.cancel();
        },
      },
      { highWaterMark: 0 },
    );
    return new Response(resettableBody, { status: response.status, headers: response.headers });
  }

  /**
   * Sends a request that upgrades to a protocol other than WebSocket. `connect` creates the client's and the server's
   * end of the connection.
   */
  async upgrade(
    port: number,
    request: Request,
    peer: Peer,
    connect: () => readonly [RawConnection, RawConnection],
  ): Promise<RelayedResponse> {
    const handler = this.#handlers.get(port);
    if (handler === undefined) throw new Error(`Connection refused: no server listens on port ${port}`);
    const connectionFailure = Promise.withResolvers<never>();
    request.signal.addEventListener("abort", () => connectionFailure.reject(request.signal.reason), { once: true });
    const result = await Promise.race([handler.upgrade(request, peer), connectionFailure.promise]);
    if (result instanceof Response) return { status: result.status, headers: result.headers, body: result.body };
    if ("protocol" in result) throw new Error("There are no WebSockets in the simulator");
    const [client, server] = connect();
    const close = () => {
      this.#connections.delete(close);
      server.close();
    };
    this.#connections.add(close);
    result.serveRaw(server).then(close, close);
    return { status: 101, headers: result.upgradeHeaders, body: null, upgradedConnection: client };
  }

  /** A client on the same host. The URL's port selects the server. */
  client(): HttpClient {
    return {
      fetch: (url, { tls: _tls, ...init } = {}) => this.fetch(Number(new URL(url).port), new Request(url, init)),
    };
  }
}

/** A relay based on a fetch function. It does not support upgrades. */
export function createFetchRelay(fetchFrom: HttpClient["fetch"]): HttpRelay {
  return {
    async send({ url, method, headers, body, signal }) {
      const bodyInit = body === null ? {} : { body: new Uint8Array(await new Response(body).arrayBuffer()) };
      const result = await fetchFrom(url, { method, headers, signal, ...bodyInit });
      return { status: result.status, headers: result.headers, body: result.body };
    },
  };
}
