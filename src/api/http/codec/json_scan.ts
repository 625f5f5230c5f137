import { maxPathLength, truncated } from "../../../kinds/machinery/check.ts";

/** Information that JSON.parse does not provide: syntax errors with Go's messages, and duplicate keys. */
export interface JsonScan {
  /** The message of Go's encoding/json, such as `invalid character 'x' looking for beginning of value`. */
  readonly error?: string;
  /** Duplicate keys, in document order. */
  readonly duplicates: readonly RepeatedKey[];
}

export interface RepeatedKey {
  readonly key: string;
  /** For example, `spec.containers[0].name`. */
  readonly path: string;
  /** The zero-based offset of the value in the text. */
  readonly offset: number;
}

/** Deeper nesting is rejected to prevent stack overflows. Go has a similar limit. */
const maxDepth = 1000;
const maxDuplicates = 100;
/**
 * The maximum number of objects and lists in a body. 3 MB of empty objects would grow to gigabytes after defaulting.
 */
export const maxJsonObjects = 100_000;
export const tooManyObjects = `more than ${maxJsonObjects} objects and lists`;

class JsonSyntaxError extends Error {}

export function scanJson(text: string): JsonScan {
  const duplicates: RepeatedKey[] = [];
  let at = 0;
  let objects = 0;

  const quoted = (char: string): string =>
    char === "'" ? `'\\''` : char === '"' ? `'"'` : `'${JSON.stringify(char).slice(1, -1)}'`;
  const fail = (context: string): never => {
    if (at >= text.length) throw new JsonSyntaxError("unexpected end of JSON input");
    throw new JsonSyntaxError(
      `invalid character ${quoted(String.fromCodePoint(text.codePointAt(at) ?? 0))} ${context}`,
    );
  };
  const space = () => {
    for (;;) {
      const char = text[at];
      if (char !== " " && char !== "\n" && char !== "\t" && char !== "\r") return;
      at++;
    }
  };
  /** Reads a string, and decodes it only if it contains escapes. */
  const string = (): string => {
    const start = ++at;
    let escaped = false;
    for (;;) {
      const code = text.charCodeAt(at);
      if (Number.isNaN(code) || code < 0x20) fail("in string literal");
      if (code === 0x22) break;
      if (code === 0x5c) {
        escaped = true;
        at++;
        if (!/["\\/bfnrtu]/.test(text[at] ?? "")) fail("in string escape code");
        if (text[at] === "u")
          for (let digit = 0; digit < 4; digit++) {
            at++;
            if (!/[0-9a-fA-F]/.test(text[at] ?? "")) fail("in \\u hexadecimal character escape");
          }
      }
      at++;
    }
    const raw = text.slice(start, at++);
    return escaped ? String(JSON.parse(`"${raw}"`)) : raw;
  };
  const literal = (expected: string) => {
    for (let index = 0; index < expected.length; index++, at++)
      if (text[at] !== expected[index]) fail(`in literal ${expected} (expecting ${quoted(expected[index] ?? "")})`);
  };
  const digits = (context: string) => {
    if (!/[0-9]/.test(text[at] ?? "")) fail(context);
    while (/[0-9]/.test(text[at] ?? "")) at++;
  };
  const number = () => {
    if (text[at] === "-") at++;
    if (text[at] === "0") at++;
    else digits("in numeric literal");
    if (text[at] === ".") {
      at++;
      digits("after decimal point in numeric literal");
    }
    if (text[at] === "e" || text[at] === "E") {
      at++;
      if (text[at] === "+" || text[at] === "-") at++;
      digits("in exponent of numeric literal");
    }
  };
  const object = (path: string, depth: number) => {
    const seen = new Set<string>();
    at++;
    space();
    if (text[at] === "}") {
      at++;
      return;
    }
    for (;;) {
      space();
      if (text[at] !== '"') fail("looking for beginning of object key string");
      const key = string();
      const here = path === "" ? key : `${path}.${key}`;
      space();
      if (text[at] !== ":") fail("after object key");
      at++;
      if (seen.has(key)) {
        space();
        if (duplicates.length < maxDuplicates)
          duplicates.push({ key, path: truncated(here, maxPathLength), offset: at });
      } else seen.add(key);
      value(here, depth);
      space();
      const char = text[at];
      if (char === ",") at++;
      else if (char === "}") {
        at++;
        return;
      } else fail("after object key:value pair");
    }
  };
  const array = (path: string, depth: number) => {
    at++;
    space();
    if (text[at] === "]") {
      at++;
      return;
    }
    for (let index = 0; ; index++) {
      value(`${path}[${index}]`, depth);
      space();
      const char = text[at];
      if (char === ",") at++;
      else if (char === "]") {
        at++;
        return;
      } else fail("after array element");
    }
  };
  const value = (path: string, depth: number): void => {
    if (depth > maxDepth) throw new JsonSyntaxError("exceeded max depth");
    space();
    const char = text[at];
    if ((char === "{" || char === "[") && ++objects > maxJsonObjects) throw new JsonSyntaxError(tooManyObjects);
    if (char === "{") object(path, depth + 1);
    else if (char === "[") array(path, depth + 1);
    else if (char === '"') string();
    else if (char === "t") literal("true");
    else if (char === "f") literal("false");
    else if (char === "n") literal("null");
    else if (char === "-" || (char !== undefined && char >= "0" && char <= "9")) number();
    else fail("looking for beginning of value");
  };

  try {
    value("", 0);
    space();
    if (at < text.length) fail("after top-level value");
    return { duplicates };
  } catch (error) {
    if (error instanceof JsonSyntaxError) return { error: error.message, duplicates };
    throw error;
  }
}
