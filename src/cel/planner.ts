import type { CheckedExpression } from "./checker.ts";
import { costs } from "./cost.ts";
import type { Evaluation } from "./evaluation.ts";
import { accepts, isError, type Overload } from "./functions.ts";
import { optionalItem } from "./libraries/optionals.ts";
import { itemAt } from "./standard.ts";
import { accumulatorName, type Call, type Expr, type Fold, type List, type Select, type Struct } from "./syntax.ts";
import type { Type } from "./types.ts";
import {
  CelError,
  canonicalKey,
  ListValue,
  MapValue,
  noSuchKey,
  noSuchOverload,
  Optional,
  PlainList,
  PlainMap,
  TypeValue,
  type Value,
} from "./values.ts";

/** An expression compiled to one function. Errors are returned as values. */
export type Step = (evaluation: Evaluation) => Value;

/** Compiles a type-checked expression to a function. cel-go calls this planning. */
export function plan(checked: CheckedExpression): Step {
  return new Planner(checked).compile(checked.expr);
}

/**
 * A list under construction by a fold, which is a comprehension such as `map` or `filter`. Appending in place is safe,
 * because expressions cannot see the list until the fold has finished.
 */
class GrowingList extends PlainList {
  declare readonly items: Value[];
}
class GrowingMap extends PlainMap {
  readonly entries: Map<string, readonly [Value, Value]>;
  constructor() {
    const entries = new Map<string, readonly [Value, Value]>();
    super(entries);
    this.entries = entries;
  }
}

interface Local {
  /** The variable's index in `evaluation.locals`. */
  readonly slot: number;
  /** The initializer of a let variable, evaluated on the first read. */
  readonly initializer?: Step;
}

class Planner {
  readonly #checked: CheckedExpression;
  readonly #scopes: ReadonlyMap<string, Local>[] = [];
  #slotCount = 0;

  constructor(checked: CheckedExpression) {
    this.#checked = checked;
  }

  compile(expr: Expr): Step {
    switch (expr.op) {
      case "literal": {
        const { value } = expr;
        return () => value;
      }
      case "name":
        return this.#name(expr, expr.name);
      case "select":
        // The checker may have resolved `a.b` as one qualified name instead of a field selection. `#name` needs its
        // second argument only for local variables. A qualified name is never a local variable, so pass "".
        return this.#checked.references.has(expr) ? this.#name(expr, "") : this.#select(expr);
      case "call":
        return this.#call(expr);
      case "list":
        return this.#list(expr);
      case "map":
        return this.#map(expr);
      case "struct":
        return this.#struct(expr);
      case "fold":
        return this.#fold(expr);
      case "let": {
        const slot = this.#slotCount++;
        const initializer = this.compile(expr.value);
        const body = this.#withScope(new Map([[expr.name, { slot, initializer }]]), () => this.compile(expr.body));
        return (evaluation) => {
          evaluation.locals[slot] = undefined;
          evaluation.addCost(costs.list);
          return body(evaluation);
        };
      }
    }
  }

