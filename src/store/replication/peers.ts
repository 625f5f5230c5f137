import type { Clock, Timer } from "../../env/clock.ts";
import { describeError, type Log } from "../../env/log.ts";
import type { PeerLink, PeerLinkOptions, PeerNetwork } from "../../env/peer_link.ts";
import type { Message } from "../../raft/types.ts";
import type { Member, MemberConnection } from "../cluster.ts";
import { StoreError } from "../store.ts";
import { decodeFrame, encodeFrame, type PeerFrame, type PeerRequest, type PeerResponse } from "./peer_message.ts";
import { PeerReleases } from "./peer_releases.ts";

/** Receives frames and connection events from peers. Each method is called synchronously. */
export interface PeerInbox {
  raft(message: Message): void;
  frame(from: bigint, frame: Exclude<PeerFrame, { readonly kind: "raft" | "call" | "answer" }>): void;
  /** Handles a request. `publicKey` identifies the sender, which may no longer be a member. */
  call(publicKey: string, call: PeerRequest): Promise<PeerResponse>;
  /** The last connection to a member has closed. */
  onDisconnected(id: bigint): void;
  /** A member has connected or reconnected. */
  onConnected(id: bigint): void;
}

/** Resolves to the Wherry version that the member's process reports, or to undefined if it does not answer. */
export type AskVersion = (member: Member) => Promise<string | undefined>;

interface PendingCall {
  readonly to: bigint;
  readonly resolve: (response: PeerResponse) => void;
  readonly reject: (error: StoreError) => void;
  readonly timer: Timer;
}

/** The Raft messages that a witness (a voter without data) may send. */
const allowedWitnessMessageTypes: readonly Message["type"][] = [
  "requestVoteResponse",
  "requestPreVoteResponse",
  "appendEntriesResponse",
  "heartbeatResponse",
  "recoveryResponse",
];
/** The requests that a witness may send: to update its address, and to get a new member ID. */
const allowedWitnessCallTypes: readonly PeerRequest["type"][] = ["update", "rejoin"];

function isAllowedFromWitness(frame: PeerFrame): boolean {
  if (frame.kind === "raft") return allowedWitnessMessageTypes.includes(frame.message.type);
  if (frame.kind === "answer") return frame.answer.type === "opaque";
  return frame.kind === "call" && allowedWitnessCallTypes.includes(frame.call.type);
}

const unreachableError = (id: bigint) => new StoreError("Unavailable", `Member ${id} cannot be reached: try again`);

/**
 * The connections to the other members, by member ID. A peer is authenticated by its public key, and the Raft log
 * records which key belongs to which ID. Until this member has applied the log, it takes that mapping from the member
 * list that it received when joining, and from the sender IDs in incoming messages.
 */
export class Peers {
  readonly #clock: Clock;
  readonly #log: Log;
  readonly #inbox: PeerInbox;
  readonly #network: PeerNetwork;
  readonly #selfKey: string;
  readonly #keysById = new Map<bigint, string>();
  readonly #idsByKey = new Map<string, bigint>();
  /** The keys of the voting members. */
  #voterKeys: ReadonlySet<string> = new Set();
  /**
   * The keys of the witnesses. A witness is not trusted with cluster secrets, so it may not read or write the store, or
   * act as the leader.
   */
  #witnessKeys: ReadonlySet<string> = new Set();
  readonly #pendingCalls = new Map<number, PendingCall>();
  #nextCallNumber = 1;
  /**
   * The disconnected peers, by key. `sinceMs` is the monotonic time at which the peer disconnected, or was added if it
   * has never connected.
   */
  readonly #disconnectedPeers = new Map<string, { readonly sinceMs: number; readonly wasEverConnected: boolean }>();
  readonly releases: PeerReleases;
  readonly #askVersion: AskVersion | undefined;
  #members: readonly Member[] = [];
  /** How many times each peer has connected. */
  readonly #connectionCounts = new Map<string, number>();

  static async open(options: {
    readonly clock: Clock;
    readonly log: Log;
    readonly link: PeerLink;
    readonly network: PeerLinkOptions;
    readonly publicKey: string;
    readonly inbox: PeerInbox;
    readonly askVersion?: AskVersion | undefined;
  }): Promise<Peers> {
    let peers: Peers | undefined;
    const network = await options.link.open(options.network, {
      admits: (key) => peers?.isKnownKey(key) ?? false,
      refusesProcess: (key, process) => peers?.releases.refusalOf(key, process),
      received: (from, frame) => peers?.onReceived(from, frame),
      connected: (key) => peers?.onConnected(key),
      disconnected: (key) => peers?.onDisconnected(key),
    });
    peers = new Peers(options, network);
    return peers;
  }

