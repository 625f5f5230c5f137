import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import {
  type ByteDuplex,
  defaultHeaderListBytes,
  Http2Connection,
  type Http2ConnectionOwner,
  type Http2Stream,
} from "./connection.ts";
import { errorCode, flag, frameType, preface, readUint32, setting } from "./frames.ts";
import { encodeHeaders } from "./hpack.ts";
import {
  connectedServer,
  EchoOwner,
  FakeTransport,
  frame,
  headersOf,
  rawServer,
  requestHeaders,
  settingsPayload,
  TickQueue,
  uint32,
  withGrpcPrefix,
} from "./http2.test_support.ts";

const { data, headers, priority, rstStream, settings, pushPromise, ping, goaway, windowUpdate, continuation } =
  frameType;
const { endStream, endHeaders, padded } = flag;
const headersFrame = (id: number, flags = 0) => frame(headers, flags | endHeaders, id, requestHeaders);

test("a server sends its SETTINGS, and acknowledges the client's SETTINGS and PING", () => {
  const { wire, receive } = rawServer({ maxStreams: 7 });
  receive(preface, frame(settings, 0, 0), frame(ping, 0, 0, Buffer.from("12345678")));
  expect(wire.frames.map(({ type, flags }) => [type, flags])).toEqual([
    [settings, 0],
    [windowUpdate, 0],
    [settings, flag.ack],
    [ping, flag.ack],
  ]);
  expect(wire.frames[3]?.payload.toString()).toBe("12345678");
  const values = new Map<number, number>();
  const payload = wire.frames[0]?.payload ?? Buffer.alloc(0);
  for (let at = 0; at < payload.length; at += 6) values.set(payload.readUInt16BE(at), payload.readUInt32BE(at + 2));
  expect(values.get(setting.maxConcurrentStreams)).toBe(7);
  expect(values.get(setting.maxHeaderListSize)).toBe(defaultHeaderListBytes);
});

test("the output of one event-loop tick is sent in one write", () => {
  const { wire, receive, connection, ticks } = connectedServer();
  const before = wire.writes;
  receive(
    Buffer.concat(
      Array.from({ length: 50 }, (_, at) =>
        Buffer.concat([headersFrame(at * 2 + 1), frame(data, endStream, at * 2 + 1, Buffer.from("x"))]),
      ),
    ),
  );
  expect(wire.framesOfType(data)).toHaveLength(50);
  expect(wire.writes).toBe(before + 1);
  connection.ping();
  connection.ping();
  ticks.run();
  expect(wire.writes).toBe(before + 2);
});

test("a server responds to a complete request with data and trailers", () => {
  const { wire, receive, owner, connection } = connectedServer();
  receive(headersFrame(1), frame(data, 0, 1, Buffer.from("ab")), frame(data, endStream, 1));
  // Each event starts with the stream ID. "opened" is followed by the number of headers, and "data" by the number of
  // bytes.
  expect(owner.events).toEqual(["1 opened 6", "1 data 2", "1 data 0 end"]);
  expect(wire.framesOfType(data)[0]?.payload.toString()).toBe("ab");
  expect(wire.framesOfType(headers).map(headersOf)).toEqual([["grpc-status: 0"]]);
  expect(wire.framesOfType(headers)[0]?.flags).toBe(endStream | endHeaders);
  expect(connection.streamCount).toBe(0);
  expect(wire.resets().size).toBe(0);
});

test("a server resets the stream with NO_ERROR if the response ends before the request", () => {
  const { wire, receive, owner, connection } = connectedServer();
  receive(headersFrame(1));
  const [stream] = owner.streams;
  if (stream) connection.respondUnary(stream, requestHeaders, Buffer.from("x"), encodeHeaders([["grpc-status", "0"]]));
  receive(
    frame(data, 0, 1, Buffer.from("late")),
    frame(windowUpdate, 0, 1, uint32(5)),
    frame(rstStream, 0, 1, uint32(8)),
  );
  expect(wire.resets()).toEqual(new Map([[1, errorCode.noError]]));
  expect(owner.events).toEqual(["1 opened 6"]);
  expect(wire.goawayCode).toBeUndefined();
});

test("padding and priorities are ignored", () => {
  const { receive, owner, wire } = connectedServer();
  const padding = Buffer.alloc(4);
  const dependency = Buffer.alloc(5);
  receive(
    frame(
      headers,
      endHeaders | padded | flag.priority,
      1,
      Buffer.concat([Uint8Array.of(4), dependency, requestHeaders, padding]),
    ),
    frame(priority, 0, 9, dependency),
    frame(data, padded | endStream, 1, Buffer.concat([Uint8Array.of(4), Buffer.from("abc"), padding])),
    frame(0xfe, 0xff, 77, Buffer.from("unknown")),
  );
  expect(owner.events).toEqual(["1 opened 6", "1 data 3 end"]);
  expect(wire.goawayCode).toBeUndefined();
});

