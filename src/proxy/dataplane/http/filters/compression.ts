/** Compresses a response with gzip. */
import { Buffer } from "node:buffer";
import process from "node:process";
import type { Compress } from "../../../../ingress/http_traefik.ts";
import type { Headers } from "../messages/fields.ts";
import { noBody } from "../messages/head.ts";
import { headerValue } from "../routing/route_table.ts";
import { changeHeaders } from "./header_change.ts";

const gzipHeader = Buffer.from([0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 0xff]);

export function acceptsGzip(acceptEncoding: string): boolean {
  const entries = acceptEncoding.toLowerCase().replaceAll(" ", "").split(",");
  const entry = entries.find((one) => /^gzip(;|$)/.test(one)) ?? entries.find((one) => /^\*(;|$)/.test(one));
  return entry !== undefined && !/;q=0(\.0*)?$/.test(entry);
}

/** Returns the response's new headers, and an encoder if its body is to be compressed. */
export function planCompression(
  filters: readonly Compress[],
  status: number,
  headers: Headers,
  length: number,
): { readonly headers: Headers; readonly encoder?: GzipEncoder } {
  const add = [{ name: "vary", value: "Accept-Encoding" }];
  const type = (headerValue(headers, "content-type") ?? "").replace(/;.*/, "").trim().toLowerCase();
  const hasBody = length !== noBody && status !== 204 && status !== 304;
  const applies = ({ minBytes, included, excluded }: Compress) =>
    (length < 0 || length >= minBytes) &&
    (included.length === 0 || included.includes(type)) &&
    !excluded.includes(type);
  const isEncoded = ["content-encoding", "content-range"].some((name) => headerValue(headers, name) !== undefined);
  if (!hasBody || isEncoded || !filters.some(applies)) return { headers: changeHeaders(headers, { add }) };
  const change = {
    add,
    set: [{ name: "content-encoding", value: "gzip" }],
    remove: ["accept-ranges", "content-length"],
  };
  return { headers: changeHeaders(headers, change), encoder: new GzipEncoder() };
}

/**
 * Deflates each piece of a body on its own, into one gzip member. An open response therefore holds no window of zlib
 * (256 kB), nothing waits in a buffer, and back-pressure works as without compression.
 */
export class GzipEncoder {
  // Loaded here, because most proxies never compress.
  readonly #zlib = process.getBuiltinModule("node:zlib");
  #crc = 0;
  #size = 0;
  #start = gzipHeader;

  encode(bytes: Uint8Array): Uint8Array {
    const zlib = this.#zlib;
    if (bytes.length > 0) this.#crc = zlib.crc32(bytes, this.#crc);
    this.#size = (this.#size + bytes.length) % 2 ** 32;
    return this.#afterStart(zlib.deflateRawSync(bytes, { level: 4, finishFlush: zlib.constants.Z_SYNC_FLUSH }));
  }

  /** An empty final block, and the trailer. */
  end(): Uint8Array {
    const end = Buffer.from([3, 0, 0, 0, 0, 0, 0, 0, 0, 0]);
    end.writeUInt32LE(this.#crc, 2);
    end.writeUInt32LE(this.#size, 6);
    return this.#afterStart(end);
  }

  #afterStart(bytes: Uint8Array): Uint8Array {
    const all = Buffer.concat([this.#start, bytes]);
    this.#start = Buffer.alloc(0);
    return all;
  }
}
