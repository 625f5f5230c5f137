import { type ControllerOptions, runController } from "../../../client/controller.ts";
import { splitKey } from "../../../client/object.ts";
import { WorkQueue } from "../../../client/workqueue.ts";
import { describeError } from "../../../env/log.ts";
import { type Deployment, deploymentKind } from "../../../kinds/apps/deployment.ts";
import { type ReplicaSet, replicaSetKind } from "../../../kinds/apps/replica_set.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import { mutableCopy, type Observed } from "../../../kinds/kind.ts";
import { isAlreadyExists } from "../../../kinds/meta/status_error.ts";
import { type ControlContext, eventRecorder } from "../../context.ts";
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
import { type DeploymentPlan, planDeployment, revisionAnnotation } from "./plan.ts";
import { hasProgressDeadline, setCondition } from "./status.ts";
import { sameTemplate } from "./template_hash.ts";

/**
 * Manages the ReplicaSets of Deployments, including rolling updates, recreation, scaling and revision history. The
 * decisions are in plan.ts.
 */
export function runDeploymentController(context: ControlContext, signal: AbortSignal): Promise<void> {
  const { client, informers, clock } = context;
  const deployments = informers.of(deploymentKind);
  const replicaSets = informers.of(replicaSetKind);
  const pods = informers.of(podKind);
  const replicaSetsFor = indexOwnershipCandidates(replicaSets);
  pods.addIndex(byControllerUid, controllerUids);
  const events = eventRecorder(context, "deployment-controller");
  const queue = new WorkQueue(clock);

  const enqueueOwner = enqueueOwnersOnChange({
    queue,
    kind: deploymentKind,
    owners: deployments,
    owned: replicaSets,
    mayAdopt: () => true,
  });
  // Reconcile the Deployment whenever one of its pods is deleted, because the Recreate strategy waits until the last
  // old pod is gone.
  pods.on({
    delete: (pod) => {
      const owner = controllerOf(pod);
      const replicaSet = owner && replicaSets.get(pod.metadata.namespace, owner.name);
      if (replicaSet !== undefined) enqueueOwner(replicaSet);
    },
  });

  const reconcile: ControllerOptions["reconcile"] = async (key) => {
    const { namespace, name } = splitKey(key);
    const deployment = deployments.get(namespace, name);
    if (deployment === undefined) return;
    const { selector } = deployment.spec;
    if (Object.keys(selector.matchLabels ?? {}).length + (selector.matchExpressions ?? []).length === 0) {
      events.report(
        deployment,
        "Warning",
        "SelectingAll",
        "This deployment is selecting all pods. A non-empty selector is required.",
      );
      return;
    }
    const ownership = planOwnership(deployment, selector, replicaSetsFor(deployment));
    // Stop if a ReplicaSet had to be adopted or released. Its watch event triggers another reconcile.
    if (await applyOwnershipPlan(client, deploymentKind, deployment, replicaSetKind, ownership)) return;
    const plan = planDeployment({
      deployment,
      replicaSets: ownership.owned,
      pods: ownership.owned.flatMap(({ metadata }) => pods.byIndex(byControllerUid, metadata.uid)),
      nowMs: clock.now(),
    });
    await execute(deployment, plan);
    return { requeueAfterMs: plan.requeueAfterMs };
  };

  const execute = async (deployment: Observed<Deployment>, plan: DeploymentPlan) => {
    const { status } = plan;
    if (plan.create !== undefined) await createReplicaSet(deployment, plan.create, plan);
    for (const { replicaSet, from, to } of plan.updates) {
      await client.update(replicaSetKind, replicaSet);
      if (from === to) continue;
      const direction = to > from ? "up" : "down";
      const message = `Scaled ${direction} replica set ${replicaSet.metadata.name} from ${from} to ${to}`;
      events.report(deployment, "Normal", "ScalingReplicaSet", message);
    }
    for (const { metadata } of plan.remove)
      await client.delete(replicaSetKind, metadata, {
        preconditions: { uid: metadata.uid },
        propagationPolicy: "Background",
      });
    let latest = deployment;
    if (plan.revision !== undefined) {
      const { uid, resourceVersion } = deployment.metadata;
      latest = await client.patch(deploymentKind, deployment.metadata, "application/merge-patch+json", {
        metadata: { uid, resourceVersion, annotations: { [revisionAnnotation]: plan.revision } },
      });
    }
    await writeStatus(latest, status);
  };

  const writeStatus = async (deployment: Observed<Deployment>, status: DeploymentPlan["status"]) => {
    if (jsonEqual(status, deployment.status)) return;
    const copy = mutableCopy(deployment);
    copy.status = status;
    await client.updateStatus(deploymentKind, copy);
  };

  const createReplicaSet = async (deployment: Observed<Deployment>, desired: ReplicaSet, plan: DeploymentPlan) => {
    const { namespace } = deployment.metadata;
    const name = desired.metadata?.name ?? "";
    const template = desired.spec?.template ?? {};
    const replicas = desired.spec?.replicas ?? 0;
    try {
      await client.create(replicaSetKind, desired);
    } catch (error) {
      if (isAlreadyExists(error)) {
        const existing = await client.get(replicaSetKind, { namespace, name });
        const isOwned = controllerOf(existing)?.uid === deployment.metadata.uid;
        // If the existing ReplicaSet matches, this controller created it earlier and the cache is stale. The
        // ReplicaSet's watch event will trigger another reconcile.
        if (isOwned && sameTemplate(existing.spec.template ?? {}, template)) return;
        await writeStatus(deployment, {
          ...mutableCopy(deployment.status),
          collisionCount: (deployment.status.collisionCount ?? 0) + 1,
        });
        throw new Error(
          `Cannot create replicaset "${name}" for deployment "${deployment.metadata.name}": the name is already in use; retrying with another name`,
          {
            cause: error,
          },
        );
      }
      const message = `Failed to create new replica set "${name}": ${describeError(error)}`;
      if (hasProgressDeadline(deployment)) {
        setCondition(
          plan.status,
          { type: "Progressing", status: "False", reason: "ReplicaSetCreateError", message },
          clock.now(),
        );
        await writeStatus(deployment, plan.status);
      }
      events.report(deployment, "Warning", "ReplicaSetCreateError", message);
      throw error;
    }
    if (replicas > 0)
      events.report(deployment, "Normal", "ScalingReplicaSet", `Scaled up replica set ${name} from 0 to ${replicas}`);
  };

  const cacheSyncs = [deployments.synced, replicaSets.synced, pods.synced];
  return runController(
    { ...context, name: "deployment-controller", queue, synced: cacheSyncs, workers: 5, reconcile },
    signal,
  );
}