  #withScope<T>(scope: ReadonlyMap<string, Local>, make: () => T): T {
    this.#scopes.push(scope);
    const result = make();
    this.#scopes.pop();
    return result;
  }

  #name(expr: Expr, name: string): Step {
    const reference = this.#checked.references.get(expr);
    if (reference !== undefined && "typeName" in reference) {
      const type = new TypeValue(reference.typeName);
      return () => type;
    }
    if (reference !== undefined) {
      const { variable } = reference;
      const missingVariableError = new CelError(`no such attribute(s): ${variable}`);
      return (evaluation) => {
        evaluation.addCost(costs.variableRead);
        const value = evaluation.variables[variable];
        return value === undefined ? missingVariableError : value;
      };
    }
    let local: Local | undefined;
    for (const scope of this.#scopes) local = scope.get(name) ?? local;
    const { slot = 0, initializer } = local ?? {};
    return (evaluation) => {
      evaluation.addCost(costs.variableRead);
      const cached = evaluation.locals[slot];
      if (cached !== undefined) return cached;
      const value = initializer?.(evaluation) ?? null;
      evaluation.locals[slot] = value;
      return value;
    };
  }

  /** Compiles a field selection. `mode` is "value" for `a.b`, "test" for `has(a.b)`, and "optional" for `a.?b`. */
  #select({ operand: from, field, mode }: Select): Step {
    const operand = this.compile(from);
    const noSuchKeyError = noSuchKey(field);
    return (evaluation) => {
      const base = operand(evaluation);
      if (isError(base)) return base;
      if (mode !== "test") evaluation.addCost(costs.select);
      const isOptionalChain = base instanceof Optional;
      const container = isOptionalChain ? base.value : base;
      if (container === undefined) return mode === "test" ? false : base;
      if (!(container instanceof MapValue))
        return mode === "test" ? false : mode === "value" ? noSuchKeyError : new Optional();
      const value = container.get(field);
      if (mode === "test") return value !== undefined && !isError(value);
      if (mode === "value" && !isOptionalChain) return value === undefined ? noSuchKeyError : value;
      return value === undefined
        ? new Optional()
        : isError(value) || value instanceof Optional
          ? value
          : new Optional(value);
    };
  }

  #call(expr: Call): Step {
    const { name, target, args } = expr;
    const overloads = this.#checked.overloads.get(expr) ?? [];
    const isMemberCall = overloads[0]?.isMember === true && target !== undefined;
    const special = this.#specialCall(name, isMemberCall ? [target, ...args] : args);
    if (special !== undefined) return special;
    const steps = (isMemberCall ? [target, ...args] : args).map((arg) => this.compile(arg));
    return (evaluation) => {
      const values: Value[] = [];
      for (const step of steps) {
        const value = step(evaluation);
        if (isError(value)) return value;
        values.push(value);
      }
      return invoke(overloads, values, evaluation);
    };
  }

  /**
   * Compiles a call that short-circuits or modifies a fold's accumulator in place. Returns undefined for ordinary
   * calls.
   */
  #specialCall(name: string, args: readonly Expr[]): Step | undefined {
    const [first, second, third] = args;
    if (first === undefined) return undefined;
    if (name === "@not_strictly_false") return notFalseStep(this.compile(first));
    if (second === undefined) return undefined;
    switch (name) {
      case "_&&_":
      case "_||_":
        return logicalStep(this.compile(first), this.compile(second), name === "_||_");
      case "_?_:_":
        return third && ternaryStep(this.compile(first), this.compile(second), this.compile(third));
      case "or":
      case "orValue":
        return optionalOrStep(this.compile(first), this.compile(second), name === "or");
      case "_+_":
        if (first.op !== "name" || first.name !== accumulatorName || second.op !== "list") return undefined;
        return second.items[0] && appendStep(this.compile(first), this.compile(second.items[0]));
      case "_[_]":
        return indexStep(this.compile(first), this.compile(second));
      case "cel.@mapInsert":
        return insertStep(this.compile(first), this.compile(second), third && this.compile(third));
      default:
        return undefined;
    }
  }

  #list({ items, optional }: List): Step {
    if (items.every((item) => item.op === "literal")) {
      // A constant list is built once at compile time and costs nothing, as in cel-go.
      const constant = new PlainList(items.map((item) => (item.op === "literal" ? item.value : null)));
      if (items.length > 0 && optional.size === 0) return () => constant;
    }
    const steps = items.map((item) => this.compile(item));
    return (evaluation) => {
      const values: Value[] = [];
      for (const [at, step] of steps.entries()) {
        const value = step(evaluation);
        if (isError(value)) return value;
        if (!optional.has(at)) values.push(value);
        else if (!(value instanceof Optional)) return noSuchOverload;
        else if (value.value !== undefined) values.push(value.value);
      }
      evaluation.addCost(costs.list);
      return new PlainList(values);
    };
  }

  #map({ entries }: Extract<Expr, { op: "map" }>): Step {
    const steps = entries.map(({ key, value, optional }) => ({
      key: this.compile(key),
      value: this.compile(value),
      optional,
    }));
    return (evaluation) => {
      const mapEntries = new Map<string, readonly [Value, Value]>();
      for (const entry of steps) {
        const key = entry.key(evaluation);
        if (isError(key)) return key;
        let value = entry.value(evaluation);
        if (isError(value)) return value;
        if (entry.optional) {
          if (!(value instanceof Optional)) return noSuchOverload;
          if (value.value === undefined) continue;
          value = value.value;
        }
        const problem = insertUniqueEntry(mapEntries, key, value);
        if (problem !== undefined) return problem;
      }
      evaluation.addCost(costs.map);
      return new PlainMap(mapEntries);
    };
  }

  #struct(expr: Struct): Step {
    const struct = this.#checked.structs.get(expr);
    const steps = expr.fields.map(({ name, value, optional }) => ({ name, value: this.compile(value), optional }));
    return (evaluation) => {
      const fields = new Map<string, Value>();
      for (const { name, value, optional } of steps) {
        const evaluated = value(evaluation);
        if (isError(evaluated)) return evaluated;
        const inner = optional && evaluated instanceof Optional ? evaluated.value : evaluated;
        if (inner !== undefined) fields.set(name, inner);
      }
      evaluation.addCost(costs.struct);
      return struct?.build(fields) ?? noSuchOverload;
    };
  }

  #fold({
    range: rangeExpr,
    variables,
    init: initExpr,
    condition: conditionExpr,
    step: stepExpr,
    result: resultExpr,
  }: Fold): Step {
    const range = this.compile(rangeExpr);
    const growsList = initExpr.op === "list";
    const growsMap = initExpr.op === "map";
    const init = this.compile(initExpr);
    const slots = { accumulator: this.#slotCount++, first: this.#slotCount++, second: this.#slotCount++ };
    const [firstName = "", secondName] = variables;
    const resultScope = new Map<string, Local>([[accumulatorName, { slot: slots.accumulator }]]);
    const loopScope = new Map<string, Local>([...resultScope, [firstName, { slot: slots.first }]]);
    if (secondName !== undefined) loopScope.set(secondName, { slot: slots.second });
    const [condition, step] = this.#withScope(loopScope, () => [this.compile(conditionExpr), this.compile(stepExpr)]);
    const result = this.#withScope(resultScope, () => this.compile(resultExpr));
    const hasNoLoopCondition = conditionExpr.op === "literal";

    return (evaluation) => {
      const items = range(evaluation);
      if (isError(items)) return items;
      const { locals } = evaluation;
      const initialValue = init(evaluation);
      locals[slots.accumulator] = growsList ? new GrowingList([]) : growsMap ? new GrowingMap() : initialValue;
      /** Runs one iteration. Returns false to stop the loop. */
      const iterate = (first: Value, second: Value): boolean => {
        evaluation.addWork(1);
        locals[slots.first] = first;
        locals[slots.second] = second;
        if (!hasNoLoopCondition && condition(evaluation) === false) return false;
        const value = step(evaluation);
        locals[slots.accumulator] = value;
        // Most macros stop at the first error. `all` and `exists`, the only macros with a loop condition, continue
        // because a later item can still decide their result.
        return !(hasNoLoopCondition && isError(value));
      };
      if (items instanceof ListValue) {
        const { size } = items;
        for (let at = 0; at < size; at++) {
          const item = items.at(at);
          if (!(secondName === undefined ? iterate(item, null) : iterate(BigInt(at), item))) break;
        }
      } else if (items instanceof MapValue) {
        for (const key of items.keys())
          if (!iterate(key, secondName === undefined ? null : (items.get(key) ?? null))) break;
      } else return noSuchOverload;
      return result(evaluation);
    };
  }
}

