import { type ControllerOptions, runController } from "../../client/controller.ts";
import { keyOf } from "../../client/object.ts";
import { WorkQueue } from "../../client/workqueue.ts";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { mutableCopy } from "../../kinds/kind.ts";
import { type ControlContext, eventRecorder } from "../context.ts";
import { controllerReference } from "../ownership.ts";
import { isPodTerminal, type ObservedPod } from "../pod_state.ts";
import { claimIndexName, claimKeysOf, claimNameOf } from "./pod_claims.ts";

/** Creates the claims of generic ephemeral volumes. The pod owns them, so they are deleted with it. */
export function runEphemeralVolumes(context: ControlContext, signal: AbortSignal): Promise<void> {
  const { client, informers, clock } = context;
  const pods = informers.of(podKind);
  const claims = informers.of(persistentVolumeClaimKind);
  const events = eventRecorder(context, "ephemeral_volume");
  const queue = new WorkQueue(clock);
  pods.addIndex(claimIndexName, claimKeysOf);
  const enqueue = (pod: ObservedPod) => {
    const isActive = pod.metadata.deletionTimestamp === undefined && !isPodTerminal(pod);
    if (isActive && pod.spec.volumes?.some(({ ephemeral }) => ephemeral !== undefined)) queue.add(keyOf(pod));
  };
  pods.on({ add: enqueue });
  // When a claim is deleted, reconcile the pods that refer to it. If the claim belonged to the pod, it must be
  // re-created. If it was an unrelated claim with the same name, the pod's own claim can now be created.
  claims.on({
    delete: (claim) => {
      for (const pod of pods.byIndex(claimIndexName, keyOf(claim))) enqueue(pod);
    },
  });

  const reconcile: ControllerOptions["reconcile"] = async (key) => {
    const pod = pods.byKey(key);
    if (pod === undefined || pod.metadata.deletionTimestamp !== undefined) return;
    const { namespace = "", uid } = pod.metadata;
    for (const volume of pod.spec.volumes ?? []) {
      const template = volume.ephemeral?.volumeClaimTemplate;
      const name = claimNameOf(pod.metadata.name, volume) ?? "";
      if (template === undefined) continue;
      const existingClaim = claims.get(namespace, name);
      if (existingClaim?.metadata.ownerReferences?.some((owner) => owner.uid === uid)) continue;
      const { labels, annotations } = template.metadata ?? {};
      const metadata = { namespace, name, labels, annotations, ownerReferences: [controllerReference(pod)] };
      const claim = mutableCopy({ metadata, spec: template.spec });
      if (existingClaim === undefined) {
        await client.create(persistentVolumeClaimKind, claim);
        continue;
      }
      const reason = `PVC ${namespace}/${name} was not created for pod ${key} (pod is not owner)`;
      events.report(pod, "Warning", "FailedBinding", `ephemeral volume ${volume.name}: ${reason}`);
    }
  };

  const synced = [pods.synced, claims.synced];
  return runController({ ...context, name: "ephemeral-volumes", queue, synced, reconcile }, signal);
}
