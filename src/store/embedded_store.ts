import type { Clock } from "../env/clock.ts";
import type { Disk } from "../env/disk.ts";
import { describeError, type Log } from "../env/log.ts";
import type { Random } from "../env/random.ts";
import { noConf } from "../raft/types.ts";
import { keyBytes } from "./bytes.ts";
import type {
  AssignedMembership,
  ClusterStore,
  Member,
  MemberConnection,
  MemberDetails,
  NewMember,
  StateHash,
} from "./cluster.ts";
import { MemberChanges } from "./membership/member_changes.ts";
import { isRejoinRequired, readMembersFile, writeMembersFile } from "./membership/members_file.ts";
import type { ClusterOptions } from "./membership/peer_discovery.ts";
import { requestNewMemberId } from "./membership/rejoin.ts";
import { type Alarm, planQuotaAlarmChanges } from "./mvcc/alarms.ts";
import { AutoCompaction, type CompactionPolicy, defaultCompaction } from "./mvcc/auto_compaction.ts";
import { checkTxn, hasPut, isReadOnly } from "./mvcc/txn.ts";
import { findDamage, finishInterruptedRecovery, recoverFromSnapshot, replaceStore } from "./recovery/recovery.ts";
import { CorruptionCheck, type CorruptionCheckView } from "./replication/corruption_check.ts";
import type { PeerResponse } from "./replication/peer_message.ts";
import { type LeaderRequest, Replica, randomId } from "./replication/replica.ts";
import type { EntryVersions } from "./replication/versions.ts";
import {
  type LoadedSnapshot,
  readSnapshot,
  type SnapshotState,
  streamSnapshot,
  writeSnapshot,
} from "./snapshot/snapshot.ts";
import {
  type RangeRequest,
  type RangeResponse,
  StoreError,
  type StoreStatus,
  type TxnRequest,
  type TxnResponse,
  type Watch,
  type WatchListener,
  type WatchRequest,
} from "./store.ts";
import { Wal } from "./wal/wal.ts";

export interface EmbeddedStoreOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
  /** An absolute path, created if it does not exist. Nothing else may write to it. */
  readonly directory: string;
  /** The size of a WAL segment. At least two exist on disk. Default 4 MiB. */
  readonly segmentBytes?: number;
  /**
   * How much the log must grow between two snapshots. The threshold is higher for a large state (see snapshotter.ts).
   * Default 8 MiB.
   */
  readonly snapshotBytes?: number;
  /** The maximum encoded size of a request. Default 1.5 MiB, as in etcd. */
  readonly maxRequestBytes?: number;
  /** Puts fail with NoSpace while keys and values use more memory than this. Default 1 GiB. */
  readonly quotaBytes?: number;
  /**
   * How much history to retain. Default: five minutes, up to about 10,000 revisions. "off" retains everything until
   * `compact` is called.
   */
  readonly compaction?: CompactionPolicy | "off";
  /**
   * The minimum interval between corruption checks, which compare the members' states. A check runs only if there have
   * been writes. Default 10 minutes.
   */
  readonly corruptionCheckIntervalMs?: number;
  /**
   * How long a request waits for a leader and a quorum before it fails with Unavailable. Default 10 s. If the cluster
   * has already been leaderless for longer than a normal election, requests fail immediately.
   */
  readonly requestTimeoutMs?: number;
  /**
   * How reads are made linearizable. With "quorum" (the default), the leader contacts the other members for each read,
   * so correctness does not depend on clocks. With "lease", the leader responds immediately if it has heard from a
   * quorum within the last second. DESIGN.md lists the assumptions about clocks.
   */
  readonly reads?: "quorum" | "lease";
  /** Overrides which kinds of log entry this release supports. For tests only. */
  readonly versions?: EntryVersions;
  /** The settings for connecting to other members. Without them, the store has a single member and uses no network. */
  readonly cluster?: ClusterOptions;
  /**
   * The IDs and member list for joining an existing cluster. Used when the directory is empty. Without this option, an
   * empty directory bootstraps a new cluster.
   */
  readonly slot?: AssignedMembership;
  /**
   * With "snapshot", a corrupt single-member store is rebuilt from its newest intact snapshot and the intact part of
   * its log (recovery.ts). If absent, a corrupt store fails to open.
   */
  readonly recover?: "snapshot" | undefined;
  /** Called when the store stops permanently, such as after a failed WAL write or sync. The process should restart. */
  readonly onFailure?: (error: Error) => void;
}

