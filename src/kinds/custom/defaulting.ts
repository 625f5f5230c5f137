import { isRecord } from "../../lib/record.ts";
import type { JsonSchema } from "../apiextensions/json_schema.ts";
import { getOwn, type JsonObject, setOwn } from "./json_value.ts";
import { itemSchemaOf, mapValueSchemaOf } from "./prune.ts";

/**
 * Applies the defaults of a structural schema in place, and removes nulls that the schema does not allow. If an
 * inserted value is an object, its fields get their defaults too. Idempotent. Returns whether anything changed.
 */
export function setDefaults(schema: JsonSchema | undefined, value: unknown): boolean {
  if (schema === undefined) return false;
  let changed = false;
  if (Array.isArray(value)) {
    const itemSchema = itemSchemaOf(schema);
    for (const [index, item] of value.entries()) {
      if (item === null && itemSchema !== undefined && isNonNullable(itemSchema) && itemSchema.default !== undefined) {
        value[index] = structuredClone(itemSchema.default);
        changed = true;
      }
      changed = setDefaults(itemSchema, value[index]) || changed;
    }
    return changed;
  }
  if (!isRecord(value)) return false;
  for (const [name, property] of Object.entries(schema.properties ?? {}))
    changed = applyFieldDefault(value, name, property) || changed;
  // `additionalProperties: true` has no schema for its values, so nulls are kept.
  const valueSchema = schema.additionalProperties === true ? undefined : mapValueSchemaOf(schema);
  if (valueSchema === undefined) return changed;
  for (const name of Object.keys(value)) {
    if (getOwn(schema.properties, name) !== undefined) continue;
    changed =
      (value[name] === null ? applyFieldDefault(value, name, valueSchema) : setDefaults(valueSchema, value[name])) ||
      changed;
  }
  return changed;
}

function applyFieldDefault(object: JsonObject, name: string, schema: JsonSchema): boolean {
  const current = getOwn(object, name);
  const missing = current === undefined || (current === null && isNonNullable(schema));
  const usesDefault = missing && schema.default !== undefined;
  if (usesDefault) setOwn(object, name, structuredClone(schema.default));
  else if (missing) delete object[name];
  const hasNestedChange = Object.hasOwn(object, name) && setDefaults(schema, object[name]);
  return usesDefault || (current === null) !== (getOwn(object, name) === null) || hasNestedChange;
}

function isNonNullable(schema: JsonSchema): boolean {
  return schema.nullable !== true;
}

const hasDefaultsCache = new WeakMap<JsonSchema, boolean>();

/** Whether the schema has any defaults. Most schemas have none, which lets reads skip copying the object. */
export function hasDefaults(schema: JsonSchema | undefined): boolean {
  if (schema === undefined) return false;
  let found = hasDefaultsCache.get(schema);
  if (found === undefined) {
    found =
      schema.default !== undefined ||
      hasDefaults(itemSchemaOf(schema)) ||
      hasDefaults(mapValueSchemaOf(schema)) ||
      Object.values(schema.properties ?? {}).some(hasDefaults);
    hasDefaultsCache.set(schema, found);
  }
  return found;
}
