/** Finds the paths that a Dockerfile may read from its contexts. It errs towards more, and never rejects a file. */
import { posix } from "node:path";
import { tryParseJson } from "../../../lib/json/try_parse.ts";
import { matchEnds, tokensOf } from "./glob.ts";

/** A source of a COPY, an ADD or a bind mount. */
export interface CopySource {
  /** The stage, image or additional context that is read. Undefined for the main context. */
  readonly from: string | undefined;
  /** The parts of its path, which may have wildcards. Empty for the entire context. */
  readonly parts: readonly string[];
  /** The patterns of --exclude. */
  readonly excludes: readonly string[];
  /** Set if the image's layers need not show what was read: for a bind mount, and in an earlier stage. */
  readonly leavesNoLayer?: true;
}

type Variables = ReadonlyMap<string, string>;

/** `args` are the build's arguments. All stages count, even those that the target does not need. */
export function copySources(dockerfile: string, args: Readonly<Record<string, string | null>> = {}): CopySource[] {
  let sources: CopySource[] = [];
  const variables = new Map<string, string>();
  // A variable with several values, as in different stages, may have any of them.
  const define = (name: string, value: string) =>
    variables.set(name, (variables.get(name) ?? value) === value ? value : "$unknown");
  for (const instruction of instructionsOf(dockerfile)) {
    const [, keyword = "", flagText = "", rest = ""] =
      /^(?:ONBUILD\s+)?(\w+)((?:\s+--(?:"[^"]*"|\S)+)*)\s*(.*)$/is.exec(instruction) ?? [];
    const flags = wordsOf(flagText);
    const valuesOf = (flag: string) =>
      flags.flatMap((one) => (one.startsWith(`--${flag}=`) ? expand(one.slice(flag.length + 3), variables) : []));
    if (/^(COPY|ADD)$/i.test(keyword)) {
      const [from] = valuesOf("from");
      const paths = operandsOf(rest).slice(0, -1);
      for (const path of paths.map((one) => expand(one, variables)))
        if (!/^(<<|\w+:\/\/|git@)/.test(path))
          sources.push({ from, parts: partsOf(path), excludes: valuesOf("exclude") });
    } else if (/^RUN$/i.test(keyword)) sources.push(...valuesOf("mount").flatMap(bindSource));
    else if (/^FROM$/i.test(keyword)) sources = sources.map((source) => ({ ...source, leavesNoLayer: true }));
    else if (/^ENV$/i.test(keyword) && !/^[^\s=]+=/.test(rest)) define(rest.split(/\s/)[0] ?? "", "$unknown");
    else if (/^(ARG|ENV)$/i.test(keyword))
      for (const word of wordsOf(rest)) {
        const [name = "", written] = splitAtEquals(word);
        const given = /^ARG$/i.test(keyword) && Object.hasOwn(args, name) ? args[name] : undefined;
        const value = given ?? (written === undefined ? undefined : expand(written, variables));
        if (value !== undefined) define(name, value);
      }
  }
  return sources;
}

/** Joins continued lines, and drops comments and the bodies of here-documents. */
function instructionsOf(text: string): string[] {
  const continuation = /^(#.*\n)*?#\s*escape\s*=\s*`/i.test(text.replaceAll("\r", "")) ? "`" : "\\";
  const lines = text.split(/\r?\n/);
  const instructions: string[] = [];
  let pending = "";
  for (let at = 0; at < lines.length; at++) {
    const line = (lines[at] ?? "").trimEnd();
    if (/^\s*(#|$)/.test(line)) continue;
    if (line.endsWith(continuation)) {
      pending += line.slice(0, -1);
      continue;
    }
    const instruction = (pending + line).trim();
    pending = "";
    instructions.push(instruction);
    for (const [, delimiter] of instruction.matchAll(/\s\d*<<-?["']?([A-Za-z_][\w.-]*)/g))
      at = Math.max(
        at,
        lines.findIndex((one, index) => index > at && one.trim() === delimiter),
      );
  }
  return [...instructions, pending.trim()];
}

const wordsOf = (text: string): string[] =>
  (text.match(/(?:"[^"]*"|'[^']*'|\S)+/g) ?? []).map((word) => word.replace(/["']/g, ""));

function operandsOf(text: string): string[] {
  const list = text.startsWith("[") ? tryParseJson(text) : undefined;
  return Array.isArray(list) ? list.map(String) : wordsOf(text);
}

function splitAtEquals(text: string): [name: string, value?: string] {
  const at = text.indexOf("=");
  return at < 0 ? [text] : [text.slice(0, at), text.slice(at + 1)];
}

/** Leaves the variables that are unknown or have a modifier. The limit stops values that double in each line. */
const expand = (text: string, variables: Variables): string =>
  text
    .replace(/\$(?:(\w+)|\{(\w+)\})/g, (whole, plain, braced) => variables.get(plain ?? braced) ?? whole)
    .slice(0, 4096);

/** From its first unknown variable on, a path may lead anywhere. */
function partsOf(path: string): string[] {
  const parts = posix.resolve("/", path).split("/").filter(Boolean);
  const unknown = parts.findIndex((part) => part.includes("$"));
  return unknown < 0 ? parts : parts.slice(0, unknown);
}

function bindSource(mount: string): CopySource | [] {
  const options = new Map(mount.split(",").map((one) => splitAtEquals(one) as [string, string | undefined]));
  if ((options.get("type") ?? "bind") !== "bind") return [];
  const path = options.get("source") ?? options.get("src") ?? ".";
  return { from: options.get("from"), parts: partsOf(path), excludes: [], leavesNoLayer: true };
}

/** Whether one part of a path matches a pattern. A malformed pattern matches anything. */
export function matchesPart(pattern: string, name: string): boolean {
  if (!/[*?[\\]/.test(pattern)) return pattern === name;
  const tokens = tokensOf(pattern);
  const characters = [...name];
  return tokens === undefined || matchEnds(tokens, characters).includes(characters.length);
}

/** Whether any source may read the file, or something in the directory. */
export function mayCover(sources: readonly CopySource[], path: string, isDirectory = false): boolean {
  const names = path.split("/").filter(Boolean);
  return sources.some(({ parts, excludes }) => {
    if (excludes.includes(names[parts.length] ?? "")) return false;
    for (const [at, part] of parts.entries()) {
      const name = names[at];
      if (part === "**") return true;
      if (name === undefined) return isDirectory;
      if (!matchesPart(part, name)) return false;
    }
    return true;
  });
}

/** Whether a source is the path or a path below it, without a wildcard up to there. */
export const namesPath = (sources: readonly CopySource[], path: string): boolean =>
  sources.some(({ parts }) => `${parts.join("/")}/`.startsWith(`${path}/`));
