import type { RaftConfig } from "./config.ts";
import { RaftLog } from "./log.ts";
import { Progress } from "./progress.ts";
import { isJoint, isVoter, membersOf, quorumValue, voteResult, votersOf } from "./quorum.ts";
import { ForwardedReads, type PendingRead, roundAfter, tickOfRound } from "./reads.ts";
import { provesLostWrites, Recovery } from "./recovery.ts";
import {
  type ConfState,
  type Entry,
  type EntryType,
  type HardState,
  type MemberId,
  type Message,
  noMember,
  type ReadState,
  type Ready,
  type Role,
  type SnapshotMeta,
} from "./types.ts";
import { highestMarkableIndex, needsWitness } from "./witness_commit.ts";

type MessageOf<T extends Message["type"]> = Message extends infer M
  ? M extends { readonly type: infer U }
    ? T extends U
      ? M
      : never
    : never
  : never;
/** A message without its envelope (`from`, `to` and `term`), which is added when it is sent. */
type Body = Message extends infer M ? (M extends Message ? Omit<M, "from" | "to" | "term"> : never) : never;
type Proposal = Pick<Entry, "type" | "data">;
type Campaign = "preElection" | "election" | "transfer";

export { type ConfChange, ConfChangeError, type ConfStep, changeConf, leaveJoint } from "./conf_change.ts";
export {
  emptyWitnessRecord,
  stepWitness,
  type WitnessRecord,
} from "./witness.ts";

/** A cached run of entries that starts at index `low`. `lastIndex` is the log's last index when the batch was built. */
interface Batch {
  readonly low: number;
  readonly lastIndex: number;
  readonly entries: Entry[];
  readonly bytes: number;
}

interface Outbox {
  readonly toSelf: readonly Message[];
  readonly toOthers: readonly Message[];
}

const noData = new Uint8Array(0);
const emptyOutbox: Outbox = { toSelf: [], toOthers: [] };
const noBatch: Batch = { low: 0, lastIndex: 0, entries: [], bytes: 0 };

/**
 * The Raft state machine of one member. It does no I/O. Its caller, called the driver, feeds it ticks and messages, and
 * performs the work that `ready()` returns (see DESIGN.md). Section numbers refer to Ongaro's Raft thesis.
 */
export class Raft {
  readonly id: MemberId;
  readonly log: RaftLog;
  readonly #config: RaftConfig;
  readonly #usesLeaseReads: boolean;
  readonly #leaseTicks: number;
  #conf: ConfState;
  #term: number;
  #vote: MemberId;
  #role: Role = "follower";
  #leader: MemberId = noMember;
  /** Ticks since the start. */
  #nowTicks = 0;
  /** Whether the leader has announced that it uses lease reads. */
  #leaderUsesLeases = false;
  /**
   * Ticks since a leader of any term was last heard from. A voter rejects candidates until this reaches `electionTicks`
   * (§4.2.3, §6.4.1).
   */
  #ticksSinceLeader: number;
  #electionElapsed = 0;
  #heartbeatElapsed = 0;
  #electionTimeout = 0;
  #votes = new Map<MemberId, boolean>();
  /** The former leader, if this member lost contact with it. Cleared when a message from that leader arrives. */
  #silentLeader: MemberId = noMember;
  /** The index up to which the log has been verified against this term's leader since startup (§3.5). */
  #verifiedIndex = 0;
  /**
   * The highest index that this member has acknowledged, according to this term's leader (the leader's match index).
   * This member may have sent that acknowledgement before a restart. If its log now lacks that entry, its disk has lost
   * data.
   */
  #reportedMatch = 0;
  #hasLostData = false;
  /**
   * Startup recovery: before it participates, a starting member queries the other voters to detect whether its disk has
   * lost writes.
   */
  readonly #recovery: Recovery;
  /**
   * A term in which this member must not vote. It may already have voted in that term before it restarted, and its disk
   * may have lost that vote.
   */
  #noVoteTerm = 0;

  // Leader state
  #progress = new Map<MemberId, Progress>();
  /**
   * Whether there may be something to send: new entries, a new commit index, or entries that flow control now allows.
   */
  #replicationWanted = false;
  /**
   * The last batch sent. Followers that lack the same entries share this array, so the transport can encode it once.
   */
  #lastBatch: Batch = noBatch;
  /** The target of a leadership transfer, during which proposals are rejected (§3.10). */
  #transferee: MemberId = noMember;
  #timeoutNowSent = false;
  /** No further membership change is accepted until this entry is applied (§4.1). */
  #pendingConfIndex = 0;
  #uncommittedBytes = 0;
  /**
   * Whether the leader needs the acknowledgement of the witness (a voter without data) to commit. This is the case
   * while the in-sync voters that store data are too few to form a quorum.
   */
  #witnessNeeded = false;
  #snapshotWanted = false;
  #latestSnapshot: SnapshotMeta | undefined;

  // Reads
  /** The current heartbeat round. */
  #round = 0;
  #heartbeatRoundWanted = false;
  /** Heartbeat rounds up to and including this one cannot grant a lease for reads. */
  #lastRoundWithoutLease = 0;
  /**
   * True once this leader has sent timeoutNow. That message starts an election in which voters do not wait for the
   * lease to expire, so this leader can no longer rely on a lease.
   */
  #leaseForfeited = false;
  /** Reads that are waiting for a quorum to confirm leadership, oldest first. */
  #reads: PendingRead[] = [];
  /** Reads that are waiting for this leader's first commit. */
  #readsAwaitingFirstCommit: { readonly from: MemberId; readonly context: number }[] = [];
  readonly #forwardedReads: ForwardedReads;
  #readForwardWanted = false;

  // Output for the next Ready
  #hardStateDirty = false;
  #snapshotToInstall: SnapshotMeta | undefined;
  #messages: Message[] = [];
  #messagesAfterAppend: Message[] = [];
  #proposalsToForward: Proposal[] = [];
  #readStates: ReadState[] = [];
  #pendingWrite:
    | {
        readonly term: number;
        readonly lastIndex: number;
        readonly lastTerm: number;
        readonly toSelf: readonly Message[];
        readonly snapshot: SnapshotMeta | undefined;
      }
    | undefined;
  #durableTerm: number;

  /** Starts with the term, vote and log from disk (§3.8). */
  constructor(config: RaftConfig) {
    this.id = config.id;
    this.#config = config;
    const margin = config.leaseMarginTicks ?? Math.max(1, Math.ceil(config.electionTicks / 3));
    this.#usesLeaseReads = config.reads === "lease";
    this.#leaseTicks = config.electionTicks - margin;
    this.#conf = config.conf;
    this.#term = config.hardState.term;
    this.#vote = config.hardState.vote;
    this.#durableTerm = this.#term;
    this.log = new RaftLog(config.snapshot, config.entries);
    this.log.commit = Math.max(this.log.commit, Math.min(config.hardState.commit, this.log.lastIndex));
    // This member may have confirmed a leader's read lease just before it restarted, and must not vote until that lease
    // has expired. So start as if a leader had just been heard from. This is unnecessary in term 0, which never has a
    // leader.
    this.#ticksSinceLeader = this.#term === 0 ? config.electionTicks : 0;
    this.#forwardedReads = new ForwardedReads(config.random);
    this.#recovery = new Recovery(config.random, config.electionTicks, this.#term > 0);
    this.#resetTimeout();
  }

  get term(): number {
    return this.#term;
  }

  get vote(): MemberId {
    return this.#vote;
  }

  get role(): Role {
    return this.#role;
  }

  get leader(): MemberId {
    return this.#leader;
  }

  get conf(): ConfState {
    return this.#conf;
  }

  /**
   * Whether this member has lost log entries that it had acknowledged, because its disk was rolled back. It may have
   * lost its vote too, so it no longer sends or processes messages. It must rejoin with a new ID (§3.8).
   */
  get hasLostData(): boolean {
    return this.#hasLostData;
  }

