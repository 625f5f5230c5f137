/** /metrics: the kubelet's own operations, and volume statistics of PersistentVolumeClaims. */

import { processArchitecture } from "../../env/architecture.ts";
import type { MetricFamily, Sample } from "../../lib/prometheus_text.ts";
import { mountedVolumes } from "../volumes/pod_volumes.ts";
import type { DiskStats, FileSystemStats } from "./disk_stats.ts";
import { type MeteredStorage, pluginOf } from "./metered_storage.ts";
import type { MetricsSources } from "./metrics_sources.ts";
import type { KubeletOperationMetrics } from "./operation_metrics.ts";
import { processMetrics } from "./process_metrics.ts";

export interface KubeletMetricsSources extends MetricsSources {
  readonly metrics: KubeletOperationMetrics;
  readonly storage: MeteredStorage;
  readonly disks: DiskStats;
  readonly kubeletVersion: string;
  extraMetrics(): readonly MetricFamily[] | Promise<readonly MetricFamily[]>;
}

const volumeStatMetrics: readonly (readonly [name: string, help: string, value: (stats: FileSystemStats) => number])[] =
  [
    ["capacity_bytes", "Capacity in bytes of the volume", ({ sizeBytes }) => sizeBytes],
    ["available_bytes", "Number of available bytes in the volume", ({ availableBytes }) => availableBytes],
    ["used_bytes", "Number of used bytes in the volume", ({ sizeBytes, freeBytes }) => sizeBytes - freeBytes],
    ["inodes", "Maximum number of inodes in the volume", ({ inodes }) => inodes],
    ["inodes_free", "Number of free inodes in the volume", ({ freeInodes }) => freeInodes],
    ["inodes_used", "Number of used inodes in the volume", ({ inodes, freeInodes }) => inodes - freeInodes],
  ];

export async function kubeletMetrics(sources: KubeletMetricsSources): Promise<readonly MetricFamily[]> {
  const { metrics, storage, runtimeCache, files, nodeName, kubeletVersion } = sources;
  const containerCountByState = new Map<string, number>();
  for (const { state } of runtimeCache.containers())
    containerCountByState.set(state, (containerCountByState.get(state) ?? 0) + 1);
  const runningPods = runtimeCache
    .pods()
    .filter(({ uid }) => runtimeCache.forPod(uid).sandboxes.some(({ state }) => state === "running")).length;
  const gauge = (name: string, help: string, ...samples: readonly Sample[]): MetricFamily => ({
    name,
    type: "gauge",
    help,
    samples,
  });
  return [
    gauge("kubernetes_build_info", "A metric with a constant '1' value labelled by the version.", {
      labels: { git_version: kubeletVersion, platform: `linux/${processArchitecture()}` },
      value: 1,
    }),
    gauge("kubelet_node_name", "The node's name. The count is always 1.", { labels: { node: nodeName }, value: 1 }),
    gauge("kubelet_running_pods", "Number of pods that have a running pod sandbox", { value: runningPods }),
    gauge(
      "kubelet_running_containers",
      "Number of containers currently running",
      ...[...containerCountByState].map(([state, value]) => ({ labels: { container_state: state }, value })),
    ),
    metrics.runtime.calls.family(),
    metrics.runtime.errors.family(),
    metrics.runtime.durations.family(),
    metrics.runtime.relistDurations.family(),
    metrics.runtime.relistIntervals.family(),
    metrics.podSyncDurations.family(),
    metrics.podStartDurations.family(),
    metrics.evictions.family(),
    metrics.terminations.family(),
    storage.operationDurations.family(),
    gauge("volume_manager_total_volumes", "Number of volumes in Volume Manager", ...volumeCounts(sources)),
    ...(await claimMetrics(sources)),
    ...(await sources.extraMetrics()),
    ...processMetrics(files),
  ];
}

function volumeCounts({ pods }: MetricsSources): Sample[] {
  const counts = new Map<string, number>();
  for (const volume of pods().flatMap((pod) => mountedVolumes(pod))) {
    const plugin = pluginOf(volume);
    counts.set(plugin, (counts.get(plugin) ?? 0) + 1);
  }
  return [...counts].flatMap(([plugin_name, value]) =>
    ["actual_state_of_world", "desired_state_of_world"].map((state) => ({ labels: { plugin_name, state }, value })),
  );
}

/** Builds the `kubelet_volume_stats_*` metrics. Each claim is reported once, even if several pods use it. */
async function claimMetrics({ storage, disks }: KubeletMetricsSources): Promise<MetricFamily[]> {
  const claims = new Map(storage.claims().map((mounted) => [`${mounted.namespace}/${mounted.claim}`, mounted]));
  const statsPerClaim = await Promise.all(
    [...claims.values()].map(async ({ namespace, claim, path }) => {
      const stats = (await storage.stats(path)) ?? (await disks.fileSystem(path));
      return stats === undefined ? [] : [{ labels: { namespace, persistentvolumeclaim: claim }, stats }];
    }),
  );
  return volumeStatMetrics.map(([name, help, value]) => ({
    name: `kubelet_volume_stats_${name}`,
    type: "gauge",
    help,
    samples: statsPerClaim.flat().map(({ labels, stats }) => ({ labels, value: value(stats) })),
  }));
}
