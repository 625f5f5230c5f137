/** An app's requests and resource usage over time, summed over all nodes. The console loads this file. */

/** GET returns an `AppSeries`. It needs `list` on the namespace's pods. */
export const appSeriesPath = "/wherry/v1/app-series";

/** How long the series are kept by the minute, and by the hour. */
export const seriesRetentionDays = { minutes: 7, hours: 90 } as const;
export const maxSeriesSteps = 2200;

export interface AppSeriesQuery {
  readonly namespace: string;
  /** Without it, the series cover the whole namespace. */
  readonly app?: string | undefined;
  /** Selects workloads (for usage and restarts) and Services (for requests) by name. The default is all. */
  readonly names?: readonly string[] | undefined;
  readonly fromMs: number;
  readonly toMs: number;
  /** The shortest step that is wanted. The default is 1. */
  readonly stepMinutes?: number | undefined;
}

/** Each list has one value for each step, oldest first. Step N begins at `fromMs` plus N steps. */
export interface AppSeries {
  /** The query's start, rounded down to a multiple of the step. */
  readonly fromMs: number;
  /**
   * The query's step, raised so that there are at most `maxSeriesSteps`. It is rounded up to whole hours if it is above
   * an hour, or if the period begins more than a week ago.
   */
  readonly stepMinutes: number;
  /** The visitors' requests that ended in the step. Wherry's own checks are not counted. */
  readonly requests: readonly number[];
  /** The responses with a 4xx status. */
  readonly clientErrors: readonly number[];
  /** The responses with a 5xx status, from the app or from the proxy. */
  readonly serverErrors: readonly number[];
  /** The requests' durations, accurate to about 10%. Null in a step without requests. */
  readonly medianMs: readonly (number | null)[];
  readonly p95Ms: readonly (number | null)[];
  /** The average usage. Null in a step in which nothing ran. */
  readonly cpuMillis: readonly (number | null)[];
  readonly memoryBytes: readonly (number | null)[];
  readonly restarts: readonly number[];
  /** The nodes that did not answer. Their share is missing from the values. */
  readonly silent: readonly string[];
}

export function appSeriesUrl({ namespace, app, names, fromMs, toMs, stepMinutes = 1 }: AppSeriesQuery): string {
  const query = new URLSearchParams({
    namespace,
    ...(app !== undefined && { app }),
    ...(names !== undefined && { names: names.join() }),
    fromMs: String(Math.floor(fromMs)),
    toMs: String(Math.ceil(toMs)),
    stepMinutes: String(stepMinutes),
  });
  return `${appSeriesPath}?${query}`;
}
