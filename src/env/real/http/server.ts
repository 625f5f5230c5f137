/** The real HTTP server: listens, terminates TLS, and serves HTTP/1.1, upgrades and HTTP/2. */

import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import { createServer as createTcpServer, type Socket } from "node:net";
import type { Duplex } from "node:stream";
import { createServer as createTlsServer, TLSSocket, type TlsOptions } from "node:tls";
import {
  addHeader,
  type HttpHandler,
  type HttpListener,
  type HttpServer,
  type ListenOptions,
  notifyWritten,
  type Peer,
  type ProtocolSwitch,
  setResponseAborter,
} from "../../http.ts";
import { describeError, type Log } from "../../log.ts";
import { Http2Session } from "./http2_server.ts";
import { createChunkYielder, fitsInOneWrite, handleRequest, loggedPath, urlOf, writeChunkBytes } from "./messages.ts";
import { serveProxySocket } from "./proxy_socket.ts";
import { rawConnection } from "./raw_connection.ts";
import { acceptWebSocket } from "./websocket_server.ts";

/** The idle time after which the kernel starts sending TCP keep-alive probes. */
const keepAliveMs = 30_000;

/**
 * Serves HTTP/1.1 and HTTP/2 on one port. It is built on node:tls, because that module offers three features on all of
 * Bun, Deno and Node: client certificates, raw upgrades, and certificate renewal without closing connections.
 */
export function realHttpServer(log: Log, timeouts = defaultTimeouts): HttpServer {
  return {
    listen: (options, handler) => listen(options, handler, log, timeouts),
  };
}

/** Timeouts for connections that have no request in flight. */
interface ConnectionTimeouts {
  /** The maximum time from connecting until the first request's headers have arrived. */
  readonly firstRequestMs: number;
  /** The maximum time between two requests. */
  readonly idleMs: number;
  /** The interval at which connections are checked. */
  readonly sweepMs: number;
}

/** The same timeouts as kube-apiserver. */
const defaultTimeouts: ConnectionTimeouts = { firstRequestMs: 32_000, idleMs: 90_000, sweepMs: 5000 };
/** The limit for the request line and headers together, as in Go. */
const maxHeaderBytes = 1 << 20;

