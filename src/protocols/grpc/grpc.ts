import type { IncomingMessage, ServerResponse } from "node:http";
import type { Socket } from "node:net";
import type { Clock } from "../../env/clock.ts";
import type { Log } from "../../env/log.ts";

/**
 * gRPC over HTTP/2 (grpc/doc/PROTOCOL-HTTP2.md), as far as the etcd API and the kubelet need it. Messages are bytes,
 * and method names are paths ("/etcdserverpb.KV/Range"). `server.ts` is the server and `channel.ts` the client. Both
 * use `connection.ts`.
 */

/** grpc/doc/statuscodes.md. */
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

/** How a call ended badly: at the server what it is to be answered with, at the client what it was answered with. */
export class GrpcError extends Error {
  override readonly name = "GrpcError";
  readonly code: GrpcCode;

  constructor(code: GrpcCode, message: string, options?: { cause?: unknown }) {
    super(message, options);
    this.code = code;
  }
}

/**
 * Request and answer are encoded messages without gRPC's five-byte prefix. Anything but a GrpcError becomes `unknown`.
 *
 * Messages that are received, here and below, belong to their receiver and never change, but may be views on a buffer that the
 * network filled with more (64 KB or so): copy what is kept for long. Messages that are sent may not change afterwards.
 */
export interface UnaryMethod {
  readonly kind: "unary";
  /** `call` is of use only to what may wait for long (a lock), or heeds a header. */
  handle(request: Uint8Array, call: UnaryCall): Promise<Uint8Array> | Uint8Array;
}

/** What the client has sent before its messages. */
export interface RequestHeaders {
  /** Of one header, named in lower case; the first, where there are several. */
  header(name: string): string | undefined;
}

export interface UnaryCall extends RequestHeaders {
  /** The client went away, cancelled, or its time (grpc-timeout) is over: the answer reaches nobody. Called once at most. */
  onCancel(listener: () => void): void;
}

/** Both directions of a call whose requests, or answers, or both are several. */
export interface StreamMethod {
  readonly kind: "stream";
  /** Called when the headers are there. What it throws ends the call. */
  open(call: ServerStream): StreamReceiver;
}

/** The server's side of a stream. After `end`, or once it was cancelled, all of these do nothing. */
export interface ServerStream extends RequestHeaders {
  /** Queues one message; false: much is waiting (the peer is slow), so wait for `drained` before more is sent. */
  send(message: Uint8Array): boolean;
  /** Bytes that wait for the client. */
  readonly queuedBytes: number;
  /** Resolves when little is waiting, also when the stream has ended meanwhile. */
  drained(): Promise<void>;
  /** Ends the call: with status ok, or with what went wrong. Messages that were queued go first. */
  end(error?: GrpcError): void;
}

/** What a stream's owner is told, synchronously and in order. What these throw ends the call; `cancelled` follows then too. */
export interface StreamReceiver {
  message(message: Uint8Array): void;
  /** The client has sent its last message. */
  halfClosed(): void;
  /** The call is over otherwise than by `end`: the client went away, cancelled, its time is over, the server stops. Nothing follows. */
  cancelled(): void;
}

/** By path. */
export type GrpcMethods = ReadonlyMap<string, UnaryMethod | StreamMethod>;

/** What `serveGrpc` of server.ts is given. */
export interface ServeGrpcOptions {
  /**
   * Port 0: any free one. `path`: a Unix socket, which must not be there yet.
   * `connections`: the caller listens, and passes each connection to `accept`.
   */
  readonly listen:
    | { readonly address: string; readonly port: number }
    | { readonly path: string }
    | { connections(accept: (socket: Socket) => void): void };
  /** PEM. Clients must show a certificate of `clientCa`'s; TLS 1.2 or later. Undefined: plain text, for tests. */
  readonly tls: GrpcServerTls | undefined;
  readonly methods: GrpcMethods;
  /**
   * Serves HTTP/1.1 on the same port: chosen by ALPN or, where the client names no protocol, by its first bytes. What it throws
   * ends the connection. Undefined: such clients are refused.
   */
  readonly http1?: (request: IncomingMessage, response: ServerResponse) => void;
  /** Larger requests are answered with `resourceExhausted`. 2 MiB unless told. */
  readonly maxRequestBytes?: number;
  /** Of one connection's calls; those too that were cancelled while their method runs on. 4096 unless told. */
  readonly maxConcurrentCalls?: number;
  /** What streams are told that end because the server stops. "The server stops" unless told. */
  readonly stopText?: string;
  readonly log: Log;
  readonly clock: Clock;
}

