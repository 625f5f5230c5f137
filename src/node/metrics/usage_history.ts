/** The resource usage of the node and its containers over the last 24 hours, including containers that have exited. */

import { deleteNamespace, evictFairly } from "../../lib/namespaced_map.ts";
import type {
  PastUsage,
  UsageHistoryReport,
  UsageSeries,
  UsageTimeSeries,
} from "../../wherry_api/metrics/usage_report.ts";
import { type MinuteSample, MinuteSamples, retentionMinutes } from "./minute_samples.ts";

export interface ContainerSample extends MinuteSample {
  readonly namespace: string;
  readonly pod: string;
  readonly container: string;
}

/**
 * The maximum number of containers in the history. It is enough for 24 hours of a CronJob that runs every minute. Above
 * the limit, the namespace with the most containers loses its oldest entries.
 */
const maxContainers = 3000;

export class UsageHistory {
  readonly #node = new MinuteSamples(0);
  /** Keyed by "namespace/pod/container". The least recently sampled container comes first. */
  readonly #containers = new Map<string, MinuteSamples>();

  /** Records one minute's samples. `minute` is a counter that increases by one every minute. */
  record(minute: number, node: MinuteSample | undefined, containers: readonly ContainerSample[]): void {
    if (node !== undefined) this.#node.record(minute, node);
    for (const container of containers) {
      const key = `${container.namespace}/${container.pod}/${container.container}`;
      const samples = this.#containers.get(key) ?? new MinuteSamples(minute);
      samples.record(minute, container);
      this.#containers.delete(key);
      this.#containers.set(key, samples);
    }
    for (const [key, { endMinute }] of this.#containers) {
      if (endMinute > minute - retentionMinutes) break;
      this.#containers.delete(key);
    }
    evictFairly(this.#containers, maxContainers);
  }

  forgetNamespace(namespace: string): void {
    deleteNamespace(this.#containers, namespace);
  }

  /**
   * Returns a time series for the node and for the pods of one namespace. It covers the last `minuteCount` minutes,
   * divided into `steps` intervals of whole minutes.
   */
  timeSeries(lastMinute: number, minuteCount: number, steps: number, namespace: string | undefined): UsageTimeSeries {
    const stepCount = Math.max(1, Math.min(steps, minuteCount, retentionMinutes));
    const stepMinutes = Math.ceil(Math.min(minuteCount, retentionMinutes) / stepCount);
    const from = lastMinute - stepMinutes * stepCount;
    const pods = new Map<string, MinuteSamples[]>();
    for (const [key, samples] of this.#containers) {
      const [podNamespace, pod = ""] = key.split("/");
      if (podNamespace !== namespace || samples.endMinute <= from) continue;
      pods.set(pod, [...(pods.get(pod) ?? []), samples]);
    }
    const toSeries = (sampleBuffers: readonly MinuteSamples[]) =>
      seriesOf(sampleBuffers, lastMinute, stepMinutes * stepCount, stepCount);
    return {
      stepMinutes,
      node: toSeries([this.#node]),
      pods: [...pods].map(([name, containers]) => ({ name, ...toSeries(containers) })),
    };
  }

  /** Returns the average and peak usage over a window that is `minuteCount` minutes long and ends at `lastMinute`. */
  report(lastMinute: number, minuteCount: number): UsageHistoryReport {
    const from = lastMinute - Math.min(minuteCount, retentionMinutes) + 1;
    const pods = new Map<string, { readonly name: string; readonly samples: MinuteSamples }[]>();
    for (const [key, samples] of this.#containers) {
      if (samples.endMinute <= from) continue;
      const [namespace, pod, name = ""] = key.split("/");
      const containers = pods.get(`${namespace}/${pod}`) ?? [];
      containers.push({ name, samples });
      pods.set(`${namespace}/${pod}`, containers);
    }
    const node = summarize([this.#node], from, lastMinute);
    return {
      ...(node === undefined ? {} : { node }),
      pods: [...pods].flatMap(([key, containers]) => {
        const [namespace = "", name = ""] = key.split("/");
        const usage = summarize(
          containers.map(({ samples }) => samples),
          from,
          lastMinute,
        );
        if (usage === undefined) return [];
        const containerUsages = containers.flatMap(({ name: container, samples }) => {
          const containerUsage = summarize([samples], from, lastMinute);
          return containerUsage === undefined ? [] : [{ name: container, ...containerUsage }];
        });
        return [{ namespace, name, ...usage, containers: containerUsages }];
      }),
    };
  }
}

/**
 * Splits a time window into `steps` intervals, and averages each interval. The window is `minuteCount` minutes long and
 * ends at `lastMinute`.
 */
function seriesOf(
  sampleBuffers: readonly MinuteSamples[],
  lastMinute: number,
  minuteCount: number,
  steps: number,
): UsageSeries {
  const stepMinutes = minuteCount / steps;
  const stepSummaries = Array.from({ length: steps }, (_, step) =>
    summarize(
      sampleBuffers,
      lastMinute - minuteCount + 1 + step * stepMinutes,
      lastMinute - minuteCount + (step + 1) * stepMinutes,
    ),
  );
  return {
    cpuMillis: stepSummaries.map((part) => part && Math.round(part.cpuMillis.average)).map((value) => value ?? null),
    memoryBytes: stepSummaries
      .map((part) => part && Math.round(part.memoryBytes.average))
      .map((value) => value ?? null),
  };
}

/**
 * Adds up the buffers' samples minute by minute, and returns the average and peak of those totals. The range includes
 * both ends. Returns undefined if the range has no samples.
 */
function summarize(
  sampleBuffers: readonly MinuteSamples[],
  firstMinute: number,
  lastMinute: number,
): PastUsage | undefined {
  const cpu = { sum: 0, highest: 0 };
  const memory = { sum: 0, highest: 0 };
  let minutes = 0;
  for (let minute = Math.max(0, firstMinute); minute <= lastMinute; minute++) {
    const samples = sampleBuffers.flatMap((each) => each.at(minute) ?? []);
    if (samples.length === 0) continue;
    minutes++;
    const cpuMillis = samples.reduce((sum, one) => sum + one.cpuMillis, 0);
    const memoryBytes = samples.reduce((sum, one) => sum + one.memoryBytes, 0);
    cpu.sum += cpuMillis;
    memory.sum += memoryBytes;
    cpu.highest = Math.max(cpu.highest, cpuMillis);
    memory.highest = Math.max(memory.highest, memoryBytes);
  }
  if (minutes === 0) return undefined;
  return {
    minutes,
    cpuMillis: { average: cpu.sum / minutes, highest: cpu.highest },
    memoryBytes: { average: memory.sum / minutes, highest: memory.highest },
  };
}
