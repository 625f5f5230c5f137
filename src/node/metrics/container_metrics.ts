/** /metrics/cadvisor: container, pod network and host metrics, with the kubelet's names and labels. */

import { integerValue, milliValue, parseQuantity } from "../../kinds/machinery/quantity.ts";
import type { Labels, MetricFamily, Sample } from "../../lib/prometheus_text.ts";
import { hostVethNameOf } from "../network/veth_name.ts";
import { type ContainerStats, containerStats } from "./container_stats.ts";
import {
  hostBlockDevices,
  hostCpuMicros,
  hostInterfaceStats,
  hostMemory,
  hostStartedAtMs,
  hostWorkingSetBytes,
  type InterfaceStats,
  isHostInterface,
} from "./host_stats.ts";
import type { MetricsSources } from "./metrics_sources.ts";

type SampleExtractor = (stats: ContainerStats) => readonly (readonly [extra: Labels, value: number])[];
type MetricRow = readonly [name: string, type: MetricFamily["type"], help: string, samples: SampleExtractor];

const singleSample =
  (value: (stats: ContainerStats) => number): SampleExtractor =>
  (stats) => [[{}, value(stats)]];
const cpuTotalSample =
  (value: (stats: ContainerStats) => number): SampleExtractor =>
  (stats) => [[{ cpu: "total" }, value(stats)]];
/** Omits the sample for a container without a CPU limit, which has no CFS periods. */
const sampleIfCpuLimited =
  (value: (stats: ContainerStats) => number): SampleExtractor =>
  (stats) =>
    stats.cfsPeriods === 0 ? [] : [[{}, value(stats)]];
const perDiskSamples =
  (value: (stats: ContainerStats["disks"][number]) => number): SampleExtractor =>
  ({ disks }) =>
    disks.map((disk) => [{ device: disk.device }, value(disk)]);

const metricTable: readonly MetricRow[] = [
  [
    "container_cpu_usage_seconds_total",
    "counter",
    "Cumulative cpu time consumed in seconds.",
    cpuTotalSample(({ cpuSeconds }) => cpuSeconds),
  ],
  [
    "container_cpu_user_seconds_total",
    "counter",
    "Cumulative user cpu time consumed in seconds.",
    singleSample(({ userSeconds }) => userSeconds),
  ],
  [
    "container_cpu_system_seconds_total",
    "counter",
    "Cumulative system cpu time consumed in seconds.",
    singleSample(({ systemSeconds }) => systemSeconds),
  ],
  [
    "container_cpu_cfs_periods_total",
    "counter",
    "Number of elapsed enforcement period intervals.",
    sampleIfCpuLimited(({ cfsPeriods }) => cfsPeriods),
  ],
  [
    "container_cpu_cfs_throttled_periods_total",
    "counter",
    "Number of throttled period intervals.",
    sampleIfCpuLimited(({ throttledPeriods }) => throttledPeriods),
  ],
  [
    "container_cpu_cfs_throttled_seconds_total",
    "counter",
    "Total time duration the container has been throttled.",
    sampleIfCpuLimited(({ throttledSeconds }) => throttledSeconds),
  ],
  [
    "container_memory_usage_bytes",
    "gauge",
    "Current memory usage in bytes, including all memory regardless of when it was accessed",
    singleSample(({ memory }) => memory.usage),
  ],
  [
    "container_memory_working_set_bytes",
    "gauge",
    "Current working set in bytes.",
    singleSample(({ memory }) => memory.workingSet),
  ],
  ["container_memory_rss", "gauge", "Size of RSS in bytes.", singleSample(({ memory }) => memory.rss)],
  [
    "container_memory_cache",
    "gauge",
    "Number of bytes of page cache memory.",
    singleSample(({ memory }) => memory.cache),
  ],
  [
    "container_memory_mapped_file",
    "gauge",
    "Size of memory mapped files in bytes.",
    singleSample(({ memory }) => memory.mapped),
  ],
  ["container_memory_swap", "gauge", "Container swap usage in bytes.", singleSample(({ memory }) => memory.swap)],
  [
    "container_memory_kernel_usage",
    "gauge",
    "Size of kernel memory allocated in bytes.",
    singleSample(({ memory }) => memory.kernel),
  ],
  [
    "container_memory_max_usage_bytes",
    "gauge",
    "Maximum memory usage recorded in bytes",
    singleSample(({ memory }) => memory.peak),
  ],
  [
    "container_memory_total_active_file_bytes",
    "gauge",
    "Current total active file in bytes.",
    singleSample(({ memory }) => memory.activeFile),
  ],
  [
    "container_memory_total_inactive_file_bytes",
    "gauge",
    "Current total inactive file in bytes.",
    singleSample(({ memory }) => memory.inactiveFile),
  ],
  [
    "container_memory_failcnt",
    "counter",
    "Number of memory usage hits limits",
    singleSample(({ memory }) => memory.limitHits),
  ],
  [
    "container_memory_failures_total",
    "counter",
    "Cumulative count of memory allocation failures.",
    ({ memory }) => [
      [{ failure_type: "pgfault", scope: "container" }, memory.pageFaults],
      [{ failure_type: "pgmajfault", scope: "container" }, memory.majorPageFaults],
    ],
  ],
  [
    "container_oom_events_total",
    "counter",
    "Count of out of memory events observed for the container",
    singleSample(({ memory }) => memory.oomKills),
  ],
  [
    "container_processes",
    "gauge",
    "Number of processes running inside the container.",
    singleSample(({ processes }) => processes),
  ],
  [
    "container_threads",
    "gauge",
    "Number of threads running inside the container",
    singleSample(({ threads }) => threads),
  ],
  ["container_fs_reads_total", "counter", "Cumulative count of reads completed", perDiskSamples(({ reads }) => reads)],
  [
    "container_fs_writes_total",
    "counter",
    "Cumulative count of writes completed",
    perDiskSamples(({ writes }) => writes),
  ],
  [
    "container_fs_reads_bytes_total",
    "counter",
    "Cumulative count of bytes read",
    perDiskSamples(({ readBytes }) => readBytes),
  ],
  [
    "container_fs_writes_bytes_total",
    "counter",
    "Cumulative count of bytes written",
    perDiskSamples(({ writtenBytes }) => writtenBytes),
  ],
];

