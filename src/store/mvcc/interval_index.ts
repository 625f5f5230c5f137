/** A range of keys, from `low` (inclusive) to `high` (exclusive). */
export interface Interval {
  readonly low: string;
  readonly high: string;
}

interface Node<T extends Interval> {
  readonly item: T;
  readonly priority: number;
  left: Node<T> | undefined;
  right: Node<T> | undefined;
  /** The largest upper bound (`high`) of any interval in this subtree. */
  maxHigh: string;
}

function updateMaxHigh<T extends Interval>(node: Node<T>): Node<T> {
  let maxHigh = node.item.high;
  if (node.left !== undefined && node.left.maxHigh > maxHigh) maxHigh = node.left.maxHigh;
  if (node.right !== undefined && node.right.maxHigh > maxHigh) maxHigh = node.right.maxHigh;
  node.maxHigh = maxHigh;
  return node;
}

function isBefore(a: Interval, b: Interval): boolean {
  return a.low < b.low || (a.low === b.low && a.high < b.high);
}

/**
 * An interval tree that finds the k intervals containing a key in O(log n + k). It is a treap whose priorities come
 * from a fixed seed, so runs are reproducible.
 */
export class IntervalIndex<T extends Interval> {
  #root: Node<T> | undefined;
  #seed = 0x9e37_79b9;
  #size = 0;

  get size(): number {
    return this.#size;
  }

  #nextPriority(): number {
    // Marsaglia's xorshift, 32 bits.
    let seed = this.#seed;
    seed ^= seed << 13;
    seed ^= seed >>> 17;
    seed ^= seed << 5;
    this.#seed = seed;
    return seed >>> 0;
  }

  /** Adds an interval. The caller must ensure that no other item has the same bounds. */
  add(item: T): void {
    const node: Node<T> = {
      item,
      priority: this.#nextPriority(),
      left: undefined,
      right: undefined,
      maxHigh: item.high,
    };
    this.#root = this.#insert(this.#root, node);
    this.#size++;
  }

  #insert(subtree: Node<T> | undefined, node: Node<T>): Node<T> {
    if (subtree === undefined) return node;
    if (node.priority > subtree.priority) {
      [node.left, node.right] = this.#split(subtree, node.item);
      return updateMaxHigh(node);
    }
    if (isBefore(node.item, subtree.item)) subtree.left = this.#insert(subtree.left, node);
    else subtree.right = this.#insert(subtree.right, node);
    return updateMaxHigh(subtree);
  }

  /** Splits a subtree into the intervals before `bound` and the rest. */
  #split(subtree: Node<T> | undefined, bound: Interval): [Node<T> | undefined, Node<T> | undefined] {
    if (subtree === undefined) return [undefined, undefined];
    if (isBefore(subtree.item, bound)) {
      const [left, right] = this.#split(subtree.right, bound);
      subtree.right = left;
      return [updateMaxHigh(subtree), right];
    }
    const [left, right] = this.#split(subtree.left, bound);
    subtree.left = right;
    return [left, updateMaxHigh(subtree)];
  }

  remove(item: T): void {
    this.#root = this.#removeFrom(this.#root, item);
  }

  #removeFrom(subtree: Node<T> | undefined, item: T): Node<T> | undefined {
    if (subtree === undefined) return undefined;
    if (subtree.item === item) {
      this.#size--;
      return this.#merge(subtree.left, subtree.right);
    }
    if (isBefore(item, subtree.item)) subtree.left = this.#removeFrom(subtree.left, item);
    else subtree.right = this.#removeFrom(subtree.right, item);
    return updateMaxHigh(subtree);
  }

  #merge(left: Node<T> | undefined, right: Node<T> | undefined): Node<T> | undefined {
    if (left === undefined) return right;
    if (right === undefined) return left;
    if (left.priority > right.priority) {
      left.right = this.#merge(left.right, right);
      return updateMaxHigh(left);
    }
    right.left = this.#merge(left, right.left);
    return updateMaxHigh(right);
  }

  /** Appends the intervals that contain the key to `into`, in sorted order. */
  collectContaining(key: string, into: T[]): void {
    collect(this.#root, key, into);
  }
}

function collect<T extends Interval>(subtree: Node<T> | undefined, key: string, into: T[]): void {
  if (subtree === undefined || subtree.maxHigh <= key) return;
  collect(subtree.left, key, into);
  if (subtree.item.low > key) return;
  if (key < subtree.item.high) into.push(subtree.item);
  collect(subtree.right, key, into);
}
