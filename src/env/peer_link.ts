/** Authenticated connections that carry frames between cluster members. See DESIGN.md. */

import type { KeyPair } from "./pki.ts";

/** The rejection reason that a peer gets if `PeerHandler.admits` returns false for its key. */
export const notAdmittedReason = "not admitted";
/** The reason sent to a peer that is rejected because another process with the same key is already connected. */
export const alreadyConnected = "another process with this key is connected";
/** The maximum frame size. Snapshots are sent in much smaller chunks. */
export const maxFrameBytes = 8 << 20;
/** The limit of each peer's send queue. `send` drops a frame that would exceed it. */
export const maxQueuedBytes = 16 << 20;

/** A peer to dial. A peer is identified by its public key, regardless of its address. */
export interface PeerTarget {
  /** SHA-256 of the subject public key info, base64. */
  readonly publicKey: string;
  /**
   * The addresses to try, in order, such as "192.0.2.7:2380" or "[2001:db8::7]:2380". If there are none, the peer must
   * dial this member.
   */
  readonly addresses: readonly string[];
  /** The peer's name in logs. Defaults to its key. */
  readonly name?: string;
}

export interface PeerLinkOptions {
  /**
   * The address to listen on. Undefined for a member that only dials, for example behind NAT. Port 0 picks a free port.
   */
  readonly listen: { readonly address: string; readonly port: number } | undefined;
  /** This member's key and self-signed certificate, from Pki.createPeerIdentity. */
  readonly identity: KeyPair;
  /**
   * Returns the cluster ID, which is sent to each peer in the handshake. A peer with a different ID is rejected and
   * logged. A member that is still joining returns undefined, and accepts peers of any cluster.
   */
  readonly clusterId: () => bigint | undefined;
  /** This member's Wherry version, such as "1.2.3". It is sent in the handshake and appears in the peer's status(). */
  readonly build?: string | undefined;
}

/** What a peer says about itself in the handshake. */
export interface PeerProcess {
  /** Changes when the peer restarts. */
  readonly instance: string;
  /** Its Wherry version. Empty before 0.7.0. */
  readonly build: string;
}

/**
 * Callbacks from the link. They are never called synchronously from a PeerNetwork method or after `close`, and must not
 * throw. For each peer the order is `connected`, any number of `received`, then `disconnected`, repeatedly.
 */
export interface PeerHandler {
  /** Whether the peer with this key may connect. Called at each handshake and again after setPeers. */
  admits(publicKey: string): boolean;
  /**
   * Returns why an admitted peer's process is refused. Its connection is then closed. Called at each handshake and
   * again after setPeers.
   */
  refusesProcess?(publicKey: string, process: PeerProcess): string | undefined;
  /** Called for each frame, in the order in which the peer sent them. The handler may retain `frame`. */
  received(from: string, frame: Uint8Array): void;
  connected?(publicKey: string): void;
  /** Called when the connection closes. Frames that were in flight in either direction may be lost. */
  disconnected?(publicKey: string): void;
}

/**
 * Sends frames between cluster members. A member is identified only by its public key. No CA, name or validity date is
 * checked, so neither a new address nor a wrong clock locks a member out.
 */
export interface PeerLink {
  /** Starts this member's end of the network. Throws if the port is in use or the identity cannot be parsed. */
  open(options: PeerLinkOptions, handler: PeerHandler): Promise<PeerNetwork>;
}

/**
 * One member's connections to its peers. At most one connection to each peer is in use, whichever side dialled it.
 * While the connection is open, every frame that `send` accepted arrives once and in order. When it closes, the last
 * frames may be lost, but no frame is duplicated or arrives after a frame of a newer connection.
 *
 * A connection that is silent for 3 seconds is closed, and a lost connection is redialled within about a second. A slow
 * peer does not delay other peers.
 */
export interface PeerNetwork {
  /** The listening port, or 0 if this member only dials. */
  readonly port: number;
  /** Dials these peers, ignoring this member's own key. Closes connections whose key is no longer admitted. */
  setPeers(peers: readonly PeerTarget[]): void;
  /**
   * Queues a copy of the frame. Drops it and returns false if the peer is not connected or its queue would exceed
   * maxQueuedBytes. Throws RangeError if the frame exceeds maxFrameBytes.
   */
  send(to: string, frame: Uint8Array): boolean;
  /** The bytes queued for a peer that the kernel has not accepted yet. 0 if the peer is not connected. */
  queuedBytes(to: string): number;
  /** The peers from setPeers and any others that have connected, sorted by key. */
  status(): readonly PeerStatus[];
  /** Closes the connections once their queues are flushed, or after a second. */
  close(): Promise<void>;
}

export interface PeerStatus {
  readonly publicKey: string;
  readonly connected: boolean;
  /** Whether the last dial reached the peer, but the peer did not admit this member. */
  readonly deniedAdmission: boolean;
  /**
   * Set if the peer has just rejected this member as a clone, because another process with this member's key is already
   * connected to the peer.
   */
  readonly rejectsUsAsClone?: true;
  /**
   * Set if this member rejected a clone of the peer, meaning a second process with the peer's key. Holds the clone's
   * address and the time since the last rejection.
   */
  readonly clone?: { readonly address: string; readonly agoMs: number };
  /** The peer's address: the dialled address, or the source address of an incoming connection. */
  readonly address: string | undefined;
  /** The peer's Wherry version. */
  readonly build: string | undefined;
  /** The most recently measured round-trip time. Undefined before the first measurement. */
  readonly roundTripMs: number | undefined;
}
