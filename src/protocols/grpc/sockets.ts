import { createServer as createHttpServer, type IncomingMessage, type ServerResponse } from "node:http";
import { connect as connectTcp, createServer as createTcpServer, isIP, type Server, type Socket } from "node:net";
import { connect as connectTls, createServer as createTlsServer, TLSSocket } from "node:tls";
import type { Clock, Timer } from "../../env/clock.ts";
import { describeError, type Log } from "../../env/log.ts";
import type { ByteDuplex } from "../http2/connection.ts";
import { type ByteReceiver, SocketDuplex } from "../http2/socket_duplex.ts";
import type { GrpcServerTls, OpenChannelOptions, ServeGrpcOptions } from "./grpc.ts";
import { connectUnix } from "./unix_socket.ts";

/** The TCP and TLS sockets underneath gRPC connections. This file does real I/O. */

/** The time limit for the TLS handshake and the first bytes. */
const handshakeTimeoutMs = 10_000;
/** The maximum number of pending handshakes. If there are more, the oldest pending connection is closed. */
const maxHandshakes = 1024;
const maxConnections = 16_384;
/** The idle time before the kernel sends TCP keepalive probes. */
const kernelKeepAliveMs = 30_000;

export interface ListenerOptions {
  readonly listen: ServeGrpcOptions["listen"];
  readonly tls: GrpcServerTls | undefined;
  readonly http1: ((request: IncomingMessage, response: ServerResponse) => void) | undefined;
  readonly log: Log;
  readonly clock: Clock;
  /** The maximum number of pending handshakes. Default 1024. */
  readonly maxHandshakes?: number;
  /** Accepts an HTTP/2 connection, and returns the receiver for its input. */
  accept(transport: ByteDuplex): ByteReceiver;
}

/** Accepts connections and detects the protocol of each. */
export class Listener {
  readonly #options: ListenerOptions;
  readonly #server: Server;
  readonly #setSecureContext: ((tls: GrpcServerTls) => void) | undefined;
  readonly #sockets = new Set<Socket>();
  /** Connections whose protocol is not known yet, by `handshakeKey`. */
  readonly #handshakes = new Map<string | Socket, { readonly socket: Socket; readonly timer: Timer }>();
  readonly #http1Server = createHttpServer();
  /** The HTTP/1.1 connections, with the number of requests in flight on each. */
  readonly #requestCounts = new Map<Socket, number>();
  /** The common names of the clients' certificates. */
  readonly #clientNames = new WeakMap<Socket, string>();
  #isClientAllowed: GrpcServerTls["isClientAllowed"];
  #onAllClosed: (() => void) | undefined;
  #isClosing = false;

