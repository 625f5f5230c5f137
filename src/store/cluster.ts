import type { Alarm } from "./mvcc/alarms.ts";
import type { Store } from "./store.ts";

/** A member of the store's Raft cluster. The member list is replicated to every member. */
export interface Member {
  /** The member's ID. IDs are never reused: a host that lost its log rejoins with a new one. */
  readonly id: bigint;
  /** The node's name; empty until the member has started. */
  readonly name: string;
  /**
   * The addresses where the member listens for peers, such as "192.0.2.7:2380". They are used only to reach the member.
   * Its public key is what identifies it.
   */
  readonly peerAddresses: readonly string[];
  /**
   * The API URL ("https://192.0.2.7:6443"), followed by the etcd URL if the member serves etcd clients
   * ("etcd://192.0.2.7:2379").
   */
  readonly clientUrls: readonly string[];
  /**
   * The base64 SHA-256 of the member's public key (its SubjectPublicKeyInfo). Any peer that holds the private key is
   * authenticated as this member, regardless of its address.
   */
  readonly publicKey: string;
  /** A learner receives all data but does not vote. A witness votes but stores no data. */
  readonly role: "voter" | "learner" | "witness";
}

/** The fields that a member reports about itself. */
export type MemberDetails = Pick<Member, "name" | "peerAddresses" | "clientUrls">;

/** Returns a member's API URL. Returns undefined for a witness, even if a version before 0.2.1 stored a URL for it. */
export function apiUrlOf({ role, clientUrls: [url] }: Member): string | undefined {
  return role !== "witness" && url?.startsWith("https://") ? url : undefined;
}

/** The URL scheme of a member's etcd client port, which uses TLS. */
export const etcdScheme = "etcd:";

export interface MemberConnection {
  readonly id: bigint;
  readonly connected: boolean;
  /** The remote address. */
  readonly address: string | undefined;
  readonly roundTripMs: number | undefined;
  /**
   * Set if the peer rejects this member as a duplicate, because another process has already connected to the peer with
   * this member's key.
   */
  readonly rejectsUsAsClone?: true;
  /**
   * Set if a second process tried to connect with this peer's key. Holds the second process's address, and the time
   * since its last connection was rejected.
   */
  readonly clone?: { readonly address: string; readonly agoMs: number };
  /** Set while the peer is refused because this version of it is too old. */
  readonly refusedVersion?: string;
  /**
   * Set while the peer is disconnected. `forMs` is the duration so far. `wasEverConnected` is false if the peer has not
   * connected since this member started.
   */
  readonly missing?: { readonly forMs: number; readonly wasEverConnected: boolean } | undefined;
}

/** The ID that the cluster has assigned to a joining member, and the member list at that time. */
export interface AssignedMembership {
  readonly clusterId: bigint;
  readonly memberId: bigint;
  readonly members: readonly Member[];
}

/** The input of `memberAdd`. The leader chooses the ID. */
export type NewMember = Omit<Member, "id" | "role"> & { readonly role: "learner" | "witness" };

/**
 * A Store that also offers the operations of etcd's Cluster and Maintenance services. Each membership change is a
 * single step (Raft thesis §4.1), and resolves when it is committed and applied locally. Any member accepts the call
 * and forwards it to the leader. After an Unavailable error the outcome is unknown: check `members()`.
 */
export interface ClusterStore extends Store {
  /** The member list as applied on this member. */
  members(): readonly Member[];
  /**
   * Whether this member appears to have been removed. That is the case if either:
   * - It has applied its own removal, and its key has not been added again under a new ID.
   * - Most other voters reject its connections. This can be temporary while those voters start.
   */
  appearsRemoved(): boolean;
  /** Whether this member has applied its own removal. Unlike `appearsRemoved`, this is final. */
  hasAppliedRemoval(): boolean;
  /** The current state of the connection to each other member. */
  connections(): readonly MemberConnection[];
  /** The members that report a full disk, each with the directory that needs space. */
  fullDisks(): ReadonlyMap<bigint, string>;
  /** Explains why there is no leader: which members are unreachable, for how long, and what to do. */
  noLeaderReason(): string;
  /**
   * Adds a member. If an existing member has the same key, that member is removed in the same step. This happens when a
   * host rejoins after losing its data: the host has forgotten its votes and acknowledgements, so its old ID must not
   * stay in the cluster. Replacing the old member also makes a join safe to retry.
   */
  memberAdd(member: NewMember): Promise<Member>;
  /** Promotes a learner to a voter. Fails with InvalidArgument if the member lags or is not a learner. */
  memberPromote(id: bigint): Promise<void>;
  /**
   * Removes a member. Fails with InvalidArgument for the last voter, or if the remaining members would lack a quorum.
   */
  memberRemove(id: bigint): Promise<void>;
  /** Updates a member's name, peer addresses or client URLs. */
  memberUpdate(id: bigint, change: Partial<MemberDetails>): Promise<void>;
  /** Sends a request to a witness member's `onCall` handler, and returns its response. */
  callWitness(id: bigint, request: Uint8Array, timeoutMs: number): Promise<Uint8Array>;
  /** Transfers leadership, and resolves when `to` is the leader. */
  moveLeader(to: bigint): Promise<void>;
  /**
   * CRC-32 of all uncompacted versions up to `revision` (0 means the latest). It is equal on all members that have
   * applied the same entries.
   */
  hashKv(revision: number): Promise<StateHash>;
  /** The active alarms as applied on this member, oldest first. A full disk on one member is not an alarm. */
  alarms(): readonly Alarm[];
  /**
   * Clears an alarm. Any member accepts the call, and clearing an inactive alarm succeeds. If the cause remains, the
   * alarm is raised again: NOSPACE immediately, and CORRUPT at the next corruption check.
   */
  clearAlarm(alarm: Alarm): Promise<void>;
  /** Streams the full state at one revision in the checksummed snapshot format (snapshot.ts), for a later restore. */
  backup(): AsyncIterable<Uint8Array>;
}

export interface StateHash {
  readonly hash: number;
  readonly revision: number;
  readonly compactRevision: number;
}
