/** The kernel's counters for the whole host. */
import { readFileSync } from "node:fs";
import { must } from "../../test/e2e/support/command.ts";
import { bytesIn } from "../stats.ts";

export const mebibyte = 2 ** 20;

export const inMb = (bytes: number): string => `${Math.round(bytes / mebibyte)} MB`;

export const meminfo = (field: string): number => bytesIn("/proc/meminfo", field);

export const vmstat = (field: string): number =>
  Number(new RegExp(`^${field} (\\d+)`, "m").exec(readFileSync("/proc/vmstat", "utf8"))?.[1]);

/** All writes to block devices, swap included. The counter is in kB. */
export const diskWrittenBytes = (): number => vmstat("pgpgout") * 1024;

export const swapWrittenBytes = (): number => vmstat("pswpout") * 4096;

export const flushWrites = (): Promise<string> => must("sync", [], { timeoutMs: 300_000 });

export function memorySummary(): string {
  const fields = ["MemAvailable", "AnonPages", "Cached", "SUnreclaim", "PageTables", "Zswap", "Zswapped"];
  const swap = `swap used ${inMb(meminfo("SwapTotal") - meminfo("SwapFree"))}`;
  return [...fields.map((field) => `${field} ${inMb(meminfo(field))}`), swap].join(", ");
}

/** The free memory that the kernel keeps from programs. It grows with the total, even if most of that is locked. */
export function kernelReserveBytes(): number {
  const zones = readFileSync("/proc/zoneinfo", "utf8")
    .split(/^Node /m)
    .slice(1);
  const pages = zones.map((zone) => {
    const field = (name: string) => Number(new RegExp(`^ +${name} +(\\d+)`, "m").exec(zone)?.[1] ?? 0);
    const protection = /protection: \((.*)\)/.exec(zone)?.[1]?.split(",").map(Number) ?? [];
    return Math.min(field("managed"), field("high") - field("boost") + Math.max(0, ...protection));
  });
  return 4096 * pages.reduce((sum, one) => sum + one, 0);
}
