import type { ResourcePath } from "./request_info.ts";

/**
 * The HTTP methods that get their own label value. Any other method is counted as "other". This bounds the number of
 * series, because HTTP/2 lets a client send arbitrary methods.
 */
const knownMethods: ReadonlySet<string> = new Set(["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"]);

/** Histogram buckets in seconds, based on kube-apiserver's. */
const buckets = [0.005, 0.025, 0.05, 0.1, 0.2, 0.4, 0.6, 0.8, 1, 1.25, 1.5, 2, 3, 4, 5, 6, 8, 10, 15, 20, 30, 45, 60];

/** The status codes of requests that the server terminated to protect itself: throttled (429) or timed out (504). */
const terminationCodes: ReadonlySet<number> = new Set([429, 504]);

interface RequestCounters {
  /** Response counts by status code. */
  readonly countsByCode: Map<number, number>;
  /** Non-cumulative counts for `buckets`, followed by the count for +Inf. */
  readonly bucketCounts: number[];
  totalSeconds: number;
}

/** Request metrics for /metrics. They have kube-apiserver's names and labels, so that existing dashboards work. */
export class RequestMetrics {
  /** Keyed by the formatted labels. */
  readonly #requests = new Map<string, RequestCounters>();
  #inFlight = 0;

  recordStart(): void {
    this.#inFlight++;
  }

  /**
   * Records a finished request. Pass `path` only if the resource type exists, because otherwise any client could create
   * arbitrary label values.
   */
  recordFinish(method: string, path: ResourcePath | undefined, isStream: boolean, code: number, tookMs: number): void {
    this.#inFlight--;
    const labels = labelsOf(knownMethods.has(method) ? method : "other", path, isStream);
    let series = this.#requests.get(labels);
    if (series === undefined) {
      series = { countsByCode: new Map(), bucketCounts: new Array(buckets.length + 1).fill(0), totalSeconds: 0 };
      this.#requests.set(labels, series);
    }
    series.countsByCode.set(code, (series.countsByCode.get(code) ?? 0) + 1);
    if (isStream) return;
    const seconds = tookMs / 1000;
    let at = 0;
    while (at < buckets.length && seconds > (buckets[at] ?? 0)) at++;
    series.bucketCounts[at] = (series.bucketCounts[at] ?? 0) + 1;
    series.totalSeconds += seconds;
  }

  /** Returns the metrics in Prometheus' text format. */
  text(gitVersion: string): string {
    const lines = [
      "# HELP kubernetes_build_info A metric with a constant '1' value labelled by the version.",
      "# TYPE kubernetes_build_info gauge",
      `kubernetes_build_info{git_version="${gitVersion}"} 1`,
      "# HELP apiserver_current_inflight_requests Requests in flight, excluding established watches.",
      "# TYPE apiserver_current_inflight_requests gauge",
      `apiserver_current_inflight_requests ${this.#inFlight}`,
      "# HELP apiserver_request_total Completed requests, by verb, resource and code.",
      "# TYPE apiserver_request_total counter",
      ...[...this.#requests].flatMap(([labels, { countsByCode }]) =>
        [...countsByCode].map(([code, count]) => `apiserver_request_total{${labels},code="${code}"} ${count}`),
      ),
      "# HELP apiserver_request_terminations_total Requests that were throttled or timed out to protect the server.",
      "# TYPE apiserver_request_terminations_total counter",
      ...[...this.#requests].flatMap(([labels, { countsByCode }]) =>
        [...countsByCode].flatMap(([code, count]) =>
          terminationCodes.has(code) ? [`apiserver_request_terminations_total{${labels},code="${code}"} ${count}`] : [],
        ),
      ),
      ...this.#histogram("apiserver_request_duration_seconds", "Time until the response started, excluding streams."),
      ...this.#histogram(
        "apiserver_request_sli_duration_seconds",
        "Same as apiserver_request_duration_seconds: time until the response started, excluding streams.",
      ),
    ];
    return `${lines.join("\n")}\n`;
  }

  *#histogram(name: string, help: string): Generator<string> {
    yield `# HELP ${name} ${help}`;
    yield `# TYPE ${name} histogram`;
    for (const [labels, { bucketCounts, totalSeconds }] of this.#requests) {
      if (bucketCounts.every((count) => count === 0)) continue;
      let total = 0;
      for (const [at, count] of bucketCounts.entries()) {
        total += count;
        yield `${name}_bucket{${labels},le="${buckets[at] ?? "+Inf"}"} ${total}`;
      }
      yield `${name}_sum{${labels}} ${totalSeconds}`;
      yield `${name}_count{${labels}} ${total}`;
    }
  }
}

function labelsOf(method: string, path: ResourcePath | undefined, isStream: boolean): string {
  const { group = "", version = "", plural = "", subresource = "", name, namespace } = path ?? {};
  const isCollection = path !== undefined && name === undefined;
  const verb = isStream
    ? subresource === ""
      ? "WATCH"
      : "CONNECT"
    : isCollection && method === "GET"
      ? "LIST"
      : isCollection && method === "DELETE"
        ? "DELETECOLLECTION"
        : method;
  const scope =
    path === undefined ? "" : name !== undefined ? "resource" : namespace !== undefined ? "namespace" : "cluster";
  return `verb="${verb}",group="${group}",version="${version}",resource="${plural}",subresource="${subresource}",scope="${scope}",component="apiserver"`;
}
