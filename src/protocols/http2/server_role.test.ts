/**
 * Tests the server side of a connection with untrusted clients: stream states, malformed requests and resource limits.
 */
import { describe, expect, test } from "bun:test";
import { VirtualClock } from "../../sim/clock.ts";
import { connectionHighWaterBytes, discardMs, type Http2Options, type Http2Stream } from "./connection.ts";
import { errorCode, flag, frameType, readUint32, setting } from "./frames.ts";
import { encodeHeaderList } from "./hpack.ts";
import { connectedServer, frame, requestHeaders, settingsPayload, uint32 } from "./http2.test_support.ts";
import { readRequestHead } from "./request_head.ts";

const { data, headers, priority, rstStream, settings, windowUpdate } = frameType;
const { endStream, endHeaders } = flag;
const { protocolError, streamClosed, enhanceYourCalm } = errorCode;
const open = (id: number, flags = 0) => frame(headers, flags | endHeaders, id, requestHeaders);
const openWithLength = (id: number, length: number) =>
  frame(headers, endHeaders, id, Buffer.concat([requestHeaders, encodeHeaderList(["content-length", String(length)])]));
const body = (id: number, length: number, flags = 0) => frame(data, flags, id, Buffer.alloc(length));
const cancel = (id: number) => frame(rstStream, 0, id, uint32(errorCode.cancel));
const dependsOn = (id: number) => Buffer.concat([uint32(id), Uint8Array.of(16)]);

/** Creates a server that sends a response only when the test calls `respond`. */
function server(options: Partial<Http2Options> = {}, ...peerSettings: [number, number][]) {
  const connected = connectedServer(options, ...peerSettings);
  connected.owner.shouldEcho = false;
  const latestStream = (): Http2Stream => {
    const stream = connected.owner.streams.at(-1);
    if (stream === undefined) throw new Error("no stream was opened");
    return stream;
  };
  const respond = () => {
    connected.connection.respond(latestStream(), encodeHeaderList([":status", "413"]), Buffer.from("too large"));
    connected.ticks.run();
  };
  return { ...connected, latestStream, respond };
}

test.each<[string, number, Uint8Array[]]>([
  ["PRIORITY on stream 0", protocolError, [frame(priority, 0, 0, dependsOn(1))]],
  ["PRIORITY of 4 bytes", errorCode.frameSizeError, [frame(priority, 0, 1, uint32(0))]],
  ["PRIORITY that depends on itself", protocolError, [frame(priority, 0, 1, dependsOn(2 ** 31 + 1))]],
  [
    "HEADERS that depend on themselves",
    protocolError,
    [frame(headers, endHeaders | flag.priority, 1, Buffer.concat([dependsOn(1), requestHeaders]))],
  ],
  ["a stream ID below the previous one", protocolError, [open(5), open(3)]],
  ["HEADERS after the client's RST_STREAM", streamClosed, [open(1), cancel(1), open(1)]],
  [
    "SETTINGS with thousands of entries",
    enhanceYourCalm,
    [frame(settings, 0, 0, Buffer.concat(new Array(2000).fill(settingsPayload([setting.initialWindowSize, 1]))))],
  ],
])("%s is a connection error", (_, code, frames) => {
  const { wire, receive } = server();
  receive(...frames);
  expect(wire.goawayCode).toBe(code);
});

describe("closed streams", () => {
  test("DATA on a stream closed by the client causes a single STREAM_CLOSED reset", () => {
    const { wire, receive, respond } = server();
    receive(open(1), cancel(1), open(3, endStream));
    respond();
    receive(body(1, 1), body(1, 1), body(3, 1));
    expect(wire.framesOfType(rstStream).map(({ streamId, payload }) => [streamId, readUint32(payload, 0)])).toEqual([
      [1, streamClosed],
      [3, streamClosed],
    ]);
    expect(wire.goawayCode).toBeUndefined();
  });

  test("a completed stream cannot be opened again", () => {
    const { wire, receive, respond, owner } = server();
    receive(open(1, endStream));
    respond();
    receive(open(1, endStream));
    expect([wire.goawayCode, owner.streams.length]).toEqual([streamClosed, 1]);
  });

  test("after the server resets a stream, frames still in flight are ignored, even after many resets", () => {
    const { wire, receive, connection, latestStream } = server();
    for (let id = 1; id < 1000; id += 2) {
      receive(open(id));
      connection.reset(latestStream(), errorCode.internalError);
    }
    for (let id = 1; id < 1000; id += 2) receive(body(id, 1), frame(headers, endHeaders | endStream, id));
    expect([wire.goawayCode, wire.framesOfType(rstStream).length]).toEqual([undefined, 500]);
  });
});

