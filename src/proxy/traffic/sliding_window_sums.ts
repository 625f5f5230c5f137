/** Sums values by key over a sliding time window. */
export class SlidingWindowSums {
  readonly #windowMs: number;
  readonly #intervals: {
    readonly fromMs: number;
    readonly toMs: number;
    readonly added: ReadonlyMap<string, number>;
  }[] = [];

  constructor(windowMs: number) {
    this.#windowMs = windowMs;
  }

  /** Records how much each key's value increased between `fromMs` and `toMs`. */
  add(fromMs: number, toMs: number, added: ReadonlyMap<string, number>): void {
    this.#intervals.push({ fromMs, toMs, added });
    while ((this.#intervals[0]?.toMs ?? toMs) < toMs - this.#windowMs) this.#intervals.shift();
  }

  /** The time span that the recorded values cover. */
  get coveredSeconds(): number {
    return ((this.#intervals.at(-1)?.toMs ?? 0) - (this.#intervals[0]?.fromMs ?? 0)) / 1000;
  }

  sums(): Map<string, number> {
    const sums = new Map<string, number>();
    for (const { added } of this.#intervals)
      for (const [key, value] of added) sums.set(key, (sums.get(key) ?? 0) + value);
    return sums;
  }
}
