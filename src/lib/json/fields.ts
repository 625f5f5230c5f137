/**
 * Copies and compares JSON objects with unknown fields. Safe for field names such as `__proto__`, which a client may
 * send.
 */

import { isRecord } from "../record.ts";
import { stringifyJson } from "./text.ts";

/** A JSON object whose fields are not known. */
export type Fields = { [field: string]: unknown };

/** Returns a deep copy of a JSON value, without the fields that are undefined. */
export function copyJson<T>(value: T): T {
  return copyValue(value) as T; // Safe cast: the copy has the same shape, without undefined fields.
}

function copyValue(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(copyValue);
  if (!isRecord(value)) return value;
  const copy: Fields = {};
  for (const key of Object.keys(value)) {
    const fieldValue = value[key];
    if (fieldValue !== undefined) setField(copy, key, copyValue(fieldValue));
  }
  return copy;
}

/** Assigns a field, treating `__proto__` as an ordinary name. */
export function setField(target: Fields, key: string, value: unknown): void {
  if (key === "__proto__")
    Object.defineProperty(target, key, { value, enumerable: true, writable: true, configurable: true });
  else target[key] = value;
}

/** Compares two JSON values deeply. A field that is undefined equals a missing field. */
export function equalJson(a: unknown, b: unknown): boolean {
  if (a === b) return true;
  if (Array.isArray(a)) {
    if (!Array.isArray(b) || a.length !== b.length) return false;
    return a.every((item, at) => equalJson(item, b[at]));
  }
  // Compare the JSON text, so that a number equals a bigint with the same value. Both forms occur, because a JSON round
  // trip turns an integer above 2^53 into a bigint.
  if (typeof a === "bigint" || typeof b === "bigint") return stringifyJson(a) === stringifyJson(b);
  if (!isRecord(a) || !isRecord(b)) return false;
  for (const key of Object.keys(a)) if (!equalJson(a[key], ownField(b, key))) return false;
  for (const key of Object.keys(b)) if (b[key] !== undefined && ownField(a, key) === undefined) return false;
  return true;
}

/** Serializes a value for use as a lookup key. Two values get the same text if and only if `equalJson` is true. */
export function canonicalJson(value: unknown): string {
  if (Array.isArray(value)) return `[${value.map(canonicalJson).join(",")}]`;
  if (!isRecord(value)) return stringifyJson(value) ?? "undefined";
  const definedKeys = Object.keys(value).filter((key) => value[key] !== undefined);
  return `{${definedKeys
    .sort()
    .map((key) => `${JSON.stringify(key)}:${canonicalJson(value[key])}`)
    .join(",")}}`;
}

/** A field of the object itself, never of its prototype. */
export function ownField(object: Readonly<Fields>, key: string): unknown {
  return Object.hasOwn(object, key) ? object[key] : undefined;
}

/**
 * Arrays are frozen only in tests. On JavaScriptCore a frozen array takes four times the memory and is six times slower
 * to read, so production relies on readonly types.
 */
const shouldFreezeArrays = process.env.NODE_ENV === "test";

export function deepFreeze<T>(value: T): T {
  if (typeof value === "object" && value !== null && !Object.isFrozen(value)) {
    if (shouldFreezeArrays || !Array.isArray(value)) Object.freeze(value);
    if (Array.isArray(value)) for (const item of value) deepFreeze(item);
    else for (const key in value) deepFreeze(value[key]);
  }
  return value;
}
