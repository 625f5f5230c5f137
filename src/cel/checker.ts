import type { Functions, Overload } from "./functions.ts";
import { qualifiedName } from "./parser.ts";
import { compilePattern, PatternProblem } from "./regex.ts";
import { accumulatorName, type Call, type Expr, type Fold, type List, type Select, type Struct } from "./syntax.ts";
import { parseDuration, parseTimestamp } from "./time.ts";
import {
  bool,
  bytes,
  double,
  dyn,
  int,
  listOf,
  mapOf,
  nullType,
  optionalOf,
  string,
  type Type,
  typeText,
  uint,
  unwrapOptionalType,
} from "./types.ts";
import { argumentsText, moreGeneral, Unification } from "./unification.ts";
import { Uint, type Value } from "./values.ts";

/** A message type that `Name{field: value}` constructs. */
export interface StructType {
  readonly type: Type;
  /** Returns the field's type, or undefined if there is no such field. */
  field(name: string): Type | undefined;
  /** Builds a value from the fields that the expression sets. Returns a CelError if they are invalid. */
  build(fields: ReadonlyMap<string, Value>): Value;
}

export interface Declarations {
  readonly functions: Functions;
  /** Variable types by name. A name may contain dots, as in "authorizer.requestResource". */
  readonly variables: ReadonlyMap<string, Type>;
  struct?(name: string): StructType | undefined;
  /** Whether cel.bind is available. Kubernetes allows it only in device selectors. */
  readonly allowsBind?: boolean;
}

export interface Problem {
  readonly message: string;
  /** The offset of the problem in the source text. */
  readonly at: number;
}

/** A type-checked expression, with the information that the evaluator and the cost estimator need. */
export interface CheckedExpression {
  readonly expr: Expr;
  readonly type: Type;
  typeOf(expr: Expr): Type;
  /**
   * Maps each name, such as `a` or `a.b.c`, to the variable or type that it refers to. The local variables of
   * comprehensions and `cel.bind` are not included.
   */
  readonly references: ReadonlyMap<Expr, { readonly variable: string } | { readonly typeName: string }>;
  /** The matching overloads of each call. There are several if the argument types are known only at run time. */
  readonly overloads: ReadonlyMap<Expr, readonly Overload[]>;
  readonly structs: ReadonlyMap<Expr, StructType>;
}

const typeNames: ReadonlyMap<string, Type> = new Map<string, Type>([
  ["bool", bool],
  ["int", int],
  ["uint", uint],
  ["double", double],
  ["string", string],
  ["bytes", bytes],
  ["null_type", nullType],
  ["list", listOf(dyn)],
  ["map", mapOf(dyn, dyn)],
  ["type", { kind: "type", of: dyn }],
  ["optional_type", optionalOf(dyn)],
  ["google.protobuf.Duration", { kind: "duration" }],
  ["google.protobuf.Timestamp", { kind: "timestamp" }],
  ["net.IP", { kind: "opaque", name: "net.IP", params: [] }],
  ["net.CIDR", { kind: "opaque", name: "net.CIDR", params: [] }],
]);

/** Type-checks an expression. Reports all errors, not only the first. */
export function check(expr: Expr, declarations: Declarations): CheckedExpression | readonly Problem[] {
  const checker = new Checker(declarations);
  const type = checker.check(expr);
  return checker.problems.length > 0 ? checker.problems : checker.finish(expr, type);
}

class Checker {
  readonly problems: Problem[] = [];
  readonly #declarations: Declarations;
  readonly #unification = new Unification();
  readonly #types = new Map<Expr, Type>();
  readonly #references = new Map<Expr, { readonly variable: string } | { readonly typeName: string }>();
  readonly #overloads = new Map<Expr, readonly Overload[]>();
  readonly #structs = new Map<Expr, StructType>();
  /** The scopes of local variables, innermost last. */
  readonly #scopes: ReadonlyMap<string, Type>[] = [];
  /** True inside the arguments of `format`, where list literals may mix types. */
  #allowsMixedTypes = false;

