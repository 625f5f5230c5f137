import type { Client } from "../../client/client.ts";
import type { AnyObserved } from "../../client/object.ts";
import { replicaSetKind } from "../../kinds/apps/replica_set.ts";
import type { OwnerReference } from "../../kinds/meta/meta.ts";
import { isNotFound, qualifiedResource } from "../../kinds/meta/status_error.ts";
import type { KindRegistry } from "../../kinds/registry.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import { controllerOf } from "../ownership.ts";
import type { ObservedPod } from "../pod_state.ts";

export interface WorkloadSize {
  /** The total desired replica count of the workloads. */
  readonly desiredReplicas: number;
  /** The names of the pods that have no controller, and therefore no desired replica count. */
  readonly unmanagedPodNames: readonly string[];
}

/**
 * Sums the desired replica counts of the workloads that own the pods. Each count is read from the scale subresource.
 * Throws with Kubernetes' message if a pod's controller has no such subresource.
 */
export async function workloadSize(
  client: Client,
  kinds: KindRegistry,
  pods: readonly ObservedPod[],
): Promise<WorkloadSize> {
  const unmanagedPodNames: string[] = [];
  /** Desired replicas by workload UID. All ReplicaSets of a Deployment resolve to the Deployment. */
  const sizes = new Map<string, number>();
  const visited = new Set<string>();
  for (const pod of pods) {
    const { name, namespace } = pod.metadata;
    const owner = controllerOf(pod);
    if (owner === undefined) unmanagedPodNames.push(name);
    if (owner === undefined || visited.has(owner.uid)) continue;
    visited.add(owner.uid);
    const workloadRef = (await deploymentOf(client, owner, namespace)) ?? owner;
    const size = await desiredReplicasOf(client, kinds, workloadRef, namespace);
    if (size === undefined) throw new Error(`found no controllers for pod ${JSON.stringify(name)}`);
    sizes.set(workloadRef.uid, size);
  }
  return { desiredReplicas: [...sizes.values()].reduce((sum, size) => sum + size, 0), unmanagedPodNames };
}

type Owner = DeepReadonly<OwnerReference>;

/** If `owner` is a ReplicaSet that a Deployment controls, returns the reference to that Deployment. */
async function deploymentOf(client: Client, owner: Owner, namespace: string | undefined): Promise<Owner | undefined> {
  if (owner.kind !== replicaSetKind.kind || owner.apiVersion !== replicaSetKind.apiVersion) return undefined;
  try {
    const replicaSet: AnyObserved = await client.get(replicaSetKind, { namespace, name: owner.name });
    const parent = controllerOf(replicaSet);
    return replicaSet.metadata.uid === owner.uid && parent?.kind === "Deployment" ? parent : undefined;
  } catch (error) {
    if (isNotFound(error)) return undefined;
    throw error;
  }
}

async function desiredReplicasOf(
  client: Client,
  kinds: KindRegistry,
  { apiVersion, kind: kindName, name, uid }: Owner,
  namespace: string | undefined,
): Promise<number | undefined> {
  const kind = kinds.byKind(apiVersion, kindName);
  if (kind === undefined) throw new Error(`no matches for kind "${kindName}" in version "${apiVersion}"`);
  if (kind.scale === undefined) throw new Error(`${qualifiedResource(kind)} does not implement the scale subresource`);
  try {
    const { metadata, spec } = await client.getScale(kind, { namespace, name });
    return metadata?.uid === uid ? (spec?.replicas ?? 0) : undefined;
  } catch (error) {
    if (isNotFound(error)) return undefined;
    throw error;
  }
}
