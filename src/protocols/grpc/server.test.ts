import { afterEach, describe, expect, test } from "bun:test";
import { connect } from "node:net";
import { connect as connectTls } from "node:tls";
import * as fc from "fast-check";
import { realClock } from "../../env/real/clock.ts";
import { fastClock, pki, until } from "../../env/real/real.test_support.ts";
import { silentLog } from "../../store/log.test_support.ts";
import type { ByteDuplex } from "../http2/connection.ts";
import { frameType, preface } from "../http2/frames.ts";
import { encodeHeaders } from "../http2/hpack.ts";
import { frame, uint32, withGrpcPrefix } from "../http2/http2.test_support.ts";
import {
  bytes,
  type Credentials,
  errorOfCall,
  startServer,
  type TestServer,
  testPki,
  text,
} from "./grpc.test_support.ts";
import { type GrpcError, grpcCodes } from "./grpc.ts";
import { Listener } from "./sockets.ts";

const servers: TestServer[] = [];
afterEach(async () => {
  for (const server of servers.splice(0)) await server.close();
});

async function serve(...options: Parameters<typeof startServer>): Promise<TestServer> {
  const server = await startServer(...options);
  servers.push(server);
  return server;
}

/** Records a stream's messages and its end. */
function recordStream() {
  const received = { messages: [] as string[], error: undefined as GrpcError | undefined, endCount: 0 };
  return {
    received,
    receiver: {
      message: (message: Uint8Array) => void received.messages.push(text(message)),
      ended: (error: GrpcError | undefined) => {
        received.error = error;
        received.endCount++;
      },
    },
  };
}

describe.each([false, true])("calls (TLS: %p)", (isSecure) => {
  test("handles synchronous, asynchronous and concurrent unary calls", async () => {
    const channel = (await serve({ isSecure })).open();
    expect(text(await channel.unary("/t.T/Echo", bytes("hello")))).toBe("hello");
    expect(text(await channel.unary("/t.T/Echo", bytes("")))).toBe("");
    const responses = await Promise.all(
      Array.from({ length: 500 }, (_, at) =>
        channel.unary(at % 2 === 0 ? "/t.T/Echo" : "/t.T/EchoLater", bytes(`${at}`), { timeoutMs: 5000 }),
      ),
    );
    expect(responses.map(text)).toEqual(Array.from({ length: 500 }, (_, at) => `${at}`));
  });

  test("the client receives an error's code and message, including special characters", async () => {
    const { open, log } = await serve({ isSecure });
    const channel = open();
    const message = 'key "größe" is 100 % gone\n\u{1F6F6}';
    expect(await errorOfCall(channel.unary("/t.T/Fail", bytes(message)))).toMatchObject({
      code: grpcCodes.notFound,
      message,
      sent: true,
    });
    expect(await errorOfCall(channel.unary("/t.T/Bug", bytes("")))).toMatchObject({ code: grpcCodes.unknown });
    expect(log.filter((line) => line.includes("ERROR") || line.includes("error"))).toHaveLength(1);
    expect(await errorOfCall(channel.unary("/t.T/Nothing", bytes("")))).toMatchObject({
      code: grpcCodes.unimplemented,
      message: "unknown method Nothing for service t.T",
    });
    expect((await errorOfCall(channel.unary("/t.X/Echo", bytes("")))).message).toBe("unknown service t.X");
    expect(text(await channel.unary("/t.T/Echo", bytes("still there")))).toBe("still there");
  });

  test("large messages work in both directions, and oversized ones are rejected", async () => {
    const channel = (await serve({ isSecure, maxRequestBytes: 3_000_000 })).open({ maxResponseBytes: 2_999_999 });
    const large = new Uint8Array(2_999_999).fill(7);
    expect(await channel.unary("/t.T/Echo", large)).toEqual(large);
    expect(text(await channel.unary("/t.T/Size", new Uint8Array(3_000_000)))).toBe("3000000");
    expect(await errorOfCall(channel.unary("/t.T/Size", new Uint8Array(3_000_001)))).toMatchObject({
      code: grpcCodes.resourceExhausted,
      message: "A message has 3000001 bytes, but only 3000000 are allowed",
    });
    expect(await errorOfCall(channel.unary("/t.T/Echo", new Uint8Array(3_000_000)))).toMatchObject({
      code: grpcCodes.resourceExhausted,
    });
  });

  test("streams carry messages in both directions, and end with the server's status", async () => {
    const channel = (await serve({ isSecure })).open();
    const { received, receiver } = recordStream();
    const stream = channel.stream("/t.T/Stream", receiver);
    for (const payloadText of ["one", "two", ""]) stream.send(bytes(payloadText));
    await until(() => received.messages.length === 3, "the echo");
    expect(received.endCount).toBe(0);
    stream.send(bytes("x".repeat(100_000)));
    stream.halfClose();
    await until(() => received.endCount > 0, "the end");
    expect(received.messages.map((message) => message.length)).toEqual([3, 3, 0, 100_000]);
    expect(received.error).toBeUndefined();

    const recorder = recordStream();
    channel.stream("/t.T/Count", recorder.receiver).send(bytes("5000"));
    await until(() => recorder.received.endCount > 0, "the end");
    expect(recorder.received.messages).toEqual(Array.from({ length: 5000 }, (_, at) => `${at}`));
    expect(recorder.received.error).toMatchObject({ code: grpcCodes.outOfRange, message: "no more" });

    const rejected = recordStream();
    channel.stream("/t.T/Reject", rejected.receiver);
    await until(() => rejected.received.endCount > 0, "the rejection");
    expect(rejected.received.error).toMatchObject({ code: grpcCodes.permissionDenied, message: "not for you" });
  });
});