const notFalseStep =
  (operand: Step): Step =>
  (evaluation) => {
    evaluation.addCost(1);
    return operand(evaluation) !== false;
  };

const ternaryStep =
  (test: Step, yes: Step, no: Step): Step =>
  (evaluation) => {
    const condition = test(evaluation);
    return condition === true
      ? yes(evaluation)
      : condition === false
        ? no(evaluation)
        : isError(condition)
          ? condition
          : noSuchOverload;
  };

/**
 * Implements `optional.or(other)` and `optional.orValue(other)`. `other` is evaluated only if the optional is empty.
 */
const optionalOrStep =
  (optional: Step, other: Step, keepsOptional: boolean): Step =>
  (evaluation) => {
    const first = optional(evaluation);
    if (isError(first)) return first;
    evaluation.addCost(1);
    if (!(first instanceof Optional)) return noSuchOverload;
    if (first.value === undefined) return other(evaluation);
    return keepsOptional ? first : first.value;
  };

/** Implements `&&` and `||`. An error in one operand is ignored if the other operand decides the result. */
function logicalStep(left: Step, right: Step, shortCircuitValue: boolean): Step {
  return (evaluation) => {
    const first = left(evaluation);
    if (first === shortCircuitValue) return shortCircuitValue;
    const second = right(evaluation);
    if (second === shortCircuitValue) return shortCircuitValue;
    if (first === !shortCircuitValue && second === !shortCircuitValue) return !shortCircuitValue;
    return isError(first) ? first : isError(second) ? second : noSuchOverload;
  };
}

