/** Collects the 24-hour statistics of all nodes on request. Works without quorum. */
import { z } from "zod";
import type { KubeletDirectory } from "../../api/kubelet_link.ts";
import type { StatsService } from "../../api/stats_service.ts";
import type { Client } from "../../client/client.ts";
import { abortAfter } from "../../env/clock.ts";
import type { Env } from "../../env/env.ts";
import { findClosedRoutes } from "../../ingress/closed_routes.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { formatTimeSeriesQuery, legacyForecastPath, legacyTimeSeriesPath } from "../../kinds/metrics/forecast.ts";
import { servedCertificates } from "../alerts/alert_findings.ts";
import { checkedReader } from "./checked_reader.ts";

export interface ClusterStatsOptions extends Pick<Env, "clock" | "pki"> {
  readonly client: Client;
  readonly kubelets: KubeletDirectory;
  readonly caPem: string;
}

const NodeForecastResponse = z.object({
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
  ownWrittenBytes: z.number(),
  machineWrittenBytes: z.number(),
  revision: z.number(),
  nowMs: z.number(),
});

const figures = z.array(z.number().nullable());
const counted = z.array(z.object({ name: z.string(), counts: z.array(z.number()) }));
const NodeTimeSeriesResponse = z.object({
  stepMinutes: z.number(),
  pods: z.array(z.object({ name: z.string(), cpuMillis: figures, memoryBytes: figures })),
  restarts: counted,
  requests: counted,
});

const answerLimitMs = 3000;
const fromMemory = { resourceVersion: "0" };

export function clusterStats(options: ClusterStatsOptions): StatsService {
  return {
    async forecast(maySeeSecrets) {
      const askedMs = options.clock.now();
      const [{ told, silent }, certificates] = await Promise.all([
        askNodes(options, legacyForecastPath, NodeForecastResponse),
        servedCertificates(options, { ...fromMemory, isSeen: maySeeSecrets }),
      ]);
      const answeredMs = options.clock.now();
      const aheadMs = (nowMs: number) => nowMs - Math.min(answeredMs, Math.max(askedMs, nowMs));
      const nodes = told.map(({ name, report }) => ({ name, ...report, clockAheadMs: aheadMs(report.nowMs) }));
      return { nodes, silent, certificates };
    },
    async timeSeries(query) {
      const { told, silent } = await askNodes(
        options,
        `${legacyTimeSeriesPath}?${formatTimeSeriesQuery(query)}`,
        NodeTimeSeriesResponse,
      );
      return { nodes: told.map(({ report }) => report), silent };
    },
    closedRoutes: (check) => findClosedRoutes(checkedReader(options.client, check), undefined, options.clock.now()),
  };
}

async function askNodes<T>({ client, kubelets, clock }: ClusterStatsOptions, path: string, form: z.ZodType<T>) {
  const names = (await client.list(nodeKind, fromMemory)).items.map(({ metadata }) => metadata.name);
  const limit = abortAfter(clock, answerLimitMs);
  // The in-process kubelet ignores the signal.
  const late = new Promise<[]>((resolve) => limit.signal.addEventListener("abort", () => resolve([])));
  const ask = async (name: string) => {
    const answer = await kubelets(name)?.serve("GET", path, limit.signal);
    return answer?.ok ? [{ name, report: form.parse(await answer.json()) }] : [];
  };
  const told = (await Promise.all(names.map((name) => Promise.race([ask(name).catch(() => []), late])))).flat();
  limit.cancel();
  return { told, silent: names.filter((name) => !told.some((one) => one.name === name)) };
}
