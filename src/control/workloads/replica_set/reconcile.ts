import { type ControllerOptions, runController } from "../../../client/controller.ts";
import type { Informer } from "../../../client/informer.ts";
import { asAnyObserved, splitKey } from "../../../client/object.ts";
import { WorkQueue } from "../../../client/workqueue.ts";
import { describeError } from "../../../env/log.ts";
import type { ReplicaSet, ReplicaSetStatus } from "../../../kinds/apps/replica_set.ts";
import { persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import type { Kind, KubeObject, Observed } from "../../../kinds/kind.ts";
import { matchesSelector } from "../../../kinds/meta/label_selector.ts";
import { slotsByPod } from "../../../wherry_api/storage/image_volumes.ts";
import { type ControlContext, eventRecorder } from "../../context.ts";
import { Expectations } from "../../expectations.ts";
import { jsonEqual } from "../../json_equal.ts";
import { enqueueOwnersOnChange } from "../../owner_events.ts";
import {
  applyOwnershipPlan,
  byControllerUid,
  controllerOf,
  controllerUids,
  indexOwnershipCandidates,
  planOwnership,
} from "../../ownership.ts";
import { PodControl, podFromTemplate } from "../../pod_control.ts";
import { isPodActive } from "../../pod_state.ts";
import { templateWithGate } from "./gate.ts";
import { planReplicaSet, type ReplicaFailure, replicaSetStatus, untilNextAvailableMs } from "./plan.ts";
import { rejectionDelayMs } from "./rejections.ts";

/** An adapter for a kind that maintains a number of identical pods: ReplicaSet or ReplicationController. */
export interface ReplicaKindAdapter<T extends KubeObject> {
  readonly kind: Kind<T>;
  /** The component name used in events. */
  readonly component: string;
  /** Presents the object as a ReplicaSet, without changing its apiVersion, kind and metadata. */
  asReplicaSet(object: Observed<T>): Observed<ReplicaSet>;
  /** Drops the ReplicaSet status fields that this kind does not have. */
  dropUnsupportedStatusFields(status: ReplicaSetStatus): ReplicaSetStatus;
  withStatus(object: Observed<T>, status: ReplicaSetStatus): T;
}

/** Maintains the desired number of pods for each object of the kind. The decisions are in plan.ts. */
export function runReplicaController<T extends KubeObject>(
  adapter: ReplicaKindAdapter<T>,
  context: ControlContext,
  signal: AbortSignal,
): Promise<void> {
  const { client, informers, clock } = context;
  const owners: Informer<T> = informers.of(adapter.kind);
  const pods = informers.of(podKind);
  const volumes = informers.of(persistentVolumeKind);
  owners.addIndex(byControllerUid, (owner) => controllerUids(asAnyObserved<T>(owner)));
  pods.addIndex(byControllerUid, controllerUids);
  const candidatePodsFor = indexOwnershipCandidates(pods);
  const events = eventRecorder(context, adapter.component);
  const queue = new WorkQueue(clock);
  const expectations = new Expectations(pods);
  const podControl = new PodControl(context, events, expectations);

  enqueueOwnersOnChange({
    queue,
    kind: adapter.kind,
    owners,
    owned: pods,
    mayAdopt: (owner, { metadata }) => matchesSelector(adapter.asReplicaSet(owner).spec.selector, metadata.labels),
  });

  const reconcile: ControllerOptions["reconcile"] = async (key) => {
    const { namespace, name } = splitKey(key);
    const object = owners.get(namespace, name);
    if (object === undefined) {
      podControl.forget(key);
      return;
    }
    const areExpectationsSatisfied = await podControl.areExpectationsSatisfied(key);
    const replicaSet = adapter.asReplicaSet(object);
    const ownership = planOwnership(replicaSet, replicaSet.spec.selector, candidatePodsFor(replicaSet));
    if (await applyOwnershipPlan(client, adapter.kind, replicaSet, podKind, ownership)) return;
    let failure: ReplicaFailure | undefined;
    let cause: unknown;
    // Back off before creating pods if nodes have recently rejected this set's pods.
    const createDelayMs = rejectionDelayMs(ownership.owned, clock.now());
    if (areExpectationsSatisfied) {
      const plan = planReplicaSet({
        replicaSet,
        pods: ownership.owned.filter(({ metadata }) => !expectations.isBeingDeleted(metadata.uid)),
        relatedPodCountByNode: () => countRelatedPodsByNode(replicaSet),
        // A "slot" is the ID of a Docker Compose replica that has its own volumes. Scaling down deletes the pod with
        // the newest slot first.
        slots: () => slotsByPod(volumes.list()),
      });
      try {
        // Set `failure` before each step, so that the catch block knows which step threw.
        failure = { reason: "FailedCreate", message: "" };
        const podsToCreate = Array.from({ length: createDelayMs > 0 ? 0 : plan.createCount }, () =>
          podFromTemplate(replicaSet, templateWithGate(replicaSet, relatedSetsOf(replicaSet))),
        );
        const { error } = await podControl.create(replicaSet, podsToCreate);
        if (error !== undefined) throw error;
        failure = { reason: "FailedDelete", message: "" };
        await podControl.deleteAll(replicaSet, plan.podsToDelete);
        failure = undefined;
      } catch (error) {
        cause = error;
        if (failure !== undefined) failure = { ...failure, message: describeError(error) };
      }
    } else failure = recordedFailureOf(replicaSet);
    // The status and the requeue share one time. A pod that became available between two would be missed by both.
    const nowMs = clock.now();
    const status = adapter.dropUnsupportedStatusFields(replicaSetStatus(replicaSet, ownership.owned, failure, nowMs));
    if (!jsonEqual(status, replicaSet.status))
      await client.updateStatus(adapter.kind, adapter.withStatus(object, status));
    if (cause !== undefined) throw cause;
    // The cache does not show the new pods yet. Their watch events trigger another reconcile, so this requeue is only a
    // fallback.
    if (!areExpectationsSatisfied) return { requeueAfterMs: 1000 };
    const nextAvailableInMs = untilNextAvailableMs(replicaSet, ownership.owned, nowMs);
    return {
      requeueAfterMs:
        createDelayMs > 0 ? Math.min(createDelayMs, nextAvailableInMs ?? createDelayMs) : nextAvailableInMs,
    };
  };

  const relatedSetsOf = (replicaSet: Observed<ReplicaSet>): Observed<ReplicaSet>[] => {
    const owner = controllerOf(replicaSet);
    return owner === undefined ? [replicaSet] : owners.byIndex(byControllerUid, owner.uid).map(adapter.asReplicaSet);
  };

  /** Counts, for each node, the active pods of all ReplicaSets that have the same owner. */
  const countRelatedPodsByNode = (replicaSet: Observed<ReplicaSet>): ReadonlyMap<string, number> => {
    const counts = new Map<string, number>();
    for (const { metadata } of relatedSetsOf(replicaSet)) {
      for (const pod of pods.byIndex(byControllerUid, metadata.uid)) {
        const node = pod.spec.nodeName;
        if (node && isPodActive(pod)) counts.set(node, (counts.get(node) ?? 0) + 1);
      }
    }
    return counts;
  };

  const synced = [owners.synced, pods.synced, volumes.synced];
  return runController({ ...context, name: adapter.component, queue, synced, workers: 5, reconcile }, signal);
}

/** Returns the failure in the ReplicaFailure condition, so that a reconcile that skips scaling can preserve it. */
function recordedFailureOf(replicaSet: Observed<ReplicaSet>): ReplicaFailure | undefined {
  const condition = replicaSet.status.conditions?.find(({ type }) => type === "ReplicaFailure");
  if (condition === undefined) return undefined;
  return {
    reason: condition.reason === "FailedDelete" ? "FailedDelete" : "FailedCreate",
    message: condition.message ?? "",
  };
}