describe("malformed requests", () => {
  const trailers = (flags: number, ...list: string[]) => frame(headers, endHeaders | flags, 1, encodeHeaderList(list));
  const oversized = new Array<string[]>(600).fill(["accept", ""]).flat();
  test.each<[string, Uint8Array[]]>([
    ["trailers without END_STREAM", [open(1), trailers(0, "x", "y")]],
    ["a pseudo-header in trailers", [open(1), trailers(endStream, "x", "y", ":path", "/")]],
    ["oversized trailers", [open(1), trailers(endStream, ...oversized)]],
    ["a body longer than Content-Length", [openWithLength(1, 3), body(1, 4)]],
    ["a body shorter than Content-Length", [openWithLength(1, 3), body(1, 2, endStream)]],
    ["trailers before the body is complete", [openWithLength(1, 3), trailers(endStream, "x", "y")]],
  ])("%s: the stream is reset before the request handler sees the frame", (_, frames) => {
    const { wire, receive, owner } = server();
    receive(...frames);
    expect(wire.resets()).toEqual(new Map([[1, protocolError]]));
    expect(owner.events.slice(1)).toEqual([`1 closed ${protocolError} true`]);
    expect(wire.goawayCode).toBeUndefined();
  });

  const valid = [":method", "GET", ":scheme", "https", ":path", "/"];
  test.each<[string, string[]]>([
    ["no :scheme", [":method", "GET", ":path", "/"]],
    ["an empty :path", valid.with(5, "")],
    ["an empty :method", valid.with(1, "")],
    ["TE other than trailers", [...valid, "te", "trailers, deflate"]],
  ])("%s: the request head is rejected", (_, list) => {
    expect(readRequestHead([...valid, "te", "trailers"])).toMatchObject({ method: "GET", path: "/" });
    expect(readRequestHead(list)).toBeUndefined();
  });
});

describe("when the response ends before the upload", () => {
  function earlyResponse(options: Partial<Http2Options> = {}) {
    const clock = new VirtualClock();
    const early = server({
      clock,
      usesManualFlowControl: true,
      streamWindowBytes: 65_535,
      connectionWindowBytes: 65_535,
      ...options,
    });
    early.receive(open(1), body(1, 16_000), body(1, 16_000), body(1, 16_000), body(1, 16_000));
    early.respond();
    return { ...early, clock };
  }

  test("the rest of the upload is discarded without resetting the stream", async () => {
    const { wire, receive, owner, connection, clock, ticks, latestStream } = earlyResponse();
    expect(latestStream().isClosed).toBe(true);
    const eventCount = owner.events.length;
    for (let count = 0; count < 100; count++) receive(body(1, 16_000));
    expect(connection.bufferedBytes).toBe(0);
    receive(body(1, 0, endStream));
    expect(connection.streamCount).toBe(0);
    await clock.advance(discardMs);
    ticks.run();
    expect([wire.resets().size, wire.goawayCode, owner.events.length]).toEqual([0, undefined, eventCount]);
  });

  test("the flow-control windows are opened fully for the rest of the upload", () => {
    const { wire } = earlyResponse({ connectionWindowBytes: 1 << 20 });
    const last = wire.frames.slice(-3);
    expect(last.map(({ type, streamId }) => [type, streamId])).toEqual([
      [data, 1],
      [windowUpdate, 1],
      [windowUpdate, 0],
    ]);
    expect(last.slice(1).map(({ payload }) => readUint32(payload, 0))).toEqual([(1 << 20) - (65_535 - 64_000), 64_000]);
  });

  test("an endless upload is reset after a timeout", async () => {
    const { wire, receive, connection, clock } = earlyResponse();
    await clock.advance(discardMs - 1);
    receive(body(1, 1));
    expect(wire.resets().size).toBe(0);
    await clock.advance(1);
    receive(body(1, 1));
    expect(wire.resets()).toEqual(new Map([[1, errorCode.noError]]));
    expect(connection.streamCount).toBe(0);
  });

  test("the upload still counts as an open stream for the stream limit and for shutdown", () => {
    const { wire, receive, connection } = earlyResponse({ maxStreams: 1 });
    receive(open(3));
    expect(wire.resets()).toEqual(new Map([[3, errorCode.refusedStream]]));
    connection.closeGracefully("shutdown");
    expect(wire.isEnded).toBe(false);
    receive(cancel(1));
    expect(wire.isEnded).toBe(true);
  });
});

