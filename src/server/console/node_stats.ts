/**
 * A node's 24-hour statistics for the console, sampled each minute and held in memory: disk usage, bytes written
 * and restarts. The requests come from the series on the disk.
 */

import { type Clock, sleep } from "../../env/clock.ts";
import { type NodeSeries, restartCountOf } from "../../health/series/node_series.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { swapRoomBytes } from "../../node/eviction/swap_room.ts";
import { highestThreshold, type Threshold } from "../../node/eviction/thresholds.ts";
import type { DiskStats, FileSystemStats } from "../../node/metrics/disk_stats.ts";
import { hostMemory } from "../../node/metrics/host_stats.ts";
import type { KernelFiles } from "../../node/metrics/kernel_files.ts";
import { MemoryStalls } from "../../node/metrics/memory_stalls.ts";
import {
  deprecatedForecastPath,
  deprecatedTimeSeriesPath,
  forecastPath,
  formatTimeSeriesQuery,
  type NodeForecast,
  type NodeTimeSeries,
  parseTimeSeriesQuery,
  type TimeSeriesQuery,
  timeSeriesPath,
} from "../../wherry_api/metrics/forecast.ts";
import type { NodeMemory } from "../../wherry_api/metrics/node_memory.ts";
import { type UsageTimeSeries, usageTimeSeriesPath } from "../../wherry_api/metrics/usage_report.ts";
import type { KubeletLink } from "../../wherry_api/node/kubelet_request_handler.ts";
import { DayCounts, minutesPerDay } from "./day_counts.ts";
import { DiskGrowth } from "./disk_growth.ts";

export interface NodeStatsRecorderOptions {
  readonly clock: Clock;
  readonly kubelet: KubeletLink;
  readonly kernelFiles: KernelFiles;
  readonly diskStats: Pick<DiskStats, "fileSystem">;
  /** The directories of the store, the images and the volumes. */
  readonly dataDirectories: () => Promise<readonly string[]>;
  /** This node's pods; undefined until they are known. */
  readonly pods: () => readonly Observed<Pod>[] | undefined;
  readonly rows: NodeSeries["rows"];
  /** Returns the store's current revision. */
  readonly revision: () => number;
  readonly thresholds: readonly Threshold[];
  readonly isBuilding: () => boolean;
}

const minuteMs = 60_000;
/**
 * The minimum time between samples. Each query for these statistics also triggers a sample, so this interval limits the
 * load from frequent queries.
 */
const minSampleIntervalMs = 2000;

export class NodeStatsRecorder {
  readonly #options: NodeStatsRecorderOptions;
  readonly #startedMs: number;
  readonly #stalls: MemoryStalls;
  readonly #restarts = new DayCounts();
  readonly #bytesWritten = new DayCounts();
  /** The usage growth of each file system. File systems are identified by their total size in bytes. */
  readonly #growthByDiskSize = new Map<number, DiskGrowth>();
  #disks: readonly (FileSystemStats & { readonly path: string })[] = [];
  #sampling: Promise<void> | undefined;
  #lastSampleMs = Number.NEGATIVE_INFINITY;

  constructor(options: NodeStatsRecorderOptions) {
    this.#options = options;
    this.#stalls = new MemoryStalls(options.kernelFiles);
    this.#startedMs = options.clock.monotonicMs();
  }

  /** Takes a sample every minute until `signal` is aborted. */
  async run(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      void this.#sample();
      this.#stalls.sample(this.#options.clock.monotonicMs(), this.#options.isBuilding());
      await sleep(this.#options.clock, minuteMs, signal);
    }
  }

  /** A wrapper around the kubelet that also serves the routes for these statistics. */
  get kubeletWithStatsRoutes(): KubeletLink {
    const { kubelet } = this.#options;
    return {
      logs: (...args) => kubelet.logs(...args),
      exec: (request) => kubelet.exec(request),
      attach: (request) => kubelet.attach(request),
      portForward: (...args) => kubelet.portForward(...args),
      serve: async (method, pathAndQuery, signal) => {
        const [path, query] = method === "GET" ? pathAndQuery.split("?") : [];
        if (path === forecastPath || path === deprecatedForecastPath) return Response.json(await this.forecast());
        const isTimeSeries = path === timeSeriesPath || path === deprecatedTimeSeriesPath;
        const range = isTimeSeries ? parseTimeSeriesQuery(new URLSearchParams(query)) : undefined;
        if (range !== undefined) return Response.json(await this.timeSeries(range, signal));
        return kubelet.serve(method, pathAndQuery, signal);
      },
    };
  }

  /** Deletes the counts of a namespace that no longer exists. */
  forget(namespace: string): void {
    this.#restarts.forget(namespace);
  }

  async forecast(): Promise<NodeForecast> {
    const { clock, revision } = this.#options;
    await this.#sample();
    return {
      watchedMinutes: Math.min(minutesPerDay, Math.floor((clock.monotonicMs() - this.#startedMs) / minuteMs)),
      disks: this.#disks.map(({ freeBytes: _, ...disk }) => ({
        ...disk,
        growthBytesPerDay: this.#growthByDiskSize.get(disk.sizeBytes)?.bytesPerDay(),
      })),
      memory: this.#memory(),
      ownWrittenBytes: this.#bytesWritten.sum("own"),
      machineWrittenBytes: this.#bytesWritten.sum("machine"),
      revision: revision(),
      nowMs: clock.now(),
    };
  }

