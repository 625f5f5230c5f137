import type { JsonSchema } from "../apiextensions/json_schema.ts";
import { sameValue } from "../machinery/equality.ts";
import { type FieldError, forbiddenValue, invalidValue, requiredValue } from "../meta/status_error.ts";
import { getOwn } from "./json_value.ts";
import { itemSchemaOf } from "./prune.ts";

type Level = "root" | "item" | "field";

const intOrStringAnyOf: readonly JsonSchema[] = [{ type: "integer" }, { type: "string" }];
const metadataFields: readonly string[] = ["name", "generateName"];

/**
 * Returns the reasons why a schema is not structural. In a structural schema, every field declares its type outside the
 * logical keywords (`allOf`, `anyOf`, `oneOf` and `not`). The rules and messages match Kubernetes (KEP "Vanilla OpenAPI
 * Subset: Structural Schema").
 */
export function structuralProblems(schema: JsonSchema, path: string): FieldError[] {
  const errors = [...invariantErrors(schema, "root", path), ...completenessErrors(schema, schema, path, path)];
  return errors.sort((a, b) => (a.field + a.message < b.field + b.message ? -1 : 1));
}

function invariantErrors(schema: JsonSchema, level: Level, path: string): FieldError[] {
  const errors: FieldError[] = [];
  const { type = "", properties = {} } = schema;
  const embedded = schema["x-kubernetes-embedded-resource"] === true;
  const preservesUnknown = schema["x-kubernetes-preserve-unknown-fields"] === true;
  const isIntOrString = schema["x-kubernetes-int-or-string"] === true;
  const items = itemSchemaOf(schema);
  if (type === "array" && items === undefined) errors.push(requiredValue(`${path}.items`, "must be specified"));
  if (items !== undefined) errors.push(...invariantErrors(items, "item", `${path}.items`));
  for (const [name, property] of Object.entries(properties))
    errors.push(...invariantErrors(property, "field", `${path}.properties[${name}]`));
  if (schema.additionalProperties !== undefined) {
    const at = `${path}.additionalProperties`;
    if (level === "root") errors.push(forbiddenValue(at, "must not be used at the root"));
    if (embedded) errors.push(forbiddenValue(at, "must not be used if x-kubernetes-embedded-resource is set"));
    if (typeof schema.additionalProperties === "object")
      errors.push(...invariantErrors(schema.additionalProperties, "field", at));
  }
  const preserveFieldPath = `${path}.x-kubernetes-preserve-unknown-fields`;
  if (isIntOrString && preservesUnknown)
    errors.push(invalidValue(preserveFieldPath, true, "must be false if x-kubernetes-int-or-string is true"));
  if (isIntOrString && embedded)
    errors.push(
      invalidValue(
        `${path}.x-kubernetes-embedded-resource`,
        true,
        "must be false if x-kubernetes-int-or-string is true",
      ),
    );
  errors.push(...typeErrors(type, { level, path, embedded, mayOmitType: isIntOrString || preservesUnknown }));
  if (level === "root" || embedded) errors.push(...resourceErrors(properties, level, path));
  if (embedded && !preservesUnknown && Object.keys(properties).length === 0)
    errors.push(
      requiredValue(
        `${path}.properties`,
        "must not be empty if x-kubernetes-embedded-resource is true without x-kubernetes-preserve-unknown-fields",
      ),
    );
  errors.push(...logicalKeywordErrors(schema, level, path));
  return errors;
}

interface SchemaContext {
  readonly level: Level;
  readonly path: string;
  readonly embedded: boolean;
  readonly mayOmitType: boolean;
}

const missingTypeMessages: Readonly<Record<Level, string>> = {
  root: "must not be empty at the root",
  item: "must not be empty for specified array items",
  field: "must not be empty for specified object fields",
};

function typeErrors(type: string, { level, path, embedded, mayOmitType }: SchemaContext): FieldError[] {
  const at = `${path}.type`;
  if (embedded && type !== "object") {
    const detail = "must be object if x-kubernetes-embedded-resource is true";
    return [type === "" ? requiredValue(at, detail) : invalidValue(at, type, detail)];
  }
  if (type === "") return mayOmitType ? [] : [requiredValue(at, missingTypeMessages[level])];
  return level === "root" && type !== "object" ? [invalidValue(at, type, "must be object at the root")] : [];
}

/**
 * Checks the declared types of kind, apiVersion and metadata. At the root, the metadata schema may constrain only name
 * and generateName.
 */
function resourceErrors(properties: Readonly<Record<string, JsonSchema>>, level: Level, path: string): FieldError[] {
  const errors: FieldError[] = [];
  for (const [name, type] of [
    ["kind", "string"],
    ["apiVersion", "string"],
    ["metadata", "object"],
  ] as const) {
    const property = getOwn(properties, name);
    if (property !== undefined && property.type !== type)
      errors.push(invalidValue(`${path}.properties[${name}].type`, property.type ?? "", `must be ${type}`));
  }
  const metadata = getOwn(properties, "metadata");
  if (level !== "root" || metadata === undefined) return errors;
  const { type: _, default: _default, properties: fields = {}, ...rest } = metadata;
  if (Object.keys(rest).length > 0 || Object.keys(fields).some((name) => !metadataFields.includes(name)))
    errors.push(
      forbiddenValue(
        `${path}.properties[metadata]`,
        "must not specify anything other than name and generateName, but metadata is implicitly specified",
      ),
    );
  return errors;
}

