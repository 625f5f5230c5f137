/** HTTP and WebSocket servers and clients as effects. The real implementations are in real/http/. */

/** The client's identity, as far as the transport knows it. */
export interface Peer {
  readonly address: string;
  /** The client's address as a proxy reported it. It is not verified, so use it only for logs. */
  readonly forwardedFor?: string;
  /** Subject of a client certificate that OUR authority signed; absent otherwise. Never an unverified one. */
  readonly certificate?: {
    readonly commonName: string;
    readonly organizations: readonly string[];
    /** Of the whole certificate, in hexadecimal: which one it is, for who looks into it later. */
    readonly sha256?: string;
  };
}

/** One accepted WebSocket: binary frames both ways, unless its WebSocketAccept says text. */
export interface WebSocketConnection {
  /** The subprotocol that was agreed on, "" when none. */
  readonly protocol: string;
  /** Resolves when the frame is handed to the kernel or the connection is gone: await it, and slow readers bound us. */
  send(frame: Uint8Array): Promise<void>;
  /** The peer's frames, in order; ends when the connection does. */
  readonly messages: AsyncIterable<Uint8Array>;
  close(code: number, reason?: string): void;
}

export interface WebSocketAccept {
  /** The subprotocol to agree on; must be one that the client offered. */
  readonly protocol: string;
  /** Frames are sent as text; what is sent must be UTF-8 then. */
  readonly sendsText?: boolean;
  /** Called once the handshake is done. The connection is closed with 1011 when it rejects. */
  serve(connection: WebSocketConnection): Promise<void>;
}

/** A connection that has left HTTP, or never was one: bytes both ways. */
export interface RawConnection {
  readonly input: AsyncIterable<Uint8Array>;
  /** Resolves when it is handed to the kernel or the connection is gone. */
  write(bytes: Uint8Array): Promise<void>;
  /** Half-close. */
  end(): void;
  close(): void;
}

/** Leaves HTTP for a protocol that is no WebSocket, or for one that somebody behind us has agreed to. */
export interface ProtocolSwitch {
  /** Of the answer with status 101; Upgrade and Connection belong to them. */
  readonly switchTo: Headers;
  /** Called once the answer is written. The connection is cut when it is over. */
  serveRaw(connection: RawConnection): Promise<void>;
}

/** No header's value can hold it. */
const between = "\u001f";

/**
 * Several values of one header, for a request's Headers: those would join them by commas, which a value may contain too (a group such as
 * "cn=ops,o=example"). Clients send them as several headers, and servers hand on several `Impersonate-` headers in this form.
 */
export function joinHeaderValues(values: readonly string[]): string {
  return values.join(between);
}

/** None when the header is absent. */
export function splitHeaderValues(header: string | null): readonly string[] {
  return header === null ? [] : header.split(between);
}

/** For servers, with a name in small letters. */
export function addHeader(headers: Headers, name: string, value: string): void {
  const before = name.startsWith("impersonate-") ? headers.get(name) : null;
  if (before === null) headers.append(name, value);
  else headers.set(name, joinHeaderValues([before, value]));
}

/** For clients: what node:http sends as one header or as several. */
export function toNodeHeader(value: string): string | string[] {
  return value.includes(between) ? value.split(between) : value;
}

export interface HttpHandler {
  fetch(request: Request, peer: Peer): Promise<Response>;
  /** A request to leave HTTP; answer with a Response to refuse it. */
  upgrade(request: Request, peer: Peer): Promise<WebSocketAccept | ProtocolSwitch | Response>;
}

const written = new WeakMap<Response, () => void>();
const cuts = new WeakMap<Response, () => void>();
const receivedBodies = new WeakMap<Request, Uint8Array>();

/** For servers: the request's complete body has arrived, and has the length that the client declared. */
export function setReceivedBody(request: Request, body: Uint8Array): void {
  receivedBodies.set(request, body);
}

/** The complete body, if the server has it. This is much cheaper than reading `request.body`. */
export function receivedBody(request: Request): Uint8Array | undefined {
  return receivedBodies.get(request);
}

/** Calls `callback` once the server has written the whole response, or its client is gone. One callback a response. */
export function whenWritten(response: Response, callback: () => void): void {
  written.set(response, callback);
}

/** For servers: nothing more of it will be written. */
export function notifyWritten(response: Response): void {
  written.get(response)?.();
  written.delete(response);
  cuts.delete(response);
}

/** For servers, where they begin to write it: how its client is cut off. */
export function setResponseAborter(response: Response, cut: () => void): void {
  cuts.set(response, cut);
}

/** The rest of the response will not be waited for: its client takes nothing. Over HTTP/2 its other requests go on. */
export function abortResponse(response: Response): void {
  cuts.get(response)?.();
}

export interface ListenOptions {
  readonly address: string;
  /** With the address "0.0.0.0": also listen on every IPv6 address, if the host has IPv6. */
  readonly dualStack?: boolean;
  /** 0 picks a free one. */
  readonly port: number;
  /** PEM. Absent: plain HTTP (only for sockets that never leave the machine). */
  readonly tls?: { readonly certificatePem: string; readonly privateKeyPem: string; readonly clientCaPem: string };
}