test("a repeated header block is decoded again if the dynamic table has changed", () => {
  const { receive, owner } = connectedServer();
  const insertEntry = (letter: string) =>
    Buffer.concat([Uint8Array.of(0x40, 1), Buffer.from(letter), Uint8Array.of(0)]);
  const newestEntryReference = Uint8Array.of(0xbe);
  const blocks = [
    insertEntry("a"),
    newestEntryReference,
    newestEntryReference,
    insertEntry("b"),
    newestEntryReference,
    insertEntry("b"),
    Uint8Array.of(0xc0),
    insertEntry("c"),
    newestEntryReference,
  ];
  receive(...blocks.map((block, at) => frame(headers, endHeaders, at * 2 + 1, block)));
  expect(owner.headers.map(([name]) => name)).toEqual(["a", "a", "a", "b", "b", "b", "a", "c", "c"]);
  // While the table is unchanged, the same block yields the same list object.
  expect(owner.headers[2]).toBe(owner.headers[1]);
});

test("a header block may span CONTINUATION frames", () => {
  const { receive, owner } = connectedServer();
  receive(
    frame(headers, endStream, 1, requestHeaders.subarray(0, 10)),
    frame(continuation, 0, 1, requestHeaders.subarray(10, 11)),
    frame(continuation, endHeaders, 1, requestHeaders.subarray(11)),
  );
  expect(owner.events).toEqual(["1 opened 6 end"]);
});

describe("a connection error causes GOAWAY", () => {
  const { protocolError, frameSizeError, flowControlError, compressionError } = errorCode;
  test.each<[string, number, Uint8Array[]]>([
    ["DATA on an idle stream", protocolError, [frame(data, 0, 5, Buffer.from("x"))]],
    ["DATA on stream 0", protocolError, [frame(data, 0, 0, Buffer.from("x"))]],
    ["DATA on a server-initiated stream", protocolError, [frame(data, 0, 2, Buffer.from("x"))]],
    ["more padding than payload", protocolError, [headersFrame(1), frame(data, padded, 1, Uint8Array.of(3, 0, 0))]],
    ["a padded frame without a pad length", protocolError, [headersFrame(1), frame(data, padded, 1)]],
    ["HEADERS on stream 0", protocolError, [headersFrame(0)]],
    ["HEADERS on an even stream", protocolError, [headersFrame(2)]],
    [
      "HEADERS with truncated priority fields",
      frameSizeError,
      [frame(headers, endHeaders | flag.priority, 1, Buffer.alloc(4))],
    ],
    ["a broken header block", compressionError, [frame(headers, endHeaders, 1, Uint8Array.of(0x80))]],
    [
      "a frame within a header block",
      protocolError,
      [frame(headers, 0, 1, requestHeaders), frame(ping, 0, 0, Buffer.alloc(8))],
    ],
    [
      "CONTINUATION on a different stream",
      protocolError,
      [frame(headers, 0, 1, requestHeaders), frame(continuation, 0, 3)],
    ],
    ["CONTINUATION without HEADERS", protocolError, [frame(continuation, endHeaders, 1, requestHeaders)]],
    ["RST_STREAM on an idle stream", protocolError, [frame(rstStream, 0, 1, uint32(8))]],
    ["RST_STREAM with the wrong length", frameSizeError, [headersFrame(1), frame(rstStream, 0, 1, Buffer.alloc(5))]],
    ["SETTINGS on a stream", protocolError, [frame(settings, 0, 1)]],
    ["SETTINGS with the wrong length", frameSizeError, [frame(settings, 0, 0, Buffer.alloc(5))]],
    ["a SETTINGS ACK with a payload", frameSizeError, [frame(settings, flag.ack, 0, settingsPayload([3, 1]))]],
    [
      "a window above 2^31 - 1",
      flowControlError,
      [frame(settings, 0, 0, settingsPayload([setting.initialWindowSize, 2 ** 31]))],
    ],
    [
      "a MAX_FRAME_SIZE below the minimum",
      protocolError,
      [frame(settings, 0, 0, settingsPayload([setting.maxFrameSize, 16383]))],
    ],
    [
      "a MAX_FRAME_SIZE above the maximum",
      protocolError,
      [frame(settings, 0, 0, settingsPayload([setting.maxFrameSize, 2 ** 24]))],
    ],
    ["ENABLE_PUSH of 2", protocolError, [frame(settings, 0, 0, settingsPayload([setting.enablePush, 2]))]],
    ["PING on a stream", protocolError, [frame(ping, 0, 1, Buffer.alloc(8))]],
    ["PING with the wrong length", frameSizeError, [frame(ping, 0, 0, Buffer.alloc(7))]],
    ["GOAWAY on a stream", protocolError, [frame(goaway, 0, 1, Buffer.alloc(8))]],
    ["GOAWAY too short", frameSizeError, [frame(goaway, 0, 0, Buffer.alloc(7))]],
    ["PUSH_PROMISE", protocolError, [headersFrame(1), frame(pushPromise, endHeaders, 1, Buffer.alloc(4))]],
    ["WINDOW_UPDATE with the wrong length", frameSizeError, [frame(windowUpdate, 0, 0, Buffer.alloc(3))]],
    ["WINDOW_UPDATE by 0", protocolError, [frame(windowUpdate, 0, 0, uint32(0))]],
    ["WINDOW_UPDATE on an idle stream", protocolError, [frame(windowUpdate, 0, 1, uint32(1))]],
    ["a connection's window above 2^31 - 1", flowControlError, [frame(windowUpdate, 0, 0, uint32(2 ** 31 - 1))]],
    ["a frame larger than allowed", frameSizeError, [frame(data, 0, 1, Buffer.alloc(16_385))]],
  ])("%s", (_, code, frames) => {
    const { wire, receive, owner, connection } = connectedServer();
    receive(...frames);
    expect(wire.goawayCode).toBe(code);
    expect(wire.isEnded).toBe(true);
    expect(connection.isClosed).toBe(true);
    expect(owner.closeReasons).toHaveLength(1);
    expect(owner.closeReasons[0]).toStartWith("fault: ");
    // A "closed" event has the form "STREAM_ID closed ERROR_CODE MAY_BE_PROCESSED".
    for (const { id } of owner.streams) expect(owner.events.at(-1)).toBe(`${id} closed ${code} true`);
    // Later frames are ignored, and nothing more is sent.
    const written = wire.bytesWritten;
    receive(headersFrame(99));
    expect(wire.bytesWritten).toBe(written);
  });

  test("an invalid preface, or a first frame other than SETTINGS", () => {
    const http1 = rawServer();
    http1.receive(Buffer.from("GET / HTTP/1.1\r\n\r\n"));
    expect(http1.wire.goawayCode).toBe(protocolError);
    const withoutSettings = rawServer();
    withoutSettings.receive(preface, headersFrame(1));
    expect(withoutSettings.wire.goawayCode).toBe(protocolError);
  });
});