/**
 * Checks that `allOf`, `anyOf`, `oneOf` and `not` contain only value validations. The one exception is the standard
 * `anyOf` for int-or-string fields, which may declare types.
 */
function logicalKeywordErrors(schema: JsonSchema, level: Level, path: string): FieldError[] {
  const { allOf = [], anyOf = [], oneOf = [], not } = schema;
  const isIntOrStringPattern = sameValue(anyOf, intOrStringAnyOf);
  return [
    ...(isIntOrStringPattern
      ? []
      : anyOf.flatMap((subschema, at) => nestedValidationErrors(subschema, level, `${path}.anyOf[${at}]`))),
    ...allOf.flatMap((subschema, at) =>
      nestedValidationErrors(
        at === 0 && sameValue(subschema.anyOf, intOrStringAnyOf) ? { ...subschema, anyOf: [] } : subschema,
        level,
        `${path}.allOf[${at}]`,
      ),
    ),
    ...oneOf.flatMap((subschema, at) => nestedValidationErrors(subschema, level, `${path}.oneOf[${at}]`)),
    ...(not === undefined ? [] : nestedValidationErrors(not, level, `${path}.not`)),
  ];
}

const forbiddenNestedKeywords: readonly [keyof JsonSchema, string][] = [
  ["type", "must be empty to be structural"],
  ["additionalProperties", "must be undefined to be structural"],
  ["default", "must be undefined to be structural"],
  ["title", "must be empty to be structural"],
  ["description", "must be empty to be structural"],
  ["nullable", "must be false to be structural"],
  ["x-kubernetes-preserve-unknown-fields", "must be false to be structural"],
  ["x-kubernetes-embedded-resource", "must be false to be structural"],
  ["x-kubernetes-int-or-string", "must be false to be structural"],
  ["x-kubernetes-list-map-keys", "must be empty to be structural"],
  ["x-kubernetes-list-type", "must be undefined to be structural"],
  ["x-kubernetes-map-type", "must be undefined to be structural"],
];

function nestedValidationErrors(schema: JsonSchema, level: Level, path: string): FieldError[] {
  const errors = logicalKeywordErrors(schema, level, path);
  const items = itemSchemaOf(schema);
  if (items !== undefined) errors.push(...nestedValidationErrors(items, level, `${path}.items`));
  for (const [name, property] of Object.entries(schema.properties ?? {}))
    errors.push(...nestedValidationErrors(property, "field", `${path}.properties[${name}]`));
  for (const [keyword, detail] of forbiddenNestedKeywords) {
    const value = schema[keyword];
    const empty =
      value === undefined || value === "" || value === false || (Array.isArray(value) && value.length === 0);
    if (!empty) errors.push(forbiddenValue(`${path}.${keyword}`, detail));
  }
  if (getOwn(schema.properties, "metadata") !== undefined)
    errors.push(forbiddenValue(`${path}.properties[metadata]`, "must not be specified in a nested context"));
  return errors;
}

/**
 * Checks that each field that appears under `allOf`, `anyOf`, `oneOf` or `not` in `nested` is also declared outside
 * those keywords, in `schema`. As in Kubernetes, only the root schema's logical keywords and their subschemas are
 * checked.
 */
function completenessErrors(
  nested: JsonSchema,
  schema: JsonSchema,
  schemaPath: string,
  nestedPath: string,
): FieldError[] {
  const { allOf = [], anyOf = [], oneOf = [], not } = nested;
  return [
    ...(not === undefined ? [] : undeclaredFieldErrors(not, schema, schemaPath, `${nestedPath}.not`)),
    ...allOf.flatMap((subschema, index) =>
      undeclaredFieldErrors(subschema, schema, schemaPath, `${nestedPath}.allOf[${index}]`),
    ),
    ...anyOf.flatMap((subschema, index) =>
      undeclaredFieldErrors(subschema, schema, schemaPath, `${nestedPath}.anyOf[${index}]`),
    ),
    ...oneOf.flatMap((subschema, index) =>
      undeclaredFieldErrors(subschema, schema, schemaPath, `${nestedPath}.oneOf[${index}]`),
    ),
  ];
}

function undeclaredFieldErrors(
  nested: JsonSchema,
  schema: JsonSchema | undefined,
  schemaPath: string,
  nestedPath: string,
): FieldError[] {
  if (schema === undefined) return [requiredValue(schemaPath, `because it is defined in ${nestedPath}`)];
  const errors = completenessErrors(nested, schema, schemaPath, nestedPath);
  const items = itemSchemaOf(nested);
  if (items !== undefined)
    errors.push(...undeclaredFieldErrors(items, itemSchemaOf(schema), `${schemaPath}.items`, `${nestedPath}.items`));
  for (const [name, property] of Object.entries(nested.properties ?? {})) {
    const step = `properties[${name}]`;
    errors.push(
      ...undeclaredFieldErrors(
        property,
        getOwn(schema.properties, name),
        `${schemaPath}.${step}`,
        `${nestedPath}.${step}`,
      ),
    );
  }
  return errors;
}
