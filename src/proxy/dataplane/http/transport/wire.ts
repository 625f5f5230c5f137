import type { X509Certificate } from "node:crypto";
import type { BackendVerification } from "../../../../ingress/http_state.ts";
import type { EndpointAddress } from "../../../state.ts";
import type { StreamEvents } from "../../relay/stream.ts";

/** A TCP or TLS connection as HTTP needs it. What is written within one event of any wire goes out together. */
export interface Wire {
  /** May be replaced at any time, for example when a connection leaves HTTP. */
  events: StreamEvents;
  /** One character is one byte. */
  writeText(text: string): void;
  /** Takes all, and may keep a view. False: it is full, stop feeding it until `drained`. */
  write(bytes: Uint8Array, from: number, to: number): boolean;
  /** Taken, and not given to the kernel yet. */
  readonly unwrittenBytes: number;
  /** Given to the kernel so far. It stands still while the peer does not read. */
  readonly writtenBytes: number;
  pause(): void;
  resume(): void;
  /** Sends FIN after what was written. The other direction goes on. */
  finish(): void;
  /** Closes it after what was written, or after `closeTimeoutMs` in which the peer has read nothing. */
  close(): void;
  keepAlive(): void;
  /** Drops what is unwritten and sends RST. */
  reset(): void;
  /** By ALPN; "" without TLS or without an agreement. */
  readonly protocol: string;
}

export const closeTimeoutMs = 60_000;

/** A connection that a listener accepted. On a TLS listener it carries no HTTP before `startTls` has called back. */
export interface AcceptedWire extends Wire {
  /** The peer's. Costs a system call. */
  address(): string;
  /** Called after `events.closed`, whoever has the events by then. */
  whenClosed: (() => void) | undefined;
  /**
   * `first`: what was already read of the handshake, which only a listener with `hasPreamble` can have. `secured` is not
   * called if the handshake fails; the wire closes instead. Without `offersHttp`, no protocol is negotiated by ALPN.
   */
  startTls(first: Uint8Array, secured: () => void, options?: { readonly offersHttp: boolean }): void;
  /** The client's certificate, if the handshake requested one for this CA. */
  peerCertificate(trust: ClientTrust): PeerCertificate;
}

/** PEM. */
export interface KeyPair {
  readonly certificate: string;
  readonly key: string;
}

/** What client certificates are verified against. PEM. */
export interface ClientTrust {
  readonly ca: string;
  readonly crl?: string | undefined;
  /** A client without a valid certificate is disconnected after the handshake. */
  readonly isRequired?: boolean;
}

export type PeerCertificate =
  /** Plain HTTP, a handshake for another host or an earlier CA, or a runtime that cannot request certificates. */
  | { readonly status: "notRequested" }
  | { readonly status: "none" }
  | { readonly status: "verified"; readonly certificate: X509Certificate }
  | { readonly status: "failed"; readonly certificate: X509Certificate; readonly reason: string };

/** What a handshake for one host uses. Wires cache their contexts by the identity of both objects. */
export interface TlsHost {
  readonly pair: KeyPair;
  readonly clientTrust: ClientTrust | undefined;
}

export interface WireListenOptions {
  /** "::" is every IPv6 address, and no IPv4 address. */
  readonly address: string;
  /** 0: the kernel's choice. */
  readonly port: number;
  /** Called at every handshake with the SNI name in lower case, "" without one. Absent: no TLS. */
  readonly tlsHost?: (serverName: string) => TlsHost;
  /** Bytes may precede the handshake: they arrive as `data` until `startTls`. Such a listener is slower. */
  readonly hasPreamble?: boolean;
}

export interface WireListening {
  readonly port: number;
  /** Accepts no more; what was accepted goes on. */
  stop(): void;
}

export interface WireConnectOptions extends EndpointAddress {
  readonly tls?: {
    readonly serverName: string;
    readonly protocols: readonly string[];
    /** If absent, any certificate is accepted, because pods sign their own. Without `ca`, public CAs are trusted. */
    readonly verify?: BackendVerification | undefined;
    /** Presented if the backend asks for a certificate. */
    readonly pair?: KeyPair | undefined;
  };
}

export interface WireOutcome {
  opened(wire: Wire): void;
  failed(error: Error): void;
}

/** wire_bun.ts is the fast one, wire_node.ts runs everywhere. ingress_proxy.test.ts tests both. No wire times out by itself. */
export interface Wires {
  /** `accept` is called as soon as TCP is connected, and sets `events`. */
  listen(options: WireListenOptions, accept: (wire: AcceptedWire) => void): Promise<WireListening>;
  /** Exactly one of `opened` and `failed` is called, never before connect returns; none after `cancel`. */
  connect(options: WireConnectOptions, outcome: WireOutcome): { cancel(): void };
  /** Sets the handler for errors thrown during an event: bugs of ours, which reset that connection and no other. */
  faultsTo(tell: (error: unknown) => void): void;
  /** Calls back after the pending events: what is written until then goes out together. */
  afterEvents(callback: () => void): void;
}

export const noEvents: StreamEvents = { data() {}, drained() {}, ended() {}, closed() {} };
export const notRequested: PeerCertificate = { status: "notRequested" };
