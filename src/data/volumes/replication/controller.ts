/**
 * The controller for replicated volumes, which runs on the leader. It reconciles "groups", which are sets of volumes
 * that the same pods use. `planGroup` decides which node stores the standby copy and when to fail over.
 * `planPodDeletion` decides which pods to delete.
 *
 * A "record" is a volume's replication state, which is stored in an annotation of its PersistentVolume. Its `holder` is
 * the node that serves the volume, and its `epoch` increases whenever the holder changes.
 */

import type { Client } from "../../../client/client.ts";
import { runController } from "../../../client/controller.ts";
import { EventRecorder } from "../../../client/events.ts";
import { Informers } from "../../../client/informers.ts";
import { WorkQueue } from "../../../client/workqueue.ts";
import type { NodeRpcClient } from "../../../cluster/rpc/operation.ts";
import type { Log } from "../../../env/log.ts";
import { describeError } from "../../../env/log.ts";
import type { Random } from "../../../env/random.ts";
import { type PersistentVolume, persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { isConflict, isNotFound } from "../../../kinds/meta/status_error.ts";
import { hasSyncWritesMark, isReplicated, type ReplicaRecord } from "../../../kinds/storage/replicated.ts";
import { compareAndSwapRecord } from "./change_record.ts";
import { setSyncWritesMark, syncClaim } from "./claim_sync.ts";
import { readCopyStatus } from "./copy_status.ts";
import type { GroupMember, ReplicaGroup } from "./groups.ts";
import { dockerGraceMs, type Observation } from "./observation.ts";
import { Observer, type ObserverOptions } from "./observer.ts";
import type { CopyStatus } from "./operations.ts";
import { planGroup, planPodDeletion } from "./plan.ts";
import type { VolumeRecord } from "./promotion.ts";
import { StandbyImages } from "./standby_images.ts";

export interface ReplicaControllerOptions extends Omit<ObserverOptions, "informers"> {
  /** An API client whose writes succeed only while this server is the leader. */
  readonly client: Client;
  readonly nodeRpc: NodeRpcClient;
  readonly random: Random;
  readonly log: Log;
}

/**
 * The interval at which every group is reconciled again. This catches two changes that do not trigger a reconcile: a
 * change in Raft membership, and unrelated pods using up a standby node's capacity.
 */
const resyncMs = 30_000;
const retryMs = 100;

export async function runVolumeReplicaController(
  options: ReplicaControllerOptions,
  signal: AbortSignal,
): Promise<void> {
  const { client, clock, log } = options;
  const informers = new Informers(options);
  const volumes = informers.of(persistentVolumeKind);
  const queue = new WorkQueue(clock, { retryMaxMs: 2000 });
  const events = new EventRecorder({ client, clock, log, component: "replica-controller" });
  const enqueue = (volume: Observed<PersistentVolume>) => {
    if (isReplicated(volume)) queue.add(volume.metadata.name);
  };
  const images = new StandbyImages(options.nodeRpc, clock);
  volumes.on({ add: enqueue, update: enqueue, delete: ({ metadata }) => images.forget(metadata.name) });
  /** Created only when the first replicated volume appears, so that nodes and workloads are not watched before then. */
  let observer: Observer | undefined;

  const deletePodsIfNeeded = async (clusterObserver: Observer, member: GroupMember) => {
    for (const { metadata, spec } of [...clusterObserver.podsOf(member), ...clusterObserver.podsLeftBehind(member)]) {
      const nodeName = spec.nodeName || undefined;
      const isTerminating = metadata.deletionTimestamp !== undefined;
      const createdAtMs = Date.parse(metadata.creationTimestamp);
      const action = planPodDeletion(
        member.record,
        { nodeName, createdAtMs, isTerminating },
        clusterObserver.isLost(nodeName ?? ""),
      );
      if (action === undefined) continue;
      const grace = action === "force" ? { gracePeriodSeconds: 0 } : {};
      await client.delete(podKind, metadata, { ...grace, preconditions: { uid: metadata.uid } }).catch((error) => {
        if (!isNotFound(error) && !isConflict(error)) throw error;
      });
    }
  };

  const reportTransition = (
    { volume, record: old }: GroupMember,
    { state, holder, standby, epoch, promotion }: ReplicaRecord,
  ) => {
    if (state === "Fencing" && old.state !== "Fencing")
      events.report(volume, "Warning", "Fencing", `Waiting until node ${holder} has stopped writing`);
    else if (state === "Switching" && old.state !== "Switching")
      events.report(volume, "Normal", "Switching", `Moving the volume from node ${holder} to node ${standby}`);
    else if (epoch !== old.epoch && promotion?.kind !== "switchover") {
      const copyTimeText = old.copiedAt === undefined ? "" : ` from the copy of ${old.copiedAt}`;
      const message = `Node ${holder} takes over${copyTimeText}. Later writes stay on node ${old.holder}`;
      events.report(volume, "Warning", "Promoted", message);
      log.warn("promoted a copy of a volume", { volume: volume.metadata.name, holder, epoch, kind: promotion?.kind });
    }
  };

  const queryCopyStatuses = (node: string, members: readonly GroupMember[]) =>
    Promise.all(members.map(async ({ name }) => [name, await readCopyStatus(options, node, name)] as const)).then(
      (entries) => new Map(entries),
      () => "unreachable" as const,
    );

  /**
   * Whether the informer cache has the latest version of every volume in the group. This check is needed because the
   * plan depends on all of the group's records, but a compare-and-swap checks only the record that it writes.
   */
  const isCacheCurrent = async (members: readonly GroupMember[]) => {
    const latest = await Promise.all(members.map(({ name }) => client.get(persistentVolumeKind, { name })));
    return latest.every(
      ({ metadata }, index) => metadata.resourceVersion === members[index]?.volume.metadata.resourceVersion,
    );
  };

  const writeRecords = async (members: readonly GroupMember[], changes: readonly VolumeRecord[]) => {
    for (const { name, record } of changes) {
      const member = members.find((each) => each.name === name);
      if (member === undefined) continue;
      await compareAndSwapRecord(client, member.volume, record, clock.now());
      reportTransition(member, record);
    }
  };

  /** Returns the time until the standby is asked for its images again, or 0 if it has just been asked. */
  const refreshImages = async (clusterObserver: Observer, group: ReplicaGroup, nodes: Observation["nodes"]) => {
    const [first] = group.members;
    const [holder, standby] = [first?.record.holder, first?.record.standby].map((name) =>
      nodes.find((node) => node.name === name),
    );
    if (first === undefined || !standby?.isReady || standby.unschedulableReason !== undefined) return resyncMs;
    if (["Switching", "Promoting", "Conflict"].includes(first.record.state)) return resyncMs;
    const source = { from: first.record.holder, isFromDown: !holder?.isReady };
    return images.refresh(first.name, standby.name, source, clusterObserver.workloadsToStart(group));
  };

  const syncClaims = async (clusterObserver: Observer, { members, items }: ReplicaGroup) => {
    for (const member of members) {
      const claim = items.find(({ volume }) => volume?.metadata.name === member.name)?.claim;
      if (claim === undefined) continue;
      const syncsWrites = clusterObserver.syncedAppsOf(member).length > 0;
      const work =
        syncsWrites === hasSyncWritesMark(member.volume)
          ? syncClaim(client, member, members, claim)
          : setSyncWritesMark(client, member, syncsWrites, clock.now());
      await work.catch((error: unknown) =>
        log.debug("cannot update a replicated volume's claim", { volume: member.name, error: describeError(error) }),
      );
    }
  };

  const reconcile = async (name: string) => {
    observer ??= new Observer({ ...options, informers }, enqueue);
    if (!observer.hasSynced) return { requeueAfterMs: retryMs };
    const group = observer.groupOf(name);
    const { members } = group;
    // Reconcile each group only under the queue key of its first volume.
    if (members[0]?.name !== name) {
      if (members[0] !== undefined) queue.add(members[0].name);
      return members.length === 0 ? undefined : { requeueAfterMs: resyncMs };
    }
    for (const member of members) await deletePodsIfNeeded(observer, member);

    const statuses = new Map<string, ReadonlyMap<string, CopyStatus> | "unreachable">();
    const standbyImageProblem = images.problemOf(name, members[0].record.standby);
    const observed = { ...observer.observe(group), statuses, standbyImageProblem };
    const imagesDueMs = await refreshImages(observer, group, observed.nodes);
    // The cluster may have changed while the standby was asked.
    if (imagesDueMs === 0) return void queue.add(name);
    let plan = planGroup(observed);
    while (plan.action === "query") {
      statuses.set(plan.node, await queryCopyStatuses(plan.node, members));
      plan = planGroup({ ...observed, nowMs: clock.now() });
    }
    if (plan.action === "wait") {
      await syncClaims(observer, group);
      const graceLeftMs = observed.nodes
        .map(({ dockerDownForMs = dockerGraceMs }) => dockerGraceMs - dockerDownForMs)
        .filter((ms) => ms > 0);
      return { requeueAfterMs: Math.ceil(Math.min(plan.forMs ?? resyncMs, resyncMs, imagesDueMs, ...graceLeftMs)) };
    }
    if (members.length > 1 && !(await isCacheCurrent(members))) return { requeueAfterMs: retryMs };
    await writeRecords(members, plan.changes);
    return undefined;
  };

  informers.start(signal);
  const synced = [volumes.synced];
  await runController({ name: "replica-controller", clock, log, queue, synced, workers: 8, reconcile }, signal);
  await informers.stopped();
}
