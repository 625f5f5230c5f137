/** Decides how much memory a growing service may keep. Pure. See "Throttling a growing service" in DESIGN.md. */

export interface HostMemory {
  readonly totalBytes: number;
  readonly availableBytes: number;
  /** On disk. */
  readonly freeSwapBytes: number;
}

export interface ServiceMemory {
  /** Without the page cache. */
  readonly residentBytes: number;
  readonly swapBytes: number;
  /** The part of `residentBytes` that holds its compressed pages. */
  readonly zswapBytes: number;
  /** False if it locks memory, if swappiness is 0, or if the kernel does not count its swap. */
  readonly canSwap: boolean;
}

export interface Growth {
  /** The service's memory and swap during the last minute. */
  readonly samples: readonly { readonly atMs: number; readonly bytes: number }[];
  /** When the growth was noticed, and the service's size before it. Undefined unless the service is growing. */
  readonly start?: { readonly atMs: number; readonly bytes: number };
}

const windowMs = 60_000;
const maxThrottleMs = 300_000;

// These are fractions of the host's memory.
const growthToStart = 1 / 16;
const growthToContinue = 1 / 64;
const minLimit = 1 / 5;
const keptAvailable = 1 / 4;

/** If this is false, no service needs to be measured. */
export const mayThrottle = ({ totalBytes, availableBytes, freeSwapBytes }: HostMemory): boolean =>
  freeSwapBytes > 0 && availableBytes < totalBytes / 2;

/** Adds a sample to a service's growth. */
export function growthAfter(last: Growth | undefined, atMs: number, service: ServiceMemory, host: HostMemory): Growth {
  const bytes = service.residentBytes + service.swapBytes;
  const samples = [...(last?.samples ?? []).filter((sample) => atMs - sample.atMs <= windowMs), { atMs, bytes }];
  const leastBytes = Math.min(...samples.map((sample) => sample.bytes));
  const threshold = last?.start === undefined ? growthToStart : growthToContinue;
  if (bytes - leastBytes < threshold * host.totalBytes) return { samples };
  return { samples, start: last?.start ?? { atMs, bytes: leastBytes } };
}

/** The limit on the service's memory without its swap, or undefined if it is not throttled. */
export function throttleOf(
  { start }: Growth,
  atMs: number,
  service: ServiceMemory,
  { totalBytes, availableBytes, freeSwapBytes }: HostMemory,
): number | undefined {
  if (start === undefined || atMs - start.atMs > maxThrottleMs) return undefined;
  // The ceiling equals the host's memory, so the service reaches it before the swap is full.
  if (!service.canSwap || freeSwapBytes + service.swapBytes < totalBytes) return undefined;
  const ownBytes = Math.max(minLimit * totalBytes, start.bytes) + service.zswapBytes;
  const affordableBytes = service.residentBytes + availableBytes - keptAvailable * totalBytes;
  const limitBytes = Math.floor(Math.max(ownBytes, affordableBytes));
  return limitBytes < totalBytes ? limitBytes : undefined;
}
