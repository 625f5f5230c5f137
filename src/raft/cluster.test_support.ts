import {
  type ConfChange,
  ConfChangeError,
  changeConf,
  emptyWitnessRecord,
  leaveJoint,
  Raft,
  stepWitness,
  type WitnessRecord,
} from "./raft.ts";
import {
  type ConfState,
  type Entry,
  type HardState,
  type MemberId,
  type Message,
  noConf,
  noMember,
  type Ready,
  type SnapshotMeta,
} from "./types.ts";

/**
 * Bugs that a test can inject, to prove that the invariant checks catch them. They are implemented in this harness, not
 * in Raft itself.
 */
export interface InjectedBugs {
  /** A member does not persist its vote or term, so after a restart it falls back to the term of its last log entry. */
  readonly forgetsVotes?: boolean;
  /** A member acknowledges entries that it never wrote. */
  readonly skipsWrites?: boolean;
  /** The leader treats an entry as acknowledged as soon as it is sent. */
  readonly commitsWithoutQuorum?: boolean;
  /** A member votes for every candidate with an up-to-date log, even twice in a term. */
  readonly votesTwice?: boolean;
  /** The leader commits an entry of an earlier term by counting replicas (§3.6.2). */
  readonly commitsEarlierTerms?: boolean;
  /** The witness does not record the last log position that it acknowledged. */
  readonly witnessForgetsLogPosition?: boolean;
  /** The leader's lease never expires. */
  readonly leaseNeverExpires?: boolean;
  /** Voters grant votes to other candidates while the leader's lease is still valid. */
  readonly votersIgnoreLease?: boolean;
  /** A member applies each batch of committed entries in reverse order. */
  readonly appliesOutOfOrder?: boolean;
  /** The leader serves reads without consulting a quorum. */
  readonly readsWithoutQuorum?: boolean;
  /** A starting member skips startup recovery, the step in which it queries its peers to detect lost writes. */
  readonly skipsRecovery?: boolean;
}

export interface ClusterOptions {
  /** All member IDs. Those that are not in `conf` may be added later. */
  readonly ids: readonly MemberId[];
  readonly conf: ConfState;
  readonly random: () => number;
  readonly reads?: "readIndex" | "lease";
  /** The IDs that are or may become witnesses (voters without data). */
  readonly witnesses?: readonly MemberId[];
  /** If true, the leader sends one entry per message, and has one message in flight at a time. */
  readonly slow?: boolean;
  readonly injectedBugs?: InjectedBugs;
}

/** The contents of a member's disk. */
export interface DiskState {
  hardState: HardState;
  snapshot: SnapshotMeta;
  entries: Entry[];
}

class Member {
  readonly id: MemberId;
  readonly disk: DiskState;
  raft: Raft | undefined;
  /** The write in flight. */
  pendingWrite: Ready | undefined;
  isDiskHung = false;
  appliedIndex = 0;
  lastVoteRequest: Message | undefined;

  constructor(id: MemberId, conf: ConfState) {
    this.id = id;
    this.disk = {
      hardState: { term: 0, vote: noMember, commit: 0 },
      snapshot: { index: 0, term: 0, conf },
      entries: [],
    };
  }
}

/** A witness and the messages that it has yet to process. */
class Witness {
  record: WitnessRecord = emptyWitnessRecord;
  writes = 0;
  up = true;
  pending: Message[] = [];
}

const decodeText = (bytes: Uint8Array) => new TextDecoder().decode(bytes);

export function encodeChange(change: ConfChange): Uint8Array {
  const encodeBigint = (_: string, value: unknown) => (typeof value === "bigint" ? `n${value}` : value);
  return change.type === "leave" ? new Uint8Array(0) : new TextEncoder().encode(JSON.stringify(change, encodeBigint));
}

function decodeChange(bytes: Uint8Array): ConfChange {
  return JSON.parse(decodeText(bytes), (key, value) => (key === "id" ? BigInt(value.slice(1)) : value));
}

/**
 * An in-process cluster whose messages and writes stay pending until the test delivers or completes them. It
 * continuously checks that there is one leader per term, that each index has the same entry on all members, that
 * entries are applied once and in order, and that no read is stale.
 */
