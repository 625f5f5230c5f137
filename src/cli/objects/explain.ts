import { z } from "zod";

/** The part of an OpenAPI v3 schema that `wherry explain` shows. */
export interface Schema {
  readonly $ref?: string | undefined;
  readonly allOf?: readonly Schema[] | undefined;
  readonly type?: string | undefined;
  readonly description?: string | undefined;
  readonly properties?: Readonly<Record<string, Schema>> | undefined;
  readonly items?: Schema | undefined;
  readonly additionalProperties?: Schema | boolean | undefined;
  readonly required?: readonly string[] | undefined;
  readonly enum?: readonly unknown[] | undefined;
}

const Schema: z.ZodType<Schema> = z.lazy(() =>
  z.object({
    $ref: z.string().optional(),
    allOf: z.array(Schema).optional(),
    type: z.string().optional(),
    description: z.string().optional(),
    properties: z.record(z.string(), Schema).optional(),
    items: Schema.optional(),
    additionalProperties: z.union([z.boolean(), Schema]).optional(),
    required: z.array(z.string()).optional(),
    enum: z.array(z.unknown()).optional(),
  }),
);

const GroupVersionKinds = z.array(z.object({ group: z.string(), version: z.string(), kind: z.string() }));
const Document = z.object({ components: z.object({ schemas: z.record(z.string(), z.unknown()) }) });

export interface GroupVersionKind {
  readonly group: string;
  readonly version: string;
  readonly kind: string;
}

/**
 * The schemas of one API group version. Each schema is parsed on demand, because the OpenAPI document is several
 * megabytes in size.
 */
export class Schemas {
  readonly #schemas: Readonly<Record<string, unknown>>;

  constructor(document: unknown) {
    this.#schemas = Document.parse(document).components.schemas;
  }

