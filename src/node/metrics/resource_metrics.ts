/** /metrics/resource: the CPU and memory metrics that metrics-server scrapes. */
import type { MetricFamily, Sample } from "../../lib/prometheus_text.ts";
import { hostCpuMicros, hostWorkingSetBytes } from "./host_stats.ts";
import type { MetricsSources } from "./metrics_sources.ts";

export function* resourceMetrics({ files, cgroups, runtimeCache, clock }: MetricsSources): Generator<MetricFamily> {
  const runningContainers = runtimeCache
    .containers()
    .filter(({ state }) => state === "running")
    .flatMap((container) => {
      const usage = cgroups.cpuAndMemory(container.id);
      const { name, pod, startedAtMs = container.createdAtMs } = container;
      const { namespace, name: podName } = pod;
      const labels = { container: name, namespace, pod: podName };
      return usage === undefined ? [] : [{ labels, ...usage, startedAtMs, atMs: clock.now() }];
    });
  const atMs = clock.now();
  const nodeSamples = (value: number | undefined): Sample[] => (value === undefined ? [] : [{ value, atMs }]);
  const pods = new Map<
    string,
    { cpuMicros: number; workingSetBytes: number; labels: { namespace: string; pod: string } }
  >();
  for (const { labels, cpuMicros, workingSetBytes } of runningContainers) {
    const { namespace, pod } = labels;
    const sum = pods.get(`${namespace}/${pod}`) ?? { cpuMicros: 0, workingSetBytes: 0, labels: { namespace, pod } };
    sum.cpuMicros += cpuMicros;
    sum.workingSetBytes += workingSetBytes;
    pods.set(`${namespace}/${pod}`, sum);
  }
  const cpuMicros = hostCpuMicros(files);
  yield {
    name: "container_cpu_usage_seconds_total",
    type: "counter",
    help: "[STABLE] Cumulative cpu time consumed by the container in core-seconds",
    samples: runningContainers.map((one) => ({ labels: one.labels, value: one.cpuMicros / 1e6, atMs: one.atMs })),
  };
  yield {
    name: "container_memory_working_set_bytes",
    type: "gauge",
    help: "[STABLE] Current working set of the container in bytes",
    samples: runningContainers.map((one) => ({ labels: one.labels, value: one.workingSetBytes, atMs: one.atMs })),
  };
  yield {
    name: "container_start_time_seconds",
    type: "gauge",
    help: "[STABLE] Start time of the container since unix epoch in seconds",
    samples: runningContainers.map(({ labels, startedAtMs }) => ({ labels, value: startedAtMs / 1000 })),
  };
  yield {
    name: "node_cpu_usage_seconds_total",
    type: "counter",
    help: "[STABLE] Cumulative cpu time consumed by the node in core-seconds",
    samples: nodeSamples(cpuMicros === undefined ? undefined : cpuMicros / 1e6),
  };
  yield {
    name: "node_memory_working_set_bytes",
    type: "gauge",
    help: "[STABLE] Current working set of the node in bytes",
    samples: nodeSamples(hostWorkingSetBytes(files)),
  };
  yield {
    name: "pod_cpu_usage_seconds_total",
    type: "counter",
    help: "[STABLE] Cumulative cpu time consumed by the pod in core-seconds",
    samples: [...pods.values()].map((pod) => ({ labels: pod.labels, value: pod.cpuMicros / 1e6, atMs })),
  };
  yield {
    name: "pod_memory_working_set_bytes",
    type: "gauge",
    help: "[STABLE] Current working set of the pod in bytes",
    samples: [...pods.values()].map((pod) => ({ labels: pod.labels, value: pod.workingSetBytes, atMs })),
  };
  yield {
    name: "resource_scrape_error",
    type: "gauge",
    help: "[STABLE] 1 if there was an error while getting container metrics, 0 otherwise",
    samples: [{ value: 0 }],
  };
}
