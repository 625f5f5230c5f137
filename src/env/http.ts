/** Interfaces for HTTP and WebSocket servers and clients. The real implementations are in real/http/. */

/** The client's identity according to the transport: its address and TLS certificate. */
export interface Peer {
  readonly address: string;
  /** The client's address as a proxy reported it. It is not verified, so use it only for logs. */
  readonly forwardedFor?: string;
  /** The subject of the client certificate. Set only if the certificate was verified against the client CA. */
  readonly certificate?: {
    readonly commonName: string;
    readonly organizations: readonly string[];
    /** The certificate's fingerprint in hexadecimal, for auditing. */
    readonly sha256?: string;
  };
}

/** An accepted WebSocket. Frames are binary unless `WebSocketAccept.sendsText` is set. */
export interface WebSocketConnection {
  /** The negotiated subprotocol, or "" if there is none. */
  readonly protocol: string;
  /** Resolves when the frame is passed to the kernel or the connection closes. Await it for backpressure. */
  send(frame: Uint8Array): Promise<void>;
  /** Yields the peer's frames in order, until the connection closes. */
  readonly messages: AsyncIterable<Uint8Array>;
  close(code: number, reason?: string): void;
}

/** A handler returns this to accept a WebSocket upgrade. */
export interface WebSocketAccept {
  /** The subprotocol to select. It must be one that the client offered. */
  readonly protocol: string;
  /** Sends text frames, which must be valid UTF-8. */
  readonly sendsText?: boolean;
  /** Called after the handshake. If it throws, the connection is closed with code 1011. */
  serve(connection: WebSocketConnection): Promise<void>;
}

/** A bidirectional byte stream: a plain socket, or an HTTP connection after an upgrade. */
export interface RawConnection {
  readonly input: AsyncIterable<Uint8Array>;
  /** Resolves when the bytes are passed to the kernel or the connection closes. */
  write(bytes: Uint8Array): Promise<void>;
  /** Closes the write side of the connection (half-close). */
  end(): void;
  close(): void;
}

/**
 * A handler returns this to accept an upgrade and take over the raw connection. It is used for protocols other than
 * WebSocket, and for proxying an upgraded connection to a backend.
 */
export interface ProtocolSwitch {
  /** The headers of the 101 response, including Upgrade and Connection. */
  readonly upgradeHeaders: Headers;
  /** Called after the response is written. The connection is closed when the returned promise settles. */
  serveRaw(connection: RawConnection): Promise<void>;
}

/** Separates the values of a repeated header. This character is not valid in a header value. */
const valueSeparator = "\u001f";

/**
 * Joins the values of a repeated header with `valueSeparator`, for storage in a `Headers` object. `Headers.append`
 * would join them with commas, which is ambiguous for a value such as "cn=ops,o=example".
 * - Wherry's HTTP clients split a joined value, and send one header line per part.
 * - Wherry's HTTP servers join repeated `Impersonate-` headers in this way before they call the handler.
 */
export function joinHeaderValues(values: readonly string[]): string {
  return values.join(valueSeparator);
}

/** Reverses `joinHeaderValues`. Returns an empty list if the header is absent. */
export function splitHeaderValues(header: string | null): readonly string[] {
  return header === null ? [] : header.split(valueSeparator);
}

/** For servers: adds a received header. `name` must be in lower case. */
export function addHeader(headers: Headers, name: string, value: string): void {
  const existingValue = name.startsWith("impersonate-") ? headers.get(name) : null;
  if (existingValue === null) headers.append(name, value);
  else headers.set(name, joinHeaderValues([existingValue, value]));
}

/** For clients: converts a value for node:http, which sends an array as repeated headers. */
export function toNodeHeader(value: string): string | string[] {
  return value.includes(valueSeparator) ? value.split(valueSeparator) : value;
}

export interface HttpHandler {
  fetch(request: Request, peer: Peer): Promise<Response>;
  /** Handles an upgrade request. Return a Response to reject it. */
  upgrade(request: Request, peer: Peer): Promise<WebSocketAccept | ProtocolSwitch | Response>;
}

const writtenCallbacks = new WeakMap<Response, () => void>();
const aborters = new WeakMap<Response, () => void>();
const receivedBodies = new WeakMap<Request, Uint8Array>();

/** For servers: stores the request's body. Call this only if the body is complete and has the declared length. */
export function setReceivedBody(request: Request, body: Uint8Array): void {
  receivedBodies.set(request, body);
}

