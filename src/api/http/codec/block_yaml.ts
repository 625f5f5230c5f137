/**
 * A fast path for the YAML that is commonly written for Kubernetes, about fifty times faster than a full parser. It
 * reads blocks, all scalar styles, single-line flow collections and comments. Everything else (anchors, tags, multiple
 * documents, unusual keys and all invalid input) is left to the full parser. A property test checks that both parsers
 * produce the same value.
 */

/** Resolves a plain scalar to a string, a number, a boolean or null. */
type ScalarResolver = (token: string) => unknown;

export interface BlockYaml {
  readonly value: unknown;
  /** Duplicate keys, each with the offset of its value in the text. */
  readonly duplicates: readonly { readonly key: string; readonly offset: number }[];
}

interface ParserLimits {
  readonly depth: number;
  readonly objects: number;
  readonly duplicates: number;
}

/**
 * Parses YAML with the fast parser. Returns undefined if the text needs the full parser. That includes invalid text and
 * text that exceeds the limits, so that only the full parser reports errors.
 */
export function readBlockYaml(text: string, resolve: ScalarResolver, limits: ParserLimits): BlockYaml | undefined {
  if (controlCharacters.test(text)) return undefined;
  const reader = new BlockReader(text, resolve, limits);
  try {
    return { value: reader.document(), duplicates: reader.duplicates };
  } catch (error) {
    if (error instanceof UnsupportedYaml) return undefined;
    throw error;
  }
}

class UnsupportedYaml extends Error {}

// biome-ignore lint/suspicious/noControlCharactersInRegex: the pattern detects control characters.
const controlCharacters = /[\0-\x08\x0b-\x1f\x7f\ufeff]/;
const newline = 0x0a;
const space = 0x20;
const tab = 0x09;
const hash = 0x23;
const colon = 0x3a;
const dash = 0x2d;
/** YAML limits the length of implicit keys. */
const maxKeyLength = 1000;
/**
 * Matches the start of a plain (unquoted) scalar that this parser supports. Document markers (`---`, `...`) do not
 * match.
 */
