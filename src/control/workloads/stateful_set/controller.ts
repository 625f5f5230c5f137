import { type ControllerOptions, runController } from "../../../client/controller.ts";
import { splitKey } from "../../../client/object.ts";
import { WorkQueue } from "../../../client/workqueue.ts";
import { describeError } from "../../../env/log.ts";
import { controllerRevisionKind } from "../../../kinds/apps/controller_revision.ts";
import { statefulSetKind } from "../../../kinds/apps/stateful_set.ts";
import { persistentVolumeClaimKind } from "../../../kinds/core/persistent_volume_claim.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import { mutableCopy } from "../../../kinds/kind.ts";
import { matchesSelector } from "../../../kinds/meta/label_selector.ts";
import { isAlreadyExists, isNotFound } from "../../../kinds/meta/status_error.ts";
import { type ControlContext, eventRecorder } from "../../context.ts";
import { Expectations } from "../../expectations.ts";
import { jsonEqual } from "../../json_equal.ts";
import { enqueueOwnersOnChange } from "../../owner_events.ts";
import {
  applyOwnershipPlan,
  byControllerUid,
  controllerUids,
  indexOwnershipCandidates,
  planOwnership,
  setOwners,
} from "../../ownership.ts";
import type { ObservedPod } from "../../pod_state.ts";
import { applyRevisionStep, excessRevisions, planRevision, type Revision, revisionHashLabel } from "../revisions.ts";
import { waitForAll } from "../wait_for_all.ts";
import { claimsOf, isOwnedByEarlierPod, type ObservedStatefulSet, updatedClaimOwners } from "./claims.ts";
import { planStatefulSet, type StatefulSetPlan } from "./plan.ts";
import { ordinalOf, statefulSetPod } from "./pod.ts";

