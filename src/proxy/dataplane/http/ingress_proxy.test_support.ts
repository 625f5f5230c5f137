/** Test fixture that runs an ingress proxy and its backends on real sockets with free ports. */

import { rmSync } from "node:fs";
import type http2 from "node:http2";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import type { Clock } from "../../../env/clock.ts";
import type { Log } from "../../../env/log.ts";
import { realClock } from "../../../env/real/clock.ts";
import { realRandom } from "../../../env/real/random.ts";
import type { HttpSettings } from "../../../ingress/http_settings.ts";
import type { HttpBackend, HttpCertificate, HttpListener, HttpRoute, HttpState } from "../../../ingress/http_state.ts";
import type { Flush } from "../../flushes.ts";
import { IngressProxy } from "./ingress_proxy.ts";
import type { SocketProvider } from "./transport/wire.ts";
import { bunSocketProvider } from "./transport/wire_bun.ts";

export const address = "127.0.0.1";
export const silentLog: Log = { debug() {}, info() {}, warn() {}, error() {}, with: () => silentLog };

export interface Endpoint {
  readonly address: string;
  readonly port: number;
}

export type TestRoute = Omit<HttpRoute, "key" | "backends" | "path"> & {
  readonly key?: string;
  readonly path?: HttpRoute["path"];
  /** Shorthand for a single backend with these endpoints. */
  readonly to?: readonly Endpoint[];
  readonly backends?: readonly HttpBackend[];
  readonly protocol?: HttpBackend["protocol"];
};

let fixtureCount = 0;

/** A test fixture: a real ingress proxy, with helpers that start backends and send requests. */
export class HttpFixture {
  readonly ingressProxy: IngressProxy;
  readonly connectionBudget = { limit: 1000, open: 0, refused: 0 };
  /** The proxy's settings. Changes take effect with the next call to `apply`. */
  settings: Partial<HttpSettings> = {};
  /** If true, the proxy listens only on 127.0.0.1. Otherwise it listens on every IPv4 and IPv6 address. */
  isLoopbackOnly = true;
  /** The fake DNS records. */
  readonly dnsRecords = new Map<string, readonly string[]>();
  readonly warnings: string[] = [];
  /** Answers the flushes of `syncedServices`. */
  flush: Flush = async () => ({});
  /** The port for plain HTTP. */
  port = 0;
  /** The port for TLS. */
  securePort = 0;
  readonly #cleanups: (() => unknown)[] = [];

  /** The path of the access log. Its directory does not exist until a test creates it. */
  readonly accessLogPath = join(tmpdir(), `wherry-http-${process.pid}-${fixtureCount++}`, "access.log");
  readonly requestLogPath = `${dirname(this.accessLogPath)}-requests`;

  constructor(socketProvider: SocketProvider = bunSocketProvider, clock: Clock = realClock) {
    this.ingressProxy = new IngressProxy({
      socketProvider,
      clock,
      random: realRandom,
      log: { ...silentLog, warn: (message) => void this.warnings.push(message) },
      budget: this.connectionBudget,
      accessLogPath: this.accessLogPath,
      requestLogPath: this.requestLogPath,
      flush: (request) => this.flush(request),
      lookup: async (name) => ({ addresses: this.dnsRecords.get(name) ?? [] }),
    });
    this.#cleanups.push(() => {
      this.ingressProxy.stop();
      this.ingressProxy.abort();
      return this.ingressProxy.flushLog().then(() => rmSync(this.requestLogPath, { recursive: true, force: true }));
    });
  }

  addCleanup(cleanup: () => unknown): void {
    this.#cleanups.push(cleanup);
  }

  async close(): Promise<void> {
    for (const cleanup of this.#cleanups.splice(0).reverse()) await cleanup();
  }

  startBackend(respond: (request: Request) => Response | Promise<Response>): Endpoint {
    const server = Bun.serve({ hostname: address, port: 0, fetch: respond, idleTimeout: 0 });
    this.addCleanup(() => server.stop(true));
    return { address, port: server.port ?? 0 };
  }

  /** Configures the HTTP listener and the HTTPS listener with the same hosts. */
  async apply(
    hosts: Readonly<Record<string, readonly TestRoute[]>>,
    certificates: readonly HttpCertificate[] = [],
    {
      tlsRoutes,
      ...rest
    }: Pick<HttpState, "restrictedFrontends" | "heldServices" | "syncedServices"> &
      Pick<HttpListener, "tlsRoutes"> = {},
  ): Promise<void> {
    const state: HttpState = {
      listeners: [false, true].map((tls) => ({
        port: 0,
        ...(this.isLoopbackOnly ? { address } : {}),
        tls,
        ...(tls && tlsRoutes && { tlsRoutes }),
        hosts: Object.entries(hosts).map(([name, routes]) => ({ name, routes: routes.map(routeBuilderFor(name)) })),
      })),
      certificates,
      settings: this.settings,
      ...rest,
    };
    await this.ingressProxy.apply(state).opened;
    [this.port = 0, this.securePort = 0] = this.ingressProxy.boundPorts;
  }

  request(host: string, path: string, init: RequestInit = {}): Promise<Response> {
    const headers = new Headers(init.headers);
    headers.set("host", host);
    return fetch(`http://${address}:${this.port}${path}`, { redirect: "manual", ...init, headers });
  }

  async fetchText(host: string, path: string, init?: RequestInit): Promise<string> {
    return (await this.request(host, path, init)).text();
  }

  /** Sends raw bytes. Returns everything received until the connection closes or `isComplete` returns true. */
  async sendRaw(text: string, isComplete: (received: string) => boolean = () => false): Promise<string> {
    const done = Promise.withResolvers<string>();
    let received = "";
    const socket = await Bun.connect({
      hostname: address,
      port: this.port,
      socket: {
        data(_socket, chunk) {
          received += chunk.toString("latin1");
          if (isComplete(received)) done.resolve(received);
        },
        close: () => done.resolve(received),
        error: (_socket, error) => done.reject(error),
      },
    });
    socket.write(Buffer.from(text, "latin1"));
    try {
      return await done.promise;
    } finally {
      socket.terminate();
    }
  }
}

const routeBuilderFor =
  (host: string) =>
  (
    { to, backends, protocol = "http", path = { type: "prefix", value: "/" }, ...rest }: TestRoute,
    at: number,
  ): HttpRoute => ({
    key: `${host}/${at}`,
    path,
    backends: backends ?? (to === undefined ? [] : [{ key: `${host}/${at}:80`, weight: 1, endpoints: to, protocol }]),
    ...rest,
  });

/** Sends one request on an HTTP/2 session. */
export function requestHttp2(
  session: http2.ClientHttp2Session,
  headers: http2.OutgoingHttpHeaders,
  body = "",
): Promise<{ status: number; text: string; headers: http2.IncomingHttpHeaders; trailers: http2.IncomingHttpHeaders }> {
  return new Promise((resolve, reject) => {
    const stream = session.request(headers, { endStream: body === "" });
    let received: http2.IncomingHttpHeaders = {};
    let trailers: http2.IncomingHttpHeaders = {};
    let text = "";
    stream.on("response", (fields) => {
      received = fields;
    });
    stream.on("trailers", (fields) => {
      trailers = fields;
    });
    stream.on("data", (chunk) => {
      text += chunk;
    });
    stream.on("end", () => resolve({ status: Number(received[":status"]), text, headers: received, trailers }));
    stream.on("error", reject);
    if (body !== "") stream.end(body);
  });
}