async function listen(
  options: ListenOptions,
  handler: HttpHandler,
  log: Log,
  timeouts: ConnectionTimeouts,
): Promise<HttpListener> {
  const http1 = createServer({ keepAliveTimeout: timeouts.idleMs, maxHeaderSize: maxHeaderBytes });
  let tlsOptions: TlsOptions = {
    ALPNProtocols: ["h2", "http/1.1"],
    requestCert: true,
    rejectUnauthorized: false,
    cert: options.tls?.certificatePem,
    key: options.tls?.privateKeyPem,
    ca: options.tls?.clientCaPem,
  };
  const tlsServer = options.tls && createTlsServer(tlsOptions);
  const { prefixLength } = options;
  const tcpServer =
    prefixLength &&
    createTcpServer((socket) => {
      track(socket);
      skipPrefix(socket, prefixLength, () => http1.emit("connection", socket));
    });
  const server = tlsServer ?? tcpServer ?? http1;
  const connections = new Map<Socket, ConnectionActivity>();
  const track = (socket: Socket) => {
    connections.set(socket, { activeRequests: 0, idleSince: performance.now(), hasReceivedRequest: false });
    socket.setKeepAlive(true, keepAliveMs);
    // Without a listener, a connection reset would crash the process.
    socket.on("error", () => socket.destroy());
    socket.once("close", () => connections.delete(socket));
  };

  let requestsInFlight = 0;
  let onIdle: (() => void) | undefined;
  /** Called with 1 when a request starts, and with -1 when it finishes. */
  const countRequest = (socket: Socket, change: 1 | -1) => {
    const activity = connections.get(socket);
    if (activity) {
      activity.activeRequests += change;
      activity.hasReceivedRequest = true;
      activity.idleSince = performance.now();
    }
    requestsInFlight += change;
    if (requestsInFlight === 0) onIdle?.();
  };

  const serveSecured = (socket: TLSSocket) => {
    track(socket);
    if (socket.alpnProtocol !== "h2") return void http1.emit("connection", socket);
    const activity = connections.get(socket);
    const countStream = (change: 1 | -1) => countRequest(socket, change);
    const session = new Http2Session(socket, {
      handler,
      peer: peerOf(socket),
      log,
      maxHeaderBytes,
      onRequestCountChange: countStream,
    });
    if (activity) activity.session = session;
  };
  tlsServer?.on("secureConnection", serveSecured);
  if (server === http1) http1.on("connection", track);
  http1.on("request", (request, response) => {
    const { socket } = request;
    countRequest(socket, 1);
    serve(handler, request, response)
      .catch((error) => {
        log.warn("a response was aborted", { path: loggedPath(request.url), error: describeError(error) });
        response.destroy();
      })
      .finally(() => countRequest(socket, -1));
  });
  http1.on("upgrade", (request: IncomingMessage, socket: Duplex, head: Buffer) => {
    countRequest(request.socket, 1);
    upgrade(handler, request, socket, head)
      .catch((error) => {
        log.warn("an upgraded connection failed", { path: loggedPath(request.url), error: describeError(error) });
        socket.destroy();
      })
      .finally(() => countRequest(request.socket, -1));
  });
  tlsServer?.on("tlsClientError", (error: Error) => log.debug("a TLS handshake failed", { error: error.message }));
  http1.on("clientError", (error: Error, socket: Duplex) => {
    const isHeaderTooLarge = "code" in error && error.code === "HPE_HEADER_OVERFLOW";
    const status = isHeaderTooLarge ? "431 Request Header Fields Too Large" : "400 Bad Request";
    if (socket.writable) socket.end(`HTTP/1.1 ${status}\r\nConnection: close\r\nContent-Length: 0\r\n\r\n`);
    else socket.destroy();
  });

  const bind = (host: string) =>
    new Promise<void>((resolve, reject) => {
      const onError = (cause: Error) => {
        server.off("listening", resolve);
        reject(new Error(`Cannot listen on ${host}:${options.port}: ${cause.message}`, { cause }));
      };
      server.once("error", onError).once("listening", resolve).listen({ host, port: options.port, ipv6Only: false });
    });
  // Binding to "::" accepts both IPv6 and IPv4 connections. If that fails, assume that IPv6 is disabled and bind to
  // IPv4 only. If the real cause is that the port is in use, the second attempt throws that error.
  if (options.dualStack && options.address === "0.0.0.0") await bind("::").catch(() => bind(options.address));
  else await bind(options.address);
  const address = server.address();
  const port = typeof address === "object" && address !== null ? address.port : options.port;
  const proxyServer =
    options.proxySocketPath === undefined
      ? undefined
      : serveProxySocket({
          path: options.proxySocketPath,
          log,
          tlsOptions: () => tlsOptions,
          onSecured(socket, clientAddress) {
            peers.set(socket, { ...peerOf(socket), address: clientAddress });
            serveSecured(socket);
          },
        });

  // Close idle connections with a custom timer, because node:http's timeouts do not apply to sockets that the TLS
  // server accepted. Start the timer only after binding has succeeded, so that a failed bind does not leave it running.
  const sweepTimer = setInterval(() => {
    const now = performance.now();
    for (const [socket, activity] of connections) {
      const { activeRequests, idleSince, hasReceivedRequest, session } = activity;
      if (activeRequests > 0 || now - idleSince <= (hasReceivedRequest ? timeouts.idleMs : timeouts.firstRequestMs))
        continue;
      // On HTTP/2, send GOAWAY instead of destroying the socket, so that the client retries any request that it has
      // just sent.
      if (session) session.sendGoAway("idle for too long");
      else socket.destroy();
    }
  }, timeouts.sweepMs);
  sweepTimer.unref?.();

  return {
    port,
    replaceCertificate(tls) {
      if (!tlsServer || !options.tls) throw new Error("Cannot renew the certificate: this listener does not use TLS");
      tlsOptions = { ...tlsOptions, cert: tls.certificatePem, key: tls.privateKeyPem };
      tlsServer.setSecureContext({ cert: tls.certificatePem, key: tls.privateKeyPem, ca: options.tls.clientCaPem });
    },
    async close(graceMs) {
      clearInterval(sweepTimer);
      proxyServer?.close();
      const stopped = new Promise<void>((resolve) => server.close(() => resolve()));
      for (const { session } of connections.values()) session?.sendGoAway("the server is shutting down");
      if (requestsInFlight > 0) {
        await new Promise<void>((resolve) => {
          onIdle = resolve;
          setTimeout(resolve, graceMs).unref?.();
        });
      }
      for (const socket of connections.keys()) socket.destroy();
      await stopped;
    },
  };
}

function skipPrefix(socket: Socket, lengthOf: NonNullable<ListenOptions["prefixLength"]>, onSkipped: () => void): void {
  let bytes = Buffer.alloc(0);
  const onData = (chunk: Buffer) => {
    bytes = Buffer.concat([bytes, chunk]);
    const length = lengthOf(bytes);
    if (length === "incomplete") return;
    socket.off("data", onData).pause();
    if (length < bytes.length) socket.unshift(bytes.subarray(length));
    onSkipped();
    socket.resume();
  };
  socket.on("data", onData);
}

