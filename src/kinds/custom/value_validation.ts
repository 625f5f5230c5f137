import { stringifyJson } from "../../lib/json/text.ts";
import { isRecord } from "../../lib/record.ts";
import type { JsonSchema } from "../apiextensions/json_schema.ts";
import { sameValue } from "../machinery/equality.ts";
import { tooManyItemsError } from "../machinery/validation.ts";
import type { FieldError } from "../meta/status_error.ts";
import { duplicateValue, invalidValue, requiredValue, tooLongValue, withoutErrorLimit } from "../meta/status_error.ts";
import type { Pattern, SchemaCompiler } from "./compiler.ts";
import { formatValidatorOf } from "./formats.ts";
import { getOwn, type JsonObject } from "./json_value.ts";
import { itemSchemaOf, mapValueSchemaOf } from "./prune.ts";

const errorLimit = 100;
/**
 * The default work limit. Each visited value costs one unit, and pattern matching costs extra. The limit corresponds to
 * one or two seconds of validation.
 */
const defaultWorkLimit = 1_000_000;

export interface ValueValidationOptions {
  /** The previous value, on an update. Unchanged values are not validated (ratcheting, KEP-4008). */
  readonly old?: unknown;
  /** Compiles the schema's patterns. Without it, patterns are not checked. */
  readonly compiler?: SchemaCompiler | undefined;
  /**
   * Validation fails after this many units of work (see `defaultWorkLimit`). Each allOf, anyOf or oneOf alternative
   * visits the value again, and so adds to the cost.
   */
  readonly workLimit?: number;
}

/**
 * Validates a value against all OpenAPI v3 keywords of a structural schema, and returns at most 100 errors. Messages
 * match Kubernetes and go-openapi: "spec.replicas in body must be of type integer".
 */
export function validateValue(
  schema: JsonSchema,
  value: unknown,
  { old, compiler, workLimit = defaultWorkLimit }: ValueValidationOptions = {},
): FieldError[] {
  const validator = new ValueValidator(compiler, workLimit);
  withoutErrorLimit(() => validator.validate(schema, value, old, ""));
  return validator.errors;
}

class WorkLimitExceeded extends Error {
  override readonly name = "WorkLimitExceeded";
}

class ValueValidator {
  errors: FieldError[] = [];
  readonly #compiler: SchemaCompiler | undefined;
  #workLeft: number;

  constructor(compiler: SchemaCompiler | undefined, workLimit: number) {
    this.#compiler = compiler;
    this.#workLeft = workLimit;
  }

