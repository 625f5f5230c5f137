/** Tells whether the host's programs keep waiting for memory. See "Waiting for memory" in health/series/DESIGN.md. */
import { parseFlatKeyed } from "./cgroups.ts";
import { hostMemory } from "./host_stats.ts";
import type { KernelFiles } from "./kernel_files.ts";

const minStalledFraction = 0.1;
const windowSamples = 15;
const minStalledSamples = 10;
/** The wait that is assumed for a major fault, on a kernel without pressure stall information. */
const majorFaultMs = 0.2;

export class MemoryStalls {
  readonly #files: KernelFiles;
  #last: { readonly atMs: number; readonly stalledMs: number; readonly isBuilding: boolean } | undefined;
  #samples: readonly boolean[] = [];

  constructor(files: KernelFiles) {
    this.#files = files;
  }

  get isStalling(): boolean {
    return this.#samples.filter(Boolean).length >= minStalledSamples;
  }

  /** Call this once a minute. A minute in which a build ran does not count, because builds end by themselves. */
  sample(atMs: number, isBuilding: boolean): void {
    const last = this.#last;
    const stalledMs = this.#stalledMs();
    this.#last = { atMs, stalledMs, isBuilding };
    if (last === undefined) return;
    const hasWaited = stalledMs - last.stalledMs > minStalledFraction * (atMs - last.atMs);
    const counts = hasWaited && !isBuilding && !last.isBuilding && this.#isMostlyUsed();
    this.#samples = [...this.#samples, counts].slice(-windowSamples);
  }

  #stalledMs(): number {
    const micros = /^some .*total=(\d+)/.exec(this.#files.read("/proc/pressure/memory") ?? "")?.[1];
    if (micros !== undefined) return Number(micros) / 1000;
    return (parseFlatKeyed(this.#files.read("/proc/vmstat")).pgmajfault ?? 0) * majorFaultMs;
  }

  /** If it is not, a container waits at its own limit, and the other apps are not the cause. */
  #isMostlyUsed(): boolean {
    const { MemTotal = 0, MemAvailable = 0 } = hostMemory(this.#files);
    return MemAvailable < MemTotal / 2;
  }
}
