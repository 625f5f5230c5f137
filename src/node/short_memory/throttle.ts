/** Makes a growing service page against itself. See "Throttling a growing service" in DESIGN.md. */
import { type Clock, withinTime } from "../../env/clock.ts";
import { describeError, type Log } from "../../env/log.ts";
import type { ContainerRuntime } from "../container/runtime.ts";
import { type Cgroups, parseFlatKeyed } from "../metrics/cgroups.ts";
import { hostMemory, hostSwap } from "../metrics/host_stats.ts";
import type { KernelFiles } from "../metrics/kernel_files.ts";
import {
  type Growth,
  growthAfter,
  type HostMemory,
  mayThrottle,
  type ServiceMemory,
  throttleOf,
} from "./throttle_plan.ts";

export interface ThrottleOptions {
  readonly runtime: Pick<ContainerRuntime, "throttleMemory">;
  readonly cgroups: Pick<Cgroups, "version" | "readContainerFile" | "memoryAndSwapBytes" | "swapBytes">;
  readonly kernelFiles: KernelFiles;
  readonly clock: Clock;
  readonly log: Log;
}

/** A running container without a memory limit of its own. */
export interface ThrottleCandidate {
  readonly id: string;
  /** NAMESPACE/SERVICE */
  readonly key: string;
  readonly startedAtMs: number | undefined;
  readonly hasCeiling: boolean;
}

interface Tracked {
  readonly key: string;
  growth?: Growth | undefined;
  isThrottled: boolean;
}

const startUpMs = 120_000;
/** Lowering a limit returns only when the kernel has reclaimed the excess. */
const writeTimeoutMs = 5000;

export class MemoryThrottle {
  readonly #options: ThrottleOptions;
  readonly #tracked = new Map<string, Tracked>();

  constructor(options: ThrottleOptions) {
    this.#options = options;
  }

  /** Sets and lifts the throttles. Never throws. */
  async reconcile(candidates: readonly ThrottleCandidate[]): Promise<void> {
    const { clock } = this.#options;
    const host = candidates.some(({ hasCeiling }) => hasCeiling) ? this.#hostIfShort() : undefined;
    for (const { id, key, startedAtMs = clock.now(), hasCeiling } of candidates) {
      const tracked = this.#tracked.get(id) ?? { key, isThrottled: this.#isThrottledInKernel(id) };
      this.#tracked.set(id, tracked);
      let limitBytes: number | undefined;
      if (host !== undefined && hasCeiling && clock.now() - startedAtMs >= startUpMs) {
        const service = this.#measure(id);
        tracked.growth = growthAfter(tracked.growth, clock.monotonicMs(), service, host);
        limitBytes = throttleOf(tracked.growth, clock.monotonicMs(), service, host);
      } else tracked.growth = undefined;
      if (limitBytes !== undefined || tracked.isThrottled) await this.#apply(id, tracked, limitBytes);
    }
    const ids = new Set(candidates.map(({ id }) => id));
    for (const [id, tracked] of this.#tracked) {
      if (ids.has(id)) continue;
      // The container may still run, as while its pod is being deleted.
      if (tracked.isThrottled && this.#isThrottledInKernel(id)) await this.#apply(id, tracked, undefined);
      this.#tracked.delete(id);
    }
  }

  /** Lifts all throttles. Never throws. */
  liftAll(): Promise<void> {
    return this.reconcile([]);
  }

  async #apply(id: string, tracked: Tracked, limitBytes: number | undefined): Promise<void> {
    const { runtime, clock, log } = this.#options;
    const { key: service } = tracked;
    if (limitBytes === undefined) log.info("a service's memory is no longer throttled", { service });
    else if (!tracked.isThrottled) log.info("throttling the memory of a growing service", { service, limitBytes });
    // A write that fails or times out may still take effect, so only a completed one ends the throttle.
    tracked.isThrottled = true;
    const write = runtime.throttleMemory(id, limitBytes).then(() => {
      tracked.isThrottled = limitBytes !== undefined;
    });
    const logFailure = (error: unknown) =>
      log.debug("cannot change a memory throttle; retrying", { service, error: describeError(error) });
    await withinTime(clock, writeTimeoutMs, write.catch(logFailure));
  }

  #hostIfShort(): HostMemory | undefined {
    const { kernelFiles } = this.#options;
    const { MemTotal: totalBytes = 0, MemAvailable: availableBytes = 0 } = hostMemory(kernelFiles);
    const host = { totalBytes, availableBytes, freeSwapBytes: hostSwap(kernelFiles).disk.freeBytes };
    return mayThrottle(host) ? host : undefined;
  }

  #measure(id: string): ServiceMemory {
    const { cgroups, kernelFiles } = this.#options;
    const stats = parseFlatKeyed(this.#read(id, "memory.stat"));
    const swappiness =
      cgroups.version === 2 ? kernelFiles.read("/proc/sys/vm/swappiness") : this.#read(id, "memory.swappiness");
    const swapLimit = this.#read(id, cgroups.version === 2 ? "memory.swap.max" : "memory.memsw.limit_in_bytes");
    const lockedBytes = stats.total_unevictable ?? stats.unevictable ?? 0;
    const swapBytes = cgroups.swapBytes(id);
    return {
      residentBytes: Math.max(0, cgroups.memoryAndSwapBytes(id) - swapBytes),
      swapBytes,
      zswapBytes: stats.zswap ?? 0,
      canSwap: Number(swappiness) > 0 && Number(swapLimit) > 0 && lockedBytes === 0,
    };
  }

  #isThrottledInKernel(id: string): boolean {
    const limit = (file: string) => Number(this.#read(id, file));
    // "No limit" is "max" in cgroups v2. In v1, the ceiling sets both limits to the same value.
    if (this.#options.cgroups.version === 2) return Number.isFinite(limit("memory.high"));
    return limit("memory.limit_in_bytes") < limit("memory.memsw.limit_in_bytes");
  }

  #read(id: string, file: string): string | undefined {
    return this.#options.cgroups.readContainerFile(id, "memory", file);
  }
}