  /** Validates the value, unless it equals `old`. */
  validate(schema: JsonSchema, value: unknown, old: unknown, path: string): void {
    try {
      this.#checkValue(schema, value, old, path);
    } catch (error) {
      if (!(error instanceof WorkLimitExceeded)) throw error;
      this.#addError(
        invalidValue(
          path || "<nil>",
          "",
          "the object and its schema are too large to validate: make one of them smaller",
        ),
      );
    }
  }

  #checkValue(schema: JsonSchema, value: unknown, old: unknown, path: string): void {
    this.#chargeWork(1);
    if (this.errors.length >= errorLimit || (old !== undefined && sameValue(value, old))) return;
    if (!this.#checkType(schema, value, path) || value === null) {
      if (value === null) this.#checkEnum(schema, value, path);
      return;
    }
    this.#checkLogicalKeywords(schema, value, path);
    if (typeof value === "string") this.#checkString(schema, value, path);
    else if (typeof value === "number" || typeof value === "bigint") this.#checkNumber(schema, value, path);
    else if (Array.isArray(value)) this.#checkList(schema, value, old, path);
    else if (isRecord(value)) this.#checkObject(schema, value, old, path);
    this.#checkEnum(schema, value, path);
  }

  /** Returns false if the value has the wrong type, in which case no other keyword applies. */
  #checkType(schema: JsonSchema, value: unknown, path: string): boolean {
    const expectedType = schema.type ?? (schema["x-kubernetes-int-or-string"] === true ? "integer,string" : undefined);
    if (expectedType === undefined || (value === null && schema.nullable === true)) return true;
    const actualType = typeName(value);
    const fits =
      expectedType === actualType ||
      (actualType === "integer" && (expectedType === "number" || expectedType === "integer,string")) ||
      (actualType === "string" && expectedType === "integer,string");
    if (fits) return true;
    const text = `${path} in body must be of type ${expectedType}: ${JSON.stringify(actualType)}`;
    this.#addError({ ...invalidValue(path, actualType, text), reason: "FieldValueTypeInvalid" });
    return false;
  }

  #checkEnum({ enum: allowed }: JsonSchema, value: unknown, path: string): void {
    if (allowed === undefined || allowed.length === 0) return;
    this.#chargeWork(allowed.length);
    if (allowed.some((allowedValue) => sameValue(allowedValue, value))) return;
    const names = allowed
      .map((allowedValue) =>
        stringifyJson(typeof allowedValue === "string" ? allowedValue : stringifyJson(allowedValue)),
      )
      .join(", ");
    this.#addError({
      reason: "FieldValueNotSupported",
      field: path,
      message: `Unsupported value: ${stringifyJson(value)}: supported values: ${names}`,
    });
  }

  #checkString(schema: JsonSchema, value: string, path: string): void {
    const { minLength = 0, maxLength, pattern, format } = schema;
    if (minLength > 0 || maxLength !== undefined) {
      // Measure the length in code points, as Go does. Counting them is expensive, but a string has at least
      // `value.length / 2` code points. If that lower bound exceeds both `minLength` and `maxLength`, it gives the same
      // result as the exact count.
      const length = value.length > 2 * Math.max(minLength, maxLength ?? 0) ? value.length / 2 : [...value].length;
      if (maxLength !== undefined && length > maxLength) this.#addError(tooLongValue(path, maxLength));
      if (length < minLength) this.#addInvalid(path, value, `should be at least ${minLength} chars long`);
    }
    if (pattern !== undefined && this.#compiler !== undefined && !this.#matches(this.#compiler, pattern, value))
      this.#addInvalid(path, value, `should match '${pattern}'`);
    if (format === undefined || formatValidatorOf(format)?.(value) !== false) return;
    const text = `${path} in body must be of type ${format}: ${JSON.stringify(value)}`;
    this.#addError({ ...invalidValue(path, value, text), reason: "FieldValueTypeInvalid" });
  }

  #matches(compiler: SchemaCompiler, pattern: string, value: string): boolean {
    let compiled: Pattern;
    try {
      compiled = compiler.compilePattern(pattern);
    } catch {
      // CRD validation rejects an invalid pattern. If one is stored anyway, it matches nothing.
      return false;
    }
    this.#chargeWork(1 + (value.length * compiled.size) / 64);
    return compiled.test(value);
  }

  #checkNumber(schema: JsonSchema, value: number | bigint, path: string): void {
    const { multipleOf, maximum, exclusiveMaximum, minimum, exclusiveMinimum, format } = schema;
    if (multipleOf !== undefined && !isMultiple(Number(value), multipleOf))
      this.#addInvalid(path, value, `should be a multiple of ${multipleOf}`);
    if (maximum !== undefined && (value > maximum || (exclusiveMaximum === true && !(value < maximum))))
      this.#addInvalid(path, value, `should be less than ${exclusiveMaximum ? "" : "or equal to "}${maximum}`);
    if (minimum !== undefined && (value < minimum || (exclusiveMinimum === true && !(value > minimum))))
      this.#addInvalid(path, value, `should be greater than ${exclusiveMinimum ? "" : "or equal to "}${minimum}`);
    if (format === "int32" && (value > 2 ** 31 - 1 || value < -(2 ** 31)))
      this.#addError(invalidValue(path, value, `Checked value must be of type integer with format int32 in ${path}`));
  }

  #checkList(schema: JsonSchema, value: readonly unknown[], old: unknown, path: string): void {
    const { minItems = 0, maxItems, uniqueItems } = schema;
    if (value.length < minItems) this.#addInvalid(path, value.length, `should have at least ${minItems} items`);
    if (maxItems !== undefined && value.length > maxItems)
      this.#addError(tooManyItemsError(path, value.length, maxItems));
    if (uniqueItems === true && duplicateIndexes(value).length > 0)
      this.#addInvalid(path, "", "shouldn't contain duplicates");
    const items = itemSchemaOf(schema);
    if (items === undefined) return;
    const keys = schema["x-kubernetes-list-type"] === "map" ? schema["x-kubernetes-list-map-keys"] : undefined;
    const oldItemsByKey =
      keys && Array.isArray(old) ? new Map(old.map((item) => [keyOf(item, keys), item])) : undefined;
    for (const [index, item] of value.entries()) {
      if (this.errors.length >= errorLimit) return;
      this.#checkValue(items, item, keys && oldItemsByKey?.get(keyOf(item, keys)), `${path}[${index}]`);
    }
  }

  #checkObject(schema: JsonSchema, value: JsonObject, old: unknown, path: string): void {
    const names = Object.keys(value);
    const { minProperties = 0, maxProperties, required = [], properties } = schema;
    if (names.length < minProperties)
      this.#addInvalid(path, names.length, `should have at least ${minProperties} properties`);
    if (maxProperties !== undefined && names.length > maxProperties)
      this.#addError(tooManyItemsError(path, names.length, maxProperties));
    for (const name of required)
      if (getOwn(value, name) === undefined) this.#addError(requiredValue(path === "" ? name : `${path}.${name}`));
    const oldObject = isRecord(old) ? old : undefined;
    const additionalPropertiesSchema = mapValueSchemaOf(schema);
    for (const name of names) {
      const propertySchema = getOwn(properties, name) ?? additionalPropertiesSchema;
      if (propertySchema !== undefined)
        this.#checkValue(propertySchema, value[name], getOwn(oldObject, name), path === "" ? name : `${path}.${name}`);
    }
  }

  #checkLogicalKeywords(schema: JsonSchema, value: unknown, path: string): void {
    const { allOf = [], anyOf = [], oneOf = [], not } = schema;
    const quotedPath = JSON.stringify(path);
    if (anyOf.length > 0) {
      const failures = this.#errorsBySchema(anyOf, value, path);
      if (failures.length === anyOf.length)
        this.#addCompositeError(`${quotedPath} must validate at least one schema (anyOf)`, shortestErrorList(failures));
    }
    if (oneOf.length > 0) {
      const failures = this.#errorsBySchema(oneOf, value, path);
      const validCount = oneOf.length - failures.length;
      const found = validCount === 0 ? "Found none valid" : `Found ${validCount} valid alternatives`;
      if (validCount !== 1)
        this.#addCompositeError(
          `${quotedPath} must validate one and only one schema (oneOf). ${found}`,
          validCount === 0 ? shortestErrorList(failures) : [],
        );
    }
    if (allOf.length > 0) {
      const failures = this.#errorsBySchema(allOf, value, path);
      const noneValidatedSuffix = failures.length === allOf.length ? ". None validated" : "";
      if (failures.length > 0) {
        for (const error of failures.flat()) this.#addError(error);
        this.#addCompositeError(`${quotedPath} must validate all the schemas (allOf)${noneValidatedSuffix}`, []);
      }
    }
    if (not !== undefined && this.#errorsBySchema([not], value, path).length === 0)
      this.#addCompositeError(`${quotedPath} must not validate the schema (not)`, []);
  }

  /** Returns the errors for each schema that the value does not match. */
  #errorsBySchema(schemas: readonly JsonSchema[], value: unknown, path: string): FieldError[][] {
    const savedErrors = this.errors;
    const failures: FieldError[][] = [];
    for (const schema of schemas) {
      this.errors = [];
      this.#checkValue(schema, value, undefined, path);
      if (this.errors.length > 0) failures.push(this.errors);
    }
    this.errors = savedErrors;
    return failures;
  }

  #addCompositeError(text: string, details: readonly FieldError[]): void {
    this.#addError(invalidValue("<nil>", "", text));
    for (const error of details) this.#addError(error);
  }

  #addInvalid(path: string, value: unknown, detail: string): void {
    this.#addError(invalidValue(path, value, `${path} in body ${detail}`));
  }

  #addError(error: FieldError): void {
    if (this.errors.length < errorLimit) this.errors.push(error.field === "" ? { ...error, field: "<nil>" } : error);
  }

  #chargeWork(units: number): void {
    this.#workLeft -= units;
    if (this.#workLeft < 0) throw new WorkLimitExceeded();
  }
}

