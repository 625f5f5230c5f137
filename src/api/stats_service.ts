import type { Forecast, TimeSeries, TimeSeriesQuery } from "../kinds/metrics/forecast.ts";

/** What the nodes noted in the last day, as server/console/ gathers it. */
export interface DiaryDesk {
  /** Of certificates in Secrets only those in namespaces where `maySeeSecrets`. */
  outlook(maySeeSecrets: (namespace: string) => boolean): Promise<Forecast>;
  course(wish: TimeSeriesQuery): Promise<TimeSeries>;
}
