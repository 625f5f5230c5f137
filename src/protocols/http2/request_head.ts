import type { HeaderList } from "./hpack.ts";

/** A request's pseudo-header fields (RFC 9113, 8.3.1). */
export interface RequestHead {
  readonly method: string;
  readonly path: string;
  readonly authority: string | undefined;
  /** The index of the first regular header in the list. */
  readonly firstRegularIndex: number;
}

/** Connection-specific HTTP/1.1 headers, which make an HTTP/2 message malformed (RFC 9113, 8.2.2). */
export const connectionHeaders: ReadonlySet<string> = new Set([
  "connection",
  "proxy-connection",
  "keep-alive",
  "transfer-encoding",
  "upgrade",
]);

/**
 * Parses and validates a request's headers. Returns undefined if the request is malformed, in which case the caller
 * must reset its stream.
 */
export function readRequestHead(headers: HeaderList): RequestHead | undefined {
  let method: string | undefined;
  let path: string | undefined;
  let authority: string | undefined;
  let scheme: string | undefined;
  let at = 0;
  for (; headers[at]?.startsWith(":"); at += 2) {
    const name = headers[at];
    const value = headers[at + 1] ?? "";
    if (name === ":method" && method === undefined) method = value;
    else if (name === ":path" && path === undefined) path = value;
    else if (name === ":authority" && authority === undefined) authority = value;
    else if (name === ":scheme" && scheme === undefined) scheme = value;
    else return undefined;
  }
  for (let regularIndex = at; regularIndex < headers.length; regularIndex += 2) {
    const name = headers[regularIndex] ?? "";
    if (name.startsWith(":") || connectionHeaders.has(name) || /[A-Z]/.test(name)) return undefined;
    if (name === "te" && headers[regularIndex + 1]?.toLowerCase() !== "trailers") return undefined;
  }
  return method && path && scheme ? { method, path, authority, firstRegularIndex: at } : undefined;
}

/**
 * Returns the value of Content-Length, or undefined if it is absent or not a number. The request handler is responsible
 * for rejecting an invalid value.
 */
export function declaredLength(headers: HeaderList): number | undefined {
  for (let at = 0; at < headers.length; at += 2) {
    if (headers[at] !== "content-length") continue;
    const value = headers[at + 1] ?? "";
    return /^\d{1,15}$/.test(value) ? Number(value) : undefined;
  }
  return undefined;
}

export function hasPseudoHeader(headers: HeaderList): boolean {
  return headers.some((text, at) => at % 2 === 0 && text.startsWith(":"));
}