describe("a stream error resets only that stream", () => {
  test.each<[string, number, Uint8Array[]]>([
    ["DATA after END_STREAM", errorCode.streamClosed, [frame(data, endStream, 1), frame(data, 0, 1, Buffer.from("x"))]],
    ["HEADERS after END_STREAM", errorCode.streamClosed, [frame(data, endStream, 1), headersFrame(1)]],
    ["WINDOW_UPDATE by 0", errorCode.protocolError, [frame(windowUpdate, 0, 1, uint32(0))]],
    ["a window above 2^31 - 1", errorCode.flowControlError, [frame(windowUpdate, 0, 1, uint32(2 ** 31 - 1))]],
  ])("%s", (_, code, frames) => {
    const server = connectedServer();
    server.owner.shouldEcho = false;
    server.receive(headersFrame(1), ...frames);
    expect(server.wire.resets()).toEqual(new Map([[1, code]]));
    expect(server.owner.events.at(-1)).toBe(`1 closed ${code} true`);
    server.owner.shouldEcho = true;
    server.receive(headersFrame(3), frame(data, endStream, 3, Buffer.from("x")));
    expect(server.wire.framesOfType(data)).toHaveLength(1);
    expect(server.wire.goawayCode).toBeUndefined();
  });
});

describe("abusive peers are limited", () => {
  const empty = new Uint8Array();
  const completeRequest = (id: number) => headersFrame(id, endStream);
  test.each<[string, (at: number) => Uint8Array[]]>([
    ["PING", () => [frame(ping, 0, 0, Buffer.alloc(8))]],
    ["SETTINGS", () => [frame(settings, 0, 0)]],
    ["empty DATA", () => [frame(data, 0, 1)]],
    ["WINDOW_UPDATE", () => [frame(windowUpdate, 0, 0, uint32(1))]],
    ["PRIORITY", () => [frame(priority, 0, 1, Buffer.alloc(5))]],
    ["frames of an unknown type", () => [frame(99, 0, 0)]],
    ["GOAWAY", () => [frame(goaway, 0, 0, Buffer.alloc(8))]],
    [
      "DATA on a closed stream",
      (at) => (at === 0 ? [frame(rstStream, 0, 1, uint32(8))] : [frame(data, 0, 1, Buffer.from("x"))]),
    ],
    ["cancelled requests", (at) => [completeRequest(at * 2 + 3), frame(rstStream, 0, at * 2 + 3, uint32(8))]],
  ])("a flood of %s", (_, frames) => {
    const { wire, receive, owner, time } = connectedServer();
    owner.shouldEcho = false;
    receive(headersFrame(1));
    let sent = 0;
    for (; sent < 10_000 && wire.goawayCode === undefined; sent++) receive(...frames(sent));
    expect(wire.goawayCode).toBe(errorCode.enhanceYourCalm);
    expect(sent).toBeGreaterThan(1000);
    expect(sent).toBeLessThan(6000);
    expect(time.now).toBe(0);
  });

  test("PINGs and cancelled requests are allowed at a low rate", () => {
    const { wire, receive, time } = connectedServer();
    for (let sent = 0; sent < 10_000; sent++) {
      time.now += 5;
      receive(frame(ping, 0, 0, Buffer.alloc(8)));
      receive(completeRequest(sent * 2 + 1), frame(rstStream, 0, sent * 2 + 1, uint32(8)));
    }
    expect(wire.goawayCode).toBeUndefined();
  });

  test("a header block with too many bytes or frames closes the connection", () => {
    const manyFramesServer = connectedServer();
    manyFramesServer.receive(
      frame(headers, 0, 1, requestHeaders),
      ...Array.from({ length: 40 }, () => frame(continuation, 0, 1, empty)),
    );
    expect(manyFramesServer.wire.goawayCode).toBe(errorCode.enhanceYourCalm);
    const manyBytesServer = connectedServer();
    manyBytesServer.receive(
      frame(headers, 0, 1, requestHeaders),
      frame(continuation, 0, 1, Buffer.alloc(defaultHeaderListBytes)),
    );
    expect(manyBytesServer.wire.goawayCode).toBe(errorCode.enhanceYourCalm);
  });

  test("headers are discarded if their decoded size exceeds the limit", () => {
    const { receive, owner, wire } = connectedServer();
    // One 4000-byte table entry, then many one-byte references to it.
    const bomb = Buffer.concat([
      Uint8Array.of(0x40, 1),
      Buffer.from("a"),
      Uint8Array.of(0x7f, 0xa1, 0x1e),
      Buffer.alloc(4000, "b"),
      Buffer.alloc(10_000, 0xbe),
    ]);
    receive(frame(headers, endHeaders | endStream, 1, bomb));
    expect(owner.events[0]).toBe("1 opened 0 end");
    receive(headersFrame(3));
    expect(owner.events.at(-1)).toBe("3 opened 6");
    expect(wire.goawayCode).toBeUndefined();
  });

  test("streams above the limit are refused, and a reset stream counts towards the limit until its handler finishes", () => {
    const { receive, owner, wire, connection } = connectedServer({ maxStreams: 2 });
    receive(headersFrame(1), headersFrame(3), headersFrame(5));
    expect(wire.resets()).toEqual(new Map([[5, errorCode.refusedStream]]));
    receive(frame(rstStream, 0, 1, uint32(8)));
    connection.lingeringStreams++;
    receive(headersFrame(7));
    expect(wire.resets().get(7)).toBe(errorCode.refusedStream);
    connection.lingeringStreams--;
    receive(headersFrame(9));
    expect(owner.streams.map(({ id }) => id)).toEqual([1, 3, 9]);
  });

  test("the server stops reading from a peer that does not read", () => {
    const { receive, wire, connection } = connectedServer({}, [setting.initialWindowSize, 2 ** 31 - 1]);
    receive(frame(windowUpdate, 0, 0, uint32(2 ** 30)));
    wire.isSendBufferStalled = true;
    const part = Buffer.alloc(16_384);
    for (let id = 1; id < 200; id += 2)
      receive(headersFrame(id), frame(data, 0, id, part), frame(data, endStream, id, part));
    // The server has 3 MB to echo, but stops writing DATA once the transport has buffered 512 KB. It stops reading only
    // at a higher threshold of 1 MB.
    expect(wire.bufferedAmount).toBeGreaterThan(500_000);
    expect(wire.bufferedAmount).toBeLessThan(600_000);
    expect(wire.isPaused).toBe(false);
    wire.bufferedAmount = 1 << 20;
    receive(frame(ping, 0, 0, Buffer.alloc(8)));
    expect(wire.isPaused).toBe(true);
    wire.bufferedAmount = 0;
    wire.isSendBufferStalled = false;
    connection.drained();
    receive();
    expect(wire.isPaused).toBe(false);
    expect(wire.framesOfType(headers)).toHaveLength(100);
  });
});

