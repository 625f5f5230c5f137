import { isRecord } from "../../lib/record.ts";
import type { JsonSchema } from "../apiextensions/json_schema.ts";
import { sameValue } from "../machinery/equality.ts";
import {
  type FieldError,
  forbiddenValue,
  invalidValue,
  notSupportedValue,
  requiredValue,
} from "../meta/status_error.ts";
import type { SchemaCompiler } from "./compiler.ts";
import { getOwn } from "./json_value.ts";
import { validateEmbedded } from "./object_validation.ts";
import { itemSchemaOf, mapValueSchemaOf, prune } from "./prune.ts";
import { structuralProblems } from "./structural.ts";
import { validateListTypes, validateValue } from "./value_validation.ts";

const types: readonly string[] = ["array", "boolean", "integer", "number", "object", "string"];
const resourceFields: readonly string[] = ["apiVersion", "kind", "metadata"];

/**
 * The keywords that are allowed at the root if there is a status subresource. An error message quotes this string, so
 * its order and spelling match Kubernetes.
 */
const rootKeywords =
  "Description Type Format Title Maximum ExclusiveMaximum Minimum ExclusiveMinimum MaxLength MinLength Pattern MaxItems MinItems UniqueItems MultipleOf Required Items Properties ExternalDocs Example XPreserveUnknownFields XValidations";
const allowedAtRoot = new Set([
  ...rootKeywords.split(" ").map((name) => (name.startsWith("X") ? "" : name.charAt(0).toLowerCase() + name.slice(1))),
  "x-kubernetes-preserve-unknown-fields",
  "x-kubernetes-validations",
]);

/**
 * Validates the schema of one CRD version, as Kubernetes does. Without `compiler`, regular expression patterns and CEL
 * rules are not checked.
 */
export function schemaProblems(
  schema: JsonSchema,
  path: string,
  options: { readonly hasStatusSubresource: boolean; readonly compiler?: SchemaCompiler | undefined },
): FieldError[] {
  const { hasStatusSubresource, compiler } = options;
  const errors: FieldError[] = [];
  if (hasStatusSubresource && schema.type !== undefined && schema.type !== "object")
    errors.push(
      invalidValue(
        `${path}.type`,
        schema.type,
        'only "object" is allowed as the type at the root of the schema if the status subresource is enabled',
      ),
    );
  else if (hasStatusSubresource && Object.keys(schema).some((keyword) => !allowedAtRoot.has(keyword)))
    errors.push(
      invalidValue(
        path,
        schema,
        `only [${rootKeywords}] fields are allowed at the root of the schema if the status subresource is enabled`,
      ),
    );
  if (schema.nullable === true) errors.push(forbiddenValue(`${path}.nullable`, "nullable cannot be true at the root"));
  const structuralErrors = structuralProblems(schema, path);
  errors.push(...structuralErrors);
  const patternErrors = compiler === undefined ? [] : patternProblems(schema, path, compiler);
  errors.push(...patternErrors);
  if (structuralErrors.length === 0 && patternErrors.length === 0)
    errors.push(...defaultValueProblems(schema, path, { isRoot: true, inResourceMeta: false, compiler }));
  errors.push(...keywordProblems(schema, path, { isRoot: true, inResourceMeta: false }));
  // Rules are compiled only if the rest of the schema is valid.
  return compiler === undefined || errors.length > 0 ? errors : [...compiler.ruleProblems(schema, path)];
}

interface SchemaContext {
  readonly isRoot: boolean;
  /** True inside an object's apiVersion, kind or metadata. */
  readonly inResourceMeta: boolean;
  /**
   * Set if defaults are forbidden at this position in the schema. The value completes the error message "must not be
   * set ...".
   */
  readonly defaultForbiddenReason?: string;
}

const unsupportedKeywords = [
  "id",
  "additionalItems",
  "patternProperties",
  "definitions",
  "dependencies",
  "$ref",
] as const;

