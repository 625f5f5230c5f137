/** Collects the 24-hour statistics of all nodes on request. Works without quorum. */

import { z } from "zod";
import type { StatsService } from "../../api/stats_service.ts";
import { objectName } from "../../apps/compose/project/names.ts";
import { appDates } from "../../apps/model/releases/app_dates.ts";
import type { Client } from "../../client/client.ts";
import type { NodeRpcClient } from "../../cluster/rpc/operation.ts";
import { abortAfter } from "../../env/clock.ts";
import type { Env } from "../../env/env.ts";
import { readAppSeries } from "../../health/series/cluster_series.ts";
import { largestAppsIfVisitorsWait } from "../../health/series/memory_waits.ts";
import { findClosedRoutes } from "../../ingress/closed_routes.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import {
  deprecatedForecastPath,
  deprecatedTimeSeriesPath,
  type Forecast,
  formatTimeSeriesQuery,
} from "../../wherry_api/metrics/forecast.ts";
import { UsageReport, usageReportPath } from "../../wherry_api/metrics/usage_report.ts";
import type { KubeletLookup } from "../../wherry_api/node/kubelet_request_handler.ts";
import { readClusterCertificates } from "../alerts/alert_findings.ts";
import { authorizingReader } from "./checked_reader.ts";

export interface ClusterStatsOptions extends Pick<Env, "clock" | "pki"> {
  readonly client: Client;
  readonly kubelets: KubeletLookup;
  readonly nodeRpc: NodeRpcClient;
  readonly caPem: string;
}

const NodeForecastResponse = z.object({
  /** How long the node has been collecting samples, up to a day. */
  watchedMinutes: z.number(),
  disks: z.array(
    z.object({
      path: z.string(),
      sizeBytes: z.number().positive(),
      availableBytes: z.number(),
      inodes: z.number(),
      freeInodes: z.number(),
      growthBytesPerDay: z.number().optional(),
    }),
  ),
  memory: z
    .object({
      totalBytes: z.number(),
      availableBytes: z.number(),
      swapBytes: z.number(),
      freeSwapBytes: z.number(),
      swapRoomBytes: z.number(),
      thresholdBytes: z.number(),
      isStalling: z.boolean(),
    })
    .optional(),
  /** The bytes that the Wherry process wrote to disk. */
  ownWrittenBytes: z.number(),
  /** The bytes that the whole host wrote to disk. */
  machineWrittenBytes: z.number(),
  // The store revision that the node has seen.
  revision: z.number(),
  nowMs: z.number(),
});

const Samples = z.array(z.number().nullable());
const CountSeriesList = z.array(z.object({ name: z.string(), counts: z.array(z.number()) }));
const NodeTimeSeriesResponse = z.object({
  stepMinutes: z.number(),
  pods: z.array(z.object({ name: z.string(), cpuMillis: Samples, memoryBytes: Samples })),
  restarts: CountSeriesList,
  requests: CountSeriesList,
});

const responseTimeoutMs = 3000;
const fromCache = { resourceVersion: "0" };

export function clusterStats(options: ClusterStatsOptions): StatsService {
  return {
    async forecast(maySeeSecrets) {
      const startMs = options.clock.now();
      // A kubelet of 0.6.0 serves only the deprecated path. `silent` lists the nodes that returned no report.
      const [{ reports, silent }, certificates] = await Promise.all([
        queryNodes(options, deprecatedForecastPath, NodeForecastResponse),
        readClusterCertificates(options, { ...fromCache, isVisible: maySeeSecrets }),
      ]);
      const endMs = options.clock.now();
      /**
       * Returns how far a node's clock is ahead of this server's clock (negative if it is behind). The node read its
       * clock at an unknown moment during the request, so the result is 0 if its time is between `startMs` and `endMs`.
       */
      const aheadMs = (nodeTimeMs: number) => nodeTimeMs - Math.min(endMs, Math.max(startMs, nodeTimeMs));
      const nodes = reports.map(({ name, report }) => ({ name, ...report, clockAheadMs: aheadMs(report.nowMs) }));
      return { nodes: await withLargestApps(options, nodes), silent, certificates };
    },
    async timeSeries(query) {
      const { reports, silent } = await queryNodes(
        options,
        `${deprecatedTimeSeriesPath}?${formatTimeSeriesQuery(query)}`,
        NodeTimeSeriesResponse,
      );
      return { nodes: reports.map(({ report }) => report), silent };
    },
    appSeries: (query) =>
      readAppSeries({ ...options, apps: appDates(options) }, { ...query, app: query.app && objectName(query.app) }),
    // "Closed routes" are Ingresses that return 503 because their access control cannot be enforced.
    closedRoutes: (check, namespace) =>
      findClosedRoutes(authorizingReader(options.client, check), namespace, options.clock.now()),
  };
}

async function withLargestApps(options: ClusterStatsOptions, nodes: Forecast["nodes"]): Promise<Forecast["nodes"]> {
  if (!nodes.some(({ memory }) => memory?.isStalling)) return nodes;
  const { reports } = await queryNodes(options, usageReportPath, UsageReport);
  const names = nodes.map(({ name }) => name);
  const complete = async (node: Forecast["nodes"][number]) => {
    const usage = reports.find(({ name }) => name === node.name)?.report;
    if (!node.memory?.isStalling || usage === undefined) return node;
    return { ...node, memory: { ...node.memory, largestApps: await largestAppsIfVisitorsWait(options, names, usage) } };
  };
  return Promise.all(nodes.map(complete));
}

/** Sends a GET request to every node. In the result, `silent` lists the nodes that returned no report. */
async function queryNodes<T>({ client, kubelets, clock }: ClusterStatsOptions, path: string, schema: z.ZodType<T>) {
  const names = (await client.list(nodeKind, fromCache)).items.map(({ metadata }) => metadata.name);
  const timeout = abortAfter(clock, responseTimeoutMs);
  // Race each query against the timeout, because the in-process kubelet ignores the abort signal.
  const timedOut = new Promise<[]>((resolve) => timeout.signal.addEventListener("abort", () => resolve([])));
  const queryNode = async (name: string) => {
    const response = await kubelets(name)?.serve("GET", path, timeout.signal);
    return response?.ok ? [{ name, report: schema.parse(await response.json()) }] : [];
  };
  const reports = (
    await Promise.all(names.map((name) => Promise.race([queryNode(name).catch(() => []), timedOut])))
  ).flat();
  timeout.cancel();
  return { reports, silent: names.filter((name) => !reports.some((nodeReport) => nodeReport.name === name)) };
}
