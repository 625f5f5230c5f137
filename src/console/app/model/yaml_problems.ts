/** Validates a manifest as it is typed, and finds the field at the cursor. The functions here are pure. */

import { type Document, isMap, isNode, isScalar, isSeq, parseDocument, visit } from "yaml";
import { editorStrings } from "./editor_strings.ts";
import { type FieldSchemas, type Schema, typesOf } from "./field_schemas.ts";

export interface Problem {
  readonly from: number;
  readonly to: number;
  readonly message: string;
}

function rangeOf(node: unknown): Pick<Problem, "from" | "to"> {
  const [from = 0, to = 0] = (isNode(node) && node.range) || [];
  return { from, to };
}

/** Returns the first syntax error if there is one, and otherwise the violations of the schema. */
export function problemsOf(text: string, schemas: FieldSchemas): Problem[] {
  const document = parseDocument(text, { prettyErrors: false });
  const { errors, contents } = document;
  // Later syntax errors are usually caused by the first one.
  const [error] = errors;
  if (error?.code === "MULTIPLE_DOCS")
    return [
      {
        from: error.pos[0],
        to: text.length,
        message: "Enter one object here. To apply several, deploy them as a file.",
      },
    ];
  if (error) {
    const message = error.code === "BLOCK_AS_IMPLICIT_KEY" ? editorStrings.secondColon : error.message;
    return [{ from: error.pos[0], to: Math.min(error.pos[1], text.length), message }];
  }
  const aliases = unresolvedAliases(document);
  if (aliases.length > 0) return aliases;
  if (!isMap(contents)) return [{ from: 0, to: text.length, message: editorStrings.notAnObject }];
  return [...schemaViolations(contents, schemas.root, undefined, schemas)];
}

/** The parser reports these only when it converts the document, and without a position. */
function unresolvedAliases(document: Document): Problem[] {
  const problems: Problem[] = [];
  visit(document, {
    Alias(_, alias) {
      if (alias.resolve(document) === undefined)
        problems.push({ ...rangeOf(alias), message: editorStrings.unknownAlias(alias.source) });
    },
  });
  return problems;
}

/** Yields the schema violations in `node`. If `node` is a value in a mapping, `keyNode` is its key. */
function* schemaViolations(node: unknown, schema: Schema, keyNode: unknown, schemas: FieldSchemas): Generator<Problem> {
  const actualType = typeOf(node);
  if (actualType === undefined) return;
  const allowedTypes = typesOf(schema);
  const range = rangeOf(isScalar(node) ? node : (keyNode ?? node));
  if (
    allowedTypes.length > 0 &&
    !allowedTypes.includes(actualType) &&
    !(actualType === "integer" && allowedTypes.includes("number"))
  ) {
    const needsQuotes = isScalar(node) && allowedTypes.includes("string");
    yield {
      ...range,
      message:
        editorStrings.wrongType(allowedTypes.join(" or "), actualType) + (needsQuotes ? editorStrings.quotingHint : ""),
    };
  } else if (isScalar(node)) {
    if (schema.enum && !schema.enum.includes(node.value)) yield { ...range, message: editorStrings.oneOf(schema.enum) };
    // kubectl reads a leading zero as octal, but YAML 1.2 reads it as decimal.
    if (actualType === "integer" && /^0\d/.test(node.source ?? ""))
      yield { ...range, message: editorStrings.leadingZero(`${node.source}`) };
  } else if (isSeq(node)) {
    for (const item of node.items) yield* schemaViolations(item, schemas.itemSchema(schema), undefined, schemas);
  } else if (isMap(node)) {
    for (const { key, value } of node.items) {
      const name = String(isScalar(key) ? key.value : key);
      const field = schemas.field(schema, name);
      if (isInvalidAmount(keyNode, value, field))
        yield { ...rangeOf(value), message: "Use a number with an optional unit, such as 512Mi, 2Gi or 500m." };
      else if (field !== undefined) yield* schemaViolations(value, field, key, schemas);
      else
        yield {
          ...rangeOf(key),
          message: editorStrings.unknownField(name, closestName(name, Object.keys(schema.properties ?? {}))),
        };
    }
  }
}

