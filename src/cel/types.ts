/** A CEL type, as used by the type checker. Format it with `typeText`. */
export type Type =
  | { readonly kind: SimpleKind }
  | ListType
  | { readonly kind: "map"; readonly key: Type; readonly value: Type }
  | { readonly kind: "type"; readonly of: Type }
  /** A type parameter in a signature, such as A in list(A). */
  | { readonly kind: "param"; readonly name: string }
  | ObjectType
  /** A type with parameters and no fields: optional_type(T). */
  | { readonly kind: "opaque"; readonly name: string; readonly params: readonly Type[] };

export type SimpleKind =
  "bool" | "int" | "uint" | "double" | "string" | "bytes" | "null" | "duration" | "timestamp" | "dyn";

export interface ListType {
  readonly kind: "list";
  readonly item: Type;
  /**
   * Set only if x-kubernetes-list-type is "set" or "map". For such lists, equality ignores the order, and `+` merges
   * items. A "map" list is represented by `{ keys }`, the names of the fields that identify an item.
   */
  readonly merge?: "set" | { readonly keys: readonly string[] };
}

export interface ObjectType {
  readonly kind: "object";
  readonly name: string;
  /** The fields, keyed by the name used in expressions. Selecting any other field is a compile error. */
  readonly fields: ReadonlyMap<string, ObjectField>;
}

export interface ObjectField {
  /** The name in JSON, which may differ from the escaped name: "x-y" is `x__dash__y` in expressions. */
  readonly jsonName: string;
  readonly type: Type;
}

const simple = (kind: SimpleKind): Type => ({ kind });
export const bool = simple("bool");
export const int = simple("int");
export const uint = simple("uint");
export const double = simple("double");
export const string = simple("string");
export const bytes = simple("bytes");
export const nullType = simple("null");
export const duration = simple("duration");
export const timestamp = simple("timestamp");
export const dyn = simple("dyn");

export const listOf = (item: Type): ListType => ({ kind: "list", item });
export const mapOf = (key: Type, value: Type): Type => ({ kind: "map", key, value });
export const param = (name: string): Type => ({ kind: "param", name });
export const optionalOf = (type: Type): Type => ({ kind: "opaque", name: "optional_type", params: [type] });

export function objectOf(name: string, fields: Readonly<Record<string, Type>>): ObjectType {
  return {
    kind: "object",
    name,
    fields: new Map(Object.entries(fields).map(([field, type]) => [field, { jsonName: field, type }])),
  };
}

/** The T of optional_type(T); undefined for other types. */
export function unwrapOptionalType(type: Type): Type | undefined {
  return type.kind === "opaque" && type.name === "optional_type" ? type.params[0] : undefined;
}

/** Formats a type as in cel-go's messages, such as "map(string, list(int))". */
export function typeText(type: Type): string {
  switch (type.kind) {
    case "list":
      return `list(${typeText(type.item)})`;
    case "map":
      return `map(${typeText(type.key)}, ${typeText(type.value)})`;
    case "type":
      return `type(${typeText(type.of)})`;
    case "object":
      return type.name;
    case "param":
      return type.name;
    case "opaque":
      return type.params.length === 0 ? type.name : `${type.name}(${type.params.map(typeText).join(", ")})`;
    default:
      return type.kind;
  }
}

/**
 * Parses the type notation of library signatures: "list(A)", "map(string, int)", "optional_type(T)", "net.IP". A single
 * capital letter is a type parameter, and an unknown name is an opaque type.
 */
export function parseType(text: string): Type {
  const open = text.indexOf("(");
  if (open > 0) {
    const params = splitTypes(text.slice(open + 1, -1)).map(parseType);
    const [first = dyn, second = dyn] = params;
    const name = text.slice(0, open);
    if (name === "list") return listOf(first);
    if (name === "map") return mapOf(first, second);
    if (name === "type") return { kind: "type", of: first };
    return { kind: "opaque", name, params };
  }
  if (/^[A-Z]$/.test(text)) return param(text);
  const kind = simpleKinds.find((known) => known === text);
  return kind === undefined ? { kind: "opaque", name: text, params: [] } : simple(kind);
}

const simpleKinds: readonly SimpleKind[] = [
  "bool",
  "int",
  "uint",
  "double",
  "string",
  "bytes",
  "null",
  "duration",
  "timestamp",
  "dyn",
];

/** Splits at the commas that are outside parentheses. */
export function splitTypes(text: string): string[] {
  const parts: string[] = [];
  let depth = 0;
  let start = 0;
  for (let at = 0; at <= text.length; at++) {
    const char = text[at];
    if (char === "(") depth++;
    else if (char === ")") depth--;
    else if (at === text.length || (char === "," && depth === 0)) {
      const part = text.slice(start, at).trim();
      if (part !== "") parts.push(part);
      start = at + 1;
    }
  }
  return parts;
}
