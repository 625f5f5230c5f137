import { Buffer } from "node:buffer";
import {
  type HeaderCasing,
  type Headers,
  hostOf,
  isValidMethod,
  isValidTarget,
  maxFieldCount,
  parseContentLength,
  tokenChars,
  trimmedValue,
  valueChars,
} from "./fields.ts";

/**
 * Parses HTTP/1.1 message heads, that is, the start line and headers (RFC 9112). To prevent request smuggling, it
 * rejects anything that two servers could interpret differently.
 */

export type { Headers } from "./fields.ts";

/** A body length is normally a number of bytes. These negative values stand for the other ways to frame a body. */
export const chunkedBody = -1;
export const untilClose = -2;
/** The message has no body and no framing header. */
export const noBody = -3;

export interface MessageHead {
  /** The end-to-end headers, without hop-by-hop and framing headers. */
  readonly headers: Headers;
  /** The original capitalization of the header names. */
  readonly spellings: HeaderCasing;
  /** The body length in bytes, `chunkedBody`, or `untilClose` (responses only). */
  readonly length: number;
  /** Whether the connection can be reused after this message. */
  readonly isKeepAlive: boolean;
  /** The protocol in the Upgrade header. */
  readonly upgrade: string | undefined;
}

export interface RequestHead extends MessageHead {
  readonly method: string;
  /** In origin form ("/path?query"), or "*". */
  readonly target: string;
  /** The host name in lower case, without the port or a trailing dot. */
  readonly host: string;
  /** The host and port, exactly as the client sent them. */
  readonly authority: string;
  readonly isHttp10: boolean;
  readonly expectsContinue: boolean;
}

export interface ResponseHead extends MessageHead {
  readonly status: number;
}

/** The error for an invalid message. `status` is the HTTP status to reject the message with. */
export class BadMessage extends Error {
  override readonly name = "BadMessage";
  readonly status: number;

  constructor(status: number, message: string) {
    super(message);
    this.status = status;
  }
}

const badMessage = (message: string, status = 400) => new BadMessage(status, message);

/**
 * Caches the lower-case form of each header name. The cache stays small, because real traffic uses few distinct names.
 */
const lowerNames = new Map<string, string>();
const maxLowerNames = 1024;
const maxCachedNameLength = 64;

function lowerName(name: string): string {
  const cached = lowerNames.get(name);
  if (cached !== undefined) return cached;
  const lower = name.toLowerCase();
  // Copy the strings, because a cached substring would keep the whole head in memory.
  if (lowerNames.size < maxLowerNames && name.length <= maxCachedNameLength)
    lowerNames.set(Buffer.from(name, "latin1").toString("latin1"), Buffer.from(lower, "latin1").toString("latin1"));
  return lower;
}

/**
 * Data collected while parsing headers. It holds the values of the headers that the proxy handles itself instead of
 * forwarding. `spellings` maps each lower-case header name to its original capitalization.
 */
interface HeaderParseState {
  contentLength: string | undefined;
  isChunked: boolean;
  connection: string;
  upgrade: string | undefined;
  expectsContinue: boolean;
  host: string | undefined;
  readonly spellings: Map<string, string>;
}

/** Reads header lines from `from` to the empty line at the end of `text`. */
function readHeaders(text: string, from: number, parseState: HeaderParseState, acceptsBareLf = false): string[] {
  const headers: string[] = [];
  const end = text.length - 2;
  let at = from;
  while (at < end) {
    const nameFrom = at;
    while (tokenChars[text.charCodeAt(at)] === 1) at++;
    if (at === nameFrom || text.charCodeAt(at) !== 58) throw badMessage("invalid header name");
    const originalName = text.substring(nameFrom, at);
    const name = lowerName(originalName);
    const valueFrom = ++at;
    while (valueChars[text.charCodeAt(at)] === 1) at++;
    const isBareLf = acceptsBareLf && text.charCodeAt(at) === 10;
    if (!isBareLf && (text.charCodeAt(at) !== 13 || text.charCodeAt(at + 1) !== 10))
      throw badMessage(`the header ${name} contains a control character`);
    const value = trimmedValue(text, valueFrom, at);
    at += isBareLf ? 1 : 2;
    parseState.spellings.set(name, originalName);
    if (!consumeSpecialHeader(name, value, parseState)) headers.push(name, value);
    if (headers.length > maxFieldCount * 2) throw badMessage(`more than ${maxFieldCount} headers`, 431);
  }
  return headers;
}