const networkMetricTable: readonly (readonly [name: string, help: string, value: (link: InterfaceStats) => number])[] =
  [
    ["receive_bytes_total", "Cumulative count of bytes received", ({ received }) => received.bytes],
    ["receive_packets_total", "Cumulative count of packets received", ({ received }) => received.packets],
    [
      "receive_packets_dropped_total",
      "Cumulative count of packets dropped while receiving",
      ({ received }) => received.dropped,
    ],
    [
      "receive_errors_total",
      "Cumulative count of errors encountered while receiving",
      ({ received }) => received.errors,
    ],
    ["transmit_bytes_total", "Cumulative count of bytes transmitted", ({ sent }) => sent.bytes],
    ["transmit_packets_total", "Cumulative count of packets transmitted", ({ sent }) => sent.packets],
    [
      "transmit_packets_dropped_total",
      "Cumulative count of packets dropped while transmitting",
      ({ sent }) => sent.dropped,
    ],
    ["transmit_errors_total", "Cumulative count of errors encountered while transmitting", ({ sent }) => sent.errors],
  ];

const hostLabels = { container: "", id: "/", image: "", name: "", namespace: "", pod: "" };

export function* containerMetrics(sources: MetricsSources): Generator<MetricFamily> {
  const { files, cgroups, runtimeCache, clock } = sources;
  const devices = hostBlockDevices(files);
  const runningContainers = runtimeCache
    .containers()
    .filter(({ state }) => state === "running")
    .flatMap((container) => {
      const stats = containerStats(cgroups, container.id);
      if (stats === undefined) return [];
      const disks = stats.disks.map((disk) => ({ ...disk, device: devices.get(disk.device) ?? disk.device }));
      const { id, name, image, pod, startedAtMs = container.createdAtMs } = container;
      const labels = {
        container: name,
        id: cgroups.pathOf(id) ?? "",
        image,
        name: id,
        namespace: pod.namespace,
        pod: pod.name,
      };
      return [{ labels, stats: { ...stats, disks }, startedAtMs }];
    });

  const hostSamples = new Map<string, Sample>();
  const addHostSample = (name: string, value: number | undefined, extraLabels: Labels = {}) => {
    if (value !== undefined) hostSamples.set(name, { labels: { ...hostLabels, ...extraLabels }, value });
  };
  const memory = hostMemory(files);
  const cpuMicros = hostCpuMicros(files);
  if (cpuMicros !== undefined) addHostSample("container_cpu_usage_seconds_total", cpuMicros / 1e6, { cpu: "total" });
  addHostSample("container_memory_working_set_bytes", hostWorkingSetBytes(files));
  addHostSample("container_memory_usage_bytes", (memory.MemTotal ?? 0) - (memory.MemFree ?? 0));
  addHostSample("container_memory_rss", memory.AnonPages);
  addHostSample("container_memory_cache", memory.Cached);

  for (const [name, type, help, samplesOf] of metricTable) {
    const samples = runningContainers.flatMap(({ labels, stats }) =>
      samplesOf(stats).map(([extraLabels, value]) => ({ labels: { ...labels, ...extraLabels }, value })),
    );
    const hostSample = hostSamples.get(name);
    yield { name, type, help, samples: hostSample === undefined ? samples : [hostSample, ...samples] };
  }
  yield {
    name: "container_start_time_seconds",
    type: "gauge",
    help: "Start time of the container since unix epoch in seconds.",
    samples: [
      { labels: hostLabels, value: hostStartedAtMs(files) / 1000 },
      ...runningContainers.map(({ labels, startedAtMs }) => ({ labels, value: startedAtMs / 1000 })),
    ],
  };
  yield {
    name: "container_last_seen",
    type: "gauge",
    help: "Last time a container was seen by the exporter",
    samples: runningContainers.map(({ labels }) => ({ labels, value: Math.floor(clock.now() / 1000) })),
  };
  yield* specMetrics(sources, runningContainers);
  yield* networkMetrics(sources);
  yield* machineMetrics(sources);
}

