/**
 * Tracks the current resource usage of containers and of the node. CPU time is a counter, so computing a rate needs an
 * earlier sample. CPU time is therefore sampled periodically as well as on every request. Memory is read on demand.
 */

import { type Clock, sleepUntilNextTick } from "../../env/clock.ts";
import type { UsageHistoryReport, UsageReport, UsageTimeSeries } from "../../wherry_api/metrics/usage_report.ts";
import type { ObservedContainer } from "../container/runtime.ts";
import { Cgroups } from "./cgroups.ts";
import { hostCpuMicros, hostMemory, hostWorkingSetBytes } from "./host_stats.ts";
import type { KernelFiles } from "./kernel_files.ts";
import { type ContainerSample, UsageHistory } from "./usage_history.ts";

export interface UsageTrackerOptions {
  readonly files: KernelFiles;
  readonly clock: Clock;
  /** The containers of this node's pods, without sandboxes. */
  containers(): readonly ObservedContainer[];
  /** Gets the containers' usage once a minute. */
  readonly onMinute?: ((samples: readonly ContainerSample[]) => void) | undefined;
}

interface CpuSample {
  readonly atMs: number;
  readonly cpuMicros: number;
}

interface CpuRate {
  readonly cpuNanoCores: number;
  readonly windowMs: number;
}

const sampleIntervalMs = 15_000;
/** The preferred minimum window for a CPU rate. A shorter window is used only if there is no sample this old. */
const preferredWindowMs = 10_000;
const minWindowMs = 1000;
const minSampleGapMs = 5000;
/** How long a report is cached. */
const reportCacheMs = 1000;
const minuteMs = 60_000;
/** The key for the host's samples in maps that are otherwise keyed by container ID. */
const hostKey = "";

export class UsageTracker {
  readonly cgroups: Cgroups;
  readonly #options: UsageTrackerOptions;
  /** CPU samples by container ID, oldest first. */
  readonly #cpuSamples = new Map<string, CpuSample[]>();
  readonly #history = new UsageHistory();
  /** The CPU samples from the start of the current minute. */
  #minuteStartSamples = new Map<string, CpuSample>();
  #cachedReport: { readonly atMs: number; readonly report: UsageReport } | undefined;

  constructor(options: UsageTrackerOptions) {
    this.#options = options;
    this.cgroups = new Cgroups(options.files, () => options.clock.monotonicMs());
  }

