import { costSize, ListValue, MapValue, type Value } from "./values.ts";

/**
 * A range of costs or sizes in Kubernetes' CEL cost model, which comes from cel-go. One cost unit is about 50 ns. An
 * estimate is the worst-case cost, given the maximum size of each value. CRD rules are rejected if their estimate is
 * too high.
 */
export interface Range {
  readonly min: number;
  readonly max: number;
}
/** The size of a value, in characters, bytes, items or entries. */
export interface SizeEstimate extends Range {
  /** The size of each item, for a list of strings or bytes. */
  readonly items?: Range;
  /** The value, if the argument is an integer literal. */
  readonly literal?: number;
  /** The name of a Kubernetes library type, such as "net.IP". Values of these types have no size. */
  readonly typeName?: string;
}
export interface CallEstimate {
  readonly cost: Range;
  /** The size of the result, if it is a string, bytes, list or map. */
  readonly size?: SizeEstimate;
}

/**
 * Computes a function's estimated and actual cost, in Kubernetes' units. The two must be consistent: if the estimate is
 * too low, a rule can pass validation and then exceed its limit at run time.
 */
export interface CostRule {
  /** Estimates the cost of a call from the sizes of its arguments, in parameter order. */
  estimate(sizes: readonly SizeEstimate[]): CallEstimate;
  actual(args: readonly Value[], result: Value): number;
}

/** The upper limit of any cost or size. Sums and products are capped at this value. */
const maxCost = 2 ** 64;
const capped = (value: number) => Math.min(value, maxCost);

export const costs = {
  variableRead: 1,
  select: 1,
  list: 10,
  map: 30,
  struct: 40,
  /** The cost per character of a string. */
  perCharacter: 0.1,
  /** The cost per character of a regex pattern. */
  perPatternCharacter: 0.25,
} as const;

export const exactly = (value: number): Range => ({ min: value, max: value });
export const unknownSize: SizeEstimate = { min: 0, max: maxCost };
export const plus = (a: Range, b: Range): Range => ({ min: capped(a.min + b.min), max: capped(a.max + b.max) });
export const union = (a: Range, b: Range): Range => ({ min: Math.min(a.min, b.min), max: Math.max(a.max, b.max) });
/** Multiplies two values, saturating at `maxCost`. Zero times an unlimited value is zero. */
const product = (a: number, b: number) => (a === 0 || b === 0 ? 0 : capped(a * b));
export const times = (a: Range, b: Range): Range => ({ min: product(a.min, b.min), max: product(a.max, b.max) });
/** Multiplies both bounds by `factor` and rounds them up. */
export const scaled = (range: Range, factor: number): Range => ({
  min: Math.ceil(product(range.min, factor)),
  max: Math.ceil(product(range.max, factor)),
});

const sizeAt = (sizes: readonly SizeEstimate[], index: number) => sizes[index] ?? unknownSize;
const actualSizeAt = (args: readonly Value[], index: number) => costSize(args[index] ?? null);

/**
 * The cost of traversing the argument at `index`. If the call returns a string or a list, `estimateResultSize`
 * estimates its size.
 */
export function traversalCost(
  index = 0,
  factor: number = costs.perCharacter,
  estimateResultSize?: (sizes: readonly SizeEstimate[]) => SizeEstimate,
): CostRule {
  return {
    estimate: (sizes) => ({
      cost: scaled(sizeAt(sizes, index), factor),
      ...(estimateResultSize === undefined ? {} : { size: estimateResultSize(sizes) }),
    }),
    actual: (args) => Math.ceil(actualSizeAt(args, index) * factor),
  };
}

/** The cost of a comparison, which traverses the shorter operand. */
export const comparisonCost: CostRule = {
  estimate: (sizes) => {
    const max = Math.min(sizeAt(sizes, 0).max, sizeAt(sizes, 1).max);
    return { cost: scaled({ min: max > 0 ? 1 : 0, max }, costs.perCharacter) };
  },
  actual: (args) => Math.ceil(Math.min(actualSizeAt(args, 0), actualSizeAt(args, 1)) * costs.perCharacter),
};

/**
 * The cost of `==`. It is constant for IP addresses, CIDRs, quantities and semantic versions. Named formats and URLs
 * are charged by length, like strings.
 */
export const equalityCost: CostRule = {
  estimate: (sizes) => {
    const [{ typeName } = unknownSize, { typeName: rightTypeName, ...right } = unknownSize] = sizes;
    if (typeName === undefined || typeName !== rightTypeName) return comparisonCost.estimate(sizes);
    if (typeName === "kubernetes.NamedFormat")
      return { cost: scaled({ min: 1, max: maxFormatLength }, costs.perCharacter) };
    if (typeName === "kubernetes.URL") return { cost: scaled({ min: 1, max: right.max }, costs.perCharacter) };
    return { cost: exactly(1) };
  },
  actual: comparisonCost.actual,
};
const maxFormatLength = 64;

/** The cost of matching the string in argument 0 against the pattern in argument 1. */
export function patternMatchCost(estimateResultSize?: (sizes: readonly SizeEstimate[]) => SizeEstimate): CostRule {
  return {
    estimate: (sizes) => {
      const textCost = scaled(plus(sizeAt(sizes, 0), exactly(1)), costs.perCharacter);
      const cost = times(textCost, scaled(sizeAt(sizes, 1), costs.perPatternCharacter));
      return { cost, ...(estimateResultSize === undefined ? {} : { size: estimateResultSize(sizes) }) };
    },
    actual: (args) =>
      Math.ceil((1 + actualSizeAt(args, 0)) * costs.perCharacter) *
      Math.ceil(actualSizeAt(args, 1) * costs.perPatternCharacter),
  };
}

/** The cost of comparing each item of one list with each item of the other. */
export function pairwiseCost(factor: number): CostRule {
  return {
    estimate: (sizes) => ({ cost: plus(scaled(times(sizeAt(sizes, 0), sizeAt(sizes, 1)), factor), exactly(1)) }),
    actual: (args) => 1 + Math.ceil(actualSizeAt(args, 0) * actualSizeAt(args, 1) * factor),
  };
}

export function fixedCost(cost: number): CostRule {
  return { estimate: () => ({ cost: exactly(cost) }), actual: () => cost };
}

/** The cost of traversing every item of the list in argument 0, including the characters of string items. */
export const listTraversalCost: CostRule = {
  estimate: ([list = unknownSize]) => ({
    cost: list.items === undefined ? list : times(list, plus(exactly(1), scaled(list.items, costs.perCharacter))),
  }),
  actual: ([list]) => treeCost(list ?? null),
};

/**
 * The cost of traversing a value recursively. Counting stops once the cost exceeds `maxTreeCost`, because the
 * evaluation is then over every cost limit anyway. A full count could take too long: nested lists that share their
 * items can be small in memory but have billions of leaves.
 */
function treeCost(root: Value): number {
  let cost = 0;
  const visit = (value: Value): void => {
    if (cost > maxTreeCost) return;
    if (typeof value === "string" || value instanceof Uint8Array) cost += Math.floor(value.length * costs.perCharacter);
    else if (value instanceof ListValue)
      for (let at = 0; at < value.size && cost <= maxTreeCost; at++) visit(value.at(at));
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

const maxTreeCost = 10_000_000;
