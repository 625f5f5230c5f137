/** Sums up an app's series over all nodes. Works without quorum. */

import type { Client } from "../../client/client.ts";
import { callAll } from "../../cluster/rpc/call_all.ts";
import type { NodeRpcClient } from "../../cluster/rpc/operation.ts";
import type { Clock } from "../../env/clock.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { percentileMs } from "../../proxy/request_counts.ts";
import {
  type AppSeries,
  type AppSeriesQuery,
  maxSeriesSteps,
  seriesRetentionDays,
} from "../../wherry_api/metrics/app_series.ts";
import { isNodeReady } from "../../wherry_api/node/node_ready.ts";
import { seriesOperation } from "./operations.ts";
import { addTotals, dayMs, minuteMs, type Totals } from "./rows.ts";

export interface SeriesSources {
  readonly client: Client;
  readonly nodeRpc: NodeRpcClient;
  readonly clock: Clock;
  /** `app` is the value of the project's label. */
  readonly apps: {
    /** Rows from before this time belong to an earlier namespace or app with the same name. */
    createdMs(namespace: string, app: string | undefined): Promise<number>;
    /** The releases that were applied, newest first. */
    releases(namespace: string, app: string): Promise<readonly { readonly number: number; readonly at: string }[]>;
  };
}

export const fromCache = { resourceVersion: "0" };
const nodeTimeoutMs = 8000;

export async function readAppSeries(sources: SeriesSources, query: AppSeriesQuery): Promise<AppSeries> {
  const { client, nodeRpc, clock, apps } = sources;
  const { namespace, app, names, toMs } = query;
  const stepMinutes = stepMinutesOf(query, clock.now());
  const stepMs = stepMinutes * minuteMs;
  const firstStep = Math.floor(query.fromMs / stepMs);
  const steps = Array.from({ length: Math.ceil(toMs / stepMs) - firstStep }, (): Totals[] => []);
  const fromMs = Math.max(firstStep * stepMs, await apps.createdMs(namespace, app));
  const selection = { namespace, app, names, fromMs, toMs: (firstStep + steps.length) * stepMs, stepMs };
  const nodes = (await client.list(nodeKind, fromCache)).items;
  const silent = new Set(nodes.map(({ metadata }) => metadata.name));
  const asked = nodes.filter(isNodeReady).map(({ metadata }) => metadata.name);
  for await (const outcome of callAll(nodeRpc, asked, seriesOperation, selection, { timeoutMs: nodeTimeoutMs })) {
    if (!outcome.ok) continue;
    silent.delete(outcome.nodeName);
    for (const [step, totals] of outcome.result.steps) steps[step - firstStep]?.push(totals);
  }
  const sums = steps.map((ofNodes, index) => {
    const sum = ofNodes.reduce(addTotals, {});
    const startMs = (firstStep + index) * stepMs;
    const elapsed = Math.round((Math.min(startMs + stepMs, clock.now()) - Math.max(startMs, fromMs)) / minuteMs);
    // The minutes of replicas overlap, and those of an app that has moved follow each other.
    const minutes = Math.max(0, Math.min(sum.minutes ?? 0, elapsed), ...ofNodes.map((totals) => totals.minutes ?? 0));
    return { ...sum, minutes };
  });
  return {
    fromMs: firstStep * stepMs,
    stepMinutes,
    requests: sums.map(({ requests = 0 }) => requests),
    clientErrors: sums.map(({ clientErrors = 0 }) => clientErrors),
    serverErrors: sums.map(({ serverErrors = 0 }) => serverErrors),
    medianMs: sums.map(({ durations = {} }) => percentileMs(durations, 0.5)),
    p95Ms: sums.map(({ durations = {} }) => percentileMs(durations, 0.95)),
    cpuMillis: sums.map(({ cpuMillis = 0, minutes }) => (minutes ? Math.round((cpuMillis / minutes) * 10) / 10 : null)),
    memoryBytes: sums.map(({ memoryKib = 0, minutes }) => (minutes ? Math.round((memoryKib * 1024) / minutes) : null)),
    restarts: sums.map(({ restarts = 0 }) => restarts),
    silent: [...silent],
  };
}

function stepMinutesOf({ fromMs, toMs, stepMinutes = 1 }: AppSeriesQuery, nowMs: number): number {
  // Both ends of the period may be inside a step.
  const minutes = Math.max(stepMinutes, Math.ceil((toMs - fromMs) / minuteMs / (maxSeriesSteps - 1)));
  const hasMinutes = fromMs >= (Math.floor(nowMs / dayMs) - seriesRetentionDays.minutes) * dayMs;
  return minutes <= 60 && hasMinutes ? minutes : Math.ceil(minutes / 60) * 60;
}