  async timeSeries(range: TimeSeriesQuery, signal: AbortSignal): Promise<NodeTimeSeries> {
    await this.#sample();
    const response = await this.#options.kubelet.serve(
      "GET",
      `${usageTimeSeriesPath}?${formatTimeSeriesQuery(range)}`,
      signal,
    );
    // Safe cast: the response comes from this process.
    const { stepMinutes, node, pods } = (await response.json()) as UsageTimeSeries;
    const { namespace } = range;
    const stepCount = node.cpuMillis.length;
    const toMs = (Math.floor(this.#options.clock.now() / minuteMs) + 1) * minuteMs;
    const fromMs = toMs - stepCount * stepMinutes * minuteMs;
    const requests = new Map<string, number[]>();
    for (const { name, atMs, totals } of await this.#options.rows(
      { namespace, fromMs, toMs, stepMs: minuteMs },
      signal,
    )) {
      if (!totals.requests || name === "") continue;
      const counts = requests.get(name) ?? new Array<number>(stepCount).fill(0);
      const step = Math.floor((atMs - fromMs) / minuteMs / stepMinutes);
      counts[step] = (counts[step] ?? 0) + totals.requests;
      requests.set(name, counts);
    }
    return {
      stepMinutes,
      pods,
      restarts: this.#restarts.timeSeries(`${namespace}/`, this.#currentMinute(), stepMinutes, stepCount),
      requests: [...requests].map(([name, counts]) => ({ name, counts })),
    };
  }

  #memory(): NodeMemory | undefined {
    const { kernelFiles, thresholds } = this.#options;
    const { MemTotal: totalBytes, MemAvailable = 0, SwapTotal = 0, SwapFree = 0 } = hostMemory(kernelFiles);
    if (totalBytes === undefined) return undefined;
    return {
      totalBytes,
      availableBytes: MemAvailable,
      swapBytes: SwapTotal,
      freeSwapBytes: SwapFree,
      swapRoomBytes: swapRoomBytes(thresholds, kernelFiles),
      thresholdBytes: highestThreshold(thresholds, "memory.available", totalBytes),
      isStalling: this.#stalls.isStalling,
    };
  }

  #currentMinute(): number {
    return Math.floor(this.#options.clock.monotonicMs() / minuteMs);
  }

  /**
   * Takes a sample, unless the last one is recent. Only one sample is taken at a time, so that a hung disk blocks at
   * most one thread.
   */
  #sample(): Promise<void> {
    const { clock } = this.#options;
    if (clock.monotonicMs() - this.#lastSampleMs >= minSampleIntervalMs)
      this.#sampling ??= this.#takeSample().finally(() => {
        this.#sampling = undefined;
        this.#lastSampleMs = clock.monotonicMs();
      });
    return this.#sampling ?? Promise.resolve();
  }

  /** Records the restarts, written bytes and disk usage of the current minute. Never throws. */
  async #takeSample(): Promise<void> {
    const { pods, kernelFiles } = this.#options;
    const minute = this.#currentMinute();
    const nodePods = pods();
    if (nodePods !== undefined) this.#restarts.record(minute, new Map(nodePods.map(restartsOf)));
    this.#bytesWritten.record(minute, writtenBytes(kernelFiles));
    this.#disks = await this.#fileSystems().catch(() => []);
    for (const { sizeBytes, availableBytes } of this.#disks) {
      const growth = this.#growthByDiskSize.get(sizeBytes) ?? new DiskGrowth();
      growth.record(minute, availableBytes);
      this.#growthByDiskSize.set(sizeBytes, growth);
    }
  }

  /**
   * Returns the file systems of the data directories. Two file systems with exactly the same size are assumed to be the
   * same.
   */
  async #fileSystems() {
    const { dataDirectories, diskStats } = this.#options;
    const bySize = new Map<number, FileSystemStats & { readonly path: string }>();
    for (const path of await dataDirectories()) {
      const stats = await diskStats.fileSystem(path);
      if (stats?.sizeBytes && !bySize.has(stats.sizeBytes)) bySize.set(stats.sizeBytes, { path, ...stats });
    }
    return [...bySize.values()];
  }
}

const restartsOf = (pod: Observed<Pod>) =>
  [`${pod.metadata.namespace}/${pod.metadata.name}`, restartCountOf(pod)] as const;

/** Returns the total bytes written to disk by this process ("own") and by the whole host ("machine"). */
function writtenBytes(files: KernelFiles): Map<string, number> {
  const readCounter = (path: string, line: RegExp) => Number(line.exec(files.read(path) ?? "")?.[1] ?? 0);
  return new Map([
    ["own", readCounter("/proc/self/io", /^write_bytes: (\d+)$/m)],
    ["machine", readCounter("/proc/vmstat", /^pgpgout (\d+)$/m) * 1024],
  ]);
}
