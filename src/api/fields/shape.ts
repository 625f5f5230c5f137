import { type Field, fieldType, type Message, type Type } from "../../kinds/schema.ts";
import { stringifyJson } from "../../lib/json/text.ts";
import { isRecord } from "../../lib/record.ts";
import { type Fields, ownField } from "../registry/object.ts";

/**
 * Describes how server-side apply tracks field ownership within a value: per struct field ("message"), per map key
 * ("map"), per keyed list item ("keyedList"), per set value ("set"), or for the value as a unit ("atomic").
 */
export type Shape =
  | { readonly type: "message"; readonly field: (name: string) => Shape | undefined; readonly schema: Message }
  | { readonly type: "map"; readonly value: () => Shape }
  | {
      readonly type: "keyedList";
      readonly keys: readonly string[];
      readonly item: () => Shape;
      readonly defaults: Fields;
    }
  | { readonly type: "set" }
  | { readonly type: "atomic" }
  /** The value has no schema. An object is treated as a map, and any other value is atomic. */
  | { readonly type: "unknown" };

const atomicShape: Shape = { type: "atomic" };
const unknownShape: Shape = { type: "unknown" };
const setShape: Shape = { type: "set" };

// Shapes are computed on first use and cached.
const shapesByMessage = new WeakMap<Message, Shape>();
const shapesByField = new WeakMap<Field, Shape>();

export function shapeOfMessage(schema: Message): Shape {
  const cached = shapesByMessage.get(schema);
  if (cached) return cached;
  const shape: Shape = {
    type: "message",
    schema,
    field(name) {
      const field = Object.hasOwn(schema.fields, name) ? schema.fields[name] : undefined;
      return field && shapeOfField(field);
    },
  };
  shapesByMessage.set(schema, shape);
  return shape;
}

function shapeOfField(field: Field): Shape {
  const cached = shapesByField.get(field);
  if (cached) return cached;
  const shape = makeShape(fieldType(field), field.options);
  shapesByField.set(field, shape);
  return shape;
}

function makeShape(type: Type, options: Field["options"]): Shape {
  switch (type.type) {
    case "message":
      return type.mapType === "atomic" || options.mapType === "atomic" ? atomicShape : shapeOfMessage(type);
    case "map": {
      if (options.mapType === "atomic") return atomicShape;
      let value: Shape | undefined;
      return { type: "map", value: () => (value ??= makeShape(type.value, {})) };
    }
    case "list": {
      if (options.listType === "set") return setShape;
      const keys = options.listMapKeys ?? [];
      if (options.listType !== "map" || keys.length === 0) return atomicShape;
      const { item } = type;
      let shape: Shape | undefined;
      return {
        type: "keyedList",
        keys: [...keys].sort(),
        item: () => (shape ??= makeShape(item, {})),
        defaults: item.type === "message" ? keyDefaults(item, keys) : {},
      };
    }
    case "any":
      return unknownShape;
    default:
      return atomicShape;
  }
}

/** Returns the default value of each key field. A default is used if a list item omits that field. */
function keyDefaults(item: Message, keys: readonly string[]): Fields {
  const defaults: Fields = {};
  for (const key of keys) {
    const field = item.fields[key];
    if (field === undefined) continue;
    const type = fieldType(field).type;
    // Kubernetes defaults `protocol` to TCP, but the generated schemas do not record that. No other list key has a
    // default.
    const declaredDefault = field.options.default ?? (key === "protocol" ? "TCP" : undefined);
    const zero = type === "string" ? "" : type === "boolean" ? false : 0;
    const value = declaredDefault ?? (field.required ? zero : undefined);
    if (value !== undefined) defaults[key] = value;
  }
  return defaults;
}

type KeyedListShape = Extract<Shape, { type: "keyedList" }>;

/** Thrown if a list item has no valid key. The message matches Kubernetes'. */
export class KeyError extends Error {
  override readonly name = "KeyError";
}

/**
 * Returns a list item's "step" (its path element in FieldsV1), such as `k:{"name":"web"}`. Throws KeyError if the item
 * has no valid key.
 */
export function itemStep(shape: KeyedListShape, item: unknown): string {
  if (!isRecord(item)) throw new KeyError("associative list with keys may not have non-map elements");
  const keys: Fields = {};
  for (const key of shape.keys) {
    const value = ownField(item, key) ?? shape.defaults[key];
    if (value === undefined || value === null)
      throw new KeyError(
        `associative list with keys has an element that omits key field ${JSON.stringify(key)} (and doesn't have default value)`,
      );
    keys[key] = value;
  }
  return `k:${stringifyJson(keys)}`;
}

export function valueStep(value: unknown): string {
  return `v:${stringifyJson(value)}`;
}

export function fieldStep(name: string): string {
  return `f:${name}`;
}

/**
 * Resolves the "unknown" shape from the actual values: it becomes a map if all present values are objects, and atomic
 * otherwise. Other shapes are returned unchanged.
 */
export function resolveShape(shape: Shape, ...values: readonly unknown[]): Shape {
  if (shape.type !== "unknown") return shape;
  return values.every((value) => value === undefined || value === null || isRecord(value))
    ? schemalessMapShape
    : atomicShape;
}

const schemalessMapShape: Shape = { type: "map", value: () => unknownShape };
