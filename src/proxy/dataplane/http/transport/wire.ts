import type { X509Certificate } from "node:crypto";
import type { BackendVerification } from "../../../../ingress/http_state.ts";
import type { EndpointAddress } from "../../../state.ts";
import type { StreamEvents } from "../../relay/stream.ts";

/**
 * A runtime-independent TCP or TLS socket for the ingress proxy. Writes made while handling one socket event are sent
 * together.
 */
export interface Wire {
  /** The event handlers. They may be replaced at any time, for example when a connection switches protocols. */
  events: StreamEvents;
  /** Writes one byte per character (Latin-1). */
  writeText(text: string): void;
  /**
   * Writes bytes. They may be queued without being copied. If the result is false, stop writing until the `drained`
   * event.
   */
  write(bytes: Uint8Array, from: number, to: number): boolean;
  /** The bytes that were accepted but not yet passed to the kernel. */
  readonly unwrittenBytes: number;
  /** The number of bytes passed to the kernel so far. The count stalls if the peer stops reading. */
  readonly writtenBytes: number;
  pause(): void;
  resume(): void;
  /** Sends FIN after pending writes. The other direction stays open. */
  finish(): void;
  /**
   * Closes the connection after the pending writes are sent. If the peer reads nothing for `closeTimeoutMs`, the
   * pending writes are dropped and the connection is closed anyway.
   */
  close(): void;
  /** Enables TCP keepalive probes. */
  keepAlive(): void;
  /** Discards pending writes and sends RST. */
  reset(): void;
  /** The protocol negotiated by ALPN, or "" if there is none. */
  readonly protocol: string;
}

export const closeTimeoutMs = 60_000;

/** How long an adopted wire waits for FIN after `close`. A relay may still hold megabytes for the visitor. */
export const adoptedCloseTimeoutMs = 240_000;
/** The idle time before an adopted wire's TCP keepalive probes. Some NATs forget a connection after 30 s. */
export const adoptedKeepAliveMs = 20_000;

/** The message of the error with which `connect` fails if the peer's key is not `pinnedKey`. */
export const unpinnedKeyProblem = "the peer does not have the pinned key";

/**
 * A connection that a listener accepted. On a TLS listener, it cannot be used for HTTP until `startTls` has completed
 * the handshake.
 */
export interface AcceptedWire extends Wire {
  /** The peer's address. Costs a system call. */
  address(): string;
  /** Called after `events.closed`, even if `events` has been replaced. */
  whenClosed: (() => void) | undefined;
  /**
   * Runs the server's TLS handshake. Calls `onSecured` on success, and closes the connection on failure. `initialData`
   * holds any handshake bytes that the caller has already read (see `readsBeforeTls`). If `offersHttp` is false, no
   * ALPN protocols are offered and no client certificate is requested.
   */
  startTls(initialData: Uint8Array, onSecured: () => void, options?: { readonly offersHttp: boolean }): void;
  /**
   * Verifies the client's certificate against `ca`. The status is "notRequested" if the handshake requested no
   * certificate, or if `ca` is not configured for the connection's host.
   */
  peerCertificate(ca: ClientCa): PeerCertificate;
  /**
   * True if the host's CAs or revocation lists have changed since the handshake. Each call to `peerCertificate` updates
   * this flag.
   */
  readonly isHandshakeOutdated?: boolean;
}

/** A certificate and its private key, both in PEM format. */
export interface KeyPair {
  readonly certificate: string;
  readonly key: string;
}

/** The CAs and revocation lists that a route verifies client certificates against, in PEM format. */
export interface ClientCa {
  readonly ca: string;
  readonly crl?: string | undefined;
  /** The maximum number of intermediate CAs. */
  readonly depth: number;
}

/** The client CAs of all routes of one host. */
export interface ClientTrust {
  /**
   * The CAs whose names the handshake sends to the client, in PEM format. The names only help the client to choose a
   * certificate. `verify` decides whether that certificate is trusted.
   */
  readonly advertisedCas: string;
  /** If set, a client without a valid certificate from this CA is disconnected after the handshake. */
  readonly requiredCa: ClientCa | undefined;
  /** Verifies the chain that a client sent, which starts with the client's own certificate. */
  verify(chain: readonly X509Certificate[], ca: ClientCa): PeerCertificate;
}

