import { type Clock, sleep } from "../../env/clock.ts";
import type { Disk } from "../../env/disk.ts";
import { describeError, type Log } from "../../env/log.ts";
import type { PeerLink } from "../../env/peer_link.ts";
import type { KeyPair } from "../../env/pki.ts";
import type { Member, MemberDetails } from "../cluster.ts";
import type { AskVersion } from "../replication/peers.ts";
import { type PeerInbox, Peers } from "../replication/peers.ts";
import { StoreError } from "../store.ts";
import { writeMembersFile } from "./members_file.ts";

/** A member's identity and its peer network settings. */
export interface ClusterOptions {
  readonly link: PeerLink;
  readonly listen: { readonly address: string; readonly port: number } | undefined;
  readonly identity: KeyPair;
  /** The base64 SHA-256 of the subject public key info of `identity`. */
  readonly publicKey: string;
  readonly self: MemberDetails;
  /** Checks whether a member may be renamed. If absent, any name is allowed. */
  readonly guardRename?: RenameGuard;
  /** This member's Wherry version, for the handshake. */
  readonly build?: string;
  /** Called for a peer of 0.6.0 or earlier, whose handshake has no version. If absent, such a peer is accepted. */
  readonly askVersion?: AskVersion;
}

/** Calls `write` if the member is allowed to use the name in `renamed`. Otherwise throws InvalidArgument. */
export type RenameGuard = (renamed: Member, write: () => Promise<void>) => Promise<void>;

export interface PeerDiscoveryOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly log: Log;
  readonly directory: string;
  readonly clusterId: bigint;
  readonly cluster: ClusterOptions | undefined;
  readonly inbox: PeerInbox;
  /** The member list as applied on this member, and the applied index. */
  readonly state: () => { readonly members: readonly Member[]; readonly index: number };
  readonly isStopped: () => boolean;
  /** Called when the peer network is open. */
  readonly onOpened: () => void;
}

/** The delay before another attempt to listen, such as after a port conflict. */
const listenRetryMs = 1000;
/** How long a removed member stays connected. */
const removalGraceMs = 1000;

/**
 * Tracks which peers this member accepts. It opens the peer network, sends the member list to peers, and saves the list
 * for use after data loss.
 */
export class PeerDiscovery {
  readonly #options: PeerDiscoveryOptions;
  #peers: Peers | undefined;
  #opening: Promise<Peers> | undefined;
  /**
   * The member list that was received when joining, or read from members.json. Used until this member has caught up
   * with the log.
   */
  #initialMembers: readonly Member[] = [];
  /** The newest member list received from a peer. Used while its index is ahead of the applied index. */
  #newestPeerList: { readonly members: readonly Member[]; readonly index: number } = { members: [], index: 0 };
  #isCaughtUp = false;
  /** The witness to which member lists are sent. It stays set briefly after the witness is removed. */
  #witness: Member | undefined;
  /** The member list before the last change. */
  #previousMembers: readonly Member[] = [];
  /** The members that were just removed. They stay connected for `removalGraceMs`. */
  #recentlyRemoved: readonly Member[] = [];
  #saving: Promise<void> = Promise.resolve();

  constructor(options: PeerDiscoveryOptions) {
    this.#options = options;
  }

  /** Undefined until the peer network is open. */
  get peers(): Peers | undefined {
    return this.#peers;
  }

  get isOpening(): boolean {
    return this.#opening !== undefined;
  }

  /** Sets the member list to use until the state has caught up. */
  setInitialMembers(members: readonly Member[]): void {
    this.#initialMembers = members;
  }

