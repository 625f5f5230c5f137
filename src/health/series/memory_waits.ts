/** Finds out whether a node's stalls reach visitors, and which apps are the largest there. See DESIGN.md. */
import { callAll } from "../../cluster/rpc/call_all.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { type NodeMemory, sumOfUsage, withSwapBytes } from "../../wherry_api/metrics/node_memory.ts";
import type { UsageReport } from "../../wherry_api/metrics/usage_report.ts";
import { qualifiedProjectOf } from "../diagnosis/project_of.ts";
import { fromCache, type SeriesSources } from "./cluster_series.ts";
import { recentRequestsOperation } from "./operations.ts";
import type { Row } from "./rows.ts";

/** Each Service is judged alone, because one busy app in memory would hide the visitors of all others. */
const minSlowFraction = 0.1;
const minSlowRequests = 5;
const namedApps = 3;
const nodeTimeoutMs = 1000;

/** `usage` is that of the node that stalls. Returns undefined if the visitors of its apps are served in time. */
export async function largestAppsIfVisitorsWait(
  { client, nodeRpc }: Pick<SeriesSources, "client" | "nodeRpc">,
  nodes: readonly string[],
  usage: UsageReport,
): Promise<NodeMemory["largestApps"]> {
  const rows: Row[][] = [];
  // Visitors can arrive at any node.
  for await (const outcome of callAll(nodeRpc, nodes, recentRequestsOperation, {}, { timeoutMs: nodeTimeoutMs }))
    if (outcome.ok) rows.push(outcome.result.rows);
  const namespaces = new Set(usage.pods.map(({ namespace }) => namespace));
  if (slowRequestsIn(rows.flat().filter(({ namespace }) => namespaces.has(namespace))) < minSlowRequests)
    return undefined;
  const { items } = await client.list(podKind, fromCache);
  const byApp = Map.groupBy(usage.pods, ({ namespace, name }) => {
    const pod = items.find(({ metadata }) => metadata.namespace === namespace && metadata.name === name);
    return pod ? qualifiedProjectOf({ metadata: pod.metadata, labels: {}, namespace }) : namespace;
  });
  return [...byApp]
    .map(([name, pods]) => ({ name, ...sumOfUsage(pods.flatMap(({ containers }) => containers)) }))
    .sort((a, b) => withSwapBytes(b) - withSwapBytes(a))
    .slice(0, namedApps);
}

function slowRequestsIn(rows: readonly Row[]): number {
  let count = 0;
  for (const own of Map.groupBy(rows, ({ namespace, name }) => `${namespace}/${name}`).values()) {
    const sumOf = (key: "requests" | "slowRequests") => own.reduce((sum, { totals }) => sum + (totals[key] ?? 0), 0);
    if (sumOf("slowRequests") >= minSlowFraction * sumOf("requests")) count += sumOf("slowRequests");
  }
  return count;
}
