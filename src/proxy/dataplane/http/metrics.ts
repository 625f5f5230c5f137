import { durationBoundsMs, type HttpMetrics } from "../../http_metrics.ts";

/** Metrics of one route since the process started. */
export class RouteMetrics implements HttpMetrics {
  requests = 0;
  /**
   * Request counts by status class: index 2 counts 2xx responses, and so on. Index 0 counts clients that disconnected
   * before the response.
   */
  readonly classes = [0, 0, 0, 0, 0, 0];
  receivedBytes = 0;
  sentBytes = 0;
  durationMs = 0;
  /**
   * A non-cumulative histogram of request durations, with one bucket for each of `durationBoundsMs` plus an overflow
   * bucket.
   */
  readonly durations = new Array<number>(durationBoundsMs.length + 1).fill(0);

  record(status: number, durationMs: number): void {
    this.requests++;
    const digit = Math.floor(status / 100);
    this.classes[digit] = (this.classes[digit] ?? 0) + 1;
    this.durationMs += durationMs;
    let at = 0;
    while (at < durationBoundsMs.length && durationMs > (durationBoundsMs[at] ?? 0)) at++;
    this.durations[at] = (this.durations[at] ?? 0) + 1;
  }
}
