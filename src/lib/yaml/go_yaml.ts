import { formatGoFloat } from "../go_number.ts";
import { parseYamlNumber } from "./numbers.ts";

/**
 * Writes YAML byte for byte as kubectl does: go-yaml's key order, its choice between plain, quoted and literal strings,
 * and its folding of long lines. Verified against kubectl 1.35.
 */
export function goYaml(value: unknown, layout: Layout = kubectlLayout): string {
  const writer = new Writer(layout);
  writer.writeNode(value, 0, "document");
  return writer.text();
}

export interface Layout {
  /** The line width. A longer line is folded at its next space. */
  readonly width: number;
  readonly sortsKeys: boolean;
}

const kubectlLayout: Layout = { width: 80, sortsKeys: true };
/** The maximum length in bytes of a plain key. Longer keys are written as "? key". */
const maxPlainKeyBytes = 128;

type NodeContext = "document" | "value" | "item";

class Writer {
  #text = "";
  /** The column of the next character, in code points. */
  #column = 0;
  readonly #layout: Layout;

  constructor(layout: Layout) {
    this.#layout = layout;
  }

  text(): string {
    return this.#column === 0 ? this.#text : `${this.#text}\n`;
  }

  #put(text: string): void {
    this.#text += text;
    const lineStart = text.lastIndexOf("\n") + 1;
    this.#column = (lineStart > 0 ? 0 : this.#column) + [...text.slice(lineStart)].length;
  }

  /** Starts an indented line. Adds a line break unless the current line is empty. */
  #startLine(indent: number): void {
    if (this.#column > 0) this.#put("\n");
    this.#put(" ".repeat(indent));
  }

  /** Writes a value after its "key:" or "-". `indent` is the indentation of the enclosing mapping or list. */
  writeNode(value: unknown, indent: number, context: NodeContext): void {
    const space = context === "document" ? "" : " ";
    if (Array.isArray(value)) {
      if (value.length === 0) {
        this.#put(`${space}[]`);
        return;
      }
      // A list that is a mapping's value is not indented further than its key.
      const itemIndent = context === "item" ? indent + 2 : indent;
      value.forEach((item: unknown, at) => {
        if (at === 0 && context === "item") this.#put(" ");
        else this.#startLine(itemIndent);
        this.#put("-");
        this.writeNode(item ?? null, itemIndent, "item");
      });
    } else if (typeof value === "object" && value !== null) {
      const members = Object.entries(value).filter(([, member]) => member !== undefined);
      if (members.length === 0) {
        this.#put(`${space}{}`);
        return;
      }
      const keyIndent = context === "document" ? indent : indent + 2;
      if (this.#layout.sortsKeys) members.sort(([a], [b]) => naturalOrder(a, b));
      members.forEach(([key, member], at) => {
        if (at === 0 && context === "item") this.#put(" ");
        else this.#startLine(keyIndent);
        this.#writeKey(key, keyIndent);
        this.writeNode(member, keyIndent, "value");
      });
    } else {
      this.#put(space);
      if (typeof value === "string") this.#writeString(value, indent + 2, false);
      else this.#put(typeof value === "number" ? numberText(value) : String(value));
    }
  }

  #writeKey(key: string, indent: number): void {
    if (new TextEncoder().encode(key).length <= maxPlainKeyBytes) this.#writeString(key, indent, true);
    else {
      this.#put("? ");
      this.#writeString(key, indent + 2, false);
      this.#startLine(indent);
    }
    this.#put(":");
  }

  #writeString(text: string, indent: number, isKey: boolean): void {
    const allowedStyles = allowedStylesOf(text);
    const style = isKey && text.includes("\n") ? "double" : styleOf(text, allowedStyles, isKey);
    if (style === "literal") this.#writeLiteral(text, indent);
    else if (style === "double") this.#writeDoubleQuoted([...text], indent, !isKey);
    else this.#writePlainOrSingleQuoted([...text], indent, !isKey, style === "single" ? "'" : "");
  }

  #writeLiteral(text: string, indent: number): void {
    const indentIndicator = /^[ \n\u0085\u2028\u2029]/.test(text) ? "2" : "";
    const chomp = !/[\n\u0085\u2028\u2029]$/.test(text) ? "-" : /^.$|[\n\u0085\u2028\u2029].$/su.test(text) ? "+" : "";
    this.#put(`|${indentIndicator}${chomp}\n`);
    for (const line of text.match(/[^\n\u0085\u2028\u2029]*[\n\u0085\u2028\u2029]|[^\n\u0085\u2028\u2029]+$/g) ?? [])
      this.#put(lineBreaks.has(line) ? line : `${" ".repeat(indent)}${line}`);
  }

  /** Writes a plain or single-quoted string. */
  #writePlainOrSingleQuoted(chars: readonly string[], indent: number, mayFold: boolean, quote: "" | "'"): void {
    this.#put(quote);
    let wasSpace = false;
    let wasBreak = false;
    chars.forEach((char, at) => {
      if (char === " ") {
        const isFoldablePosition = quote === "" || (at > 0 && at < chars.length - 1);
        if (mayFold && !wasSpace && this.#column > this.#layout.width && isFoldablePosition && chars[at + 1] !== " ")
          this.#startLine(indent);
        else this.#put(char);
        wasSpace = true;
      } else if (lineBreaks.has(char)) {
        this.#put(char);
        wasBreak = true;
      } else {
        if (wasBreak) this.#startLine(indent);
        this.#put(quote !== "" && char === "'" ? "''" : char);
        wasSpace = false;
        wasBreak = false;
      }
    });
    this.#put(quote);
  }

  #writeDoubleQuoted(chars: readonly string[], indent: number, mayFold: boolean): void {
    this.#put('"');
    let wasSpace = false;
    chars.forEach((char, at) => {
      const isFoldablePosition = at > 0 && at < chars.length - 1;
      if (char === " " && mayFold && !wasSpace && this.#column > this.#layout.width && isFoldablePosition) {
        this.#startLine(indent);
        if (chars[at + 1] === " ") this.#put("\\");
      } else
        this.#put(
          isPrintable(char) && !lineBreaks.has(char) && char !== '"' && char !== "\\" ? char : escapeChar(char),
        );
      wasSpace = char === " ";
    });
    this.#put('"');
  }
}

