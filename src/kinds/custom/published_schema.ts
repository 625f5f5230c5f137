import type { JsonSchema } from "../apiextensions/json_schema.ts";
import { itemsOf } from "./prune.ts";

type Json = Readonly<Record<string, unknown>>;

/**
 * Returns the OpenAPI schema to publish for a custom resource: the CRD's schema plus `objectFields` (apiVersion, kind
 * and metadata). Keywords that OpenAPI v2 does not support are removed for that version.
 */
export function publishedSchema(
  schema: JsonSchema,
  objectFields: Json,
  version: 2 | 3,
  selectableFields: readonly { readonly jsonPath: string }[] = [],
): Json {
  const fields = selectableFields.map(({ jsonPath }) => ({ fieldPath: jsonPath.replace(/^\./, "") }));
  const selectable = fields.length > 0 ? { "x-kubernetes-selectable-fields": fields } : {};
  // OpenAPI v2 clients reject unlisted fields, so a schema that preserves unknown fields is published without
  // properties.
  if (version === 2 && preservesUnknownFields(schema)) return { type: "object", ...selectable };
  const { properties, ...rest } = withEmbedded(version === 2 ? toOpenApiV2(schema) : schema, objectFields, version);
  return { ...rest, type: "object", ...selectable, properties: { ...properties, ...objectFields } };
}

const preservesUnknownFields = (schema: JsonSchema) => schema["x-kubernetes-preserve-unknown-fields"] === true;

/** Adds `objectFields` to every embedded resource. Returns the schema unchanged if it has no embedded resources. */
function withEmbedded(schema: JsonSchema, objectFields: Json, version: 2 | 3): JsonSchema {
  const inner = (part: JsonSchema) => withEmbedded(part, objectFields, version);
  const { properties = {}, additionalProperties: values } = schema;
  const changed: { [keyword: string]: unknown } = {};
  const entries = Object.entries(properties).map(([name, part]) => [name, inner(part)] as const);
  if (entries.some(([name, part]) => part !== properties[name])) changed.properties = Object.fromEntries(entries);
  const item = itemsOf(schema);
  const newItem = item && inner(item);
  if (newItem !== item) changed.items = newItem;
  const newValues = typeof values === "object" ? inner(values) : values;
  if (newValues !== values) changed.additionalProperties = newValues;
  if (schema["x-kubernetes-embedded-resource"] === true && !(version === 2 && preservesUnknownFields(schema))) {
    changed.properties = { ...properties, ...Object(changed.properties), ...objectFields };
    changed.required = [...new Set([...(schema.required ?? []), "kind", "apiVersion"])];
  }
  return Object.keys(changed).length === 0 ? schema : { ...schema, ...changed };
}

/**
 * Removes the keywords that OpenAPI v2 does not support. If a schema is nullable or preserves unknown fields, its type
 * is removed too, so that it accepts any value.
 */
function toOpenApiV2(schema: JsonSchema): JsonSchema {
  const { allOf: _all, anyOf: _any, oneOf: _one, not: _not, nullable, ...rest } = schema;
  const { properties, items: _items, additionalProperties, type, required, ...plain } = rest;
  const item = itemsOf(schema);
  if (nullable === true || preservesUnknownFields(schema)) return plain;
  // Clients treat null as absent, so a nullable field cannot be required.
  const requiredFields = required?.filter((name) => properties?.[name]?.nullable !== true) ?? [];
  return {
    ...plain,
    ...(type === undefined ? {} : { type }),
    ...(requiredFields.length > 0 ? { required: requiredFields } : {}),
    ...(properties === undefined
      ? {}
      : {
          properties: Object.fromEntries(
            Object.entries(properties).map(([name, property]) => [name, toOpenApiV2(property)]),
          ),
        }),
    ...(item === undefined ? {} : { items: toOpenApiV2(item) }),
    ...(typeof additionalProperties === "object" ? { additionalProperties: toOpenApiV2(additionalProperties) } : {}),
  };
}
