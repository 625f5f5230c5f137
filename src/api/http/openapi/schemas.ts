import { type AnyKind, type CustomResource, listKindOf } from "../../../kinds/kind.ts";
import { ListMeta, ObjectMeta } from "../../../kinds/meta/meta.ts";
import { type Field, fieldType, type Message, type Type } from "../../../kinds/schema.ts";
import type { Descriptions } from "./descriptions.ts";
import published from "./values.json" with { type: "json" };

export type JsonSchema = Readonly<Record<string, unknown>>;
export interface GroupVersionKind {
  readonly group: string;
  readonly version: string;
  readonly kind: string;
}

const apimachinery = "io.k8s.apimachinery.pkg";
/**
 * Custom resources copy the descriptions of apiVersion, kind and metadata from this definition. The choice of ConfigMap
 * is arbitrary, because all built-in kinds have these fields.
 */
export const commonFieldsDefinition = "io.k8s.api.core.v1.ConfigMap";

/**
 * The differences between OpenAPI v2 and v3: the form of a `$ref`, and the schemas of multi-type scalars such as
 * IntOrString.
 */
export interface OpenApiDialect {
  /** The prefix of a `$ref`. */
  readonly referencePrefix: string;
  /** Whether a `$ref` with sibling keywords must be wrapped in allOf. OpenAPI v3 ignores the siblings of `$ref`. */
  readonly wrapsReferences: boolean;
  readonly quantity: JsonSchema;
  readonly intOrString: JsonSchema;
  readonly any: JsonSchema;
  /** The schema of a custom resource. */
  customResourceSchema(resource: CustomResource, objectFields: JsonSchema): JsonSchema;
}

export const openApiV3Dialect: OpenApiDialect = {
  referencePrefix: "#/components/schemas/",
  wrapsReferences: true,
  quantity: { oneOf: [{ type: "string" }, { type: "number" }] },
  intOrString: { format: "int-or-string", oneOf: [{ type: "integer" }, { type: "string" }] },
  any: { type: "object" },
  customResourceSchema: (resource, objectFields) => resource.openApi(objectFields, 3),
};

/**
 * OpenAPI v2 has no oneOf, so Quantity and IntOrString are declared as strings. That works because v2 clients also
 * accept a number for a string. `any` is an empty schema, which accepts every value.
 */
export const openApiV2Dialect: OpenApiDialect = {
  referencePrefix: "#/definitions/",
  wrapsReferences: false,
  quantity: { type: "string" },
  intOrString: { type: "string", format: "int-or-string" },
  any: {},
  customResourceSchema: (resource, objectFields) => resource.openApi(objectFields, 2),
};

/** Scalars that have named definitions in Kubernetes' OpenAPI. */
function namedScalars({ quantity, intOrString, any }: OpenApiDialect) {
  const named: Readonly<Record<string, readonly [name: string, schema: JsonSchema]>> = {
    quantity: [`${apimachinery}.api.resource.Quantity`, quantity],
    intOrString: [`${apimachinery}.util.intstr.IntOrString`, intOrString],
    time: [`${apimachinery}.apis.meta.v1.Time`, { type: "string", format: "date-time" }],
    microTime: [`${apimachinery}.apis.meta.v1.MicroTime`, { type: "string", format: "date-time" }],
    duration: [`${apimachinery}.apis.meta.v1.Duration`, { type: "string" }],
    fieldsV1: [`${apimachinery}.apis.meta.v1.FieldsV1`, { type: "object" }],
    any: [`${apimachinery}.runtime.RawExtension`, any],
    json: ["io.k8s.apiextensions-apiserver.pkg.apis.apiextensions.v1.JSON", {}],
  };
  return named;
}
const plainScalars: Readonly<Record<string, JsonSchema>> = {
  string: { type: "string" },
  int32: { type: "integer", format: "int32" },
  int64: { type: "integer", format: "int64" },
  double: { type: "number", format: "double" },
  boolean: { type: "boolean" },
  bytes: { type: "string", format: "byte" },
};