export interface GrpcServerTls {
  readonly certificate: string;
  readonly key: string;
  readonly clientCa: string;
  /** Whether a client with a valid certificate may connect, by the certificate's common name. Default: all may. */
  readonly admits?: (commonName: string) => boolean;
}

export interface GrpcServer {
  /** 0 on a Unix socket. */
  readonly port: number;
  /** For connections to come. It also closes the open connections of clients that `admits` now rejects. */
  setTls(tls: GrpcServerTls): void;
  /**
   * No new connections and calls; streams end with `unavailable` and their receivers are told `cancelled`; unary calls get
   * `graceMs` (1000 unless told) to end. Resolves when no connection is left. Never rejects.
   */
  close(graceMs?: number): Promise<void>;
}

/** What `openChannel` of channel.ts is given. */
export interface OpenChannelOptions {
  /** "https://host:port", "http://host:port" or "unix:///path" (of any length); tried in turn. At least one. */
  readonly endpoints: readonly string[];
  /** PEM. For https; without `authority` the system's authorities count. `serverName` is expected instead of the host. */
  readonly tls?: {
    readonly authority?: string;
    readonly certificate?: string;
    readonly key?: string;
    readonly serverName?: string;
  };
  /** Sent when a stream is opened, beside gRPC's own. Names in lower case. */
  readonly streamHeaders?: Readonly<Record<string, string>>;
  /** For TCP and TLS together, one endpoint. 5000 unless told. */
  readonly connectTimeoutMs?: number;
  /** Silence, with calls open, after which the server is asked for a sign of life. 10000 unless told. */
  readonly keepAliveMs?: number;
  /** Silence after that, with which the connection is given up. 10000 unless told. */
  readonly keepAliveTimeoutMs?: number;
  /** Larger answers end their call with `resourceExhausted`. 256 MiB unless told. */
  readonly maxAnswerBytes?: number;
  readonly log: Log;
  readonly clock: Clock;
}

/** One connection to one of several servers, made when it is needed and again when it was lost. */
export interface GrpcChannel {
  /**
   * Rejects with GrpcError: `unavailable` when the server cannot be reached or the connection ended, `deadlineExceeded` after
   * `timeoutMs`; `sent` of the error says whether the server may have seen the request.
   */
  unary(path: string, request: Uint8Array, options?: { readonly timeoutMs?: number }): Promise<Uint8Array>;
  /** Opens a stream. `ended` is called exactly once, also when the server cannot be reached. */
  stream(path: string, receiver: ClientReceiver): ClientStream;
  /** New calls go to another endpoint, where there are several; those under way stay where they are. */
  leave(): void;
  /** Ends all calls with `unavailable`. */
  close(): void;
}

export interface ClientReceiver {
  message(message: Uint8Array): void;
  /** The server ended the call (undefined: status ok), or it was cut off. */
  ended(error: GrpcError | undefined): void;
}

export interface ClientStream {
  send(message: Uint8Array): void;
  /** No more messages from here; answers go on. */
  halfClose(): void;
  /** `ended` is called with `cancelled`. */
  cancel(): void;
}

/** The error of a call by a client. */
export class GrpcCallError extends GrpcError {
  /** False: the server has surely not seen the request (never sent, or REFUSED_STREAM, or beyond GOAWAY's last stream). */
  readonly sent: boolean;

  constructor(code: GrpcCode, message: string, options: { readonly sent: boolean; cause?: unknown }) {
    super(code, message, { cause: options.cause });
    this.sent = options.sent;
  }
}
