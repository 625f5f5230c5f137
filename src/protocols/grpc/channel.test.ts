import { afterEach, expect, test } from "bun:test";
import { createServer, type Server, type Socket } from "node:net";
import { createServer as createTlsServer } from "node:tls";
import { realClock } from "../../env/real/clock.ts";
import { until } from "../../env/real/real.test_support.ts";
import { silentLog } from "../../store/log.test_support.ts";
import { errorCode, frameType, preface, setting } from "../http2/frames.ts";
import { frame, settingsPayload, uint32, withGrpcPrefix } from "../http2/http2.test_support.ts";
import { openChannel } from "./channel.ts";
import { bytes, errorOfCall, startServer, type TestServer, testPki, text } from "./grpc.test_support.ts";
import { type GrpcChannel, type GrpcError, grpcCodes, type OpenChannelOptions } from "./grpc.ts";
import { okTrailers, responseHeaders } from "./status.ts";

const cleanups: (() => unknown)[] = [];
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

async function serve(...options: Parameters<typeof startServer>): Promise<TestServer> {
  const server = await startServer(...options);
  cleanups.push(() => server.close());
  return server;
}

function open(options: Pick<OpenChannelOptions, "endpoints"> & Partial<OpenChannelOptions>): GrpcChannel {
  const channel = openChannel({ log: silentLog, clock: realClock, ...options });
  cleanups.push(() => channel.close());
  return channel;
}

interface RawConnection {
  readonly socket: Socket;
  /** The bytes received from the client so far, including the HTTP/2 preface. */
  received: Buffer;
}

/** A raw TCP server that passes each connection to `accept`. */
async function rawServer(accept: (connection: RawConnection) => void, address = "127.0.0.1") {
  const connections: RawConnection[] = [];
  const server: Server = createServer((socket) => {
    const connection: RawConnection = { socket, received: Buffer.alloc(0) };
    connections.push(connection);
    socket.on("error", () => undefined);
    socket.on("data", (chunk: Buffer) => {
      connection.received = Buffer.concat([connection.received, chunk]);
    });
    accept(connection);
  });
  await new Promise<void>((resolve) => server.listen(0, address, resolve));
  cleanups.push(() => {
    server.close();
    for (const { socket } of connections) socket.destroy();
  });
  const bound = server.address();
  if (typeof bound !== "object" || bound === null) throw new Error("no port");
  return { port: bound.port, url: `http://127.0.0.1:${bound.port}`, connections };
}

const settingsFrame = frame(frameType.settings, 0, 0);
const { goaway, rstStream, headers, data } = frameType;
const responseFrames = (id: number, message: string) =>
  Buffer.concat([
    frame(headers, 4, id, responseHeaders),
    frame(data, 0, id, withGrpcPrefix(bytes(message))),
    frame(headers, 5, id, okTrailers),
  ]);
/** Whether the client has sent a HEADERS frame for stream `id`. */
const hasOpenedStream = ({ received }: RawConnection, id: number) =>
  received.includes(Buffer.concat([Uint8Array.of(1, 4), uint32(id)]));

test("endpoints are tried in order, and again after the connection is lost", async () => {
  const first = await serve();
  const second = await serve();
  const deadUrl = (await rawServer(({ socket }) => socket.destroy())).url;
  const channel = open({ endpoints: [deadUrl, first.url, second.url] });
  expect(text(await channel.unary("/t.T/Echo", bytes("a")))).toBe("a");
  const pendingCall = errorOfCall(channel.unary("/t.T/Hold", bytes("")));
  await until(() => first.pendingCalls.length === 1, "the call");
  await first.server.close(0);
  expect(await pendingCall).toMatchObject({ code: grpcCodes.unavailable, sent: true });
  expect(text(await channel.unary("/t.T/Echo", bytes("b")))).toBe("b");
  const secondPendingCall = errorOfCall(channel.unary("/t.T/Hold", bytes("")));
  await until(() => second.pendingCalls.length === 1, "the call to the second server");
  await second.server.close(0);
  await secondPendingCall;
  const error = await errorOfCall(channel.unary("/t.T/Echo", bytes("c")));
  expect(error).toMatchObject({ code: grpcCodes.unavailable, sent: false });
  for (const url of [deadUrl, first.url, second.url]) expect(error.message).toContain(url);
});

