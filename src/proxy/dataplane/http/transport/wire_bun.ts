import { Buffer } from "node:buffer";
import { X509Certificate } from "node:crypto";
import type { DetailedPeerCertificate } from "node:tls";
import type { Socket, TLSOptions, TLSUpgradeOptions } from "bun";
import { abi } from "../../../../env/real/linux_abi.ts";
import { type Libc, loadLibc } from "../../../../env/real/net/libc.ts";
import type { StreamEvents } from "../../relay/stream.ts";
import { identityProblem } from "../tls/backend_identity.ts";
import { SecureContexts } from "../tls/secure_contexts.ts";
import {
  type AcceptedWire,
  adoptedCloseTimeoutMs,
  adoptedKeepAliveMs,
  type ClientCa,
  type ClientTrust,
  certificateNotRequested,
  closeTimeoutMs,
  hasPublicKey,
  noopHandlers,
  type PeerCertificate,
  type SocketProvider,
  type TlsHost,
  unpinnedKeyProblem,
  type WireConnectOptions,
} from "./wire.ts";

/**
 * Implements `SocketProvider` with Bun.listen and Bun.connect. A "wire" is a socket of the ingress proxy. Bun 1.4.5 has
 * these quirks, in addition to those listed in tcp_bun.ts:
 * - An accepted socket times out after 120 s by default, even if it has traffic.
 * - A listener calls its `serverName` handler to get the TLS context for a handshake. Bun's node:tls relies on this
 *   too.
 * - `serverName` is not called for a client that sends no server name.
 * - The `handshake` handler is called even if the handshake fails.
 * - A TLS session cannot be resumed if the context's client CA has changed.
 * - Unlike in node:tls, `getPeerCertificate(false)` returns the client's whole chain. Issuers from the TLS context are
 *   appended.
 * - With TLS, `end()` waits for the peer's close_notify, and `close()` does not.
 * - After `upgradeTLS`, the plain socket's handlers still see the encrypted bytes.
 */

const keepAliveMs = 60_000;

/**
 * A shared buffer that collects one wire's writes during an event. It is flushed when the event ends or another wire
 * writes. Batching saves system calls and TLS records: for example, the HTTP headers, a chunk's size line and the
 * chunk's data are sent in one write instead of three.
 */
const batch = Buffer.allocUnsafeSlow(64 << 10);
/** The maximum size of a write that is added to the batch. Larger writes go directly to the socket. */
const maxBatchedWriteBytes = 16 << 10;
let batchedBytes = 0;
let batchOwner: BunWire | undefined;
/** The number of nested event handlers that are running. The batch is flushed when the outermost handler returns. */
let eventDepth = 0;

function flushBatch(): void {
  const owner = batchOwner;
  const length = batchedBytes;
  batchOwner = undefined;
  batchedBytes = 0;
  if (owner !== undefined && length > 0) owner.writeOrQueue(batch, 0, length, true);
}

class BunWire implements AcceptedWire {
  events: StreamEvents = noopHandlers;
  protocol = "";
  writtenBytes = 0;
  whenClosed: (() => void) | undefined;
  socket: Socket<BunWire>;
  /** Set only for an accepted TLS connection. */
  tls: ServerTlsState | undefined;
  isHandshakeOutdated = false;
  isAdopted = false;
  hasPeerEnded = false;
  #queue: Uint8Array[] = [];
  #queuedBytes = 0;
  #isHalfClosing = false;
  #closing = false;
  #isClosed = false;

  constructor(socket: Socket<BunWire>) {
    this.socket = socket;
    socket.data = this;
    socket.timeout(0);
  }

  get unwrittenBytes(): number {
    return this.#queuedBytes + (batchOwner === this ? batchedBytes : 0);
  }

  address(): string {
    // Bun has no address for a connection that was reset before it was accepted.
    return this.#isClosed ? "" : (this.socket.remoteAddress ?? "");
  }