  /** Whether this member is still waiting for the others' recovery responses before it participates (§3.8). */
  get isRecovering(): boolean {
    return !this.#recovery.isComplete;
  }

  /** The leader's view of a member, including itself. */
  progressOf(id: MemberId): Progress | undefined {
    return this.#progress.get(id);
  }

  /**
   * On the leader: whether the member has responded within an election timeout (§6.2). An open connection is not
   * enough, because the member may have lost its data and be connected only to request a new ID.
   */
  isResponsive(id: MemberId): boolean {
    return id === this.id || this.#progress.get(id)?.isResponsive(this.#config.electionTicks) === true;
  }

  /** On the leader: whether commits need the witness, because too few data members are in sync. */
  get witnessNeeded(): boolean {
    return this.#witnessNeeded;
  }

  /**
   * Whether a follower needs a newer snapshot than the last one. The driver should write one and call `recordSnapshot`.
   */
  get snapshotWanted(): boolean {
    return this.#snapshotWanted;
  }

  // Driver interface

  /** Advances the logical clock by one tick, the unit of `electionTicks` and `heartbeatTicks`. */
  tick(): void {
    if (this.#hasLostData) return;
    this.#nowTicks++;
    this.#ticksSinceLeader++;
    this.#electionElapsed++;
    if (this.#role === "leader") {
      this.#tickLeader();
      return;
    }
    this.#retryReads(this.#config.electionTicks);
    if (!this.#recovery.isComplete) {
      if (this.#nowTicks % this.#config.electionTicks === 1) this.#queryVoters();
      this.#maybeFinishRecovery();
    }
    // Leave the election timer running if this member cannot campaign. A reset would look like recent contact with a
    // leader (§4.2.3).
    if (this.#electionElapsed < this.#electionTimeout || !this.#mayLead(this.id) || !this.#recovery.isComplete) return;
    this.#electionElapsed = 0;
    if (this.#leader !== noMember) this.#silentLeader = this.#leader;
    this.campaign();
  }

  #tickLeader(): void {
    const { electionTicks, heartbeatTicks } = this.#config;
    for (const [id, progress] of this.#progress) {
      if (id === this.id) progress.recordActivity();
      if (!this.#isWitness(id)) progress.tick(this.log.lastIndex, electionTicks);
    }
    this.#updateWitnessNeeded();
    this.#transferIfDiskStalled();
    if (this.#electionElapsed >= electionTicks) {
      this.#electionElapsed = 0;
      // Abort a leadership transfer that has timed out (§3.10).
      this.#transferee = noMember;
      this.#checkQuorum();
      if (this.#role !== "leader") return;
      this.#pingWitness();
    }
    if (++this.#heartbeatElapsed >= heartbeatTicks) {
      this.#heartbeatElapsed = 0;
      this.#broadcastHeartbeat();
    }
  }

  /**
   * Transfers leadership (§3.10) if none of the leader's writes has completed for two election timeouts. A leader with
   * a hung disk applies nothing and serves no clients, even though the others can still commit.
   */
  #transferIfDiskStalled(): void {
    const self = this.#progress.get(this.id);
    if (self === undefined || self.stuckTicks < 2 * this.#config.electionTicks || this.#transferee !== noMember) return;
    this.transferLeadership(this.#bestSuccessor());
  }

  /** Picks the best transfer target (§3.10): the in-sync data voter with the longest log. */
  #bestSuccessor(): MemberId {
    let successor: MemberId = noMember;
    for (const id of this.#conf.voters) {
      const progress = this.#progress.get(id);
      if (id === this.id || this.#isWitness(id) || progress?.inSync !== true) continue;
      if (progress.match > (this.#progress.get(successor)?.match ?? 0)) successor = id;
    }
    return successor;
  }

  /**
   * Starts an election, with a pre-vote unless this is the only voter (§3.4, §9.6). Returns false without starting one
   * if this member:
   * - is already the leader, or is not a data voter;
   * - has not finished startup recovery, or has a membership change to apply;
   * - has heard from a leader or restarted within the last `electionTicks`, and is not the only voter.
   */
  campaign(): boolean {
    if (this.#role === "leader" || !this.#mayCampaign()) return false;
    const isOnlyVoter = votersOf(this.#conf).length === 1;
    if (!isOnlyVoter && this.#ticksSinceLeader < this.#config.electionTicks) return false;
    this.#campaign(isOnlyVoter ? "election" : "preElection");
    return true;
  }

  /**
   * Whether this member may campaign. Startup recovery must be complete (§3.8), and there must be no unapplied
   * membership change, because that change may remove this member.
   */
  #mayCampaign(): boolean {
    this.#maybeFinishRecovery();
    const { lastTerm, lastIndex } = this.log;
    if (!this.#recovery.isComplete || !this.#recovery.allowsVoteFor(lastTerm, lastIndex, this.#nowTicks)) return false;
    return this.#mayLead(this.id) && !this.log.hasConfChange(this.log.applied, this.log.commit);
  }

  /**
   * Proposes an entry, and returns what happened to it:
   * - "appended": this member is the leader, and appended the entry to its log (§3.5).
   * - "forwarded": the entry is queued for the leader, but may never arrive. Membership changes are never forwarded.
   * - "refused": nothing happened, because there is no leader, a leadership transfer is in progress, too many bytes are
   *   uncommitted, or the membership change is not allowed here and now.
   *
   * The driver interprets the `data` of a membership change (see conf_change.ts). A membership change with empty `data`
   * ends a joint configuration (§4.3).
   */
  propose(data: Uint8Array, type: EntryType = "normal"): "appended" | "forwarded" | "refused" {
    if (this.#role === "leader") return this.#tryAppendProposal(type, data) ? "appended" : "refused";
    // Never forward a membership change. A follower's view of the membership may be outdated, so its change could
    // differ from the current membership by more than one member, which is unsafe (§4.1).
    if (this.#leader === noMember || type === "confChange") return "refused";
    this.#proposalsToForward.push({ type, data });
    return "forwarded";
  }

  /**
   * Requests an index at which a read is linearizable (§6.4). Returns false if no leader is known. Otherwise a later
   * Ready has the result. The request survives leader changes, but not a restart.
   */
  readIndex(context: number): boolean {
    if (this.#role === "leader") this.#handleReadAsLeader(this.id, context);
    else if (this.#leader === noMember) return false;
    else {
      this.#forwardedReads.add(context);
      this.#readForwardWanted = true;
    }
    return true;
  }

  /**
   * Call this if time may have passed without ticks, such as when the process was stopped. It drops the lease (§6.4.1)
   * and treats the followers' earlier responses as stale.
   */
  dropLease(): void {
    this.#lastRoundWithoutLease = this.#round;
    for (const progress of this.#progress.values()) progress.lastUnreachableRound = this.#round;
  }

  /**
   * Transfers leadership to `to` once its log is complete (§3.10), or aborts after an election timeout. Returns false
   * if this member is not the leader or `to` is not eligible.
   */
  transferLeadership(to: MemberId): boolean {
    if (this.#role !== "leader" || to === this.id) return false;
    if (!this.#conf.voters.includes(to) || this.#isWitness(to) || !this.#progress.has(to)) return false;
    if (to === this.#transferee) return true;
    this.#transferee = to;
    this.#timeoutNowSent = false;
    this.#electionElapsed = 0;
    this.#replicationWanted = true;
    return true;
  }

  /** Transfers leadership to the best candidate. Returns false if there is none. */
  transferLeadershipToBest(): boolean {
    return this.transferLeadership(this.#bestSuccessor());
  }

  /** Sets the membership after a confChange entry was applied (§4.1, §4.3). */
  applyConf(conf: ConfState): void {
    // Persist the commit index after a membership change, although other entries do not require it. Otherwise this
    // member would use the old configuration after a restart, and might wait forever for the vote of a removed member.
    if (confKey(conf) !== confKey(this.#conf)) this.#hardStateDirty = true;
    this.#conf = conf;
    if (this.#role !== "leader") return;
    const members = membersOf(conf);
    for (const id of members) {
      if (this.#progress.has(id)) continue;
      const progress = this.#newProgress(this.log.lastIndex + 1);
      // Treat a new member as active, because it has had no chance to respond yet. It is out of sync, because it has no
      // log.
      progress.recentActive = true;
      progress.markOutOfSync(this.log.lastIndex);
      this.#progress.set(id, progress);
    }
    for (const [id, progress] of this.#progress) {
      if (members.includes(id)) continue;
      // Send the removed member one last update, so that it can learn of its removal (§4.2.3).
      if (id !== this.id) this.#replicate(id, progress);
      this.#progress.delete(id);
    }
    if (!this.#mayLead(this.id)) {
      this.#stepDownAfterRemoval();
      return;
    }
    if (this.#transferee !== noMember && !conf.voters.includes(this.#transferee)) this.#transferee = noMember;
    this.#updateWitnessNeeded();
    this.#maybeCommit();
    this.#confirmReads();
    this.#replicationWanted = true;
  }

  /** Steps down once this leader's removal is committed (§4.2.2), and asks a successor to campaign immediately. */
  #stepDownAfterRemoval(): void {
    for (const [id, progress] of this.#progress) if (id !== this.id) this.#replicate(id, progress);
    const successor = this.#bestSuccessor();
    if (successor !== noMember) this.#send(successor, { type: "timeoutNow" });
    this.#becomeFollower(this.#term, noMember);
  }

  /** Records a durable snapshot that the driver can send. Entries up to it may be compacted (§5). */
  recordSnapshot(snapshot: SnapshotMeta): void {
    this.#latestSnapshot = snapshot;
    if (this.#snapshotWanted && this.#role === "leader") this.#replicationWanted = true;
    this.#snapshotWanted = false;
  }

  /**
   * Reports that the connection to the leader has closed. The leader's process has probably exited, because a stalled
   * leader keeps its connections open. This member drops the leader (§4.2.3) and campaigns within a few ticks.
   *
   * This is safe even if the leader is still alive: this member follows it again when its next message arrives, and a
   * pre-vote (§9.6) succeeds only if a quorum has lost contact too. Does nothing if the leader uses lease reads
   * (§6.4.1), because the lease must expire first.
   */
  reportLeaderDisconnected(id: MemberId): void {
    if (this.#role !== "follower" || this.#leader !== id || this.#leaderUsesLeases) return;
    this.#silentLeader = id;
    this.#leader = noMember;
    this.#ticksSinceLeader = Math.max(this.#ticksSinceLeader, this.#config.electionTicks);
    const ticksUntilCampaign = 1 + Math.floor(this.#config.random() * 3);
    this.#electionElapsed = Math.max(this.#electionElapsed, this.#electionTimeout - ticksUntilCampaign);
  }

  /**
   * Reports that `id` has connected. A leader sends it a heartbeat immediately (§6.4), and a starting member sends it a
   * recovery query (§3.8).
   */
  reportReachable(id: MemberId): void {
    if (!this.#recovery.isComplete) this.#sendRecoveryQuery(id);
    const progress = this.#progress.get(id);
    if (this.#role !== "leader" || id === this.id || progress === undefined) return;
    this.#round = roundAfter(this.#round, this.#nowTicks);
    this.#sendHeartbeat(id, progress);
  }

  /** Reports that a message to `id` could not be delivered, so that the leader probes its log again (§3.5). */
  reportUnreachable(id: MemberId): void {
    const progress = this.#progress.get(id);
    if (progress === undefined) return;
    progress.lastUnreachableRound = this.#round;
    if (progress.state === "replicate") progress.becomeProbe();
  }

  /**
   * Reports the outcome of a snapshot transfer (§5). `delivered` means that member `id` has passed the snapshot to
   * `step`. The driver must report every snapshot that a Ready asked it to send, because the member gets no entries
   * until then. An interrupted transfer that the driver will resume does not count as a failure (see
   * `progressOf(id).pendingSnapshotIndex`).
   */
  reportSnapshot(id: MemberId, delivered: boolean): void {
    const progress = this.#progress.get(id);
    if (progress?.state !== "snapshot") return;
    if (!delivered) progress.pendingSnapshotIndex = 0;
    progress.becomeProbe();
    // Wait for the member's append or heartbeat response before sending more.
    progress.probeSent = true;
  }

  /**
   * Whether there is something to write, send or apply (§3.5, §3.8). Entries to apply count only if `mayApply` is true.
   */
  hasReady(mayApply = true): boolean {
    if (this.#readStates.length > 0 || this.#messages.length > 0) return true;
    if (mayApply && this.canApply) return true;
    if (this.#pendingWrite === undefined && (this.#mustWrite() || this.#messagesAfterAppend.length > 0)) return true;
    if (this.#role === "leader")
      return this.#replicationWanted || this.#heartbeatRoundWanted || this.#shouldLeaveJoint();
    return this.#leader !== noMember && (this.#readForwardWanted || this.#proposalsToForward.length > 0);
  }

  /** Whether committed entries remain to be applied. The driver may yield to other work first. */
  get canApply(): boolean {
    return this.#applicableIndex > this.log.applied;
  }

  /** The highest index that can be applied. Nothing can be applied while a snapshot is waiting to be installed. */
  get #applicableIndex(): number {
    return this.#snapshotToInstall !== undefined ? this.log.applied : Math.min(this.log.commit, this.log.stable);
  }

  #mustWrite(): boolean {
    return this.#hardStateDirty || this.log.lastIndex > this.log.stable || this.#snapshotToInstall !== undefined;
  }

  /**
   * Returns what the driver must write (§3.8), send and apply (§3.5). If the result has a `hardState`, the driver must
   * perform the write, and call `advance` once the write is durable.
   */
  ready(mayApply = true): Ready {
    this.#batchMessages();
    const { maxEntriesPerApply, maxBytesPerApply } = this.#config;
    const lastIndexToApply = mayApply
      ? Math.min(this.#applicableIndex, this.log.applied + maxEntriesPerApply)
      : this.log.applied;
    const { entries: committedEntries } = this.log.batch(this.log.applied + 1, maxBytesPerApply, lastIndexToApply);
    this.log.applied += committedEntries.length;
    const write = this.#pendingWrite === undefined && this.#mustWrite() ? this.#startWrite() : undefined;
    if (write === undefined && this.#pendingWrite === undefined) this.#flushMessagesAfterAppend();
    const ready: Ready = {
      hardState: write?.hardState,
      entries: write?.entries ?? [],
      snapshot: write?.snapshot,
      messages: this.#messages,
      messagesAfterAppend: write?.messages ?? [],
      committedEntries,
      readStates: this.#readStates,
    };
    this.#messages = [];
    this.#readStates = [];
    return ready;
  }

  /** Batches everything requested since the last Ready into as few messages as possible (§10.2.2). */
  #batchMessages(): void {
    if (this.#role !== "leader") {
      this.#forwardRequests();
      return;
    }
    if (this.#shouldLeaveJoint()) this.#appendEntry("confChange", noData);
    if (this.#heartbeatRoundWanted) this.#broadcastHeartbeat();
    if (!this.#replicationWanted) return;
    this.#replicationWanted = false;
    for (const [id, progress] of this.#progress) if (id !== this.id) this.#replicate(id, progress);
    this.#sendTimeoutNow();
  }

  /** Forwards reads and proposals to the leader (§6.2). */
  #forwardRequests(): void {
    if (this.#leader === noMember) return;
    if (this.#readForwardWanted) {
      this.#readForwardWanted = false;
      for (const context of this.#forwardedReads.takeUnsent(this.#nowTicks))
        this.#send(this.#leader, { type: "readIndex", context });
    }
    if (this.#proposalsToForward.length === 0) return;
    let entries: Proposal[] = [];
    let bytes = 0;
    for (const entry of this.#proposalsToForward.splice(0)) {
      bytes += entry.data.length;
      if (entries.length > 0 && bytes > this.#config.maxMessageBytes) {
        this.#send(this.#leader, { type: "propose", entries });
        entries = [];
        bytes = entry.data.length;
      }
      entries.push(entry);
    }
    if (entries.length > 0) this.#send(this.#leader, { type: "propose", entries });
  }

  /**
   * Starts a write of everything pending (§10.2.2). Messages that depend on it are sent only once it is durable (§3.8).
   */
  #startWrite() {
    const snapshot = this.#snapshotToInstall;
    const { entries } = this.log.batch(this.log.stable + 1, this.#config.maxReadyBytes);
    const lastIndex = this.log.stable + entries.length;
    // If some entries did not fit, hold back the acknowledgements too, because they may cover those entries.
    const { toSelf, toOthers } = lastIndex === this.log.lastIndex ? this.#takeMessagesAfterAppend() : emptyOutbox;
    this.#pendingWrite = { term: this.#term, lastIndex, lastTerm: this.log.term(lastIndex) ?? 0, toSelf, snapshot };
    this.#hardStateDirty = false;
    this.#snapshotToInstall = undefined;
    const commit = Math.min(this.log.commit, lastIndex);
    const hardState: HardState = { term: this.#term, vote: this.#vote, commit };
    return { hardState, entries, snapshot, messages: toOthers };
  }

  /** Takes the messages that were waiting for a write (§3.8). */
  #takeMessagesAfterAppend(): Outbox {
    if (this.#messagesAfterAppend.length === 0) return emptyOutbox;
    const toSelf: Message[] = [];
    const toOthers: Message[] = [];
    for (const message of this.#messagesAfterAppend) {
      // Drop messages from earlier terms.
      if (message.term >= this.#term) (message.to === this.id ? toSelf : toOthers).push(message);
    }
    this.#messagesAfterAppend = [];
    return { toSelf, toOthers };
  }

  /** Releases the messages that were waiting for a write, when nothing is left to write (§3.8). */
  #flushMessagesAfterAppend(): void {
    const { toSelf, toOthers } = this.#takeMessagesAfterAppend();
    for (const message of toSelf) this.step(message);
    for (const message of toOthers) this.#messages.push(message);
  }

  /** Reports that the pending write is durable. That write came from the last Ready that had a `hardState`. */
  advance(): void {
    const write = this.#pendingWrite;
    if (write === undefined) throw new Error("No write was in progress");
    this.#pendingWrite = undefined;
    this.#durableTerm = write.term;
    // An installed snapshot can be sent to other members.
    if (write.snapshot !== undefined) this.#latestSnapshot = write.snapshot;
    // Mark the written entries as stable, unless a new leader replaced them during the write.
    if (this.log.term(write.lastIndex) === write.lastTerm) this.log.stable = Math.max(this.log.stable, write.lastIndex);
    for (const message of write.toSelf) this.step(message);
    if (this.#role !== "leader") return;
    // The leader counts its own copy only once it is durable (§10.2.1).
    if (this.#progress.get(this.id)?.acknowledge(this.log.stable) !== true) return;
    this.#maybeCommit();
    if (this.#witnessNeeded) this.#replicationWanted = true;
  }

  // Messages

  /** Processes a message (§3.3). Stale, duplicated and reordered messages are harmless (§3.7). */
  step(message: Message): void {
    if (this.#hasLostData) return;
    if (message.from === this.#silentLeader) this.#silentLeader = noMember;
    if (message.type === "recovery") {
      this.#onRecoveryQuery(message);
      return;
    }
    if (message.type === "recoveryResponse") {
      this.#onRecoveryResponse(message);
      return;
    }
    if (!this.#recovery.isComplete) {
      this.#recovery.hold(message, this.#nowTicks);
      // Also query a sender that is not a known voter, because this member's configuration may be outdated.
      if (!this.#otherVoters().includes(message.from)) this.#sendRecoveryQuery(message.from);
      return;
    }
    if (message.term > this.#term) {
      if (!this.#onNewerTerm(message)) return;
    } else if (message.term < this.#term && !isClientRequest(message)) {
      this.#onOlderTerm(message);
      return;
    }
    switch (message.type) {
      case "requestVote":
      case "requestPreVote":
        if (!this.#shouldIgnoreVoteRequest(message)) this.#onVoteRequest(message);
        return;
      case "requestVoteResponse":
      case "requestPreVoteResponse":
        this.#onVoteResponse(message);
        return;
      case "appendEntries":
        this.#follow(message.from);
        this.#onAppend(message);
        return;
      case "heartbeat":
        this.#follow(message.from);
        this.#onHeartbeat(message);
        return;
      case "installSnapshot":
        this.#follow(message.from);
        this.#onSnapshot(message);
        return;
      case "appendEntriesResponse":
        if (this.#role === "leader") this.#onAppendResponse(message);
        return;
      case "heartbeatResponse":
        if (this.#role === "leader") this.#onHeartbeatResponse(message);
        return;
      case "timeoutNow":
        if (this.#role === "follower" && this.#mayCampaign()) this.#campaign("transfer");
        return;
      case "propose":
        if (this.#role !== "leader") return;
        for (const { type, data } of message.entries) if (type === "normal") this.#tryAppendProposal(type, data);
        return;
      case "readIndex":
        if (this.#role === "leader") this.#handleReadAsLeader(message.from, message.context);
        return;
      case "readIndexResponse": {
        const context = this.#forwardedReads.complete(message.context);
        if (context !== undefined) this.#readStates.push({ index: message.index, context });
        return;
      }
      case "witnessAppend":
        // Only witnesses handle this (witness.ts).
        return;
    }
  }

  /**
   * Whether to ignore a vote request because a leader is still active (§4.2.3, §6.4.1). This is the case if this member
   * is the leader, or has heard from a leader within the minimum election timeout. The request's term does not matter.
   * Requests for a leadership transfer are never ignored.
   */
  #shouldIgnoreVoteRequest(message: MessageOf<"requestVote"> | MessageOf<"requestPreVote">): boolean {
    if (message.transfer) return false;
    return this.#role === "leader" || this.#ticksSinceLeader < this.#config.electionTicks;
  }

  /**
   * Handles a message from a newer term, usually by becoming a follower (§3.3). Returns false to ignore the message.
   */
  #onNewerTerm(message: Message): boolean {
    if (message.type === "requestVote" && this.#shouldIgnoreVoteRequest(message)) return false;
    // A pre-vote carries a term that no member has entered yet (§9.6).
    if (message.type === "requestPreVote") return true;
    if (message.type === "requestPreVoteResponse" && !message.reject) return true;
    if (isClientRequest(message)) return true;
    const fromLeader =
      message.type === "appendEntries" || message.type === "heartbeat" || message.type === "installSnapshot";
    this.#becomeFollower(message.term, fromLeader ? message.from : noMember);
    return true;
  }

  #onOlderTerm(message: Message): void {
    if (message.type === "appendEntries" || message.type === "heartbeat" || message.type === "installSnapshot") {
      // Reject the message, so that the stale leader learns of the newer term. It would not learn that from this
      // member's pre-vote requests, which never change the receiver's term (§9.6).
      this.#sendAfterAppend(message.from, {
        type: "appendEntriesResponse",
        reject: true,
        index: message.type === "appendEntries" ? message.prevIndex : 0,
        hintIndex: this.log.lastIndex,
        hintTerm: 0,
      });
    } else if (message.type === "requestPreVote") {
      this.#sendAfterAppend(message.from, { type: "requestPreVoteResponse", reject: true, ...this.#commitPoint() });
    }
  }

  /** Records a message from this term's leader (§3.4). */
  #follow(leader: MemberId): void {
    if (this.#role === "leader") throw new Error(`Two leaders of term ${this.#term}: ${this.id} and ${leader}`);
    if (this.#role !== "follower") this.#becomeFollower(this.#term, leader);
    this.#electionElapsed = 0;
    this.#ticksSinceLeader = 0;
    if (this.#leader === leader) return;
    this.#leader = leader;
    this.#leaderUsesLeases = false;
    this.#retryReads(0);
  }

  // Startup recovery (recovery.ts)

  /** The other voters, from both halves of a joint configuration (§4.3). */
  #otherVoters(): MemberId[] {
    return votersOf(this.#conf).filter((id) => id !== this.id);
  }

  /** Sends the recovery query to the other voters (§3.8). */
  #queryVoters(): void {
    for (const id of this.#otherVoters()) this.#sendRecoveryQuery(id);
  }

  /** Sends the recovery query (§3.8) unless the member has already responded. */
  #sendRecoveryQuery(id: MemberId): void {
    const { context } = this.#recovery;
    if (!this.#recovery.hasResponded(id)) this.#send(id, { type: "recovery", context });
  }

  /**
   * Responds to a recovery query (§3.8). The response is only informational, so it is sent even during this member's
   * own recovery, and does not wait for the disk.
   */
  #onRecoveryQuery({ from, context }: MessageOf<"recovery">): void {
    const progress = this.#progress.get(from);
    progress?.recordActivity();
    const match = progress?.match ?? 0;
    const { lastIndex, lastTerm } = this.log;
    this.#send(from, {
      type: "recoveryResponse",
      context,
      vote: this.#vote,
      lastIndex,
      lastTerm,
      ...this.#commitPoint(),
      match,
      matchTerm: this.log.term(match) ?? 0,
      pair: this.#isPairWith(from),
    });
    if (this.#isPairWith(from)) progress?.reset(lastIndex + 1);
  }

  /**
   * Whether this member and `id` are the only two voters, called a pair. A pair handles data loss differently. A larger
   * cluster replaces a member that has lost data, but a pair cannot, because a membership change needs both votes.
   * Instead, the intact member resends the lost entries. It has all committed entries, because every commit needed both
   * members (§3.5).
   */
  #isPairWith(id: MemberId): boolean {
    return votersOf(this.#conf).length === 2 && isVoter(this.#conf, this.id) && isVoter(this.#conf, id);
  }

  /** Records a recovery response, or stops this member if the response proves that it lost data (§3.8). */
  #onRecoveryResponse(message: MessageOf<"recoveryResponse">): void {
    if (this.#recovery.isComplete || message.context !== this.#recovery.context) return;
    if (!message.pair && provesLostWrites(message, this)) {
      this.#stopAfterDataLoss();
      return;
    }
    this.#recovery.recordResponse(message, this.#nowTicks);
    // Do not take the commit index from a witness, because it can be ahead of the leader's commit index. This member
    // could then apply an entry that the leader's reads do not include yet, which would make those reads stale (§6.4).
    if (votersOf(this.#conf).includes(message.from) && !this.#isWitness(message.from)) this.#learnCommit(message);
    this.#maybeFinishRecovery();
  }

  /** Completes recovery once enough members have responded (§3.8), and processes the messages held meanwhile. */
  #maybeFinishRecovery(): void {
    // The voters are unknown until committed membership changes are applied.
    if (this.#recovery.isComplete || this.log.hasConfChange(this.log.applied, this.log.commit)) return;
    if (!this.#recovery.tryFinish(this.#otherVoters(), this.#nowTicks)) return;
    if (this.#recovery.term > this.#term) this.#becomeFollower(this.#recovery.term, noMember);
    if (this.#vote === noMember) this.#noVoteTerm = this.#term;
    for (const message of this.#recovery.takeHeld()) this.step(message);
  }

  // Elections

  /**
   * Whether a member may be the leader. It may be a voter of either half of a joint configuration (§4.3), but not a
   * witness, because a witness has no data.
   */
  #mayLead(id: MemberId): boolean {
    return isVoter(this.#conf, id) && !this.#isWitness(id);
  }

  #isWitness(id: MemberId): boolean {
    return this.#conf.witnesses.length > 0 && this.#conf.witnesses.includes(id);
  }

  /** Picks a random timeout between one and two times `electionTicks`, so that split votes are rare (§3.4). */
  #resetTimeout(): void {
    const { electionTicks, random } = this.#config;
    this.#electionTimeout = electionTicks + Math.floor(random() * electionTicks);
  }

  /** Resets the state for a new term or role (§3.3). A new term clears the vote (§3.4). */
  #reset(term: number): void {
    if (term !== this.#term) {
      this.#term = term;
      this.#vote = noMember;
      this.#hardStateDirty = true;
      this.#verifiedIndex = 0;
      this.#reportedMatch = 0;
    }
    this.#leader = noMember;
    this.#electionElapsed = 0;
    this.#heartbeatElapsed = 0;
    this.#resetTimeout();
    this.#votes.clear();
    this.#progress.clear();
    this.#replicationWanted = false;
    this.#lastBatch = noBatch;
    this.#transferee = noMember;
    this.#timeoutNowSent = false;
    this.#pendingConfIndex = 0;
    this.#uncommittedBytes = 0;
    this.#witnessNeeded = false;
    this.#snapshotWanted = false;
    this.#heartbeatRoundWanted = false;
    this.#leaseForfeited = false;
    this.#lastRoundWithoutLease = this.#round;
    this.#proposalsToForward = [];
    // This member's own reads are sent to the next leader.
    for (const { from, context } of this.#reads.splice(0)) if (from === this.id) this.#forwardedReads.add(context);
    for (const { from, context } of this.#readsAwaitingFirstCommit.splice(0))
      if (from === this.id) this.#forwardedReads.add(context);
    this.#retryReads(0);
  }

  /** Becomes a follower in the given term (§3.3, §3.4). */
  #becomeFollower(term: number, leader: MemberId): void {
    this.#reset(term);
    this.#role = "follower";
    this.#leader = leader;
  }

  /** Starts a pre-vote (§9.6) or an election (§3.4). */
  #campaign(kind: Campaign): void {
    let term = this.#term + 1;
    if (kind === "preElection") {
      // The term and vote do not change, so a member that cannot win does not disrupt the cluster.
      this.#role = "preCandidate";
      this.#votes.clear();
      this.#leader = noMember;
      this.#resetTimeout();
      this.#votes.set(this.id, true);
    } else {
      this.#reset(term);
      this.#role = "candidate";
      this.#vote = this.id;
      this.#hardStateDirty = true;
      term = this.#term;
      // The candidate's own vote counts only once it is durable.
      this.#sendAfterAppend(this.id, { type: "requestVoteResponse", reject: false, ...this.#commitPoint() });
    }
    const { lastIndex, lastTerm } = this.log;
    const logPosition = { lastIndex, lastTerm, ...this.#commitPoint() };
    for (const to of votersOf(this.#conf)) {
      if (to === this.id) continue;
      if (kind === "preElection")
        this.#messages.push({ type: "requestPreVote", from: this.id, to, term, ...logPosition, transfer: false });
      // Send the request only after the log is written, so that this member cannot win a vote with entries that it
      // could still lose.
      else this.#sendAfterAppend(to, { type: "requestVote", ...logPosition, transfer: kind === "transfer" });
    }
  }

  /** Grants at most one vote per term (§3.4), and only to a candidate with an up-to-date log (§3.6.1). */
  #onVoteRequest(message: MessageOf<"requestVote"> | MessageOf<"requestPreVote">): void {
    const isPreVote = message.type === "requestPreVote";
    const mayVote =
      this.#vote === message.from ||
      (this.#vote === noMember && this.#leader === noMember && this.#term !== this.#noVoteTerm) ||
      (isPreVote && message.term > this.#term);
    const { lastIndex, lastTerm } = message;
    const isLogUpToDate =
      this.log.isUpToDate(lastIndex, lastTerm) && this.#recovery.allowsVoteFor(lastTerm, lastIndex, this.#nowTicks);
    const grant = mayVote && isLogUpToDate;
    if (grant && !isPreVote) {
      this.#electionElapsed = 0;
      if (this.#vote !== message.from) this.#hardStateDirty = true;
      this.#vote = message.from;
    }
    this.#messagesAfterAppend.push({
      type: isPreVote ? "requestPreVoteResponse" : "requestVoteResponse",
      from: this.id,
      to: message.from,
      // The candidate ignores responses from terms older than its own, but it needs the commit index in a rejection. So
      // a rejection carries at least the candidate's current term. For a pre-vote, that is the request's term minus 1.
      term: grant ? message.term : Math.max(this.#term, message.term - (isPreVote ? 1 : 0)),
      reject: !grant,
      ...this.#commitPoint(),
    });
    this.#learnCommit(message);
  }

  #commitPoint(): { commit: number; commitTerm: number } {
    return { commit: this.log.commit, commitTerm: this.log.term(this.log.commit) ?? 0 };
  }

  /**
   * Adopts another member's commit index if the logs match at that index (§3.5, Log Matching). Without this step, a
   * two-member cluster could get stuck after one member is removed: only the removed member knows that the removal is
   * committed, and the remaining member still waits for the removed member's vote.
   */
  #learnCommit({ commit, commitTerm }: { readonly commit: number; readonly commitTerm: number }): void {
    if (this.#role === "leader" || commit <= this.log.commit || this.log.term(commit) !== commitTerm) return;
    const previousCommit = this.log.commit;
    this.log.commit = commit;
    // The newly committed entries change the membership, so abandon this campaign. This member can campaign again after
    // it has applied them.
    if (this.#role !== "follower" && this.log.hasConfChange(previousCommit, commit))
      this.#becomeFollower(this.#term, noMember);
  }

  /** Counts a vote or pre-vote, and acts on the result once it is decided (§3.4, §9.6). */
  #onVoteResponse(message: MessageOf<"requestVoteResponse"> | MessageOf<"requestPreVoteResponse">): void {
    const expectedRole = message.type === "requestVoteResponse" ? "candidate" : "preCandidate";
    if (this.#role !== expectedRole || this.#votes.has(message.from)) return;
    // Ignore a granted pre-vote from an earlier term.
    if (message.type === "requestPreVoteResponse" && !message.reject && message.term !== this.#term + 1) return;
    this.#votes.set(message.from, !message.reject);
    const result = voteResult(this.#conf, (id) => this.#votes.get(id));
    if (result === "lost") this.#becomeFollower(this.#term, noMember);
    if (message.reject) this.#learnCommit(message);
    else if (result === "won" && this.#role === "preCandidate") this.#campaign("election");
    else if (result === "won") this.#becomeLeader();
  }

  /**
   * Takes over as leader (§3.4), and appends an empty entry. Committing that entry also commits the entries of earlier
   * terms (§3.6.2, §6.4).
   */
  #becomeLeader(): void {
    this.#reset(this.#term);
    this.#role = "leader";
    this.#leader = this.id;
    for (const id of membersOf(this.#conf)) this.#progress.set(id, this.#newProgress(this.log.lastIndex + 1));
    const self = this.#progress.get(this.id);
    if (self !== undefined) self.match = this.log.stable;
    // Mark only the unresponsive former leader as out of sync. All other members start as in sync, so that a briefly
    // delayed response does not make commits depend on the witness.
    this.#progress.get(this.#silentLeader)?.markOutOfSync(this.log.lastIndex + 1);
    this.#updateWitnessNeeded();
    this.#pingWitness();
    this.#uncommittedBytes = this.log.bytesBetween(this.log.commit, this.log.lastIndex);
    this.#appendEntry("normal", noData);
    // Block membership changes until this term's first entry is applied, because the log may still hold an unapplied
    // membership change from an earlier term.
    this.#pendingConfIndex = this.log.lastIndex;
    for (const context of this.#forwardedReads.takeAll()) this.#handleReadAsLeader(this.id, context);
  }

  /** Creates a follower's progress at the start of a term, or when it joins (§3.5). */
  #newProgress(next: number): Progress {
    const { maxInflightMessages, maxInflightBytes } = this.#config;
    return new Progress(next, { messages: maxInflightMessages, bytes: maxInflightBytes });
  }

  /** Steps down if the leader has not heard from a quorum within an election timeout (§6.2). */
  #checkQuorum(): void {
    const quorumResult = voteResult(
      this.#conf,
      (id) => id === this.id || this.#progress.get(id)?.recentActive === true,
    );
    for (const [id, progress] of this.#progress) if (id !== this.id) progress.recentActive = false;
    if (quorumResult !== "won") this.#becomeFollower(this.#term, noMember);
  }

  // Replication

  /** Appends a proposal if it is allowed, and returns whether it did. */
  #tryAppendProposal(type: EntryType, data: Uint8Array): boolean {
    if (this.#transferee !== noMember) return false;
    const bytes = data.length;
    // If nothing is uncommitted, a proposal of any size is accepted.
    if (bytes > 0 && this.#uncommittedBytes > 0 && this.#uncommittedBytes + bytes > this.#config.maxUncommittedBytes)
      return false;
    if (type === "confChange") {
      // Only one change may be pending (§4.1). In a joint configuration, the only allowed change is the empty entry
      // that ends the joint configuration (§4.3).
      if (this.#pendingConfIndex > this.log.applied || isJoint(this.#conf) !== (bytes === 0)) return false;
    }
    this.#appendEntry(type, data);
    return true;
  }

  /** Appends an entry (§3.5). The messages are built by the next `ready()`. */
  #appendEntry(type: EntryType, data: Uint8Array): void {
    const index = this.log.lastIndex + 1;
    this.log.push({ index, term: this.#term, type, data });
    if (type === "confChange") this.#pendingConfIndex = index;
    this.#uncommittedBytes += data.length;
    this.#replicationWanted = true;
  }

  /**
   * Whether the leader should now propose leaving the joint configuration. It does so once the entry that began that
   * configuration has been applied (§4.3).
   */
  #shouldLeaveJoint(): boolean {
    if (!this.#conf.autoLeave || !isJoint(this.#conf)) return false;
    return this.#transferee === noMember && this.#pendingConfIndex <= this.log.applied;
  }

  /** Sends a member the entries that flow control allows, or just the new commit index (§3.5). */
  #replicate(id: MemberId, progress: Progress): void {
    if (this.#isWitness(id)) {
      this.#sendMark(id, progress);
      return;
    }
    while (this.#sendAppend(id, progress));
    const commit = Math.min(progress.match, this.log.commit);
    if (commit <= progress.sentCommit || progress.state === "snapshot") return;
    progress.sentCommit = commit;
    // Context 0 means that this heartbeat belongs to no round and needs no response.
    this.#send(id, { type: "heartbeat", commit, context: 0, lease: this.#usesLeaseReads });
  }

  /** Sends one append message (§3.5). Returns whether another may follow immediately (§10.2.2). */
  #sendAppend(to: MemberId, progress: Progress): boolean {
    const paused = progress.isPaused;
    if (paused && !progress.needsEmptyAppend) return false;
    const prevIndex = progress.next - 1;
    const prevTerm = this.log.term(prevIndex);
    if (prevTerm === undefined) {
      this.#sendSnapshot(to, progress);
      return false;
    }
    const { entries, bytes } = paused ? noBatch : this.#batchFrom(progress.next);
    if (entries.length === 0 && progress.state === "replicate" && !progress.needsEmptyAppend) return false;
    this.#send(to, { type: "appendEntries", prevIndex, prevTerm, entries, commit: this.log.commit });
    const last = prevIndex + entries.length;
    progress.sentCommit = Math.max(progress.sentCommit, Math.min(last, this.log.commit));
    progress.recordSend(last, entries.length, bytes, this.#round);
    return progress.state === "replicate" && entries.length > 0;
  }

  /**
   * Returns the batch of entries from `low`. A leader's log only grows (§3.4), so the cached batch is still valid if
   * `low` and the last index are unchanged.
   */
  #batchFrom(low: number): Batch {
    const { lastIndex } = this.log;
    if (this.#lastBatch.low === low && this.#lastBatch.lastIndex === lastIndex) return this.#lastBatch;
    this.#lastBatch = { low, lastIndex, ...this.log.batch(low, this.#config.maxMessageBytes) };
    return this.#lastBatch;
  }

  /** Sends the latest snapshot, or requests a newer one from the driver (§5, figure 5.3). */
  #sendSnapshot(to: MemberId, progress: Progress): void {
    // Do not send a snapshot to an unreachable member.
    if (!progress.recentActive) return;
    const snapshot = this.#latestSnapshot;
    if (snapshot === undefined || snapshot.index === 0 || snapshot.index + 1 < this.log.firstIndex) {
      this.#snapshotWanted = true;
      return;
    }
    progress.becomeSnapshot(snapshot.index);
    this.#send(to, { type: "installSnapshot", snapshot });
  }

  /** Runs the follower's consistency check, then appends the leader's entries (§3.5). */
  #onAppend(message: MessageOf<"appendEntries">): void {
    const { prevIndex, prevTerm, entries, from } = message;
    if (this.#conf.voters.length === 0) {
      // A member with no configuration needs a snapshot first, because each membership change builds on the previous
      // one.
      this.#sendAfterAppend(from, {
        type: "appendEntriesResponse",
        reject: true,
        index: prevIndex,
        hintIndex: 0,
        hintTerm: 0,
      });
      return;
    }
    if (prevIndex < this.log.commit) {
      // Committed entries always match.
      this.#acknowledge(from, this.log.commit);
      return;
    }
    if (this.log.term(prevIndex) !== prevTerm) {
      if (prevIndex <= this.#reportedMatch) {
        this.#stopAfterDataLoss();
        return;
      }
      // Hint at the last index where the logs may match, skipping entire terms.
      let hint = Math.min(prevIndex, this.log.lastIndex);
      while (hint > this.log.commit && (this.log.term(hint) ?? 0) > prevTerm) hint--;
      this.#sendAfterAppend(from, {
        type: "appendEntriesResponse",
        reject: true,
        index: prevIndex,
        hintIndex: hint,
        hintTerm: this.log.term(hint) ?? 0,
      });
      return;
    }
    for (const entry of entries) {
      if (this.log.term(entry.index) === entry.term) continue;
      if (entry.index <= this.log.lastIndex) this.log.truncateAfter(entry.index - 1);
      this.log.push(entry);
    }
    const last = prevIndex + entries.length;
    this.log.commit = Math.max(this.log.commit, Math.min(message.commit, last));
    this.#acknowledge(from, last);
  }

  /** Acknowledges entries once they are durable (§3.5). Acknowledgements that wait for the same write are merged. */
  #acknowledge(to: MemberId, index: number): void {
    this.#verifiedIndex = Math.max(this.#verifiedIndex, index);
    const lastQueued = this.#messagesAfterAppend[this.#messagesAfterAppend.length - 1];
    if (
      lastQueued?.type === "appendEntriesResponse" &&
      !lastQueued.reject &&
      lastQueued.to === to &&
      lastQueued.term === this.#term
    ) {
      if (lastQueued.index >= index) return;
      this.#messagesAfterAppend.pop();
    }
    this.#sendAfterAppend(to, { type: "appendEntriesResponse", reject: false, index, hintIndex: 0, hintTerm: 0 });
  }

  /** Handles a heartbeat from the leader, and acknowledges it if it belongs to a round (§3.4, §6.4). */
  #onHeartbeat(message: MessageOf<"heartbeat">): void {
    if (message.lease) this.#leaderUsesLeases = true;
    this.#onHeartbeatCommit(message);
    if (message.context === 0 || this.#hasLostData) return;
    const response: Body = { type: "heartbeatResponse", context: message.context };
    // The response confirms only the term. If the term is already durable, the response need not wait for a slow disk.
    if (this.#durableTerm === this.#term) this.#send(message.from, response);
    else this.#sendAfterAppend(message.from, response);
  }

  /**
   * Handles a heartbeat's commit index. The leader never sends an index higher than this member has acknowledged in
   * this term, and acknowledged entries are never truncated within a term (§3.5). An index beyond the end of the log
   * therefore proves that this member has lost data.
   *
   * The local commit index advances only if the entry at that index is known to match the leader's log. Either the
   * entry must be from this term, or an append must have verified it since startup.
   */
  #onHeartbeatCommit({ commit, from }: MessageOf<"heartbeat">): void {
    if (!this.#recovery.resendsLostEntries(from)) this.#reportedMatch = Math.max(this.#reportedMatch, commit);
    if (this.#reportedMatch > this.log.lastIndex) this.#stopAfterDataLoss();
    else if (commit <= this.#verifiedIndex || this.log.term(commit) === this.#term)
      this.log.commit = Math.max(this.log.commit, commit);
  }

  /** Silences a member that has lost persistent state (§3.8), and drops its queued messages. */
  #stopAfterDataLoss(): void {
    this.#hasLostData = true;
    this.#messages = [];
    this.#messagesAfterAppend = [];
  }

  /**
   * Handles a snapshot (§5, figure 5.3). If its last entry is already committed, the snapshot is ignored. If the log
   * contains that entry, only the commit index advances. Otherwise the snapshot replaces the log.
   */
  #onSnapshot(message: MessageOf<"installSnapshot">): void {
    const { snapshot, from } = message;
    if (snapshot.index <= this.log.commit) {
      this.#acknowledge(from, this.log.commit);
      return;
    }
    if (this.log.term(snapshot.index) === snapshot.term) {
      this.log.commit = snapshot.index;
      this.#acknowledge(from, this.log.commit);
      return;
    }
    this.log.restore(snapshot);
    this.#conf = snapshot.conf;
    this.#snapshotToInstall = snapshot;
    this.#acknowledge(from, snapshot.index);
  }

  /** Handles an append response from a follower or a witness (§3.5). */
  #onAppendResponse(message: MessageOf<"appendEntriesResponse">): void {
    const progress = this.#progress.get(message.from);
    if (progress === undefined) return;
    progress.recordActivity();
    if (!message.reject && message.index > this.log.lastIndex)
      throw new Error(
        `Member ${message.from} holds entry ${message.index} of term ${this.#term}, but the log of its leader ${this.id} ends at ${this.log.lastIndex}: the leader's log was lost`,
      );
    this.#replicationWanted = true;
    if (message.reject) {
      if (this.#isWitness(message.from)) return;
      // Skip the leader's entries whose term is later than the follower's term at the hint (§3.5).
      let hint = Math.min(message.hintIndex, this.log.lastIndex);
      if (message.hintTerm > 0) while (hint > 0 && (this.log.term(hint) ?? 0) > message.hintTerm) hint--;
      // In a two-voter cluster, a hint below `match` means that the follower has lost acknowledged entries. Resend
      // them.
      if (hint < progress.match && this.#isPairWith(message.from)) progress.reset(hint + 1);
      else progress.handleRejection(message.index, hint);
      return;
    }
    const advanced = progress.acknowledge(message.index);
    if (this.#isWitness(message.from)) progress.probeSent = false;
    else if (progress.state === "probe" && (advanced || progress.match === message.index)) progress.becomeReplicate();
    // The follower has caught up, with or without the snapshot, so resume replication from its position.
    else if (progress.state === "snapshot" && progress.match + 1 >= this.log.firstIndex && advanced) {
      progress.becomeProbe();
      progress.becomeReplicate();
    }
    if (advanced) this.#maybeCommit();
  }

  /**
   * Advances the commit index to the highest entry that a quorum has, but only if that entry is from the current term.
   * Entries of earlier terms are committed indirectly, together with that entry (§3.6.2).
   */
  #maybeCommit(): void {
    const index = quorumValue(this.#conf, (id) => this.#progress.get(id)?.match ?? 0);
    if (index <= this.log.commit || this.log.term(index) !== this.#term) return;
    this.#uncommittedBytes -= this.log.bytesBetween(this.log.commit, index);
    this.log.commit = index;
    this.#replicationWanted = true;
    if (this.#readsAwaitingFirstCommit.length === 0) return;
    for (const { from, context } of this.#readsAwaitingFirstCommit.splice(0)) this.#handleReadAsLeader(from, context);
  }

  // The witness (witness.ts)

  /** Decides whether commits need the witness (§3.5). */
  #updateWitnessNeeded(): void {
    const needed = needsWitness(this.#conf, (id) => this.#progress.get(id)?.inSync === true);
    if (needed && !this.#witnessNeeded) {
      this.#replicationWanted = true;
      // Pending reads now need a heartbeat response from the witness too.
      this.#heartbeatRoundWanted = true;
    }
    this.#witnessNeeded = needed;
  }

  /**
   * Sends an unused witness one heartbeat per election timeout, so that it counts as active when it is needed (§6.2).
   */
  #pingWitness(): void {
    if (this.#witnessNeeded || this.#conf.witnesses.length === 0) return;
    this.#round = roundAfter(this.#round, this.#nowTicks);
    for (const [id, progress] of this.#progress) if (this.#isWitness(id)) this.#sendHeartbeat(id, progress);
  }

  /**
   * Asks a witness to acknowledge a log position, called the mark, instead of sending it entries (§3.5). The marked
   * entry must be from this term (§3.6.2).
   *
   * From then on, the witness votes only for candidates that have the marked entry. That entry must therefore already
   * be durable on enough data members to form a quorum together with the witness. Otherwise a crash of the leader could
   * leave no candidate that the witness would vote for.
   */
  #sendMark(id: MemberId, progress: Progress): void {
    if (!this.#witnessNeeded || progress.probeSent) return;
    const index = highestMarkableIndex({
      conf: this.#conf,
      log: this.log,
      pendingConfIndex: this.#pendingConfIndex,
      matchIndexOf: (member) => this.#progress.get(member)?.match ?? 0,
      confAfter: this.#config.confAfter,
    });
    if (index <= this.log.commit || index <= progress.match || this.log.term(index) !== this.#term) return;
    // Only one mark is in flight. The next one covers the entries that arrive meanwhile.
    progress.recordSend(index, 0, 0, this.#round);
    this.#send(id, { type: "witnessAppend", index });
  }

  // Reads

  /** Starts a new heartbeat round (§3.4, §6.4). */
  #broadcastHeartbeat(): void {
    this.#heartbeatRoundWanted = false;
    this.#round = roundAfter(this.#round, this.#nowTicks);
    for (const [id, progress] of this.#progress) {
      if (id === this.id || (!this.#witnessNeeded && this.#isWitness(id))) continue;
      this.#sendHeartbeat(id, progress);
    }
  }

  /** Sends a heartbeat, with the commit index capped at the follower's match index (§3.5). */
  #sendHeartbeat(to: MemberId, progress: Progress): void {
    const commit = Math.min(progress.match, this.log.commit);
    progress.sentCommit = Math.max(progress.sentCommit, commit);
    this.#send(to, { type: "heartbeat", commit, context: this.#round, lease: this.#usesLeaseReads });
  }

  /** Records a heartbeat response, and completes the reads that it confirms (§6.4). */
  #onHeartbeatResponse(message: MessageOf<"heartbeatResponse">): void {
    const progress = this.#progress.get(message.from);
    if (progress === undefined) return;
    progress.recordHeartbeatAck(message.context);
    // The timeoutNow message may have been lost.
    if (message.from === this.#transferee) this.#timeoutNowSent = false;
    this.#replicationWanted = true;
    this.#confirmReads();
  }

  /** Records the commit index for a read, and responds once a quorum has confirmed leadership (§6.4). */
  #handleReadAsLeader(from: MemberId, context: number): void {
    // A new leader does not know the commit index until it has committed an entry in its own term.
    if (this.log.term(this.log.commit) !== this.#term) {
      this.#readsAwaitingFirstCommit.push({ from, context });
      return;
    }
    const read: PendingRead = { from, context, index: this.log.commit, round: this.#round + 1 };
    if (votersOf(this.#conf).length === 1 || this.#holdsLease()) {
      this.#respondToRead(read);
      return;
    }
    this.#reads.push(read);
    this.#heartbeatRoundWanted = true;
  }

  /** The newest heartbeat round that a quorum has acknowledged (§6.4). */
  #confirmedRound(): number {
    return quorumValue(this.#conf, (id) => (id === this.id ? this.#round : (this.#progress.get(id)?.ackedRound ?? 0)));
  }

  /** Responds to the reads whose heartbeat round a quorum has acknowledged (§6.4). */
  #confirmReads(): void {
    if (this.#reads.length === 0) return;
    const isOnlyVoter = votersOf(this.#conf).length === 1;
    const confirmed = isOnlyVoter ? Number.POSITIVE_INFINITY : this.#confirmedRound();
    const firstUnconfirmed = this.#reads.findIndex(({ round }) => round > confirmed);
    for (const read of this.#reads.splice(0, firstUnconfirmed < 0 ? this.#reads.length : firstUnconfirmed))
      this.#respondToRead(read);
  }

  /**
   * Whether the leader holds a lease (§6.4.1): a quorum has acknowledged a heartbeat sent within `electionTicks` minus
   * a margin. Those members ignore vote requests during that time, so no other leader can exist. A witness has no
   * clock, so it does not count. A leadership transfer (§3.10) disables leases for the rest of the term, because
   * members vote in a transfer election immediately.
   */
  #holdsLease(): boolean {
    if (!this.#usesLeaseReads || this.#leaseForfeited || this.#transferee !== noMember) return false;
    const round = quorumValue(this.#conf, (id) => {
      if (id === this.id) return this.#round;
      return this.#isWitness(id) ? 0 : (this.#progress.get(id)?.ackedRound ?? 0);
    });
    return round > this.#lastRoundWithoutLease && this.#nowTicks - tickOfRound(round) < this.#leaseTicks;
  }

  /** Responds to a local or forwarded read (§6.4). */
  #respondToRead({ from, context, index }: PendingRead): void {
    if (from === this.id) this.#readStates.push({ index, context });
    else this.#send(from, { type: "readIndexResponse", context, index });
  }

  /** Retries the forwarded reads that were sent at least `retryTicks` ticks ago (§6.4). */
  #retryReads(retryTicks: number): void {
    this.#forwardedReads.requeueStale(this.#nowTicks, retryTicks);
    if (this.#forwardedReads.hasUnsent) this.#readForwardWanted = true;
  }

  // Sending

  /** Sends timeoutNow once the transfer target has the complete log (§3.10). */
  #sendTimeoutNow(): void {
    if (this.#transferee === noMember || this.#timeoutNowSent) return;
    if (this.#progress.get(this.#transferee)?.match !== this.log.lastIndex) return;
    this.#timeoutNowSent = true;
    this.#leaseForfeited = true;
    this.#send(this.#transferee, { type: "timeoutNow" });
  }

  #send(to: MemberId, body: Body): void {
    this.#messages.push({ ...body, from: this.id, to, term: this.#term });
  }

  /**
   * Sends a message after the next write completes. Use it for messages that promise something about this member's
   * durable state.
   */
  #sendAfterAppend(to: MemberId, body: Body): void {
    this.#messagesAfterAppend.push({ ...body, from: this.id, to, term: this.#term });
  }
}

/** Whether the message is a forwarded client request. The term of such a message is ignored. */
function isClientRequest(message: Message): boolean {
  return message.type === "propose" || message.type === "readIndex";
}

function confKey({ voters, votersOutgoing, learners, learnersNext, witnesses, autoLeave }: ConfState): string {
  return `${[voters, votersOutgoing, learners, learnersNext, witnesses].map((ids) => ids.join()).join(";")};${autoLeave}`;
}
