import { isRecord } from "../../lib/record.ts";
import { checkMessage } from "../machinery/check.ts";
import {
  boolean,
  double,
  type Infer,
  int64,
  json,
  list,
  type Message,
  map,
  message,
  optional,
  required,
  string,
} from "../schema.ts";

const schemaPrefix = "io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1";

export const ExternalDocumentation = message(`${schemaPrefix}.ExternalDocumentation`, {
  description: optional(1, string),
  url: optional(2, string),
});

export const ValidationRule = message(`${schemaPrefix}.ValidationRule`, {
  fieldPath: optional(5, string),
  message: optional(2, string),
  messageExpression: optional(3, string),
  optionalOldSelf: optional(6, boolean),
  reason: optional(4, string),
  rule: required(1, string),
});
export type ValidationRule = Infer<typeof ValidationRule>;

/**
 * An OpenAPI v3 schema in a CRD. Some fields allow several types: for example, `items` is a schema or a list of
 * schemas. These fields are declared as untyped `json`, and `checkNestedSchemas` checks their content.
 */
export const JsonSchemaProps: Message = message(`${schemaPrefix}.JSONSchemaProps`, {
  $ref: optional(3, string),
  $schema: optional(2, string),
  additionalItems: optional(33, json),
  additionalProperties: optional(30, json),
  allOf: optional(25, () => list(JsonSchemaProps), { listType: "atomic" }),
  anyOf: optional(27, () => list(JsonSchemaProps), { listType: "atomic" }),
  default: optional(8, json),
  definitions: optional(34, () => map(JsonSchemaProps)),
  dependencies: optional(32, map(json)),
  description: optional(4, string),
  enum: optional(20, list(json), { listType: "atomic" }),
  example: optional(36, json),
  exclusiveMaximum: optional(10, boolean),
  exclusiveMinimum: optional(12, boolean),
  externalDocs: optional(35, ExternalDocumentation),
  format: optional(6, string),
  id: optional(1, string),
  items: optional(24, json),
  maxItems: optional(16, int64),
  maxLength: optional(13, int64),
  maxProperties: optional(21, int64),
  maximum: optional(9, double),
  minItems: optional(17, int64),
  minLength: optional(14, int64),
  minProperties: optional(22, int64),
  minimum: optional(11, double),
  multipleOf: optional(19, double),
  not: optional(28, () => JsonSchemaProps),
  nullable: optional(37, boolean),
  oneOf: optional(26, () => list(JsonSchemaProps), { listType: "atomic" }),
  pattern: optional(15, string),
  patternProperties: optional(31, () => map(JsonSchemaProps)),
  properties: optional(29, () => map(JsonSchemaProps)),
  required: optional(23, list(string), { listType: "atomic" }),
  title: optional(7, string),
  type: optional(5, string),
  uniqueItems: optional(18, boolean),
  "x-kubernetes-embedded-resource": optional(39, boolean),
  "x-kubernetes-int-or-string": optional(40, boolean),
  "x-kubernetes-list-map-keys": optional(41, list(string), { listType: "atomic" }),
  "x-kubernetes-list-type": optional(42, string),
  "x-kubernetes-map-type": optional(43, string),
  "x-kubernetes-preserve-unknown-fields": optional(38, boolean),
  "x-kubernetes-validations": optional(44, list(ValidationRule), {
    patchMergeKey: "rule",
    patchStrategy: "merge",
    listType: "map",
    listMapKeys: ["rule"],
  }),
});

