import { formatGoFloat } from "../lib/go_number.ts";
import {
  type CostRule,
  comparisonCost,
  equalityCost,
  exactly,
  plus,
  scaled,
  times,
  traversalCost,
  unknownSize,
} from "./cost.ts";
import { Library } from "./functions.ts";
import { checkedInt, checkedUint, intOverflow, parseDouble, uintOverflow } from "./numbers.ts";
import {
  durationOf,
  durationText,
  floorSeconds,
  localTimeIn,
  parseDuration,
  parseTimestamp,
  timestampOf,
  timestampText,
} from "./time.ts";
import {
  CelError,
  compare,
  type Duration,
  equal,
  fitsInt,
  includes,
  JoinedList,
  type ListValue,
  type MapValue,
  maxUint,
  noSuchOverload,
  PlainList,
  type Timestamp,
  TypeValue,
  typeName,
  Uint,
  type Value,
  type WorkCounter,
} from "./values.ts";

const divisionByZero = new CelError("division by zero");
const modulusByZero = new CelError("modulus by zero");
const conversionError = (from: string, to: string) => new CelError(`type conversion error from '${from}' to '${to}'`);

/** `&&`, `||`, `?:`, `@not_strictly_false` and indexing are declared here, and implemented in planner.ts. */
const implementedByPlanner = () => noSuchOverload;
const logic = new Library()
  .add("_?_:_(bool, A, A) -> A", implementedByPlanner)
  .add(["_&&_(bool, bool) -> bool", "_||_(bool, bool) -> bool"], implementedByPlanner)
  .add("@not_strictly_false(bool) -> bool", implementedByPlanner)
  .add("!_(bool) -> bool", (value: boolean) => !value)
  .add("_==_(A, A) -> bool", equal, equalityCost)
  .add("_!=_(A, A) -> bool", (a: Value, b: Value, meter: WorkCounter) => !equal(a, b, meter), comparisonCost);

const stringConcatCost: CostRule = {
  estimate: ([a = unknownSize, b = unknownSize]) => ({ cost: scaled(plus(a, b), 0.1), size: plus(a, b) }),
  actual: (_, result) =>
    Math.ceil((typeof result === "string" || result instanceof Uint8Array ? result.length : 1) * 0.1),
};
const listConcatCost: CostRule = {
  estimate: ([a = unknownSize, b = unknownSize]) => ({ cost: exactly(1), size: plus(a, b) }),
  actual: () => 1,
};

/**
 * The maximum nesting depth of JoinedLists. Concatenation normally creates a JoinedList, which refers to its two
 * operands without copying them. If the result would be nested more deeply, it is copied into a flat list instead. The
 * copy counts against the evaluation's work limit.
 */
const maxConcatDepth = 32;

function concatLists(a: ListValue, b: ListValue, meter: WorkCounter): ListValue {
  if (a.mergeStrategy !== undefined) return mergeLists(a, b, a.mergeStrategy, meter);
  const list = new JoinedList(a, b);
  if (list.depth <= maxConcatDepth) return list;
  meter.addWork(list.size);
  return new PlainList(Array.from({ length: list.size }, (_, index) => list.at(index)));
}

/**
 * Concatenates lists whose x-kubernetes-list-type is set or map. New items are appended, and an item with an existing
 * key replaces the old one.
 */
function mergeLists(
  a: ListValue,
  b: ListValue,
  merge: NonNullable<ListValue["mergeStrategy"]>,
  meter: WorkCounter,
): ListValue {
  const items = Array.from({ length: a.size }, (_, index) => a.at(index));
  const mergeKeyOf = (item: Value) =>
    merge === "set" || !isMap(item) ? item : new PlainList(merge.keys.map((key) => item.get(key) ?? null));
  for (let index = 0; index < b.size; index++) {
    const item = b.at(index);
    const position = items.findIndex((existing) => equal(mergeKeyOf(existing), mergeKeyOf(item), meter));
    if (position < 0) items.push(item);
    else items[position] = item;
  }
  return new PlainList(items);
}

const isMap = (value: Value): value is MapValue => value instanceof Object && "keys" in value;

