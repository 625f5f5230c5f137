import { type Anchoring, planRegex, type RegexPlan } from "../../../../ingress/regex/regex_plan.ts";

/**
 * The result of running a pattern: the match and its groups, undefined if there is no match, or "tooLong" if the input
 * is too long to match in a safe amount of time.
 */
export type PatternResult = readonly (string | undefined)[] | undefined | "tooLong";

/** A compiled regular expression. `input` is a byte string, in which each character stands for one byte. */
export type Pattern = (input: string) => PatternResult;

/** Compiled patterns, cached because every configuration update repeats most of the previous patterns. */
const cache = new Map<string, Pattern | undefined>();
const maxCached = 2000;

let re2: typeof import("re2js") | undefined;
let loading: Promise<void> | undefined;

/**
 * Returns a promise while the RE2 library is loading, and undefined otherwise. Await the result before running any
 * pattern. Loading starts the first time that `compilePattern` gets a pattern that needs RE2.
 */
export function pendingRe2Load(): Promise<void> | undefined {
  return loading;
}

/** Compiles a PCRE pattern. Returns undefined if the pattern is invalid or unsupported. */
export function compilePattern(pattern: string, anchoring: Anchoring, ignoreCase = false): Pattern | undefined {
  const key = `${anchoring} ${ignoreCase} ${pattern}`;
  if (cache.has(key)) return cache.get(key);
  const plan = planRegex(pattern, anchoring, ignoreCase);
  const compiled = "problem" in plan ? undefined : plan.engine === "native" ? nativePattern(plan) : re2Pattern(plan);
  if (cache.size >= maxCached) cache.clear();
  cache.set(key, compiled);
  return compiled;
}

function nativePattern({ source, maxLength }: RegexPlan): Pattern {
  const regex = new RegExp(source);
  return (input) => (input.length > maxLength ? "tooLong" : (regex.exec(input) ?? undefined));
}

function re2Pattern({ source, maxLength }: RegexPlan): Pattern {
  if (re2 === undefined)
    loading ??= import("re2js").then((loaded) => {
      re2 = loaded;
      loading = undefined;
    });
  let regex: import("re2js").RE2JS | undefined;
  return (input) => {
    if (input.length > maxLength) return "tooLong";
    if (re2 === undefined) throw new Error("a pattern was run before pendingRe2Load() resolved");
    regex ??= re2.RE2JS.compile(source);
    const matcher = regex.matcher(input);
    if (!matcher.lookingAt()) return undefined;
    return Array.from({ length: matcher.groupCount() + 1 }, (_, group) => matcher.group(group) ?? undefined);
  };
}
