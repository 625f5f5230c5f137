/** Finds links, anchors and repository paths in Markdown files that do not resolve. It makes no network requests. */
import { readdirSync, readFileSync } from "node:fs";
import { posix } from "node:path";
import { sectionsOf } from "../src/cli/manual/topics.ts";

export interface Repository {
  /** Every file, relative to the root. */
  readonly files: readonly string[];
  read(file: string): string;
}

/** Paths after this comment, up to the next heading, belong to other projects and are not checked. */
const externalMarker = "<!-- external paths -->";
const ignoredDirectories = new Set([".git", ".cache", "node_modules", "dist", "tmp"]);

const linkPattern = /\]\(([^()\s]+)(?: "[^"]*")?\)|^\[[^\]]+\]: (\S+)|\b(?:src|href)="([^"]+)"/g;
/** A path from the root, or the name of a source file or a page. Placeholders such as `*.test.ts` are not matched. */
const pathPattern =
  /(?<![\w./*<>{}$-])(?:\.\/)?((?:src|scripts|docs|test|bench|packaging|\.github)\/[\w./-]*|(?:\.\.\/)*\w[\w./-]*\.(?:tsx?|md|sh)\b)(?![\w/-]|\.?[*{<])/g;
/** Source files are snake_case, so a name such as `NAME.test.ts` is a placeholder. */
const placeholderPattern = /[A-Z].*\.tsx?$/;
/** A relative directory in a code span. */
const directoryPattern = /`([a-z][\w/]*\/)`/g;

export function readRepository(root: string): Repository {
  const list = (directory: string): string[] =>
    readdirSync(posix.join(root, directory), { withFileTypes: true }).flatMap((entry) => {
      if (ignoredDirectories.has(entry.name)) return [];
      const path = posix.join(directory, entry.name);
      return entry.isDirectory() ? list(path) : [path];
    });
  return { files: list(""), read: (file) => readFileSync(posix.join(root, file), "utf8") };
}

/** Returns one line for each problem, as "FILE:LINE: MESSAGE". */
export function brokenReferences({ files, read }: Repository): string[] {
  const entries = new Set(files.flatMap((file) => [file, ...parentsOf(file)]));
  const exists = (path: string) => entries.has(path.replace(/\/$/, ""));

  const linkProblem = (page: string, link: string): string | undefined => {
    if (/^[a-z]+:/.test(link)) return undefined;
    const [path = "", anchor] = link.split("#");
    const target = path === "" ? page : posix.join(posix.dirname(page), path);
    if (!exists(target)) return `broken link ${link}`;
    if (anchor === undefined || !target.endsWith(".md") || anchorsOf(read(target)).has(anchor)) return undefined;
    return `no heading for ${link}`;
  };

  /** Design notes abbreviate paths, so a path may be relative to the page, or be the last segments of any path. */
  const suffixes = new Set([...entries].flatMap(suffixesOf));
  const isKnownPath = (page: string, path: string) =>
    suffixes.has(path.replace(/\/$/, "")) || exists(posix.join(posix.dirname(page), path));

  return files
    .filter((file) => file.endsWith(".md"))
    .flatMap((page) =>
      linesOf(read(page)).flatMap((line, index) =>
        [
          ...linksOf(line).flatMap((link) => linkProblem(page, link) ?? []),
          ...pathsOf(line).flatMap((path) => (isKnownPath(page, path) ? [] : `no such path ${path}`)),
        ].map((problem) => `${page}:${index + 1}: ${problem}`),
      ),
    );
}

interface Line {
  readonly text: string;
  readonly isCode: boolean;
  readonly isExternal: boolean;
}

function linesOf(markdown: string): Line[] {
  let isCode = false;
  let isExternal = false;
  return markdown.split("\n").map((text) => {
    if (/^\s*```/.test(text)) isCode = !isCode;
    const heading = isCode ? undefined : /^#+ (.*)/.exec(text)?.[1];
    if (heading !== undefined) isExternal = false;
    if (text === externalMarker) isExternal = true;
    return { text, isCode, isExternal };
  });
}

function linksOf({ text, isCode }: Line): string[] {
  if (isCode) return [];
  return [...text.replaceAll(/`[^`]*`/g, "").matchAll(linkPattern)].map(
    ([, inline, reference, html]) => inline ?? reference ?? html ?? "",
  );
}

function pathsOf({ text, isExternal }: Line): string[] {
  if (isExternal) return [];
  const withoutLinks = text.replaceAll(linkPattern, "]");
  const matches = [...withoutLinks.matchAll(pathPattern), ...withoutLinks.matchAll(directoryPattern)];
  const paths = new Set(matches.map(([, path = ""]) => path.replace(/\.+$/, "")));
  return [...paths].filter(
    (path) => !placeholderPattern.test(path) && !ignoredDirectories.has(path.split("/")[0] ?? ""),
  );
}

const anchorsOf = (markdown: string) => new Set(sectionsOf(markdown).map(({ anchor }) => anchor));

function parentsOf(path: string): string[] {
  const parent = posix.dirname(path);
  return parent === "." ? [parent] : [parent, ...parentsOf(parent)];
}

function suffixesOf(path: string): string[] {
  return path.split("/").map((_, index, segments) => segments.slice(index).join("/"));
}