/** The enum values, by definition and field. */
const enumValues: Readonly<Record<string, Readonly<Record<string, readonly string[]>> | undefined>> = published.values;

/**
 * The fields that Kubernetes' OpenAPI marks as required, by definition name. This differs from the `required` flag in
 * Wherry's own schemas, which only means that Go always serializes the field.
 */
const requiredFields: Readonly<Record<string, readonly string[] | undefined>> = published.required;

/** Adds an `enum` keyword to a schema. For a list or a map, the keyword is added to the element schema. */
function withEnum(schema: JsonSchema, values: readonly string[]): JsonSchema {
  for (const inner of ["items", "additionalProperties"]) {
    // Safe cast: both keywords hold schemas that `SchemaCollection` built.
    if (inner in schema) return { ...schema, [inner]: withEnum(schema[inner] as JsonSchema, values) };
  }
  return { ...schema, enum: values };
}

/**
 * Returns a struct type's required fields according to Wherry's own schema. This is the fallback for types that are not
 * in Kubernetes' OpenAPI, such as those of the metrics API. Types named "io.k8s.api.*" get no fallback, because
 * `requiredFields` covers them.
 */
function requiredFieldsFromSchema({ name, fields }: Message): string[] {
  if (name.startsWith("io.k8s.api.")) return [];
  return Object.entries(fields).flatMap(([field, { required }]) => (required ? [field] : []));
}

/**
 * Returns the kind's OpenAPI definition name. For a custom resource, the name starts with the reversed group, as in
 * "com.example.v1.Widget".
 */
function definitionName({ custom, schema, group, version, kind }: AnyKind): string {
  if (custom === undefined) return schema.name;
  return [...group.split(".").reverse(), version, kind].join(".");
}

/**
 * Collects the definitions of one OpenAPI document. As in protobuf, a "message" is a struct type. Adding a message also
 * adds the messages that it refers to.
 */
export class SchemaCollection {
  readonly #schemas: Record<string, JsonSchema> = {};
  readonly #dialect: OpenApiDialect;
  readonly #namedScalars: ReturnType<typeof namedScalars>;
  readonly #descriptions: Descriptions;

  constructor(dialect: OpenApiDialect, descriptions: Descriptions = {}) {
    this.#dialect = dialect;
    this.#descriptions = descriptions;
    this.#namedScalars = namedScalars(dialect);
  }

  has(message: Message): boolean {
    return message.name in this.#schemas;
  }