test("an IPv6 endpoint works, and invalid endpoints are rejected", async () => {
  const { server } = await serve({ listen: { address: "::1", port: 0 } });
  const channel = open({ endpoints: [`http://[::1]:${server.port}`] });
  expect(text(await channel.unary("/t.T/Echo", bytes("six")))).toBe("six");
  for (const endpoint of [
    "",
    "localhost:2379",
    "ftp://a:1",
    "http://a",
    "http://a:1/path",
    "http://u:p@a:1",
    "http://a:99999",
  ])
    expect(() => openChannel({ endpoints: [endpoint], log: silentLog, clock: realClock })).toThrow(
      "Cannot use the endpoint",
    );
  expect(() => openChannel({ endpoints: [], log: silentLog, clock: realClock })).toThrow("without an endpoint");
});

test("connecting to a silent server times out, and the calls are reported as not sent", async () => {
  const silent = await rawServer(() => undefined);
  const channel = open({ endpoints: [silent.url], connectTimeoutMs: 50 });
  expect(await errorOfCall(channel.unary("/t.T/Echo", bytes("")))).toMatchObject({
    code: grpcCodes.unavailable,
    sent: false,
  });
  // A call's own timeout also runs while it waits for a connection.
  const slowChannel = open({ endpoints: [silent.url], connectTimeoutMs: 5000 });
  expect(await errorOfCall(slowChannel.unary("/t.T/Echo", bytes(""), { timeoutMs: 30 }))).toMatchObject({
    code: grpcCodes.deadlineExceeded,
    sent: false,
  });
  expect(silent.connections.every(({ received }) => !received.includes("/t.T/Echo"))).toBe(true);
});

test("a server that goes silent is pinged, then disconnected", async () => {
  const { url, connections } = await rawServer(({ socket }) => socket.write(settingsFrame));
  const channel = open({ endpoints: [url], keepAliveMs: 40, keepAliveTimeoutMs: 60 });
  const error = await errorOfCall(channel.unary("/t.T/Echo", bytes("")));
  expect(error).toMatchObject({ code: grpcCodes.unavailable, sent: true });
  expect(error.message).toContain("silent for 100 ms");
  expect(connections[0]?.received.includes(frame(frameType.ping, 0, 0, Buffer.from("wherry\0\0")))).toBe(true);
  // A server that responds to pings stays connected.
  let pings = 0;
  const responsiveServer = await rawServer(({ socket }) => {
    socket.write(settingsFrame);
    socket.on("data", (chunk: Buffer) => {
      if (!chunk.includes(frame(frameType.ping, 0, 0, Buffer.from("wherry\0\0")))) return;
      socket.write(++pings < 5 ? frame(frameType.ping, 1, 0, Buffer.from("wherry\0\0")) : responseFrames(1, "late"));
    });
  });
  const responsiveChannel = open({ endpoints: [responsiveServer.url], keepAliveMs: 10, keepAliveTimeoutMs: 2000 });
  expect(text(await responsiveChannel.unary("/t.T/Echo", bytes("")))).toBe("late");
  expect(pings).toBe(5);
});

test("after GOAWAY, unprocessed calls are reported as not sent and new calls reconnect", async () => {
  const { url, connections } = await rawServer(({ socket }) => socket.write(settingsFrame));
  const channel = open({ endpoints: [url] });
  const calls = [1, 2].map((at) => channel.unary("/t.T/Echo", bytes(`${at}`)));
  const second = errorOfCall(calls[1] ?? Promise.resolve());
  await until(() => connections[0] !== undefined && hasOpenedStream(connections[0], 3), "both requests");
  connections[0]?.socket.write(frame(goaway, 0, 0, Buffer.concat([uint32(1, 0), Buffer.from("maintenance")])));
  expect(await second).toMatchObject({ code: grpcCodes.unavailable, sent: false });
  expect((await second).message).toContain("maintenance");
  const third = channel.unary("/t.T/Echo", bytes("3"));
  await until(() => connections[1] !== undefined && hasOpenedStream(connections[1], 1), "the new connection");
  connections[1]?.socket.write(responseFrames(1, "third"));
  connections[0]?.socket.write(responseFrames(1, "first"));
  expect([text(await third), text((await calls[0]) ?? bytes(""))]).toEqual(["third", "first"]);
  await until(() => connections[0]?.socket.destroyed === true, "the old connection to close");
});