  /** Opens the peer network, which a single-member store does not need. Throws if the port is in use. */
  async open(): Promise<void> {
    const { cluster, clock, log, clusterId, inbox, isStopped, onOpened } = this.#options;
    if (cluster === undefined)
      throw new StoreError("InvalidArgument", "This store is configured for a single member and has no peer network");
    this.#opening ??= Peers.open({
      clock,
      log,
      link: cluster.link,
      network: { listen: cluster.listen, identity: cluster.identity, clusterId: () => clusterId, build: cluster.build },
      askVersion: cluster.askVersion,
      publicKey: cluster.publicKey,
      inbox,
    });
    try {
      this.#peers = await this.#opening;
    } catch (error) {
      this.#opening = undefined;
      throw new StoreError("Unavailable", "Cannot listen for the other members", { cause: error });
    }
    if (isStopped()) return this.#peers.close();
    this.#peers.setMembers(this.#knownMembers());
    onOpened();
  }

  /**
   * Retries `open` until it succeeds. Used when a log entry adds peers after startup, where there is no caller to
   * report an error to.
   */
  async openWithRetries(): Promise<void> {
    const { cluster, clock, log, isStopped } = this.#options;
    while (cluster !== undefined && this.#peers === undefined && !isStopped()) {
      try {
        await this.open();
      } catch (error) {
        log.error("cannot reach the other members; retrying", { error: describeError(error) });
        await sleep(clock, listenRetryMs);
      }
    }
  }

  /**
   * Returns every member to stay connected to: the members in the applied log, those in `#initialMembers` or
   * `#newestPeerList`, and those that were just removed. If an ID or key appears twice, the entry from the applied log
   * is used.
   */
  #knownMembers(): readonly Member[] {
    const { members, index } = this.#options.state();
    const receivedMembers = this.#newestPeerList.index > index ? this.#newestPeerList.members : [];
    const keys = new Set(members.map(({ publicKey }) => publicKey));
    const ids = new Set(members.map(({ id }) => id));
    const others = [
      ...this.#initialMembers,
      ...receivedMembers,
      ...this.#recentlyRemoved,
      ...(this.#witness === undefined ? [] : [this.#witness]),
    ];
    return [...members, ...others.filter(({ id, publicKey }) => !ids.has(id) && !keys.has(publicKey))];
  }

  /**
   * Called once this member has applied every write that was acknowledged before it started. Drops the initial member
   * list.
   */
  markCaughtUp(): void {
    this.#isCaughtUp = true;
    this.#initialMembers = [];
    this.#previousMembers = this.#options.state().members;
    this.#peers?.setMembers(this.#knownMembers());
    this.notifyWitness();
    this.#saveInBackground();
  }

  /** Called after the applied member list has changed. */
  onMembersChanged(): void {
    this.#retainRemoved();
    this.notifyWitness();
    this.#peers?.setMembers(this.#knownMembers());
    for (const { id, role } of this.#options.state().members) if (role !== "witness") this.sendMemberList(id);
    this.#saveInBackground();
  }

  /**
   * Sends the member list to a peer. Without the list, a peer that was offline would not recognize a leader that joined
   * in the meantime. Right after startup, the list may be outdated. That does not harm a data member, because it keeps
   * the list with the highest log index.
   *
   * Witnesses are skipped, because a witness forgets that index when it restarts. It could then accept a list from
   * before it joined, and conclude that it was removed. Witnesses get their lists from `notifyWitness`, which sends
   * only up-to-date lists.
   */
  sendMemberList(id: bigint): void {
    const role = this.#knownMembers().find((member) => member.id === id)?.role;
    if (role === undefined || role === "witness") return;
    this.#peers?.sendFrame(id, { kind: "members", ...this.#options.state() });
  }

  /** Handles a member list from a peer. */
  receive(members: readonly Member[], index: number): void {
    if (index <= Math.max(this.#newestPeerList.index, this.#options.state().index)) return;
    this.#newestPeerList = { members, index };
    this.#peers?.setMembers(this.#knownMembers());
  }

  /** Keeps removed members connected briefly, so that a member that requested its own removal gets the response. */
  #retainRemoved(): void {
    const { clock, isStopped, state } = this.#options;
    const { members } = state();
    const removedMembers = this.#previousMembers.filter(
      ({ id, role }) => role !== "witness" && !members.some((current) => current.id === id),
    );
    this.#previousMembers = members;
    if (removedMembers.length === 0) return;
    this.#recentlyRemoved = [...this.#recentlyRemoved, ...removedMembers];
    clock.schedule(removalGraceMs, () => {
      this.#recentlyRemoved = this.#recentlyRemoved.filter((member) => !removedMembers.includes(member));
      if (!isStopped()) this.#peers?.setMembers(this.#knownMembers());
    });
  }

  /**
   * Sends the member list to the witness, which has no log and so cannot learn of its peers any other way. A removed
   * witness is notified before it is disconnected.
   */
  notifyWitness(): void {
    if (!this.#isCaughtUp || this.#peers === undefined) return;
    const { members, index } = this.#options.state();
    const previousWitness = this.#witness;
    this.#witness = members.find(({ role }) => role === "witness") ?? previousWitness;
    if (this.#witness === undefined) return;
    this.#peers.sendFrame(this.#witness.id, { kind: "members", index, members });
    if (members.some(({ role }) => role === "witness")) return;
    this.#options.clock.schedule(removalGraceMs, () => {
      if (this.#witness === previousWitness) this.#witness = undefined;
      if (!this.#options.isStopped()) this.#peers?.setMembers(this.#knownMembers());
    });
  }

  /**
   * Saves the member list in the background. If the store's files are corrupt at a later start, the list tells this
   * member which peers to contact.
   */
  #saveInBackground(): void {
    const { members } = this.#options.state();
    if (this.#isCaughtUp) void this.#write(members);
  }

  /**
   * Saves all known members, including those not yet in the applied list. Called just before this member shuts down in
   * order to rejoin the cluster.
   */
  saveKnownMembers(): Promise<void> {
    return this.#write(this.#knownMembers());
  }

  #write(members: readonly Member[]): Promise<void> {
    const { disk, directory, clusterId, log } = this.#options;
    if (members.length < 2) return this.#saving;
    this.#saving = this.#saving
      .then(() => writeMembersFile(disk, directory, { clusterId, members }))
      .catch((error: unknown) => log.debug("cannot save the member list", { error: describeError(error) }));
    return this.#saving;
  }

  /** Resolves when pending writes of the member list have finished. */
  waitUntilSaved(): Promise<void> {
    return this.#saving;
  }
}