  private constructor(
    options: {
      readonly clock: Clock;
      readonly log: Log;
      readonly publicKey: string;
      readonly inbox: PeerInbox;
      readonly askVersion?: AskVersion | undefined;
    },
    network: PeerNetwork,
  ) {
    this.#clock = options.clock;
    this.#log = options.log;
    this.#inbox = options.inbox;
    this.#selfKey = options.publicKey;
    this.#network = network;
    this.#askVersion = options.askVersion;
    this.releases = new PeerReleases(options.clock);
  }

  get port(): number {
    return this.#network.port;
  }

  /** Replaces the set of peers. */
  setMembers(members: readonly Member[]): void {
    this.#members = members;
    const others = members.filter(({ publicKey }) => publicKey !== "" && publicKey !== this.#selfKey);
    this.#voterKeys = new Set(others.filter(({ role }) => role !== "learner").map(({ publicKey }) => publicKey));
    this.#witnessKeys = new Set(others.filter(({ role }) => role === "witness").map(({ publicKey }) => publicKey));
    this.#keysById.clear();
    this.#idsByKey.clear();
    for (const { id, publicKey } of others) {
      this.#keysById.set(id, publicKey);
      this.#idsByKey.set(publicKey, id);
      if (!this.#connectionCounts.has(publicKey) && !this.#disconnectedPeers.has(publicKey))
        this.#disconnectedPeers.set(publicKey, { sinceMs: this.#clock.monotonicMs(), wasEverConnected: false });
    }
    this.#network.setPeers(
      others.map(({ publicKey, peerAddresses, name }) => ({ publicKey, addresses: peerAddresses, name })),
    );
  }

  isKnownKey(publicKey: string): boolean {
    return this.#idsByKey.has(publicKey);
  }

  async #closeIfTooOld(publicKey: string): Promise<void> {
    const member = this.#members.find((one) => one.publicKey === publicKey);
    const askVersion = this.#askVersion;
    if (member === undefined || askVersion === undefined) return;
    if (!(await this.releases.ask(publicKey, () => askVersion(member)))) return;
    const version = this.releases.refusedVersionOf(publicKey);
    this.#log.warn("refused a member that is too old", { member: member.name, version });
    // The network judges its connections again.
    this.setMembers(this.#members);
  }

  send(message: Message): boolean {
    return this.sendFrame(message.to, { kind: "raft", message });
  }

  /** Returns false and drops the frame if the peer is not connected or its send queue is full. */
  sendFrame(to: bigint, frame: PeerFrame): boolean {
    const key = this.#keysById.get(to);
    return key !== undefined && this.#network.send(key, encodeFrame(frame));
  }

  connections(): MemberConnection[] {
    const status = this.#network.status();
    return [...this.#keysById].map(([id, key]) => {
      const peerStatus = status.find(({ publicKey }) => publicKey === key);
      const { connected = false, address, roundTripMs, rejectsUsAsClone, clone } = peerStatus ?? {};
      const disconnection = connected ? undefined : this.#disconnectedPeers.get(key);
      const missing = disconnection && {
        forMs: this.#clock.monotonicMs() - disconnection.sinceMs,
        wasEverConnected: disconnection.wasEverConnected,
      };
      const refusedVersion = connected ? undefined : this.releases.refusedVersionOf(key);
      return {
        id,
        connected,
        address,
        roundTripMs,
        missing,
        ...(rejectsUsAsClone && { rejectsUsAsClone }),
        ...(clone && { clone }),
        ...(refusedVersion && { refusedVersion }),
      };
    });
  }

  /**
   * Whether a majority of the other voters reject this member, and no peer accepts it. Rejection by a minority proves
   * nothing, because those voters may not yet have applied the log entry that added this member.
   */
  get isRejectedByPeers(): boolean {
    const members = this.#network.status().filter(({ publicKey }) => this.#idsByKey.has(publicKey));
    // `rejectsUsAsClone` means that another process is already connected to the peer with this member's key.
    const rejectingVoters = members.filter(
      ({ publicKey, deniedAdmission, rejectsUsAsClone }) =>
        (deniedAdmission || rejectsUsAsClone) && this.#voterKeys.has(publicKey),
    );
    return (
      rejectingVoters.length > this.#voterKeys.size / 2 &&
      !members.some(({ connected, rejectsUsAsClone }) => connected && !rejectsUsAsClone)
    );
  }

