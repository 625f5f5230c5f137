import { type Literal, SyntaxProblem } from "./syntax.ts";
import { maxInt, maxUint, Uint } from "./values.ts";

export type Token =
  | { readonly type: "name" | "symbol"; readonly text: string; readonly at: number }
  | { readonly type: "literal"; readonly text: string; readonly value: Literal; readonly at: number }
  | { readonly type: "end"; readonly text: "<EOF>"; readonly at: number };

const symbols = ["==", "!=", "<=", ">=", "&&", "||", ..."()[]{}.,:?+-*/%!<>"];
const spaceOrCommentPattern = /(?:[ \t\r\n\f]|\/\/[^\n]*)*/y;
const namePattern = /[A-Za-z_][A-Za-z0-9_]*/y;
const numberPattern =
  /0x[0-9a-fA-F]+[uU]?|(?:\d+\.\d+(?:[eE][+-]?\d+)?|\d+[eE][+-]?\d+|\.\d+(?:[eE][+-]?\d+)?)|\d+[uU]?/y;
const stringStart = /(?:[rR]?[bB]|[bB]?[rR])?("""|'''|"|')/y;

/** Splits the source into tokens. The last token has the type "end". Throws SyntaxProblem. */
export function tokenize(source: string): Token[] {
  const tokens: Token[] = [];
  let at = skipSpaceAndComments(source, 0);
  while (at < source.length) {
    const token = nextToken(source, at);
    tokens.push(token);
    at = skipSpaceAndComments(source, at + token.text.length);
  }
  tokens.push({ type: "end", text: "<EOF>", at: source.length });
  return tokens;
}

function match(pattern: RegExp, source: string, at: number): RegExpExecArray | null {
  pattern.lastIndex = at;
  return pattern.exec(source);
}

function skipSpaceAndComments(source: string, at: number): number {
  return at + (match(spaceOrCommentPattern, source, at)?.[0].length ?? 0);
}

function nextToken(source: string, at: number): Token {
  const quote = match(stringStart, source, at);
  if (quote) return stringToken(source, at, quote[0], quote[1] ?? "");
  const word = match(namePattern, source, at)?.[0];
  if (word !== undefined) {
    const value = word === "true" ? true : word === "false" ? false : word === "null" ? null : undefined;
    return value === undefined ? { type: "name", text: word, at } : { type: "literal", text: word, value, at };
  }
  const digits = match(numberPattern, source, at)?.[0];
  if (digits !== undefined) return { type: "literal", text: digits, value: numberOf(digits, at), at };
  const symbol = symbols.find((known) => source.startsWith(known, at));
  if (symbol === undefined) {
    const char = String.fromCodePoint(source.codePointAt(at) ?? 0);
    throw new SyntaxProblem(`Syntax error: token recognition error at: '${char}'`, at);
  }
  return { type: "symbol", text: symbol, at };
}

/**
 * The absolute value of the smallest int, 2^63. This value is too large for an int, so the parser accepts it only after
 * "-".
 */
export const minIntMagnitude = maxInt + 1n;

function numberOf(text: string, at: number): Literal {
  if (/[.]|^\d+[eE]/.test(text)) {
    const value = Number(text);
    if (!Number.isFinite(value)) throw new SyntaxProblem("invalid double literal", at);
    return value;
  }
  if (/[uU]$/.test(text)) {
    const value = BigInt(text.slice(0, -1));
    if (value > maxUint) throw new SyntaxProblem("invalid uint literal", at);
    return new Uint(value);
  }
  const value = BigInt(text);
  if (value > minIntMagnitude) throw new SyntaxProblem("invalid int literal", at);
  return value;
}

function stringToken(source: string, at: number, opening: string, quote: string): Token {
  const prefix = opening.slice(0, opening.length - quote.length).toLowerCase();
  const raw = prefix.includes("r");
  const from = at + opening.length;
  let end = from;
  while (!source.startsWith(quote, end)) {
    const char = source[end];
    if (char === undefined || (quote.length === 1 && (char === "\n" || char === "\r")))
      throw new SyntaxProblem(
        `Syntax error: token recognition error at: '${source.slice(at, Math.min(end, at + 40))}'`,
        at,
      );
    end += char === "\\" && !raw ? 2 : 1;
  }
  const body = source.slice(from, end);
  const text = source.slice(at, end + quote.length);
  const value = prefix.includes("b") ? byteString(body, raw, at) : raw ? body : unescapeString(body, at);
  return { type: "literal", text, value, at };
}

const plainEscapes: Readonly<Record<string, string>> = {
  a: "\x07",
  b: "\b",
  f: "\f",
  n: "\n",
  r: "\r",
  t: "\t",
  v: "\v",
  "\\": "\\",
  "'": "'",
  '"': '"',
  "`": "`",
  "?": "?",
};
const escapePattern =
  /\\(?:([abfnrtv\\'"`?])|[xX]([0-9a-fA-F]{2})|u([0-9a-fA-F]{4})|U([0-9a-fA-F]{8})|([0-3][0-7]{2})|([\s\S]?))/g;

/** Resolves the escape sequences of a string literal. Here `\xhh` and `\ooo` denote code points, not bytes. */
function unescapeString(body: string, at: number): string {
  if (!body.includes("\\")) return body;
  return body.replace(
    escapePattern,
    (_, plain?: string, hex?: string, hex4?: string, hex8?: string, octal?: string) => {
      if (plain !== undefined) return plainEscapes[plain] ?? plain;
      if (hex !== undefined) return String.fromCodePoint(Number.parseInt(hex, 16));
      if (octal !== undefined) return String.fromCodePoint(Number.parseInt(octal, 8));
      const code = Number.parseInt(hex4 ?? hex8 ?? "", 16);
      if (Number.isNaN(code) || code > 0x10ffff || (code >= 0xd800 && code <= 0xdfff))
        throw new SyntaxProblem("invalid string literal: unable to unescape string", at);
      return String.fromCodePoint(code);
    },
  );
}

function byteString(body: string, raw: boolean, at: number): Uint8Array {
  const encoder = new TextEncoder();
  if (raw || !body.includes("\\")) return encoder.encode(body);
  const bytes: number[] = [];
  const add = (text: string) => {
    for (const byte of encoder.encode(text)) bytes.push(byte);
  };
  let last = 0;
  for (const found of body.matchAll(escapePattern)) {
    add(body.slice(last, found.index));
    const [sequence, , hex, hex4, hex8, octal] = found;
    if (hex4 !== undefined || hex8 !== undefined)
      throw new SyntaxProblem("invalid bytes literal: unable to unescape string", at);
    if (hex !== undefined) bytes.push(Number.parseInt(hex, 16));
    else if (octal !== undefined) bytes.push(Number.parseInt(octal, 8));
    else add(unescapeString(sequence, at));
    last = found.index + sequence.length;
  }
  add(body.slice(last));
  return Uint8Array.from(bytes);
}
