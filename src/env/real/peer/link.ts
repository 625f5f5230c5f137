/**
 * Connections between members over TLS 1.3. Each side presents a self-signed certificate, and TLS proves that it holds
 * the private key (RFC 8446, 4.4.3: CertificateVerify). Peers are identified only by the hash of their public key,
 * which `admits` checks before any data is sent. Issuers, names and dates are irrelevant, so `rejectUnauthorized` is
 * off on both sides.
 */
import { createPrivateKey, createPublicKey, X509Certificate } from "node:crypto";
import type { Socket } from "node:net";
import { createServer, type Server, type TLSSocket } from "node:tls";
import type { Clock, Timer } from "../../clock.ts";
import { describeError, type Log } from "../../log.ts";
import {
  alreadyConnected,
  maxFrameBytes,
  notAdmittedReason,
  type PeerHandler,
  type PeerLink,
  type PeerLinkOptions,
  type PeerNetwork,
  type PeerStatus,
  type PeerTarget,
} from "../../peer_link.ts";
import type { Random } from "../../random.ts";
import { publicKeySha256 } from "../pki/pki.ts";
import { type ConnectionOwner, PeerConnection, tickMs } from "./connection.ts";
import { Dialer } from "./dialer.ts";
import { encodeMessage, type Hello, messageTypes, protocolVersion } from "./frames.ts";
import { Pair } from "./pair.ts";

const handshakeTimeoutMs = 5000;
/** The maximum number of connections whose TLS handshake is in progress. If there are more, the oldest is closed. */
const maxHandshakes = 64;
/** How long a closing connection may take to send its last bytes, at shutdown or after rejecting a peer. */
const lingerMs = 1000;
/**
 * A peer rejects this process as a clone if another process with the same key is already connected to that peer. Such a
 * rejection is remembered for this long, which exceeds the time between two dial attempts.
 */
const cloneRejectionTtlMs = 4000;

export interface PeerLinkEffects {
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
}

export function realPeerLink(effects: PeerLinkEffects): PeerLink {
  return {
    async open(options, handler) {
      const network = new RealPeerNetwork(effects, options, handler);
      await network.listen();
      return network;
    },
  };
}

class RealPeerNetwork implements PeerNetwork, ConnectionOwner {
  readonly #effects: PeerLinkEffects;
  readonly #options: PeerLinkOptions;
  readonly #handler: PeerHandler;
  readonly #publicKey: string;
  readonly #instanceId: string;
  readonly #dialers = new Map<string, Dialer>();
  /**
   * One Pair per peer, by the peer's key. Two members may have several connections to each other, called candidates.
   * The Pair chooses which candidate carries data.
   */
  readonly #pairs = new Map<string, Pair<PairCandidate>>();
  readonly #candidates = new Map<PeerConnection, PairCandidate>();
  /** Connections whose TLS handshake is in progress, by remote address. */
  readonly #handshakes = new Map<string, Socket>();
  /** For each peer's key, the last logged reason for rejecting that peer. Repeats are not logged. */
  readonly #loggedRejections = new Map<string, string>();
  /** Peer names by key, for the log. */
  readonly #names = new Map<string, string>();
  /** For each peer's key, when that peer last rejected this process as a clone. */
  readonly #rejectedAsCloneAtMs = new Map<string, number>();
  /** The latest connection attempt by a clone of each peer, by the peer's key. */
  readonly #clones = new Map<string, { readonly address: string; readonly atMs: number }>();
  #server: Server | undefined;
  #port = 0;
  #tickTimer: Timer | undefined;
  #onAllConnectionsClosed: (() => void) | undefined;
  #isClosed = false;

  constructor(effects: PeerLinkEffects, options: PeerLinkOptions, handler: PeerHandler) {
    this.#effects = effects;
    this.#options = options;
    this.#handler = handler;
    this.#publicKey = ownPublicKeyHash(options.identity.certificatePem, options.identity.privateKeyPem);
    this.#instanceId = Buffer.from(effects.random.bytes(16)).toString("base64");
  }

