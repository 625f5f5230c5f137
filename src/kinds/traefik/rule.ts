/** Parses the rule of a Traefik router, such as "Host(`a.example.com`) && PathPrefix(`/api`)". */
import { malformed, type SpecProblem, unsupported } from "./spec_problem.ts";

export interface RuleMatch {
  /** In lower case. "" matches every host. */
  readonly host: string;
  /** Unless `isExact` is set, it is compared by characters: "/api" matches "/apis". */
  readonly path: string;
  readonly isExact: boolean;
}

export interface ParsedRule extends Partial<SpecProblem> {
  /** If there is a problem, these include every request that the rule might match. */
  readonly matches: readonly RuleMatch[];
}

const anyRequest: RuleMatch = { host: "", path: "/", isExact: false };
const maxMatches = 100;
const maxDepth = 32;
const tokenPattern = /`[^`]*`|"(?:[^"\\]|\\.)*"|\w+|&&|\|\||\S/g;
const isString = (token: string) => token.length > 1 && /^[`"]/.test(token);
const isHost = (host: string) => host.length < 254 && /^(\*\.)?[a-z\d_-]+(\.[a-z\d_-]+)*$/.test(host);

class RuleError extends Error {}

export function parseRule(rule: string): ParsedRule {
  const tokens: readonly string[] = rule.match(tokenPattern) ?? [];
  const parser = new RuleParser(tokens);
  try {
    return { matches: parser.parse(), ...parser.problem };
  } catch (error) {
    if (!(error instanceof RuleError)) throw error;
    const named = tokens.flatMap((token) => (isString(token) ? token.slice(1, -1).toLowerCase() : [])).filter(isHost);
    const matches = named.length === 0 ? [anyRequest] : [...new Set(named)].map((host) => ({ ...anyRequest, host }));
    return { matches, ...(parser.isTooLarge ? unsupported : malformed)(`the rule ${error.message}`) };
  }
}

/** The requests that both match. */
function intersection(a: RuleMatch, b: RuleMatch): RuleMatch[] {
  const isUnder = (inner: string, outer: string) => ["", inner, inner.replace(/^[^.]+/, "*")].includes(outer);
  const host = isUnder(a.host, b.host) ? a.host : isUnder(b.host, a.host) ? b.host : undefined;
  const narrower = pathCovers(a, b) ? b : pathCovers(b, a) ? a : undefined;
  return host === undefined || narrower === undefined ? [] : [{ ...narrower, host }];
}

type PathMatch = Pick<RuleMatch, "path" | "isExact">;

/** Whether `outer` matches every path that `inner` matches. */
export const pathCovers = (outer: PathMatch, inner: PathMatch): boolean =>
  outer.isExact ? inner.isExact && inner.path === outer.path : inner.path.startsWith(outer.path);

class RuleParser {
  problem: SpecProblem | undefined;
  isTooLarge = false;
  readonly #tokens: readonly string[];
  #at = 0;

  constructor(tokens: readonly string[]) {
    this.#tokens = tokens;
  }

  parse(): RuleMatch[] {
    const matches = this.#anyOf(0);
    if (this.#at < this.#tokens.length) this.#fail("&& or ||");
    return matches;
  }

  #anyOf(depth: number): RuleMatch[] {
    let matches = this.#allOf(depth);
    while (this.#take("||")) matches = this.#limited([...matches, ...this.#allOf(depth)], depth);
    return matches;
  }

  #allOf(depth: number): RuleMatch[] {
    let matches = this.#operand(depth);
    while (this.#take("&&")) {
      const others = this.#operand(depth);
      const both = matches.flatMap((match) => others.flatMap((other) => intersection(match, other)));
      matches = this.#limited(both, depth);
    }
    return matches;
  }

  #operand(depth: number): RuleMatch[] {
    this.#limited([], depth);
    if (this.#take("!")) {
      this.#operand(depth + 1);
      return this.#unknown('"!"');
    }
    if (!this.#take("(")) return this.#limited(this.#matcher(), depth);
    const matches = this.#anyOf(depth + 1);
    return this.#take(")") ? matches : this.#fail(")");
  }

  /** Traefik 2 allows several values, of which one must match. */
  #matcher(): RuleMatch[] {
    const name = this.#tokens[this.#at] ?? "";
    if (!/^\w+$/.test(name) || !this.#take(name)) this.#fail("a matcher such as Host");
    if (!this.#take("(")) this.#fail("(");
    const values: string[] = [];
    do {
      const token = this.#tokens[this.#at] ?? "";
      if (!isString(token) || !this.#take(token)) this.#fail("a value in backticks");
      values.push(token.slice(1, -1));
    } while (this.#take(","));
    if (!this.#take(")")) this.#fail(")");
    return values.flatMap((value) => {
      const host = value.toLowerCase().replace(/\.$/, "");
      if (/^host$/i.test(name) && isHost(host)) return { ...anyRequest, host };
      // Braces are Traefik 2's patterns. The proxy matches normalised paths, in which the others never occur.
      const isPath = /^\/[^\s{}%?#\\]*$/.test(value) && !/\/\/|\/\.\.?\//.test(value);
      if (/^path(prefix)?$/i.test(name) && isPath) return { host: "", path: value, isExact: /^path$/i.test(name) };
      return this.#unknown(`${name}(\`${value}\`)`);
    });
  }

  #unknown(what: string): RuleMatch[] {
    this.problem ??= unsupported(`${what} is not supported in a rule`);
    return [anyRequest];
  }

  #limited(matches: RuleMatch[], depth: number): RuleMatch[] {
    this.isTooLarge = matches.length > maxMatches || depth > maxDepth;
    if (this.isTooLarge) throw new RuleError(`has over ${maxMatches} hosts and paths, or is nested too deeply`);
    return matches;
  }

  #take(token: string): boolean {
    const isNext = this.#tokens[this.#at] === token;
    if (isNext) this.#at++;
    return isNext;
  }

  #fail(expected: string): never {
    throw new RuleError(`needs ${expected} instead of ${this.#tokens[this.#at] ?? "its end"}`);
  }
}
