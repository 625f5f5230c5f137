import { JsonSchemaProps } from "../../../kinds/apiextensions/json_schema.ts";
import { boolean, type FieldMap, list, type Message, map, message, optional, string } from "../../../kinds/schema.ts";
import { isRecord } from "../../../lib/record.ts";

/**
 * Handles union fields. Some fields of JSONSchemaProps hold either a schema or a value of another type. JSON contains
 * the value directly, whereas protobuf wraps it in a message with one field per alternative.
 */
const schemaOrArray = message("JSONSchemaPropsOrArray", {
  schema: optional(1, JsonSchemaProps),
  other: optional(2, list(JsonSchemaProps)),
});
const schemaOrBoolean = message("JSONSchemaPropsOrBool", {
  other: optional(1, boolean),
  schema: optional(2, JsonSchemaProps),
});
const schemaOrStrings = message("JSONSchemaPropsOrStringArray", {
  schema: optional(1, JsonSchemaProps),
  other: optional(2, list(string)),
});
const unionMessages: readonly Message[] = [schemaOrArray, schemaOrBoolean, schemaOrStrings];

/** A message's fields in their protobuf form. */
export function wireFields({ name, fields }: Message): FieldMap {
  const { items, additionalItems, additionalProperties, dependencies } = fields;
  if (name !== JsonSchemaProps.name || !items || !additionalItems || !additionalProperties || !dependencies)
    return fields;
  return {
    ...fields,
    items: { ...items, of: schemaOrArray },
    additionalItems: { ...additionalItems, of: schemaOrBoolean },
    additionalProperties: { ...additionalProperties, of: schemaOrBoolean },
    dependencies: { ...dependencies, of: map(schemaOrStrings) },
  };
}

/**
 * If `type` is a union message, returns the value of the alternative that is set. Other messages are returned
 * unchanged.
 */
export function unwrapUnion(type: Message, decoded: Record<string, unknown>): unknown {
  return unionMessages.includes(type) ? (decoded.schema ?? decoded.other) : decoded;
}

/** The inverse of `unwrapUnion`: wraps a JSON value in the fields of its protobuf message. */
export function wrapUnion(type: Message, value: unknown): Record<string, unknown> {
  if (!unionMessages.includes(type)) return isRecord(value) ? value : {};
  if (!isRecord(value)) return { other: value };
  // For JSONSchemaPropsOrBool, Kubernetes sets the boolean ("allows") to true whenever there is a schema.
  return type === schemaOrBoolean ? { other: true, schema: value } : { schema: value };
}