  async listen(): Promise<void> {
    const { listen, identity } = this.#options;
    if (listen === undefined) return;
    const server = createServer({
      cert: identity.certificatePem,
      key: identity.privateKeyPem,
      requestCert: true,
      rejectUnauthorized: false,
      minVersion: "TLSv1.3",
      handshakeTimeout: handshakeTimeoutMs,
    });
    server.on("connection", (socket) => this.#trackHandshake(socket));
    server.on("secureConnection", (socket) => this.#onSecureConnection(socket));
    server.on("tlsClientError", (error, socket) => {
      this.#effects.log.debug("a peer's TLS handshake failed", { error: error.message });
      socket.destroy();
    });
    await new Promise<void>((resolve, reject) => {
      server.once("error", (cause) =>
        reject(new Error(`Cannot listen on ${listen.address}:${listen.port}: ${cause.message}`, { cause })),
      );
      server.listen(listen.port, listen.address, resolve);
    });
    const address = server.address();
    this.#port = typeof address === "object" && address !== null ? address.port : listen.port;
    this.#server = server;
  }

  get port(): number {
    return this.#port;
  }

  setPeers(peers: readonly PeerTarget[]): void {
    if (this.#isClosed) return;
    const targets = new Map(peers.map((peer) => [peer.publicKey, peer]));
    targets.delete(this.#publicKey);
    for (const { publicKey, name } of peers) if (name) this.#names.set(publicKey, name);
    for (const [key, dialer] of this.#dialers) {
      if (targets.has(key)) continue;
      dialer.stop();
      this.#dialers.delete(key);
    }
    for (const [key, pair] of [...this.#pairs]) {
      const reason = this.#handler.admits(key) ? this.#refusalOf(pair.inUse?.connection) : "no longer admitted";
      if (reason === undefined) continue;
      const wasInUse = pair.inUse !== undefined;
      for (const { connection } of pair.connections()) connection.end(reason);
      this.#pairs.delete(key);
      if (wasInUse) queueMicrotask(() => this.#notifyLost(key, reason));
    }
    for (const [key, { addresses }] of targets) {
      const dialer = this.#dialers.get(key) ?? this.#newDialer(key);
      dialer.addresses = addresses;
      if (this.#needsConnection(key)) dialer.scheduleAttempt();
    }
  }

  send(to: string, frame: Uint8Array): boolean {
    if (frame.length > maxFrameBytes)
      throw new RangeError(`Cannot send a frame of ${frame.length} bytes: at most ${maxFrameBytes} are allowed`);
    return this.#pairs.get(to)?.inUse?.connection.send(frame) ?? false;
  }

  queuedBytes(to: string): number {
    return this.#pairs.get(to)?.inUse?.connection.queuedBytes ?? 0;
  }

  status(): PeerStatus[] {
    const keys = new Set([...this.#dialers.keys(), ...this.#pairs.keys()]);
    return [...keys].sort().map((publicKey) => {
      const connection = this.#pairs.get(publicKey)?.inUse?.connection;
      const clone = this.#clones.get(publicKey);
      return {
        publicKey,
        connected: connection !== undefined,
        deniedAdmission:
          connection === undefined && this.#dialers.get(publicKey)?.hasFailedWith(notAdmittedReason) === true,
        ...(this.#wasRejectedAsClone(publicKey) ? { rejectsUsAsClone: true } : {}),
        ...(clone && { clone: { address: clone.address, agoMs: this.monotonicMs() - clone.atMs } }),
        address: connection?.address,
        build: connection?.hello?.build,
        roundTripMs: connection?.roundTripMs,
      };
    });
  }

  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    for (const dialer of this.#dialers.values()) dialer.stop();
    this.#tickTimer?.cancel();
    for (const socket of this.#handshakes.values()) socket.destroy();
    const serverClosed = new Promise<void>((resolve) => {
      if (this.#server === undefined) resolve();
      else this.#server.close(() => resolve());
    });
    const connectionsClosed = new Promise<void>((resolve) => {
      this.#onAllConnectionsClosed = resolve;
      if (this.#candidates.size === 0) resolve();
    });
    const lingerTimer = this.#effects.clock.schedule(lingerMs, () => {
      for (const connection of this.#candidates.keys()) connection.destroy();
    });
    for (const connection of this.#candidates.keys()) connection.end("closing");
    this.#pairs.clear();
    await Promise.all([connectionsClosed, serverClosed]);
    lingerTimer.cancel();
  }

  #refusalOf(connection: PeerConnection | undefined): string | undefined {
    return connection?.hello && this.#handler.refusesProcess?.(connection.publicKey, connection.hello);
  }

  #wasRejectedAsClone(key: string): boolean {
    return this.monotonicMs() - (this.#rejectedAsCloneAtMs.get(key) ?? Number.NEGATIVE_INFINITY) < cloneRejectionTtlMs;
  }

  #needsConnection(key: string): boolean {
    return !this.#isClosed && (this.#pairs.get(key)?.hasNoConnections ?? true);
  }

  /** Returns the peer's name for logs, even if the peer has been removed. Falls back to the key. */
  #nameOf(key: string): string {
    return this.#names.get(key) ?? key;
  }

  #newDialer(key: string): Dialer {
    const dialer = new Dialer([], {
      peerName: () => this.#nameOf(key),
      identity: this.#options.identity,
      ...this.#effects,
      needsConnection: () => this.#needsConnection(key),
      onConnected: (socket, address) => {
        const presentedKey = peerPublicKeyHash(socket);
        if (presentedKey === key && this.#handler.admits(key)) {
          this.#register(new PeerConnection(socket, key, address, true, this));
          return;
        }
        socket.on("error", () => undefined);
        socket.destroy();
        dialer.recordFailure(
          address,
          presentedKey === key
            ? "the peer is not admitted by this server"
            : "the peer at this address has a different key",
          { isRejection: true },
        );
      },
    });
    this.#dialers.set(key, dialer);
    return dialer;
  }

  #trackHandshake(socket: Socket): void {
    const from = remoteAddress(socket);
    this.#handshakes.set(from, socket);
    socket.on("error", () => socket.destroy());
    socket.once("close", () => {
      if (this.#handshakes.get(from) === socket) this.#handshakes.delete(from);
    });
    const [oldest] = this.#handshakes;
    if (this.#handshakes.size <= maxHandshakes || oldest === undefined) return;
    this.#handshakes.delete(oldest[0]);
    oldest[1].destroy();
  }

  #onSecureConnection(socket: TLSSocket): void {
    const from = remoteAddress(socket);
    this.#handshakes.delete(from);
    const key = peerPublicKeyHash(socket);
    // Reject this member's own key: it means that this process dialled a peer's address and reached itself.
    if (key !== undefined && key !== this.#publicKey && this.#handler.admits(key) && !this.#isClosed) {
      this.#register(new PeerConnection(socket, key, from, false, this));
      return;
    }
    if (key === undefined) this.#logRejection("", from, "it presented no certificate");
    else if (key !== this.#publicKey) this.#logRejection(key, from, notAdmittedReason);
    socket.on("error", () => undefined);
    socket.resume();
    socket.end(encodeMessage(messageTypes.bye, Buffer.from(notAdmittedReason)));
    const lingerTimer = this.#effects.clock.schedule(lingerMs, () => socket.destroy());
    socket.once("close", () => lingerTimer.cancel());
  }

  #logRejection(key: string, address: string, reason: string): void {
    if (this.#loggedRejections.get(key) === reason) return;
    if (this.#loggedRejections.size >= 100) this.#loggedRejections.clear();
    this.#loggedRejections.set(key, reason);
    this.#effects.log.warn("rejected a peer", { peer: this.#nameOf(key), address, reason });
  }

  #register(connection: PeerConnection): void {
    this.#candidates.set(connection, new PairCandidate(connection));
    if (this.#tickTimer === undefined) this.#scheduleTick();
  }

  #scheduleTick(): void {
    this.#tickTimer = undefined;
    if (this.#isClosed || this.#candidates.size === 0) return;
    this.#tickTimer = this.#effects.clock.schedule(tickMs, () => {
      for (const connection of [...this.#candidates.keys()]) connection.tick();
      for (const pair of [...this.#pairs.values()]) pair.tick();
      this.#scheduleTick();
    });
  }

  // The ConnectionOwner interface.

  get hello(): Hello {
    return {
      version: protocolVersion,
      clusterId: this.#options.clusterId(),
      instance: this.#instanceId,
      build: this.#options.build ?? "",
    };
  }

  monotonicMs(): number {
    return this.#effects.clock.monotonicMs();
  }

  helloReceived(connection: PeerConnection): void {
    const candidate = this.#candidates.get(connection);
    if (this.#isClosed || candidate === undefined) return;
    const { publicKey, address } = connection;
    const localClusterId = this.#options.clusterId();
    const peerClusterId = connection.hello?.clusterId;
    if (localClusterId !== undefined && peerClusterId !== undefined && localClusterId !== peerClusterId) {
      const reason = `it belongs to cluster ${peerClusterId}, but this is cluster ${localClusterId}`;
      if (!connection.isOutgoing) this.#logRejection(publicKey, address, reason);
      connection.end(`this is cluster ${localClusterId}, not ${peerClusterId}`);
      this.onConnectionLost(connection, reason);
      return;
    }
    const refusal = this.#refusalOf(connection);
    if (refusal !== undefined) {
      if (!connection.isOutgoing) this.#logRejection(publicKey, address, refusal);
      connection.end(refusal);
      this.onConnectionLost(connection, refusal);
      return;
    }
    this.#getOrCreatePair(publicKey).helloReceived(candidate);
  }

  #getOrCreatePair(key: string): Pair<PairCandidate> {
    const existing = this.#pairs.get(key);
    if (existing !== undefined) return existing;
    // Of two peers, the one with the lower key chooses the connection.
    const choosesConnection = this.#publicKey < key;
    const pair = new Pair<PairCandidate>(choosesConnection, {
      use: ({ connection }) => {
        connection.use(choosesConnection);
        const { address, hello } = connection;
        const build = hello?.build === "" ? undefined : hello?.build;
        this.#effects.log.info("peer connected", { peer: this.#nameOf(key), address, build });
        this.#loggedRejections.delete(key);
        // Reset the dial back-off, unless the peer has recently rejected this process as a clone. In that case,
        // reaching this point does not prove success: this process can choose a connection before the peer's rejection
        // arrives.
        if (!this.#wasRejectedAsClone(key)) this.#dialers.get(key)?.recordSuccess();
        this.#handler.connected?.(key);
      },
      drop: ({ connection }, reason) => {
        const wasUp = connection.isActive;
        connection.end(reason);
        if (wasUp) this.#notifyLost(key, reason);
      },
      reportClone: ({ host, connection: { address } }) => {
        this.#clones.set(key, { address: host, atMs: this.monotonicMs() });
        this.#logRejection(key, address, alreadyConnected);
      },
    });
    this.#pairs.set(key, pair);
    return pair;
  }

  onChosenByPeer(connection: PeerConnection): void {
    const candidate = this.#candidates.get(connection);
    if (candidate !== undefined) this.#pairs.get(connection.publicKey)?.onChosenByPeer(candidate);
  }

  onFrame(connection: PeerConnection, frame: Uint8Array): void {
    this.#handler.received(connection.publicKey, frame);
  }

  probeSucceeded(connection: PeerConnection): void {
    const candidate = this.#candidates.get(connection);
    if (candidate !== undefined) this.#pairs.get(connection.publicKey)?.probeSucceeded(candidate);
  }

  onConnectionLost(connection: PeerConnection, reason: string): void {
    const candidate = this.#candidates.get(connection);
    const { publicKey, address } = connection;
    const pair = this.#pairs.get(publicKey);
    if (this.#isClosed || candidate === undefined) return;
    const wasInUse = pair?.inUse === candidate;
    const isRejectedAsClone = reason === alreadyConnected;
    if (isRejectedAsClone) this.#rejectedAsCloneAtMs.set(publicKey, this.monotonicMs());
    if (wasInUse) this.#notifyLost(publicKey, reason);
    else if (!connection.isOutgoing && connection.hello === undefined) this.#logRejection(publicKey, address, reason);
    pair?.onConnectionLost(candidate);
    if (!this.#needsConnection(publicKey)) return;
    this.#pairs.delete(publicKey);
    const dialer = this.#dialers.get(publicKey);
    if (connection.isOutgoing && (!wasInUse || isRejectedAsClone))
      dialer?.recordFailure(address, reason, { isRejection: true });
    else dialer?.scheduleAttempt();
  }

  #notifyLost(key: string, reason: string): void {
    if (this.#isClosed) return;
    this.#effects.log.info("peer disconnected", { peer: this.#nameOf(key), reason });
    this.#handler.disconnected?.(key);
  }

  onSocketClosed(connection: PeerConnection): void {
    this.#candidates.delete(connection);
    if (this.#candidates.size === 0) this.#onAllConnectionsClosed?.();
  }
}

/** Adapts a connection to the Candidate interface of Pair. */
class PairCandidate {
  readonly connection: PeerConnection;

  constructor(connection: PeerConnection) {
    this.connection = connection;
  }

  get instance(): string {
    return this.connection.hello?.instance ?? "";
  }

  get host(): string {
    const { address } = this.connection;
    return address.slice(0, address.lastIndexOf(":"));
  }

  probe(): void {
    this.connection.probe();
  }
}

/** The hash of the peer's public key, or undefined if it presented no certificate. */
function peerPublicKeyHash(socket: TLSSocket): string | undefined {
  try {
    const { raw } = socket.getPeerCertificate();
    return raw === undefined ? undefined : publicKeySha256(new X509Certificate(raw));
  } catch {
    return undefined;
  }
}

function ownPublicKeyHash(certificatePem: string, privateKeyPem: string): string {
  try {
    const certificate = new X509Certificate(certificatePem);
    if (!certificate.publicKey.equals(createPublicKey(createPrivateKey(privateKeyPem))))
      throw new Error("the private key does not match the certificate");
    return publicKeySha256(certificate);
  } catch (cause) {
    throw new Error(`Cannot use this server's peer certificate: ${describeError(cause)}`, { cause });
  }
}

function remoteAddress(socket: Socket): string {
  const { remoteAddress = "", remotePort = 0, remoteFamily } = socket;
  return remoteFamily === "IPv6" ? `[${remoteAddress}]:${remotePort}` : `${remoteAddress}:${remotePort}`;
}
