/** The JSON encoding of etcd's gateway: the proto3 mapping, with the field names of the .proto files. */
import { Buffer } from "node:buffer";
import { type Field, type FieldType, type Message, protoNameOf } from "../../../protocols/protobuf/schema.ts";

/** A JSON request that does not match its message type. The error message names the field and the expected value. */
export class MalformedJson extends Error {
  override readonly name = "MalformedJson";
}

type JsonObject = Readonly<Record<string, unknown>>;

function isJsonObject(value: unknown): value is JsonObject {
  return typeof value === "object" && value !== null && !Array.isArray(value) && !(value instanceof Uint8Array);
}

/**
 * Converts a message to JSON. Omits default values, and encodes 64-bit integers as strings, bytes as base64 and enums
 * by name.
 */
export function toJson(message: Message, value: unknown): JsonObject {
  const jsonObject: Record<string, unknown> = {};
  if (!isJsonObject(value)) throw new TypeError(`Cannot write ${typeof value} as ${message.name}`);
  for (const [member, field] of Object.entries(message.fields)) {
    const json = fieldToJson(field, value[member]);
    if (json !== undefined) jsonObject[protoNameOf(member, field)] = json;
  }
  return jsonObject;
}

function fieldToJson({ valueType, repeated, inOneof }: Field, value: unknown): unknown {
  if (value === undefined) return undefined;
  if (repeated)
    return Array.isArray(value) && value.length > 0 ? value.map((item) => valueToJson(valueType, item)) : undefined;
  return inOneof || !isDefault(valueType, value) ? valueToJson(valueType, value) : undefined;
}

function isDefault(valueType: FieldType, value: unknown): boolean {
  if (valueType.type === "enum") return value === valueType.names[0];
  if (value instanceof Uint8Array) return value.length === 0;
  return value === 0 || value === 0n || value === false || value === "";
}

function valueToJson(valueType: FieldType, value: unknown): unknown {
  if (valueType.type === "message") return toJson(valueType.message(), value);
  if (value instanceof Uint8Array) return Buffer.from(value.buffer, value.byteOffset, value.length).toString("base64");
  return valueType.type === "int64" || valueType.type === "uint64" ? String(value) : value;
}

/**
 * Parses a message from JSON. Accepts field names as in the .proto files or in lowerCamelCase, enums by name or number,
 * and 64-bit integers with or without quotes.
 */
export function fromJson(message: Message, json: unknown, path = ""): JsonObject {
  if (!isJsonObject(json)) throw new MalformedJson(`${path || message.name} must be an object`);
  const value: Record<string, unknown> = {};
  for (const [name, item] of Object.entries(json)) {
    const entry = fieldsByName(message).get(name);
    if (entry === undefined) throw new MalformedJson(`unknown field "${name}" in ${message.name}`);
    if (item === null) continue;
    const fieldPath = path === "" ? name : `${path}.${name}`;
    value[entry.member] = fieldFromJson(entry.field, item, fieldPath);
  }
  return value;
}

const fieldsByNameCache = new WeakMap<
  Message,
  ReadonlyMap<string, { readonly member: string; readonly field: Field }>
>();

function fieldsByName(message: Message) {
  const cached = fieldsByNameCache.get(message);
  if (cached !== undefined) return cached;
  const byName = new Map<string, { readonly member: string; readonly field: Field }>();
  for (const [member, field] of Object.entries(message.fields)) {
    const name = protoNameOf(member, field);
    for (const spelling of [name, name.replace(/_([a-z])/g, (_, letter: string) => letter.toUpperCase())])
      byName.set(spelling, { member, field });
  }
  fieldsByNameCache.set(message, byName);
  return byName;
}

function fieldFromJson({ valueType, repeated }: Field, json: unknown, path: string): unknown {
  if (!repeated) return valueFromJson(valueType, json, path);
  if (!Array.isArray(json)) throw new MalformedJson(`${path} must be a list`);
  return json.map((item: unknown, at) => valueFromJson(valueType, item, `${path}[${at}]`));
}

function valueFromJson(valueType: FieldType, json: unknown, path: string): unknown {
  switch (valueType.type) {
    case "message":
      return fromJson(valueType.message(), json, path);
    case "bytes":
      return bytesFromJson(json, path);
    case "string":
      if (typeof json === "string") return json;
      throw new MalformedJson(`${path} must be a string`);
    case "bool":
      if (typeof json === "boolean") return json;
      throw new MalformedJson(`${path} must be true or false`);
    case "enum": {
      const name = typeof json === "number" ? valueType.names[json] : json;
      if (typeof name === "string" && valueType.names.includes(name)) return name;
      throw new MalformedJson(`${path} must be one of ${valueType.names.join(", ")}, or its number`);
    }
    case "uint32":
      return Number(integerFromJson(json, path, 0n, 0xffff_ffffn));
    case "int64":
    case "uint64": {
      const unsigned = valueType.type === "uint64";
      const value = integerFromJson(json, path, unsigned ? 0n : -(2n ** 63n), 2n ** (unsigned ? 64n : 63n) - 1n);
      if (valueType.isBigInt) return value;
      // Clamping is safe, because real revisions and counts never get this large.
      const limit = BigInt(Number.MAX_SAFE_INTEGER);
      return Number(value > limit ? limit : value < -limit ? -limit : value);
    }
  }
}

const base64Pattern = /^[A-Za-z0-9+/_-]*={0,2}$/;

function bytesFromJson(json: unknown, path: string): Uint8Array {
  if (typeof json !== "string" || !base64Pattern.test(json))
    throw new MalformedJson(`${path} must be base64-encoded bytes`);
  return Buffer.from(json, "base64");
}

function integerFromJson(json: unknown, path: string, min: bigint, max: bigint): bigint {
  if (typeof json === "number" && !Number.isSafeInteger(json))
    throw new MalformedJson(`${path} must be an integer, quoted if it is larger than 2^53`);
  if (typeof json !== "number" && !(typeof json === "string" && /^-?\d{1,20}$/.test(json)))
    throw new MalformedJson(`${path} must be an integer`);
  const value = BigInt(json);
  if (value < min || value > max) throw new MalformedJson(`${path} must be from ${min} to ${max}`);
  return value;
}
