import { type Clock, sleep } from "../../env/clock.ts";
import type { Random } from "../../env/random.ts";
import type { Member, MemberDetails, NewMember } from "../cluster.ts";
import type { Command } from "../replication/command.ts";
import type { PeerResponse } from "../replication/peer_message.ts";
import { type LeaderRequest, type Replica, randomId } from "../replication/replica.ts";
import { StoreError } from "../store.ts";
import { registerKey } from "../witness/register.ts";
import type { RenameGuard } from "./peer_discovery.ts";

/** How far behind a learner may be when it gets its vote, in entries. */
const mayLagEntries = 1000;
/** Somewhat more than an election time-out: a witness is asked once in that time. */
const responseTimeoutMs = 2000;

export interface MemberChangesOptions {
  readonly replica: Replica;
  readonly clock: Clock;
  readonly random: Random;
  /** There is a place for a witness without a process. */
  readonly hasRegister: boolean;
  readonly guardRename?: RenameGuard | undefined;
}

/** A witness serves no clients. */
const urlsOf = ({ role }: Member, urls: readonly string[]) => (role === "witness" ? [] : urls);

/** How the members change: on whose wish, by which proposals, and what the leader allows. `ClusterStore` has the promises. */
export class MemberChanges {
  readonly #options: MemberChangesOptions;
  readonly #replica: Replica;

  constructor(options: MemberChangesOptions) {
    this.#options = options;
    this.#replica = options.replica;
  }

