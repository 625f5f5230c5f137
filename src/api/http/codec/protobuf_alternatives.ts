import { JsonSchemaProps } from "../../../kinds/apiextensions/json_schema.ts";
import { boolean, type FieldMap, list, type Message, map, message, optional, string } from "../../../kinds/schema.ts";
import { isRecord } from "../../../lib/record.ts";

/**
 * Where the schema of a custom resource may have a schema or something else, JSON has the one or the other, and protobuf a message with a
 * field for each.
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

/** The fields of a message as they travel. */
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

/** What JSON has in the place of a decoded message. */
export function alternativeOf(type: Message, decoded: Record<string, unknown>): unknown {
  return alternatives.includes(type) ? (decoded.schema ?? decoded.other) : decoded;
}

/** The inverse of `alternativeOf`: the fields of the message that carries a JSON value. */
export function alternativeFields(type: Message, value: unknown): Record<string, unknown> {
  if (!alternatives.includes(type)) return isRecord(value) ? value : {};
  if (!isRecord(value)) return { other: value };
  return type === orBoolean ? { other: true, schema: value } : { schema: value };
}
