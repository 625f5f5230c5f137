/**
 * Reads a container's counters from cgroup v1 or v2, with either cgroup driver. It finds the cgroup without querying
 * Docker, because the cgroup's name contains the container ID.
 */
import type { KernelFiles } from "./kernel_files.ts";

const root = "/sys/fs/cgroup";
/** The depth limit of a scan. It allows for Docker running inside a container, which nests the cgroups. */
const maxDepth = 8;
const containerIdPattern = /[0-9a-f]{64}/;
/**
 * The minimum time between scans of the cgroup tree. A scan starts when a container's cgroup is not found. Usually the
 * container has simply exited, so frequent scans would be wasted.
 */
const rescanMs = 5000;
const fileCacheKeys = ["inactive_file", "active_file"];

/**
 * The pattern of a container's cgroup path: the text before and after the ID, as in "/system.slice/docker-ID.scope".
 */
interface CgroupLayout {
  readonly prefix: string;
  readonly suffix: string;
}

const defaultLayouts: readonly CgroupLayout[] = [
  { prefix: "/docker/", suffix: "" },
  { prefix: "/wherry_containers.slice/docker-", suffix: ".scope" },
  { prefix: "/system.slice/docker-", suffix: ".scope" },
];

export interface CpuAndMemory {
  /** CPU time since the cgroup was created. */
  readonly cpuMicros: number;
  /** Memory usage minus the inactive file cache, which the kernel can reclaim immediately. */
  readonly workingSetBytes: number;
}

export class Cgroups {
  readonly #files: KernelFiles;
  readonly #monotonicMs: () => number;
  #layouts = [...defaultLayouts];
  /** The cached cgroup paths, by container ID. */
  readonly #paths = new Map<string, string>();
  #lastScanMs = Number.NEGATIVE_INFINITY;
  #version: 1 | 2 | undefined;

  constructor(files: KernelFiles, monotonicMs: () => number) {
    this.#files = files;
    this.#monotonicMs = monotonicMs;
  }

  /** The cgroup version: 2 only if the host uses the unified hierarchy. In hybrid mode, Docker's containers use v1. */
  get version(): 1 | 2 {
    this.#version ??= this.#files.read(`${root}/cgroup.controllers`) === undefined ? 1 : 2;
    return this.#version;
  }

  /** Returns the container's cumulative CPU time, or undefined if it is not running. */
  cpuUsageMicros(id: string): number | undefined {
    if (this.version === 2) return parseFlatKeyed(this.readContainerFile(id, "", "cpu.stat")).usage_usec;
    const nanos = this.readContainerFile(id, "cpuacct", "cpuacct.usage");
    return nanos === undefined ? undefined : Number(nanos) / 1000;
  }

  /** Returns the container's CPU and memory usage, or undefined if it is not running. */
  cpuAndMemory(id: string): CpuAndMemory | undefined {
    const cpuMicros = this.cpuUsageMicros(id);
    const path = this.pathOf(id);
    const workingSetBytes = path === undefined ? undefined : this.#usageBytesWithout(path, ["inactive_file"]);
    return cpuMicros === undefined || workingSetBytes === undefined ? undefined : { cpuMicros, workingSetBytes };
  }

  /** Returns what the container has only in swap. Version 2 also counts the swap cache and zswap, which are memory. */
  swapBytes(id: string): number {
    const stats = parseFlatKeyed(this.readContainerFile(id, "memory", "memory.stat"));
    if (this.version === 1) return stats.total_swap ?? 0;
    const inMemory = (stats.swapcached ?? 0) + (stats.zswap ?? 0);
    return Math.max(0, Number(this.readContainerFile(id, "", "memory.swap.current") ?? 0) - inMemory);
  }

  /** Returns the container's memory and swap without its file cache, or 0 if it is not running. */
  memoryAndSwapBytes(id: string): number {
    const path = this.pathOf(id);
    const memoryBytes = path === undefined ? undefined : this.#usageBytesWithout(path, fileCacheKeys);
    return memoryBytes === undefined ? 0 : memoryBytes + this.swapBytes(id);
  }

