/**
 * Decodes Kubernetes protobuf request bodies into the equivalent JSON. The field numbers come from each kind's schema.
 */

import { isZero, omitsZero } from "../../../kinds/machinery/omitted_zeroes.ts";
import { type Field, fieldType, type Message, type Scalar, type Type } from "../../../kinds/schema.ts";
import { narrowInteger } from "../../../lib/json/text.ts";
import { isRecord } from "../../../lib/record.ts";
import { MalformedMessage, WireReader, type WireType } from "../../../protocols/protobuf/wire.ts";
import { maxJsonObjects, scanJson, tooManyObjectsMessage } from "./json_scan.ts";
import { unwrapUnion, wireFields } from "./protobuf_unions.ts";

const magic = [0x6b, 0x38, 0x73, 0x00];
const maxDepth = 100;
/**
 * The maximum number of values in a body. Objects and lists also count against the stricter `maxJsonObjects` limit, as
 * they do in JSON bodies.
 */
const maxValues = 500_000;

export interface ProtobufEnvelope {
  readonly apiVersion: string;
  readonly kind: string;
  readonly raw: Uint8Array;
}

/** Reads the `k8s\0` prefix and the runtime.Unknown envelope. */
export function readEnvelope(body: Uint8Array): ProtobufEnvelope {
  if (magic.some((byte, index) => body[index] !== byte))
    throw new MalformedMessage(
      "provided data does not appear to be a protobuf message, expected prefix [107 56 115 0]",
    );
  const reader = new WireReader(body.subarray(magic.length));
  let apiVersion = "";
  let kind = "";
  let raw: Uint8Array = new Uint8Array(0);
  while (!reader.done) {
    const { number, wire } = reader.tag();
    if (number === 1 && wire === 2) {
      const typeMeta = new WireReader(reader.lengthDelimited());
      while (!typeMeta.done) {
        const tag = typeMeta.tag();
        if (tag.number === 1 && tag.wire === 2) apiVersion = typeMeta.strictText();
        else if (tag.number === 2 && tag.wire === 2) kind = typeMeta.strictText();
        else typeMeta.skip(tag.wire);
      }
    } else if (number === 2 && wire === 2) raw = reader.lengthDelimited();
    else reader.skip(wire);
  }
  return { apiVersion, kind, raw };
}

export function decodeMessage(schema: Message, raw: Uint8Array): Record<string, unknown> {
  return new Decoder().message(decodingTableOf(schema), new WireReader(raw), {}, 0);
}

/**
 * A decoding table for one message type, which maps field numbers to fields. If Go inlines a struct, the nested
 * message's fields are decoded into the parent's JSON object.
 */
interface DecodingTable {
  readonly schemaName: string;
  readonly entries: Map<number, { readonly name: string; readonly field: Field } | { readonly inlined: DecodingTable }>;
}

const decodingTables = new WeakMap<Message, DecodingTable>();

function decodingTableOf(schema: Message): DecodingTable {
  const cached = decodingTables.get(schema);
  if (cached) return cached;
  const table: DecodingTable = { schemaName: schema.name, entries: new Map() };
  decodingTables.set(schema, table);
  for (const [name, field] of Object.entries(wireFields(schema))) {
    let level = table;
    for (const [index, number] of field.number.entries()) {
      if (index === field.number.length - 1) {
        level.entries.set(number, { name, field });
        continue;
      }
      const existingEntry = level.entries.get(number);
      const inlined: DecodingTable =
        existingEntry && "inlined" in existingEntry
          ? existingEntry.inlined
          : { schemaName: table.schemaName, entries: new Map() };
      level.entries.set(number, { inlined });
      level = inlined;
    }
  }
  return table;
}

class Decoder {
  #valueCount = 0;
  #objectCount = 0;

  message(
    table: DecodingTable,
    reader: WireReader,
    target: Record<string, unknown>,
    depth: number,
  ): Record<string, unknown> {
    if (depth > maxDepth) throw new MalformedMessage(`messages are nested deeper than ${maxDepth}`);
    while (!reader.done) {
      const { number, wire } = reader.tag();
      const entry = table.entries.get(number);
      if (!entry) reader.skip(wire);
      else if ("inlined" in entry) {
        expectWireType(wire, 2, table.schemaName);
        this.message(entry.inlined, new WireReader(reader.lengthDelimited()), target, depth + 1);
      } else this.#field(table, entry.name, entry.field, wire, reader, target, depth);
    }
    return target;
  }

