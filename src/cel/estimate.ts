import type { CheckedExpression } from "./checker.ts";
import { costs, exactly, plus, type Range, type SizeEstimate, times, union, unknownSize } from "./cost.ts";
import { accumulatorName, type Call, type Expr, type Fold } from "./syntax.ts";
import { type Type, unwrapOptionalType } from "./types.ts";
import { Uint } from "./values.ts";

/**
 * Returns the size range that the schema allows for the value at a path, such as ["self", "spec", "names", "@items"].
 * In a path, "@items" and "@indices" step into a list, and "@keys" and "@values" step into a map.
 */
export type SizeLookup = (path: readonly string[]) => SizeEstimate | undefined;

/** The size ranges of a list's or map's keys (or indices) and values. */
interface EntrySizes {
  readonly kind: "list" | "map";
  readonly key: Range;
  readonly value: Range;
}

/** What is statically known about an expression. */
interface ExprEstimate {
  readonly cost: Range;
  readonly size?: Range | undefined;
  /** The value's path in the input. */
  readonly path?: readonly string[] | undefined;
  readonly entries?: EntrySizes | undefined;
}

const zero = exactly(0);

/** Returns the expression's minimum and maximum cost for any input within `sizes`, by cel-go's rules. */
export function estimateCost(checked: CheckedExpression, sizes: SizeLookup): Range {
  return new Estimator(checked, sizes).visit(checked.expr).cost;
}

class Estimator {
  readonly #checked: CheckedExpression;
  readonly #sizes: SizeLookup;
  readonly #scopes: ReadonlyMap<string, ExprEstimate>[] = [];

  constructor(checked: CheckedExpression, sizes: SizeLookup) {
    this.#checked = checked;
    this.#sizes = sizes;
  }

