import { Buffer } from "node:buffer";
import { clientKey } from "../../../../lib/cidr/cidr_set.ts";
import type { BufferingConnection, Usage } from "../../../../protocols/proxy/client_limits.ts";
import { parseProxyHeader } from "../../../../protocols/proxy/proxy_header.ts";
import { parseClientHello } from "../../../../protocols/tls/client_hello.ts";
import type { StreamEvents } from "../../relay/stream.ts";
import type {
  Client,
  ClientConnection,
  ClientEvents,
  ClientRequest,
  PublicListener,
  RelayedVisitor,
} from "../interfaces.ts";
import type { AcceptedWire } from "../transport/wire.ts";
import type { ConnectionWithTimeouts, SharedListenerState } from "./edge.ts";
import { type ClientOrigin, canonicalAddress, originOf } from "./trusted_proxy.ts";

/** The part of the listener that the HTTP/1.1 and HTTP/2 protocol handlers use. */
export interface HttpConnectionOwner {
  /** Defers a callback until the current socket events have been handled. See `SocketProvider.afterEvents`. */
  readonly afterEvents: (callback: () => void) => void;
  /** Whether the listener is draining. Each connection then closes after its current request. */
  readonly isDraining: boolean;
  /** Creates an exchange, which proxies one request and its response. */
  createExchange(client: Client, request: ClientRequest, relayed?: RelayedVisitor): ClientEvents;
  /**
   * Hands the connection over to HTTP/2 when the client sends the HTTP/2 preface without ALPN (prior knowledge).
   * `initialBytes` is the data that the HTTP/1 parser has already read, which HTTP/2 must process first.
   */
  switchToHttp2(link: ClientLink, initialBytes: Uint8Array): void;
}

/** The part of the listener that a `ClientLink` (an accepted TCP connection) uses. */
export interface LinkOwner {
  readonly publicListener: PublicListener;
  /** Whether the port has TLSRoutes. If so, the ClientHello must be read before a handshake starts. */
  readonly usesSniRouting: boolean;
  /** Routes the connection by its SNI server name. `hello` holds every byte that the client has sent so far. */
  route(link: ClientLink, serverName: string, hello: Uint8Array): void;
  /** Called when the PROXY header and the TLS handshake are complete. */
  serve(link: ClientLink): void;
  linkClosed(link: ClientLink): void;
}

const empty = Buffer.alloc(0);

/**
 * A client's TCP connection from accept to close, whatever protocol it carries. This class counts the connection
 * towards the limits, reads the PROXY header, waits for the TLS handshake, and resets a client that stops reading.
 */
export class ClientLink implements StreamEvents, ConnectionWithTimeouts, BufferingConnection {
  /** The socket. */
  readonly wire: AcceptedWire;
  readonly sharedState: SharedListenerState;
  /** Set if the client comes through the relay. */
  readonly relayed: RelayedVisitor | undefined;
  /** Undefined until the connection starts serving HTTP or a TLSRoute. */
  protocolHandler: ClientConnection | undefined;
  bufferedBytes = 0;
  readonly #owner: LinkOwner;
  readonly #acceptedMs: number;
  #peer: ClientOrigin;
  #isTrustedProxy = false;
  #usage: Usage | undefined;
  /** The number of concurrent HTTP/2 requests beyond the first. Each counts as an additional connection. */
  #extraRequestCount = 0;
  /** The received part of the PROXY header. Undefined if no header is expected. */
  #partialProxyHeader: Buffer | undefined;
  /** The received part of the ClientHello. Undefined unless the owner routes by server name. */
  #partialClientHello: Buffer | undefined;
  #lastWrittenBytes = 0;
  #lastProgressMs: number;

  constructor(wire: AcceptedWire, sharedState: SharedListenerState, owner: LinkOwner, relayed?: RelayedVisitor) {
    this.relayed = relayed;
    this.wire = wire;
    this.sharedState = sharedState;
    this.#owner = owner;
    this.#acceptedMs = sharedState.clock.monotonicMs();
    this.#lastProgressMs = this.#acceptedMs;
    this.#peer = { address: relayed?.address ?? wire.address(), publicListener: owner.publicListener };
  }

  /** Starts handling the connection, or resets it if a limit is reached. */
  start(supportsProxyProtocol: boolean, initialBytes: Uint8Array = empty): void {
    const { sharedState, wire } = this;
    const { address } = this.#peer;
    const sendsProxyHeader = supportsProxyProtocol && sharedState.proxyProtocolFrom.has(address);
    if (sharedState.connectionBudget.open < sharedState.connectionBudget.limit)
      this.#admit(sendsProxyHeader ? undefined : address);
    if (this.#usage === undefined) {
      sharedState.connectionBudget.refused++;
      this.#owner.linkClosed(this);
      wire.reset();
      return;
    }
    sharedState.connectionBudget.open++;
    sharedState.startTimeoutChecks(this);
    wire.events = this;
    wire.whenClosed = () => this.#release();
    if (sendsProxyHeader) this.#partialProxyHeader = empty;
    else this.#startProtocol(initialBytes);
  }

