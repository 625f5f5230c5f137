import net from "node:net";
import tls from "node:tls";
import { startListening, watchConnect } from "../../relay/node_sockets.ts";
import type { StreamEvents } from "../../relay/stream.ts";
import { identityProblem } from "../tls/backend_identity.ts";
import { SecureContexts } from "../tls/secure_contexts.ts";
import {
  type AcceptedWire,
  certificateNotRequested,
  closeTimeoutMs,
  noopHandlers,
  type PeerCertificate,
  type SocketProvider,
  type TlsHost,
} from "./wire.ts";

/**
 * Implements `SocketProvider` with node:net and node:tls, for Deno and Node. Writes within one event-loop tick are
 * batched.
 */

const keepAliveMs = 60_000;

let reportError: (error: unknown) => void = () => {};

type Handshake = (plain: net.Socket, onSecured: (socket: tls.TLSSocket) => void) => void;

/** Adapts a node:net socket to `Wire`, the ingress proxy's socket interface. */
class NodeWire implements AcceptedWire {
  events: StreamEvents = noopHandlers;
  protocol = "";
  writtenBytes = 0;
  whenClosed: (() => void) | undefined;
  #socket: net.Socket;
  readonly #selectHandshake: ((offersHttp: boolean) => Handshake) | undefined;
  #isCorked = false;
  #isClosed = false;
  #failure: Error | undefined;

  constructor(socket: net.Socket, selectHandshake?: (offersHttp: boolean) => Handshake) {
    this.#socket = socket;
    this.#selectHandshake = selectHandshake;
    this.#attach(socket);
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
    socket.setTimeout(closeTimeoutMs, () => socket.destroy());
    socket.resume();
    if (socket.writableFinished) socket.destroy();
    else socket.once("finish", () => socket.destroy()).end();
  }

  keepAlive(): void {
    this.#socket.setKeepAlive(true, keepAliveMs);
  }

  reset(): void {
    if (this.#socket instanceof tls.TLSSocket) this.#socket.destroy();
    else this.#socket.resetAndDestroy();
  }
}

/** Returns a function that runs the server's TLS handshake on an already accepted socket. */
function createHandshake(tlsHost: (serverName: string) => TlsHost, offersHttp: boolean): Handshake {
  const contexts = new SecureContexts();
  const { certificate, key } = tlsHost("").pair;
  const onSecuredByConnection = new Map<string, (socket: tls.TLSSocket) => void>();
  const keyOf = (socket: net.Socket) => `${socket.remoteAddress} ${socket.remotePort} ${socket.localAddress}`;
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

export const nodeSocketProvider: SocketProvider = {
  listen({ address, port, tlsHost }, accept) {
    const [httpHandshake, nonHttpHandshake] = [true, false].map(
      (offersHttp) => tlsHost && createHandshake(tlsHost, offersHttp),
    );
    const selectHandshake =
      httpHandshake && nonHttpHandshake && ((offersHttp: boolean) => (offersHttp ? httpHandshake : nonHttpHandshake));
    const server = net.createServer({ allowHalfOpen: true, noDelay: true }, (socket) =>
      accept(new NodeWire(socket, selectHandshake)),
    );
    return startListening(server, { host: address, port, reusePort: true, ipv6Only: address === "::" });
  },

  connect({ address, port, tls: tlsOptions }, callbacks) {
    const options = { host: address, port, allowHalfOpen: true, noDelay: true };
    const socket =
      tlsOptions === undefined
        ? net.connect(options)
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
      opened: () => callbacks.opened(new NodeWire(socket)),
      failed: (error) => callbacks.failed(error),
    });
  },

  onInternalError(handler) {
    reportError = handler;
  },

  afterEvents: (callback) => void setImmediate(callback),
};
