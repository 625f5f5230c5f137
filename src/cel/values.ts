/**
 * CEL values. An int is a bigint and a double is a number, so no precision is lost. Lists and maps are views, often of
 * the caller's JSON, which is never copied or modified.
 */
export type Value =
  | null
  | boolean
  | bigint
  | number
  | string
  | Uint
  | Uint8Array
  | Duration
  | Timestamp
  | ListValue
  | MapValue
  | Optional
  | TypeValue
  | ObjectValue
  | CelError;

export const maxInt = 2n ** 63n - 1n;
export const minInt = -(2n ** 63n);
export const maxUint = 2n ** 64n - 1n;
export const fitsInt = (value: bigint) => value >= minInt && value <= maxInt;

/** A 64-bit unsigned integer. */
export class Uint {
  readonly value: bigint;
  constructor(value: bigint) {
    this.value = value;
  }
}

/** A duration, as a 64-bit count of nanoseconds. */
export class Duration {
  readonly nanos: bigint;
  constructor(nanos: bigint) {
    this.nanos = nanos;
  }
}

/** A timestamp between the years 1 and 9999, in nanoseconds since the Unix epoch. */
export class Timestamp {
  readonly nanos: bigint;
  constructor(nanos: bigint) {
    this.nanos = nanos;
  }
}

export abstract class ListValue {
  abstract readonly size: number;
  /** Returns the item at `index`, which must be in range. */
  abstract at(index: number): Value;
  /**
   * Set only if x-kubernetes-list-type is "set" or "map". For such lists, equality ignores the order, and `+` merges
   * items.
   */
  get mergeStrategy(): "set" | { readonly keys: readonly string[] } | undefined {
    return undefined;
  }
}

/** A map, or an object with fields. For an object, `typeName` is the name of the object's type instead of "map". */
export abstract class MapValue {
  abstract readonly size: number;
  readonly typeName: string = "map";
  /** Returns the value for `key`, or undefined if there is no such key. */
  abstract get(key: Value): Value | undefined;
  abstract keys(): Iterable<Value>;
}

export class Optional {
  readonly value: Value | undefined;
  constructor(value?: Value) {
    this.value = value;
  }
}

/** A type as a value: the result of type(x), or a type name such as `int`. */
export class TypeValue {
  readonly name: string;
  constructor(name: string) {
    this.name = name;
  }
}

/** A value of a type that a library defines, such as a quantity or an IP address. */
export abstract class ObjectValue {
  abstract readonly typeName: string;
  abstract equals(other: ObjectValue): boolean;
}

/** An evaluation error. It is a value rather than an exception, because && and || may ignore it. */
export class CelError {
  readonly message: string;
  constructor(message: string) {
    this.message = message;
  }
}

export const noSuchOverload = new CelError("no such overload");
export const noSuchKey = (key: Value) => new CelError(`no such key: ${describeKey(key)}`);

function describeKey(key: Value): string {
  if (key instanceof Uint) return String(key.value);
  return typeof key === "object" ? typeName(key) : String(key);
}

/** A list backed by an array. */
export class PlainList extends ListValue {
  readonly items: readonly Value[];
  constructor(items: readonly Value[]) {
    super();
    this.items = items;
  }
  get size(): number {
    return this.items.length;
  }
  at(index: number): Value {
    return this.items[index] ?? null;
  }
}

/** The concatenation of two lists, without copying. standard.ts flattens deep chains to keep access fast. */
export class JoinedList extends ListValue {
  readonly size: number;
  readonly depth: number;
  readonly #first: ListValue;
  readonly #second: ListValue;
  constructor(first: ListValue, second: ListValue) {
    super();
    this.#first = first;
    this.#second = second;
    this.size = first.size + second.size;
    this.depth = 1 + Math.max(depthOf(first), depthOf(second));
  }
  at(index: number): Value {
    return index < this.#first.size ? this.#first.at(index) : this.#second.at(index - this.#first.size);
  }
}

const depthOf = (list: ListValue) => (list instanceof JoinedList ? list.depth : 0);

/**
 * The canonical string for a map key, so that 1, 1u and 1.0 are the same key. Undefined if the value cannot be a key.
 */
export function canonicalKey(key: Value): string | undefined {
  switch (typeof key) {
    case "string":
      return `s${key}`;
    case "bigint":
      return `n${key}`;
    case "boolean":
      return `b${key}`;
    case "number":
      return Number.isInteger(key) ? `n${BigInt(key)}` : undefined;
    default:
      return key instanceof Uint ? `n${key.value}` : undefined;
  }
}