/**
 * Opens or creates the store in `directory`. Resolves when the store can serve reads and writes, which requires a
 * quorum. If the files are damaged, throws a Corrupt StoreError that names the file and offset.
 */
export async function openEmbeddedStore(options: EmbeddedStoreOptions): Promise<ClusterStore> {
  const store = await startEmbeddedStore(options);
  await store.ready;
  return store;
}

/** Like `openEmbeddedStore`, but does not wait for a quorum. Await `ready` for that. */
export async function startEmbeddedStore(
  options: EmbeddedStoreOptions,
): Promise<ClusterStore & { readonly ready: Promise<void> }> {
  const { disk, directory } = options;
  await finishInterruptedRecovery(disk, directory);
  if (options.recover === "snapshot" && (await findDamage(disk, directory)).length > 0)
    await recoverFromSnapshot(options);
  try {
    if (await isRejoinRequired(disk, directory))
      throw new StoreError(
        "Corrupt",
        `The store in ${directory} is no longer a valid member and must rejoin the cluster`,
      );
    return await startFromDisk(options);
  } catch (error) {
    if (!(error instanceof StoreError && error.code === "Corrupt") || options.cluster === undefined) throw error;
    const membersFile = await readMembersFile(disk, directory);
    const otherMembers = membersFile?.members.filter(({ publicKey }) => publicKey !== options.cluster?.publicKey) ?? [];
    if (membersFile === undefined || otherMembers.length === 0) throw error;
    options.log.error("the store is damaged; fetching its data from the other members", {
      error: describeError(error),
    });
    const newMembership = await requestNewMemberId(membersFile, options.cluster, options);
    const preservedDirectory = await replaceStore(disk, directory, async (target) => {
      await createInitialSnapshot({ ...options, directory: target, slot: newMembership });
      await writeMembersFile(disk, target, newMembership);
    });
    options.log.warn("the damaged files were kept for inspection", { aside: preservedDirectory });
    return startFromDisk({ ...options, slot: newMembership });
  }
}

async function startFromDisk(options: EmbeddedStoreOptions): Promise<ClusterStore & { readonly ready: Promise<void> }> {
  const { disk, directory, random } = options;
  await disk.makeDirectory(directory);
  let snapshot = await readSnapshot(disk, directory);
  const walDirectory = `${directory}/wal`;
  const hasLog =
    (await disk.exists(walDirectory)) && (await disk.list(walDirectory)).some((name) => name.endsWith(".wal"));
  if (snapshot === undefined) {
    if (hasLog)
      throw new StoreError(
        "Corrupt",
        `${directory} has a log but no snapshot: part of the data directory is missing. Restore it from a backup`,
      );
    if (options.slot !== undefined) await writeMembersFile(disk, directory, options.slot);
    snapshot = await createInitialSnapshot(options);
  } else {
    // The previous process may have been killed between renaming the snapshot and syncing the directory. Sync now,
    // because the rename must be durable before the WAL segments that the snapshot covers are deleted.
    await disk.syncDirectory(directory);
  }
  if (!hasLog && snapshot.state.index > bootstrapIndex) {
    throw new StoreError(
      "Corrupt",
      `${walDirectory} has no log, but the snapshot is not the initial one: part of the data directory is missing. Restore it from a backup`,
    );
  }
  const { clusterId, memberId } = snapshot.state;
  const walContents = await Wal.open({
    disk,
    clock: options.clock,
    random,
    log: options.log,
    directory: walDirectory,
    segmentBytes: options.segmentBytes ?? 4 * 1024 * 1024,
    identity: () => ({ clusterId, memberId }),
    snapshot: snapshot.state,
  });
  // Compare only the cluster IDs. The member IDs may differ, because the snapshot may have come from a peer.
  if (walContents.clusterId !== clusterId) {
    await walContents.wal.close();
    throw new StoreError("Corrupt", `The log in ${walDirectory} and the snapshot belong to different clusters`);
  }
  // Get the known peers from the join options or from members.json. A joining member needs them, because its own state
  // lists no members until it receives the leader's snapshot.
  const knownMembership = options.slot ?? (await readMembersFile(disk, directory));
  return EmbeddedStore.start(options, snapshot, walContents, knownMembership?.members ?? []);
}

