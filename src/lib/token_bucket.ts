/** A token-bucket rate limiter. It holds up to `burst` tokens, and refills at `perSecond` tokens per second. */
export class TokenBucket {
  readonly #burst: number;
  readonly #perSecond: number;
  readonly #monotonicMs: () => number;
  #tokens: number;
  #lastRefillMs: number;

  constructor(burst: number, perSecond: number, monotonicMs: () => number) {
    this.#burst = burst;
    this.#perSecond = perSecond;
    this.#monotonicMs = monotonicMs;
    this.#tokens = burst;
    this.#lastRefillMs = monotonicMs();
  }

  take(): boolean {
    const now = this.#monotonicMs();
    const newTokens = ((now - this.#lastRefillMs) / 1000) * this.#perSecond;
    this.#lastRefillMs = now;
    this.#tokens = Math.min(this.#burst, this.#tokens + newTokens);
    if (this.#tokens < 1) return false;
    this.#tokens--;
    return true;
  }

  /** Adds tokens to the bucket, up to the burst size. */
  addTokens(tokens: number): void {
    this.#tokens = Math.min(this.#burst, this.#tokens + tokens);
  }
}
