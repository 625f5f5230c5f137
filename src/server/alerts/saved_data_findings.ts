import type { Client } from "../../client/client.ts";
import type { NodeRpcClient } from "../../cluster/rpc/operation.ts";
import { listUnclaimedOperation, type StoppedWorkload } from "../../data/files/operations.ts";
import type { ClusterObjects } from "../../health/diagnosis/apps.ts";
import type { Finding } from "../../health/diagnosis/finding.ts";
import { timeMs } from "../../kinds/meta/timestamp.ts";
import { composeProjectLabel, stoppedKey } from "../../wherry_api/deploy/compose_label.ts";
import { readyNodeNames } from "../checks/cluster_checks.ts";

const timeoutMs = 3000;

type Workloads = Pick<ClusterObjects, "deployments" | "daemonSets">;

function stoppedOf({ deployments = [], daemonSets = [] }: Workloads): StoppedWorkload[] {
  return [
    ...deployments.filter(({ spec }) => spec.replicas === 0),
    ...daemonSets.filter(({ spec }) => spec.template.spec?.nodeSelector?.[stoppedKey] !== undefined),
  ]
    .filter(({ metadata }) => metadata.labels?.[composeProjectLabel] !== undefined)
    .map(({ metadata: { namespace = "", name, creationTimestamp } }) => ({
      namespace,
      name,
      createdMs: timeMs(creationTimestamp) ?? 0,
    }));
}

/** Leaves out a node that does not answer, or that runs 0.6.0. */
export async function collectSavedDataFindings(
  client: Client,
  nodeRpc: NodeRpcClient,
  workloads: Workloads,
): Promise<Finding[]> {
  const request = { stopped: stoppedOf(workloads) };
  const ask = (node: string) =>
    nodeRpc.call(node, listUnclaimedOperation, request, { timeoutMs }).catch(() => undefined);
  const sets = (await Promise.all((await readyNodeNames(client)).map(ask))).flatMap((answer) => answer?.sets ?? []);
  // Most clusters never have such data, and need not load the code.
  if (sets.length === 0) return [];
  const { savedDataFindings } = await import("../files/findings.ts");
  return savedDataFindings(client, sets);
}
