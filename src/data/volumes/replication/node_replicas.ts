/**
 * The part of volume replication that runs on every node. It watches each volume's replica record (the replication
 * state in its annotation), executes what `nextNodeAction` decides, and handles replication requests from other nodes.
 * Terms:
 * - A volume's "holder" is the node that serves it, and its "standby" is the node that stores its copy.
 * - The "pool" is a node's btrfs file system for replicated volumes.
 * - A node that stops being the holder preserves its data as a snapshot. That is impossible if the data contains nested
 *   btrfs subvolumes. Such data is "stranded".
 */
import { runController, syncedOrAborted } from "../../../client/controller.ts";
import type { Informer } from "../../../client/informer.ts";
import { WorkQueue } from "../../../client/workqueue.ts";
import type { OperationHandlers } from "../../../cluster/rpc/operation.ts";
import { describeError } from "../../../env/log.ts";
import { nodeKind } from "../../../kinds/core/node.ts";
import { type PersistentVolume, persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { badRequest, isNotFound, StatusError } from "../../../kinds/meta/status_error.ts";
import {
  isReplicated,
  type ReplicaRecord,
  replicaRecordOf,
  replicationParameters,
} from "../../../kinds/storage/replicated.ts";
import { holdOf } from "../../../kinds/storage/volume_hold.ts";
import { childAbortController } from "../../../lib/abort.ts";
import { isBeingDeleted } from "../groups/volume_pods.ts";
import { Gates } from "../output_gate/gates.ts";
import { flushOperation } from "../output_gate/operations.ts";
import { PoolError, snapshotPrefixes } from "../pool/pool.ts";
import { changeRecord } from "./change_record.ts";
import { readCopyStatusByNode } from "./copy_status.ts";
import { recoverUndeletedVolume, trashIfDeleted } from "./deleted_volumes.ts";
import { type GroupMember, toGroupMember, volumesCopiedWith } from "./groups.ts";
import { readLineage } from "./lineage.ts";
import type { NodeContext } from "./node_context.ts";
import { describeDisagreement, describeNewerCopy, nextNodeAction, type PoolState, withConflict } from "./node_plan.ts";
import {
  type CopyStatus,
  copyStatusOperation,
  deleteCopyOperation,
  interruptCopyOperation,
  listPoolVolumesOperation,
  type SyncRequest,
  snapshotDownload,
  startRoundOperation,
  syncCopyOperation,
} from "./operations.ts";
import { isAddressedTo, Receiver } from "./receiver.ts";
import { ensureEpochMarker, removeFormerStandbyCopy, removeIfEmpty, stepDown, takeOver } from "./role_changes.ts";
import { isProtected, Sender } from "./sender.ts";
import { copiesOf } from "./snapshot_names.ts";

type Volume = Observed<PersistentVolume>;
const podStopPollMs = 500;
const takeOverPollMs = 100;
const retryMs = 5000;
const strandedPollMs = 30_000;
const deletedVolumePollMs = 10 * 60_000;
const copyStatusTimeoutMs = 2000;

const rolesKeyOf = (record: ReplicaRecord | undefined) => `${record?.epoch} ${record?.holder} ${record?.standby}`;

export class NodeReplicas {
  readonly #context: NodeContext;
  readonly #volumes: Informer<PersistentVolume>;
  readonly #queue: WorkQueue;
  readonly #receiver: Receiver;
  /** The senders by volume name. Volumes that the same pods use form a group, and share one sender. */
  readonly #senders = new Map<string, Sender>();
  /** What each volume's former sender had copied, which still counts while only the group has changed. */
  readonly #formerlyCopiedUntilMs = new Map<string, number>();
  /** The volumes whose pods may write on after this process has stopped, although they are armed. */
  readonly #interrupted = new Set<string>();
  readonly #gates: Gates;
  /** The monotonic time at which this process stepped down as a volume's holder, or Infinity while it has not. */
  readonly #heldUntilMs = new Map<string, number>();
  readonly #signal: AbortSignal;
  /** The last task in each volume's queue. */
  readonly #lastTask = new Map<string, Promise<unknown>>();
  /**
   * An abort controller for each volume's running task. It is aborted when the holder or standby changes, so that a
   * transfer from or to a dead node does not delay a failover.
   */
  readonly #taskAborts = new Map<string, AbortController>();
  /** The volumes for which a DataStranded event has already been reported. */
  readonly #reportedAsStranded = new Set<string>();
  /**
   * The epoch in which each volume's record was last checked against the data on the other nodes. The epoch increases
   * whenever the holder changes.
   */
  readonly #verifiedEpochs = new Map<string, number>();

  /** The caller must run the `volumes` informer. */
  constructor(
    context: NodeContext,
    volumes: Informer<PersistentVolume>,
    handlers: OperationHandlers,
    signal: AbortSignal,
  ) {
    this.#context = context;
    this.#signal = signal;
    this.#volumes = volumes;
    this.#queue = new WorkQueue(context.clock, { retryMaxMs: 5000 });
    this.#receiver = new Receiver(context);
    const membersOf = (name: string) => this.#volumesCopiedWith(name);
    this.#gates = new Gates(context, { membersOf, wakeSender: (name) => this.#queue.add(name) }, signal);
    const onVolumeChange = (volume: Volume, old?: Volume) => {
      if (!isReplicated(volume)) return;
      const { name } = volume.metadata;
      if (old && rolesKeyOf(replicaRecordOf(volume)) !== rolesKeyOf(replicaRecordOf(old)))
        this.#taskAborts.get(name)?.abort();
      for (const other of [name, ...(replicaRecordOf(old ?? volume)?.group ?? [])]) {
        this.#gates.update(other);
        this.#queue.add(other);
      }
    };
    volumes.on({
      add: (volume) => onVolumeChange(volume),
      update: onVolumeChange,
      delete: (volume) => {
        if (!isReplicated(volume)) return;
        this.#taskAborts.get(volume.metadata.name)?.abort();
        onVolumeChange(volume);
      },
    });
    const { pool } = context;
    handlers.handle(copyStatusOperation, ({ volume }) => this.#status(volume));
    handlers.handle(startRoundOperation, async ({ volume }) => {
      this.#startRoundSoon(volume);
      return null;
    });
    handlers.handle(listPoolVolumesOperation, () => pool.volumes());
    handlers.handle(syncCopyOperation, (request, { signal }) => this.#receiveCopy(request, signal));
    handlers.handle(flushOperation, (request, { signal }) => this.#gates.flush(request, signal));
    handlers.handle(interruptCopyOperation, ({ volume }) => this.#receiver.interrupt(volume).then(() => null));
    handlers.handle(deleteCopyOperation, ({ volume, snapshot }) => this.#deleteSnapshot(volume, snapshot));
    handlers.serve(snapshotDownload, async ({ volume, snapshot, parent }, signal) =>
      pool.send(volume, snapshot, parent, signal),
    );
  }

  async run(): Promise<void> {
    const signal = this.#signal;
    const { clock, log, pool } = this.#context;
    await syncedOrAborted([this.#volumes.synced], signal);
    try {
      for (const name of await pool.volumes()) this.#queue.add(name);
    } catch (error) {
      log.warn("cannot list the volumes in the pool", { error: describeError(error) });
    }
    const reconcile = async (name: string) => {
      const names = this.#volumesCopiedWith(name)?.map((member) => member.name) ?? [name];
      // Reconcile each group only under the queue key of its first volume.
      const [first = name] = names;
      if (first !== name) return void this.#queue.add(first);
      return {
        requeueAfterMs: await this.#runExclusive(names, signal, (taskSignal) =>
          this.#reconcile(name, names, taskSignal),
        ),
      };
    };
    // Use many workers, because an initial copy can take hours and must not delay the replication of other volumes.
    const workers = 64;
    await runController(
      { name: "replication", clock, log, queue: this.#queue, synced: [], workers, reconcile },
      signal,
    );
  }

  /**
   * Whether this node may renew its lease on the volume, which is its time-limited permission to write. While the
   * record says Protected, that takes a round of this process within `maxLoss`, because an automatic failover would
   * otherwise lose too many writes. The lease then expires, and the volume's pods are frozen so that they stop writing.
   */
  mayRenewLease(volume: Volume): boolean {
    const { name } = volume.metadata;
    const record = replicaRecordOf(volume);
    if (record === undefined || !isProtected(record)) return true;
    const copiedUntilMs = this.#senders.get(name)?.copiedUntilMs ?? this.#formerlyCopiedUntilMs.get(name) ?? -Infinity;
    return this.#context.clock.monotonicMs() - copiedUntilMs < replicationParameters(volume).maxLossMs;
  }

  heldGroups(): GroupMember[][] {
    return this.#volumes.list().flatMap(({ metadata: { name } }) => {
      const members = this.#volumesCopiedWith(name);
      return members?.[0]?.name === name ? [members] : [];
    });
  }

  interruptOwnCopies(): Promise<void> {
    return this.#receiver.stop();
  }

  /** Has the standby mark its copy. If the call fails, the next round carries the mark. */
  async interruptStandbyCopy(name: string): Promise<void> {
    const standby = toGroupMember(this.#volumes.get(undefined, name))?.record.standby;
    this.#interrupted.add(name);
    this.#taskAborts.get(name)?.abort();
    this.#startRoundSoon(name);
    if (standby !== undefined) await this.#context.nodeRpc.call(standby, interruptCopyOperation, { volume: name });
  }

  /** For a group to which no pod will write again. Returns whether its standby has all of its data. */
  async sendLastRound(members: readonly GroupMember[], signal: AbortSignal): Promise<boolean> {
    const names = members.map(({ name }) => name);
    const [first = ""] = names;
    const isComplete = await this.#runExclusive(names, signal, async (taskSignal) => {
      for (const name of names) this.#interrupted.delete(name);
      this.#senders.get(first)?.startRoundSoon();
      await this.#reconcile(first, names, taskSignal);
      const sender = this.#senders.get(first);
      return sender?.hasSameRoles(members) === true && sender.isCopyComplete();
    });
    if (isComplete) await this.#gates.of(members)?.untilInSync(signal);
    return isComplete;
  }

  #startRoundSoon(name: string): void {
    this.#senders.get(name)?.startRoundSoon();
    if (this.#senders.has(name)) this.#queue.add(name);
  }

  #dropSender(name: string): void {
    const copiedUntilMs = this.#senders.get(name)?.copiedUntilMs;
    if (copiedUntilMs !== undefined) this.#formerlyCopiedUntilMs.set(name, copiedUntilMs);
    this.#senders.delete(name);
  }

  /**
   * Whether automatic failover may be enabled for the volume. It may be enabled only after this process has sent a
   * fresh copy to the standby. A copy from before Wherry's last restart does not count, because pods keep writing while
   * Wherry is stopped.
   */
  mayEnableFailover(name: string): boolean {
    return this.#senders.get(name)?.hasFreshCopy === true;
  }

  /**
   * Checks that the volume is safe to mount, and throws if any node's data contradicts the record. After a successful
   * check, the next one is needed only when the holder changes or this process restarts.
   */
  async checkSafeToMount(volume: Volume): Promise<void> {
    const { client, nodeName, pool } = this.#context;
    const { name } = volume.metadata;
    const record = replicaRecordOf(volume);
    if (record === undefined || this.#verifiedEpochs.get(name) === record.epoch) return;
    const nodes = (await client.list(nodeKind)).items.map(({ metadata }) => metadata.name);
    const otherNodes = nodes.filter((other) => other !== nodeName);
    const statuses = await readCopyStatusByNode(this.#context, otherNodes, name, copyStatusTimeoutMs);
    for (const [node, state] of [...statuses, [nodeName, await this.#poolState(name)] as const]) {
      const disagreement = describeDisagreement(record, node, state);
      if (disagreement === undefined) continue;
      await this.#markConflict(name, (currentRecord) => describeDisagreement(currentRecord, node, state));
      throw new Error(`the copies of volume ${name} disagree: ${disagreement}`);
    }
    await ensureEpochMarker(this.#context, name, record.epoch);
    const localCopies = await copiesOf(pool, name);
    const localState = { epoch: record.epoch, localCopies, lineage: await readLineage(pool, name, localCopies) };
    const [newerCopyReason] = [...statuses].flatMap(
      ([node, { copies }]) => describeNewerCopy(localState, node, copies) ?? [],
    );
    if (newerCopyReason !== undefined) {
      await this.#markConflict(name, ({ epoch }) => (epoch === record.epoch ? newerCopyReason : undefined));
      throw new Error(`the copies of volume ${name} disagree: ${newerCopyReason}`);
    }
    this.#verifiedEpochs.set(name, record.epoch);
  }

  /**
   * Returns the group of volumes that this node snapshots and copies together with the volume `name`. Returns undefined
   * if this node is not the holder, or if the group is not ready to be copied.
   */
  #volumesCopiedWith(name: string): GroupMember[] | undefined {
    const find = (each: string) => this.#volumes.get(undefined, each);
    const member = toGroupMember(find(name));
    return member?.record.holder === this.#context.nodeName ? volumesCopiedWith(member, find) : undefined;
  }

  /** Runs one task at a time for each volume. */
  #runExclusive<T>(
    names: readonly string[],
    signal: AbortSignal,
    task: (signal: AbortSignal) => Promise<T>,
  ): Promise<T> {
    const run = async () => {
      const taskAbort = childAbortController(signal);
      for (const name of names) this.#taskAborts.set(name, taskAbort);
      try {
        return await task(taskAbort.signal);
      } finally {
        taskAbort.abort();
        for (const name of names) {
          this.#taskAborts.delete(name);
          if (this.#lastTask.get(name) === result) this.#lastTask.delete(name);
        }
      }
    };
    const result: Promise<T> = Promise.allSettled(names.map((name) => this.#lastTask.get(name))).then(run);
    for (const name of names) this.#lastTask.set(name, result);
    return result;
  }

  /** The time for which no pod on this node can have written to the volume, as far as this process has seen. */
  msSinceHeld(name: string): number {
    return Math.max(0, this.#context.clock.monotonicMs() - (this.#heldUntilMs.get(name) ?? -Infinity));
  }

  #noteNoLongerHeld(name: string): void {
    if (this.#heldUntilMs.get(name) === Infinity) this.#heldUntilMs.set(name, this.#context.clock.monotonicMs());
  }

  async #status(name: string): Promise<CopyStatus> {
    const { pool, nodeName } = this.#context;
    const status = await this.#receiver.status(name);
    const holder = toGroupMember(this.#volumes.get(undefined, name))?.record.holder ?? nodeName;
    if (!status.hasData) return status;
    if (holder === nodeName)
      return { ...status, isMountedWithoutDocker: await this.#context.isMountedWithoutDocker(name) };
    // Ignore errors, because the data subvolume may have been removed since its status was read.
    const nested = await pool.nestedSubvolumes(name).catch(() => []);
    if (nested.length === 0) return status;
    const path = pool.dataPath(name);
    const reason = `its former data in ${path} contains btrfs subvolumes, whose files no other node has: ${nested.join(", ")}. Copy what you need, and remove them with "btrfs subvolume delete"`;
    return { ...status, stranded: { path, reason } };
  }

  async #getVolume(name: string): Promise<Volume | undefined> {
    try {
      return await this.#context.client.get(persistentVolumeKind, { name });
    } catch (error) {
      if (isNotFound(error)) return undefined;
      throw error;
    }
  }

  async #poolState(name: string): Promise<PoolState> {
    const { pool } = this.#context;
    if (!(await pool.isInitialized())) return { hasData: false, copies: [] };
    return { epoch: await pool.readEpoch(name), hasData: await pool.hasData(name), copies: await copiesOf(pool, name) };
  }

  async #markConflict(name: string, conflictReasonOf: (record: ReplicaRecord) => string | undefined): Promise<void> {
    const { client, clock } = this.#context;
    await changeRecord(client, name, clock.now(), (record) => {
      const why = record.state === "Conflict" ? undefined : conflictReasonOf(record);
      return why === undefined ? undefined : withConflict(record, why);
    });
  }

  /** Reconciles one volume. Returns the delay until the next reconcile, or undefined to wait for a record change. */
  async #reconcile(name: string, lockedNames: readonly string[], signal: AbortSignal): Promise<number | undefined> {
    const context = this.#context;
    const { nodeName } = context;
    const cached = this.#volumes.get(undefined, name);
    if (cached === undefined) {
      this.#senders.delete(name);
      this.#formerlyCopiedUntilMs.delete(name);
      this.#verifiedEpochs.delete(name);
      this.#heldUntilMs.delete(name);
      if ((await this.#getVolume(name)) !== undefined) return undefined;
      return (await trashIfDeleted(context, name)) ? undefined : deletedVolumePollMs;
    }
    const cachedRecord = toGroupMember(cached)?.record;
    if (cachedRecord === undefined) return undefined;
    await recoverUndeletedVolume(context, cached);
    const members = this.#volumesCopiedWith(name);
    if (members !== undefined)
      // If the group has changed since its volumes were locked, reconcile again immediately.
      return members.map((member) => member.name).join() === lockedNames.join() ? this.#send(members, signal) : 0;
    this.#dropSender(name);
    const state = await this.#poolState(name);
    if (!state.hasData) this.#noteNoLongerHeld(name);
    const planned = nextNodeAction(cachedRecord, nodeName, state);
    return planned === "nothing" || planned === "send" ? undefined : this.#changeRole(name, state);
  }

  async #send(members: readonly GroupMember[], signal: AbortSignal): Promise<number | undefined> {
    const context = this.#context;
    const { name: first = "", record: { standby } = {} } = members[0] ?? {};
    const existingSender = this.#senders.get(first);
    if (
      existingSender?.hasSameRoles(members) &&
      members.every(({ name }) => this.#senders.get(name) === existingSender)
    )
      return existingSender.step(members, this.#gates.of(members), signal);
    for (const { name } of members) {
      this.#dropSender(name);
      this.#heldUntilMs.set(name, Infinity);
    }
    for (const { name, record } of members) {
      // If the pool cannot be read, treat it as empty instead of failing here. The sender must still run, because it
      // sets the volume's state to Behind, which shows that the standby has no current copy.
      const state = await this.#poolState(name).catch((): PoolState => ({ hasData: false, copies: [] }));
      if (nextNodeAction(record, context.nodeName, state) === "conflict") return this.#changeRole(name, state);
      if (state.hasData) await ensureEpochMarker(context, name, record.epoch);
    }
    if (standby === undefined) return undefined;
    const sender = new Sender(context, members, standby, {
      isBlockedByRestore: () =>
        members.some(({ name, volume }) => holdOf(this.#volumes.get(undefined, name) ?? volume)),
      isInterrupted: () => members.some(({ name }) => this.#interrupted.has(name)),
    });
    for (const { name } of members) this.#senders.set(name, sender);
    return sender.step(members, this.#gates.of(members), signal);
  }

  /**
   * Plans and executes a change of this node's role. Reads the record from the store instead of the cache, because
   * acting on a stale record would modify the wrong data.
   */
  async #changeRole(name: string, state: PoolState): Promise<number | undefined> {
    const context = this.#context;
    const member = toGroupMember(await this.#getVolume(name));
    if (member === undefined) return undefined;
    switch (nextNodeAction(member.record, context.nodeName, state)) {
      case "conflict":
        await this.#markConflict(name, (record) => describeDisagreement(record, context.nodeName, state));
        return undefined;
      case "take over":
        // Mark the epoch as verified, so that `checkSafeToMount` does not query the other nodes. The promotion to
        // holder has already checked their data, and the former holder may be dead.
        this.#verifiedEpochs.set(name, member.record.epoch);
        return (await takeOver(context, member)) ? undefined : takeOverPollMs;
      case "step down":
        return this.#stepDown(member);
      case "remove copies":
        return (await removeFormerStandbyCopy(context, member)) ? undefined : retryMs;
      default:
        return undefined;
    }
  }

  async #stepDown(member: GroupMember): Promise<number> {
    const { name, volume } = member;
    try {
      const isDone = await stepDown(this.#context, member);
      this.#reportedAsStranded.delete(name);
      // Without Docker, the data cannot be set aside, although no container may be left to write to it.
      if (!isDone && (await this.#context.isMountedWithoutDocker(name)) === false) this.#noteNoLongerHeld(name);
      return isDone ? 0 : podStopPollMs;
    } catch (error) {
      if (!(error instanceof PoolError) || error.code !== "Nested") throw error;
      this.#noteNoLongerHeld(name);
      const message = `Node ${this.#context.nodeName} cannot set its former data aside: ${error.message}`;
      if (!this.#reportedAsStranded.has(name)) this.#context.events.report(volume, "Warning", "DataStranded", message);
      this.#reportedAsStranded.add(name);
      return strandedPollMs;
    }
  }

  #receiveCopy(request: SyncRequest, signal: AbortSignal): Promise<null> {
    const { nodeName, log } = this.#context;
    const { promise, resolve, reject } = Promise.withResolvers<null>();
    // The task goes on after the response, so that the holder does not wait for the older copies to be deleted.
    this.#runExclusive([request.volume], signal, async (taskSignal) => {
      // The cached record is enough to accept a copy, so replication continues while the cluster has no quorum.
      const accepts = (volume: Volume | undefined) =>
        volume !== undefined && !isBeingDeleted(volume) && isAddressedTo(nodeName, request, replicaRecordOf(volume));
      if (!accepts(this.#volumes.get(undefined, request.volume)) && !accepts(await this.#getVolume(request.volume))) {
        const message = `node ${nodeName} is not the standby of node ${request.holder} in epoch ${request.epoch}`;
        throw new StatusError(409, "Conflict", message);
      }
      const volume = this.#volumes.get(undefined, request.volume) ?? (await this.#getVolume(request.volume));
      await recoverUndeletedVolume(this.#context, volume);
      const cleanUp = await this.#receiver.sync(request, toGroupMember(volume)?.record.state === "Fencing", taskSignal);
      resolve(null);
      await cleanUp().catch((error: unknown) =>
        log.warn("cannot delete a volume's older copies", { volume: request.volume, error: describeError(error) }),
      );
    }).catch(reject);
    return promise;
  }

  async #deleteSnapshot(name: string, snapshot: string): Promise<null> {
    const { pool, nodeName } = this.#context;
    const snapshots = await pool.snapshots(name);
    if (!snapshots.some((each) => each.name === snapshot))
      throw new StatusError(404, "NotFound", `node ${nodeName} has no snapshot ${snapshot} of volume ${name}`);
    const volume = await this.#getVolume(name);
    const isOrphan = volume === undefined && snapshot.startsWith(snapshotPrefixes.replication);
    if (!isOrphan && !snapshot.startsWith(snapshotPrefixes.kept))
      throw badRequest(`cannot delete ${snapshot}: only kept data and the copies of deleted volumes can be deleted`);
    await pool.deleteSnapshot(name, snapshot);
    if (volume === undefined) await removeIfEmpty(this.#context, name);
    return null;
  }
}
