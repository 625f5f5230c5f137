/** Implements CoreDNS's `rewrite name` directive. Every name in this file has a trailing dot. */
import { type Directive, DirectiveError } from "./directives.ts";
import { isValidName, normalizeDomainName, toFqdn } from "./domain_name.ts";
import type { PatternCompiler } from "./name_pattern.ts";

/** Rewrites a name. Returns undefined if the name does not match. */
type NameRewriter = (name: string) => string | undefined;

/**
 * Rewrites one part of the records in a response. If `part` is "name", it rewrites the record's own name. If `part` is
 * "value", it rewrites a domain name in the record's data, such as a CNAME target.
 */
export interface ResponseRewrite {
  readonly part: "name" | "value";
  readonly rewriteName: NameRewriter;
}

export interface RewriteRule {
  /** Whether rewriting stops after this rule. With `rewrite continue`, later rules see the rewritten name instead. */
  readonly stopsRewriting: boolean;
  readonly rewriteName: NameRewriter;
  responseRewrites(original: string, rewritten: string): readonly ResponseRewrite[];
}

/** Parses a `rewrite` directive. Throws DirectiveError if it is invalid or unsupported. */
export function parseRewrite({ words, block }: Directive, patterns: PatternCompiler): RewriteRule {
  const args = [...words.slice(1), ...block.flatMap((line) => line.words)];
  const mode = /^(stop|continue)$/i.test(args[0] ?? "") ? args.shift()?.toLowerCase() : "stop";
  if (args.shift()?.toLowerCase() !== "name") throw new DirectiveError('only "rewrite name" is supported');
  const [kind = "", from, to, ...rest] = args.length === 2 ? ["exact", ...args] : args;
  if (from === undefined || to === undefined) throw new DirectiveError("a name and its replacement are required");
  const matchType = kind.toLowerCase();
  const rewriteName =
    matchType === "regex" ? regexRewriter(from, to, patterns) : literalRewriter(matchType, toFqdn(from), toFqdn(to));
  const { isAuto, explicit } = parseAnswerRules(rest, patterns);
  return {
    stopsRewriting: mode === "stop",
    rewriteName,
    responseRewrites(original, rewritten) {
      if (!isAuto && matchType !== "exact") return explicit;
      const inverseRewriter =
        matchType === "suffix"
          ? literalRewriter(matchType, toFqdn(to), toFqdn(from))
          : subtreeRewriter(rewritten, original);
      return [
        { part: "name", rewriteName: inverseRewriter },
        { part: "value", rewriteName: inverseRewriter },
        ...explicit,
      ];
    },
  };
}

/**
 * Builds a rewrite that matches literal text. As in CoreDNS, `from` has a trailing dot even for prefix and substring
 * matches, so a match always ends at a label boundary.
 */
function literalRewriter(matchType: string, from: string, to: string): NameRewriter {
  switch (matchType) {
    case "exact":
      for (const name of [from, to])
        if (!isValidName(normalizeDomainName(name))) throw new DirectiveError(`"${name}" is not a domain name`);
      return (name) => (name === from ? to : undefined);
    case "prefix":
      return (name) => (name.startsWith(from) ? to + name.slice(from.length) : undefined);
    case "suffix":
      return (name) => (name.endsWith(from) ? name.slice(0, -from.length) + to : undefined);
    case "substring":
      return (name) => (name.includes(from) ? name.split(from).join(to) : undefined);
    default:
      throw new DirectiveError(`"${matchType}" is not one of exact, prefix, suffix, substring and regex`);
  }
}

function subtreeRewriter(from: string, to: string): NameRewriter {
  return (name) => (name === from || name.endsWith(`.${from}`) ? name.slice(0, -from.length) + to : undefined);
}

const placeholder = /\{(\d+)\}/g;

function regexRewriter(source: string, replacement: string, patterns: PatternCompiler): NameRewriter {
  const pattern = patterns.compile(source);
  for (const [text, group] of replacement.matchAll(placeholder))
    if (Number(group) > pattern.groupCount) throw new DirectiveError(`the regular expression has no group ${text}`);
  const target = toFqdn(replacement);
  return (name) => {
    const groups = pattern.match(name);
    return groups && target.replace(placeholder, (_, group: string) => groups[Number(group)] ?? "");
  };
}

/**
 * Parses the `answer` options. In the result, `isAuto` is true for "answer auto", which changes the rewritten name back
 * to the original in the response. `explicit` lists the rewrites from "answer name" and "answer value".
 */
function parseAnswerRules(words: readonly string[], patterns: PatternCompiler) {
  const explicit: ResponseRewrite[] = [];
  let isAuto = false;
  const args = [...words];
  if (args.length > 0 && args[0] !== "answer") throw new DirectiveError(`expected "answer", not "${args[0]}"`);
  while (args.length > 0) {
    if (args[0] === "answer") args.shift();
    const part = args.shift();
    if (part === "auto") {
      isAuto = true;
      continue;
    }
    const [from, to] = args.splice(0, 2);
    if ((part !== "name" && part !== "value") || from === undefined || to === undefined)
      throw new DirectiveError('"answer" takes "auto", "name FROM TO" or "value FROM TO"');
    explicit.push({ part, rewriteName: regexRewriter(from, to, patterns) });
  }
  return { isAuto, explicit };
}
