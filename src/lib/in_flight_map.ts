/**
 * A map of in-flight operations, keyed by numbers that usually increase. Use it instead of a Map that has thousands of
 * insertions and deletions per second.
 *
 * JavaScriptCore's Map and Set retain deleted entries until the next full garbage collection. With a Map, finished
 * requests would therefore stay in memory, and minor collections would free almost nothing and keep getting slower.
 */
export class InFlightMap<Item> {
  #keys: number[] = [];
  #items: Item[] = [];

  get size(): number {
    return this.#items.length;
  }

  /** Adds an item. `key` must not be in the map yet. */
  add(key: number, item: Item): void {
    const index = this.#indexOf(key);
    this.#keys.splice(index, 0, key);
    this.#items.splice(index, 0, item);
  }

  get(key: number): Item | undefined {
    const index = this.#indexOf(key);
    return this.#keys[index] === key ? this.#items[index] : undefined;
  }

  delete(key: number): void {
    const index = this.#indexOf(key);
    if (this.#keys[index] !== key) return;
    this.#keys.splice(index, 1);
    this.#items.splice(index, 1);
  }

  clear(): void {
    this.#keys = [];
    this.#items = [];
  }

  /** Returns a copy of the items, sorted by key. */
  list(): readonly Item[] {
    return [...this.#items];
  }

  /** Returns the index of `key`. For a missing key, returns the index at which it would be inserted. */
  #indexOf(key: number): number {
    let low = 0;
    let high = this.#keys.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      if ((this.#keys[middle] ?? 0) < key) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}
