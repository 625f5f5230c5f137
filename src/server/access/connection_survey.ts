/** Asks the nodes about connections, and reads the objects that tell where these lead. */
import type { Client } from "../../client/client.ts";
import { callAll } from "../../cluster/rpc/call_all.ts";
import type { Operation } from "../../cluster/rpc/operation.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { serviceKind } from "../../kinds/core/service.ts";
import { ingressKind } from "../../kinds/networking/ingress.ts";
import { readyNodeNames } from "../checks/cluster_checks.ts";
import type { AccessContext } from "./api_location.ts";
import type { ClusterObjects } from "./destinations.ts";

/** List options that read from this server's cache, which is recent enough and works without a quorum. */
export const cachedRead = { resourceVersion: "0" };
const timeoutMs = 8000;

export async function readClusterObjects(client: Client): Promise<ClusterObjects> {
  const [pods, services, ingresses] = await Promise.all([
    client.list(podKind, cachedRead),
    client.list(serviceKind, cachedRead),
    client.list(ingressKind, cachedRead),
  ]);
  return { pods: pods.items, services: services.items, ingresses: ingresses.items };
}

/** Asks every ready node, because a pod may have left it. `unaskedFor` lists a namespace's nodes without an answer. */
export async function askNodes<Request, Item>(
  { api, nodeRpc }: Pick<AccessContext, "api" | "nodeRpc">,
  { pods }: ClusterObjects,
  operation: Operation<Request, { items: Item[] }>,
  request: Request,
) {
  const answers = new Map<string, Item[]>();
  for await (const outcome of callAll(nodeRpc, await readyNodeNames(api.admin), operation, request, { timeoutMs }))
    if (outcome.ok) answers.set(outcome.nodeName, outcome.result.items);
  const unaskedFor = (namespace: string) => {
    const running = pods.filter(
      ({ metadata, status }) => metadata.namespace === namespace && status.phase === "Running",
    );
    return [...new Set(running.flatMap(({ spec }) => spec.nodeName ?? []))].filter((node) => !answers.has(node));
  };
  return { items: [...answers.values()].flat(), unaskedFor };
}