/** The complete body, if the server has it. This is much cheaper than reading `request.body`. */
export function receivedBody(request: Request): Uint8Array | undefined {
  return receivedBodies.get(request);
}

/** Calls `callback` when the response is fully written or the client disconnects. Replaces an earlier callback. */
export function whenWritten(response: Response, callback: () => void): void {
  writtenCallbacks.set(response, callback);
}

/** For servers: reports that the response is fully written or abandoned. */
export function notifyWritten(response: Response): void {
  writtenCallbacks.get(response)?.();
  writtenCallbacks.delete(response);
  aborters.delete(response);
}

/** For servers: registers the function that `abortResponse` calls. Call this before writing the response. */
export function setResponseAborter(response: Response, abort: () => void): void {
  aborters.set(response, abort);
}

/** Aborts a response whose client has stopped reading. Over HTTP/2, the client's other requests are not affected. */
export function abortResponse(response: Response): void {
  aborters.get(response)?.();
}

export interface ListenOptions {
  readonly address: string;
  /** If true and `address` is "0.0.0.0", the server also listens on all IPv6 addresses that the host has. */
  readonly dualStack?: boolean;
  /** 0 picks a free port. */
  readonly port: number;
  /**
   * The PEM-encoded TLS credentials. If they are omitted, the server uses plain HTTP, which is meant only for
   * host-local listeners.
   */
  readonly tls?: { readonly certificatePem: string; readonly privateKeyPem: string; readonly clientCaPem: string };
  /**
   * Without TLS, measures what precedes HTTP on a connection, such as a PROXY header, and is skipped. It gets all bytes
   * so far, and must stop returning "incomplete" at some length.
   */
  readonly prefixLength?: ((bytes: Buffer) => number | "incomplete") | undefined;
  /**
   * With TLS, also serves on this Unix socket, in a directory that only this process's user can enter. Each connection
   * there starts with a PROXY header, which becomes `Peer.address`.
   */
  readonly proxySocketPath?: string | undefined;
}

export interface HttpListener {
  readonly port: number;
  /** Replaces the certificate for new connections. Existing connections stay open. */
  replaceCertificate(tls: { readonly certificatePem: string; readonly privateKeyPem: string }): void;
  /** Stops accepting connections, waits up to `graceMs` for requests in flight, then closes all connections. */
  close(graceMs: number): Promise<void>;
}

export interface HttpServer {
  listen(options: ListenOptions, handler: HttpHandler): Promise<HttpListener>;
  /** The host's stable, global IPv6 addresses, at which a dual-stack listener is reached. */
  ipv6Addresses?(): readonly string[];
}

/** How a client verifies the server and authenticates itself. Certificates and keys are PEM. */
export interface ClientTls {
  readonly caPem?: string;
  /** The name to verify the certificate against. Defaults to the URL's host. */
  readonly serverName?: string;
  readonly insecureSkipVerify?: boolean;
  readonly certificatePem?: string;
  readonly privateKeyPem?: string;
}

export interface ClientInit extends RequestInit {
  readonly tls?: ClientTls;
  /**
   * Set this if the target is outside the cluster. An external request has time and size limits, and may be retried
   * (see outbound.ts). On a Wherry server, only external requests go through the host's HTTP proxy.
   */
  readonly isExternal?: boolean | undefined;
  /** Overrides the default limits. Applies only if `isExternal` is set. */
  readonly limits?: Partial<OutboundLimits>;
  /**
   * Checks each IP address that the hostname resolves to. If any address is forbidden, the request fails with the code
   * EFORBIDDEN. Otherwise the client connects to one of the checked addresses, unless it uses a proxy. Applies only if
   * `isExternal` is set.
   */
  readonly isForbiddenAddress?: (address: string) => boolean;
}

