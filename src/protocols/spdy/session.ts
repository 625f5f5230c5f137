/**
 * The subset of SPDY/3.1 that Kubernetes clients use for port-forward: the client opens streams with headers, and both
 * sides send data and half-close. Only the server side is implemented. Priorities and flow control are omitted, because
 * Kubernetes clients do not use them.
 */
import { concatBytes } from "../../lib/bytes.ts";
import { EmptyHeaderWriter, HeaderReader } from "./headers.ts";

export class SpdyError extends Error {
  override readonly name = "SpdyError";
}

const frameType = { synStream: 1, synReply: 2, rstStream: 3, ping: 6, goAway: 7 } as const;
const finFlag = 1;
const frameHeaderBytes = 8;
/** The maximum frame size. The length field allows up to 16 MiB, but real clients send at most 32 KiB. */
const maxFrameBytes = 1 << 20;
const maxStreams = 1000;

export interface SpdyStream {
  readonly headers: ReadonlyMap<string, string>;
  /** Sends data. Resolves when the transport has accepted the bytes. */
  write(bytes: Uint8Array): Promise<void>;
  /** Half-closes the stream: no more data will be written. */
  end(): Promise<void>;
  /**
   * The data callback, set by the stream's handler. Its result is awaited, so a slow consumer slows down the entire
   * session.
   */
  onData: (bytes: Uint8Array) => void | Promise<void>;
  /** Called when the client has finished sending. If `reset` is true, the client no longer accepts data either. */
  onEnd: (reset: boolean) => void;
}

/** A stream with flags that record whether this side and the client have half-closed it. */
interface OpenStream extends SpdyStream {
  localEnded: boolean;
  remoteEnded: boolean;
}

export interface SpdySessionOptions {
  send(bytes: Uint8Array): Promise<void>;
  onStream(stream: SpdyStream): void;
}

export class SpdySession {
  readonly #options: SpdySessionOptions;
  readonly #reader = new HeaderReader();
  readonly #writer = new EmptyHeaderWriter();
  readonly #streams = new Map<number, OpenStream>();
  /**
   * Buffers an incomplete frame. The buffer is allocated at the frame's full length, so that small chunks are not
   * copied repeatedly.
   */
  #partialFrame = new Uint8Array(frameHeaderBytes);
  #partialBytes = 0;

  constructor(options: SpdySessionOptions) {
    this.#options = options;
  }

  /** Processes received bytes, which may split frames anywhere. Throws SpdyError or InflateError on invalid input. */
  async receive(bytes: Uint8Array): Promise<void> {
    if (this.#partialBytes + bytes.length < this.#partialFrame.length) {
      this.#partialFrame.set(bytes, this.#partialBytes);
      this.#partialBytes += bytes.length;
      return;
    }
    const input =
      this.#partialBytes === 0 ? bytes : concatBytes([this.#partialFrame.subarray(0, this.#partialBytes), bytes]);
    let neededBytes = frameHeaderBytes;
    let at = 0;
    while (input.length - at >= frameHeaderBytes) {
      const view = new DataView(input.buffer, input.byteOffset + at);
      const length = view.getUint32(4) & 0xffffff;
      if (length > maxFrameBytes) throw new SpdyError(`a frame of ${length} bytes is too long`);
      if (input.length - at < frameHeaderBytes + length) {
        neededBytes = frameHeaderBytes + length;
        break;
      }
      const payload = input.subarray(at + frameHeaderBytes, at + frameHeaderBytes + length);
      at += frameHeaderBytes + length;
      const firstWord = view.getUint32(0);
      const flags = view.getUint8(4);
      // The top bit marks a control frame. In a data frame, the first 32-bit word is the stream ID.
      if (firstWord < 0x80000000) await this.#handleDataFrame(firstWord, flags, payload);
      else await this.#handleControlFrame(firstWord, flags, payload);
    }
    this.#partialFrame = new Uint8Array(neededBytes);
    this.#partialFrame.set(input.subarray(at));
    this.#partialBytes = input.length - at;
  }

  /** Resets all open streams after the transport has closed. */
  close(): void {
    for (const stream of this.#streams.values()) stream.onEnd(true);
    this.#streams.clear();
  }

  async #handleControlFrame(firstWord: number, flags: number, payload: Uint8Array): Promise<void> {
    if (((firstWord >>> 16) & 0x7fff) !== 3) throw new SpdyError("only SPDY/3.1 is supported");
    const id = payload.length >= 4 ? new DataView(payload.buffer, payload.byteOffset).getUint32(0) & 0x7fffffff : 0;
    switch (firstWord & 0xffff) {
      case frameType.synStream:
        await this.#openStream(id, flags, payload.subarray(10));
        break;
      case frameType.rstStream: {
        const stream = this.#streams.get(id);
        this.#streams.delete(id);
        stream?.onEnd(true);
        break;
      }
      case frameType.ping:
        // Echo only the client's pings, which have odd IDs.
        if ((id & 1) === 1) await this.#options.send(controlFrame(frameType.ping, payload));
        break;
      default:
        break;
    }
  }

  async #openStream(id: number, flags: number, block: Uint8Array): Promise<void> {
    if (this.#streams.size >= maxStreams) throw new SpdyError(`more than ${maxStreams} streams`);
    const headers = this.#reader.read(block);
    const { send } = this.#options;
    const stream: OpenStream = {
      headers,
      localEnded: false,
      remoteEnded: (flags & finFlag) !== 0,
      onData: () => undefined,
      onEnd: () => undefined,
      write: (bytes: Uint8Array) => (this.#streams.has(id) ? send(dataFrame(id, 0, bytes)) : Promise.resolve()),
      end: async () => {
        if (stream.localEnded || !this.#streams.has(id)) return;
        stream.localEnded = true;
        await send(dataFrame(id, finFlag, new Uint8Array(0)));
        if (stream.remoteEnded) this.#streams.delete(id);
      },
    };
    this.#streams.set(id, stream);
    const reply = new Uint8Array([...uint32(id), ...this.#writer.block()]);
    await send(controlFrame(frameType.synReply, reply));
    this.#options.onStream(stream);
    if (stream.remoteEnded) stream.onEnd(false);
  }

  async #handleDataFrame(id: number, flags: number, payload: Uint8Array): Promise<void> {
    const stream = this.#streams.get(id);
    if (!stream) return;
    if (payload.length > 0) await stream.onData(payload);
    if ((flags & finFlag) === 0) return;
    stream.remoteEnded = true;
    stream.onEnd(false);
    if (stream.localEnded) this.#streams.delete(id);
  }
}

function uint32(value: number): number[] {
  return [(value >>> 24) & 255, (value >>> 16) & 255, (value >>> 8) & 255, value & 255];
}

function controlFrame(type: number, payload: Uint8Array): Uint8Array {
  return frame([0x80, 0x03, 0x00, type], 0, payload);
}

function dataFrame(id: number, flags: number, payload: Uint8Array): Uint8Array {
  return frame(uint32(id), flags, payload);
}

function frame(firstWord: readonly number[], flags: number, payload: Uint8Array): Uint8Array {
  const bytes = new Uint8Array(8 + payload.length);
  bytes.set(firstWord);
  bytes.set(uint32(((flags << 24) | payload.length) >>> 0), 4);
  bytes.set(payload, 8);
  return bytes;
}
