/** Combines the nodes' time series into an app's resource usage over the last day. The functions here are pure. */
import type { CountSeries, NodeTimeSeries, TimeSeriesQuery } from "../../../../wherry_api/metrics/forecast.ts";
import type { App } from "../apps.ts";

export interface AppUsage {
  /** The time of each step (sampling interval), in seconds since the epoch, oldest first. */
  readonly times: readonly number[];
  readonly cpuMillis: readonly (number | null)[];
  readonly memoryBytes: readonly (number | null)[];
  /** The requests through Ingresses and Gateways. */
  readonly requestsPerMinute: readonly number[];
  /** The number of restarts in each step. */
  readonly restarts: readonly number[];
}

/** Returns the chart's time range: a day, or less for a recently created app, so that its data fills the chart. */
export function timeRangeOf(ageMs: number): Omit<TimeSeriesQuery, "namespace"> {
  const minutes = [15, 60, 240].find((span) => ageMs < (span - 1) * 60_000) ?? 1440;
  return { minutes, steps: minutes === 1440 ? 288 : minutes };
}

/** Sums the series of all nodes. CPU and memory are null in the steps in which no pod ran. */
export function appUsageOf(
  apps: readonly App[],
  allSeries: readonly NodeTimeSeries[],
  steps: number,
  nowMs: number,
): AppUsage {
  const isOwn = ({ name }: { readonly name: string }) => apps.some((app) => isPodOf(app, name));
  const podSeries = allSeries.flatMap(({ pods }) => pods.filter(isOwn));
  const stepMinutes = allSeries[0]?.stepMinutes ?? 1;
  const perStep = <T>(select: (step: number) => T) =>
    Array.from({ length: allSeries.length === 0 ? 0 : steps }, (_, step) => select(step));
  const sumUsage = (select: (pod: (typeof podSeries)[number]) => readonly (number | null)[]) =>
    perStep((step) => {
      const values = podSeries.flatMap((pod) => select(pod)[step] ?? []);
      return values.length === 0 ? null : values.reduce((sum, value) => sum + value, 0);
    });
  const sumCounts = (all: readonly CountSeries[]) =>
    perStep((step) => all.reduce((sum, one) => sum + (one.counts[step] ?? 0), 0));
  const services = new Set(apps.flatMap((app) => app.services.map(({ metadata }) => metadata.name)));
  const requests = allSeries.flatMap((nodeSeries) => nodeSeries.requests.filter(({ name }) => services.has(name)));
  return {
    times: perStep((step) => Math.round(nowMs / 1000) - (steps - 1 - step) * stepMinutes * 60),
    cpuMillis: sumUsage(({ cpuMillis }) => cpuMillis),
    memoryBytes: sumUsage(({ memoryBytes }) => memoryBytes),
    requestsPerMinute: sumCounts(requests).map((count) => count / stepMinutes),
    restarts: sumCounts(allSeries.flatMap(({ restarts }) => restarts.filter(isOwn))),
  };
}

/**
 * Whether the pod belongs to the app. A deleted pod is no longer in `pods`, so it is recognised by its generated name.
 * That name starts with the name of the pod's owner: a ReplicaSet or Job in `dependentNames`, or the app itself.
 */
export function isPodOf({ name, typeName, dependentNames, pods }: App, podName: string): boolean {
  if (pods.some(({ metadata }) => metadata.name === podName)) return true;
  if (dependentNames.some((ownerName) => podName.startsWith(`${ownerName}-`))) return true;
  const nameSuffix = podName.startsWith(`${name}-`) ? podName.slice(name.length + 1) : "";
  return typeName === "statefulset"
    ? /^\d+$/.test(nameSuffix)
    : typeName === "daemonset" && /^[a-z0-9]{5}$/.test(nameSuffix);
}
