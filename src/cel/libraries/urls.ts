import { costs, traversalCost, unknownSize } from "../cost.ts";
import { Library } from "../functions.ts";
import { CelError, ObjectValue, PlainList, PlainMap, type Value, type WorkCounter } from "../values.ts";

/** An absolute URL or an absolute path, as Go's url.ParseRequestURI accepts it. It is not normalized. */
export class UrlValue extends ObjectValue {
  readonly typeName = "kubernetes.URL";
  readonly scheme: string;
  /** The host, including the port. */
  readonly host: string;
  readonly path: string;
  readonly query: string;
  readonly text: string;
  constructor(text: string, scheme: string, host: string, path: string, query: string) {
    super();
    this.text = text;
    this.scheme = scheme;
    this.host = host;
    this.path = path;
    this.query = query;
  }
  equals(other: ObjectValue): boolean {
    return other instanceof UrlValue && other.text === this.text;
  }
  get hostname(): string {
    return this.host.replace(/:\d*$/, "").replace(/^\[(.*)\]$/, "$1");
  }
  get port(): string {
    return /:(\d+)$/.exec(this.host)?.[1] ?? "";
  }
}

const urlPattern = /^(?:([A-Za-z][A-Za-z0-9+.-]*):)?(?:\/\/(?:([^/?]*)@)?([^/?@]*))?([^?]*)(?:\?([\s\S]*))?$/;
const hostPattern = /^(?:\[[0-9A-Fa-f:.%\w]+\]|(?:[^\s:[\]<>"%^`{|}\\]|%[0-9A-Fa-f]{2})*)(?::\d*)?$/;

export function urlOf(text: string): UrlValue | CelError {
  const parseError = (reason: string) =>
    new CelError(`URL parse error during conversion from string: parse ${JSON.stringify(text)}: ${reason}`);
  if (text === "") return parseError("empty url");
  // biome-ignore lint/suspicious/noControlCharactersInRegex: control characters must be rejected.
  if (/[\x00-\x1f\x7f]/.test(text)) return parseError("net/url: invalid control character in URL");
  const match = urlPattern.exec(text);
  const [, scheme = "", , host = "", path = "", query = ""] = match ?? [];
  if (match === null || (scheme === "" && !text.startsWith("/"))) return parseError("invalid URI for request");
  if (!hostPattern.test(host)) return parseError(`invalid character in host name or port`);
  const invalidEscape = /%(?![0-9A-Fa-f]{2})[\s\S]{0,2}/.exec(path);
  if (invalidEscape) return parseError(`invalid URL escape ${JSON.stringify(invalidEscape[0])}`);
  if (scheme !== "" && host === "" && !path.startsWith("/")) return parseError("invalid URI for request");
  return new UrlValue(text, scheme.toLowerCase(), host, path, query);
}

/** Percent-encodes the characters that are not allowed in a path. Existing escapes are preserved. */
const escapePath = (path: string) =>
  path.replace(/[^A-Za-z0-9\-_.~$&+,/:;=@!'()*%]+/gu, (part) => encodeURIComponent(part));

function decodeQueryPart(text: string): string | undefined {
  try {
    return decodeURIComponent(text.replaceAll("+", " "));
  } catch (error) {
    if (error instanceof URIError) return undefined;
    throw error;
  }
}

/**
 * Parses the query string into a map. As in Go, pairs that cannot be decoded or that contain a semicolon are skipped.
 */
function queryMap({ query }: UrlValue, meter: WorkCounter): Value {
  meter.addWork(query.length);
  const entries = new Map<string, [Value, string[]]>();
  for (const pair of query.split("&")) {
    const at = pair.indexOf("=");
    const key = decodeQueryPart(at < 0 ? pair : pair.slice(0, at));
    const value = decodeQueryPart(at < 0 ? "" : pair.slice(at + 1));
    if (pair === "" || pair.includes(";") || key === undefined || value === undefined) continue;
    // PlainMap indexes each entry by a type prefix followed by the key. The prefix for strings is "s".
    const existing = entries.get(`s${key}`);
    if (existing) existing[1].push(value);
    else entries.set(`s${key}`, [key, [value]]);
  }
  return new PlainMap(new Map([...entries].map(([text, [key, values]]) => [text, [key, new PlainList(values)]])));
}

export const urlLibrary = new Library()
  .add(
    "url(string) -> kubernetes.URL",
    urlOf,
    traversalCost(0, costs.perCharacter, ([text = unknownSize]) => text),
  )
  .add("isURL(string) -> bool", (text: string) => urlOf(text) instanceof UrlValue)
  .add("kubernetes.URL.getScheme() -> string", ({ scheme }: UrlValue) => scheme)
  .add("kubernetes.URL.getHost() -> string", ({ host }: UrlValue) => host)
  .add("kubernetes.URL.getHostname() -> string", ({ hostname }: UrlValue) => hostname)
  .add("kubernetes.URL.getPort() -> string", ({ port }: UrlValue) => port)
  .add("kubernetes.URL.getEscapedPath() -> string", ({ path }: UrlValue) => escapePath(path))
  .add("kubernetes.URL.getQuery() -> map(string, list(string))", queryMap);
