import { nextBackoffMs } from "../../lib/backoff.ts";

/**
 * Exponential back-off by key, as in the kubelet: the first retry is immediate, then the delay is 10 s, 20 s and so on,
 * up to five minutes. A key is reset after twice the maximum delay without activity. Times are milliseconds on the
 * caller's clock.
 */
export class BackOff {
  readonly #firstMs: number;
  readonly #longestMs: number;
  readonly #resetMs: number;
  readonly #entries = new Map<string, { delayMs: number; updatedMs: number }>();

  constructor(firstMs = 10_000, longestMs = 300_000, resetMs = 2 * longestMs) {
    this.#resetMs = resetMs;
    this.#firstMs = firstMs;
    this.#longestMs = longestMs;
  }

  /** The pause that holds now for something that failed at `failedMs`; 0 when it may be repeated. */
  waitMs(key: string, failedMs: number, nowMs: number): number {
    const entry = this.#entries.get(key);
    if (entry === undefined || failedMs - entry.updatedMs > this.#resetMs) return 0;
    return Math.min(Math.max(0, failedMs + entry.delayMs - nowMs), entry.delayMs);
  }

  /** The whole of the pause that follows the last repetition; 0 when there was none. */
  delayMs(key: string): number {
    return this.#entries.get(key)?.delayMs ?? 0;
  }

  /** It is being repeated: the next pause is twice as long. */
  repeated(key: string, failedMs: number, nowMs: number): void {
    const entry = this.#entries.get(key);
    const fresh = entry === undefined || failedMs - entry.updatedMs > this.#resetMs;
    const delayMs = fresh ? this.#firstMs : nextBackoffMs(entry.delayMs, this.#longestMs);
    this.#entries.set(key, { delayMs, updatedMs: nowMs });
  }

  forget(key: string): void {
    this.#entries.delete(key);
  }
}

/** As Docker restarts containers: within a minute at most, and at once after a run of ten seconds. */
export const dockerBackOff = () => new BackOff(1000, 60_000, 10_000);

/** "1m20s", as Go prints a duration of whole seconds. */
export function goSeconds(milliseconds: number): string {
  const seconds = Math.round(milliseconds / 1000);
  const minutes = Math.floor(seconds / 60);
  return minutes > 0 ? `${minutes}m${seconds % 60}s` : `${seconds}s`;
}
