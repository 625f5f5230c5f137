/**
 * A map of in-flight operations, keyed by numbers that usually increase. Use it instead of a Map that has thousands of
 * insertions and deletions per second. JavaScriptCore's Map and Set retain deleted entries until the next full garbage
 * collection. That keeps the memory of finished requests alive. Minor collections then free almost nothing and get
 * slower each time.
 */
export class InFlightMap<Item> {
  #numbers: number[] = [];
  #items: Item[] = [];

  get size(): number {
    return this.#items.length;
  }

  /** Adds an item. `key` must not be in the map yet. */
  add(number: number, item: Item): void {
    const index = this.#indexOf(number);
    this.#numbers.splice(index, 0, number);
    this.#items.splice(index, 0, item);
  }

  get(number: number): Item | undefined {
    const index = this.#indexOf(number);
    return this.#numbers[index] === number ? this.#items[index] : undefined;
  }

  delete(number: number): void {
    const index = this.#indexOf(number);
    if (this.#numbers[index] !== number) return;
    this.#numbers.splice(index, 1);
    this.#items.splice(index, 1);
  }

  clear(): void {
    this.#numbers = [];
    this.#items = [];
  }

  /** Returns a copy of the items, sorted by key. */
  list(): readonly Item[] {
    return [...this.#items];
  }

  /** Returns the index of `key`. For a missing key, returns the index at which it would be inserted. */
  #indexOf(number: number): number {
    let [low, high] = [0, this.#numbers.length];
    while (low < high) {
      const middle = (low + high) >> 1;
      if ((this.#numbers[middle] ?? 0) < number) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}