/** Reconciles the pods, PVCs and revision history of StatefulSets. The decisions are in plan.ts. */
export function runStatefulSetController(context: ControlContext, signal: AbortSignal): Promise<void> {
  const { client, informers, clock } = context;
  const sets = informers.of(statefulSetKind);
  const pods = informers.of(podKind);
  const revisions = informers.of(controllerRevisionKind);
  const pvcs = informers.of(persistentVolumeClaimKind);
  pods.addIndex(byControllerUid, controllerUids);
  const podsFor = indexOwnershipCandidates(pods);
  const revisionsFor = indexOwnershipCandidates(revisions);
  const events = eventRecorder(context, "statefulset-controller");
  const queue = new WorkQueue(clock);
  const expectations = new Expectations(pods);

  enqueueOwnersOnChange({
    queue,
    kind: statefulSetKind,
    owners: sets,
    owned: pods,
    mayAdopt: (set, pod) =>
      ordinalOf(set, pod) !== undefined && matchesSelector(set.spec.selector, pod.metadata.labels),
  });

  const reconcile: ControllerOptions["reconcile"] = async (key) => {
    const { namespace, name } = splitKey(key);
    const set = sets.get(namespace, name);
    if (set === undefined) {
      expectations.forget(key);
      return;
    }
    const { selector } = set.spec;
    // Adopt or release pods and revisions.
    const podOwnership = planOwnership(
      set,
      selector,
      podsFor(set).filter((pod) => ordinalOf(set, pod) !== undefined),
    );
    const revisionOwnership = planOwnership(set, selector, revisionsFor(set));
    const podOwnersChanged = await applyOwnershipPlan(client, statefulSetKind, set, podKind, podOwnership);
    const revisionOwnersChanged = await applyOwnershipPlan(
      client,
      statefulSetKind,
      set,
      controllerRevisionKind,
      revisionOwnership,
    );
    if (podOwnersChanged || revisionOwnersChanged) return;
    // Wait until the cache shows the newly created pods, which would otherwise be mistaken for missing ones.
    if (!expectations.isSatisfied(key)) return { requeueAfterMs: 1000 };
    const { template } = set.spec;
    const { revision: updateRevision, collisionCount } = await applyRevisionStep(
      client,
      {
        set,
        template,
        hashLabel: "controller.kubernetes.io/hash",
        collisionCount: set.status.collisionCount ?? 0,
      },
      planRevision(template, revisionOwnership.owned),
    );
    const currentRevision =
      revisionOwnership.owned.find(({ metadata }) => metadata.name === set.status.currentRevision) ?? updateRevision;
    const plan = planStatefulSet({
      set,
      pods: podOwnership.owned,
      currentRevision,
      updateRevision,
      collisionCount,
      isTerminating: ({ metadata }) =>
        metadata.deletionTimestamp !== undefined || expectations.isBeingDeleted(metadata.uid),
      nowMs: clock.now(),
    });
    const isWaitingForClaim = await execute(key, set, plan);
    await trimHistory(
      set,
      revisionOwnership.owned,
      new Set([currentRevision, updateRevision].map(({ metadata }) => metadata.name)),
    );
    return { requeueAfterMs: isWaitingForClaim ? 1000 : plan.requeueAfterMs };
  };

  /**
   * Executes the plan, and writes the status even if a step fails. Returns true if a pod is waiting for an old PVC to
   * be deleted.
   */
  const execute = async (key: string, set: ObservedStatefulSet, plan: StatefulSetPlan): Promise<boolean> => {
    let isWaitingForClaim = false;
    try {
      // A "condemned" pod is being removed by a scale-down.
      for (const { pod, condemned } of plan.claims) await reconcileClaims(set, pod, condemned);
      for (const { pod, labels } of plan.relabel)
        await client.patch(podKind, pod.metadata, "application/merge-patch+json", {
          metadata: { uid: pod.metadata.uid, labels },
        });
      // Slow start: create pods in batches of 1, 2, 4 and so on, and stop at the first batch that fails.
      for (let at = 0, batch = 1; at < plan.create.length; at += batch, batch *= 2)
        await waitForAll(
          plan.create.slice(at, at + batch).map(async ({ ordinal, revision }) => {
            if (!(await createPod(key, set, ordinal, revision))) isWaitingForClaim = true;
          }),
        );
      await waitForAll(plan.remove.map((pod) => deletePod(set, pod)));
    } finally {
      if (!jsonEqual(plan.status, set.status))
        await client.updateStatus(statefulSetKind, { ...mutableCopy(set), status: plan.status });
    }
    return isWaitingForClaim;
  };

  const reportPodEvent = (set: ObservedStatefulSet, verb: "create" | "delete", podName: string, error?: unknown) => {
    const description = `${verb} Pod ${podName} in StatefulSet ${set.metadata.name}`;
    const action = verb === "create" ? "Create" : "Delete";
    if (error === undefined) events.report(set, "Normal", `Successful${action}`, `${description} successful`);
    else events.report(set, "Warning", `Failed${action}`, `${description} failed error: ${describeError(error)}`);
  };

  /**
   * Creates the pod and its PVCs. Returns false without creating them if an earlier pod's PVC has not been
   * garbage-collected yet.
   */
  const createPod = async (
    key: string,
    set: ObservedStatefulSet,
    ordinal: number,
    revision: Revision,
  ): Promise<boolean> => {
    const newPod = statefulSetPod(set, ordinal, revision);
    const name = newPod.metadata?.name ?? "";
    const { namespace } = set.metadata;
    const existingPvcs = claimsOf(set, ordinal).map(({ metadata }) => pvcs.get(namespace, metadata.name));
    if (existingPvcs.some((each) => each !== undefined && isOwnedByEarlierPod(each, name))) return false;
    try {
      await createClaims(set, ordinal, name);
      expectations.expectCreation(key, await client.create(podKind, newPod));
    } catch (error) {
      // AlreadyExists means that the cache is stale, so no failure event is recorded. The pod's watch event triggers
      // another reconcile.
      if (isAlreadyExists(error)) throw error;
      reportPodEvent(set, "create", name, error);
      throw error;
    }
    reportPodEvent(set, "create", name);
    return true;
  };

  const createClaims = async (set: ObservedStatefulSet, ordinal: number, podName: string) => {
    for (const newPvc of claimsOf(set, ordinal)) {
      const { name } = newPvc.metadata;
      const existingPvc = pvcs.get(set.metadata.namespace, name);
      if (existingPvc?.metadata.deletionTimestamp !== undefined) throw new Error(`pvc ${name} is being deleted`);
      if (existingPvc !== undefined) continue;
      const description = `create Claim ${name} Pod ${podName} in StatefulSet ${set.metadata.name}`;
      try {
        await client.create(persistentVolumeClaimKind, newPvc);
        events.report(set, "Normal", "SuccessfulCreate", `${description} success`);
      } catch (error) {
        if (isAlreadyExists(error)) continue;
        const text = describeError(error);
        events.report(
          set,
          "Warning",
          "FailedCreate",
          `${description.replace(" Pod ", " for Pod ")} failed error: ${text}`,
        );
        throw new Error(`failed to create PVC ${name}: ${text}`, { cause: error });
      }
    }
  };

  const reconcileClaims = async (set: ObservedStatefulSet, pod: ObservedPod, condemned: boolean) => {
    const ordinal = ordinalOf(set, pod);
    if (ordinal === undefined || set.spec.volumeClaimTemplates === undefined) return;
    if (!condemned && pod.status.phase === "Pending") await createClaims(set, ordinal, pod.metadata.name);
    for (const { metadata } of claimsOf(set, ordinal)) {
      const existingPvc = pvcs.get(set.metadata.namespace, metadata.name);
      const owners = existingPvc && updatedClaimOwners(set, pod, existingPvc, condemned);
      if (existingPvc !== undefined && owners !== undefined)
        await setOwners(client, persistentVolumeClaimKind, existingPvc, owners);
    }
  };

  const deletePod = async (set: ObservedStatefulSet, { metadata }: ObservedPod) => {
    expectations.expectDeletion(metadata.uid);
    try {
      await client.delete(podKind, metadata, { preconditions: { uid: metadata.uid } });
    } catch (error) {
      expectations.cancelDeletion(metadata.uid);
      if (isNotFound(error)) return;
      reportPodEvent(set, "delete", metadata.name, error);
      throw error;
    }
    reportPodEvent(set, "delete", metadata.name);
  };

  const trimHistory = async (
    set: ObservedStatefulSet,
    history: readonly Revision[],
    liveRevisionNames: Set<string>,
  ) => {
    for (const pod of pods.byIndex(byControllerUid, set.metadata.uid))
      liveRevisionNames.add(pod.metadata.labels?.[revisionHashLabel] ?? "");
    const unusedRevisions = history.filter(({ metadata }) => !liveRevisionNames.has(metadata.name));
    for (const { metadata } of excessRevisions(unusedRevisions, set.spec.revisionHistoryLimit))
      await client.delete(controllerRevisionKind, metadata, { preconditions: { uid: metadata.uid } });
  };

  const synced = [sets.synced, pods.synced, revisions.synced, pvcs.synced];
  return runController({ ...context, name: "statefulset-controller", queue, synced, workers: 5, reconcile }, signal);
}
