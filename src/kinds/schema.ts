/**
 * Field descriptors, which record each field's JSON type, protobuf number and patch strategy. This compact format is
 * used instead of zod, because zod schemas for the 735 Kubernetes definitions took 24 to 44 MB of memory. Type checks,
 * unknown-field detection, protobuf decoding, strategic merge, field ownership, OpenAPI and TypeScript types are all
 * derived from the descriptors.
 */
export type ScalarName =
  | "string"
  | "int32"
  | "int64"
  | "double"
  | "boolean"
  /** base64 in JSON. */
  | "bytes"
  /** resource.Quantity, a string in JSON. A number is accepted and turned into a string. */
  | "quantity"
  | "intOrString"
  /** metav1.Time, an RFC 3339 time with second precision. null is accepted and means absent. */
  | "time"
  | "microTime"
  /** metav1.Duration: "1m30s". */
  | "duration"
  /** metav1.FieldsV1: any JSON object. */
  | "fieldsV1"
  /** runtime.RawExtension: any JSON value, usually an object. */
  | "any"
  /** Any JSON value. Used for apiextensions.JSON, and for fields that accept a schema, a boolean or a list. */
  | "json";

export interface Scalar<Name extends ScalarName = ScalarName> {
  readonly type: Name;
}
export interface ListType<Item extends Type = Type> {
  readonly type: "list";
  readonly item: Item;
}
export interface MapType<Value extends Type = Type> {
  readonly type: "map";
  readonly value: Value;
}
export interface Message<Fields extends FieldMap = FieldMap> {
  readonly type: "message";
  /** The published definition's name, for example "io.k8s.api.core.v1.Container". */
  readonly name: string;
  readonly fields: Fields;
  /** If "atomic", server-side apply treats the whole message as one field. */
  readonly mapType?: "atomic";
}
export type Type = Scalar | ListType | MapType | Message;
export type FieldMap = Readonly<Record<string, Field>>;

export interface FieldOptions {
  /** Strategic merge: the key by which the list's items are merged. "" merges a list of scalars as a set. */
  readonly patchMergeKey?: string;
  readonly patchStrategy?: "merge" | "replace" | "retainKeys" | "merge,retainKeys";
  /**
   * How server-side apply tracks ownership: per item by `listMapKeys` ("map"), per value ("set"), or for the whole list
   * ("atomic").
   */
  readonly listType?: "map" | "set" | "atomic";
  readonly listMapKeys?: readonly string[];
  readonly mapType?: "atomic" | "granular";
  /** The default in the published OpenAPI definition, if it has one. */
  readonly default?: unknown;
  /**
   * Set if the field is behind a feature gate that is off by default, and names that gate. Such a field is decoded and
   * then dropped, as in Kubernetes.
   */
  readonly disabledGate?: string;
}

export interface Field<T extends Type = Type, Required extends boolean = boolean> {
  /** The field's type, or a function that returns it if the type is recursive. */
  readonly of: T | (() => T);
  readonly required: Required;
  /**
   * The protobuf field number, as a path from the enclosing message. The path usually has one element. It is longer for
   * a field of an embedded Go struct, which is inlined in JSON but nested in protobuf: [2, 1] is field 1 inside field
   * 2. The path is empty for fields that are not in the protobuf message, such as apiVersion and kind.
   */
  readonly number: readonly number[];
  readonly options: FieldOptions;
}

export const string: Scalar<"string"> = { type: "string" };
export const int32: Scalar<"int32"> = { type: "int32" };
export const int64: Scalar<"int64"> = { type: "int64" };
export const double: Scalar<"double"> = { type: "double" };
export const boolean: Scalar<"boolean"> = { type: "boolean" };
export const bytes: Scalar<"bytes"> = { type: "bytes" };
export const quantity: Scalar<"quantity"> = { type: "quantity" };
export const intOrString: Scalar<"intOrString"> = { type: "intOrString" };
export const time: Scalar<"time"> = { type: "time" };
export const microTime: Scalar<"microTime"> = { type: "microTime" };
export const duration: Scalar<"duration"> = { type: "duration" };
export const fieldsV1: Scalar<"fieldsV1"> = { type: "fieldsV1" };
export const any: Scalar<"any"> = { type: "any" };
export const json: Scalar<"json"> = { type: "json" };

export function list<Item extends Type>(item: Item): ListType<Item> {
  return { type: "list", item };
}

export function map<Value extends Type>(value: Value): MapType<Value> {
  return { type: "map", value };
}

export function message<Fields extends FieldMap>(
  name: string,
  fields: Fields,
  options?: { readonly mapType?: "atomic" },
): Message<Fields> {
  return { type: "message", name, fields, ...options };
}

const noOptions: FieldOptions = {};

/**
 * Declares a required field with its protobuf field number. If the field is absent, it gets its zero value, as in Go.
 */
export function required<T extends Type>(
  number: number | readonly number[],
  of: T | (() => T),
  options: FieldOptions = noOptions,
): Field<T, true> {
  return { of, required: true, number: typeof number === "number" ? [number] : number, options };
}

export function optional<T extends Type>(
  number: number | readonly number[],
  of: T | (() => T),
  options: FieldOptions = noOptions,
): Field<T, false> {
  return { of, required: false, number: typeof number === "number" ? [number] : number, options };
}

/** Returns a field's type, resolving a lazily declared (recursive) type. */
export function fieldType(field: Field): Type {
  return typeof field.of === "function" ? field.of() : field.of;
}

export type Json = null | boolean | number | string | Json[] | { [key: string]: Json };

interface ScalarTypes {
  string: string;
  int32: number;
  int64: number | bigint;
  double: number;
  boolean: boolean;
  bytes: string;
  quantity: string;
  intOrString: number | string;
  time: string;
  microTime: string;
  duration: string;
  fieldsV1: { [key: string]: Json };
  any: Json;
  json: Json;
}

type FieldValue<F> = F extends Field<infer T, boolean> ? Infer<T> : never;
type RequiredKeys<Fields> = { [K in keyof Fields]: Fields[K] extends Field<Type, true> ? K : never }[keyof Fields];
type OptionalKeys<Fields> = Exclude<keyof Fields, RequiredKeys<Fields>>;

/**
 * The TypeScript type of the JSON values that a descriptor describes. For an optional field, absent and undefined are
 * equivalent.
 */
export type Infer<T> =
  T extends Message<infer Fields>
    ? { -readonly [K in RequiredKeys<Fields>]: FieldValue<Fields[K]> } & {
        -readonly [K in OptionalKeys<Fields>]?: FieldValue<Fields[K]> | undefined;
      }
    : T extends ListType<infer Item>
      ? Infer<Item>[]
      : T extends MapType<infer Value>
        ? { [key: string]: Infer<Value> }
        : T extends Scalar<infer Name>
          ? ScalarTypes[Name]
          : never;

/** The type of shared objects, such as those in a cache, which must not be modified. Tests freeze them. */
export type DeepReadonly<T> = T extends (infer Item)[]
  ? readonly DeepReadonly<Item>[]
  : T extends object
    ? { readonly [K in keyof T]: DeepReadonly<T[K]> }
    : T;
