import { type ControllerOptions, runController } from "../../../client/controller.ts";
import { splitKey } from "../../../client/object.ts";
import { WorkQueue } from "../../../client/workqueue.ts";
import { describeError } from "../../../env/log.ts";
import { controllerRevisionKind } from "../../../kinds/apps/controller_revision.ts";
import { statefulSetKind } from "../../../kinds/apps/stateful_set.ts";
import { persistentVolumeClaimKind } from "../../../kinds/core/persistent_volume_claim.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import { editable } from "../../../kinds/kind.ts";
import { matchesSelector } from "../../../kinds/meta/label_selector.ts";
import { isAlreadyExists, isNotFound } from "../../../kinds/meta/status_error.ts";
import { type ControlContext, eventRecorder } from "../../context.ts";
import { Expectations } from "../../expectations.ts";
import { enqueueOwners } from "../../owner_events.ts";
import { byControllerUid, claim, claimable, controllerUids, enforceClaims, setOwners } from "../../ownership.ts";
import type { ObservedPod } from "../../pod_state.ts";
import { same } from "../../same.ts";
import { applyRevisionStep, excessRevisions, planRevision, type Revision, revisionHashLabel } from "../revisions.ts";
import { waitForAll } from "../wait_for_all.ts";
import { claimOwners, claimsOf, isLeftOver, type ObservedSet } from "./claims.ts";
import { planStatefulSet, type StatefulSetPlan } from "./plan.ts";
import { ordinalOf, statefulSetPod } from "./pod.ts";

