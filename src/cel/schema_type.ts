import type { SizeEstimate } from "./cost.ts";
import type { SizeLookup } from "./estimate.ts";
import { bool, bytes, double, duration, dyn, int, type ObjectField, string, type Type, timestamp } from "./types.ts";

/** The part of a structural schema (JSONSchemaProps) that is relevant to expressions. */
export interface RuleSchema {
  readonly type?: string;
  readonly format?: string;
  readonly properties?: Readonly<Record<string, RuleSchema>>;
  readonly items?: RuleSchema | readonly RuleSchema[];
  readonly additionalProperties?: RuleSchema | boolean;
  readonly allOf?: readonly RuleSchema[];
  readonly required?: readonly string[];
  readonly enum?: readonly unknown[];
  readonly default?: unknown;
  readonly maxItems?: number;
  readonly maxLength?: number;
  readonly maxProperties?: number;
  readonly "x-kubernetes-embedded-resource"?: boolean;
  readonly "x-kubernetes-int-or-string"?: boolean;
  readonly "x-kubernetes-list-map-keys"?: readonly string[];
  readonly "x-kubernetes-list-type"?: string;
  readonly "x-kubernetes-validations"?: readonly SchemaRule[];
}

/** One entry of x-kubernetes-validations. */
export interface SchemaRule {
  readonly rule: string;
  readonly message?: string | undefined;
  readonly messageExpression?: string | undefined;
  readonly reason?: string | undefined;
  readonly fieldPath?: string | undefined;
  readonly optionalOldSelf?: boolean | undefined;
}

/** The maximum request size in bytes, which bounds every value that the schema does not limit. */
const maxRequestBytes = 3 * 1024 * 1024;

/** A structural schema as a CEL type, with size bounds. */
export interface SchemaType {
  readonly type: Type;
  /** The maximum number of characters, items or entries; 0 for types without a size. */
  readonly maxSize: number;
  /** The length in bytes of the shortest JSON encoding. */
  readonly minJsonBytes: number;
  readonly item?: SchemaType;
  readonly fields?: ReadonlyMap<string, SchemaType>;
}

const scalar = (type: Type, minJsonBytes: number, max = 0): SchemaType => ({ type, minJsonBytes, maxSize: max });
const mapKeyType = scalar(string, 2, 0);

/**
 * Converts a schema to a CEL type. Returns undefined if the schema has no type, or is a list or map of untyped values.
 * Expressions cannot access such values.
 *
 * `isResourceRoot` is true for the top-level schema of a resource, which implicitly has `kind` and `metadata.name`.
 * `name` becomes the CEL type name if the schema is an object.
 */
export function schemaType(declared: RuleSchema, isResourceRoot: boolean, name = "self"): SchemaType | undefined {
  if (declared["x-kubernetes-int-or-string"] === true) return scalar(dyn, 1, maxStringBytes(declared));
  const schema = isResourceRoot ? withImplicitFields(declared) : declared;
  switch (schema.type) {
    case "array":
      return listType(schema, name);
    case "object":
      return mapValueSchemaOf(schema) === undefined ? objectType(schema, name) : mapType(schema, name);
    case "string":
      return textType(schema);
    case "boolean":
      return scalar(bool, 4);
    case "number":
      return scalar(double, 1);
    case "integer":
      return scalar(int, 1);
    default:
      return undefined;
  }
}

export function itemSchemaOf({ items }: RuleSchema): RuleSchema | undefined {
  // Safe cast: Array.isArray has excluded arrays, but TypeScript does not narrow readonly arrays.
  return Array.isArray(items) ? undefined : (items as RuleSchema | undefined);
}

export function mapValueSchemaOf({ additionalProperties: values }: RuleSchema): RuleSchema | undefined {
  return typeof values === "object" ? values : undefined;
}

const isEmbeddedResource = (schema: RuleSchema) => schema["x-kubernetes-embedded-resource"] === true;

function listType(schema: RuleSchema, name: string): SchemaType | undefined {
  const items = itemSchemaOf(schema);
  const item = items && schemaType(items, isEmbeddedResource(items), `${name}.@items`);
  if (item === undefined) return undefined;
  const keys = schema["x-kubernetes-list-map-keys"];
  const kind = schema["x-kubernetes-list-type"];
  const merge =
    kind === "set" ? kind : kind === "map" && keys ? { keys: keys.map((key) => escapeName(key) ?? key) } : undefined;
  return {
    type: { kind: "list", item: item.type, ...(merge === undefined ? {} : { merge }) },
    item,
    maxSize: Math.max(0, schema.maxItems ?? Math.floor((maxRequestBytes - 2) / (item.minJsonBytes + 1))),
    minJsonBytes: 2,
  };
}