  /** Takes samples until `signal` is aborted. Never throws. */
  async run(signal: AbortSignal): Promise<void> {
    let lastMinute = -1;
    while (!signal.aborted) {
      this.#sampleAll();
      const minute = this.#minuteNow();
      if (minute !== lastMinute) this.#recordMinute(minute);
      lastMinute = minute;
      await sleepUntilNextTick(this.#options.clock, sampleIntervalMs, signal);
    }
  }

  /** The current usage of the node, and of containers that have run for at least a second. */
  report(): UsageReport {
    const { clock } = this.#options;
    const atMs = clock.monotonicMs();
    if (this.#cachedReport !== undefined && atMs - this.#cachedReport.atMs < reportCacheMs)
      return this.#cachedReport.report;
    const hasSwap = Boolean(hostMemory(this.#options.files).SwapTotal);
    const pods = new Map<string, UsageReport["pods"][number]>();
    for (const container of this.#runningContainers()) {
      const used = this.cgroups.cpuAndMemory(container.id);
      const rate = used && this.#cpuRate(container.id, used.cpuMicros, container.startedAtMs);
      if (used === undefined || rate === undefined) continue;
      const { namespace, name, uid } = container.pod;
      const { cpuNanoCores, windowMs } = rate;
      const pod = pods.get(uid) ?? { namespace, name, atMs: clock.now(), windowMs, containers: [] };
      const swap = hasSwap && { swapBytes: this.cgroups.swapBytes(container.id) };
      pod.containers.push({ name: container.name, cpuNanoCores, memoryBytes: used.workingSetBytes, ...swap });
      pods.set(uid, { ...pod, windowMs: Math.min(pod.windowMs, windowMs) });
    }
    const report = { ...this.#nodeUsage(), pods: [...pods.values()] };
    this.#cachedReport = { atMs, report };
    return report;
  }

  /** Returns the average and peak usage over the given number of past minutes, up to 24 hours. */
  history(minutes: number): UsageHistoryReport {
    return this.#history.report(this.#minuteNow(), minutes);
  }

  /** Returns the usage over the given number of past minutes, divided into `steps` intervals. */
  timeSeries(minutes: number, steps: number, namespace: string | undefined): UsageTimeSeries {
    return this.#history.timeSeries(this.#minuteNow(), minutes, steps, namespace);
  }

  /** Deletes the history of a namespace that no longer exists. */
  forgetNamespace(namespace: string): void {
    this.#history.forgetNamespace(namespace);
  }

  #minuteNow(): number {
    return Math.floor(this.#options.clock.monotonicMs() / minuteMs);
  }

  #recordMinute(minute: number): void {
    const { clock, files } = this.#options;
    const atMs = clock.monotonicMs();
    const previousMinuteSamples = this.#minuteStartSamples;
    this.#minuteStartSamples = new Map();
    /** The average millicores over the last minute. Without a sample from a minute ago, the current rate is used. */
    const millicoresOf = (id: string, cpuMicros: number, startedAtMs?: number) => {
      const baseline = previousMinuteSamples.get(id);
      this.#minuteStartSamples.set(id, { atMs, cpuMicros });
      if (baseline !== undefined) return (cpuMicros - baseline.cpuMicros) / (atMs - baseline.atMs);
      const rate = this.#cpuRate(id, cpuMicros, startedAtMs);
      return rate && rate.cpuNanoCores / 1e6;
    };
    const cpuMicros = hostCpuMicros(files) ?? 0;
    const memoryBytes = hostWorkingSetBytes(files) ?? 0;
    const hostMillicores = millicoresOf(hostKey, cpuMicros);
    const node =
      hostMillicores === undefined || memoryBytes === 0 ? undefined : { cpuMillis: hostMillicores, memoryBytes };
    const containers = this.#runningContainers().flatMap(({ id, name: container, pod, startedAtMs }) => {
      const used = this.cgroups.cpuAndMemory(id);
      const cpuMillis = used && millicoresOf(id, used.cpuMicros, startedAtMs);
      if (used === undefined || cpuMillis === undefined) return [];
      const { namespace, name } = pod;
      return [{ namespace, pod: name, container, cpuMillis, memoryBytes: used.workingSetBytes }];
    });
    this.#history.record(minute, node, containers);
    this.#options.onMinute?.(containers);
  }

  #nodeUsage(): Pick<UsageReport, "node"> {
    const { files, clock } = this.#options;
    const cpuMicros = hostCpuMicros(files);
    const memoryBytes = hostWorkingSetBytes(files);
    if (cpuMicros === undefined || memoryBytes === undefined) return {};
    const rate = this.#cpuRate(hostKey, cpuMicros);
    return rate === undefined ? {} : { node: { atMs: clock.now(), ...rate, memoryBytes } };
  }

  #runningContainers(): ObservedContainer[] {
    return this.#options.containers().filter(({ state }) => state === "running");
  }

  #sampleAll(): void {
    const running = this.#runningContainers();
    const ids = new Set(running.map(({ id }) => id));
    this.cgroups.retain(ids);
    for (const id of this.#cpuSamples.keys()) if (id !== hostKey && !ids.has(id)) this.#cpuSamples.delete(id);
    for (const { id } of running) this.#addSample(id, this.cgroups.cpuUsageMicros(id));
    this.#addSample(hostKey, hostCpuMicros(this.#options.files));
  }

  #addSample(id: string, cpuMicros: number | undefined): void {
    if (cpuMicros === undefined) return;
    const atMs = this.#options.clock.monotonicMs();
    const samples = this.#cpuSamples.get(id) ?? [];
    const latest = samples.at(-1);
    if (latest !== undefined && atMs - latest.atMs < minSampleGapMs) return;
    // A CPU rate needs only one sample that is at least `preferredWindowMs` old. Keep the newest such sample, and drop
    // all samples before it.
    const baselineIndex = samples.findLastIndex((point) => atMs - point.atMs >= preferredWindowMs);
    this.#cpuSamples.set(id, [...samples.slice(Math.max(0, baselineIndex)), { atMs, cpuMicros }]);
  }

  /**
   * Computes the CPU rate since an earlier sample. For a new container, its start time serves as a sample with zero CPU
   * time.
   */
  #cpuRate(id: string, cpuMicros: number, startedAtMs?: number): CpuRate | undefined {
    const { clock } = this.#options;
    const atMs = clock.monotonicMs();
    const storedSamples = this.#cpuSamples.get(id) ?? [];
    const ageMs = startedAtMs === undefined ? Number.POSITIVE_INFINITY : clock.now() - startedAtMs;
    const start = ageMs < 2 * sampleIntervalMs ? [{ atMs: atMs - ageMs, cpuMicros: 0 }] : [];
    const samples = [...start, ...storedSamples];
    const baseline = samples.findLast((point) => atMs - point.atMs >= preferredWindowMs) ?? samples[0];
    this.#addSample(id, cpuMicros);
    if (baseline === undefined || atMs - baseline.atMs < minWindowMs) return undefined;
    const windowMs = Math.round(atMs - baseline.atMs);
    return { cpuNanoCores: Math.round(((cpuMicros - baseline.cpuMicros) * 1_000_000) / windowMs), windowMs };
  }
}
