import { formatGoFloat } from "../../lib/go_number.ts";
import { durationText, timestampText } from "../time.ts";
import {
  CelError,
  Duration,
  ListValue,
  MapValue,
  Timestamp,
  TypeValue,
  typeName,
  Uint,
  type Value,
  type WorkCounter,
} from "../values.ts";

/** An invalid format string or argument. `formatText` catches it and returns a CelError. */
class FormatProblem extends Error {
  override readonly name = "FormatProblem";
}

/**
 * Implements '%s has %d'.format(['x', 3]). Supports the verbs s, d, f, e, b, x, X and o, with a precision for f and e.
 */
export function formatText(template: string, args: ListValue, meter: WorkCounter): string | CelError {
  let nextArg = 0;
  try {
    return template.replace(/%(?:%|(?:\.(\d*))?([\s\S]?))/g, (match, precision: string | undefined, verb: string) => {
      if (match === "%%") return "%";
      if (verb === "") throw new FormatProblem("could not parse formatting clause: unexpected end of string");
      if (nextArg >= args.size) throw new FormatProblem(`index ${nextArg} out of range`);
      const digits = precision === undefined ? 6 : Number(precision || "0");
      if (digits > 100) throw new FormatProblem(`could not parse formatting clause: precision ${digits} is too large`);
      const text = formatClause(verb, args.at(nextArg++), digits, meter);
      meter.addWork(1 + text.length);
      return text;
    });
  } catch (error) {
    if (error instanceof FormatProblem) return new CelError(error.message);
    throw error;
  }
}

const integerOf = (value: Value) =>
  typeof value === "bigint" ? value : value instanceof Uint ? value.value : undefined;

function formatClause(verb: string, value: Value, digits: number, meter: WorkCounter): string {
  const integer = integerOf(value);
  const wrongTypeError = (reason: string) =>
    new FormatProblem(`error during formatting: ${reason}, was given ${typeName(value)}`);
  switch (verb) {
    case "s":
      return textOf(value, meter);
    case "d":
      if (integer !== undefined) return String(integer);
      if (typeof value === "number" && !Number.isFinite(value)) return nonFiniteText(value);
      throw wrongTypeError("decimal clause can only be used on integers");
    case "f":
    case "e": {
      const number = typeof value === "number" ? value : integer === undefined ? undefined : Number(integer);
      if (number === undefined)
        throw wrongTypeError(`${verb === "f" ? "fixed-point" : "scientific"} clause can only be used on doubles`);
      if (!Number.isFinite(number)) return nonFiniteText(number);
      if (verb === "f") return toFixedPoint(number, digits);
      return number.toExponential(digits).replace(/e([+-])(\d)$/, "e$10$2");
    }
    case "b":
      if (typeof value === "boolean") return value ? "1" : "0";
      if (integer !== undefined) return integer.toString(2);
      throw wrongTypeError("only integers and bools can be formatted as binary");
    case "o":
      if (integer !== undefined) return integer.toString(8);
      throw wrongTypeError("octal clause can only be used on integers");
    case "x":
    case "X": {
      const text = integer?.toString(16) ?? hex(value);
      if (text === undefined) throw wrongTypeError("only integers, byte buffers, and strings can be formatted as hex");
      return verb === "x" ? text : text.toUpperCase();
    }
    default:
      throw new FormatProblem(`could not parse formatting clause: unrecognized formatting clause "${verb}"`);
  }
}

/** Like toFixed, but never uses exponent notation (toFixed does from 1e21 upwards). */
function toFixedPoint(value: number, digits: number): string {
  if (Math.abs(value) < 1e21) return value.toFixed(digits);
  return `${BigInt(value)}${digits === 0 ? "" : `.${"0".repeat(digits)}`}`;
}

const nonFiniteText = (value: number) => (Number.isNaN(value) ? "NaN" : value > 0 ? "Infinity" : "-Infinity");

function hex(value: Value): string | undefined {
  const data = typeof value === "string" ? new TextEncoder().encode(value) : value;
  if (!(data instanceof Uint8Array)) return undefined;
  return Array.from(data, (byte) => byte.toString(16).padStart(2, "0")).join("");
}

function textOf(value: Value, meter: WorkCounter): string {
  meter.addWork(1);
  if (value === null) return "null";
  if (typeof value === "number") return Number.isFinite(value) ? formatGoFloat(value) : nonFiniteText(value);
  if (typeof value !== "object") return String(value);
  if (value instanceof Uint) return String(value.value);
  if (value instanceof Uint8Array) return new TextDecoder().decode(value);
  if (value instanceof Duration) return durationText(value);
  if (value instanceof Timestamp) return timestampText(value);
  if (value instanceof TypeValue) return value.name;
  if (value instanceof ListValue) {
    const items: string[] = [];
    for (let at = 0; at < value.size; at++) items.push(textOf(value.at(at), meter));
    return `[${items.join(", ")}]`;
  }
  if (value instanceof MapValue) {
    const entries: string[] = [];
    for (const key of value.keys()) entries.push(`${textOf(key, meter)}: ${textOf(value.get(key) ?? null, meter)}`);
    return `{${entries.sort().join(", ")}}`;
  }
  throw new FormatProblem(
    `error during formatting: string clause can only be used on strings, bools, bytes, ints, doubles, maps, lists, types, durations, and timestamps, was given ${typeName(value)}`,
  );
}