const arithmetic = new Library()
  .add("_+_(int, int) -> int", (a: bigint, b: bigint) => checkedInt(a + b))
  .add("_-_(int, int) -> int", (a: bigint, b: bigint) => checkedInt(a - b))
  .add("_*_(int, int) -> int", (a: bigint, b: bigint) => checkedInt(a * b))
  .add("_/_(int, int) -> int", (a: bigint, b: bigint) => (b === 0n ? divisionByZero : checkedInt(a / b)))
  .add("_%_(int, int) -> int", (a: bigint, b: bigint) => (b === 0n ? modulusByZero : a % b))
  .add("-_(int) -> int", (a: bigint) => checkedInt(-a))
  .add("_+_(uint, uint) -> uint", (a: Uint, b: Uint) => checkedUint(a.value + b.value))
  .add("_-_(uint, uint) -> uint", (a: Uint, b: Uint) => checkedUint(a.value - b.value))
  .add("_*_(uint, uint) -> uint", (a: Uint, b: Uint) => checkedUint(a.value * b.value))
  .add("_/_(uint, uint) -> uint", (a: Uint, b: Uint) =>
    b.value === 0n ? divisionByZero : checkedUint(a.value / b.value),
  )
  .add("_%_(uint, uint) -> uint", (a: Uint, b: Uint) =>
    b.value === 0n ? modulusByZero : checkedUint(a.value % b.value),
  )
  .add("_+_(double, double) -> double", (a: number, b: number) => a + b)
  .add("_-_(double, double) -> double", (a: number, b: number) => a - b)
  .add("_*_(double, double) -> double", (a: number, b: number) => a * b)
  .add("_/_(double, double) -> double", (a: number, b: number) => a / b)
  .add("-_(double) -> double", (a: number) => -a)
  .add("_+_(string, string) -> string", (a: string, b: string) => a + b, stringConcatCost)
  .add(
    "_+_(bytes, bytes) -> bytes",
    (a: Uint8Array, b: Uint8Array, meter: WorkCounter) => {
      meter.addWork((a.length + b.length) / 64);
      const sum = new Uint8Array(a.length + b.length);
      sum.set(a);
      sum.set(b, a.length);
      return sum;
    },
    stringConcatCost,
  )
  .add("_+_(list(A), list(A)) -> list(A)", concatLists, listConcatCost)
  .add("_+_(duration, duration) -> duration", (a: Duration, b: Duration) => durationOf(a.nanos + b.nanos))
  .add("_-_(duration, duration) -> duration", (a: Duration, b: Duration) => durationOf(a.nanos - b.nanos))
  .add(
    ["_+_(timestamp, duration) -> timestamp", "_+_(duration, timestamp) -> timestamp"],
    (a: Timestamp | Duration, b: Timestamp | Duration) => timestampOf(a.nanos + b.nanos),
  )
  .add("_-_(timestamp, duration) -> timestamp", (a: Timestamp, b: Duration) => timestampOf(a.nanos - b.nanos))
  .add("_-_(timestamp, timestamp) -> duration", (a: Timestamp, b: Timestamp) => durationOf(a.nanos - b.nanos));

const ordering = new Library();
const orderingOperators: readonly [string, (order: number) => boolean][] = [
  ["_<_", (order) => order < 0],
  ["_<=_", (order) => order <= 0],
  ["_>_", (order) => order > 0],
  ["_>=_", (order) => order >= 0],
];
const numericTypes = ["int", "uint", "double"];
for (const [operator, acceptsOrder] of orderingOperators) {
  const test = (a: Value, b: Value, meter: WorkCounter) => {
    const order = compare(a, b, meter);
    return order === undefined ? noSuchOverload : acceptsOrder(order);
  };
  const numericOverloads = numericTypes.flatMap((left) =>
    numericTypes.map((right) => `${operator}(${left}, ${right}) -> bool`),
  );
  const sameTypeOverloads = ["bool", "timestamp", "duration"].map((type) => `${operator}(${type}, ${type}) -> bool`);
  ordering.add([...numericOverloads, ...sameTypeOverloads], test);
  ordering.add([`${operator}(string, string) -> bool`, `${operator}(bytes, bytes) -> bool`], test, comparisonCost);
}

/**
 * Returns `list[index]`. The index is normally an int. A dyn index may also be a uint or a double with an integer
 * value.
 */
