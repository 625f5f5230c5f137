import { type Clock, sleep } from "../../env/clock.ts";
import type { Disk } from "../../env/disk.ts";
import { describeError, type Log } from "../../env/log.ts";
import type { PeerLink } from "../../env/peer_link.ts";
import type { KeyPair } from "../../env/pki.ts";
import type { Member, MemberDetails } from "../cluster.ts";
import { type PeerInbox, Peers } from "../replication/peers.ts";
import { StoreError } from "../store.ts";
import type { WitnessRegisters } from "../witness/register.ts";
import { writeMembersFile } from "./members_file.ts";

/** What a member says of itself, and how it speaks with the others. */
export interface ClusterOptions {
  readonly link: PeerLink;
  readonly listen: { readonly address: string; readonly port: number } | undefined;
  readonly identity: KeyPair;
  /** Of `identity`: SHA-256 of the subject public key info, base64. */
  readonly publicKey: string;
  readonly self: MemberDetails;
  /** For a witness without a process (`registerMember`): the same place on all members with data. */
  readonly witness?: WitnessRegisters;
  /** Absent: a member may take any name. */
  readonly guardRename?: RenameGuard;
}

/** Calls `write` if the member may have the name in `renamed`. Otherwise rejects with InvalidArgument. */
export type RenameGuard = (renamed: Member, write: () => Promise<void>) => Promise<void>;

export interface PeerDiscoveryOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly log: Log;
  readonly directory: string;
  readonly clusterId: bigint;
  readonly cluster: ClusterOptions | undefined;
  readonly inbox: PeerInbox;
  /** As this member has applied them, and up to which entry. */
  readonly state: () => { readonly members: readonly Member[]; readonly index: number };
  readonly isStopped: () => boolean;
  /** It can be spoken with them from now on. */
  readonly opened: () => void;
}

/** How long a port that is taken is waited for. */
const openAgainMs = 1000;
/** How long a member that was removed may still be spoken to. */
const farewellMs = 1000;

/** Whom a member knows: from when on it listens to them, what it tells them of each other, and what it notes for a bad day. */
export class PeerDiscovery {
  readonly #options: PeerDiscoveryOptions;
  #peers: Peers | undefined;
  #opening: Promise<Peers> | undefined;
  /** Who they were said to be, until the state says so itself. */
  #told: readonly Member[] = [];
  /** What another member has said that they are, as of a later entry than this one has applied. */
  #heard: { readonly members: readonly Member[]; readonly index: number } = { members: [], index: 0 };
  #isCaughtUp = false;
  /** The one that is told who the members are; also for a moment after it was removed. */
  #witness: Member | undefined;
  /** The state's members before its last change; and those that were removed a moment ago. */
  #before: readonly Member[] = [];
  #leaving: readonly Member[] = [];
  #noting: Promise<void> = Promise.resolve();

  constructor(options: PeerDiscoveryOptions) {
    this.#options = options;
  }

  /** undefined: this member speaks with nobody yet. */
  get peers(): Peers | undefined {
    return this.#peers;
  }

  get isOpening(): boolean {
    return this.#opening !== undefined;
  }

  /** What is known of them when the state does not say. */
  wereSaid(members: readonly Member[]): void {
    this.#told = members;
  }

