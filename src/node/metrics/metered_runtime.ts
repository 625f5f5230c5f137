/**
 * Wraps a container runtime to count and time its calls. The metrics use the same operation names as the Kubernetes
 * kubelet.
 */
import type { Clock } from "../../env/clock.ts";
import { Counter, Histogram } from "../../lib/prometheus_metrics.ts";
import type { ContainerRuntime } from "../container/runtime.ts";

/** The CRI operation name of each metered method. Streaming calls (events, logs and attach) are not metered. */
const operations: Readonly<Record<string, string>> = {
  version: "version",
  createPodSandbox: "create_podsandbox",
  startPodSandbox: "run_podsandbox",
  stopPodSandbox: "stop_podsandbox",
  removePodSandbox: "remove_podsandbox",
  createContainer: "create_container",
  startContainer: "start_container",
  stopContainer: "stop_container",
  removeContainer: "remove_container",
  updateContainer: "update_container",
  list: "list_containers",
  imageStatus: "image_status",
  pullImage: "pull_image",
  listImages: "list_images",
  removeImage: "remove_image",
  exec: "exec",
};

export class RuntimeMetrics {
  readonly calls = new Counter(
    "kubelet_runtime_operations_total",
    "Cumulative number of runtime operations by operation type.",
  );
  readonly errors = new Counter(
    "kubelet_runtime_operations_errors_total",
    "Cumulative number of runtime operation errors by operation type.",
  );
  readonly durations = new Histogram(
    "kubelet_runtime_operations_duration_seconds",
    "Duration in seconds of runtime operations. Broken down by operation type.",
    [
      0.005, 0.0125, 0.03125, 0.078125, 0.1953125, 0.48828125, 1.220703125, 3.0517578125, 7.62939453125,
      19.073486328125,
    ],
  );
  readonly relistDurations = new Histogram(
    "kubelet_pleg_relist_duration_seconds",
    "Duration in seconds for relisting pods in PLEG.",
  );
  readonly relistIntervals = new Histogram(
    "kubelet_pleg_relist_interval_seconds",
    "Interval in seconds between relisting in PLEG.",
  );
}

/** Wraps `runtime` so that its calls are recorded in `metrics`. */
export function meteredRuntime(runtime: ContainerRuntime, clock: Clock, metrics: RuntimeMetrics): ContainerRuntime {
  let lastListStartMs: number | undefined;
  const recordDuration = (operation: string, startedAt: number) => {
    const seconds = (clock.monotonicMs() - startedAt) / 1000;
    metrics.durations.observe(seconds, { operation_type: operation });
    if (operation !== "list_containers") return;
    metrics.relistDurations.observe(seconds);
    if (lastListStartMs !== undefined) metrics.relistIntervals.observe((startedAt - lastListStartMs) / 1000);
    lastListStartMs = startedAt;
  };
  return new Proxy(runtime, {
    get(target, name) {
      const value: unknown = Reflect.get(target, name, target);
      if (typeof value !== "function") return value;
      const operation = operations[String(name)];
      if (operation === undefined) return value.bind(target);
      return async (...args: unknown[]) => {
        const startedAt = clock.monotonicMs();
        metrics.calls.add({ operation_type: operation });
        try {
          return await value.apply(target, args);
        } catch (error) {
          metrics.errors.add({ operation_type: operation });
          throw error;
        } finally {
          recordDuration(operation, startedAt);
        }
      };
    },
  });
}
