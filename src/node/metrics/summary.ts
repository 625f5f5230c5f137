/** /stats/summary: statistics of the node and its pods as JSON. */

import { rfc3339 } from "../../env/clock.ts";
import type { UsageReport } from "../../wherry_api/metrics/usage_report.ts";
import { hostVethNameOf } from "../network/veth_name.ts";
import { containerStats } from "./container_stats.ts";
import type { DiskStats, FileSystemStats } from "./disk_stats.ts";
import {
  hostCpuMicros,
  hostInterfaceStats,
  hostMemory,
  hostProcessCounts,
  hostStartedAtMs,
  hostWorkingSetBytes,
  type InterfaceStats,
  isHostInterface,
} from "./host_stats.ts";
import type { MeteredStorage } from "./metered_storage.ts";
import type { MetricsSources } from "./metrics_sources.ts";
import { type PodDiskUsageMeter, totalDiskBytes } from "./pod_disk_usage.ts";

export interface SummarySources extends MetricsSources {
  readonly disks: DiskStats;
  readonly podDiskMeter: PodDiskUsageMeter;
  readonly storage: MeteredStorage;
  readonly dataDir: string;
  dockerRootDir(): Promise<string | undefined>;
  imageDirectory(): Promise<string | undefined>;
  usage(): UsageReport;
}

/** The maximum age of cached disk usage. Matches the Kubernetes kubelet's measurement interval. */
const maxDiskUsageAgeMs = 60_000;

