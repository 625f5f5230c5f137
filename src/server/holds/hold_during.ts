import type { HoldDuring } from "../../apps/deploy/gate/tryout.ts";
import type { Client } from "../../client/client.ts";
import type { NodeRpcClient } from "../../cluster/rpc/operation.ts";
import { readyNodeNames } from "../checks/cluster_checks.ts";
import { callHolds } from "./operation.ts";

/** Holds requests without waiting for those in flight, because no pod stops. */
export const holdOnAllNodes =
  (client: Client, nodeRpc: NodeRpcClient): HoldDuring =>
  async (hold, work) => {
    const nodes = await readyNodeNames(client);
    await Promise.all(nodes.map((node) => callHolds(nodeRpc, node, hold, "begin")));
    try {
      return await work();
    } finally {
      await Promise.all(nodes.map((node) => callHolds(nodeRpc, node, hold, "cancel")));
    }
  };
