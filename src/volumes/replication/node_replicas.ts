/** Runs on every node: follows the records, executes `planNode`, and serves the operations of replication. */
import { runController, syncedOrAborted } from "../../client/controller.ts";
import type { Informer } from "../../client/informer.ts";
import { WorkQueue } from "../../client/workqueue.ts";
import { describeError } from "../../env/log.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { type PersistentVolume, persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import type { Observed } from "../../kinds/kind.ts";
import { badRequest, isNotFound, StatusError } from "../../kinds/meta/status_error.ts";
import {
  isReplicated,
  type ReplicaRecord,
  replicaRecordOf,
  replicationParameters,
} from "../../kinds/storage/replicated.ts";
import { abortedWith } from "../../lib/abort.ts";
import type { OperationHandlers } from "../operations/operation.ts";
import { snapshotPrefixes } from "../pool/pool.ts";
import { changeRecord } from "./change_record.ts";
import { readCopyStatuses } from "./copy_status.ts";
import { recoverParts, trashIfDeleted } from "./deleted_volumes.ts";
import type { NodeContext } from "./node_context.ts";
import { conflicted, disagreement, type PoolState, planNode } from "./node_plan.ts";
import { copyStatus, copyStream, deleteCopy, poolVolumes, type SyncRequest, syncCopy } from "./operations.ts";
import { isAddressedTo, Receiver } from "./receiver.ts";
import { removeCopies, stepDown, takeOver } from "./role_changes.ts";
import { Sender } from "./sender.ts";
import { copiesOf } from "./snapshot_names.ts";
import { isBeingDeleted } from "./volume_pods.ts";

type Volume = Observed<PersistentVolume>;
const podStopPollMs = 500;
const deletedPollMs = 10 * 60_000;
const compareTimeoutMs = 2000;

const rolesOf = (record: ReplicaRecord | undefined) => `${record?.epoch} ${record?.holder} ${record?.standby}`;

export class NodeReplicas {
  readonly #context: NodeContext;
  readonly #volumes: Informer<PersistentVolume>;
  readonly #queue: WorkQueue;
  readonly #receiver: Receiver;
  readonly #senders = new Map<string, Sender>();
  /** The end of each volume's line of tasks. */
  readonly #lastTask = new Map<string, Promise<unknown>>();
  /** Aborted when the roles change, so that a transfer from or to a dead node does not delay a promotion. */
  readonly #transfers = new Map<string, AbortController>();
  /** The epoch in which each volume's record was last compared with the other pools. */
  readonly #compared = new Map<string, number>();

