/**
 * Checks that a node serves the metrics that kube-prometheus (kubernetes-mixin) queries in its dashboards, rules and
 * alerts.
 */
import { describe, expect, test } from "bun:test";
import { persistentVolumeKind } from "../kinds/core/persistent_volume.ts";
import { persistentVolumeClaimKind } from "../kinds/core/persistent_volume_claim.ts";
import { podKind } from "../kinds/core/pod.ts";
import { hostVethNameOf } from "../node/network/veth_name.ts";
import { SimulatedNode } from "../sim/node.ts";
import { simulate } from "../sim/simulation.ts";

/**
 * The expected metrics, keyed by port and path. Each line has a metric name, followed by the labels that the queries
 * select or group by.
 */
const queriedMetrics: Readonly<Record<string, string>> = {
  "6443/metrics": `
    aggregator_unavailable_apiservice name
    apiserver_request_sli_duration_seconds_bucket verb resource scope subresource le
    apiserver_request_sli_duration_seconds_count verb resource scope subresource
    apiserver_request_total verb resource code
    process_cpu_seconds_total
    process_resident_memory_bytes
    kubernetes_build_info git_version
    rest_client_requests_total code host method
    workqueue_adds_total name
    workqueue_depth name
    workqueue_queue_duration_seconds_bucket name le`,
  "10250/metrics": `
    kubelet_node_name node
    kubelet_pleg_relist_duration_seconds_bucket le
    kubelet_pleg_relist_duration_seconds_count
    kubelet_pleg_relist_interval_seconds_bucket le
    kubelet_pod_start_duration_seconds_bucket le
    kubelet_pod_start_duration_seconds_count
    kubelet_pod_worker_duration_seconds_bucket operation_type le
    kubelet_pod_worker_duration_seconds_count operation_type
    kubelet_running_containers container_state
    kubelet_running_pods
    kubelet_runtime_operations_duration_seconds_bucket operation_type le
    kubelet_runtime_operations_total operation_type
    kubelet_volume_stats_available_bytes namespace persistentvolumeclaim
    kubelet_volume_stats_capacity_bytes namespace persistentvolumeclaim
    kubelet_volume_stats_inodes namespace persistentvolumeclaim
    kubelet_volume_stats_inodes_free namespace persistentvolumeclaim
    kubelet_volume_stats_inodes_used namespace persistentvolumeclaim
    kubelet_volume_stats_used_bytes namespace persistentvolumeclaim
    kubernetes_build_info git_version
    process_cpu_seconds_total
    process_resident_memory_bytes
    rest_client_request_duration_seconds_bucket verb le
    rest_client_requests_total code
    storage_operation_duration_seconds_bucket operation_name volume_plugin le
    storage_operation_duration_seconds_count operation_name volume_plugin
    volume_manager_total_volumes state`,
  "10250/metrics/cadvisor": `
    container_cpu_cfs_periods_total container namespace pod
    container_cpu_cfs_throttled_periods_total container namespace pod
    container_cpu_usage_seconds_total container image namespace pod
    container_fs_reads_bytes_total container device namespace pod
    container_fs_reads_total container device namespace pod
    container_fs_writes_bytes_total container device namespace pod
    container_fs_writes_total container device namespace pod
    container_memory_cache container image namespace pod
    container_memory_rss container image namespace pod
    container_memory_swap container image namespace pod
    container_memory_usage_bytes container namespace pod
    container_memory_working_set_bytes container image namespace pod
    container_network_receive_bytes_total namespace pod
    container_network_receive_packets_dropped_total namespace pod
    container_network_receive_packets_total namespace pod
    container_network_transmit_bytes_total namespace pod
    container_network_transmit_packets_dropped_total namespace pod
    container_network_transmit_packets_total namespace pod`,
  "10250/metrics/resource": `
    container_cpu_usage_seconds_total container namespace pod
    container_memory_working_set_bytes container namespace pod
    container_start_time_seconds container namespace pod
    node_cpu_usage_seconds_total
    node_memory_working_set_bytes`,
  "10250/metrics/probes": "prober_probe_total container namespace pod probe_type result",
};

/*
 * kube-prometheus also queries these metrics, which are not in the list above:
 * - go_goroutines is not served, because Wherry is not written in Go.
 * - kubelet_cgroup_manager_* is not served, because Docker creates the cgroups.
 * - apiserver_client_certificate_expiration_seconds is not served.
 * - kubelet_certificate_manager_*, kubelet_server_expiration_renew_errors and kubelet_node_config_error are not served.
 *   The upstream kubelet does not serve them by default either.
 * - kubelet_evictions, kubelet_runtime_operations_errors_total, apiserver_request_terminations_total and
 *   aggregator_unavailable_apiservice_total appear only after their first increment.
 */

