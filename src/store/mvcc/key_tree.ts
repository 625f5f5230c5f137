/** The maximum number of keys in a tree node. */
const maxNodeKeys = 64;
/** A node with fewer than this many keys is merged with a sibling if the result has at most `targetFill` keys. */
const minFill = 16;
const targetFill = 48;

interface Leaf<V> {
  readonly keys: string[];
  readonly values: V[];
  /** The number of values for which the tree's `isLive` predicate returns true. */
  liveCount: number;
  readonly children: undefined;
}

interface Branch<V> {
  /** `keys[i]` is the lower bound of `children[i]`. `keys[0]` is unused. */
  readonly keys: string[];
  readonly children: Node<V>[];
  /** The number of live values in this subtree. */
  liveCount: number;
}

type Node<V> = Leaf<V> | Branch<V>;

/** The index of the first entry that is not less than `key`. */
function lowerBound(keys: readonly string[], key: string): number {
  let low = 0;
  let high = keys.length;
  while (low < high) {
    const splitIndex = (low + high) >> 1;
    if ((keys[splitIndex] ?? "") < key) low = splitIndex + 1;
    else high = splitIndex;
  }
  return low;
}

/** The index of the child that may contain `key`. */
function childIndexOf(keys: readonly string[], key: string): number {
  let low = 1;
  let high = keys.length;
  while (low < high) {
    const splitIndex = (low + high) >> 1;
    if ((keys[splitIndex] ?? "") <= key) low = splitIndex + 1;
    else high = splitIndex;
  }
  return low - 1;
}

function assertDefined<T>(value: T | undefined): T {
  if (value === undefined) throw new Error("A node of the tree has a gap");
  return value;
}

/**
 * A B+ tree with string keys. It can count the live values (those for which `isLive` returns true) in a range in
 * logarithmic time. To change a key, call `locate` and then `setLocated` or `removeLocated`. The second call reuses the
 * position, so the tree is descended only once.
 */
export class KeyTree<V> {
  readonly #isLive: (value: V) => boolean;
  #root: Node<V> = { keys: [], values: [], liveCount: 0, children: undefined };
  #size = 0;
  // The position that the last call of `locate` found.
  #leaf: Leaf<V> | undefined;
  #leafIndex = 0;
  #found = false;
  readonly #path: Branch<V>[] = [];
  readonly #childIndexes: number[] = [];
  #depth = 0;

  constructor(isLive: (value: V) => boolean) {
    this.#isLive = isLive;
  }

  /** Bulk-loads an empty tree. The keys must be sorted. */
  bulkLoad(keys: readonly string[], values: readonly V[]): void {
    let nodes: Node<V>[] = [];
    let lowerBounds: string[] = [];
    for (let at = 0; at < keys.length; at += targetFill) {
      const part = values.slice(at, at + targetFill);
      nodes.push({
        keys: keys.slice(at, at + targetFill),
        values: part,
        liveCount: this.#countLiveValues(part),
        children: undefined,
      });
      lowerBounds.push(keys[at] ?? "");
    }
    while (nodes.length > 1) {
      const parents: Node<V>[] = [];
      const parentLowerBounds: string[] = [];
      for (let at = 0; at < nodes.length; at += targetFill) {
        const children = nodes.slice(at, at + targetFill);
        parents.push({ keys: lowerBounds.slice(at, at + targetFill), children, liveCount: sumLive(children) });
        parentLowerBounds.push(lowerBounds[at] ?? "");
      }
      nodes = parents;
      lowerBounds = parentLowerBounds;
    }
    this.#root = nodes[0] ?? this.#root;
    this.#size = keys.length;
  }

  #countLiveValues(values: readonly V[]): number {
    let liveCount = 0;
    for (const value of values) if (this.#isLive(value)) liveCount++;
    return liveCount;
  }

  /** The number of keys, including those whose value is not live. */
  get size(): number {
    return this.#size;
  }

  get liveCount(): number {
    return this.#root.liveCount;
  }

