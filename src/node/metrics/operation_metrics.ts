/** Counters and histograms of the kubelet's own operations. */
import type { Clock } from "../../env/clock.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { Counter, Histogram } from "../../lib/prometheus_metrics.ts";
import type { PodIdentity } from "../container/names.ts";
import { RuntimeMetrics } from "./metered_runtime.ts";

const podStartBucketsSeconds = [
  0.5, 1, 2, 3, 4, 5, 6, 8, 10, 20, 30, 45, 60, 120, 180, 240, 300, 360, 480, 600, 900, 1200, 1800, 2700, 3600,
];

const statusFields = [
  ["init_container", "initContainerStatuses"],
  ["container", "containerStatuses"],
  ["ephemeral_container", "ephemeralContainerStatuses"],
] as const;

export class KubeletOperationMetrics {
  readonly runtime = new RuntimeMetrics();
  readonly podSyncDurations = new Histogram(
    "kubelet_pod_worker_duration_seconds",
    "Duration in seconds to sync a single pod. Broken down by operation type: create, update, or sync",
  );
  readonly podStartDurations = new Histogram(
    "kubelet_pod_start_duration_seconds",
    "Duration in seconds from kubelet seeing a pod for the first time to the pod starting to run",
    podStartBucketsSeconds,
  );
  readonly evictions = new Counter("kubelet_evictions", "Cumulative number of pod evictions by eviction signal");
  readonly terminations = new Counter(
    "kubelet_terminated_containers_total",
    "Cumulative number of container terminations.",
  );
  readonly probeResults = new Counter(
    "prober_probe_total",
    "Cumulative number of a liveness, readiness or startup probe for a container by result.",
  );
  readonly #clock: Clock;
  /** When each Pending pod was first seen, by UID. */
  readonly #pendingSinceMs = new Map<string, number>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Records a pod update, to measure the time from Pending to Running. */
  observePod({ metadata, status }: Observed<Pod>): void {
    const { uid } = metadata;
    const seenAt = this.#pendingSinceMs.get(uid);
    if (status.phase === "Pending") {
      if (seenAt === undefined) this.#pendingSinceMs.set(uid, this.#clock.monotonicMs());
      return;
    }
    if (seenAt !== undefined && status.phase === "Running")
      this.podStartDurations.observe((this.#clock.monotonicMs() - seenAt) / 1000);
    this.#pendingSinceMs.delete(uid);
  }

  /** Counts the containers whose termination `pod` reports, and `previous` did not. */
  countTerminations({ status }: Observed<Pod>, previous: Observed<Pod>): void {
    for (const [type, field] of statusFields)
      for (const { name, state } of status[field] ?? []) {
        const wasTerminated = previous.status[field]?.some((old) => old.name === name && old.state?.terminated);
        if (state?.terminated === undefined || wasTerminated) continue;
        const { exitCode = 0, reason = "" } = state.terminated;
        this.terminations.add({ container_type: type, exit_code: `${exitCode}`, reason });
      }
  }

  forget(uid: string): void {
    this.#pendingSinceMs.delete(uid);
    this.probeResults.deleteSeries(({ pod_uid }) => pod_uid === uid);
  }

  recordProbe({ namespace, name, uid }: PodIdentity, container: string, probe: string, passed: boolean): void {
    const result = passed ? "successful" : "failed";
    this.probeResults.add({ container, namespace, pod: name, pod_uid: uid, probe_type: probe, result });
  }
}
