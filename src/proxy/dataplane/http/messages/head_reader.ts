import { Buffer } from "node:buffer";
import { tokenChars } from "./fields.ts";
import { BadMessage } from "./head.ts";

/** The maximum size of a message head. It allows large cookies but bounds the memory use of many connections. */
export const maxHeadBytes = 64 << 10;

const headTerminator = Buffer.from("\r\n\r\n", "latin1");
/** What can follow the text of a head's last line, if lines may end with a bare LF. */
const lenientTerminator = Buffer.from("\n\r\n", "latin1");
const bareTerminator = "\n\n";
const empty = Buffer.alloc(0);
const cr = 13;
const lf = 10;

/** Finds HTTP/1.1 message heads (start line and headers) in a byte stream. Buffers at most one incomplete head. */
export class HeadReader {
  #buffer: Buffer = empty;
  #partialHeadBytes = 0;
  #text: string | undefined;
  readonly #acceptsBareLf: boolean;
  readonly #terminator: Buffer;

  /** Only a response may have bare LFs, as in nginx. In a request they could smuggle another one past a proxy. */
  constructor({ acceptsBareLf = false } = {}) {
    this.#acceptsBareLf = acceptsBareLf;
    this.#terminator = acceptsBareLf ? lenientTerminator : headTerminator;
  }

  /** Whether part of a head has arrived. */
  get hasPartialHead(): boolean {
    return this.#partialHeadBytes > 0;
  }

  get bufferedBytes(): number {
    return this.#buffer.length;
  }

  /**
   * Reads from `chunk`. Returns the offset after the head, or the chunk's length if the head is incomplete. Throws
   * BadMessage if the head is too large or is not HTTP.
   */
  read(chunk: Uint8Array, from: number): number {
    const terminatorIndex =
      this.#partialHeadBytes > 0 ? -1 : Buffer.prototype.indexOf.call(chunk, this.#terminator, from);
    const to = terminatorIndex + this.#terminator.length;
    if (terminatorIndex < 0 || to - from > maxHeadBytes) return this.#readPartialHead(chunk, from);
    const text: string = Buffer.prototype.latin1Slice.call(chunk, from, to);
    if (this.#acceptsBareLf && text.includes(bareTerminator)) return this.#readPartialHead(chunk, from);
    this.#text = text;
    return to;
  }

  /** Returns the completed head and clears it. Returns undefined if no head is complete. */
  take(): string | undefined {
    const text = this.#text;
    this.#text = undefined;
    return text;
  }

  #readPartialHead(chunk: Uint8Array, from: number): number {
    const previousLength = this.#partialHeadBytes;
    const partialHead = this.#append(chunk.subarray(from, from + maxHeadBytes - previousLength));
    const length = this.#headLength(partialHead, Math.max(0, previousLength - 3));
    if (length !== undefined) {
      this.#buffer = empty;
      this.#partialHeadBytes = 0;
      this.#text = partialHead.toString("latin1", 0, length);
      return from + length - previousLength;
    }
    // Reject non-HTTP input and bare LF line endings now. Such input never contains the end of a head, so the sender
    // would otherwise have to wait for the timeout.
    if (tokenChars[partialHead[0] ?? 0] !== 1) throw new BadMessage(400, "the message is not HTTP");
    const mayHaveBareLf = this.#acceptsBareLf && partialHead.toString("latin1", 0, 5) === "HTTP/";
    for (let at = partialHead.indexOf(lf, previousLength); at >= 0; at = partialHead.indexOf(lf, at + 1))
      if (!mayHaveBareLf && partialHead[at - 1] !== cr)
        throw new BadMessage(400, "a line ends with LF instead of CRLF");
    if (partialHead.length >= maxHeadBytes) throw new BadMessage(431, `more than ${maxHeadBytes} bytes of headers`);
    return chunk.length;
  }

  /** Returns undefined if the head is incomplete. Its end is not before `from`. */
  #headLength(bytes: Buffer, from: number): number | undefined {
    const terminators = this.#acceptsBareLf ? [lenientTerminator, bareTerminator] : [headTerminator];
    const ends = terminators.flatMap((terminator) => {
      const index = bytes.indexOf(terminator, from);
      return index < 0 ? [] : index + terminator.length;
    });
    return ends.length === 0 ? undefined : Math.min(...ends);
  }

  /**
   * Appends bytes to the partial head, and returns the head so far. The buffer doubles when it is full, which avoids
   * repeated copying if the head arrives byte by byte.
   */
  #append(bytes: Uint8Array): Buffer {
    const requiredBytes = this.#partialHeadBytes + bytes.length;
    if (requiredBytes > this.#buffer.length) {
      const largerBuffer = Buffer.allocUnsafeSlow(Math.min(maxHeadBytes, Math.max(256, requiredBytes * 2)));
      this.#buffer.copy(largerBuffer, 0, 0, this.#partialHeadBytes);
      this.#buffer = largerBuffer;
    }
    this.#buffer.set(bytes, this.#partialHeadBytes);
    this.#partialHeadBytes = requiredBytes;
    return this.#buffer.subarray(0, requiredBytes);
  }
}
