import { networkInterfaces } from "node:os";
import { realKernelFiles } from "../host/kernel_files.ts";

type Interfaces = ReturnType<typeof networkInterfaces>;

/** The maximum age of the cached list. Unplugging a cable changes no address. */
const freshMs = 60_000;

let last: { readonly addresses: string; readonly atMs: number; readonly interfaces: Interfaces } | undefined;

/**
 * For who asks every few seconds. The list costs milliseconds where a hundred pods have their links, so it is made anew only when the kernel's table of
 * IPv4 addresses and routes has changed, and once a minute.
 */
export function cachedInterfaces(): Interfaces {
  const [addresses, atMs] = [realKernelFiles.read("/proc/net/fib_trie"), performance.now()];
  if (addresses === undefined) return networkInterfaces();
  if (last?.addresses !== addresses || atMs - last.atMs > freshMs)
    last = { addresses, atMs, interfaces: networkInterfaces() };
  return last.interfaces;
}