export interface Listening {
  readonly port: number;
  /** Replaces the certificate for new connections, without closing the old ones. */
  renew(tls: { readonly certificatePem: string; readonly privateKeyPem: string }): void;
  /** Stops accepting, ends what runs within `graceMs` milliseconds, then cuts it. */
  close(graceMs: number): Promise<void>;
}

export interface HttpServer {
  listen(options: ListenOptions, handler: HttpHandler): Promise<Listening>;
  /** The host's stable, global IPv6 addresses, at which a dual-stack listener is reached. */
  ipv6Addresses?(): readonly string[];
}

/** How a client trusts a server and proves itself; all PEM. */
export interface ClientTls {
  readonly caPem?: string;
  /** Whom the certificate must name, where it is not the URL's host. */
  readonly serverName?: string;
  readonly insecureSkipVerify?: boolean;
  readonly certificatePem?: string;
  readonly privateKeyPem?: string;
}

export interface ClientInit extends RequestInit {
  readonly tls?: ClientTls;
  /**
   * The target is outside the cluster. The request then has time and size limits and may be retried (outbound.ts). A
   * server uses the host's HTTP proxy only for such requests.
   */
  readonly isOutside?: boolean | undefined;
  /** Overrides the default limits of a request with `isOutside`. */
  readonly limits?: Partial<OutboundLimits>;
}

export interface OutboundLimits {
  /** For the DNS lookup, the TCP connection and the TLS handshake. */
  readonly connectMs: number;
  /** For the response headers. Progress in sending the request body restarts it. */
  readonly headersMs: number;
  /** Between two chunks of the response body. */
  readonly bodyIdleMs: number;
  /** For the whole call, with its retries and redirects. */
  readonly totalMs: number;
  /** Of the response body. */
  readonly maxBytes: number;
  /** Including the first attempt. */
  readonly attempts: number;
  /**
   * Which failures are retried. "always": network errors, timeouts and the statuses 408, 429, 500, 502, 503 and 504.
   * "unprocessed": only failures to connect, 429 and 503. The default is "always" for idempotent methods, else "never".
   */
  readonly retry: "never" | "unprocessed" | "always";
  /**
   * Returns a 2xx response as soon as its headers arrive. Only `bodyIdleMs` applies to its body, which the caller must
   * read or cancel. By default the body is read before the response is returned.
   */
  readonly stream: boolean;
}

/** A global-fetch-like client that takes PEM for TLS. */
export interface HttpClient {
  fetch(url: string, init?: ClientInit): Promise<Response>;
}

/** A request that is passed on as it came: no redirect is followed, nothing is decompressed, no header is added but Host. */
export interface RelayedRequest {
  readonly url: string;
  readonly method: string;
  /** With Upgrade and Connection among them, the answer may be a switch. */
  readonly headers: Headers;
  /** Sent once a value: Headers would join them by commas. */
  readonly repeated?: Readonly<Record<string, readonly string[]>>;
  readonly body: ReadableStream<Uint8Array> | null;
  /** `serverName`: whom the certificate must name, when that is not the URL's host. */
  readonly tls?: ClientTls & { readonly serverName?: string };
  readonly signal: AbortSignal;
}

export interface RelayedResponse {
  readonly status: number;
  readonly headers: Headers;
  readonly body: ReadableStream<Uint8Array> | null;
  /** After status 101: the connection as the server's protocol has it now. Whoever takes it closes it. */
  readonly switched?: RawConnection;
}

/** What a proxy sends requests by. */
export interface HttpRelay {
  /** Rejects with a text that says why: "dial tcp 10.42.0.7:80: connect: connection refused". */
  send(request: RelayedRequest): Promise<RelayedResponse>;
}

/** The client's side of a WebSocket: exec, attach and port-forward of the command line. */
export interface WebSocketClient {
  /** Rejects with WebSocketRejected when the server answers the handshake with an ordinary response. */
  connect(url: string, options: WebSocketConnectOptions): Promise<WebSocketClientConnection>;
}

export interface WebSocketConnectOptions {
  readonly protocols: readonly string[];
  readonly headers?: Readonly<Record<string, string>>;
  readonly tls?: ClientTls;
}

export interface WebSocketClientConnection extends WebSocketConnection {
  /** The peer's close code and reason, once `messages` has ended. 1006 when the connection broke. */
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

/** A body's chunks as they come; who stops reading lets the connection go. */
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

/** The whole of a body as text. Rejects with ResponseTooLarge as soon as it is longer than `maxBytes`, however short it was when it was compressed. */
export async function readBodyText(body: ReadableStream<Uint8Array> | null, maxBytes: number): Promise<string> {
  const decoder = new TextDecoder();
  let [text, bytes] = ["", 0];
  for await (const chunk of bodyChunks(body)) {
    bytes += chunk.length;
    if (bytes > maxBytes) throw new ResponseTooLarge(`the response is longer than ${maxBytes} bytes`);
    text += decoder.decode(chunk, { stream: true });
  }
  return text + decoder.decode();
}
