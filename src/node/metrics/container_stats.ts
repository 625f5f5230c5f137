/** All cgroup statistics of one container, in a form that is independent of the cgroup version. */
import { type Cgroups, parseFlatKeyed } from "./cgroups.ts";

export interface DiskIoStats {
  /** The device's major and minor number, such as "254:0". */
  readonly device: string;
  readonly reads: number;
  readonly writes: number;
  readonly readBytes: number;
  readonly writtenBytes: number;
}

export interface ContainerStats {
  readonly cpuSeconds: number;
  readonly userSeconds: number;
  readonly systemSeconds: number;
  /** The number of elapsed CFS periods. CFS counts periods and throttling only for a container with a CPU limit. */
  readonly cfsPeriods: number;
  readonly throttledPeriods: number;
  readonly throttledSeconds: number;
  readonly memory: {
    readonly usage: number;
    readonly workingSet: number;
    readonly rss: number;
    readonly cache: number;
    readonly mapped: number;
    readonly swap: number;
    readonly kernel: number;
    readonly peak: number;
    readonly activeFile: number;
    readonly inactiveFile: number;
    readonly pageFaults: number;
    readonly majorPageFaults: number;
    /** The number of times that the memory limit was hit. */
    readonly limitHits: number;
    /** The number of OOM kills. */
    readonly oomKills: number;
  };
  readonly processes: number;
  readonly threads: number;
  readonly disks: readonly DiskIoStats[];
}

/** How many of the container's processes the kernel has killed for lack of memory. Undefined if it is not running. */
export const oomKillsOf = (cgroups: Pick<Cgroups, "version" | "readContainerFile">, id: string): number | undefined =>
  parseFlatKeyed(
    cgroups.readContainerFile(id, "memory", cgroups.version === 2 ? "memory.events" : "memory.oom_control"),
  ).oom_kill;

/** Reads the container's cgroup statistics. Returns undefined if it is not running. */
export function containerStats(cgroups: Cgroups, id: string): ContainerStats | undefined {
  const cpuAndMemory = cgroups.cpuAndMemory(id);
  if (cpuAndMemory === undefined) return undefined;
  const read = (controller: string, file: string) => cgroups.readContainerFile(id, controller, file);
  const readNumber = (controller: string, file: string) => Number(read(controller, file)) || 0;
  const readKeyValues = (controller: string, file: string) => parseFlatKeyed(read(controller, file));
  const common = {
    cpuSeconds: cpuAndMemory.cpuMicros / 1e6,
    processes: (read("memory", "cgroup.procs") ?? "").split("\n").length - 1,
    threads: readNumber("pids", "pids.current"),
  };
  if (cgroups.version === 2) {
    // The controller argument is empty, because cgroup v2 has no separate directory per controller.
    const cpu = readKeyValues("", "cpu.stat");
    const memory = readKeyValues("", "memory.stat");
    const events = readKeyValues("", "memory.events");
    const usage = readNumber("", "memory.current");
    return {
      ...common,
      userSeconds: (cpu.user_usec ?? 0) / 1e6,
      systemSeconds: (cpu.system_usec ?? 0) / 1e6,
      cfsPeriods: cpu.nr_periods ?? 0,
      throttledPeriods: cpu.nr_throttled ?? 0,
      throttledSeconds: (cpu.throttled_usec ?? 0) / 1e6,
      memory: {
        usage,
        workingSet: cpuAndMemory.workingSetBytes,
        rss: memory.anon ?? 0,
        cache: memory.file ?? 0,
        mapped: memory.file_mapped ?? 0,
        swap: readNumber("", "memory.swap.current"),
        kernel: memory.kernel ?? 0,
        peak: readNumber("", "memory.peak"),
        activeFile: memory.active_file ?? 0,
        inactiveFile: memory.inactive_file ?? 0,
        pageFaults: memory.pgfault ?? 0,
        majorPageFaults: memory.pgmajfault ?? 0,
        limitHits: events.max ?? 0,
        oomKills: events.oom_kill ?? 0,
      },
      disks: parseIoStat(read("", "io.stat")),
    };
  }
  const cpu = readKeyValues("cpu", "cpu.stat");
  const memory = readKeyValues("memory", "memory.stat");
  return {
    ...common,
    userSeconds: readNumber("cpuacct", "cpuacct.usage_user") / 1e9,
    systemSeconds: readNumber("cpuacct", "cpuacct.usage_sys") / 1e9,
    cfsPeriods: cpu.nr_periods ?? 0,
    throttledPeriods: cpu.nr_throttled ?? 0,
    throttledSeconds: (cpu.throttled_time ?? 0) / 1e9,
    memory: {
      usage: readNumber("memory", "memory.usage_in_bytes"),
      workingSet: cpuAndMemory.workingSetBytes,
      rss: memory.total_rss ?? 0,
      cache: memory.total_cache ?? 0,
      mapped: memory.total_mapped_file ?? 0,
      swap: memory.total_swap ?? 0,
      kernel: readNumber("memory", "memory.kmem.usage_in_bytes"),
      peak: readNumber("memory", "memory.max_usage_in_bytes"),
      activeFile: memory.total_active_file ?? 0,
      inactiveFile: memory.total_inactive_file ?? 0,
      pageFaults: memory.total_pgfault ?? 0,
      majorPageFaults: memory.total_pgmajfault ?? 0,
      limitHits: readNumber("memory", "memory.failcnt"),
      oomKills: oomKillsOf(cgroups, id) ?? 0,
    },
    disks: parseBlkioStats(
      read("blkio", "blkio.throttle.io_serviced"),
      read("blkio", "blkio.throttle.io_service_bytes"),
    ),
  };
}

/** Parses io.stat, which has one line per device: "254:0 rbytes=1 wbytes=2 rios=3 wios=4 dbytes=0 dios=0". */
function parseIoStat(text: string | undefined): DiskIoStats[] {
  return (text ?? "")
    .split("\n")
    .filter((line) => line !== "")
    .map((line) => {
      const [device = "", ...pairs] = line.split(" ");
      const stats: Record<string, number> = {};
      for (const [name = "", value] of pairs.map((pair) => pair.split("="))) stats[name] = Number(value);
      const { rios = 0, wios = 0, rbytes = 0, wbytes = 0 } = stats;
      return { device, reads: rios, writes: wios, readBytes: rbytes, writtenBytes: wbytes };
    });
}

/** Parses the blkio files, which have one line per device and operation: "254:0 Read 3". */
function parseBlkioStats(counts: string | undefined, bytes: string | undefined): DiskIoStats[] {
  const parseCounters = (text: string | undefined) =>
    new Map(
      [...(text ?? "").matchAll(/^(\S+ (?:Read|Write)) (\d+)$/gm)].map(([, key = "", value]) => [key, Number(value)]),
    );
  const operationCounts = parseCounters(counts);
  const byteCounts = parseCounters(bytes);
  return [...new Set([...operationCounts.keys()].map((key) => key.split(" ")[0] ?? ""))].map((device) => ({
    device,
    reads: operationCounts.get(`${device} Read`) ?? 0,
    writes: operationCounts.get(`${device} Write`) ?? 0,
    readBytes: byteCounts.get(`${device} Read`) ?? 0,
    writtenBytes: byteCounts.get(`${device} Write`) ?? 0,
  }));
}