function typeName(value: unknown): string {
  if (value === null) return "null";
  if (Array.isArray(value)) return "array";
  return typeof value === "bigint" || Number.isInteger(value) ? "integer" : typeof value;
}

function shortestErrorList(failures: readonly FieldError[][]): readonly FieldError[] {
  return failures.reduce((best, errors) => (errors.length < best.length ? errors : best), failures[0] ?? []);
}

/** Whether `value` is a multiple of `factor`. Tolerates floating-point error, so that 0.3 is a multiple of 0.1. */
function isMultiple(value: number, factor: number): boolean {
  if (factor <= 0) return true;
  const quotient = value / factor;
  return Math.abs(quotient - Math.round(quotient)) <= Number.EPSILON * Math.max(1, Math.abs(quotient));
}

function keyOf(item: unknown, keys: readonly string[]): string {
  return stringifyJson(keys.map((key) => (isRecord(item) ? getOwn(item, key) : undefined) ?? null));
}

/** Returns the index of the second occurrence of each duplicated value. Later occurrences are not reported. */
function duplicateIndexes(values: readonly unknown[]): number[] {
  const occurrences = new Map<string, number>();
  return values.flatMap((value, index) => {
    const text = `${typeof value} ${stringifyJson(value)}`;
    const times = (occurrences.get(text) ?? 0) + 1;
    occurrences.set(text, times);
    return times === 2 ? [index] : [];
  });
}

