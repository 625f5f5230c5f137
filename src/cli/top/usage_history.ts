/** Reads past resource usage. Each node stores its own last 24 hours, and is queried separately. */

import { query, resourcePath } from "../../client/rest/api_connection.ts";
import { readList } from "../../client/rest/object.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { type PastUsage, UsageHistoryReport, usageHistoryPath } from "../../wherry_api/metrics/usage_report.ts";
import type { Cli } from "../cli.ts";
import { UsageError } from "../errors.ts";
import { parseDurationMs } from "../flags.ts";
import type { SortBy } from "./metrics.ts";

const minuteMs = 60_000;
const maxPeriodMs = 24 * 60 * minuteMs;

export interface NodeUsageHistory extends UsageHistoryReport {
  readonly name: string;
}

/** Reads the history from every node. Prints a warning for each node that does not respond. */
export async function readUsageHistory(cli: Cli, since: string): Promise<NodeUsageHistory[]> {
  const sinceMs = parseDurationMs(since);
  if (sinceMs < minuteMs || sinceMs > maxPeriodMs)
    throw new UsageError(`--since ${since} must be between 1m and 24h: usage is retained for 24 hours`);
  const { api } = await cli.session();
  const search = query({ minutes: Math.ceil(sinceMs / minuteMs) });
  const nodes = await readList(api, nodeKind, undefined);
  const histories = await Promise.all(
    nodes.map(async ({ metadata: { name } }) => {
      const path = `${resourcePath(nodeKind, undefined, name)}/proxy${usageHistoryPath}`;
      try {
        return [{ name, ...UsageHistoryReport.parse(await api.json({ method: "GET", path, query: search })) }];
      } catch (error) {
        await cli.warn(
          `warning: cannot read the usage history of node ${name}: ${error instanceof Error ? error.message : error}`,
        );
        return [];
      }
    }),
  );
  return histories.flat();
}

export const historyHeaders = ["CPU(average)", "CPU(highest)", "MEMORY(average)", "MEMORY(highest)", "SEEN"];

export function historyCells({ cpuMillis, memoryBytes, minutes }: PastUsage): string[] {
  const cpu = (millis: number) => `${Math.round(millis)}m`;
  const memory = (bytes: number) => `${Math.round(bytes / 1024 ** 2)}Mi`;
  const observedFor =
    minutes < 60 ? `${minutes}m` : `${Math.floor(minutes / 60)}h${minutes % 60 === 0 ? "" : `${minutes % 60}m`}`;
  return [
    cpu(cpuMillis.average),
    cpu(cpuMillis.highest),
    memory(memoryBytes.average),
    memory(memoryBytes.highest),
    observedFor,
  ];
}

/** Sorts by average usage, highest first, and then by name. */
export function sortHistory<T extends PastUsage & { readonly name: string }>(rows: readonly T[], by?: SortBy): T[] {
  const average = ({ cpuMillis, memoryBytes }: T) => (by === "cpu" ? cpuMillis.average : memoryBytes.average);
  return [...rows].sort((a, b) => (by && average(b) - average(a)) || (a.name < b.name ? -1 : 1));
}
