import { type Clock, sleep } from "../../env/clock.ts";
import type { Random } from "../../env/random.ts";
import type { Member, MemberDetails, NewMember } from "../cluster.ts";
import type { Command } from "../replication/command.ts";
import type { PeerResponse } from "../replication/peer_message.ts";
import { type LeaderRequest, type Replica, randomId } from "../replication/replica.ts";
import { StoreError } from "../store.ts";
import type { RenameGuard } from "./peer_discovery.ts";

/** The maximum number of entries by which a learner may lag when it is promoted. */
const maxLagEntries = 1000;
/**
 * How long to retry a rejected membership change. The leader may reject a change until it has heard from the witness (a
 * voter without data). The leader contacts the witness only once per election timeout, so this value is slightly longer
 * than that timeout.
 */
const retryTimeoutMs = 2000;

export interface MemberChangesOptions {
  readonly replica: Replica;
  readonly clock: Clock;
  readonly random: Random;
  /** Wraps the write that renames a member, and may reject the new name. */
  readonly guardRename?: RenameGuard | undefined;
}

/** Returns the client URLs to store for a member. A witness has none, because it serves no clients. */
const clientUrlsToStore = ({ role }: Member, urls: readonly string[]) => (role === "witness" ? [] : urls);

/** Proposes membership changes, and validates them on the leader. `ClusterStore` documents the guarantees. */
export class MemberChanges {
  readonly #options: MemberChangesOptions;
  readonly #replica: Replica;

  constructor(options: MemberChangesOptions) {
    this.#options = options;
    this.#replica = options.replica;
  }

  async add(member: NewMember): Promise<Member> {
    if (member.publicKey === "") throw new StoreError("InvalidArgument", "A member needs a public key");
    // Open the peer port first, so that a port conflict is reported to the caller before the membership changes.
    await this.#replica.openPeers();
    await this.#replica.readBarrier();
    const { members } = this.#replica.state;
    const existing = members.byPublicKey(member.publicKey);
    if (existing !== undefined) return this.#replaceExisting(existing, member);
    const newMember = { ...member, id: randomId(this.#options.random) };
    try {
      await this.#replica.propose({ type: "memberAdd", member: newMember });
    } catch (error) {
      // A concurrent request may have added the same key.
      const concurrentlyAdded = members.byPublicKey(member.publicKey);
      if (concurrentlyAdded === undefined) throw error;
      return this.#replaceExisting(concurrentlyAdded, member);
    }
    return newMember;
  }

  #replaceExisting(existing: Member, member: NewMember): Promise<Member> {
    return existing.role === "witness" ? this.#replaceWitness(existing, member) : this.#replace(existing, member);
  }

  /**
   * Replaces a witness in two steps: remove, then add. A single step would be unsafe, because the old witness may still
   * be running. A majority with the old witness and a majority with the new witness might then have no member in
   * common. If the second step fails, the caller retries.
   */
  async #replaceWitness(old: Member, member: NewMember): Promise<Member> {
    if (member.role !== "witness")
      throw new StoreError(
        "InvalidArgument",
        `Cannot change member ${old.id} from a witness to a ${member.role}: remove it first`,
      );
    try {
      await this.#replica.propose({ type: "memberRemove", id: old.id });
    } catch (error) {
      if (!(error instanceof StoreError) || error.code !== "InvalidArgument") throw error;
      throw new StoreError("Unavailable", error.message, { cause: error });
    }
    const replacement = { ...member, id: randomId(this.#options.random) };
    await this.#replica.propose({ type: "memberAdd", member: replacement });
    return replacement;
  }

  async #replace(old: Member, member: NewMember): Promise<Member> {
    const replacement = { ...member, id: randomId(this.#options.random) };
    await this.#replica.propose({ type: "memberReplace", id: old.id, member: replacement });
    return replacement;
  }

  async promote(id: bigint): Promise<void> {
    const isLearner = () => this.#replica.state.members.get(id)?.role === "learner";
    await this.#proposeWithRetry({ type: "memberPromote", id }, isLearner);
  }

  async remove(id: bigint): Promise<void> {
    if (id === this.#replica.memberId && !this.#replica.isLeader) {
      await this.#replica.callLeader({ type: "leave", id });
      return;
    }
    await this.#remove(id);
  }

  #remove(id: bigint): Promise<void> {
    return this.#proposeWithRetry({ type: "memberRemove", id }, () => this.#isOneOfSeveralMembers(id));
  }

  /**
   * Proposes a change. If the leader rejects it, retries for a short time while `shouldRetry` returns true. A new or
   * recently stalled leader has not heard from every member yet, so it rejects changes that it would allow a moment
   * later.
   */
  async #proposeWithRetry(command: Command, shouldRetry: () => boolean): Promise<void> {
    const { clock } = this.#options;
    const deadlineMs = clock.monotonicMs() + retryTimeoutMs;
    while (true) {
      try {
        await this.#replica.propose(command);
        return;
      } catch (error) {
        const isRejected = error instanceof StoreError && error.code === "InvalidArgument";
        if (!isRejected || !shouldRetry() || clock.monotonicMs() >= deadlineMs) throw error;
        await sleep(clock, 100);
      }
    }
  }

  #isOneOfSeveralMembers(id: bigint): boolean {
    const members = this.#replica.state.members.list();
    return members.length > 1 && members.some((member) => member.id === id);
  }

  async update(id: bigint, change: Partial<MemberDetails>): Promise<void> {
    await this.#replica.readBarrier();
    const member = this.#replica.state.members.get(id);
    if (member === undefined) throw new StoreError("InvalidArgument", `Cannot update member ${id}: no such member`);
    await this.#update(member, { ...member, ...change });
  }

