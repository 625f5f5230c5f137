import { isPodReady } from "../../../control/pod_state.ts";
import { deploymentKind } from "../../../kinds/apps/deployment.ts";
import { replicaSetKind } from "../../../kinds/apps/replica_set.ts";
import { nodeKind } from "../../../kinds/core/node.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import { serviceKind } from "../../../kinds/core/service.ts";
import type { SimulatedNode } from "../../node.ts";

/** Lists the differences between the desired and the actual state. The list is empty once the node has converged. */
export async function differencesFromDesiredState(node: SimulatedNode): Promise<string[]> {
  const { client, docker, podNetwork, proxy } = node;
  const namespace = "default";
  const [nodes, deployments, replicaSets, pods, services] = await Promise.all([
    client.list(nodeKind),
    client.list(deploymentKind, { namespace }),
    client.list(replicaSetKind, { namespace }),
    client.list(podKind, { namespace }),
    client.list(serviceKind, { namespace }),
  ]);
  const differences: string[] = [];
  for (const { metadata, status } of nodes.items) {
    const ready = status?.conditions?.find(({ type }) => type === "Ready");
    if (ready?.status !== "True") differences.push(`node ${metadata.name} is not ready: ${ready?.message}`);
  }
  let desiredPodCount = 0;
  for (const { metadata, spec, status } of deployments.items) {
    const replicas = spec.replicas ?? 1;
    desiredPodCount += replicas;
    const counts = [status.replicas, status.updatedReplicas, status.readyReplicas, status.availableReplicas];
    if (status.observedGeneration !== metadata.generation || counts.some((count = 0) => count !== replicas))
      differences.push(`deployment ${metadata.name} wants ${replicas}: ${JSON.stringify(status)}`);
  }
  const uids = new Set(deployments.items.map(({ metadata }) => metadata.uid));
  for (const { metadata } of replicaSets.items)
    if (!metadata.ownerReferences?.some(({ uid }) => uids.has(uid)))
      differences.push(`replica set ${metadata.name} is an orphan`);
  if (pods.items.length !== desiredPodCount)
    differences.push(`${pods.items.length} pods exist, expected ${desiredPodCount}`);
  for (const pod of pods.items)
    if (!isPodReady(pod)) differences.push(`pod ${pod.metadata.name} is not ready: ${JSON.stringify(pod.status)}`);

  // Each pod in the API runs exactly once, and nothing else runs.
  const podsByUid = new Map(pods.items.map((pod) => [pod.metadata.uid, pod]));
  const runningCounts = new Map<string, number>();
  for (const { config, state } of docker.containers.values()) {
    const pod = podsByUid.get(config.pod.uid);
    if (!pod) differences.push(`container ${config.name} of the deleted pod ${config.pod.name} still exists`);
    if (state === "running") runningCounts.set(config.pod.uid, (runningCounts.get(config.pod.uid) ?? 0) + 1);
  }
  for (const { config } of docker.sandboxes.values())
    if (!podsByUid.has(config.pod.uid))
      differences.push(`the sandbox of the deleted pod ${config.pod.name} still exists`);
  for (const [uid, { metadata, spec }] of podsByUid) {
    const runningCount = runningCounts.get(uid) ?? 0;
    if (runningCount !== spec.containers.length)
      differences.push(`pod ${metadata.name} has ${runningCount} running containers`);
    const sandboxes = [...docker.sandboxes.values()].filter(
      ({ config, state }) => config.pod.uid === uid && state === "running",
    );
    if (sandboxes.length !== 1) differences.push(`the pod ${metadata.name} has ${sandboxes.length} running sandboxes`);
  }
  for (const uid of podNetwork.liveAttachments().keys())
    if (!podsByUid.has(uid)) differences.push(`the network of the deleted pod ${uid} still exists`);

  // The proxy forwards to the ready pods, and to nothing else.
  for (const { metadata, spec } of services.items) {
    if (spec.selector === undefined) continue;
    const selector = Object.entries(spec.selector);
    const podIps = pods.items
      .filter((pod) => selector.every(([key, value]) => pod.metadata.labels?.[key] === value))
      .map(({ status }) => status.podIP ?? "")
      .sort();
    const listener = proxy.listener(spec.clusterIP ?? "", spec.ports?.[0]?.port ?? 0);
    const proxyEndpoints = listener?.endpoints.map(({ address }) => address).sort();
    if (String(proxyEndpoints) !== String(podIps))
      differences.push(`service ${metadata.name} forwards to ${proxyEndpoints}, but its ready pods are ${podIps}`);
    for (const address of proxyEndpoints ?? [])
      if (!node.acceptsConnections(address))
        differences.push(`service ${metadata.name} forwards to ${address}, where no process listens`);
  }
  const addresses = new Set(services.items.map(({ spec }) => spec.clusterIP));
  for (const { key, frontend } of proxy.state?.listeners ?? [])
    if (frontend.type === "clusterIP" && !addresses.has(frontend.address))
      differences.push(`the proxy still serves ${key}`);
  return differences;
}
