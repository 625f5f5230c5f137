/**
 * Disk and certificate forecasts, and an application's time series: what each node reports, and what the API returns.
 */
import type { UsageTimeSeries } from "./usage_report.ts";

/** The API's documented paths. */
export const forecastPath = "/wherry/v1/forecast";
export const timeSeriesPath = "/wherry/v1/timeseries";

/**
 * The earlier name of `forecastPath`, served by the API and by each kubelet. Servers and the console request this path,
 * because a server on an earlier release knows no other.
 */
export const legacyForecastPath = "/wherry/v1/outlook";

export interface DiskForecast {
  /** One of those that Wherry uses on it. */
  readonly path: string;
  readonly sizeBytes: number;
  readonly availableBytes: number;
  readonly inodes: number;
  readonly freeInodes: number;
  /** Below zero it empties. Absent: it has not been watched for long enough. */
  readonly growthBytesPerDay?: number | undefined;
}

export interface NodeForecast {
  /** So long this server has been looking, a day at most. */
  readonly watchedMinutes: number;
  readonly disks: readonly DiskForecast[];
  /** In that time, to disks: by Wherry's server, and by everything on the machine. */
  readonly ownWrittenBytes: number;
  readonly machineWrittenBytes: number;
  /** Of the store, as this server has it. */
  readonly revision: number;
  /** By its clock, since the epoch. */
  readonly nowMs: number;
}

export interface Forecast {
  readonly nodes: readonly (NodeForecast & {
    readonly name: string;
    /** So far at least its clock is ahead of that of the server that was asked; below zero: behind. */
    readonly clockAheadMs: number;
  })[];
  /** Nodes that said nothing. */
  readonly silent: readonly string[];
  readonly certificates: readonly {
    readonly name: string;
    readonly notBeforeMs: number;
    readonly notAfterMs: number;
    readonly command: string;
  }[];
}

/** The earlier name of `timeSeriesPath`, used like `legacyForecastPath`. It takes the query of `usageTimeSeriesPath`. */
export const legacyTimeSeriesPath = "/wherry/v1/course";

export interface TimeSeriesQuery {
  readonly namespace: string;
  /** How far back, and in how many steps. */
  readonly minutes: number;
  readonly steps: number;
}

/** So many in each step, the newest last. */
export interface CountSeries {
  readonly name: string;
  readonly counts: readonly number[];
}

/** Of one namespace on one node. */
export interface NodeTimeSeries extends Pick<UsageTimeSeries, "stepMinutes" | "pods"> {
  /** By pod. */
  readonly restarts: readonly CountSeries[];
  /** By Service, through Ingresses and Gateways. */
  readonly requests: readonly CountSeries[];
}

export interface TimeSeries {
  readonly nodes: readonly NodeTimeSeries[];
  readonly silent: readonly string[];
}

const dayMinutes = 1440;

/** undefined: `minutes` or `steps` is no whole number from 1 to 1440, or there is no namespace. */
export function parseTimeSeriesQuery(query: URLSearchParams): TimeSeriesQuery | undefined {
  const namespace = query.get("namespace");
  const [minutes, steps] = [Number(query.get("minutes") ?? dayMinutes), Number(query.get("steps") ?? 96)];
  const fit = [minutes, steps].every((number) => Number.isInteger(number) && number >= 1 && number <= dayMinutes);
  return namespace && fit ? { namespace, minutes, steps } : undefined;
}

export const formatTimeSeriesQuery = ({ namespace, minutes, steps }: TimeSeriesQuery) =>
  new URLSearchParams({ namespace, minutes: String(minutes), steps: String(steps) });
