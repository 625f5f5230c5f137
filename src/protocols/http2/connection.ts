/** One side of an HTTP/2 connection (RFC 9113), without I/O. See DESIGN.md. */

import { Buffer } from "node:buffer";
import type { Clock } from "../../env/clock.ts";
import { InFlightMap } from "../../lib/in_flight_map.ts";
import { TokenBucket } from "../../lib/token_bucket.ts";
import { acquireBuffer, pooledBufferBytes, releaseBuffer } from "./buffer_pool.ts";
import { ClosedStreams } from "./closed_streams.ts";
import {
  defaultFrameBytes,
  defaultWindowBytes,
  errorCode,
  errorName,
  FrameReader,
  type FrameSink,
  flag,
  frameHeaderBytes,
  frameType,
  Http2Error,
  maxStreamId,
  maxWindowBytes,
  preface,
  putFrameHeader,
  putUint32,
  readUint32,
  setting,
} from "./frames.ts";
import {
  entryOverheadBytes,
  type HeaderList,
  type HeaderSink,
  HpackDecoder,
  HpackError,
  zeroTableSizeUpdate,
} from "./hpack.ts";
import { declaredLength, hasPseudoHeader } from "./request_head.ts";

/**
 * The transport under a connection. The code that creates the transport must forward its events to the connection's
 * `receive`, `drained` and `lost` methods.
 */
export interface ByteDuplex {
  /**
   * Queues all the bytes for sending. If `onReleased` is passed, the transport calls it once it no longer needs the
   * buffer.
   */
  write(bytes: Uint8Array, onReleased?: () => void): void;
  /** Closes the write side after the queued data. Input may continue briefly. */
  end(): void;
  /** Stops input until `resume`. A little data may still arrive. */
  pause(): void;
  resume(): void;
  /**
   * The number of bytes written but not yet accepted by the kernel. When this number is low again, the connection's
   * `drained` method must be called.
   */
  readonly bufferedAmount: number;
}

export interface Http2Options {
  readonly role: "server" | "client";
  /** Runs the callback at the end of this event-loop tick, so that the tick's output is written together. */
  defer(callback: () => void): void;
  monotonicMs(): number;
  /** Server only: the maximum number of concurrent streams. */
  readonly maxStreams?: number;
  /** The flow-control window for receiving on each stream. */
  readonly streamWindowBytes?: number;
  /** The flow-control window for receiving on the whole connection. */
  readonly connectionWindowBytes?: number;
  /**
   * If true, received data counts against the flow-control windows until the stream's owner calls `markRead`.
   * Otherwise, data is treated as read as soon as it arrives.
   */
  readonly usesManualFlowControl?: boolean;
  /** The limit on the transport's write buffer. Above it, outgoing data is queued in its stream instead. */
  readonly maxTransportBytes?: number;
  /** The maximum size of a request's or response's headers. Applies to both the encoded and the decoded size. */
  readonly maxHeaderListBytes?: number;
  /**
   * Server only: determines what happens if a response ends while the client is still uploading. With a clock, the
   * server discards the incoming data for `discardMs`, and then resets the stream. Without a clock, the server resets
   * the stream immediately, as gRPC clients expect.
   */
  readonly clock?: Pick<Clock, "schedule">;
}

export type { HeaderList };

/** A sentinel for a header list that exceeds the limit. */
export const oversizedHeaders: HeaderList = [];

/** The client or server code that uses a connection and receives its events. */
export interface Http2ConnectionOwner {
  /**
   * The peer has opened a stream. Repeated header blocks may yield the same `headers` object, so callers can cache by
   * identity.
   */
  onStreamOpened(stream: Http2Stream, headers: HeaderList, isEnd: boolean): StreamOwner;
  /** Called when the connection may have capacity for more streams, or when it stops accepting new streams. */
  onCapacityChanged(): void;
  /** The connection has closed, and all streams have been notified. `isFault` means a protocol or internal error. */
  onClosed(reason: string, isFault: boolean): void;
}

/** Receives a stream's events, in order. */
export interface StreamOwner {
  headers(headers: HeaderList, isEnd: boolean): void;
  /** Delivers received data: the range `from` to `to` of `bytes`. It may be only part of a message. */
  data(bytes: Uint8Array, from: number, to: number, isEnd: boolean): void;
  /**
   * The stream was aborted, and no further events follow. `mayHaveBeenProcessed` is false only if the peer certainly
   * did not process the request.
   */
  closed(code: number, reason: string, mayHaveBeenProcessed: boolean): void;
  /** Backpressure has ended, so the owner may send again. */
  writable(): void;
}

/** The default header limit. The decoded size counts names, values and 32 bytes per field. */
export const defaultHeaderListBytes = 16_384;
/** How many extra CONTINUATION frames a header block may have, beyond those needed for a block of the maximum size. */
const maxExtraContinuations = 31;
const maxCachedBlocks = 4;
const defaultMaxStreams = 4096;
const defaultStreamWindowBytes = 1 << 20;
const defaultConnectionWindowBytes = 8 << 20;
const defaultMaxTransportBytes = 512 << 10;
/**
 * A server stops reading requests while the transport buffers this many bytes, because more requests would add more
 * output.
 */
const pauseInputThresholdBytes = 1 << 20;
/** A stream applies backpressure above `highWaterBytes` of queued data, and calls `writable` below `lowWaterBytes`. */
const lowWaterBytes = 64 << 10;
export const highWaterBytes = 256 << 10;
/**
 * The burst size and rate of the token bucket for control frames and empty frames. These frames are limited because
 * they are cheap to send but costly to process. Opening a stream or sending data adds tokens.
 */
const controlFrameBurst = 4096;
const controlFramesPerSecond = 500;
/**
 * The rate limit for stream resets. It counts the client's own resets (CVE-2023-44487), and server resets that the
 * client provokes (CVE-2025-8671). The burst size equals the limit on concurrent streams.
 */
const resetsPerSecond = 200;
/**
 * The threshold for the total queued output of all streams. Above it, every stream that has to queue data applies
 * backpressure.
 */
export const connectionHighWaterBytes = 1 << 20;
/**
 * The maximum number of entries per SETTINGS frame, as in Go's server. It is limited because applying one entry can
 * require a pass over all streams.
 */
const maxSettings = 100;
/**
 * If a response ends while the client is still uploading, the server discards the upload for this long, and then resets
 * the stream. The delay is needed because curl 7.88 drops a response that arrives together with RST_STREAM. The delay
 * must stay short, because browsers do not show the response until the stream is reset.
 */
export const discardMs = 2000;

const emptyBytes = new Uint8Array();
const pingPayload = Buffer.from("wherry\0\0", "latin1");
const grpcPrefixBytes = 5;
const priorityBytes = 5;

/**
 * An open stream (RFC 9113, 5.1). It stays open until both sides end it or either side resets it. Idle and closed
 * streams are not represented by an object.
 */
