import { expect, test } from "bun:test";
import { formatPrometheusText } from "../lib/prometheus_text.ts";
import { RouteMetrics } from "./dataplane/http/metrics.ts";
import { httpMetricFamilies } from "./http_metrics.ts";

test("exports request counts, durations and bytes for routes that have had requests", () => {
  const shop = new RouteMetrics();
  for (const [status, durationMs] of [
    [200, 4],
    [200, 30],
    [503, 20_000],
  ] as const)
    shop.record(status, durationMs);
  shop.sentBytes = 7;
  const text = formatPrometheusText(httpMetricFamilies({ "ingress/default/shop/0": shop, idle: new RouteMetrics() }));
  for (const line of [
    'wherry_http_requests_total{route="ingress/default/shop/0",code="2xx"} 2',
    'wherry_http_requests_total{route="ingress/default/shop/0",code="5xx"} 1',
    'wherry_http_request_duration_seconds_bucket{route="ingress/default/shop/0",le="0.005"} 1',
    'wherry_http_request_duration_seconds_bucket{route="ingress/default/shop/0",le="0.05"} 2',
    'wherry_http_request_duration_seconds_bucket{route="ingress/default/shop/0",le="+Inf"} 3',
    'wherry_http_request_duration_seconds_count{route="ingress/default/shop/0"} 3',
    'wherry_http_sent_bytes_total{route="ingress/default/shop/0"} 7',
  ])
    expect(text).toContain(`${line}\n`);
  expect(text).not.toContain("idle");
});