  startTls(initialData: Uint8Array, onSecured: () => void, { offersHttp } = { offersHttp: true }): void {
    if (this.tls === undefined || this.#isClosed) return;
    this.tls.onSecured = onSecured;
    this.tls.offersHttp = offersHttp;
    this.tls.upgrade?.(this, initialData, offersHttp);
  }

  peerCertificate(ca: ClientCa): PeerCertificate {
    if (this.tls === undefined) return certificateNotRequested;
    const { trust, chain = [], tlsHost, serverName = "" } = this.tls;
    const resultAtHandshake = trust?.verify(chain, ca) ?? certificateNotRequested;
    if (resultAtHandshake.status !== "notRequested") return resultAtHandshake;
    // At the time of the handshake, the TLS settings for this server name did not include `ca`. Check whether the
    // current settings include it.
    const currentResult = tlsHost(serverName).clientTrust?.verify(chain, ca) ?? certificateNotRequested;
    if (currentResult.status !== "notRequested") this.isHandshakeOutdated = true;
    return trust === undefined ? certificateNotRequested : currentResult;
  }

  writeText(text: string): void {
    if (this.#isClosed) return;
    if (text.length > batch.length) {
      const bytes = Buffer.from(text, "latin1");
      this.write(bytes, 0, bytes.length);
      return;
    }
    this.#reserveBatch(text.length);
    batchedBytes += batch.write(text, batchedBytes, "latin1");
    if (eventDepth === 0) flushBatch();
  }

  write(bytes: Uint8Array, from: number, to: number): boolean {
    if (this.#isClosed) return true;
    const length = to - from;
    if (length <= maxBatchedWriteBytes) {
      this.#reserveBatch(length);
      if (length < 64) for (let at = from; at < to; at++) batch[batchedBytes++] = bytes[at] ?? 0;
      else {
        batch.set(from === 0 && to === bytes.length ? bytes : bytes.subarray(from, to), batchedBytes);
        batchedBytes += length;
      }
      if (eventDepth === 0) flushBatch();
    } else {
      if (batchOwner === this) flushBatch();
      this.writeOrQueue(bytes, from, to, false);
    }
    return this.#queuedBytes === 0;
  }

  #reserveBatch(length: number): void {
    if (batchOwner !== this || batchedBytes + length > batch.length) {
      flushBatch();
      batchOwner = this;
    }
  }

  /**
   * Writes to the kernel, and queues whatever the kernel does not accept. Set `mustCopy` if `bytes` is the batch
   * buffer, which is reused.
   */
  writeOrQueue(bytes: Uint8Array, from: number, to: number, mustCopy: boolean): void {
    if (this.#isClosed) return;
    let at = from;
    if (this.#queuedBytes === 0) at += Math.max(0, this.socket.write(bytes, from, to - from));
    this.writtenBytes += at - from;
    if (at >= to) return;
    // Copy a remainder that is less than half of `bytes`. A view would keep all of `bytes` in memory until a slow peer
    // has read the remainder.
    const remainder =
      mustCopy || (to - at) * 2 < bytes.length ? new Uint8Array(bytes.subarray(at, to)) : bytes.subarray(at, to);
    this.#queue.push(remainder);
    this.#queuedBytes += remainder.length;
  }

  pause(): void {
    if (!this.#isClosed) this.socket.pause();
  }

  resume(): void {
    if (!this.#isClosed) this.socket.resume();
  }

  finish(): void {
    if (batchOwner === this) flushBatch();
    this.#isHalfClosing = true;
    if (this.#queuedBytes === 0 && !this.#isClosed) this.socket.shutdown();
  }

  close(): void {
    if (batchOwner === this) flushBatch();
    if (this.#closing || this.#isClosed) return;
    this.#closing = true;
    this.socket.timeout(closeTimeoutMs / 1000);
    if (this.#queuedBytes === 0) this.#end();
  }

  /** Closes without waiting for the peer, unless the wire is adopted. The kernel still delivers its buffered data. */
  #end(): void {
    if (this.isAdopted && !this.hasPeerEnded) {
      this.#linger();
      return;
    }
    this.socket.end();
    if (!this.#isClosed) this.socket.close();
  }

  #linger(): void {
    const { events } = this;
    this.events = { ...noopHandlers, ended: () => this.#end(), closed: (error) => events.closed(error) };
    this.socket.timeout(adoptedCloseTimeoutMs / 1000);
    this.socket.resume();
    this.socket.shutdown();
  }

  keepAlive(): void {
    if (!this.#isClosed) this.socket.setKeepAlive(true, this.isAdopted ? adoptedKeepAliveMs : keepAliveMs);
  }

  reset(): void {
    if (batchOwner === this) {
      batchOwner = undefined;
      batchedBytes = 0;
    }
    this.#queue = [];
    this.#queuedBytes = 0;
    if (!this.#isClosed) this.socket.terminate();
  }

  /** Called when the socket is writable again. */
  drain(): void {
    if (this.#queuedBytes === 0) return;
    while (this.#queue.length > 0) {
      const chunk = this.#queue[0];
      if (chunk === undefined || this.#isClosed) return;
      const written = Math.max(0, this.socket.write(chunk));
      this.#queuedBytes -= written;
      this.writtenBytes += written;
      if (this.#closing && written > 0) this.socket.timeout(closeTimeoutMs / 1000);
      if (written < chunk.length) {
        this.#queue[0] = chunk.subarray(written);
        return;
      }
      this.#queue.shift();
    }
    if (this.#closing) this.#end();
    else if (this.#isHalfClosing) this.socket.shutdown();
    this.events.drained();
  }

  handleClose(error: Error | undefined): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    if (batchOwner === this) {
      batchOwner = undefined;
      batchedBytes = 0;
    }
    const unwrittenDataError = this.#queuedBytes > 0 ? new Error("closed before all data was written") : undefined;
    this.#queue = [];
    this.#queuedBytes = 0;
    try {
      this.events.closed(error ?? unwrittenDataError);
    } finally {
      this.whenClosed?.();
    }
  }
}

interface ServerTlsState {
  /** Starts the handshake on a socket that was accepted without TLS. */
  readonly upgrade: ((wire: BunWire, initialData: Uint8Array, offersHttp: boolean) => void) | undefined;
  readonly tlsHost: (serverName: string) => TlsHost;
  /** Called once, when the handshake has succeeded. */
  onSecured?: () => void;
  offersHttp?: boolean;
  serverName?: string;
  /** Set if the handshake requested a client certificate. */
  trust?: ClientTrust | undefined;
  chain?: readonly X509Certificate[];
}

let reportError: (error: unknown) => void = () => {};

function handleError(wire: BunWire, error: unknown): void {
  reportError(error);
  wire.reset();
}

/** Runs an event handler. Its writes are batched, and an error resets the wire. */
function dispatch(wire: BunWire | undefined, handler: (wire: BunWire) => void): void {
  if (wire === undefined) return;
  eventDepth++;
  try {
    handler(wire);
  } catch (error) {
    handleError(wire, error);
  } finally {
    if (--eventDepth === 0) flushBatch();
  }
}

function notifyEnded(wire: BunWire): void {
  wire.hasPeerEnded = true;
  wire.events.ended();
}

const drainWire = (wire: BunWire) => wire.drain();

/** All sockets share these handlers. The per-socket state is in socket.data. */
const handlers = {
  data(socket: Socket<BunWire>, chunk: Uint8Array) {
    eventDepth++;
    try {
      socket.data?.events.data(chunk);
    } catch (error) {
      handleError(socket.data, error);
    } finally {
      if (--eventDepth === 0) flushBatch();
    }
  },
  drain(socket: Socket<BunWire>) {
    dispatch(socket.data, drainWire);
  },
  end(socket: Socket<BunWire>) {
    dispatch(socket.data, notifyEnded);
  },
  close(socket: Socket<BunWire>, error?: Error) {
    dispatch(socket.data, (wire) => wire.handleClose(error));
  },
  error(socket: Socket<BunWire>, error: Error) {
    dispatch(socket.data, (wire) => wire.handleClose(error));
    socket.terminate();
  },
  timeout(socket: Socket<BunWire>) {
    socket.terminate();
  },
};

const maxChainLength = 10;

/** The client's certificate followed by its unverified issuers. Empty if the client sent no certificate. */
function peerChainOf(socket: Socket<BunWire>): X509Certificate[] {
  // Safe cast: Bun's types omit the parameter.
  const tlsSocket = socket as { getPeerCertificate(isAbbreviated: boolean): Partial<DetailedPeerCertificate> | null };
  const chain: X509Certificate[] = [];
  let entry = tlsSocket.getPeerCertificate(false);
  while (entry?.raw !== undefined && chain.length < maxChainLength) {
    chain.push(new X509Certificate(entry.raw));
    entry = entry.issuerCertificate === entry ? null : (entry.issuerCertificate ?? null);
  }
  return chain;
}

/** Looks up the TLS settings for a server name, and requests a client certificate if they include a client CA. */
function selectHost(socket: Socket<BunWire>, tls: ServerTlsState, serverName: string): TlsHost {
  const { pair, clientTrust } = tls.tlsHost(serverName);
  const trust = tls.offersHttp === false ? undefined : clientTrust;
  // Request a client certificate without requiring it (the second argument). The handshake then succeeds even if the
  // certificate is missing or invalid, and the route can reject the request with an HTTP error.
  if (trust !== tls.trust) socket.setVerifyMode(trust !== undefined, false);
  tls.trust = trust;
  tls.serverName = serverName;
  return { pair, clientTrust: trust };
}

/** The options and handlers of a server's TLS sockets. */
function createServerTlsConfig(tlsHost: (serverName: string) => TlsHost) {
  const contexts = new SecureContexts();
  const socket = {
    ...handlers,
    /** The default host applies until the client sends a server name. */
    open(socket: Socket<BunWire>) {
      dispatch(socket.data, ({ tls }) => tls && selectHost(socket, tls, ""));
    },
    serverName(_server: unknown, name: unknown, socket: Socket<BunWire> | undefined) {
      const serverName = typeof name === "string" ? name.toLowerCase() : "";
      const tls = socket?.data?.tls;
      return contexts.forHost(socket && tls ? selectHost(socket, tls, serverName) : tlsHost(serverName)).context;
    },
    handshake(socket: Socket<BunWire>, succeeded: boolean) {
      const { data: wire } = socket;
      const { tls } = wire;
      const onSecured = tls?.onSecured;
      if (!succeeded || tls === undefined) return void socket.terminate();
      if (onSecured === undefined) return;
      delete tls.onSecured;
      wire.protocol = socket.alpnProtocol || "";
      dispatch(wire, () => {
        if (tls.trust !== undefined) tls.chain = peerChainOf(socket);
        const requiredCa = tls.trust?.requiredCa;
        if (requiredCa !== undefined && wire.peerCertificate(requiredCa).status !== "verified") wire.reset();
        else onSecured();
      });
    },
  };
  const secureContext = contexts.forHost({ pair: tlsHost("").pair, clientTrust: undefined }).context;
  // Safe cast: Bun accepts the native context of node:tls, although its types omit it.
  const tls = { secureContext, ALPNProtocols: encodeAlpnProtocols(["h2", "http/1.1"]) } as TLSOptions;
  const withoutAlpn = { secureContext } as TLSOptions;
  const upgrade = (wire: BunWire, initialData: Uint8Array, offersHttp: boolean) => {
    // What was written so far must not be encrypted.
    if (batchOwner === wire) flushBatch();
    const plainSocket: Socket<BunWire | undefined> = wire.socket;
    plainSocket.data = undefined;
    const options = {
      tls: offersHttp ? tls : withoutAlpn,
      socket,
      data: wire,
      isServer: true,
      ...(initialData.length > 0 ? { initialData } : {}),
    };
    // Safe cast: Bun accepts `isServer` and `initialData`, which its own node:tls passes too.
    const [raw, encrypted] = plainSocket.upgradeTLS(options as TLSUpgradeOptions<BunWire>);
    (raw as Socket<BunWire | undefined>).data = undefined;
    wire.socket = encrypted;
    encrypted.timeout(0);
  };
  return { tls, socket, upgrade };
}

const maxUnsentBytes = 512 << 10;

/**
 * Limits the unsent bytes in the kernel's socket buffer. Without the limit, the kernel buffers 4 MB for each client
 * that stops reading. Accepted sockets inherit the option from the listener.
 */
function limitUnsentBytes(libc: Libc, socketOrListener: object): void {
  libc.setsockopt(
    // Safe cast: both have `fd`, although Bun's types omit it.
    (socketOrListener as { readonly fd: number }).fd,
    abi.IPPROTO_TCP,
    abi.TCP_NOTSENT_LOWAT,
    new Uint8Array(Int32Array.of(maxUnsentBytes).buffer),
    4,
  );
}

let libc: Libc | undefined;
const adoptedTlsConfigs = new WeakMap<object, ReturnType<typeof createServerTlsConfig>>();

async function ensureLibc(): Promise<void> {
  libc ??= await loadLibc().catch(() => undefined);
}

export const bunSocketProvider: SocketProvider = {
  async listen({ address, port, tlsHost, readsBeforeTls = false, isExclusive = false }, accept) {
    await ensureLibc();
    const tlsConfig = tlsHost && createServerTlsConfig(tlsHost);
    const open = (socket: Socket<BunWire>) => {
      const wire = new BunWire(socket);
      if (tlsHost !== undefined) wire.tls = { upgrade: readsBeforeTls ? tlsConfig?.upgrade : undefined, tlsHost };
      if (!readsBeforeTls) tlsConfig?.socket.open(socket);
      dispatch(wire, accept);
    };
    const common = {
      hostname: address,
      port,
      allowHalfOpen: true,
      reusePort: !isExclusive,
      ipv6Only: address === "::",
    };
    const server =
      tlsConfig === undefined || readsBeforeTls
        ? Bun.listen<BunWire>({ ...common, socket: { ...handlers, open } })
        : Bun.listen<BunWire>({ ...common, tls: tlsConfig.tls, socket: { ...tlsConfig.socket, open } });
    if (libc !== undefined) limitUnsentBytes(libc, server);
    return { port: server.port, stop: () => server.stop(false) };
  },

  adopt(wire, tlsHost) {
    if (!(wire instanceof BunWire)) throw new Error("Cannot adopt a wire of another socket provider");
    wire.isAdopted = true;
    wire.keepAlive();
    if (libc === undefined) void ensureLibc();
    else limitUnsentBytes(libc, wire.socket);
    if (tlsHost === undefined) return wire;
    const tlsConfig = adoptedTlsConfigs.get(tlsHost) ?? createServerTlsConfig(tlsHost);
    adoptedTlsConfigs.set(tlsHost, tlsConfig);
    wire.tls = { upgrade: tlsConfig.upgrade, tlsHost };
    return wire;
  },

  connect({ address, port, unixPath, tls }: WireConnectOptions, callbacks) {
    let isSettled = false;
    let handshakingSocket: Socket<BunWire> | undefined;
    const onFailure = (error: Error) => {
      if (isSettled) return;
      isSettled = true;
      eventDepth++;
      try {
        callbacks.failed(error);
      } finally {
        if (--eventDepth === 0) flushBatch();
      }
    };
    const onOpen = (socket: Socket<BunWire>) => {
      // Bun cannot cancel a connection attempt, so a cancelled attempt is closed here.
      if (isSettled) return void socket.terminate();
      isSettled = true;
      handshakingSocket = undefined;
      const wire = new BunWire(socket);
      wire.protocol = tls === undefined ? "" : socket.alpnProtocol || "";
      dispatch(wire, (openedWire) => callbacks.opened(openedWire));
    };
    const common = { hostname: address, port, allowHalfOpen: true };
    const socket = { ...handlers, connectError() {} };
    const connectPlain = (plain = { ...socket, open: onOpen }) =>
      unixPath === undefined
        ? Bun.connect<BunWire>({ ...common, socket: plain })
        : Bun.connect<BunWire>({ unix: unixPath, allowHalfOpen: true, socket: plain });
    const attempt =
      tls === undefined
        ? connectPlain()
        : Bun.connect<BunWire>({
            ...common,
            tls: {
              rejectUnauthorized: false,
              serverName: tls.serverName,
              ...(tls.verify?.ca === undefined ? {} : { ca: tls.verify.ca }),
              ...(tls.pair && { cert: tls.pair.certificate, key: tls.pair.key }),
              ...(tls.protocols.length > 0 ? { ALPNProtocols: encodeAlpnProtocols(tls.protocols) } : {}),
            },
            socket: {
              ...socket,
              open(socket) {
                if (isSettled) socket.terminate();
                else handshakingSocket = socket;
              },
              handshake(socket, _isDone, error) {
                const problem = handshakeProblem(socket, error, tls);
                if (problem === undefined) return onOpen(socket);
                onFailure(problem);
                socket.terminate();
              },
              close(socket, error) {
                onFailure(error ?? new Error("closed before the TLS handshake"));
                handlers.close(socket, error);
              },
            },
          });
    attempt.catch((error: unknown) => onFailure(error instanceof Error ? error : new Error(String(error))));
    return {
      cancel() {
        isSettled = true;
        handshakingSocket?.terminate();
      },
    };
  },

  onInternalError(handler) {
    reportError = handler;
  },

  afterEvents: (callback) => void setImmediate(callback),
};

/** Returns the error of a backend handshake, or undefined on success. Without `verify`, any certificate is accepted. */
function handshakeProblem(
  socket: Socket<BunWire>,
  error: Error | null,
  { verify, pinnedKey }: NonNullable<WireConnectOptions["tls"]>,
): Error | undefined {
  // Bun reports an error both for a failed handshake and for an untrusted certificate. To tell them apart, check
  // whether a cipher was negotiated.
  if (!socket.getCipher()?.name) return new Error("the TLS handshake failed");
  if (pinnedKey !== undefined && !hasPublicKey(peerChainOf(socket)[0], pinnedKey)) return new Error(unpinnedKeyProblem);
  if (verify === undefined) return undefined;
  // Bun checks the certificate against the SNI name, but `verify` may expect a different name. So ignore Bun's name
  // mismatch error, and check the name here. This is safe, because Bun reports a name mismatch only for a valid chain.
  const isNameMismatch = !!error && "code" in error && error.code === "ERR_TLS_CERT_ALTNAME_INVALID";
  return error && !isNameMismatch ? error : identityProblem(verify, socket.getPeerCertificate());
}

/** Encodes names in ALPN's wire format, with a length byte before each. */
function encodeAlpnProtocols(names: readonly string[]): string {
  return names.map((name) => String.fromCharCode(name.length) + name).join("");
}