export function itemAt(list: ListValue, index: Value): Value {
  const position = index instanceof Uint ? Number(index.value) : Number(index);
  if (!Number.isInteger(position)) return new CelError(`unsupported index type '${typeName(index)}' in list`);
  return position < 0 || position >= list.size ? new CelError(`index out of bounds: ${position}`) : list.at(position);
}

const collections = new Library()
  .add(["_[_](list(A), int) -> A", "_[_](map(A, B), A) -> B"], implementedByPlanner)
  .add(
    "@in(A, list(A)) -> bool",
    (item: Value, list: ListValue, meter: WorkCounter) => includes(list, item, meter),
    traversalCost(1, 1),
  )
  .add("@in(A, map(A, B)) -> bool", (key: Value, map: MapValue) => map.get(key) !== undefined)
  .add(["size(string) -> int", "string.size() -> int"], (text: string, meter: WorkCounter) => {
    meter.addWork(text.length / 4);
    return BigInt(countCodePoints(text));
  })
  .add(["size(bytes) -> int", "bytes.size() -> int"], (data: Uint8Array) => BigInt(data.length))
  .add(["size(list(A)) -> int", "list(A).size() -> int"], (list: ListValue) => BigInt(list.size))
  .add(["size(map(A, B)) -> int", "map(A, B).size() -> int"], (map: MapValue) => BigInt(map.size));

function countCodePoints(text: string): number {
  let count = text.length;
  for (let at = 0; at < text.length; at++) {
    const code = text.charCodeAt(at);
    if (code >= 0xd800 && code < 0xdc00) count--;
  }
  return count;
}

const identityConversion = (value: Value) => value;
const decimal = /^[+-]?\d+$/;
const utf8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

function truncateToBigInt(value: number): bigint | undefined {
  return Number.isFinite(value) ? BigInt(Math.trunc(value)) : undefined;
}

const conversions = new Library()
  .add("type(A) -> type(A)", (value: Value) => new TypeValue(typeName(value)))
  .add("dyn(A) -> dyn", identityConversion)
  .add("bool(bool) -> bool", identityConversion)
  .add("bool(string) -> bool", (text: string) =>
    /^(1|t|T|true|TRUE|True)$/.test(text)
      ? true
      : /^(0|f|F|false|FALSE|False)$/.test(text)
        ? false
        : conversionError("string", "bool"),
  )
  .add("int(int) -> int", identityConversion)
  .add("int(uint) -> int", ({ value }: Uint) => checkedInt(value))
  .add("int(double) -> int", (value: number) => {
    const integer = truncateToBigInt(value);
    // Like cel-go, also reject a double that equals the smallest or largest int64, because doubles of that size are
    // imprecise.
    return integer === undefined || !fitsInt(integer) || Math.abs(value) >= 2 ** 63 ? intOverflow : integer;
  })
  .add("int(string) -> int", (text: string) => {
    if (!decimal.test(text) || text.length > 30 || !fitsInt(BigInt(text))) return conversionError("string", "int");
    return BigInt(text);
  })
  .add("int(timestamp) -> int", ({ nanos }: Timestamp) => floorSeconds(nanos))
  .add("int(duration) -> int", ({ nanos }: Duration) => nanos)
  .add("uint(uint) -> uint", identityConversion)
  .add("uint(int) -> uint", (value: bigint) => checkedUint(value))
  .add("uint(double) -> uint", (value: number) => {
    const integer = truncateToBigInt(value);
    return integer === undefined || value < 0 ? uintOverflow : checkedUint(integer);
  })
  .add("uint(string) -> uint", (text: string) => {
    if (!/^\d{1,30}$/.test(text) || BigInt(text) > maxUint) return conversionError("string", "uint");
    return new Uint(BigInt(text));
  })
  .add("double(double) -> double", identityConversion)
  .add("double(int) -> double", Number)
  .add("double(uint) -> double", ({ value }: Uint) => Number(value))
  .add("double(string) -> double", (text: string) => parseDouble(text) ?? conversionError("string", "double"))
  .add("bytes(bytes) -> bytes", identityConversion)
  .add(
    "bytes(string) -> bytes",
    (text: string) => new TextEncoder().encode(text),
    traversalCost(0, 0.1, ([text = unknownSize]) => ({ min: text.min, max: text.max * 4 })),
  )
  .add("string(string) -> string", identityConversion)
  .add("string(bool) -> string", String)
  .add("string(int) -> string", String)
  .add("string(uint) -> string", ({ value }: Uint) => String(value))
  .add("string(double) -> string", formatGoFloat)
  .add("string(timestamp) -> string", timestampText)
  .add("string(duration) -> string", durationText)
  .add(
    "string(bytes) -> string",
    (data: Uint8Array) => {
      try {
        return utf8.decode(data);
      } catch (error) {
        if (error instanceof TypeError) return new CelError("invalid UTF-8 in bytes, cannot convert to string");
        throw error;
      }
    },
    traversalCost(0, 0.1, ([data = unknownSize]) => ({ min: Math.floor(data.min / 4), max: data.max })),
  )
  .add("timestamp(timestamp) -> timestamp", identityConversion)
  .add("timestamp(int) -> timestamp", (seconds: bigint) => timestampOf(seconds * 1_000_000_000n))
  .add(
    "timestamp(string) -> timestamp",
    (text: string) => parseTimestamp(text) ?? conversionError("string", "timestamp"),
  )
  .add("duration(duration) -> duration", identityConversion)
  .add("duration(int) -> duration", (nanos: bigint) => durationOf(nanos))
  .add("duration(string) -> duration", (text: string) => parseDuration(text) ?? conversionError("string", "duration"));