  /** The caller runs the informer. */
  constructor(context: NodeContext, volumes: Informer<PersistentVolume>, handlers: OperationHandlers) {
    this.#context = context;
    this.#volumes = volumes;
    this.#queue = new WorkQueue(context.clock, { retryMaxMs: 5000 });
    this.#receiver = new Receiver(context);
    const changed = (volume: Volume, old?: Volume) => {
      if (!isReplicated(volume)) return;
      const { name } = volume.metadata;
      if (old && rolesOf(replicaRecordOf(volume)) !== rolesOf(replicaRecordOf(old))) this.#transfers.get(name)?.abort();
      this.#queue.add(name);
    };
    volumes.on({
      add: (volume) => changed(volume),
      update: changed,
      delete: (volume) => {
        if (!isReplicated(volume)) return;
        this.#transfers.get(volume.metadata.name)?.abort();
        changed(volume);
      },
    });
    const { pool } = context;
    handlers.handle(copyStatus, ({ volume }) => this.#receiver.status(volume));
    handlers.handle(poolVolumes, () => pool.volumes());
    handlers.handle(syncCopy, (request, { signal }) => this.#sync(request, signal));
    handlers.handle(deleteCopy, ({ volume, snapshot }) => this.#deleteCopy(volume, snapshot));
    handlers.serve(copyStream, async ({ volume, snapshot, parent }, signal) =>
      pool.send(volume, snapshot, parent, signal),
    );
  }

  async run(signal: AbortSignal): Promise<void> {
    const { clock, log, pool } = this.#context;
    await syncedOrAborted([this.#volumes.synced], signal);
    try {
      for (const name of await pool.volumes()) this.#queue.add(name);
    } catch (error) {
      log.warn("cannot list the volumes in the pool", { error: describeError(error) });
    }
    const reconcile = async (name: string) => ({
      requeueAfterMs: await this.#exclusively(name, signal, (own) => this.#reconcile(name, own)),
    });
    // A first copy can take hours, and must not delay the rounds of other volumes.
    const workers = 64;
    await runController(
      { name: "replication", clock, log, queue: this.#queue, synced: [], workers, reconcile },
      signal,
    );
  }

  /** False while the record promises a copy that this holder has failed to deliver. The lease must lapse then. */
  mayRenew(name: string): boolean {
    const volume = this.#volumes.get(undefined, name);
    const record = volume && replicaRecordOf(volume);
    return record === undefined || this.#senders.get(name)?.isOverdue(record) !== true;
  }

  /** Rejects if a pool contradicts the record. The other nodes are queried once for each epoch and process. */
  async beforeMount(volume: Volume): Promise<void> {
    const { client, nodeName } = this.#context;
    const { name } = volume.metadata;
    const record = replicaRecordOf(volume);
    if (record === undefined || this.#compared.get(name) === record.epoch) return;
    const others = (await client.list(nodeKind)).items.map(({ metadata }) => metadata.name);
    const pools = new Map<string, PoolState>(
      await readCopyStatuses(
        this.#context,
        others.filter((other) => other !== nodeName),
        name,
        compareTimeoutMs,
      ),
    );
    pools.set(nodeName, await this.#poolState(name));
    for (const [node, state] of pools) {
      const why = disagreement(record, node, state);
      if (why === undefined) continue;
      await this.#recordConflict(name, node, state);
      throw new Error(`the copies of volume ${name} disagree: ${why}`);
    }
    this.#compared.set(name, record.epoch);
  }

  /** Runs one task at a time for each volume. */
  #exclusively<T>(name: string, signal: AbortSignal, task: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const run = async () => {
      const own = abortedWith(signal);
      this.#transfers.set(name, own);
      try {
        return await task(own.signal);
      } finally {
        this.#transfers.delete(name);
        own.abort();
        if (this.#lastTask.get(name) === result) this.#lastTask.delete(name);
      }
    };
    const result: Promise<T> = (this.#lastTask.get(name) ?? Promise.resolve()).then(run, run);
    this.#lastTask.set(name, result);
    return result;
  }

  async #read(name: string): Promise<Volume | undefined> {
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

  async #recordConflict(name: string, node: string, state: PoolState): Promise<void> {
    const { client, clock } = this.#context;
    await changeRecord(client, name, clock.now(), (record) => {
      const why = record.state === "Conflict" ? undefined : disagreement(record, node, state);
      return why === undefined ? undefined : conflicted(record, name, why);
    });
  }

  /** Resolves to the delay until the volume needs attention again, unless its record changes first. */
  async #reconcile(name: string, signal: AbortSignal): Promise<number | undefined> {
    const context = this.#context;
    const { nodeName, pool } = context;
    const cached = this.#volumes.get(undefined, name);
    if (cached === undefined) {
      this.#senders.delete(name);
      this.#compared.delete(name);
      if ((await this.#read(name)) !== undefined) return undefined;
      return (await trashIfDeleted(context, name)) ? undefined : deletedPollMs;
    }
    const known = replicaRecordOf(cached);
    if (known === undefined || isBeingDeleted(cached)) return undefined;
    await recoverParts(context, cached);
    const sender = this.#senders.get(name);
    // The pool was checked when the sender began. An unreadable pool must still lead to Behind.
    const isSending = sender?.epoch === known.epoch && sender.standby === known.standby;
    if (isSending && known.state !== "Conflict") return sender.step(known, signal);
    this.#senders.delete(name);

    const state = await this.#poolState(name).catch((error): PoolState => {
      if (known.holder !== nodeName || known.state === "Promoting") throw error;
      return { hasData: false, copies: [] };
    });
    const planned = planNode(known, nodeName, state);
    if (planned === "nothing") return undefined;
    if (planned === "send") {
      if (state.hasData && state.epoch !== known.epoch) await pool.writeEpoch(name, known.epoch);
      if (known.standby === undefined) return undefined;
      const { maxLossMs } = replicationParameters(cached);
      const created = new Sender(context, name, known.epoch, known.standby, maxLossMs);
      this.#senders.set(name, created);
      return created.step(known, signal);
    }

    // The remaining actions change the pool, so they do not rely on the cache.
    const volume = await this.#read(name);
    const record = volume && replicaRecordOf(volume);
    if (volume === undefined || record === undefined) return undefined;
    switch (planNode(record, nodeName, state)) {
      case "conflict":
        await this.#recordConflict(name, nodeName, state);
        return undefined;
      case "take over":
        // The promotion has compared the pools, and the former holder may be dead.
        this.#compared.set(name, record.epoch);
        return (await takeOver(context, volume, record)) ? undefined : podStopPollMs;
      case "step down":
        return (await stepDown(context, volume, record)) ? 0 : podStopPollMs;
      case "remove copies":
        await removeCopies(context, name);
        return undefined;
      default:
        return undefined;
    }
  }

  #sync(request: SyncRequest, signal: AbortSignal): Promise<null> {
    const { nodeName } = this.#context;
    return this.#exclusively(request.volume, signal, async (own) => {
      // The cache is enough to accept a copy, so copying continues while there is no quorum.
      const accepts = (volume: Volume | undefined) =>
        volume !== undefined && !isBeingDeleted(volume) && isAddressedTo(nodeName, request, replicaRecordOf(volume));
      if (!accepts(this.#volumes.get(undefined, request.volume)) && !accepts(await this.#read(request.volume))) {
        const message = `node ${nodeName} is not the standby of node ${request.holder} in epoch ${request.epoch}`;
        throw new StatusError(409, "Conflict", message);
      }
      await recoverParts(
        this.#context,
        this.#volumes.get(undefined, request.volume) ?? (await this.#read(request.volume)),
      );
      await this.#receiver.sync(request, own);
      return null;
    });
  }

  async #deleteCopy(name: string, snapshot: string): Promise<null> {
    const { pool, nodeName } = this.#context;
    const snapshots = await pool.snapshots(name);
    if (!snapshots.some((each) => each.name === snapshot))
      throw new StatusError(404, "NotFound", `node ${nodeName} has no snapshot ${snapshot} of volume ${name}`);
    const volume = await this.#read(name);
    const isOrphan = volume === undefined && snapshot.startsWith(snapshotPrefixes.replication);
    if (!isOrphan && !snapshot.startsWith(snapshotPrefixes.kept))
      throw badRequest(`cannot delete ${snapshot}: only kept data and the copies of deleted volumes can be deleted`);
    await pool.deleteSnapshot(name, snapshot);
    if (volume === undefined && snapshots.length === 1) await removeCopies(this.#context, name);
    return null;
  }
}
