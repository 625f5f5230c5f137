import {
  Composer,
  Document,
  type DocumentOptions,
  isAlias,
  isCollection,
  isMap,
  isNode,
  isScalar,
  isSeq,
  Lexer,
  LineCounter,
  type Pair,
  type ParseOptions,
  Parser,
  type SchemaOptions,
} from "yaml";
import { truncate } from "../../../kinds/machinery/check.ts";
import { parseJson } from "../../../lib/json/text.ts";
import { kubernetesTags } from "../../../lib/yaml/numbers.ts";
import { normalizeLineEndings } from "../../../lib/yaml/text.ts";
import { readBlockYaml } from "./block_yaml.ts";
import { maxJsonObjects, scanJson, tooManyObjectsMessage } from "./json_scan.ts";

/** A YAML parse error, with the message of Kubernetes' converter. */
export class YamlError extends Error {
  override readonly name = "YamlError";
}

const maxDepth = 1000;
const maxProblems = 100;

interface ParsedYaml {
  readonly value: unknown;
  /** Duplicate keys, in the format of Go's YAML parser: `line 9: key "foo" already set in map`. */
  readonly problems: readonly string[];
}

/**
 * The text length above which the fast parser is tried first. At this length, the full parser blocks the event loop for
 * about 15 ms.
 */
const fastParserThreshold = 16 * 1024;

/**
 * Parses YAML as Kubernetes does: YAML 1.1 booleans such as `yes`, merge keys and no timestamps. Reports duplicate
 * keys.
 */
export function parseYaml(text: string): ParsedYaml {
  return readYaml(normalizeLineEndings(text), text.length > fastParserThreshold);
}

/**
 * Parses the text with the first parser that can handle it: JSON, the fast block parser if enabled, or the full parser.
 */
export function readYaml(text: string, triesFastParser: boolean): ParsedYaml {
  try {
    return tryParseJson(text) ?? (triesFastParser ? tryFastParser(text) : undefined) ?? parseWithFullParser(text);
  } catch (cause) {
    // The parser is recursive, so deep nesting overflows the stack.
    if (cause instanceof RangeError) throw new YamlError("error converting YAML to JSON: yaml: exceeded max depth");
    throw cause;
  }
}

/**
 * Parses the text as JSON, or returns undefined if it is not valid JSON. Clients often send JSON as YAML, and JSON
 * parses a hundred times faster.
 */
