import { type Clock, untilNextTickMs } from "../../clock.ts";

/** Reports this process's resource use, and releases memory that it no longer needs. */
export interface ProcessMemory {
  /** Processor time since the start, of all threads. */
  processorMs(): number;
  /** Of the collected heap. */
  heapBytes(): number;
  /** Forgets garbage and compiled code; what runs again is compiled again. The event loop stands still meanwhile. */
  shrink(): void;
}

const checkEveryMs = 5000;
/** A process that uses less CPU time between two checks is at rest. An idle node uses 20, or 130 on an overloaded host. */
const restMs = 250;
/** How many checks a process must be at rest. A load that comes and goes keeps its compiled code; hardly any of a start's runs again. */
const restAfterStart = 1;
const restAfterWork = 12;
/** So much work leaves enough behind. */
const workMs = 500;
/** The pause grows with the heap: 30 to 60 ms with 30 MB after a start, less later. A larger heap is left to the collector. */
const largestHeap = 192 * 2 ** 20;
/**
 * Heavy work also leaves live data that expires later: the watch cache within three minutes, and the store's history
 * within eleven. So memory is released again this many times, at this number of checks (2.5 minutes) apart.
 */
const heavyWorkMs = 5000;
const repeats = 5;
const restBetweenRepeats = 30;

/**
 * A start and a burst of work leave compiled code that is not needed again, and garbage that nobody collects while nothing is
 * allocated: 10 to 25 MB. It is given back when the process has been at rest, for seconds after its start, later for a minute; once for
 * each time that it has worked. A load that comes then begins at a quarter of its speed and is at full speed after a second.
 */
export function releaseMemoryWhenIdle(clock: Clock, memory = processMemory): void {
  if (memory === undefined) return;
  // The start counts as work.
  let worked = workMs;
  let wanted = restAfterStart;
  let quiet = 0;
  let repeatsLeft = 0;
  let before = memory.processorMs();
  const check = () => {
    const now = memory.processorMs();
    const used = now - before;
    before = now;
    if (used > restMs) {
      worked += used;
      quiet = 0;
    } else if (++quiet >= wanted && (worked >= workMs || (repeatsLeft > 0 && quiet >= restBetweenRepeats))) {
      repeatsLeft = worked >= heavyWorkMs ? repeats : Math.max(0, repeatsLeft - 1);
      worked = 0;
      quiet = 0;
      wanted = restAfterWork;
      if (memory.heapBytes() <= largestHeap) memory.shrink();
    }
    clock.schedule(untilNextTickMs(clock, checkEveryMs), check);
  };
  clock.schedule(checkEveryMs, check);
}

/** Only Bun has what it takes. */
const processMemory: ProcessMemory | undefined =
  typeof Bun === "undefined"
    ? undefined
    : {
        processorMs() {
          const { user, system } = process.cpuUsage();
          return (user + system) / 1000;
        },
        heapBytes: () => process.memoryUsage().heapUsed,
        shrink: () => Bun.shrink(),
      };
