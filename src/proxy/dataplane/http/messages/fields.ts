/**
 * Validates the syntax of an HTTP message head (start line and headers). Every header and trailer that crosses the
 * proxy is checked here, whether it arrived by HTTP/1.1 or HTTP/2 or was produced by a filter. Strings hold one byte
 * per character.
 */

/** Alternating names and values. Names are in lower case. */
export type Headers = readonly string[];

/** Maps each lower-case header name to the capitalization that the sender of an HTTP/1.1 message used. */
export type HeaderCasing = ReadonlyMap<string, string>;

export const maxFieldCount = 256;

/**
 * Normalizes a header name for comparison. Many backends, such as CGI and WSGI applications, treat "x_user" and
 * "x.user" like "x-user".
 */
export const canonicalHeaderName = (name: string): string =>
  /[^a-z\d-]/.test(name) ? name.toLowerCase().replace(/[^a-z\d]/g, "-") : name;

/**
 * A lookup table by character code. An entry is 1 if the character is valid in a field name or method (RFC 9110,
 * 5.6.2).
 */
export const tokenChars = new Uint8Array(256);
for (const char of "!#$%&'*+-.^_`|~0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz")
  tokenChars[char.charCodeAt(0)] = 1;

/**
 * A lookup table by character code. An entry is 1 if the character is valid in a field value. Tab and all non-control
 * characters are valid.
 */
export const valueChars = new Uint8Array(256).map((_, code) => ((code >= 32 && code !== 127) || code === 9 ? 1 : 0));

function consistsOf(text: string, chars: Uint8Array): boolean {
  for (let at = 0; at < text.length; at++) if (chars[text.charCodeAt(at)] !== 1) return false;
  return true;
}

export function isValidField(name: string, value: string): boolean {
  return name !== "" && consistsOf(name, tokenChars) && consistsOf(value, valueChars);
}

export function areValidFields(headers: Headers): boolean {
  for (let at = 0; at < headers.length; at += 2)
    if (!isValidField(headers[at] ?? "", headers[at + 1] ?? "")) return false;
  return true;
}

export function isValidMethod(method: string): boolean {
  return method !== "" && method.length <= 64 && consistsOf(method, tokenChars);
}

/**
 * Matches an origin-form request target. Excludes "#", because a target has no fragment (RFC 9112, 3.2) and servers
 * disagree on whether a fragment is part of the path.
 */
const originForm = /^\/[!"$-~\x80-\xff]*$/;

export function isValidTarget(method: string, target: string): boolean {
  return originForm.test(target) || (target === "*" && method === "OPTIONS");
}

const authorityPattern = /^(\[[0-9a-f:.]+\]|[\w\-.~!$&'()*+,;=%]*)(?::\d*)?$/i;

/**
 * Returns the host name for route matching: in lower case, without a port or trailing dot. Returns undefined if the
 * authority is invalid.
 */
export function hostOf(authority: string): string | undefined {
  const name = authorityPattern.exec(authority)?.[1]?.toLowerCase();
  if (name === undefined || name.includes("..")) return undefined;
  return name.endsWith(".") ? name.slice(0, -1) : name;
}

const digits = /^\d{1,15}$/;

/** Parses a Content-Length value. Returns undefined if it is invalid. */
export function parseContentLength(value: string): number | undefined {
  return digits.test(value) ? Number(value) : undefined;
}

/**
 * Headers that delimit a message or apply to only one connection. The proxy generates these headers itself instead of
 * forwarding them.
 */
const framingFields: ReadonlySet<string> = new Set([
  "connection",
  "content-length",
  "host",
  "keep-alive",
  "proxy-connection",
  "te",
  "transfer-encoding",
  "upgrade",
]);

export function withoutFramingFields(headers: Headers): Headers {
  let at = 0;
  while (at < headers.length && !framingFields.has(headers[at] ?? "")) at += 2;
  return at >= headers.length ? headers : headers.filter((_, at) => !framingFields.has(headers[at - (at % 2)] ?? ""));
}

/**
 * Whether the HTTP/2 fields from index `from` onwards are valid regular fields, with no pseudo-headers (RFC 9113, 8.2).
 */
export function areValidHttp2Fields(list: Headers, from: number): boolean {
  for (let at = from; at < list.length; at += 2) {
    const name = list[at] ?? "";
    if (!isValidField(name, list[at + 1] ?? "") || name !== name.toLowerCase()) return false;
    if (framingFields.has(name) && name !== "content-length" && name !== "host" && name !== "te") return false;
  }
  return true;
}

const isSpace = (code: number) => code === 32 || code === 9;

/** Returns `text` from `start` to `end`, without leading and trailing spaces and tabs. */
export function trimmedValue(text: string, start = 0, end = text.length): string {
  let from = start;
  let to = end;
  while (from < to && isSpace(text.charCodeAt(from))) from++;
  while (to > from && isSpace(text.charCodeAt(to - 1))) to--;
  return text.substring(from, to);
}
