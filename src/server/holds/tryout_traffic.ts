import type { TryoutTraffic } from "../../apps/judge/gate/tryout.ts";
import type { Client } from "../../client/client.ts";
import type { NodeRpcClient } from "../../cluster/rpc/operation.ts";
import type { Clock } from "../../env/clock.ts";
import { readyNodeNames } from "../checks/cluster_checks.ts";
import { beginHold, callHolds, callOptions, closeConnectionsOperation } from "./operation.ts";

/** Shorter than for a swap, because no pod stops. */
const maxDrainMs = 5000;

export function tryoutTraffic(
  options: { readonly client: Client; readonly nodeRpc: NodeRpcClient; readonly clock: Clock },
  signal: AbortSignal,
): TryoutTraffic {
  const { client, nodeRpc } = options;
  return {
    async holdDuring(hold, work) {
      const nodes = await readyNodeNames(client);
      await Promise.all(nodes.map((node) => beginHold({ ...options, signal }, node, hold, maxDrainMs)));
      try {
        return await work();
      } finally {
        await Promise.all(nodes.map((node) => callHolds(nodeRpc, node, hold, "cancel")));
      }
    },
    async closeConnections({ metadata: { uid }, spec }, clients) {
      const request = { uid, clients: [...clients] };
      await nodeRpc.call(spec.nodeName ?? "", closeConnectionsOperation, request, callOptions).catch(() => undefined);
    },
  };
}
