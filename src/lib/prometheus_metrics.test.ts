import { expect, test } from "bun:test";
import { Counter, Histogram } from "./prometheus_metrics.ts";

test("a counter keeps one series per label set, and deleteSeries() deletes the matching series", () => {
  const counter = new Counter("requests_total", "Requests.");
  counter.add({ pod: "a" });
  counter.add({ pod: "b" });
  counter.add({ pod: "a" }, 2);
  counter.deleteSeries(({ pod }) => pod === "b");
  expect(counter.family().samples).toEqual([{ labels: { pod: "a" }, value: 3 }]);
});

test("histogram buckets are cumulative and include their upper bound", () => {
  const histogram = new Histogram("duration_seconds", "Duration.", [1, 2]);
  for (const seconds of [1, 1.5, 4]) histogram.observe(seconds);
  expect(histogram.family().samples.map(({ suffix, labels, value }) => [suffix, labels?.le, value])).toEqual([
    ["_bucket", "1", 1],
    ["_bucket", "2", 2],
    ["_bucket", "+Inf", 3],
    ["_sum", undefined, 6.5],
    ["_count", undefined, 3],
  ]);
});