test("a stream ends with status UNKNOWN if the server's message handler throws", async () => {
  const { open, events, log } = await serve();
  const { received, receiver } = recordStream();
  open().stream("/t.T/ThrowOnMessage", receiver).send(bytes("x"));
  await until(() => received.endCount > 0, "the end");
  expect(received.error).toMatchObject({ code: grpcCodes.unknown, message: "receiver bug" });
  expect(events).toEqual(["throwing stream cancelled"]);
  expect(log.filter((line) => line.includes("receiver bug"))).toHaveLength(1);
});

test("a call is cancelled on the server when the client abandons it", async () => {
  const { open, events, pendingCalls, streams } = await serve();
  const channel = open();
  await channel.unary("/t.T/Echo", bytes(""));
  expect(await errorOfCall(channel.unary("/t.T/Hold", bytes(""), { timeoutMs: 100 }))).toMatchObject({
    code: grpcCodes.deadlineExceeded,
    sent: true,
  });
  await until(() => events.length === 1, "the cancel");
  pendingCalls[0]?.resolve(bytes("late"));
  const { received, receiver } = recordStream();
  const stream = channel.stream("/t.T/Manual", receiver);
  stream.send(bytes("a"));
  await until(() => events.includes("message a"), "the message");
  stream.cancel();
  expect(received).toMatchObject({ endCount: 1, error: { code: grpcCodes.cancelled } });
  await until(() => events.includes("stream cancelled"), "the cancel");
  expect(streams[0]?.send(bytes("nobody"))).toBe(true);
  streams[0]?.end();
  channel.stream("/t.T/Manual", receiver).send(bytes("b"));
  await until(() => events.includes("message b"), "the message");
  channel.close();
  await until(
    () => events.filter((line) => line === "stream cancelled").length === 2,
    "the second stream's cancellation",
  );
  expect(events[0]).toBe("unary cancelled");
});

test("a cancelled call counts against maxConcurrentCalls until its handler finishes", async () => {
  const { open, pendingCalls, events } = await serve({ maxConcurrentCalls: 2 });
  const channel = open();
  await channel.unary("/t.T/Echo", bytes(""));
  const calls = [1, 2].map(() => errorOfCall(channel.unary("/t.T/Hold", bytes(""), { timeoutMs: 100 })));
  await Promise.all(calls);
  await until(() => events.length === 2, "the cancels");
  expect(pendingCalls).toHaveLength(2);
  expect(await errorOfCall(channel.unary("/t.T/Echo", bytes("")))).toMatchObject({
    code: grpcCodes.unavailable,
    sent: false,
  });
  pendingCalls[0]?.resolve(bytes(""));
  pendingCalls[1]?.reject(new Error("ignored, because the call was cancelled"));
  await Promise.resolve();
  for (let at = 0; at < 3; at++) expect(text(await channel.unary("/t.T/Echo", bytes("again")))).toBe("again");
});

