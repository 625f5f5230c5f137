import { Buffer } from "node:buffer";
import { BadMessage, chunkedBody, type Headers, parseTrailers, untilClose } from "./head.ts";

export interface BodySink {
  /** Receives part of the body. The sink may retain the bytes without copying them. */
  bodyData(bytes: Uint8Array, from: number, to: number): void;
  /** Called once, at the end of the body. */
  bodyEnded(trailers: Headers | undefined): void;
}

/** The maximum length of the extensions on a chunk's size line. */
const maxExtensionBytes = 4096;
const maxTrailerBytes = 16_384;
const cr = 13;
const lf = 10;

/**
 * What the reader expects next. "length" is a body with a Content-Length, and "untilClose" is a body that ends when the
 * connection closes. The later states are the parts of a chunked body. "sizeEnd" is the LF that ends a size line.
 */
type State =
  "none" | "length" | "untilClose" | "size" | "extension" | "sizeEnd" | "chunk" | "chunkCr" | "chunkLf" | "trailers";

/** Extracts the bodies of successive messages from a connection (RFC 9112, 6 and 7). Buffers only trailers. */
export class BodyReader {
  #state: State = "none";
  /** The remaining bytes of the body or of the current chunk. */
  #remaining = 0;
  #sizeDigits = 0;
  #extensionBytes = 0;
  #trailers = "";

  get isReading(): boolean {
    return this.#state !== "none";
  }

  /**
   * Starts reading a body. `length` is a number of bytes, or one of the special values `untilClose` and `chunkedBody`.
   * If the message has no body, `isReading` stays false.
   */
  begin(length: number): void {
    this.#remaining = length;
    if (length > 0) this.#state = "length";
    else if (length === untilClose) this.#state = "untilClose";
    else if (length === chunkedBody) this.#beginChunkSize();
    else this.#state = "none";
  }

  /**
   * Call this when the connection closes. Returns true if the close marks the normal end of the body, because the
   * message has neither a Content-Length nor chunked encoding.
   */
  finishOnClose(): boolean {
    const isComplete = this.#state === "untilClose";
    this.#state = "none";
    return isComplete;
  }

  /**
   * Reads body bytes into the sink. Returns the offset of the next message, or `bytes.length`. Throws BadMessage if the
   * chunked encoding is malformed.
   */
  read(bytes: Uint8Array, from: number, sink: BodySink): number {
    let at = from;
    while (at < bytes.length && this.#state !== "none") {
      switch (this.#state) {
        case "length":
        case "chunk": {
          const to = Math.min(bytes.length, at + this.#remaining);
          this.#remaining -= to - at;
          const start = at;
          at = to;
          const isEnd = this.#remaining === 0;
          const isChunk = this.#state === "chunk";
          if (isEnd) this.#state = isChunk ? "chunkCr" : "none";
          sink.bodyData(bytes, start, to);
          if (isEnd && !isChunk) sink.bodyEnded(undefined);
          break;
        }
        case "untilClose":
          sink.bodyData(bytes, at, bytes.length);
          return bytes.length;
        case "trailers":
          at = this.#readTrailers(bytes, at, sink);
          break;
        default:
          this.#readFraming(bytes[at++] ?? 0);
      }
    }
    return at;
  }

  #beginChunkSize(): void {
    this.#state = "size";
    this.#remaining = 0;
    this.#sizeDigits = 0;
    this.#extensionBytes = 0;
  }

  /** Processes one byte of chunk framing. */
  #readFraming(byte: number): void {
    switch (this.#state) {
      case "size": {
        const digit = hexDigit(byte);
        if (digit >= 0) {
          // 12 digits are 48 bits, which a JavaScript number represents exactly.
          if (++this.#sizeDigits > 12) throw new BadMessage(400, "a chunk is too large");
          this.#remaining = this.#remaining * 16 + digit;
          return;
        }
        if (this.#sizeDigits === 0) throw new BadMessage(400, "a chunk has no size");
        if (byte === cr) this.#state = "sizeEnd";
        else if (byte === 59 || byte === 32 || byte === 9) this.#state = "extension";
        else throw new BadMessage(400, "a chunk's size is not a number");
        return;
      }
      case "extension":
        if (byte === cr) this.#state = "sizeEnd";
        else if (byte === lf || byte === 0) throw new BadMessage(400, "a chunk's size line is malformed");
        else if (++this.#extensionBytes > maxExtensionBytes) throw new BadMessage(400, "a chunk's line is too long");
        return;
      case "sizeEnd":
        if (byte !== lf) throw new BadMessage(400, "a chunk's size line is malformed");
        this.#trailers = "";
        this.#state = this.#remaining === 0 ? "trailers" : "chunk";
        return;
      case "chunkCr":
        if (byte !== cr) throw new BadMessage(400, "a chunk is longer than its size");
        this.#state = "chunkLf";
        return;
      default:
        if (byte !== lf) throw new BadMessage(400, "a chunk is longer than its size");
        this.#beginChunkSize();
    }
  }

  /** Reads trailer lines up to the empty line that ends them. Most bodies have no trailers. */
  #readTrailers(bytes: Uint8Array, from: number, sink: BodySink): number {
    let at = from;
    while (at < bytes.length) {
      const end = bytes.indexOf(lf, at);
      const to = end < 0 ? bytes.length : end + 1;
      this.#trailers += Buffer.prototype.latin1Slice.call(bytes, at, to);
      at = to;
      if (this.#trailers.length > maxTrailerBytes) throw new BadMessage(431, "too many trailers");
      const isComplete = this.#trailers === "\r\n" || this.#trailers.endsWith("\r\n\r\n");
      if (!isComplete) continue;
      const trailers = this.#trailers === "\r\n" ? undefined : parseTrailers(this.#trailers);
      this.#trailers = "";
      this.#state = "none";
      sink.bodyEnded(trailers);
      break;
    }
    return at;
  }
}

function hexDigit(byte: number): number {
  if (byte >= 48 && byte <= 57) return byte - 48;
  const lower = byte | 32;
  return lower >= 97 && lower <= 102 ? lower - 87 : -1;
}
