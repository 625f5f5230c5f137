import { backtrackingSteps } from "./backtracking_cost.ts";
import { type Assertion, anyByte, parsePcre, RegexError, type RegexNode } from "./pcre_parser.ts";

/** Where a pattern must match: at the start of the input, all of the input, or anywhere in it. */
export type Anchoring = "start" | "whole" | "anywhere";

/** How to run a pattern so that no input can make it slow. */
export interface RegexPlan {
  /** "native" is JavaScript's backtracking engine. "re2" runs in linear time, but has no lookaround. */
  readonly engine: "native" | "re2";
  /** The pattern in the engine's syntax, anchored at the start. It needs no flags. */
  readonly source: string;
  /** The maximum input length. The pattern must not be run on a longer input. */
  readonly maxLength: number;
  readonly groupNames: ReadonlyMap<string, number>;
}

/** nginx's limit for a request line and for a header. */
const maxLength = 8192;
/** Lower input limits to try if a pattern is too slow at `maxLength` and RE2 cannot run it. */
const reducedLengths = [2048, 512, 256];
/**
 * The maximum number of backtracking steps, equal to about a millisecond. Beyond this limit, JavaScriptCore (Bun's
 * engine) gives up and reports "no match".
 */
const maxSteps = 1_000_000;
/** RE2's limit for counted repetition. */
const maxRe2Size = 1000;

/**
 * Plans how to run a PCRE pattern safely. If the pattern cannot be used, returns a `problem` instead, which the control
 * plane reports in an event.
 */
export function planRegex(
  pattern: string,
  anchoring: Anchoring,
  ignoreCase = false,
): RegexPlan | { readonly problem: string } {
  try {
    const { root, groupNames } = parsePcre(pattern, ignoreCase);
    return { ...chooseEngine(withAnchors(root, anchoring)), groupNames };
  } catch (error) {
    if (error instanceof RegexError) return { problem: error.message };
    throw error;
  }
}

/**
 * Returns the literal text at the start of a path pattern, such as "/api/" for "/api/.*". Every match starts with this
 * text, ignoring case. The pattern does not have to be valid.
 */
export function literalPrefix(pattern: string): string {
  let depth = 0;
  for (const [token] of pattern.matchAll(/\\.|\[[^\]]*\]|[()|]/gs)) {
    if (token === "|" && depth === 0) return "";
    depth += token === "(" ? 1 : token === ")" ? -1 : 0;
  }
  const [literal = ""] = /^(?:(?:[^\\^$.*+?()[{|]|\\\W)(?![*?{]))*/.exec(pattern.replace(/^\^|\(\?i\)/g, "")) ?? [];
  return literal.replace(/\\(.)/gs, "$1");
}

function withAnchors(root: RegexNode, anchoring: Anchoring): RegexNode {
  const items: RegexNode[] = [{ kind: "assertion", name: "start" }];
  if (anchoring === "anywhere") items.push({ kind: "repeat", body: anyByte, min: 0, max: Infinity, isLazy: true });
  items.push({ kind: "group", opening: "(?:", body: root });
  if (anchoring === "whole") items.push({ kind: "assertion", name: "end" });
  return { kind: "sequence", items };
}

function chooseEngine(root: RegexNode): Omit<RegexPlan, "groupNames"> {
  const isFastUpTo = (length: number) => backtrackingSteps(root, length) <= maxSteps;
  if (isFastUpTo(maxLength)) return { engine: "native", source: sourceOf(root, "native"), maxLength };
  if (re2Size(root) <= maxRe2Size) return { engine: "re2", source: sourceOf(root, "re2"), maxLength };
  const reducedLength = reducedLengths.find(isFastUpTo);
  if (reducedLength !== undefined)
    return { engine: "native", source: sourceOf(root, "native"), maxLength: reducedLength };
  throw new RegexError("a request could make it backtrack for too long; use fewer repetitions, or no lookaround");
}

/** The size of the pattern with counted repetitions expanded. Infinity if RE2 cannot run it. */
function re2Size(node: RegexNode): number {
  switch (node.kind) {
    case "bytes":
    case "assertion":
      return 1;
    case "lookaround":
    case "backreference":
      return Infinity;
    case "group":
      return re2Size(node.body);
    case "sequence":
    case "choice":
      return node.items.reduce((sum, item) => sum + re2Size(item), 1);
    case "repeat":
      return re2Size(node.body) * Math.max(1, node.max === Infinity ? node.min : node.max);
  }
}

const assertionSources: Readonly<Record<Assertion, string>> = {
  start: "^",
  end: "$",
  endOrFinalNewline: "(?=\\n?$)",
  wordBoundary: "\\b",
  noWordBoundary: "\\B",
};

function sourceOf(node: RegexNode, engine: RegexPlan["engine"]): string {
  switch (node.kind) {
    case "bytes":
      return characterClassSource(node.bytes);
    case "assertion":
      return engine === "re2" && node.name === "endOrFinalNewline" ? "(?:\\n?$)" : assertionSources[node.name];
    case "backreference":
      return `\\${node.group}`;
    case "group":
    case "lookaround":
      return `${node.opening}${sourceOf(node.body, engine)})`;
    case "sequence":
    case "choice":
      return node.items.map((item) => sourceOf(item, engine)).join(node.kind === "choice" ? "|" : "");
    case "repeat": {
      const { body, min, max, isLazy } = node;
      const bodySource = body.kind === "bytes" ? sourceOf(body, engine) : `(?:${sourceOf(body, engine)})`;
      return `${bodySource}{${min},${max > 65_535 ? "" : max}}${isLazy ? "?" : ""}`;
    }
  }
}

function characterClassSource(bytes: ReadonlySet<number>): string {
  if (bytes.size === 0) return "[^\\x00-\\xff]";
  const escaped = (byte: number) => `\\x${byte.toString(16).padStart(2, "0")}`;
  let ranges = "";
  for (const from of bytes) {
    if (bytes.has(from - 1)) continue;
    let to = from;
    while (bytes.has(to + 1)) to++;
    ranges += to === from ? escaped(from) : `${escaped(from)}-${escaped(to)}`;
  }
  return `[${ranges}]`;
}
