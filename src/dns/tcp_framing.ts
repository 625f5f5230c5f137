/** DNS over TCP: each message is preceded by its length in two bytes (RFC 7766, 8). */
import { uint16 } from "./message.ts";

export function frameMessage(message: Uint8Array): Uint8Array {
  const bytes = new Uint8Array(2 + message.length);
  bytes.set([message.length >> 8, message.length & 255]);
  bytes.set(message, 2);
  return bytes;
}

/** Splits a byte stream into messages, in time linear in its length. */
export class MessageReader {
  #bytes = new Uint8Array();
  #start = 0;
  #end = 0;

  /** Appends a copy of `chunk` to the buffer. */
  push(chunk: Uint8Array): void {
    if (this.#end + chunk.length > this.#bytes.length) {
      const unread = this.#bytes.subarray(this.#start, this.#end);
      this.#bytes = new Uint8Array(2 * unread.length + chunk.length);
      this.#bytes.set(unread);
      this.#start = 0;
      this.#end = unread.length;
    }
    this.#bytes.set(chunk, this.#end);
    this.#end += chunk.length;
  }

  /** Returns the next message, or undefined if it is not complete yet. */
  next(): Uint8Array | undefined {
    const from = this.#start + 2;
    const to = from + uint16(this.#bytes, this.#start);
    if (to > this.#end) return undefined;
    this.#start = to;
    return this.#bytes.slice(from, to);
  }
}