const stringFunctions = new Library()
  .add(
    "string.contains(string) -> bool",
    (whole: string, part: string, meter: WorkCounter) => {
      meter.addWork(whole.length / 16);
      return whole.includes(part);
    },
    {
      estimate: ([whole = unknownSize, part = unknownSize]) => ({ cost: times(scaled(whole, 0.1), scaled(part, 0.1)) }),
      actual: ([whole, part]) => Math.ceil(String(whole).length * 0.1) * Math.ceil(String(part).length * 0.1),
    },
  )
  .add("string.startsWith(string) -> bool", (whole: string, part: string) => whole.startsWith(part), affixCost())
  .add("string.endsWith(string) -> bool", (whole: string, part: string) => whole.endsWith(part), affixCost());

/**
 * The cost of startsWith and endsWith. As in cel-go, the estimate depends on the length of the prefix or suffix, but
 * the actual cost depends on the length of the whole string.
 */
function affixCost(): CostRule {
  return { estimate: traversalCost(1).estimate, actual: traversalCost(0).actual };
}

const timeFunctions = new Library();
const dayOfYear = (date: Date) => Math.floor((date.getTime() - new Date(date).setUTCMonth(0, 1)) / 86_400_000);
const timestampGetters: readonly [string, (date: Date) => number][] = [
  ["getFullYear", (date) => date.getUTCFullYear()],
  ["getMonth", (date) => date.getUTCMonth()],
  ["getDayOfYear", dayOfYear],
  ["getDayOfMonth", (date) => date.getUTCDate() - 1],
  ["getDate", (date) => date.getUTCDate()],
  ["getDayOfWeek", (date) => date.getUTCDay()],
  ["getHours", (date) => date.getUTCHours()],
  ["getMinutes", (date) => date.getUTCMinutes()],
  ["getSeconds", (date) => date.getUTCSeconds()],
  ["getMilliseconds", (date) => date.getUTCMilliseconds()],
];
for (const [name, readField] of timestampGetters) {
  timeFunctions.add(`timestamp.${name}() -> int`, (time: Timestamp) => {
    // The empty zone means UTC.
    const date = localTimeIn(time, "");
    return date instanceof CelError ? date : BigInt(readField(date));
  });
  timeFunctions.add(`timestamp.${name}(string) -> int`, (time: Timestamp, zone: string, meter: WorkCounter) => {
    meter.addWork(5_000);
    const date = localTimeIn(time, zone);
    return date instanceof CelError ? date : BigInt(readField(date));
  });
}
for (const [name, unit] of [
  ["getHours", 3_600_000_000_000n],
  ["getMinutes", 60_000_000_000n],
  ["getSeconds", 1_000_000_000n],
  ["getMilliseconds", 1_000_000n],
] as const)
  timeFunctions.add(`duration.${name}() -> int`, ({ nanos }: Duration) => nanos / unit);

/** CEL's standard library: operators, conversions, and string and time functions. */
export const standardLibraries: readonly Library[] = [
  logic,
  arithmetic,
  ordering,
  collections,
  conversions,
  stringFunctions,
  timeFunctions,
];
