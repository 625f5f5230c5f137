import { costSize, ListValue, MapValue, type Value } from "./values.ts";

/**
 * Kubernetes' cost model for expressions, from cel-go. One unit is about 50 ns. An estimate is the cost of the worst
 * input, given the maximum size of each value. CRD rules are rejected if their estimate is too high.
 */
export interface Range {
  readonly min: number;
  readonly max: number;
}
/** Characters, bytes, items or entries. */
export interface SizeEstimate extends Range {
  /** Of what a list holds, where that is text or bytes. */
  readonly items?: Range;
  /** The value itself, where an integer is written out. */
  readonly literal?: number;
  /** "net.IP": a type of Kubernetes' libraries, whose values have no size of their own. */
  readonly typeName?: string;
}
export interface CallEstimate {
  readonly cost: Range;
  /** Of the result, where it is a string, bytes, list or map. */
  readonly size?: SizeEstimate;
}

/** Kubernetes' units. Both must go together: an estimate that is lower than what is charged lets a rule in that cannot run. */
export interface CostRule {
  /** `sizes` in the order of `params`. */
  estimate(sizes: readonly SizeEstimate[]): CallEstimate;
  actual(args: readonly Value[], result: Value): number;
}

/** 64 bits: where sums and products stop. */
const ceiling = 2 ** 64;
const capped = (value: number) => Math.min(value, ceiling);

export const costs = {
  name: 1,
  select: 1,
  list: 10,
  map: 30,
  struct: 40,
  /** For each character. */
  text: 0.1,
  /** For each character of a pattern. */
  pattern: 0.25,
} as const;

export const exactly = (value: number): Range => ({ min: value, max: value });
export const unknownSize: SizeEstimate = { min: 0, max: ceiling };
export const plus = (a: Range, b: Range): Range => ({ min: capped(a.min + b.min), max: capped(a.max + b.max) });
export const union = (a: Range, b: Range): Range => ({ min: Math.min(a.min, b.min), max: Math.max(a.max, b.max) });
/** 0 times unlimited is 0. */
const product = (a: number, b: number) => (a === 0 || b === 0 ? 0 : capped(a * b));
export const times = (a: Range, b: Range): Range => ({ min: product(a.min, b.min), max: product(a.max, b.max) });
/** Rounded up. */
export const scaled = (range: Range, factor: number): Range => ({
  min: Math.ceil(product(range.min, factor)),
  max: Math.ceil(product(range.max, factor)),
});

const sizeAt = (sizes: readonly SizeEstimate[], index: number) => sizes[index] ?? unknownSize;
const actualAt = (args: readonly Value[], index: number) => costSize(args[index] ?? null);

/** A walk over the argument at `index`. `size`: how long the result may be, if it is text or a list. */
export function walk(
  index = 0,
  factor: number = costs.text,
  size?: (sizes: readonly SizeEstimate[]) => SizeEstimate,
): CostRule {
  return {
    estimate: (sizes) => ({
      cost: scaled(sizeAt(sizes, index), factor),
      ...(size === undefined ? {} : { size: size(sizes) }),
    }),
    actual: (args) => Math.ceil(actualAt(args, index) * factor),
  };
}

/** The shorter of two: what a comparison walks. */
export const comparison: CostRule = {
  estimate: (sizes) => {
    const max = Math.min(sizeAt(sizes, 0).max, sizeAt(sizes, 1).max);
    return { cost: scaled({ min: max > 0 ? 1 : 0, max }, costs.text) };
  },
  actual: (args) => Math.ceil(Math.min(actualAt(args, 0), actualAt(args, 1)) * costs.text),
};

/** Addresses, quantities and versions are compared at once, formats and URLs by their text. */
export const equality: CostRule = {
  estimate: (sizes) => {
    const [{ typeName } = unknownSize, { typeName: other, ...right } = unknownSize] = sizes;
    if (typeName === undefined || typeName !== other) return comparison.estimate(sizes);
    if (typeName === "kubernetes.NamedFormat") return { cost: scaled({ min: 1, max: longestFormat }, costs.text) };
    if (typeName === "kubernetes.URL") return { cost: scaled({ min: 1, max: right.max }, costs.text) };
    return { cost: exactly(1) };
  },
  actual: comparison.actual,
};
const longestFormat = 64;

/** The text at 0 against the pattern at 1. `size` as for walk. */
export function patternMatch(size?: (sizes: readonly SizeEstimate[]) => SizeEstimate): CostRule {
  return {
    estimate: (sizes) => {
      const text = scaled(plus(sizeAt(sizes, 0), exactly(1)), costs.text);
      const cost = times(text, scaled(sizeAt(sizes, 1), costs.pattern));
      return { cost, ...(size === undefined ? {} : { size: size(sizes) }) };
    },
    actual: (args) => Math.ceil((1 + actualAt(args, 0)) * costs.text) * Math.ceil(actualAt(args, 1) * costs.pattern),
  };
}

/** Each item of one list against each of the other. */
export function pairs(factor: number): CostRule {
  return {
    estimate: (sizes) => ({ cost: plus(scaled(times(sizeAt(sizes, 0), sizeAt(sizes, 1)), factor), exactly(1)) }),
    actual: (args) => 1 + Math.ceil(actualAt(args, 0) * actualAt(args, 1) * factor),
  };
}

export function fixed(cost: number): CostRule {
  return { estimate: () => ({ cost: exactly(cost) }), actual: () => cost };
}

/** Each item of the list at 0, and each character of it: comparing, adding. Text has no items, but characters. */
export const everyItem: CostRule = {
  estimate: ([list = unknownSize]) => ({
    cost: list.items === undefined ? list : times(list, plus(exactly(1), scaled(list.items, costs.text))),
  }),
  actual: ([list]) => treeCost(list ?? null),
};

/**
 * The whole of a value, maps and lists in it too. It ends where no evaluation could pay any more: a list that holds itself twice over, forty
 * times, is small, and its tree has a billion leaves.
 */
function treeCost(root: Value): number {
  let cost = 0;
  const visit = (value: Value): void => {
    if (cost > ceilingOfTrees) return;
    if (typeof value === "string" || value instanceof Uint8Array) cost += Math.floor(value.length * costs.text);
    else if (value instanceof ListValue)
      for (let at = 0; at < value.size && cost <= ceilingOfTrees; at++) visit(value.at(at));
    else if (value instanceof MapValue)
      for (const key of value.keys()) {
        visit(key);
        visit(value.get(key) ?? null);
      }
    else cost++;
  };
  visit(root);
  return cost;
}

const ceilingOfTrees = 10_000_000;
