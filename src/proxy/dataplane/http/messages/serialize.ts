import type { Wire } from "../transport/wire.ts";
import type { HeaderCasing, Headers } from "./fields.ts";
import { chunkedBody } from "./head.ts";

/** Writes the parts of HTTP/1.1 messages to a socket (`Wire`). */

export const noHeaderCasing: HeaderCasing = new Map();

/**
 * Serializes headers. Each name is capitalized as in `senderCasing`, or else as in `fallbackCasing`. A name that is in
 * neither map is written in lower case.
 */
export function headerLines(headers: Headers, senderCasing = noHeaderCasing, fallbackCasing = noHeaderCasing): string {
  let text = "";
  for (let at = 0; at < headers.length; at += 2) {
    const name = headers[at] ?? "";
    text += `${senderCasing.get(name) ?? fallbackCasing.get(name) ?? name}: ${headers[at + 1]}\r\n`;
  }
  return text;
}

/** Returns the Content-Length or Transfer-Encoding line, or "" if the body ends when the connection closes. */
export function framingHeaderLine(
  length: number,
  senderCasing = noHeaderCasing,
  fallbackCasing = noHeaderCasing,
): string {
  if (length === chunkedBody) return headerLines(["transfer-encoding", "chunked"], senderCasing, fallbackCasing);
  return length >= 0 ? headerLines(["content-length", String(length)], senderCasing, fallbackCasing) : "";
}

/** Writes one chunk of a chunked body. Returns false if the write buffer is full. */
export function writeChunk(wire: Wire, bytes: Uint8Array, from: number, to: number): boolean {
  if (to === from) return true;
  wire.writeText(`${(to - from).toString(16)}\r\n`);
  const canWriteMore = wire.write(bytes, from, to);
  wire.writeText("\r\n");
  return canWriteMore;
}

export function writeLastChunk(wire: Wire, trailers: Headers | undefined): void {
  wire.writeText(trailers === undefined ? "0\r\n\r\n" : `0\r\n${headerLines(trailers)}\r\n`);
}
