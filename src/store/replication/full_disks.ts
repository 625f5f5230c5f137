import type { ConfState, MemberId } from "../../raft/types.ts";
import type { PeerFrame } from "./peer_message.ts";

/**
 * A member's disk status. Its `state` is one of:
 * - "room": the disk has free space.
 * - "full": there is no space for the next WAL segment.
 * - "behind": there is no space for replicated entries either, so the member is falling behind the leader.
 */
type DiskStatus = Extract<PeerFrame, { readonly kind: "disk" }>;

/**
 * Tracks which members have reported a full disk. With this information, error messages can list the full disks, and a
 * write can be rejected immediately if too few members have the space to commit it.
 */
export class FullDisks {
  readonly #self: MemberId;
  readonly #send: (to: MemberId, frame: PeerFrame) => boolean;
  readonly #statuses = new Map<MemberId, DiskStatus>();

  constructor(self: MemberId, send: (to: MemberId, frame: PeerFrame) => boolean) {
    this.#self = self;
    this.#send = send;
  }

  /** Records this member's status, and sends it to the others if it changed. Returns whether it changed. */
  announce(state: DiskStatus["state"], directory: string, others: Iterable<MemberId>): boolean {
    if ((this.#statuses.get(this.#self)?.state ?? "room") === state) return false;
    const status: DiskStatus = { kind: "disk", state, directory };
    this.receive(this.#self, status);
    for (const id of others) this.#send(id, status);
    return true;
  }

  /** Resends this member's status to a peer that has connected and may have missed it. */
  onPeerConnected(id: MemberId): void {
    const ownStatus = this.#statuses.get(this.#self);
    if (ownStatus !== undefined) this.#send(id, ownStatus);
  }

  receive(from: MemberId, status: DiskStatus): void {
    if (status.state === "room") this.#statuses.delete(from);
    else this.#statuses.set(from, status);
  }

  /** Forgets a disconnected member's status, because the member may have space again when it reconnects. */
  onPeerDisconnected(id: MemberId): void {
    this.#statuses.delete(id);
  }

  /** The members with a full disk, each with the directory that needs space. */
  list(): ReadonlyMap<MemberId, string> {
    return new Map([...this.#statuses].map(([id, { directory }]) => [id, directory]));
  }

  /** Returns the voters whose full disks prevent a quorum. Returns an empty list if writes can still commit. */
  votersBlockingQuorum({ voters }: ConfState): readonly MemberId[] {
    const blockedVoters = voters.filter((id) => this.#statuses.get(id)?.state === "behind");
    return voters.length - blockedVoters.length > voters.length / 2 ? [] : blockedVoters;
  }
}
