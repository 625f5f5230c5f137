import { maxPathLength, truncate } from "../../../kinds/machinery/check.ts";

/** Information that JSON.parse does not provide: syntax errors with Go's messages, and duplicate keys. */
export interface JsonScan {
  /** The message of Go's encoding/json, such as `invalid character 'x' looking for beginning of value`. */
  readonly error?: string;
  /** Duplicate keys, in document order. */
  readonly duplicates: readonly DuplicateKey[];
}

export interface DuplicateKey {
  readonly key: string;
  /** For example, `spec.containers[0].name`. */
  readonly path: string;
  /** The zero-based offset of the value in the text. */
  readonly offset: number;
}

/** The maximum nesting depth, which prevents stack overflows. Go's JSON parser has a similar limit. */
const maxDepth = 1000;
const maxDuplicates = 100;
/**
 * The maximum number of objects and lists in a body. Without this limit, a 3 MB body of empty objects could take
 * gigabytes of memory once their defaults are filled in.
 */
export const maxJsonObjects = 100_000;
export const tooManyObjectsMessage = `more than ${maxJsonObjects} objects and lists`;

class JsonSyntaxError extends Error {}

export function scanJson(text: string): JsonScan {
  const duplicates: DuplicateKey[] = [];
  let offset = 0;
  let objectCount = 0;

  const quoteChar = (char: string): string =>
    char === "'" ? `'\\''` : char === '"' ? `'"'` : `'${JSON.stringify(char).slice(1, -1)}'`;
  const fail = (context: string): never => {
    if (offset >= text.length) throw new JsonSyntaxError("unexpected end of JSON input");
    throw new JsonSyntaxError(
      `invalid character ${quoteChar(String.fromCodePoint(text.codePointAt(offset) ?? 0))} ${context}`,
    );
  };
  const skipWhitespace = () => {
    for (;;) {
      const char = text[offset];
      if (char !== " " && char !== "\n" && char !== "\t" && char !== "\r") return;
      offset++;
    }
  };
  /** Reads a string, and decodes it only if it contains escapes. */
  const scanString = (): string => {
    const start = ++offset;
    let escaped = false;
    for (;;) {
      const code = text.charCodeAt(offset);
      if (Number.isNaN(code) || code < 0x20) fail("in string literal");
      if (code === 0x22) break;
      if (code === 0x5c) {
        escaped = true;
        offset++;
        if (!/["\\/bfnrtu]/.test(text[offset] ?? "")) fail("in string escape code");
        if (text[offset] === "u")
          for (let digit = 0; digit < 4; digit++) {
            offset++;
            if (!/[0-9a-fA-F]/.test(text[offset] ?? "")) fail("in \\u hexadecimal character escape");
          }
      }
      offset++;
    }
    const raw = text.slice(start, offset++);
    return escaped ? String(JSON.parse(`"${raw}"`)) : raw;
  };
  const scanLiteral = (expected: string) => {
    for (let index = 0; index < expected.length; index++, offset++)
      if (text[offset] !== expected[index])
        fail(`in literal ${expected} (expecting ${quoteChar(expected[index] ?? "")})`);
  };
  const scanDigits = (context: string) => {
    if (!/[0-9]/.test(text[offset] ?? "")) fail(context);
    while (/[0-9]/.test(text[offset] ?? "")) offset++;
  };
  const scanNumber = () => {
    if (text[offset] === "-") offset++;
    if (text[offset] === "0") offset++;
    else scanDigits("in numeric literal");
    if (text[offset] === ".") {
      offset++;
      scanDigits("after decimal point in numeric literal");
    }
    if (text[offset] === "e" || text[offset] === "E") {
      offset++;
      if (text[offset] === "+" || text[offset] === "-") offset++;
      scanDigits("in exponent of numeric literal");
    }
  };
  const scanObject = (path: string, depth: number) => {
    const seen = new Set<string>();
    offset++;
    skipWhitespace();
    if (text[offset] === "}") {
      offset++;
      return;
    }
    for (;;) {
      skipWhitespace();
      if (text[offset] !== '"') fail("looking for beginning of object key string");
      const key = scanString();
      const keyPath = path === "" ? key : `${path}.${key}`;
      skipWhitespace();
      if (text[offset] !== ":") fail("after object key");
      offset++;
      if (seen.has(key)) {
        skipWhitespace();
        if (duplicates.length < maxDuplicates) duplicates.push({ key, path: truncate(keyPath, maxPathLength), offset });
      } else seen.add(key);
      scanValue(keyPath, depth);
      skipWhitespace();
      const char = text[offset];
      if (char === ",") offset++;
      else if (char === "}") {
        offset++;
        return;
      } else fail("after object key:value pair");
    }
  };
  const scanArray = (path: string, depth: number) => {
    offset++;
    skipWhitespace();
    if (text[offset] === "]") {
      offset++;
      return;
    }
    for (let index = 0; ; index++) {
      scanValue(`${path}[${index}]`, depth);
      skipWhitespace();
      const char = text[offset];
      if (char === ",") offset++;
      else if (char === "]") {
        offset++;
        return;
      } else fail("after array element");
    }
  };
  const scanValue = (path: string, depth: number): void => {
    if (depth > maxDepth) throw new JsonSyntaxError("exceeded max depth");
    skipWhitespace();
    const char = text[offset];
    if ((char === "{" || char === "[") && ++objectCount > maxJsonObjects)
      throw new JsonSyntaxError(tooManyObjectsMessage);
    if (char === "{") scanObject(path, depth + 1);
    else if (char === "[") scanArray(path, depth + 1);
    else if (char === '"') scanString();
    else if (char === "t") scanLiteral("true");
    else if (char === "f") scanLiteral("false");
    else if (char === "n") scanLiteral("null");
    else if (char === "-" || (char !== undefined && char >= "0" && char <= "9")) scanNumber();
    else fail("looking for beginning of value");
  };

  try {
    scanValue("", 0);
    skipWhitespace();
    if (offset < text.length) fail("after top-level value");
    return { duplicates };
  } catch (error) {
    if (error instanceof JsonSyntaxError) return { error: error.message, duplicates };
    throw error;
  }
}