export class Http2Stream {
  readonly id: number;
  owner: StreamOwner;
  /** The flow-control window for sending. It can become negative (RFC 9113, 6.9.2). */
  sendWindow: number;
  receiveWindow: number;
  localEnded = false;
  remoteEnded = false;
  isClosed = false;
  /** The queued output. */
  queue: Uint8Array[] | undefined;
  /** The offset of the first unsent byte in the first buffer of `queue`. */
  queueOffset = 0;
  queuedBytes = 0;
  /** What to send after the queued output: a trailers block, or "end" for a plain END_STREAM. */
  pendingEnd: Uint8Array | "end" | undefined;
  /** True while the owner should stop sending and wait for `writable`. */
  isBackpressured = false;
  /**
   * Server only: the number of request body bytes still expected according to Content-Length. Undefined if the request
   * has no such header.
   */
  expectedBytes: number | undefined;
  /** Bytes received but not yet read. Used only with `usesManualFlowControl`. */
  unreadBytes = 0;
  /** Called once, when all output has been sent or discarded. */
  onSent: (() => void) | undefined;

  constructor(id: number, owner: StreamOwner, sendWindow: number, receiveWindow: number) {
    this.id = id;
    this.owner = owner;
    this.sendWindow = sendWindow;
    this.receiveWindow = receiveWindow;
  }
}

/** The owner for a stream whose events are ignored. */
export const discardingOwner: StreamOwner = {
  headers: () => undefined,
  data: () => undefined,
  closed: () => undefined,
  writable: () => undefined,
};

/** One side of an HTTP/2 connection (RFC 9113). Priorities, push and upgrades are not implemented. */
export class Http2Connection implements FrameSink, HeaderSink {
  /** The number of closed streams whose handler is still running. They count against `maxStreams`. */
  lingeringStreams = 0;
  readonly #transport: ByteDuplex;
  readonly #options: Http2Options;
  readonly #owner: Http2ConnectionOwner;
  readonly #isServer: boolean;
  readonly #reader = new FrameReader();
  readonly #decoder = new HpackDecoder();
  readonly #streams = new InFlightMap<Http2Stream>();
  readonly #maxStreams: number;
  readonly #streamWindow: number;
  readonly #connectionWindow: number;
  readonly #maxTransportBytes: number;
  readonly #maxHeaderListBytes: number;
  readonly #controlFrameLimiter: TokenBucket;
  readonly #resetLimiter: TokenBucket;
  readonly #closedStreams = new ClosedStreams();
  #hasTooManyResets = false;

  /** The number of preface bytes received. */
  #prefaceBytes: number;
  #hasPeerSettings = false;
  /**
   * The receive window of a new stream. A window below the protocol's default takes effect only after the peer has
   * acknowledged our SETTINGS.
   */
  #initialReceiveWindow: number;
  /** The last stream ID that the client opened. On a client it starts at -1, so that the first stream gets ID 1. */
  #lastClientStreamId: number;
  #peerMaxFrameBytes = defaultFrameBytes;
  #peerStreamWindow = defaultWindowBytes;
  #peerMaxStreams = Number.POSITIVE_INFINITY;
  #sendWindow = defaultWindowBytes;
  #receiveWindow: number;
  #unreadBytes = 0;
  #queuedBytes = 0;
  #needsTableSizeUpdate = false;
  /** Streams with queued data that are waiting only for the connection's window or the transport. */
  readonly #readyStreams = new Set<Http2Stream>();

  /** True once either side has sent GOAWAY. No new streams are accepted after that. */
  #isGoingAway = false;
  #isClosed = false;
  #isPaused = false;
  #hasReceived = false;

  /** The stream ID of the header block that is being received, or 0 if there is none. */
  #blockStreamId = 0;
  /** Whether that header block has END_STREAM. */
  #blockEndsStream = false;
  #blockFragments: Uint8Array[] = [];
  #blockBytes = 0;
  /**
   * A cache of recently decoded header blocks. It is valid while the HPACK table's change count equals
   * `#blockCacheVersion`.
   */
  #blockCache: CachedBlock[] = [];
  #blockCacheVersion = -1;
  #nextCacheSlot = 0;
  #headers: string[] = [];
  #headersBytes = 0;

  #out: Uint8Array = emptyBytes;
  #outBytes = 0;
  #lastOutBytes = 0;
  #isFlushDue = false;

