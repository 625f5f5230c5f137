/** Finds the files that match a backup's exclude patterns. A restore leaves these files unchanged. */
import type { RestoreFiles } from "../files.ts";

/** A compiled exclude pattern: one regular expression per path segment, or undefined for "**". */
type Pattern = readonly (RegExp | undefined)[];

const escapeCharacter = (character: string) => `\\u{${character.codePointAt(0)?.toString(16)}}`;

/**
 * Converts one pattern segment to a regular expression. The syntax is that of Go's filepath.Match, which restic uses.
 */
function segmentExpression(segment: string): RegExp {
  const source = segment.replace(/\\(.)|\[(\^?)((?:\\.|[^\]\\])+)\]|./gsu, (text, escaped, negation, members) => {
    if (members !== undefined) {
      const quoted = members.replace(/\\(.)|[^-]/gsu, (each: string, inner?: string) => escapeCharacter(inner ?? each));
      return `[${negation}${quoted}]`;
    }
    return text === "*" ? ".*" : text === "?" ? "." : escapeCharacter(escaped ?? text);
  });
  try {
    return new RegExp(`^${source}$`, "su");
  } catch {
    // A reversed range such as [z-a] is invalid in a RegExp. Return an expression that matches nothing.
    return /(?!)/;
  }
}

function compile(pattern: string): Pattern {
  const segments = pattern.split("/").filter((segment) => segment !== "");
  return [...(pattern.startsWith("/") ? [] : ["**"]), ...segments].map((segment) =>
    segment === "**" ? undefined : segmentExpression(segment),
  );
}

/**
 * Matches a directory entry's name against the first segment of the pattern. Returns the "remainders": the patterns
 * that the entry's children still have to match. There can be several, because "**" matches any number of segments. A
 * remainder with no segments means that the entry itself is excluded.
 */
function remaindersAfter(pattern: Pattern, name: string): Pattern[] {
  const [first, ...remainder] = pattern;
  if (first !== undefined) return first.test(name) ? [remainder] : [];
  return remainder.length === 0 ? [remainder] : [pattern, ...remaindersAfter(remainder, name)];
}

/**
 * Returns the entries below `root` that match an exclude pattern, as relative paths. The contents of a matching
 * directory are not listed. A pattern that starts with "/" is anchored at `root`. Symbolic links are not followed, and
 * only directories that can contain a match are read.
 */
export async function findExcluded(
  files: Pick<RestoreFiles, "list" | "kindOf">,
  root: string,
  excludes: readonly string[],
): Promise<string[]> {
  const excludedPaths: string[] = [];
  const visit = async (prefix: string, patterns: readonly Pattern[]): Promise<void> => {
    if (patterns.length === 0) return;
    const directory = prefix === "" ? root : `${root}/${prefix.slice(0, -1)}`;
    if ((await files.kindOf(directory)) !== "directory") return;
    for (const name of await files.list(directory)) {
      const remainders = patterns.flatMap((pattern) => remaindersAfter(pattern, name));
      if (remainders.some(({ length }) => length === 0)) excludedPaths.push(prefix + name);
      else await visit(`${prefix}${name}/`, remainders);
    }
  };
  await visit(
    "",
    excludes.map(compile).filter(({ length }) => length > 0),
  );
  return excludedPaths;
}
