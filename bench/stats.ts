/** Helpers for all benchmarks: medians, process statistics from /proc, and output. */
import { readdirSync, readFileSync, readlinkSync } from "node:fs";

export function median(values: readonly number[]): number {
  const sorted = [...values].sort((a, b) => a - b);
  const middle = sorted.length >> 1;
  const upper = sorted[middle] ?? Number.NaN;
  return sorted.length % 2 === 1 ? upper : ((sorted[middle - 1] ?? Number.NaN) + upper) / 2;
}

/** The processes of `executable` whose command line contains `argument`, such as a node's server and proxy. */
export function processesOf(executable: string, argument: string): number[] {
  return readdirSync("/proc")
    .filter((name) => /^\d+$/.test(name))
    .map(Number)
    .filter((pid) => {
      try {
        return (
          readlinkSync(`/proc/${pid}/exe`) === executable &&
          readFileSync(`/proc/${pid}/cmdline`, "utf8").includes(argument)
        );
      } catch {
        // The process exited during the scan.
        return false;
      }
    });
}

/** The PSS in bytes: each shared page is divided among the processes that map it. */
export function proportionalSetSize(pid: number): number {
  return bytesIn(`/proc/${pid}/smaps_rollup`, "Pss");
}

/**
 * The anonymous part of the PSS, in bytes. It excludes file-backed pages, which the kernel can reclaim. Unlike the
 * total PSS, it does not depend on other processes that run the same executable.
 */
export function anonymousSize(pid: number): number {
  return bytesIn(`/proc/${pid}/smaps_rollup`, "Pss_Anon");
}

/** The RSS in bytes: shared pages count in full. */
export function residentSetSize(pid: number): number {
  return bytesIn(`/proc/${pid}/status`, "VmRSS");
}

/** A field in kB of a file in /proc. A process that has exited since it was listed, such as runc, uses no memory. */
export function bytesIn(path: string, field: string): number {
  try {
    return Number(new RegExp(`^${field}:\\s+(\\d+) kB`, "m").exec(readFileSync(path, "utf8"))?.[1] ?? 0) * 1024;
  } catch (error) {
    if (error instanceof Error && "code" in error && (error.code === "ENOENT" || error.code === "ESRCH")) return 0;
    throw error;
  }
}

/** The CPU time used so far, in seconds. Linux counts it in ticks of 10 ms. */
export function cpuSeconds(pid: number): number {
  const stat = readFileSync(`/proc/${pid}/stat`, "utf8");
  const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  return (Number(fields[11]) + Number(fields[12])) / 100;
}

/** The busy time of all cores since boot, in seconds. */
export function hostCpuSeconds(): number {
  const [, ...fields] = (readFileSync("/proc/stat", "utf8").split("\n")[0] ?? "").trim().split(/\s+/);
  const spent = fields.slice(0, 8).reduce((sum, field) => sum + Number(field), 0);
  // Subtract idle and iowait.
  return (spent - Number(fields[3]) - Number(fields[4])) / 100;
}

/** Bytes that this process has caused to be written to the device. */
export function bytesWritten(pid: number): number {
  return Number(/^write_bytes: (\d+)/m.exec(readFileSync(`/proc/${pid}/io`, "utf8"))?.[1] ?? 0);
}

export interface Measurement {
  readonly name: string;
  readonly value: number;
  readonly unit: string;
  /** A comparison with other software or with the target. */
  readonly against?: string;
}

export function print(title: string, measurements: readonly Measurement[], json: boolean): void {
  if (json) {
    console.log(JSON.stringify({ bench: title, figures: measurements }));
    return;
  }
  console.log(`${title}:`);
  for (const { name, value, unit, against } of measurements)
    console.log(
      `  ${name.padEnd(58)} ${value.toFixed(value < 10 ? 2 : 0).padStart(10)} ${unit}${against ? `   ${against}` : ""}`,
    );
}
