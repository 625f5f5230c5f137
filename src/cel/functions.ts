import type { CostRule } from "./cost.ts";
import { parseType, splitTypes, type Type } from "./types.ts";
import {
  CelError,
  Duration,
  ListValue,
  MapValue,
  type Meter,
  ObjectValue,
  Optional,
  Timestamp,
  TypeValue,
  typeName,
  Uint,
  type Value,
} from "./values.ts";

/** One overload of a function, with its implementation and cost. */
export interface Overload {
  readonly name: string;
  /** Called as `target.name(...)`; the target is the first of `params`. */
  readonly member: boolean;
  readonly params: readonly Type[];
  readonly result: Type;
  call(args: readonly Value[], run: Run): Value;
  /** Absent: 1. */
  readonly cost?: CostRule;
}

/** What a function may use of the evaluation that it is part of. */
export interface Run extends Meter {
  /** Decisions of authorizers, asked for while the expression runs (authorizer.ts). */
  readonly checks: AccessChecker;
}

export interface AccessChecker {
  /** Throws what suspends the evaluation where the answer is not there yet. One question is asked once. */
  answer(key: string, ask: () => AccessDecision | Promise<AccessDecision>): AccessDecision;
}

export interface AccessDecision {
  readonly allowed: boolean;
  readonly reason?: string;
  /** Why there was no decision. */
  readonly error?: string;
}

export type Functions = ReadonlyMap<string, readonly Overload[]>;
/** Each implementation names the types that its signature promises. */
type Implementation = (...args: never[]) => Value;

/**
 * Declares functions by signature: `"string.startsWith(string) -> bool"` is a member, `"size(list(A)) -> int"` a function,
 * `"sets.contains(...)"` after `"global "` a function whose name has a point.
 * The implementation gets the arguments, then the Run; arguments have the types of the signature, and are never errors.
 */
export class Library {
  readonly overloads: Overload[] = [];

  add(signatures: string | readonly string[], implementation: Implementation, cost?: CostRule): this {
    for (const signature of typeof signatures === "string" ? [signatures] : signatures) {
      const { name, member, params, result } = parseSignature(signature);
      this.overloads.push({
        name,
        member,
        params,
        result,
        call: caller(params.length, implementation),
        ...(cost === undefined ? {} : { cost }),
      });
    }
    return this;
  }
}

/** Written out for the few arguments that functions have: every operator of every expression passes here. */
function caller(count: number, implementation: Implementation): Overload["call"] {
  // Sound: the evaluator calls an overload only with what `accepts` its parameters.
  const call = implementation as (...args: unknown[]) => Value;
  if (count === 1) return ([a], run) => call(a, run);
  if (count === 2) return ([a, b], run) => call(a, b, run);
  return (args, run) => call(...args, run);
}

function parseSignature(signature: string): Pick<Overload, "name" | "member" | "params" | "result"> {
  const global = signature.startsWith("global ");
  const [head = "", result = ""] = signature.slice(global ? 7 : 0).split(" -> ");
  const open = openingOfArguments(head);
  const params = splitTypes(head.slice(open + 1, -1)).map(parseType);
  const path = head.slice(0, open);
  const point = global ? -1 : path.lastIndexOf(".");
  const target = point < 0 ? [] : [parseType(path.slice(0, point))];
  return { name: path.slice(point + 1), member: point >= 0, params: [...target, ...params], result: parseType(result) };
}

/** The last parenthesis at depth 0: "list(A).indexOf(A)" has one before it. */
function openingOfArguments(head: string): number {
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
      const named = functions.get(overload.name);
      if (named) named.push(overload);
      else functions.set(overload.name, [overload]);
    }
  return functions;
}

/** Whether a value is what a signature asks for; types inside of lists and maps were the checker's business. */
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
