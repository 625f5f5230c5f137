/**
 * Records which volumes are used together by one workload (a volume group). Each PersistentVolume gets an annotation
 * that lists the other claims in its group, so that the group is still known after the workload is gone.
 */

import { runController } from "../../client/controller.ts";
import { WorkQueue } from "../../client/workqueue.ts";
import { groupsOf, takeInventory } from "../../cluster/inventory/inventory.ts";
import { workloadOfPod } from "../../cluster/inventory/workloads.ts";
import { persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import { type Pod, podKind } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { ignoreNotFound } from "../../kinds/meta/status_error.ts";
import { pauseAnnotation } from "../../wherry_api/deploy/databases.ts";
import { usedWithAnnotation } from "../../wherry_api/storage/used_with.ts";
import type { ControlContext } from "../context.ts";

/**
 * Whether the pod reliably shows which volumes are used together. A pod that is starting or stopping may lack some of
 * its volumes.
 */
function isUsableForGrouping(pod: Observed<Pod>): boolean {
  if (pod.status.phase !== "Running" || pod.metadata.deletionTimestamp !== undefined) return false;
  // An upgrade's pod mounts a database and its copy, and an undelete of one must not replace the other.
  if (pod.metadata.annotations?.[pauseAnnotation] !== undefined) return false;
  const { claims, composeService } = workloadOfPod(pod);
  return claims.length > 0 || composeService !== undefined;
}

export function runVolumeGroups(context: ControlContext, signal: AbortSignal): Promise<void> {
  const { client, informers, clock } = context;
  const pods = informers.of(podKind);
  const claims = informers.of(persistentVolumeClaimKind);
  const volumes = informers.of(persistentVolumeKind);
  const queue = new WorkQueue(clock);
  const enqueue = (namespace: string | undefined) => void (namespace && queue.add(namespace));
  const onPod = (pod: Observed<Pod>) => enqueue(isUsableForGrouping(pod) ? pod.metadata.namespace : undefined);
  pods.on({ add: onPod, update: onPod });
  claims.on({ update: ({ metadata }) => enqueue(metadata.deletionTimestamp ? undefined : metadata.namespace) });
  volumes.on({ update: ({ spec }) => enqueue(spec.claimRef?.namespace) });

  const reconcile = async (namespace: string) => {
    // Skip the claims of ephemeral volumes: such a claim is deleted with its pod, and no later pod uses it.
    const nonEphemeralClaims = claims
      .list(namespace)
      .filter(({ metadata }) => !metadata.ownerReferences?.some(({ kind }) => kind === "Pod"));
    const items = takeInventory({
      pods: pods.list(namespace).filter(isUsableForGrouping),
      claims: nonEphemeralClaims,
      volumes: nonEphemeralClaims.flatMap(({ spec }) => volumes.byKey(spec.volumeName ?? "") ?? []),
    });
    for (const group of groupsOf(items).filter(({ workloads }) => workloads.length > 0)) {
      const names = group.items.flatMap(({ claim }) => claim?.metadata.name ?? []).sort();
      for (const { volume, claim } of group.items) {
        if (volume === undefined || claim === undefined || claim.metadata.deletionTimestamp !== undefined) continue;
        const others = names.filter((name) => name !== claim.metadata.name);
        const annotationValue = others.length === 0 ? null : JSON.stringify(others);
        if ((volume.metadata.annotations?.[usedWithAnnotation] ?? null) === annotationValue) continue;
        const patch = { metadata: { annotations: { [usedWithAnnotation]: annotationValue } } };
        const { name } = volume.metadata;
        await client.patch(persistentVolumeKind, { name }, "application/merge-patch+json", patch).catch(ignoreNotFound);
      }
    }
    return undefined;
  };
  const synced = [pods.synced, claims.synced, volumes.synced];
  return runController({ ...context, name: "volume-group-controller", queue, synced, reconcile }, signal);
}
