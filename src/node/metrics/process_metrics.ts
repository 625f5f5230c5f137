/** The standard process metrics that every Prometheus client exports. */
import type { MetricFamily } from "../../lib/prometheus_text.ts";
import { hostStartedAtMs } from "./host_stats.ts";
import type { KernelFiles } from "./kernel_files.ts";

const ticksPerSecond = 100;

export function* processMetrics(files: KernelFiles): Generator<MetricFamily> {
  const text = files.read("/proc/self/stat");
  if (text === undefined) return;
  // The command name is in parentheses and may contain any character, so parse from the last ")".
  const fields = text
    .slice(text.lastIndexOf(")") + 2)
    .split(" ")
    .map(Number);
  const userTicks = fields[11] ?? 0;
  const systemTicks = fields[12] ?? 0;
  const startedTicks = fields[19] ?? 0;
  const virtualBytes = fields[20] ?? 0;
  // Use VmRSS, because /proc/self/stat reports pages and the page size varies on arm64.
  const residentKib = /^VmRSS:\s+(\d+) kB$/m.exec(files.read("/proc/self/status") ?? "")?.[1];
  const family = (name: string, type: MetricFamily["type"], help: string, value: number): MetricFamily => ({
    name,
    type,
    help,
    samples: [{ value }],
  });
  const startedAt = hostStartedAtMs(files) / 1000 + startedTicks / ticksPerSecond;
  yield family(
    "process_cpu_seconds_total",
    "counter",
    "Total user and system CPU time spent in seconds.",
    (userTicks + systemTicks) / ticksPerSecond,
  );
  if (residentKib !== undefined)
    yield family(
      "process_resident_memory_bytes",
      "gauge",
      "Resident memory size in bytes.",
      Number(residentKib) * 1024,
    );
  yield family("process_virtual_memory_bytes", "gauge", "Virtual memory size in bytes.", virtualBytes);
  yield family(
    "process_start_time_seconds",
    "gauge",
    "Start time of the process since unix epoch in seconds.",
    startedAt,
  );
}
