import { MalformedMessage, WireReader, WireWriter, wireType } from "./wire.ts";

/**
 * A protobuf message type, defined by a table of fields. The wire format, the JSON form and the TypeScript type are
 * derived from that table. An absent field decodes to its proto3 default, but an absent message or oneof member decodes
 * to undefined.
 */
export interface Message<T = unknown, Input = unknown> {
  readonly name: string;
  readonly fields: Readonly<Record<string, Field>>;
  /**
   * Decodes a message, or throws MalformedMessage. Fields of type bytes share memory with the input buffer, so copy
   * them before you store them.
   */
  decode(bytes: Uint8Array): T;
  encode(value: Input): Uint8Array;
  /** Encodes with gRPC's prefix: a zero compression flag and a four-byte big-endian length. */
  encodeFrame(value: Input): Uint8Array;
  /** The low-level reader and writer, used when this message is nested in another. */
  readonly codec: Codec;
}

interface Codec {
  /** Reads up to `reader.end`. */
  read(reader: WireReader): unknown;
  write(writer: WireWriter, value: unknown): void;
}

export type FieldType =
  | { readonly type: "bytes" | "string" | "bool" | "uint32" }
  /**
   * If `isBigInt` is true, the value is decoded as a bigint, which 64-bit IDs need. Otherwise it is decoded as a
   * number, which is enough for counts and revisions.
   */
  | { readonly type: "int64" | "uint64"; readonly isBigInt: boolean }
  | { readonly type: "enum"; readonly name: string; readonly names: readonly string[] }
  | { readonly type: "message"; readonly message: () => Message };

/** A field definition. `Value` is the decoded type, and `Input` is the type that the encoder accepts. */
export interface Field<Value = unknown, Input = unknown> {
  readonly number: number;
  /** The name in the .proto file. Defaults to the property name in snake_case. */
  readonly protoName?: string;
  /** The type of the field's value. */
  readonly valueType: FieldType;
  readonly repeated: boolean;
  readonly inOneof: boolean;
  /** Phantom properties that carry the field's types. They are never set at runtime. */
  readonly value?: Value;
  readonly input?: Input;
}

type FieldsOf<F> = Readonly<Record<keyof F & string, Field>>;
type ValueOf<F> = F extends Field<infer Value, unknown> ? Value : never;
type InputOf<F> = F extends Field<unknown, infer Input> ? Input : never;

/** The type of a decoded message. */
export type Decoded<M> = M extends Message<infer T, never> ? T : never;
/** The type that a message's encoder accepts. Omitted fields have their default value. */
export type Encodable<M> = M extends Message<unknown, infer Input> ? Input : never;

const singular = { repeated: false, inOneof: false };
const numberAndName = (number: number, protoName: string | undefined) =>
  protoName === undefined ? { number } : { number, protoName };

export function bytes(number: number): Field<Uint8Array, Uint8Array> {
  return { number, valueType: { type: "bytes" }, ...singular };
}
export function string(number: number, protoName?: string): Field<string, string> {
  return { ...numberAndName(number, protoName), valueType: { type: "string" }, ...singular };
}
export function bool(number: number, protoName?: string): Field<boolean, boolean> {
  return { ...numberAndName(number, protoName), valueType: { type: "bool" }, ...singular };
}
export function uint32(number: number): Field<number, number> {
  return { number, valueType: { type: "uint32" }, ...singular };
}
/** An int64 as a number, for counts and revisions. */
export function int64(number: number, protoName?: string): Field<number, number> {
  return { ...numberAndName(number, protoName), valueType: { type: "int64", isBigInt: false }, ...singular };
}
export function uint64(number: number, protoName?: string): Field<number, number> {
  return { ...numberAndName(number, protoName), valueType: { type: "uint64", isBigInt: false }, ...singular };
}
/** An int64 as a bigint, for lease IDs. */
export function bigInt64(number: number, protoName?: string): Field<bigint, bigint> {
  return { ...numberAndName(number, protoName), valueType: { type: "int64", isBigInt: true }, ...singular };
}
/** A uint64 as a bigint, for member and cluster IDs. */
export function bigUint64(number: number, protoName?: string): Field<bigint, bigint> {
  return { ...numberAndName(number, protoName), valueType: { type: "uint64", isBigInt: true }, ...singular };
}
/** An enum field. `names` lists the enum's values in numeric order, starting at 0. */
export function enumeration<Name extends string>(
  number: number,
  { name, names }: { readonly name: string; readonly names: readonly Name[] },
): Field<Name, Name> {
  return { number, valueType: { type: "enum", name, names }, ...singular };
}
export function nested<T, Input>(
  number: number,
  message: Message<T, Input> | (() => Message<T, Input>),
): Field<T | undefined, Input | undefined> {
  const getMessage = typeof message === "function" ? message : () => message;
  return { number, valueType: { type: "message", message: getMessage }, ...singular };
}
export function repeated<T, Input>(
  number: number,
  message: Message<T, Input> | (() => Message<T, Input>),
): Field<readonly T[], readonly Input[]> {
  const getMessage = typeof message === "function" ? message : () => message;
  return { number, valueType: { type: "message", message: getMessage }, repeated: true, inOneof: false };
}
/** Turns a scalar field into a repeated field. */
export function repeatedScalar<T>(field: Field<T, T>): Field<readonly T[], readonly T[]> {
  const { number, valueType, protoName } = field;
  return { ...numberAndName(number, protoName), valueType, repeated: true, inOneof: false };
}
/**
 * Marks a field as a member of a oneof. If the field is absent, it decodes to undefined instead of its default value.
 */