/** Implements `container[index]`. Indexing a non-container gives a "no such key" error, as field selection does. */
const indexStep =
  (container: Step, index: Step): Step =>
  (evaluation) => {
    const base = container(evaluation);
    if (isError(base)) return base;
    const key = index(evaluation);
    if (isError(key)) return key;
    evaluation.addCost(1);
    if (base instanceof ListValue) return itemAt(base, key);
    if (base instanceof Optional) return optionalItem(base, key);
    const item = base instanceof MapValue ? base.get(key) : undefined;
    return item === undefined ? noSuchKey(key) : item;
  };

/** Implements `accumulator + [item]`, which only macros generate. */
function appendStep(list: Step, item: Step): Step {
  return (evaluation) => {
    const growingList = list(evaluation);
    const value = item(evaluation);
    if (isError(growingList)) return growingList;
    if (isError(value)) return value;
    evaluation.addCost(costs.list + 1);
    if (!(growingList instanceof GrowingList)) return noSuchOverload;
    growingList.items.push(value);
    return growingList;
  };
}

/**
 * Inserts an entry into the map that a fold builds. If `value` is undefined, `keyOrMap` evaluates to a map, and all of
 * its entries are inserted.
 */
function insertStep(map: Step, keyOrMap: Step, value: Step | undefined): Step {
  return (evaluation) => {
    const growingMap = map(evaluation);
    if (isError(growingMap)) return growingMap;
    const first = keyOrMap(evaluation);
    if (isError(first)) return first;
    evaluation.addCost(1);
    if (!(growingMap instanceof GrowingMap)) return noSuchOverload;
    if (value !== undefined) {
      const evaluated = value(evaluation);
      return isError(evaluated)
        ? evaluated
        : (insertUniqueEntry(growingMap.entries, first, evaluated, "insert failed: key %s already exists") ??
            growingMap);
    }
    if (!(first instanceof MapValue)) return noSuchOverload;
    for (const entryKey of first.keys()) {
      const problem = insertUniqueEntry(
        growingMap.entries,
        entryKey,
        first.get(entryKey) ?? null,
        "insert failed: key %s already exists",
      );
      if (problem !== undefined) return problem;
    }
    return growingMap;
  };
}

function insertUniqueEntry(
  entries: Map<string, readonly [Value, Value]>,
  key: Value,
  value: Value,
  duplicateKeyMessage = "Failed with repeated key",
): CelError | undefined {
  const text = canonicalKey(key);
  if (text === undefined) return new CelError("unsupported key type");
  if (entries.has(text)) return new CelError(duplicateKeyMessage.replace("%s", text.slice(1)));
  entries.set(text, [key, value]);
  return undefined;
}

function invoke(overloads: readonly Overload[], values: readonly Value[], evaluation: Evaluation): Value {
  for (const overload of overloads) {
    if (!argumentsMatch(overload.params, values)) continue;
    const result = overload.call(values, evaluation);
    evaluation.addCost(overload.cost?.actual(values, result) ?? 1);
    return result;
  }
  evaluation.addCost(1);
  return noSuchOverload;
}

function argumentsMatch(params: readonly Type[], values: readonly Value[]): boolean {
  for (let at = 0; at < params.length; at++) {
    const type = params[at];
    if (type !== undefined && !accepts(type, values[at] ?? null)) return false;
  }
  return true;
}
