/**
 * Reads the API objects that `takeInventory` needs. The inventory lists where the cluster's data is stored (volumes and
 * host paths), and which workloads use that data.
 */
import type { Client } from "../../../client/client.ts";
import type { InventoryInput } from "../../../cluster/inventory/inventory.ts";
import { daemonSetKind } from "../../../kinds/apps/daemon_set.ts";
import { deploymentKind } from "../../../kinds/apps/deployment.ts";
import { statefulSetKind } from "../../../kinds/apps/stateful_set.ts";
import { cronJobKind } from "../../../kinds/batch/cron_job.ts";
import { jobKind } from "../../../kinds/batch/job.ts";
import { namespaceKind } from "../../../kinds/core/namespace.ts";
import { persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import { persistentVolumeClaimKind } from "../../../kinds/core/persistent_volume_claim.ts";
import { podKind } from "../../../kinds/core/pod.ts";

/**
 * Reads the inventory's objects from one namespace, or from all namespaces. A pod can only use PVCs in its own
 * namespace, so one namespace's objects are enough to find out which of its volumes are used together.
 */
export async function readInventoryInput(client: Pick<Client, "listAll">, namespace?: string): Promise<InventoryInput> {
  const scope = namespace === undefined ? {} : { namespace };
  // List the volumes before the claims. Otherwise the result could include a newly bound volume without its claim.
  const { items: volumes } = await client.listAll(persistentVolumeKind);
  const [claims, pods, deployments, statefulSets, daemonSets, cronJobs, jobs, namespaces] = await Promise.all([
    client.listAll(persistentVolumeClaimKind, scope),
    client.listAll(podKind, scope),
    client.listAll(deploymentKind, scope),
    client.listAll(statefulSetKind, scope),
    client.listAll(daemonSetKind, scope),
    client.listAll(cronJobKind, scope),
    client.listAll(jobKind, scope),
    client.listAll(namespaceKind),
  ]);
  return {
    volumes: volumes.filter(({ spec }) => namespace === undefined || spec.claimRef?.namespace === namespace),
    claims: claims.items,
    pods: pods.items,
    deployments: deployments.items,
    statefulSets: statefulSets.items,
    daemonSets: daemonSets.items,
    cronJobs: cronJobs.items,
    jobs: jobs.items,
    namespaces: namespaces.items,
  };
}
