import type { Labels, MetricFamily, Sample } from "../lib/prometheus_text.ts";

/** Metrics of one Ingress or Gateway route since the proxy started. */
export interface HttpMetrics {
  readonly requests: number;
  /**
   * Request counts by status class: index 2 counts 2xx responses, and so on. Index 0 counts requests whose client
   * disconnected before the response, which are exported with the label code="gone".
   */
  readonly classes: readonly number[];
  /** The bytes received in request bodies. Like `sentBytes`, it excludes headers. */
  readonly receivedBytes: number;
  readonly sentBytes: number;
  /** The total duration of all requests. */
  readonly durationMs: number;
  /**
   * The histogram of request durations: a non-cumulative count for each of `durationBoundsMs`, plus one overflow
   * bucket.
   */
  readonly durations: readonly number[];
}

/** The upper bounds of the duration buckets, in milliseconds. */
export const durationBoundsMs = [5, 10, 25, 50, 100, 250, 500, 1000, 2500, 5000, 10_000] as const;

/** Converts route metrics to Prometheus metric families. */
export function httpMetricFamilies(routes: Readonly<Record<string, HttpMetrics>>): readonly MetricFamily[] {
  const activeRoutes = Object.entries(routes).filter(([, { requests }]) => requests > 0);
  const family = (
    name: string,
    type: MetricFamily["type"],
    help: string,
    samplesOf: (metrics: HttpMetrics, labels: Labels) => Sample[],
  ) => ({
    name: `wherry_http_${name}`,
    type,
    help,
    samples: activeRoutes.flatMap(([route, metrics]) => samplesOf(metrics, { route })),
  });
  return [
    family("requests_total", "counter", "Requests served by a route of an Ingress or Gateway", ({ classes }, labels) =>
      classes.flatMap((value, digit) =>
        value === 0 ? [] : [{ labels: { ...labels, code: digit === 0 ? "gone" : `${digit}xx` }, value }],
      ),
    ),
    family(
      "request_duration_seconds",
      "histogram",
      "Time from receiving a request's headers to the end of its response",
      durationSamples,
    ),
    family(
      "received_bytes_total",
      "counter",
      "Bytes received in request bodies",
      ({ receivedBytes: value }, labels) => [{ labels, value }],
    ),
    family("sent_bytes_total", "counter", "Bytes sent in response bodies", ({ sentBytes: value }, labels) => [
      { labels, value },
    ]),
  ];
}

function durationSamples({ durations, durationMs, requests }: HttpMetrics, labels: Labels): Sample[] {
  let total = 0;
  const buckets = durations.map((count, at) => {
    const bound = durationBoundsMs[at];
    total += count;
    return {
      suffix: "_bucket",
      labels: { ...labels, le: bound === undefined ? "+Inf" : String(bound / 1000) },
      value: total,
    };
  });
  return [
    ...buckets,
    { suffix: "_sum", labels, value: durationMs / 1000 },
    { suffix: "_count", labels, value: requests },
  ];
}