describe("flow control", () => {
  test("never sends more than the stream and connection windows allow", () => {
    const { receive, wire, owner } = connectedServer({}, [setting.initialWindowSize, 10]);
    owner.shouldEcho = false;
    receive(headersFrame(1));
    const [stream] = owner.streams;
    const connection = owner.connection;
    if (!stream || !connection) throw new Error("no stream");
    connection.sendMessage(stream, Buffer.from("abcdefghijklmno"));
    connection.finish(stream, encodeHeaders([["grpc-status", "0"]]));
    const sizes = () => wire.framesOfType(data).map(({ payload }) => payload.length);
    receive();
    expect(sizes()).toEqual([10]);
    receive(frame(windowUpdate, 0, 1, uint32(3)));
    expect(sizes()).toEqual([10, 3]);
    // A smaller initial window makes the remaining window negative (RFC 9113, 6.9.2).
    receive(
      frame(settings, 0, 0, settingsPayload([setting.initialWindowSize, 4])),
      frame(windowUpdate, 0, 1, uint32(6)),
    );
    expect(sizes()).toEqual([10, 3]);
    receive(frame(settings, 0, 0, settingsPayload([setting.initialWindowSize, 6])));
    expect(sizes()).toEqual([10, 3, 2]);
    expect(wire.framesOfType(headers)).toHaveLength(0);
    receive(frame(windowUpdate, 0, 1, uint32(100)));
    expect(sizes()).toEqual([10, 3, 2, 5]);
    const body = Buffer.concat(wire.framesOfType(data).map(({ payload }) => payload));
    expect(body.equals(withGrpcPrefix(Buffer.from("abcdefghijklmno")))).toBe(true);
    expect(wire.framesOfType(headers)).toHaveLength(1);
  });

  test("the connection's window is used to the last byte", () => {
    const { receive, wire, owner, connection } = connectedServer({}, [setting.initialWindowSize, 1 << 20]);
    owner.shouldEcho = false;
    receive(headersFrame(1), headersFrame(3));
    const [first, second] = owner.streams;
    if (!first || !second) throw new Error("no streams");
    for (const size of [16_384, 16_384, 16_384, 16_373]) connection.sendMessage(first, Buffer.alloc(size - 5));
    connection.sendMessage(second, Buffer.from("hello"));
    connection.sendMessage(first, Buffer.alloc(0));
    receive();
    expect(wire.framesOfType(data).map(({ payload }) => payload.length)).toEqual([16_384, 16_384, 16_384, 16_373, 10]);
    receive(frame(windowUpdate, 0, 0, uint32(4)));
    expect(
      wire
        .framesOfType(data)
        .slice(5)
        .map(({ streamId, payload }) => [streamId, payload.length]),
    ).toEqual([[1, 4]]);
  });

  test("data waiting for the transport is sent before newer data", () => {
    const { receive, wire, owner, connection } = connectedServer();
    owner.shouldEcho = false;
    receive(headersFrame(1), headersFrame(3));
    const [first, second] = owner.streams;
    if (!first || !second) throw new Error("no streams");
    wire.bufferedAmount = 600_000;
    connection.sendMessage(first, Buffer.from("first"));
    wire.bufferedAmount = 0;
    connection.sendMessage(second, Buffer.from("second"));
    receive();
    expect(wire.framesOfType(data).map(({ streamId }) => streamId)).toEqual([1, 3]);
  });

  test("blocked streams share the connection window round-robin", () => {
    const { receive, wire, owner, connection } = connectedServer({}, [setting.initialWindowSize, 1 << 20]);
    owner.shouldEcho = false;
    receive(headersFrame(1), headersFrame(3));
    for (const stream of owner.streams) connection.sendMessage(stream, Buffer.alloc(100_000));
    receive();
    const dataStreamIds = () => wire.framesOfType(data).map(({ streamId }) => streamId);
    expect(dataStreamIds()).toEqual([1, 1, 1, 1]);
    receive(frame(windowUpdate, 0, 0, uint32(1 << 20)));
    expect(new Set(dataStreamIds().slice(4, 6))).toEqual(new Set([1, 3]));
    expect(wire.framesOfType(data).reduce((sum, { payload }) => sum + payload.length, 0)).toBe(200_010);
  });

  test("a stream is reset if the peer exceeds its window", () => {
    const server = connectedServer({ streamWindowBytes: 1000 });
    server.owner.shouldEcho = false;
    server.receive(headersFrame(1), frame(data, 0, 1, Buffer.alloc(400)), frame(data, 0, 1, Buffer.alloc(600)));
    expect(
      server.wire
        .framesOfType(windowUpdate)
        .slice(1)
        .map(({ streamId, payload }) => [streamId, readUint32(payload, 0)]),
    ).toEqual([[1, 1000]]);
    server.receive(frame(data, 0, 1, Buffer.alloc(1001)));
    expect(server.wire.resets()).toEqual(new Map([[1, errorCode.flowControlError]]));
  });

  test("unread data keeps the windows closed until it is read or its stream ends", () => {
    const limits = { usesManualFlowControl: true, streamWindowBytes: 100_000, connectionWindowBytes: 100_000 };
    const { receive, wire, owner, connection, ticks } = connectedServer(limits);
    owner.shouldEcho = false;
    receive(headersFrame(1), headersFrame(3));
    const windowIncrements = (id: number) =>
      wire
        .framesOfType(windowUpdate)
        .reduce((sum, { streamId, payload }) => sum + (streamId === id ? readUint32(payload, 0) : 0), 0);
    const before = windowIncrements(0);
    for (let sent = 0; sent < 9; sent++) receive(frame(data, 0, 1, Buffer.alloc(10_000)));
    expect([windowIncrements(0) - before, windowIncrements(1)]).toEqual([0, 0]);
    const read = (index: number, bytes: number) => {
      const stream = owner.streams[index];
      if (stream) connection.markRead(stream, bytes);
      ticks.run();
      return stream;
    };
    const first = read(0, 60_000);
    expect([windowIncrements(0) - before, windowIncrements(1)]).toEqual([60_000, 60_000]);
    // Resetting a stream releases its unread bytes.
    if (first) connection.reset(first, errorCode.cancel);
    for (let sent = 0; sent < 3; sent++) receive(frame(data, 0, 3, Buffer.alloc(10_000)));
    read(1, 30_000);
    expect(windowIncrements(0) - before).toBe(120_000);
  });

  test("window updates are sent in large batches", () => {
    const { receive, wire, owner } = connectedServer({ connectionWindowBytes: 100_000 });
    owner.shouldEcho = false;
    receive(headersFrame(1));
    for (let sent = 0; sent < 100; sent++) receive(frame(data, 0, 1, Buffer.alloc(10_000)));
    const updates = wire.framesOfType(windowUpdate).filter(({ streamId }) => streamId === 0);
    expect(wire.goawayCode).toBeUndefined();
    expect(updates.length).toBeLessThan(25);
    expect(updates.reduce((sum, { payload }) => sum + readUint32(payload, 0), 0)).toBeGreaterThan(950_000);
  });
});

