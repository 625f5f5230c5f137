import { isPodReady, isPodTerminal } from "../../../control/pod_state.ts";
import { daemonSetKind } from "../../../kinds/apps/daemon_set.ts";
import { deploymentKind } from "../../../kinds/apps/deployment.ts";
import { statefulSetKind } from "../../../kinds/apps/stateful_set.ts";
import { jobKind } from "../../../kinds/batch/job.ts";
import { nodeKind } from "../../../kinds/core/node.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import { replicationControllerKind } from "../../../kinds/core/replication_controller.ts";
import type { SimulatedNode } from "../../node.ts";
import { namespace, workloadLabel } from "./objects.ts";

/**
 * Lists the differences between the desired and the actual state on all servers. The list is empty once the cluster has
 * converged. CronJobs are ignored, because their Jobs may run at any time.
 */
export async function fleetDifferences(nodes: readonly SimulatedNode[], apiNode: SimulatedNode): Promise<string[]> {
  if (!apiNode.isUp) return [`${apiNode.name} is not serving`];
  const { client } = apiNode.server;
  const inNamespace = { namespace };
  const differences: string[] = [];
  const reportUnless = (description: string, status: object, isDone: boolean) => {
    if (!isDone) differences.push(`${description}: ${JSON.stringify(status)}`);
  };
  for (const { metadata, status } of (await client.list(nodeKind)).items)
    reportUnless(
      `node ${metadata.name}`,
      status,
      status.conditions?.some(({ type, status: value }) => type === "Ready" && value === "True") === true,
    );
  for (const { metadata, spec, status } of (await client.list(deploymentKind, inNamespace)).items) {
    const { replicas = 0, updatedReplicas = 0, availableReplicas = 0, observedGeneration } = status;
    const isDone = [replicas, updatedReplicas, availableReplicas].every((count) => count === spec.replicas);
    reportUnless(`deployment ${metadata.name}`, status, isDone && observedGeneration === metadata.generation);
  }
  for (const { metadata, spec, status } of (await client.list(statefulSetKind, inNamespace)).items) {
    const { replicas, updatedReplicas = 0, availableReplicas = 0, observedGeneration } = status;
    const isDone = [replicas, updatedReplicas, availableReplicas].every((count) => count === spec.replicas);
    const isCurrent = status.currentRevision === status.updateRevision;
    reportUnless(
      `statefulset ${metadata.name}`,
      status,
      isDone && isCurrent && observedGeneration === metadata.generation,
    );
  }
  for (const { metadata, status } of (await client.list(daemonSetKind, inNamespace)).items) {
    const { desiredNumberScheduled, updatedNumberScheduled = 0, numberAvailable = 0, observedGeneration } = status;
    const isDone = desiredNumberScheduled === nodes.length && updatedNumberScheduled === desiredNumberScheduled;
    const isAvailable = numberAvailable === desiredNumberScheduled && observedGeneration === metadata.generation;
    reportUnless(`daemonset ${metadata.name}`, status, isDone && isAvailable);
  }
  for (const { metadata, spec, status } of (await client.list(replicationControllerKind, inNamespace)).items)
    reportUnless(
      `replicationcontroller ${metadata.name}`,
      status,
      status.replicas === spec.replicas && (status.availableReplicas ?? 0) === spec.replicas,
    );
  for (const { metadata, status } of (await client.list(jobKind, inNamespace)).items) {
    if (metadata.ownerReferences !== undefined) continue;
    const isFinished = status.conditions?.some(({ type }) => type === "Complete" || type === "Failed") === true;
    reportUnless(`job ${metadata.name}`, status, isFinished);
  }
  const pods = (await client.list(podKind, inNamespace)).items.filter(
    ({ metadata }) => !metadata.labels?.[workloadLabel]?.startsWith("cronjob"),
  );
  const podsByUid = new Map(pods.map((pod) => [pod.metadata.uid, pod]));
  for (const pod of pods)
    reportUnless(`pod ${pod.metadata.name} of ${pod.spec.nodeName}`, pod.status, isPodReady(pod) || isPodTerminal(pod));

  // Each running container must belong to a pod that is scheduled to that node.
  const runningPodUids = new Set<string>();
  for (const { name, docker } of nodes)
    for (const { config, state } of docker.containers.values()) {
      const pod = podsByUid.get(config.pod.uid);
      if (config.pod.namespace !== namespace) continue;
      if (state !== "running" || config.pod.name.startsWith("cronjob")) continue;
      runningPodUids.add(config.pod.uid);
      if (pod === undefined) differences.push(`the pod ${config.pod.name} was deleted but still runs on ${name}`);
      else if (pod.spec.nodeName !== name) differences.push(`the pod ${config.pod.name} runs on ${name}`);
    }
  for (const [uid, pod] of podsByUid)
    if (isPodReady(pod) && !runningPodUids.has(uid)) differences.push(`the pod ${pod.metadata.name} is not running`);
  return differences;
}