  /** The definitions, sorted by name. */
  sorted(): Record<string, JsonSchema> {
    return Object.fromEntries(Object.entries(this.#schemas).sort(([a], [b]) => (a < b ? -1 : 1)));
  }

  /** Adds a message and returns a `$ref` to it. `gvk` becomes its x-kubernetes-group-version-kind. */
  add(message: Message, gvk: readonly GroupVersionKind[] = []): JsonSchema {
    if (!(message.name in this.#schemas)) {
      // Register the name before visiting the fields, because a type may refer to itself.
      this.#schemas[message.name] = {};
      const properties: Record<string, JsonSchema> = {};
      const required = requiredFields[message.name] ?? requiredFieldsFromSchema(message);
      for (const [name, field] of Object.entries(message.fields)) {
        const property = this.#property(field, this.#descriptions[message.name]?.[name]);
        const values = enumValues[message.name]?.[name];
        properties[name] = values === undefined ? property : withEnum(property, values);
      }
      this.#schemas[message.name] = {
        ...this.#descriptionOf(message.name),
        type: "object",
        ...(Object.keys(properties).length > 0 ? { properties } : {}),
        ...(required.length > 0 ? { required } : {}),
        ...(message.mapType ? { "x-kubernetes-map-type": message.mapType } : {}),
      };
    }
    if (gvk.length > 0)
      this.#schemas[message.name] = { ...this.#schemas[message.name], "x-kubernetes-group-version-kind": gvk };
    return this.#reference(message.name);
  }

  /** Adds a kind and returns a reference to its schema. */
  addKind(kind: AnyKind): JsonSchema {
    const { group, version, custom, schema } = kind;
    const gvk = [{ group, version, kind: kind.kind }];
    if (custom === undefined) return this.add(schema, gvk);
    const name = definitionName(kind);
    this.#schemas[name] ??= {
      ...this.#dialect.customResourceSchema(custom, this.#commonFields()),
      "x-kubernetes-group-version-kind": gvk,
    };
    return this.#reference(name);
  }

  /** Adds the kind's list type and returns a reference to it. */
  addList(kind: AnyKind): JsonSchema {
    const { group, version } = kind;
    const gvk: GroupVersionKind = { group, version, kind: listKindOf(kind) };
    const list = `${definitionName(kind)}List`;
    const field = (name: string, schema: JsonSchema) => this.#withKeywords(schema, this.#descriptionOf(list, name));
    this.#schemas[list] = {
      ...this.#descriptionOf(list),
      type: "object",
      properties: {
        apiVersion: field("apiVersion", { type: "string" }),
        items: field("items", { type: "array", items: this.addKind(kind) }),
        kind: field("kind", { type: "string" }),
        metadata: field("metadata", this.add(ListMeta)),
      },
      required: ["items"],
      "x-kubernetes-group-version-kind": [gvk],
    };
    return this.#reference(list);
  }

  /** Returns the schemas of apiVersion, kind and metadata, with Kubernetes' descriptions. */
  #commonFields(): JsonSchema {
    const field = (name: string, schema: JsonSchema) =>
      this.#withKeywords(schema, this.#descriptionOf(commonFieldsDefinition, name));
    return {
      apiVersion: field("apiVersion", { type: "string" }),
      kind: field("kind", { type: "string" }),
      metadata: field("metadata", this.add(ObjectMeta)),
    };
  }

  #reference(name: string): JsonSchema {
    return { $ref: `${this.#dialect.referencePrefix}${name}` };
  }

  #descriptionOf(definition: string, field = ""): JsonSchema {
    const description = this.#descriptions[definition]?.[field];
    return description === undefined ? {} : { description };
  }

  #withKeywords(schema: JsonSchema, keywords: JsonSchema): JsonSchema {
    const needsAllOf = this.#dialect.wrapsReferences && "$ref" in schema && Object.keys(keywords).length > 0;
    return needsAllOf ? { ...keywords, allOf: [schema] } : { ...keywords, ...schema };
  }

  #property(field: Field, description: string | undefined): JsonSchema {
    const { patchMergeKey, patchStrategy, listType, listMapKeys, mapType, default: defaultValue } = field.options;
    return this.#withKeywords(this.#type(fieldType(field)), {
      ...(description === undefined ? {} : { description }),
      ...(defaultValue === undefined ? {} : { default: defaultValue }),
      ...(listType ? { "x-kubernetes-list-type": listType } : {}),
      ...(listMapKeys ? { "x-kubernetes-list-map-keys": listMapKeys } : {}),
      ...(mapType ? { "x-kubernetes-map-type": mapType } : {}),
      ...(patchMergeKey ? { "x-kubernetes-patch-merge-key": patchMergeKey } : {}),
      ...(patchStrategy ? { "x-kubernetes-patch-strategy": patchStrategy } : {}),
    });
  }

  #type(type: Type): JsonSchema {
    if (type.type === "message") return this.add(type);
    if (type.type === "list") return { type: "array", items: this.#type(type.item) };
    if (type.type === "map") return { type: "object", additionalProperties: this.#type(type.value) };
    const namedScalar = this.#namedScalars[type.type];
    if (!namedScalar) return plainScalars[type.type] ?? {};
    const [name, schema] = namedScalar;
    this.#schemas[name] = { ...this.#descriptionOf(name), ...schema };
    return this.#reference(name);
  }
}