  /** Sends a request to a member. Throws Unavailable on a timeout, in which case the outcome is unknown. */
  call(to: bigint, call: PeerRequest, timeoutMs: number): Promise<PeerResponse> {
    const number = this.#nextCallNumber++;
    const { promise, resolve, reject } = Promise.withResolvers<PeerResponse>();
    const timer = this.#clock.schedule(timeoutMs, () => {
      this.#pendingCalls.delete(number);
      reject(new StoreError("Unavailable", `Member ${to} did not respond within ${timeoutMs} ms`));
    });
    this.#pendingCalls.set(number, { to, resolve, reject, timer });
    if (!this.sendFrame(to, { kind: "call", number, call }))
      this.#takePendingCall(number)?.reject(unreachableError(to));
    return promise;
  }

  #takePendingCall(number: number): PendingCall | undefined {
    const pendingCall = this.#pendingCalls.get(number);
    this.#pendingCalls.delete(number);
    pendingCall?.timer.cancel();
    return pendingCall;
  }

  onReceived(from: string, bytes: Uint8Array): void {
    let frame: PeerFrame;
    try {
      frame = decodeFrame(bytes);
    } catch (error) {
      this.#log.warn("ignoring an unreadable message from a peer", { peer: from, error: describeError(error) });
      return;
    }
    if (this.#witnessKeys.has(from) && !isAllowedFromWitness(frame)) {
      this.#log.warn("ignoring a message that a witness is not allowed to send", {
        peer: from,
        kind: frame.kind === "raft" ? frame.message.type : frame.kind,
      });
      return;
    }
    if (frame.kind === "call") {
      void this.#dispatch(from, frame.number, frame.call);
      return;
    }
    if (frame.kind === "raft" && !this.#acceptSenderId(from, frame.message.from)) return;
    const id = this.#idsByKey.get(from);
    if (id === undefined) return;
    // Ignore a witness's response if the call was sent to a different member.
    if (frame.kind === "answer" && this.#witnessKeys.has(from) && this.#pendingCalls.get(frame.number)?.to !== id)
      return;
    if (frame.kind === "answer") this.#takePendingCall(frame.number)?.resolve(frame.answer);
    else if (frame.kind !== "raft") this.#inbox.frame(id, frame);
    else this.#inbox.raft(frame.message);
  }

  /**
   * Checks that the sender may use this member ID, and records the ID for its key. An unknown ID is accepted from a
   * known key: the sender may have rejoined under a new ID, and this member may not have applied that change yet.
   * Another member's ID is never accepted.
   */
  #acceptSenderId(key: string, id: bigint): boolean {
    const ownerKey = this.#keysById.get(id);
    if (ownerKey !== undefined && ownerKey !== key) return false;
    if (ownerKey === undefined) {
      if (!this.#idsByKey.has(key)) return false;
      this.#keysById.set(id, key);
    }
    this.#idsByKey.set(key, id);
    return true;
  }

  /**
   * Handles a call. If the peer has reconnected meanwhile, drops the response, because the peer may have restarted and
   * reused the call number.
   */
  async #dispatch(from: string, number: number, call: PeerRequest): Promise<void> {
    const connectionCount = this.#connectionCounts.get(from);
    let response: PeerResponse;
    try {
      response = await this.#inbox.call(from, call);
    } catch (error) {
      const cause = error instanceof StoreError ? error : new StoreError("Unavailable", describeError(error));
      response = { type: "error", error: cause };
    }
    if (this.#connectionCounts.get(from) === connectionCount)
      this.#network.send(from, encodeFrame({ kind: "answer", number, answer: response }));
  }

  onConnected(publicKey: string): void {
    this.#connectionCounts.set(publicKey, (this.#connectionCounts.get(publicKey) ?? 0) + 1);
    this.#disconnectedPeers.delete(publicKey);
    const id = this.#idsByKey.get(publicKey);
    if (id !== undefined) this.#inbox.onConnected(id);
    void this.#closeIfTooOld(publicKey);
  }

  onDisconnected(publicKey: string): void {
    this.releases.stopAsking(publicKey);
    this.#disconnectedPeers.set(publicKey, { sinceMs: this.#clock.monotonicMs(), wasEverConnected: true });
    const id = this.#idsByKey.get(publicKey);
    if (id === undefined) return;
    for (const [number, { to }] of [...this.#pendingCalls])
      if (to === id) this.#takePendingCall(number)?.reject(unreachableError(id));
    this.#inbox.onDisconnected(id);
  }

  async close(): Promise<void> {
    this.releases.close();
    for (const number of [...this.#pendingCalls.keys()])
      this.#takePendingCall(number)?.reject(new StoreError("Unavailable", "The store is closed"));
    await this.#network.close();
  }
}
