import { durationBoundsMs, type HttpMetrics } from "../../http_metrics.ts";
import type { EndpointAddress } from "../../state.ts";
import { PathHistory } from "./path_history.ts";

const recentCount = 20;
const recentMs = 5 * 60_000;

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
  readonly #paths = new PathHistory();
  /** When the last forwarded requests ended, as a ring. The time of a request that got 5xx is negated. */
  readonly #recent: number[] = [];
  #recentIndex = 0;
  #firstEndpoint = "";
  /** Undefined if the last probe got no response. */
  #probeStatus: number | undefined = 200;

  /** It is no field, because the fields are sent to the control plane. */
  get paths(): PathHistory {
    return this.#paths;
  }

  get isAppDown(): boolean {
    return this.#probeStatus === undefined;
  }

  /** Forgets the recent requests if the endpoint has changed, because they say nothing about a new version. */
  setFirstEndpoint(endpoint: EndpointAddress | undefined): void {
    const text = `${endpoint?.address}:${endpoint?.port}`;
    if (text === this.#firstEndpoint) return;
    this.#firstEndpoint = text;
    this.#forgetRecent();
  }

  /** Forgets the recent requests when probes begin to fail, because earlier answers do not show that the app works. */
  recordProbe(status: number | undefined): void {
    if ((this.#probeStatus ?? 500) < 500 && (status ?? 500) >= 500) this.#forgetRecent();
    this.#probeStatus = status;
  }

  #forgetRecent(): void {
    this.#recent.length = 0;
    this.#recentIndex = 0;
  }

  /** Skips 502. A probe shows whether the app is reachable now, and those of a restart would count for minutes. */
  recordForwarded(status: number, nowMs: number): void {
    if (status === 502) return;
    this.#recent[this.#recentIndex] = status >= 500 ? -nowMs : nowMs;
    this.#recentIndex = (this.#recentIndex + 1) % recentCount;
  }

  recentTraffic(nowMs: number): { readonly requests: number; readonly failures: number } {
    const recent = this.#recent.filter((endedMs) => nowMs - Math.abs(endedMs) < recentMs);
    return { requests: recent.length, failures: recent.filter((endedMs) => endedMs < 0).length };
  }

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