describe("floods", () => {
  test.each<[string, (id: number) => Uint8Array[]]>([
    ["WINDOW_UPDATE by 0", (id) => [open(id), frame(windowUpdate, 0, id, uint32(0))]],
    ["a window overflow", (id) => [open(id), frame(windowUpdate, 0, id, uint32(2 ** 31 - 1))]],
    ["DATA after END_STREAM", (id) => [open(id, endStream), body(id, 1)]],
    ["HEADERS after END_STREAM", (id) => [open(id, endStream), open(id)]],
    ["a wrong Content-Length", (id) => [openWithLength(id, 1), body(id, 2)]],
  ])("resets provoked by %s count against the reset rate limit", (_, frames) => {
    const { wire, receive, owner } = server({ maxStreams: 100 });
    for (let id = 1; id < 2000; id += 2) receive(...frames(id));
    expect([wire.goawayCode, owner.streams.length]).toEqual([enhanceYourCalm, 101]);
  });

  test("resets of malformed requests count against the reset rate limit", () => {
    const { wire, receive, connection, latestStream } = server({ maxStreams: 100 });
    for (let id = 1; id < 2000; id += 2) {
      receive(open(id));
      connection.reset(latestStream(), protocolError);
    }
    expect(wire.goawayCode).toBe(enhanceYourCalm);
  });

  test.each<[string, (count: number) => Uint8Array]>([
    ["DATA frames of padding only", () => frame(data, flag.padded, 1, Uint8Array.of(0))],
    ["requests after GOAWAY", (count) => open(2 * count + 3)],
  ])("a flood of %s closes the connection", (_, next) => {
    const { wire, receive, connection } = server();
    receive(open(1));
    connection.closeGracefully("shutdown");
    for (let count = 0; count < 5000; count++) receive(next(count));
    expect(wire.goawayCode).toBe(enhanceYourCalm);
  });
});

describe("memory", () => {
  test("streams blocked by flow control share one buffer budget", () => {
    const { receive, connection, owner, latestStream } = server({}, [setting.initialWindowSize, 0]);
    const piece = new Uint8Array(16_384);
    for (let id = 1; id < 256; id += 2) {
      receive(open(id, endStream));
      while (!latestStream().isBackpressured) connection.send(latestStream(), piece);
    }
    expect(connection.bufferedBytes).toBeGreaterThan(connectionHighWaterBytes);
    expect(connection.bufferedBytes).toBeLessThanOrEqual(connectionHighWaterBytes + 128 * piece.length);
    // Stalled streams do not block a stream that the client is reading.
    receive(frame(windowUpdate, 0, 255, uint32(piece.length)));
    expect(owner.events.at(-1)).toBe("255 writable");
    receive(frame(windowUpdate, 0, 0, uint32(2 ** 30)));
    receive(frame(settings, 0, 0, settingsPayload([setting.initialWindowSize, 2 ** 20])));
    expect(owner.events.filter((line) => line.endsWith("writable"))).toHaveLength(128);
    expect(connection.bufferedBytes).toBe(0);
  });

  test("small unread DATA frames do not retain their large network chunks", () => {
    const { receive, latestStream } = server({ usesManualFlowControl: true });
    receive(open(1));
    let retained = 0;
    latestStream().owner = {
      ...latestStream().owner,
      data: (bytes) => {
        retained += bytes.length;
      },
    };
    for (let count = 0; count < 200; count++)
      receive(Buffer.concat([body(1, 300), frame(0xfe, 0, 0, Buffer.alloc(16_000))]));
    expect(retained).toBeLessThan(2 * 200 * 300);
  });
});
