import {
  type CallEstimate,
  type CostRule,
  costs,
  exactly,
  listTraversalCost,
  pairwiseCost,
  plus,
  type SizeEstimate,
  scaled,
  times,
  unknownSize,
} from "../cost.ts";
import { Library } from "../functions.ts";
import { checkedInt, checkedUint } from "../numbers.ts";
import { durationOf } from "../time.ts";
import {
  CelError,
  compare,
  costSize,
  Duration,
  equal,
  includes,
  ListValue,
  noSuchOverload,
  Optional,
  PlainList,
  typeName,
  Uint,
  type Value,
  type WorkCounter,
} from "../values.ts";

/** Implements Kubernetes' lists library, and cel-go's lists (version 3) and sets extensions. */

const comparableTypes = ["int", "uint", "double", "bool", "duration", "timestamp", "string", "bytes"];

function itemsOf(list: ListValue, meter: WorkCounter): Value[] {
  meter.addWork(list.size);
  return Array.from({ length: list.size }, (_, index) => list.at(index));
}

function isSorted(list: ListValue, meter: WorkCounter): boolean | CelError {
  for (let at = 1; at < list.size; at++) {
    const order = compare(list.at(at - 1), list.at(at), meter);
    if (order === undefined) return noSuchOverload;
    if (order > 0) return false;
  }
  return true;
}

const minOrMax = (name: "min" | "max") => (list: ListValue, meter: WorkCounter) => {
  if (list.size === 0) return new CelError(`${name} called on empty list`);
  let best = list.at(0);
  for (let at = 1; at < list.size; at++) {
    const order = compare(list.at(at), best, meter);
    if (order === undefined) return noSuchOverload;
    if (name === "min" ? order < 0 : order > 0) best = list.at(at);
  }
  return best;
};

/** The zero value of each type that can be summed. */
const zeroValues: readonly Value[] = [0n, new Uint(0n), 0, new Duration(0n)];

/** Creates an implementation of `sum`. `zero` is the sum of an empty list, and its type depends on the overload. */
const sum = (zero: Value) => (list: ListValue, meter: WorkCounter) => {
  if (list.size === 0) return zero;
  // A list of type `dyn` matches every overload, so the first item decides the type of the sum, as in cel-go.
  const itemType = typeName(list.at(0));
  let total = zeroValues.find((candidate) => typeName(candidate) === itemType) ?? zero;
  for (const item of itemsOf(list, meter)) {
    if (typeof total === "bigint" && typeof item === "bigint") total = checkedInt(total + item);
    else if (typeof total === "number" && typeof item === "number") total += item;
    else if (total instanceof Uint && item instanceof Uint) total = checkedUint(total.value + item.value);
    else if (total instanceof Duration && item instanceof Duration) total = durationOf(total.nanos + item.nanos);
    else return total instanceof CelError ? total : noSuchOverload;
  }
  return total;
};

/** A stable sort by `keys`. Returns an error if two keys are not comparable. */
function sortByKeys(list: ListValue, keys: ListValue, meter: WorkCounter): Value {
  if (list.size !== keys.size)
    return new CelError(
      `@sortByAssociatedKeys() expected a list of the same size as the associated keys list, but got ${list.size} and ${keys.size} elements respectively`,
    );
  let failed = false;
  const sortedKeys = itemsOf(keys, meter)
    .map((key, at) => ({ key, at }))
    .sort((a, b) => {
      const difference = compare(a.key, b.key, meter);
      if (difference === undefined) failed = true;
      return difference || a.at - b.at;
    });
  return failed
    ? new CelError("list elements must be comparable")
    : new PlainList(sortedKeys.map(({ at }) => list.at(at)));
}

function flatten(list: ListValue, depth: bigint, meter: WorkCounter): Value {
  if (depth < 0n) return new CelError("level must be non-negative");
  const flat: Value[] = [];
  const add = (from: ListValue, remainingDepth: bigint) => {
    for (const item of itemsOf(from, meter)) {
      if (item instanceof ListValue && remainingDepth > 0n) add(item, remainingDepth - 1n);
      else flat.push(item);
    }
  };
  add(list, depth);
  return new PlainList(flat);
}

function slice(list: ListValue, from: bigint, to: bigint, meter: WorkCounter): Value {
  if (from < 0n || to < 0n) return new CelError(`cannot slice(${from}, ${to}), negative indexes not supported`);
  if (from > to)
    return new CelError(`cannot slice(${from}, ${to}), start index must be less than or equal to end index`);
  if (to > list.size) return new CelError(`cannot slice(${from}, ${to}), list is length ${list.size}`);
  return new PlainList(itemsOf(list, meter).slice(Number(from), Number(to)));
}

function distinct(list: ListValue, meter: WorkCounter): Value {
  const unique: Value[] = [];
  for (const item of itemsOf(list, meter)) if (!includes(new PlainList(unique), item, meter)) unique.push(item);
  return new PlainList(unique);
}

const findIndex = (from: "first" | "last") => (list: ListValue, item: Value, meter: WorkCounter) => {
  for (let step = 0; step < list.size; step++) {
    const at = from === "first" ? step : list.size - 1 - step;
    if (equal(list.at(at), item, meter)) return BigInt(at);
  }
  return -1n;
};