/** The activity on one connection. */
interface ConnectionActivity {
  activeRequests: number;
  /** When the last request ended, or the connection was opened. */
  idleSince: number;
  hasReceivedRequest: boolean;
  /** Set for HTTP/2 connections. */
  session?: Http2Session;
}

async function serve(handler: HttpHandler, incoming: IncomingMessage, outgoing: ServerResponse): Promise<void> {
  const disconnect = new AbortController();
  outgoing.once("close", () => {
    // No abort is needed once the response is complete.
    if (!outgoing.writableFinished) disconnect.abort();
  });
  const body = new RequestBody(incoming);
  let response: Response;
  try {
    response = await handleRequest(
      () => toRequest(incoming, disconnect.signal, body),
      handler,
      peerOf(incoming.socket),
    );
  } catch (error) {
    outgoing.writeHead(500, { "content-type": "text/plain" });
    outgoing.end("internal error\n");
    throw error;
  }
  try {
    await writeResponse(response, incoming, outgoing);
  } finally {
    notifyWritten(response);
    body.onResponseSent();
  }
}

const peers = new WeakMap<Socket, Peer>();

function peerOf(socket: Socket): Peer {
  const cached = peers.get(socket);
  if (cached) return cached;
  const address = socket.remoteAddress?.replace(/^::ffff:(?=\d+\.)/, "") ?? "";
  let peer: Peer = { address };
  if (socket instanceof TLSSocket && socket.authorized) {
    const { subject, fingerprint256 } = socket.getPeerCertificate() ?? {};
    const { CN: commonName, O: organizations = [] } = subject ?? {};
    const sha256 = fingerprint256?.replaceAll(":", "").toLowerCase();
    if (typeof commonName === "string" && commonName !== "")
      peer = {
        address,
        certificate: { commonName, organizations: [organizations].flat(), ...(sha256 ? { sha256 } : {}) },
      };
  }
  peers.set(socket, peer);
  return peer;
}

function toRequest(incoming: IncomingMessage, signal: AbortSignal, body = new RequestBody(incoming)): Request {
  const headers = new Headers();
  for (const [name, value] of Object.entries(incoming.headers)) {
    if (value === undefined) continue;
    // Node joins the values of a repeated header with commas. For Impersonate-* headers, read the separate values
    // instead, because a value such as a group name can itself contain a comma.
    const values = name.startsWith("impersonate-") ? incoming.headersDistinct[name] : undefined;
    for (const headerValue of values ?? (Array.isArray(value) ? value : [value])) addHeader(headers, name, headerValue);
  }
  const url = urlOf(incoming.headers.host, incoming.url ?? "/");
  const method = incoming.method ?? "GET";
  if (method === "GET" || method === "HEAD") return new Request(url, { method, headers, signal });
  const init: RequestInit & { duplex: "half" } = { method, headers, signal, body: body.stream(), duplex: "half" };
  return new Request(url, init);
}

/** Exposes a request's body as a stream that reads from the socket only as fast as the handler consumes it. */
class RequestBody {
  readonly #incoming: IncomingMessage;
  /**
   * Whether the body is large or of unknown length. For such a body, backpressure pauses the socket as well as the
   * IncomingMessage, because a paused IncomingMessage keeps buffering the data that arrives.
   */
  readonly #isLarge: boolean;
  #controller: ReadableStreamDefaultController<Uint8Array> | undefined;

  constructor(incoming: IncomingMessage) {
    this.#incoming = incoming;
    const { headers } = incoming;
    this.#isLarge =
      headers["transfer-encoding"] !== undefined || Number(headers["content-length"] ?? 0) > writeChunkBytes;
  }

  stream(): ReadableStream<Uint8Array> {
    const incoming = this.#incoming;
    return new ReadableStream<Uint8Array>(
      {
        start: (controller) => {
          this.#controller = controller;
          this.#pause();
          incoming.on("data", (chunk: Uint8Array) => {
            controller.enqueue(chunk);
            if ((controller.desiredSize ?? 0) <= 0) this.#pause();
          });
          incoming.once("end", () => {
            controller.close();
            this.#resume();
          });
          incoming.once("error", (error: Error) => controller.error(error));
        },
        pull: () => this.#resume(),
        cancel: () => this.#discardRest(),
      },
      { highWaterMark: 1 },
    );
  }

  /**
   * Call this after the response is sent. It fails any pending read of the body, which a slow or disconnected client
   * could otherwise block indefinitely.
   */
  onResponseSent(): void {
    if (this.#controller === undefined || this.#incoming.readableEnded) return;
    this.#discardRest();
    this.#controller.error(new Error("the response was sent before the request body had arrived"));
  }

  /** Discards the rest of the body, so that the connection can be used for the response and the next request. */
  #discardRest(): void {
    this.#incoming.removeAllListeners("data");
    this.#incoming.removeAllListeners("end");
    this.#resume();
  }

