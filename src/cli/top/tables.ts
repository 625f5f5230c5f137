/** Prints the tables of `wherry top`, which show either current or past resource usage. */
import { Option } from "@commander-js/extra-typings";
import { readList } from "../../client/rest/object.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { addResourceLists, parseQuantities, type Quantities, zeroQuantity } from "../../kinds/machinery/quantities.ts";
import { milliValue } from "../../kinds/machinery/quantity.ts";
import type { Cli } from "../cli.ts";
import { UsageError } from "../errors.ts";
import { cpuText, memoryText, readMetrics, type SortBy, sortByUsage, usageTable } from "./metrics.ts";
import { historyCells, historyHeaders, readUsageHistory, sortHistory } from "./usage_history.ts";

export const sortByOption = new Option("--sort-by <resource>", "Sort by cpu or memory, highest first").choices([
  "cpu",
  "memory",
] as const);
export const sinceOption = new Option("--since <duration>", "Show averages and peaks over this period, up to 24h");

interface CommonOptions {
  readonly headers: boolean;
  readonly sortBy?: SortBy | undefined;
  readonly since?: string | undefined;
  readonly selector?: string | undefined;
}

export interface TopNodesOptions extends CommonOptions {
  readonly name?: string | undefined;
  readonly showCapacity?: true | undefined;
}

export interface TopPodsOptions extends CommonOptions {
  readonly name?: string | undefined;
  readonly allNamespaces?: true | undefined;
  readonly fieldSelector?: string | undefined;
  readonly containers?: true | undefined;
  readonly sum?: true | undefined;
}

export async function showNodes(cli: Cli, options: TopNodesOptions): Promise<void> {
  const { name, headers, sortBy, since, selector: labelSelector } = options;
  const { api } = await cli.session();
  if (since !== undefined) {
    if (options.showCapacity === true) await cli.warn("warning: --show-capacity has no effect with --since");
    const selectedNames = new Set(
      (await readList(api, nodeKind, undefined, { labelSelector })).map(({ metadata }) => metadata.name),
    );
    const histories = (await readUsageHistory(cli, since)).flatMap(({ name: nodeName, node }) =>
      node !== undefined && selectedNames.has(nodeName) && (name ?? nodeName) === nodeName
        ? [{ name: nodeName, ...node }]
        : [],
    );
    const rows = sortHistory(histories, sortBy).map((node) => [node.name, ...historyCells(node)]);
    return cli.print(usageTable(["NAME", ...historyHeaders], rows, headers));
  }
  const metrics = await readMetrics(cli, { plural: "nodes", name, labelSelector });
  const nodes = await readList(api, nodeKind, undefined);
  const rows = metrics.flatMap(({ metadata, usage }) => (usage ? [{ name: metadata.name, usage }] : []));
  if (rows.length === 0) return cli.warn("error: metrics not available yet");
  const lines = sortByUsage(rows, sortBy).map(({ name: node, usage }) => {
    const status = nodes.find(({ metadata }) => metadata.name === node)?.status;
    const totals = parseQuantities(options.showCapacity === true ? status?.capacity : status?.allocatable);
    const percent = (resource: string) => {
      const total = milliValue(totals.get(resource) ?? zeroQuantity);
      return total === 0
        ? "<unknown>"
        : `${Math.floor((100 * milliValue(usage.get(resource) ?? zeroQuantity)) / total)}%`;
    };
    return [node, cpuText(usage), percent("cpu"), memoryText(usage), percent("memory")];
  });
  return cli.print(usageTable(["NAME", "CPU(cores)", "CPU(%)", "MEMORY(bytes)", "MEMORY(%)"], lines, headers));
}

const sumOf = (all: readonly { readonly usage: Quantities }[]): Quantities =>
  all.reduce<Quantities>((sum, { usage }) => addResourceLists(sum, usage), new Map());

