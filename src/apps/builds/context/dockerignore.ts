/** The rules of `.dockerignore`, as in Docker's `moby/patternmatcher`. */

import { posix } from "node:path";
import { buildFailedError } from "../protocol.ts";
import { matchEnds, type Token, tokensOf } from "./glob.ts";

interface Pattern {
  /** True if the pattern starts with "!", which re-includes the matching paths. */
  readonly isException: boolean;
  readonly text: string;
  readonly tokens: readonly Token[];
}

export class IgnoreRules {
  readonly #patterns: readonly Pattern[];

  /** Throws BuildFailed if a pattern is malformed. */
  constructor(fileText: string) {
    this.#patterns = fileText
      .split("\n")
      .filter((line) => !line.startsWith("#") && line.trim() !== "")
      .map((line) => parsePattern(line.trim()));
  }

  /**
   * Whether the path is ignored. A pattern applies if it matches the path or a parent directory. If several patterns
   * apply, the last one wins.
   */
  excludes(path: string): boolean {
    return this.#patterns.findLast(({ tokens }) => matchesPathOrParent(tokens, path))?.isException === false;
  }

  /**
   * Whether a "!" pattern might re-include a path inside this excluded directory. If not, the caller can skip the
   * directory.
   */
  mayIncludeBelow(directory: string): boolean {
    return this.#patterns.some(({ isException, text }) => {
      const [literalStart = ""] = text.split(/[*?[\\]/);
      const hasWildcard = literalStart !== text;
      return (
        isException &&
        (literalStart.startsWith(`${directory}/`) || (hasWildcard && `${directory}/`.startsWith(literalStart)))
      );
    });
  }
}

function parsePattern(line: string): Pattern {
  const isException = line.startsWith("!");
  const text = posix.normalize((isException ? line.slice(1) : line).trim()).replace(/^\/|\/$/g, "");
  const tokens = line === "!" ? undefined : tokensOf(text);
  if (tokens !== undefined) return { isException, text, tokens };
  throw buildFailedError("InvalidContext", `the pattern "${line}" in .dockerignore is malformed`);
}

function matchesPathOrParent(tokens: readonly Token[], path: string): boolean {
  const characters = [...path];
  return matchEnds(tokens, characters).some((at) => at === characters.length || characters[at] === "/");
}

/**
 * Returns the rules for a generated Dockerfile. Those of a new Quarkus project let in only a finished build's jars.
 * Those of a PHP project may be for nginx, but with Apache a directory without its .htaccess is public.
 */
export function rulesForSource(text: string, isPhp: boolean): string {
  if (/^\*\s*$/m.test(text) && /^!(target|build)\/(\*-runner|quarkus-app)/m.test(text)) return "";
  return isPhp && text !== "" ? `${text}\n!**/.htaccess` : text;
}
