/** Records metrics for the API requests that this process's components make. The metrics match those of client-go. */
import type { Clock } from "../env/clock.ts";
import { StatusError } from "../kinds/meta/status_error.ts";
import { Counter, Histogram } from "../lib/prometheus_metrics.ts";
import type { MetricFamily } from "../lib/prometheus_text.ts";
import type { ApiCall, Transport } from "./transport.ts";

const httpMethodByVerb = {
  get: "GET",
  list: "GET",
  create: "POST",
  update: "PUT",
  patch: "PATCH",
  delete: "DELETE",
  deletecollection: "DELETE",
} as const;

export class ClientMetrics {
  readonly #clock: Clock;
  readonly #host: string;
  readonly #requests = new Counter(
    "rest_client_requests_total",
    "Number of HTTP requests, partitioned by status code, method, and host.",
  );
  readonly #durations = new Histogram(
    "rest_client_request_duration_seconds",
    "Request latency in seconds. Broken down by verb, and host.",
    [0.005, 0.025, 0.1, 0.25, 0.5, 1, 2, 4, 8, 15, 30, 60],
  );

  /** `host` is the value of the metrics' host label. */
  constructor(clock: Clock, host: string) {
    this.#clock = clock;
    this.#host = host;
  }

  families(): MetricFamily[] {
    return [this.#requests.family(), this.#durations.family()];
  }

  instrument(transport: Transport): Transport {
    const host = this.#host;
    const send = async (call: ApiCall, signal?: AbortSignal) => {
      const method = httpMethodByVerb[call.verb];
      const startedAt = this.#clock.monotonicMs();
      let code = call.verb === "create" ? 201 : 200;
      try {
        return await transport.send(call, signal);
      } catch (error) {
        code = error instanceof StatusError ? error.code : 500;
        throw error;
      } finally {
        this.#requests.add({ code: String(code), host, method });
        this.#durations.observe((this.#clock.monotonicMs() - startedAt) / 1000, { host, verb: method });
      }
    };
    return { send, watch: (call, signal) => transport.watch(call, signal) };
  }
}
