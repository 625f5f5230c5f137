import type { Clock, Timer } from "../../env/clock.ts";
import type { HttpState } from "../../ingress/http_state.ts";
import type { NodeTraffic } from "../../wherry_api/metrics/traffic_report.ts";
import type { HttpMetrics } from "../http_metrics.ts";
import { requestsByService, type ServiceHttpTotals } from "./http_requests.ts";
import type { ReadFlows } from "./kernel_flow.ts";
import { SlidingWindowSums } from "./sliding_window_sums.ts";
import { retentionMs, TrafficCounter, type TrafficNetworks } from "./traffic_counter.ts";

export interface NodeTrafficOptions {
  readonly networks: TrafficNetworks;
  readonly readFlows: ReadFlows;
  readonly httpState: () => HttpState | undefined;
  readonly httpMetrics: () => Promise<Readonly<Record<string, HttpMetrics>>>;
  readonly clock: Clock;
}

/** The minimum time between two reads of conntrack, regardless of the number of clients. */
const minSampleIntervalMs = 2500;

/**
 * Collects this node's traffic statistics while clients request them. It discards its data two minutes after the last
 * request.
 */
export class NodeTrafficCollector {
  readonly #options: NodeTrafficOptions;
  #sampler: Sampler | undefined;
  #expiryTimer: Timer | undefined;
  #latestSample: Promise<NodeTraffic> | undefined;
  /**
   * The time at which the last sample finished. It is Infinity while a sample is in progress, which makes `report`
   * reuse that sample instead of starting another.
   */
  #lastSampleEndMs = Number.NEGATIVE_INFINITY;

  constructor(options: NodeTrafficOptions) {
    this.#options = options;
  }

  report(): Promise<NodeTraffic> {
    const { clock } = this.#options;
    this.#expiryTimer?.cancel();
    this.#expiryTimer = clock.schedule(retentionMs, () => {
      this.#sampler = undefined;
    });
    const nowMs = clock.monotonicMs();
    if (this.#latestSample !== undefined && nowMs - this.#lastSampleEndMs < minSampleIntervalMs)
      return this.#latestSample;
    this.#lastSampleEndMs = Number.POSITIVE_INFINITY;
    this.#sampler ??= new Sampler(this.#options);
    this.#latestSample = this.#sampler.sample(nowMs).finally(() => {
      this.#lastSampleEndMs = clock.monotonicMs();
    });
    return this.#latestSample;
  }
}

class Sampler {
  readonly #options: NodeTrafficOptions;
  readonly #counter: TrafficCounter;
  readonly #requests = new SlidingWindowSums(retentionMs);
  readonly #bytes = new SlidingWindowSums(retentionMs);
  #previousSample: { readonly atMs: number; readonly totals: ReadonlyMap<string, ServiceHttpTotals> } | undefined;

  constructor(options: NodeTrafficOptions) {
    this.#options = options;
    this.#counter = new TrafficCounter(options.networks);
  }

  async sample(nowMs: number): Promise<NodeTraffic> {
    const { readFlows, httpState, httpMetrics } = this.#options;
    await this.#counter.sample(readFlows(), nowMs);
    // Metrics are briefly unavailable while the proxy process is being replaced.
    const totals = requestsByService(httpState(), await httpMetrics().catch(() => ({})));
    const previous = this.#previousSample;
    if (previous !== undefined) {
      const increases = (select: (totals: ServiceHttpTotals) => number) =>
        new Map([...totals].map(([key, total]) => [key, counterIncrease(select, total, previous.totals.get(key))]));
      this.#requests.add(
        previous.atMs,
        nowMs,
        increases(({ requests }) => requests),
      );
      this.#bytes.add(
        previous.atMs,
        nowMs,
        increases(({ bytes }) => bytes),
      );
    }
    this.#previousSample = { atMs: nowMs, totals };
    const bytes = this.#bytes.sums();
    const requests = [...this.#requests.sums()].flatMap(([key, count]) => {
      const [namespace = "", service = ""] = key.split("/");
      return count === 0 ? [] : [{ namespace, service, requests: count, bytes: bytes.get(key) ?? 0 }];
    });
    return { ...this.#counter.report(), requests };
  }
}

/** Returns the increase of a counter. If the counter decreased, it was reset, so its current value is the increase. */
function counterIncrease<T>(select: (item: T) => number, current: T, before: T | undefined): number {
  const increase = select(current) - (before === undefined ? 0 : select(before));
  return increase < 0 ? select(current) : increase;
}
