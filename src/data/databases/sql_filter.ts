/**
 * Splits a dump into statements as the database's client would, and lets rules change or drop each. Texts have one
 * character for each byte, so that any encoding passes unchanged.
 */
import type { Chunks } from "./container.ts";

export interface Rules {
  readonly engine: "postgres" | "mariadb";
  /** Returns "" to drop the statement. It gets only the start of a very long one. */
  rewrite(statement: string): string;
  /** Gets the start of each line comment between statements. */
  comment?(line: string): void;
  /** Gets each of psql's own commands, which are all dropped. Throws to refuse the dump. */
  command?(line: string): void;
}

/** No token or command is longer, so the end of a chunk never splits one. */
const lookahead = 1024;
const maxHeldChars = 64 * 1024;
const maxNesting = 100;
const sliceBytes = 256 * 1024;

const notAfterWord = String.raw`(?<![\w$\x80-\xff])`;
const postgresTokens = new RegExp(
  String.raw`[;"'\\]|--|/\*|${notAfterWord}(?:[eE]'|\$(?:[A-Za-z_\x80-\xff][\w\x80-\xff]*)?\$)`,
  "g",
);
/** What is in a comment such as `/*!50003` is executed. */
const mariadbTokens = (delimiter: string) =>
  new RegExp(String.raw`${escaped(delimiter)}|["'\x60#]|--(?=\s)|/\*(?!M?!)`, "g");
const escaped = (text: string) => text.replace(/\W/g, "\\$&");