/** Reports unsupported keywords, and invalid combinations of keywords. */
function keywordProblems(schema: JsonSchema, path: string, context: SchemaContext): FieldError[] {
  const errors: FieldError[] = [];
  const { type = "", additionalProperties, properties = {} } = schema;
  if (type === "null")
    errors.push(forbiddenValue(`${path}.type`, "type cannot be set to null, use nullable as an alternative"));
  if (type !== "" && !types.includes(type)) errors.push(notSupportedValue(`${path}.type`, type, types));
  if (schema.default !== undefined && context.defaultForbiddenReason !== undefined)
    errors.push(forbiddenValue(`${path}.default`, `must not be set ${context.defaultForbiddenReason}`));
  for (const keyword of unsupportedKeywords) {
    const value = schema[keyword];
    if (value !== undefined && value !== "" && !(isRecord(value) && Object.keys(value).length === 0))
      errors.push(forbiddenValue(`${path}.${keyword}`, `${keyword} is not supported`));
  }
  if (Array.isArray(schema.items))
    errors.push(forbiddenValue(`${path}.items`, "items must be a schema object and not an array"));
  if (context.inResourceMeta && schema["x-kubernetes-embedded-resource"] === true)
    errors.push(forbiddenValue(`${path}.x-kubernetes-embedded-resource`, "must not be used inside of resource meta"));
  if (schema.uniqueItems === true)
    errors.push(
      forbiddenValue(
        `${path}.uniqueItems`,
        "uniqueItems cannot be set to true since the runtime complexity becomes quadratic",
      ),
    );
  if (additionalProperties !== undefined && additionalProperties !== true && Object.keys(properties).length > 0)
    errors.push(
      forbiddenValue(`${path}.additionalProperties`, "additionalProperties and properties are mutual exclusive"),
    );
  if (schema["x-kubernetes-preserve-unknown-fields"] === false)
    errors.push(invalidValue(`${path}.x-kubernetes-preserve-unknown-fields`, false, "must be true or undefined"));
  errors.push(...listAndMapTypeProblems(schema, path));

  const childContext = {
    isRoot: false,
    inResourceMeta: context.inResourceMeta,
    ...(context.defaultForbiddenReason ? { defaultForbiddenReason: context.defaultForbiddenReason } : {}),
  };
  const mapValueSchema = additionalProperties === true ? undefined : mapValueSchemaOf(schema);
  if (mapValueSchema !== undefined) {
    const contextOverrides = context.inResourceMeta
      ? { defaultForbiddenReason: "inside additionalProperties applying to object metadata" }
      : {};
    errors.push(
      ...keywordProblems(mapValueSchema, `${path}.additionalProperties`, { ...childContext, ...contextOverrides }),
    );
  }
  const isResource = context.isRoot || schema["x-kubernetes-embedded-resource"] === true;
  for (const [name, property] of Object.entries(properties)) {
    const isMetaField = isResource && resourceFields.includes(name);
    const contextOverrides = isMetaField
      ? { inResourceMeta: true, ...(context.isRoot ? { defaultForbiddenReason: `in top-level ${name}` } : {}) }
      : {};
    errors.push(...keywordProblems(property, `${path}.properties[${name}]`, { ...childContext, ...contextOverrides }));
  }
  const items = itemSchemaOf(schema);
  if (items !== undefined) errors.push(...keywordProblems(items, `${path}.items`, childContext));
  for (const [subschema, pathSegment] of logicalSubschemas(schema))
    errors.push(...keywordProblems(subschema, `${path}.${pathSegment}`, childContext));
  return errors;
}

function logicalSubschemas({ allOf = [], anyOf = [], oneOf = [], not }: JsonSchema): [JsonSchema, string][] {
  const withPaths = (schemas: readonly JsonSchema[], name: string) =>
    schemas.map((schema, at): [JsonSchema, string] => [schema, `${name}[${at}]`]);
  return [
    ...(not === undefined ? [] : [[not, "not"] satisfies [JsonSchema, string]]),
    ...withPaths(allOf, "allOf"),
    ...withPaths(oneOf, "oneOf"),
    ...withPaths(anyOf, "anyOf"),
  ];
}

/** Validates x-kubernetes-map-type, -list-type and -list-map-keys, which control server-side apply. */
function listAndMapTypeProblems(schema: JsonSchema, path: string): FieldError[] {
  const errors: FieldError[] = [];
  const { type = "" } = schema;
  const mapType = schema["x-kubernetes-map-type"];
  const listType = schema["x-kubernetes-list-type"];
  const keys = schema["x-kubernetes-list-map-keys"] ?? [];
  const items = itemSchemaOf(schema);
  const reportWrongType = (expectedType: string, keyword: string) => {
    const detail = `must be ${expectedType} if ${keyword} is specified`;
    errors.push(type === "" ? requiredValue(`${path}.type`, detail) : invalidValue(`${path}.type`, type, detail));
  };
  if (mapType !== undefined && type !== "object") reportWrongType("object", "x-kubernetes-map-type");
  if (mapType !== undefined && mapType !== "atomic" && mapType !== "granular")
    errors.push(notSupportedValue(`${path}.x-kubernetes-map-type`, mapType, ["atomic", "granular"]));
  if (listType !== undefined && type !== "array") reportWrongType("array", "x-kubernetes-list-type");
  else if (listType === "set" && items !== undefined) {
    const detail = "must be atomic as item of a list with x-kubernetes-list-type=set";
    const itemListType = items["x-kubernetes-list-type"];
    if (items.type === "array" && itemListType !== undefined && itemListType !== "atomic")
      errors.push(invalidValue(`${path}.items.x-kubernetes-list-type`, itemListType, detail));
    if (items.type === "object" && items["x-kubernetes-map-type"] !== "atomic")
      errors.push(invalidValue(`${path}.items.x-kubernetes-map-type`, itemListType ?? "null", detail));
  }
  if (listType !== undefined && !["atomic", "set", "map"].includes(listType))
    errors.push(notSupportedValue(`${path}.x-kubernetes-list-type`, listType, ["atomic", "set", "map"]));
  if (keys.length > 0 && listType !== "map") {
    const detail = "must be map if x-kubernetes-list-map-keys is non-empty";
    const at = `${path}.x-kubernetes-list-type`;
    errors.push(listType === undefined ? requiredValue(at, detail) : invalidValue(at, listType, detail));
  }
  if (listType === "map") errors.push(...listMapKeyProblems(keys, items, path));
  if ((listType === "map" || listType === "set") && items?.nullable === true)
    errors.push(
      forbiddenValue(`${path}.items.nullable`, `cannot be nullable when x-kubernetes-list-type is ${listType}`),
    );
  return errors;
}

