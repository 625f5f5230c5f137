import type { Forecast, TimeSeries, TimeSeriesQuery } from "../additions/wherry_api/metrics/forecast.ts";
import type { ClosedRoute } from "../additions/wherry_api/networking/closed_route.ts";

/** Throws StatusError 403 if the caller may not make this read. */
export type ReadCheck = (read: {
  readonly verb: "get" | "list";
  readonly group: string;
  readonly resource: string;
  readonly namespace?: string;
  readonly name?: string;
}) => void;

/** The nodes' statistics of the last day and the state of the Ingresses, collected by server/console/. */
export interface StatsService {
  /** Includes a Secret's certificate only if `maySeeSecrets` is true for its namespace. */
  forecast(maySeeSecrets: (namespace: string) => boolean): Promise<Forecast>;
  timeSeries(query: TimeSeriesQuery): Promise<TimeSeries>;
  /** Calls `check` before each read. */
  closedRoutes(check: ReadCheck): Promise<ClosedRoute[]>;
}
