import { narrowInteger } from "../lib/json/text.ts";
import { durationText, parseDuration, parseTimestamp, timestampText } from "./time.ts";
import { dyn, type ListType, type ObjectType, type Type } from "./types.ts";
import {
  CelError,
  Duration,
  ListValue,
  MapValue,
  noSuchOverload,
  ObjectValue,
  Optional,
  Timestamp,
  TypeValue,
  Uint,
  type Value,
} from "./values.ts";

/**
 * Converts JSON to a CEL value of the declared type. If the type is `dyn`, whole numbers become CEL ints rather than
 * doubles. Lists and objects are lazy views that never modify the underlying data.
 */
export function fromJson(data: unknown, type: Type = dyn): Value {
  if (data === null || data === undefined) return null;
  switch (typeof data) {
    case "boolean":
      return data;
    case "bigint":
      return type.kind === "double" ? Number(data) : data;
    case "number":
      if (type.kind === "double") return data;
      return Number.isInteger(data) ? BigInt(data) : data;
    case "string":
      return fromText(data, type);
    case "object":
      if (Array.isArray(data)) return new JsonList(data, type.kind === "list" ? type : anyList);
      // Safe cast: JSON that is neither null nor a list is an object.
      return new JsonMap(data as Readonly<Record<string, unknown>>, type);
    default:
      return new CelError(`unsupported value of type ${typeof data}`);
  }
}

function fromText(text: string, { kind }: Type): Value {
  switch (kind) {
    case "timestamp":
      return (
        parseTimestamp(/^\d{4}-\d\d-\d\d$/.test(text) ? `${text}T00:00:00Z` : text) ??
        new CelError(`Invalid date format ${text}`)
      );
    case "duration":
      return parseDuration(text) ?? new CelError(`Invalid duration format ${text}`);
    case "bytes":
      try {
        return Uint8Array.from(atob(text), (char) => char.charCodeAt(0));
      } catch (error) {
        return new CelError(`Invalid byte format ${text}: ${error instanceof Error ? error.message : ""}`);
      }
    default:
      return text;
  }
}

const anyList: ListType = { kind: "list", item: dyn };

class JsonList extends ListValue {
  readonly #items: readonly unknown[];
  readonly #type: ListType;
  constructor(items: readonly unknown[], type: ListType) {
    super();
    this.#items = items;
    this.#type = type;
  }
  get size(): number {
    return this.#items.length;
  }
  at(index: number): Value {
    return fromJson(this.#items[index], this.#type.item);
  }
  /** The list's merge strategy, from x-kubernetes-list-type. */
  override get mergeStrategy(): ListType["merge"] {
    return this.#type.merge;
  }
}

/** A view of a JSON object. Depending on the declared type, it acts as a CEL object with fixed fields, or as a map. */
class JsonMap extends MapValue {
  override readonly typeName: string;
  readonly #data: Readonly<Record<string, unknown>>;
  readonly #objectType: ObjectType | undefined;
  readonly #valueType: Type;
  #size: number | undefined;

  constructor(data: Readonly<Record<string, unknown>>, type: Type) {
    super();
    this.#data = data;
    this.#objectType = type.kind === "object" ? type : undefined;
    this.#valueType = type.kind === "map" ? type.value : dyn;
    this.typeName = this.#objectType?.name ?? "map";
  }

  get size(): number {
    this.#size ??= this.#objectType === undefined ? Object.keys(this.#data).length : [...this.keys()].length;
    return this.#size;
  }

  get(key: Value): Value | undefined {
    if (typeof key !== "string") return undefined;
    const field = this.#objectType?.fields.get(key);
    if (this.#objectType !== undefined && field === undefined) return undefined;
    const name = field?.jsonName ?? key;
    if (!Object.hasOwn(this.#data, name)) return undefined;
    const data = this.#data[name];
    return data === undefined ? undefined : fromJson(data, field?.type ?? this.#valueType);
  }

  *keys(): Iterable<Value> {
    if (this.#objectType === undefined) {
      for (const key of Object.keys(this.#data)) if (this.#data[key] !== undefined) yield key;
    } else {
      for (const [name, { jsonName }] of this.#objectType.fields)
        if (Object.hasOwn(this.#data, jsonName) && this.#data[jsonName] !== undefined) yield name;
    }
  }
}

/**
 * The maximum number of values that `toJson` outputs. A list can contain the same nested list many times, so a value
 * that is small in memory can expand to huge JSON.
 */
const maxValues = 1_000_000;

/**
 * Converts a value to JSON. Returns a CelError for a uint beyond int64, a map with non-string keys, or more than a
 * million values. Values of library types, such as quantities and URLs, become strings.
 */
export function toJson(value: Value): unknown {
  let valueCount = 0;
  const visit = (value: Value): unknown => {
    if (++valueCount > maxValues) return new CelError("the value is too large for JSON");
    if (value === null || typeof value === "boolean" || typeof value === "string") return value;
    if (value instanceof CelError) return value;
    if (typeof value === "number") return Number.isFinite(value) ? value : new CelError(`${value} has no JSON form`);
    if (typeof value === "bigint" || value instanceof Uint) return toJsonInteger(value);
    if (value instanceof Uint8Array) return btoa(Array.from(value, (byte) => String.fromCharCode(byte)).join(""));
    if (value instanceof Timestamp) return timestampText(value);
    if (value instanceof Duration) return durationText(value);
    if (value instanceof Optional) return value.value === undefined ? null : visit(value.value);
    if (value instanceof ListValue) return visitList(value);
    if (value instanceof MapValue) return visitMap(value);
    if (value instanceof ObjectValue) return String(value);
    return value instanceof TypeValue ? value.name : noSuchOverload;
  };
  const visitList = (value: ListValue): unknown => {
    const items: unknown[] = [];
    for (let at = 0; at < value.size; at++) {
      const item = visit(value.at(at));
      if (item instanceof CelError) return item;
      items.push(item);
    }
    return items;
  };
  const visitMap = (value: MapValue): unknown => {
    const entries: [string, unknown][] = [];
    for (const key of value.keys()) {
      if (typeof key !== "string") return new CelError("the keys of a JSON object must be strings");
      const item = visit(value.get(key) ?? null);
      if (item instanceof CelError) return item;
      entries.push([key, item]);
    }
    return Object.fromEntries(entries);
  };
  return visit(value);
}

function toJsonInteger(value: bigint | Uint): number | bigint | CelError {
  const narrowed = narrowInteger(typeof value === "bigint" ? value : value.value);
  if (typeof narrowed === "bigint" || Number.isSafeInteger(narrowed)) return narrowed;
  return new CelError(`integer ${narrowed} is too large for JSON`);
}