  async add(member: NewMember): Promise<Member> {
    if (member.publicKey === "") throw new StoreError("InvalidArgument", "A member needs a public key");
    if (member.publicKey === registerKey && !this.#options.hasRegister)
      throw new StoreError(
        "InvalidArgument",
        "Cannot add a register-backed witness: this member has no register configured",
      );
    // Before anything is promised: a port that is taken is told to who asks.
    await this.#replica.openPeers();
    await this.#replica.readBarrier();
    const { members } = this.#replica.state;
    const present = members.byPublicKey(member.publicKey);
    if (present !== undefined) return this.#addAgain(present, member);
    const added = { ...member, id: randomId(this.#options.random) };
    try {
      await this.#replica.propose({ type: "memberAdd", member: added });
    } catch (error) {
      // Somebody else has added it meanwhile.
      const same = members.byPublicKey(member.publicKey);
      if (same === undefined) throw error;
      return this.#addAgain(same, member);
    }
    return added;
  }

  #addAgain(present: Member, member: NewMember): Promise<Member> {
    return present.role === "witness" ? this.#changeWitness(present, member) : this.#replace(present, member);
  }

  /**
   * In two steps, for the old one may still be there: of its majorities and those of the new one some share nobody. Should the second step not
   * come about, who asked asks again.
   */
  async #changeWitness(old: Member, member: NewMember): Promise<Member> {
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
    const fresh = { ...member, id: randomId(this.#options.random) };
    await this.#replica.propose({ type: "memberAdd", member: fresh });
    return fresh;
  }

  async #replace(old: Member, member: NewMember): Promise<Member> {
    const fresh = { ...member, id: randomId(this.#options.random) };
    await this.#replica.propose({ type: "memberReplace", id: old.id, member: fresh });
    return fresh;
  }

  async promote(id: bigint): Promise<void> {
    const isLearner = () => this.#replica.state.members.get(id)?.role === "learner";
    await this.#proposeOnceHeard({ type: "memberPromote", id }, isLearner);
  }

  async remove(id: bigint): Promise<void> {
    if (id === this.#replica.memberId && !this.#replica.isLeader) {
      await this.#replica.callLeader({ type: "leave", id });
      return;
    }
    await this.#remove(id);
  }

  #remove(id: bigint): Promise<void> {
    return this.#proposeOnceHeard({ type: "memberRemove", id }, () => this.#isOneOfMore(id));
  }

  /**
   * A leader that is new, or has just woken, has not heard from everybody yet, and refuses what it would allow a moment later: that is waited for,
   * while it `mayChange`.
   */
  async #proposeOnceHeard(command: Command, mayChange: () => boolean): Promise<void> {
    const { clock } = this.#options;
    const deadlineMs = clock.monotonicMs() + responseTimeoutMs;
    while (true) {
      try {
        await this.#replica.propose(command);
        return;
      } catch (error) {
        const isRefused = error instanceof StoreError && error.code === "InvalidArgument";
        if (!isRefused || !mayChange() || clock.monotonicMs() >= deadlineMs) throw error;
        await sleep(clock, 100);
      }
    }
  }

  #isOneOfMore(id: bigint): boolean {
    const members = this.#replica.state.members.list();
    return members.length > 1 && members.some((member) => member.id === id);
  }

  async update(id: bigint, change: Partial<MemberDetails>): Promise<void> {
    await this.#replica.readBarrier();
    const member = this.#replica.state.members.get(id);
    if (member === undefined) throw new StoreError("InvalidArgument", `Cannot update member ${id}: no such member`);
    await this.#update(member, { ...member, ...change });
  }

  /** The addresses change even if the name is rejected, because the others must still reach the member. */
  async #update(known: Member, { name, peerAddresses, clientUrls }: MemberDetails): Promise<void> {
    const { guardRename = (_renamed, write) => write() } = this.#options;
    const write = async (member: Member) => void (await this.#replica.propose({ type: "memberUpdate", member }));
    const moved = { ...known, peerAddresses, clientUrls: urlsOf(known, clientUrls) };
    const addressesOf = (member: Member) => JSON.stringify([member.peerAddresses, member.clientUrls]);
    if (addressesOf(moved) !== addressesOf(known)) await write(moved);
    if (name !== known.name) await guardRename({ ...moved, name }, () => write({ ...moved, name }));
  }

  // As the leader

  /** What another member asks of its leader. */
  async carryOut(
    publicKey: string,
    call: Extract<LeaderRequest, { readonly type: "leave" | "rejoin" | "update" }>,
  ): Promise<PeerResponse> {
    switch (call.type) {
      case "leave":
        // It asks again when the leader that has let it go could not say so any more.
        if (this.#replica.state.members.get(call.id) !== undefined) await this.#remove(call.id);
        return { type: "done" };
      case "rejoin":
        return this.#readdMember(publicKey, call.member);
      case "update":
        return this.#updateCaller(publicKey, call.member);
    }
  }

  /** A member without its data must not vote under its old number: it may have promised what it has forgotten. */
  async #readdMember(publicKey: string, member: Member): Promise<PeerResponse> {
    const { members } = this.#replica.state;
    const old = members.byPublicKey(publicKey);
    if (old === undefined)
      throw new StoreError("InvalidArgument", "There is no member with this key: join with a token");
    const role = old.role === "witness" ? "witness" : "learner";
    // It keeps its name. If it wants another, it asks for that afterwards.
    const details = { name: old.name, peerAddresses: member.peerAddresses, clientUrls: urlsOf(old, member.clientUrls) };
    const { id: memberId } = await this.#replace(old, { ...details, publicKey, role });
    return { type: "place", clusterId: this.#replica.clusterId, memberId, members: members.list() };
  }

  async #updateCaller(publicKey: string, details: MemberDetails): Promise<PeerResponse> {
    const known = this.#replica.state.members.byPublicKey(publicKey);
    if (known === undefined) throw new StoreError("InvalidArgument", "There is no member with this key");
    await this.#update(known, details);
    return { type: "done" };
  }

  /** May it be proposed, as the leader sees the others now? Throws InvalidArgument, or Unavailable to who had better wait. */
  check(command: Command): void {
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
      // With its vote counted and not given, those that are left may be no quorum.
      if (!raft.answers(command.id))
        throw new StoreError(
          "InvalidArgument",
          `Cannot promote member ${state.members.nameOf(command.id)}: it is not responding. Start it, then try again`,
        );
      if (lag > mayLagEntries)
        throw new StoreError(
          "InvalidArgument",
          `Cannot promote member ${state.members.nameOf(command.id)}: it has not caught up yet and is ${lag} entries behind. Try again`,
        );
    } else if (command.type === "memberRemove" || command.type === "memberReplace") {
      const role = state.members.get(command.id)?.role;
      // There is none: that is said when it is applied.
      if (role === undefined || role === "learner") return;
      const rest = state.members.list().filter(({ id, role }) => id !== command.id && role !== "learner");
      // The last one: what is wrong with that is said when it is applied.
      if (rest.length === 0) return;
      const alive = rest.filter(({ id }) => raft.answers(id));
      if (alive.length < Math.floor(rest.length / 2) + 1)
        throw new StoreError(
          // Who asks for its place again waits.
          command.type === "memberReplace" ? "Unavailable" : "InvalidArgument",
          `Cannot remove member ${state.members.nameOf(command.id)}: only ${alive.length} of the ${rest.length} remaining members can be reached, which is not a quorum. Start the others first`,
        );
      // With a witness it may be alone in having the data: writes would wait until another one has it.
      const heirs = rest.filter(({ role }) => role === "voter");
      if (heirs.length > 0 && heirs.every(({ id }) => (lagOf(id) ?? 0) > mayLagEntries))
        throw new StoreError(
          command.type === "memberReplace" ? "Unavailable" : "InvalidArgument",
          `Cannot remove member ${state.members.nameOf(command.id)}: none of the remaining members with data has caught up yet. Try again`,
        );
    }
  }
}