test("a unary call must have exactly one request message", async () => {
  const channel = (await serve()).open();
  for (const messages of [[], ["one", "two"]]) {
    const { received, receiver } = recordStream();
    const stream = channel.stream("/t.T/Echo", receiver);
    for (const message of messages) stream.send(bytes(message));
    stream.halfClose();
    await until(() => received.endCount > 0, "the end");
    expect(received.error).toMatchObject({ code: grpcCodes.internal });
  }
});

test.each([false, true])(
  "`send` and `drained` apply backpressure when the client reads slowly (TLS: %p)",
  async (isSecure) => {
    const { open, streams } = await serve({ isSecure });
    const channel = open();
    const sizes: number[] = [];
    channel
      .stream("/t.T/Manual", { message: (message) => void sizes.push(message.length), ended: () => undefined })
      .send(bytes("go"));
    await until(() => streams.length === 1, "the stream");
    const [stream] = streams;
    if (stream === undefined) throw new Error("no stream");
    let sent = 0;
    // Send within one tick, so that the client cannot read meanwhile.
    do sent++;
    while (stream.send(new Uint8Array(100_000)) && sent < 1000);
    expect(sent).toBeLessThan(200);
    expect(stream.queuedBytes).toBeGreaterThan(200_000);
    await stream.drained();
    expect(stream.queuedBytes).toBeLessThan(100_000);
    await until(() => sizes.length === sent, "all messages");
  },
);

describe("a silent client", () => {
  /** Opens a raw connection, and returns all bytes received until it closes. */
  function rawExchange(port: number, ...chunks: Uint8Array[]) {
    const socket = connect(port, "127.0.0.1");
    const all: Buffer[] = [];
    socket.on("data", (chunk: Buffer) => all.push(chunk));
    socket.on("error", () => undefined);
    for (const bytes of chunks) socket.write(bytes);
    return new Promise<Buffer>((resolve) => socket.on("close", () => resolve(Buffer.concat(all))));
  }

  test("has ten seconds to complete the handshake", async () => {
    const { server } = await serve({ clock: fastClock(100) });
    const silent = rawExchange(server.port);
    const partialPreface = rawExchange(server.port, preface.subarray(0, 10));
    expect((await silent).length).toBe(0);
    // The client that sent a partial preface received the server's SETTINGS and then GOAWAY.
    expect((await partialPreface).includes("no SETTINGS")).toBe(true);
  });

  test("is pinged after 30 s and disconnected after 50 s, unless it responds", async () => {
    const { server } = await serve({ clock: fastClock(100) });
    const greeting = Buffer.concat([preface, frame(frameType.settings, 0, 0)]);
    const pingFrame = frame(frameType.ping, 0, 0, Buffer.from("wherry\0\0"));
    const socket = connect(server.port, "127.0.0.1");
    let pings = 0;
    let isClosed = false;
    socket.on("data", (chunk: Buffer) => {
      if (!chunk.includes(pingFrame)) return;
      pings++;
      socket.write(frame(frameType.ping, 1, 0, Buffer.from("wherry\0\0")));
    });
    socket.on("close", () => {
      isClosed = true;
    });
    socket.write(greeting);
    const received = await rawExchange(server.port, greeting);
    expect(received.includes(pingFrame)).toBe(true);
    expect(received.includes("silent for too long")).toBe(true);
    await until(() => pings === 4, "four pings");
    expect(isClosed).toBe(false);
    socket.destroy();
  });

  test.each([false, true])("is disconnected if too many handshakes are pending (TLS: %p)", async (isSecure) => {
    const { server, client } = await testPki();
    const accepted: ByteDuplex[] = [];
    const listener = new Listener({
      listen: { address: "127.0.0.1", port: 0 },
      tls: isSecure ? server : undefined,
      http1: undefined,
      log: silentLog,
      clock: realClock,
      maxHandshakes: 3,
      accept: (duplex) => {
        accepted.push(duplex);
        return { receive: () => undefined, drained: () => undefined, lost: () => undefined };
      },
    });
    const port = await listener.listen();
    let closedEstablishedCount = 0;
    for (let at = 0; at < 10; at++) {
      // Established connections do not count against the limit.
      const { authority: ca, certificate: cert, key } = client;
      const socket = isSecure
        ? connectTls({ host: "127.0.0.1", port, ca, cert, key, ALPNProtocols: ["h2"] })
        : connect(port, "127.0.0.1");
      socket.on("error", () => undefined);
      socket.on("close", () => closedEstablishedCount++);
      socket.write(preface);
      await until(() => accepted.length === at + 1, "a connection");
    }
    const closed: number[] = [];
    for (let at = 0; at < 8; at++) void rawExchange(port).then(() => closed.push(at));
    await until(() => closed.length === 5, "the five oldest connections to close");
    expect(closedEstablishedCount).toBe(0);
    listener.stop();
    await until(() => closed.length === 8, "the remaining connections to close");
    listener.destroyAll();
    await listener.allClosed();
  });
});

