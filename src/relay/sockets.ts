/** The sockets that the relay needs. The proxy's `SocketProvider` implements them, for Bun and for Deno. */
import type { SocketEvents, TunnelSocket } from "../protocols/proxy/tunnel.ts";

export interface Socket extends TunnelSocket {
  /** The bytes that were accepted but not yet passed to the kernel. */
  readonly unwrittenBytes: number;
  readonly writtenBytes: number;
}

export interface AcceptedSocket extends Socket {
  address(): string;
  /** Called after `events.closed`, even if `events` has been replaced. */
  whenClosed: (() => void) | undefined;
  startTls(initialData: Uint8Array, onSecured: () => void, options: { readonly offersHttp: boolean }): void;
}

export interface KeyPair {
  readonly certificate: string;
  readonly key: string;
}

export interface ListenOptions {
  readonly address: string;
  readonly port: number;
  readonly isExclusive: true;
  readonly readsBeforeTls: true;
  readonly tlsHost?: () => { readonly pair: KeyPair; readonly clientTrust: undefined };
}

export interface ListeningSocket {
  readonly port: number;
  stop(): void;
}

export interface RelaySockets {
  listen(options: ListenOptions, accept: (socket: AcceptedSocket) => void): Promise<ListeningSocket>;
}

export const ignoreEvents: SocketEvents = { data() {}, drained() {}, ended() {}, closed() {} };

export const noBytes: Uint8Array = new Uint8Array();

export const send = (socket: Socket, bytes: Uint8Array): boolean => socket.write(bytes, 0, bytes.length);
