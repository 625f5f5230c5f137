/** A binary heap of items by deadline, earliest first. */
export class DeadlineHeap<T> {
  readonly #items: { readonly atMs: number; readonly item: T }[] = [];

  get size(): number {
    return this.#items.length;
  }

  /** The earliest deadline, or Infinity if the heap is empty. */
  get nextDeadlineMs(): number {
    return this.#items[0]?.atMs ?? Number.POSITIVE_INFINITY;
  }

  add(atMs: number, item: T): void {
    const items = this.#items;
    const entry = { atMs, item };
    let at = items.length;
    items.push(entry);
    while (at > 0) {
      const parentIndex = (at - 1) >> 1;
      const parent = items[parentIndex];
      if (parent === undefined || parent.atMs <= atMs) break;
      items[at] = parent;
      at = parentIndex;
    }
    items[at] = entry;
  }

  /** Removes and returns the earliest item if it is due. */
  takeIfDue(nowMs: number): T | undefined {
    const items = this.#items;
    const first = items[0];
    if (first === undefined || first.atMs > nowMs) return undefined;
    const last = items.pop();
    if (last === undefined || items.length === 0) return first.item;
    let at = 0;
    while (true) {
      let childIndex = 2 * at + 1;
      const left = items[childIndex];
      const right = items[childIndex + 1];
      if (left === undefined) break;
      if (right !== undefined && right.atMs < left.atMs) childIndex++;
      const child = items[childIndex];
      if (child === undefined || child.atMs >= last.atMs) break;
      items[at] = child;
      at = childIndex;
    }
    items[at] = last;
    return first.item;
  }

  clear(): void {
    this.#items.length = 0;
  }
}