export class PlainMap extends MapValue {
  readonly #entries: ReadonlyMap<string, readonly [Value, Value]>;
  /** The entries are keyed by `canonicalKey`. */
  constructor(entries: ReadonlyMap<string, readonly [Value, Value]>) {
    super();
    this.#entries = entries;
  }
  get size(): number {
    return this.#entries.size;
  }
  get(key: Value): Value | undefined {
    const text = canonicalKey(key);
    return text === undefined ? undefined : this.#entries.get(text)?.[1];
  }
  *keys(): Iterable<Value> {
    for (const [key] of this.#entries.values()) yield key;
  }
}

/** The name that type(value) prints. */
export function typeName(value: Value): string {
  if (value === null) return "null_type";
  switch (typeof value) {
    case "boolean":
      return "bool";
    case "bigint":
      return "int";
    case "number":
      return "double";
    case "string":
      return "string";
  }
  if (value instanceof Uint) return "uint";
  if (value instanceof Uint8Array) return "bytes";
  if (value instanceof Duration) return "google.protobuf.Duration";
  if (value instanceof Timestamp) return "google.protobuf.Timestamp";
  if (value instanceof ListValue) return "list";
  if (value instanceof MapValue || value instanceof ObjectValue) return value.typeName;
  if (value instanceof Optional) return "optional_type";
  return value instanceof TypeValue ? "type" : "error";
}

/**
 * Counts the work of an evaluation (items and characters processed), including work that Kubernetes' cost model treats
 * as free. `addWork` throws if the limit is exceeded.
 */
export interface WorkCounter {
  addWork(steps: number): void;
}

const numericValueOf = (value: Value): bigint | number | undefined =>
  typeof value === "bigint" || typeof value === "number" ? value : value instanceof Uint ? value.value : undefined;

/**
 * Implements CEL's `==`. Numbers are compared by value across types, and lists and maps by their items. Other types
 * must match.
 */
export function equal(a: Value, b: Value, meter: WorkCounter): boolean {
  meter.addWork(1);
  const left = numericValueOf(a);
  if (left !== undefined) {
    const right = numericValueOf(b);
    // biome-ignore lint/suspicious/noDoubleEquals: == compares a bigint with a number by value, exactly.
    return right !== undefined && left == right;
  }
  if (a === null || typeof a !== "object") {
    if (typeof a === "string" && typeof b === "string") meter.addWork(Math.min(a.length, b.length) / 64);
    return a === b;
  }
  if (a instanceof ListValue) return b instanceof ListValue && equalLists(a, b, meter);
  if (a instanceof MapValue) return b instanceof MapValue && equalMaps(a, b, meter);
  if (a instanceof Uint8Array) return b instanceof Uint8Array && compareBytes(a, b) === 0;
  if (a instanceof Duration) return b instanceof Duration && a.nanos === b.nanos;
  if (a instanceof Timestamp) return b instanceof Timestamp && a.nanos === b.nanos;
  if (a instanceof TypeValue) return b instanceof TypeValue && a.name === b.name;
  if (a instanceof ObjectValue) return b instanceof ObjectValue && a.typeName === b.typeName && a.equals(b);
  if (a instanceof Optional) {
    if (!(b instanceof Optional)) return false;
    if (a.value === undefined || b.value === undefined) return a.value === b.value;
    return equal(a.value, b.value, meter);
  }
  return a === b;
}

function equalLists(a: ListValue, b: ListValue, meter: WorkCounter): boolean {
  if (a.size !== b.size) return false;
  if (a.mergeStrategy !== undefined) {
    for (let at = 0; at < a.size; at++) if (!includes(b, a.at(at), meter)) return false;
    return true;
  }
  for (let at = 0; at < a.size; at++) if (!equal(a.at(at), b.at(at), meter)) return false;
  return true;
}

export function includes(list: ListValue, item: Value, meter: WorkCounter): boolean {
  for (let at = 0; at < list.size; at++) if (equal(list.at(at), item, meter)) return true;
  return false;
}

function equalMaps(a: MapValue, b: MapValue, meter: WorkCounter): boolean {
  if (a.size !== b.size) return false;
  for (const key of a.keys()) {
    const left = a.get(key);
    const right = b.get(key);
    if (left === undefined || right === undefined || !equal(left, right, meter)) return false;
  }
  return true;
}

export function compareBytes(a: Uint8Array, b: Uint8Array): number {
  const length = Math.min(a.length, b.length);
  for (let at = 0; at < length; at++) {
    const difference = (a[at] ?? 0) - (b[at] ?? 0);
    if (difference !== 0) return difference;
  }
  return a.length - b.length;
}

/** Compares by code points. JavaScript's UTF-16 order would sort "\u{1F600}" before "\uFFFD". */
function compareText(a: string, b: string): number {
  if (a === b) return 0;
  const length = Math.min(a.length, b.length);
  for (let at = 0; at < length; at++) {
    const left = a.charCodeAt(at);
    const right = b.charCodeAt(at);
    if (left === right) continue;
    const isSurrogate = (code: number) => code >= 0xd800 && code <= 0xdfff;
    return isSurrogate(left) === isSurrogate(right) ? left - right : isSurrogate(left) ? 1 : -1;
  }
  return a.length - b.length;
}

/**
 * Compares two values for ordering. Returns a negative number, 0 or a positive number. Returns NaN if an operand is
 * NaN, and undefined if the types are not comparable.
 */
export function compare(a: Value, b: Value, meter: WorkCounter): number | undefined {
  const left = numericValueOf(a);
  const right = numericValueOf(b);
  if (left !== undefined && right !== undefined)
    // biome-ignore lint/suspicious/noDoubleEquals: == compares a bigint with a number by value, exactly.
    return left < right ? -1 : left > right ? 1 : left == right ? 0 : Number.NaN;
  if (typeof a === "string" && typeof b === "string") {
    meter.addWork(Math.min(a.length, b.length) / 8);
    return compareText(a, b);
  }
  if (typeof a === "boolean" && typeof b === "boolean") return Number(a) - Number(b);
  if (a instanceof Uint8Array && b instanceof Uint8Array) {
    meter.addWork(Math.min(a.length, b.length) / 8);
    return compareBytes(a, b);
  }
  if ((a instanceof Duration && b instanceof Duration) || (a instanceof Timestamp && b instanceof Timestamp))
    return a.nanos < b.nanos ? -1 : a.nanos > b.nanos ? 1 : 0;
  return undefined;
}

/** The size for cost accounting: UTF-16 units, bytes, items or entries, and 1 for other values. */
export function costSize(value: Value): number {
  if (typeof value === "string" || value instanceof Uint8Array) return value.length;
  if (value instanceof ListValue || value instanceof MapValue) return value.size;
  return 1;
}
