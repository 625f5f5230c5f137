import type { Uint } from "./values.ts";

/** A constant in an expression's text. */
export type Literal = null | boolean | bigint | number | string | Uint | Uint8Array;

/** A parsed expression with its macros expanded. `at` is the source offset to use in error messages. */
export type Expr =
  | { readonly op: "literal"; readonly at: number; readonly value: Literal }
  | { readonly op: "name"; readonly at: number; readonly name: string }
  | Select
  | Call
  | List
  | { readonly op: "map"; readonly at: number; readonly entries: readonly MapEntry[] }
  | Struct
  | Fold
  | Let;

/** Binds `value` to a name within `body`. The value is evaluated lazily, at most once. */
export interface Let {
  readonly op: "let";
  readonly at: number;
  readonly name: string;
  readonly value: Expr;
  readonly body: Expr;
  /** Set if the user wrote cel.bind(name, value, body). Other macros also generate Let nodes. */
  readonly isExplicitBind?: true;
}

export interface Select {
  readonly op: "select";
  readonly at: number;
  readonly operand: Expr;
  readonly field: string;
  /** "value" is `a.b`, "test" is `has(a.b)`, and "optional" is `a.?b`. */
  readonly mode: "value" | "test" | "optional";
}

export interface Call {
  readonly op: "call";
  readonly at: number;
  /** Operators have names that are not valid identifiers, such as "_+_". */
  readonly name: string;
  readonly target: Expr | undefined;
  readonly args: readonly Expr[];
}

export interface List {
  readonly op: "list";
  readonly at: number;
  readonly items: readonly Expr[];
  /**
   * The indexes of the items that are written as `?item`. Such an item has CEL's optional type, and is left out of the
   * list if it has no value.
   */
  readonly optional: ReadonlySet<number>;
}

export interface MapEntry {
  readonly key: Expr;
  readonly value: Expr;
  readonly optional: boolean;
}

export interface Struct {
  readonly op: "struct";
  readonly at: number;
  readonly type: string;
  readonly fields: readonly { readonly name: string; readonly value: Expr; readonly optional: boolean }[];
}

/**
 * A comprehension: the loop that a macro such as `all` or `filter` expands to. The accumulator variable starts as
 * `init`. For each item of `range`, the loop evaluates `step` and assigns the value to the accumulator. The loop stops
 * early if `condition` is false. Finally, `result` computes the loop's value.
 */
export interface Fold {
  readonly op: "fold";
  readonly at: number;
  readonly range: Expr;
  /**
   * The names of the loop variables. A single variable is bound to each list item or map key. Two variables are bound
   * to the index and item, or to the key and value.
   */
  readonly variables: readonly string[];
  readonly init: Expr;
  readonly condition: Expr;
  readonly step: Expr;
  readonly result: Expr;
}

/** The direct subexpressions. */
export function children(expr: Expr): readonly Expr[] {
  switch (expr.op) {
    case "literal":
    case "name":
      return [];
    case "select":
      return [expr.operand];
    case "call":
      return expr.target === undefined ? expr.args : [expr.target, ...expr.args];
    case "list":
      return expr.items;
    case "map":
      return expr.entries.flatMap(({ key, value }) => [key, value]);
    case "struct":
      return expr.fields.map(({ value }) => value);
    case "fold":
      return [expr.range, expr.init, expr.condition, expr.step, expr.result];
    case "let":
      return [expr.value, expr.body];
  }
}

/** The name of the variable that holds the innermost fold's accumulator. It is not a valid identifier in user code. */
export const accumulatorName = "@result";

/** An expression that cannot be compiled. `at` is the offset in the text. */
export class SyntaxProblem extends Error {
  override readonly name = "SyntaxProblem";
  readonly at: number;
  constructor(message: string, at: number) {
    super(message);
    this.at = at;
  }
}