/**
 * Returns true if the proxy handles this header itself, so that the caller must not forward it. That applies to Host,
 * Expect, and the hop-by-hop and framing headers. If the header's value is needed later, it is saved in `parseState`.
 */
function consumeSpecialHeader(name: string, value: string, parseState: HeaderParseState): boolean {
  switch (name) {
    case "content-length":
      if (parseState.contentLength !== undefined || parseContentLength(value) === undefined)
        throw badMessage(`invalid Content-Length "${value}"`);
      parseState.contentLength = value;
      return true;
    case "transfer-encoding":
      if (parseState.isChunked || value.toLowerCase() !== "chunked")
        throw badMessage(`Transfer-Encoding "${value}" is not supported`, 501);
      parseState.isChunked = true;
      return true;
    case "connection":
      parseState.connection += `${parseState.connection === "" ? "" : ","}${value.toLowerCase()}`;
      return true;
    case "host":
      if (parseState.host !== undefined) throw badMessage("more than one Host");
      parseState.host = value;
      return true;
    case "upgrade":
      parseState.upgrade = value;
      return true;
    case "expect":
      if (value.toLowerCase() !== "100-continue") throw badMessage(`Expect "${value}" cannot be met`, 417);
      parseState.expectsContinue = true;
      return true;
    // The following headers are simply dropped. "Proxy" is not hop-by-hop, but CGI programs would use it as HTTP_PROXY
    // (the httpoxy vulnerability).
    case "keep-alive":
    case "proxy-connection":
    case "te":
    case "proxy":
      return true;
    default:
      return false;
  }
}

const newHeaderParseState = (): HeaderParseState => ({
  contentLength: undefined,
  isChunked: false,
  connection: "",
  upgrade: undefined,
  expectsContinue: false,
  host: undefined,
  spellings: new Map(),
});

/** Applies the Connection header: determines keep-alive, and removes the headers that it lists. */
function applyConnectionHeader(parseState: HeaderParseState, headers: string[], isKeepAliveByDefault: boolean) {
  if (parseState.connection === "") return { headers, isKeepAlive: isKeepAliveByDefault, upgrade: undefined };
  const options = parseState.connection.split(",").map((option) => option.trim());
  const isKeepAlive = !options.includes("close") && (isKeepAliveByDefault || options.includes("keep-alive"));
  const upgrade = options.includes("upgrade") ? parseState.upgrade : undefined;
  const isConnectionOption = (name: string) =>
    name === "close" || name === "keep-alive" || name === "upgrade" || name === "te";
  const headersToRemove = options.filter((option) => option !== "" && !isConnectionOption(option));
  if (headersToRemove.length === 0) return { headers, isKeepAlive, upgrade };
  const kept: string[] = [];
  for (let at = 0; at < headers.length; at += 2)
    if (!headersToRemove.includes(headers[at] ?? "")) kept.push(headers[at] ?? "", headers[at + 1] ?? "");
  return { headers: kept, isKeepAlive, upgrade };
}

const requestLine = /^([^ ]+) ([!-~\x80-\xff]+) HTTP\/1\.([01])\r\n/;
const absoluteForm = /^https?:\/\/([^/?]+)(.*)$/i;
/** Upgrade protocols to ignore, because the upgraded connection would carry HTTP requests that bypass routing. */
const ignoredUpgradePattern = /(^|[\s,])(h2c?|http|tls)(?![\w-])/i;