  /**
   * Returns the memory of all pods without their file cache, which the kernel can reclaim. The name of their parent
   * cgroup depends on the cgroup driver. Returns undefined if the cgroup does not exist.
   */
  podsUnavailableBytes(): number | undefined {
    return this.#usageBytesWithout("/wherry.slice", fileCacheKeys) ?? this.#usageBytesWithout("/wherry", fileCacheKeys);
  }

  #usageBytesWithout(path: string, statKeys: readonly string[]): number | undefined {
    const usage = this.read(path, "memory", this.version === 2 ? "memory.current" : "memory.usage_in_bytes");
    if (usage === undefined) return undefined;
    const stats = parseFlatKeyed(this.read(path, "memory", "memory.stat"));
    const excluded = statKeys.reduce((sum, key) => sum + (stats[this.version === 2 ? key : `total_${key}`] ?? 0), 0);
    return Math.max(0, Number(usage) - excluded);
  }

  /**
   * Reads a file of the container's cgroup. `controller` matters only in cgroups v1. Undefined if the container is not
   * running.
   */
  readContainerFile(id: string, controller: string, file: string): string | undefined {
    const path = this.pathOf(id);
    return path === undefined ? undefined : this.read(path, controller, file);
  }

  /** Drops the cached path of every container that is not in `ids`. */
  retain(ids: ReadonlySet<string>): void {
    for (const id of this.#paths.keys()) if (!ids.has(id)) this.#paths.delete(id);
  }

  /** Reads a file of the cgroup at `path`, which is "" for the root cgroup. */
  read(path: string, controller: string, file: string): string | undefined {
    return this.#files.read(`${root}${this.version === 2 ? "" : `/${controller}`}${path}/${file}`);
  }

  /** The container's cgroup path, such as "/docker/ID". Undefined if the container is not running. */
  pathOf(id: string): string | undefined {
    let path = this.#paths.get(id) ?? this.#findByLayout(id);
    if (path === undefined && this.#monotonicMs() - this.#lastScanMs >= rescanMs) {
      this.#lastScanMs = this.#monotonicMs();
      // Forget the layouts from earlier scans. A layout's prefix includes the pod's cgroup, so the list would otherwise
      // keep an entry for every deleted pod.
      this.#layouts = [...defaultLayouts];
      this.#scan("", 0);
      path = this.#findByLayout(id);
    }
    if (path !== undefined) this.#paths.set(id, path);
    return path;
  }

  #findByLayout(id: string): string | undefined {
    return this.#layouts
      .map(({ prefix, suffix }) => `${prefix}${id}${suffix}`)
      .find((path) => this.read(path, "memory", "cgroup.procs") !== undefined);
  }

  /** Scans the hierarchy for container cgroups, and records their layouts. */
  #scan(path: string, depth: number): void {
    const directory = `${root}${this.version === 2 ? "" : "/memory"}${path}`;
    for (const name of this.#files.directories(directory)) {
      const [id = ""] = containerIdPattern.exec(name) ?? [];
      if (id !== "") {
        const prefix = `${path}/${name.slice(0, name.indexOf(id))}`;
        const suffix = name.slice(name.indexOf(id) + 64);
        if (!this.#layouts.some((layout) => layout.prefix === prefix && layout.suffix === suffix))
          this.#layouts.push({ prefix, suffix });
      }
      if (depth < maxDepth) this.#scan(`${path}/${name}`, depth + 1);
    }
  }
}

/** Parses a flat keyed cgroup file ("name value" lines). Values that are not numbers are skipped. */
export function parseFlatKeyed(text: string | undefined): Readonly<Record<string, number>> {
  const found: Record<string, number> = {};
  for (const line of (text ?? "").split("\n")) {
    const at = line.indexOf(" ");
    const value = Number(line.slice(at + 1));
    if (at > 0 && !Number.isNaN(value)) found[line.slice(0, at)] = value;
  }
  return found;
}
