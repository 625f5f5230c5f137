import { Buffer } from "node:buffer";

/** A regular expression over bytes, as nginx runs it. Flags such as (?i) are already applied to the byte sets. */
export type RegexNode =
  | { readonly kind: "bytes"; readonly bytes: ReadonlySet<number> }
  | { readonly kind: "assertion"; readonly name: Assertion }
  | { readonly kind: "sequence" | "choice"; readonly items: readonly RegexNode[] }
  | { readonly kind: "group" | "lookaround"; readonly opening: string; readonly body: RegexNode }
  | ({ readonly kind: "repeat"; readonly body: RegexNode; readonly isLazy: boolean } & Bounds)
  | { readonly kind: "backreference"; readonly group: number };

export type Assertion = "start" | "end" | "endOrFinalNewline" | "wordBoundary" | "noWordBoundary";

interface Bounds {
  readonly min: number;
  readonly max: number;
}

export interface ParsedRegex {
  readonly root: RegexNode;
  /** Maps the name of each named group to its group number. */
  readonly groupNames: ReadonlyMap<string, number>;
}

/** The pattern is invalid, or uses a construct that is not supported. */
export class RegexError extends Error {
  override readonly name = "RegexError";
}

const allBytes = Array.from({ length: 256 }, (_, byte) => byte);
const bytesMatching = (classPattern: RegExp) => allBytes.filter((byte) => classPattern.test(String.fromCharCode(byte)));
const complement = (bytes: Iterable<number>) => {
  const excluded = new Set(bytes);
  return allBytes.filter((byte) => !excluded.has(byte));
};
export const anyByte: RegexNode = { kind: "bytes", bytes: new Set(allBytes) };

