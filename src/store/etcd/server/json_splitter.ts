import { Buffer } from "node:buffer";
import { MalformedJson } from "../protocol/json.ts";

const quote = 0x22;
const backslash = 0x5c;
const openBrace = 0x7b;
const closeBrace = 0x7d;

/** Splits a stream of whitespace-separated JSON objects into the text of each object. */
export class JsonSplitter {
  readonly #maxBytes: number;
  #chunks: Buffer[] = [];
  #size = 0;
  #depth = 0;
  #inString = false;
  #escaped = false;

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes;
  }

  /** Returns the objects that this chunk completes. Throws MalformedJson for an oversized object or a non-object. */
  push(chunk: Buffer): string[] {
    const objects: string[] = [];
    let from = 0;
    for (let at = 0; at < chunk.length; at++) {
      const byte = chunk[at] ?? 0;
      if (this.#inString) {
        if (this.#escaped) this.#escaped = false;
        else if (byte === backslash) this.#escaped = true;
        else if (byte === quote) this.#inString = false;
      } else if (byte === quote && this.#depth > 0) this.#inString = true;
      else if (byte === openBrace) {
        if (this.#depth === 0) from = at;
        this.#depth++;
      } else if (byte === closeBrace && this.#depth > 0) {
        this.#depth--;
        if (this.#depth > 0) continue;
        this.#append(chunk.subarray(from, at + 1));
        objects.push(Buffer.concat(this.#chunks).toString());
        this.#chunks = [];
        this.#size = 0;
        from = at + 1;
      } else if (this.#depth === 0 && byte > 0x20) throw new MalformedJson("the body must consist of JSON objects");
    }
    if (this.#depth > 0) this.#append(chunk.subarray(from));
    return objects;
  }

  /** Throws MalformedJson if the last object is incomplete. */
  end(): void {
    if (this.#depth > 0) throw new MalformedJson("the body ends in the middle of an object");
  }

  #append(part: Buffer): void {
    this.#size += part.length;
    if (this.#size > this.#maxBytes) throw new MalformedJson(`an object is larger than ${this.#maxBytes} bytes`);
    this.#chunks.push(part);
  }
}
