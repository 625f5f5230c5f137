/** A token-bucket rate limiter. It holds up to `burst` tokens, and refills at `perSecond` tokens per second. */
export class TokenBucket {
  readonly #burst: number;
  readonly #perSecond: number;
  readonly #monotonicMs: () => number;
  #tokens: number;
  #filledAt: number;

  constructor(burst: number, perSecond: number, monotonicMs: () => number) {
    this.#burst = burst;
    this.#perSecond = perSecond;
    this.#monotonicMs = monotonicMs;
    this.#tokens = burst;
    this.#filledAt = monotonicMs();
  }

  take(): boolean {
    if (this.#tokens >= 1) {
      this.#tokens--;
      return true;
    }
    // Read the clock only when the bucket is empty, which keeps the common case cheap.
    const now = this.#monotonicMs();
    const filled = ((now - this.#filledAt) / 1000) * this.#perSecond;
    this.#filledAt = now;
    this.#tokens = Math.min(this.#burst, this.#tokens + filled);
    if (this.#tokens < 1) return false;
    this.#tokens--;
    return true;
  }

  /** Adds tokens to the bucket, up to the burst size. */
  earn(tokens: number): void {
    this.#tokens = Math.min(this.#burst, this.#tokens + tokens);
  }
}
