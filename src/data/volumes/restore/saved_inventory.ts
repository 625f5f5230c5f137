/**
 * Builds the storage inventory (the volumes and host paths, and the workloads that use them) from the API objects in a
 * backup.
 */

import type { InventoryInput } from "../../../cluster/inventory/inventory.ts";
import type { Random } from "../../../env/random.ts";
import { daemonSetKind } from "../../../kinds/apps/daemon_set.ts";
import { deploymentKind } from "../../../kinds/apps/deployment.ts";
import { statefulSetKind } from "../../../kinds/apps/stateful_set.ts";
import { cronJobKind } from "../../../kinds/batch/cron_job.ts";
import { jobKind } from "../../../kinds/batch/job.ts";
import { namespaceKind } from "../../../kinds/core/namespace.ts";
import { persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import { persistentVolumeClaimKind } from "../../../kinds/core/persistent_volume_claim.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import type { Kind, KubeObject, Observed } from "../../../kinds/kind.ts";
import type { Backup } from "../../backup/archive.ts";
import { type BackedUpObject, readNamespaceFromBackup } from "../../backup/objects.ts";

export function objectsOfKind<T extends KubeObject>(objects: readonly BackedUpObject[], kind: Kind<T>): Observed<T>[] {
  // Safe cast: stored objects were validated against their kinds' schemas.
  return objects.flatMap(({ plural, object }) =>
    plural === kind.plural && object.apiVersion === kind.apiVersion ? [object as unknown as Observed<T>] : [],
  );
}

/** Returns the input for `takeInventory`: all PersistentVolumes, and the PVCs and workloads of `namespaces`. */
export function savedInventoryInput(
  backup: Backup,
  namespaces: readonly string[],
  revision: number | undefined,
  random: Random,
): InventoryInput {
  const contentsPerNamespace = namespaces.map((namespace) =>
    readNamespaceFromBackup(backup, namespace, revision, random),
  );
  // PersistentVolumes are cluster-scoped, so `readNamespaceFromBackup` returns all of them for each namespace. Take
  // them only once.
  return inventoryInputOf([
    ...(contentsPerNamespace[0]?.volumes ?? []),
    ...contentsPerNamespace.flatMap(({ objects }) => objects),
  ]);
}

export function inventoryInputOf(objects: readonly BackedUpObject[]): InventoryInput {
  return {
    volumes: objectsOfKind(objects, persistentVolumeKind),
    claims: objectsOfKind(objects, persistentVolumeClaimKind),
    pods: objectsOfKind(objects, podKind),
    deployments: objectsOfKind(objects, deploymentKind),
    statefulSets: objectsOfKind(objects, statefulSetKind),
    daemonSets: objectsOfKind(objects, daemonSetKind),
    cronJobs: objectsOfKind(objects, cronJobKind),
    jobs: objectsOfKind(objects, jobKind),
    namespaces: objectsOfKind(objects, namespaceKind),
  };
}
