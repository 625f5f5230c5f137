import type { Forecast, TimeSeries, TimeSeriesQuery } from "../kinds/metrics/forecast.ts";

/** What the nodes noted in the last day, as server/console/ gathers it. */
export interface StatsService {
  /** Of certificates in Secrets only those in namespaces where `maySeeSecrets`. */
  forecast(maySeeSecrets: (namespace: string) => boolean): Promise<Forecast>;
  timeSeries(query: TimeSeriesQuery): Promise<TimeSeries>;
}