export function oneof<T, Input>(field: Field<T, Input>): Field<T | undefined, Input | undefined> {
  const { number, valueType, protoName } = field;
  return { ...numberAndName(number, protoName), valueType, repeated: false, inOneof: true };
}

const noBytes = new Uint8Array(0);
const noItems: readonly unknown[] = Object.freeze([]);
/** The maximum message nesting depth, which is protobuf's usual limit. It bounds nested etcd transactions. */
const maxDepth = 100;

/** The writer that all messages share. Sharing is safe because encoding is synchronous and not re-entrant. */
const sharedWriter = new WireWriter();

/**
 * A hand-written, faster encoder for a message that appears many times per response. It must write the fields in
 * reverse order (using `fieldWriters`), because WireWriter writes backwards.
 */
export type CustomWriter = (writer: WireWriter, value: Readonly<Record<string, unknown>>) => void;

export function message<F extends FieldsOf<F>>(
  name: string,
  fields: F,
  customWriter?: CustomWriter,
): Message<{ readonly [K in keyof F]: ValueOf<F[K]> }, { readonly [K in keyof F]?: InputOf<F[K]> | undefined }>;
export function message(name: string, fields: Readonly<Record<string, Field>>, customWriter?: CustomWriter): Message {
  const codec = tableCodec(name, fields, customWriter);
  const encode = (isFramed: boolean, value: unknown): Uint8Array => {
    try {
      codec.write(sharedWriter, value);
    } catch (error) {
      sharedWriter.reset();
      throw error;
    }
    if (isFramed) {
      sharedWriter.u32BigEndian(sharedWriter.length);
      sharedWriter.u8(0);
    }
    return sharedWriter.take();
  };
  return {
    name,
    fields,
    codec,
    decode: (bytes) => codec.read(new WireReader(bytes)),
    encode: (value) => encode(false, value),
    encodeFrame: (value) => encode(true, value),
  };
}

/**
 * Helpers for a CustomWriter. Each writes a field and its tag, unless the value is absent or the default. They support
 * only field numbers 1 to 15.
 */
export const fieldWriters = {
  bytes(writer: WireWriter, number: number, value: unknown): void {
    if (value === undefined) return;
    if (!(value instanceof Uint8Array)) throw typeMismatchError("bytes", value);
    if (value.length === 0) return;
    writer.raw(value);
    writer.varint(value.length);
    writer.u8(number * 8 + wireType.lengthDelimited);
  },
  int64(writer: WireWriter, number: number, value: unknown): void {
    if (value === undefined || value === 0) return;
    if (typeof value !== "number") throw typeMismatchError("int64", value);
    writer.varint(value);
    writer.u8(number * 8 + wireType.varint);
  },
  bigInt64(writer: WireWriter, number: number, value: unknown): void {
    if (value === undefined || value === 0n) return;
    if (typeof value !== "bigint") throw typeMismatchError("int64", value);
    writer.bigVarint(value);
    writer.u8(number * 8 + wireType.varint);
  },
} as const;

/** Reads and writes one kind of value. `write` does not write the tag. */
interface ValueCodec {
  readonly wire: number;
  read(reader: WireReader): unknown;
  write(writer: WireWriter, value: unknown): void;
  isDefault(value: unknown): boolean;
  /** The value that an absent field decodes to. */
  readonly defaultValue: unknown;
}

function isObject(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === "object" && value !== null;
}

function typeMismatchError(expectedType: string, value: unknown): TypeError {
  return new TypeError(`Cannot encode ${typeof value} ${String(value)} as ${expectedType}`);
}