test("a smaller header table size is acknowledged once, before the next headers", () => {
  const { receive, wire } = connectedServer({}, [setting.headerTableSize, 0]);
  receive(headersFrame(1), frame(data, endStream, 1), headersFrame(3), frame(data, endStream, 3));
  expect(wire.framesOfType(headers).map(({ payload }) => payload[0] === 0x20)).toEqual([true, false]);
  expect(wire.framesOfType(headers).map(headersOf)).toEqual([["grpc-status: 0"], ["grpc-status: 0"]]);
});

test("headers larger than a frame are split into CONTINUATION frames", () => {
  const { receive, wire, owner, connection } = connectedServer({}, [setting.headerTableSize, 0]);
  owner.shouldEcho = false;
  receive(headersFrame(1));
  const [stream] = owner.streams;
  if (stream) connection.finish(stream, encodeHeaders([["grpc-message", "x".repeat(40_000)]]));
  receive();
  expect(wire.framesOfType(headers).map(({ flags }) => flags)).toEqual([endStream]);
  expect(wire.framesOfType(continuation).map(({ flags }) => flags)).toEqual([0, endHeaders]);
  const block = Buffer.concat(
    [...wire.framesOfType(headers), ...wire.framesOfType(continuation)].map(({ payload }) => payload),
  );
  expect(headersOf({ type: 1, flags: 0, streamId: 1, payload: block })).toEqual([
    `grpc-message: ${"x".repeat(40_000)}`,
  ]);
});

