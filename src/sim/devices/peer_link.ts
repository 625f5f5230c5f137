import type { Timer } from "../../env/clock.ts";
import {
  maxFrameBytes,
  maxQueuedBytes,
  notAdmittedReason,
  type PeerHandler,
  type PeerLinkOptions,
  type PeerNetwork,
  type PeerStatus,
  type PeerTarget,
} from "../../env/peer_link.ts";
import type { CertificateInfo } from "../../env/pki.ts";
import { backoffDelayMs } from "../../lib/backoff.ts";
import { ConnectionEnd, type ConnectionOwner, type NetworkFabric, type PeerHost } from "./peer_connection.ts";

/** The timeout of a connection attempt. */
const dialTimeoutMs = 1000;

/** The part of the network that one process's peer link uses. */
export interface PeerFabric extends NetworkFabric {
  /**
   * Resolves an address such as "192.0.2.7:2380", as seen from the host `from`. Returns undefined if no host has the
   * IP.
   */
  find(
    address: string,
    from: PeerHost,
  ): { readonly peerHost: PeerHost; listener(): SimulatedPeerNetwork | undefined } | undefined;
}

interface DialState {
  timer: Timer | undefined;
  failures: number;
  nextAddressIndex: number;
  /**
   * The reason for the last failure. A failure is written to the simulation trace only if its reason differs from this
   * one.
   */
  lastFailure: string | undefined;
}

/**
 * The connections of one process to its Raft peers. It dials and rejects peers as the real implementation does, but
 * replaces TLS with a comparison of keys.
 */
export class SimulatedPeerNetwork implements PeerNetwork, ConnectionOwner {
  readonly peerHost: PeerHost;
  readonly port: number;
  readonly publicKey: string;
  /** The version of the process's executable. */
  readonly build: string | undefined;
  readonly #fabric: PeerFabric;
  readonly #options: PeerLinkOptions;
  readonly #handler: PeerHandler;
  readonly #onShutDown: () => void;
  readonly #hasPrivateKey: boolean;
  readonly #instance: string;
  readonly #targets = new Map<string, PeerTarget>();
  readonly #dials = new Map<string, DialState>();
  readonly #connections = new Map<
    string,
    { readonly end: ConnectionEnd; readonly peer: SimulatedPeerNetwork; address: string }
  >();
  #isClosed = false;

  constructor(
    fabric: PeerFabric,
    peerHost: PeerHost,
    port: number,
    options: PeerLinkOptions,
    handler: PeerHandler,
    onShutDown: () => void,
  ) {
    const info: CertificateInfo = JSON.parse(options.identity.certificatePem);
    this.publicKey = info.publicKeySha256;
    this.#hasPrivateKey = options.identity.privateKeyPem === this.publicKey;
    this.build = options.build;
    this.#instance = String(fabric.clock.monotonicMs());
    this.#fabric = fabric;
    this.peerHost = peerHost;
    this.port = port;
    this.#options = options;
    this.#handler = handler;
    this.#onShutDown = onShutDown;
  }