function codecOf(valueType: FieldType): ValueCodec {
  switch (valueType.type) {
    case "bytes":
      return {
        wire: wireType.lengthDelimited,
        defaultValue: noBytes,
        read: (reader) => reader.lengthDelimited(),
        isDefault: (value) => value instanceof Uint8Array && value.length === 0,
        write(writer, value) {
          if (!(value instanceof Uint8Array)) throw typeMismatchError("bytes", value);
          writer.raw(value);
          writer.varint(value.length);
        },
      };
    case "string":
      return {
        wire: wireType.lengthDelimited,
        defaultValue: "",
        read: (reader) => reader.text(),
        isDefault: (value) => value === "",
        write(writer, value) {
          if (typeof value !== "string") throw typeMismatchError("string", value);
          const startLength = writer.length;
          writer.text(value);
          writer.varint(writer.length - startLength);
        },
      };
    case "bool":
      return {
        wire: wireType.varint,
        defaultValue: false,
        read: (reader) => reader.uint64() !== 0,
        isDefault: (value) => value === false,
        write(writer, value) {
          if (typeof value !== "boolean") throw typeMismatchError("bool", value);
          writer.u8(value ? 1 : 0);
        },
      };
    case "enum":
      return enumCodec(valueType.name, valueType.names);
    case "message":
      return messageCodec(valueType.message);
    case "uint32":
      return numberCodec("uint32", (reader) => reader.uint64() % 0x1_0000_0000);
    case "int64":
      if (valueType.isBigInt) return bigintCodec("int64", (reader) => reader.bigInt64());
      return numberCodec("int64", (reader) => reader.int64());
    case "uint64":
      if (valueType.isBigInt) return bigintCodec("uint64", (reader) => reader.bigUint64());
      return numberCodec("uint64", (reader) => reader.uint64());
  }
}

function numberCodec(type: string, read: (reader: WireReader) => number): ValueCodec {
  return {
    wire: wireType.varint,
    defaultValue: 0,
    read,
    isDefault: (value) => value === 0,
    write(writer, value) {
      if (typeof value !== "number") throw typeMismatchError(type, value);
      writer.varint(value);
    },
  };
}

function bigintCodec(type: string, read: (reader: WireReader) => bigint): ValueCodec {
  // Cache the last encoded value. Every etcd response header repeats the same cluster and member IDs, and without the
  // cache, bigint arithmetic would take most of the header's encoding time.
  let lastValue = 0n;
  let lastBytes: Uint8Array = noBytes;
  return {
    wire: wireType.varint,
    defaultValue: 0n,
    read,
    isDefault: (value) => value === 0n,
    write(writer, value) {
      if (typeof value !== "bigint") throw typeMismatchError(type, value);
      if (value === lastValue && lastBytes.length > 0) {
        writer.raw(lastBytes);
        return;
      }
      const startLength = writer.length;
      writer.bigVarint(value);
      lastValue = value;
      lastBytes = writer.bytes.slice(writer.at, writer.at + writer.length - startLength);
    },
  };
}

function enumCodec(name: string, names: readonly string[]): ValueCodec {
  return {
    wire: wireType.varint,
    defaultValue: names[0],
    read(reader) {
      const number = reader.int64();
      const value = names[number];
      if (value === undefined) throw new MalformedMessage(`${name} ${number} is not known`);
      return value;
    },
    isDefault: (value) => value === names[0],
    write(writer, value) {
      const number = typeof value === "string" ? names.indexOf(value) : -1;
      if (number < 0) throw typeMismatchError(name, value);
      writer.varint(number);
    },
  };
}

function messageCodec(message: () => Message): ValueCodec {
  return {
    wire: wireType.lengthDelimited,
    defaultValue: undefined,
    read(reader) {
      const { end } = reader;
      reader.end = reader.readValueEndOffset();
      if (++reader.depth > maxDepth) throw new MalformedMessage(`A message is nested deeper than ${maxDepth}`);
      const value = message().codec.read(reader);
      reader.depth--;
      reader.end = end;
      return value;
    },
    isDefault: () => false,
    write(writer, value) {
      const startLength = writer.length;
      message().codec.write(writer, value);
      writer.varint(writer.length - startLength);
    },
  };
}

