/** Counts requests in flight by key. A key uses memory only while its count is above zero. */
export class InFlightCounter {
  readonly #counts = new Map<string, number>();

  /**
   * Counts one request and returns a function that releases it. Returns undefined if `limit` requests are already in
   * flight.
   */
  acquire(key: string, limit: number): (() => void) | undefined {
    const count = this.#counts.get(key) ?? 0;
    if (count >= limit) return undefined;
    this.#counts.set(key, count + 1);
    let isReleased = false;
    return () => {
      if (isReleased) return;
      isReleased = true;
      const remaining = (this.#counts.get(key) ?? 1) - 1;
      if (remaining > 0) this.#counts.set(key, remaining);
      else this.#counts.delete(key);
    };
  }
}
