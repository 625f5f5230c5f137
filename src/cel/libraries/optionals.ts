import { Library } from "../functions.ts";
import {
  CelError,
  Duration,
  ListValue,
  MapValue,
  noSuchOverload,
  Optional,
  PlainList,
  Timestamp,
  Uint,
  type Value,
  type WorkCounter,
} from "../values.ts";

/** The CEL functions for optional values. `a.?b` and the short-circuiting `or` are implemented in planner.ts. */

function isZeroValue(value: Value): boolean {
  if (value === null || value === false || value === 0n || value === 0 || value === "") return true;
  if (value instanceof Uint) return value.value === 0n;
  if (value instanceof Uint8Array) return value.length === 0;
  if (value instanceof ListValue || value instanceof MapValue) return value.size === 0;
  if (value instanceof Duration || value instanceof Timestamp) return value.nanos === 0n;
  return false;
}

function unwrap(list: ListValue, meter: WorkCounter): Value {
  const present: Value[] = [];
  meter.addWork(list.size);
  for (let at = 0; at < list.size; at++) {
    const item = list.at(at);
    if (!(item instanceof Optional)) return noSuchOverload;
    if (item.value !== undefined) present.push(item.value);
  }
  return new PlainList(present);
}

/**
 * Implements `x[?i]`. Also implements `x[i]` if `x` is an optional. A missing item gives an empty optional instead of
 * an error.
 */
export function optionalItem(container: Value, index: Value): Value {
  const inner = container instanceof Optional ? container.value : container;
  if (inner === undefined) return new Optional();
  if (inner instanceof MapValue) return new Optional(inner.get(index));
  if (!(inner instanceof ListValue)) return noSuchOverload;
  const position = index instanceof Uint ? Number(index.value) : Number(index);
  return new Optional(
    Number.isInteger(position) && position >= 0 && position < inner.size ? inner.at(position) : undefined,
  );
}

export const optionalLibrary = new Library()
  .add("global optional.of(A) -> optional_type(A)", (value: Value) => new Optional(value))
  .add("global optional.ofNonZeroValue(A) -> optional_type(A)", (value: Value) =>
    isZeroValue(value) ? new Optional() : new Optional(value),
  )
  .add("global optional.none() -> optional_type(A)", () => new Optional())
  .add("optional_type(A).value() -> A", ({ value }: Optional) =>
    value === undefined ? new CelError("optional.none() dereference") : value,
  )
  .add("optional_type(A).hasValue() -> bool", ({ value }: Optional) => value !== undefined)
  .add("optional_type(A).or(optional_type(A)) -> optional_type(A)", (first: Optional, second: Optional) =>
    first.value === undefined ? second : first,
  )
  .add("optional_type(A).orValue(A) -> A", ({ value }: Optional, other: Value) => (value === undefined ? other : value))
  .add("global optional.unwrap(list(optional_type(A))) -> list(A)", unwrap)
  .add("list(optional_type(A)).unwrapOpt() -> list(A)", unwrap)
  .add(
    [
      "_[_](optional_type(list(A)), int) -> optional_type(A)",
      "_[_](optional_type(map(A, B)), A) -> optional_type(B)",
      "_[?_](list(A), int) -> optional_type(A)",
      "_[?_](optional_type(list(A)), int) -> optional_type(A)",
      "_[?_](map(A, B), A) -> optional_type(B)",
      "_[?_](optional_type(map(A, B)), A) -> optional_type(B)",
    ],
    optionalItem,
  );
