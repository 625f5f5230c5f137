/**
 * Updates workloads that are pinned to a node by name when a restore replaces that node with another one. Compose
 * services with bind mounts are pinned in this way. The "node map" gives the replacement for each old node name.
 */
import { z } from "zod";
import type { Client, ObjectName } from "../../../client/client.ts";
import type { WorkloadObjects } from "../../../cluster/inventory/workloads.ts";
import { daemonSetKind } from "../../../kinds/apps/daemon_set.ts";
import { deploymentKind } from "../../../kinds/apps/deployment.ts";
import { statefulSetKind } from "../../../kinds/apps/stateful_set.ts";
import { cronJobKind } from "../../../kinds/batch/cron_job.ts";
import type { PodSpec } from "../../../kinds/core/pod/spec.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import { ignoreNotFound, ignoreNotFoundOrConflict } from "../../../kinds/meta/status_error.ts";
import type { DeepReadonly } from "../../../kinds/schema.ts";
import { mappedNode, type NodeMap } from "./node_map.ts";

type Spec = DeepReadonly<PodSpec>;

/** Returns the node map that applies to a pod spec. */
export type NodeMapLookup = (spec: Spec) => NodeMap;

const hostnameLabel = "kubernetes.io/hostname";

/** Returns the pod spec fields that must change to apply the node map. Empty if the spec selects no remapped node. */
export function repinnedFields({ nodeName, nodeSelector, affinity }: Spec, map: NodeMap): Partial<Spec> {
  const remap = (node: string) => mappedNode(map, node) ?? node;
  const isRemapped = (node: string | undefined): node is string => node !== undefined && remap(node) !== node;
  const selectedNode = nodeSelector?.[hostnameLabel];
  const terms = affinity?.nodeAffinity?.requiredDuringSchedulingIgnoredDuringExecution?.nodeSelectorTerms ?? [];
  const remapIn = (requirements: (typeof terms)[number]["matchExpressions"], key: string) =>
    requirements?.map((each) =>
      each.key === key && each.operator === "In" ? { ...each, values: each.values?.map(remap) } : each,
    );
  const nodeSelectorTerms = terms.map((term) => ({
    ...term,
    matchExpressions: remapIn(term.matchExpressions, hostnameLabel),
    matchFields: remapIn(term.matchFields, "metadata.name"),
  }));
  const isAffinityRemapped = JSON.stringify(nodeSelectorTerms) !== JSON.stringify(terms);
  const required = { requiredDuringSchedulingIgnoredDuringExecution: { nodeSelectorTerms } };
  return {
    ...(isRemapped(nodeName) && { nodeName: remap(nodeName) }),
    ...(isRemapped(selectedNode) && { nodeSelector: { ...nodeSelector, [hostnameLabel]: remap(selectedNode) } }),
    ...(isAffinityRemapped && { affinity: { ...affinity, nodeAffinity: { ...affinity?.nodeAffinity, ...required } } }),
  };
}

/**
 * A change that pins one workload to a different node. It is computed once and stored, so that a retry does not apply
 * the node map a second time. For example, if the map replaces node A with B and node B with C, applying it twice would
 * move a workload from A to C.
 */
export const Repin = z.object({
  resource: z.enum(["deployments", "statefulSets", "daemonSets", "cronJobs"]),
  namespace: z.string(),
  name: z.string(),
  fields: z.record(z.string(), z.unknown()),
});
export type Repin = z.infer<typeof Repin>;

/**
 * Computes the changes to the workloads, without applying them. `nodeMapFor` returns the node map that applies to a pod
 * template.
 */
export function planRepins(objects: WorkloadObjects, nodeMapFor: (spec: Spec, namespace: string) => NodeMap): Repin[] {
  return Repin.shape.resource.options.flatMap((resource) =>
    (objects[resource] ?? []).flatMap(({ metadata: { namespace = "", name }, spec }) => {
      const podSpec = (
        "template" in spec ? spec.template : "jobTemplate" in spec ? spec.jobTemplate?.spec?.template : undefined
      )?.spec;
      const fields = podSpec === undefined ? {} : repinnedFields(podSpec, nodeMapFor(podSpec, namespace));
      return Object.keys(fields).length === 0 ? [] : [{ resource, namespace, name, fields }];
    }),
  );
}

export async function applyRepin(client: Client, { resource, namespace, name, fields }: Repin): Promise<void> {
  const patch = { spec: { template: { spec: JSON.parse(JSON.stringify(fields)) } } };
  const object = { namespace, name } as const;
  const type = "application/merge-patch+json";
  const patchers = {
    deployments: () => client.patch(deploymentKind, object, type, patch),
    statefulSets: () => repinStatefulSet(client, object, patch),
    daemonSets: () => client.patch(daemonSetKind, object, type, patch),
    cronJobs: () => client.patch(cronJobKind, object, type, { spec: { jobTemplate: patch } }),
  };
  await patchers[resource]().catch(ignoreNotFound);
}

/**
 * Pins a StatefulSet to its new node, in three steps:
 * 1. Patches the pod template.
 * 2. Clears `status.currentRevision`, so that the controller creates no more pods from the old template.
 * 3. Deletes the unscheduled pods, because the controller does not replace a pod that was never ready.
 */
async function repinStatefulSet(client: Client, name: ObjectName, patch: unknown): Promise<void> {
  const type = "application/merge-patch+json";
  const { metadata, spec, status } = await client.get(statefulSetKind, name);
  await client.patch(statefulSetKind, name, type, patch);
  if (spec.updateStrategy?.rollingUpdate?.partition && status.currentRevision !== status.updateRevision)
    throw new Error(
      `the pods below the partition of StatefulSet ${name.namespace}/${name.name} still name the old node: finish its rollout`,
    );
  await client.patch(statefulSetKind, name, type, { status: { currentRevision: null } }, { subresource: "status" });
  for (const pod of (await client.listAll(podKind, { namespace: name.namespace })).items) {
    if (pod.spec.nodeName || !pod.metadata.ownerReferences?.some(({ uid }) => uid === metadata.uid)) continue;
    await client
      .delete(podKind, pod.metadata, { preconditions: { uid: pod.metadata.uid } })
      .catch(ignoreNotFoundOrConflict);
  }
}