describe("shutdown", () => {
  test("after GOAWAY, a server finishes its open streams and ignores new ones", () => {
    const { receive, wire, owner, connection } = connectedServer();
    receive(headersFrame(1));
    connection.closeGracefully("over");
    receive(headersFrame(3), frame(data, endStream, 3, Buffer.from("x")));
    expect(wire.framesOfType(goaway).map(({ payload }) => readUint32(payload, 0))).toEqual([1]);
    expect(owner.events).toEqual(["1 opened 6"]);
    expect(wire.isEnded).toBe(false);
    receive(frame(data, endStream, 1, Buffer.from("y")));
    expect(wire.framesOfType(headers)).toHaveLength(1);
    expect(wire.isEnded).toBe(true);
    expect(owner.closeReasons).toEqual(["no stream is left"]);
  });

  test("when the transport closes, the streams are notified before the connection's owner", () => {
    const { receive, owner, connection } = connectedServer();
    receive(headersFrame(1), headersFrame(3));
    connection.lost("reset");
    connection.lost("again");
    expect(owner.events.slice(2)).toEqual(["1 closed 0 true", "3 closed 0 true"]);
    expect(owner.closeReasons).toEqual(["reset"]);
  });
});

test("an output buffer is not reused until the transport has released it", () => {
  const written: { readonly bytes: Uint8Array; readonly onReleased: (() => void) | undefined }[] = [];
  const { receive, wire, owner, connection } = connectedServer({}, [setting.initialWindowSize, 1 << 20]);
  wire.write = (bytes: Uint8Array, onReleased?: () => void) => void written.push({ bytes, onReleased });
  owner.shouldEcho = false;
  receive(frame(windowUpdate, 0, 0, uint32(1 << 20)), headersFrame(1));
  const [stream] = owner.streams;
  if (!stream) throw new Error("no stream");
  const payloadOf = (letter: string) => Buffer.alloc(60_000, letter);
  const sendAndGetWrite = (letter: string) => {
    connection.send(stream, payloadOf(letter));
    receive();
    const last = written.at(-1);
    if (!last) throw new Error("nothing was written");
    return last;
  };
  const first = sendAndGetWrite("a");
  const second = sendAndGetWrite("b");
  const containsPayload = ({ bytes }: typeof first, letter: string) =>
    Buffer.from(bytes).includes(payloadOf(letter).subarray(0, 9000));
  expect([containsPayload(first, "a"), containsPayload(second, "b")]).toEqual([true, true]);
  first.onReleased?.();
  // The released buffer is reused.
  expect(sendAndGetWrite("c").bytes.buffer).toBe(first.bytes.buffer);
  expect([containsPayload(first, "a"), containsPayload(first, "c"), containsPayload(second, "b")]).toEqual([
    false,
    true,
    true,
  ]);
});

/** Creates a connected client and server. `choose` decides how their bytes are split and interleaved. */
function connectedPair(
  options: { serverWindow: number; clientWindow: number; connectionWindow: number },
  choose: (upperBound: number) => number,
) {
  const ticks = new TickQueue();
  const queue = { toServer: [] as Uint8Array[], toClient: [] as Uint8Array[] };
  const duplex = (bytes: Uint8Array[]): ByteDuplex => ({
    write: (chunk) => void bytes.push(chunk),
    end: () => undefined,
    pause: () => undefined,
    resume: () => undefined,
    get bufferedAmount() {
      return bytes.reduce((sum, { length }) => sum + length, 0);
    },
  });
  const serverOwner = new EchoOwner();
  const common = { defer: ticks.defer, monotonicMs: () => 0, connectionWindowBytes: options.connectionWindow };
  const server = new Http2Connection(
    duplex(queue.toClient),
    { role: "server", ...common, streamWindowBytes: options.serverWindow },
    serverOwner,
  );
  const clientOwner: Http2ConnectionOwner = {
    onStreamOpened: () => {
      throw new Error("a server opens no streams");
    },
    onCapacityChanged: () => undefined,
    onClosed: (reason) => {
      throw new Error(`The client's connection ended: ${reason}`);
    },
  };
  const client = new Http2Connection(
    duplex(queue.toServer),
    { role: "client", ...common, streamWindowBytes: options.clientWindow },
    clientOwner,
  );
  /** Transfers bytes between the client and the server until both queues are empty. */
  const run = () => {
    for (let steps = 0; ; steps++) {
      ticks.run();
      const directions = [queue.toServer, queue.toClient].filter((bytes) => bytes.length > 0);
      const bytes = directions[choose(directions.length)];
      if (bytes === undefined) return;
      if (steps > 1_000_000) throw new Error("The transfer does not finish");
      const all = Buffer.concat(bytes.splice(0));
      const length = 1 + choose(all.length);
      if (length < all.length) bytes.push(all.subarray(length));
      const receiver = bytes === queue.toServer ? server : client;
      const sender = bytes === queue.toServer ? client : server;
      receiver.receive(Uint8Array.from(all.subarray(0, length)));
      sender.drained();
    }
  };
  return { server, client, serverOwner, run };
}