function tryParseJson(text: string): ParsedYaml | undefined {
  if (!/^\s*[{[]/.test(text)) return undefined;
  const { error, duplicates } = scanJson(text);
  if (error !== undefined) return undefined;
  return { value: parseJson(text), problems: describeDuplicates(text, duplicates) };
}

/** Tries the fast parser for block-style YAML, which handles almost all long documents. */
function tryFastParser(text: string): ParsedYaml | undefined {
  const parsed = readBlockYaml(text, scalarResolver(), {
    depth: maxDepth,
    objects: maxJsonObjects,
    duplicates: maxProblems,
  });
  return parsed && { value: parsed.value, problems: describeDuplicates(text, parsed.duplicates) };
}

/** Resolves plain scalars for the fast parser with the full parser's rules. */
function scalarResolver(): (scalar: string) => unknown {
  const { schema, options: resolvedOptions } = new Document(null, options);
  const tags = schema.tags.flatMap((tag) => (tag.collection || tag.default !== true || !tag.test ? [] : [tag]));
  return (scalar) => {
    // Fast path. A scalar that starts with a letter or "/" is a string, a boolean or null. Booleans and null have at
    // most five characters, so a longer scalar is a string.
    if (scalar.length > 5 && /^[A-Za-z/]/.test(scalar)) return scalar;
    const tag = tags.find(({ test }) => test?.test(scalar));
    if (!tag) return scalar;
    const value = tag.resolve(scalar, () => {}, resolvedOptions);
    return isScalar(value) ? value.value : value;
  };
}

/** Formats duplicate keys with their line numbers. `duplicates` must be in document order. */
function describeDuplicates(
  text: string,
  duplicates: readonly { readonly key: string; readonly offset: number }[],
): string[] {
  let line = 1;
  let scannedOffset = 0;
  return duplicates.map(({ key, offset }) => {
    for (; scannedOffset < offset; scannedOffset++) if (text[scannedOffset] === "\n") line++;
    return duplicateKeyMessage(line, key);
  });
}

const maxKeyLength = 1024;
const duplicateKeyMessage = (line: number, key: unknown) =>
  `line ${line}: key ${JSON.stringify(typeof key === "string" ? truncate(key, maxKeyLength) : key)} already set in map`;

const options: ParseOptions & DocumentOptions & SchemaOptions = {
  version: "1.1",
  uniqueKeys: false,
  customTags: kubernetesTags,
};

/**
 * Parses with the full YAML parser, which also reports errors. It is slow, so for long texts it is only a fallback.
 * Tests compare the fast parser against it.
 */
export function parseWithFullParser(text: string): ParsedYaml {
  const lines = new LineCounter();
  const composer = new Composer(options);
  const [document, secondDocument] = composer.compose(tokensOf(text, lines), true, text.length);
  if (document === undefined) return { value: null, problems: [] };
  const [problem] = document.errors;
  if (problem !== undefined || secondDocument !== undefined) {
    const { line } = lines.linePos(problem?.pos[0] ?? secondDocument?.range[0] ?? 0);
    const message = problem ? firstLineWithoutPosition(problem.message) : "Source contains multiple documents";
    throw yamlError(`${line === 0 ? "" : `line ${line}: `}${message}`);
  }
  const problems: string[] = [];
  const lineOf = ({ key, value }: Pair) => {
    const node = isNode(value) ? value : isNode(key) ? key : undefined;
    return lines.linePos(node?.range?.[0] ?? 0).line;
  };
  const checker = new DocumentChecker((pair, key) => {
    if (problems.length < maxProblems) problems.push(duplicateKeyMessage(lineOf(pair), key));
  });
  checker.check(document.contents, 0);
  try {
    const value: unknown = document.toJS({ maxAliasCount: 100 });
    return { value, problems };
  } catch (cause) {
    throw yamlError(cause instanceof Error ? cause.message : String(cause));
  }
}

/**
 * The maximum number of lexemes for the full parser, about 400 kB of input. Each lexeme blocks the event loop for a few
 * microseconds.
 */
const maxLexemes = 200_000;
/**
 * The limit for the number of aliases multiplied by the number of lexemes. This product estimates the cost of resolving
 * aliases, because each alias requires a search of the entire document, and can expand to the size of the document.
 */
const maxAliasWork = 10_000_000;

function* tokensOf(text: string, lines: LineCounter) {
  const parser = new Parser(lines.addNewLine);
  lines.addNewLine(0);
  let lexemes = 0;
  let aliases = 0;
  for (const lexeme of new Lexer().lex(text)) {
    if (++lexemes > maxLexemes)
      throw yamlError(
        "the document is invalid, or too long for the YAML features it uses (anchors, tags, multi-line brackets): send it as JSON",
      );
    if (lexeme[0] === "*") aliases++;
    if (aliases * lexemes > maxAliasWork)
      throw yamlError("too many aliases for a document of this size: send it as JSON");
    yield* parser.next(lexeme);
  }
  yield* parser.end();
}

function yamlError(why: string): YamlError {
  return new YamlError(`error converting YAML to JSON: yaml: ${why}`);
}

function firstLineWithoutPosition(message: string): string {
  return (message.split("\n")[0] ?? message).replace(/ at line \d+, column \d+:?$/, "");
}

/** Checks a document for duplicate keys, exceeded limits and keys that JSON cannot represent. */
class DocumentChecker {
  readonly #onDuplicate: (pair: Pair, key: unknown) => void;
  /** For each anchor name, whether the anchored node is a scalar. Only an alias of a scalar can be a map key. */
  readonly #isScalarByAnchor = new Map<string, boolean>();
  #objects = 0;

  constructor(onDuplicate: (pair: Pair, key: unknown) => void) {
    this.#onDuplicate = onDuplicate;
  }

  check(node: unknown, depth: number): void {
    if (depth > maxDepth) throw yamlError("exceeded max depth");
    this.#recordAnchor(node);
    if (!isCollection(node)) return;
    if (++this.#objects > maxJsonObjects) throw yamlError(tooManyObjectsMessage);
    if (isSeq(node)) for (const item of node.items) this.check(item, depth + 1);
    if (!isMap(node)) return;
    const seen = new Set<unknown>();
    for (const pair of node.items) {
      const key = this.#keyOf(pair.key);
      if (seen.has(key) && key !== "<<") this.#onDuplicate(pair, key);
      seen.add(key);
      this.check(pair.value, depth + 1);
    }
  }

  #recordAnchor(node: unknown): void {
    if (isNode(node) && !isAlias(node) && node.anchor !== undefined)
      this.#isScalarByAnchor.set(node.anchor, isScalar(node));
  }

  /**
   * Returns the value of a map key. Throws if the key is a list or a map, because the YAML library is very slow on such
   * a key if it is deeply nested: it serializes the key to a string again at each level.
   */
  #keyOf(key: unknown): unknown {
    this.#recordAnchor(key);
    if (isScalar(key)) return key.value;
    if (key === null || (isAlias(key) && this.#isScalarByAnchor.get(key.source) !== false)) return String(key);
    throw yamlError("unsupported map key: must be a string, a number or a boolean");
  }
}
