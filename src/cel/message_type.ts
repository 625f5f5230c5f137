import { type Type as FieldType, fieldType, type Message } from "../kinds/schema.ts";
import {
  bool,
  bytes,
  double,
  duration,
  dyn,
  int,
  listOf,
  mapOf,
  type ObjectField,
  string,
  type Type,
  timestamp,
} from "./types.ts";

/**
 * Converts the field descriptors of a Kubernetes kind to a CEL type, for type-checking expressions about its objects.
 * Fields are converted lazily.
 */
export function messageType(message: Message): Type {
  const fields = new Map<string, ObjectField>();
  for (const [name, field] of Object.entries(message.fields)) {
    let type: Type | undefined;
    const objectField: ObjectField = {
      jsonName: name,
      get type() {
        type ??= typeOf(fieldType(field));
        return type;
      },
    };
    fields.set(name, objectField);
  }
  return { kind: "object", name: message.name, fields };
}

function typeOf(type: FieldType): Type {
  switch (type.type) {
    case "message":
      return messageType(type);
    case "list":
      return listOf(typeOf(type.item));
    case "map":
      // If the map's value type is the map itself, use dyn to avoid endless recursion.
      return mapOf(string, type.value === type ? dyn : typeOf(type.value));
    case "string":
      return string;
    case "int32":
    case "int64":
      return int;
    case "double":
      return double;
    case "boolean":
      return bool;
    case "bytes":
      return bytes;
    case "time":
    case "microTime":
      return timestamp;
    case "duration":
      return duration;
    default:
      // Quantities may be strings or numbers, and free-form JSON has no static type.
      return dyn;
  }
}
