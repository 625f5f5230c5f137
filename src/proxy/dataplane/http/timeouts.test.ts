import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { until } from "../../../env/real/real.test_support.ts";
import { errorCode, frameType, preface, setting } from "../../../protocols/http2/frames.ts";
import { frame, settingsPayload } from "../../../protocols/http2/http2.test_support.ts";
import { HttpFixture, type TestRoute } from "./ingress_proxy.test_support.ts";
import {
  dataFrame,
  dial,
  headersFrame,
  http2ClientPreface,
  type Peer,
  pseudoHeaders,
  SteppedClock,
  startRawBackend,
  waitForBackendToReceive,
  waitForHttp2Outcome,
} from "./peers.test_support.ts";
import { bunSocketProvider } from "./transport/wire_bun.ts";
import { nodeSocketProvider } from "./transport/wire_node.ts";

const second = 1000;
const minute = 60_000;
const hour = 3_600_000;
const getRequest = "GET / HTTP/1.1\r\nHost: a\r\n\r\n";
const okResponse = "HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\ndone";

describe.each([
  ["plain HTTP on Bun's sockets", bunSocketProvider, false],
  ["TLS on Bun's sockets", bunSocketProvider, true],
  ["plain HTTP on node's sockets", nodeSocketProvider, false],
  ["TLS on node's sockets", nodeSocketProvider, true],
])("default timeouts with %s", (_, socketProvider, isSecure) => {
  let fixture: HttpFixture;
  let clock: SteppedClock;
  beforeEach(() => {
    clock = new SteppedClock();
    fixture = new HttpFixture(socketProvider, clock);
  });
  afterEach(() => fixture.close());

  async function setUp(route: TestRoute = {}) {
    const backend = await startRawBackend(fixture);
    await fixture.apply({ a: [{ to: [backend], ...route }] });
    return { backend, client: dial(fixture, isSecure) };
  }

  /** Advances the clock until the proxy closes the connection, and returns the elapsed time. */
  async function timeUntilClosed(): Promise<number> {
    const startMs = clock.monotonicMs();
    await until(() => {
      if (fixture.connectionBudget.open > 0) clock.advance(second);
      return fixture.connectionBudget.open === 0;
    }, "the connection to close");
    return clock.monotonicMs() - startMs;
  }

  /** Writes data continuously, as fast as the proxy reads it. */
  function flood({ socket }: Peer): void {
    const block = Buffer.alloc(1 << 20);
    const fill = () => {
      while (socket.write(block));
    };
    socket.on("drain", fill);
    fill();
  }

  test("closes the connection of a client that sends nothing", async () => {
    await fixture.apply({});
    // Connect without TLS even to the TLS port, so that the client does not send a handshake.
    const client = dial(fixture, false, { port: isSecure ? fixture.securePort : fixture.port });
    await until(() => fixture.connectionBudget.open === 1, "the connection");
    expect(await timeUntilClosed()).toBeGreaterThanOrEqual(minute);
    await client.waitForClose();
  });

  test("closes a keep-alive connection after 75 s without a request", async () => {
    const { backend, client } = await setUp();
    for (let count = 0; count < 4; count++) {
      client.received = "";
      client.send(`GET /${count} HTTP/1.1\r\nHost: a\r\n\r\n`);
      await until(() => backend.connections.some(({ received }) => received.includes(`/${count} `)), "the request");
      backend.connections.at(-1)?.send(okResponse);
      await client.waitForText("done");
      clock.advance(70 * second);
    }
    clock.advance(6 * second);
    await client.waitForClose();
  });

  test("headers that trickle in get 408 after 60 s", async () => {
    const { backend, client } = await setUp();
    client.send(`${getRequest}GET / HTTP/1.1\r\nX: `);
    (await waitForBackendToReceive(backend)).send(okResponse);
    await client.waitForText("done");
    clock.advance(50 * second);
    client.send("more");
    clock.advance(11 * second);
    await client.waitForText("HTTP/1.1 408 ");
  });

  test("a stalled request body gets 408 after 60 s, over HTTP/1.1 and HTTP/2", async () => {
    const { backend, client } = await setUp();
    client.send("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 9\r\n\r\n");
    await waitForBackendToReceive(backend);
    const http2Client = dial(fixture, isSecure)
      .send(http2ClientPreface)
      .send(headersFrame(1, pseudoHeaders("POST", "/"), false));
    await waitForBackendToReceive(backend, "\r\n\r\n", 1);
    clock.advance(61 * second);
    await client.waitForText("HTTP/1.1 408 ");
    expect(await waitForHttp2Outcome(http2Client)).toStartWith("408 end");
    for (const connection of backend.connections) await connection.waitForClose();
  });

  test("closes an idle HTTP/2 connection even if the client sends PINGs", async () => {
    const { client } = await setUp();
    const ping = (payload: string) =>
      client.send(frame(frameType.ping, 0, 0, Buffer.from(payload))).waitForText(payload);
    client.send(http2ClientPreface);
    await ping("11111111");
    clock.advance(70 * second);
    await ping("22222222");
    clock.advance(6 * second);
    expect(await waitForHttp2Outcome(client, 0)).toBe("goaway");
    await until(() => fixture.connectionBudget.open === 0, "the connection to close");
  });

  test("a slow upload does not count towards the read timeout", async () => {
    const { backend, client } = await setUp({ readTimeoutMs: 3 * second });
    client.send("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 6\r\n\r\n");
    for (const piece of ["<1", "<2", "<3"]) {
      client.send(piece);
      await waitForBackendToReceive(backend, piece);
      if (piece !== "<3") clock.advance(50 * second);
    }
    clock.advance(2 * second);
    (await waitForBackendToReceive(backend)).send(okResponse);
    await client.waitForText("done");
  });

  test("the read timeout restarts whenever response data arrives", async () => {
    const { backend, client } = await setUp({ readTimeoutMs: 3 * second });
    client.send(getRequest);
    const server = (await waitForBackendToReceive(backend)).send("HTTP/1.1 200 OK\r\nContent-Length: 99\r\n\r\n");
    for (const piece of ["<1", "<2", "<3"]) {
      server.send(piece);
      await client.waitForText(piece);
      clock.advance(2 * second);
    }
    expect(fixture.connectionBudget.open).toBe(1);
    clock.advance(2 * second);
    await client.waitForClose();
  });

  test("waits up to an hour for a backend's response before sending 504", async () => {
    const { backend, client } = await setUp();
    client.send(getRequest);
    const server = await waitForBackendToReceive(backend);
    clock.advance(59 * minute);
    server.received = "";
    server.send(okResponse);
    await client.waitForText("done");
    client.send(getRequest);
    await waitForBackendToReceive(backend);
    clock.advance(hour + second);
    await client.waitForText("HTTP/1.1 504 ");
  });

  test.each([
    [
      "WebSocket",
      "Connection: Upgrade\r\nUpgrade: websocket\r\n",
      "101 OK\r\nConnection: Upgrade\r\nUpgrade: websocket",
    ],
    ["event stream", "", "200 OK\r\nContent-Type: text/event-stream"],
  ])("closes an idle %s only after a day without traffic", async (_, headers, response) => {
    const { backend, client } = await setUp();
    client.send(`GET / HTTP/1.1\r\nHost: a\r\n${headers}\r\n`);
    const server = (await waitForBackendToReceive(backend)).send(`HTTP/1.1 ${response}\r\n\r\n`);
    await client.waitForText("\r\n\r\n");
    clock.advance(23 * hour);
    server.send("still here");
    await client.waitForText("still here");
    clock.advance(23 * hour);
    expect(fixture.connectionBudget.open).toBe(1);
    clock.advance(2 * hour);
    await Promise.all([client.waitForClose(), server.waitForClose()]);
  });

  test("a gRPC call may be silent in both directions for hours", async () => {
    const { backend, client } = await setUp({ protocol: "h2c" });
    client
      .send(http2ClientPreface)
      .send(headersFrame(1, [...pseudoHeaders("POST", "/"), "content-type", "application/grpc"], false));
    const server = (await waitForBackendToReceive(backend, "application/grpc")).send(frame(frameType.settings, 0, 0));
    clock.advance(3 * hour);
    client.send(dataFrame(1, "late message", false));
    await server.waitForText("late message");
  });

  test("resets both connections if the client stops reading", async () => {
    const { backend, client } = await setUp();
    client.send(getRequest).socket.pause();
    const server = (await waitForBackendToReceive(backend)).send("HTTP/1.1 200 OK\r\n\r\n");
    flood(server);
    expect(await timeUntilClosed()).toBeWithin(minute, 2 * hour);
    await server.waitForClose();
  });

  test("resets an HTTP/2 stream if the client never opens its flow-control window", async () => {
    const { backend, client } = await setUp();
    client.send(preface).send(frame(frameType.settings, 0, 0, settingsPayload([setting.initialWindowSize, 1])));
    client.send(headersFrame(1, pseudoHeaders("GET", "/"), true));
    (await waitForBackendToReceive(backend)).send("HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\n\xfe234");
    await client.waitForText("\xfe");
    clock.advance(63 * second);
    expect(await waitForHttp2Outcome(client)).toBe(`200 reset ${errorCode.cancel}`);
  });

  test("responds with 504 after the send timeout if the backend stops reading the upload", async () => {
    const { backend, client } = await setUp({ sendTimeoutMs: 5 * second });
    client.send("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 99999999999\r\n\r\n");
    (await waitForBackendToReceive(backend)).socket.pause();
    flood(client);
    const metrics = () => fixture.ingressProxy.metrics["a/0"];
    await until(() => {
      clock.advance(100);
      return metrics()?.requests === 1;
    }, "the timeout");
    // `classes[5]` counts the 5xx responses.
    expect(metrics()?.classes[5]).toBe(1);
  });

  test("a slow client receives the complete response before the connection closes", async () => {
    const { backend, client } = await setUp();
    client.send("GET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n").socket.pause();
    (await waitForBackendToReceive(backend)).send(
      `HTTP/1.1 200 OK\r\nContent-Length: 300003\r\n\r\n${"x".repeat(300_000)}END`,
    );
    await until(() => fixture.ingressProxy.metrics["a/0"]?.requests === 1, "the response");
    clock.advance(30 * second);
    client.socket.resume();
    await client.waitForText("END");
  });
});

describe("a backend that accepts connections but never responds", () => {
  test("the proxy closes stalled TLS handshakes and mirror connections", async () => {
    const clock = new SteppedClock();
    const fixture = new HttpFixture(bunSocketProvider, clock);
    try {
      const backend = await startRawBackend(fixture);
      const mirrorBackend = await startRawBackend(fixture);
      const mirror = {
        type: "mirror",
        backend: { key: "copy", weight: 1, endpoints: [mirrorBackend], protocol: "http" },
      } as const;
      await fixture.apply({ a: [{ to: [backend], protocol: "h2", filters: [mirror] }] });
      for (const index of [0, 1]) {
        const client = dial(fixture).send(getRequest);
        const server = await waitForBackendToReceive(backend, "h2", index);
        const mirrorConnection = await waitForBackendToReceive(mirrorBackend, "\r\n\r\n", index);
        clock.advance(61 * second);
        await Promise.all([
          client.waitForText("HTTP/1.1 504 "),
          server.waitForClose(),
          mirrorConnection.waitForClose(),
        ]);
      }
    } finally {
      await fixture.close();
    }
  });
});