/**
 * The log index of a new cluster's initial snapshot. The cluster starts as if entry 1 (term 1) had already been
 * compacted. The leader therefore has to send every joining member a snapshot, from which that member learns the member
 * list.
 */
const bootstrapIndex = 1;

async function createInitialSnapshot(options: EmbeddedStoreOptions): Promise<LoadedSnapshot> {
  const { disk, directory, random, slot, cluster } = options;
  const memberId = slot?.memberId ?? randomId(random);
  const self: Member = {
    id: memberId,
    ...(cluster?.self ?? { name: "", peerAddresses: [], clientUrls: [] }),
    publicKey: cluster?.publicKey ?? "",
    role: "voter",
  };
  const isBootstrap = slot === undefined;
  const state: SnapshotState = {
    clusterId: slot?.clusterId ?? randomId(random),
    memberId,
    index: isBootstrap ? bootstrapIndex : 0,
    term: isBootstrap ? 1 : 0,
    conf: { ...noConf, voters: isBootstrap ? [memberId] : [] },
    members: isBootstrap ? [self] : [],
    revision: 1,
    compactRevision: 0,
    leases: [],
    alarms: [],
  };
  const sizeBytes = await writeSnapshot(disk, directory, state, []);
  return { state, versions: [], bytes: sizeBytes, digest: "" };
}

/** The client-facing side of a member. Validates requests and serves them from the replica's state. */
class EmbeddedStore implements ClusterStore {
  ready: Promise<void> = Promise.resolve();
  readonly #options: EmbeddedStoreOptions;
  readonly #replica: Replica;
  readonly #memberChanges: MemberChanges;
  readonly #compaction: AutoCompaction | undefined;
  #compactionInFlight = false;
  #alarmInFlight = false;
  #isCaughtUp = false;
  readonly #corruptionCheck: CorruptionCheck;

  static async start(
    options: EmbeddedStoreOptions,
    snapshot: LoadedSnapshot,
    walContents: Awaited<ReturnType<typeof Wal.open>>,
    knownMembers: readonly Member[],
  ): Promise<EmbeddedStore> {
    const store = new EmbeddedStore(options, snapshot, walContents);
    try {
      await store.#replica.start(knownMembers);
    } catch (error) {
      await store.close();
      throw error;
    }
    store.ready = store.#becomeReady();
    store.ready.catch(() => undefined);
    return store;
  }

