import { X509Certificate } from "node:crypto";
import net from "node:net";
import tls from "node:tls";
import { startListening, watchConnect } from "../../relay/node_sockets.ts";
import type { StreamEvents } from "../../relay/stream.ts";
import { identityProblem } from "../tls/backend_identity.ts";
import { SecureContexts } from "../tls/secure_contexts.ts";
import {
  type AcceptedWire,
  adoptedCloseTimeoutMs,
  adoptedKeepAliveMs,
  certificateNotRequested,
  closeTimeoutMs,
  hasPublicKey,
  noopHandlers,
  type PeerCertificate,
  type SocketProvider,
  type TlsHost,
  unpinnedKeyProblem,
} from "./wire.ts";

/**
 * Implements `SocketProvider` with node:net and node:tls, for Deno and Node. Writes within one event-loop tick are
 * batched.
 */

const keepAliveMs = 60_000;

let reportError: (error: unknown) => void = () => {};

type Handshake = (plain: net.Socket, onSecured: (socket: tls.TLSSocket) => void) => void;
type SelectHandshake = (offersHttp: boolean) => Handshake;

/** Adapts a node:net socket to `Wire`, the ingress proxy's socket interface. */
class NodeWire implements AcceptedWire {
  events: StreamEvents = noopHandlers;
  protocol = "";
  writtenBytes = 0;
  whenClosed: (() => void) | undefined;
  #socket: net.Socket;
  #selectHandshake: SelectHandshake | undefined;
  #isAdopted = false;
  #isCorked = false;
  #isClosed = false;
  #failure: Error | undefined;

  constructor(socket: net.Socket, selectHandshake?: SelectHandshake) {
    this.#socket = socket;
    this.#selectHandshake = selectHandshake;
    this.#attach(socket);
  }

  adopt(selectHandshake: SelectHandshake | undefined): void {
    this.#selectHandshake = selectHandshake;
    this.#isAdopted = true;
    this.keepAlive();
  }

  #attach(socket: net.Socket): void {
    this.#socket = socket;
    if (socket instanceof tls.TLSSocket) this.protocol = socket.alpnProtocol || "";
    socket.on("data", this.#onData).on("drain", this.#onDrain).on("end", this.#onEnd).on("close", this.#onClose);
    socket.on("error", (error) => {
      this.#failure = error;
    });
  }

  readonly #onData = (chunk: Uint8Array) => this.#dispatch(() => this.events.data(chunk));
  readonly #onDrain = () => this.#dispatch(() => this.events.drained());
  readonly #onEnd = () => this.#dispatch(() => this.events.ended());

