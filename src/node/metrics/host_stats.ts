/** Host-wide statistics, read from /proc and /sys. */
import { type HostSwap, parseSwapTable } from "../../env/swap_areas.ts";
import type { KernelFiles } from "./kernel_files.ts";

/** /proc reports CPU time in USER_HZ ticks of 10 ms, regardless of the kernel's tick rate. */
const microsPerTick = 10_000;

/** The total busy time of all CPUs. Undefined if /proc/stat cannot be read. */
export function hostCpuMicros(files: KernelFiles): number | undefined {
  const [line = ""] = (files.read("/proc/stat") ?? "").split("\n", 1);
  if (!line.startsWith("cpu ")) return undefined;
  const [, user = 0, nice = 0, system = 0, , , irq = 0, softIrq = 0] = line.split(/ +/).map(Number);
  return (user + nice + system + irq + softIrq) * microsPerTick;
}

/** The boot time in milliseconds since the epoch. */
export function hostStartedAtMs(files: KernelFiles): number {
  return Number(/^btime (\d+)$/m.exec(files.read("/proc/stat") ?? "")?.[1] ?? 0) * 1000;
}

/** The values of /proc/meminfo in bytes, by name: "MemTotal", "Inactive(file)". */
export function hostMemory(files: KernelFiles): Readonly<Record<string, number>> {
  const lines = (files.read("/proc/meminfo") ?? "").matchAll(/^(\S+): +(\d+)(?: kB)?$/gm);
  return Object.fromEntries([...lines].map(([, name = "", count]) => [name, Number(count) * 1024]));
}

/** The host's swap on disk and in zram. It can be added or removed at any time. */
export const hostSwap = (files: KernelFiles): HostSwap => parseSwapTable(files.read("/proc/swaps") ?? "");

/** The host's memory usage minus the inactive file cache, which the kernel can reclaim immediately. */
export function hostWorkingSetBytes(files: KernelFiles): number | undefined {
  const { MemTotal: total, MemFree: free = 0, "Inactive(file)": inactive = 0 } = hostMemory(files);
  return total === undefined ? undefined : total - free - inactive;
}

/** The working set, without the active file cache that the kernel can reclaim too, such as a database's files. */
export function hostUnavailableBytes(files: KernelFiles): number | undefined {
  const { MemTotal: total, MemFree: free = 0, MemAvailable = 0, "Inactive(file)": inactive = 0 } = hostMemory(files);
  return total === undefined ? undefined : total - Math.max(free + inactive, MemAvailable);
}

export interface TrafficCounters {
  readonly bytes: number;
  readonly packets: number;
  readonly errors: number;
  readonly dropped: number;
}

export interface InterfaceStats {
  readonly received: TrafficCounters;
  readonly sent: TrafficCounters;
}

/** The network interfaces in the host's network namespace, by name. */
export function hostInterfaceStats(files: KernelFiles): ReadonlyMap<string, InterfaceStats> {
  const lines = (files.read("/proc/self/net/dev") ?? "").matchAll(/^ *([^:\s]+): *(.+)$/gm);
  return new Map(
    [...lines].map(([, name = "", stats = ""]) => {
      const columns = stats.trim().split(/ +/).map(Number);
      return [name, { received: trafficOf(columns.slice(0, 4)), sent: trafficOf(columns.slice(8, 12)) }];
    }),
  );
}

/** True for the host's own network interfaces. Excludes loopback and the virtual interfaces of pods and containers. */
export function isHostInterface(name: string): boolean {
  return !/^(lo|whr|veth|wherry|docker|br-|cni|ifb|dummy)/.test(name);
}

function trafficOf([bytes = 0, packets = 0, errors = 0, dropped = 0]: readonly number[]): TrafficCounters {
  return { bytes, packets, errors, dropped };
}

/** Maps major and minor numbers to device paths, such as "254:0" to "/dev/vda". */
export function hostBlockDevices(files: KernelFiles): ReadonlyMap<string, string> {
  const lines = (files.read("/proc/partitions") ?? "").matchAll(/^ *(\d+) +(\d+) +\d+ (\S+)$/gm);
  return new Map([...lines].map(([, major, minor, name]) => [`${major}:${minor}`, `/dev/${name}`]));
}

/** The number of processes on the host, and the kernel's limit. */
export function hostProcessCounts(files: KernelFiles): { readonly current: number; readonly max: number } {
  const [, , , runningAndTotal = ""] = (files.read("/proc/loadavg") ?? "").split(" ");
  const threadsMax = Number(files.read("/proc/sys/kernel/threads-max")) || Number.POSITIVE_INFINITY;
  const pidMax = Number(files.read("/proc/sys/kernel/pid_max")) || Number.POSITIVE_INFINITY;
  return { current: Number(runningAndTotal.split("/")[1] ?? 0), max: Math.min(threadsMax, pidMax) };
}