/**
 * Parses a request head. `text` runs from the request line through the empty line, with one character per byte. Throws
 * BadMessage if it is invalid.
 */
export function parseRequestHead(text: string): RequestHead {
  const [line, method = "", rawTarget] = requestLine.exec(text) ?? [];
  if (line === undefined || rawTarget === undefined || !isValidMethod(method)) throw badMessage("invalid request line");
  const parseState = newHeaderParseState();
  const allHeaders = readHeaders(text, line.length, parseState);
  const isHttp10 = line.endsWith("0\r\n");
  let target = rawTarget;
  let authority = parseState.host;
  if (!rawTarget.startsWith("/")) {
    const [, targetAuthority, rest = ""] = absoluteForm.exec(rawTarget) ?? [];
    if (targetAuthority !== undefined) {
      authority = targetAuthority;
      target = rest.startsWith("/") ? rest : `/${rest}`;
    }
  }
  if (method === "CONNECT" || !isValidTarget(method, target))
    throw badMessage(`invalid target "${rawTarget.slice(0, 100)}"`);
  if (!parseState.host && !isHttp10) throw badMessage("no Host");
  authority ??= "";
  const host = hostOf(authority);
  if (host === undefined) throw badMessage(`invalid Host "${authority.slice(0, 100)}"`);
  if (parseState.isChunked && (parseState.contentLength !== undefined || isHttp10))
    throw badMessage("Transfer-Encoding together with Content-Length or HTTP/1.0");
  const { headers, isKeepAlive, upgrade } = applyConnectionHeader(parseState, allHeaders, !isHttp10);
  return {
    method,
    target,
    host,
    authority,
    isHttp10,
    headers,
    spellings: parseState.spellings,
    length: parseState.isChunked ? chunkedBody : Number(parseState.contentLength ?? 0),
    isKeepAlive,
    upgrade: isHttp10 || ignoredUpgradePattern.test(upgrade ?? "") ? undefined : upgrade,
    expectsContinue: parseState.expectsContinue && !isHttp10,
  };
}

const statusLine = /^HTTP\/1\.([01]) ([1-9]\d\d)(?: [^\r\n\0]*)?\r?\n/;

/** Parses a response head. `method` is the method of the request. Throws BadMessage if the head is invalid. */
export function parseResponseHead(text: string, method: string): ResponseHead {
  const [line, minor, code] = statusLine.exec(text) ?? [];
  if (line === undefined) throw badMessage("invalid status line");
  const status = Number(code);
  const parseState = newHeaderParseState();
  const allHeaders = readHeaders(text, line.length, parseState, true);
  const { headers, isKeepAlive, upgrade } = applyConnectionHeader(parseState, allHeaders, minor !== "0");
  const { spellings } = parseState;
  if (method === "HEAD" || status === 304) {
    // Forward Content-Length here, because it reports the length that a GET's body would have.
    if (parseState.contentLength !== undefined) headers.push("content-length", parseState.contentLength);
    return { status, headers, spellings, length: 0, isKeepAlive, upgrade };
  }
  if (status < 200 || status === 204) return { status, headers, spellings, length: 0, isKeepAlive, upgrade };
  // A response with both chunked encoding and Content-Length is invalid, but widely tolerated. Accept it as chunked,
  // but do not reuse its connection.
  if (parseState.isChunked)
    return {
      status,
      headers,
      spellings,
      length: chunkedBody,
      isKeepAlive: isKeepAlive && parseState.contentLength === undefined,
      upgrade,
    };
  if (parseState.contentLength === undefined)
    return { status, headers, spellings, length: untilClose, isKeepAlive: false, upgrade };
  return { status, headers, spellings, length: Number(parseState.contentLength), isKeepAlive, upgrade };
}

/** Parses the trailer lines after the last chunk. Throws BadMessage if they are invalid. */
export function parseTrailers(text: string): Headers {
  return readHeaders(text, 0, newHeaderParseState());
}
