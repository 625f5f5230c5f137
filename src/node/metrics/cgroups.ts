/**
 * Reads a container's counters from cgroup v1 or v2, with either cgroup driver. Docker is not queried: a cgroup's name
 * contains the container ID, and all containers' cgroups follow the same layout.
 */
import type { KernelFiles } from "./kernel_files.ts";

const root = "/sys/fs/cgroup";
/** Where a walk ends: the engine itself may run in a container, whose cgroups lie below that one's. */
const deepest = 8;
const containerId = /[0-9a-f]{64}/;
/** Between two walks, when a container's cgroup was not found: it may have ended, and the next one will too. */
const walkAgainMs = 5000;

/** Where cgroups lie: in "/system.slice/docker-ID.scope" the texts before and after the id. */
interface CgroupLayout {
  readonly before: string;
  readonly after: string;
}

const defaultLayouts: readonly CgroupLayout[] = [
  { before: "/docker/", after: "" },
  { before: "/system.slice/docker-", after: ".scope" },
];

export interface CpuAndMemory {
  /** Processor time since the cgroup was made. */
  readonly cpuMicros: number;
  /** Memory that the kernel cannot take back at once: what is in use, without files that nobody read lately. */
  readonly workingSetBytes: number;
}

export class Cgroups {
  readonly #files: KernelFiles;
  readonly #monotonicMs: () => number;
  #layouts = [...defaultLayouts];
  /** Of the containers that were asked for, by id. */
  readonly #paths = new Map<string, string>();
  #walkedAt = Number.NEGATIVE_INFINITY;
  #version: 1 | 2 | undefined;

  constructor(files: KernelFiles, monotonicMs: () => number) {
    this.#files = files;
    this.#monotonicMs = monotonicMs;
  }

  /** 2 only where the whole machine is on it: in the mixed form the engine's containers are in version 1. */
  get version(): 1 | 2 {
    this.#version ??= this.#files.read(`${root}/cgroup.controllers`) === undefined ? 1 : 2;
    return this.#version;
  }

  /** undefined: it does not run. */
  cpuUsageMicros(id: string): number | undefined {
    if (this.version === 2) return flatKeyed(this.readOf(id, "", "cpu.stat")).usage_usec;
    const nanos = this.readOf(id, "cpuacct", "cpuacct.usage");
    return nanos === undefined ? undefined : Number(nanos) / 1000;
  }

  /** undefined: it does not run. */
  cpuAndMemory(id: string): CpuAndMemory | undefined {
    const cpuMicros = this.cpuUsageMicros(id);
    const path = this.pathOf(id);
    const workingSetBytes = path === undefined ? undefined : this.#workingSetBytes(path);
    return cpuMicros === undefined || workingSetBytes === undefined ? undefined : { cpuMicros, workingSetBytes };
  }

  /** Of the parent of the pods' cgroups, with either cgroup driver; undefined if there is none. */
  podsWorkingSetBytes(): number | undefined {
    return this.#workingSetBytes("/wherry.slice") ?? this.#workingSetBytes("/wherry");
  }

  #workingSetBytes(path: string): number | undefined {
    const usage = this.read(path, "memory", this.version === 2 ? "memory.current" : "memory.usage_in_bytes");
    if (usage === undefined) return undefined;
    const idle = this.version === 2 ? "inactive_file" : "total_inactive_file";
    const { [idle]: inactive = 0 } = flatKeyed(this.read(path, "memory", "memory.stat"));
    return Math.max(0, Number(usage) - inactive);
  }

  /** A file of the container's, in version 1 below its controller; undefined when it does not run. */
  readOf(id: string, controller: string, file: string): string | undefined {
    const path = this.pathOf(id);
    return path === undefined ? undefined : this.read(path, controller, file);
  }

  /** Containers that are not among these have ended. */
  keep(ids: ReadonlySet<string>): void {
    for (const id of this.#paths.keys()) if (!ids.has(id)) this.#paths.delete(id);
  }

  /** `path`: of a cgroup, "" for the one that holds all. */
  read(path: string, controller: string, file: string): string | undefined {
    return this.#files.read(`${root}${this.version === 2 ? "" : `/${controller}`}${path}/${file}`);
  }

  /** Below the folder of all cgroups: "/docker/ID"; undefined when it does not run. */
  pathOf(id: string): string | undefined {
    let path = this.#paths.get(id) ?? this.#found(id);
    if (path === undefined && this.#monotonicMs() - this.#walkedAt >= walkAgainMs) {
      this.#walkedAt = this.#monotonicMs();
      // Each pod cgroup is a layout, so those of deleted pods must not accumulate.
      this.#layouts = [...defaultLayouts];
      this.#walk("", 0);
      path = this.#found(id);
    }
    if (path !== undefined) this.#paths.set(id, path);
    return path;
  }

  #found(id: string): string | undefined {
    return this.#layouts
      .map(({ before, after }) => `${before}${id}${after}`)
      .find((path) => this.read(path, "memory", "cgroup.procs") !== undefined);
  }

  /** Learns of every folder where containers lie. */
  #walk(path: string, depth: number): void {
    const directory = `${root}${this.version === 2 ? "" : "/memory"}${path}`;
    for (const name of this.#files.directories(directory)) {
      const [id = ""] = containerId.exec(name) ?? [];
      if (id !== "") {
        const [before, after] = [`${path}/${name.slice(0, name.indexOf(id))}`, name.slice(name.indexOf(id) + 64)];
        if (!this.#layouts.some((layout) => layout.before === before && layout.after === after))
          this.#layouts.push({ before, after });
      }
      if (depth < deepest) this.#walk(`${path}/${name}`, depth + 1);
    }
  }
}

/** The kernel's "name value" lines; those that are no number are left out. */
export function flatKeyed(text: string | undefined): Readonly<Record<string, number>> {
  const found: Record<string, number> = {};
  for (const line of (text ?? "").split("\n")) {
    const at = line.indexOf(" ");
    const value = Number(line.slice(at + 1));
    if (at > 0 && !Number.isNaN(value)) found[line.slice(0, at)] = value;
  }
  return found;
}
