import { JsonSchemaProps } from "../../../kinds/apiextensions/json_schema.ts";
import { boolean, type FieldMap, list, type Message, map, message, optional, string } from "../../../kinds/schema.ts";
import { isRecord } from "../../../lib/record.ts";

/**
 * Handles union fields. Some fields of JSONSchemaProps hold either a schema or a value of another type. JSON contains
 * the value directly, whereas protobuf wraps it in a message with one field per alternative.
 */
const orSchemas = message("JSONSchemaPropsOrArray", {
  schema: optional(1, JsonSchemaProps),
  other: optional(2, list(JsonSchemaProps)),
});
const orBoolean = message("JSONSchemaPropsOrBool", {
  other: optional(1, boolean),
  schema: optional(2, JsonSchemaProps),
});
const orStrings = message("JSONSchemaPropsOrStringArray", {
  schema: optional(1, JsonSchemaProps),
  other: optional(2, list(string)),
});
const alternatives: readonly Message[] = [orSchemas, orBoolean, orStrings];

/** A message's fields in their protobuf form. */
export function wireFields({ name, fields }: Message): FieldMap {
  const { items, additionalItems, additionalProperties, dependencies } = fields;
  if (name !== JsonSchemaProps.name || !items || !additionalItems || !additionalProperties || !dependencies)
    return fields;
  return {
    ...fields,
    items: { ...items, of: orSchemas },
    additionalItems: { ...additionalItems, of: orBoolean },
    additionalProperties: { ...additionalProperties, of: orBoolean },
    dependencies: { ...dependencies, of: map(orStrings) },
  };
}

/** Unwraps a decoded alternative to its JSON value. Other messages are returned unchanged. */
export function alternativeOf(type: Message, decoded: Record<string, unknown>): unknown {
  return alternatives.includes(type) ? (decoded.schema ?? decoded.other) : decoded;
}

/** The inverse of `alternativeOf`: wraps a JSON value in the fields of its protobuf message. */
export function alternativeFields(type: Message, value: unknown): Record<string, unknown> {
  if (!alternatives.includes(type)) return isRecord(value) ? value : {};
  if (!isRecord(value)) return { other: value };
  return type === orBoolean ? { other: true, schema: value } : { schema: value };
}