describe("TLS", () => {
  test("a client without a certificate from the CA is not served", async () => {
    const { server, events } = await serve({ isSecure: true });
    const { untrustedClient, client } = await testPki();
    for (const credentials of [untrustedClient, { ...client, certificate: undefined, key: undefined }]) {
      const receivedUntilClose = new Promise<string>((resolve) => {
        let received = "";
        const { authority: ca, certificate: cert, key } = credentials;
        const clientCertificate = cert === undefined || key === undefined ? {} : { cert, key };
        const socket = connectTls({
          host: "127.0.0.1",
          port: server.port,
          ca,
          ...clientCertificate,
          ALPNProtocols: ["h2"],
        });
        socket.on("data", (chunk: Buffer) => {
          received += chunk.toString("latin1");
        });
        socket.on("error", () => undefined);
        socket.on("close", () => resolve(received));
        socket.write("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0");
      });
      expect(await receivedUntilClose).toBe("");
    }
    expect(events).toEqual([]);
  });

  test("a client rejects a server certificate from another CA or for another name", async () => {
    const { open, url, server } = await serve({ isSecure: true });
    const { client } = await testPki();
    const foreignCa = (await pki.createCa("unknown", 1)).certificatePem;
    for (const tls of [
      { ...client, authority: foreignCa },
      { ...client, serverName: "other.example" },
    ])
      expect(await errorOfCall(open({ tls }).unary("/t.T/Echo", bytes("")))).toMatchObject({
        code: grpcCodes.unavailable,
        sent: false,
      });
    const namedChannel = open({ endpoints: [url], tls: { ...client, serverName: "etcd.example" } });
    expect(text(await namedChannel.unary("/t.T/Echo", bytes("x")))).toBe("x");
    const local = open({ endpoints: [`https://localhost:${server.port}`] });
    expect(text(await local.unary("/t.T/Echo", bytes("x")))).toBe("x");
  });

  test("a renewed certificate applies to new connections, and existing ones continue", async () => {
    const { server, open } = await serve({ isSecure: true });
    const { client } = await testPki();
    const oldChannel = open();
    await oldChannel.unary("/t.T/Echo", bytes(""));
    const newCa = await pki.createCa("next", 1);
    const renewed = await pki.issue(newCa, {
      commonName: "next",
      ipAddresses: ["127.0.0.1"],
      usages: ["server", "client"],
      validDays: 1,
    });
    server.setTls({
      certificate: renewed.certificatePem,
      key: renewed.privateKeyPem,
      clientCa: newCa.certificatePem,
    });
    expect(text(await oldChannel.unary("/t.T/Echo", bytes("old")))).toBe("old");
    await errorOfCall(open().unary("/t.T/Echo", bytes("")));
    await errorOfCall(open({ tls: { ...client, authority: newCa.certificatePem } }).unary("/t.T/Echo", bytes("")));
    const newChannel = open({
      tls: { authority: newCa.certificatePem, certificate: renewed.certificatePem, key: renewed.privateKeyPem },
    });
    expect(text(await newChannel.unary("/t.T/Echo", bytes("new")))).toBe("new");
  });
});

