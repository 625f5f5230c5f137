import { networkInterfaces } from "node:os";
import { realKernelFiles } from "../host/kernel_files.ts";

type Interfaces = ReturnType<typeof networkInterfaces>;

/**
 * The maximum age of the cached list. Changes are normally detected through /proc/net/fib_trie, but some, such as an
 * unplugged cable, do not show up in that file.
 */
const maxAgeMs = 60_000;

let cache: { readonly fibTrie: string; readonly atMs: number; readonly interfaces: Interfaces } | undefined;

/**
 * Returns a cached list of network interfaces, for callers that poll every few seconds. Listing takes milliseconds on a
 * node with a hundred pods, so the list is refreshed only when the kernel's IPv4 addresses or routes change, and once a
 * minute.
 */
export function cachedInterfaces(): Interfaces {
  const fibTrie = realKernelFiles.read("/proc/net/fib_trie");
  const atMs = performance.now();
  if (fibTrie === undefined) return networkInterfaces();
  if (cache?.fibTrie !== fibTrie || atMs - cache.atMs > maxAgeMs)
    cache = { fibTrie, atMs, interfaces: networkInterfaces() };
  return cache.interfaces;
}
