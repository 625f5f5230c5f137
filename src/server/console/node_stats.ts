/**
 * A node's 24-hour statistics for the console, sampled each minute and held in memory: disk usage, bytes written,
 * restarts and requests.
 */

import { type Clock, sleep } from "../../env/clock.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { DiskStats, FileSystemStats } from "../../node/metrics/disk_stats.ts";
import type { KernelFiles } from "../../node/metrics/kernel_files.ts";
import {
  formatTimeSeriesQuery,
  legacyForecastPath,
  legacyTimeSeriesPath,
  type NodeForecast,
  type NodeTimeSeries,
  parseTimeSeriesQuery,
  type TimeSeriesQuery,
} from "../../wherry_api/metrics/forecast.ts";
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
  /** Request counts since the proxy started, by "namespace/service"; undefined if they are unavailable. */
  readonly requests: () => Promise<ReadonlyMap<string, number> | undefined>;
  /** Returns the store's current revision. */
  readonly revision: () => number;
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
  readonly #restarts = new DayCounts();
  readonly #requests = new DayCounts();
  readonly #bytesWritten = new DayCounts();
  /** The usage growth of each file system. File systems are identified by their total size in bytes. */
  readonly #growthByDiskSize = new Map<number, DiskGrowth>();
  #disks: readonly (FileSystemStats & { readonly path: string })[] = [];
  #sampling: Promise<void> | undefined;
  #lastSampleMs = Number.NEGATIVE_INFINITY;

  constructor(options: NodeStatsRecorderOptions) {
    this.#options = options;
    this.#startedMs = options.clock.monotonicMs();
  }

  /** Takes a sample every minute until `signal` is aborted. */
  async run(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      void this.#sample();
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
        if (path === legacyForecastPath) return Response.json(await this.forecast());
        const range = path === legacyTimeSeriesPath ? parseTimeSeriesQuery(new URLSearchParams(query)) : undefined;
        if (range !== undefined) return Response.json(await this.timeSeries(range, signal));
        return kubelet.serve(method, pathAndQuery, signal);
      },
    };
  }

  /** Deletes the counts of a namespace that no longer exists. */
  forget(namespace: string): void {
    this.#restarts.forget(namespace);
    this.#requests.forget(namespace);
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
    const seriesArguments = [`${range.namespace}/`, this.#currentMinute(), stepMinutes, node.cpuMillis.length] as const;
    return {
      stepMinutes,
      pods,
      restarts: this.#restarts.timeSeries(...seriesArguments),
      requests: this.#requests.timeSeries(...seriesArguments),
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

  /** Records the restarts, written bytes, requests and disk usage of the current minute. Never throws. */
  async #takeSample(): Promise<void> {
    const { pods, requests, kernelFiles } = this.#options;
    const minute = this.#currentMinute();
    const nodePods = pods();
    if (nodePods !== undefined) this.#restarts.record(minute, new Map(nodePods.map(restartsOf)));
    this.#bytesWritten.record(minute, writtenBytes(kernelFiles));
    const totals = await requests().catch(() => undefined);
    if (totals !== undefined) this.#requests.record(minute, totals);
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

function restartsOf({ metadata, status }: Observed<Pod>): [string, number] {
  const containers = [...(status.initContainerStatuses ?? []), ...(status.containerStatuses ?? [])];
  const restarts = containers.reduce((sum, { restartCount = 0 }) => sum + restartCount, 0);
  return [`${metadata.namespace}/${metadata.name}`, restarts];
}

/** Returns the total bytes written to disk by this process ("own") and by the whole host ("machine"). */
function writtenBytes(files: KernelFiles): Map<string, number> {
  const readCounter = (path: string, line: RegExp) => Number(line.exec(files.read(path) ?? "")?.[1] ?? 0);
  return new Map([
    ["own", readCounter("/proc/self/io", /^write_bytes: (\d+)$/m)],
    ["machine", readCounter("/proc/vmstat", /^pgpgout (\d+)$/m) * 1024],
  ]);
}
