/** Exponential backoff. These functions are deterministic, so callers add their own jitter. */

/** Returns `initialMs` for retry 0 and doubles it for each later retry, up to `maxMs`. `initialMs` must be positive. */
export function backoffDelayMs(retry: number, initialMs: number, maxMs = Number.POSITIVE_INFINITY): number {
  return Math.min(initialMs * 2 ** retry, maxMs);
}

/** Doubles the previous delay, and clamps it to `minMs`..`maxMs`. Set `minMs` if the previous delay can be 0. */
export function nextBackoffMs(previousMs: number, maxMs: number, minMs = 0): number {
  return Math.min(Math.max(previousMs * 2, minMs), maxMs);
}