export interface OutboundLimits {
  /** The timeout for the DNS lookup, the TCP connection and the TLS handshake. */
  readonly connectMs: number;
  /** The timeout for the response headers. It restarts whenever more of the request body is sent. */
  readonly headersMs: number;
  /** The maximum time between two chunks of the response body. */
  readonly bodyIdleMs: number;
  /** The timeout for the entire call, including retries and redirects. */
  readonly totalMs: number;
  /** The maximum size of the response body. */
  readonly maxBytes: number;
  /** The maximum number of attempts, including the first. */
  readonly attempts: number;
  /**
   * Which failures are retried:
   * - "always": network errors, timeouts, and the statuses 408, 429, 500, 502, 503 and 504.
   * - "unprocessed": only failures to connect, and the statuses 429 and 503.
   * The default is "always" for idempotent methods, and "never" for other methods.
   */
  readonly retry: "never" | "unprocessed" | "always";
  /**
   * If true, a 2xx response is returned as soon as its headers arrive. Only `bodyIdleMs` applies to its body, which the
   * caller must read or cancel. By default the body is read before the response is returned.
   */
  readonly stream: boolean;
}

/** An HTTP client that works like the global `fetch` and accepts PEM-encoded TLS options. */
export interface HttpClient {
  fetch(url: string, init?: ClientInit): Promise<Response>;
}

/**
 * A request that is forwarded unchanged: redirects are not followed, nothing is decompressed, and only the Host header
 * is added.
 */
export interface RelayedRequest {
  readonly url: string;
  readonly method: string;
  /** The request headers. If they include Upgrade and Connection, the server may switch protocols. */
  readonly headers: Headers;
  /**
   * Headers to send as one line per value. They are separate from `headers`, which would join the values with commas.
   */
  readonly repeatedHeaders?: Readonly<Record<string, readonly string[]>>;
  readonly body: ReadableStream<Uint8Array> | null;
  /** `serverName` is the name to verify the certificate against. It defaults to the URL's host. */
  readonly tls?: ClientTls & { readonly serverName?: string };
  readonly signal: AbortSignal;
}

export interface RelayedResponse {
  readonly status: number;
  readonly headers: Headers;
  readonly body: ReadableStream<Uint8Array> | null;
  /** Set after status 101: the upgraded connection. The caller must close it. */
  readonly upgradedConnection?: RawConnection;
}

/** The HTTP client that reverse proxies use to forward requests. */
export interface HttpRelay {
  /**
   * Sends the request. Throws with a Go-style message, such as "dial tcp 10.42.0.7:80: connect: connection refused".
   */
  send(request: RelayedRequest): Promise<RelayedResponse>;
}

/** The WebSocket client for the CLI's exec, attach and port-forward. */
export interface WebSocketClient {
  /** Opens a WebSocket. Throws WebSocketRejected if the server responds to the handshake without upgrading. */
  connect(url: string, options: WebSocketConnectOptions): Promise<WebSocketClientConnection>;
}

export interface WebSocketConnectOptions {
  readonly protocols: readonly string[];
  readonly headers?: Readonly<Record<string, string>>;
  readonly tls?: ClientTls;
}

export interface WebSocketClientConnection extends WebSocketConnection {
  /**
   * Resolves to the peer's close code and reason after `messages` has ended. The code is 1006 if the connection was
   * lost.
   */
  readonly closed: Promise<{ readonly code: number; readonly reason: string }>;
}

export class WebSocketRejected extends Error {
  override readonly name = "WebSocketRejected";
  readonly status: number;
  readonly body: string;

  constructor(url: string, status: number, body: string) {
    super(`Cannot open a WebSocket to ${url}: the server responded with HTTP status ${status}`);
    this.status = status;
    this.body = body;
  }
}

/** Yields a body's chunks as they arrive. If the caller stops early, the body is cancelled. */
export async function* bodyChunks(body: ReadableStream<Uint8Array> | null): AsyncGenerator<Uint8Array> {
  if (body === null) return;
  const reader = body.getReader();
  try {
    for (;;) {
      const { done, value } = await reader.read();
      if (done) return;
      yield value;
    }
  } finally {
    await reader.cancel().catch(() => undefined);
  }
}

export class ResponseTooLarge extends Error {
  override readonly name = "ResponseTooLarge";
}

/** Reads a body as text. Throws ResponseTooLarge as soon as its decompressed size exceeds `maxBytes`. */
export async function readBodyText(body: ReadableStream<Uint8Array> | null, maxBytes: number): Promise<string> {
  const decoder = new TextDecoder();
  let text = "";
  let bytes = 0;
  for await (const chunk of bodyChunks(body)) {
    bytes += chunk.length;
    if (bytes > maxBytes) throw new ResponseTooLarge(`the response is longer than ${maxBytes} bytes`);
    text += decoder.decode(chunk, { stream: true });
  }
  return text + decoder.decode();
}
