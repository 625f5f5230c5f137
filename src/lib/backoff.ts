/** Exponential back-off. Callers add jitter themselves, because randomness is an effect. */

/** Returns `initialMs` for retry 0 and doubles it for each later retry, up to `maxMs`. `initialMs` must be positive. */
export function backoffDelayMs(retry: number, initialMs: number, maxMs = Number.POSITIVE_INFINITY): number {
  return Math.min(initialMs * 2 ** retry, maxMs);
}

/** Doubles the previous delay, within `minMs` and `maxMs`. Pass `minMs` if 0 stands for "no failure yet". */
export function nextBackoffMs(previousMs: number, maxMs: number, minMs = 0): number {
  return Math.min(Math.max(previousMs * 2, minMs), maxMs);
}
