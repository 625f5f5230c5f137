/**
 * Watches the cluster for the replication controller, and builds the input of `planGroup` for each group. A group is a
 * set of replicated volumes that the same pods use. The "holder" node serves the group, and the "standby" node stores a
 * copy of it.
 */

import type { Client } from "../../../client/client.ts";
import type { Informer } from "../../../client/informer.ts";
import type { Informers } from "../../../client/informers.ts";
import { asAnyObserved } from "../../../client/object.ts";
import { groupOfVolume, type InventoryInput, takeInventory } from "../../../cluster/inventory/inventory.ts";
import type { Workload } from "../../../cluster/inventory/workloads.ts";
import type { Clock } from "../../../env/clock.ts";
import { daemonSetKind } from "../../../kinds/apps/daemon_set.ts";
import { deploymentKind } from "../../../kinds/apps/deployment.ts";
import { statefulSetKind } from "../../../kinds/apps/stateful_set.ts";
import { cronJobKind } from "../../../kinds/batch/cron_job.ts";
import { namespaceKind } from "../../../kinds/core/namespace.ts";
import { type Node, nodeKind } from "../../../kinds/core/node.ts";
import { type PersistentVolume, persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import { persistentVolumeClaimKind } from "../../../kinds/core/persistent_volume_claim.ts";
import { type Pod, podKind } from "../../../kinds/core/pod.ts";
import type { Kind, KubeObject, Observed } from "../../../kinds/kind.ts";
import { timeMs } from "../../../kinds/meta/timestamp.ts";
import {
  hasSyncWritesMark,
  isReplicated,
  isUnprotected,
  replicaRecordOf,
  replicationParameters,
  shutdownAnnotation,
  syncedClaimsOf,
} from "../../../kinds/storage/replicated.ts";
import { holdOf } from "../../../kinds/storage/volume_hold.ts";
import { appKeyOf } from "../../../wherry_api/deploy/failover.ts";
import { isOutOfService, isRuntimeDown } from "../../../wherry_api/node/runtime_down.ts";
import { PlacementChecker } from "../groups/placement.ts";
import { claimKeyOfVolume, claimKeysOfPod, isMovableComposePod } from "../groups/volume_pods.ts";
import {
  displayNameOf,
  type GroupMember,
  type ReplicaGroup,
  replicaGroupOf,
  toGroupFieldValue,
  toGroupMember,
} from "./groups.ts";
import type { MemberState, NodeState, Observation } from "./observation.ts";
import { dockerObstacleOn, groupAsItWouldStart, obstacleOn, obstacleText } from "./obstacles.ts";

export interface ObserverOptions {
  readonly client: Client;
  readonly clock: Clock;
  /** The informers must already be started. */
  readonly informers: Informers;
  isServer(nodeName: string): boolean;
  toleratesServerFailure(): boolean;
  /** Returns the longest time between a node's failure and its Ready condition becoming Unknown. */
  failureDetectionMs(nodeName: string): number;
}

type Volume = Observed<PersistentVolume>;

/** The times at which this leader observed changes to one volume, by its monotonic clock. They are not persisted. */
interface History {
  /** Identifies one version of the volume's replication state (its `record`). */
  readonly version: string;
  readonly changedAtMs: number;
  /** Whether the holder has enabled automatic failover, which is called "arming" the volume. */
  readonly isArmed: boolean;
  /**
   * When this leader saw `isArmed` change to true, or undefined if it never did. Only a running holder can arm a
   * volume, so the holder cannot have failed before this time.
   */
  readonly armedAtMs: number | undefined;
  /** Maps each node that cannot run the group's workloads to the time when that was first observed. */
  readonly unschedulableSinceMs: Map<string, number>;
}

/** A new leader needs a moment to start the controller that detects lost nodes. */
const detectionStartMs = 5000;
const claimIndex = "replica claim";
const namespaceIndex = "replica namespace";
const readyConditionOf = ({ status }: Observed<Node>) => status.conditions?.find(({ type }) => type === "Ready");

export class Observer {
  hasSynced = false;
  readonly #options: ObserverOptions;
  readonly #placement: PlacementChecker;
  readonly #volumes: Informer<PersistentVolume>;
  readonly #startedAtMs: number;
  readonly #histories = new Map<string, History>();
  readonly #readyUnknownSinceMs = new Map<string, number>();
  readonly #dockerDownSinceMs = new Map<string, number>();
  readonly #unavailableSinceMs = new Map<string, number>();
  /** For each deleted Node, the monotonic time at which it became unreachable or was deleted, whichever came first. */
  readonly #deletedNodeLostAtMs = new Map<string, number>();

  /** Calls `enqueue` for each volume whose plan may have changed. */
  constructor(options: ObserverOptions, enqueue: (volume: Volume) => void) {
    const { informers } = options;
    this.#options = options;
    this.#startedAtMs = options.clock.monotonicMs();
    this.#placement = new PlacementChecker(options);
    const volumes = informers.of(persistentVolumeKind);
    this.#volumes = volumes;
    volumes.addIndex(namespaceIndex, ({ spec }) => [spec.claimRef?.namespace ?? ""]);
    const enqueueNamespace = (namespace = "") => {
      for (const volume of volumes.byIndex(namespaceIndex, namespace)) enqueue(volume);
    };
    volumes.on({
      update: (volume) => {
        // A marked volume can keep the other groups of its app from failing over.
        if (!isReplicated(volume) || hasSyncWritesMark(volume)) enqueueNamespace(volume.spec.claimRef?.namespace);
      },
      delete: ({ metadata, spec }) => {
        this.#histories.delete(metadata.name);
        enqueueNamespace(spec.claimRef?.namespace);
      },
    });
    const watch = <T extends KubeObject>(kind: Kind<T>) => {
      const onChange = (object: Observed<T>) => enqueueNamespace(asAnyObserved<T>(object).metadata.namespace);
      informers.of(kind).on({ add: onChange, update: onChange, delete: onChange });
    };
    watch(persistentVolumeClaimKind);
    watch(podKind);
    watch(deploymentKind);
    watch(statefulSetKind);
    watch(daemonSetKind);
    watch(cronJobKind);
    informers.of(namespaceKind);
    informers.of(podKind).addIndex(claimIndex, claimKeysOfPod);
    const onNodeChange = (node: Observed<Node>) => {
      const readyStatus = readyConditionOf(node)?.status;
      this.#trackSince(this.#readyUnknownSinceMs, node.metadata.name, readyStatus === "Unknown");
      this.#trackSince(this.#dockerDownSinceMs, node.metadata.name, isRuntimeDown(node));
      this.#trackSince(
        this.#unavailableSinceMs,
        node.metadata.name,
        readyStatus !== "True" || node.spec.unschedulable === true,
      );
      for (const volume of volumes.list()) enqueue(volume);
    };
    informers.of(nodeKind).on({
      add: (node) => {
        this.#deletedNodeLostAtMs.delete(node.metadata.name);
        onNodeChange(node);
      },
      update: onNodeChange,
      delete: (node) => {
        this.#deletedNodeLostAtMs.set(node.metadata.name, options.clock.monotonicMs() - this.#lostForMs(node));
        onNodeChange(node);
      },
    });
    void informers.synced().then(() => {
      this.hasSynced = true;
    });
  }

  groupOf(volumeName: string): ReplicaGroup {
    const requestedMember = toGroupMember(this.#volumes.get(undefined, volumeName));
    if (requestedMember === undefined) return { items: [], workloads: [], members: [] };
    const group = replicaGroupOf(takeInventory(this.#inventoryInputOf(requestedMember)), volumeName);
    // A volume in the Released phase is not in the inventory, so it forms a group by itself.
    return group.members.some(({ name }) => name === volumeName)
      ? group
      : { items: [], workloads: [], members: [requestedMember] };
  }

  workloadsToStart(group: ReplicaGroup): readonly Workload[] {
    return this.#asItWouldStart(group).workloads;
  }

  #asItWouldStart(group: ReplicaGroup): ReplicaGroup {
    const [first] = group.members;
    if (first === undefined || group.workloads.every(({ pod }) => !pod?.metadata.deletionTimestamp)) return group;
    return groupAsItWouldStart(this.#inventoryInputOf(first), first.name);
  }

  #inventoryInputOf({ volume }: GroupMember): InventoryInput {
    const { informers } = this.#options;
    const namespace = volume.spec.claimRef?.namespace ?? "";
    const list = <T extends KubeObject>(kind: Kind<T>) => informers.of(kind).list(namespace);
    return {
      volumes: this.#volumes.byIndex(namespaceIndex, namespace),
      claims: list(persistentVolumeClaimKind),
      pods: list(podKind),
      deployments: list(deploymentKind),
      statefulSets: list(statefulSetKind),
      daemonSets: list(daemonSetKind),
      cronJobs: list(cronJobKind),
      namespaces: informers.of(namespaceKind).list(),
    };
  }

  podsOf({ volume }: GroupMember): readonly Observed<Pod>[] {
    return this.#options.informers.of(podKind).byIndex(claimIndex, claimKeyOfVolume(volume) ?? "");
  }

  /**
   * The app's services without data, on the node that the volume was promoted away from. The site needs them too, and
   * they would otherwise wait for their five-minute toleration.
   */
  podsLeftBehind({ volume, record: { promotion } }: GroupMember): readonly Observed<Pod>[] {
    if (promotion === undefined || promotion.kind === "switchover" || !this.isLost(promotion.from)) return [];
    const pods = this.#options.informers.of(podKind).list(volume.spec.claimRef?.namespace ?? "");
    return pods.filter((pod) => pod.spec.nodeName === promotion.from && isMovableComposePod(pod));
  }

  /** For each app with `--sync-writes` that uses the volume, the claims of all its volumes. */
  syncedAppsOf({ volume }: GroupMember): string[][] {
    const { informers } = this.#options;
    const namespace = volume.spec.claimRef?.namespace ?? "";
    const apps = Map.groupBy(informers.of(deploymentKind).list(namespace).filter(hasSyncWritesMark), appKeyOf);
    return [...apps.values()]
      .map((deployments) => syncedClaimsOf(deployments, informers.of(podKind).list(namespace)))
      .filter((claims) => claims.includes(claimKeyOfVolume(volume) ?? ""));
  }

  #hasUnprotectedApp(member: GroupMember): boolean {
    const claims = this.syncedAppsOf(member).flat();
    return this.#volumes
      .byIndex(namespaceIndex, member.volume.spec.claimRef?.namespace ?? "")
      .filter((other) => claims.includes(claimKeyOfVolume(other) ?? "") && isUnprotected(other))
      .some((other) => replicaRecordOf(other)?.holder === member.record.holder);
  }

  /** Whether the node cannot confirm that a pod has stopped: it is unreachable or deleted, or its Docker is down. */
  isLost(nodeName: string): boolean {
    return (
      this.#readyUnknownSinceMs.has(nodeName) ||
      this.#dockerDownSinceMs.has(nodeName) ||
      this.#options.informers.of(nodeKind).get(undefined, nodeName) === undefined
    );
  }

  observe(group: ReplicaGroup): Omit<Observation, "statuses"> {
    const { clock, informers } = this.#options;
    const formerHolder = group.members[0]?.record.promotion?.from;
    // Prefer the former holder as the standby, because it needs only an incremental copy. Tainted nodes come last.
    const rank = ({ metadata: { name }, spec }: Observed<Node>) => {
      if (spec.taints?.some(({ effect }) => effect !== "PreferNoSchedule")) return 2;
      return name === formerHolder ? 0 : 1;
    };
    const starting = this.#asItWouldStart(group);
    return {
      members: group.members.map((member) => this.#memberState(member, group)),
      nodes: informers
        .of(nodeKind)
        .list()
        .toSorted((a, b) => rank(a) - rank(b) || a.metadata.name.localeCompare(b.metadata.name))
        .map((node) => this.#nodeState(node, group, starting)),
      deletedNodes: new Map(
        [...this.#deletedNodeLostAtMs].map(([name, lostAtMs]) => [
          name,
          { sinceFailureMs: this.#sinceFailureMs(name, clock.monotonicMs() - lostAtMs, group) },
        ]),
      ),
      nowMs: clock.now(),
      toleratesServerFailure: this.#options.toleratesServerFailure(),
    };
  }

  #memberState(member: GroupMember, { items, workloads, members }: ReplicaGroup): MemberState {
    const { name, volume, record } = member;
    // A group's members are normally recomputed from the workloads that use its volumes. The current members are kept
    // in two cases:
    // - No workload uses the volumes. Their data was written together, so the volumes still belong together.
    // - All pods are terminating. Recomputing would shrink the group to the volumes of whichever pod stops last.
    const wantedMembers = workloads.every(({ pod }) => pod?.metadata.deletionTimestamp !== undefined)
      ? members
      : (groupOfVolume(items, name)?.items ?? []).flatMap((item) => toGroupMember(item.volume) ?? []);
    return {
      name,
      record,
      displayName: displayNameOf(member),
      parameters: replicationParameters(volume),
      unchangedForMs: this.#elapsed(this.#historyOf(member).changedAtMs) ?? 0,
      isInUse: this.podsOf(member).some(
        ({ metadata, spec }) => spec.nodeName === record.holder && metadata.deletionTimestamp === undefined,
      ),
      hasUnreadyPod: this.podsOf(member).some(isOutOfService),
      isOnHold: holdOf(volume) !== undefined,
      syncsWrites: hasSyncWritesMark(volume),
      hasUnprotectedApp: this.#hasUnprotectedApp(member),
      wantedGroup: toGroupFieldValue(wantedMembers.map((each) => each.name)),
    };
  }

  #nodeState(node: Observed<Node>, group: ReplicaGroup, starting: ReplicaGroup): NodeState {
    const { name } = node.metadata;
    const ready = readyConditionOf(node);
    const isServer = this.#options.isServer(name);
    const isReady = ready?.status === "True";
    const obstacle =
      isServer && isReady
        ? obstacleOn(starting, node, this.#placement.whyUnschedulable(starting, name, { ignoreCordon: true }))
        : dockerObstacleOn(node);
    const unschedulableReason = obstacle && obstacleText(obstacle);
    const histories = group.members.map((member) => this.#historyOf(member));
    for (const { unschedulableSinceMs } of histories)
      this.#trackSince(unschedulableSinceMs, name, unschedulableReason !== undefined);
    const readyUnknownForMs = this.#elapsed(this.#readyUnknownSinceMs.get(name));
    return {
      name,
      isServer,
      isReady,
      isCordoned: node.spec.unschedulable === true,
      isShuttingDown: node.spec.unschedulable && node.metadata.annotations?.[shutdownAnnotation] !== undefined,
      readyUnknownForMs,
      dockerDownForMs: this.#elapsed(this.#dockerDownSinceMs.get(name)),
      sinceFailureMs: this.#sinceFailureMs(name, this.#lostForMs(node), group),
      unavailableForMs: this.#elapsed(this.#unavailableSinceMs.get(name)) ?? 0,
      unschedulableReason,
      unschedulableForMs: this.#elapsed(histories[0]?.unschedulableSinceMs.get(name)) ?? 0,
    };
  }

  /** How long the node has been lost, or 0 if its Ready condition is not Unknown. See "Age" in DESIGN.md. */
  #lostForMs(node: Observed<Node>): number {
    const { clock, failureDetectionMs } = this.#options;
    const sinceMs = this.#readyUnknownSinceMs.get(node.metadata.name);
    if (sinceMs === undefined) return 0;
    // If this leader has never heard from the node, it may have failed at any time since its last stored heartbeat.
    const isUnheard = sinceMs - this.#startedAtMs <= failureDetectionMs(node.metadata.name) + detectionStartMs;
    const { lastHeartbeatTime, lastTransitionTime } = readyConditionOf(node) ?? {};
    const lostAtMs = timeMs(isUnheard ? lastHeartbeatTime : lastTransitionTime) ?? clock.now();
    return Math.max(clock.monotonicMs() - sinceMs, clock.now() - lostAtMs);
  }

  /**
   * Estimates the time since the node failed, including the delay until the failure was detected. The estimate is
   * capped at the time since a volume was last armed, because the holder was still running at that moment.
   */
  #sinceFailureMs(nodeName: string, lostForMs: number, { members }: ReplicaGroup): number {
    const armedForMs = members.flatMap((member) => this.#elapsed(this.#historyOf(member).armedAtMs) ?? []);
    return Math.min(lostForMs + this.#options.failureDetectionMs(nodeName), ...armedForMs);
  }

  #historyOf({ name, volume, record }: GroupMember): History {
    const version = `${volume.metadata.uid}/${record.sequence}`;
    const oldHistory = this.#histories.get(name);
    if (oldHistory?.version === version) return oldHistory;
    const nowMs = this.#options.clock.monotonicMs();
    const history = {
      version,
      changedAtMs: nowMs,
      isArmed: record.armed,
      armedAtMs: record.armed && oldHistory?.isArmed === false ? nowMs : oldHistory?.armedAtMs,
      unschedulableSinceMs: oldHistory?.unschedulableSinceMs ?? new Map<string, number>(),
    };
    this.#histories.set(name, history);
    return history;
  }

  /** Records in `times` when a condition first applied to a node, and removes the entry when it no longer applies. */
  #trackSince(times: Map<string, number>, nodeName: string, applies: boolean): void {
    if (!applies) times.delete(nodeName);
    else if (!times.has(nodeName)) times.set(nodeName, this.#options.clock.monotonicMs());
  }

  #elapsed(atMs: number | undefined): number | undefined {
    return atMs === undefined ? undefined : this.#options.clock.monotonicMs() - atMs;
  }
}