function tableCodec(name: string, fields: Readonly<Record<string, Field>>, customWriter?: CustomWriter): Codec {
  const entries = Object.entries(fields)
    .map(([propertyName, field]) => {
      const valueCodec = codecOf(field.valueType);
      return { propertyName, field, valueCodec, tag: field.number * 8 + valueCodec.wire };
    })
    .sort((a, b) => a.field.number - b.field.number);
  const defaults: Record<string, unknown> = {};
  for (const { propertyName, field, valueCodec } of entries)
    defaults[propertyName] = field.repeated ? noItems : field.inOneof ? undefined : valueCodec.defaultValue;
  const byNumber: ((typeof entries)[number] | undefined)[] = [];
  for (const entry of entries) byNumber[entry.field.number] = entry;
  // WireWriter writes backwards, so the fields are written in reverse order.
  const writers = [...entries].reverse().map(({ propertyName, field, valueCodec, tag }) => ({
    propertyName,
    write: fieldWriter(field, valueCodec, tag),
  }));

  return {
    read(reader) {
      const object: Record<string, unknown> = { ...defaults };
      while (reader.at < reader.end) {
        const tag = reader.uint64();
        const number = Math.floor(tag / 8);
        const wire = tag % 8;
        const entry = byNumber[number];
        if (entry === undefined) {
          if (number === 0) throw new MalformedMessage(`${name} has a field 0 at byte ${reader.at}`);
          reader.skip(wire);
        } else if (!entry.field.repeated) {
          if (wire !== entry.valueCodec.wire) throw wrongWireTypeError(name, entry.propertyName, wire);
          object[entry.propertyName] = entry.valueCodec.read(reader);
        } else {
          const existingItems = object[entry.propertyName];
          const items: unknown[] = Array.isArray(existingItems) && existingItems !== noItems ? existingItems : [];
          object[entry.propertyName] = items;
          if (wire === entry.valueCodec.wire) items.push(entry.valueCodec.read(reader));
          else if (wire === wireType.lengthDelimited) {
            // A packed repeated field.
            const end = reader.readValueEndOffset();
            while (reader.at < end) items.push(entry.valueCodec.read(reader));
          } else throw wrongWireTypeError(name, entry.propertyName, wire);
        }
      }
      return object;
    },
    write(writer, value) {
      if (!isObject(value)) throw typeMismatchError(name, value);
      if (customWriter !== undefined) return customWriter(writer, value);
      for (let at = 0; at < writers.length; at++) {
        const { propertyName, write } = writers[at] ?? noopWriter;
        const fieldValue = value[propertyName];
        if (fieldValue !== undefined) write(writer, fieldValue);
      }
    },
  };
}

const noopWriter = { propertyName: "", write: () => undefined };

/**
 * Returns a function that writes a field and its tag, omitting default values. Common types get a specialized function
 * for speed.
 */
function fieldWriter(
  { valueType, repeated, inOneof, number }: Field,
  codec: ValueCodec,
  tag: number,
): (writer: WireWriter, fieldValue: unknown) => void {
  if (repeated) return (writer, fieldValue) => writeItems(writer, fieldValue, codec, tag, number);
  if (tag < 0x80 && valueType.type === "bytes")
    return (writer, fieldValue) => {
      if (!(fieldValue instanceof Uint8Array)) throw typeMismatchError("bytes", fieldValue);
      if (fieldValue.length === 0 && !inOneof) return;
      writer.raw(fieldValue);
      writer.varint(fieldValue.length);
      writer.u8(tag);
    };
  if (tag < 0x80 && (valueType.type === "int64" || valueType.type === "uint64") && !valueType.isBigInt)
    return (writer, fieldValue) => {
      if (typeof fieldValue !== "number") throw typeMismatchError(valueType.type, fieldValue);
      if (fieldValue === 0 && !inOneof) return;
      writer.varint(fieldValue);
      writer.u8(tag);
    };
  return (writer, fieldValue) => {
    if (!inOneof && codec.isDefault(fieldValue)) return;
    codec.write(writer, fieldValue);
    writer.varint(tag);
  };
}

function writeItems(writer: WireWriter, fieldValue: unknown, codec: ValueCodec, tag: number, number: number): void {
  if (!Array.isArray(fieldValue)) throw typeMismatchError("repeated field", fieldValue);
  if (fieldValue.length === 0) return;
  const packed = codec.wire === wireType.varint;
  const startLength = writer.length;
  for (let at = fieldValue.length - 1; at >= 0; at--) {
    codec.write(writer, fieldValue[at]);
    if (!packed) writer.varint(tag);
  }
  if (!packed) return;
  writer.varint(writer.length - startLength);
  writer.varint(number * 8 + wireType.lengthDelimited);
}

function wrongWireTypeError(name: string, propertyName: string, wire: number): MalformedMessage {
  return new MalformedMessage(`${name}.${propertyName} has the wrong wire type ${wire}`);
}

/** A field's name in the .proto file and in JSON. */
export function protoNameOf(propertyName: string, field: Field): string {
  return field.protoName ?? propertyName.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
}
