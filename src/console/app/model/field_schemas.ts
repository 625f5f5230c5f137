/** Looks up a kind's fields in the API's OpenAPI document. The functions here are pure. */

export interface Schema {
  readonly $ref?: string;
  readonly allOf?: readonly Schema[];
  readonly oneOf?: readonly Schema[];
  readonly type?: string;
  readonly description?: string;
  readonly enum?: readonly unknown[];
  readonly required?: readonly string[];
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly additionalProperties?: Schema | boolean;
  readonly items?: Schema;
  readonly "x-kubernetes-preserve-unknown-fields"?: boolean;
  readonly "x-kubernetes-embedded-resource"?: boolean;
  readonly "x-kubernetes-group-version-kind"?: readonly { readonly kind: string }[];
}

/** The OpenAPI document of one API group version. */
export interface OpenApi {
  readonly components?: { readonly schemas?: Readonly<Record<string, Schema>> };
}

export class FieldSchemas {
  readonly #schemas: Readonly<Record<string, Schema>>;
  /** The kind's schema. If the document lacks the kind, the schema is empty and accepts anything. */
  readonly root: Schema;

  constructor(document: OpenApi, kind: string) {
    this.#schemas = document.components?.schemas ?? {};
    const describesKind = (schema: Schema) =>
      schema["x-kubernetes-group-version-kind"]?.some((one) => one.kind === kind);
    this.root = Object.values(this.#schemas).find(describesKind) ?? {};
  }

  /** Returns the schema of the field `key` in `parent`, or undefined if there is no such field. */
  field(parent: Schema, key: string): Schema | undefined {
    const { properties, additionalProperties: additional } = parent;
    if (properties !== undefined && Object.hasOwn(properties, key)) return this.#resolveRef(properties[key]);
    if (typeof additional === "object") return this.#resolveRef(additional);
    const allowsUnknownFields =
      parent["x-kubernetes-preserve-unknown-fields"] || parent["x-kubernetes-embedded-resource"] || additional;
    return properties === undefined || allowsUnknownFields ? {} : undefined;
  }

  itemSchema(parent: Schema): Schema {
    return this.#resolveRef(parent.items);
  }

  /** Unwraps lists, even nested ones, and returns the schema of their items. Any other schema is returned unchanged. */
  unwrapLists(parent: Schema): Schema {
    return parent.type === "array" ? this.unwrapLists(this.itemSchema(parent)) : parent;
  }

  /**
   * Returns the schema at a path of field names. If a field on the path is a list, the lookup continues in the schema
   * of its items.
   */
  atPath(keys: readonly string[]): Schema | undefined {
    return keys.reduce<Schema | undefined>(
      (parent, key) => parent && this.field(this.unwrapLists(parent), key),
      this.root,
    );
  }

  /** The type as `kubectl explain` prints it, such as "[]object" or "integer | string". */
  typeOf(schema: Schema): string {
    return schema.type === "array" ? `[]${this.typeOf(this.itemSchema(schema))}` : typesOf(schema).join(" | ");
  }

  /** Resolves a $ref. The field's own description overrides that of its type. */
  #resolveRef(schema: Schema = {}): Schema {
    const { $ref = schema.allOf?.[0]?.$ref, ...ownKeywords } = schema;
    return $ref === undefined ? schema : { ...this.#schemas[$ref.slice($ref.lastIndexOf("/") + 1)], ...ownKeywords };
  }
}

/** The types that a schema allows. An empty list allows any type. */
export function typesOf({ type, oneOf = [] }: Schema): string[] {
  return type === undefined ? oneOf.flatMap((one) => one.type ?? []) : [type];
}