function listMapKeyProblems(keys: readonly string[], items: JsonSchema | undefined, path: string): FieldError[] {
  const at = `${path}.x-kubernetes-list-map-keys`;
  const errors: FieldError[] = [];
  if (keys.length === 0) errors.push(requiredValue(at, "must not be empty if x-kubernetes-list-type is map"));
  if (items === undefined)
    return [...errors, requiredValue(`${path}.items`, "must have a schema if x-kubernetes-list-type is map")];
  if (items.type !== "object")
    return [
      ...errors,
      invalidValue(
        `${path}.items.type`,
        items.type ?? "",
        "must be object if parent array's x-kubernetes-list-type is map",
      ),
    ];
  for (const [index, key] of keys.entries()) {
    const property = getOwn(items.properties, key);
    const propertyPath = `${path}.items.properties[${key}]`;
    if (keys.indexOf(key) < index) errors.push(invalidValue(at, keys, "must not contain duplicate entries"));
    if (property === undefined) {
      errors.push(invalidValue(at, keys, "entries must all be names of item properties"));
      continue;
    }
    if (property.type === "array" || property.type === "object")
      errors.push(
        invalidValue(
          `${propertyPath}.type`,
          items.type,
          "must be a scalar type if parent array's x-kubernetes-list-type is map",
        ),
      );
    if (items.required?.includes(key) !== true && property.default === undefined)
      errors.push(
        requiredValue(
          `${propertyPath}.default`,
          "this property is in x-kubernetes-list-map-keys, so it must have a default or be a required property",
        ),
      );
    if (property.nullable === true)
      errors.push(
        forbiddenValue(
          `${propertyPath}.nullable`,
          "this property is in x-kubernetes-list-map-keys, so it cannot be nullable",
        ),
      );
  }
  return errors;
}

interface DefaultValueContext {
  readonly isRoot: boolean;
  readonly inResourceMeta: boolean;
  readonly compiler: SchemaCompiler | undefined;
}

/** Checks that each default value is valid for its schema and has no unknown fields. */
function defaultValueProblems(schema: JsonSchema, path: string, context: DefaultValueContext): FieldError[] {
  const errors: FieldError[] = [];
  const { compiler } = context;
  const embedded = schema["x-kubernetes-embedded-resource"] === true;
  const defaultValue = schema.default;
  if (defaultValue !== undefined) {
    const at = `${path}.default`;
    if (!context.inResourceMeta && !sameValue(prune(schema, defaultValue, {}, embedded).object, defaultValue))
      errors.push(invalidValue(at, defaultValue, "must not have unknown fields"));
    const found = [
      ...validateEmbedded(schema, defaultValue, ""),
      ...validateValue(schema, defaultValue, { compiler }),
      ...validateListTypes(schema, defaultValue),
    ];
    for (const error of found)
      errors.push({ ...error, field: error.field === "<nil>" || error.field === "" ? at : `${at}.${error.field}` });
  }
  const items = itemSchemaOf(schema);
  if (items !== undefined) errors.push(...defaultValueProblems(items, `${path}.items`, { ...context, isRoot: false }));
  for (const [name, property] of Object.entries(schema.properties ?? {})) {
    const inResourceMeta = context.inResourceMeta || ((context.isRoot || embedded) && resourceFields.includes(name));
    errors.push(
      ...defaultValueProblems(property, `${path}.properties[${name}]`, { isRoot: false, inResourceMeta, compiler }),
    );
  }
  return errors;
}

function patternProblems(schema: JsonSchema, path: string, compiler: SchemaCompiler): FieldError[] {
  const errors: FieldError[] = [];
  if (schema.pattern !== undefined && schema.pattern !== "")
    try {
      compiler.compilePattern(schema.pattern);
    } catch (error) {
      const reason = error instanceof Error ? error.message : String(error);
      errors.push(
        invalidValue(`${path}.pattern`, schema.pattern, `must be a valid regular expression, but isn't: ${reason}`),
      );
    }
  const subschemas: [JsonSchema | undefined, string][] = [
    [itemSchemaOf(schema), "items"],
    [mapValueSchemaOf(schema), "additionalProperties"],
    ...Object.entries(schema.properties ?? {}).map(([name, property]): [JsonSchema, string] => [
      property,
      `properties[${name}]`,
    ]),
    ...logicalSubschemas(schema),
  ];
  for (const [subschema, pathSegment] of subschemas)
    if (subschema !== undefined) errors.push(...patternProblems(subschema, `${path}.${pathSegment}`, compiler));
  return errors;
}
