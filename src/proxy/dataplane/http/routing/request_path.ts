import { Buffer } from "node:buffer";

/**
 * Parses, encodes and decodes request paths and queries. They are byte strings, in which each character stands for one
 * byte.
 */

const needsNormalising = /%|\/\/|\/\.|^[^/]/;

/**
 * Normalises a path for route matching, as nginx does: decodes escapes, and removes empty and dot segments. Returns
 * undefined if the path climbs above the root or has an invalid escape. The backend still receives the original path.
 */
export function normalisePath(path: string): string | undefined {
  if (!needsNormalising.test(path)) return path;
  if (!path.startsWith("/")) return path === "*" ? path : undefined;
  if (/%(?![0-9a-f]{2})|%00/i.test(path)) return undefined;
  const segments: string[] = [];
  const parts = percentDecoded(path).split("/");
  for (const part of parts) {
    if (part === "..") {
      if (segments.pop() === undefined) return undefined;
    } else if (part !== "" && part !== ".") segments.push(part);
  }
  const last = parts.at(-1);
  const isDirectory = last === "" || last === "." || last === "..";
  return `/${segments.join("/")}${isDirectory && segments.length > 0 ? "/" : ""}`;
}

/** Decodes percent escapes. Invalid escapes are left unchanged. */
export function percentDecoded(text: string): string {
  return text.replace(/%([0-9a-f]{2})/gi, (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16)));
}

/** Encodes text as UTF-8, and returns a string with one character per byte. */
export function utf8ByteString(text: string): string {
  return /^[\x20-\x7e]*$/.test(text) ? text : Buffer.from(text).toString("latin1");
}

const percentEncoded = (char: string) => `%${char.charCodeAt(0).toString(16).toUpperCase().padStart(2, "0")}`;

/** Encodes a decoded path. It escapes the same characters as nginx. */
export function encodePath(path: string): string {
  return path.replace(/[^\w\-.~!$&'()*+,;=:@/[\]]/g, percentEncoded);
}

/** Encodes decoded text for a query. It escapes the same characters as nginx. */
export function encodeQueryText(text: string): string {
  return text.replace(/[^\w\-.~!$'()*,=:@/[\]]/g, percentEncoded);
}

/** Escapes only spaces, control characters and non-ASCII bytes. Use it for text that is already percent-encoded. */
export function encodeUnprintable(text: string): string {
  return text.replace(/[^!-~]/g, percentEncoded);
}

/** The part of a request target before the first "?". */
export function pathOf(target: string): string {
  const at = target.indexOf("?");
  return at < 0 ? target : target.slice(0, at);
}

/** The part of a request target after the first "?". */
export function queryOf(target: string): string {
  return target.slice(pathOf(target).length + 1);
}

/** The first value of a parameter; undefined if it is absent. */
export function queryValue(query: string, name: string): string | undefined {
  // URLSearchParams strips a leading "?". Prepend an extra "?", so that a query that itself starts with "?" stays
  // intact.
  return new URLSearchParams(`?${query}`).get(name) ?? undefined;
}
