import { z } from "zod";
import { type Query, query } from "../../client/rest/api_connection.ts";
import { parseQuantities, type Quantities, zeroQuantity } from "../../kinds/machinery/quantities.ts";
import { compareQuantities, integerValue, milliValue } from "../../kinds/machinery/quantity.ts";
import { isNotFound } from "../../kinds/meta/status_error.ts";
import type { Cli } from "../cli.ts";
import { alignTabs, kubectlTableTabStops } from "../output/tab_writer.ts";

const Usage = z.record(z.string(), z.string()).transform((texts): Quantities => parseQuantities(texts));

/** The response of metrics.k8s.io/v1beta1. */
const Metrics = z.object({
  metadata: z.object({ name: z.string(), namespace: z.string().default("") }),
  /** Present only in the metrics of a node. */
  usage: Usage.optional(),
  /** Present only in the metrics of a pod. */
  containers: z.array(z.object({ name: z.string(), usage: Usage })).optional(),
});
export type Metrics = z.infer<typeof Metrics>;

export interface MetricsQuery {
  readonly plural: "nodes" | "pods";
  /** Undefined means all namespaces. */
  readonly namespace?: string | undefined;
  readonly name?: string | undefined;
  readonly labelSelector?: string | undefined;
  readonly fieldSelector?: string | undefined;
}

export async function readMetrics(
  cli: Cli,
  { plural, namespace, name, ...selectors }: MetricsQuery,
): Promise<Metrics[]> {
  const { api } = await cli.session();
  const root = "/apis/metrics.k8s.io/v1beta1";
  await api.json({ method: "GET", path: root }).catch((error: unknown) => {
    throw isNotFound(error) ? new Error("Metrics API not available") : error;
  });
  const collection = `${root}${namespace === undefined ? "" : `/namespaces/${encodeURIComponent(namespace)}`}/${plural}`;
  const read = (path: string, search: Query) => api.json({ method: "GET", path, query: search });
  if (name !== undefined) return [Metrics.parse(await read(`${collection}/${encodeURIComponent(name)}`, []))];
  return z.object({ items: z.array(Metrics) }).parse(await read(collection, query(selectors))).items;
}

export type SortBy = "cpu" | "memory";

/** Sorts by usage, highest first, and then by name. */
export function sortByUsage<T extends { readonly name: string; readonly usage: Quantities }>(
  rows: readonly T[],
  by: SortBy | undefined,
): T[] {
  return [...rows].sort((a, b) => {
    const order =
      by === undefined ? 0 : compareQuantities(b.usage.get(by) ?? zeroQuantity, a.usage.get(by) ?? zeroQuantity);
    return order || (a.name < b.name ? -1 : 1);
  });
}

export function cpuText(usage: Quantities): string {
  return `${milliValue(usage.get("cpu") ?? zeroQuantity)}m`;
}

export function memoryText(usage: Quantities): string {
  return `${Math.floor(integerValue(usage.get("memory") ?? zeroQuantity) / 1024 ** 2)}Mi`;
}

/** Formats a usage table. As in kubectl, the last column is padded too. */
export function usageTable(
  titles: readonly string[],
  rows: readonly (readonly string[])[],
  includeHeaderRow: boolean,
): string {
  return alignTabs(
    [...(includeHeaderRow ? [titles] : []), ...rows].map((cells) => `${cells.join("\t")}\t`).join("\n"),
    kubectlTableTabStops,
  );
}