export type PeerCertificate =
  /**
   * The handshake did not request a certificate for this CA, for one of these reasons:
   * - The connection is plain HTTP.
   * - The handshake was for another host.
   * - The CA was configured after the handshake.
   * - The runtime cannot request certificates.
   */
  | { readonly status: "notRequested" }
  /** The client sent no certificate. */
  | { readonly status: "none" }
  | { readonly status: "verified"; readonly certificate: X509Certificate }
  /** "untrusted" means that the chain does not lead to the CA. `reason` is OpenSSL's message for the error. */
  | { readonly status: "untrusted" | "invalid"; readonly certificate: X509Certificate; readonly reason: string };

/**
 * The certificates for one host's handshakes. Reuse the same `pair` and `clientTrust` objects while they are unchanged,
 * because a `SocketProvider` uses them as keys to cache TLS contexts.
 */
export interface TlsHost {
  readonly pair: KeyPair;
  readonly clientTrust: ClientTrust | undefined;
}

export interface WireListenOptions {
  /** The address to listen on. "::" means all IPv6 addresses but no IPv4 address. */
  readonly address: string;
  /** The port to listen on. If it is 0, the kernel chooses a free port. */
  readonly port: number;
  /**
   * Selects the certificates for a handshake. `serverName` is the SNI name in lower case, or "" if there is none. Omit
   * this option for plain TCP.
   */
  readonly tlsHost?: (serverName: string) => TlsHost;
  /**
   * If true, bytes arrive as `data` events until `startTls` is called, so that a PROXY header or the ClientHello can be
   * read first. This makes the listener slower.
   */
  readonly readsBeforeTls?: boolean;
  /** If true, no other process can share the port, except on Deno. By default, the next proxy process can. */
  readonly isExclusive?: boolean;
}

export interface ListeningSocket {
  readonly port: number;
  /** Stops accepting connections. Open connections are not affected. */
  stop(): void;
}

export interface WireConnectOptions extends EndpointAddress {
  /** Connects to this Unix socket instead of the address. Not with `tls`. */
  readonly unixPath?: string;
  readonly tls?: {
    readonly serverName: string;
    readonly protocols: readonly string[];
    /**
     * How to verify the backend's certificate. If this option is absent, any certificate is accepted, because pods
     * usually have self-signed certificates. If it is present but has no `ca`, the public CAs are trusted.
     */
    readonly verify?: BackendVerification | undefined;
    /** The client certificate to present if the backend requests one. */
    readonly pair?: KeyPair | undefined;
    /** The base64 of the SubjectPublicKeyInfo that the peer's certificate must have. */
    readonly pinnedKey?: string;
  };
}

export interface WireConnectCallbacks {
  opened(wire: Wire): void;
  failed(error: Error): void;
}

/**
 * A socket implementation: wire_bun.ts is faster, and wire_node.ts runs everywhere. ingress_proxy.test.ts tests both.
 * The sockets have no timeouts of their own while they are open.
 */
export interface SocketProvider {
  /** `accept` is called as soon as TCP is connected, and must set `events`. */
  listen(options: WireListenOptions, accept: (wire: AcceptedWire) => void): Promise<ListeningSocket>;
  /** Calls exactly one of `opened` and `failed`, never synchronously, and neither after `cancel`. */
  connect(options: WireConnectOptions, callbacks: WireConnectCallbacks): { cancel(): void };
  /**
   * Turns a plain wire from `connect` into a client's connection, as a listener with `readsBeforeTls` would accept it.
   * Reuse the same `tlsHost`, because it is the key of a cache. The wire keeps its way through a NAT open. Its `close`
   * waits for the peer's FIN, because a RST would make a relay discard the bytes that it has not yet passed on.
   */
  adopt(wire: Wire, tlsHost: WireListenOptions["tlsHost"]): AcceptedWire;
  /** Sets the handler for errors thrown by event handlers. Such an error is a bug, and resets only its connection. */
  onInternalError(handler: (error: unknown) => void): void;
  /** Runs `callback` after the pending socket events have been handled. Callers use this to combine several writes. */
  afterEvents(callback: () => void): void;
}

export const noopHandlers: StreamEvents = { data() {}, drained() {}, ended() {}, closed() {} };
export const certificateNotRequested: PeerCertificate = { status: "notRequested" };

export const hasPublicKey = (certificate: X509Certificate | undefined, base64: string): boolean =>
  certificate?.publicKey.export({ type: "spki", format: "der" }).toString("base64") === base64;
