import type { IncomingMessage, ServerResponse } from "node:http";
import type { Socket } from "node:net";
import type { Clock } from "../../env/clock.ts";
import type { Log } from "../../env/log.ts";

/**
 * The subset of gRPC over HTTP/2 (grpc/doc/PROTOCOL-HTTP2.md) that the etcd API and the kubelet need. Messages are
 * bytes, and method names are paths ("/etcdserverpb.KV/Range"). `server.ts` is the server and `channel.ts` is the
 * client. Both use `connection.ts`.
 */

/** The gRPC status codes, from grpc/doc/statuscodes.md. */
export const grpcCodes = {
  ok: 0,
  cancelled: 1,
  unknown: 2,
  invalidArgument: 3,
  deadlineExceeded: 4,
  notFound: 5,
  alreadyExists: 6,
  permissionDenied: 7,
  resourceExhausted: 8,
  failedPrecondition: 9,
  aborted: 10,
  outOfRange: 11,
  unimplemented: 12,
  internal: 13,
  unavailable: 14,
  dataLoss: 15,
  unauthenticated: 16,
} as const;

export type GrpcCode = (typeof grpcCodes)[keyof typeof grpcCodes];

/** The status of a failed call. A server handler throws it to send that status, and a client receives it. */
export class GrpcError extends Error {
  override readonly name = "GrpcError";
  readonly code: GrpcCode;

  constructor(code: GrpcCode, message: string, options?: { cause?: unknown }) {
    super(message, options);
    this.code = code;
  }
}

/**
 * A method with one request and one response. Both are encoded messages without gRPC's five-byte prefix. Any error
 * other than a GrpcError is reported as status `unknown`.
 *
 * All APIs in this file follow the same rules for message buffers:
 * - A received message belongs to the receiver and never changes.
 * - A received message may be a view of a larger network buffer (about 64 KB), so copy it if you store it for long.
 * - Do not modify a message after sending it.
 */
export interface UnaryMethod {
  readonly kind: "unary";
  /**
   * Handles a request. `call` gives access to the request headers and to cancellation, which is useful for a handler
   * that may block for a long time (such as on a lock).
   */
  handle(request: Uint8Array, call: UnaryCall): Promise<Uint8Array> | Uint8Array;
}

/** The request's metadata. */
export interface RequestHeaders {
  /** Returns the first value of a header. `name` must be lower case. */
  header(name: string): string | undefined;
}

export interface UnaryCall extends RequestHeaders {
  /**
   * Registers a listener that is called at most once: when the client disconnects or cancels, or the deadline
   * (grpc-timeout) passes.
   */
  onCancel(listener: () => void): void;
}

/** A method with streaming requests, streaming responses or both. */
export interface StreamMethod {
  readonly kind: "stream";
  /** Called when the request headers arrive. Throwing ends the call. */
  open(call: ServerStream): StreamReceiver;
}

/** The server's side of a stream. After `end` or cancellation, its methods do nothing. */
export interface ServerStream extends RequestHeaders {
  /** Queues a message. If it returns false, the client is slow: wait for `drained` before sending more. */
  send(message: Uint8Array): boolean;
  /** The number of bytes queued for the client. */
  readonly queuedBytes: number;
  /** Resolves when the queue is short again, or the stream has ended. */
  drained(): Promise<void>;
  /** Ends the call with status OK or with an error, after the queued messages. */
  end(error?: GrpcError): void;
}

/**
 * Receives a stream's events, synchronously and in order. If a method throws, the call ends and `cancelled` is called.
 */
export interface StreamReceiver {
  message(message: Uint8Array): void;
  /** The client has sent its last message. */
  halfClosed(): void;
  /**
   * Called if the call is aborted before the server calls `ServerStream.end`: the client disconnected or cancelled, the
   * deadline passed, or the server is stopping. No further events follow.
   */
  cancelled(): void;
}

/** Methods by path. */
export type GrpcMethods = ReadonlyMap<string, UnaryMethod | StreamMethod>;