describe("TLS and HTTP/1.1", () => {
  test("a client without a certificate from the CA is not served, even after a certificate renewal", async () => {
    const { server } = await serve({ isSecure: true, http1: (_request, response) => response.end("served") });
    const { server: tls, client, untrustedClient } = await testPki();
    const responseTo = ({ certificate, key }: Partial<Credentials>, protocols: string[] | undefined) =>
      new Promise<string>((resolve) => {
        let received = "";
        const clientCertificate = certificate === undefined || key === undefined ? {} : { cert: certificate, key };
        const alpn = protocols === undefined ? {} : { ALPNProtocols: protocols };
        const socket = connectTls({
          host: "127.0.0.1",
          port: server.port,
          ca: client.authority,
          ...clientCertificate,
          ...alpn,
        });
        socket.on("data", (chunk: Buffer) => {
          received += chunk.toString("latin1");
        });
        socket.on("error", () => undefined);
        socket.on("close", () => resolve(received));
        socket.write("GET /health HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n");
      });
    for (const renewed of [false, true]) {
      if (renewed) server.setTls(tls);
      for (const protocols of [["http/1.1"], undefined]) {
        expect(await responseTo({}, protocols)).toBe("");
        expect(await responseTo(untrustedClient, protocols)).toBe("");
        expect(await responseTo(client, protocols)).toContain("served");
      }
    }
  });
});

describe("HTTP/1.1 on the same port", () => {
  test("a throwing handler closes only its own connection", async () => {
    const { url, open, log } = await serve({
      http1: () => {
        throw new TypeError("a bug");
      },
    });
    expect(await fetch(url).catch(() => "ended")).toBe("ended");
    expect(log.filter((line) => line.includes("a bug"))).toHaveLength(1);
    expect(text(await open().unary("/t.T/Echo", bytes("still")))).toBe("still");
  });

  const options = {
    http1: (request: { url?: string | undefined }, response: { end(text: string): void }) =>
      response.end(`got ${request.url}`),
  };

  test("on shutdown, closes idle connections at once and lets active requests finish", async () => {
    const waiting: { end(text: string): void }[] = [];
    const { server } = await serve({
      http1: (request, response) => {
        if (request.url === "/wait") waiting.push(response);
        else response.end("done");
      },
    });
    const received: string[] = [];
    const rawExchange = (path: string) => {
      const socket = connect(server.port, "127.0.0.1");
      socket.on("error", () => undefined);
      socket.on("data", (chunk: Buffer) => received.push(chunk.toString()));
      socket.write(`GET ${path} HTTP/1.1\r\nHost: x\r\n\r\n`);
      return new Promise<void>((resolve) => socket.on("close", () => resolve()));
    };
    const idle = rawExchange("/");
    await until(() => received.join("").includes("done"), "the response");
    const running = rawExchange("/wait");
    await until(() => waiting.length === 1, "the request");
    const closing = server.close(60_000);
    await idle;
    waiting[0]?.end("at last");
    await running;
    await closing;
    expect(received.join("")).toContain("at last");
  });

  test("is selected by ALPN, or else by the first bytes", async () => {
    const { server } = await serve({ ...options, isSecure: true });
    const { client } = await testPki();
    const { authority: ca, certificate: cert, key } = client;
    for (const alpn of [{ ALPNProtocols: ["http/1.1"] }, {}]) {
      const response = await new Promise<string>((resolve, reject) => {
        let received = "";
        const socket = connectTls({ host: "127.0.0.1", port: server.port, ca, cert, key, ...alpn });
        socket.on("data", (chunk: Buffer) => {
          received += chunk.toString("latin1");
        });
        socket.on("error", reject);
        socket.on("close", () => resolve(received));
        socket.write("GET /v3 HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n");
      });
      expect(response).toStartWith("HTTP/1.1 200");
      expect(response).toEndWith("got /v3");
    }
  });

  test("is rejected if there is no HTTP/1.1 handler", async () => {
    const { server } = await serve();
    const received = await new Promise<string>((resolve) => {
      let all = "";
      const socket = connect(server.port, "127.0.0.1");
      socket.on("data", (chunk: Buffer) => {
        all += chunk.toString("latin1");
      });
      socket.on("close", () => resolve(all));
      socket.on("error", () => undefined);
      socket.write("GET / HTTP/1.1\r\n\r\n");
    });
    expect(received).toBe("");
  });
});