  #pause(): void {
    this.#incoming.pause();
    if (this.#isLarge) this.#incoming.socket.pause();
  }

  #resume(): void {
    if (this.#isLarge) this.#incoming.socket.resume();
    this.#incoming.resume();
  }
}

/** Sends the headers immediately, then streams the body with backpressure. */
async function writeResponse(response: Response, incoming: IncomingMessage, outgoing: ServerResponse): Promise<void> {
  const headers: Record<string, string | string[]> = {};
  for (const [name, value] of response.headers) {
    const existingValue = headers[name];
    headers[name] =
      existingValue === undefined
        ? value
        : [...(Array.isArray(existingValue) ? existingValue : [existingValue]), value];
  }
  if (outgoing.destroyed) {
    await response.body?.cancel();
    return;
  }
  outgoing.writeHead(response.status, headers);
  if (!response.body || incoming.method === "HEAD") {
    await response.body?.cancel();
    await endResponse(outgoing);
    return;
  }
  if (fitsInOneWrite(response)) {
    // Write a small body together with the headers, in one TLS record if they fit.
    await endResponse(outgoing, new Uint8Array(await response.arrayBuffer()));
    return;
  }
  outgoing.flushHeaders();
  setResponseAborter(response, () => incoming.socket.destroy());
  const reader = response.body.getReader();
  const cancel = () => void reader.cancel().catch(() => undefined);
  outgoing.once("close", cancel);
  const yieldIfDue = createChunkYielder();
  try {
    for (;;) {
      const { done, value } = await reader.read();
      if (done) break;
      for (let at = 0; at < value.length && !outgoing.destroyed; at += writeChunkBytes) {
        const slice = value.subarray(at, at + writeChunkBytes);
        if (!outgoing.write(slice)) await waitForDrain(outgoing);
        const pause = yieldIfDue(slice.length);
        if (pause) await pause;
      }
      if (outgoing.destroyed) break;
    }
  } finally {
    outgoing.off("close", cancel);
    await endResponse(outgoing);
  }
}

/** Resolves when everything is passed to the kernel or the connection closes. */
function endResponse(outgoing: ServerResponse, body?: Uint8Array): Promise<void> {
  if (outgoing.destroyed) return Promise.resolve();
  return new Promise((resolve) => {
    outgoing.once("finish", resolve);
    outgoing.once("close", resolve);
    // Cork the socket, so that the headers and the body are sent in one write.
    const { socket } = outgoing;
    socket?.cork();
    if (body) outgoing.end(body);
    else outgoing.end();
    socket?.uncork();
  });
}

/** Resolves when the write buffer drains or the connection closes. */
function waitForDrain(outgoing: ServerResponse): Promise<void> {
  return new Promise((resolve) => {
    const done = () => {
      outgoing.off("drain", done);
      outgoing.off("close", done);
      resolve();
    };
    outgoing.once("drain", done);
    outgoing.once("close", done);
  });
}

/** Sends a 101 response with `upgradeHeaders`, and then passes the connection to `serveRaw`. */
async function switchProtocol(
  socket: Duplex,
  head: Buffer,
  { upgradeHeaders, serveRaw }: ProtocolSwitch,
): Promise<void> {
  let text = "HTTP/1.1 101 Switching Protocols\r\n";
  for (const [name, value] of upgradeHeaders) text += `${name}: ${value}\r\n`;
  socket.write(`${text}\r\n`);
  try {
    await serveRaw(rawConnection(socket, head));
  } finally {
    socket.end(() => socket.destroy());
  }
}

async function upgrade(handler: HttpHandler, incoming: IncomingMessage, socket: Duplex, head: Buffer): Promise<void> {
  socket.on("error", () => socket.destroy());
  const disconnect = new AbortController();
  socket.once("close", () => disconnect.abort());
  const result = await handler.upgrade(toRequest(incoming, disconnect.signal), peerOf(incoming.socket));
  if ("protocol" in result) return acceptWebSocket(incoming, socket, head, result);
  if ("upgradeHeaders" in result) return switchProtocol(socket, head, result);

  const body = new Uint8Array(await result.arrayBuffer());
  let headers = `HTTP/1.1 ${result.status} ${result.statusText || "Refused"}\r\nconnection: close\r\n`;
  for (const [name, value] of result.headers) if (name !== "content-length") headers += `${name}: ${value}\r\n`;
  socket.end(Buffer.concat([Buffer.from(`${headers}content-length: ${body.length}\r\n\r\n`), body]));
}