  /**
   * Updates a member's addresses, then its name. The addresses are updated even if the new name is rejected, because
   * the other members must still be able to reach this member.
   */
  async #update(current: Member, { name, peerAddresses, clientUrls }: MemberDetails): Promise<void> {
    const { guardRename = (_renamed, write) => write() } = this.#options;
    const write = async (member: Member) => void (await this.#replica.propose({ type: "memberUpdate", member }));
    const withNewAddresses = { ...current, peerAddresses, clientUrls: clientUrlsToStore(current, clientUrls) };
    const addressesOf = (member: Member) => JSON.stringify([member.peerAddresses, member.clientUrls]);
    if (addressesOf(withNewAddresses) !== addressesOf(current)) await write(withNewAddresses);
    if (name !== current.name)
      await guardRename({ ...withNewAddresses, name }, () => write({ ...withNewAddresses, name }));
  }

  // Leader-only requests

  /** Handles a membership request from another member. */
  async handleRequest(
    publicKey: string,
    call: Extract<LeaderRequest, { readonly type: "leave" | "rejoin" | "update" }>,
  ): Promise<PeerResponse> {
    switch (call.type) {
      case "leave":
        // The request may be a retry, if the previous leader removed the member but could not respond.
        if (this.#replica.state.members.get(call.id) !== undefined) await this.#remove(call.id);
        return { type: "done" };
      case "rejoin":
        return this.#rejoinMember(publicKey, call.member);
      case "update":
        return this.#updateRequestingMember(publicKey, call.member);
    }
  }

  /**
   * Re-adds a member that lost its data. The member gets a new ID, because it no longer has a record of the votes and
   * acknowledgements that it sent under the old ID.
   */
  async #rejoinMember(publicKey: string, member: Member): Promise<PeerResponse> {
    const { members } = this.#replica.state;
    const old = members.byPublicKey(publicKey);
    if (old === undefined)
      throw new StoreError("InvalidArgument", "There is no member with this key: join with a token");
    const role = old.role === "witness" ? "witness" : "learner";
    // The name is kept. Renaming takes a separate update.
    const details = {
      name: old.name,
      peerAddresses: member.peerAddresses,
      clientUrls: clientUrlsToStore(old, member.clientUrls),
    };
    const { id: memberId } = await this.#replace(old, { ...details, publicKey, role });
    // The "place" response tells the member its new ID and its peers.
    return { type: "place", clusterId: this.#replica.clusterId, memberId, members: members.list() };
  }

  async #updateRequestingMember(publicKey: string, details: MemberDetails): Promise<PeerResponse> {
    const current = this.#replica.state.members.byPublicKey(publicKey);
    if (current === undefined) throw new StoreError("InvalidArgument", "There is no member with this key");
    await this.#update(current, details);
    return { type: "done" };
  }

  /**
   * Checks on the leader that a change is safe to propose. Throws InvalidArgument, or Unavailable if the caller should
   * wait and retry.
   */
  checkSafeToPropose(command: Command): void {
    const { raft, state } = this.#replica;
    const lagOf = (id: bigint): number | undefined => {
      const progress = raft.progressOf(id);
      return progress === undefined ? undefined : raft.log.lastIndex - progress.match;
    };
    if (command.type === "memberPromote") {
      const lag = lagOf(command.id);
      if (lag === undefined || state.members.get(command.id)?.role !== "learner")
        throw new StoreError(
          "InvalidArgument",
          `Cannot promote member ${state.members.nameOf(command.id)}: it is not a learner`,
        );
      // An unresponsive voter would raise the quorum size without helping to reach it.
      if (!raft.isResponsive(command.id))
        throw new StoreError(
          "InvalidArgument",
          `Cannot promote member ${state.members.nameOf(command.id)}: it is not responding. Start it, then try again`,
        );
      if (lag > maxLagEntries)
        throw new StoreError(
          "InvalidArgument",
          `Cannot promote member ${state.members.nameOf(command.id)}: it has not caught up yet and is ${lag} entries behind. Try again`,
        );
    } else if (command.type === "memberRemove" || command.type === "memberReplace") {
      const role = state.members.get(command.id)?.role;
      // Removing a learner is always safe. An unknown member is reported when the entry is applied.
      if (role === undefined || role === "learner") return;
      const remainingVoters = state.members.list().filter(({ id, role }) => id !== command.id && role !== "learner");
      // Skip the check for the last voter. Its removal is rejected later, when the log entry is applied.
      if (remainingVoters.length === 0) return;
      const responsiveVoters = remainingVoters.filter(({ id }) => raft.isResponsive(id));
      if (responsiveVoters.length < Math.floor(remainingVoters.length / 2) + 1)
        throw new StoreError(
          // For a replacement, use Unavailable, so that the rejoining member retries.
          command.type === "memberReplace" ? "Unavailable" : "InvalidArgument",
          `Cannot remove member ${state.members.nameOf(command.id)}: only ${responsiveVoters.length} of the ${remainingVoters.length} remaining members can be reached, which is not a quorum. Start the others first`,
        );
      // In a cluster with a witness, the member to remove may be the only one with up-to-date data. Removing it would
      // block writes until another member caught up.
      const dataMembers = remainingVoters.filter(({ role }) => role === "voter");
      if (dataMembers.length > 0 && dataMembers.every(({ id }) => (lagOf(id) ?? 0) > maxLagEntries))
        throw new StoreError(
          command.type === "memberReplace" ? "Unavailable" : "InvalidArgument",
          `Cannot remove member ${state.members.nameOf(command.id)}: none of the remaining members with data has caught up yet. Try again`,
        );
    }
  }
}