test("a client and a server interoperate with any windows and any split of the bytes", () => {
  const size = fc.oneof(fc.integer({ min: 0, max: 200 }), fc.integer({ min: 0, max: 60_000 }));
  const window = fc.oneof(fc.integer({ min: 1, max: 300 }), fc.constant(65_535), fc.constant(1 << 20));
  fc.assert(
    fc.property(
      fc.array(fc.array(size, { minLength: 1, maxLength: 3 }), { minLength: 1, maxLength: 6 }),
      fc.record({ serverWindow: window, clientWindow: window, connectionWindow: fc.constantFrom(65_535, 200_000) }),
      fc.integer({ min: 1, max: 2 ** 31 }),
      fc.boolean(),
      (streams, windows, seed, prefersLargeChunks) => {
        // Tiny windows cause tiny frames, so use small messages to keep the test fast.
        const isTiny = Math.min(windows.serverWindow, windows.clientWindow) < 1000;
        let state = seed;
        const choose = (upperBound: number) => {
          state = (Math.imul(state, 1_103_515_245) + 12_345) & 0x7fffffff;
          return Math.floor(
            (prefersLargeChunks ? 1 - (state / 2 ** 31) ** 4 : state / 2 ** 31) * upperBound * 0.999999,
          );
        };
        const { client, serverOwner, server, run } = connectedPair(windows, choose);
        serverOwner.connection = server;
        run();
        const results = streams.map((sizes) => {
          const result = {
            sent: 0,
            received: 0,
            hasStatus: false,
            stream: undefined as Http2Stream | undefined,
          };
          result.stream = client.open(
            {
              headers: (list, isEnd) => {
                result.hasStatus = isEnd && list[0] === "grpc-status";
              },
              data: (_, from, to) => {
                result.received += to - from;
              },
              closed: (_, reason) => {
                throw new Error(`A stream was closed: ${reason}`);
              },
              writable: () => undefined,
            },
            requestHeaders,
          );
          for (const size of sizes) {
            const message = new Uint8Array(isTiny ? size % 500 : size).fill(size);
            // The echo includes the gRPC prefix.
            result.sent += message.length + 5;
            client.sendMessage(result.stream, message);
          }
          client.finish(result.stream, "end");
          return result;
        });
        run();
        for (const { sent, received, hasStatus, stream } of results) {
          expect(received).toBe(sent);
          expect(hasStatus).toBe(true);
          expect(stream?.isClosed).toBe(true);
        }
        expect([client.streamCount, server.streamCount]).toEqual([0, 0]);
      },
    ),
    { numRuns: 60 },
  );
}, 120_000);