const posixClasses = new Map(
  Object.entries({
    alnum: /[A-Za-z0-9]/,
    alpha: /[A-Za-z]/,
    blank: /[ \t]/,
    digit: /\d/,
    graph: /[!-~]/,
    lower: /[a-z]/,
    print: /[ -~]/,
    punct: /[!-/:-@[-`{-~]/,
    space: /[ \t-\r]/,
    upper: /[A-Z]/,
    word: /\w/,
    xdigit: /[0-9A-Fa-f]/,
  }),
);
const classEscapes: Readonly<Record<string, RegExp>> = { d: /\d/, w: /\w/, s: /[ \t-\r]/ };
const controlEscapes: Readonly<Record<string, number>> = { t: 9, n: 10, f: 12, r: 13 };
const assertions: Readonly<Record<string, Assertion>> = {
  "^": "start",
  $: "endOrFinalNewline",
  "\\A": "start",
  "\\Z": "endOrFinalNewline",
  "\\z": "end",
  "\\b": "wordBoundary",
  "\\B": "noWordBoundary",
};
const maxPatternBytes = 4096;
const maxDepth = 100;

/** Parses PCRE syntax. Throws RegexError. */
export function parsePcre(pattern: string, ignoreCase: boolean): ParsedRegex {
  // Replace each \Q...\E section with its text, escaped so that it matches literally.
  const expandedPattern = pattern.replace(/\\Q(.*?)(?:\\E|$)|\\./gs, (all, text?: string) =>
    text === undefined ? all : text.replace(/[ -/:-@[-^`{-~]/g, "\\$&"),
  );
  const bytes = Buffer.from(expandedPattern).toString("latin1");
  if (bytes.length > maxPatternBytes) throw new RegexError(`it is longer than ${maxPatternBytes} bytes`);
  return new Parser(bytes, ignoreCase).parse();
}

class Parser {
  #rest: string;
  #flags: { readonly ignoreCase: boolean; readonly dotAll: boolean };
  #groupCount = 0;
  #depth = 0;
  readonly #groupNames = new Map<string, number>();

  constructor(pattern: string, ignoreCase: boolean) {
    this.#rest = pattern;
    this.#flags = { ignoreCase, dotAll: false };
  }

  parse(): ParsedRegex {
    const root = this.#choice();
    if (this.#rest !== "") throw new RegexError('a ")" has no matching "("');
    return { root, groupNames: this.#groupNames };
  }

  /** Consumes a token. `token` must be anchored at the start. */
  #take(token: RegExp): RegExpExecArray | undefined {
    const found = token.exec(this.#rest) ?? undefined;
    if (found !== undefined) this.#rest = this.#rest.slice(found[0].length);
    return found;
  }

  #choice(): RegexNode {
    const first = this.#sequence();
    const items = [first];
    while (this.#take(/^\|/)) items.push(this.#sequence());
    return items.length === 1 ? first : { kind: "choice", items };
  }

  #sequence(): RegexNode {
    const items: RegexNode[] = [];
    while (!/^(?:$|[|)])/.test(this.#rest)) {
      const flags = this.#take(/^\(\?([a-zA-Z-]+)\)/)?.[1];
      if (flags !== undefined) this.#setFlags(flags);
      else if (!this.#take(/^\(\?#[^)]*\)/)) items.push(this.#parseOptionalRepeat(this.#atom()));
    }
    return { kind: "sequence", items };
  }

  #setFlags(letters: string): void {
    let isOn = true;
    for (const letter of letters) {
      if (letter === "-") isOn = false;
      else if (letter === "i") this.#flags = { ...this.#flags, ignoreCase: isOn };
      else if (letter === "s") this.#flags = { ...this.#flags, dotAll: isOn };
      else throw new RegexError(`the flag (?${letter}) is not supported`);
    }
  }

  #parseQuantifier(): Bounds | undefined {
    const [text, min, comma, max] = this.#take(/^(?:[*+?]|\{(\d+)(,)?(\d*)\})/) ?? [];
    if (text === undefined) return undefined;
    if (min === undefined) return { min: text === "+" ? 1 : 0, max: text === "?" ? 1 : Infinity };
    const bounds = { min: Number(min), max: comma === undefined ? Number(min) : max ? Number(max) : Infinity };
    if (bounds.min > bounds.max || bounds.min > 65_535) throw new RegexError(`the quantifier ${text} is out of range`);
    return bounds;
  }

  #parseOptionalRepeat(body: RegexNode): RegexNode {
    const bounds = this.#parseQuantifier();
    if (bounds === undefined) return body;
    if (this.#take(/^\+/)) throw new RegexError("possessive quantifiers are not supported");
    return { kind: "repeat", body, ...bounds, isLazy: this.#take(/^\?/) !== undefined };
  }

  #atom(): RegexNode {
    if (this.#parseQuantifier() !== undefined) throw new RegexError("a quantifier has nothing to repeat");
    const name = assertions[this.#take(/^(?:[$^]|\\[AZzbB])/)?.[0] ?? ""];
    if (name !== undefined) return { kind: "assertion", name };
    if (this.#take(/^\./)) return this.#flags.dotAll ? anyByte : { kind: "bytes", bytes: new Set(complement([10])) };
    if (this.#take(/^\(/)) return this.#group();
    if (this.#take(/^\[/)) return this.#characterClass();
    const group = Number(this.#take(/^\\([1-9])(?!\d)/)?.[1] ?? 0);
    if (group > this.#groupCount) throw new RegexError(`\\${group} does not refer to an earlier group`);
    if (group > 0) return { kind: "backreference", group };
    return { kind: "bytes", bytes: this.#withBothCases(this.#character()) };
  }

  #group(): RegexNode {
    if (++this.#depth > maxDepth) throw new RegexError("its groups are nested too deeply");
    const outerFlags = this.#flags;
    const lookaround = this.#take(/^\?<?[=!]/)?.[0];
    const opening = lookaround === undefined ? this.#groupOpening() : `(${lookaround}`;
    const body = this.#choice();
    if (!this.#take(/^\)/)) throw new RegexError('a "(" is not closed');
    this.#flags = outerFlags;
    this.#depth--;
    return { kind: lookaround === undefined ? "group" : "lookaround", opening, body };
  }

  #groupOpening(): string {
    const flags = this.#take(/^\?([a-zA-Z-]*):/)?.[1];
    if (flags !== undefined) {
      this.#setFlags(flags);
      return "(?:";
    }
    const name = this.#take(/^\?(?:P?<|')(\w+)[>']/)?.[1];
    if (name === undefined && this.#rest.startsWith("?"))
      throw new RegexError(`groups that start with "(${this.#rest.slice(0, 2)}" are not supported`);
    this.#groupCount++;
    if (name !== undefined) this.#groupNames.set(name, this.#groupCount);
    return "(";
  }

  #characterClass(): RegexNode {
    const isNegated = this.#take(/^\^/) !== undefined;
    const members: number[] = [];
    // A "]" in the first position is a literal, not the end of the class.
    do members.push(...this.#classMember());
    while (!this.#take(/^\]/));
    const bytes = this.#withBothCases(members);
    return { kind: "bytes", bytes: isNegated ? new Set(complement(bytes)) : bytes };
  }

  #classMember(): readonly number[] {
    if (this.#rest === "") throw new RegexError('a "[" is not closed');
    const [posix, name = ""] = this.#take(/^\[:(\^?\w+):\]/) ?? [];
    if (posix !== undefined) {
      const classPattern = posixClasses.get(name);
      if (classPattern === undefined) throw new RegexError(`the class ${posix} is not supported`);
      return bytesMatching(classPattern);
    }
    const first = this.#character();
    if (first.length > 1 || !this.#take(/^-(?=[^\]])/)) return first;
    const [from = 0] = first;
    const [to = 0, ...others] = this.#character();
    if (to < from || others.length > 0) throw new RegexError("a range in a character class is invalid");
    return allBytes.slice(from, to + 1);
  }

  /** Consumes a literal or an escape, and returns the bytes that it matches. */
  #character(): readonly number[] {
    const hex = this.#take(/^\\x(?:([0-9a-fA-F]{1,2})|\{([0-9a-fA-F]{1,2})\})/);
    if (hex !== undefined) return [Number.parseInt(hex[1] ?? hex[2] ?? "", 16)];
    const [, backslash, char] = this.#take(/^(?:(\\)|(?!\\))(.)/s) ?? [];
    if (char === undefined) throw new RegexError("it ends with a backslash");
    if (backslash === undefined || !/[A-Za-z0-9]/.test(char)) return [char.charCodeAt(0)];
    const control = controlEscapes[char];
    const classPattern = classEscapes[char.toLowerCase()];
    if (control !== undefined) return [control];
    if (classPattern === undefined) throw new RegexError(`the escape \\${char} is not supported`);
    return char === char.toLowerCase() ? bytesMatching(classPattern) : complement(bytesMatching(classPattern));
  }

  /**
   * Adds the other case of each letter if case is ignored. As in PCRE without UTF mode, this applies only to ASCII
   * letters.
   */
  #withBothCases(bytes: readonly number[]): ReadonlySet<number> {
    if (!this.#flags.ignoreCase) return new Set(bytes);
    const isLetter = (byte: number) => (byte | 32) >= 97 && (byte | 32) <= 122;
    return new Set(bytes.flatMap((byte) => (isLetter(byte) ? [byte, byte ^ 32] : [byte])));
  }
}