const lineBreaks: ReadonlySet<string> = new Set(["\r", "\n", "\u0085", "\u2028", "\u2029"]);

/** The scalar styles that can represent a string unambiguously. */
interface AllowedStyles {
  readonly plain: boolean;
  readonly single: boolean;
  readonly literal: boolean;
}

function allowedStylesOf(text: string): AllowedStyles {
  const needsEscapes = / [\r\n\u0085\u2028\u2029]/.test(text) || !isPrintable(text);
  const spaceAfterBreak = /[\r\n\u0085\u2028\u2029] /.test(text);
  const hasYamlSyntax =
    /^(?:---|\.\.\.|[#,[\]{}&*!|>'"%@`]|[?:-](?:[ \t\r\n\u0085\u2028\u2029]|$))|:(?:[ \t\r\n\u0085\u2028\u2029]|$)|[ \t\r\n\u0085\u2028\u2029]#/.test(
      text,
    );
  return {
    plain: !needsEscapes && !hasYamlSyntax && !/^ | $|[\r\n\u0085\u2028\u2029]/.test(text),
    single: !needsEscapes && !spaceAfterBreak,
    literal: !needsEscapes && text !== "" && !text.endsWith(" "),
  };
}

function styleOf(
  text: string,
  allowedStyles: AllowedStyles,
  isKey: boolean,
): "plain" | "single" | "double" | "literal" {
  if (text.includes("\n")) return allowedStyles.literal && !isKey ? "literal" : "double";
  if (readsAsNonString(text)) return "double";
  if (allowedStyles.plain && text !== "") return "plain";
  return allowedStyles.single ? "single" : "double";
}

/**
 * Whether the text can be written without escapes. As in go-yaml, characters outside the Basic Multilingual Plane must
 * be escaped.
 */
function isPrintable(text: string): boolean {
  return /^[\n\u0020-\u007e\u00a0-\ud7ff\ue000-\ufefe\uff00-\ufffd]*$/u.test(text);
}

const shortEscapes: Readonly<Record<string, string>> = {
  "\0": "0",
  "\u0007": "a",
  "\b": "b",
  "\t": "t",
  "\n": "n",
  "\v": "v",
  "\f": "f",
  "\r": "r",
  "\u001b": "e",
  '"': '"',
  "\\": "\\",
  "\u0085": "N",
  "\u00a0": "_",
  "\u2028": "L",
  "\u2029": "P",
};

function escapeChar(char: string): string {
  const short = shortEscapes[char];
  if (short !== undefined) return `\\${short}`;
  const code = char.codePointAt(0) ?? 0;
  const [letter, digits] = code <= 0xff ? ["x", 2] : code <= 0xffff ? ["u", 4] : ["U", 8];
  return `\\${letter}${code.toString(16).toUpperCase().padStart(digits, "0")}`;
}

/** YAML 1.1's booleans and null. */
const keywords = /^(?:y|yes|on|n|no|off|true|false|null)$/i;
const sexagesimal = /^[-+]?\d[\d_]*(?::[0-5]?\d)+(?:\.[\d_]*)?$/;
const timestampPattern =
  /^\d{4}-(\d{1,2})-(\d{1,2})(?:[Tt]\d{1,2}:\d{1,2}:\d{1,2}(?:\.\d+)?(?:Z|[-+]\d\d:\d\d)| \d{1,2}:\d{1,2}:\d{1,2}(?:\.\d+)?)?$/;

/** Whether the unquoted text would be read as a number, a timestamp, a boolean or null. */
function readsAsNonString(text: string): boolean {
  if (text === "" || text === "~") return true;
  if (keywords.test(text) && [text.toLowerCase(), text.toUpperCase()].includes(text)) return true;
  if (keywords.test(text) && text === text[0]?.toUpperCase() + text.slice(1).toLowerCase()) return true;
  if (/^[-+]?\.(?:inf|Inf|INF)$|^\.(?:nan|NaN|NAN)$/.test(text)) return true;
  if (!/^[-+.\d]/.test(text)) return false;
  return parseYamlNumber(text) !== undefined || sexagesimal.test(text) || timestampPattern.test(text);
}

/** Integers are written in full, and other numbers in Go's %g format. */
function numberText(value: number): string {
  return Number.isInteger(value) && Math.abs(value) < 1e21 ? String(value) : formatGoFloat(value);
}

const isLetter = (char: string) => /^\p{L}$/u.test(char);
const isDigit = (char: string | undefined) => char !== undefined && /^\d$/.test(char);

/** Natural sort order: "disk9" comes before "disk10". Letters sort after all other characters. */
function naturalOrder(a: string, b: string): number {
  const aChars = [...a];
  const bChars = [...b];
  for (let at = 0; at < aChars.length && at < bChars.length; at++) {
    const x = aChars[at] ?? "";
    const y = bChars[at] ?? "";
    if (x === y) continue;
    const xIsLetter = isLetter(x);
    const yIsLetter = isLetter(y);
    if (xIsLetter && yIsLetter) return x < y ? -1 : 1;
    if (xIsLetter || yIsLetter) return yIsLetter ? -1 : 1;
    // The comparison reads each number only from the first digit that differs. For "100" and "12", it would compare 00
    // with 2, and wrongly sort "100" first. So if the shared digits are not all zeros, a "1" is prepended to both
    // numbers, which makes the zeros count.
    let before = at - 1;
    while (isDigit(aChars[before]) && aChars[before] === "0") before--;
    const leadingDigit = (x === "0" || y === "0") && isDigit(aChars[before]) ? "1" : "";
    const numberAt = (chars: readonly string[]) => {
      let end = at;
      while (isDigit(chars[end])) end++;
      return { end, value: Number(leadingDigit + chars.slice(at, end).join("")) };
    };
    const left = numberAt(aChars);
    const right = numberAt(bChars);
    return left.value - right.value || left.end - right.end || (x < y ? -1 : 1);
  }
  return aChars.length - bChars.length;
}
