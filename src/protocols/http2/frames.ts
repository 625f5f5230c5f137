import { Buffer } from "node:buffer";

/** HTTP/2 frame constants and parsing (RFC 9113, sections 4 and 6). */

export const preface = Buffer.from("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", "latin1");

export const frameHeaderBytes = 9;

export const frameType = {
  data: 0,
  headers: 1,
  priority: 2,
  rstStream: 3,
  settings: 4,
  pushPromise: 5,
  ping: 6,
  goaway: 7,
  windowUpdate: 8,
  continuation: 9,
} as const;

export const flag = { endStream: 1, ack: 1, endHeaders: 4, padded: 8, priority: 0x20 } as const;

/** The HTTP/2 error codes (RFC 9113, section 7). */
export const errorCode = {
  noError: 0,
  protocolError: 1,
  internalError: 2,
  flowControlError: 3,
  settingsTimeout: 4,
  streamClosed: 5,
  frameSizeError: 6,
  refusedStream: 7,
  cancel: 8,
  compressionError: 9,
  connectError: 10,
  enhanceYourCalm: 11,
  inadequateSecurity: 12,
  http11Required: 13,
} as const;

/** The identifiers used in SETTINGS frames (RFC 9113, section 6.5.2). */
export const setting = {
  headerTableSize: 1,
  enablePush: 2,
  maxConcurrentStreams: 3,
  initialWindowSize: 4,
  maxFrameSize: 5,
  maxHeaderListSize: 6,
} as const;

/** The minimum and initial value of SETTINGS_MAX_FRAME_SIZE. This implementation never raises it. */
export const defaultFrameBytes = 16_384;
export const defaultWindowBytes = 65_535;
export const maxWindowBytes = 2 ** 31 - 1;
export const maxStreamId = 2 ** 31 - 1;

/** A connection error. Its code and message are sent to the peer in GOAWAY. */
export class Http2Error extends Error {
  override readonly name = "Http2Error";
  readonly code: number;

  constructor(code: number, message: string) {
    super(message);
    this.code = code;
  }
}

const errorNames = [
  "NO_ERROR",
  "PROTOCOL_ERROR",
  "INTERNAL_ERROR",
  "FLOW_CONTROL_ERROR",
  "SETTINGS_TIMEOUT",
  "STREAM_CLOSED",
  "FRAME_SIZE_ERROR",
  "REFUSED_STREAM",
  "CANCEL",
  "COMPRESSION_ERROR",
  "CONNECT_ERROR",
  "ENHANCE_YOUR_CALM",
  "INADEQUATE_SECURITY",
  "HTTP_1_1_REQUIRED",
];

export function errorName(code: number): string {
  return errorNames[code] ?? `error ${code}`;
}

export function readUint32(bytes: Uint8Array, at: number): number {
  return (
    (((bytes[at] ?? 0) << 24) | ((bytes[at + 1] ?? 0) << 16) | ((bytes[at + 2] ?? 0) << 8) | (bytes[at + 3] ?? 0)) >>> 0
  );
}

export function putUint32(bytes: Uint8Array, at: number, value: number): void {
  bytes[at] = value >>> 24;
  bytes[at + 1] = value >>> 16;
  bytes[at + 2] = value >>> 8;
  bytes[at + 3] = value;
}

export function putFrameHeader(
  bytes: Uint8Array,
  at: number,
  length: number,
  type: number,
  flags: number,
  streamId: number,
): void {
  bytes[at] = length >>> 16;
  bytes[at + 1] = length >>> 8;
  bytes[at + 2] = length;
  bytes[at + 3] = type;
  bytes[at + 4] = flags;
  putUint32(bytes, at + 5, streamId);
}

export interface FrameSink {
  /**
   * Handles one frame, whose payload is the range `from` to `to` of `bytes`. Returns false to stop reading. Errors
   * propagate to the caller of `read`.
   */
  frame(type: number, flags: number, streamId: number, bytes: Uint8Array, from: number, to: number): boolean;
}

/** Splits a byte stream into frames. It buffers at most one incomplete frame. */
export class FrameReader {
  readonly #maxFrameBytes: number;
  /**
   * The buffer for an incomplete frame. It is nine bytes long at first, and grows to the frame's full size once the
   * header has arrived.
   */
  #partialFrame: Uint8Array | undefined;
  #partialBytes = 0;

  constructor(maxFrameBytes = defaultFrameBytes) {
    this.#maxFrameBytes = maxFrameBytes;
  }

  /** Passes each complete frame in `chunk` to `sink`. Throws Http2Error if a frame is too large. */
  read(chunk: Uint8Array, sink: FrameSink): void {
    let at = 0;
    while (this.#partialFrame !== undefined) {
      const partial = this.#partialFrame;
      const copied = Math.min(partial.length - this.#partialBytes, chunk.length - at);
      partial.set(at === 0 && copied === chunk.length ? chunk : chunk.subarray(at, at + copied), this.#partialBytes);
      this.#partialBytes += copied;
      at += copied;
      if (this.#partialBytes < partial.length) return;
      const length = this.#payloadLength(partial, 0);
      if (partial.length < frameHeaderBytes + length) {
        this.#partialFrame = new Uint8Array(frameHeaderBytes + length);
        this.#partialFrame.set(partial);
        continue;
      }
      this.#partialFrame = undefined;
      if (!emitFrame(partial, 0, length, sink)) return;
    }
    const end = chunk.length;
    while (end - at >= frameHeaderBytes) {
      const length = this.#payloadLength(chunk, at);
      const next = at + frameHeaderBytes + length;
      if (next > end) break;
      if (!emitFrame(chunk, at, length, sink)) return;
      at = next;
    }
    if (at === end) return;
    const size = end - at < frameHeaderBytes ? frameHeaderBytes : frameHeaderBytes + this.#payloadLength(chunk, at);
    this.#partialFrame = new Uint8Array(size);
    this.#partialFrame.set(chunk.subarray(at));
    this.#partialBytes = end - at;
  }

  #payloadLength(bytes: Uint8Array, at: number): number {
    const length = ((bytes[at] ?? 0) << 16) | ((bytes[at + 1] ?? 0) << 8) | (bytes[at + 2] ?? 0);
    if (length > this.#maxFrameBytes)
      throw new Http2Error(
        errorCode.frameSizeError,
        `A frame has ${length} bytes; the limit is ${this.#maxFrameBytes}`,
      );
    return length;
  }
}

function emitFrame(bytes: Uint8Array, at: number, length: number, sink: FrameSink): boolean {
  const from = at + frameHeaderBytes;
  return sink.frame(
    bytes[at + 3] ?? 0,
    bytes[at + 4] ?? 0,
    readUint32(bytes, at + 5) & maxStreamId,
    bytes,
    from,
    from + length,
  );
}
