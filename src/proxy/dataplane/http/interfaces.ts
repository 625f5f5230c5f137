import type { HeaderCasing, Headers } from "./messages/fields.ts";
import type { ClientCa, PeerCertificate, Wire } from "./transport/wire.ts";

/**
 * Interfaces for the two sides of an exchange (a proxied request): the client and the backend endpoint. Each side uses
 * HTTP/1.1 or HTTP/2.
 */

export interface ClientRequest {
  readonly method: string;
  /** "/path?query", or "*". */
  readonly target: string;
  /** The host name in lower case, without the port. */
  readonly host: string;
  /** The Host header or `:authority`, exactly as the client sent it. */
  readonly authority: string;
  readonly headers: Headers;
  /** The original capitalization of the header names. Absent with HTTP/2. */
  readonly spellings?: HeaderCasing;
  /** The body length in bytes, or the constant `chunkedBody` if the length is not known in advance. */
  readonly length: number;
  readonly upgrade: string | undefined;
  readonly expectsContinue: boolean;
}

/**
 * The port and scheme that the client connected to. Behind a trusted proxy, these are the values that the proxy
 * reports.
 */
export interface PublicListener {
  readonly port: number;
  /** The port as a string, for headers. */
  readonly portText: string;
  readonly isSecure: boolean;
  /**
   * The X-Forwarded-Host value that a trusted proxy sent. It is passed on to the backend, and has no effect on routing.
   */
  readonly forwardedHost?: string;
}

/** The client side of an exchange. The exchange uses it to send the response. */
export interface Client {
  /** The HTTP version. */
  readonly version: "1.1" | "2";
  readonly publicListener: PublicListener;
  /** The client's address. Behind a trusted proxy, this is the address that the proxy reports. */
  address(): string;
  peerCertificate(ca: ClientCa): PeerCertificate;
  /** Sends a 1xx response other than 101. */
  sendInformational(status: number, headers: Headers): void;
  /**
   * Starts the response. `length` is the body length in bytes, or one of the constants `chunkedBody`, `untilClose` and
   * `noBody`. `headers` must not contain framing headers such as Content-Length. As an exception, a response without a
   * body (to HEAD, for example) may have Content-Length.
   */
  startResponse(status: number, headers: Headers, length: number, headerCasing?: HeaderCasing): void;
  /** Sends part of the response body. If it returns false, wait for `clientWritable`. */
  send(bytes: Uint8Array, from: number, to: number): boolean;
  finish(trailers: Headers | undefined): void;
  /** Aborts a response that has started, in a way that the client detects as an error. */
  abort(): void;
  /**
   * Tells the client that the request was not processed and can be resent. Returns false if the protocol has no way to
   * signal this (HTTP/1.1).
   */
  tryRefuseStream(): boolean;
  /** Gives up the connection as soon as its requests have their responses. */
  closeAfterResponse?(): void;
  /** Pauses or resumes reading the request body. Resuming sends 100 Continue if the client is waiting for it. */
  setReadingBody(shouldRead: boolean): void;
  /** Sends 101 and hands over the connection, with the bytes that followed the request. */
  switchProtocols(headers: Headers, upgrade: string, headerCasing: HeaderCasing): UpgradedConnection | undefined;
  /** Reports that the exchange's `bufferedBytes` has grown. The connection is reset if too many bytes are buffered. */
  bufferGrew(): void;
}

export interface UpgradedConnection {
  /** The socket of the upgraded connection. */
  readonly wire: Wire;
  /** Bytes of the new protocol that have already been read from the connection. */
  readonly leftoverBytes: Uint8Array;
}

/** The events that a client connection delivers to its exchange. */
export interface ClientEvents {
  /** Bytes of the request that the exchange holds for the backend. */
  readonly bufferedBytes: number;
  /** Whether this is a gRPC call, whose client may stop reading for a long time. */
  readonly isGrpc: boolean;
  /** Whether the request waits for a deploy, and has not been sent to a backend. */
  readonly isHeld?: boolean;
  /**
   * Starts the exchange. This is normally the first event. The exception is a request without a body, for which
   * `requestEnded` is called before `begin`.
   */
  begin(): void;
  requestData(bytes: Uint8Array, from: number, to: number): void;
  /**
   * Called at the end of the request body. Request trailers are dropped, as in nginx. Some backends merge trailers into
   * the headers, so a client could otherwise use them to smuggle a header past the proxy's filters.
   */
  requestEnded(): void;
  clientWritable(): void;
  clientDisconnected(): void;
}

/** The HTTP protocol handler for a client's TCP connection (`ClientLink`). */
export interface ClientConnection {
  /** The bytes buffered for this connection, excluding those in the socket's write buffer. */
  readonly bufferedBytes: number;
  /** Enforces the timeouts between requests. */
  checkTimeouts(nowMs: number): void;
  /** Stops accepting requests, and closes the connection once the requests in flight have finished. */
  drain(): void;
}

export interface UpstreamRequestHead {
  readonly method: string;
  readonly target: string;
  readonly authority: string;
  readonly headers: Headers;
  /** The body length in bytes, or `chunkedBody`. */
  readonly length: number;
  readonly upgrade: string | undefined;
}

/** One request on a connection to an endpoint. */
export interface UpstreamRequest {
  /** The bytes of the request that are not written yet. */
  readonly bufferedBytes: number;
  /** Sends part of the request body. If it returns false, wait for `upstreamWritable`. */
  send(bytes: Uint8Array, from: number, to: number): boolean;
  finish(trailers: Headers | undefined): void;
  /** Pauses or resumes the response body. */
  setReadingResponse(shouldRead: boolean): void;
  /** Cancels the request. No event follows. */
  cancel(): void;
}

export interface UpstreamEvents {
  informationalResponse(status: number, headers: Headers): void;
  /** The parameters are those of `Client.startResponse`. */
  responseStarted(status: number, headers: Headers, length: number, headerCasing?: HeaderCasing): void;
  responseData(bytes: Uint8Array, from: number, to: number): void;
  responseEnded(trailers: Headers | undefined): void;
  /** Called after a 101 response to an upgrade request. `leftoverBytes` holds the bytes that followed the response. */
  switchedProtocols(
    headers: Headers,
    upgrade: string,
    wire: Wire,
    leftoverBytes: Uint8Array,
    headerCasing: HeaderCasing,
  ): void;
  upstreamWritable(): void;
  /**
   * Called if the request fails. No further event follows. `mayHaveBeenProcessed` is false only if an HTTP/2 backend
   * declared that it did not process the request.
   */
  upstreamFailed(reason: string, mayHaveBeenProcessed: boolean): void;
}

/** A visitor who comes through the cluster's relay. The relay is not trusted, so only published domains are served. */
export interface RelayedVisitor {
  /** A public address. */
  readonly address: string;
  /** True for port 443, and false for port 80. */
  readonly isSecure: boolean;
  /** Returns false if the domain is not published. Otherwise, withdrawing it will close the connection. */
  tryUseDomain(domain: string): boolean;
  /** The same for a route of that domain, which may belong to another app. */
  tryUseRoute(domain: string, routeKey: string): boolean;
  /** Called once. */
  closed(): void;
}
