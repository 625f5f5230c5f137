import type { Clock, Timer } from "../../env/clock.ts";
import type { HttpState } from "../../ingress/http_state.ts";
import type { NodeTraffic } from "../../kinds/metrics/traffic_report.ts";
import type { HttpMetrics } from "../http_metrics.ts";
import { requestsByService, type ServiceRequests } from "./http_requests.ts";
import type { ReadFlows } from "./kernel_flow.ts";
import { RecentSums } from "./recent_sums.ts";
import { rememberedMs, TrafficCounter, type TrafficNetworks } from "./traffic_counter.ts";

export interface NodeTrafficOptions {
  readonly networks: TrafficNetworks;
  readonly readFlows: ReadFlows;
  readonly http: () => HttpState | undefined;
  readonly figures: () => Promise<Readonly<Record<string, HttpMetrics>>>;
  readonly clock: Clock;
}

/** The minimum time between two reads of conntrack, regardless of the number of clients. */
const lookAgainMs = 2500;

/**
 * Collects this node's traffic statistics while clients request them. It discards its data two minutes after the last
 * request.
 */
export class NodeTrafficCollector {
  readonly #options: NodeTrafficOptions;
  #watch: Watch | undefined;
  #forgetting: Timer | undefined;
  #looking: Promise<NodeTraffic> | undefined;
  /** When the last sample finished. Infinity while a sample is in progress, so that only one runs at a time. */
  #lookedMs = Number.NEGATIVE_INFINITY;

  constructor(options: NodeTrafficOptions) {
    this.#options = options;
  }

  report(): Promise<NodeTraffic> {
    const { clock } = this.#options;
    this.#forgetting?.cancel();
    this.#forgetting = clock.schedule(rememberedMs, () => {
      this.#watch = undefined;
    });
    const nowMs = clock.monotonicMs();
    if (this.#looking !== undefined && nowMs - this.#lookedMs < lookAgainMs) return this.#looking;
    this.#lookedMs = Number.POSITIVE_INFINITY;
    this.#watch ??= new Watch(this.#options);
    this.#looking = this.#watch.look(nowMs).finally(() => {
      this.#lookedMs = clock.monotonicMs();
    });
    return this.#looking;
  }
}

class Watch {
  readonly #options: NodeTrafficOptions;
  readonly #counter: TrafficCounter;
  readonly #requests = new RecentSums(rememberedMs);
  readonly #bytes = new RecentSums(rememberedMs);
  #last: { readonly atMs: number; readonly totals: ReadonlyMap<string, ServiceRequests> } | undefined;

  constructor(options: NodeTrafficOptions) {
    this.#options = options;
    this.#counter = new TrafficCounter(options.networks);
  }

  async look(nowMs: number): Promise<NodeTraffic> {
    const { readFlows, http, figures } = this.#options;
    await this.#counter.look(readFlows(), nowMs);
    // A proxy that is being replaced has no metrics for a moment.
    const totals = requestsByService(http(), await figures().catch(() => ({})));
    const last = this.#last;
    if (last !== undefined) {
      const grown = (of: (one: ServiceRequests) => number) =>
        new Map([...totals].map(([key, total]) => [key, growth(of, total, last.totals.get(key))]));
      this.#requests.add(
        last.atMs,
        nowMs,
        grown(({ requests }) => requests),
      );
      this.#bytes.add(
        last.atMs,
        nowMs,
        grown(({ bytes }) => bytes),
      );
    }
    this.#last = { atMs: nowMs, totals };
    const bytes = this.#bytes.sums();
    const requests = [...this.#requests.sums()].flatMap(([key, count]) => {
      const [namespace = "", service = ""] = key.split("/");
      return count === 0 ? [] : [{ namespace, service, requests: count, bytes: bytes.get(key) ?? 0 }];
    });
    return { ...this.#counter.report(), requests };
  }
}

/** The increase of a counter. A counter that decreased was reset. */
function growth<T>(of: (one: T) => number, now: T, before: T | undefined): number {
  const more = of(now) - (before === undefined ? 0 : of(before));
  return more < 0 ? of(now) : more;
}