const plainStart = /(?!(?:---|\.\.\.) )(?:[\w./$(+~^;\\=<\u0080-\uffff]|-[^\s])/y;
const plainInFlow = /-{0,2}[\w./$][\w./$=+-]*(?: +[\w./$=+-]+)*/y;
const blockHeader = /([|>])([1-9]?)([+-]?) *\n/y;

class BlockReader {
  readonly #text: string;
  readonly #resolve: ScalarResolver;
  readonly #limits: ParserLimits;
  readonly duplicates: { key: string; offset: number }[] = [];
  /** The offset of the next character to read. `#skipToNextToken` moves it past spaces, comments and line breaks. */
  #offset = 0;
  /** The column of `#offset`, or -1 at the end of the text. */
  #column = 0;
  #collectionCount = 0;

  constructor(text: string, resolve: ScalarResolver, limits: ParserLimits) {
    this.#text = text;
    this.#resolve = resolve;
    this.#limits = limits;
  }

  document(): unknown {
    this.#skipToNextToken();
    if (this.#column === 0 && /---\n/y.test(this.#text.slice(this.#offset, this.#offset + 4))) {
      this.#offset += 4;
      this.#skipToNextToken();
    }
    if (this.#column !== 0) throw new UnsupportedYaml();
    const value = this.#isAtListItem() ? this.#parseList(0, 0) : this.#isAtKey() ? this.#parseMap(0, 0) : undefined;
    if (value === undefined || this.#offset < this.#text.length) throw new UnsupportedYaml();
    return value;
  }

  /** Advances from the start of a line to the next token, skipping empty lines and comments. */
  #skipToNextToken(): void {
    const text = this.#text;
    for (let at = this.#offset, start = at; ;) {
      const code = text.charCodeAt(at);
      if (code === space) at++;
      else if (code === newline) start = ++at;
      else if (code === hash) start = at = this.#endOfLine(at) + 1;
      else if (code === tab) throw new UnsupportedYaml();
      else {
        this.#offset = at;
        this.#column = at >= text.length ? -1 : at - start;
        return;
      }
    }
  }

  /** Skips the rest of the line after a value, which may contain only a comment. */
  #skipRestOfLine(from: number): void {
    const at = this.#skipSpaces(from);
    const code = this.#text.charCodeAt(at);
    if (at < this.#text.length && code !== newline && !(code === hash && at > from)) throw new UnsupportedYaml();
    this.#nextLine(at);
  }

  #nextLine(from: number): void {
    this.#offset = this.#endOfLine(from) + 1;
    this.#skipToNextToken();
  }

  #endOfLine(from: number): number {
    const end = this.#text.indexOf("\n", from);
    return end === -1 ? this.#text.length : end;
  }

  #skipSpaces(from: number): number {
    let at = from;
    while (this.#text.charCodeAt(at) === space) at++;
    return at;
  }

  /** Whether a space, a line break or the end of the text is at `at`. */
  #isSeparatorAt(at: number): boolean {
    const code = this.#text.charCodeAt(at);
    return code === space || code === newline || at >= this.#text.length;
  }

  #isAtListItem(): boolean {
    return this.#text.charCodeAt(this.#offset) === dash && this.#isSeparatorAt(this.#offset + 1);
  }

  #isAtKey(): boolean {
    return this.#endOfKey() !== undefined;
  }

  /** The offset of the colon, if a key starts at the current position. */
  #endOfKey(): number | undefined {
    const quote = this.#text[this.#offset];
    const end =
      quote === '"' || quote === "'"
        ? this.#skipSpaces(this.#endOfQuoted(this.#offset))
        : this.#endOfPlain(this.#offset);
    if (this.#text.charCodeAt(end) !== colon || !this.#isSeparatorAt(end + 1)) return undefined;
    if (end - this.#offset > maxKeyLength) throw new UnsupportedYaml();
    return end;
  }

  #countCollection(depth: number): void {
    if (depth >= this.#limits.depth || ++this.#collectionCount > this.#limits.objects) throw new UnsupportedYaml();
  }

  #parseMap(column: number, depth: number): unknown {
    this.#countCollection(depth);
    const map: Record<string, unknown> = {};
    while (this.#column === column) {
      const end = this.#endOfKey();
      if (end === undefined) throw new UnsupportedYaml();
      const key = this.#parseKey(this.#offset, end);
      const isDuplicate = Object.hasOwn(map, key);
      const at = this.#skipSpaces(end + 1);
      map[key] = this.#parseMapValue(at, column, depth, isDuplicate ? key : undefined);
    }
    if (this.#column > column) throw new UnsupportedYaml();
    return map;
  }

  #parseKey(start: number, end: number): string {
    const quote = this.#text[start];
    if (quote === '"' || quote === "'") return checkedKey(this.#parseQuoted(start, this.#endOfQuoted(start)));
    const token = trimTrailingSpaces(this.#text.slice(start, end));
    // Non-string keys and the merge key `<<` have special rules.
    if (token === "<<" || this.#resolve(token) !== token) throw new UnsupportedYaml();
    return checkedKey(token);
  }

  #parseMapValue(at: number, column: number, depth: number, duplicateKey: string | undefined): unknown {
    const code = this.#text.charCodeAt(at);
    const recordDuplicate = (offset: number) => {
      if (duplicateKey !== undefined && this.duplicates.length < this.#limits.duplicates)
        this.duplicates.push({ key: duplicateKey, offset });
    };
    if (at < this.#text.length && code !== newline && code !== hash) {
      recordDuplicate(at);
      return this.#parseScalarOrFlow(at, column, depth);
    }
    this.#nextLine(at);
    // A list may have the same indentation as its key.
    const hasNestedValue = this.#column > column || (this.#column === column && this.#isAtListItem());
    recordDuplicate(hasNestedValue ? this.#offset : at - 1);
    if (!hasNestedValue) return null;
    return this.#parseNode(column, depth);
  }

  /**
   * Parses the node at `#offset`. The node must be indented more than `parentColumn`, except that a list may start in
   * the same column as its parent key.
   */
  #parseNode(parentColumn: number, depth: number): unknown {
    if (this.#isAtListItem()) return this.#parseList(this.#column, depth + 1);
    const start = this.#text[this.#offset] ?? "";
    if (!"[{|>&*!".includes(start) && this.#isAtKey()) return this.#parseMap(this.#column, depth + 1);
    return this.#parseScalarOrFlow(this.#offset, parentColumn, depth);
  }

  #parseList(column: number, depth: number): unknown {
    this.#countCollection(depth);
    const list: unknown[] = [];
    while (this.#column === column && this.#isAtListItem()) {
      const at = this.#skipSpaces(this.#offset + 1);
      const code = this.#text.charCodeAt(at);
      if (at >= this.#text.length || code === newline || code === hash) {
        this.#nextLine(at);
        list.push(this.#column > column ? this.#parseNode(column, depth) : null);
      } else {
        this.#column += at - this.#offset;
        this.#offset = at;
        list.push(this.#parseNode(column, depth));
      }
    }
    if (this.#column > column) throw new UnsupportedYaml();
    return list;
  }

  /** Parses a scalar or a single-line flow collection. Continuation lines must be indented more than `parentColumn`. */
  #parseScalarOrFlow(start: number, parentColumn: number, depth: number): unknown {
    const first = this.#text[start] ?? "";
    if (first === "|" || first === ">") return this.#parseBlockScalar(start, parentColumn);
    if (first === '"' || first === "'") {
      const end = this.#endOfQuoted(start, parentColumn);
      const value = this.#parseQuoted(start, end);
      this.#skipRestOfLine(end);
      return value;
    }
    if (first === "[" || first === "{") {
      this.#offset = start;
      const value = this.#parseFlow(depth + 1);
      this.#skipRestOfLine(this.#offset);
      return value;
    }
    return this.#parsePlain(start, parentColumn);
  }

  #parsePlain(start: number, parentColumn: number): unknown {
    let end = this.#endOfPlain(start);
    let value = trimTrailingSpaces(this.#text.slice(start, end));
    let lineCount = 1;
    for (;;) {
      if (this.#text.charCodeAt(end) === colon) throw new UnsupportedYaml();
      const nextLineStart = this.#endOfLine(end) + 1;
      const hasComment = end < nextLineStart - 1;
      this.#offset = nextLineStart;
      this.#skipToNextToken();
      if (this.#column <= parentColumn) break;
      // A plain scalar cannot continue after a comment.
      const between = this.#text.slice(nextLineStart, this.#offset);
      if (hasComment || between.includes("#")) throw new UnsupportedYaml();
      const emptyLines = between.split("\n").length - 1;
      end = this.#endOfPlain(this.#offset, false);
      value +=
        (emptyLines === 0 ? " " : "\n".repeat(emptyLines)) + trimTrailingSpaces(this.#text.slice(this.#offset, end));
      lineCount++;
    }
    return lineCount === 1 ? this.#resolve(value) : value;
  }

  /** The offset at which a plain scalar ends on this line: a colon, a comment or the line break. */
  #endOfPlain(start: number, isFirstLine = true): number {
    const text = this.#text;
    plainStart.lastIndex = start;
    if (isFirstLine && !plainStart.test(text)) throw new UnsupportedYaml();
    for (let at = start; ; at++) {
      const code = text.charCodeAt(at);
      if (code === newline || at >= text.length) return at;
      if (code === tab) throw new UnsupportedYaml();
      if (code === colon && this.#isSeparatorAt(at + 1)) return at;
      if (code === hash && (at === start || text.charCodeAt(at - 1) === space)) return at;
    }
  }

  /**
   * Returns the offset after the closing quote. Continuation lines must be indented beyond `parentColumn`, the parent
   * node's column.
   */
  #endOfQuoted(start: number, parentColumn?: number): number {
    const quote = this.#text.charCodeAt(start);
    const isDoubleQuoted = quote === 0x22;
    for (let at = start + 1; ; at++) {
      const code = this.#text.charCodeAt(at);
      if (at >= this.#text.length) throw new UnsupportedYaml();
      if (isDoubleQuoted && code === 0x5c && this.#text.charCodeAt(at + 1) !== newline) at++;
      else if (code === newline) {
        const contentStart = this.#skipSpaces(at + 1);
        if (
          parentColumn === undefined ||
          (contentStart - at - 1 <= parentColumn && this.#text.charCodeAt(contentStart) !== newline)
        )
          throw new UnsupportedYaml();
      } else if (code === quote) {
        if (isDoubleQuoted || this.#text.charCodeAt(at + 1) !== quote) return at + 1;
        at++;
      }
    }
  }

  #parseQuoted(start: number, end: number): string {
    const raw = this.#text.slice(start + 1, end - 1);
    const joined = raw.includes("\n") ? foldQuotedLines(raw, this.#text[start] === '"') : raw;
    if (this.#text[start] === "'") return joined.replaceAll("''", "'");
    if (!joined.includes("\\")) return joined;
    // Decode the escapes with JSON.parse. An escaped space is not valid JSON but is common in folded lines, so convert
    // it first. Any other YAML-only escape makes JSON.parse throw, and the text is then left to the full parser.
    const json = joined.replace(/\\.|\t/gs, (mark) => (mark === "\\ " ? " " : mark === "\t" ? "\\t" : mark));
    try {
      return String(JSON.parse(`"${json}"`));
    } catch {
      throw new UnsupportedYaml();
    }
  }

  /** Parses a literal (`|`) or folded (`>`) block scalar. */
  #parseBlockScalar(start: number, parentColumn: number): string {
    blockHeader.lastIndex = start;
    const [header = "", style, indentIndicator, chomp] = blockHeader.exec(this.#text) ?? [];
    if (header === "") throw new UnsupportedYaml();
    const text = this.#text;
    const lines: string[] = [];
    let indent = indentIndicator ? Math.max(parentColumn, 0) + Number(indentIndicator) : 0;
    let at = start + header.length;
    while (at < text.length) {
      const end = this.#endOfLine(at);
      const contentStart = this.#skipSpaces(at);
      const column = contentStart - at;
      if (contentStart >= end) {
        // The line is blank. If it has more spaces than the block's indentation, use the full parser. YAML treats the
        // extra spaces as content, or as an error before the first non-blank line.
        if (column > indent && (indent === 0 ? column > parentColumn + 1 : true)) throw new UnsupportedYaml();
        lines.push("");
      } else {
        if (column < (indent || parentColumn + 1)) break;
        if (indent === 0) indent = column;
        lines.push(text.slice(at + indent, end));
      }
      at = end + 1;
    }
    this.#offset = at;
    this.#skipToNextToken();
    if (lines.every((line) => line === "") || (chomp === "+" && at > text.length)) throw new UnsupportedYaml();
    let contentLineCount = lines.length;
    while (lines[contentLineCount - 1] === "") contentLineCount--;
    const tail = chomp === "-" ? "" : chomp === "+" ? "\n".repeat(lines.length - contentLineCount + 1) : "\n";
    const contentLines = lines.slice(0, contentLineCount);
    return (style === "|" ? contentLines.join("\n") : foldBlockLines(contentLines)) + tail;
  }

  /** Parses a value in flow style, on one line. */
  #parseFlow(depth: number): unknown {
    const text = this.#text;
    const first = text[this.#offset];
    if (first === '"' || first === "'") {
      const start = this.#offset;
      this.#offset = this.#endOfQuoted(start);
      return this.#parseQuoted(start, this.#offset);
    }
    if (first !== "[" && first !== "{") {
      plainInFlow.lastIndex = this.#offset;
      const token = plainInFlow.exec(text)?.[0];
      if (token === undefined) throw new UnsupportedYaml();
      this.#offset += token.length;
      return this.#resolve(token);
    }
    this.#countCollection(depth);
    const list: unknown[] = [];
    const map: Record<string, unknown> = {};
    const close = first === "[" ? "]" : "}";
    this.#offset = this.#skipSpaces(this.#offset + 1);
    while (text[this.#offset] !== close) {
      if (first === "[") list.push(this.#parseFlow(depth + 1));
      else {
        const key = this.#parseFlowKey();
        if (Object.hasOwn(map, key)) throw new UnsupportedYaml();
        map[key] = this.#parseFlow(depth + 1);
        list.push(key);
      }
      this.#offset = this.#skipSpaces(this.#offset);
      if (text[this.#offset] === close) break;
      if (text[this.#offset] !== ",") throw new UnsupportedYaml();
      this.#offset = this.#skipSpaces(this.#offset + 1);
    }
    this.#offset++;
    return first === "[" ? list : map;
  }

  #parseFlowKey(): string {
    const isQuoted = /["']/.test(this.#text[this.#offset] ?? "");
    if (/[[{]/.test(this.#text[this.#offset] ?? "")) throw new UnsupportedYaml();
    const key = this.#parseFlow(0);
    const at = this.#offset;
    if (typeof key !== "string" || this.#text.charCodeAt(at) !== colon) throw new UnsupportedYaml();
    if (!isQuoted && this.#text.charCodeAt(at + 1) !== space) throw new UnsupportedYaml();
    this.#offset = this.#skipSpaces(at + 1);
    return checkedKey(key);
  }
}

/** Rejects `__proto__`, which a plain assignment cannot set. */
function checkedKey(key: string): string {
  if (key === "__proto__") throw new UnsupportedYaml();
  return key;
}

/** Removes trailing spaces. `trimEnd` would also remove other whitespace. */
function trimTrailingSpaces(text: string): string {
  let end = text.length;
  while (text.charCodeAt(end - 1) === space) end--;
  return text.slice(0, end);
}

/**
 * Folds a multi-line quoted scalar. A line break becomes a space, an empty line becomes a line break, and a trailing
 * backslash removes the line break.
 */
function foldQuotedLines(raw: string, isDoubleQuoted: boolean): string {
  let text = "";
  let emptyLines = 0;
  let omitsSeparator = true;
  const lines = raw.split("\n");
  lines.forEach((line, at) => {
    const isLastLine = at === lines.length - 1;
    const unindentedLine = at === 0 ? line : line.replace(/^ +/, "");
    const trimmedLine = isLastLine ? unindentedLine : trimTrailingSpaces(unindentedLine);
    if (trimmedLine === "" && at > 0 && !isLastLine) {
      emptyLines++;
      return;
    }
    const endsWithBackslash = isDoubleQuoted && !isLastLine && /(?<!\\)(?:\\\\)*\\$/.test(trimmedLine);
    // Tabs or an escaped space next to a line break need the full parser.
    if (
      (isLastLine ? /^\t/ : /^\t|\t$/).test(trimmedLine) ||
      (omitsSeparator && emptyLines > 0) ||
      (endsWithBackslash && trimmedLine !== unindentedLine)
    )
      throw new UnsupportedYaml();
    text +=
      (omitsSeparator ? "" : "\n".repeat(emptyLines) || " ") +
      (endsWithBackslash ? trimmedLine.slice(0, -1) : trimmedLine);
    [emptyLines, omitsSeparator] = [0, endsWithBackslash];
  });
  // JSON strings cannot contain raw line breaks.
  return isDoubleQuoted ? text.replaceAll("\n", "\\n") : text;
}

function foldBlockLines(lines: readonly string[]): string {
  let text = "";
  let emptyLines = 0;
  for (const line of lines) {
    // Use the full parser for a line with extra indentation, because YAML does not fold such lines.
    if (line.startsWith(" ") || line.startsWith("\t")) throw new UnsupportedYaml();
    if (line === "") emptyLines++;
    else {
      text += (emptyLines > 0 ? "\n".repeat(emptyLines) : text === "" ? "" : " ") + line;
      emptyLines = 0;
    }
  }
  return text;
}