/** Scrapes a node that runs a pod with every source of metrics: a probe, a PVC, limits and network traffic. */
const scrapeSimulation = simulate(21, async (sim) => {
  const node = new SimulatedNode(sim);
  const { clock } = sim;
  await clock.complete(node.start(), 10_000);
  await clock.complete(node.server.ready, 60_000);
  const { client, kernelFiles } = node;
  const storage = { accessModes: ["ReadWriteOnce"], storageClassName: "" };
  const size = { storage: "1Gi" };
  const volume = { ...storage, capacity: size, hostPath: { path: "/srv/data" } };
  const claim = { ...storage, resources: { requests: size }, volumeName: "data" };
  const metadata = { namespace: "default", name: "data" };
  await clock.complete(client.create(persistentVolumeKind, { metadata: { name: "data" }, spec: volume }), 1000);
  await clock.complete(client.create(persistentVolumeClaimKind, { metadata, spec: claim }), 1000);
  const container = {
    name: "nginx",
    image: "nginx:1",
    readinessProbe: { httpGet: { port: 80 }, periodSeconds: 1 },
    volumeMounts: [{ name: "data", mountPath: "/data" }],
  };
  const volumes = [{ name: "data", persistentVolumeClaim: { claimName: "data" } }];
  const pod = { metadata: { namespace: "default", name: "web" }, spec: { containers: [container], volumes } };
  const { uid } = (await clock.complete(client.create(podKind, pod), 1000)).metadata;
  for (let tries = 0; tries < 100 && node.runningContainerIds().length === 0; tries++) await clock.advance(500);
  await clock.advance(5000);

  const [id = ""] = node.runningContainerIds();
  const kernelFileContents = {
    [`/sys/fs/cgroup/docker/${id}/cpu.stat`]: "usage_usec 5\nnr_periods 4\nnr_throttled 3\nthrottled_usec 2\n",
    [`/sys/fs/cgroup/docker/${id}/io.stat`]: "254:0 rbytes=1 wbytes=2 rios=3 wios=4 dbytes=0 dios=0\n",
    "/proc/partitions": "major minor  #blocks  name\n\n 254        0  264208768 vda\n",
    "/proc/stat": "cpu  10 0 10 100 0 0 0 0 0 0\nbtime 1767225600\n",
    "/proc/meminfo": "MemTotal: 1000 kB\nMemFree: 500 kB\nInactive(file): 100 kB\n",
    "/proc/self/stat": `7 (wherry (up)) S ${"1 ".repeat(30)}`,
    "/proc/self/status": "VmRSS:\t   16 kB\n",
    "/proc/self/net/dev": `  ${hostVethNameOf(uid)}: 1 2 3 4 0 0 0 0 5 6 7 8 0 0 0 0\n`,
  };
  for (const [path, text] of Object.entries(kernelFileContents)) kernelFiles.contentsByPath.set(path, text);
  const token = new TextDecoder().decode(await node.disk.readFile("/var/lib/wherry/pki/admin.token")).trim();
  const scrape = async (endpoint: string) => {
    const request = new Request(`https://boat:${endpoint}`, { headers: { authorization: `Bearer ${token}` } });
    return (await clock.complete(node.http.fetch(Number(endpoint.split("/")[0]), request), 5000)).text();
  };
  // The API's request metrics appear only after its first response.
  await clock.complete(client.list(podKind), 1000);
  const responses = new Map<string, string>();
  for (const endpoint of Object.keys(queriedMetrics)) responses.set(endpoint, await scrape(endpoint));
  await clock.complete(node.stop(), 12_000);
  return responses;
});

const responsesByEndpoint = scrapeSimulation.then(({ value }) => value);

describe("the metrics for kube-prometheus", () => {
  for (const [endpoint, names] of Object.entries(queriedMetrics))
    test(`include every queried series at ${endpoint}`, async () => {
      const lines = ((await responsesByEndpoint).get(endpoint) ?? "").split("\n");
      const missing = names
        .trim()
        .split(/\n */)
        .filter((wanted) => {
          const [name = "", ...labels] = wanted.split(" ");
          const matchesSeries = (line: string) =>
            (line.startsWith(`${name}{`) || line.startsWith(`${name} `)) &&
            labels.every((label) => new RegExp(`[{,]${label}="`).test(line)) &&
            !line.includes('namespace=""');
          return !lines.some(matchesSeries);
        });
      expect(missing).toEqual([]);
    });

  test("have no duplicate families, and only numeric values", async () => {
    for (const text of (await responsesByEndpoint).values()) {
      const names = [...text.matchAll(/^# TYPE (\S+) /gm)].map(([, name]) => name);
      expect(names).toEqual([...new Set(names)]);
      expect(text.split("\n").filter((line) => / (NaN|undefined|null)( |$)/.test(line))).toEqual([]);
    }
  });
});