  /** Counts the connection against the limits. `address` is undefined until the PROXY header identifies the client. */
  #admit(address: string | undefined): void {
    // The relay can claim any public address, so its visitors are never trusted proxies.
    this.#isTrustedProxy =
      this.relayed === undefined && address !== undefined && this.sharedState.trustedProxies.has(address);
    this.#usage = this.sharedState.clientLimits.admit(
      address === undefined || this.#isTrustedProxy ? undefined : clientKey(address),
    );
  }

  #startProtocol(initialBytes: Uint8Array): void {
    if (this.#owner.usesSniRouting || this.relayed?.isSecure) {
      this.#readHello(Buffer.from(initialBytes));
      return;
    }
    if (this.#owner.publicListener.isSecure) {
      this.wire.startTls(initialBytes, () => this.#owner.serve(this));
      return;
    }
    this.#owner.serve(this);
    if (initialBytes.length > 0) this.wire.events.data(initialBytes);
  }

  #readHello(bytes: Buffer): void {
    const hello = parseClientHello(bytes);
    this.#partialClientHello = hello === "incomplete" ? bytes : undefined;
    if (hello === "invalid") this.wire.reset();
    else if (hello !== "incomplete") this.#owner.route(this, hello.serverName, bytes);
  }

  #release(): void {
    this.sharedState.connectionBudget.open--;
    this.sharedState.stopTimeoutChecks(this);
    this.#releaseUsage();
    this.#owner.linkClosed(this);
  }

  #releaseUsage(): void {
    const usage = this.#usage;
    if (usage === undefined) return;
    this.#setBufferedBytes(0);
    this.trySetRequestCount(0);
    this.#usage = undefined;
    this.sharedState.clientLimits.release(usage);
  }

  /**
   * Returns the client's address and the port that it connected to. If the peer is a trusted proxy, they come from the
   * request's forwarding headers.
   */
  originOf(request: ClientRequest): ClientOrigin {
    return this.#isTrustedProxy ? originOf(request.headers, this.#peer, this.sharedState.trustedProxies) : this.#peer;
  }

  get peer(): ClientOrigin {
    return this.#peer;
  }

  /** Sets the number of concurrent HTTP/2 requests. Returns false if that exceeds a limit. */
  trySetRequestCount(count: number): boolean {
    const usage = this.#usage;
    if (usage === undefined) return false;
    for (; this.#extraRequestCount > Math.max(0, count - 1); this.#extraRequestCount--)
      this.sharedState.clientLimits.release(usage);
    for (; this.#extraRequestCount < count - 1; this.#extraRequestCount++)
      if (this.sharedState.clientLimits.admit(usage.key || undefined) === undefined) return false;
    return true;
  }

  /**
   * Reports the connection's buffered bytes to the limits. Call this when a buffer has grown. If a limit is exceeded,
   * the connection may be reset.
   */
  reportBufferedBytes(): void {
    this.#setBufferedBytes(this.wire.unwrittenBytes + (this.protocolHandler?.bufferedBytes ?? 0));
  }

  #setBufferedBytes(bytes: number): void {
    const change = bytes - this.bufferedBytes;
    if (change === 0 || this.#usage === undefined) return;
    this.bufferedBytes = bytes;
    this.sharedState.clientLimits.charge(this.#usage, this, change);
  }

  evict(): void {
    this.#releaseUsage();
    this.wire.reset();
  }

  checkTimeouts(nowMs: number): void {
    const { wire, protocolHandler } = this;
    const { headerTimeoutMs, bodyTimeoutMs } = this.sharedState.settings;
    if (protocolHandler === undefined) {
      if (nowMs - this.#acceptedMs >= headerTimeoutMs) wire.reset();
      return;
    }
    if (wire.unwrittenBytes === 0 || wire.writtenBytes !== this.#lastWrittenBytes) this.#lastProgressMs = nowMs;
    this.#lastWrittenBytes = wire.writtenBytes;
    if (nowMs - this.#lastProgressMs >= bodyTimeoutMs) wire.reset();
    else protocolHandler.checkTimeouts(nowMs);
    this.reportBufferedBytes();
  }

  // Socket events. These handlers apply only until the protocol handler takes over.

  data(chunk: Uint8Array): void {
    if (this.#partialClientHello !== undefined) this.#readHello(Buffer.concat([this.#partialClientHello, chunk]));
    if (this.#partialProxyHeader === undefined) return;
    const bytes = Buffer.concat([this.#partialProxyHeader, chunk]);
    const header = parseProxyHeader(bytes);
    this.#partialProxyHeader = header === "incomplete" ? bytes : undefined;
    if (header === "incomplete") return;
    if (header === "invalid") {
      this.sharedState.warnRateLimited(
        "reset a connection without a valid PROXY protocol header; enable the protocol on the load balancer, or remove its address from --ingress-proxy-protocol-from",
        { peer: this.#peer.address },
      );
      this.wire.reset();
      return;
    }
    this.#peer = { ...this.#peer, address: canonicalAddress(header.address ?? "") ?? this.#peer.address };
    // The PROXY header has revealed the client's address, so admit the connection again, now under that client's
    // limits.
    this.#releaseUsage();
    this.#admit(this.#peer.address);
    if (this.#usage === undefined) this.wire.reset();
    else this.#startProtocol(bytes.subarray(header.length));
  }

  drained(): void {}

  ended(): void {
    this.wire.close();
  }

  closed(): void {}
}
