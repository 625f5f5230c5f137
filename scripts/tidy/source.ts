/** Reads source files into the form that the rules check. */
import { readdirSync, readFileSync } from "node:fs";
import { join, relative } from "node:path";

export interface Violation {
  readonly file: string;
  readonly line: number;
  readonly rule: string;
}

export interface SourceFile {
  readonly path: string;
  readonly text: string;
  /** The text with comments blanked out; strings are kept, because imports need them. */
  readonly code: string;
  /** The text with comments and strings blanked out. */
  readonly bare: string;
  readonly imports: readonly { readonly specifier: string; readonly line: number }[];
}

/** Replaces comments with spaces, and in `bare` also the contents of strings. Offsets and line numbers stay. */
export function blank(text: string): { code: string; bare: string } {
  const code = text.split("");
  const bare = text.split("");
  const erase = (target: string[], from: number, to: number) => {
    for (let at = from; at < to; at++) if (target[at] !== "\n") target[at] = " ";
  };
  let at = 0;
  /** Depths of `{` at which a template literal's expression ends. */
  const templates: number[] = [];
  let depth = 0;
  let previous = "";
  const endOfString = (from: number, quote: string): number => {
    let end = from + 1;
    while (end < text.length && text[end] !== quote && !(quote === "`" && text[end] === "$" && text[end + 1] === "{"))
      end += text[end] === "\\" ? 2 : 1;
    return end;
  };
  while (at < text.length) {
    const char = text[at] ?? "";
    const pair = text.slice(at, at + 2);
    if (pair === "//" || pair === "/*") {
      const close = pair === "//" ? text.indexOf("\n", at) : text.indexOf("*/", at + 2);
      const end = close < 0 ? text.length : pair === "//" ? close : close + 2;
      erase(code, at, end);
      erase(bare, at, end);
      at = end;
      continue;
    }
    const resumesTemplate = char === "}" && templates[templates.length - 1] === depth;
    if (char === '"' || char === "'" || char === "`" || resumesTemplate) {
      const quote = resumesTemplate ? "`" : char;
      if (resumesTemplate) templates.pop();
      const end = endOfString(at, quote);
      erase(bare, at + 1, end);
      if (text[end] === "$") {
        templates.push(depth);
        at = end + 2;
      } else at = end + 1;
      previous = quote;
      continue;
    }
    if (char === "/" && !/[\w)\]"'`]/.test(previous)) {
      let end = at + 1;
      let inClass = false;
      while (end < text.length && text[end] !== "\n" && (inClass || text[end] !== "/")) {
        if (text[end] === "\\") end++;
        else if (text[end] === "[") inClass = true;
        else if (text[end] === "]") inClass = false;
        end++;
      }
      erase(bare, at + 1, end);
      at = end + 1;
      previous = "/";
      continue;
    }
    if (char === "{") depth++;
    if (char === "}") depth--;
    if (/\S/.test(char)) previous = char;
    at++;
  }
  return { code: code.join(""), bare: bare.join("") };
}

export function lineAt(text: string, index: number): number {
  let line = 1;
  for (let at = text.indexOf("\n"); at >= 0 && at < index; at = text.indexOf("\n", at + 1)) line++;
  return line;
}

export function parse(path: string, text: string): SourceFile {
  const { code, bare } = blank(text);
  const imports: { specifier: string; line: number }[] = [];
  const pattern = /(?:\bfrom\s*|\bimport\s*\(?\s*)(["'])([^"'\n]+)\1/g;
  for (const match of code.matchAll(pattern)) {
    // Only where the word itself is code, not inside a string.
    if (!/\S/.test(bare.slice(match.index, match.index + 4))) continue;
    const specifier = match[2];
    if (specifier !== undefined) imports.push({ specifier, line: lineAt(code, match.index) });
  }
  return { path, text, code, bare, imports };
}

export const isTest = (path: string) => /\.test\.ts$|_contract\.ts$|\.test_support\.ts$|\/testdata\//.test(path);

/** A module is a directory of src/, or of its apps/, data/, health/ or cluster/. */
export const moduleDirectoryOf = (path: string): string | undefined =>
  /^src\/(?:(?:apps|data|health|cluster)\/)?[^/]+(?=\/)/.exec(path)?.[0];

export function readSources(root: string, directory = "src"): SourceFile[] {
  return readdirSync(join(root, directory), { recursive: true, encoding: "utf8" })
    .filter((name) => /\.tsx?$/.test(name))
    .map((name) => relative(root, join(root, directory, name)))
    .sort()
    .map((path) => parse(path, readFileSync(join(root, path), "utf8")));
}
