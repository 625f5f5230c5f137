/** Routes requests for the kubelet's metrics and statistics by path. */

import { formatPrometheusText, type MetricFamily } from "../../lib/prometheus_text.ts";
import { type NodeTraffic, nodeTrafficPath } from "../../wherry_api/metrics/traffic_report.ts";
import {
  type UsageHistoryReport,
  type UsageTimeSeries,
  usageHistoryPath,
  usageReportPath,
  usageTimeSeriesPath,
} from "../../wherry_api/metrics/usage_report.ts";
import { containerMetrics } from "./container_metrics.ts";
import { type KubeletMetricsSources, kubeletMetrics } from "./kubelet_metrics.ts";
import { processMetrics } from "./process_metrics.ts";
import { resourceMetrics } from "./resource_metrics.ts";
import { fileSystemsSummary, type SummarySources, statsSummary } from "./summary.ts";

export interface MetricsRoutesSources extends KubeletMetricsSources, SummarySources {
  history(minutes: number): UsageHistoryReport;
  timeSeries(minutes: number, steps: number, namespace: string | undefined): UsageTimeSeries;
  /** Returns statistics of the connections between pods. Absent if the node does not collect these statistics. */
  readonly traffic?: (() => Promise<NodeTraffic>) | undefined;
}

/** Handles a metrics request. Returns undefined if the path is not a metrics route. */
export async function handleMetricsRequest(sources: MetricsRoutesSources, url: URL): Promise<Response | undefined> {
  switch (url.pathname) {
    case usageReportPath:
      return Response.json(sources.usage());
    case usageHistoryPath:
      return Response.json(sources.history(Number(url.searchParams.get("minutes")) || 60));
    case usageTimeSeriesPath: {
      const integerParam = (name: string, fallback: number) =>
        Math.floor(Number(url.searchParams.get(name))) || fallback;
      const namespace = url.searchParams.get("namespace") ?? undefined;
      return Response.json(
        sources.timeSeries(
          Math.max(1, integerParam("minutes", 1440)),
          Math.max(1, integerParam("steps", 96)),
          namespace,
        ),
      );
    }
    case nodeTrafficPath:
      return sources.traffic === undefined ? undefined : Response.json(await sources.traffic());
    case "/metrics":
      return prometheusResponse(await kubeletMetrics(sources));
    case "/metrics/cadvisor":
      return prometheusResponse(containerMetrics(sources));
    case "/metrics/resource":
      return prometheusResponse(resourceMetrics(sources));
    case "/metrics/probes":
      return prometheusResponse([sources.metrics.probeResults.family(), ...processMetrics(sources.files)]);
    case "/metrics/slis":
      return prometheusResponse([healthCheckMetric()]);
    case "/stats/summary":
      if (url.searchParams.get("only_file_systems") === "true") return Response.json(await fileSystemsSummary(sources));
      return Response.json(await statsSummary(sources, url.searchParams.get("only_cpu_and_memory") === "true"));
    default:
      return undefined;
  }
}

function prometheusResponse(families: Iterable<MetricFamily>): Response {
  const headers = { "content-type": "text/plain; version=0.0.4; charset=utf-8" };
  return new Response(formatPrometheusText(families), { headers });
}

function healthCheckMetric(): MetricFamily {
  return {
    name: "kubernetes_healthcheck",
    type: "gauge",
    help: "[STABLE] This metric records the result of a single healthcheck.",
    samples: [{ labels: { name: "syncloop", type: "healthz" }, value: 1 }],
  };
}