describe("a client", () => {
  function rawClient() {
    const wire = new FakeTransport(preface.length);
    const ticks = new TickQueue();
    const events: string[] = [];
    const connection = new Http2Connection(
      wire,
      { role: "client", defer: ticks.defer, monotonicMs: () => 0 },
      {
        onStreamOpened: () => {
          throw new Error("a server opens no streams");
        },
        onCapacityChanged: () =>
          void events.push(`changed ${connection.acceptsStreams} ${connection.hasStreamCapacity}`),
        onClosed: (reason) => void events.push(`ended ${reason}`),
      },
    );
    const start = (name: string) =>
      connection.request(
        {
          headers: (_, isEnd) => void events.push(`${name} headers${isEnd ? " end" : ""}`),
          data: (_, from, to) => void events.push(`${name} data ${to - from}`),
          closed: (code, _, mayBeProcessed) => void events.push(`${name} closed ${code} ${mayBeProcessed}`),
          writable: () => undefined,
        },
        requestHeaders,
        Buffer.from("request"),
      );
    const receive = (...frames: Uint8Array[]) => {
      for (const bytes of frames) connection.receive(bytes);
      ticks.run();
    };
    return { wire, connection, events, start, receive };
  }

  test("sends a request as two frames, and receives the response", () => {
    const { wire, events, start, receive, connection } = rawClient();
    start("a");
    receive(frame(settings, 0, 0, settingsPayload([setting.maxConcurrentStreams, 2])));
    expect(wire.frames.map(({ type }) => type)).toEqual([settings, windowUpdate, headers, data, settings]);
    start("b");
    expect(connection.hasStreamCapacity).toBe(false);
    receive(headersFrame(1), frame(data, 0, 1, withGrpcPrefix(Buffer.from("x"))), headersFrame(1, endStream));
    expect(events).toEqual(["changed true true", "a headers", "a data 6", "a headers end", "changed true true"]);
  });

  test("reports requests as unprocessed after REFUSED_STREAM or GOAWAY", () => {
    const { events, start, receive, wire } = rawClient();
    for (const name of ["a", "b", "c"]) start(name);
    receive(frame(settings, 0, 0), frame(rstStream, 0, 5, uint32(errorCode.refusedStream)));
    receive(frame(goaway, 0, 0, Buffer.concat([uint32(1, 0), Buffer.from("bye")])));
    expect(events.filter((line) => line.includes("closed"))).toEqual([
      `c closed ${errorCode.refusedStream} false`,
      `b closed ${errorCode.refusedStream} false`,
    ]);
    expect(events.at(-1)).toBe("changed false true");
    receive(headersFrame(1, endStream));
    expect(events.slice(-3)).toEqual(["a headers end", "changed false true", "ended no stream is left"]);
    expect(wire.isEnded).toBe(true);
  });

  test.each<[string, Uint8Array]>([
    ["a server-initiated stream", frame(headers, endHeaders, 2, requestHeaders)],
    ["HEADERS on an idle stream", frame(headers, endHeaders, 9, requestHeaders)],
    ["a push", frame(pushPromise, endHeaders, 1, Buffer.concat([uint32(2), requestHeaders]))],
    ["SETTINGS_ENABLE_PUSH of 1", frame(settings, 0, 0, settingsPayload([setting.enablePush, 1]))],
  ])("rejects %s", (_, bytes) => {
    const { start, receive, wire, events } = rawClient();
    start("a");
    receive(frame(settings, 0, 0), bytes);
    expect(wire.goawayCode).toBe(errorCode.protocolError);
    expect(events).toContain(`a closed ${errorCode.protocolError} true`);
  });
});

describe("arbitrary bytes", () => {
  const type = fc.integer({ min: 0, max: 11 });
  const anyFrame = fc
    .tuple(
      type,
      fc.integer({ min: 0, max: 255 }),
      fc.oneof(fc.integer({ min: 0, max: 9 }), fc.nat(2 ** 31 - 1)),
      fc.oneof(fc.uint8Array({ maxLength: 40 }), fc.constant(Uint8Array.from(requestHeaders))),
    )
    .map(([type, flags, id, payload]) => frame(type, flags, id, payload));
  const validFrame = fc.constantFrom(
    headersFrame(1),
    headersFrame(3),
    headersFrame(5, endStream),
    frame(data, 0, 1, withGrpcPrefix(Buffer.from("abc"))),
    frame(data, endStream, 3),
    frame(rstStream, 0, 1, uint32(8)),
    frame(windowUpdate, 0, 0, uint32(1000)),
  );

  test("never make a server throw or produce unbounded output", () => {
    fc.assert(
      fc.property(
        fc.array(fc.oneof(validFrame, anyFrame, fc.uint8Array({ maxLength: 30 })), { maxLength: 40 }),
        fc.integer({ min: 1, max: 100 }),
        (frames, chunkSize) => {
          const { wire, connection, ticks, owner } = connectedServer();
          const bytes = Buffer.concat(frames);
          for (let at = 0; at < bytes.length; at += chunkSize)
            connection.receive(Uint8Array.from(bytes.subarray(at, at + chunkSize)));
          ticks.run();
          expect(wire.bytesWritten).toBeLessThan(1000 + 4 * bytes.length + 40 * frames.length);
          expect(owner.closeReasons.length).toBe(connection.isClosed ? 1 : 0);
          for (const reason of owner.closeReasons) expect(reason).not.toContain("internal error:");
          connection.lost("the end");
          expect(connection.streamCount).toBe(0);
        },
      ),
      { numRuns: 500 },
    );
  });

  test("never make a client throw", () => {
    fc.assert(
      fc.property(fc.array(fc.oneof(validFrame, anyFrame), { maxLength: 40 }), (frames) => {
        const wire = new FakeTransport(preface.length);
        const ticks = new TickQueue();
        const closeReasons: string[] = [];
        const connection = new Http2Connection(
          wire,
          { role: "client", defer: ticks.defer, monotonicMs: () => 0 },
          {
            onStreamOpened: () => {
              throw new Error("a server opens no streams");
            },
            onCapacityChanged: () => undefined,
            onClosed: (reason) => void closeReasons.push(reason),
          },
        );
        const noopOwner = {
          headers: () => undefined,
          data: () => undefined,
          closed: () => undefined,
          writable: () => undefined,
        };
        for (let at = 0; at < 4; at++) connection.request(noopOwner, requestHeaders, Buffer.from("x"));
        connection.receive(frame(settings, 0, 0));
        for (const bytes of frames) connection.receive(bytes);
        ticks.run();
        for (const reason of closeReasons) expect(reason).not.toContain("internal error:");
        connection.lost("the end");
        expect(closeReasons).toHaveLength(1);
      }),
      { numRuns: 300 },
    );
  });
});