/** By the token that opens something, what ends it. A match of the group does not, and is skipped. */
const closers: Readonly<Record<Rules["engine"], Readonly<Record<string, RegExp>>>> = {
  postgres: { "'": /'/g, '"': /"/g, "e'": /(\\.|'')|'/gs, "--": /\n/g, "/*": /(\/\*)|\*\//g },
  mariadb: { "'": /(\\.)|'/gs, '"': /(\\.)|"/gs, "`": /`/g, "--": /\n/g, "#": /\n/g, "/*": /\*\//g },
};
const endOfRows = /\n\\\.\r?(?=\n)/g;
const whitespace = /[ \t\r\n\f]+/y;

const dumpStarts = {
  postgres: /^-- PostgreSQL database (cluster )?dump\s*$/,
  mariadb: /^-- (MariaDB|MySQL) dump \d/,
};
/** If a dump has a line like the first, a complete one has the second later. */
const brackets: readonly (readonly [RegExp, RegExp])[] = [
  [/^-- PostgreSQL database dump\s*$/, /^-- PostgreSQL database dump complete/],
  [/^-- PostgreSQL database cluster dump\s*$/, /^-- PostgreSQL database cluster dump complete/],
  [dumpStarts.mariadb, /^-- Dump completed/],
  [/^-- Adminer \S+ .* dump\s*$/, /^-- \d{4}-\d\d-\d\d \d/],
  // phpMyAdmin and most other tools. MariaDB commits at each CREATE TABLE, so it would not notice the open transaction.
  [/^\/\*!40101 SET @OLD_CHARACTER_SET_CLIENT *=/, /^\/\*!40101 SET CHARACTER_SET_CLIENT *= *@OLD_/],
  [/^START TRANSACTION;/, /^(COMMIT|ROLLBACK|END)\b/i],
];

export class SqlFilter {
  /** Whether the dump has a line that calls for a closing one, so that a cut after any statement is noticed. */
  isCheckable = false;
  readonly #rules: Rules;
  readonly #awaitedLines = new Set<RegExp>();
  #delimiter = ";";
  #tokens: RegExp;
  /** Starts with one character that was scanned already, for `notAfterWord`. */
  #text = "\n";
  /** The text before this index has been handled as `#state` demands. */
  #from = 1;
  #state: "between" | "holding" | "passing" | "dropping" = "between";
  #held = "";
  #output = "";
  /** What ends each string, comment or list of rows that is open. */
  readonly #open: RegExp[] = [];

  constructor(rules: Rules) {
    this.#rules = rules;
    this.#tokens = rules.engine === "postgres" ? postgresTokens : mariadbTokens(";");
  }

  /** Throws if the dump is refused or incomplete. Otherwise `ending` follows it. */
  async *apply(dump: Chunks, ending: string): AsyncGenerator<Uint8Array> {
    for await (const chunk of dump)
      for (let at = 0; at < chunk.length; at += sliceBytes) {
        const slice = Buffer.from(chunk.buffer, chunk.byteOffset + at, Math.min(sliceBytes, chunk.length - at));
        const parts = this.#passRows(slice) ?? [Buffer.from(this.#scan(slice.toString("latin1"), lookahead), "latin1")];
        yield* parts.filter(({ length }) => length > 0);
      }
    const output = this.#scan("\n", 0);
    if (this.#awaitedLines.size > 0) throw new Error("the dump is cut short: it lacks its program's closing line");
    if (this.#state !== "between" || this.#open.length > 0)
      throw new Error("the dump is cut short: it ends within a statement");
    yield Buffer.from(output + ending, "latin1");
  }

  /** Most of a dump is the rows of COPY, which need not become text. Undefined if their end may be near. */
  #passRows(slice: Buffer): Buffer[] | undefined {
    if (this.#open.at(-1) !== endOfRows || slice.length < 3 || slice.includes("\n\\.")) return undefined;
    if ((this.#text + slice.toString("latin1", 0, 2)).includes("\n\\.")) return undefined;
    const held = Buffer.from(this.#text.slice(1), "latin1");
    this.#text = slice.toString("latin1", slice.length - 3);
    return [held, slice.subarray(0, -2)];
  }

  #scan(more: string, reserve: number): string {
    this.#text += more;
    const limit = this.#text.length - reserve;
    let at = 1;
    while (at < limit) {
      const closer = this.#open.at(-1);
      if (closer !== undefined) at = this.#within(closer, at, limit);
      else at = this.#state === "between" ? this.#between(at, limit) : this.#inStatement(at, limit);
    }
    this.#take(at);
    if (this.#state === "holding" && this.#held.length > maxHeldChars) this.#decide();
    const output = this.#output;
    [this.#text, this.#from, this.#output] = [this.#text.slice(at - 1), 1, ""];
    return output;
  }

  #find(pattern: RegExp, at: number, limit: number): RegExpExecArray | undefined {
    pattern.lastIndex = at;
    const match = pattern.exec(this.#text);
    return match !== null && match.index < limit ? match : undefined;
  }

  #within(closer: RegExp, at: number, limit: number): number {
    const match = this.#find(closer, at, limit);
    if (match === undefined) return limit;
    if (match[1] === undefined) this.#open.pop();
    else if (match[1] === "/*") this.#open.push(closer);
    if (this.#open.length > maxNesting) throw new Error(`the dump has more than ${maxNesting} nested comments`);
    return match.index + match[0].length;
  }

  #between(at: number, limit: number): number {
    const blank = this.#find(whitespace, at, limit);
    if (blank !== undefined) return at + blank[0].length;
    const { engine, comment, command } = this.#rules;
    const line = /^.*/.exec(this.#text.slice(at, at + lookahead))?.[0] ?? "";
    // A byte order mark, and the line with which mariadb-dump turns off the client's commands.
    const ignored = /^(\xef\xbb\xbf|\/\*M?!999999\\-[^*]*\*\/)/.exec(line)?.[0];
    if (ignored !== undefined) return this.#skip(at, ignored);
    if (command !== undefined && line.startsWith("\\")) {
      command(line);
      return this.#skip(at, line);
    }
    const delimiter = engine === "mariadb" ? /^DELIMITER +(\S+)/i.exec(line)?.[1] : undefined;
    if (delimiter !== undefined) {
      [this.#delimiter, this.#tokens] = [delimiter, mariadbTokens(delimiter)];
      this.#take(at);
      this.#output += line;
      return this.#skip(at, line);
    }
    if (!line.startsWith("INSERT ")) this.#trackBrackets(line);
    const opener = (engine === "postgres" ? /^(--|\/\*)/ : /^(--(?=\s|$)|#|\/\*(?!M?!))/).exec(line)?.[0];
    if (opener === undefined) {
      this.#take(at);
      this.#state = "holding";
      return at;
    }
    comment?.(line);
    this.#enter(opener);
    return at + opener.length;
  }

  #trackBrackets(line: string): void {
    if (this.#rules.engine === "mariadb" && dumpStarts.postgres.test(line))
      throw new Error("the dump is from PostgreSQL, but this is MariaDB");
    if (this.#rules.engine === "postgres" && dumpStarts.mariadb.test(line))
      throw new Error("the dump is from MariaDB or MySQL, but this is PostgreSQL");
    for (const [opening, closing] of brackets)
      if (opening.test(line)) this.#awaitedLines.add(closing);
      else if (closing.test(line)) this.#awaitedLines.delete(closing);
    this.isCheckable ||= this.#awaitedLines.size > 0;
  }

  #inStatement(at: number, limit: number): number {
    const match = this.#find(this.#tokens, at, limit);
    if (match === undefined) return limit;
    const [token] = match;
    const end = match.index + token.length;
    if (token === this.#delimiter) {
      this.#take(end);
      const hasRows = this.#rules.engine === "postgres" && /^COPY\b.*\bFROM\s+stdin\b/is.test(this.#held);
      if (hasRows) this.#open.push(endOfRows);
      if (this.#state === "holding") this.#decide();
      [this.#state, this.#held] = ["between", ""];
    } else if (token === "\\") throw refusedCommandError(this.#text.slice(match.index, match.index + 40));
    else this.#enter(token);
    return end;
  }

  #enter(token: string): void {
    this.#open.push(closers[this.#rules.engine][token.toLowerCase()] ?? new RegExp(escaped(token), "g"));
  }

  #skip(at: number, text: string): number {
    this.#take(at);
    this.#from = at + text.length;
    return this.#from;
  }

  #take(end: number): void {
    const text = this.#text.slice(this.#from, end);
    this.#from = end;
    // After a block comment or a carriage return, MariaDB's client takes DELIMITER for SQL.
    const isDropped = this.#state === "dropping" || (this.#state === "between" && this.#rules.engine === "mariadb");
    if (this.#state === "holding") this.#held += text;
    else this.#output += isDropped ? lineBreaksOf(text) : text;
  }

  #decide(): void {
    const rewritten = this.#rules.rewrite(this.#held);
    this.#output += rewritten || lineBreaksOf(this.#held);
    this.#state = rewritten === "" ? "dropping" : "passing";
  }
}

/** They stay, so that the line numbers in the client's errors are those of the dump. */
const lineBreaksOf = (text: string) => text.replace(/[^\n]+/g, "");

export const refusedCommandError = (text: string) =>
  new Error(`the dump has psql's command ${/^\S*/.exec(text)?.[0]}, but only SQL can be imported. Remove that line`);

export const withSingleSpaces = (text: string) => text.replace(/[\t-\r ]+/g, " ");
export const startsWithOneOf = (...sources: string[]) => new RegExp(`^(?:${sources.join("|")})`, "i");

/** Follows the databases that a dump chooses, and refuses tables in a second one. */
export class DumpedDatabases {
  current = "";
  #withTables: string | undefined;

  addTable(): void {
    this.#withTables ??= this.current;
    if (this.#withTables === this.current) return;
    const names = [this.#withTables, this.current].map((name) => fromBytes(name) || "the first").join(" and ");
    throw new Error(`the dump has tables in several databases, ${names}. Dump only one of them`);
  }
}

export const toBytes = (text: string) => Buffer.from(text).toString("latin1");
export const fromBytes = (bytes: string) => Buffer.from(bytes, "latin1").toString();
