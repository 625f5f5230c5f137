import { type ControllerOptions, runController } from "../../client/controller.ts";
import { keyOf } from "../../client/object.ts";
import { WorkQueue } from "../../client/workqueue.ts";
import { persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import { type PersistentVolumeClaim, persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { mutableCopy, type Observed } from "../../kinds/kind.ts";
import type { ControlContext } from "../context.ts";
import { isPodTerminal, type ObservedPod } from "../pod_state.ts";
import { claimIndexName, claimKeysOf, claimNamesOf } from "./pod_claims.ts";

const claimProtectionFinalizer = "kubernetes.io/pvc-protection";
const volumeProtectionFinalizer = "kubernetes.io/pv-protection";

/**
 * Removes the protection finalizer from a deleted claim when no scheduled pod uses it, and from a deleted volume when
 * no claim is bound to it.
 */
export function runStorageProtectionController(context: ControlContext, signal: AbortSignal): Promise<void> {
  const { client, informers, clock } = context;
  const claims = informers.of(persistentVolumeClaimKind);
  const volumes = informers.of(persistentVolumeKind);
  const pods = informers.of(podKind);
  pods.addIndex(claimIndexName, claimKeysOf);
  const queue = new WorkQueue(clock);
  const enqueue = (object: Pick<Observed<PersistentVolumeClaim>, "metadata">) => {
    if (object.metadata.deletionTimestamp !== undefined) queue.add(keyOf(object));
  };
  claims.on({ add: enqueue, update: enqueue });
  volumes.on({ add: enqueue, update: enqueue });
  const enqueueClaimsOf = (pod: ObservedPod) => {
    for (const name of claimNamesOf(pod)) {
      const claim = claims.get(pod.metadata.namespace, name);
      if (claim !== undefined) enqueue(claim);
    }
  };
  pods.on({ update: (pod) => isPodTerminal(pod) && enqueueClaimsOf(pod), delete: enqueueClaimsOf });

  const reconcile: ControllerOptions["reconcile"] = async (key) => {
    // Claims and volumes share the queue. A claim's key is NAMESPACE/NAME, and a volume's key has no slash.
    const claim = key.includes("/") ? claims.byKey(key) : undefined;
    const volume = key.includes("/") ? undefined : volumes.byKey(key);
    if (claim?.metadata.deletionTimestamp !== undefined) {
      const isUsed = pods.byIndex(claimIndexName, key).some((pod) => pod.spec.nodeName && !isPodTerminal(pod));
      const finalizers = withoutFinalizer(claim.metadata.finalizers, claimProtectionFinalizer);
      if (isUsed || finalizers === undefined) return;
      // Save a copy of the claim first, so that its deletion can be undone.
      await context.deletionHooks?.saveClaim(claim);
      const changed = mutableCopy(claim);
      await client.update(persistentVolumeClaimKind, { ...changed, metadata: { ...changed.metadata, finalizers } });
    }
    if (volume?.metadata.deletionTimestamp !== undefined) {
      const finalizers = withoutFinalizer(volume.metadata.finalizers, volumeProtectionFinalizer);
      if (volume.status.phase === "Bound" || finalizers === undefined) return;
      const changed = mutableCopy(volume);
      await client.update(persistentVolumeKind, { ...changed, metadata: { ...changed.metadata, finalizers } });
    }
  };

  const synced = [claims.synced, volumes.synced, pods.synced];
  return runController({ ...context, name: "storage-protection-controller", queue, synced, reconcile }, signal);
}

/** Removes a finalizer from the list. Returns undefined if it is not in the list. */
function withoutFinalizer(finalizers: readonly string[] | undefined, finalizer: string): string[] | undefined {
  return finalizers?.includes(finalizer) ? finalizers.filter((each) => each !== finalizer) : undefined;
}
