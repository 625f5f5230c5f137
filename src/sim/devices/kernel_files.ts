/** Simulated cgroup v2 statistics for containers. A test sets the containers' resource usage. */
import type { Clock } from "../../env/clock.ts";
import type { HostSwap } from "../../env/swap_areas.ts";
import type { DiskStats, FileSystemStats } from "../../node/metrics/disk_stats.ts";
import type { KernelFiles } from "../../node/metrics/kernel_files.ts";
import type { SimDocker } from "./docker.ts";

interface Usage {
  /** CPU usage, in cores. */
  readonly cores: number;
  readonly memoryBytes: number;
  readonly swapBytes?: number;
  /** Further lines of `memory.stat`. */
  readonly stat?: string;
}

interface CpuCounter {
  readonly atMs: number;
  readonly cpuMicros: number;
}

const cgroupPathPattern = /^\/sys\/fs\/cgroup\/docker\/([^/]+)\/(.+)$/;

export class SimKernelFiles implements KernelFiles {
  readonly #clock: Clock;
  readonly #docker: SimDocker;
  readonly #usageByPod = new Map<string, Usage>();
  readonly #cpuCounters = new Map<string, CpuCounter>();

  constructor(clock: Clock, docker: SimDocker) {
    this.#clock = clock;
    this.#docker = docker;
  }

  /** The contents of any files in /proc and /sys that a test needs besides the cgroup statistics. */
  readonly contentsByPath = new Map<string, string>();

  /** Sets the usage of each of the pod's containers from now on. The default is zero. */
  setUsage(podName: string, usage: Usage): void {
    for (const id of this.#docker.containers.keys()) this.#updateCpuCounter(id);
    this.#usageByPod.set(podName, usage);
  }

  /** Sets the host's memory and swap from now on. By default, it reports neither. */
  setHostMemory(memory: { readonly totalBytes: number; readonly availableBytes: number } & Partial<HostSwap>): void {
    const kib = (bytes = 0) => Math.floor(bytes / 1024);
    const { totalBytes, availableBytes, disk, zram } = memory;
    const values = {
      MemTotal: kib(totalBytes),
      MemFree: kib(availableBytes),
      MemAvailable: kib(availableBytes),
      SwapTotal: kib(disk?.totalBytes) + kib(zram?.totalBytes),
      SwapFree: kib(disk?.freeBytes) + kib(zram?.freeBytes),
    };
    const lines = Object.entries(values).map(([name, value]) => `${name}: ${value} kB\n`);
    this.contentsByPath.set("/proc/meminfo", lines.join(""));
    const areas = Object.entries({ "/swapfile file": disk, "/dev/zram0 partition": zram }).map(([name, area]) =>
      area ? `${name} ${kib(area.totalBytes)} ${kib(area.totalBytes - area.freeBytes)} -2\n` : "",
    );
    this.contentsByPath.set("/proc/swaps", `Filename Type Size Used Priority\n${areas.join("")}`);
  }

  read(path: string): string | undefined {
    if (path === "/sys/fs/cgroup/cgroup.controllers") return "cpu memory pids\n";
    const text = this.contentsByPath.get(path);
    if (text !== undefined) return text;
    const [, pid] = /^\/proc\/(\d+)\/net\/tcp$/.exec(path) ?? [];
    if (pid !== undefined) return this.#socketTable(Number(pid));
    const [, id = "", file] = cgroupPathPattern.exec(path) ?? [];
    if (this.#docker.containers.get(id)?.state !== "running") return undefined;
    if (file === "memory.swap.max") return `${this.#docker.containers.get(id)?.ceilingBytes ?? "max"}\n`;
    if (file === "cpu.stat") return `usage_usec ${Math.round(this.#updateCpuCounter(id).cpuMicros)}\n`;
    if (file === "memory.current") return `${this.#usageOf(id).memoryBytes}\n`;
    if (file === "memory.swap.current") return `${this.#usageOf(id).swapBytes ?? 0}\n`;
    if (file === "memory.stat") return `inactive_file 0\n${this.#usageOf(id).stat ?? ""}`;
    return file === "cgroup.procs" ? "1\n" : undefined;
  }

  directories(): readonly string[] {
    return [];
  }

  /** Undefined if a process of the pod serves every port, which no table can show. */
  #socketTable(sandboxPid: number): string | undefined {
    const uid = [...this.#docker.sandboxes.values()].find(({ pid }) => pid === sandboxPid)?.config.pod.uid;
    const sockets = [...this.#docker.containers.values()]
      .filter(({ config, state }) => config.pod.uid === uid && state === "running")
      .flatMap(({ process }): readonly (string | undefined)[] => process?.sockets ?? [undefined]);
    if (sockets.includes(undefined)) return undefined;
    const hex = (value: string, digits: number) => Number(value).toString(16).toUpperCase().padStart(digits, "0");
    const line = (socket = "", index: number) => {
      const [address = "", port = ""] = socket.split(":");
      const addressHex = address
        .split(".")
        .reverse()
        .map((byte) => hex(byte, 2));
      return `   ${index}: ${addressHex.join("")}:${hex(port, 4)} 00000000:0000 0A 00000000:00000000\n`;
    };
    return sockets.map(line).join("");
  }

  #usageOf(id: string): Usage {
    const pod = this.#docker.containers.get(id)?.config.pod.name ?? "";
    return this.#usageByPod.get(pod) ?? { cores: 0, memoryBytes: 0 };
  }

  /** Updates and returns the container's CPU counter. */
  #updateCpuCounter(id: string): CpuCounter {
    const atMs = this.#clock.monotonicMs();
    const before = this.#cpuCounters.get(id) ?? { atMs, cpuMicros: 0 };
    const counter = { atMs, cpuMicros: before.cpuMicros + (atMs - before.atMs) * 1000 * this.#usageOf(id).cores };
    this.#cpuCounters.set(id, counter);
    return counter;
  }
}

/** Disk statistics that a test sets. */
export class SimDiskStats implements DiskStats {
  stats: FileSystemStats = {
    sizeBytes: 2 ** 36,
    freeBytes: 2 ** 35,
    availableBytes: 2 ** 35,
    inodes: 2 ** 22,
    freeInodes: 2 ** 21,
  };
  /** The bytes used below each path. */
  readonly usedBytesByPath = new Map<string, number>();

  async fileSystem(): Promise<FileSystemStats> {
    return this.stats;
  }

  async sizeUpTo(path: string): Promise<number> {
    return this.usedBytesByPath.get(path) ?? 0;
  }

  async usedBytes(paths: readonly string[]): Promise<ReadonlyMap<string, number>> {
    return new Map(paths.map((path) => [path, this.usedBytesByPath.get(path) ?? 0]));
  }
}
