/** In-memory HTTP/2 connections for tests. The test decides when each event-loop tick ends. */

import {
  type ByteDuplex,
  type HeaderList,
  Http2Connection,
  type Http2ConnectionOwner,
  type Http2Options,
  type Http2Stream,
  type StreamOwner,
} from "./connection.ts";
import { FrameReader, frameType, preface, readUint32 } from "./frames.ts";
import { encodeHeaders, HpackDecoder } from "./hpack.ts";

export function frame(type: number, flags: number, streamId: number, payload: Uint8Array = new Uint8Array()): Buffer {
  const bytes = Buffer.alloc(9 + payload.length);
  bytes.writeUIntBE(payload.length, 0, 3);
  bytes[3] = type;
  bytes[4] = flags;
  bytes.writeUInt32BE(streamId, 5);
  bytes.set(payload, 9);
  return bytes;
}

export function uint32(...values: number[]): Buffer {
  const bytes = Buffer.alloc(values.length * 4);
  for (const [at, value] of values.entries()) bytes.writeUInt32BE(value >>> 0, at * 4);
  return bytes;
}

export function settingsPayload(...settings: [name: number, value: number][]): Buffer {
  const bytes = Buffer.alloc(settings.length * 6);
  for (const [at, [name, value]] of settings.entries()) {
    bytes.writeUInt16BE(name, at * 6);
    bytes.writeUInt32BE(value, at * 6 + 2);
  }
  return bytes;
}

/** Adds gRPC's message prefix. */
export function withGrpcPrefix(message: Uint8Array): Buffer {
  return Buffer.concat([Uint8Array.of(0), uint32(message.length), message]);
}

export const requestHeaders = encodeHeaders([
  [":method", "POST"],
  [":scheme", "http"],
  [":path", "/t.T/Echo"],
  [":authority", "test"],
  ["content-type", "application/grpc"],
  ["te", "trailers"],
]);

export interface Frame {
  readonly type: number;
  readonly flags: number;
  readonly streamId: number;
  readonly payload: Buffer;
}

/** A fake transport that records the written frames. The test controls its buffering. */
export class FakeTransport implements ByteDuplex {
  readonly frames: Frame[] = [];
  writes = 0;
  bytesWritten = 0;
  bufferedAmount = 0;
  /** If true, written bytes stay in `bufferedAmount`. */
  isSendBufferStalled = false;
  isEnded = false;
  isPaused = false;
  readonly #reader = new FrameReader(1 << 20);
  #bytesToSkip: number;

  /** `skip` is the number of leading bytes that are not frames, such as the client's preface. */
  constructor(skip = 0) {
    this.#bytesToSkip = skip;
  }

  write(bytes: Uint8Array): void {
    this.writes++;
    this.bytesWritten += bytes.length;
    if (this.isSendBufferStalled) this.bufferedAmount += bytes.length;
    const skipped = Math.min(this.#bytesToSkip, bytes.length);
    this.#bytesToSkip -= skipped;
    this.#reader.read(bytes.subarray(skipped), {
      frame: (type, flags, streamId, chunk, from, to) => {
        this.frames.push({ type, flags, streamId, payload: Buffer.from(chunk.subarray(from, to)) });
        return true;
      },
    });
  }

  end(): void {
    this.isEnded = true;
  }

  pause(): void {
    this.isPaused = true;
  }

  resume(): void {
    this.isPaused = false;
  }

  framesOfType(type: number): Frame[] {
    return this.frames.filter((frame) => frame.type === type);
  }

  /** The error code of the last GOAWAY, if one was sent. */
  get goawayCode(): number | undefined {
    const [last] = this.framesOfType(frameType.goaway).slice(-1);
    return last === undefined ? undefined : readUint32(last.payload, 4);
  }

  resets(): Map<number, number> {
    return new Map(
      this.framesOfType(frameType.rstStream).map(({ streamId, payload }) => [streamId, readUint32(payload, 0)]),
    );
  }
}

/** Holds deferred callbacks until the test ends the tick. */
export class TickQueue {
  #callbacks: (() => void)[] = [];
  readonly defer = (callback: () => void): void => void this.#callbacks.push(callback);
  run(): void {
    while (this.#callbacks.length > 0) for (const callback of this.#callbacks.splice(0)) callback();
  }
}

/** Echoes each stream's data, and records all events. */
export class EchoOwner implements Http2ConnectionOwner {
  readonly streams: Http2Stream[] = [];
  /** The headers of each opened stream. */
  readonly headers: HeaderList[] = [];
  /** One line of text for each stream event. */
  readonly events: string[] = [];
  readonly closeReasons: string[] = [];
  shouldEcho = true;
  connection: Http2Connection | undefined;

  onStreamOpened(stream: Http2Stream, headers: HeaderList, isEnd: boolean): StreamOwner {
    this.streams.push(stream);
    this.headers.push(headers);
    this.events.push(`${stream.id} opened ${headers.length / 2}${isEnd ? " end" : ""}`);
    return {
      headers: (_headers, isEnd) => void this.events.push(`${stream.id} headers${isEnd ? " end" : ""}`),
      data: (bytes, from, to, isEnd) => {
        this.events.push(`${stream.id} data ${to - from}${isEnd ? " end" : ""}`);
        if (this.shouldEcho && to > from) this.connection?.send(stream, bytes.slice(from, to));
        if (this.shouldEcho && isEnd) this.connection?.finish(stream, encodeHeaders([["grpc-status", "0"]]));
      },
      closed: (code, _reason, mayBeProcessed) => void this.events.push(`${stream.id} closed ${code} ${mayBeProcessed}`),
      writable: () => void this.events.push(`${stream.id} writable`),
    };
  }

  onCapacityChanged(): void {}

  onClosed(reason: string, isFault: boolean): void {
    this.closeReasons.push(`${isFault ? "fault: " : ""}${reason}`);
  }
}

/** Creates a server connection. The test acts as the client by passing raw frames to `receive`. */
export function rawServer(options: Partial<Http2Options> = {}) {
  const wire = new FakeTransport();
  const owner = new EchoOwner();
  const ticks = new TickQueue();
  const time = { now: 0 };
  const connection = new Http2Connection(
    wire,
    { role: "server", defer: ticks.defer, monotonicMs: () => time.now, ...options },
    owner,
  );
  owner.connection = connection;
  const receive = (...frames: Uint8Array[]) => {
    for (const frame of frames) connection.receive(frame);
    ticks.run();
  };
  return { wire, owner, connection, receive, ticks, time };
}

/** Like `rawServer`, but the server has already received the client's preface and SETTINGS. */
export function connectedServer(options: Partial<Http2Options> = {}, ...settings: [number, number][]) {
  const server = rawServer(options);
  server.receive(
    preface,
    frame(frameType.settings, 0, 0, settingsPayload(...settings)),
    frame(frameType.settings, 1, 0),
  );
  return server;
}

/**
 * Decodes a frame's headers. A fresh decoder is enough, because the connection's encoder never uses the dynamic table.
 */
export function headersOf({ payload }: Frame): string[] {
  const headers: string[] = [];
  new HpackDecoder().decode(payload, 0, payload.length, {
    header: (name, value) => void headers.push(`${name}: ${value}`),
  });
  return headers;
}