test.each<[string, number, number, boolean]>([
  ["REFUSED_STREAM", errorCode.refusedStream, grpcCodes.unavailable, false],
  ["ENHANCE_YOUR_CALM", errorCode.enhanceYourCalm, grpcCodes.resourceExhausted, true],
  ["CANCEL", errorCode.cancel, grpcCodes.cancelled, true],
  ["INTERNAL_ERROR", errorCode.internalError, grpcCodes.internal, true],
])("maps RST_STREAM with %s to a gRPC status", async (_, resetCode, code, sent) => {
  const { url, connections } = await rawServer(({ socket }) => socket.write(settingsFrame));
  const call = errorOfCall(open({ endpoints: [url] }).unary("/t.T/Echo", bytes("")));
  await until(() => connections[0] !== undefined && hasOpenedStream(connections[0], 1), "the request");
  connections[0]?.socket.write(frame(rstStream, 0, 1, uint32(resetCode)));
  expect(await call).toMatchObject({ code, sent });
});

test("calls beyond the server's stream limit wait, and can time out while waiting", async () => {
  const { url, connections } = await rawServer(({ socket }) =>
    socket.write(frame(frameType.settings, 0, 0, settingsPayload([setting.maxConcurrentStreams, 2]))),
  );
  const channel = open({ endpoints: [url] });
  const calls = [1, 3, 5].map((id) => channel.unary("/t.T/Echo", bytes(`${id}`)));
  const timedOutCall = errorOfCall(channel.unary("/t.T/Echo", bytes("late"), { timeoutMs: 20 }));
  await until(() => connections[0] !== undefined && hasOpenedStream(connections[0], 3), "two requests");
  expect(await timedOutCall).toMatchObject({ code: grpcCodes.deadlineExceeded, sent: false });
  const [connection] = connections;
  if (connection === undefined) throw new Error("no connection");
  expect(hasOpenedStream(connection, 5)).toBe(false);
  connection.socket.write(responseFrames(3, "three"));
  await until(() => hasOpenedStream(connection, 5), "the third request");
  connection.socket.write(Buffer.concat([responseFrames(1, "one"), responseFrames(5, "five")]));
  expect((await Promise.all(calls)).map(text)).toEqual(["one", "three", "five"]);
  // The expired call is never sent.
  const last = channel.unary("/t.T/Echo", bytes("last"));
  await until(() => hasOpenedStream(connection, 7), "the last request");
  connection.socket.write(responseFrames(7, "seven"));
  expect(text(await last)).toBe("seven");
  expect(connection.received.includes("late")).toBe(false);
});