  setPeers(peers: readonly PeerTarget[]): void {
    if (this.#isClosed) return;
    this.#targets.clear();
    for (const peer of peers) if (peer.publicKey !== this.publicKey) this.#targets.set(peer.publicKey, peer);
    for (const [key, { end, peer }] of [...this.#connections]) {
      const reason = this.#handler.admits(key) ? this.#refusalOf(peer) : "no longer admitted";
      if (reason === undefined) continue;
      end.close("reset");
      this.onConnectionLost(end, reason);
    }
    for (const [key, dial] of [...this.#dials]) {
      if (this.#targets.has(key)) continue;
      dial.timer?.cancel();
      this.#dials.delete(key);
    }
    for (const key of this.#targets.keys()) this.#startDialling(key);
  }

  send(to: string, frame: Uint8Array): boolean {
    if (frame.length > maxFrameBytes)
      throw new RangeError(`Cannot send a frame of ${frame.length} bytes: at most ${maxFrameBytes} are allowed`);
    const end = this.#connections.get(to)?.end;
    if (end === undefined || end.queuedBytes + frame.length > maxQueuedBytes) return false;
    end.send(frame.slice());
    return true;
  }

  queuedBytes(to: string): number {
    return this.#connections.get(to)?.end.queuedBytes ?? 0;
  }

  status(): PeerStatus[] {
    const keys = new Set([...this.#targets.keys(), ...this.#connections.keys()]);
    return [...keys].sort().map((publicKey) => {
      const connection = this.#connections.get(publicKey);
      return {
        publicKey,
        connected: connection !== undefined,
        deniedAdmission: connection === undefined && this.#dials.get(publicKey)?.lastFailure === notAdmittedReason,
        address: connection?.address,
        build: connection?.peer.build,
        roundTripMs: connection === undefined ? undefined : 1,
      };
    });
  }

  async close(): Promise<void> {
    this.shutDown("flush");
  }

  /**
   * Shuts the link down. The handler gets no more events. `mode` sets what the peers receive: the frames in flight and
   * then EOF ("flush"), only EOF ("reset"), or nothing ("silence").
   */
  shutDown(mode: "flush" | "reset" | "silence"): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    for (const dial of this.#dials.values()) dial.timer?.cancel();
    this.#dials.clear();
    for (const { end } of this.#connections.values()) end.close(mode);
    this.#connections.clear();
    this.#onShutDown();
  }

  /** Resets all connections. Both sides are notified and keep running. */
  breakConnections(): void {
    for (const { end } of [...this.#connections.values()]) {
      end.close("reset");
      this.onConnectionLost(end, "reset");
    }
  }

  /** Re-checks each connection. Call it when the network's reachability changes. */
  onReachabilityChanged(): void {
    for (const { end } of [...this.#connections.values()]) end.onReachabilityChanged();
  }

  deliver(from: string, frame: Uint8Array): void {
    if (!this.#isClosed && this.#handler.admits(from)) this.#handler.received(from, frame);
  }

  onConnectionLost(end: ConnectionEnd, reason: string): void {
    for (const [key, connection] of this.#connections) {
      if (connection.end !== end) continue;
      this.#connections.delete(key);
      this.#fabric.note(`${this.peerHost.name} has lost ${connection.peer.peerHost.name}: ${reason}`);
      this.#notifyHandler(() => this.#handler.disconnected?.(key));
      this.#startDialling(key);
      return;
    }
  }

  /** Calls the handler asynchronously, unless the link has closed by then. */
  #notifyHandler(call: () => void): void {
    this.#fabric.clock.schedule(0, () => {
      if (!this.#isClosed) call();
    });
  }

  #startDialling(key: string): void {
    if (this.#dials.has(key) || this.#connections.has(key) || !this.#targets.get(key)?.addresses.length) return;
    const dial: DialState = { timer: undefined, failures: 0, nextAddressIndex: 0, lastFailure: undefined };
    this.#dials.set(key, dial);
    this.#scheduleDialStep(dial, 50 * this.#fabric.random.fraction(), () => this.#dial(key, dial));
  }

  #scheduleDialStep(dial: DialState, delayMs: number, call: () => void): void {
    dial.timer = this.#fabric.clock.schedule(delayMs, call);
  }

  #dial(key: string, dial: DialState): void {
    const addresses = this.#targets.get(key)?.addresses ?? [];
    const address = addresses[dial.nextAddressIndex++ % addresses.length];
    if (address === undefined || this.#connections.has(key)) {
      this.#dials.delete(key);
      return;
    }
    const fabric = this.#fabric;
    const onFailure = (reason: string) => {
      if (dial.lastFailure !== reason) fabric.note(`${this.peerHost.name} cannot connect to ${address}: ${reason}`);
      dial.lastFailure = reason;
      const waitMs = backoffDelayMs(dial.failures++, 100, 1000) * (0.5 + 0.5 * fabric.random.fraction());
      this.#scheduleDialStep(dial, waitMs, () => this.#dial(key, dial));
    };
    const target = fabric.find(address, this.peerHost);
    const isReachable = () =>
      target !== undefined &&
      fabric.canReach(this.peerHost, target.peerHost) &&
      fabric.canReach(target.peerHost, this.peerHost);
    const timeOut = () => this.#scheduleDialStep(dial, dialTimeoutMs, () => onFailure("no answer"));
    if (target === undefined || !isReachable()) {
      timeOut();
      return;
    }
    // One round trip for the TCP handshake, and one for TLS.
    const handshakeMs =
      2 * (fabric.delayMs(this.peerHost, target.peerHost) + fabric.delayMs(target.peerHost, this.peerHost));
    this.#scheduleDialStep(dial, handshakeMs, () => {
      if (!isReachable()) return timeOut();
      const peer = target.listener();
      if (peer === undefined) return onFailure("connection refused");
      const rejection = peer.publicKey === key ? this.#rejectionReason(peer) : "another key answers there";
      if (rejection !== undefined) return onFailure(rejection);
      this.#dials.delete(key);
      if (this.#connections.get(key)?.end.other.isOpen !== true) this.#connect(peer, address);
    });
  }

  #rejectionReason(peer: SimulatedPeerNetwork): string | undefined {
    if (!peer.#hasPrivateKey || !this.#hasPrivateKey) return "the key is not proved";
    if (!this.#handler.admits(peer.publicKey) || !peer.#handler.admits(this.publicKey)) return notAdmittedReason;
    const ours = this.#options.clusterId();
    const theirs = peer.#options.clusterId();
    if (ours !== undefined && theirs !== undefined && ours !== theirs)
      return `it belongs to cluster ${theirs}, not ${ours}`;
    return this.#refusalOf(peer) ?? peer.#refusalOf(this);
  }

  #refusalOf(peer: SimulatedPeerNetwork): string | undefined {
    return this.#handler.refusesProcess?.(peer.publicKey, { instance: peer.#instance, build: peer.build ?? "" });
  }

  #connect(peer: SimulatedPeerNetwork, address: string): void {
    // Close any half-open connection that either side still has.
    for (const [network, key] of [[this, peer.publicKey] as const, [peer, this.publicKey] as const]) {
      const stale = network.#connections.get(key)?.end;
      stale?.close("silence");
      if (stale !== undefined) network.onConnectionLost(stale, "the peer has reconnected");
    }
    const [ours, theirs] = ConnectionEnd.pair(this.#fabric, this, peer);
    this.#connections.set(peer.publicKey, { end: ours, peer, address });
    peer.#connections.set(this.publicKey, { end: theirs, peer: this, address: `${this.peerHost.name}:0` });
    this.#fabric.note(`${this.peerHost.name} is connected to ${peer.peerHost.name}`);
    this.#notifyHandler(() => this.#handler.connected?.(peer.publicKey));
    peer.#notifyHandler(() => peer.#handler.connected?.(this.publicKey));
    ours.onReachabilityChanged();
    theirs.onReachabilityChanged();
  }
}