  constructor(declarations: Declarations) {
    this.#declarations = declarations;
  }

  finish(expr: Expr, type: Type): CheckedExpression {
    return {
      expr,
      type: this.#unification.resolve(type, dyn),
      typeOf: (part) => this.#unification.resolve(this.#types.get(part) ?? dyn, dyn),
      references: this.#references,
      overloads: this.#overloads,
      structs: this.#structs,
    };
  }

  #reportProblem(at: number, message: string): Type {
    this.problems.push({ at, message });
    return dyn;
  }

  check(expr: Expr): Type {
    const type = this.#inferType(expr);
    this.#types.set(expr, type);
    return type;
  }

  /** Type-checks `expr` and returns its type, with type parameters resolved as far as possible. */
  #checkAndResolve(expr: Expr): Type {
    return this.#unification.resolve(this.check(expr));
  }

  #inferType(expr: Expr): Type {
    switch (expr.op) {
      case "literal":
        return literalType(expr.value);
      case "name":
        return (
          this.#lookUpLocal(expr.name) ??
          this.#lookUpGlobal(expr, expr.name) ??
          this.#reportUndeclared(expr.at, expr.name)
        );
      case "select":
        return this.#checkSelect(expr);
      case "call":
        return this.#checkCall(expr);
      case "list":
        return this.#checkList(expr);
      case "map": {
        const savedAllowsMixedTypes = this.#allowsMixedTypes;
        const keys = expr.entries.map(({ key }) => [key, this.#checkAndResolve(key)] as const);
        const values = expr.entries.map(
          (entry) => [entry.value, this.#checkElement(entry.value, entry.optional)] as const,
        );
        this.#allowsMixedTypes = savedAllowsMixedTypes;
        return mapOf(this.#commonType(keys), this.#commonType(values));
      }
      case "struct":
        return this.#checkStruct(expr);
      case "fold":
        return this.#checkFold(expr);
      case "let": {
        if (expr.isExplicitBind && !this.#declarations.allowsBind) return this.#reportUndeclared(expr.at, "cel");
        const value = this.check(expr.value);
        return this.#withScope(new Map([[expr.name, value]]), () => this.check(expr.body));
      }
    }
  }

  #withScope<T>(scope: ReadonlyMap<string, Type>, run: () => T): T {
    this.#scopes.push(scope);
    const result = run();
    this.#scopes.pop();
    return result;
  }

  #lookUpLocal(name: string): Type | undefined {
    for (let at = this.#scopes.length - 1; at >= 0; at--) {
      const type = this.#scopes[at]?.get(name);
      if (type !== undefined) return type;
    }
    return undefined;
  }

  #lookUpGlobal(expr: Expr, name: string): Type | undefined {
    const variable = this.#declarations.variables.get(name);
    if (variable !== undefined) {
      this.#references.set(expr, { variable: name });
      return variable;
    }
    const type = typeNames.get(name);
    if (type === undefined) return undefined;
    this.#references.set(expr, { typeName: name });
    return { kind: "type", of: type };
  }

  #reportUndeclared(at: number, name: string): Type {
    return this.#reportProblem(at, `undeclared reference to '${name}' (in container '')`);
  }

  #checkSelect(expr: Select): Type {
    const name = qualifiedName(expr);
    if (name !== undefined && this.#lookUpLocal(name.slice(0, name.indexOf("."))) === undefined) {
      const global = this.#lookUpGlobal(expr, name);
      if (global !== undefined) return global;
    }
    const operand = this.#checkAndResolve(expr.operand);
    const inner = unwrapOptionalType(operand);
    const field = this.#fieldType(inner ?? operand, expr);
    // The mode "test" is the presence test `has(a.b)`.
    if (expr.mode === "test") return bool;
    return expr.mode === "optional" || inner !== undefined ? optionalOf(unwrapOptionalType(field) ?? field) : field;
  }

  #fieldType(operand: Type, { field, at }: Select): Type {
    switch (operand.kind) {
      case "dyn":
      case "param":
        return dyn;
      case "map":
        return operand.value;
      case "object":
        return operand.fields.get(field)?.type ?? this.#reportProblem(at, `undefined field '${field}'`);
      default:
        return this.#reportProblem(at, `type '${typeText(operand)}' does not support field selection`);
    }
  }

  #checkCall(expr: Call): Type {
    const { name, target, args, at } = expr;
    const qualifier = target === undefined ? undefined : qualifiedName(target);
    const fullName = qualifier === undefined ? name : `${qualifier}.${name}`;
    const isLocal = qualifier !== undefined && this.#lookUpLocal(qualifier.split(".")[0] ?? "") !== undefined;
    const isMemberCall =
      target !== undefined && (qualifier === undefined || isLocal || !this.#declarations.functions.has(fullName));
    const candidates = this.#declarations.functions.get(isMemberCall ? name : fullName);
    const operands = isMemberCall && target !== undefined ? [target, ...args] : args;
    const savedAllowsMixedTypes = this.#allowsMixedTypes;
    const types = operands.map((operand, index) => {
      this.#allowsMixedTypes = savedAllowsMixedTypes || (isMemberCall && name === "format" && index > 0);
      return this.check(operand);
    });
    this.#allowsMixedTypes = savedAllowsMixedTypes;
    if (candidates === undefined) return this.#reportUndeclared(at, name);
    this.#checkLiteralArguments(expr, isMemberCall);
    return this.#resolveOverloads(expr, candidates, types, isMemberCall);
  }

  #resolveOverloads(expr: Call, candidates: readonly Overload[], types: readonly Type[], isMemberCall: boolean): Type {
    const matching: Overload[] = [];
    let result: Type | undefined;
    for (const overload of candidates) {
      if (overload.isMember !== isMemberCall || overload.params.length !== types.length) continue;
      const signatureTypes = this.#unification.instantiate([...overload.params, overload.result]);
      const fits = this.#unification.rollBackOnFailure(() =>
        types.every((type, at) => this.#unification.assignable(type, signatureTypes[at] ?? dyn)),
      );
      if (!fits) continue;
      matching.push(overload);
      const resultType = this.#unification.resolve(signatureTypes[types.length] ?? dyn);
      result = result === undefined || typeText(result) === typeText(resultType) ? resultType : dyn;
    }
    if (result === undefined) {
      const argumentTypes = argumentsText(
        types.map((type) => this.#unification.resolve(type, dyn)),
        isMemberCall,
      );
      return this.#reportProblem(
        expr.at,
        `found no matching overload for '${expr.name}' applied to '${argumentTypes}'`,
      );
    }
    this.#overloads.set(expr, matching);
    return result;
  }

  /** Rejects invalid duration, timestamp and regex literals, which would always fail at run time. */
  #checkLiteralArguments({ name, args, at }: Call, isMemberCall: boolean): void {
    const literal = args[name === "matches" && !isMemberCall ? 1 : 0];
    if (literal?.op !== "literal" || typeof literal.value !== "string") return;
    const isInvalid =
      (name === "duration" && parseDuration(literal.value) === undefined) ||
      (name === "timestamp" && parseTimestamp(literal.value) === undefined) ||
      (name === "matches" && !isValidRegex(literal.value));
    if (isInvalid) this.#reportProblem(literal.at ?? at, `invalid ${name} argument`);
  }

  #checkList(expr: List): Type {
    const items = expr.items.map((item, at) => [item, this.#checkElement(item, expr.optional.has(at))] as const);
    return listOf(this.#commonType(items));
  }

  /** The type of a list or map element. For `?item`, this unwraps optional_type(T) to T. */
  #checkElement(item: Expr, optional: boolean): Type {
    const type = this.#checkAndResolve(item);
    if (!optional || type.kind === "dyn") return type;
    return (
      unwrapOptionalType(type) ??
      this.#reportProblem(item.at, `expected type 'optional_type(${typeText(type)})' but found '${typeText(type)}'`)
    );
  }

  /** The common type of a literal's elements. They must all have the same type, unless one is dyn. */
  #commonType(items: readonly (readonly [Expr, Type])[]): Type {
    let commonType: Type | undefined;
    for (const [expr, type] of items) {
      if (commonType === undefined) commonType = type;
      else if (!this.#unification.rollBackOnFailure(() => this.#unification.assignable(type, commonType ?? dyn))) {
        if (!this.#allowsMixedTypes)
          this.#reportProblem(expr.at, `expected type '${typeText(commonType)}' but found '${typeText(type)}'`);
        return dyn;
      } else commonType = moreGeneral(commonType, type);
    }
    return commonType ?? this.#unification.freshParameter();
  }

  #checkStruct(expr: Struct): Type {
    const struct = this.#declarations.struct?.(expr.type);
    if (struct === undefined) return this.#reportUndeclared(expr.at, expr.type);
    this.#structs.set(expr, struct);
    for (const { name, value, optional } of expr.fields) {
      const type = this.#checkElement(value, optional);
      const expected = struct.field(name);
      if (expected === undefined) this.#reportProblem(value.at, `undefined field '${name}'`);
      else if (!this.#unification.assignable(type, expected))
        this.#reportProblem(
          value.at,
          `expected type of field '${name}' is '${typeText(expected)}' but provided type is '${typeText(type)}'`,
        );
    }
    return struct.type;
  }

  /** Type-checks a fold, which is the comprehension that a macro such as `all` or `map` expands to. */
  #checkFold(expr: Fold): Type {
    const range = this.#checkAndResolve(expr.range);
    const [first = "", second] = expr.variables;
    const types = this.#loopVariableTypes(range, second !== undefined, expr.range.at);
    const init = this.check(expr.init);
    const scope = new Map([[accumulatorName, init]]);
    const loopScope = new Map([
      ...scope,
      [first, types[0]],
      ...(second === undefined ? [] : [[second, types[1]] as const]),
    ]);
    this.#withScope(loopScope, () => {
      this.#expectType(expr.condition, bool);
      this.#expectType(expr.step, init);
    });
    return this.#withScope(scope, () => this.check(expr.result));
  }

  #loopVariableTypes(range: Type, hasTwoVariables: boolean, at: number): [Type, Type] {
    if (range.kind === "list") return hasTwoVariables ? [int, range.item] : [range.item, dyn];
    if (range.kind === "map") return [range.key, range.value];
    if (range.kind !== "dyn" && range.kind !== "param")
      this.#reportProblem(
        at,
        `expression of type '${typeText(range)}' cannot be range of a comprehension (must be list, map, or dynamic)`,
      );
    return [dyn, dyn];
  }

  #expectType(expr: Expr, expected: Type): void {
    const type = this.check(expr);
    if (this.#unification.rollBackOnFailure(() => this.#unification.assignable(type, expected))) return;
    const text = (shown: Type) => typeText(this.#unification.resolve(shown, dyn));
    this.#reportProblem(expr.at, `expected type '${text(expected)}' but found '${text(type)}'`);
  }
}

function literalType(value: Value): Type {
  if (value === null) return nullType;
  if (value instanceof Uint) return uint;
  if (value instanceof Uint8Array) return bytes;
  return typeof value === "boolean"
    ? bool
    : typeof value === "bigint"
      ? int
      : typeof value === "number"
        ? double
        : string;
}

function isValidRegex(text: string): boolean {
  try {
    compilePattern(text);
    return true;
  } catch (error) {
    if (error instanceof PatternProblem) return false;
    throw error;
  }
}