export class Cluster {
  readonly members = new Map<MemberId, Member>();
  readonly witnesses = new Map<MemberId, Witness>();
  network: Message[] = [];
  /** For each log index, a description of the entry that was applied there. All members must apply the same entry. */
  readonly appliedEntriesByIndex: string[] = [];
  readonly #leaders = new Map<number, MemberId>();
  readonly #reads = new Map<number, { readonly minIndex: number; readonly memberId: MemberId }>();
  /** A description of each completed read. Scripted tests print these lines. */
  readonly completedReads: string[] = [];
  #nextRead = 1;
  readonly #options: ClusterOptions;
  readonly #random: () => number;
  readonly #injectedBugs: InjectedBugs;

  constructor(options: ClusterOptions) {
    this.#options = options;
    this.#random = options.random;
    this.#injectedBugs = options.injectedBugs ?? {};
    const { conf } = options;
    for (const id of options.ids) {
      if (conf.witnesses.includes(id) || options.witnesses?.includes(id)) {
        this.witnesses.set(id, new Witness());
        continue;
      }
      const isInitialMember = conf.voters.includes(id) || conf.learners.includes(id);
      this.members.set(id, new Member(id, isInitialMember ? conf : noConf));
      this.restart(id);
    }
  }

  #member(id: MemberId): Member {
    const member = this.members.get(id);
    if (member === undefined) throw new Error(`There is no member ${id}`);
    return member;
  }

  raft(id: MemberId): Raft | undefined {
    return this.#member(id).raft;
  }

  get runningMembers(): Member[] {
    return [...this.members.values()].filter(({ raft }) => raft !== undefined);
  }

  get leader(): Raft | undefined {
    const leaders = this.runningMembers.flatMap(({ raft }) => (raft?.role === "leader" ? [raft] : []));
    return leaders.sort((a, b) => b.term - a.term)[0];
  }

  restart(id: MemberId): void {
    const witness = this.witnesses.get(id);
    if (witness !== undefined) {
      witness.up = true;
      return;
    }
    const member = this.#member(id);
    const { hardState, snapshot, entries } = member.disk;
    member.pendingWrite = undefined;
    const logTerm = entries[entries.length - 1]?.term ?? snapshot.term;
    member.appliedIndex = snapshot.index;
    member.raft = new Raft({
      id,
      conf: snapshot.conf,
      hardState: this.#injectedBugs.forgetsVotes ? { ...hardState, term: logTerm, vote: noMember } : hardState,
      snapshot,
      entries,
      maxReadyBytes: 20,
      maxEntriesPerApply: 3,
      maxBytesPerApply: 20,
      electionTicks: 10,
      heartbeatTicks: 2,
      random: this.#random,
      maxMessageBytes: this.#options.slow ? 1 : 20,
      maxInflightMessages: this.#options.slow ? 1 : 3,
      maxInflightBytes: 1000,
      maxUncommittedBytes: 1000,
      reads: this.#options.reads ?? "readIndex",
      confAfter: (changes) =>
        changes.reduce((conf, { data }) => applyConfEntry(conf, data), member.raft?.conf ?? member.disk.snapshot.conf),
      ...(this.#injectedBugs.leaseNeverExpires ? { leaseMarginTicks: -1000 } : {}),
    });
    if (snapshot.index > 0) member.raft.recordSnapshot(snapshot);
    this.#processReady(member);
  }

  /** Crashes a member. Its write in flight may or may not reach the disk. */
  crash(id: MemberId): void {
    const witness = this.witnesses.get(id);
    if (witness !== undefined) {
      witness.up = false;
      witness.pending = [];
      return;
    }
    const member = this.#member(id);
    if (member.pendingWrite !== undefined && !member.isDiskHung && this.#random() < 0.5)
      this.#persist(member, member.pendingWrite);
    member.raft = undefined;
    member.pendingWrite = undefined;
  }

  /** Returns a copy of the member's disk. */
  copyDisk(id: MemberId): DiskState {
    return { ...this.#member(id).disk };
  }

  /** Rolls back the disk of a member that is down. */
  rollBack(id: MemberId, earlierDisk: DiskState): void {
    Object.assign(this.#member(id).disk, earlierDisk);
  }

  /** Hangs or resumes the member's disk. */
  setDiskHung(id: MemberId, isHung: boolean): void {
    const member = this.members.get(id);
    if (member !== undefined) member.isDiskHung = isHung;
  }

  isUp(id: MemberId): boolean {
    return this.witnesses.get(id)?.up ?? this.members.get(id)?.raft !== undefined;
  }

  /** Runs an action on a member, then handles the resulting Ready. */
  runOnMember(id: MemberId, action: (raft: Raft) => void): void {
    const member = this.members.get(id);
    if (member?.raft === undefined) return;
    action(member.raft);
    this.#processReady(member);
  }

  read(id: MemberId): void {
    const member = this.members.get(id);
    if (member?.raft === undefined) return;
    const context = this.#nextRead++;
    // The read must see every entry that any member has applied, because a client may already know of those entries.
    this.#reads.set(context, { minIndex: this.appliedEntriesByIndex.length - 1, memberId: id });
    if (this.#injectedBugs.readsWithoutQuorum && member.raft.role === "leader")
      this.#completeRead(context, member.raft.log.commit);
    else this.runOnMember(id, (raft) => raft.readIndex(context));
  }

  deliver(message: Message): void {
    const witness = this.witnesses.get(message.to);
    if (witness !== undefined) {
      if (witness.up) witness.pending.push(message);
      return;
    }
    const member = this.members.get(message.to);
    if (member !== undefined && message.type === "requestVote") member.lastVoteRequest = message;
    this.runOnMember(message.to, (raft) => raft.step(message));
  }

  #sendMessages(sender: Member, messages: readonly Message[]): void {
    const { votesTwice, votersIgnoreLease, commitsWithoutQuorum, skipsRecovery } = this.#injectedBugs;
    for (const message of messages) {
      if (skipsRecovery && message.type === "recovery") {
        const { context, to: from } = message;
        const log = { lastIndex: 0, lastTerm: 0, commit: 0, commitTerm: 0, match: 0, matchTerm: 0, pair: false };
        sender.raft?.step({ type: "recoveryResponse", from, to: sender.id, term: 0, context, vote: noMember, ...log });
        continue;
      }
      const request = sender.lastVoteRequest;
      if (votersIgnoreLease && (message.type === "requestVote" || message.type === "requestPreVote"))
        this.network.push({ ...message, transfer: true });
      else if (
        votesTwice &&
        message.type === "requestVoteResponse" &&
        message.reject &&
        request?.type === "requestVote" &&
        request.term === message.term &&
        sender.raft?.log.isUpToDate(request.lastIndex, request.lastTerm)
      )
        this.network.push({ ...message, reject: false });
      else this.network.push(message);
      if (commitsWithoutQuorum && message.type === "appendEntries" && message.entries.length > 0)
        this.network.push({
          type: "appendEntriesResponse",
          from: message.to,
          to: message.from,
          term: message.term,
          reject: false,
          index: message.prevIndex + message.entries.length,
          hintIndex: 0,
          hintTerm: 0,
        });
    }
  }

  /** Completes a member's write in flight, or runs a witness's next operation. */
  completeWrite(id: MemberId): void {
    const witness = this.witnesses.get(id);
    if (witness !== undefined) {
      this.#witnessStep(id, witness);
      return;
    }
    const member = this.#member(id);
    const ready = member.pendingWrite;
    if (ready === undefined || member.raft === undefined || member.isDiskHung) return;
    member.pendingWrite = undefined;
    if (!this.#injectedBugs.skipsWrites) this.#persist(member, ready);
    else if (ready.hardState !== undefined) member.disk.hardState = ready.hardState;
    this.#sendMessages(member, ready.messagesAfterAppend);
    member.raft.advance();
    this.#processReady(member);
  }

  #witnessStep(id: MemberId, witness: Witness): void {
    const message = witness.pending.shift();
    if (message === undefined) return;
    const step = stepWitness(id, witness.record, message);
    if (step.record !== witness.record) {
      const { lastTerm, lastIndex } = witness.record;
      witness.record = this.#injectedBugs.witnessForgetsLogPosition
        ? { ...step.record, lastTerm, lastIndex }
        : step.record;
      witness.writes++;
    }
    if (step.reply !== undefined) this.network.push(step.reply);
  }

  #persist({ disk }: Member, ready: Ready): void {
    if (ready.snapshot !== undefined) {
      disk.snapshot = ready.snapshot;
      disk.entries = [];
    }
    const first = ready.entries[0];
    if (first !== undefined) disk.entries = [...disk.entries.filter((e) => e.index < first.index), ...ready.entries];
    if (ready.hardState !== undefined) disk.hardState = ready.hardState;
  }

  #processReady(member: Member): void {
    const { raft } = member;
    if (raft === undefined) return;
    if (this.#injectedBugs.commitsEarlierTerms && raft.role === "leader") commitByCounting(raft);
    while (raft.hasReady()) {
      const ready = raft.ready();
      this.#sendMessages(member, ready.messages);
      if (ready.snapshot !== undefined) member.appliedIndex = ready.snapshot.index;
      const entries = this.#injectedBugs.appliesOutOfOrder
        ? ready.committedEntries.toReversed()
        : ready.committedEntries;
      for (const entry of entries) this.#apply(member, raft, entry);
      for (const { context, index } of ready.readStates) this.#completeRead(context, index);
      if (ready.hardState !== undefined) {
        if (member.pendingWrite !== undefined) throw new Error(`Member ${member.id} was asked to write twice at once`);
        member.pendingWrite = ready;
      }
    }
    if (raft.role === "leader") {
      const other = this.#leaders.get(raft.term);
      if (other !== undefined && other !== member.id)
        throw new Error(`Two leaders of term ${raft.term}: ${other} and ${member.id}`);
      this.#leaders.set(raft.term, member.id);
    }
  }

  #apply(member: Member, raft: Raft, entry: Entry): void {
    if (entry.index !== member.appliedIndex + 1)
      throw new Error(`Member ${member.id} applies ${entry.index} after ${member.appliedIndex}`);
    member.appliedIndex = entry.index;
    const description = `${entry.term} ${entry.type} ${decodeText(entry.data)}`;
    const firstApplied = this.appliedEntriesByIndex[entry.index];
    if (firstApplied !== undefined && firstApplied !== description)
      throw new Error(
        `Index ${entry.index}: member ${member.id} applies "${description}", "${firstApplied}" was applied before`,
      );
    this.appliedEntriesByIndex[entry.index] = description;
    if (entry.type === "confChange") raft.applyConf(applyConfEntry(raft.conf, entry.data));
  }

  #completeRead(context: number, index: number): void {
    const read = this.#reads.get(context);
    if (read === undefined) return;
    this.#reads.delete(context);
    if (index < read.minIndex)
      throw new Error(
        `A read of member ${read.memberId} may see index ${index}, but ${read.minIndex} was applied before it began`,
      );
    this.completedReads.push(`member ${read.memberId} reads at ${index}`);
  }

  /** Takes a snapshot at the applied index and compacts the log. */
  compact(id: MemberId): void {
    const member = this.members.get(id);
    if (member?.raft === undefined) return;
    const { raft, disk } = member;
    const index = Math.min(member.appliedIndex, disk.entries[disk.entries.length - 1]?.index ?? 0);
    const term = disk.entries.find((entry) => entry.index === index)?.term;
    if (term === undefined || index <= disk.snapshot.index) return;
    // Take the snapshot only at the applied index, because `raft.conf` may not be the membership at an earlier index.
    if (index !== member.appliedIndex) return;
    disk.snapshot = { index, term, conf: raft.conf };
    disk.entries = disk.entries.filter((entry) => entry.index > index);
    raft.recordSnapshot(disk.snapshot);
    raft.log.compactTo(index);
    this.#processReady(member);
  }

  /** Delivers messages and completes writes until the cluster is idle. `shouldDrop` selects messages to drop. */
  settle(shouldDrop: (message: Message) => boolean = () => false): void {
    for (let round = 0; round < 10_000; round++) {
      const message = this.network.shift();
      if (message !== undefined) {
        if (!shouldDrop(message)) this.deliver(message);
        continue;
      }
      const writer =
        this.runningMembers.find(({ pendingWrite, isDiskHung }) => pendingWrite !== undefined && !isDiskHung)?.id ??
        [...this.witnesses].find(([, { pending }]) => pending.length > 0)?.[0];
      if (writer === undefined) return;
      this.completeWrite(writer);
    }
    throw new Error("The members do not come to rest");
  }
}

/** Applies a membership change. An invalid change is ignored, consistently on all members. */
function applyConfEntry(conf: ConfState, data: Uint8Array): ConfState {
  try {
    return data.length === 0 ? leaveJoint(conf) : changeConf(conf, decodeChange(data));
  } catch (error) {
    if (error instanceof ConfChangeError) return conf;
    throw error;
  }
}

/** Commits by counting replicas regardless of the term, which §3.6.2 forbids. */
function commitByCounting(raft: Raft): void {
  const matches = raft.conf.voters.map((id) => raft.progressOf(id)?.match ?? 0).sort((a, b) => b - a);
  const index = matches[Math.floor(matches.length / 2)] ?? 0;
  raft.log.commit = Math.max(raft.log.commit, Math.min(index, raft.log.lastIndex));
}