  private constructor(
    options: EmbeddedStoreOptions,
    snapshot: LoadedSnapshot,
    walContents: Awaited<ReturnType<typeof Wal.open>>,
  ) {
    this.#options = options;
    if (options.compaction !== "off")
      this.#compaction = new AutoCompaction(options.clock, options.compaction ?? defaultCompaction);
    const { disk, clock, random, log, directory, cluster } = options;
    this.#replica = new Replica(
      {
        disk,
        clock,
        random,
        log,
        directory,
        cluster,
        snapshotBytes: options.snapshotBytes ?? 8 * 1024 * 1024,
        maxRequestBytes: options.maxRequestBytes ?? 1.5 * 1024 * 1024,
        requestTimeoutMs: options.requestTimeoutMs ?? 10_000,
        versions: options.versions,
        reads: options.reads ?? "quorum",
        onCall: (publicKey, call) => this.#handleLeaderRequest(publicKey, call),
        checkChange: (command) => this.#memberChanges.checkSafeToPropose(command),
        afterReadyLoop: (isActiveLeader) => this.#runMaintenance(isActiveLeader),
        onFailure: options.onFailure,
      },
      snapshot,
      walContents,
    );
    const guardRename = cluster?.guardRename;
    this.#memberChanges = new MemberChanges({ replica: this.#replica, clock, random, guardRename });
    this.#corruptionCheck = new CorruptionCheck({
      clock,
      log,
      intervalMs: options.corruptionCheckIntervalMs ?? 10 * 60_000,
      hash: (point) => this.#replica.hashState(point),
      requestHash: (member, point) => this.#replica.requestHash(member, point),
      propose: async (change) => {
        await this.#replica.propose(change);
      },
    });
  }

  /** Resolves once this member is known to have applied every acknowledged write. */
  async #becomeReady(): Promise<void> {
    const { log } = this.#options;
    while (true) {
      try {
        await this.#replica.waitForReadIndex();
        break;
      } catch (error) {
        this.#replica.checkAlive();
        const reason = this.#replica.leaderId === 0n ? this.noLeaderReason() : describeError(error);
        log.warn("the store is waiting for a quorum of its members", { error: reason });
      }
    }
    this.#replica.markCaughtUp();
    this.#isCaughtUp = true;
    const { mvcc } = this.#replica.state;
    log.info("store is open", { revision: mvcc.revision, keys: mvcc.keyCount, term: this.#replica.raft.term });
  }

  // Keys

  async range(request: RangeRequest): Promise<RangeResponse> {
    if (request.key.length === 0) throw new StoreError("InvalidArgument", "A key must not be empty");
    if (request.serializable) this.#replica.checkAlive();
    else await this.#replica.readBarrier();
    return this.#replica.state.mvcc.range(request);
  }

  async txn(request: TxnRequest): Promise<TxnResponse> {
    this.#replica.checkAlive();
    checkTxn(request);
    const { raft, isLeader } = this.#replica;
    if (request.term !== undefined && (request.term !== raft.term || !isLeader))
      throw new StoreError(
        "Unavailable",
        `Rejected a transaction for term ${request.term}: this member ${isLeader ? `is the leader of term ${raft.term}` : "is not the leader"}`,
      );
    if (isReadOnly(request)) {
      await this.#replica.readBarrier();
      return this.#replica.state.readTxn(request);
    }
    if (this.#replica.state.alarms.hasAny) this.#replica.state.alarms.check(hasPut(request));
    const outcome = await this.#replica.propose({ type: "txn", request });
    if (outcome.type !== "txn") throw new Error(`A transaction had the unexpected result ${outcome.type}`);
    return outcome.response;
  }

  watch(request: WatchRequest, listener: WatchListener): Watch {
    const { stopError } = this.#replica;
    if (stopError === undefined) return this.#replica.state.watchHub.watch(request, listener);
    let cancelled = false;
    queueMicrotask(() => {
      if (!cancelled) listener.ended(stopError);
    });
    return {
      requestProgress: () => undefined,
      cancel: () => {
        cancelled = true;
      },
    };
  }

  async compact(revision: number): Promise<void> {
    if (!Number.isSafeInteger(revision) || revision < 1)
      throw new StoreError("InvalidArgument", `Cannot compact to ${revision}: not a valid revision`);
    await this.#replica.propose({ type: "compact", revision });
  }

  // Leases

  async leaseGrant(ttlSeconds: number, id = 0n): Promise<{ readonly id: bigint; readonly ttlSeconds: number }> {
    if (!Number.isSafeInteger(ttlSeconds) || ttlSeconds < 1 || ttlSeconds > 9_000_000_000)
      throw new StoreError("InvalidArgument", `Invalid lease TTL ${ttlSeconds} s: must be from 1 to 9000000000`);
    if (id < 0n || id > 0x7fff_ffff_ffff_ffffn)
      throw new StoreError("InvalidArgument", `Invalid lease ID ${id}: must be a positive 63-bit integer`);
    const leaseId = id === 0n ? randomId(this.#options.random) : id;
    await this.#replica.propose({ type: "leaseGrant", id: leaseId, ttlSeconds });
    return { id: leaseId, ttlSeconds };
  }

  async leaseRevoke(id: bigint): Promise<void> {
    await this.#replica.propose({ type: "leaseRevoke", id });
  }

  async leaseKeepAlive(id: bigint): Promise<{ readonly ttlSeconds: number }> {
    const { grantedSeconds } = await this.#queryLease({ type: "leaseKeepAlive", id });
    return { ttlSeconds: grantedSeconds };
  }

  async leaseTimeToLive(
    id: bigint,
  ): Promise<{ readonly grantedSeconds: number; readonly remainingSeconds: number; readonly keys: Uint8Array[] }> {
    const { grantedSeconds, remainingSeconds, keys } = await this.#queryLease({ type: "leaseTimeToLive", id });
    return { grantedSeconds, remainingSeconds, keys: [...keys] };
  }

  async #queryLease(call: LeaderRequest): Promise<Extract<PeerResponse, { readonly type: "lease" }>> {
    const response = await this.#replica.callLeader(call);
    if (response.type !== "lease") throw new Error(`A lease query had the unexpected response ${response.type}`);
    return response;
  }

  async leaseList(): Promise<bigint[]> {
    await this.#replica.readBarrier();
    return this.#replica.state.leases
      .list()
      .map(({ id }) => id)
      .sort((a, b) => (a < b ? -1 : 1));
  }

  // Members

  members(): readonly Member[] {
    return this.#replica.state.members.list();
  }

  hasAppliedRemoval(): boolean {
    const members = this.members();
    const ownKey = this.#options.cluster?.publicKey;
    const isOwn = ({ id, publicKey }: Member) => id === this.#replica.memberId || publicKey === ownKey;
    // A member that is still joining is also missing from its own member list. Require `#isCaughtUp`, so that such a
    // member is not mistaken for a removed member.
    return this.#isCaughtUp && members.length > 0 && !members.some(isOwn);
  }

  appearsRemoved(): boolean {
    // A member that was offline or disconnected never applies its own removal, so also check whether its peers reject
    // it.
    return this.hasAppliedRemoval() || this.#replica.peers?.isRejectedByPeers === true;
  }

  connections(): readonly MemberConnection[] {
    return this.#replica.peers?.connections() ?? [];
  }

  fullDisks(): ReadonlyMap<bigint, string> {
    return this.#replica.fullDisks();
  }

  noLeaderReason(): string {
    return this.#replica.noLeaderReason();
  }

  memberAdd(member: NewMember): Promise<Member> {
    return this.#memberChanges.add(member);
  }

  memberPromote(id: bigint): Promise<void> {
    return this.#memberChanges.promote(id);
  }

  memberRemove(id: bigint): Promise<void> {
    return this.#memberChanges.remove(id);
  }

  memberUpdate(id: bigint, change: Partial<MemberDetails>): Promise<void> {
    return this.#memberChanges.update(id, change);
  }

  async callWitness(id: bigint, bytes: Uint8Array, timeoutMs: number): Promise<Uint8Array> {
    const response = await this.#replica.peers?.call(id, { type: "opaque", bytes }, timeoutMs);
    if (response?.type !== "opaque") throw new StoreError("Unavailable", `Member ${id} did not accept the request`);
    return response.bytes;
  }

  async moveLeader(to: bigint): Promise<void> {
    await this.#replica.callLeader({ type: "moveLeader", to });
  }

  onLeadership(listener: (term: number | undefined) => void): () => void {
    return this.#replica.onLeadership(listener);
  }

  // Leader-only requests

  /**
   * Handles requests that only the leader can serve, because only the leader tracks lease expiry and each member's
   * progress.
   */
  async #handleLeaderRequest(publicKey: string, call: LeaderRequest): Promise<PeerResponse> {
    const { state } = this.#replica;
    switch (call.type) {
      case "leaseKeepAlive": {
        if (!(await this.#confirmLeadership())) return { type: "notLeader" };
        const ttlSeconds = await state.leases.keepAlive(call.id);
        return { type: "lease", grantedSeconds: ttlSeconds, remainingSeconds: ttlSeconds, keys: [] };
      }
      case "leaseTimeToLive": {
        if (!(await this.#confirmLeadership())) return { type: "notLeader" };
        const lease = state.leases.timeToLive(call.id);
        return { type: "lease", ...lease, keys: lease.keys.map(keyBytes) };
      }
      case "moveLeader":
        return this.#moveLeader(call.to);
      case "leave":
      case "rejoin":
      case "update":
        return this.#memberChanges.handleRequest(publicKey, call);
    }
  }

  /**
   * Confirms that this member is still the leader, because only the leader's clock decides when leases expire. The read
   * barrier can also succeed through a newly elected leader, so the role and the term are checked afterwards.
   */
  async #confirmLeadership(): Promise<boolean> {
    const { raft } = this.#replica;
    const { term } = raft;
    await this.#replica.readBarrier();
    return this.#replica.isLeader && raft.term === term;
  }

  async #moveLeader(to: bigint): Promise<PeerResponse> {
    const { raft, state } = this.#replica;
    if (to === raft.id) return { type: "done" };
    if (state.members.get(to)?.role !== "voter")
      throw new StoreError(
        "InvalidArgument",
        `Cannot transfer leadership to member ${to}: it is not a voting member with data`,
      );
    await this.#replica.transferLeadership(to);
    return { type: "done" };
  }

  // Maintenance

  hashKv(revision: number): Promise<StateHash> {
    return this.#replica.state.hashKv(revision);
  }

  alarms(): readonly Alarm[] {
    return this.#replica.state.alarms.list();
  }

  async clearAlarm({ alarm, member }: Alarm): Promise<void> {
    await this.#replica.propose({ type: "alarm", raised: false, alarm, member });
  }

  backup(): AsyncIterable<Uint8Array> {
    const { state, clusterId, raft } = this.#replica;
    return streamSnapshot(() => state.freeze({ clusterId, memberId: 0n, conf: raft.conf }));
  }

  status(): StoreStatus {
    const { state, raft, wal, clusterId, memberId, isLeader, leaderId, bytesOnDisk } = this.#replica;
    const { mvcc, appliedIndex } = state;
    const noSpace = wal.isFull || state.alarms.has("NOSPACE");
    const alarm = state.alarms.has("CORRUPT") ? "CORRUPT" : noSpace ? "NOSPACE" : undefined;
    return {
      revision: mvcc.revision,
      compactRevision: mvcc.compactRevision,
      term: raft.term,
      isLeader,
      clusterId,
      memberId,
      leaderId,
      appliedIndex,
      commitIndex: raft.log.commit,
      bytesInUse: mvcc.bytesInUse,
      bytesOnDisk,
      ...(alarm === undefined ? {} : { alarm }),
    };
  }

  /**
   * Raises or clears the NOSPACE alarm. The leader does this through the log, so that all members reject the same
   * writes.
   */
  #checkQuota(): void {
    const { state, memberId, isLeader } = this.#replica;
    const quotaBytes = this.#options.quotaBytes ?? 1024 * 1024 * 1024;
    const usage = { bytesInUse: state.mvcc.bytesInUse, quotaBytes };
    const [change] =
      isLeader && !this.#alarmInFlight ? planQuotaAlarmChanges(state.alarms, { ...usage, member: memberId }) : [];
    if (change === undefined) return;
    this.#alarmInFlight = true;
    this.#replica.propose(change).then(
      () => {
        this.#alarmInFlight = false;
        const { log } = this.#options;
        if (change.raised)
          log.error(
            "the store is over its quota and rejects writes that add data; delete objects that you do not need",
            usage,
          );
        else log.info("the store is within its quota again; writes have resumed", usage);
        this.#checkQuota();
      },
      (error: unknown) => {
        this.#alarmInFlight = false;
        this.#options.log.debug("cannot update the quota alarm; will retry", { error: describeError(error) });
      },
    );
  }

  /**
   * Runs the quota check, the corruption check and compaction, but only on an active leader. A leader is active once it
   * has applied an entry of its own term.
   */
  #runMaintenance(isActiveLeader: boolean): void {
    if (isActiveLeader) {
      this.#checkQuota();
      this.#corruptionCheck.startIfDue(() => this.#corruptionCheckView());
    } else this.#corruptionCheck.reset();
    if (!isActiveLeader || this.#compactionInFlight) return;
    const { mvcc } = this.#replica.state;
    const target = this.#compaction?.dueRevision(mvcc.revision, mvcc.compactRevision);
    if (target === undefined) return;
    this.#compactionInFlight = true;
    this.compact(target)
      .catch((error: unknown) => this.#options.log.debug("compaction was postponed", { error: describeError(error) }))
      .finally(() => {
        this.#compactionInFlight = false;
      });
  }

  #corruptionCheckView(): CorruptionCheckView {
    const { memberId, state } = this.#replica;
    const { revision, compactRevision } = state.mvcc;
    const point = { revision, compactRevision };
    return { memberId, members: state.members.list(), point, alarms: state.alarms.list() };
  }

  close(): Promise<void> {
    return this.#replica.close();
  }
}
