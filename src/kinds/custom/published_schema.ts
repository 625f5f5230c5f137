import type { JsonSchema } from "../apiextensions/json_schema.ts";
import { itemSchemaOf } from "./prune.ts";

type Json = Readonly<Record<string, unknown>>;

/**
 * Returns the OpenAPI schema to publish for a custom resource: the CRD's schema plus `objectFields` (apiVersion, kind
 * and metadata). If `version` is 2, keywords that OpenAPI v2 does not support are removed.
 */
export function publishedSchema(
  schema: JsonSchema,
  objectFields: Json,
  version: 2 | 3,
  selectableFields: readonly { readonly jsonPath: string }[] = [],
): Json {
  const fields = selectableFields.map(({ jsonPath }) => ({ fieldPath: jsonPath.replace(/^\./, "") }));
  const selectableFieldsExtension = fields.length > 0 ? { "x-kubernetes-selectable-fields": fields } : {};
  // If a schema lists `properties`, OpenAPI v2 clients reject all other fields. A schema that preserves unknown fields
  // is therefore published without `properties`.
  if (version === 2 && preservesUnknownFields(schema)) return { type: "object", ...selectableFieldsExtension };
  const { properties, ...rest } = withEmbeddedResourceFields(
    version === 2 ? toOpenApiV2(schema) : schema,
    objectFields,
    version,
  );
  return { ...rest, type: "object", ...selectableFieldsExtension, properties: { ...properties, ...objectFields } };
}

const preservesUnknownFields = (schema: JsonSchema) => schema["x-kubernetes-preserve-unknown-fields"] === true;

/** Adds `objectFields` to every embedded resource. Returns the schema unchanged if it has no embedded resources. */
function withEmbeddedResourceFields(schema: JsonSchema, objectFields: Json, version: 2 | 3): JsonSchema {
  const recurse = (part: JsonSchema) => withEmbeddedResourceFields(part, objectFields, version);
  const { properties = {}, additionalProperties: values } = schema;
  const changedKeywords: { [keyword: string]: unknown } = {};
  const entries = Object.entries(properties).map(([name, part]) => [name, recurse(part)] as const);
  if (entries.some(([name, part]) => part !== properties[name]))
    changedKeywords.properties = Object.fromEntries(entries);
  const item = itemSchemaOf(schema);
  const newItem = item && recurse(item);
  if (newItem !== item) changedKeywords.items = newItem;
  const newValues = typeof values === "object" ? recurse(values) : values;
  if (newValues !== values) changedKeywords.additionalProperties = newValues;
  if (schema["x-kubernetes-embedded-resource"] === true && !(version === 2 && preservesUnknownFields(schema))) {
    changedKeywords.properties = { ...properties, ...Object(changedKeywords.properties), ...objectFields };
    changedKeywords.required = [...new Set([...(schema.required ?? []), "kind", "apiVersion"])];
  }
  return Object.keys(changedKeywords).length === 0 ? schema : { ...schema, ...changedKeywords };
}

/**
 * Removes the keywords that OpenAPI v2 does not support. If a schema is nullable or preserves unknown fields, its type
 * is removed too, so that it accepts any value.
 */
function toOpenApiV2(schema: JsonSchema): JsonSchema {
  const { allOf: _all, anyOf: _any, oneOf: _one, not: _not, nullable, ...rest } = schema;
  const { properties, items: _items, additionalProperties, type, required, ...otherKeywords } = rest;
  const item = itemSchemaOf(schema);
  if (nullable === true || preservesUnknownFields(schema)) return otherKeywords;
  // Clients treat null as absent, so a nullable field cannot be required.
  const requiredFields = required?.filter((name) => properties?.[name]?.nullable !== true) ?? [];
  return {
    ...otherKeywords,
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
