/** Encodes API objects as Kubernetes protobuf. The field numbers come from each kind's schema. */
import { ListMeta, ObjectMeta } from "../../../kinds/meta/meta.ts";
import { parseGoDurationMs } from "../../../kinds/meta/timestamp.ts";
import type { KindRegistry } from "../../../kinds/registry.ts";
import { fieldType, list, type Message, message, optional, type Type } from "../../../kinds/schema.ts";
import { concatBytes } from "../../../lib/bytes.ts";
import { withGoEscapes } from "../../../lib/json/go_json.ts";
import { stringifyJson } from "../../../lib/json/text.ts";
import { isRecord } from "../../../lib/record.ts";
import { stringAt } from "./json_value.ts";
import { wireFields, wrapUnion } from "./protobuf_unions.ts";
import { doubleField, integerField, lengthDelimitedField } from "./protobuf_writer.ts";
import { schemaOf } from "./wire_kinds.ts";

const magic = Uint8Array.of(0x6b, 0x38, 0x73, 0x00);
const partialMetadataSchema = message("PartialObjectMetadata", { metadata: optional(1, ObjectMeta) });

/**
 * Encodes an object as the `k8s\0` prefix followed by a runtime.Unknown envelope, which holds the object's kind and
 * content.
 */
export function encodeObject(kinds: KindRegistry, object: unknown): Uint8Array<ArrayBuffer> {
  const [apiVersion, kind] = ["apiVersion", "kind"].map((name) => (isRecord(object) ? stringAt(object, name) : ""));
  const schema = schemaFor(kinds, apiVersion ?? "", kind ?? "");
  if (schema === undefined) throw new Error(`Cannot encode ${apiVersion} ${kind} as protobuf: it has no schema`);
  const typeMeta = concatBytes([lengthDelimitedField(1, apiVersion ?? ""), lengthDelimitedField(2, kind ?? "")]);
  return concatBytes([
    magic,
    lengthDelimitedField(1, typeMeta),
    lengthDelimitedField(2, encodeMessage(schema, object)),
  ]);
}

/**
 * Encodes a WatchEvent with a four-byte length prefix. The event's object is wrapped in a runtime.Unknown envelope, but
 * the event itself is not.
 */
export function encodeWatchFrame(kinds: KindRegistry, type: string, object: unknown): Uint8Array {
  const event = concatBytes([
    lengthDelimitedField(1, type),
    lengthDelimitedField(2, lengthDelimitedField(1, encodeObject(kinds, object))),
  ]);
  const length = new Uint8Array(4);
  new DataView(length.buffer).setUint32(0, event.length);
  return concatBytes([length, event]);
}

function schemaFor(kinds: KindRegistry, apiVersion: string, kind: string): Message | undefined {
  const schema = kind === "PartialObjectMetadata" ? partialMetadataSchema : schemaOf(kinds, apiVersion, kind);
  if (schema !== undefined || !kind.endsWith("List")) return schema;
  const item = schemaFor(kinds, apiVersion, kind.slice(0, -"List".length));
  return item && message(kind, { metadata: optional(1, ListMeta), items: optional(2, list(item)) });
}

export function encodeMessage(schema: Message, value: unknown): Uint8Array {
  const fields = wireFields(schema);
  const parts: Uint8Array[] = [];
  for (const [name, fieldValue] of Object.entries(wrapUnion(schema, value))) {
    const descriptor = Object.hasOwn(fields, name) ? fields[name] : undefined;
    const number = descriptor?.number.at(-1);
    if (descriptor === undefined || number === undefined || fieldValue === undefined || fieldValue === null) continue;
    // Some Go structs are inlined in JSON but are nested messages in protobuf. For a field of such a struct,
    // `descriptor.number` is a path of field numbers, outermost first. Each field is wrapped separately, so the
    // enclosing message may appear several times. That is valid, because a decoder merges the occurrences.
    const enclosingNumbers = descriptor.number.slice(0, -1);
    const encoded = encodeField(number, fieldType(descriptor), fieldValue);
    parts.push(enclosingNumbers.reduceRight((inner, outer) => lengthDelimitedField(outer, inner), encoded));
  }
  return concatBytes(parts);
}

function encodeField(number: number, type: Type, value: unknown): Uint8Array {
  switch (type.type) {
    case "message":
      return lengthDelimitedField(number, encodeMessage(type, value));
    case "list":
      return concatBytes((Array.isArray(value) ? value : []).map((item) => encodeElement(number, type.item, item)));
    case "map":
      return concatBytes(
        Object.entries(isRecord(value) ? value : {}).map(([key, entryValue]) =>
          lengthDelimitedField(
            number,
            concatBytes([lengthDelimitedField(1, key), encodeElement(2, type.value, entryValue)]),
          ),
        ),
      );
    case "string":
      return lengthDelimitedField(number, String(value ?? ""));
    case "int32":
    case "int64":
    case "boolean":
      return integerField(number, typeof value === "bigint" ? value : Number(value));
    case "double":
      return doubleField(number, Number(value));
    case "bytes":
      return lengthDelimitedField(
        number,
        Uint8Array.from(atob(String(value ?? "")), (char) => char.charCodeAt(0)),
      );
    case "quantity":
      return lengthDelimitedField(number, lengthDelimitedField(1, String(value ?? 0)));
    case "intOrString":
      return lengthDelimitedField(
        number,
        typeof value === "string"
          ? concatBytes([integerField(1, 1), lengthDelimitedField(3, value)])
          : concatBytes([integerField(1, 0), integerField(2, Number(value))]),
      );
    case "time":
    case "microTime":
      return lengthDelimitedField(number, encodeTimestamp(String(value)));
    case "duration":
      return lengthDelimitedField(number, integerField(1, Math.round((parseGoDurationMs(String(value)) ?? 0) * 1e6)));
    case "any":
      return lengthDelimitedField(number, lengthDelimitedField(1, withGoEscapes(stringifyJson(value))));
    case "fieldsV1":
    case "json":
      return lengthDelimitedField(number, lengthDelimitedField(1, stringifyJson(value)));
  }
}

/** Encodes a list item or a map value. If that element is itself a list, it is wrapped in a message. */
function encodeElement(number: number, type: Type, value: unknown): Uint8Array {
  return type.type === "list"
    ? lengthDelimitedField(number, encodeField(1, type, value))
    : encodeField(number, type, value);
}

/**
 * Encodes an RFC 3339 time as a protobuf Timestamp. An unparsable time becomes an empty message, which is Go's zero
 * time.
 */
function encodeTimestamp(text: string): Uint8Array {
  const ms = Date.parse(text);
  if (Number.isNaN(ms)) return new Uint8Array(0);
  const nanoseconds = Number((/\.(\d{1,9})/.exec(text)?.[1] ?? "").padEnd(9, "0"));
  return concatBytes([integerField(1, Math.floor(ms / 1000)), integerField(2, nanoseconds)]);
}
