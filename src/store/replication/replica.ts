import { type Clock, sleep, type Timer } from "../../env/clock.ts";
import type { Disk } from "../../env/disk.ts";
import { describeError, type Log } from "../../env/log.ts";
import type { Random } from "../../env/random.ts";
import { Raft } from "../../raft/raft.ts";
import { type Entry, type HardState, type MemberId, type Message, noMember, type Ready } from "../../raft/types.ts";
import type { Member, StateHash } from "../cluster.ts";
import type { MemberChange } from "../membership/members.ts";
import { markRejoinRequired, RejoinRequiredError } from "../membership/members_file.ts";
import { type ClusterOptions, PeerDiscovery } from "../membership/peer_discovery.ts";
import { type Outcome, StateMachine } from "../mvcc/state_machine.ts";
import type { LoadedSnapshot } from "../snapshot/snapshot.ts";
import { Snapshotter } from "../snapshot/snapshotter.ts";
import { SnapshotTransfer } from "../snapshot/transfer.ts";
import { StoreError } from "../store.ts";
import { Admission } from "../wal/admission.ts";
import type { Wal, WalContents } from "../wal/wal.ts";
import { type Command, decodeProposal, encodeProposal } from "./command.ts";
import type { StatePoint } from "./corruption_check.ts";
import { FullDisks } from "./full_disks.ts";
import { lostQuorumText, rejectedByPeersText, roundedDuration } from "./lost_quorum.ts";
import type { PeerFrame, PeerRequest, PeerResponse } from "./peer_message.ts";
import type { Peers } from "./peers.ts";
import { type Proposal, ProposalDeduplicator, Proposals, type Rejection } from "./proposals.ts";
import { Reads } from "./reads.ts";
import { TickMonitor } from "./tick_monitor.ts";
import { type EntryVersions, ownVersions, PeerVersions } from "./versions.ts";

export interface ReplicaOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
  readonly directory: string;
  readonly snapshotBytes: number;
  readonly maxRequestBytes: number;
  readonly requestTimeoutMs: number;
  /** What this program understands; another one in tests only. */
  readonly versions: EntryVersions | undefined;
  /** Absent: a store of one member, who talks to nobody. */
  readonly cluster: ClusterOptions | undefined;
  readonly reads: "quorum" | "lease";
  /** Carries out a call, because this member leads. */
  readonly onCall: (publicKey: string, call: LeaderRequest) => Promise<PeerResponse>;
  /** May this change of members be proposed, as the leader sees it now? Throws InvalidArgument. */
  readonly checkChange: (command: Command) => void;
  /** Something may have been applied. */
  readonly onApplied: (leads: boolean) => void;
  readonly onFailure: ((error: Error) => void) | undefined;
}

type ForwardedProposals = Extract<PeerFrame, { readonly kind: "proposals" }>;

/** What only the leader can answer. */
export type LeaderRequest = Exclude<PeerRequest, { readonly type: "hashState" | "opaque" }>;

/** One tick of raft's clock. The leader speaks every 200 ms; who has heard nothing for 1.5 to 3 s stands for election. */
const tickMs = 100;
/** After so long without a tick the process was stopped, or the machine slept: whoever answered before that may be gone. */
const stalledMs = 5 * tickMs;
const raftLimits = {
  electionTicks: 15,
  heartbeatTicks: 2,
  maxMessageBytes: 512 * 1024,
  maxInflightMessages: 64,
  maxInflightBytes: 4 * 1024 * 1024,
  maxUncommittedBytes: 64 * 1024 * 1024,
  /** About 10 ms of work. */
  maxAppliedEntries: 1000,
  maxAppliedBytes: 1024 * 1024,
};
/** How many applied entries stay in memory for members that lag, and how much data; who lacks more gets a snapshot. */
const entriesForLaggards = 10_000;
const bytesForLaggards = 64 * 1024 * 1024;
/** What an entry takes in the log besides its data, at most. */
export const entryOverhead = 32;
/** So long a new leader may take to hear from all who are there. */
const heardOfAllMs = 500;
/** A hand-over takes some milliseconds; what was lost on the way is said again after an election time-out. */
const handOverMs = 5000;
/** A proposal or a read that nobody could take is offered again every so many ticks. */
const askAgainTicks = 3;
/** Between two turns of hashing the state for a comparison. */
const hashPauseMs = 5;
/** Far beyond what hashing the largest state takes. */
const hashTimeoutMs = 10 * 60_000;
/** A moment without room is not worth another leader: the log tries again twice a second. */
const fullForMs = 1000;
/** Who takes the lead from a member without room may have none either, and give it back. */
const transferRetryMs = 30_000;
/** Longer than any message is under way. */
const otherNumberTicks = 80;
/** Without a leader for so long it is no mere change of leader, for which requests wait: a quorum is missing. */
const electionsEndMs = 5000;

/**
 * The driver around consensus and state: one member of the store. A proposal goes: admission (is there room in the leader's log), raft,
 * log (one record and one fdatasync for all that came while the last one was under way), the others, commit, apply, answer.
 * DESIGN.md has the guarantees.
 */
