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
import { WalSpaceReservations } from "../wal/space_reservations.ts";
import type { Wal, WalContents } from "../wal/wal.ts";
import { type Command, decodeProposal, encodeProposal } from "./command.ts";
import type { StatePoint } from "./corruption_check.ts";
import { FullDisks } from "./full_disks.ts";
import { lostQuorumText, rejectedByPeersText, roundedDuration } from "./lost_quorum.ts";
import type { PeerFrame, PeerRequest, PeerResponse } from "./peer_message.ts";
import type { Peers } from "./peers.ts";
import { type Proposal, ProposalDeduplicator, Proposals, type Rejection } from "./proposals.ts";
import { ReadIndexBatcher } from "./reads.ts";
import { TickMonitor } from "./tick_monitor.ts";
import { type EntryVersions, ownVersions, PeerVersions } from "./versions.ts";

export interface ReplicaOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
  readonly directory: string;
  /** The minimum growth of the log, in bytes, that triggers a new snapshot. */
  readonly snapshotBytes: number;
  readonly maxRequestBytes: number;
  readonly requestTimeoutMs: number;
  /** Overrides which kinds of log entry this release supports. For tests only. */
  readonly versions: EntryVersions | undefined;
  /** The settings for connecting to other members. Undefined for a single-member store without a network. */
  readonly cluster: ClusterOptions | undefined;
  readonly reads: "quorum" | "lease";
  /** Handles a request while this member is the leader. */
  readonly onCall: (publicKey: string, call: LeaderRequest) => Promise<PeerResponse>;
  /** Validates a membership change on the leader before it is proposed. Throws a StoreError to reject it. */
  readonly checkChange: (command: Command) => void;
  /**
   * Called after each run of the Ready loop, which processes Raft's pending work. `isActiveLeader` is true if this
   * member is the leader and has applied an entry of its own term.
   */
  readonly afterReadyLoop: (isActiveLeader: boolean) => void;
  readonly onFailure: ((error: Error) => void) | undefined;
}

type ForwardedProposals = Extract<PeerFrame, { readonly kind: "proposals" }>;

/** The requests that only the leader can handle. */
export type LeaderRequest = Exclude<PeerRequest, { readonly type: "hashState" | "opaque" }>;

/**
 * The Raft tick interval. The leader sends heartbeats every 200 ms, and a follower campaigns after 1.5 to 3 s without a
 * message.
 */
const tickMs = 100;
/**
 * A longer gap between two ticks counts as a stall, meaning that the process or the host was suspended. Responses that
 * peers sent before a stall are stale.
 */
const stallThresholdMs = 5 * tickMs;
const raftLimits = {
  electionTicks: 15,
  heartbeatTicks: 2,
  maxMessageBytes: 512 * 1024,
  maxInflightMessages: 64,
  maxInflightBytes: 4 * 1024 * 1024,
  maxUncommittedBytes: 64 * 1024 * 1024,
  /** The maximum number of entries to apply per batch (about 10 ms of work). */
  maxEntriesPerApply: 1000,
  maxBytesPerApply: 1024 * 1024,
};
/**
 * The limits on applied entries retained in memory for lagging members. A member that lags further is sent a snapshot.
 */
const maxRetainedEntries = 10_000;
const maxRetainedBytes = 64 * 1024 * 1024;
/** The maximum size of an entry in the WAL, excluding its data. */
const entryOverhead = 32;
/** How long a new leader may need to hear from every live member. */
const firstContactTimeoutMs = 500;
/**
 * The timeout for a leadership transfer. It normally takes milliseconds, but a lost message is resent only after an
 * election timeout.
 */
const transferTimeoutMs = 5000;
/** The retry interval for reads that have had no response. */
const readRetryTicks = 3;
/** The corruption check hashes the state in chunks, and pauses this long between them. */
const hashPauseMs = 5;
/** The timeout for a hash request to another member. Far longer than hashing the largest state takes. */
const hashTimeoutMs = 10 * 60_000;
/**
 * How long the disk must be full before the leader steps down. The WAL tries to allocate space again every 500 ms, so
 * with this delay a brief shortage does not cause a change of leader.
 */
const fullDiskGraceMs = 1000;
/**
 * The minimum interval between leadership transfers caused by a full disk. The next leader's disk may be full too, and
 * leadership must not bounce back and forth.
 */
const transferRetryMs = 30_000;
/**
 * If peers keep addressing this member by a different ID for this many ticks, the member concludes that its ID is
 * obsolete, and rejoins the cluster. The wait is longer than any message stays in flight, so a delayed old message
 * cannot trigger a rejoin.
 */
const idMismatchTimeoutTicks = 80;
/**
 * How long without a leader before quorum is assumed to be lost. Until then, requests wait for the election.
 * Afterwards, they fail immediately.
 */
const quorumLostAfterMs = 5000;

