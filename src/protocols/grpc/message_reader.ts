import { Buffer } from "node:buffer";
import { readUint32 } from "../http2/frames.ts";
import { GrpcError, grpcCodes } from "./grpc.ts";

/** Each message has a prefix: a compression flag and a u32 length (PROTOCOL-HTTP2.md, "Length-Prefixed-Message"). */

export const prefixBytes = 5;
const defaultMaxPreallocatedBytes = 4096;
const growthFactor = 4;

/** Limits the total memory of partially received messages across calls. */
export class ByteBudget {
  readonly #limit: number;
  #used = 0;

  constructor(limit: number) {
    this.#limit = limit;
  }

  reserve(bytes: number): boolean {
    if (this.#used + bytes > this.#limit) return false;
    this.#used += bytes;
    return true;
  }

  release(bytes: number): void {
    this.#used -= bytes;
  }
}

/** Whether the bytes are exactly one uncompressed message. This is the common case, which needs no MessageReader. */
export function isOneMessage(bytes: Uint8Array, from: number, to: number): boolean {
  return to - from >= prefixBytes && bytes[from] === 0 && readUint32(bytes, from + 1) === to - from - prefixBytes;
}

/** Reassembles messages. The buffer grows with the bytes received, not with the declared length. */
export class MessageReader {
  readonly #maxMessageBytes: number;
  readonly #budget: ByteBudget;
  readonly #maxPreallocatedBytes: number;
  readonly #prefix = new Uint8Array(prefixBytes);
  #prefixFilled = 0;
  #messageLength = 0;
  #buffer: Uint8Array | undefined;
  #filledBytes = 0;

  /** `maxPreallocatedBytes` is how much of the declared length may be allocated up front. */
  constructor(maxMessageBytes: number, budget: ByteBudget, maxPreallocatedBytes = defaultMaxPreallocatedBytes) {
    this.#maxMessageBytes = maxMessageBytes;
    this.#budget = budget;
    this.#maxPreallocatedBytes = maxPreallocatedBytes;
  }

  /** Whether a message is partially received. */
  get hasPartialMessage(): boolean {
    return this.#prefixFilled > 0;
  }

  /**
   * Calls `onMessage` for each complete message, and stops if `onMessage` returns false. Throws GrpcError if a message
   * is compressed or too large.
   */
  read(bytes: Uint8Array, from: number, to: number, onMessage: (message: Uint8Array) => boolean): void {
    let at = from;
    while (at < to || (this.#prefixFilled === prefixBytes && this.#messageLength === 0)) {
      if (this.#prefixFilled < prefixBytes) {
        this.#prefix[this.#prefixFilled++] = bytes[at++] ?? 0;
        if (this.#prefixFilled === prefixBytes) this.#parsePrefix();
        continue;
      }
      const byteCount = Math.min(this.#messageLength - this.#filledBytes, to - at);
      if (byteCount === this.#messageLength) {
        // The complete message is in this chunk, so no copy is needed.
        this.#prefixFilled = 0;
        if (!onMessage(bytes.subarray(at, at + byteCount))) return;
        at += byteCount;
        continue;
      }
      this.#append(bytes, at, byteCount);
      at += byteCount;
      if (this.#filledBytes < this.#messageLength) continue;
      const message = this.#buffer?.subarray(0, this.#messageLength) ?? bytes.subarray(at, at);
      this.drop();
      if (!onMessage(message)) return;
    }
  }

  /** Discards the partial message. */
  drop(): void {
    if (this.#buffer !== undefined) this.#budget.release(this.#buffer.length);
    this.#buffer = undefined;
    this.#filledBytes = 0;
    this.#prefixFilled = 0;
  }

  #parsePrefix(): void {
    const isCompressed = this.#prefix[0] !== 0;
    this.#messageLength = readUint32(this.#prefix, 1);
    if (isCompressed)
      throw new GrpcError(
        grpcCodes.unimplemented,
        "Cannot read a compressed message: send it with grpc-encoding identity",
      );
    if (this.#messageLength > this.#maxMessageBytes)
      throw new GrpcError(
        grpcCodes.resourceExhausted,
        // The etcd clients in every Wherry release detect this error by the words "are allowed", so do not change them.
        `A message has ${this.#messageLength} bytes, but only ${this.#maxMessageBytes} are allowed`,
      );
  }

  #append(bytes: Uint8Array, from: number, byteCount: number): void {
    const needed = this.#filledBytes + byteCount;
    const oldBuffer = this.#buffer;
    if (oldBuffer === undefined || needed > oldBuffer.length) {
      const size = Math.min(
        this.#messageLength,
        Math.max(needed, this.#maxPreallocatedBytes, (oldBuffer?.length ?? 0) * growthFactor),
      );
      if (!this.#budget.reserve(size - (oldBuffer?.length ?? 0)))
        throw new GrpcError(
          grpcCodes.resourceExhausted,
          "Too many large messages are being received at once: try again",
        );
      // Uninitialized memory is safe, because only bytes that have been written are exposed.
      const newBuffer = Buffer.allocUnsafeSlow(size);
      if (oldBuffer !== undefined) newBuffer.set(oldBuffer.subarray(0, this.#filledBytes));
      this.#buffer = newBuffer;
    }
    this.#buffer?.set(bytes.subarray(from, from + byteCount), this.#filledBytes);
    this.#filledBytes = needed;
  }
}
