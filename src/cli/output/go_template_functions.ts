import { compareScalars, stringifyJson } from "../../lib/json/text.ts";
import { isRecord } from "../../lib/record.ts";
import { UsageError } from "../errors.ts";
import { formatGoValue } from "./go_value.ts";

/** A function argument. It is evaluated lazily, so that `and` and `or` can short-circuit. */
type Argument = () => unknown;

/** Truthiness in text/template: nil, false, 0 and empty strings, lists and maps are false. */
export function isTruthy(value: unknown): boolean {
  if (Array.isArray(value)) return value.length > 0;
  if (isRecord(value)) return Object.keys(value).length > 0;
  return Boolean(value);
}

/** The text/template functions that are useful for API objects, and kubectl's `exists` and `base64decode`. */
const functions: Readonly<Record<string, (args: readonly Argument[]) => unknown>> = {
  and: (args) => firstMatchOrLast(args, (value) => !isTruthy(value)),
  or: (args) => firstMatchOrLast(args, isTruthy),
  not: (args) => !isTruthy(args[0]?.()),
  len: ([operand]) => {
    const value = operand?.();
    if (typeof value === "string") return new TextEncoder().encode(value).length;
    if (Array.isArray(value)) return value.length;
    if (isRecord(value)) return Object.keys(value).length;
    return failCall("len", `${formatGoValue(value)} has no length`);
  },
  index: ([operand, ...keys]) => keys.reduce((value: unknown, key) => lookUpKey(value, key()), operand?.()),
  exists: ([operand, ...keys]) => {
    try {
      return keys.reduce((value: unknown, key) => lookUpKey(value, key()), operand?.()) !== undefined;
    } catch {
      return false;
    }
  },
  eq: ([first, ...others]) => others.some((other) => other() === first?.()),
  ne: ([a, b]) => a?.() !== b?.(),
  lt: ([a, b]) => compareValues("lt", a?.(), b?.()) < 0,
  le: ([a, b]) => compareValues("le", a?.(), b?.()) <= 0,
  gt: ([a, b]) => compareValues("gt", a?.(), b?.()) > 0,
  ge: ([a, b]) => compareValues("ge", a?.(), b?.()) >= 0,
  // As in Go's fmt.Sprint, a space separates two operands only if neither is a string.
  print: (args) => {
    const values = args.map((arg) => arg());
    const needsSpace = (index: number) =>
      index > 0 && typeof values[index] !== "string" && typeof values[index - 1] !== "string";
    return values.map((value, index) => (needsSpace(index) ? " " : "") + formatGoValue(value)).join("");
  },
  println: (args) => `${args.map((arg) => formatGoValue(arg())).join(" ")}\n`,
  printf: ([format, ...args]) => sprintf(String(format?.() ?? ""), args),
  base64decode: ([operand]) => {
    const value = operand?.();
    try {
      return new TextDecoder().decode(Uint8Array.from(atob(String(value)), (char) => char.charCodeAt(0)));
    } catch {
      return failCall("base64decode", `${formatGoValue(value)} is not base64`);
    }
  },
};

export function isTemplateFunction(name: string): boolean {
  return Object.hasOwn(functions, name);
}

/**
 * Calls a template function. Throws an Error with kubectl's message for invalid arguments, and a UsageError for an
 * unknown function.
 */
export function callFunction(name: string, args: readonly Argument[]): unknown {
  const implementation = functions[name];
  if (implementation === undefined) throw new UsageError(`function "${name}" not defined in Go's templates`);
  return implementation(args);
}

function failCall(name: string, cause: string): never {
  throw new Error(`error executing template: error calling ${name}: ${cause}`);
}

function firstMatchOrLast(args: readonly Argument[], predicate: (value: unknown) => boolean): unknown {
  let value: unknown;
  for (const arg of args) {
    value = arg();
    if (predicate(value)) break;
  }
  return value;
}

function lookUpKey(value: unknown, key: unknown): unknown {
  if (Array.isArray(value) && typeof key === "number") {
    if (key >= 0 && key < value.length) return value[key];
    return failCall("index", `index out of range: ${key}`);
  }
  if (isRecord(value) && typeof key === "string") return Object.hasOwn(value, key) ? value[key] : undefined;
  return failCall("index", `${formatGoValue(value)} has no item ${formatGoValue(key)}`);
}

function compareValues(name: string, a: unknown, b: unknown): number {
  return (
    compareScalars(a, b) ??
    failCall(name, `incompatible types for comparison: ${formatGoValue(a)} and ${formatGoValue(b)}`)
  );
}

/**
 * Implements printf. Supports Go's verbs %s %d %v %q %t %f and %%, with the "-" and "0" flags, a width and a precision.
 */
function sprintf(format: string, args: readonly Argument[]): string {
  let next = 0;
  return format.replace(/%([-0]*)(\d*)(?:\.(\d+))?([sdvqtf%])/g, (_, flags: string, width: string, digits, verb) => {
    if (verb === "%") return "%";
    const arg = args[next++];
    if (arg === undefined) return `%!${verb}(MISSING)`;
    const value = arg();
    let text = verb === "q" ? stringifyJson(formatGoValue(value)) : formatGoValue(value);
    if (verb === "f") text = Number(value).toFixed(digits === undefined ? 6 : Number(digits));
    if (verb === "s" && digits !== undefined) text = text.slice(0, Number(digits));
    if (flags.includes("-")) return text.padEnd(Number(width));
    return text.padStart(Number(width), flags.includes("0") ? "0" : " ");
  });
}