export class Replica {
  readonly clusterId: bigint;
  readonly memberId: bigint;
  readonly wal: Wal;
  readonly raft: Raft;
  readonly state: StateMachine;
  readonly #options: ReplicaOptions;
  readonly #log: Log;
  readonly #proposals = new Proposals();
  readonly #forwarded = new ProposalDeduplicator();
  readonly #reads: Reads;
  /** Only where leases count on it. */
  readonly #time: TickMonitor | undefined;
  readonly #snapshots: SnapshotTransfer;
  readonly #versions: PeerVersions;
  /** Names this run's proposals apart from those of other runs and members. */
  readonly #session: bigint;
  #nextNumber = 1;
  /** Since the leader was last offered again what it may have missed. */
  #hasReconnected = false;
  readonly #neighbours: PeerDiscovery;
  /** The tick since which peers speak to another number than this member's, and never to its own. */
  #otherNumber: number | undefined;
  #isMarkingRejoin = false;
  /** There was no room for the last entries that came: this member falls behind. */
  #isDiskFull = false;
  #hadSpaceMs: number;
  readonly #fullDisks: FullDisks;
  #mayTransferFromMs = 0;
  #ticker: Timer | undefined;
  #ticks = 0;
  #tickedMs = 0;
  #tickedWallMs = 0;
  #pumpPlanned = false;
  #applyLater: Timer | undefined;
  #appendInFlight: Promise<void> | undefined;
  readonly #admission: Admission;
  readonly #ownSnapshots: Snapshotter;
  #wasLeader = false;
  #knownLeader: MemberId = noMember;
  /** On the monotonic clock, while no leader is known. */
  #leaderlessSinceMs: number;
  readonly #leadershipListeners = new Set<(term: number | undefined) => void>();
  #failure: StoreError | undefined;
  #closed = false;

