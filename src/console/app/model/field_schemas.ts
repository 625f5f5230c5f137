/** Looks up a kind's fields in the API's OpenAPI document. Pure. */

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

/** Of one version of one group. */
export interface OpenApi {
  readonly components?: { readonly schemas?: Readonly<Record<string, Schema>> };
}

export class FieldSchemas {
  readonly #all: Readonly<Record<string, Schema>>;
  /** Empty, and so content with anything, where the document does not know the kind. */
  readonly root: Schema;

  constructor(document: OpenApi, kind: string) {
    this.#all = document.components?.schemas ?? {};
    const isOwn = (schema: Schema) => schema["x-kubernetes-group-version-kind"]?.some((one) => one.kind === kind);
    this.root = Object.values(this.#all).find(isOwn) ?? {};
  }

  /** undefined: there is no such field. */
  field(of: Schema, key: string): Schema | undefined {
    const { properties, additionalProperties: others } = of;
    if (properties !== undefined && Object.hasOwn(properties, key)) return this.#resolved(properties[key]);
    if (typeof others === "object") return this.#resolved(others);
    const isOpen = of["x-kubernetes-preserve-unknown-fields"] || of["x-kubernetes-embedded-resource"] || others;
    return properties === undefined || isOpen ? {} : undefined;
  }

  item(of: Schema): Schema {
    return this.#resolved(of.items);
  }

  /** Of a list its entries', else itself. */
  entry(of: Schema): Schema {
    return of.type === "array" ? this.entry(this.item(of)) : of;
  }

  /** Lists on the way are gone through. */
  at(keys: readonly string[]): Schema | undefined {
    return keys.reduce<Schema | undefined>((of, key) => of && this.field(this.entry(of), key), this.root);
  }

  /** As `kubectl explain` writes it: "[]object", "integer | string". */
  typeOf(schema: Schema): string {
    return schema.type === "array" ? `[]${this.typeOf(this.item(schema))}` : typesOf(schema).join(" | ");
  }

  /** A field's own description goes before its type's. */
  #resolved(schema: Schema = {}): Schema {
    const { $ref = schema.allOf?.[0]?.$ref, ...own } = schema;
    return $ref === undefined ? schema : { ...this.#all[$ref.slice($ref.lastIndexOf("/") + 1)], ...own };
  }
}

/** Empty: any. */
export function typesOf({ type, oneOf = [] }: Schema): string[] {
  return type === undefined ? oneOf.flatMap((one) => one.type ?? []) : [type];
}
