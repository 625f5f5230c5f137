import type { Client } from "../../client/client.ts";
import type { NodeRpcClient } from "../../cluster/rpc/operation.ts";
import { listUnclaimedOperation } from "../../data/files/operations.ts";
import type { Finding } from "../../health/diagnosis/finding.ts";
import { readyNodeNames } from "../checks/cluster_checks.ts";

const timeoutMs = 3000;

/** Leaves out a node that does not answer, or that runs an earlier release. */
export async function collectSavedDataFindings(client: Client, nodeRpc: NodeRpcClient): Promise<Finding[]> {
  const ask = (node: string) => nodeRpc.call(node, listUnclaimedOperation, {}, { timeoutMs }).catch(() => undefined);
  const sets = (await Promise.all((await readyNodeNames(client)).map(ask))).flatMap((answer) => answer?.sets ?? []);
  // Most clusters never have such data, and need not load the code.
  if (sets.length === 0) return [];
  const { savedDataFindings } = await import("../files/findings.ts");
  return savedDataFindings(client, sets);
}
