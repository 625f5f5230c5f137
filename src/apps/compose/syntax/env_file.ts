/**
 * Parses `.env` and `env_file` files as Docker Compose does. test/e2e/compose_values.test.ts compares the results with
 * Docker Compose.
 */
import { ComposeError } from "./compose_error.ts";
import { type InterpolationContext, interpolate, lookUp } from "./interpolation.ts";

type Values = Readonly<Record<string, string | undefined>>;

export interface EnvFileOptions {
  /** Variables of the files that were read before this one. */
  readonly earlierValues?: Values;
  readonly onUnset?: InterpolationContext["onUnset"];
  readonly onReference?: InterpolationContext["onReference"];
}

const optionalSpaces = "[^\\S\\n]*";
const spaceAndComments = /(?:\s|#[^\n]*)*/y;
const nameAndSeparator = new RegExp(
  `(?:export[^\\S\\n]+)?([\\p{L}\\p{N}_.\\[\\]-]+)${optionalSpaces}(?:([=:])${optionalSpaces}|\\n|$)`,
  "uy",
);
const quotedValue = /'((?:[^'\\]|\\[\s\S])*)'|"((?:[^"\\]|\\[\s\S])*)"/y;
const restOfLine = /[^\n]*/y;

/**
 * Parses an env file. Quoted values may span lines. Variables are substituted everywhere except in single quotes.
 *
 * `externalValues` holds the variables from outside the file, such as the shell's. If a variable is defined both there
 * and in the file, a substitution uses the external value. A line with only a name (no "=") also gets the external
 * value.
 */
export function parseEnvFile(
  rawText: string,
  path: string,
  externalValues: Values,
  { earlierValues = {}, onUnset = () => undefined, onReference }: EnvFileOptions = {},
): Record<string, string> {
  const text = normalizeText(rawText, path);
  const values = new Map<string, string>();
  let offset = 0;
  const consume = (pattern: RegExp) => {
    pattern.lastIndex = offset;
    const match = pattern.exec(text);
    if (match !== null) offset = pattern.lastIndex;
    return match;
  };
  const lineNumber = () => text.slice(0, offset).split("\n").length;
  // A copy for each line would take quadratic time.
  const visible: Record<string, string | undefined> = Object.assign(Object.create(null), earlierValues, externalValues);
  const substitute = (value: string) => interpolate(value, { values: visible, onUnset, onReference }, path);
  const takeValue = (name: string): string => {
    if (text[offset] !== "'" && text[offset] !== '"') {
      const [value = ""] = consume(restOfLine)?.[0].split(" #") ?? [];
      return substitute(value.trimEnd());
    }
    const [, singleQuoted, doubleQuoted] = consume(quotedValue) ?? [];
    if (singleQuoted !== undefined) return singleQuoted.replace(/\\[\s\S]/g, (pair) => (pair === "\\'" ? "'" : pair));
    if (doubleQuoted !== undefined) return substitute(resolveEscapes(doubleQuoted));
    throw new ComposeError(`${path}: the value of ${name} has no closing ${text[offset]} (line ${lineNumber()})`);
  };

  for (consume(spaceAndComments); offset < text.length; consume(spaceAndComments)) {
    const [, name, separator] = consume(nameAndSeparator) ?? [];
    if (name === undefined)
      throw new ComposeError(
        `${path}: "${consume(restOfLine)?.[0].trim()}" is not of the form NAME=VALUE (line ${lineNumber()})`,
      );
    const value = separator === undefined ? lookUp(externalValues, name) : takeValue(name);
    if (value === undefined) continue;
    values.set(name, requireUtf8(value, name, path));
    if (!Object.hasOwn(externalValues, name)) visible[name] = value;
  }
  return Object.fromEntries(values);
}

/** Parses an env file with `format: raw`. A value is everything after the equals sign, unchanged. */
export function parseRawEnvFile(rawText: string, path: string, externalValues: Values): Record<string, string> {
  const values = new Map<string, string>();
  for (const [index, raw] of normalizeText(rawText, path).split("\n").entries()) {
    const line = raw.trimStart();
    if (line === "" || line.startsWith("#")) continue;
    const [, name, rawValue] = /^([^=\s]+)(?:=(.*))?$/s.exec(line) ?? [];
    if (name === undefined)
      throw new ComposeError(`${path}: "${line}" is not of the form NAME=VALUE (line ${index + 1})`);
    const value = rawValue ?? lookUp(externalValues, name);
    if (value !== undefined) values.set(name, requireUtf8(value, name, path));
  }
  return Object.fromEntries(values);
}

function normalizeText(text: string, path: string): string {
  if (text.includes("\0")) throw new ComposeError(`${path} is UTF-16 or binary: save it as UTF-8`);
  // Normalize line endings. Unlike Compose, do so inside quotes too, so that a value does not depend on the file's line
  // endings.
  return text.replaceAll(/\r\n?/g, "\n");
}

/**
 * Rejects a value that contains invalid UTF-8, which the decoder has replaced with U+FFFD. The check covers values
 * rather than the entire file, because a replaced character is harmless in a comment but would corrupt a password.
 */
function requireUtf8(value: string, name: string, path: string): string {
  if (value.includes("\uFFFD")) throw new ComposeError(`${path}: the value of ${name} is not UTF-8: save it as UTF-8`);
  return value;
}

/** The escapes in double quotes. An escaped dollar sign becomes "$$", which interpolation turns back into "$". */
const escapes: Readonly<Record<string, string>> = {
  a: "\x07",
  b: "\b",
  f: "\f",
  n: "\n",
  r: "\r",
  t: "\t",
  v: "\v",
  '"': '"',
  "\\": "\\",
  $: "$$",
};

/** Resolves backslash escapes. An unknown escape, such as the \d of a regular expression, keeps its backslash. */
function resolveEscapes(text: string): string {
  return text.replace(/\\(?:0([0-3][0-7]{2})|([\s\S]))/g, (raw, octal?: string, character?: string) =>
    octal === undefined ? (escapes[character ?? ""] ?? raw) : String.fromCharCode(Number.parseInt(octal, 8)),
  );
}