  get(key: string): V | undefined {
    let node = this.#root;
    while (node.children !== undefined) node = assertDefined(node.children[childIndexOf(node.keys, key)]);
    const at = lowerBound(node.keys, key);
    return node.keys[at] === key ? node.values[at] : undefined;
  }

  /** Like `get`, but also remembers the position for the next `setLocated` or `removeLocated`. */
  locate(key: string): V | undefined {
    let node = this.#root;
    let depth = 0;
    while (node.children !== undefined) {
      const slot = childIndexOf(node.keys, key);
      this.#path[depth] = node;
      this.#childIndexes[depth] = slot;
      depth++;
      node = assertDefined(node.children[slot]);
    }
    this.#depth = depth;
    this.#leaf = node;
    this.#leafIndex = lowerBound(node.keys, key);
    this.#found = node.keys[this.#leafIndex] === key;
    return this.#found ? node.values[this.#leafIndex] : undefined;
  }

  /** Sets the value of `key`, which must be the key last passed to `locate`. */
  setLocated(key: string, value: V): void {
    const leaf = assertDefined(this.#leaf);
    const oldValue = this.#found ? leaf.values[this.#leafIndex] : undefined;
    const liveCountDelta = (this.#isLive(value) ? 1 : 0) - (oldValue !== undefined && this.#isLive(oldValue) ? 1 : 0);
    if (liveCountDelta !== 0) this.#adjustLiveCounts(leaf, liveCountDelta);
    if (this.#found) {
      leaf.values[this.#leafIndex] = value;
      return;
    }
    leaf.keys.splice(this.#leafIndex, 0, key);
    leaf.values.splice(this.#leafIndex, 0, value);
    this.#size++;
    if (leaf.keys.length > maxNodeKeys) this.#splitLeaf(leaf, this.#leafIndex === leaf.keys.length - 1);
    this.#leaf = undefined;
  }

  /** Removes the key last passed to `locate`, if it exists. */
  removeLocated(): void {
    const leaf = assertDefined(this.#leaf);
    if (!this.#found) return;
    const [removed] = leaf.values.splice(this.#leafIndex, 1);
    leaf.keys.splice(this.#leafIndex, 1);
    if (removed !== undefined && this.#isLive(removed)) this.#adjustLiveCounts(leaf, -1);
    this.#size--;
    this.#leaf = undefined;
    this.#shrink(leaf);
  }

  #adjustLiveCounts(leaf: Leaf<V>, liveCountDelta: number): void {
    leaf.liveCount += liveCountDelta;
    for (let depth = 0; depth < this.#depth; depth++) assertDefined(this.#path[depth]).liveCount += liveCountDelta;
  }

  /**
   * Splits a full leaf, normally in half. `isAppending` means that the new key is the leaf's last key. Later keys will
   * then probably go to the right leaf too, so the left leaf is kept almost full.
   */
  #splitLeaf(leaf: Leaf<V>, isAppending: boolean): void {
    const splitIndex = isAppending ? maxNodeKeys - 2 : maxNodeKeys >> 1;
    const keys = leaf.keys.splice(splitIndex);
    const values = leaf.values.splice(splitIndex);
    const right: Leaf<V> = { keys, values, liveCount: this.#countLiveValues(values), children: undefined };
    leaf.liveCount -= right.liveCount;
    this.#insertNode(leaf, right, isAppending);
  }

  /** Inserts `right` after `left`, and splits ancestors that overflow. */
  #insertNode(left: Node<V>, right: Node<V>, isAppending: boolean): void {
    let leftNode = left;
    let rightNode = right;
    let separator = right.keys[0] ?? "";
    for (let depth = this.#depth - 1; depth >= 0; depth--) {
      const branch = assertDefined(this.#path[depth]);
      const slot = (this.#childIndexes[depth] ?? 0) + 1;
      branch.keys.splice(slot, 0, separator);
      branch.children.splice(slot, 0, rightNode);
      if (branch.keys.length <= maxNodeKeys) return;
      const splitIndex = isAppending ? maxNodeKeys - 2 : maxNodeKeys >> 1;
      separator = branch.keys[splitIndex] ?? "";
      const keys = branch.keys.splice(splitIndex);
      const children = branch.children.splice(splitIndex);
      leftNode = branch;
      rightNode = { keys, children, liveCount: sumLive(children) };
      branch.liveCount -= rightNode.liveCount;
    }
    this.#root = {
      keys: ["", separator],
      children: [leftNode, rightNode],
      liveCount: leftNode.liveCount + rightNode.liveCount,
    };
  }

  /** Merges sparse nodes with a sibling and removes empty nodes, from the leaf upwards. */
  #shrink(leaf: Leaf<V>): void {
    let node: Node<V> = leaf;
    for (let depth = this.#depth - 1; depth >= 0 && node.keys.length < minFill; depth--) {
      const branch = assertDefined(this.#path[depth]);
      const slot = this.#childIndexes[depth] ?? 0;
      const left = branch.children[slot - 1];
      const right = branch.children[slot + 1];
      if (node.keys.length === 0) this.#dropChild(branch, slot);
      else if (left !== undefined && left.keys.length + node.keys.length <= targetFill) {
        mergeNodes(left, node, branch.keys[slot] ?? "");
        this.#dropChild(branch, slot);
      } else if (right !== undefined && right.keys.length + node.keys.length <= targetFill) {
        mergeNodes(node, right, branch.keys[slot + 1] ?? "");
        this.#dropChild(branch, slot + 1);
      } else return;
      node = branch;
    }
    while (this.#root.children !== undefined && this.#root.children.length <= 1)
      this.#root = this.#root.children[0] ?? { keys: [], values: [], liveCount: 0, children: undefined };
  }

  #dropChild(branch: Branch<V>, slot: number): void {
    branch.keys.splice(slot, 1);
    branch.children.splice(slot, 1);
  }

  /** Visits the keys in [low, high) in order until `visit` returns false. The tree must not change during the scan. */
  scan(low: string, high: string, visit: (value: V, key: string) => boolean | undefined): void {
    if (low < high) scanNode(this.#root, low, high, visit);
  }

  /** Counts the live values in [low, high). */
  countLive(low: string, high: string): number {
    return low < high ? this.#countLiveBelow(high) - this.#countLiveBelow(low) : 0;
  }

  #countLiveBelow(key: string): number {
    let node = this.#root;
    let liveCount = 0;
    while (node.children !== undefined) {
      const slot = childIndexOf(node.keys, key);
      for (let at = 0; at < slot; at++) liveCount += assertDefined(node.children[at]).liveCount;
      node = assertDefined(node.children[slot]);
    }
    const end = lowerBound(node.keys, key);
    for (let at = 0; at < end; at++) if (this.#isLive(assertDefined(node.values[at]))) liveCount++;
    return liveCount;
  }
}

function sumLive(nodes: readonly { readonly liveCount: number }[]): number {
  let liveCount = 0;
  for (const node of nodes) liveCount += node.liveCount;
  return liveCount;
}

/** Appends the contents of `right` to `left`. `bound` is the lower bound of `right`. */
function mergeNodes<V>(left: Node<V>, right: Node<V>, bound: string): void {
  if (left.children === undefined && right.children === undefined) {
    left.keys.push(...right.keys);
    left.values.push(...right.values);
  } else if (left.children !== undefined && right.children !== undefined) {
    left.keys.push(bound, ...right.keys.slice(1));
    left.children.push(...right.children);
  } else throw new Error("Two nodes of different levels cannot join");
  left.liveCount += right.liveCount;
}

function scanNode<V>(
  node: Node<V>,
  low: string,
  high: string,
  visit: (value: V, key: string) => boolean | undefined,
): boolean {
  if (node.children !== undefined) {
    for (let slot = childIndexOf(node.keys, low); slot < node.children.length; slot++) {
      if (slot > 0 && (node.keys[slot] ?? "") >= high) return false;
      if (!scanNode(assertDefined(node.children[slot]), low, high, visit)) return false;
    }
    return true;
  }
  const end = lowerBound(node.keys, high);
  for (let at = lowerBound(node.keys, low); at < end; at++)
    if (visit(assertDefined(node.values[at]), node.keys[at] ?? "") === false) return false;
  return end === node.keys.length;
}
