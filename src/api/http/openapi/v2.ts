import type { AnyKind } from "../../../kinds/kind.ts";
import { concatBytes } from "../../../lib/bytes.ts";
import { stringifyJson } from "../../../lib/json/text.ts";
import { isRecord } from "../../../lib/record.ts";
import { verbsOf } from "../api_resources.ts";
import { lengthDelimitedField } from "../codec/protobuf_writer.ts";
import type { Descriptions } from "./descriptions.ts";
import { type JsonSchema, openApiV2Dialect, SchemaCollection } from "./schemas.ts";

/**
 * The definitions of an OpenAPI v2 document. Wherry's v2 document defines all kinds, but has no paths. kubectl still
 * needs v2 for two things:
 * - Validating the items of a `kind: List`, because v3 does not describe that kind.
 * - `kubectl explain --output plaintext-openapiv2`.
 */
export type Definitions = Readonly<Record<string, JsonSchema>>;

export function definitionsOf(kinds: readonly AnyKind[], descriptions: Descriptions): Definitions {
  const schemas = new SchemaCollection(openApiV2Dialect, descriptions);
  for (const kind of kinds) {
    schemas.addKind(kind);
    if (verbsOf(kind).includes("list")) schemas.addList(kind);
  }
  return schemas.sorted();
}

/**
 * Encodes the document as JSON or protobuf. `encodeDefinitions` encodes one set of definitions, and `assembleDocument`
 * assembles the full document from such encoded sets.
 */
export interface DocumentEncoding {
  readonly contentType: string;
  encodeDefinitions(definitions: Definitions): Uint8Array;
  assembleDocument(productVersion: string, encodedDefinitions: readonly Uint8Array[]): Uint8Array<ArrayBuffer>;
}

const encoder = new TextEncoder();
const swagger = "2.0";
const title = "Kubernetes";

export const jsonEncoding: DocumentEncoding = {
  contentType: "application/json",
  encodeDefinitions: (definitions) => encoder.encode(stringifyJson(definitions).slice(1, -1)),
  assembleDocument(version, encodedDefinitions) {
    const head = JSON.stringify({ swagger, info: { title, version }, paths: {} }).slice(0, -1);
    const comma = encoder.encode(",");
    const parts = encodedDefinitions
      .filter(({ length }) => length > 0)
      .flatMap((part, at) => (at === 0 ? [part] : [comma, part]));
    return concatBytes([encoder.encode(`${head},"definitions":{`), ...parts, encoder.encode("}}")]);
  },
};

/**
 * Encodes the document as the protobuf message openapi.v2.Document (github.com/google/gnostic-models), which kubectl
 * requests.
 */
export const protobufEncoding: DocumentEncoding = {
  contentType: "application/com.github.proto-openapi.spec.v2.v1.0+protobuf",
  encodeDefinitions: encodeNamedSchemas,
  assembleDocument: (version, encodedDefinitions) =>
    concatBytes([
      lengthDelimitedField(1, swagger),
      lengthDelimitedField(2, concatBytes([lengthDelimitedField(1, title), lengthDelimitedField(2, version)])),
      lengthDelimitedField(8, ""),
      lengthDelimitedField(9, concatBytes(encodedDefinitions)),
    ]),
};

/** Encodes the protobuf message Definitions or Properties. Each of them is a list of NamedSchema messages. */
function encodeNamedSchemas(schemas: Readonly<Record<string, unknown>>): Uint8Array {
  return concatBytes(
    Object.entries(schemas).map(([name, schema]) =>
      lengthDelimitedField(
        1,
        concatBytes([lengthDelimitedField(1, name), lengthDelimitedField(2, encodeSchema(schema))]),
      ),
    ),
  );
}

/** Encodes openapi.v2.Schema, for the keywords that schemas.ts generates. */
function encodeSchema(schema: unknown): Uint8Array {
  if (!isRecord(schema)) return new Uint8Array(0);
  return concatBytes(Object.entries(schema).flatMap(([keyword, value]) => encodeKeyword(keyword, value)));
}

function encodeKeyword(keyword: string, value: unknown): Uint8Array[] {
  switch (keyword) {
    case "$ref":
      return [lengthDelimitedField(1, String(value))];
    case "format":
      return [lengthDelimitedField(2, String(value))];
    case "title":
      return [lengthDelimitedField(3, String(value))];
    case "description":
      return [lengthDelimitedField(4, String(value))];
    case "default":
      return [lengthDelimitedField(5, encodeAny(value))];
    case "enum":
      return Array.isArray(value) ? value.map((one) => lengthDelimitedField(20, encodeAny(one))) : [];
    case "required":
      return Array.isArray(value) ? value.map((name) => lengthDelimitedField(19, String(name))) : [];
    case "additionalProperties":
      return [lengthDelimitedField(21, lengthDelimitedField(1, encodeSchema(value)))];
    case "type":
      return [lengthDelimitedField(22, lengthDelimitedField(1, String(value)))];
    case "items":
      return [lengthDelimitedField(23, lengthDelimitedField(1, encodeSchema(value)))];
    case "properties":
      // Omit an empty `properties`. Clients would read it as "no field is allowed", whereas without it any field is
      // allowed.
      return isRecord(value) && Object.keys(value).length > 0
        ? [lengthDelimitedField(25, encodeNamedSchemas(value))]
        : [];
    default:
      if (validationKeywords.has(keyword)) return [];
      if (keyword.startsWith("x-"))
        return [
          lengthDelimitedField(
            31,
            concatBytes([lengthDelimitedField(1, keyword), lengthDelimitedField(2, encodeAny(value))]),
          ),
        ];
      throw new Error(`Cannot write the keyword "${keyword}" of an OpenAPI v2 schema: add its field number here`);
  }
}

/**
 * Validation keywords in the schemas of custom resources. The protobuf encoding omits them, because its clients check
 * only field names and types.
 */
const validationKeywords: ReadonlySet<string> = new Set(
  "maximum exclusiveMaximum minimum exclusiveMinimum maxLength minLength pattern maxItems minItems uniqueItems multipleOf maxProperties minProperties externalDocs example".split(
    " ",
  ),
);

const encodedKeywords: ReadonlySet<string> = new Set(
  "$ref format title description default enum required additionalProperties type items properties".split(" "),
);

/** Whether both encodings accept a keyword. Used to filter the schemas of extension servers. */
export function isEncodable(keyword: string): boolean {
  return encodedKeywords.has(keyword) || validationKeywords.has(keyword) || keyword.startsWith("x-");
}

/** Encodes openapi.v2.Any. It holds YAML text, and JSON is valid YAML. */
function encodeAny(value: unknown): Uint8Array {
  return lengthDelimitedField(2, stringifyJson(value));
}
