import { durationBounds, type HttpMetrics } from "../../http_metrics.ts";

/** Metrics of one route since the process started. */
export class RouteMetrics implements HttpMetrics {
  requests = 0;
  /** By the first digit of the answer's status; 0: the client was gone before. */
  readonly classes = [0, 0, 0, 0, 0, 0];
  receivedBytes = 0;
  sentBytes = 0;
  durationMs = 0;
  /** How many took as long as their bound says, each counted once. */
  readonly durations = new Array<number>(durationBounds.length + 1).fill(0);

  count(status: number, durationMs: number): void {
    this.requests++;
    const digit = Math.floor(status / 100);
    this.classes[digit] = (this.classes[digit] ?? 0) + 1;
    this.durationMs += durationMs;
    let at = 0;
    while (at < durationBounds.length && durationMs > (durationBounds[at] ?? 0)) at++;
    this.durations[at] = (this.durations[at] ?? 0) + 1;
  }
}
