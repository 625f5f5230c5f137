import { isRecord } from "../../lib/record.ts";
import type { JsonSchema } from "../apiextensions/json_schema.ts";
import { checkMessage, TypeMismatch } from "../machinery/check.ts";
import { dns1035LabelProblems } from "../machinery/names.ts";
import { ObjectMeta } from "../meta/meta.ts";
import { validateMetadata } from "../meta/metadata_validation.ts";
import { type FieldError, invalidValue, requiredValue, validateWithErrorLimit } from "../meta/status_error.ts";
import type { ObjectRules, SchemaCompiler } from "./compiler.ts";
import { getOwn, type JsonObject } from "./json_value.ts";
import { itemSchemaOf, mapValueSchemaOf } from "./prune.ts";
import { validateListTypes, validateValue } from "./value_validation.ts";

/**
 * CEL rules are skipped if schema validation found an error with one of these reasons, because their results would be
 * unreliable.
 */
const blockingReasons: readonly FieldError["reason"][] = [
  "FieldValueNotSupported",
  "FieldValueRequired",
  "FieldValueTooLong",
  "FieldValueTooMany",
  "FieldValueTypeInvalid",
];

export interface ObjectValidator {
  readonly schema: JsonSchema;
  readonly compiler: SchemaCompiler | undefined;
  readonly rules: ObjectRules | undefined;
}

/** Validates a defaulted custom resource, except for its top-level metadata. `old` is absent on create. */
export function validateObject(
  validator: ObjectValidator,
  object: unknown,
  old?: unknown,
  warnings: string[] = [],
): FieldError[] {
  const { schema, compiler } = validator;
  return withRuleErrors(validator, object, old, warnings, [
    ...validateValue(schema, object, { old, compiler }),
    ...validateEmbedded(schema, object, ""),
    ...duplicateEntryErrors(schema, object, old),
  ]);
}

/**
 * Validates a write to /status. Only the `status` field is checked against the schema, but CEL rules see the whole
 * object.
 */
export function validateStatusUpdate(
  validator: ObjectValidator,
  object: JsonObject,
  old: JsonObject,
  warnings: string[] = [],
): FieldError[] {
  const schema = getOwn(validator.schema.properties, "status");
  if (schema === undefined || object.status === undefined) return withRuleErrors(validator, object, old, warnings, []);
  const errors = validateValue(schema, object.status, { old: old.status, compiler: validator.compiler });
  return withRuleErrors(validator, object, old, warnings, [
    // "<nil>" is Kubernetes' field path for an error that belongs to no particular field.
    ...errors.map((error) => ({ ...error, field: error.field === "<nil>" ? "status" : `status.${error.field}` })),
    ...validateEmbedded(schema, object.status, "status"),
    ...duplicateEntryErrors(schema, object.status, old.status, "status"),
  ]);
}

/**
 * Evaluates the CEL rules, and returns `errors` plus the rule failures. If a rule fails for a value that the update did
 * not change, the failure is added to `warnings` instead (validation ratcheting).
 */
function withRuleErrors(
  { rules }: ObjectValidator,
  object: unknown,
  old: unknown,
  warnings: string[],
  errors: FieldError[],
): FieldError[] {
  if (rules === undefined) return errors;
  if (!errors.some(({ reason }) => blockingReasons.includes(reason))) {
    const result = rules.validate(object, old);
    warnings.push(...result.warnings);
    return [...errors, ...result.errors];
  }
  const uncheckedMessage =
    "some validation rules were not checked because the object was invalid; correct the existing errors to complete validation";
  return [...errors, invalidValue("<nil>", "null", uncheckedMessage)];
}

/**
 * Reports duplicate entries in set and map lists. The check is skipped if the old object already had duplicates, so
 * that it does not block updates.
 */
function duplicateEntryErrors(schema: JsonSchema, value: unknown, old: unknown, path = ""): FieldError[] {
  if (old !== undefined && validateWithErrorLimit(() => validateListTypes(schema, old)).length > 0) return [];
  return validateListTypes(schema, value, path);
}

/** Validates the apiVersion, kind and metadata of embedded resources (x-kubernetes-embedded-resource). */
export function validateEmbedded(schema: JsonSchema | undefined, value: unknown, path: string): FieldError[] {
  if (schema === undefined) return [];
  if (Array.isArray(value)) {
    const itemSchema = itemSchemaOf(schema);
    return itemSchema === undefined
      ? []
      : value.flatMap((item, at) => validateEmbedded(itemSchema, item, `${path}[${at}]`));
  }
  if (!isRecord(value)) return [];
  const errors = schema["x-kubernetes-embedded-resource"] === true ? embeddedErrors(value, path) : [];
  const mapValueSchema = mapValueSchemaOf(schema);
  for (const [name, fieldValue] of Object.entries(value)) {
    const property = getOwn(schema.properties, name);
    if (property !== undefined)
      errors.push(...validateEmbedded(property, fieldValue, path === "" ? name : `${path}.${name}`));
    else errors.push(...validateEmbedded(mapValueSchema, fieldValue, `${path}[${name}]`));
  }
  return errors;
}

function embeddedErrors(value: JsonObject, path: string): FieldError[] {
  const { apiVersion, kind, metadata } = value;
  const errors: FieldError[] = [];
  if (apiVersion === undefined) errors.push(requiredValue(`${path}.apiVersion`));
  else if (typeof apiVersion !== "string")
    errors.push(invalidValue(`${path}.apiVersion`, apiVersion, "must be a string"));
  else if (apiVersion === "") errors.push(invalidValue(`${path}.apiVersion`, apiVersion, "must not be empty"));
  else if (apiVersion.split("/").length > 2)
    errors.push(invalidValue(`${path}.apiVersion`, apiVersion, `unexpected GroupVersion string: ${apiVersion}`));
  if (kind === undefined) errors.push(requiredValue(`${path}.kind`));
  else if (typeof kind !== "string") errors.push(invalidValue(`${path}.kind`, kind, "must be a string"));
  else if (kind === "") errors.push(invalidValue(`${path}.kind`, kind, "must not be empty"));
  else {
    const problems = dns1035LabelProblems(kind.toLowerCase());
    if (problems.length > 0)
      errors.push(
        invalidValue(`${path}.kind`, kind, `may have mixed case, but should otherwise match: ${problems.join(",")}`),
      );
  }
  return metadata === undefined ? errors : [...errors, ...metadataErrors(metadata, path)];
}

function metadataErrors(metadata: unknown, path: string): FieldError[] {
  try {
    const { object } = checkMessage(ObjectMeta, metadata);
    const namespaced = (object.namespace ?? "") !== "";
    // Use a placeholder if the name is missing, because an embedded resource does not need one.
    const errors = validateMetadata({ namespaced, nameRule: "path" }, { ...object, name: object.name || "fakename" });
    return errors.map((error) => ({ ...error, field: `${path}.${error.field}` }));
  } catch (error) {
    if (error instanceof TypeMismatch) return [invalidValue(`${path}.metadata`, metadata, error.message)];
    throw error;
  }
}
