import { nextBackoffMs } from "../../lib/backoff.ts";

/**
 * Exponential back-off by key, as in the Kubernetes kubelet: the first retry is immediate, then the delay is 10 s, 20 s
 * and so on, up to five minutes. By default, the delay is reset after ten minutes without a failure. Times
 * are milliseconds on the caller's clock.
 */
export class BackOff {
  readonly #firstMs: number;
  readonly #maxMs: number;
  readonly #resetAfterMs: number;
  readonly #entries = new Map<string, { delayMs: number; updatedMs: number }>();
  readonly #inputs = new Map<string, string>();

  constructor(firstMs = 10_000, maxMs = 300_000, resetAfterMs = 2 * maxMs) {
    this.#resetAfterMs = resetAfterMs;
    this.#firstMs = firstMs;
    this.#maxMs = maxMs;
  }

  /** Returns how much longer to wait before retrying, or 0 to retry now. */
  remainingDelayMs(key: string, failedAtMs: number, nowMs: number): number {
    const entry = this.#entries.get(key);
    if (entry === undefined || failedAtMs - entry.updatedMs > this.#resetAfterMs) return 0;
    return Math.min(Math.max(0, failedAtMs + entry.delayMs - nowMs), entry.delayMs);
  }

  /** The key's current back-off delay, including any part that has already elapsed. 0 if no retry has been recorded. */
  delayMs(key: string): number {
    return this.#entries.get(key)?.delayMs ?? 0;
  }

  /** Records a retry, which doubles the next delay. */
  recordRetry(key: string, failedAtMs: number, nowMs: number): void {
    const entry = this.#entries.get(key);
    const shouldReset = entry === undefined || failedAtMs - entry.updatedMs > this.#resetAfterMs;
    const delayMs = shouldReset ? this.#firstMs : nextBackoffMs(entry.delayMs, this.#maxMs);
    this.#entries.set(key, { delayMs, updatedMs: nowMs });
  }

  /** Resets the key's delay if `input` differs from the previous call's, because the change may be the fix. */
  resetIfChanged(key: string, input: string): void {
    if (this.#inputs.get(key) !== input) this.forget(key);
    this.#inputs.set(key, input);
  }

  forget(key: string): void {
    this.#entries.delete(key);
  }
}

/** Docker's restart back-off: the delay is at most a minute, and is reset if the container ran for ten seconds. */
export const dockerBackOff = () => new BackOff(1000, 60_000, 10_000);
