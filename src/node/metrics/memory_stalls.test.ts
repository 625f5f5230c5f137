import { expect, test } from "bun:test";
import { MemoryStalls } from "./memory_stalls.ts";

interface Phase {
  readonly minutes: number;
  /** Absent on a kernel without pressure stall information. */
  readonly stalledPercent?: number;
  readonly faultsPerSecond?: number;
  readonly availablePercent?: number;
  readonly isBuilding?: boolean;
}

function isStallingAfter(phases: readonly Phase[]): boolean {
  const files = new Map<string, string>();
  const stalls = new MemoryStalls({ read: (path) => files.get(path), directories: () => [] });
  let atMs = 0;
  let micros = 9e9;
  let faults = 9e9;
  for (const { minutes, stalledPercent, faultsPerSecond = 0, availablePercent = 5, isBuilding = false } of phases)
    for (let minute = 0; minute < minutes; minute++) {
      atMs += 60_000;
      micros += (stalledPercent ?? 0) * 600_000;
      faults += faultsPerSecond * 60;
      if (stalledPercent !== undefined)
        files.set("/proc/pressure/memory", `some avg10=0.00 total=${micros}\nfull avg10=0.00 total=0\n`);
      files.set("/proc/vmstat", `pgfault 1\npgmajfault ${faults}\n`);
      files.set("/proc/meminfo", `MemTotal: 100 kB\nMemAvailable: ${availablePercent} kB\n`);
      stalls.sample(atMs, isBuilding);
    }
  return stalls.isStalling;
}

const thrashing = (minutes: number): Phase => ({ minutes, stalledPercent: 40 });

test.each<[string, boolean, Phase[]]>([
  ["a healthy server full of swapped apps", false, [{ minutes: 60, stalledPercent: 4, faultsPerSecond: 2000 }]],
  ["eleven minutes of waiting", true, [thrashing(11)]],
  ["five minutes of waiting", false, [thrashing(5)]],
  ["waiting with a pause", true, [thrashing(7), { minutes: 3, stalledPercent: 0 }, thrashing(5)]],
  ["waiting that has ended", false, [thrashing(30), { minutes: 6, stalledPercent: 0 }]],
  ["a long build", false, [{ ...thrashing(30), isBuilding: true }, thrashing(3)]],
  ["a container at its own limit", false, [{ ...thrashing(30), availablePercent: 70 }]],
  ["few major faults, without PSI", false, [{ minutes: 30, faultsPerSecond: 200 }]],
  ["many major faults, without PSI", true, [{ minutes: 30, faultsPerSecond: 3000 }]],
])("after %s, isStalling is %p", (_, isStalling, phases) => {
  expect(isStallingAfter(phases)).toBe(isStalling);
});
