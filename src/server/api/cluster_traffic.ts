/** Collects the connections between workloads from every node, on demand. */

import type { Client } from "../../client/client.ts";
import { abortAfter, type Clock } from "../../env/clock.ts";
import { replicaSetKind } from "../../kinds/apps/replica_set.ts";
import { jobKind } from "../../kinds/batch/job.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { serviceKind } from "../../kinds/core/service.ts";
import { type ClusterTraffic, NodeTraffic, nodeTrafficPath } from "../../wherry_api/metrics/traffic_report.ts";
import type { KubeletLookup } from "../../wherry_api/node/kubelet_request_handler.ts";
import { resolveTrafficFlows } from "./traffic_names.ts";

export interface ClusterTrafficOptions {
  readonly client: Client;
  readonly kubelets: KubeletLookup;
  readonly clock: Clock;
}

const responseTimeoutMs = 3000;
/** List options that read from this server's cache, which is recent enough and works without a quorum. */
const cachedRead = { resourceVersion: "0" };

/**
 * Queries every node, and returns the traffic between workloads. `isVisible` returns whether the requesting user may
 * see the pods of a namespace.
 */
export async function collectClusterTraffic(
  { client, kubelets, clock }: ClusterTrafficOptions,
  isVisible: (namespace: string) => boolean,
): Promise<ClusterTraffic> {
  const [nodes, pods, services, replicaSets, jobs] = await Promise.all([
    client.list(nodeKind, cachedRead),
    client.list(podKind, cachedRead),
    client.list(serviceKind, cachedRead),
    client.list(replicaSetKind, cachedRead),
    client.list(jobKind, cachedRead),
  ]);
  const timeout = abortAfter(clock, responseTimeoutMs);
  const fetchReport = async (node: string) => {
    try {
      const response = await kubelets(node)?.serve("GET", nodeTrafficPath, timeout.signal);
      return { node, report: response?.ok ? NodeTraffic.parse(await response.json()) : undefined };
    } catch {
      return { node, report: undefined };
    }
  };
  const requests = nodes.items.map(({ metadata }) => fetchReport(metadata.name));
  const results = await Promise.all(requests).finally(() => timeout.cancel());
  const reports = results.flatMap(({ report }) => report ?? []);
  const objects = { pods: pods.items, services: services.items, controllers: [...replicaSets.items, ...jobs.items] };
  return {
    // `seconds` is the length of the measurement period, and `calls` lists the traffic flows.
    seconds: Math.max(0, ...reports.map(({ seconds }) => seconds)),
    calls: resolveTrafficFlows(reports, objects, isVisible),
    // `silent` lists the nodes that sent no report.
    silent: results.filter(({ report }) => report === undefined).map(({ node }) => node),
  };
}
