/** Turns a request's path into a pattern. This runs for most requests, so it uses no regular expression. */

const maxPatternLength = 80;
/** A longer segment is a slug or a token. */
const maxWordLength = 24;
const maxExtensionLength = 5;
const slash = 0x2f;
const dot = 0x2e;

const isLowerCase = (code: number) => code >= 0x61 && code <= 0x7a;
const isDigit = (code: number) => code >= 0x30 && code <= 0x39;
const isWordCharacter = (code: number) => isLowerCase(code | 0x20) || code === 0x2d || code === 0x5f || code === dot;

function isWord(path: string, from: number, to: number): boolean {
  // An API's version, such as "v2", is no ID.
  if (to - from === 2 && path[from] === "v" && isDigit(path.charCodeAt(from + 1))) return true;
  if (to - from > maxWordLength) return false;
  for (let at = from; at < to; at++) if (!isWordCharacter(path.charCodeAt(at))) return false;
  return true;
}

/** Returns the ending, such as ".png", of the last segment, or "". */
function extensionOf(path: string): string {
  const to = path.length;
  let at = to - 1;
  while (to - at <= maxExtensionLength && isLowerCase(path.charCodeAt(at))) at--;
  return at < to - 1 && path.charCodeAt(at) === dot ? path.slice(at, to) : "";
}

/** Replaces each segment that is not a word with ":id", and leaves out those that exceed the length limit. */
export function patternOf(path: string): string {
  let pattern = "";
  let copiedTo = 0;
  let to = 0;
  while (to < path.length && pattern.length + to - copiedTo < maxPatternLength - maxWordLength) {
    const from = path.charCodeAt(to) === slash ? to + 1 : to;
    const next = path.indexOf("/", from);
    to = next < 0 ? path.length : next;
    if (isWord(path, from, to)) continue;
    pattern += `${path.slice(copiedTo, from)}:id${next < 0 ? extensionOf(path) : ""}`;
    copiedTo = to;
  }
  return pattern + path.slice(copiedTo, to);
}

/**
 * Returns the pattern of all paths in the same directory, such as "/products/*" for "/products/blue-shirt". Files keep
 * their extension, so that a scanner's "/x.php" does not count among the pages.
 */
export function groupOf(pattern: string): string {
  if (pattern === "/") return pattern;
  const directoryEnd = pattern.lastIndexOf("/", pattern.length - 2) + 1;
  return `${pattern.slice(0, directoryEnd)}*${extensionOf(pattern)}`;
}