test.each<[string, Uint8Array, number, string]>([
  [
    "no status",
    Buffer.concat([frame(headers, 4, 1, responseHeaders), frame(data, 1, 1, withGrpcPrefix(bytes("x")))]),
    grpcCodes.internal,
    "ends without a status",
  ],
  ["no message", frame(headers, 5, 1, Buffer.concat([responseHeaders, okTrailers])), grpcCodes.internal, "is empty"],
  [
    "two messages",
    Buffer.concat([
      frame(headers, 4, 1, responseHeaders),
      frame(data, 0, 1, Buffer.concat([withGrpcPrefix(bytes("x")), withGrpcPrefix(bytes("y"))])),
    ]),
    grpcCodes.internal,
    "more than one message",
  ],
  [
    "half a message",
    Buffer.concat([
      frame(headers, 4, 1, responseHeaders),
      frame(data, 0, 1, withGrpcPrefix(bytes("xyz")).subarray(0, 7)),
      frame(headers, 5, 1, okTrailers),
    ]),
    grpcCodes.internal,
    "ends in the middle of a message",
  ],
  ["DATA before its headers", frame(data, 0, 1, withGrpcPrefix(bytes("x"))), grpcCodes.internal, "has no headers"],
  [
    "a non-gRPC content type",
    frame(headers, 4, 1, Uint8Array.of(0x88)),
    grpcCodes.unknown,
    "not gRPC: HTTP status 200, content type none",
  ],
  [
    "a compressed message",
    Buffer.concat([frame(headers, 4, 1, responseHeaders), frame(data, 0, 1, Buffer.from("\x01\0\0\0\x01x", "latin1"))]),
    grpcCodes.unimplemented,
    "compressed",
  ],
])("a response with %s is an error", async (_, responseBytes, code, message) => {
  const { url, connections } = await rawServer(({ socket }) => socket.write(settingsFrame));
  const call = errorOfCall(open({ endpoints: [url] }).unary("/t.T/Echo", bytes("")));
  await until(() => connections[0] !== undefined && hasOpenedStream(connections[0], 1), "the request");
  connections[0]?.socket.write(responseBytes);
  const error = await call;
  expect(error).toMatchObject({ code, sent: true });
  expect(error.message).toContain(message);
});

test("queued calls use the next connection if the current connection is lost", async () => {
  const { url, connections } = await rawServer(({ socket }) =>
    socket.write(frame(frameType.settings, 0, 0, settingsPayload([setting.maxConcurrentStreams, 1]))),
  );
  const channel = open({ endpoints: [url] });
  const first = errorOfCall(channel.unary("/t.T/Echo", bytes("1")));
  const second = channel.unary("/t.T/Echo", bytes("2"));
  await until(() => connections[0] !== undefined && hasOpenedStream(connections[0], 1), "the request");
  connections[0]?.socket.destroy();
  expect(await first).toMatchObject({ code: grpcCodes.unavailable, sent: true });
  await until(() => connections[1] !== undefined && hasOpenedStream(connections[1], 1), "the other request");
  connections[1]?.socket.write(responseFrames(1, "two"));
  expect(text(await second)).toBe("two");
});

test("reconnecting backs off exponentially, and a success resets the backoff", async () => {
  let isServerUp = false;
  const { url, connections } = await rawServer(({ socket }) => {
    if (!isServerUp) socket.destroy();
    else {
      socket.write(settingsFrame);
      socket.on("data", (chunk: Buffer) => {
        if (chunk.includes("/t.T/Echo")) socket.write(responseFrames(1, "x"));
      });
    }
  });
  const delays: number[] = [];
  const clock = {
    ...realClock,
    schedule: (delayMs: number, callback: () => void) => {
      delays.push(delayMs);
      return realClock.schedule(delayMs, callback);
    },
  };
  const channel = open({ endpoints: [url], clock });
  const backoffDelays = () => delays.filter((delay) => [50, 100, 200, 400].includes(delay));
  await errorOfCall(channel.unary("/t.T/Echo", bytes("")));
  expect(backoffDelays()).toEqual([]);
  await errorOfCall(channel.unary("/t.T/Echo", bytes("")));
  expect(backoffDelays()).toEqual([50]);
  isServerUp = true;
  await channel.unary("/t.T/Echo", bytes(""));
  expect(backoffDelays()).toEqual([50, 100]);
  const connectionsBefore = connections.length;
  // Disconnect during a call, so that the next call has to reconnect.
  const interrupted = errorOfCall(channel.unary("/t.T/Other", bytes("")));
  connections.at(-1)?.socket.destroy();
  await interrupted;
  await channel.unary("/t.T/Echo", bytes(""));
  expect(connections).toHaveLength(connectionsBefore + 1);
  expect(backoffDelays()).toEqual([50, 100]);
});

