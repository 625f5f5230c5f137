/**
 * The API types for forecasts (of disk usage and certificate expiry) and for time series of an application's metrics.
 * Includes both the per-node reports and the aggregated responses.
 */
import type { NodeMemory } from "./node_memory.ts";
import type { UsageTimeSeries } from "./usage_report.ts";

/** The API's documented paths. */
export const forecastPath = "/wherry/v1/forecast";
export const timeSeriesPath = "/wherry/v1/timeseries";

/** The deprecated name of `forecastPath`. The API serves both. A kubelet of 0.6.0 serves only this one. */
export const deprecatedForecastPath = "/wherry/v1/outlook";

export interface DiskForecast {
  /** One of the paths on this disk that Wherry uses. */
  readonly path: string;
  readonly sizeBytes: number;
  readonly availableBytes: number;
  readonly inodes: number;
  readonly freeInodes: number;
  /** Negative if usage is shrinking. Absent if the disk has not been observed for long enough. */
  readonly growthBytesPerDay?: number | undefined;
}

export interface NodeForecast {
  /** How long this node has been collecting samples, up to one day. */
  readonly watchedMinutes: number;
  readonly disks: readonly DiskForecast[];
  readonly memory?: NodeMemory | undefined;
  /** The bytes that the Wherry process wrote to disk during `watchedMinutes`. */
  readonly ownWrittenBytes: number;
  /** The bytes that all processes on the host wrote to disk during `watchedMinutes`. */
  readonly machineWrittenBytes: number;
  /** This node's current revision of the cluster store. */
  readonly revision: number;
  /** The node's current time, in milliseconds since the epoch. */
  readonly nowMs: number;
}

export interface Forecast {
  readonly nodes: readonly (NodeForecast & {
    readonly name: string;
    /**
     * The clock skew: positive if the node's clock is ahead of the API server's clock, and negative if it is behind.
     * The value includes only the part of the difference that request latency cannot explain, so the real skew may be
     * larger.
     */
    readonly clockAheadMs: number;
  })[];
  /** The nodes that did not respond. */
  readonly silent: readonly string[];
  readonly certificates: readonly {
    readonly name: string;
    readonly notBeforeMs: number;
    /** As "namespace/name". */
    readonly secret?: string;
    readonly notAfterMs: number;
    /** The command to suggest to the user if the certificate is invalid or about to expire. */
    readonly command: string;
  }[];
}

/** The deprecated name of `timeSeriesPath`. The API serves both. A kubelet of 0.6.0 serves only this one. */
export const deprecatedTimeSeriesPath = "/wherry/v1/course";

export interface TimeSeriesQuery {
  readonly namespace: string;
  /** The length of the time range. */
  readonly minutes: number;
  /** The number of steps to divide the time range into. */
  readonly steps: number;
}

/** One count for each step, oldest first. */
export interface CountSeries {
  readonly name: string;
  readonly counts: readonly number[];
}

/** The time series of one namespace on one node. */
export interface NodeTimeSeries extends Pick<UsageTimeSeries, "stepMinutes" | "pods"> {
  /** Container restarts, with one series per pod. */
  readonly restarts: readonly CountSeries[];
  /** Requests through Ingresses and Gateways, with one series per Service. */
  readonly requests: readonly CountSeries[];
}

export interface TimeSeries {
  readonly nodes: readonly NodeTimeSeries[];
  /** The nodes that did not respond. */
  readonly silent: readonly string[];
}

const minutesPerDay = 1440;

/** Returns undefined if the namespace is missing, or if `minutes` or `steps` is not an integer from 1 to 1440. */
export function parseTimeSeriesQuery(query: URLSearchParams): TimeSeriesQuery | undefined {
  const namespace = query.get("namespace");
  const minutes = Number(query.get("minutes") ?? minutesPerDay);
  const steps = Number(query.get("steps") ?? 96);
  const isInRange = [minutes, steps].every(
    (number) => Number.isInteger(number) && number >= 1 && number <= minutesPerDay,
  );
  return namespace && isInRange ? { namespace, minutes, steps } : undefined;
}

export const formatTimeSeriesQuery = ({ namespace, minutes, steps }: TimeSeriesQuery) =>
  new URLSearchParams({ namespace, minutes: String(minutes), steps: String(steps) });