/** The server refuses a malformed quantity without naming its field. */
function isInvalidAmount(parentKey: unknown, node: unknown, schema: Schema | undefined): boolean {
  const isResource = isScalar(parentKey) && (parentKey.value === "limits" || parentKey.value === "requests");
  if (!isResource || !isScalar(node) || typeof node.value !== "string" || schema === undefined) return false;
  return (
    typesOf(schema).includes("number") && !/^[+-]?[\d.]+([KMGTPE]i|[numkMGTPE]|[eE][+-]?\d+)?$/.test(node.value.trim())
  );
}

/** Returns the JSON Schema type of a YAML node, or undefined for null and for an alias. */
function typeOf(node: unknown): string | undefined {
  if (isMap(node)) return "object";
  if (isSeq(node)) return "array";
  if (!isScalar(node) || node.value === null) return undefined;
  return Number.isInteger(node.value) ? "integer" : typeof node.value;
}

/** The most similar name, if it differs from the typed name in at most two adjacent characters. */
function closestName(typedName: string, names: readonly string[]): string | undefined {
  const distance = (name: string) => {
    const a = typedName.toLowerCase();
    const b = name.toLowerCase();
    const minLength = Math.min(a.length, b.length);
    let commonPrefix = 0;
    let commonSuffix = 0;
    while (commonPrefix < minLength && a[commonPrefix] === b[commonPrefix]) commonPrefix++;
    while (commonPrefix + commonSuffix < minLength && a.at(-1 - commonSuffix) === b.at(-1 - commonSuffix))
      commonSuffix++;
    return Math.max(a.length, b.length) - commonPrefix - commonSuffix;
  };
  return names.filter((name) => distance(name) <= 2).sort((a, b) => distance(a) - distance(b))[0];
}

/** Locates a field path such as "spec.containers[0].image". For a missing field, locates its nearest parent. */
export function rangeOfField(text: string, field: string): Pick<Problem, "from" | "to"> {
  let node: unknown = parseDocument(text).contents;
  let range = { from: 0, to: text.includes("\n") ? text.indexOf("\n") : text.length };
  for (const [matchedText, segment = matchedText] of field.matchAll(/\[([^\]]*)\]|[^.[]+/g)) {
    const pair = isMap(node) ? node.items.find(({ key }) => isScalar(key) && key.value === segment) : undefined;
    node = isSeq(node) ? node.items[Number(segment)] : pair?.value;
    if (node === undefined) break;
    range = rangeOf(pair?.key ?? (isMap(node) ? node.items[0]?.key : node));
  }
  return range;
}

export interface Cursor {
  /** The keys of the line's ancestors, outermost first. */
  readonly parents: readonly string[];
  /** The key on this line, which may be incomplete. */
  readonly key: string;
  /** Whether the cursor is after the colon. */
  readonly isInValue: boolean;
}

/**
 * Finds the field at the cursor. It uses indentation instead of the parser, because an incomplete line is not valid
 * YAML.
 */
export function cursorAt(text: string, offset: number): Cursor {
  const start = offset === 0 ? 0 : text.lastIndexOf("\n", offset - 1) + 1;
  const currentLine = parseLine(text.slice(start).split("\n", 1)[0] ?? "");
  const parents: string[] = [];
  let { column } = currentLine;
  for (const line of text.slice(0, start).split("\n").reverse().map(parseLine)) {
    if (line.colonIndex === undefined || line.column >= column) continue;
    parents.unshift(line.key);
    column = line.column;
  }
  return {
    parents,
    key: currentLine.key,
    isInValue: currentLine.colonIndex !== undefined && offset - start > currentLine.colonIndex,
  };
}

function parseLine(line: string) {
  const [matchedText = "", indent = "", key = "", colon] =
    /^( *(?:- +)*)["']?([^\s"':#]*)["']?(:(?=\s|$))?/.exec(line) ?? [];
  return { column: indent.length, key, colonIndex: colon === undefined ? undefined : matchedText.length - 1 };
}