  /** A store of one member listens to nobody. Rejects when the port is taken. */
  async open(): Promise<void> {
    const { cluster, clock, log, clusterId, inbox, isStopped, opened } = this.#options;
    if (cluster === undefined)
      throw new StoreError("InvalidArgument", "This store is configured for a single member and has no peer network");
    this.#opening ??= Peers.open({
      clock,
      log,
      link: cluster.link,
      network: { listen: cluster.listen, identity: cluster.identity, clusterId: () => clusterId },
      publicKey: cluster.publicKey,
      witness: cluster.witness,
      inbox,
    });
    try {
      this.#peers = await this.#opening;
    } catch (error) {
      this.#opening = undefined;
      throw new StoreError("Unavailable", "Cannot listen for the other members", { cause: error });
    }
    if (isStopped()) return this.#peers.close();
    this.#peers.setMembers(this.#known());
    opened();
  }

  /** The log says that there are others, and the snapshot before it did not: a start cannot be refused any more. */
  async openLater(): Promise<void> {
    const { cluster, clock, log, isStopped } = this.#options;
    while (cluster !== undefined && this.#peers === undefined && !isStopped()) {
      try {
        await this.open();
      } catch (error) {
        log.error("cannot reach the other members; retrying", { error: describeError(error) });
        await sleep(clock, openAgainMs);
      }
    }
  }

  /** Who the state says they are; and, while it is old, who they were said to be, which must not hide what the state says. */
  #known(): readonly Member[] {
    const { members, index } = this.#options.state();
    const heard = this.#heard.index > index ? this.#heard.members : [];
    const keys = new Set(members.map(({ publicKey }) => publicKey));
    const ids = new Set(members.map(({ id }) => id));
    const others = [...this.#told, ...heard, ...this.#leaving, ...(this.#witness === undefined ? [] : [this.#witness])];
    return [...members, ...others.filter(({ id, publicKey }) => !ids.has(id) && !keys.has(publicKey))];
  }

  /** The state is no older than what was acknowledged before the start: from now on it alone says who the members are. */
  caughtUp(): void {
    this.#isCaughtUp = true;
    this.#told = [];
    this.#before = this.#options.state().members;
    this.#peers?.setMembers(this.#known());
    this.notifyWitness();
    this.#note();
  }

  /** The state's members are others now, or say other things of themselves. */
  changed(): void {
    this.#bidFarewell();
    this.notifyWitness();
    this.#peers?.setMembers(this.#known());
    for (const { id, role } of this.#options.state().members) if (role !== "witness") this.tell(id);
    this.#note();
  }

  /**
   * A member that was away may not know who leads now, and would not let it in: it hears of the newcomers from those that it knows, also when
   * they have just started themselves. The index says which word is newer. Not a witness: it may have forgotten what it heard last, and take an
   * old list for its removal (`notifyWitness`).
   */
  tell(id: bigint): void {
    const role = this.#known().find((member) => member.id === id)?.role;
    if (role === undefined || role === "witness") return;
    this.#peers?.sendFrame(id, { kind: "members", ...this.#options.state() });
  }

  /** The other side of `tell`. */
  heard(members: readonly Member[], index: number): void {
    if (index <= Math.max(this.#heard.index, this.#options.state().index)) return;
    this.#heard = { members, index };
    this.#peers?.setMembers(this.#known());
  }

  /** Who is removed may have asked for it itself, and is told that it was done. */
  #bidFarewell(): void {
    const { clock, isStopped, state } = this.#options;
    const { members } = state();
    const leaving = this.#before.filter(({ id, role }) => role !== "witness" && !members.some((now) => now.id === id));
    this.#before = members;
    if (leaving.length === 0) return;
    this.#leaving = [...this.#leaving, ...leaving];
    clock.schedule(farewellMs, () => {
      this.#leaving = this.#leaving.filter((member) => !leaving.includes(member));
      if (!isStopped()) this.#peers?.setMembers(this.#known());
    });
  }

  /** It reads no log, and must know whom to let in and where to call. One that was removed hears of it before it is let go. */
  notifyWitness(): void {
    if (!this.#isCaughtUp || this.#peers === undefined) return;
    const { members, index } = this.#options.state();
    const told = this.#witness;
    this.#witness = members.find(({ role }) => role === "witness") ?? told;
    if (this.#witness === undefined) return;
    this.#peers.sendFrame(this.#witness.id, { kind: "members", index, members });
    if (members.some(({ role }) => role === "witness")) return;
    this.#options.clock.schedule(farewellMs, () => {
      if (this.#witness === told) this.#witness = undefined;
      if (!this.#options.isStopped()) this.#peers?.setMembers(this.#known());
    });
  }

  /** Not in the way of anything: a hint for a start with damaged files. */
  #note(): void {
    const { members } = this.#options.state();
    if (this.#isCaughtUp) void this.#write(members);
  }

  /** For a member that will have to ask for its place: all of whom it knows, also what the state does not say yet. */
  noteKnown(): Promise<void> {
    return this.#write(this.#known());
  }

  #write(members: readonly Member[]): Promise<void> {
    const { disk, directory, clusterId, log } = this.#options;
    if (members.length < 2) return this.#noting;
    this.#noting = this.#noting
      .then(() => writeMembersFile(disk, directory, { clusterId, members }))
      .catch((error: unknown) => log.debug("cannot save the member list", { error: describeError(error) }));
    return this.#noting;
  }

  /** What was noted is on the disk. */
  noted(): Promise<void> {
    return this.#noting;
  }
}