/** The metrics for the containers' resource limits. */
function* specMetrics(
  { pods }: MetricsSources,
  running: readonly { readonly labels: Labels }[],
): Generator<MetricFamily> {
  const limits = new Map(
    pods().flatMap(({ metadata, spec }) =>
      spec.containers.map(({ name, resources }) => [
        `${metadata.namespace}/${metadata.name}/${name}`,
        resources?.limits,
      ]),
    ),
  );
  const limitsOf = ({ namespace, pod, container }: Labels) => limits.get(`${namespace}/${pod}/${container}`);
  yield {
    name: "container_spec_memory_limit_bytes",
    type: "gauge",
    help: "Memory limit for the container.",
    samples: running.map(({ labels }) => {
      const memory = limitsOf(labels)?.memory;
      return { labels, value: memory === undefined ? 0 : integerValue(parseQuantity(memory)) };
    }),
  };
  yield {
    name: "container_spec_cpu_period",
    type: "gauge",
    help: "CPU period of the container.",
    samples: running.map(({ labels }) => ({ labels, value: 100_000 })),
  };
  yield {
    name: "container_spec_cpu_quota",
    type: "gauge",
    help: "CPU quota of the container.",
    samples: running.flatMap(({ labels }) => {
      const cpu = limitsOf(labels)?.cpu;
      return cpu === undefined ? [] : [{ labels, value: milliValue(parseQuantity(cpu)) * 100 }];
    }),
  };
}

/**
 * The network metrics of the host and each pod. A pod's counters are read from the host's end of its veth pair, so sent
 * and received are swapped.
 */
function* networkMetrics({ files, cgroups, runtimeCache }: MetricsSources): Generator<MetricFamily> {
  const statsByInterface = hostInterfaceStats(files);
  const labelledStats = [...statsByInterface]
    .filter(([name]) => isHostInterface(name))
    .map(([name, link]) => ({ labels: { ...hostLabels, interface: name }, link }));
  for (const pod of runtimeCache.pods()) {
    const link = statsByInterface.get(hostVethNameOf(pod.uid));
    const sandbox = runtimeCache.forPod(pod.uid).sandboxes.find(({ state }) => state === "running");
    if (link === undefined || sandbox === undefined) continue;
    const labels = {
      container: "",
      id: cgroups.pathOf(sandbox.id) ?? "",
      image: "wherry/pause",
      interface: "eth0",
      name: sandbox.id,
      namespace: pod.namespace,
      pod: pod.name,
    };
    labelledStats.push({ labels, link: { received: link.sent, sent: link.received } });
  }
  for (const [name, help, value] of networkMetricTable)
    yield {
      name: `container_network_${name}`,
      type: "counter",
      help,
      samples: labelledStats.map(({ labels, link }) => ({ labels, value: value(link) })),
    };
}

function* machineMetrics({ hostInfo }: MetricsSources): Generator<MetricFamily> {
  const labels = { boot_id: hostInfo.bootId, machine_id: hostInfo.machineId, system_uuid: hostInfo.systemUuid };
  const gauge = (name: string, help: string, value: number, sampleLabels: Labels = labels): MetricFamily => ({
    name,
    type: "gauge",
    help,
    samples: [{ labels: sampleLabels, value }],
  });
  yield gauge("machine_cpu_cores", "Number of logical CPU cores.", hostInfo.cpus);
  yield gauge("machine_memory_bytes", "Amount of memory installed on the machine.", hostInfo.memoryBytes);
  yield gauge(
    "cadvisor_version_info",
    "A metric with a constant '1' value labeled by kernel version and OS version.",
    1,
    {
      cadvisorRevision: "",
      cadvisorVersion: "",
      dockerVersion: "",
      kernelVersion: hostInfo.kernelVersion,
      osVersion: hostInfo.osImage,
    },
  );
}