  ofKind({ group, version, kind }: GroupVersionKind): Schema | undefined {
    for (const schema of Object.values(this.#schemas)) {
      const parsed = z.object({ "x-kubernetes-group-version-kind": GroupVersionKinds }).safeParse(schema);
      const names = parsed.data?.["x-kubernetes-group-version-kind"] ?? [];
      if (names.some((name) => name.kind === kind && name.group === group && name.version === version))
        return Schema.parse(schema);
    }
    return undefined;
  }

  /** Returns the schema, followed by the schemas that its $ref chain resolves to. */
  referenceChain(schema: Schema): Schema[] {
    const ref = referenceOf(schema);
    const found = ref === undefined ? undefined : this.#schemas[ref];
    return found === undefined ? [schema] : [schema, ...this.referenceChain(Schema.parse(found))];
  }

  /** Resolves references, and descends into array items and map values until it reaches an object or a scalar. */
  elementSchema(schema: Schema): Schema {
    const resolved = this.referenceChain(schema).at(-1) ?? schema;
    const { items, additionalProperties } = resolved;
    if (items !== undefined) return this.elementSchema(items);
    return typeof additionalProperties === "object" && resolved.properties === undefined
      ? this.elementSchema(additionalProperties)
      : resolved;
  }

  /** The Go-style type name, such as "[]Container" or "map[string]string". A named scalar is shown as its base type. */
  typeName(schema: Schema): string {
    const ref = referenceOf(schema);
    const { type, items, additionalProperties } = this.referenceChain(schema).at(-1) ?? schema;
    if (type === "array") return `[]${items === undefined ? "Object" : this.typeName(items)}`;
    if (type !== undefined && type !== "object") return type;
    if (ref !== undefined) return ref.slice(ref.lastIndexOf(".") + 1);
    return typeof additionalProperties === "object" ? `map[string]${this.typeName(additionalProperties)}` : "Object";
  }
}

function referenceOf({ $ref, allOf = [] }: Schema): string | undefined {
  const ref = $ref ?? (allOf.length === 1 ? allOf[0]?.$ref : undefined);
  return ref?.slice(ref.lastIndexOf("/") + 1);
}

/**
 * Formats the part of the output that follows the KIND and VERSION lines. `field` is the last segment of the field
 * path, if a path was given.
 */
export function explainText(schemas: Schemas, schema: Schema, field: string | undefined, recursive: boolean): string {
  const elementSchema = schemas.elementSchema(schema);
  const descriptions = [
    ...schemas.referenceChain(schema),
    ...(schema.items === undefined ? [] : schemas.referenceChain(schema.items)),
  ]
    .concat(typeof schema.additionalProperties === "object" ? schemas.referenceChain(schema.additionalProperties) : [])
    .flatMap(({ description }) => description || []);
  const values = schema.enum?.map((value) => `    ${value}\n`).join("");
  const head =
    field === undefined
      ? ""
      : `FIELD: ${field} <${schemas.typeName(schema)}>\n${values === undefined ? "\n\n" : `ENUM:\n${values}\n`}`;
  const descriptionText =
    descriptions.length === 0 ? "    <empty>\n" : `${descriptions.map(wrapDescription).join("")}    \n`;
  const text = `${head}DESCRIPTION:\n${descriptionText}`;
  const fields =
    elementSchema.properties === undefined
      ? ""
      : `FIELDS:\n${fieldLines(schemas, elementSchema, recursive, "  ", new Set([itemType(schemas, schema)]))}`;
  return `${text}${fields}\n`;
}

/** Formats an enum's values. Shows at most four, as kubectl does. */
function enumText(values: readonly unknown[]): string {
  return values.length > 4 ? `${values.slice(0, 4).join(", ")}, ....` : values.join(", ");
}

function itemType(schemas: Schemas, schema: Schema): string {
  return schemas.typeName(schema).replace(/^(\[\]|map\[string\])+/, "");
}

function fieldLines(
  schemas: Schemas,
  { properties = {}, required = [] }: Schema,
  recursive: boolean,
  indent: string,
  ancestors: ReadonlySet<string>,
): string {
  return Object.entries(properties)
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([name, schema]) => {
      const line = `${indent}${name}\t<${schemas.typeName(schema)}>${required.includes(name) ? " -required-" : ""}\n`;
      const values = schema.enum === undefined ? "" : `${indent}enum: ${enumText(schema.enum)}\n`;
      if (!recursive) return `${line}${values}${wrapDescription(schema.description || "<no description>")}\n`;
      // Do not expand a recursive type again.
      const type = itemType(schemas, schema);
      if (type !== "Object" && ancestors.has(type)) return line + values;
      const nestedAncestors = new Set([...ancestors, type]);
      return line + values + fieldLines(schemas, schemas.elementSchema(schema), true, `${indent}  `, nestedAncestors);
    })
    .join("");
}

/** Wraps text at 80 columns, including a 4-space indent. Blank lines and indented lines are not joined to others. */
function wrapDescription(text: string): string {
  const width = 76;
  const paragraphs: string[] = [];
  for (const line of text.split("\n").map((raw) => raw.trimEnd())) {
    const last = paragraphs.at(-1);
    if (last === undefined || last === "" || line === "" || /^\s/.test(line) || /^\s/.test(last)) paragraphs.push(line);
    else paragraphs[paragraphs.length - 1] = `${last} ${line}`;
  }
  const lines: string[] = [];
  for (const paragraph of paragraphs) {
    let remainingText = paragraph;
    while (remainingText.length > width) {
      const lastSpace = remainingText.lastIndexOf(" ", width);
      const breakIndex = lastSpace > 0 ? lastSpace : remainingText.indexOf(" ", width);
      if (breakIndex < 0) break;
      lines.push(remainingText.slice(0, breakIndex).trimEnd());
      remainingText = remainingText.slice(breakIndex).trimStart();
    }
    lines.push(remainingText);
  }
  return lines.map((line) => `    ${line}\n`).join("");
}