function mapType(schema: RuleSchema, name: string): SchemaType | undefined {
  const values = mapValueSchemaOf(schema);
  const item = values && schemaType(values, isEmbeddedResource(values), `${name}.@values`);
  if (item === undefined) return undefined;
  return {
    type: { kind: "map", key: string, value: item.type },
    item,
    maxSize: Math.max(0, schema.maxProperties ?? Math.floor((maxRequestBytes - 2) / (item.minJsonBytes + 6))),
    minJsonBytes: 2,
  };
}

function objectType(schema: RuleSchema, name: string): SchemaType {
  const fields = new Map<string, SchemaType>();
  const celFields = new Map<string, ObjectField>();
  const required = new Set(schema.required);
  let minJsonBytes = 2;
  for (const [jsonName, property] of Object.entries(schema.properties ?? {})) {
    const field = schemaType(property, isEmbeddedResource(property), `${name}.${jsonName}`);
    if (field === undefined) continue;
    const escapedName = escapeName(jsonName);
    if (escapedName !== undefined) {
      fields.set(escapedName, field);
      celFields.set(escapedName, { jsonName, type: field.type });
    }
    if (required.has(jsonName) && property.default === undefined)
      minJsonBytes += jsonName.length + field.minJsonBytes + 4;
  }
  return { type: { kind: "object", name, fields: celFields }, fields, maxSize: 0, minJsonBytes };
}

/** The maximum length in bytes, at up to four bytes per character. */
function maxStringBytes({ maxLength }: RuleSchema): number {
  return maxLength === undefined ? maxRequestBytes - 2 : Math.max(0, maxLength) * 4;
}

function textType(schema: RuleSchema): SchemaType {
  switch (schema.format) {
    case "byte":
      return scalar(bytes, 2, Math.max(0, schema.maxLength ?? maxRequestBytes - 2));
    case "duration":
      return scalar(duration, 3, 32);
    case "date":
      return scalar(timestamp, 12, 12);
    case "date-time":
      return scalar(timestamp, 21, 32);
  }
  const values = schema.maxLength === undefined ? (schema.enum ?? []) : [];
  if (values.length === 0) return scalar(string, 2, maxStringBytes(schema));
  return scalar(string, 2, Math.max(...values.map((value) => (typeof value === "string" ? value.length : 0))));
}

const stringSchema: RuleSchema = { type: "string" };
/** The schema of metadata.name, with Kubernetes' length limit. */
const nameSchema: RuleSchema = { type: "string", maxLength: 253 };

function withImplicitFields(schema: RuleSchema): RuleSchema {
  const { kind, apiVersion, metadata } = schema.properties ?? {};
  const { name, generateName } = metadata?.properties ?? {};
  if ([kind, apiVersion, name, generateName].every((property) => property?.type === "string")) return schema;
  const metadataSchema = { type: "object", properties: { name: nameSchema, generateName: nameSchema } };
  return {
    ...schema,
    properties: { ...schema.properties, kind: stringSchema, apiVersion: stringSchema, metadata: metadataSchema },
  };
}

const keywords: ReadonlySet<string> = new Set(
  "true false null in as break const continue else for function if import let loop package namespace return var void while".split(
    " ",
  ),
);
const escapes: Readonly<Record<string, string>> = {
  __: "__underscores__",
  ".": "__dot__",
  "-": "__dash__",
  "/": "__slash__",
};

/**
 * Escapes a property name for use in expressions: "x-y" becomes `x__dash__y`. Undefined if the name cannot be escaped.
 */
function escapeName(name: string): string | undefined {
  if (!/^[A-Za-z_./-][\w./-]*$/.test(name)) return undefined;
  return keywords.has(name) ? `__${name}__` : name.replace(/__|[./-]/g, (found) => escapes[found] ?? found);
}

/** Returns the size bounds for estimating the cost of an expression whose `self` and `oldSelf` have the type `root`. */
export function sizesOf(root: SchemaType): SizeLookup {
  return ([, ...path]): SizeEstimate | undefined => {
    let node: SchemaType | undefined = root;
    for (const step of path) {
      if (step === "@indices") return undefined;
      node =
        step === "@keys" && node.type.kind === "map"
          ? mapKeyType
          : step === "@items" || step === "@values"
            ? node.item
            : node.fields?.get(step);
      if (node === undefined) return undefined;
    }
    return { min: 0, max: node.maxSize };
  };
}
