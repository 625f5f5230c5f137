import type { HttpPathMatch, HttpRoute, HttpValueMatch } from "../../../../ingress/http_state.ts";
import type { Headers } from "../messages/fields.ts";
import { compilePattern, type Pattern } from "./pattern.ts";
import { normalisePath, percentDecoded, queryOf, queryValue, utf8ByteString } from "./request_path.ts";

/** The parts of a request that select a route. */
export interface RoutedRequest {
  readonly method: string;
  readonly target: string;
  readonly host: string;
  readonly headers: Headers;
}

export type Condition = (request: RoutedRequest) => boolean;

/** The result of a successful match that has no capture groups. */
const noCaptures: readonly string[] = [];

/** Returns a function that matches a normalised path, or undefined if the route's regular expression is unusable. */
export function compilePathMatcher(match: HttpPathMatch): Pattern | undefined {
  if (match.type === "regex") return compilePattern(match.value, "start", match.ignoreCase);
  if (match.type === "textPrefix") {
    // A "textPrefix" is a plain string prefix, which may end in the middle of a path segment. For example, "/." matches
    // "/.git". Do not resolve "." and ".." in the prefix, because "/." would become "/" and match every path.
    const text = percentDecoded(utf8ByteString(match.value)).replace(/\/{2,}/g, "/");
    return (path) => (path.startsWith(text) ? noCaptures : undefined);
  }
  const value = normalisePath(utf8ByteString(match.value)) ?? match.value;
  if (match.type === "exact") return (path) => (path === value ? noCaptures : undefined);
  const prefix = value.endsWith("/") ? value.slice(0, -1) : value;
  if (prefix === "") return (path) => (path.startsWith("/") ? noCaptures : undefined);
  return (path) =>
    path.startsWith(prefix) && (path.length === prefix.length || path[prefix.length] === "/") ? noCaptures : undefined;
}

/** Returns the conditions that a request's method, headers and query parameters must meet to match the route. */
export function conditionsOf({ method, headers = [], query = [] }: HttpRoute): Condition[] {
  const conditions: Condition[] = [];
  if (method !== undefined) conditions.push((request) => request.method === method);
  for (const match of headers) {
    const matches = compileValueMatcher(match);
    conditions.push((request) => matches(headerValue(request.headers, match.name)));
  }
  for (const match of query) {
    const matches = compileValueMatcher(match);
    conditions.push(({ target }) => {
      const value = queryValue(queryOf(target), match.name);
      return matches(value && utf8ByteString(value));
    });
  }
  return conditions;
}

function compileValueMatcher({ type, value }: HttpValueMatch): (actual: string | undefined) => boolean {
  const bytes = utf8ByteString(value);
  if (type === "exact") return (actual) => actual === bytes;
  const pattern = compilePattern(value, "whole");
  return (actual) => actual !== undefined && Array.isArray(pattern?.(actual));
}

/** Returns a header's value. If the header occurs several times, the values are joined with commas. */
export function headerValue(headers: Headers, name: string): string | undefined {
  let found: string | undefined;
  for (let at = 0; at < headers.length; at += 2)
    if (headers[at] === name) found = found === undefined ? headers[at + 1] : `${found},${headers[at + 1]}`;
  return found;
}