/** Reports duplicate values in lists of type set, and duplicate keys in lists of type map. */
export function validateListTypes(schema: JsonSchema | undefined, value: unknown, path = ""): FieldError[] {
  if (schema === undefined) return [];
  if (Array.isArray(value)) {
    const items = itemSchemaOf(schema);
    const itemErrors =
      items === undefined ? [] : value.flatMap((item, at) => validateListTypes(items, item, `${path}[${at}]`));
    return [...listTypeErrors(schema, value, path), ...itemErrors];
  }
  if (!isRecord(value)) return [];
  const additionalPropertiesSchema = mapValueSchemaOf(schema);
  return Object.entries(value).flatMap(([name, member]) => {
    const property = getOwn(schema.properties, name);
    if (property !== undefined) return validateListTypes(property, member, path === "" ? name : `${path}.${name}`);
    return additionalPropertiesSchema === undefined
      ? []
      : validateListTypes(additionalPropertiesSchema, member, `${path}[${name}]`);
  });
}

function listTypeErrors(schema: JsonSchema, value: readonly unknown[], path: string): FieldError[] {
  if (schema["x-kubernetes-list-type"] === "set")
    return duplicateIndexes(value).map((at) => duplicateValue(`${path}[${at}]`, value[at]));
  if (schema["x-kubernetes-list-type"] !== "map") return [];
  const keys = schema["x-kubernetes-list-map-keys"] ?? [];
  const nonObjectIndex = value.findIndex((item) => item !== null && !isRecord(item));
  if (nonObjectIndex >= 0)
    return [
      invalidValue(
        `${path}[${nonObjectIndex}]`,
        value[nonObjectIndex],
        "must be an object for an array of list-type map",
      ),
    ];
  const itemKeys = value.map((item) =>
    Object.fromEntries(
      keys.flatMap((key) => (isRecord(item) && getOwn(item, key) !== undefined ? [[key, getOwn(item, key)]] : [])),
    ),
  );
  return duplicateIndexes(itemKeys).map((at) => duplicateValue(`${path}[${at}]`, itemKeys[at]));
}