/** Builds the stats summary. With `onlyCpuAndMemory`, the more expensive disk and network statistics are omitted. */
export async function statsSummary(sources: SummarySources, onlyCpuAndMemory: boolean): Promise<object> {
  const {
    files,
    cgroups,
    runtimeCache,
    clock,
    nodeName,
    disks,
    podDiskMeter,
    storage,
    dataDir,
    dockerRootDir,
    hostInfo,
  } = sources;
  const time = rfc3339(clock.now());
  const usage = sources.usage();
  const cpuRates = new Map(
    usage.pods.flatMap(({ namespace, name, containers }) =>
      containers.map((container) => [`${namespace}/${name}/${container.name}`, container.cpuNanoCores] as const),
    ),
  );
  const statsByInterface = hostInterfaceStats(files);
  const memory = hostMemory(files);
  const cpuMicros = hostCpuMicros(files) ?? 0;
  const workingSetBytes = hostWorkingSetBytes(files) ?? 0;
  const fileSystemOf = (path: string | undefined) => (path === undefined ? undefined : disks.fileSystem(path));
  const [nodeFs, logFs, imageFs, diskUsage] = onlyCpuAndMemory
    ? []
    : await Promise.all([
        disks.fileSystem(dataDir),
        dockerRootDir().then(fileSystemOf),
        sources.imageDirectory().then(fileSystemOf),
        podDiskMeter.usage(maxDiskUsageAgeMs),
      ]);
  const fsStats = fsStatsAt.bind(undefined, time);

  /** Like `fsStats`, but returns undefined if the usage could not be measured. */
  const measuredFsStats = (stats: FileSystemStats | undefined, usedBytes: number | undefined) =>
    usedBytes === undefined ? undefined : fsStats(stats, usedBytes);

  const pods = await Promise.all(
    runtimeCache.pods().map(async ({ uid, name, namespace }) => {
      const { sandboxes, containers } = runtimeCache.forPod(uid);
      const sandbox = sandboxes.find(({ state }) => state === "running");
      if (sandbox === undefined) return [];
      const disk = diskUsage?.get(uid);
      const containerSummaries = containers.flatMap((container) => {
        const stats = container.state === "running" ? containerStats(cgroups, container.id) : undefined;
        if (stats === undefined) return [];
        const { memory: memoryStats } = stats;
        return [
          {
            name: container.name,
            startTime: rfc3339(container.startedAtMs ?? container.createdAtMs),
            cpu: {
              time,
              usageNanoCores: cpuRates.get(`${namespace}/${name}/${container.name}`) ?? 0,
              usageCoreNanoSeconds: Math.round(stats.cpuSeconds * 1e9),
            },
            memory: {
              time,
              usageBytes: memoryStats.usage,
              workingSetBytes: memoryStats.workingSet,
              rssBytes: memoryStats.rss,
              pageFaults: memoryStats.pageFaults,
              majorPageFaults: memoryStats.majorPageFaults,
            },
            rootfs: measuredFsStats(imageFs, disk?.layers.get(container.name)),
            logs: measuredFsStats(logFs, disk?.logs.get(container.name)),
          },
        ];
      });
      const claims = onlyCpuAndMemory ? [] : storage.claims().filter(({ podUid }) => podUid === uid);
      const volume = [
        ...[...(disk?.volumes ?? [])].map(([volumeName, bytes]) => ({ ...fsStats(nodeFs, bytes), name: volumeName })),
        ...(await Promise.all(
          claims.map(async ({ path, volume: volumeName, namespace: claimNamespace, claim }) => ({
            ...fsStats((await storage.stats(path)) ?? (await disks.fileSystem(path))),
            name: volumeName,
            pvcRef: { name: claim, namespace: claimNamespace },
          })),
        )),
      ];
      const sum = (value: (container: (typeof containerSummaries)[number]) => number) =>
        containerSummaries.reduce((total, one) => total + value(one), 0);
      // These counters are from the host's end of the veth pair, so sent and received are swapped below.
      const vethStats = statsByInterface.get(hostVethNameOf(uid));
      return [
        {
          podRef: { name, namespace, uid },
          startTime: rfc3339(sandbox.createdAtMs),
          containers: containerSummaries,
          cpu: {
            time,
            usageNanoCores: sum(({ cpu }) => cpu.usageNanoCores),
            usageCoreNanoSeconds: sum(({ cpu }) => cpu.usageCoreNanoSeconds),
          },
          memory: {
            time,
            usageBytes: sum((one) => one.memory.usageBytes),
            workingSetBytes: sum((one) => one.memory.workingSetBytes),
            rssBytes: sum((one) => one.memory.rssBytes),
          },
          ...(vethStats && !onlyCpuAndMemory
            ? { network: { time, ...interfaceSummary("eth0", { received: vethStats.sent, sent: vethStats.received }) } }
            : {}),
          ...(volume.length > 0 ? { volume } : {}),
          ...(disk?.problems.length === 0 && nodeFs
            ? { "ephemeral-storage": fsStats(nodeFs, totalDiskBytes(disk)) }
            : {}),
        },
      ];
    }),
  );
  const interfaces = [...statsByInterface].filter(([name]) => isHostInterface(name));
  const [firstInterface] = interfaces;
  const processes = hostProcessCounts(files);
  return {
    node: {
      nodeName,
      startTime: rfc3339(hostStartedAtMs(files)),
      cpu: { time, usageNanoCores: usage.node?.cpuNanoCores ?? 0, usageCoreNanoSeconds: cpuMicros * 1000 },
      memory: {
        time,
        availableBytes: hostInfo.memoryBytes - workingSetBytes,
        usageBytes: (memory.MemTotal ?? 0) - (memory.MemFree ?? 0),
        workingSetBytes,
        rssBytes: memory.AnonPages ?? 0,
      },
      ...(onlyCpuAndMemory
        ? {}
        : {
            ...(firstInterface
              ? {
                  network: {
                    time,
                    ...interfaceSummary(...firstInterface),
                    interfaces: interfaces.map((each) => interfaceSummary(...each)),
                  },
                }
              : {}),
            fs: fsStats(nodeFs),
            runtime: { imageFs: fsStats(imageFs), containerFs: fsStats(imageFs) },
            rlimit: { time, maxpid: processes.max, curproc: processes.current },
          }),
    },
    pods: pods.flat(),
  };
}

/** The summary's part about the node's file systems. It measures no pod, so the alert loop can ask for it often. */
export async function fileSystemsSummary({ clock, disks, dataDir, imageDirectory }: SummarySources): Promise<object> {
  const statsOf = async (path: string | undefined) =>
    path === undefined ? undefined : fsStatsAt(rfc3339(clock.now()), await disks.fileSystem(path));
  const [fs, imageFs] = await Promise.all([statsOf(dataDir), imageDirectory().then(statsOf)]);
  return { node: { fs, runtime: { imageFs } } };
}

const fsStatsAt = (time: string, stats: FileSystemStats | undefined, usedBytes?: number) =>
  stats && {
    time,
    availableBytes: stats.availableBytes,
    capacityBytes: stats.sizeBytes,
    usedBytes: usedBytes ?? stats.sizeBytes - stats.freeBytes,
    inodesFree: stats.freeInodes,
    inodes: stats.inodes,
    inodesUsed: stats.inodes - stats.freeInodes,
  };

function interfaceSummary(name: string, { received, sent }: InterfaceStats) {
  return { name, rxBytes: received.bytes, rxErrors: received.errors, txBytes: sent.bytes, txErrors: sent.errors };
}