test("random frames affect only their own connection", async () => {
  const { server, open, log } = await serve();
  const encodeHeaderBlock = (list: string[][]) =>
    encodeHeaders(list.map(([name = "", value = ""]) => [name, value] as const));
  const name = fc.constantFrom(":path", ":method", ":scheme", "content-type", "grpc-timeout", "te", "connection", "A");
  const value = fc.constantFrom(
    "/t.T/Echo",
    "/t.T/Stream",
    "/t.T/Hold",
    "POST",
    "application/grpc",
    "1n",
    "5S",
    "",
    "x",
  );
  const validHeaders = [
    [":method", "POST"],
    [":scheme", "http"],
    [":path", "/t.T/Stream"],
    ["content-type", "application/grpc"],
  ];
  const list = fc.oneof(
    fc.array(fc.array(fc.oneof(name, value), { minLength: 2, maxLength: 2 })),
    fc.constant(validHeaders),
  );
  const id = fc.integer({ min: 0, max: 7 });
  const anyFrame = fc.oneof(
    fc
      .tuple(list, id, fc.boolean())
      .map(([list, id, isEnd]) => frame(frameType.headers, isEnd ? 5 : 4, id * 2 + 1, encodeHeaderBlock(list))),
    fc
      .tuple(fc.uint8Array({ maxLength: 20 }), id, fc.integer({ min: 0, max: 2 }))
      .map(([payload, id, flags]) =>
        frame(frameType.data, flags, id * 2 + 1, flags === 2 ? payload : withGrpcPrefix(payload)),
      ),
    fc.tuple(id, fc.nat(13)).map(([id, code]) => frame(frameType.rstStream, 0, id * 2 + 1, uint32(code))),
    fc
      .tuple(fc.nat(11), fc.nat(255), id, fc.uint8Array({ maxLength: 20 }))
      .map(([type, flags, id, payload]) => frame(type, flags, id, payload)),
  );
  const greeting = Buffer.concat([preface, frame(frameType.settings, 0, 0)]);
  await fc.assert(
    fc.asyncProperty(fc.array(anyFrame, { maxLength: 30 }), async (frames) => {
      const socket = connect(server.port, "127.0.0.1");
      const closed = new Promise<void>((resolve) => socket.on("close", () => resolve()));
      socket.on("error", () => undefined);
      socket.resume();
      socket.end(Buffer.concat([greeting, ...frames]));
      await closed;
    }),
    { numRuns: 150 },
  );
  expect(log.filter((line) => line.includes("unexpected") || line.includes("internal error"))).toEqual([]);
  expect(text(await open().unary("/t.T/Echo", bytes("well")))).toBe("well");
});

describe("close", () => {
  test("lets unary calls finish, ends streams, and rejects new calls", async () => {
    const { server, open, pendingCalls, streams, events, url } = await serve();
    const channel = open();
    const running = channel.unary("/t.T/Hold", bytes(""));
    const { received, receiver } = recordStream();
    channel.stream("/t.T/Manual", receiver);
    await until(() => pendingCalls.length === 1 && streams.length === 1, "the calls");
    const closing = server.close(5000);
    await until(() => received.endCount > 0, "the stream's end");
    expect(received.error).toMatchObject({ code: grpcCodes.unavailable, message: "The server is shutting down" });
    expect(events).toEqual(["stream cancelled"]);
    expect(await errorOfCall(open({ endpoints: [url] }).unary("/t.T/Echo", bytes("")))).toMatchObject({
      code: grpcCodes.unavailable,
      sent: false,
    });
    pendingCalls[0]?.resolve(bytes("in time"));
    expect(text(await running)).toBe("in time");
    await closing;
  });

  test("aborts calls that are still running after the grace period", async () => {
    const { server, open, pendingCalls, events } = await serve();
    const running = errorOfCall(open().unary("/t.T/Hold", bytes("")));
    await until(() => pendingCalls.length === 1, "the call");
    await server.close(100);
    expect(await running).toMatchObject({ code: grpcCodes.unavailable, sent: true });
    expect(events).toEqual(["unary cancelled"]);
    pendingCalls[0]?.reject(new Error("ignored, because the call was cancelled"));
    await server.close();
  });
});
