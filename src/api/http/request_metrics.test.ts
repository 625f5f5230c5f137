import { expect, test } from "bun:test";
import { parseResourcePath } from "./request_info.ts";
import { RequestMetrics } from "./request_metrics.ts";

const labels = 'group="",version="v1",resource="pods",subresource="",scope="resource",component="apiserver"';

test("all non-standard HTTP methods are counted under verb=other", () => {
  const metrics = new RequestMetrics();
  const path = parseResourcePath("/api/v1/namespaces/default/pods/web");
  for (const method of ["GET", "ONE", 'TWO",evil="', "THREE"]) {
    metrics.recordStart();
    metrics.recordFinish(method, path, /* isStream */ false, 401, 30);
  }
  const lines = metrics.text("v1").split("\n");
  expect(lines.filter((line) => line.startsWith("apiserver_request_total{"))).toEqual([
    `apiserver_request_total{verb="GET",${labels},code="401"} 1`,
    `apiserver_request_total{verb="other",${labels},code="401"} 3`,
  ]);
  expect(lines).toContain(`apiserver_request_duration_seconds_bucket{verb="other",${labels},le="0.025"} 0`);
  expect(lines).toContain(`apiserver_request_duration_seconds_bucket{verb="other",${labels},le="+Inf"} 3`);
  expect(lines).toContain(`apiserver_request_duration_seconds_sum{verb="GET",${labels}} 0.03`);
});