export async function showPods(cli: Cli, options: TopPodsOptions): Promise<void> {
  const { name, selector, fieldSelector, sortBy, headers } = options;
  if (name !== undefined && selector !== undefined)
    throw new UsageError("only one of NAME or selector can be provided");
  const isAllNamespaces = options.allNamespaces === true;
  const { namespace } = await cli.session();
  const emptyMessage = isAllNamespaces ? "No resources found" : `No resources found in ${namespace} namespace.`;
  const titles = [...(isAllNamespaces ? ["NAMESPACE"] : []), ...(options.containers === true ? ["POD"] : []), "NAME"];
  if (options.since !== undefined) {
    if (options.sum === true)
      await cli.warn("warning: --sum has no effect with --since, because pods run and peak at different times");
    const rows = await pastPodRows(cli, options, options.since, isAllNamespaces ? undefined : namespace);
    return rows.length === 0
      ? cli.warn(emptyMessage)
      : cli.print(usageTable([...titles, ...historyHeaders], rows, headers));
  }
  const metrics = await readMetrics(cli, {
    plural: "pods",
    namespace: isAllNamespaces ? undefined : namespace,
    name,
    labelSelector: selector,
    fieldSelector,
  });
  if (metrics.length === 0) return cli.warn(emptyMessage);
  const pods = metrics.map(({ metadata, containers = [] }) => ({ ...metadata, containers, usage: sumOf(containers) }));
  // Without --sort-by, sort by namespace first.
  const ordered = sortByUsage(pods, sortBy);
  if (isAllNamespaces && sortBy === undefined)
    ordered.sort((a, b) => (a.namespace < b.namespace ? -1 : a.namespace > b.namespace ? 1 : 0));
  const rows = ordered.flatMap((pod) => {
    const namespaceCell = isAllNamespaces ? [pod.namespace] : [];
    if (options.containers !== true) return [[...namespaceCell, pod.name, cpuText(pod.usage), memoryText(pod.usage)]];
    return sortByUsage(pod.containers, sortBy).map(({ name: container, usage }) => [
      ...namespaceCell,
      pod.name,
      container,
      cpuText(usage),
      memoryText(usage),
    ]);
  });
  if (options.sum === true) {
    const total = sumOf(pods);
    const emptyCells = titles.map(() => "");
    rows.push([...emptyCells, "________", "________"], [...emptyCells, cpuText(total), memoryText(total)]);
  }
  return cli.print(usageTable([...titles, "CPU(cores)", "MEMORY(bytes)"], rows, headers));
}

/**
 * Builds the rows for past pod usage. If a selector is given, deleted pods are omitted, because their labels are no
 * longer known.
 */
async function pastPodRows(
  cli: Cli,
  { name, selector: labelSelector, fieldSelector, sortBy, containers }: TopPodsOptions,
  since: string,
  namespace: string | undefined,
): Promise<string[][]> {
  let selectedNames: ReadonlySet<string> | undefined;
  if (labelSelector !== undefined || fieldSelector !== undefined) {
    const { api } = await cli.session();
    const found = await readList(api, podKind, namespace, { labelSelector, fieldSelector });
    selectedNames = new Set(found.map(({ metadata }) => `${metadata.namespace}/${metadata.name}`));
  }
  const pods = (await readUsageHistory(cli, since))
    .flatMap((node) => node.pods)
    .filter((pod) => (namespace ?? pod.namespace) === pod.namespace && (name ?? pod.name) === pod.name)
    .filter((pod) => selectedNames?.has(`${pod.namespace}/${pod.name}`) ?? true);
  const ordered = sortHistory(pods, sortBy);
  if (namespace === undefined && sortBy === undefined)
    ordered.sort((a, b) => (a.namespace < b.namespace ? -1 : a.namespace > b.namespace ? 1 : 0));
  return ordered.flatMap((pod) => {
    const namespaceCell = namespace === undefined ? [pod.namespace] : [];
    if (containers !== true) return [[...namespaceCell, pod.name, ...historyCells(pod)]];
    return sortHistory(pod.containers, sortBy).map((container) => [
      ...namespaceCell,
      pod.name,
      container.name,
      ...historyCells(container),
    ]);
  });
}