test("the client resets a stream if the server ends it first", async () => {
  const { url, connections } = await rawServer(({ socket }) => socket.write(settingsFrame));
  const endErrors: (GrpcError | undefined)[] = [];
  const stream = open({ endpoints: [url] }).stream("/t.T/Stream", {
    message: () => undefined,
    ended: (error) => void endErrors.push(error),
  });
  stream.send(bytes("x"));
  await until(() => connections[0] !== undefined && hasOpenedStream(connections[0], 1), "the request");
  connections[0]?.socket.write(responseFrames(1, "bye"));
  await until(() => endErrors.length === 1, "the end");
  await until(() => connections[0]?.received.includes(frame(rstStream, 0, 1, uint32(0))) === true, "the reset");
  expect(endErrors).toEqual([undefined]);
});

test("a call fails with UNAVAILABLE if the TLS server does not support HTTP/2", async () => {
  const { server: pem, client } = await testPki();
  const server = createTlsServer({ cert: pem.certificate, key: pem.key }, (socket) =>
    socket.on("error", () => undefined),
  );
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  cleanups.push(() => server.close());
  const address = server.address();
  if (typeof address !== "object" || address === null) throw new Error("no port");
  const channel = open({ endpoints: [`https://127.0.0.1:${address.port}`], tls: client });
  const error = await errorOfCall(channel.unary("/t.T/Echo", bytes("")));
  expect(error).toMatchObject({ code: grpcCodes.unavailable, sent: false });
  expect(error.message).toContain("does not support HTTP/2");
});

test("a stream can be used before it is connected, and `ended` is called once", async () => {
  const { url } = await serve();
  const channel = open({ endpoints: [url] });
  const received: string[] = [];
  const endErrors: (GrpcError | undefined)[] = [];
  const receiver = {
    message: (message: Uint8Array) => void received.push(text(message)),
    ended: (error: GrpcError | undefined) => void endErrors.push(error),
  };
  const stream = channel.stream("/t.T/Stream", receiver);
  stream.send(bytes("early"));
  stream.halfClose();
  stream.send(bytes("too late"));
  await until(() => endErrors.length === 1, "the end");
  stream.cancel();
  expect(received).toEqual(["early"]);
  expect(endErrors).toEqual([undefined]);

  const unreachableChannel = open({ endpoints: ["http://127.0.0.1:1"] });
  unreachableChannel.stream("/t.T/Stream", receiver);
  await until(() => endErrors.length === 2, "the failure");
  expect(endErrors[1]).toMatchObject({ code: grpcCodes.unavailable, sent: false });
  unreachableChannel.stream("/t.T/Stream", receiver).cancel();
  expect(endErrors[2]).toMatchObject({ code: grpcCodes.cancelled });
});

test("closing a channel fails its calls and rejects new ones", async () => {
  const { url, pendingCalls } = await serve();
  const channel = open({ endpoints: [url] });
  const running = errorOfCall(channel.unary("/t.T/Hold", bytes("")));
  await until(() => pendingCalls.length === 1, "the call");
  channel.close();
  expect(await running).toMatchObject({ code: grpcCodes.unavailable, sent: true });
  expect(await errorOfCall(channel.unary("/t.T/Echo", bytes("")))).toMatchObject({
    code: grpcCodes.unavailable,
    sent: false,
  });
  const unconnectedChannel = open({ endpoints: [(await rawServer(() => undefined)).url] });
  const waiting = errorOfCall(unconnectedChannel.unary("/t.T/Echo", bytes("")));
  unconnectedChannel.close();
  expect(await waiting).toMatchObject({ code: grpcCodes.unavailable, sent: false });
});

test("the client starts with the HTTP/2 preface, and sends the gRPC request headers", async () => {
  const { url, port, connections } = await rawServer(({ socket }) => socket.write(settingsFrame));
  const channel = open({ endpoints: [url] });
  const call = errorOfCall(channel.unary("/t.T/Echo", bytes("x"), { timeoutMs: 60_000 }));
  await until(() => connections[0] !== undefined && hasOpenedStream(connections[0], 1), "the request");
  const received = connections[0]?.received.toString("latin1") ?? "";
  expect(received).toStartWith(preface.toString("latin1"));
  for (const part of ["/t.T/Echo", `127.0.0.1:${port}`, "application/grpc", "trailers", "60000m"])
    expect(received).toContain(part);
  channel.close();
  await call;
});