  readonly #onClose = (): void => {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#dispatch(() => this.events.closed(this.#failure));
    this.whenClosed?.();
  };

  startTls(firstChunk: Uint8Array, onSecured: () => void, { offersHttp } = { offersHttp: true }): void {
    const plainSocket = this.#socket;
    // What was written so far must go out before the handshake takes the socket over.
    plainSocket.uncork();
    plainSocket.pause().off("data", this.#onData).off("drain", this.#onDrain).off("end", this.#onEnd);
    if (firstChunk.length > 0) plainSocket.unshift(firstChunk);
    this.#selectHandshake?.(offersHttp)(plainSocket, (socket) => {
      this.#attach(socket);
      this.#dispatch(onSecured);
    });
  }

  /**
   * Always returns `certificateNotRequested`, because this implementation does not support client certificates.
   * node:tls cannot request them per host, and Deno reports every client as authorized.
   */
  peerCertificate(): PeerCertificate {
    return certificateNotRequested;
  }

  #dispatch(handler: () => void): void {
    try {
      handler();
    } catch (error) {
      reportError(error);
      this.reset();
    }
  }

  get unwrittenBytes(): number {
    return this.#socket.writableLength;
  }

  address(): string {
    return this.#socket.remoteAddress?.replace(/^::ffff:/, "") ?? "";
  }

  writeText(text: string): void {
    if (this.#socket.destroyed) return;
    this.#cork();
    this.#socket.write(text, "latin1", () => this.#countWritten(text.length));
  }

  write(bytes: Uint8Array, from: number, to: number): boolean {
    if (this.#socket.destroyed) return true;
    this.#cork();
    return this.#socket.write(from === 0 && to === bytes.length ? bytes : bytes.subarray(from, to), () =>
      this.#countWritten(to - from),
    );
  }

  #countWritten(bytes: number): void {
    this.writtenBytes += bytes;
  }

  #cork(): void {
    if (this.#isCorked) return;
    this.#isCorked = true;
    this.#socket.cork();
    process.nextTick(() => {
      this.#isCorked = false;
      this.#socket.uncork();
    });
  }

  pause(): void {
    this.#socket.pause();
  }

  resume(): void {
    this.#socket.resume();
  }

  finish(): void {
    this.#socket.end();
  }

  close(): void {
    const socket = this.#socket;
    socket.setTimeout(this.#isAdopted ? adoptedCloseTimeoutMs : closeTimeoutMs, () => socket.destroy());
    socket.resume();
    if (this.#isAdopted) socket.off("data", this.#onData).end();
    else if (socket.writableFinished) socket.destroy();
    else socket.once("finish", () => socket.destroy()).end();
  }

  keepAlive(): void {
    this.#socket.setKeepAlive(true, this.#isAdopted ? adoptedKeepAliveMs : keepAliveMs);
  }

  reset(): void {
    // Neither a TLS socket nor a Unix socket can send RST.
    if (this.#socket instanceof tls.TLSSocket || this.#socket.remotePort === undefined) this.#socket.destroy();
    else this.#socket.resetAndDestroy();
  }
}

/** Returns a function that runs the server's TLS handshake on an already accepted socket. */
function createHandshake(tlsHost: (serverName: string) => TlsHost, offersHttp: boolean): Handshake {
  const contexts = new SecureContexts();
  const { certificate, key } = tlsHost("").pair;
  const onSecuredByConnection = new Map<string, (socket: tls.TLSSocket) => void>();
  const keyOf = (socket: net.Socket) =>
    `${socket.remoteAddress} ${socket.remotePort} ${socket.localAddress} ${socket.localPort}`;
  const server = tls.createServer(
    {
      allowHalfOpen: true,
      cert: certificate,
      key,
      minVersion: "TLSv1.2",
      ...(offersHttp && { ALPNProtocols: ["h2", "http/1.1"] }),
      SNICallback: (name, done) =>
        done(null, contexts.forHost({ ...tlsHost(name.toLowerCase()), clientTrust: undefined })),
    },
    (socket) => {
      const onSecured = onSecuredByConnection.get(keyOf(socket));
      if (onSecured === undefined) socket.destroy();
      else onSecured(socket);
    },
  );
  server.on("tlsClientError", (_error, socket) => socket.destroy());
  return (plain, onSecured) => {
    const key = keyOf(plain);
    onSecuredByConnection.set(key, onSecured);
    plain.once("close", () => {
      if (onSecuredByConnection.get(key) === onSecured) onSecuredByConnection.delete(key);
    });
    server.emit("connection", plain);
  };
}

function createHandshakes(tlsHost: (serverName: string) => TlsHost): SelectHandshake {
  const httpHandshake = createHandshake(tlsHost, true);
  const nonHttpHandshake = createHandshake(tlsHost, false);
  return (offersHttp) => (offersHttp ? httpHandshake : nonHttpHandshake);
}

const adoptedHandshakes = new WeakMap<object, SelectHandshake>();

function lacksPinnedKey(socket: net.Socket, pinnedKey: string): boolean {
  const raw = socket instanceof tls.TLSSocket ? socket.getPeerCertificate()?.raw : undefined;
  return !hasPublicKey(raw && new X509Certificate(raw), pinnedKey);
}

export const nodeSocketProvider: SocketProvider = {
  listen({ address, port, tlsHost, isExclusive = false }, accept) {
    const selectHandshake = tlsHost && createHandshakes(tlsHost);
    const server = net.createServer({ allowHalfOpen: true, noDelay: true }, (socket) =>
      accept(new NodeWire(socket, selectHandshake)),
    );
    // Deno ignores `ipv6Only`, so the IPv4 and the IPv6 socket must share the port there.
    const reusePort = !isExclusive || "Deno" in globalThis;
    return startListening(server, { host: address, port, reusePort, ipv6Only: address === "::" });
  },

  adopt(wire, tlsHost) {
    if (!(wire instanceof NodeWire)) throw new Error("Cannot adopt a wire of another socket provider");
    if (tlsHost !== undefined && !adoptedHandshakes.has(tlsHost))
      adoptedHandshakes.set(tlsHost, createHandshakes(tlsHost));
    wire.adopt(tlsHost && adoptedHandshakes.get(tlsHost));
    return wire;
  },

  connect({ address, port, unixPath, tls: tlsOptions }, callbacks) {
    const options = { host: address, port, allowHalfOpen: true, noDelay: true };
    const socket =
      tlsOptions === undefined
        ? net.connect(unixPath === undefined ? options : { path: unixPath, allowHalfOpen: true })
        : tls.connect({
            ...options,
            rejectUnauthorized: tlsOptions.verify !== undefined,
            checkServerIdentity: (_host: string, certificate: tls.PeerCertificate) =>
              tlsOptions.verify && identityProblem(tlsOptions.verify, certificate),
            ...(tlsOptions.pair && { cert: tlsOptions.pair.certificate, key: tlsOptions.pair.key }),
            ...(tlsOptions.verify?.ca === undefined ? {} : { ca: tlsOptions.verify.ca }),
            ALPNProtocols: [...tlsOptions.protocols],
            ...(tlsOptions.serverName === "" ? {} : { servername: tlsOptions.serverName }),
          });
    return watchConnect(socket, tlsOptions === undefined ? "connect" : "secureConnect", {
      opened() {
        if (tlsOptions?.pinnedKey === undefined || !lacksPinnedKey(socket, tlsOptions.pinnedKey))
          return callbacks.opened(new NodeWire(socket));
        socket.on("error", () => {}).destroy();
        callbacks.failed(new Error(unpinnedKeyProblem));
      },
      failed: (error) => callbacks.failed(error),
    });
  },

  onInternalError(handler) {
    reportError = handler;
  },

  afterEvents: (callback) => void setImmediate(callback),
};