/** The options of `serveGrpc` (server.ts). */
export interface ServeGrpcOptions {
  /**
   * Where connections come from:
   * - `address` and `port`: a TCP port. Port 0 picks a free port.
   * - `path`: a Unix socket, which must not exist yet.
   * - `connections`: the caller's own listener, which passes each connection to `accept`.
   */
  readonly listen:
    | { readonly address: string; readonly port: number }
    | { readonly path: string }
    | { connections(accept: (socket: Socket) => void): void };
  /**
   * The server's TLS credentials, in PEM format. Clients must use TLS 1.2 or later and present a certificate signed by
   * `clientCa`. Undefined disables TLS, for tests.
   */
  readonly tls: GrpcServerTls | undefined;
  readonly methods: GrpcMethods;
  /**
   * A handler for HTTP/1.1 requests on the same port. The protocol is chosen by ALPN, or else by the client's first
   * bytes. If the handler throws, the connection is closed. Without a handler, HTTP/1.1 clients are rejected.
   */
  readonly http1?: (request: IncomingMessage, response: ServerResponse) => void;
  /** The maximum request size. Larger requests fail with `resourceExhausted`. Default 2 MiB. */
  readonly maxRequestBytes?: number;
  /**
   * The maximum number of concurrent calls per connection, including cancelled calls whose handler is still running.
   * Default 4096.
   */
  readonly maxConcurrentCalls?: number;
  /** The status message for streams that are ended by shutdown. Default "The server is shutting down". */
  readonly shutdownMessage?: string;
  readonly log: Log;
  readonly clock: Clock;
}

export interface GrpcServerTls {
  readonly certificate: string;
  readonly key: string;
  readonly clientCa: string;
  /**
   * Decides whether a client may connect, given the common name of its valid certificate. By default, all such clients
   * are allowed.
   */
  readonly isClientAllowed?: (commonName: string) => boolean;
}

export interface GrpcServer {
  /** The TCP port that the server listens on, or 0 for a Unix socket. */
  readonly port: number;
  /**
   * Sets the TLS configuration for new connections, and closes the connections of clients that `isClientAllowed` now
   * rejects.
   */
  setTls(tls: GrpcServerTls): void;
  /**
   * Stops accepting connections and calls. Streams end with `unavailable`, and their receivers get `cancelled`. Unary
   * calls get `graceMs` (default 1 s) to finish. Resolves when all connections are closed, and never rejects.
   */
  close(graceMs?: number): Promise<void>;
}

/** The options of `openChannel` (channel.ts). */
export interface OpenChannelOptions {
  /**
   * The server URLs, tried in order: "https://host:port", "http://host:port" or "unix:///path". Socket paths work even
   * if they are longer than the kernel's limit for a Unix socket address.
   */
  readonly endpoints: readonly string[];
  /**
   * The TLS settings for https endpoints, in PEM format. `authority` is the CA, which defaults to the system's CAs.
   * `serverName` overrides the hostname to verify.
   */
  readonly tls?: {
    readonly authority?: string;
    readonly certificate?: string;
    readonly key?: string;
    readonly serverName?: string;
  };
  /** Extra headers for streaming calls. Names must be lower case. */
  readonly streamHeaders?: Readonly<Record<string, string>>;
  /** The timeout for TCP and TLS setup together, per endpoint. Default 5 s. */
  readonly connectTimeoutMs?: number;
  /** How long the server may be silent during calls before it is pinged. Default 10 s. */
  readonly keepAliveMs?: number;
  /** How long to wait after that ping before closing the connection. Default 10 s. */
  readonly keepAliveTimeoutMs?: number;
  /** The maximum response size. Larger responses fail with `resourceExhausted`. Default 256 MiB. */
  readonly maxResponseBytes?: number;
  readonly log: Log;
  readonly clock: Clock;
}

/** A connection to one of several servers. It connects on demand and reconnects after a failure. */
export interface GrpcChannel {
  /**
   * Makes a unary call. Throws a GrpcCallError with `unavailable` if the server is unreachable or the connection
   * closes, and with `deadlineExceeded` after `timeoutMs`. The error's `sent` field is true if the server may have
   * processed the request.
   */
  unary(path: string, request: Uint8Array, options?: { readonly timeoutMs?: number }): Promise<Uint8Array>;
  /** Opens a stream. The receiver's `ended` is called exactly once, even if the server is unreachable. */
  stream(path: string, receiver: ClientReceiver): ClientStream;
  /** Sends new calls to another endpoint, if there is one. Calls in flight stay on their connection. */
  switchEndpoint(): void;
  /** Ends all calls with `unavailable`. */
  close(): void;
}

export interface ClientReceiver {
  message(message: Uint8Array): void;
  /** The call has ended or was interrupted. `error` is undefined for status OK. */
  ended(error: GrpcError | undefined): void;
}

export interface ClientStream {
  send(message: Uint8Array): void;
  /** Stops sending. Responses can still arrive. */
  halfClose(): void;
  /** Cancels the call. The receiver's `ended` is called with status `cancelled`. */
  cancel(): void;
}

/** A client's error for a failed call. */
export class GrpcCallError extends GrpcError {
  /**
   * Whether the server may have processed the request. False if the request was never sent, or if the server reported
   * it as unprocessed with REFUSED_STREAM or GOAWAY.
   */
  readonly sent: boolean;

  constructor(code: GrpcCode, message: string, options: { readonly sent: boolean; cause?: unknown }) {
    super(code, message, { cause: options.cause });
    this.sent = options.sent;
  }
}