/**
 * One member of the store. It drives Raft, the WAL and the state machine. A proposal passes through a disk space check,
 * Raft, the WAL (with group commit), replication, commit and apply, and then the client gets its response. DESIGN.md
 * lists the guarantees.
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
  readonly #deduplicator = new ProposalDeduplicator();
  readonly #reads: ReadIndexBatcher;
  /** Set only if lease reads are enabled. */
  readonly #tickMonitor: TickMonitor | undefined;
  readonly #snapshotTransfer: SnapshotTransfer;
  readonly #versions: PeerVersions;
  /** Distinguishes this process's proposals from those of earlier processes and other members. */
  readonly #session: bigint;
  #nextProposalNumber = 1;
  /** True if a peer has reconnected, so that forwarded proposals must be resent. */
  #hasReconnected = false;
  readonly #discovery: PeerDiscovery;
  /** The tick since which peers have addressed this member by an ID other than its own. */
  #idMismatchSinceTick: number | undefined;
  #isMarkingRejoin = false;
  /** Whether the latest entries from the leader were dropped because the disk is full. */
  #isDroppingEntries = false;
  #lastHadSpaceAtMs: number;
  readonly #fullDisks: FullDisks;
  #nextTransferAtMs = 0;
  #ticker: Timer | undefined;
  #ticks = 0;
  #lastTickMs = 0;
  #lastTickWallMs = 0;
  #isReadyLoopScheduled = false;
  #applyTimer: Timer | undefined;
  #appendInFlight: Promise<void> | undefined;
  readonly #walSpace: WalSpaceReservations;
  readonly #snapshotter: Snapshotter;
  #isActiveLeader = false;
  #knownLeader: MemberId = noMember;
  /** When the leader was lost, on the monotonic clock. */
  #leaderlessSinceMs: number;
  readonly #leadershipListeners = new Set<(term: number | undefined) => void>();
  #failure: StoreError | undefined;
  #closed = false;

  constructor(options: ReplicaOptions, snapshot: LoadedSnapshot, contents: WalContents) {
    this.#options = options;
    this.#log = options.log;
    this.#leaderlessSinceMs = options.clock.monotonicMs();
    this.#lastHadSpaceAtMs = options.clock.monotonicMs();
    this.clusterId = contents.clusterId;
    this.memberId = contents.memberId;
    this.wal = contents.wal;
    this.#walSpace = new WalSpaceReservations({
      wal: this.wal,
      checkAlive: () => this.checkAlive(),
      scheduleWrite: () => this.scheduleReadyLoop(),
      appendInFlight: () => this.#appendInFlight,
      describeFullDisk: () => this.#fullDiskMessage(),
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
      () => this.scheduleReadyLoop(),
    );
    this.state.restore(snapshot.state, snapshot.versions);
    if (options.reads === "lease") this.#tickMonitor = new TickMonitor(options.clock, tickMs);
    this.#reads = new ReadIndexBatcher((context) => {
      this.#dropLeaseIfTicksLag();
      return this.raft.readIndex(context);
    });
    const { index, term, conf } = snapshot.state;
    const { hardState } = contents;
    this.raft = new Raft({
      id: this.memberId,
      conf,
      // The initial snapshot has a term that is not recorded in the WAL.
      hardState: { ...hardState, term: Math.max(hardState.term, term) },
      snapshot: { index, term },
      entries: contents.entries,
      maxReadyBytes: Math.floor(contents.wal.maxBatchBytes / 2),
      ...raftLimits,
      reads: options.reads === "lease" ? "lease" : "readIndex",
      random: () => options.random.fraction(),
      confAfter: (changeEntries) =>
        this.state.members
          .withChanges(changeEntries.map(({ data }) => decodeProposal(data).command).filter(isMemberChange))
          .raftConfState(),
    });
    if (index > 0) this.raft.recordSnapshot({ index, term, conf });
    let logBytes = 0;
    for (const entry of contents.entries) logBytes += entry.data.length + entryOverhead;
    const { clusterId, memberId, state, wal, raft } = this;
    const onWritten = () => this.scheduleReadyLoop();
    this.#snapshotter = new Snapshotter(
      { ...options, clusterId, memberId, state, wal, raft, onWritten },
      snapshot,
      logBytes,
    );
    this.#discovery = new PeerDiscovery({
      disk: options.disk,
      clock: options.clock,
      log: options.log,
      directory: options.directory,
      clusterId: this.clusterId,
      cluster: options.cluster,
      inbox: {
        raft: (message) => this.#receive(message),
        frame: (from, frame) => this.#receiveFrame(from, frame),
        call: (publicKey, call) => this.#handleCall(publicKey, call),
        onDisconnected: (id) => this.#onPeerDisconnected(id),
        onConnected: (id) => this.#onPeerConnected(id),
      },
      state: () => ({ members: this.state.members.list(), index: this.state.appliedIndex }),
      isStopped: () => this.stopError !== undefined,
      onOpened: () => this.#runTicker(),
    });
    this.#versions = new PeerVersions(
      options.versions ?? ownVersions,
      (to, frame) => this.peers?.sendFrame(to, frame) ?? false,
    );
    this.#fullDisks = new FullDisks(this.memberId, (to, frame) => this.peers?.sendFrame(to, frame) ?? false);
    this.#snapshotTransfer = new SnapshotTransfer({
      disk: options.disk,
      log: options.log,
      directory: options.directory,
      send: (to, frame) => this.peers?.sendFrame(to, frame) ?? false,
      onSendFinished: (to, delivered) => {
        this.raft.reportSnapshot(to, delivered);
        this.scheduleReadyLoop();
      },
      onCorrupt: () => this.#snapshotter.startSnapshot(),
      onReceived: (message) => {
        this.raft.step(message);
        this.scheduleReadyLoop();
      },
    });
  }

  /** Connects to the peers, if there are any. `members` is the member list to use until the state has caught up. */
  async start(members: readonly Member[]): Promise<void> {
    this.#discovery.setInitialMembers(members);
    await this.#snapshotter.loadPreviousSnapshotSize();
    if (!this.#isSoleMember) await this.openPeers();
    this.#runReadyLoop();
  }

  /** Opens the peer network, which a single-member store does not need. Throws if the port is in use. */
  openPeers(): Promise<void> {
    return this.#discovery.open();
  }

  /** Called once the state includes everything acknowledged before startup. */
  markCaughtUp(): void {
    this.#discovery.markCaughtUp();
  }

  get peers(): Peers | undefined {
    return this.#discovery.peers;
  }

  get leaderId(): MemberId {
    return this.raft.leader;
  }

  get isLeader(): boolean {
    return this.stopError === undefined && this.raft.role === "leader";
  }

  /** The size of the WAL and the snapshots. */
  get bytesOnDisk(): number {
    return this.wal.bytesOnDisk + this.#snapshotter.bytesOnDisk;
  }

  get stopError(): StoreError | undefined {
    return this.#failure ?? (this.#closed ? new StoreError("Unavailable", "The store is closed") : undefined);
  }

  checkAlive(): void {
    const { stopError } = this;
    if (stopError !== undefined) throw stopError;
  }

  /** Throws Unavailable if there has been no leader for longer than an election takes, so that requests fail fast. */
  checkHasLeader(): void {
    this.checkAlive();
    // Check `#knownLeader` as well as Raft's own leader. Right after Raft loses its leader, `#trackLeaderChange` has
    // not run yet, so `#leaderlessSinceMs` still refers to an earlier outage.
    if (this.raft.leader !== noMember || this.#knownLeader !== noMember || this.#isSoleMember) return;
    if (this.#options.clock.monotonicMs() - this.#leaderlessSinceMs >= quorumLostAfterMs)
      throw new StoreError("Unavailable", this.noLeaderReason());
  }

  /** Explains to a client why there is no leader, and what to do. */
  noLeaderReason(): string {
    if (this.peers?.isRejectedByPeers === true) return rejectedByPeersText;
    const leaderlessMs = this.#options.clock.monotonicMs() - this.#leaderlessSinceMs;
    const quorumDetails = lostQuorumText(this.state.members.list(), this.peers?.connections() ?? [], this.memberId);
    return `There has been no leader for ${roundedDuration(leaderlessMs)}, so writes and consistent reads fail: ${quorumDetails}`;
  }

  /**
   * Throws Unavailable if this is a follower with no disk space for new entries. Such a follower cannot apply new
   * entries, so requests would only wait until they time out.
   */
  #checkOwnDiskSpace(): void {
    if (this.#isDroppingEntries && this.wal.isFull && this.raft.role !== "leader") throw this.#diskFullError();
  }

  /**
   * Returns the message for a full disk. It names this member, because the client may be connected to a different
   * member.
   */
  #fullDiskMessage(): string {
    const { directory } = this.#options;
    if (this.#isSoleMember) return `The disk of ${directory} is full`;
    return `The disk of member ${this.state.members.nameOf(this.memberId)} is full (${directory})`;
  }

  #diskFullError(): StoreError {
    return new StoreError(
      "Unavailable",
      `${this.#fullDiskMessage()}, so it is falling behind the others: free up disk space there, or use another server`,
    );
  }

  /** The members with a full disk, each with the directory that needs space. */
  fullDisks(): ReadonlyMap<MemberId, string> {
    const { directory } = this.#options;
    return this.wal.isFull ? new Map([...this.#fullDisks.list(), [this.memberId, directory]]) : this.#fullDisks.list();
  }

  #reportDiskState(): void {
    // "room" means free space, "full" means no space for the next WAL segment, and "behind" means that entries are
    // being dropped.
    const state = !this.wal.isFull ? "room" : this.#isDroppingEntries ? "behind" : "full";
    const others = this.state.members.list().filter(({ id, role }) => id !== this.memberId && role !== "witness");
    const hasChanged = this.#fullDisks.announce(
      state,
      this.#options.directory,
      others.map(({ id }) => id),
    );
    if (hasChanged) this.#rejectProposalsIfQuorumLacksSpace();
  }

  /** Throws Unavailable if so many disks are full that nothing can commit. */
  #checkQuorumHasDiskSpace(): void {
    const fullMemberIds = this.#fullDisks.votersBlockingQuorum(this.raft.conf);
    if (fullMemberIds.length === 0) return;
    const memberDescriptions = fullMemberIds.map(
      (id) => `${this.state.members.nameOf(id)} (${this.#fullDisks.list().get(id)})`,
    );
    throw new StoreError(
      "Unavailable",
      `The disks of members ${memberDescriptions.join(" and ")} are full, and too few members have free space for a quorum, so writes fail. Free up disk space there; writes then resume automatically`,
    );
  }

  /** Fails the pending proposals if full disks prevent them from committing. */
  #rejectProposalsIfQuorumLacksSpace(): void {
    try {
      this.#checkQuorumHasDiskSpace();
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      this.#proposals.rejectAll(error);
    }
  }

  /**
   * Transfers leadership if the disk stays full, because a leader with a full disk rejects all writes even if the other
   * members have space.
   */
  #stepDownIfDiskFull(nowMs: number): void {
    if (!this.wal.isFull) this.#lastHadSpaceAtMs = nowMs;
    if (
      this.raft.role !== "leader" ||
      nowMs - this.#lastHadSpaceAtMs < fullDiskGraceMs ||
      nowMs < this.#nextTransferAtMs
    )
      return;
    if (!this.raft.transferLeadershipToBest()) return;
    this.#nextTransferAtMs = nowMs + transferRetryMs;
    this.#log.warn("the disk is full; transferring leadership to another member");
  }

  get #isSoleMember(): boolean {
    const { voters, votersOutgoing, learners } = this.raft.conf;
    return voters.length === 1 && voters[0] === this.memberId && votersOutgoing.length + learners.length === 0;
  }

  /**
   * Calls `listener` immediately and whenever leadership changes. The argument is the term if this member is the leader
   * and has applied all earlier entries, and undefined otherwise.
   */
  onLeadership(listener: (term: number | undefined) => void): () => void {
    this.#leadershipListeners.add(listener);
    listener(this.#isActiveLeader ? this.raft.term : undefined);
    return () => this.#leadershipListeners.delete(listener);
  }

  // Proposals

  /** Resolves when the command is committed and applied locally. Retries automatically while that is safe. */
  async propose(command: Command): Promise<Outcome> {
    this.checkHasLeader();
    this.#checkOwnDiskSpace();
    this.#checkQuorumHasDiskSpace();
    const number = this.#nextProposalNumber++;
    const data = encodeProposal({ session: this.#session, number, command });
    const limit = Math.min(this.#options.maxRequestBytes, this.wal.maxEntryBytes - entryOverhead);
    if (data.length > limit)
      throw new StoreError("TooLarge", `A request of ${data.length} bytes is too large: at most ${limit} are allowed`);
    const walBytes = data.length + entryOverhead;
    if (this.raft.role === "leader" && !this.#walSpace.hasSpace(walBytes)) await this.#walSpace.waitForSpace(walBytes);
    const { promise, resolve, reject } = Promise.withResolvers<Outcome>();
    const deadlineMs = this.#options.clock.monotonicMs() + this.#options.requestTimeoutMs;
    const isMembershipChange = isMemberChange(command);
    const proposal: Proposal = { number, data, isMembershipChange, deadlineMs, term: 0, resolve, reject };
    if (this.#proposeToRaft(proposal.data, isMembershipChange)) proposal.term = this.raft.term;
    this.#proposals.add(proposal);
    this.scheduleReadyLoop();
    const outcome = await promise;
    if (outcome.type === "refused") throw outcome.error;
    return outcome;
  }

  /**
   * Appends a proposal to the Raft log. Returns false if this member is not the leader or cannot append now. Throws if
   * a membership change is invalid.
   */
  #proposeToRaft(data: Uint8Array, isMembershipChange: boolean): boolean {
    if (this.raft.role !== "leader") return false;
    this.#versions.assertSupportedByAll(data, this.state.members.list(), this.memberId);
    if (isMembershipChange) {
      // `checkChange` relies on which peers have responded recently. That information is stale after a stall, so check
      // for a stall now instead of waiting for the next tick.
      if (!this.#isSoleMember) this.#dropLeaseIfStalled();
      this.#options.checkChange(decodeProposal(data).command);
    }
    if (this.raft.propose(data, isMembershipChange ? "confChange" : "normal") !== "appended") return false;
    this.#walSpace.reserve(data.length + entryOverhead);
    return true;
  }

  /**
   * After a peer reconnects, resends the pending proposals that were forwarded to the leader, because they may have
   * been lost. (`Proposals` calls a forwarded proposal an "offer".) The leader ignores duplicates. If no leader is
   * known, which is common after a broken connection, the resend waits until there is one.
   */
  #resendForwardedProposals(): void {
    const { term, leader } = this.raft;
    if (!this.#hasReconnected || leader === noMember) return;
    this.#hasReconnected = false;
    if (leader === this.memberId) return;
    for (const proposal of this.#proposals.pendingOffers(term)) {
      const frame = { kind: "proposals", term, session: this.#session, proposals: [proposal] } as const;
      if (this.peers?.sendFrame(leader, frame) !== true) return;
    }
  }

  /** Submits the queued proposals to Raft, or forwards them to the leader. */
  #submitProposals(): void {
    if (!this.#proposals.hasUnsubmitted) return;
    const unsubmittedProposals = this.#proposals.takeUnsubmitted();
    const { term, leader } = this.raft;
    if (this.raft.role === "leader") {
      for (const proposal of unsubmittedProposals) {
        const hasSpace = this.#walSpace.hasSpace(proposal.data.length + entryOverhead);
        try {
          if (hasSpace && this.#proposeToRaft(proposal.data, proposal.isMembershipChange))
            this.#proposals.markSubmitted(proposal, term);
          else this.#proposals.requeue(proposal.number);
        } catch (error) {
          if (!(error instanceof StoreError)) throw error;
          this.#proposals.reject(proposal.number, error);
        }
      }
      return;
    }
    const hasLeader = leader !== noMember;
    for (let at = 0; at < unsubmittedProposals.length;) {
      const batch: Proposal[] = [];
      for (
        let bytes = 0;
        at < unsubmittedProposals.length && (batch.length === 0 || bytes < raftLimits.maxMessageBytes);
        at++
      ) {
        const proposal = unsubmittedProposals[at];
        if (proposal === undefined) break;
        batch.push(proposal);
        bytes += proposal.data.length;
      }
      const proposals = this.#proposals.assignOffers(batch);
      const frame = { kind: "proposals", term, session: this.#session, proposals } as const;
      const sent = hasLeader && this.peers?.sendFrame(leader, frame) === true;
      for (const proposal of batch)
        if (sent) this.#proposals.markSubmitted(proposal, term);
        else this.#proposals.requeue(proposal.number);
    }
  }

  /**
   * Appends proposals that another member forwarded, if this member is still the leader of `term`.
   *
   * Otherwise the proposals are silently ignored. A rejection could be wrong: they may be resent copies of proposals
   * that this member already appended as leader, which can still commit. The sender learns the outcome when it applies
   * an entry of a later term.
   */
  async #appendForwarded(from: MemberId, { term, session, proposals }: ForwardedProposals): Promise<void> {
    for (const { number, isMembershipChange, data } of proposals) {
      if (!this.#isLeaderIn(term)) break;
      const previousResult = this.#deduplicator.recordOffer(session, term, number);
      if (previousResult === "alreadyAccepted") continue;
      const rejection =
        previousResult === "new" ? await this.#tryAppendForwarded(term, isMembershipChange, data) : previousResult;
      if (rejection === undefined) continue;
      this.#deduplicator.reject(session, number, rejection);
      this.peers?.sendFrame(from, { kind: "proposalRefused", number, term, error: rejection.error, session });
    }
    this.scheduleReadyLoop();
  }

  /** Tries to append a forwarded proposal. Returns the rejection, or undefined if the proposal was appended. */
  async #tryAppendForwarded(
    term: number,
    isMembershipChange: boolean,
    data: Uint8Array,
  ): Promise<Rejection | undefined> {
    try {
      const walBytes = data.length + entryOverhead;
      if (!this.#walSpace.hasSpace(walBytes)) await this.#walSpace.waitForSpace(walBytes);
      return this.#isLeaderIn(term) && this.#proposeToRaft(data, isMembershipChange) ? undefined : { error: undefined };
    } catch (cause) {
      const error =
        cause instanceof StoreError ? cause : new StoreError("InvalidArgument", describeError(cause), { cause });
      return { error };
    }
  }

  #isLeaderIn(term: number): boolean {
    return this.raft.role === "leader" && this.raft.term === term && this.stopError === undefined;
  }

  /**
   * Resolves once this member has applied every write that was acknowledged before this call (Raft thesis §6.4). Throws
   * Unavailable immediately if quorum is lost.
   */
  readBarrier(): Promise<void> {
    this.checkHasLeader();
    this.#checkOwnDiskSpace();
    return this.waitForReadIndex();
  }

  /** Like `readBarrier`, but waits for the full request timeout instead of failing fast without a leader. */
  waitForReadIndex(): Promise<void> {
    const { stopError } = this;
    if (stopError !== undefined) return Promise.reject(stopError);
    const barrier = this.#reads.waitUntilUpToDate(this.#options.clock.monotonicMs() + this.#options.requestTimeoutMs);
    this.scheduleReadyLoop();
    return barrier;
  }

  // The Ready loop

  scheduleReadyLoop(): void {
    if (this.#isReadyLoopScheduled) return;
    this.#isReadyLoopScheduled = true;
    queueMicrotask(() => {
      this.#isReadyLoopScheduled = false;
      this.#runReadyLoop();
    });
  }

  /** Processes Raft's pending work (its `Ready` batches) until none remains. */
  #runReadyLoop(): void {
    if (this.stopError !== undefined) return;
    if (this.raft.hasLostData) {
      this.#stopAndRejoin(
        "This member's disk has lost writes that it had acknowledged (it was rolled back), so the member is rejoining the cluster",
      );
      return;
    }
    try {
      this.#dropLeaseIfTicksLag();
      this.#resendForwardedProposals();
      this.#submitProposals();
      this.#reads.flush(this.#ticks);
      while (this.#campaignIfAlone() || this.raft.hasReady(this.#applyTimer === undefined)) {
        this.#handleReady(this.raft.ready(this.#applyTimer === undefined));
        // Yield to the event loop between batches when there is a large backlog to apply.
        if (this.raft.canApply)
          this.#applyTimer ??= this.#options.clock.schedule(0, () => {
            this.#applyTimer = undefined;
            this.#runReadyLoop();
          });
      }
      this.#trackLeaderChange();
      this.#trackOwnLeadership();
      this.#maintain();
    } catch (error) {
      this.#fail(error);
    }
  }

  /**
   * Starts an election if this member is the only voter and has no unapplied membership changes. This is needed because
   * a sole voter runs no ticker, and so never reaches an election timeout. Returns whether an election started.
   */
  #campaignIfAlone(): boolean {
    return this.#isSoleMember && this.raft.role === "follower" && this.raft.campaign();
  }

  #handleReady(ready: Ready): void {
    for (const message of ready.messages) this.#send(message);
    for (const entry of ready.committedEntries) this.#apply(entry);
    const last = ready.committedEntries[ready.committedEntries.length - 1];
    if (last !== undefined) {
      // Limit the entries kept in memory to twice the size of a snapshot. Beyond that, a snapshot is cheaper to send
      // than the entries.
      const bytes = Math.min(
        maxRetainedBytes,
        2 * Math.max(this.#options.snapshotBytes, this.#snapshotter.lastSnapshotBytes),
      );
      if (this.#isSoleMember) this.raft.log.keepAtMost(0, 0);
      else this.raft.log.keepAtMost(maxRetainedEntries, bytes);
      this.#proposals.onTermApplied(last.term);
    }
    this.#reads.onReadStates(ready.readStates, this.state.appliedIndex);
    if (ready.snapshot !== undefined) this.#appendInFlight = this.#installSnapshot(ready);
    else if (ready.hardState !== undefined) this.#appendInFlight = this.#append(ready, ready.hardState);
  }

  #apply(entry: Entry): void {
    const { changeCount } = this.state.members;
    const applied = this.state.apply(entry);
    if (entry.type === "confChange" || this.state.members.changeCount !== changeCount) this.#membersChanged();
    if (applied?.session === this.#session) this.#proposals.onApplied(applied.number, applied.outcome);
  }

  #membersChanged(): void {
    this.raft.applyConf(this.state.members.raftConfState());
    this.#discovery.onMembersChanged();
    if (!this.#discovery.isOpening && !this.#isSoleMember) void this.#discovery.openWithRetries();
    this.#runTicker();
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
    if (this.stopError !== undefined) return;
    let bytes = 0;
    for (const entry of ready.entries) bytes += entry.data.length + entryOverhead;
    this.#walSpace.release(bytes);
    this.#snapshotter.recordLogGrowth(bytes);
    for (const message of ready.messagesAfterAppend) this.#send(message);
    this.#dropLeaseIfTicksLag();
    this.raft.advance();
    if (this.raft.log.lastIndex === this.raft.log.stable) this.#walSpace.releaseAll();
    this.#runReadyLoop();
    this.#walSpace.wakeWaiters();
  }

  /** Replaces the state and log with a peer's snapshot: installs the file, then restarts the log after it. */
  async #installSnapshot(ready: Ready): Promise<void> {
    const { snapshot, hardState } = ready;
    if (snapshot === undefined || hardState === undefined) throw new Error("A snapshot must come with a hard state");
    try {
      await this.#snapshotter.replace(async () => {
        const loaded = await this.#snapshotTransfer.install(snapshot.index);
        await this.wal.append({ hardState, entries: [], restartAfter: snapshot.index });
        if (ready.entries.length > 0) await this.wal.append({ hardState, entries: ready.entries });
        if (this.stopError !== undefined) return undefined;
        this.state.restore(loaded.state, loaded.versions);
        await this.wal.deleteSegmentsThrough(snapshot.index);
        return loaded;
      });
    } catch (error) {
      this.#appendInFlight = undefined;
      if (!this.#closed) this.#fail(error);
      return;
    }
    this.#appendInFlight = undefined;
    if (this.stopError !== undefined) return;
    this.#log.info("installed a snapshot from a peer", {
      index: snapshot.index,
      revision: this.state.mvcc.revision,
    });
    this.#proposals.failThroughTerm(snapshot.term);
    this.state.watchHub.resyncAfterRestore();
    this.#membersChanged();
    for (const message of ready.messagesAfterAppend) this.#send(message);
    this.raft.advance();
    this.#runReadyLoop();
  }

  // Peers

  #send(message: Message): void {
    // A member that has lost data must not send anything. The check is needed here because a WAL write that started
    // before the loss was detected could still send a vote when it completes.
    if (this.raft.hasLostData) return;
    if (message.type === "installSnapshot") this.#snapshotTransfer.offer(message);
    else if (this.peers?.send(message) !== true) this.raft.reportUnreachable(message.to);
  }

  #receive(message: Message): void {
    if (this.stopError !== undefined) return;
    if (message.to !== this.memberId) {
      this.#idMismatchSinceTick ??= this.#ticks;
      return;
    }
    // A request addressed to this member's ID shows that the ID is still valid. A response does not, because peers also
    // respond to former members.
    if (!message.type.endsWith("Response")) this.#idMismatchSinceTick = undefined;
    if (message.type === "appendEntries") {
      let walBytes = 0;
      for (const { data } of message.entries) walBytes += data.length + entryOverhead;
      // Drop entries for which there is no space. The leader resends them, as it does after packet loss.
      if (walBytes > 0) {
        const wasDroppingEntries = this.#isDroppingEntries;
        this.#isDroppingEntries = this.#walSpace.isFullFor(walBytes);
        if (this.#isDroppingEntries && !wasDroppingEntries) {
          // Fail the pending requests, because they are waiting for entries that this member cannot store.
          this.#reads.rejectAll(this.#diskFullError());
          this.#proposals.rejectAll(this.#diskFullError());
        }
        if (this.#isDroppingEntries) return;
      }
    }
    if (message.type === "installSnapshot" || message.type === "propose") return;
    // A member with an empty Raft configuration must not vote. It may be a new member, but it may also be an old member
    // whose disk was rolled back to the time when it joined. Such a member has forgotten its votes, and could vote
    // twice in one term.
    const isVote = message.type === "requestVote" || message.type === "requestPreVote";
    if (isVote && this.raft.conf.voters.length === 0) return;
    this.#dropLeaseIfTicksLag();
    this.raft.step(message);
    this.scheduleReadyLoop();
  }

  #receiveFrame(from: MemberId, frame: Exclude<PeerFrame, { readonly kind: "raft" | "call" | "answer" }>): void {
    if (this.stopError !== undefined) return;
    switch (frame.kind) {
      case "proposals":
        void this.#appendForwarded(from, frame);
        return;
      case "version":
        this.#versions.onVersionReceived(from, frame);
        return;
      case "disk":
        this.#fullDisks.receive(from, frame);
        this.#rejectProposalsIfQuorumLacksSpace();
        return;
      case "proposalRefused":
        if (frame.session === this.#session) this.#proposals.onOfferRejected(frame.number, frame.error, frame.term);
        return;
      case "snapshotOffer":
      case "snapshotChunk":
      case "snapshotProgress":
        this.#snapshotTransfer.receive(from, this.memberId, frame);
        return;
      case "members":
        this.#discovery.receive(frame.members, frame.index);
        return;
    }
  }

  async #handleCall(publicKey: string, call: PeerRequest): Promise<PeerResponse> {
    this.checkAlive();
    if (call.type === "hashState") return { type: "stateHash", ...(await this.hashState(call)) };
    if (call.type === "opaque") throw new StoreError("InvalidArgument", "This member is not a witness");
    if (this.raft.role !== "leader") return { type: "notLeader" };
    return this.#options.onCall(publicKey, call);
  }

  /**
   * Waits until this member reaches the revision, then hashes its state. Hashing is throttled, because no client is
   * waiting for it.
   */
  async hashState(point: StatePoint): Promise<StateHash> {
    const deadlineMs = this.#options.clock.monotonicMs() + this.#options.requestTimeoutMs;
    while (this.state.mvcc.revision < point.revision && this.#options.clock.monotonicMs() < deadlineMs) {
      await sleep(this.#options.clock, tickMs);
      this.checkAlive();
    }
    return this.state.hashAt(point, hashPauseMs);
  }

  /** Requests another member's state hash. */
  async requestHash(member: MemberId, { revision, compactRevision }: StatePoint): Promise<StateHash> {
    const call = { type: "hashState", revision, compactRevision } as const;
    const response = await this.peers?.call(member, call, hashTimeoutMs);
    if (response?.type === "error") throw response.error;
    if (response?.type !== "stateHash")
      throw new StoreError("Unavailable", `Member ${member} did not return a hash of its state`);
    return response;
  }

  /**
   * Sends a request to the leader, which may be this member. Retries until there is a response or the request times
   * out.
   */
  async callLeader(call: LeaderRequest): Promise<PeerResponse> {
    this.checkHasLeader();
    const { clock, requestTimeoutMs } = this.#options;
    const deadlineMs = clock.monotonicMs() + requestTimeoutMs;
    while (true) {
      this.checkAlive();
      let failure: StoreError | undefined;
      try {
        const response = await this.#callLeaderOnce(call, Math.max(1, deadlineMs - clock.monotonicMs()));
        if (response.type === "error") throw response.error;
        if (response.type !== "notLeader") return response;
      } catch (error) {
        if (!(error instanceof StoreError) || error.code !== "Unavailable") throw error;
        failure = error;
      }
      if (clock.monotonicMs() >= deadlineMs)
        throw failure ?? new StoreError("Unavailable", "There is no leader: try again");
      await sleep(clock, tickMs);
    }
  }

  async #callLeaderOnce(call: LeaderRequest, timeoutMs: number): Promise<PeerResponse> {
    if (this.raft.role === "leader") return this.#options.onCall(this.#options.cluster?.publicKey ?? "", call);
    const { leader } = this.raft;
    if (leader === noMember || this.peers === undefined) return { type: "notLeader" };
    return this.peers.call(leader, call, timeoutMs);
  }

  /**
   * Resolves when `to` is the leader. Throws InvalidArgument if `to` is unresponsive or lags, and Unavailable on a
   * timeout.
   */
  async transferLeadership(to: MemberId): Promise<void> {
    const { clock } = this.#options;
    const startMs = clock.monotonicMs();
    while (this.raft.leader !== to) {
      this.checkAlive();
      const elapsedMs = clock.monotonicMs() - startMs;
      if (this.raft.role === "leader") {
        // Writes pause during a transfer, so start one only if the target is ready.
        if (this.raft.isResponsive(to) && this.raft.progressOf(to)?.inSync) this.raft.transferLeadership(to);
        else if (elapsedMs >= firstContactTimeoutMs)
          throw new StoreError(
            "InvalidArgument",
            `Cannot transfer leadership to member ${this.state.members.nameOf(to)}: it is not responding, or lags behind`,
          );
        this.scheduleReadyLoop();
      }
      if (elapsedMs >= transferTimeoutMs)
        throw new StoreError("Unavailable", `Member ${to} did not become the leader within ${transferTimeoutMs} ms`);
      await sleep(clock, tickMs);
    }
  }

  /**
   * Stops this member because its ID is no longer valid: its peers address it by another ID, or its disk has lost
   * acknowledged data. The next start requests a new ID. The member list is saved first, because the list on disk may
   * be outdated.
   */
  #stopAndRejoin(reason: string): void {
    this.#idMismatchSinceTick = undefined;
    if (this.#isMarkingRejoin) return;
    this.#isMarkingRejoin = true;
    const { disk, directory } = this.#options;
    void this.#discovery
      .saveKnownMembers()
      .then(() => markRejoinRequired(disk, directory))
      .then(
        () => this.#fail(new RejoinRequiredError(reason)),
        (error: unknown) => {
          this.#isMarkingRejoin = false;
          this.#log.warn("cannot record that this member must rejoin the cluster", { error: describeError(error) });
        },
      );
  }

  #onPeerConnected(id: MemberId): void {
    const { conf } = this.raft;
    if (this.stopError !== undefined) return;
    if (conf.witnesses.includes(id)) this.#discovery.notifyWitness();
    else {
      this.#versions.onPeerConnected(id);
      this.#fullDisks.onPeerConnected(id);
      this.#discovery.sendMemberList(id);
    }
    this.raft.reportReachable(id);
    this.#hasReconnected = true;
    this.scheduleReadyLoop();
  }

  #onPeerDisconnected(id: MemberId): void {
    if (this.stopError !== undefined) return;
    this.#snapshotTransfer.onDisconnected(id);
    this.#fullDisks.onPeerDisconnected(id);
    this.raft.reportLeaderDisconnected(id);
    this.raft.reportUnreachable(id);
    this.scheduleReadyLoop();
  }

  // Time

  /** Runs the ticker. A single-member store needs none, because it has no heartbeats or election timeouts. */
  #runTicker(): void {
    if (this.#ticker !== undefined || this.peers === undefined || this.#isSoleMember || this.stopError !== undefined)
      return;
    this.#ticker = this.#options.clock.schedule(tickMs, () => {
      this.#ticker = undefined;
      if (this.stopError !== undefined) return;
      this.#tick();
      this.#runTicker();
    });
  }

  /**
   * Drops the leader lease if ticks have fallen behind real time. Must run before Raft can serve a read (Raft thesis
   * §6.4.1).
   */
  #dropLeaseIfTicksLag(): void {
    if (this.#tickMonitor?.detectDrift() === true) this.raft.dropLease();
  }

  /**
   * If the process has stalled since the last tick, drops the leader lease and marks the peers' earlier responses as
   * stale. Checks both clocks, because the monotonic clock stops while the host is suspended.
   */
  #dropLeaseIfStalled(): void {
    const { clock } = this.#options;
    const sinceLastTickMs = Math.max(clock.monotonicMs() - this.#lastTickMs, clock.now() - this.#lastTickWallMs);
    if (sinceLastTickMs > stallThresholdMs) this.raft.dropLease();
  }

  #tick(): void {
    this.#ticks++;
    const nowMs = this.#options.clock.monotonicMs();
    try {
      this.#dropLeaseIfStalled();
      this.#lastTickMs = nowMs;
      this.#lastTickWallMs = this.#options.clock.now();
      if (this.#idMismatchSinceTick !== undefined && this.#ticks - this.#idMismatchSinceTick > idMismatchTimeoutTicks)
        this.#stopAndRejoin("The other members know this member by a different ID, so it is rejoining the cluster");
      this.#stepDownIfDiskFull(nowMs);
      this.#reportDiskState();
      this.raft.tick();
      this.#tickMonitor?.recordTick();
      this.#snapshotTransfer.tick();
      if (this.#reads.hasWaitingReads) this.#reads.tick(this.#ticks, readRetryTicks, nowMs);
      if (this.#proposals.size > 0) this.#proposals.expire(nowMs);
    } catch (error) {
      this.#fail(error);
      return;
    }
    this.#runReadyLoop();
  }

  #trackLeaderChange(): void {
    const { leader } = this.raft;
    if (leader === this.#knownLeader) return;
    this.#knownLeader = leader;
    if (leader === noMember) {
      this.#leaderlessSinceMs = this.#options.clock.monotonicMs();
      return;
    }
    this.#reads.onLeaderFound(this.#ticks);
    // Queued requests can now be submitted.
    if (this.#proposals.hasUnsubmitted || this.#reads.hasWaitingReads) this.scheduleReadyLoop();
  }

  #trackOwnLeadership(): void {
    const isActiveLeader = this.raft.role === "leader" && this.state.appliedTerm === this.raft.term;
    if (isActiveLeader === this.#isActiveLeader) return;
    this.#isActiveLeader = isActiveLeader;
    if (isActiveLeader) this.state.leases.startTimers();
    else this.state.leases.stopTimers();
    for (const listener of this.#leadershipListeners) listener(isActiveLeader ? this.raft.term : undefined);
  }

  // Housekeeping, triggered only by writes

  #maintain(): void {
    this.#options.afterReadyLoop(this.#isActiveLeader);
    this.#snapshotter.startIfDue();
  }

  // Shutdown

  async close(): Promise<void> {
    if (this.#closed) return;
    this.#closed = true;
    this.#ticker?.cancel();
    this.#applyTimer?.cancel();
    this.#abortPendingWork(new StoreError("Unavailable", "The store is closed"));
    this.wal.abortPendingAppend();
    await this.peers?.close();
    await this.#appendInFlight;
    await this.#snapshotter.waitUntilIdle();
    await this.#discovery.waitUntilSaved();
    await this.#snapshotTransfer.close();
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
    this.#applyTimer?.cancel();
    this.#abortPendingWork(this.#failure);
    void this.peers?.close();
    this.#options.onFailure?.(this.#failure);
  }

  #abortPendingWork(reason: StoreError): void {
    this.state.leases.stopTimers();
    this.#proposals.rejectAll(reason);
    this.#reads.rejectAll(reason);
    this.#walSpace.wakeWaiters();
    this.state.watchHub.endAll(reason);
    if (this.#isActiveLeader) {
      this.#isActiveLeader = false;
      for (const listener of this.#leadershipListeners) listener(undefined);
    }
  }
}

function isMemberChange(command: Command): command is Extract<Command, MemberChange> {
  return ["memberAdd", "memberPromote", "memberRemove", "memberReplace"].includes(command.type);
}

/** Returns a random, nonzero 63-bit ID. */
export function randomId(random: Random): bigint {
  const bytes = random.bytes(8);
  const id = new DataView(bytes.buffer, bytes.byteOffset).getBigUint64(0) >> 1n;
  return id === 0n ? 1n : id;
}
