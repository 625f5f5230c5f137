import { freemem } from "node:os";
import { type Clock, untilNextTickMs } from "../../clock.ts";
import { setJitDelayed } from "./jit_delay.ts";

/** Reports this process's resource use, and releases memory that it no longer needs. */
export interface ProcessMemory {
  /** The CPU time of all threads since the process started. */
  cpuMs(): number;
  /** The size of the JavaScript heap. */
  heapBytes(): number;
  /** The host's available memory. */
  availableBytes(): number;
  /** Collects garbage and discards compiled code, which is recompiled on demand. Blocks the event loop. */
  shrink(): void;
  setJitDelayed(isDelayed: boolean): void;
}

const checkEveryMs = 5000;
/**
 * The process counts as idle if it uses at most this much CPU time between two checks, on average. For comparison, an
 * idle node uses about 20 ms in that interval, or 130 ms with 50 apps.
 */
const idleCpuMs = 250;
/**
 * The most that one interval may use after quieter ones. With 50 apps, the work of every minute takes 400 ms, and
 * several times that on a slow or busy host.
 */
const idleBurstCpuMs = 1500;
/**
 * The number of consecutive idle checks before the first shrink. The number is low because startup code rarely runs
 * again, so its compiled form can be discarded early.
 */
const idleChecksAfterStart = 1;
/**
 * The number of consecutive idle checks before each later shrink. The number is high, so that a brief pause in the load
 * does not discard compiled code.
 */
const idleChecksAfterWork = 12;
/**
 * The process shrinks again only after it has used this much CPU time while busy. Less work than that leaves too little
 * garbage to be worth collecting.
 */
const minWorkMs = 500;
/**
 * Heaps above this size are not shrunk, because shrinking pauses the process, and the pause grows with the heap. For a
 * 30 MB heap, the first shrink takes 30 to 60 ms, and later shrinks take less.
 */
export const maxHeapBytesForForcedGc = 192 * 2 ** 20;
/**
 * Work counts as heavy if it used at least this much CPU time. Some data from heavy work becomes garbage only later:
 * watch cache entries expire within three minutes, and the store's history within eleven minutes. After heavy work, the
 * heap is therefore shrunk five more times, 2.5 minutes apart.
 */
const heavyWorkMs = 5000;
const extraShrinks = 5;
const idleChecksPerExtraShrink = 30;
/**
 * Below this, a process that works shrinks every minute. The host then rereads programs from its disk, which keeps the
 * process from ever becoming idle, and costs more than the recompilation.
 */
const scarceBytes = 128 * 2 ** 20;
const scarceShrinkIntervalMs = 60_000;

/**
 * Releases unused memory when the process is idle. The first release needs only a few idle seconds after startup, and
 * later releases need an idle minute.
 *
 * Startup and bursts of work leave 10 to 25 MB of unused compiled code and garbage. An idle process would keep that
 * memory, because only allocations trigger the garbage collector. The cost is recompilation: when work resumes, the
 * process runs at a quarter of its normal speed, and takes a second to reach full speed.
 */
export function releaseMemoryWhenIdle(clock: Clock, memory = processMemory): void {
  if (memory === undefined) return;
  // Startup counts as work.
  let workedMs = minWorkMs;
  let requiredIdleChecks = idleChecksAfterStart;
  let idleChecks = 0;
  let extraShrinksLeft = 0;
  let allowanceMs = 0;
  let previousCpuMs = memory.cpuMs();
  let scarceShrinkAtMs = 0;
  const shrink = () => {
    if (memory.heapBytes() <= maxHeapBytesForForcedGc) memory.shrink();
  };
  const check = () => {
    const cpuMs = memory.cpuMs();
    const usedCpuMs = cpuMs - previousCpuMs;
    previousCpuMs = cpuMs;
    allowanceMs = Math.min(idleBurstCpuMs, allowanceMs + idleCpuMs) - usedCpuMs;
    if (allowanceMs < 0) {
      allowanceMs = 0;
      workedMs += usedCpuMs;
      idleChecks = 0;
      if (clock.monotonicMs() >= scarceShrinkAtMs && memory.availableBytes() < scarceBytes) {
        scarceShrinkAtMs = clock.monotonicMs() + scarceShrinkIntervalMs;
        shrink();
      }
    } else if (
      ++idleChecks >= requiredIdleChecks &&
      (workedMs >= minWorkMs || (extraShrinksLeft > 0 && idleChecks >= idleChecksPerExtraShrink))
    ) {
      extraShrinksLeft = workedMs >= heavyWorkMs ? extraShrinks : Math.max(0, extraShrinksLeft - 1);
      workedMs = 0;
      idleChecks = 0;
      requiredIdleChecks = idleChecksAfterWork;
      shrink();
    }
    // At rest, compiling the periodic work again after each release costs more than it saves.
    memory.setJitDelayed(allowanceMs > 0);
    clock.schedule(untilNextTickMs(clock, checkEveryMs), check);
  };
  clock.schedule(checkEveryMs, check);
}

/**
 * The implementation for the current process. Undefined on runtimes other than Bun, which cannot shrink the heap on
 * request.
 */
const processMemory: ProcessMemory | undefined =
  typeof Bun === "undefined"
    ? undefined
    : {
        cpuMs() {
          const { user, system } = process.cpuUsage();
          return (user + system) / 1000;
        },
        heapBytes: () => process.memoryUsage().heapUsed,
        availableBytes: freemem,
        shrink: () => Bun.shrink(),
        setJitDelayed,
      };