  constructor(options: ReplicaOptions, snapshot: LoadedSnapshot, contents: WalContents) {
    this.#options = options;
    this.#log = options.log;
    this.#leaderlessSinceMs = options.clock.monotonicMs();
    this.#hadSpaceMs = options.clock.monotonicMs();
    this.clusterId = contents.clusterId;
    this.memberId = contents.memberId;
    this.wal = contents.wal;
    this.#admission = new Admission({
      wal: this.wal,
      checkAlive: () => this.checkAlive(),
      write: () => this.planPump(),
      underWay: () => this.#appendInFlight,
      fullDisk: () => this.#fullDisk(),
    });
    this.#session = randomId(options.random);
    this.state = new StateMachine(
      options.clock,
      {
        revoke: async (id) => {
          await this.propose({ type: "leaseRevoke", id, term: this.raft.term });
        },
        checkpoint: async (leases) => {
          await this.propose({ type: "leaseCheckpoint", term: this.raft.term, leases });
        },
      },
      () => this.planPump(),
    );
    this.state.restore(snapshot.state, snapshot.versions);
    if (options.reads === "lease") this.#time = new TickMonitor(options.clock, tickMs);
    this.#reads = new Reads((context) => {
      this.#checkTime();
      return this.raft.readIndex(context);
    });
    const { index, term, conf } = snapshot.state;
    const { hardState } = contents;
    this.raft = new Raft({
      id: this.memberId,
      conf,
      // The founding snapshot stands for a term that no record of the log has.
      hardState: { ...hardState, term: Math.max(hardState.term, term) },
      snapshot: { index, term },
      entries: contents.entries,
      maxReadyBytes: Math.floor(contents.wal.maxBatchBytes / 2),
      ...raftLimits,
      reads: options.reads === "lease" ? "lease" : "readIndex",
      random: () => options.random.fraction(),
      confAfter: (changes) =>
        this.state.members.after(changes.map(({ data }) => decodeProposal(data).command).filter(isMemberChange)).conf(),
    });
    if (index > 0) this.raft.snapshotMade({ index, term, conf });
    let logBytes = 0;
    for (const entry of contents.entries) logBytes += entry.data.length + entryOverhead;
    const { clusterId, memberId, state, wal, raft } = this;
    const made = () => this.planPump();
    this.#ownSnapshots = new Snapshotter(
      { ...options, clusterId, memberId, state, wal, raft, made },
      snapshot,
      logBytes,
    );
    this.#neighbours = new PeerDiscovery({
      disk: options.disk,
      clock: options.clock,
      log: options.log,
      directory: options.directory,
      clusterId: this.clusterId,
      cluster: options.cluster,
      inbox: {
        raft: (message) => this.#receive(message),
        frame: (from, frame) => this.#receiveFrame(from, frame),
        call: (publicKey, call) => this.#answer(publicKey, call),
        lost: (id) => this.#lost(id),
        found: (id) => this.#found(id),
      },
      state: () => ({ members: this.state.members.list(), index: this.state.appliedIndex }),
      isStopped: () => this.stopped !== undefined,
      opened: () => this.#keepTime(),
    });
    this.#versions = new PeerVersions(
      options.versions ?? ownVersions,
      (to, frame) => this.peers?.sendFrame(to, frame) ?? false,
    );
    this.#fullDisks = new FullDisks(this.memberId, (to, frame) => this.peers?.sendFrame(to, frame) ?? false);
    this.#snapshots = new SnapshotTransfer({
      disk: options.disk,
      log: options.log,
      directory: options.directory,
      send: (to, frame) => this.peers?.sendFrame(to, frame) ?? false,
      sent: (to, delivered) => {
        this.raft.reportSnapshot(to, delivered);
        this.planPump();
      },
      rotten: () => this.#ownSnapshots.begin(),
      received: (message) => {
        this.raft.step(message);
        this.planPump();
      },
    });
  }

  /** Begins to speak with the others, if there are any. `members`: what is known of them when the state does not say. */
  async start(members: readonly Member[]): Promise<void> {
    this.#neighbours.wereSaid(members);
    await this.#ownSnapshots.measurePrevious();
    if (!this.#isAlone) await this.openPeers();
    this.#pump();
  }

  /** A store of one member listens to nobody. Rejects when the port is taken. */
  openPeers(): Promise<void> {
    return this.#neighbours.open();
  }

  /** The state is no older than what was acknowledged before the start. */
  caughtUp(): void {
    this.#neighbours.caughtUp();
  }

  get peers(): Peers | undefined {
    return this.#neighbours.peers;
  }

  get leaderId(): MemberId {
    return this.raft.leader;
  }

  get isLeader(): boolean {
    return this.stopped === undefined && this.raft.role === "leader";
  }

  /** Log and snapshots. */
  get bytesOnDisk(): number {
    return this.wal.bytesOnDisk + this.#ownSnapshots.bytesOnDisk;
  }

  get stopped(): StoreError | undefined {
    return this.#failure ?? (this.#closed ? new StoreError("Unavailable", "The store is closed") : undefined);
  }

  checkAlive(): void {
    const { stopped } = this;
    if (stopped !== undefined) throw stopped;
  }

  /** Who would only wait in vain is told so at once. Throws Unavailable; nothing was changed then. */
  checkHasLeader(): void {
    this.checkAlive();
    // One that has just been lost is known until `#noteLeader` has the time of that.
    if (this.raft.leader !== noMember || this.#knownLeader !== noMember || this.#isAlone) return;
    if (this.#options.clock.monotonicMs() - this.#leaderlessSinceMs >= electionsEndMs)
      throw new StoreError("Unavailable", this.noLeaderReason());
  }

  /** Explains to a client why there is no leader, and what to do. */
  noLeaderReason(): string {
    if (this.peers?.isShutOut === true) return rejectedByPeersText;
    const forMs = this.#options.clock.monotonicMs() - this.#leaderlessSinceMs;
    const reached = lostQuorumText(this.state.members.list(), this.peers?.connections() ?? [], this.memberId);
    return `There has been no leader for ${roundedDuration(forMs)}, so writes and consistent reads fail: ${reached}`;
  }

  /** What the others do is not to be seen here while there is no room for it. Throws Unavailable; nothing was changed then. */
  #checkSpace(): void {
    if (this.#isDiskFull && this.wal.isFull && this.raft.role !== "leader") throw this.#diskFullError();
  }

  /** Who asks may do so by way of another member. */
  #fullDisk(): string {
    const { directory } = this.#options;
    if (this.#isAlone) return `The disk of ${directory} is full`;
    return `The disk of member ${this.state.members.nameOf(this.memberId)} is full (${directory})`;
  }

  #diskFullError(): StoreError {
    return new StoreError(
      "Unavailable",
      `${this.#fullDisk()}, so it is falling behind the others: free up disk space there, or use another server`,
    );
  }

  /** By member: the directory there that wants room. */
  fullDisks(): ReadonlyMap<MemberId, string> {
    const { directory } = this.#options;
    return this.wal.isFull ? new Map([...this.#fullDisks.list(), [this.memberId, directory]]) : this.#fullDisks.list();
  }

  #reportDiskState(): void {
    const state = !this.wal.isFull ? "room" : this.#isDiskFull ? "behind" : "full";
    const others = this.state.members.list().filter(({ id, role }) => id !== this.memberId && role !== "witness");
    const isNew = this.#fullDisks.tell(
      state,
      this.#options.directory,
      others.map(({ id }) => id),
    );
    if (isNew) this.#rejectIfDiskFull();
  }

  /** So many disks are full that nothing is committed any more. Throws Unavailable; nothing was changed then. */
  #checkPeersSpace(): void {
    const full = this.#fullDisks.stopping(this.raft.conf);
    if (full.length === 0) return;
    const where = full.map((id) => `${this.state.members.nameOf(id)} (${this.#fullDisks.list().get(id)})`);
    throw new StoreError(
      "Unavailable",
      `The disks of members ${where.join(" and ")} are full, and too few members have free space for a quorum, so writes fail. Free up disk space there; writes then resume automatically`,
    );
  }

  /** What waits would wait in vain. */
  #rejectIfDiskFull(): void {
    try {
      this.#checkPeersSpace();
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      this.#proposals.rejectAll(error);
    }
  }

  /** A leader without room refuses every write, though others may have room. */
  #stepDownIfDiskFull(nowMs: number): void {
    if (!this.wal.isFull) this.#hadSpaceMs = nowMs;
    if (this.raft.role !== "leader" || nowMs - this.#hadSpaceMs < fullForMs || nowMs < this.#mayTransferFromMs) return;
    if (!this.raft.handOver()) return;
    this.#mayTransferFromMs = nowMs + transferRetryMs;
    this.#log.warn("the disk is full; transferring leadership to another member");
  }

  get #isAlone(): boolean {
    const { voters, votersOutgoing, learners } = this.raft.conf;
    return voters.length === 1 && voters[0] === this.memberId && votersOutgoing.length + learners.length === 0;
  }

  /** Calls back at once and at each change: the term while this member leads and has applied what came before. */
  onLeadership(listener: (term: number | undefined) => void): () => void {
    this.#leadershipListeners.add(listener);
    listener(this.#wasLeader ? this.raft.term : undefined);
    return () => this.#leadershipListeners.delete(listener);
  }

  // The way of a proposal

  /** Resolves when the command is committed and applied here. Offers it again by itself as long as that is safe. */
  async propose(command: Command): Promise<Outcome> {
    this.checkHasLeader();
    this.#checkSpace();
    this.#checkPeersSpace();
    const number = this.#nextNumber++;
    const data = encodeProposal({ session: this.#session, number, command });
    const limit = Math.min(this.#options.maxRequestBytes, this.wal.maxEntryBytes - entryOverhead);
    if (data.length > limit)
      throw new StoreError("TooLarge", `A request of ${data.length} bytes is too large: at most ${limit} are allowed`);
    const cost = data.length + entryOverhead;
    if (this.raft.role === "leader" && !this.#admission.hasSpace(cost)) await this.#admission.makeSpace(cost);
    const { promise, resolve, reject } = Promise.withResolvers<Outcome>();
    const deadlineMs = this.#options.clock.monotonicMs() + this.#options.requestTimeoutMs;
    const change = isMemberChange(command);
    const proposal: Proposal = { number, data, change, deadlineMs, term: 0, resolve, reject };
    if (this.#offerToRaft(proposal.data, change)) proposal.term = this.raft.term;
    this.#proposals.add(proposal);
    this.planPump();
    const outcome = await promise;
    if (outcome.type === "refused") throw outcome.error;
    return outcome;
  }

  /** False: this member does not lead, or cannot take it now. Throws InvalidArgument for a change of members that must not be. */
  #offerToRaft(data: Uint8Array, change: boolean): boolean {
    if (this.raft.role !== "leader") return false;
    this.#versions.check(data, this.state.members.list(), this.memberId);
    if (change) {
      // It may be the first thing that is done after a stall.
      if (!this.#isAlone) this.#checkStall();
      this.#options.checkChange(decodeProposal(data).command);
    }
    if (this.raft.propose(data, change ? "confChange" : "normal") !== "appended") return false;
    this.#admission.took(data.length + entryOverhead);
    return true;
  }

  /**
   * What was on its way to the leader when their connection broke may have got lost: it takes each offer once. With the connection this member has lost
   * sight of the leader, as a rule; so it waits until it hears of one.
   */
  #offerAgain(): void {
    const { term, leader } = this.raft;
    if (!this.#hasReconnected || leader === noMember) return;
    this.#hasReconnected = false;
    if (leader === this.memberId) return;
    for (const proposal of this.#proposals.sentFor(term)) {
      const frame = { kind: "proposals", term, session: this.#session, proposals: [proposal] } as const;
      if (this.peers?.sendFrame(leader, frame) !== true) return;
    }
  }

  /** Hands on what nobody has yet. */
  #submitProposals(): void {
    if (!this.#proposals.hasUnplaced) return;
    const waiting = this.#proposals.takeUnplaced();
    const { term, leader } = this.raft;
    if (this.raft.role === "leader") {
      for (const proposal of waiting) {
        const room = this.#admission.hasSpace(proposal.data.length + entryOverhead);
        try {
          if (room && this.#offerToRaft(proposal.data, proposal.change)) this.#proposals.placed(proposal, term);
          else this.#proposals.returned(proposal.number);
        } catch (error) {
          if (!(error instanceof StoreError)) throw error;
          this.#proposals.refused(proposal.number, error);
        }
      }
      return;
    }
    const known = leader !== noMember;
    for (let at = 0; at < waiting.length; ) {
      const batch: Proposal[] = [];
      for (let bytes = 0; at < waiting.length && (batch.length === 0 || bytes < raftLimits.maxMessageBytes); at++) {
        const proposal = waiting[at];
        if (proposal === undefined) break;
        batch.push(proposal);
        bytes += proposal.data.length;
      }
      const proposals = this.#proposals.offered(batch);
      const frame = { kind: "proposals", term, session: this.#session, proposals } as const;
      const sent = known && this.peers?.sendFrame(leader, frame) === true;
      for (const proposal of batch)
        if (sent) this.#proposals.placed(proposal, term);
        else this.#proposals.returned(proposal.number);
    }
  }

  /**
   * As the leader of `term`, or not at all. Who leads no more says nothing, for it may have taken them before: their member learns that from the
   * first entry of a later term.
   */
  async #takeForwarded(from: MemberId, { term, session, proposals }: ForwardedProposals): Promise<void> {
    for (const { number, change, data } of proposals) {
      if (!this.#leads(term)) break;
      const known = this.#forwarded.take(session, term, number);
      if (known === "taken") continue;
      const refusal = known === "new" ? await this.#tryForwarded(term, change, data) : known;
      if (refusal === undefined) continue;
      this.#forwarded.refused(session, number, refusal);
      this.peers?.sendFrame(from, { kind: "proposalRefused", number, term, error: refusal.error, session });
    }
    this.planPump();
  }

  /** Undefined: it is in the log. */
  async #tryForwarded(term: number, change: boolean, data: Uint8Array): Promise<Rejection | undefined> {
    try {
      const cost = data.length + entryOverhead;
      if (!this.#admission.hasSpace(cost)) await this.#admission.makeSpace(cost);
      return this.#leads(term) && this.#offerToRaft(data, change) ? undefined : { error: undefined };
    } catch (cause) {
      const error =
        cause instanceof StoreError ? cause : new StoreError("InvalidArgument", describeError(cause), { cause });
      return { error };
    }
  }

  #leads(term: number): boolean {
    return this.raft.role === "leader" && this.raft.term === term && this.stopped === undefined;
  }

  /** Resolves when the state is at least as new as everything acknowledged before the call (§6.4). Throws as `checkHasLeader` does. */
  readBarrier(): Promise<void> {
    this.checkHasLeader();
    this.#checkSpace();
    return this.awaitLeader();
  }

  /** As `readBarrier`, for who has nothing better to do than to wait: refused only when the time of a request is over. */
  awaitLeader(): Promise<void> {
    const { stopped } = this;
    if (stopped !== undefined) return Promise.reject(stopped);
    const barrier = this.#reads.barrier(this.#options.clock.monotonicMs() + this.#options.requestTimeoutMs);
    this.planPump();
    return barrier;
  }

  // The pump

  planPump(): void {
    if (this.#pumpPlanned) return;
    this.#pumpPlanned = true;
    queueMicrotask(() => {
      this.#pumpPlanned = false;
      this.#pump();
    });
  }

  /** Carries out what raft asks for, until it asks for nothing more. */
  #pump(): void {
    if (this.stopped !== undefined) return;
    if (this.raft.hasForgotten) {
      this.#stopAndRejoin(
        "This member's disk has lost writes that it had acknowledged (it was rolled back), so the member is rejoining the cluster",
      );
      return;
    }
    try {
      this.#checkTime();
      this.#offerAgain();
      this.#submitProposals();
      this.#reads.flush(this.#ticks);
      while (this.#standAlone() || this.raft.hasReady(this.#applyLater === undefined)) {
        this.#handle(this.raft.ready(this.#applyLater === undefined));
        // Who has much to catch up with gives everything else its turn in between.
        if (this.raft.canApply)
          this.#applyLater ??= this.#options.clock.schedule(0, () => {
            this.#applyLater = undefined;
            this.#pump();
          });
      }
      this.#noteLeader();
      this.#noteLeadership();
      this.#maintain();
    } catch (error) {
      this.#fail(error);
    }
  }

  /**
   * A lone voter need not wait for its time, and must not, for nobody ticks for it: it stands as soon as it has applied what its log says of the
   * members. True: it does so now.
   */
  #standAlone(): boolean {
    return this.#isAlone && this.raft.role === "follower" && this.raft.campaign();
  }

  #handle(ready: Ready): void {
    for (const message of ready.messages) this.#send(message);
    for (const entry of ready.committedEntries) this.#apply(entry);
    const last = ready.committedEntries[ready.committedEntries.length - 1];
    if (last !== undefined) {
      // Beyond the size of the state it is less to send that.
      const bytes = Math.min(bytesForLaggards, 2 * Math.max(this.#options.snapshotBytes, this.#ownSnapshots.lastBytes));
      if (this.#isAlone) this.raft.log.keepAtMost(0, 0);
      else this.raft.log.keepAtMost(entriesForLaggards, bytes);
      this.#proposals.termApplied(last.term);
    }
    this.#reads.answered(ready.readStates, this.state.appliedIndex);
    if (ready.snapshot !== undefined) this.#appendInFlight = this.#install(ready);
    else if (ready.hardState !== undefined) this.#appendInFlight = this.#append(ready, ready.hardState);
  }

  #apply(entry: Entry): void {
    const { changes } = this.state.members;
    const applied = this.state.apply(entry);
    if (entry.type === "confChange" || this.state.members.changes !== changes) this.#membersChanged();
    if (applied?.session === this.#session) this.#proposals.applied(applied.number, applied.outcome);
  }

  #membersChanged(): void {
    this.raft.applyConf(this.state.members.conf());
    this.#neighbours.changed();
    if (!this.#neighbours.isOpening && !this.#isAlone) void this.#neighbours.openLater();
    this.#keepTime();
  }

  async #append(ready: Ready, hardState: HardState): Promise<void> {
    try {
      await this.wal.append({ hardState, entries: ready.entries });
    } catch (error) {
      this.#appendInFlight = undefined;
      if (!this.#closed) this.#fail(error);
      return;
    }
    this.#appendInFlight = undefined;
    if (this.stopped !== undefined) return;
    let bytes = 0;
    for (const entry of ready.entries) bytes += entry.data.length + entryOverhead;
    this.#admission.wrote(bytes);
    this.#ownSnapshots.logGrew(bytes);
    for (const message of ready.messagesAfterAppend) this.#send(message);
    this.#checkTime();
    this.raft.advance();
    if (this.raft.log.lastIndex === this.raft.log.stable) this.#admission.wroteAll();
    this.#pump();
    this.#admission.wake();
  }

  /** A peer's snapshot takes the place of state and log: the file first, then a log that begins anew after it. */
  async #install(ready: Ready): Promise<void> {
    const { snapshot, hardState } = ready;
    if (snapshot === undefined || hardState === undefined) throw new Error("A snapshot must come with a hard state");
    try {
      await this.#ownSnapshots.replace(async () => {
        const loaded = await this.#snapshots.install(snapshot.index);
        await this.wal.append({ hardState, entries: [], restartAfter: snapshot.index });
        if (ready.entries.length > 0) await this.wal.append({ hardState, entries: ready.entries });
        if (this.stopped !== undefined) return undefined;
        this.state.restore(loaded.state, loaded.versions);
        await this.wal.release(snapshot.index);
        return loaded;
      });
    } catch (error) {
      this.#appendInFlight = undefined;
      if (!this.#closed) this.#fail(error);
      return;
    }
    this.#appendInFlight = undefined;
    if (this.stopped !== undefined) return;
    this.#log.info("installed a snapshot from a peer", {
      index: snapshot.index,
      revision: this.state.mvcc.revision,
    });
    this.#proposals.skipped(snapshot.term);
    this.state.hub.resume();
    this.#membersChanged();
    for (const message of ready.messagesAfterAppend) this.#send(message);
    this.raft.advance();
    this.#pump();
  }

  // Peers

  #send(message: Message): void {
    // What was being written may be a vote.
    if (this.raft.hasForgotten) return;
    if (message.type === "installSnapshot") this.#snapshots.offer(message);
    else if (this.peers?.send(message) !== true) this.raft.reportUnreachable(message.to);
  }

  #receive(message: Message): void {
    if (this.stopped !== undefined) return;
    if (message.to !== this.memberId) {
      this.#otherNumber ??= this.#ticks;
      return;
    }
    // An answer goes to whoever asked, also to one that is none of them any more.
    if (!message.type.endsWith("Response")) this.#otherNumber = undefined;
    if (message.type === "appendEntries") {
      let cost = 0;
      for (const { data } of message.entries) cost += data.length + entryOverhead;
      // Without room for them they are as good as lost on the way: the leader sends them again.
      if (cost > 0) {
        const wasDiskFull = this.#isDiskFull;
        this.#isDiskFull = this.#admission.isFullFor(cost);
        if (this.#isDiskFull && !wasDiskFull) {
          // They would wait for what does not come.
          this.#reads.rejectAll(this.#diskFullError());
          this.#proposals.rejectAll(this.#diskFullError());
        }
        if (this.#isDiskFull) return;
      }
    }
    if (message.type === "installSnapshot" || message.type === "propose") return;
    // Who knows of no members has no vote yet; or its disk is of the time when it joined, and it has voted since.
    const isVote = message.type === "requestVote" || message.type === "requestPreVote";
    if (isVote && this.raft.conf.voters.length === 0) return;
    this.#checkTime();
    this.raft.step(message);
    this.planPump();
  }

  #receiveFrame(from: MemberId, frame: Exclude<PeerFrame, { readonly kind: "raft" | "call" | "answer" }>): void {
    if (this.stopped !== undefined) return;
    switch (frame.kind) {
      case "proposals":
        void this.#takeForwarded(from, frame);
        return;
      case "version":
        this.#versions.received(from, frame);
        return;
      case "disk":
        this.#fullDisks.heard(from, frame);
        this.#rejectIfDiskFull();
        return;
      case "proposalRefused":
        if ((frame.session ?? this.#session) === this.#session)
          this.#proposals.notTaken(frame.number, frame.error, frame.term);
        return;
      case "snapshotOffer":
      case "snapshotChunk":
      case "snapshotProgress":
        this.#snapshots.receive(from, this.memberId, frame);
        return;
      case "members":
        this.#neighbours.heard(frame.members, frame.index);
        return;
    }
  }

  async #answer(publicKey: string, call: PeerRequest): Promise<PeerResponse> {
    this.checkAlive();
    if (call.type === "hashState") return { type: "stateHash", ...(await this.hashState(call)) };
    if (call.type === "opaque") throw new StoreError("InvalidArgument", "This member is not a witness");
    if (this.raft.role !== "leader") return { type: "notLeader" };
    return this.#options.onCall(publicKey, call);
  }

  /** Of this member, which may be a bit behind; slowly, for nobody waits for it. */
  async hashState(point: StatePoint): Promise<StateHash> {
    const deadlineMs = this.#options.clock.monotonicMs() + this.#options.requestTimeoutMs;
    while (this.state.mvcc.revision < point.revision && this.#options.clock.monotonicMs() < deadlineMs) {
      await sleep(this.#options.clock, tickMs);
      this.checkAlive();
    }
    return this.state.hashAt(point, hashPauseMs);
  }

  /** Another member's. */
  async askForHash(member: MemberId, { revision, compactRevision }: StatePoint): Promise<StateHash> {
    const call = { type: "hashState", revision, compactRevision } as const;
    const answer = await this.peers?.call(member, call, hashTimeoutMs);
    if (answer?.type === "error") throw answer.error;
    if (answer?.type !== "stateHash")
      throw new StoreError("Unavailable", `Member ${member} did not return a hash of its state`);
    return answer;
  }

  /** Asks the leader, which may be this member, until one answers or the time is over. */
  async callLeader(call: LeaderRequest): Promise<PeerResponse> {
    this.checkHasLeader();
    const { clock, requestTimeoutMs } = this.#options;
    const deadlineMs = clock.monotonicMs() + requestTimeoutMs;
    while (true) {
      this.checkAlive();
      let failure: StoreError | undefined;
      try {
        const answer = await this.#askLeader(call, Math.max(1, deadlineMs - clock.monotonicMs()));
        if (answer.type === "error") throw answer.error;
        if (answer.type !== "notLeader") return answer;
      } catch (error) {
        if (!(error instanceof StoreError) || error.code !== "Unavailable") throw error;
        failure = error;
      }
      if (clock.monotonicMs() >= deadlineMs)
        throw failure ?? new StoreError("Unavailable", "There is no leader: try again");
      await sleep(clock, tickMs);
    }
  }

  async #askLeader(call: LeaderRequest, timeoutMs: number): Promise<PeerResponse> {
    if (this.raft.role === "leader") return this.#options.onCall(this.#options.cluster?.publicKey ?? "", call);
    const { leader } = this.raft;
    if (leader === noMember || this.peers === undefined) return { type: "notLeader" };
    return this.peers.call(leader, call, timeoutMs);
  }

  /** Resolves when `to` leads; rejects with InvalidArgument when it cannot, with Unavailable when that does not come about. */
  async transferLeadership(to: MemberId): Promise<void> {
    const { clock } = this.#options;
    const beganMs = clock.monotonicMs();
    while (this.raft.leader !== to) {
      this.checkAlive();
      const tookMs = clock.monotonicMs() - beganMs;
      if (this.raft.role === "leader") {
        // While the lead is being handed over nothing is written: only who can take it is worth that.
        if (this.raft.answers(to) && this.raft.progressOf(to)?.inSync) this.raft.transferLeadership(to);
        else if (tookMs >= heardOfAllMs)
          throw new StoreError(
            "InvalidArgument",
            `Cannot transfer leadership to member ${this.state.members.nameOf(to)}: it is not responding, or lags behind`,
          );
        this.planPump();
      }
      if (tookMs >= handOverMs)
        throw new StoreError("Unavailable", `Member ${to} did not become the leader within ${handOverMs} ms`);
      await sleep(clock, tickMs);
    }
  }

  /**
   * This member's data is no part of the cluster any more: the others speak to another number, and have for long, or it has forgotten what it promised
   * under its own. The next start asks for a place; whom to ask is noted first, for the disk may know those of long ago.
   */
  #stopAndRejoin(why: string): void {
    this.#otherNumber = undefined;
    if (this.#isMarkingRejoin) return;
    this.#isMarkingRejoin = true;
    const { disk, directory } = this.#options;
    void this.#neighbours
      .noteKnown()
      .then(() => markRejoinRequired(disk, directory))
      .then(
        () => this.#fail(new RejoinRequiredError(why)),
        (error: unknown) => {
          this.#isMarkingRejoin = false;
          this.#log.warn("cannot record that this member must rejoin the cluster", { error: describeError(error) });
        },
      );
  }

  #found(id: MemberId): void {
    const { conf } = this.raft;
    if (this.stopped !== undefined) return;
    if (conf.witnesses.includes(id)) this.#neighbours.notifyWitness();
    else {
      this.#versions.found(id);
      this.#fullDisks.found(id);
      this.#neighbours.tell(id);
    }
    this.raft.reportReachable(id);
    this.#hasReconnected = true;
    this.planPump();
  }

  #lost(id: MemberId): void {
    if (this.stopped !== undefined) return;
    this.#snapshots.lost(id);
    this.#fullDisks.lost(id);
    this.raft.leaderGone(id);
    this.raft.reportUnreachable(id);
    this.planPump();
  }

  // Time

  /** A store of one member has no use for a clock: it neither speaks nor stands for election. */
  #keepTime(): void {
    if (this.#ticker !== undefined || this.peers === undefined || this.#isAlone || this.stopped !== undefined) return;
    this.#ticker = this.#options.clock.schedule(tickMs, () => {
      this.#ticker = undefined;
      if (this.stopped !== undefined) return;
      this.#tick();
      this.#keepTime();
    });
  }

  /** Before raft may answer a read: a lease is of no use to who has slept over it (§6.4.1). */
  #checkTime(): void {
    if (this.#time?.slipped() === true) this.raft.forgetLease();
  }

  /** The monotonic clock does not count sleep, the wall clock does. */
  #checkStall(): void {
    const { clock } = this.#options;
    const passedMs = Math.max(clock.monotonicMs() - this.#tickedMs, clock.now() - this.#tickedWallMs);
    if (passedMs > stalledMs) this.raft.forgetLease();
  }

  #tick(): void {
    this.#ticks++;
    const nowMs = this.#options.clock.monotonicMs();
    try {
      this.#checkStall();
      this.#tickedMs = nowMs;
      this.#tickedWallMs = this.#options.clock.now();
      if (this.#otherNumber !== undefined && this.#ticks - this.#otherNumber > otherNumberTicks)
        this.#stopAndRejoin("The other members know this member by a different ID, so it is rejoining the cluster");
      this.#stepDownIfDiskFull(nowMs);
      this.#reportDiskState();
      this.raft.tick();
      this.#time?.ticked();
      this.#snapshots.tick();
      if (this.#reads.waiting) this.#reads.tick(this.#ticks, askAgainTicks, nowMs);
      if (this.#proposals.size > 0) this.#proposals.expire(nowMs);
    } catch (error) {
      this.#fail(error);
      return;
    }
    this.#pump();
  }

  #noteLeader(): void {
    const { leader } = this.raft;
    if (leader === this.#knownLeader) return;
    this.#knownLeader = leader;
    if (leader === noMember) {
      this.#leaderlessSinceMs = this.#options.clock.monotonicMs();
      return;
    }
    this.#reads.leaderFound(this.#ticks);
    // What nobody could take can be taken now.
    if (this.#proposals.hasUnplaced || this.#reads.waiting) this.planPump();
  }

  #noteLeadership(): void {
    const leads = this.raft.role === "leader" && this.state.appliedTerm === this.raft.term;
    if (leads === this.#wasLeader) return;
    this.#wasLeader = leads;
    if (leads) this.state.leases.lead();
    else this.state.leases.rest();
    for (const listener of this.#leadershipListeners) listener(leads ? this.raft.term : undefined);
  }

  // Housekeeping: only ever in the wake of a write

  #maintain(): void {
    this.#options.onApplied(this.#wasLeader);
    this.#ownSnapshots.maintain();
  }

  // The end

  async close(): Promise<void> {
    if (this.#closed) return;
    this.#closed = true;
    this.#ticker?.cancel();
    this.#applyLater?.cancel();
    this.#endAll(new StoreError("Unavailable", "The store is closed"));
    this.wal.abandon();
    await this.peers?.close();
    await this.#appendInFlight;
    await this.#ownSnapshots.settled();
    await this.#neighbours.noted();
    await this.#snapshots.close();
    await this.wal.close();
  }

  #fail(error: unknown): void {
    if (this.#failure !== undefined) return;
    this.#failure =
      error instanceof StoreError
        ? error
        : new StoreError("Unavailable", `The store has stopped: ${describeError(error)}`, { cause: error });
    this.#log.error("the store has stopped", { error: describeError(error) });
    this.#ticker?.cancel();
    this.#applyLater?.cancel();
    this.#endAll(this.#failure);
    void this.peers?.close();
    this.#options.onFailure?.(this.#failure);
  }

  #endAll(reason: StoreError): void {
    this.state.leases.rest();
    this.#proposals.rejectAll(reason);
    this.#reads.rejectAll(reason);
    this.#admission.wake();
    this.state.hub.endAll(reason);
    if (this.#wasLeader) {
      this.#wasLeader = false;
      for (const listener of this.#leadershipListeners) listener(undefined);
    }
  }
}

function isMemberChange(command: Command): command is Extract<Command, MemberChange> {
  return ["memberAdd", "memberPromote", "memberRemove", "memberReplace"].includes(command.type);
}

/** 63 random bits, never 0. */
export function randomId(random: Random): bigint {
  const bytes = random.bytes(8);
  const id = new DataView(bytes.buffer, bytes.byteOffset).getBigUint64(0) >> 1n;
  return id === 0n ? 1n : id;
}
