/**
 * The host's total memory. A benchmark that locks most of the memory away states the rest in WHERRY_TEST_MEMORY_BYTES,
 * so that Wherry behaves as on a host of that size.
 */
import { totalmem } from "node:os";

const overrideBytes = Number(process.env.WHERRY_TEST_MEMORY_BYTES) || undefined;

export const totalMemoryBytes = (): number => overrideBytes ?? totalmem();

/** Returns /proc/meminfo with the overridden total, and with no more memory unused than that. */
export function withTotalMemory(table: string, totalBytes = overrideBytes): string {
  if (totalBytes === undefined) return table;
  const totalKib = Math.floor(totalBytes / 1024);
  const freeKib = Math.min(totalKib, Number(/^MemFree: +(\d+)/m.exec(table)?.[1]));
  return table.replace(/^(Mem\w+|Inactive\(file\)): +(\d+)/gm, (_line, name: string, kib: string) => {
    const limit = name.startsWith("Mem") ? totalKib : totalKib - freeKib;
    return `${name}: ${name === "MemTotal" ? totalKib : Math.min(limit, Number(kib))}`;
  });
}
