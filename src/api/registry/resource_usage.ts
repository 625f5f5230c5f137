/**
 * Serves metrics.k8s.io by querying each node's kubelet on demand. Nodes that do not respond in time are omitted, as
 * are pods that have not been sampled yet.
 */

import { abortAfter, rfc3339 } from "../../env/clock.ts";
import { describeError } from "../../env/log.ts";
import { type Node, nodeKind } from "../../kinds/core/node.ts";
import { type Pod, podKind } from "../../kinds/core/pod.ts";
import { type AnyKind, listKindOf, type Observed } from "../../kinds/kind.ts";
import { formatQuantity, quantityOf } from "../../kinds/machinery/quantity.ts";
import { notFound } from "../../kinds/meta/status_error.ts";
import { type ResourceUsage, UsageReport, usageReportPath } from "../../wherry_api/metrics/usage_report.ts";
import type { CoreRequest } from "../core.ts";
import { deepFreeze } from "./object.ts";
import type { Registry, RequestScope } from "./registry.ts";
import { getObject, listObjects } from "./verbs/read.ts";

const requestTimeoutMs = 5000;

export function isMetricsKind({ group }: AnyKind): boolean {
  return group === "metrics.k8s.io";
}

/** Gets or lists PodMetrics or NodeMetrics. Throws NotFound if the named object does not exist or has no metrics. */
export async function readResourceUsage(
  registry: Registry,
  scope: RequestScope,
  request: CoreRequest,
): Promise<object> {
  const { kind, namespace } = scope;
  const { name, query } = request;
  const isPodMetrics = kind.plural === podKind.plural;
  const podOrNodeScope = { ...scope, kind: isPodMetrics ? podKind : nodeKind };
  const { labelSelector = "", fieldSelector = "" } = query;
  const objects =
    name === undefined
      ? (await listObjects(registry, podOrNodeScope, { labelSelector, fieldSelector })).items
      : [await getObject(registry, podOrNodeScope, name, {})];
  // Safe cast: the store holds objects of the requested kind.
  const metrics = isPodMetrics
    ? await podUsage(registry, objects as readonly Observed<Pod>[])
    : await nodeUsage(registry, objects as readonly Observed<Node>[]);
  const items = metrics.map((item) => ({ kind: kind.kind, apiVersion: kind.apiVersion, ...item }));
  if (name === undefined)
    return deepFreeze({ kind: listKindOf(kind), apiVersion: kind.apiVersion, metadata: {}, items });
  const [item] = items;
  if (item === undefined) throw notFound(kind, namespace === undefined ? name : `${namespace}/${name}`);
  return deepFreeze(item);
}

async function podUsage(registry: Registry, pods: readonly Observed<Pod>[]): Promise<object[]> {
  const runningPods = pods.filter(({ status }) => status.phase === "Running");
  const reports = await fetchReports(registry, new Set(runningPods.flatMap(({ spec }) => spec.nodeName ?? [])));
  const usageByPod = new Map(
    [...reports.values()].flatMap((report) => report.pods.map((pod) => [`${pod.namespace}/${pod.name}`, pod] as const)),
  );
  return runningPods.flatMap(({ metadata }) => {
    const pod = usageByPod.get(`${metadata.namespace}/${metadata.name}`);
    if (pod === undefined) return [];
    const containers = pod.containers.map((container) => ({ name: container.name, usage: usageOf(container) }));
    return [{ metadata: metadataOf(registry, metadata), ...sampleWindow(pod), containers }];
  });
}

async function nodeUsage(registry: Registry, nodes: readonly Observed<Node>[]): Promise<object[]> {
  const reports = await fetchReports(registry, new Set(nodes.map(({ metadata }) => metadata.name)));
  return nodes.flatMap(({ metadata }) => {
    const node = reports.get(metadata.name)?.node;
    return node === undefined
      ? []
      : [{ metadata: metadataOf(registry, metadata), ...sampleWindow(node), usage: usageOf(node) }];
  });
}

/** Fetches the nodes' usage reports, keyed by node name. */
async function fetchReports(registry: Registry, nodeNames: ReadonlySet<string>): Promise<Map<string, UsageReport>> {
  const { clock, kubelets, log } = registry;
  const timeout = abortAfter(clock, requestTimeoutMs);
  const fetchReport = async (nodeName: string) => {
    try {
      const response = await kubelets(nodeName)?.serve("GET", usageReportPath, timeout.signal);
      if (response?.ok) return [[nodeName, UsageReport.parse(await response.json())] as const];
    } catch (error) {
      log.debug("cannot get pod metrics from a node", { node: nodeName, error: describeError(error) });
    }
    return [];
  };
  try {
    return new Map((await Promise.all([...nodeNames].map(fetchReport))).flat());
  } finally {
    timeout.cancel();
  }
}

function metadataOf({ clock }: Registry, { name, namespace, labels }: Observed<Pod>["metadata"]): object {
  return {
    name,
    ...(namespace === undefined ? {} : { namespace }),
    creationTimestamp: rfc3339(clock.now()),
    ...(labels === undefined ? {} : { labels }),
  };
}

function sampleWindow({ atMs, windowMs }: { readonly atMs: number; readonly windowMs: number }): object {
  return { timestamp: rfc3339(atMs), window: goDuration(windowMs) };
}

function usageOf({ cpuNanoCores, memoryBytes, swapBytes }: ResourceUsage) {
  return {
    cpu: formatQuantity({ nanos: BigInt(Math.round(cpuNanoCores)), format: "DecimalSI" }),
    memory: formatQuantity(quantityOf(memoryBytes, "BinarySI")),
    ...(swapBytes !== undefined && { swap: formatQuantity(quantityOf(swapBytes, "BinarySI")) }),
  };
}

/** Formats a duration as Go does: "15.2s", "1m0.5s". */
function goDuration(milliseconds: number): string {
  const minutes = Math.floor(milliseconds / 60_000);
  const seconds = (milliseconds - minutes * 60_000) / 1000;
  return minutes === 0 ? `${seconds}s` : `${minutes}m${seconds}s`;
}