  constructor(transport: ByteDuplex, options: Http2Options, owner: Http2ConnectionOwner) {
    this.#transport = transport;
    this.#options = options;
    this.#owner = owner;
    this.#isServer = options.role === "server";
    this.#prefaceBytes = this.#isServer ? 0 : preface.length;
    this.#lastClientStreamId = this.#isServer ? 0 : -1;
    this.#maxStreams = options.maxStreams ?? defaultMaxStreams;
    this.#streamWindow = options.streamWindowBytes ?? defaultStreamWindowBytes;
    this.#initialReceiveWindow = Math.max(defaultWindowBytes, this.#streamWindow);
    // The connection window cannot be smaller than the default (RFC 9113, 6.9.2).
    this.#connectionWindow = Math.max(
      defaultWindowBytes,
      options.connectionWindowBytes ?? defaultConnectionWindowBytes,
    );
    this.#receiveWindow = this.#connectionWindow;
    this.#maxTransportBytes = options.maxTransportBytes ?? defaultMaxTransportBytes;
    this.#maxHeaderListBytes = options.maxHeaderListBytes ?? defaultHeaderListBytes;
    const now = options.monotonicMs;
    this.#controlFrameLimiter = new TokenBucket(controlFrameBurst, controlFramesPerSecond, now);
    this.#resetLimiter = new TokenBucket(this.#maxStreams, resetsPerSecond, now);
    this.#sendPreface();
  }

  #sendPreface(): void {
    const settings: [number, number][] = [[setting.initialWindowSize, this.#streamWindow]];
    if (this.#isServer) settings.push([setting.maxConcurrentStreams, this.#maxStreams]);
    else settings.push([setting.enablePush, 0]);
    settings.push([setting.maxHeaderListSize, this.#maxHeaderListBytes]);
    if (!this.#isServer) {
      const at = this.#reserve(preface.length);
      this.#out.set(preface, at);
    }
    let at = this.#reserve(frameHeaderBytes + settings.length * 6);
    putFrameHeader(this.#out, at, settings.length * 6, frameType.settings, 0, 0);
    at += frameHeaderBytes;
    for (const [name, value] of settings) {
      this.#out[at] = name >> 8;
      this.#out[at + 1] = name;
      putUint32(this.#out, at + 2, value);
      at += 6;
    }
    if (this.#receiveWindow > defaultWindowBytes) this.#sendWindowUpdate(0, this.#receiveWindow - defaultWindowBytes);
  }

  /** The number of open streams. */
  get streamCount(): number {
    return this.#streams.size;
  }

  /** The total bytes buffered for this connection: output queued in streams and in the transport, plus unread input. */
  get bufferedBytes(): number {
    return this.#queuedBytes + this.#outBytes + this.#transport.bufferedAmount + this.#unreadBytes;
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** Whether new streams can be opened. Once false, it stays false. */
  get acceptsStreams(): boolean {
    return !this.#isGoingAway && !this.#isClosed && this.#lastClientStreamId + 2 < maxStreamId;
  }

  /** Client: whether the server's concurrency limit allows another stream. */
  get hasStreamCapacity(): boolean {
    return this.#streams.size < this.#peerMaxStreams;
  }

  /** Whether the peer's first SETTINGS frame has arrived. */
  get hasPeerSettings(): boolean {
    return this.#hasPeerSettings;
  }

  /** Whether any bytes have been received since the last call. */
  takeActivityFlag(): boolean {
    const hadActivity = this.#hasReceived;
    this.#hasReceived = false;
    return hadActivity;
  }

  // Events from the transport

  receive(chunk: Uint8Array): void {
    if (this.#isClosed) return;
    this.#hasReceived = true;
    try {
      const from = this.#prefaceBytes < preface.length ? this.#readPreface(chunk) : 0;
      this.#reader.read(from === 0 ? chunk : chunk.subarray(from), this);
    } catch (error) {
      if (error instanceof Http2Error) this.#fail(error.code, error.message);
      else if (error instanceof HpackError) this.#fail(errorCode.compressionError, error.message);
      else this.#fail(errorCode.internalError, `internal error: ${String(error)}`);
    }
    if (
      !this.#isServer ||
      this.#isPaused ||
      this.#isClosed ||
      this.#transport.bufferedAmount < pauseInputThresholdBytes
    )
      return;
    this.#isPaused = true;
    this.#transport.pause();
  }

  /** The transport's write buffer is low again. */
  drained(): void {
    if (this.#isPaused && !this.#isClosed) {
      this.#isPaused = false;
      this.#transport.resume();
    }
    this.#sendQueuedData();
  }

  /** The transport has closed. */
  lost(reason: string): void {
    this.#closeConnection(errorCode.noError, reason, false);
  }

  // Operations for the owner

  ping(): void {
    const at = this.#reserve(frameHeaderBytes + 8);
    putFrameHeader(this.#out, at, 8, frameType.ping, 0, 0);
    this.#out.set(pingPayload, at + frameHeaderBytes);
  }

  /**
   * Server: announces a shutdown with a first GOAWAY, which does not reject requests that are already in flight (RFC
   * 9113, 6.8). Call `closeGracefully` once the client has had time to receive that frame.
   */
  announceShutdown(reason: string): void {
    if (!this.#isGoingAway && !this.#isClosed) this.#writeGoaway(errorCode.noError, reason, maxStreamId);
  }

  /** Sends GOAWAY. Open streams continue, and the connection closes after the last one. */
  closeGracefully(reason: string): void {
    if (this.#isGoingAway || this.#isClosed) return;
    this.#isGoingAway = true;
    this.#writeGoaway(errorCode.noError, reason);
    this.#closeIfNoStreams();
  }

  /** Closes the connection and all its streams immediately. */
  end(code: number, reason: string): void {
    if (this.#isClosed) return;
    this.#writeGoaway(code, reason);
    this.#closeConnection(code, reason, false);
  }

  /** Client: opens a stream with an encoded header block. Check `acceptsStreams` and `hasStreamCapacity` first. */
  open(owner: StreamOwner, headers: Uint8Array): Http2Stream {
    const stream = this.#createLocalStream(owner);
    this.#writeHeadersFrame(stream.id, headers, 0);
    return stream;
  }

  /** Client: opens a stream, sends its only message, and ends this side of it. */
  request(owner: StreamOwner, headers: Uint8Array, message: Uint8Array): Http2Stream {
    const stream = this.#createLocalStream(owner);
    this.#writeHeadersFrame(stream.id, headers, 0);
    if (this.#canSendNow(stream, grpcPrefixBytes + message.length)) {
      this.#writeDataFrame(stream, grpcPrefixBytes, message, flag.endStream);
      stream.localEnded = true;
    } else {
      this.sendMessage(stream, message);
      this.finish(stream, "end");
    }
    return stream;
  }

  sendHeaders(stream: Http2Stream, headers: Uint8Array): void {
    if (!stream.isClosed && !stream.localEnded) this.#writeHeadersFrame(stream.id, headers, 0);
  }

  /** Sends data. The connection takes ownership of the bytes. */
  send(stream: Http2Stream, bytes: Uint8Array): void {
    if (stream.isClosed || stream.localEnded || stream.pendingEnd !== undefined || bytes.length === 0) return;
    if (this.#canSendNow(stream, bytes.length)) this.#writeDataFrame(stream, 0, bytes, 0);
    else this.#enqueue(stream, bytes);
  }

  /** Like `send`, but adds gRPC's message prefix without an extra copy. */
  sendMessage(stream: Http2Stream, message: Uint8Array): void {
    if (stream.isClosed || stream.localEnded || stream.pendingEnd !== undefined) return;
    if (this.#canSendNow(stream, grpcPrefixBytes + message.length)) {
      this.#writeDataFrame(stream, grpcPrefixBytes, message, 0);
      return;
    }
    const prefix = new Uint8Array(grpcPrefixBytes);
    putUint32(prefix, 1, message.length);
    this.#enqueue(stream, prefix, message);
  }

  get #isCongested(): boolean {
    return this.#queuedBytes > connectionHighWaterBytes;
  }

  #enqueue(stream: Http2Stream, ...parts: readonly Uint8Array[]): void {
    stream.queue ??= [];
    for (const part of parts) {
      if (part.length > 0) stream.queue.push(part);
      stream.queuedBytes += part.length;
      this.#queuedBytes += part.length;
    }
    if (stream.queuedBytes > highWaterBytes || this.#isCongested) stream.isBackpressured = true;
    this.#readyStreams.add(stream);
    this.#sendQueuedData();
  }

  /** Ends this side of a stream after its queued data, with or without trailers. */
  finish(stream: Http2Stream, last: Uint8Array | "end"): void {
    if (stream.isClosed || stream.localEnded || stream.pendingEnd !== undefined) return;
    stream.pendingEnd = last;
    if (stream.queuedBytes === 0) this.#sendPendingEnd(stream);
  }

  /** Server: sends a unary gRPC response, which is headers, one message and trailers. */
  respondUnary(stream: Http2Stream, headers: Uint8Array, message: Uint8Array, trailers: Uint8Array): void {
    if (stream.isClosed || stream.localEnded) return;
    this.#writeHeadersFrame(stream.id, headers, 0);
    this.sendMessage(stream, message);
    this.finish(stream, trailers);
  }

  /** Server: sends headers and a complete body. */
  respond(stream: Http2Stream, headers: Uint8Array, body: Uint8Array): void {
    if (stream.isClosed || stream.localEnded) return;
    const isEmpty = body.length === 0;
    this.#writeHeadersFrame(stream.id, headers, isEmpty ? flag.endStream : 0);
    if (isEmpty) this.#onLocalEnd(stream);
    else if (this.#canSendNow(stream, body.length)) {
      this.#writeDataFrame(stream, 0, body, flag.endStream);
      this.#onLocalEnd(stream);
    } else {
      stream.pendingEnd = "end";
      this.#enqueue(stream, body);
    }
  }

  /** Reports that the owner has consumed this many bytes, which reopens the flow-control windows. */
  markRead(stream: Http2Stream, bytes: number): void {
    // A closed stream's unread bytes have already been returned to the connection's window.
    if (stream.isClosed) return;
    stream.unreadBytes -= bytes;
    this.#unreadBytes -= bytes;
    this.#refillStreamWindow(stream);
    this.#refillConnectionWindow();
  }

  /** Sends RST_STREAM without notifying the stream's owner. */
  reset(stream: Http2Stream, code: number): void {
    if (stream.isClosed) return;
    if (code === errorCode.protocolError) this.#countReset();
    this.#writeResetFrame(stream.id, code);
    this.#removeStream(stream);
  }

  // Output

  /** Reserves `size` bytes in the output buffer and returns their offset. */
  #reserve(size: number): number {
    if (this.#outBytes + size > this.#out.length) this.#grow(size);
    const at = this.#outBytes;
    this.#outBytes = at + size;
    if (!this.#isFlushDue) {
      this.#isFlushDue = true;
      this.#options.defer(this.#flush);
    }
    return at;
  }

  #grow(size: number): void {
    if (this.#outBytes + size > pooledBufferBytes) this.#writeOutput();
    const needed = this.#outBytes + size;
    // Expect about as much output as in the last flush.
    let length = Math.max(256, this.#lastOutBytes, this.#out.length * 2);
    while (length < needed) length *= 2;
    // A pooled buffer is always large enough, because no frame exceeds its size.
    const out = length > pooledBufferBytes / 2 ? acquireBuffer() : Buffer.allocUnsafe(length);
    if (this.#outBytes > 0) out.set(this.#out.subarray(0, this.#outBytes));
    this.#out = out;
  }

  #writeOutput(): void {
    if (this.#outBytes === 0) return;
    const buffer = this.#out;
    const out = this.#outBytes === buffer.length ? buffer : buffer.subarray(0, this.#outBytes);
    this.#lastOutBytes = this.#outBytes;
    this.#out = emptyBytes;
    this.#outBytes = 0;
    if (buffer.length === pooledBufferBytes) this.#transport.write(out, () => releaseBuffer(buffer));
    else this.#transport.write(out);
  }

  readonly #flush = (): void => {
    this.#isFlushDue = false;
    this.#writeOutput();
  };

  #writeHeadersFrame(streamId: number, block: Uint8Array, flags: number): void {
    let sizeUpdateBytes = 0;
    if (this.#needsTableSizeUpdate) {
      this.#needsTableSizeUpdate = false;
      sizeUpdateBytes = 1;
    }
    const length = block.length + sizeUpdateBytes;
    if (length > this.#peerMaxFrameBytes) {
      this.#writeSplitHeaders(streamId, block, flags, sizeUpdateBytes);
      return;
    }
    const at = this.#reserve(frameHeaderBytes + length);
    putFrameHeader(this.#out, at, length, frameType.headers, flags | flag.endHeaders, streamId);
    if (sizeUpdateBytes > 0) this.#out[at + frameHeaderBytes] = zeroTableSizeUpdate;
    this.#out.set(block, at + frameHeaderBytes + sizeUpdateBytes);
  }

  #writeSplitHeaders(streamId: number, block: Uint8Array, flags: number, sizeUpdateBytes: number): void {
    let from = -sizeUpdateBytes;
    while (from < block.length) {
      const to = Math.min(block.length, from + this.#peerMaxFrameBytes);
      const isFirst = from === -sizeUpdateBytes;
      const type = isFirst ? frameType.headers : frameType.continuation;
      const frameFlags = (isFirst ? flags : 0) | (to === block.length ? flag.endHeaders : 0);
      const at = this.#reserve(frameHeaderBytes + to - from);
      putFrameHeader(this.#out, at, to - from, type, frameFlags, streamId);
      if (from < 0) this.#out[at + frameHeaderBytes] = zeroTableSizeUpdate;
      const skipped = from < 0 ? 1 : 0;
      this.#out.set(block.subarray(from + skipped, to), at + frameHeaderBytes + skipped);
      from = to;
    }
  }

  /** Whether this many bytes can be sent immediately in one frame. */
  #canSendNow(stream: Http2Stream, length: number): boolean {
    return (
      stream.queuedBytes === 0 &&
      length <= stream.sendWindow &&
      length <= this.#sendWindow &&
      length <= this.#peerMaxFrameBytes &&
      this.#readyStreams.size === 0 &&
      this.#transport.bufferedAmount < this.#maxTransportBytes
    );
  }

  /** Writes a DATA frame. `prefixBytes` is the size of the gRPC message prefix to prepend, or 0 for no prefix. */
  #writeDataFrame(
    stream: Http2Stream,
    prefixBytes: 0 | typeof grpcPrefixBytes,
    bytes: Uint8Array,
    flags: number,
  ): void {
    const length = prefixBytes + bytes.length;
    const at = this.#reserve(frameHeaderBytes + length);
    const out = this.#out;
    putFrameHeader(out, at, length, frameType.data, flags, stream.id);
    if (prefixBytes > 0) {
      out[at + frameHeaderBytes] = 0;
      putUint32(out, at + frameHeaderBytes + 1, bytes.length);
    }
    out.set(bytes, at + frameHeaderBytes + prefixBytes);
    this.#recordSent(stream, length);
  }

  #recordSent(stream: Http2Stream, length: number): void {
    stream.sendWindow -= length;
    this.#sendWindow -= length;
    // Allow more control frames, because some clients send WINDOW_UPDATE every few kilobytes.
    this.#controlFrameLimiter.addTokens(2 + (length >> 10));
  }

  /** Called after this side has sent END_STREAM. */
  #onLocalEnd(stream: Http2Stream): void {
    stream.localEnded = true;
    if (stream.remoteEnded) this.#removeStream(stream);
    else if (this.#isServer) this.#discardUpload(stream);
    else this.#notifySent(stream);
  }

  /**
   * Discards the rest of an upload after the response has ended (RFC 9113, 8.1). The owner is finished with the stream,
   * but the client is still sending on it. So the stream is replaced by a placeholder that has the same ID and drops
   * all incoming data. The placeholder counts against the stream limit.
   */
  #discardUpload(stream: Http2Stream): void {
    const { clock } = this.#options;
    if (clock === undefined) {
      this.reset(stream, errorCode.noError);
      return;
    }
    const placeholder = new Http2Stream(stream.id, discardingOwner, stream.sendWindow, stream.receiveWindow);
    placeholder.localEnded = true;
    placeholder.expectedBytes = stream.expectedBytes;
    const timer = clock.schedule(discardMs, () => this.reset(placeholder, errorCode.noError));
    placeholder.onSent = () => timer.cancel();
    placeholder.owner = { ...discardingOwner, data: () => this.markRead(placeholder, placeholder.unreadBytes) };
    // After a 2xx response, curl 7.88 continues to upload but stops reading frames. It would miss later window updates,
    // so open the stream's window fully now.
    if (placeholder.receiveWindow < this.#connectionWindow) {
      this.#sendWindowUpdate(placeholder.id, this.#connectionWindow - placeholder.receiveWindow);
      placeholder.receiveWindow = this.#connectionWindow;
    }
    this.#releaseStream(stream, placeholder);
    this.#refillConnectionWindow(0);
  }

  #notifySent(stream: Http2Stream): void {
    const { onSent } = stream;
    stream.onSent = undefined;
    onSent?.();
  }

  #sendPendingEnd(stream: Http2Stream): void {
    const { pendingEnd } = stream;
    if (pendingEnd === undefined) return;
    stream.pendingEnd = undefined;
    if (pendingEnd !== "end") this.#writeHeadersFrame(stream.id, pendingEnd, flag.endStream);
    else {
      const at = this.#reserve(frameHeaderBytes);
      putFrameHeader(this.#out, at, 0, frameType.data, flag.endStream, stream.id);
    }
    this.#onLocalEnd(stream);
  }

  #writeResetFrame(streamId: number, code: number): void {
    if (this.#isServer) this.#closedStreams.recordReset(streamId);
    const at = this.#reserve(frameHeaderBytes + 4);
    putFrameHeader(this.#out, at, 4, frameType.rstStream, 0, streamId);
    putUint32(this.#out, at + frameHeaderBytes, code);
  }

  #sendWindowUpdate(streamId: number, bytes: number): void {
    const at = this.#reserve(frameHeaderBytes + 4);
    putFrameHeader(this.#out, at, 4, frameType.windowUpdate, 0, streamId);
    putUint32(this.#out, at + frameHeaderBytes, bytes);
  }

  #writeGoaway(code: number, reason: string, lastId = this.#isServer ? this.#lastClientStreamId : 0): void {
    const text = Buffer.from(reason.slice(0, 200));
    const at = this.#reserve(frameHeaderBytes + 8 + text.length);
    putFrameHeader(this.#out, at, 8 + text.length, frameType.goaway, 0, 0);
    putUint32(this.#out, at + frameHeaderBytes, lastId);
    putUint32(this.#out, at + frameHeaderBytes + 4, code);
    this.#out.set(text, at + frameHeaderBytes + 8);
  }

  /** Sends queued data round-robin, one frame per stream, as far as the windows and the transport allow. */
  #sendQueuedData(): void {
    // A stream that is re-added to the set is visited again by this loop.
    for (const stream of this.#readyStreams) {
      if (this.#sendWindow <= 0 || this.#isClosed || this.#transport.bufferedAmount >= this.#maxTransportBytes) return;
      this.#readyStreams.delete(stream);
      this.#sendQueuedFrame(stream);
    }
  }

  #sendQueuedFrame(stream: Http2Stream): void {
    const { queue } = stream;
    let length = Math.min(this.#peerMaxFrameBytes, stream.sendWindow, this.#sendWindow, stream.queuedBytes);
    // The stream's window is exhausted. A WINDOW_UPDATE makes it ready again.
    if (length <= 0 || queue === undefined) return;
    const isLast = length === stream.queuedBytes;
    const endsStream = isLast && stream.pendingEnd === "end";
    let at = this.#reserve(frameHeaderBytes + length);
    putFrameHeader(this.#out, at, length, frameType.data, endsStream ? flag.endStream : 0, stream.id);
    at += frameHeaderBytes;
    stream.queuedBytes -= length;
    this.#queuedBytes -= length;
    this.#recordSent(stream, length);
    let consumed = 0;
    while (length > 0) {
      const next = queue[consumed];
      if (next === undefined) break;
      const to = Math.min(next.length, stream.queueOffset + length);
      this.#out.set(next.subarray(stream.queueOffset, to), at);
      at += to - stream.queueOffset;
      length -= to - stream.queueOffset;
      if (to === next.length) {
        consumed++;
        stream.queueOffset = 0;
      } else stream.queueOffset = to;
    }
    if (consumed > 0) queue.splice(0, consumed);
    if (endsStream) {
      stream.pendingEnd = undefined;
      this.#onLocalEnd(stream);
    } else if (isLast) this.#sendPendingEnd(stream);
    else this.#readyStreams.add(stream);
    if (
      stream.isBackpressured &&
      !stream.isClosed &&
      (isLast || (stream.queuedBytes < lowWaterBytes && !this.#isCongested))
    ) {
      stream.isBackpressured = false;
      stream.owner.writable();
    }
  }

  // Streams

  #createLocalStream(owner: StreamOwner): Http2Stream {
    this.#lastClientStreamId += 2;
    const stream = new Http2Stream(this.#lastClientStreamId, owner, this.#peerStreamWindow, this.#initialReceiveWindow);
    this.#streams.add(stream.id, stream);
    return stream;
  }

  /** Removes a stream without notifying its owner. */
  #removeStream(stream: Http2Stream): void {
    this.#releaseStream(stream);
    this.#afterStreamRemoved();
  }

  #releaseStream(stream: Http2Stream, placeholder?: Http2Stream): void {
    stream.isClosed = true;
    stream.queue = undefined;
    this.#queuedBytes -= stream.queuedBytes;
    stream.queuedBytes = 0;
    this.#streams.delete(stream.id);
    if (placeholder !== undefined) this.#streams.add(placeholder.id, placeholder);
    if (this.#readyStreams.size > 0) this.#readyStreams.delete(stream);
    if (stream.unreadBytes > 0) {
      this.#unreadBytes -= stream.unreadBytes;
      this.#refillConnectionWindow();
    }
    this.#notifySent(stream);
  }

  #afterStreamRemoved(): void {
    if (!this.#isServer) this.#owner.onCapacityChanged();
    if (this.#isGoingAway) this.#closeIfNoStreams();
  }

  #abortStream(stream: Http2Stream, code: number, reason: string, mayHaveBeenProcessed: boolean): void {
    this.#releaseStream(stream);
    stream.owner.closed(code, reason, mayHaveBeenProcessed);
    this.#afterStreamRemoved();
  }

  #closeIfNoStreams(): void {
    if (this.#streams.size === 0 && !this.#isClosed)
      this.#closeConnection(errorCode.noError, "no stream is left", false);
  }

  /** Resets a stream after a stream error by the peer. */
  #failStream(stream: Http2Stream, code: number, reason: string): void {
    this.#countReset();
    this.#writeResetFrame(stream.id, code);
    this.#abortStream(stream, code, reason, true);
  }

  /**
   * Counts a stream reset against the rate limit. If the limit is exceeded, the connection is closed the next time the
   * client opens a stream.
   */
  #countReset(): void {
    if (this.#isServer && !this.#resetLimiter.take()) this.#hasTooManyResets = true;
  }

  #fail(code: number, reason: string): void {
    if (this.#isClosed) return;
    this.#writeGoaway(code, reason);
    this.#closeConnection(code, `${errorName(code)}: ${reason}`, true);
  }

  #closeConnection(code: number, reason: string, isFault: boolean): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#isGoingAway = true;
    this.#writeOutput();
    this.#transport.end();
    this.#readyStreams.clear();
    this.#queuedBytes = 0;
    this.#unreadBytes = 0;
    const streams = this.#streams.list();
    this.#streams.clear();
    for (const stream of streams) {
      stream.isClosed = true;
      stream.queue = undefined;
      stream.queuedBytes = 0;
    }
    for (const stream of streams) {
      this.#notifySent(stream);
      stream.owner.closed(code, reason, true);
    }
    this.#owner.onClosed(reason, isFault);
  }

  // Input

  #readPreface(chunk: Uint8Array): number {
    let at = 0;
    while (this.#prefaceBytes < preface.length && at < chunk.length)
      if (chunk[at++] !== preface[this.#prefaceBytes++])
        throw new Http2Error(errorCode.protocolError, "invalid HTTP/2 connection preface");
    return at;
  }

  frame(type: number, flags: number, streamId: number, bytes: Uint8Array, from: number, to: number): boolean {
    if (this.#blockStreamId !== 0 && type !== frameType.continuation)
      throw new Http2Error(errorCode.protocolError, "a frame within a header block");
    if (!this.#hasPeerSettings && type !== frameType.settings)
      throw new Http2Error(errorCode.protocolError, "no SETTINGS at the beginning");
    if (type === frameType.data) this.#onData(flags, streamId, bytes, from, to);
    else if (type === frameType.headers) this.#onHeaders(flags, streamId, bytes, from, to);
    else if (type === frameType.windowUpdate) this.#onWindowUpdate(streamId, bytes, from, to);
    else if (type === frameType.continuation) this.#onContinuation(flags, streamId, bytes, from, to);
    else if (type === frameType.rstStream) this.#onRstStream(streamId, bytes, from, to);
    else if (type === frameType.ping) this.#onPing(flags, streamId, bytes, from, to);
    else if (type === frameType.settings) this.#onSettings(flags, streamId, bytes, from, to);
    else if (type === frameType.goaway) this.#onGoaway(streamId, bytes, from, to);
    else if (type === frameType.pushPromise)
      throw new Http2Error(errorCode.protocolError, "PUSH_PROMISE, but push is disabled");
    else if (type === frameType.priority) this.#onPriority(streamId, bytes, from, to);
    // Unknown frame types are ignored (RFC 9113, 4.1).
    else this.#countControlFrame();
    return !this.#isClosed;
  }

  #countControlFrame(): void {
    if (!this.#controlFrameLimiter.take())
      throw new Http2Error(errorCode.enhanceYourCalm, "too many control or empty frames");
  }

  /** Returns the end of the payload without its padding. The first byte is the pad length. */
  #payloadEnd(flags: number, bytes: Uint8Array, from: number, to: number): number {
    if ((flags & flag.padded) === 0) return to;
    const end = to - (bytes[from] ?? 0);
    if (end < from + 1) throw new Http2Error(errorCode.protocolError, "more padding than payload");
    return end;
  }

  #onData(flags: number, streamId: number, bytes: Uint8Array, from: number, to: number): void {
    const length = to - from;
    this.#receiveWindow -= length;
    if (this.#receiveWindow < 0) throw new Http2Error(errorCode.flowControlError, "more DATA than the window allows");
    const end = this.#payloadEnd(flags, bytes, from, to);
    const isEnd = (flags & flag.endStream) !== 0;
    const start = (flags & flag.padded) === 0 ? from : from + 1;
    if (start === end && !isEnd) this.#countControlFrame();
    const stream = this.#streams.get(streamId);
    if (stream !== undefined && !stream.remoteEnded && this.#options.usesManualFlowControl === true) {
      stream.unreadBytes += end - start;
      this.#unreadBytes += end - start;
    }
    this.#refillConnectionWindow();
    if (stream === undefined) {
      this.#checkNotIdle(streamId, "DATA");
      if (this.#clientKnowsClosed(streamId)) this.#writeResetFrame(streamId, errorCode.streamClosed);
      return;
    }
    if (stream.remoteEnded) {
      this.#failStream(stream, errorCode.streamClosed, "DATA after END_STREAM");
      return;
    }
    stream.receiveWindow -= length;
    if (stream.receiveWindow < 0) {
      this.#failStream(stream, errorCode.flowControlError, "more DATA than the stream's window allows");
      return;
    }
    if (!this.#enforceContentLength(stream, end - start, isEnd)) return;
    if (isEnd) stream.remoteEnded = true;
    else this.#refillStreamWindow(stream);
    // If the owner already has unread data, it will probably buffer this payload too. Give it a copy if the payload is
    // small, because a view would keep the entire network chunk in memory, while flow control counts only the payload.
    if (stream.unreadBytes > end - start && (end - start) * 8 < bytes.length)
      stream.owner.data(copyOf(bytes, start, end), 0, end - start, isEnd);
    else stream.owner.data(bytes, start, end, isEnd);
    if (isEnd && stream.localEnded && !stream.isClosed) this.#removeStream(stream);
  }

  /** Resets the stream and returns false if the body contradicts Content-Length (RFC 9113, 8.1.1). */
  #enforceContentLength(stream: Http2Stream, bytes: number, isEnd: boolean): boolean {
    if (stream.expectedBytes === undefined) return true;
    stream.expectedBytes -= bytes;
    if (isEnd ? stream.expectedBytes === 0 : stream.expectedBytes >= 0) return true;
    this.#failStream(stream, errorCode.protocolError, "the request body does not match its Content-Length");
    return false;
  }

  /**
   * Server only: whether the client certainly knows that the stream is closed, which makes any further frame on it an
   * error. Returns false if the server may have reset the stream, because the reset may not have reached the client
   * yet.
   */
  #clientKnowsClosed(streamId: number): boolean {
    return this.#isServer && streamId <= this.#lastClientStreamId && !this.#closedStreams.mayHaveBeenReset(streamId);
  }

  /** Handles a PRIORITY frame, which is validated and then ignored (RFC 9113, 5.3.2). */
  #onPriority(streamId: number, bytes: Uint8Array, from: number, to: number): void {
    if (streamId === 0) throw new Http2Error(errorCode.protocolError, "PRIORITY on stream 0");
    if (to - from !== priorityBytes) throw new Http2Error(errorCode.frameSizeError, `PRIORITY of ${to - from} bytes`);
    checkDependency(streamId, bytes, from);
    this.#countControlFrame();
  }

  /** Sends WINDOW_UPDATE for the connection if more than `threshold` bytes have been read since the last update. */
  #refillConnectionWindow(threshold = this.#connectionWindow / 2): void {
    const bytes = this.#connectionWindow - this.#receiveWindow - this.#unreadBytes;
    if (bytes <= threshold || this.#isClosed) return;
    this.#sendWindowUpdate(0, bytes);
    this.#receiveWindow += bytes;
  }

  #refillStreamWindow(stream: Http2Stream): void {
    const bytes = this.#streamWindow - stream.receiveWindow - stream.unreadBytes;
    if (bytes <= this.#streamWindow / 2 || stream.remoteEnded) return;
    this.#sendWindowUpdate(stream.id, bytes);
    stream.receiveWindow += bytes;
  }

  /**
   * Validates a frame for a stream that is not open. It is a connection error if the stream is idle (RFC 9113, 5.1).
   */
  #checkNotIdle(streamId: number, frameName: string): void {
    // After GOAWAY, new streams are ignored rather than created, so frames for them are not an error.
    const isIgnored = this.#isServer && this.#isGoingAway;
    if (streamId === 0 || streamId % 2 === 0 || (streamId > this.#lastClientStreamId && !isIgnored))
      throw new Http2Error(errorCode.protocolError, `${frameName} on stream ${streamId}, which is idle`);
    this.#countControlFrame();
  }

  #onHeaders(flags: number, streamId: number, bytes: Uint8Array, from: number, to: number): void {
    const end = this.#payloadEnd(flags, bytes, from, to);
    const start = from + ((flags & flag.padded) === 0 ? 0 : 1) + ((flags & flag.priority) === 0 ? 0 : priorityBytes);
    if (start > end) throw new Http2Error(errorCode.frameSizeError, "HEADERS too short for their flags");
    if (streamId === 0 || streamId % 2 === 0)
      throw new Http2Error(errorCode.protocolError, `HEADERS on stream ${streamId}`);
    if ((flags & flag.priority) !== 0) checkDependency(streamId, bytes, start - priorityBytes);
    const isEnd = (flags & flag.endStream) !== 0;
    if ((flags & flag.endHeaders) !== 0) {
      this.#onHeaderBlock(streamId, isEnd, bytes, start, end);
      return;
    }
    this.#blockStreamId = streamId;
    this.#blockEndsStream = isEnd;
    this.#blockFragments = [copyOf(bytes, start, end)];
    this.#blockBytes = end - start;
  }

  #onContinuation(flags: number, streamId: number, bytes: Uint8Array, from: number, to: number): void {
    if (this.#blockStreamId === 0 || streamId !== this.#blockStreamId)
      throw new Http2Error(errorCode.protocolError, `CONTINUATION on stream ${streamId} without its HEADERS`);
    this.#blockBytes += to - from;
    const maxParts = maxExtraContinuations + this.#maxHeaderListBytes / defaultFrameBytes;
    if (this.#blockBytes > this.#maxHeaderListBytes || this.#blockFragments.length > maxParts)
      throw new Http2Error(errorCode.enhanceYourCalm, `a header block has more than ${this.#maxHeaderListBytes} bytes`);
    this.#blockFragments.push(copyOf(bytes, from, to));
    if ((flags & flag.endHeaders) === 0) return;
    const block = Buffer.concat(this.#blockFragments);
    this.#blockStreamId = 0;
    this.#blockFragments = [];
    this.#onHeaderBlock(streamId, this.#blockEndsStream, block, 0, block.length);
  }

  #onHeaderBlock(streamId: number, isEnd: boolean, bytes: Uint8Array, from: number, to: number): void {
    const headers = this.#decode(bytes, from, to);
    const stream = this.#streams.get(streamId);
    if (stream !== undefined) {
      if (stream.remoteEnded) this.#failStream(stream, errorCode.streamClosed, "HEADERS after END_STREAM");
      else if (this.#isServer && (!isEnd || headers === oversizedHeaders || hasPseudoHeader(headers)))
        this.#failStream(stream, errorCode.protocolError, "malformed or oversized request trailers");
      else if (this.#enforceContentLength(stream, 0, isEnd)) {
        if (isEnd) stream.remoteEnded = true;
        stream.owner.headers(headers, isEnd);
        if (isEnd && stream.localEnded && !stream.isClosed) this.#removeStream(stream);
      }
      return;
    }
    if (!this.#isServer || streamId <= this.#lastClientStreamId) {
      this.#checkNotIdle(streamId, "HEADERS");
      if (!this.#clientKnowsClosed(streamId)) return;
      const code = this.#closedStreams.mayHaveBeenSkipped(streamId) ? errorCode.protocolError : errorCode.streamClosed;
      throw new Http2Error(code, `HEADERS on stream ${streamId}, which is closed`);
    }
    // This stream ID is above the last ID in our GOAWAY, so the client knows that the request is ignored.
    if (this.#isGoingAway) {
      this.#countControlFrame();
      return;
    }
    if (this.#hasTooManyResets) throw new Http2Error(errorCode.enhanceYourCalm, "too many malformed streams");
    if (streamId > this.#lastClientStreamId + 2) this.#closedStreams.recordSkipped(streamId - 2);
    this.#lastClientStreamId = streamId;
    if (this.#streams.size + this.lingeringStreams >= this.#maxStreams) {
      this.#countControlFrame();
      this.#writeResetFrame(streamId, errorCode.refusedStream);
      return;
    }
    const newStream = new Http2Stream(streamId, discardingOwner, this.#peerStreamWindow, this.#initialReceiveWindow);
    newStream.remoteEnded = isEnd;
    if (!isEnd) newStream.expectedBytes = declaredLength(headers);
    this.#streams.add(streamId, newStream);
    this.#controlFrameLimiter.addTokens(2);
    newStream.owner = this.#owner.onStreamOpened(newStream, headers, isEnd);
  }

  #decode(bytes: Uint8Array, from: number, to: number): HeaderList {
    const { changeCount } = this.#decoder;
    if (this.#blockCacheVersion === changeCount) {
      for (const cached of this.#blockCache) if (isEqual(cached.block, bytes, from, to)) return cached.headers;
    } else {
      this.#blockCache = [];
      this.#nextCacheSlot = 0;
      this.#blockCacheVersion = changeCount;
    }
    this.#headers = [];
    this.#headersBytes = 0;
    this.#decoder.decode(bytes, from, to, this);
    const headers = this.#headersBytes > this.#maxHeaderListBytes ? oversizedHeaders : this.#headers;
    this.#headers = [];
    if (changeCount === this.#decoder.changeCount) {
      this.#blockCache[this.#nextCacheSlot] = { block: copyOf(bytes, from, to), headers };
      this.#nextCacheSlot = (this.#nextCacheSlot + 1) % maxCachedBlocks;
    }
    return headers;
  }

  /** Called by the HPACK decoder for each field. */
  header(name: string, value: string): void {
    this.#headersBytes += name.length + value.length + entryOverheadBytes;
    if (this.#headersBytes <= this.#maxHeaderListBytes) this.#headers.push(name, value);
  }

  #onWindowUpdate(streamId: number, bytes: Uint8Array, from: number, to: number): void {
    if (to - from !== 4) throw new Http2Error(errorCode.frameSizeError, "WINDOW_UPDATE with a length other than 4");
    const increment = readUint32(bytes, from) & maxWindowBytes;
    this.#countControlFrame();
    if (streamId === 0) {
      if (increment === 0) throw new Http2Error(errorCode.protocolError, "WINDOW_UPDATE by 0");
      this.#sendWindow += increment;
      if (this.#sendWindow > maxWindowBytes)
        throw new Http2Error(errorCode.flowControlError, "a window above 2^31 - 1");
      this.#sendQueuedData();
      return;
    }
    const stream = this.#streams.get(streamId);
    if (stream === undefined) {
      this.#checkNotIdle(streamId, "WINDOW_UPDATE");
      return;
    }
    stream.sendWindow += increment;
    if (increment === 0) this.#failStream(stream, errorCode.protocolError, "WINDOW_UPDATE by 0");
    else if (stream.sendWindow > maxWindowBytes)
      this.#failStream(stream, errorCode.flowControlError, "a window above 2^31 - 1");
    else if (stream.queuedBytes > 0) {
      this.#readyStreams.add(stream);
      this.#sendQueuedData();
    }
  }

  #onRstStream(streamId: number, bytes: Uint8Array, from: number, to: number): void {
    if (to - from !== 4) throw new Http2Error(errorCode.frameSizeError, "RST_STREAM with a length other than 4");
    const stream = this.#streams.get(streamId);
    if (stream === undefined) {
      this.#checkNotIdle(streamId, "RST_STREAM");
      return;
    }
    if (this.#isServer && !this.#resetLimiter.take())
      throw new Http2Error(errorCode.enhanceYourCalm, "too many cancelled requests");
    const code = readUint32(bytes, from);
    this.#abortStream(stream, code, `${errorName(code)} from the peer`, code !== errorCode.refusedStream);
  }

  #onPing(flags: number, streamId: number, bytes: Uint8Array, from: number, to: number): void {
    if (to - from !== 8) throw new Http2Error(errorCode.frameSizeError, "PING with a length other than 8");
    if (streamId !== 0) throw new Http2Error(errorCode.protocolError, "PING on a stream");
    this.#countControlFrame();
    if ((flags & flag.ack) !== 0) return;
    const at = this.#reserve(frameHeaderBytes + 8);
    putFrameHeader(this.#out, at, 8, frameType.ping, flag.ack, 0);
    this.#out.set(bytes.subarray(from, to), at + frameHeaderBytes);
  }

  #onSettings(flags: number, streamId: number, bytes: Uint8Array, from: number, to: number): void {
    if (streamId !== 0) throw new Http2Error(errorCode.protocolError, "SETTINGS on a stream");
    const isAck = (flags & flag.ack) !== 0;
    if ((to - from) % 6 !== 0 || (isAck && to !== from))
      throw new Http2Error(errorCode.frameSizeError, `SETTINGS of ${to - from} bytes`);
    if (to - from > 6 * maxSettings)
      throw new Http2Error(errorCode.enhanceYourCalm, `SETTINGS with more than ${maxSettings} entries`);
    if (isAck && !this.#hasPeerSettings)
      throw new Http2Error(errorCode.protocolError, "SETTINGS acknowledged before they were sent");
    this.#countControlFrame();
    if (isAck) {
      this.#initialReceiveWindow = this.#streamWindow;
      return;
    }
    for (let at = from; at < to; at += 6)
      this.#applySetting(((bytes[at] ?? 0) << 8) | (bytes[at + 1] ?? 0), readUint32(bytes, at + 2));
    const at = this.#reserve(frameHeaderBytes);
    putFrameHeader(this.#out, at, 0, frameType.settings, flag.ack, 0);
    this.#hasPeerSettings = true;
    this.#sendQueuedData();
    this.#owner.onCapacityChanged();
  }

  #applySetting(name: number, value: number): void {
    if (name === setting.initialWindowSize) {
      if (value > maxWindowBytes) throw new Http2Error(errorCode.flowControlError, "a window above 2^31 - 1");
      const windowDelta = value - this.#peerStreamWindow;
      this.#peerStreamWindow = value;
      for (const stream of this.#streams.list()) {
        stream.sendWindow += windowDelta;
        if (stream.sendWindow > maxWindowBytes)
          throw new Http2Error(errorCode.flowControlError, "a window above 2^31 - 1");
        if (stream.queuedBytes > 0 && stream.sendWindow > 0) this.#readyStreams.add(stream);
      }
    } else if (name === setting.maxFrameSize) {
      if (value < defaultFrameBytes || value >= 2 ** 24)
        throw new Http2Error(errorCode.protocolError, `SETTINGS_MAX_FRAME_SIZE of ${value}`);
      this.#peerMaxFrameBytes = Math.min(value, pooledBufferBytes - frameHeaderBytes);
    } else if (name === setting.headerTableSize) this.#needsTableSizeUpdate = true;
    else if (name === setting.maxConcurrentStreams) this.#peerMaxStreams = value;
    else if (name === setting.enablePush && (value > 1 || (value === 1 && !this.#isServer)))
      throw new Http2Error(errorCode.protocolError, `SETTINGS_ENABLE_PUSH of ${value}`);
  }

  #onGoaway(streamId: number, bytes: Uint8Array, from: number, to: number): void {
    if (streamId !== 0) throw new Http2Error(errorCode.protocolError, "GOAWAY on a stream");
    if (to - from < 8) throw new Http2Error(errorCode.frameSizeError, "GOAWAY too short");
    this.#countControlFrame();
    const lastProcessedId = readUint32(bytes, from) & maxStreamId;
    const code = readUint32(bytes, from + 4);
    const text = Buffer.prototype.latin1Slice.call(bytes, from + 8, Math.min(to, from + 208));
    this.#isGoingAway = true;
    if (!this.#isServer) {
      const unprocessed = this.#streams.list().filter(({ id }) => id > lastProcessedId);
      const reason = `the server sent GOAWAY (${errorName(code)}${text === "" ? "" : `: ${text}`})`;
      for (const stream of unprocessed) this.#abortStream(stream, errorCode.refusedStream, reason, false);
    }
    if (this.#isClosed) return;
    this.#owner.onCapacityChanged();
    this.#closeIfNoStreams();
  }
}

interface CachedBlock {
  readonly block: Uint8Array;
  readonly headers: HeaderList;
}

/** Throws if a stream's priority depends on the stream itself (RFC 7540, 5.3.1). */
function checkDependency(streamId: number, bytes: Uint8Array, at: number): void {
  if ((readUint32(bytes, at) & maxStreamId) === streamId)
    throw new Http2Error(errorCode.protocolError, `stream ${streamId} depends on itself`);
}

/**
 * Copies a range of bytes. `slice` is not used because on a Buffer it returns a view, which would retain the entire
 * chunk.
 */
function copyOf(bytes: Uint8Array, from: number, to: number): Uint8Array {
  return new Uint8Array(bytes.subarray(from, to));
}

function isEqual(cached: Uint8Array, bytes: Uint8Array, from: number, to: number): boolean {
  if (cached.length !== to - from) return false;
  for (let at = 0; at < cached.length; at++) if (cached[at] !== bytes[from + at]) return false;
  return true;
}
