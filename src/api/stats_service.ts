import type { Forecast, TimeSeries, TimeSeriesQuery } from "../additions/wherry_api/metrics/forecast.ts";
import type { ClosedRoute } from "../additions/wherry_api/networking/closed_route.ts";

/** Authorizes one read of API objects. Throws StatusError 403 if the user is not allowed to read those objects. */
export type ReadCheck = (read: {
  readonly verb: "get" | "list";
  readonly group: string;
  readonly resource: string;
  readonly namespace?: string;
  readonly name?: string;
}) => void;

/** Provides the nodes' statistics for the last day and the state of the Ingresses. Implemented in server/console/. */
export interface StatsService {
  /**
   * Returns data for predicting problems, such as disk writes per node and certificate expiry dates. A certificate in a
   * Secret is included only if `maySeeSecrets` is true for its namespace.
   */
  forecast(maySeeSecrets: (namespace: string) => boolean): Promise<Forecast>;
  timeSeries(query: TimeSeriesQuery): Promise<TimeSeries>;
  /**
   * Returns the Ingresses that respond with 503 because their access control cannot be enforced. Calls `check` before
   * each read of API objects.
   */
  closedRoutes(check: ReadCheck): Promise<ClosedRoute[]>;
}