/** The type of `JsonSchemaProps`, written by hand because TypeScript cannot infer a recursive type. */
export interface JsonSchema {
  readonly $ref?: string;
  readonly $schema?: string;
  readonly additionalItems?: JsonSchema | boolean;
  readonly additionalProperties?: JsonSchema | boolean;
  readonly allOf?: readonly JsonSchema[];
  readonly anyOf?: readonly JsonSchema[];
  readonly default?: unknown;
  readonly definitions?: Readonly<Record<string, JsonSchema>>;
  readonly dependencies?: Readonly<Record<string, JsonSchema | readonly string[]>>;
  readonly description?: string;
  readonly enum?: readonly unknown[];
  readonly example?: unknown;
  readonly exclusiveMaximum?: boolean;
  readonly exclusiveMinimum?: boolean;
  readonly externalDocs?: Infer<typeof ExternalDocumentation>;
  readonly format?: string;
  readonly id?: string;
  readonly items?: JsonSchema | readonly JsonSchema[];
  readonly maxItems?: number;
  readonly maxLength?: number;
  readonly maxProperties?: number;
  readonly maximum?: number;
  readonly minItems?: number;
  readonly minLength?: number;
  readonly minProperties?: number;
  readonly minimum?: number;
  readonly multipleOf?: number;
  readonly not?: JsonSchema;
  readonly nullable?: boolean;
  readonly oneOf?: readonly JsonSchema[];
  readonly pattern?: string;
  readonly patternProperties?: Readonly<Record<string, JsonSchema>>;
  readonly properties?: Readonly<Record<string, JsonSchema>>;
  readonly required?: readonly string[];
  readonly title?: string;
  readonly type?: string;
  readonly uniqueItems?: boolean;
  readonly "x-kubernetes-embedded-resource"?: boolean;
  readonly "x-kubernetes-int-or-string"?: boolean;
  readonly "x-kubernetes-list-map-keys"?: readonly string[];
  readonly "x-kubernetes-list-type"?: string;
  readonly "x-kubernetes-map-type"?: string;
  readonly "x-kubernetes-preserve-unknown-fields"?: boolean;
  readonly "x-kubernetes-validations"?: readonly ValidationRule[];
}

/**
 * Checks the nested schemas in the fields that `JsonSchemaProps` declares as `json`. Unknown fields of nested schemas
 * are dropped silently, as in Kubernetes. Returns the same object if nothing changed. Throws TypeMismatch if a field
 * has the wrong type.
 */
export function checkNestedSchemas(schema: unknown): unknown {
  if (!isRecord(schema)) return schema;
  let copy: Record<string, unknown> | undefined;
  for (const [name, value] of Object.entries(schema)) {
    const checked = checkNestedField(name, value);
    if (checked === value) continue;
    copy ??= { ...schema };
    copy[name] = checked;
  }
  return copy ?? schema;
}

function checkNestedField(name: string, value: unknown): unknown {
  switch (name) {
    case "items":
      return Array.isArray(value) ? checkItems(value, checkUntypedSchema) : checkUntypedSchema(value);
    case "additionalItems":
    case "additionalProperties":
      return typeof value === "boolean" ? value : checkUntypedSchema(value);
    case "dependencies":
      return checkValues(value, (dependency) =>
        Array.isArray(dependency) ? dependency : checkUntypedSchema(dependency),
      );
    case "not":
      return checkNestedSchemas(value);
    case "allOf":
    case "anyOf":
    case "oneOf":
      return Array.isArray(value) ? checkItems(value, checkNestedSchemas) : value;
    case "definitions":
    case "patternProperties":
    case "properties":
      return checkValues(value, checkNestedSchemas);
    default:
      return value;
  }
}

function checkUntypedSchema(value: unknown): unknown {
  return checkNestedSchemas(checkMessage(JsonSchemaProps, value).object);
}

function checkItems(values: readonly unknown[], check: (value: unknown) => unknown): readonly unknown[] {
  const checked = values.map(check);
  return checked.some((value, index) => value !== values[index]) ? checked : values;
}

function checkValues(values: unknown, check: (value: unknown) => unknown): unknown {
  if (!isRecord(values)) return values;
  const checked = Object.entries(values).map(([key, value]) => [key, check(value)] as const);
  return checked.some(([key, value]) => value !== values[key]) ? Object.fromEntries(checked) : values;
}
