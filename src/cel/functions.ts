import type { CostRule } from "./cost.ts";
import { parseType, splitTypes, type Type } from "./types.ts";
import {
  CelError,
  Duration,
  ListValue,
  MapValue,
  ObjectValue,
  Optional,
  Timestamp,
  TypeValue,
  typeName,
  Uint,
  type Value,
  type WorkCounter,
} from "./values.ts";

/** One overload of a function, with its implementation and cost. */
export interface Overload {
  readonly name: string;
  /** Whether the function is called as `target.name(...)`. If so, the target is the first entry of `params`. */
  readonly isMember: boolean;
  readonly params: readonly Type[];
  readonly result: Type;
  call(args: readonly Value[], context: CallContext): Value;
  /** If absent, the cost is 1. */
  readonly cost?: CostRule;
}

/** The part of the running evaluation that a function may use. */
export interface CallContext extends WorkCounter {
  /** Makes and caches the expression's authorization checks (see libraries/authorizer.ts). */
  readonly accessChecker: AccessChecker;
}

export interface AccessChecker {
  /** Returns the decision for `key`, computing it at most once. Throws Suspended if it is not available yet. */
  decide(key: string, authorize: () => AccessDecision | Promise<AccessDecision>): AccessDecision;
}

export interface AccessDecision {
  readonly allowed: boolean;
  readonly reason?: string;
  /** Set if the authorizer failed to decide. */
  readonly error?: string;
}

export type Functions = ReadonlyMap<string, readonly Overload[]>;
/**
 * A function's implementation. The parameters have type `never`, so that a function with any parameter types is
 * assignable to this type.
 */
type Implementation = (...args: never[]) => Value;

/**
 * A set of CEL functions, declared by signature. `"string.startsWith(string) -> bool"` is a member function,
 * `"size(list(A)) -> int"` is a global function, and `"global sets.contains(...)"` is a global function with a dot in
 * its name. An implementation receives the call's arguments, followed by the current `CallContext`. The arguments match
 * the signature and are never errors.
 */
export class Library {
  readonly overloads: Overload[] = [];

  add(signatures: string | readonly string[], implementation: Implementation, cost?: CostRule): this {
    for (const signature of typeof signatures === "string" ? [signatures] : signatures) {
      const { name, isMember, params, result } = parseSignature(signature);
      this.overloads.push({
        name,
        isMember,
        params,
        result,
        call: adaptImplementation(params.length, implementation),
        ...(cost === undefined ? {} : { cost }),
      });
    }
    return this;
  }
}

/**
 * Adapts an implementation to `Overload.call`. Calls with one or two arguments avoid the slower spread syntax, because
 * every CEL operator is called through this adapter.
 */
function adaptImplementation(parameterCount: number, implementation: Implementation): Overload["call"] {
  // Safe cast: the evaluator calls an overload only with values that `accepts` has matched to its parameters.
  const call = implementation as (...args: unknown[]) => Value;
  if (parameterCount === 1) return ([a], context) => call(a, context);
  if (parameterCount === 2) return ([a, b], context) => call(a, b, context);
  return (args, context) => call(...args, context);
}

function parseSignature(signature: string): Pick<Overload, "name" | "isMember" | "params" | "result"> {
  const global = signature.startsWith("global ");
  const [head = "", result = ""] = signature.slice(global ? 7 : 0).split(" -> ");
  const open = argumentListStart(head);
  const params = splitTypes(head.slice(open + 1, -1)).map(parseType);
  const path = head.slice(0, open);
  const dot = global ? -1 : path.lastIndexOf(".");
  const target = dot < 0 ? [] : [parseType(path.slice(0, dot))];
  return { name: path.slice(dot + 1), isMember: dot >= 0, params: [...target, ...params], result: parseType(result) };
}

/**
 * Finds the parenthesis that opens the argument list. It searches backwards, because the target type can also contain
 * parentheses, as in "list(A).indexOf(A)".
 */
function argumentListStart(head: string): number {
  let depth = 0;
  for (let at = head.length - 1; at >= 0; at--) {
    if (head[at] === ")") depth++;
    else if (head[at] === "(" && --depth === 0) return at;
  }
  throw new Error(`not a signature: ${head}`);
}

export function functionsOf(libraries: readonly Library[]): Functions {
  const functions = new Map<string, Overload[]>();
  for (const { overloads } of libraries)
    for (const overload of overloads) {
      const sameNameOverloads = functions.get(overload.name);
      if (sameNameOverloads) sameNameOverloads.push(overload);
      else functions.set(overload.name, [overload]);
    }
  return functions;
}

/** Whether a value has a parameter's type. Element types are not checked, because the type checker has done that. */
export function accepts(type: Type, value: Value): boolean {
  switch (type.kind) {
    case "dyn":
    case "param":
      return true;
    case "bool":
      return typeof value === "boolean";
    case "int":
      return typeof value === "bigint";
    case "double":
      return typeof value === "number";
    case "string":
      return typeof value === "string";
    case "null":
      return value === null;
    case "uint":
      return value instanceof Uint;
    case "bytes":
      return value instanceof Uint8Array;
    case "duration":
      return value instanceof Duration;
    case "timestamp":
      return value instanceof Timestamp;
    case "list":
      return value instanceof ListValue;
    case "map":
      return value instanceof MapValue;
    case "type":
      return value instanceof TypeValue;
    case "object":
      return value instanceof MapValue || typeName(value) === type.name;
    case "opaque":
      return type.name === "optional_type"
        ? value instanceof Optional
        : value instanceof ObjectValue && value.typeName === type.name;
  }
}

export const isError = (value: Value): value is CelError => value instanceof CelError;