/** Reconciles the pods, PVCs and revision history of StatefulSets. The decisions are in plan.ts. */
export function runStatefulSetController(context: ControlContext, signal: AbortSignal): Promise<void> {
  const { client, informers, clock } = context;
  const sets = informers.of(statefulSetKind);
  const pods = informers.of(podKind);
  const revisions = informers.of(controllerRevisionKind);
  const claims = informers.of(persistentVolumeClaimKind);
  pods.addIndex(byControllerUid, controllerUids);
  const [podsFor, revisionsFor] = [claimable(pods), claimable(revisions)];
  const events = eventRecorder(context, "statefulset-controller");
  const queue = new WorkQueue(clock);
  const pending = new Expectations(pods);

  enqueueOwners({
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
      pending.forget(key);
      return;
    }
    const { selector } = set.spec;
    // Adopt or release pods and revisions. Here "claim" refers to controller ownership, not to a PVC.
    const members = claim(
      set,
      selector,
      podsFor(set).filter((pod) => ordinalOf(set, pod) !== undefined),
    );
    const history = claim(set, selector, revisionsFor(set));
    const claimedPods = await enforceClaims(client, statefulSetKind, set, podKind, members);
    const claimedHistory = await enforceClaims(client, statefulSetKind, set, controllerRevisionKind, history);
    if (claimedPods || claimedHistory) return;
    // Wait until the cache shows the newly created pods, which would otherwise be mistaken for missing ones.
    if (!pending.isSettled(key)) return { requeueAfterMs: 1000 };
    const { template } = set.spec;
    const { revision: update, collisionCount } = await applyRevisionStep(
      client,
      {
        set,
        template,
        hashLabel: "controller.kubernetes.io/hash",
        collisionCount: set.status.collisionCount ?? 0,
      },
      planRevision(template, history.owned),
    );
    const current = history.owned.find(({ metadata }) => metadata.name === set.status.currentRevision) ?? update;
    const plan = planStatefulSet({
      set,
      pods: members.owned,
      current,
      update,
      collisionCount,
      isTerminating: ({ metadata }) => metadata.deletionTimestamp !== undefined || pending.isBeingDeleted(metadata.uid),
      nowMs: clock.now(),
    });
    const isWaitingForClaim = await execute(key, set, plan);
    await trimHistory(set, history.owned, new Set([current, update].map(({ metadata }) => metadata.name)));
    return { requeueAfterMs: isWaitingForClaim ? 1000 : plan.requeueAfterMs };
  };

  /**
   * Executes the plan, and writes the status even if a step fails. Returns true if a pod is waiting for an old PVC to
   * be deleted.
   */
  const execute = async (key: string, set: ObservedSet, plan: StatefulSetPlan): Promise<boolean> => {
    let isWaitingForClaim = false;
    try {
      for (const { pod, condemned } of plan.claims) await reconcileClaims(set, pod, condemned);
      for (const { pod, labels } of plan.relabel)
        await client.patch(podKind, pod.metadata, "application/merge-patch+json", {
          metadata: { uid: pod.metadata.uid, labels },
        });
      for (let at = 0, batch = 1; at < plan.create.length; at += batch, batch *= 2)
        await waitForAll(
          plan.create.slice(at, at + batch).map(async ({ ordinal, revision }) => {
            if (!(await createPod(key, set, ordinal, revision))) isWaitingForClaim = true;
          }),
        );
      await waitForAll(plan.remove.map((pod) => deletePod(set, pod)));
    } finally {
      if (!same(plan.status, set.status))
        await client.updateStatus(statefulSetKind, { ...editable(set), status: plan.status });
    }
    return isWaitingForClaim;
  };

  const report = (set: ObservedSet, verb: "create" | "delete", podName: string, error?: unknown) => {
    const description = `${verb} Pod ${podName} in StatefulSet ${set.metadata.name}`;
    const action = verb === "create" ? "Create" : "Delete";
    if (error === undefined) events.report(set, "Normal", `Successful${action}`, `${description} successful`);
    else events.report(set, "Warning", `Failed${action}`, `${description} failed error: ${describeError(error)}`);
  };

  /**
   * Creates the pod and its PVCs. Returns false without creating them if an earlier pod's PVC has not been
   * garbage-collected yet.
   */
  const createPod = async (key: string, set: ObservedSet, ordinal: number, revision: Revision): Promise<boolean> => {
    const wanted = statefulSetPod(set, ordinal, revision);
    const name = wanted.metadata?.name ?? "";
    const { namespace } = set.metadata;
    const present = claimsOf(set, ordinal).map(({ metadata }) => claims.get(namespace, metadata.name));
    if (present.some((each) => each !== undefined && isLeftOver(each, name))) return false;
    try {
      await createClaims(set, ordinal, name);
      pending.created(key, await client.create(podKind, wanted));
    } catch (error) {
      // The cache is stale, so this is not reported as a failure. The pod's watch event triggers another reconcile.
      if (isAlreadyExists(error)) throw error;
      report(set, "create", name, error);
      throw error;
    }
    report(set, "create", name);
    return true;
  };

  const createClaims = async (set: ObservedSet, ordinal: number, podName: string) => {
    for (const wanted of claimsOf(set, ordinal)) {
      const { name } = wanted.metadata;
      const present = claims.get(set.metadata.namespace, name);
      if (present?.metadata.deletionTimestamp !== undefined) throw new Error(`pvc ${name} is being deleted`);
      if (present !== undefined) continue;
      const description = `create Claim ${name} Pod ${podName} in StatefulSet ${set.metadata.name}`;
      try {
        await client.create(persistentVolumeClaimKind, wanted);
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

  const reconcileClaims = async (set: ObservedSet, pod: ObservedPod, condemned: boolean) => {
    const ordinal = ordinalOf(set, pod);
    if (ordinal === undefined || set.spec.volumeClaimTemplates === undefined) return;
    if (!condemned && pod.status.phase === "Pending") await createClaims(set, ordinal, pod.metadata.name);
    for (const { metadata } of claimsOf(set, ordinal)) {
      const present = claims.get(set.metadata.namespace, metadata.name);
      const owners = present && claimOwners(set, pod, present, condemned);
      if (present !== undefined && owners !== undefined)
        await setOwners(client, persistentVolumeClaimKind, present, owners);
    }
  };

  const deletePod = async (set: ObservedSet, { metadata }: ObservedPod) => {
    pending.deleting(metadata.uid);
    try {
      await client.delete(podKind, metadata, { preconditions: { uid: metadata.uid } });
    } catch (error) {
      pending.deletionFailed(metadata.uid);
      if (isNotFound(error)) return;
      report(set, "delete", metadata.name, error);
      throw error;
    }
    report(set, "delete", metadata.name);
  };

  const trimHistory = async (set: ObservedSet, history: readonly Revision[], live: Set<string>) => {
    for (const pod of pods.byIndex(byControllerUid, set.metadata.uid))
      live.add(pod.metadata.labels?.[revisionHashLabel] ?? "");
    const past = history.filter(({ metadata }) => !live.has(metadata.name));
    for (const { metadata } of excessRevisions(past, set.spec.revisionHistoryLimit))
      await client.delete(controllerRevisionKind, metadata, { preconditions: { uid: metadata.uid } });
  };

  const synced = [sets.synced, pods.synced, revisions.synced, claims.synced];
  return runController({ ...context, name: "statefulset-controller", queue, synced, workers: 5, reconcile }, signal);
}