/** The estimate for creating a list of this size. `factor` is the cost per item. */
const allocationEstimate = (size: SizeEstimate, factor = 1): CallEstimate => ({
  cost: plus(scaled(size, factor), exactly(1 + costs.list)),
  size,
});
const copyCost: CostRule = {
  estimate: ([list = unknownSize]) => allocationEstimate({ min: list.min, max: list.max }),
  actual: ([list]) => 1 + costSize(list ?? null),
};
/** The cost of comparing every pair of items. */
const distinctCost: CostRule = {
  estimate: ([list = unknownSize]) => allocationEstimate(times(list, list), 2),
  actual: ([list]) => 1 + costSize(list ?? null) ** 2,
};
/** The cost of sorting. `index` is the position of the argument that holds the sort keys. String keys cost extra. */
const sortCost = (index: number): CostRule => ({
  estimate: (sizes) => {
    const list = sizes[index] ?? unknownSize;
    return allocationEstimate(times(list, list), list.items === undefined ? 2 : 2 + costs.perCharacter);
  },
  actual: ([list]) => 1 + costSize(list ?? null),
});
const sliceCost: CostRule = {
  estimate: ([list = unknownSize, from, to]) =>
    allocationEstimate(exactly(Math.max(0, (to?.literal ?? list.max) - (from?.literal ?? 0)))),
  actual: copyCost.actual,
};
const flattenCost: CostRule = {
  estimate: ([list = unknownSize, depth]) =>
    allocationEstimate({ min: list.min, max: list.max }, depth ? (depth.literal ?? unknownSize.max) : 1),
  actual: (_, result) => 1 + costSize(result),
};
const rangeCost: CostRule = {
  estimate: ([count]) => allocationEstimate(exactly(count?.literal ?? unknownSize.max)),
  actual: flattenCost.actual,
};
const maxRange = 1_000_000n;

const signaturesFor = (types: readonly string[], template: string) =>
  types.map((type) => template.replaceAll("T", type));

export const listLibrary = new Library()
  .add(signaturesFor(comparableTypes, "list(T).isSorted() -> bool"), isSorted, listTraversalCost)
  .add(signaturesFor(comparableTypes, "list(T).min() -> T"), minOrMax("min"), listTraversalCost)
  .add(signaturesFor(comparableTypes, "list(T).max() -> T"), minOrMax("max"), listTraversalCost)
  .add("list(int).sum() -> int", sum(0n), listTraversalCost)
  .add("list(uint).sum() -> uint", sum(new Uint(0n)), listTraversalCost)
  .add("list(double).sum() -> double", sum(0), listTraversalCost)
  .add("list(duration).sum() -> duration", sum(new Duration(0n)), listTraversalCost)
  .add("list(A).indexOf(A) -> int", findIndex("first"), listTraversalCost)
  .add("list(A).lastIndexOf(A) -> int", findIndex("last"), listTraversalCost)
  .add(
    signaturesFor(comparableTypes, "list(T).sort() -> list(T)"),
    (list: ListValue, meter: WorkCounter) => sortByKeys(list, list, meter),
    sortCost(0),
  )
  .add(signaturesFor(comparableTypes, "list(A).@sortByAssociatedKeys(list(T)) -> list(A)"), sortByKeys, sortCost(1))
  .add("list(A).slice(int, int) -> list(A)", slice, sliceCost)
  .add(
    "list(list(A)).flatten() -> list(A)",
    (list: ListValue, meter: WorkCounter) => flatten(list, 1n, meter),
    flattenCost,
  )
  .add("list(dyn).flatten(int) -> list(dyn)", flatten, flattenCost)
  .add(
    "list(A).reverse() -> list(A)",
    (list: ListValue, meter: WorkCounter) => new PlainList(itemsOf(list, meter).reverse()),
    copyCost,
  )
  .add("list(A).distinct() -> list(A)", distinct, distinctCost)
  .add(
    "global lists.range(int) -> list(int)",
    (count: bigint, meter: WorkCounter) => {
      if (count < 0n || count > maxRange)
        return new CelError(`lists.range size ${count} is not between 0 and ${maxRange}`);
      meter.addWork(Number(count));
      return new PlainList(Array.from({ length: Number(count) }, (_, index) => BigInt(index)));
    },
    rangeCost,
  )
  .add(
    "list(A).first() -> optional_type(A)",
    (list: ListValue) => new Optional(list.size === 0 ? undefined : list.at(0)),
  )
  .add(
    "list(A).last() -> optional_type(A)",
    (list: ListValue) => new Optional(list.size === 0 ? undefined : list.at(list.size - 1)),
  );

const containsAll = (superset: ListValue, subset: ListValue, meter: WorkCounter) =>
  itemsOf(subset, meter).every((item) => includes(superset, item, meter));

export const setLibrary = new Library()
  .add("global sets.contains(list(A), list(A)) -> bool", containsAll, pairwiseCost(1))
  .add(
    "global sets.equivalent(list(A), list(A)) -> bool",
    (a: ListValue, b: ListValue, meter: WorkCounter) => containsAll(a, b, meter) && containsAll(b, a, meter),
    pairwiseCost(2),
  )
  .add(
    "global sets.intersects(list(A), list(A)) -> bool",
    (a: ListValue, b: ListValue, meter: WorkCounter) => itemsOf(a, meter).some((item) => includes(b, item, meter)),
    pairwiseCost(1),
  );
