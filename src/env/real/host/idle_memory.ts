import { type Clock, untilNextTickMs } from "../../clock.ts";

/** Reports this process's resource use, and releases memory that it no longer needs. */
export interface ProcessMemory {
  /** The CPU time of all threads since the process started. */
  cpuMs(): number;
  /** The size of the JavaScript heap. */
  heapBytes(): number;
  /** Collects garbage and discards compiled code, which is recompiled on demand. Blocks the event loop. */
  shrink(): void;
}

const checkEveryMs = 5000;
/**
 * A process that uses less CPU time between two checks is idle. An idle node uses 20 ms, or 130 ms on an overloaded
 * host.
 */
const idleCpuMs = 250;
/**
 * The number of consecutive idle checks before memory is released. It is higher after work, so that an intermittent
 * load keeps its compiled code. Startup code rarely runs again.
 */
const idleChecksAfterStart = 1;
const idleChecksAfterWork = 12;
/** The CPU time after which there is enough garbage to be worth releasing. */
const workMs = 500;
/**
 * The pause grows with the heap: 30 to 60 ms for 30 MB after startup, and less later. A larger heap is left to the
 * garbage collector.
 */
const maxHeapBytes = 192 * 2 ** 20;
/**
 * Heavy work also leaves live data that expires later: the watch cache within three minutes, and the store's history
 * within eleven. So memory is released again this many times, at this number of checks (2.5 minutes) apart.
 */
const heavyWorkMs = 5000;
const repeats = 5;
const idleChecksBetweenRepeats = 30;

/**
 * Startup and bursts of work leave 10 to 25 MB of unused compiled code and garbage, which is not collected while
 * nothing is allocated. This releases it once the process has been idle: for a few seconds after startup, and for a
 * minute after later work. The next load then starts at a quarter of its speed and reaches full speed in a second.
 */
export function releaseMemoryWhenIdle(clock: Clock, memory = processMemory): void {
  if (memory === undefined) return;
  // The start counts as work.
  let workedMs = workMs;
  let requiredIdleChecks = idleChecksAfterStart;
  let idleChecks = 0;
  let repeatsLeft = 0;
  let before = memory.cpuMs();
  const check = () => {
    const now = memory.cpuMs();
    const used = now - before;
    before = now;
    if (used > idleCpuMs) {
      workedMs += used;
      idleChecks = 0;
    } else if (
      ++idleChecks >= requiredIdleChecks &&
      (workedMs >= workMs || (repeatsLeft > 0 && idleChecks >= idleChecksBetweenRepeats))
    ) {
      repeatsLeft = workedMs >= heavyWorkMs ? repeats : Math.max(0, repeatsLeft - 1);
      workedMs = 0;
      idleChecks = 0;
      requiredIdleChecks = idleChecksAfterWork;
      if (memory.heapBytes() <= maxHeapBytes) memory.shrink();
    }
    clock.schedule(untilNextTickMs(clock, checkEveryMs), check);
  };
  clock.schedule(checkEveryMs, check);
}

/** Only Bun can shrink its heap on request. */
const processMemory: ProcessMemory | undefined =
  typeof Bun === "undefined"
    ? undefined
    : {
        cpuMs() {
          const { user, system } = process.cpuUsage();
          return (user + system) / 1000;
        },
        heapBytes: () => process.memoryUsage().heapUsed,
        shrink: () => Bun.shrink(),
      };