  visit(expr: Expr): ExprEstimate {
    switch (expr.op) {
      case "literal": {
        const { value } = expr;
        const hasLength = typeof value === "string" || (value instanceof Uint8Array && !(value instanceof Uint));
        return { cost: zero, size: exactly(hasLength ? value.length : 1) };
      }
      case "name": {
        let local: ExprEstimate | undefined;
        for (const scope of this.#scopes) local = scope.get(expr.name) ?? local;
        const found: ExprEstimate = local ?? { cost: zero, path: [expr.name] };
        return { ...found, cost: exactly(costs.variableRead), size: this.#sizeOf(expr, found.path) ?? found.size };
      }
      case "select":
        return this.#select(expr);
      case "call":
        return this.#call(expr);
      case "list": {
        const items = expr.items.map((item) => this.visit(item));
        const entries: EntrySizes = { kind: "list", key: exactly(1), value: sizeUnion(items) };
        return { cost: plus(totalCost(items), exactly(costs.list)), size: exactly(items.length), entries };
      }
      case "map": {
        const keys = expr.entries.map(({ key }) => this.visit(key));
        const values = expr.entries.map(({ value }) => this.visit(value));
        const entries: EntrySizes = { kind: "map", key: sizeUnion(keys), value: sizeUnion(values) };
        const cost = plus(totalCost([...keys, ...values]), exactly(costs.map));
        return { cost, size: exactly(keys.length), entries };
      }
      case "struct":
        return { cost: plus(totalCost(expr.fields.map(({ value }) => this.visit(value))), exactly(costs.struct)) };
      case "fold":
        return this.#fold(expr);
      case "let": {
        const value = this.visit(expr.value);
        const body = this.#withScope([[expr.name, value]], () => this.visit(expr.body));
        return { ...body, cost: plus(plus(value.cost, body.cost), exactly(costs.list)) };
      }
    }
  }

  #withScope<T>(locals: readonly (readonly [string, ExprEstimate])[], run: () => T): T {
    this.#scopes.push(new Map(locals));
    const result = run();
    this.#scopes.pop();
    return result;
  }

  #sizeOf(expr: Expr, path: readonly string[] | undefined): Range | undefined {
    const declared = path === undefined || path.length === 0 ? undefined : this.#sizes(path);
    return declared ?? (isScalar(this.#checked.typeOf(expr)) ? exactly(1) : undefined);
  }

  #select(expr: Extract<Expr, { op: "select" }>): ExprEstimate {
    const operand = this.visit(expr.operand);
    // The mode "test" is the presence test `has(a.b)`.
    if (expr.mode === "test") return { cost: operand.cost, size: exactly(1) };
    const { kind } = this.#checked.typeOf(expr.operand);
    const ownCost = kind === "map" || kind === "object" || expr.mode === "optional" ? costs.select : 0;
    const path = childPath(operand, expr.field);
    return { cost: plus(operand.cost, exactly(ownCost)), path, size: this.#sizeOf(expr, path) };
  }

  #call(expr: Call): ExprEstimate {
    const overloads = this.#checked.overloads.get(expr) ?? [];
    const isMethodCall = overloads[0]?.isMember === true && expr.target !== undefined;
    const operands = isMethodCall ? [expr.target, ...expr.args] : expr.args;
    const args = operands.map((operand) => this.visit(operand));
    const [first, second, third] = args;
    if (expr.name === "dyn" && first) return { ...first, cost: plus(first.cost, exactly(1)) };
    if ((expr.name === "_&&_" || expr.name === "_||_") && first && second)
      return { cost: { min: first.cost.min, max: plus(first.cost, second.cost).max }, size: exactly(1) };
    if (expr.name === "_?_:_" && first && second && third)
      return {
        cost: plus(first.cost, union(second.cost, third.cost)),
        size: union(second.size ?? unknownSize, third.size ?? unknownSize),
        entries: unionEntries(this.#entrySizesOf(second, expr.args[1]), this.#entrySizesOf(third, expr.args[2])),
      };

    const sizes = args.map((arg, at) => this.#argumentSize(arg, operands[at]));
    let ownCost: Range | undefined;
    let size: Range | undefined;
    for (const { cost } of overloads) {
      const estimate = cost?.estimate(sizes) ?? { cost: exactly(1) };
      ownCost = ownCost === undefined ? estimate.cost : union(ownCost, estimate.cost);
      if (estimate.size !== undefined) size = size === undefined ? estimate.size : union(size, estimate.size);
    }
    const cost = plus(totalCost(args), ownCost ?? exactly(1));
    if (expr.name === "_[_]" && first) {
      const path = childPath(first, this.#isList(operands[0]) ? "@items" : "@values");
      return { cost, path, size: first.entries?.value ?? this.#sizeOf(expr, path) };
    }
    const entries = expr.name === "_+_" ? unionEntries(first?.entries, second?.entries) : undefined;
    return { cost, size: size ?? this.#sizeOf(expr, undefined), entries };
  }

  /**
   * Returns the entry sizes of a list or map. For a literal, they come from its elements. Otherwise they come from the
   * schema.
   */
  #entrySizesOf({ entries, path }: ExprEstimate, expr: Expr | undefined): EntrySizes | undefined {
    const kind = expr && this.#checked.typeOf(expr).kind;
    if (entries !== undefined || path === undefined || (kind !== "list" && kind !== "map")) return entries;
    const sizeAt = (step: string) => this.#sizes([...path, step]) ?? unknownSize;
    return kind === "list"
      ? { kind, key: sizeAt("@indices"), value: sizeAt("@items") }
      : { kind, key: sizeAt("@keys"), value: sizeAt("@values") };
  }

  #isList(expr: Expr | undefined): boolean {
    return expr !== undefined && this.#checked.typeOf(expr).kind === "list";
  }

  #argumentSize(arg: ExprEstimate, expr: Expr | undefined): SizeEstimate {
    const size = arg.size ?? unknownSize;
    const type = expr && this.#checked.typeOf(expr);
    if (expr?.op === "literal" && typeof expr.value === "bigint") return { ...size, literal: Number(expr.value) };
    if ((type?.kind === "object" || type?.kind === "opaque") && /^(kubernetes|net)\./.test(type.name))
      return { ...size, typeName: type.name };
    if (type?.kind !== "list" || (type.item.kind !== "string" && type.item.kind !== "bytes")) return size;
    const items = arg.path && arg.path.length > 0 ? this.#sizes([...arg.path, "@items"]) : undefined;
    return { ...size, items: items ?? unknownSize };
  }

  /** Estimates a fold, which is the comprehension that a macro such as `all` or `map` expands to. */
  #fold(expr: Fold): ExprEstimate {
    const collection = this.visit(expr.range);
    const init = this.visit(expr.init);
    const [first = "", second] = expr.variables;
    const isList =
      collection.entries?.kind === "list" || (collection.entries === undefined && this.#isList(expr.range));
    const loopVariable = (which: "key" | "value"): ExprEstimate => ({
      cost: zero,
      size: collection.entries?.[which],
      path: childPath(collection, which === "key" ? (isList ? "@indices" : "@keys") : isList ? "@items" : "@values"),
    });
    const accumulatorBinding = [accumulatorName, init] as const;
    const variables: (readonly [string, ExprEstimate])[] =
      second === undefined
        ? [[first, loopVariable(isList ? "value" : "key")]]
        : [
            [first, loopVariable("key")],
            [second, loopVariable("value")],
          ];
    const [condition, step] = this.#withScope([accumulatorBinding, ...variables], () => [
      this.visit(expr.condition),
      this.visit(expr.step),
    ]);
    const result = this.#withScope([accumulatorBinding], () => this.visit(expr.result));
    const count = collection.size ?? unknownSize;
    const cost = plus(totalCost([collection, init, result]), times(count, plus(condition.cost, step.cost)));
    return expr.init.op === "literal" ? { cost, size: init.size } : { cost, size: count, entries: step.entries };
  }
}

/**
 * Appends `step` to a value's path in the input. If the value has no path, as with the result of a call, the new path
 * is just `[step]`. cel-go does the same.
 */
const childPath = ({ path = [] }: ExprEstimate, step: string): readonly string[] => [...path, step];

const totalCost = (parts: readonly ExprEstimate[]) => parts.reduce((sum, { cost }) => plus(sum, cost), zero);

function sizeUnion(parts: readonly ExprEstimate[]): Range {
  const [first, ...rest] = parts.map(({ size }) => size ?? unknownSize);
  return first === undefined ? zero : rest.reduce(union, first);
}

function unionEntries(a: EntrySizes | undefined, b: EntrySizes | undefined): EntrySizes | undefined {
  return a && b && { kind: a.kind, key: union(a.key, b.key), value: union(a.value, b.value) };
}

function isScalar(type: Type): boolean {
  const inner = unwrapOptionalType(type);
  if (inner !== undefined) return isScalar(inner);
  return ["bool", "int", "uint", "double", "duration", "timestamp"].includes(type.kind);
}
