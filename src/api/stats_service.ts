import type { AppSeries, AppSeriesQuery } from "../wherry_api/metrics/app_series.ts";
import type { Forecast, TimeSeries, TimeSeriesQuery } from "../wherry_api/metrics/forecast.ts";
import type { ClosedRoute } from "../wherry_api/networking/closed_route.ts";

/** Checks that the user may make the given get or list request. Throws StatusError 403 otherwise. */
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
   * Returns data for predicting problems, such as disk writes per node and certificate expiry dates. A certificate from
   * a Secret is included only if `maySeeSecrets` returns true for the Secret's namespace.
   */
  forecast(maySeeSecrets: (namespace: string) => boolean): Promise<Forecast>;
  timeSeries(query: TimeSeriesQuery): Promise<TimeSeries>;
  appSeries(query: AppSeriesQuery): Promise<AppSeries>;
  /**
   * Returns the Ingresses that have failed closed: they respond with 503 because Wherry cannot enforce the access
   * control that they configure. Calls `authorizeRead` before each read of API objects.
   */
  closedRoutes(authorizeRead: ReadCheck, namespace: string | undefined): Promise<ClosedRoute[]>;
}