  #field(
    table: DecodingTable,
    name: string,
    field: Field,
    wire: WireType,
    reader: WireReader,
    target: Record<string, unknown>,
    depth: number,
  ): void {
    const type = fieldType(field);
    const previousValue = ownProperty(target, name);
    if (type.type === "list") {
      const items: unknown[] = Array.isArray(previousValue) ? previousValue : [];
      if (wire === 2 && isVarint(type.item)) {
        const packed = new WireReader(reader.lengthDelimited());
        while (!packed.done) items.push(this.#value(type.item, 0, packed, depth));
      } else items.push(this.#value(type.item, wire, reader, depth));
      target[name] = items;
    } else if (type.type === "map") {
      expectWireType(wire, 2, `${table.schemaName}.${name}`);
      const entries = isRecord(previousValue) ? previousValue : {};
      this.#mapEntry(type.value, new WireReader(reader.lengthDelimited()), entries, depth);
      target[name] = entries;
    } else {
      const value = this.#value(type, wire, reader, depth);
      if (value !== undefined && !(isZero(value) && !field.required && omitsZero(table.schemaName, name, type.type)))
        setOwnProperty(target, name, value);
    }
  }

  #mapEntry(type: Type, reader: WireReader, target: Record<string, unknown>, depth: number): void {
    let key = "";
    let value: unknown = zeroOf(type);
    while (!reader.done) {
      const { number, wire } = reader.tag();
      if (number === 1 && wire === 2) key = reader.strictText();
      else if (number === 2) value = this.#value(type, wire, reader, depth) ?? null;
      else reader.skip(wire);
    }
    setOwnProperty(target, key, value);
  }

  /** Returns undefined if JSON would omit the value. */
  #value(type: Type, wire: WireType, reader: WireReader, depth: number): unknown {
    if (++this.#valueCount > maxValues) throw new MalformedMessage(`more than ${maxValues} values`);
    if ((type.type === "message" || type.type === "list") && ++this.#objectCount > maxJsonObjects)
      throw new MalformedMessage(tooManyObjectsMessage);
    if (type.type === "message") {
      expectWireType(wire, 2, type.name);
      return unwrapUnion(
        type,
        this.message(decodingTableOf(type), new WireReader(reader.lengthDelimited()), {}, depth + 1),
      );
    }
    // A list inside a list or a map is wrapped in a message whose field 1 is "items".
    if (type.type === "list") {
      expectWireType(wire, 2, "items");
      const inner = new WireReader(reader.lengthDelimited());
      const items: unknown[] = [];
      while (!inner.done) {
        const tag = inner.tag();
        if (tag.number === 1) items.push(this.#value(type.item, tag.wire, inner, depth + 1));
        else inner.skip(tag.wire);
      }
      return items;
    }
    if (type.type === "map") throw new MalformedMessage("a map is not allowed here");
    return decodeScalar(type, wire, reader);
  }
}

function decodeScalar(type: Scalar, wire: WireType, reader: WireReader): unknown {
  const expectedWire = isVarint(type) ? 0 : type.type === "double" ? 1 : 2;
  expectWireType(wire, expectedWire, type.type);
  switch (type.type) {
    case "string":
      return reader.strictText();
    case "int32":
      return reader.int32();
    case "int64":
      return narrowInteger(reader.bigInt64());
    case "boolean":
      return reader.uint64() !== 0;
    case "double":
      return reader.double();
    case "bytes":
      return base64(reader.lengthDelimited());
    case "quantity": {
      const text = stringField(reader.lengthDelimited(), 1);
      return text === "" ? "0" : text;
    }
    case "intOrString": {
      const bytes = reader.lengthDelimited();
      return numberField(bytes, 1) === 0 ? numberField(bytes, 2) : stringField(bytes, 3);
    }
    case "time":
    case "microTime":
      return timestamp(reader.lengthDelimited(), type.type === "microTime");
    case "duration":
      return goDuration(numberField(reader.lengthDelimited(), 1));
    case "fieldsV1":
    case "any":
    case "json":
      return embeddedJson(reader.lengthDelimited());
  }
}

function isVarint(type: Type): boolean {
  return type.type === "int32" || type.type === "int64" || type.type === "boolean";
}

function expectWireType(wire: WireType, want: WireType, where: string): void {
  if (wire !== want) throw new MalformedMessage(`wrong wireType = ${wire} for field ${where}`);
}

function numberField(bytes: Uint8Array, fieldNumber: number): number {
  const reader = new WireReader(bytes);
  let value = 0;
  while (!reader.done) {
    const { number, wire } = reader.tag();
    if (number === fieldNumber && wire === 0) value = reader.int64();
    else reader.skip(wire);
  }
  return value;
}

function stringField(bytes: Uint8Array, fieldNumber: number): string {
  const reader = new WireReader(bytes);
  let value = "";
  while (!reader.done) {
    const { number, wire } = reader.tag();
    if (number === fieldNumber && wire === 2) value = reader.strictText();
    else reader.skip(wire);
  }
  return value;
}

/**
 * Decodes a timestamp to RFC 3339. Returns undefined for an empty message, which is Go's zero time and is null in JSON.
 */
function timestamp(bytes: Uint8Array, micro: boolean): string | undefined {
  if (bytes.length === 0) return undefined;
  const seconds = numberField(bytes, 1);
  // Years 1 to 9999, the range of google.protobuf.Timestamp.
  if (seconds < -62_135_596_800 || seconds > 253_402_300_799)
    throw new MalformedMessage(`time ${seconds} is out of range`);
  const wholeSeconds = new Date(seconds * 1000).toISOString().slice(0, 19);
  if (!micro) return `${wholeSeconds}Z`;
  const micros = Math.floor(numberField(bytes, 2) / 1000);
  return `${wholeSeconds}.${String(micros).padStart(6, "0")}Z`;
}

/** Formats nanoseconds like Go's time.Duration: "1h0m0s", "1m30s", "1.5s". */
function goDuration(nanoseconds: number): string {
  const total = Math.abs(nanoseconds) / 1e9;
  const hours = Math.floor(total / 3600);
  const minutes = Math.floor((total % 3600) / 60);
  const seconds = Number((total % 60).toFixed(9));
  const text = hours > 0 ? `${hours}h${minutes}m${seconds}s` : minutes > 0 ? `${minutes}m${seconds}s` : `${seconds}s`;
  return nanoseconds < 0 ? `-${text}` : text;
}

function embeddedJson(bytes: Uint8Array): unknown {
  const raw = bytesField(bytes, 1);
  if (raw.length === 0) return undefined;
  const text = new TextDecoder().decode(raw);
  const { error } = scanJson(text);
  if (error !== undefined) throw new MalformedMessage(`an embedded object is not JSON: ${error}`);
  const value: unknown = JSON.parse(text);
  return value;
}

function bytesField(bytes: Uint8Array, fieldNumber: number): Uint8Array {
  const reader = new WireReader(bytes);
  let value: Uint8Array = new Uint8Array(0);
  while (!reader.done) {
    const { number, wire } = reader.tag();
    if (number === fieldNumber && wire === 2) value = reader.lengthDelimited();
    else reader.skip(wire);
  }
  return value;
}

function base64(bytes: Uint8Array): string {
  let binary = "";
  for (let at = 0; at < bytes.length; at += 8192) binary += String.fromCharCode(...bytes.subarray(at, at + 8192));
  return btoa(binary);
}

function zeroOf(type: Type): unknown {
  switch (type.type) {
    case "string":
    case "bytes":
      return "";
    case "int32":
    case "int64":
    case "double":
      return 0;
    case "boolean":
      return false;
    case "quantity":
      return "0";
    case "list":
      return [];
    case "map":
    case "message":
      return {};
    default:
      return null;
  }
}

function ownProperty(record: Record<string, unknown>, key: string): unknown {
  return Object.hasOwn(record, key) ? record[key] : undefined;
}

/** Sets an own property, even for the key "__proto__", where an assignment would change the prototype. */
function setOwnProperty(record: Record<string, unknown>, key: string, value: unknown): void {
  if (key === "__proto__") Object.defineProperty(record, key, { value, enumerable: true, writable: true });
  else record[key] = value;
}