  constructor(options: ListenerOptions) {
    this.#options = options;
    const { tls, http1 } = options;
    this.#isClientAllowed = tls?.isClientAllowed;
    if (tls === undefined) {
      this.#server = createTcpServer((socket) => {
        this.#beginHandshake(socket);
        this.#trackSocket(socket);
        this.#sniff(socket);
      });
    } else {
      const server = createTlsServer({
        ...serverContext(tls),
        requestCert: true,
        rejectUnauthorized: true,
        ALPNProtocols: http1 === undefined ? ["h2"] : ["h2", "http/1.1"],
      });
      server.on("connection", (socket) => this.#beginHandshake(socket));
      server.on("secureConnection", (socket) => this.#onSecureConnection(socket));
      server.on("tlsClientError", (error, socket) => {
        options.log.debug("a client's TLS handshake failed", { error: error.message });
        socket.destroy();
      });
      this.#setSecureContext = (newTls) => server.setSecureContext(serverContext(newTls));
      this.#server = server;
    }
    this.#http1Server.on("request", (request: IncomingMessage, response: ServerResponse) =>
      this.#handleRequest(request, response),
    );
    this.#http1Server.on("clientError", (_error: Error, socket: Socket) => {
      if (socket.writable) socket.end("HTTP/1.1 400 Bad Request\r\nConnection: close\r\nContent-Length: 0\r\n\r\n");
      else socket.destroy();
    });
  }

  async listen(): Promise<number> {
    const { listen } = this.#options;
    if ("connections" in listen) {
      listen.connections((socket) => this.#server.emit("connection", socket));
      return 0;
    }
    const listenAddress = "path" in listen ? listen.path : `${listen.address}:${listen.port}`;
    await new Promise<void>((resolve, reject) => {
      this.#server.once("error", (cause) =>
        reject(new Error(`Cannot listen on ${listenAddress}: ${cause.message}`, { cause })),
      );
      if ("path" in listen) this.#server.listen(listen.path, resolve);
      else this.#server.listen(listen.port, listen.address, resolve);
    });
    this.#server.on("error", (error) => this.#options.log.warn("a listener failed", { error: error.message }));
    const bound = this.#server.address();
    return typeof bound === "object" && bound !== null ? (bound.port ?? 0) : 0;
  }

  setTls(tls: GrpcServerTls): void {
    if (this.#setSecureContext === undefined)
      throw new Error("Cannot set a certificate: this listener does not use TLS");
    this.#setSecureContext(tls);
    this.#isClientAllowed = tls.isClientAllowed;
    for (const socket of this.#sockets) if (!this.#isAdmitted(socket)) socket.destroy();
  }

  /** Stops accepting connections, and closes those that are idle or still in their handshake. */
  stop(): void {
    this.#isClosing = true;
    this.#server.close();
    for (const { socket } of this.#handshakes.values()) socket.destroy();
    for (const [socket, requestCount] of this.#requestCounts) if (requestCount === 0) socket.destroy();
  }

  /** Resolves when no connection is left. */
  allClosed(): Promise<void> {
    return new Promise((resolve) => {
      this.#onAllClosed = resolve;
      if (this.#sockets.size === 0) resolve();
    });
  }

  destroyAll(): void {
    for (const socket of this.#sockets) socket.destroy();
  }

  #trackSocket(socket: Socket): void {
    if (this.#sockets.size >= maxConnections || this.#isClosing) {
      socket.on("error", () => undefined);
      socket.destroy();
      return;
    }
    this.#sockets.add(socket);
    // Without an error listener, a connection reset would crash the process.
    socket.on("error", () => socket.destroy());
    socket.once("close", () => {
      this.#sockets.delete(socket);
      if (this.#sockets.size === 0) this.#onAllClosed?.();
    });
  }

  #beginHandshake(socket: Socket): void {
    const key = handshakeKey(socket);
    const timeoutTimer = this.#options.clock.schedule(handshakeTimeoutMs, () => socket.destroy());
    this.#handshakes.set(key, { socket, timer: timeoutTimer });
    socket.on("error", () => socket.destroy());
    socket.once("close", () => {
      timeoutTimer.cancel();
      if (this.#handshakes.get(key)?.socket === socket) this.#handshakes.delete(key);
    });
    const [oldest] = this.#handshakes;
    if (this.#handshakes.size <= (this.#options.maxHandshakes ?? maxHandshakes) || oldest === undefined) return;
    this.#handshakes.delete(oldest[0]);
    oldest[1].socket.destroy();
  }

  #endHandshake(socket: Socket): void {
    const key = handshakeKey(socket);
    this.#handshakes.get(key)?.timer.cancel();
    this.#handshakes.delete(key);
  }

  #onSecureConnection(socket: TLSSocket): void {
    this.#trackSocket(socket);
    if (socket.destroyed) return;
    this.#clientNames.set(socket, String(socket.getPeerCertificate()?.subject?.CN ?? ""));
    if (!socket.authorized || !this.#isAdmitted(socket)) {
      this.#options.log.warn("rejected a client", {
        address: socket.remoteAddress,
        reason: socket.authorized ? "its certificate was revoked" : "no trusted client certificate",
      });
      socket.destroy();
    } else if (socket.alpnProtocol === "h2") this.#useHttp2(socket, undefined);
    else if (socket.alpnProtocol === "http/1.1") this.#useHttp1(socket, undefined);
    else this.#sniff(socket);
  }

  #isAdmitted(socket: Socket): boolean {
    return this.#isClientAllowed?.(this.#clientNames.get(socket) ?? "") ?? true;
  }

  /**
   * Detects the protocol from the first bytes, for clients that do not use ALPN. Only HTTP/2 starts with "PRI": no
   * HTTP/1.1 method has that prefix.
   */
  #sniff(socket: Socket): void {
    if (socket.destroyed) return;
    let firstBytes: Buffer = Buffer.alloc(0);
    const read = (chunk: Buffer) => {
      firstBytes = firstBytes.length === 0 ? chunk : Buffer.concat([firstBytes, chunk]);
      if (firstBytes.length < 3) return;
      socket.off("data", read);
      if (firstBytes.toString("latin1", 0, 3) === "PRI") this.#useHttp2(socket, firstBytes);
      else this.#useHttp1(socket, firstBytes);
    };
    socket.on("data", read);
  }

  #useHttp2(socket: Socket, firstBytes: Uint8Array | undefined): void {
    this.#endHandshake(socket);
    socket.setNoDelay(true);
    socket.setKeepAlive(true, kernelKeepAliveMs);
    const transport = new SocketDuplex(socket, this.#options.clock);
    transport.pipeTo(this.#options.accept(transport), firstBytes);
  }

  #useHttp1(socket: Socket, firstBytes: Uint8Array | undefined): void {
    this.#endHandshake(socket);
    if (this.#options.http1 === undefined) {
      socket.destroy();
      return;
    }
    socket.setKeepAlive(true, kernelKeepAliveMs);
    this.#requestCounts.set(socket, 0);
    socket.once("close", () => this.#requestCounts.delete(socket));
    if (firstBytes !== undefined) {
      socket.pause();
      socket.unshift(firstBytes);
    }
    this.#http1Server.emit("connection", socket);
    if (firstBytes !== undefined) socket.resume();
  }

  #handleRequest(request: IncomingMessage, response: ServerResponse): void {
    const { socket } = request;
    const addToRequestCount = (change: number) => {
      const requestCount = (this.#requestCounts.get(socket) ?? 0) + change;
      if (this.#requestCounts.has(socket)) this.#requestCounts.set(socket, requestCount);
      return requestCount;
    };
    addToRequestCount(1);
    response.once("close", () => {
      if (addToRequestCount(-1) === 0 && this.#isClosing) socket.destroy();
    });
    try {
      this.#options.http1?.(request, response);
    } catch (error) {
      this.#options.log.error("an HTTP/1.1 request failed", { path: request.url, error: describeError(error) });
      socket.destroy();
    }
  }
}

/**
 * Returns a key that is the same for a TCP socket and for the TLS socket that wraps it: the remote address and port. A
 * Unix socket has no remote address, so the socket object itself is the key.
 */
function handshakeKey(socket: Socket): string | Socket {
  return socket.remotePort === undefined ? socket : `${socket.remoteAddress} ${socket.remotePort}`;
}

function serverContext(tls: GrpcServerTls) {
  return { cert: tls.certificate, key: tls.key, ca: tls.clientCa, minVersion: "TLSv1.2" } as const;
}

/** A server address for a channel. */
export interface Endpoint {
  readonly url: string;
  readonly isSecure: boolean;
  /** The `:authority` of requests. */
  readonly authority: string;
  readonly address: { readonly host: string; readonly port: number } | { readonly path: string };
}

export function parseEndpoint(url: string): Endpoint {
  // gRPC clients use "localhost" as the authority for a Unix socket.
  if (/^unix:\/\/\/./.test(url))
    return { url, isSecure: false, authority: "localhost", address: { path: url.slice("unix://".length) } };
  const parsed = URL.canParse(url) ? new URL(url) : undefined;
  const match = /^(https?):\/\/(?:\[([0-9a-fA-F:.]+)\]|([^/:@[\]]+)):(\d{1,5})\/?$/.exec(url);
  const host = match?.[2] ?? match?.[3];
  if (parsed === undefined || match === null || host === undefined)
    throw new Error(`Cannot use the endpoint "${url}": it should look like https://host:2379 or https://[::1]:2379`);
  const port = Number(match[4]);
  const authority = host.includes(":") ? `[${host}]:${port}` : `${host}:${port}`;
  return { url, isSecure: match[1] === "https", authority, address: { host, port } };
}

function connect({ isSecure, address }: Endpoint, tls: OpenChannelOptions["tls"]): Socket {
  if ("path" in address) return connectUnix(address.path);
  const { host, port } = address;
  if (!isSecure) return connectTcp({ host, port });
  const serverName = tls?.serverName ?? (isIP(host) === 0 ? host : undefined);
  return connectTls({
    host,
    port,
    ...(serverName === undefined ? {} : { servername: serverName }),
    ...(tls?.authority === undefined ? {} : { ca: tls.authority }),
    ...(tls?.certificate === undefined ? {} : { cert: tls.certificate }),
    ...(tls?.key === undefined ? {} : { key: tls.key }),
    ALPNProtocols: ["h2"],
    minVersion: "TLSv1.2",
  });
}

/**
 * Connects to the endpoint, with TLS if required, and calls one of the two callbacks. Returns a function that aborts
 * the attempt. Neither callback is called after an abort.
 */
export function connectSocket(
  endpoint: Endpoint,
  tls: OpenChannelOptions["tls"],
  timeoutMs: number,
  clock: Clock,
  onConnected: (transport: SocketDuplex) => void,
  onFailed: (reason: string) => void,
): () => void {
  const socket = connect(endpoint, tls);
  const stopWatching = () => {
    timeoutTimer.cancel();
    socket.off("secureConnect", onReady).off("connect", onReady).off("error", onError).off("close", onClose);
  };
  const abort = () => {
    stopWatching();
    // Without an error listener, a late error would crash the process.
    socket.on("error", () => undefined);
    socket.destroy();
  };
  const fail = (reason: string) => {
    abort();
    onFailed(reason);
  };
  const onError = (error: Error) => fail(error.message);
  const onClose = () => fail("connection closed during the handshake");
  const timeoutTimer = clock.schedule(timeoutMs, () => fail(`no response within ${timeoutMs} ms`));
  const onReady = () => {
    if (socket instanceof TLSSocket && socket.alpnProtocol !== "h2") {
      fail("the server does not support HTTP/2");
      return;
    }
    stopWatching();
    if ("port" in endpoint.address) {
      socket.setNoDelay(true);
      socket.setKeepAlive(true, kernelKeepAliveMs);
    }
    onConnected(new SocketDuplex(socket, clock));
  };
  socket.on(endpoint.isSecure ? "secureConnect" : "connect", onReady);
  socket.on("error", onError).on("close", onClose);
  return abort;
}
