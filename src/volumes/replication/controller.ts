/** Runs on the leader: observes the cluster, calls `planReplica` and `planPod`, and executes the result. */
import type { Client } from "../../client/client.ts";
import { runController } from "../../client/controller.ts";
import { EventRecorder } from "../../client/events.ts";
import { Informers } from "../../client/informers.ts";
import { keyOf } from "../../client/object.ts";
import { WorkQueue } from "../../client/workqueue.ts";
import type { Clock } from "../../env/clock.ts";
import type { Log } from "../../env/log.ts";
import type { Random } from "../../env/random.ts";
import { type Node, nodeKind } from "../../kinds/core/node.ts";
import { type PersistentVolume, persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import { matchesNodeTerm } from "../../kinds/core/pod/node_fit.ts";
import { type Pod, podKind } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { isConflict, isNotFound } from "../../kinds/meta/status_error.ts";
import {
  isReplicated,
  type ReplicaRecord,
  replicaRecordOf,
  replicationParameters,
} from "../../kinds/storage/replicated.ts";
import { holdOf } from "../../kinds/storage/volume_hold.ts";
import type { NodeCaller } from "../operations/operation.ts";
import { swapRecord } from "./change_record.ts";
import { readCopyStatus } from "./copy_status.ts";
import type { CopyStatus } from "./operations.ts";
import { type NodeState, type Observation, planPod, planReplica } from "./plan.ts";
import { claimKeyOf, claimKeysOf, isBeingDeleted } from "./volume_pods.ts";

export interface ReplicaControllerOptions {
  /** Its writes count only in this leader's term. */
  readonly client: Client;
  readonly caller: NodeCaller;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
  isServer(nodeName: string): boolean;
  hasThirdVote(): boolean;
}

type Volume = Observed<PersistentVolume>;
const byClaim = "claim";
/** No event reports a change of the cluster's members. */
const resyncMs = 30_000;
const readyOf = ({ status }: Observed<Node>) => status.conditions?.find(({ type }) => type === "Ready")?.status;

export async function runReplicaController(options: ReplicaControllerOptions, signal: AbortSignal): Promise<void> {
  const { client, clock, log } = options;
  const informers = new Informers(options);
  const volumes = informers.of(persistentVolumeKind);
  volumes.addIndex(byClaim, (volume) => [claimKeyOf(volume) ?? ""]);
  const queue = new WorkQueue(clock, { retryMaxMs: 2000 });
  const events = new EventRecorder({ client, clock, log, component: "replica-controller" });
  /** When this leader first saw each record. A new leader starts every count again. */
  const seen = new Map<string, { readonly version: string; readonly atMs: number }>();
  const lostAtMs = new Map<string, number>();
  const unavailableAtMs = new Map<string, number>();

  const enqueue = (volume: Volume) => {
    if (isReplicated(volume)) queue.add(volume.metadata.name);
  };
  volumes.on({ add: enqueue, update: enqueue, delete: ({ metadata }) => seen.delete(metadata.name) });

  const nodeChanged = (node: Observed<Node>) => {
    const note = (times: Map<string, number>, applies: boolean) => {
      if (!applies) times.delete(node.metadata.name);
      else if (!times.has(node.metadata.name)) times.set(node.metadata.name, clock.monotonicMs());
    };
    note(lostAtMs, readyOf(node) === "Unknown");
    note(unavailableAtMs, readyOf(node) !== "True" || node.spec.unschedulable === true);
    for (const volume of volumes.list()) enqueue(volume);
  };
  const podChanged = (pod: Observed<Pod>) => {
    for (const key of claimKeysOf(pod)) for (const volume of volumes.byIndex(byClaim, key)) enqueue(volume);
  };
  const watchCluster = () => {
    const [nodes, pods] = [informers.of(nodeKind), informers.of(podKind)];
    pods.addIndex(byClaim, claimKeysOf);
    nodes.on({ add: nodeChanged, update: nodeChanged, delete: nodeChanged });
    pods.on({ add: podChanged, update: (_pod, old) => podChanged(old), delete: podChanged });
    return { nodes, pods };
  };
  /** Nodes and pods are watched only once there is a replicated volume. */
  let cluster: ReturnType<typeof watchCluster> | undefined;

  const volumesOf = (pod: Observed<Pod>) => claimKeysOf(pod).flatMap((key) => volumes.byIndex(byClaim, key));

  const whyUnfit = (pod: Observed<Pod>, node: Observed<Node>): string | undefined => {
    const { nodeSelector = {}, affinity } = pod.spec;
    const required = [
      affinity?.nodeAffinity?.requiredDuringSchedulingIgnoredDuringExecution,
      ...volumesOf(pod).map(({ spec }) => spec.nodeAffinity?.required),
    ];
    const fits =
      Object.entries(nodeSelector).every(([key, value]) => node.metadata.labels?.[key] === value) &&
      required.every((selector) => selector?.nodeSelectorTerms.some((term) => matchesNodeTerm(term, node)) ?? true);
    if (fits) return undefined;
    return `a node selector, a node affinity or a local volume keeps the volume's pods off node ${node.metadata.name}`;
  };

  const nodeStates = (nodes: readonly Observed<Node>[], pods: readonly Observed<Pod>[], record: ReplicaRecord) => {
    const elapsed = (atMs: number | undefined) => (atMs === undefined ? undefined : clock.monotonicMs() - atMs);
    // The volumes of one pod can move only together. A former holder needs only an increment.
    const shared = pods.flatMap(volumesOf).map((volume) => replicaRecordOf(volume)?.standby);
    const rank = ({ metadata: { name }, spec }: Observed<Node>) => {
      if (shared.includes(name)) return 0;
      if (spec.taints?.some(({ effect }) => effect !== "PreferNoSchedule")) return 3;
      return name === record.promotion?.from ? 1 : 2;
    };
    return nodes
      .toSorted((a, b) => rank(a) - rank(b) || a.metadata.name.localeCompare(b.metadata.name))
      .map((node): NodeState => {
        const { name } = node.metadata;
        return {
          name,
          isServer: options.isServer(name),
          isReady: readyOf(node) === "True",
          isCordoned: node.spec.unschedulable === true,
          lostForMs: elapsed(lostAtMs.get(name)),
          unavailableForMs: elapsed(unavailableAtMs.get(name)) ?? 0,
          unfit: pods.map((pod) => whyUnfit(pod, node)).find((why) => why !== undefined),
        };
      });
  };

  const deletePods = async (record: ReplicaRecord, pods: readonly Observed<Pod>[]) => {
    for (const { metadata, spec } of pods) {
      const nodeName = spec.nodeName || undefined;
      const isTerminating = metadata.deletionTimestamp !== undefined;
      const isNodeLost = lostAtMs.has(nodeName ?? "") || cluster?.nodes.get(undefined, nodeName ?? "") === undefined;
      const createdAtMs = Date.parse(metadata.creationTimestamp);
      const action = planPod(record, { nodeName, createdAtMs, isTerminating }, isNodeLost);
      if (action === undefined) continue;
      const grace = action === "force" ? { gracePeriodSeconds: 0 } : {};
      await client.delete(podKind, metadata, { ...grace, preconditions: { uid: metadata.uid } }).catch((error) => {
        if (!isNotFound(error) && !isConflict(error)) throw error;
      });
    }
  };

  const report = (volume: Volume, old: ReplicaRecord, { state, holder, standby, epoch, promotion }: ReplicaRecord) => {
    if (state === "Fencing" && old.state !== "Fencing")
      events.report(volume, "Warning", "Fencing", `Waiting until node ${holder} has stopped writing`);
    else if (state === "Switching" && old.state !== "Switching")
      events.report(volume, "Normal", "Switching", `Moving the volume from node ${holder} to node ${standby}`);
    else if (epoch !== old.epoch) {
      const copied = old.copiedAt === undefined ? "" : ` from the copy of ${old.copiedAt}`;
      const message = `Node ${holder} takes over${copied}. Later writes stay on node ${old.holder}`;
      events.report(volume, "Warning", "Promoted", message);
      log.warn("promoted a copy of a volume", { volume: volume.metadata.name, holder, epoch, kind: promotion?.kind });
    }
  };

  const reconcile = async (name: string) => {
    cluster ??= watchCluster();
    if (!cluster.nodes.hasSynced || !cluster.pods.hasSynced) return { requeueAfterMs: 100 };
    const volume = volumes.get(undefined, name);
    const record = volume && replicaRecordOf(volume);
    if (volume === undefined || record === undefined || isBeingDeleted(volume)) return undefined;
    const version = `${volume.metadata.uid}/${record.sequence}`;
    if (seen.get(name)?.version !== version) seen.set(name, { version, atMs: clock.monotonicMs() });
    const pods = cluster.pods.byIndex(byClaim, claimKeyOf(volume) ?? "");
    await deletePods(record, pods);

    const statuses = new Map<string, CopyStatus | "unreachable">();
    const withTwo = pods.find((pod) => volumesOf(pod).filter(isReplicated).length > 1);
    const observed: Observation = {
      record,
      parameters: replicationParameters(volume),
      nowMs: clock.now(),
      unchangedForMs: clock.monotonicMs() - (seen.get(name)?.atMs ?? clock.monotonicMs()),
      nodes: nodeStates(cluster.nodes.list(), pods, record),
      isInUse: pods.some(({ metadata, spec }) => spec.nodeName === record.holder && !metadata.deletionTimestamp),
      isHeld: holdOf(volume) !== undefined,
      hasThirdVote: options.hasThirdVote(),
      podWithTwoVolumes: withTwo && keyOf(withTwo),
      statuses,
    };
    let plan = planReplica(observed);
    while (plan.action === "query") {
      statuses.set(plan.node, await readCopyStatus(options, plan.node, name).catch(() => "unreachable" as const));
      plan = planReplica({ ...observed, nowMs: clock.now() });
    }
    if (plan.action === "wait") return { requeueAfterMs: Math.min(Math.ceil(plan.forMs ?? resyncMs), resyncMs) };
    await swapRecord(client, volume, plan.record, clock.now());
    report(volume, record, plan.record);
    return undefined;
  };

  informers.start(signal);
  const synced = [volumes.synced];
  await runController({ name: "replica-controller", clock, log, queue, synced, workers: 8, reconcile }, signal);
  await informers.ended();
}
