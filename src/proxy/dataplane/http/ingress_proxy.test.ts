import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import http2 from "node:http2";
import net from "node:net";
import { dirname } from "node:path";
import { until } from "../../../env/real/real.test_support.ts";
import { HttpFixture, requestHttp2 } from "./ingress_proxy.test_support.ts";
import { bunSocketProvider } from "./transport/wire_bun.ts";
import { nodeSocketProvider } from "./transport/wire_node.ts";

/** These tests run against the socket implementation of each runtime. */
describe.each([
  ["Bun's sockets", bunSocketProvider],
  ["node's sockets", nodeSocketProvider],
])("the ingress proxy on %s", (_, socketProvider) => {
  let fixture: HttpFixture;
  beforeEach(() => {
    fixture = new HttpFixture(socketProvider);
  });
  afterEach(() => fixture.close());

  test("routes requests by host and path", async () => {
    const shop = fixture.startBackend(() => new Response("shop"));
    const api = fixture.startBackend(() => new Response("api"));
    await fixture.apply({
      "shop.example": [{ path: { type: "prefix", value: "/api" }, to: [api] }, { to: [shop] }],
    });
    expect(await fixture.fetchText("shop.example", "/")).toBe("shop");
    expect(await fixture.fetchText("shop.example", "/api/v1")).toBe("api");
    expect(await fixture.fetchText("shop.example", "/apis")).toBe("shop");
    expect((await fixture.request("other.example", "/")).status).toBe(404);
  });

  test("stops forwarding to a backend while a NetworkPolicy restricts its pods", async () => {
    const backend = fixture.startBackend(() => new Response("pod"));
    const hosts = { "": [{ to: [backend] }] };
    await fixture.apply(hosts);
    expect(await fixture.fetchText("any", "/")).toBe("pod");
    // The proxy must not connect to a Service port whose pods a NetworkPolicy restricts. `restrictedFrontends` lists
    // those ports. The test lists the backend's own address and port there, as if they were a node port.
    const restrictedFrontends = { addressed: [], nodePorts: [backend.port], nodeAddresses: [backend.address] };
    await fixture.apply(hosts, [], { restrictedFrontends });
    expect((await fixture.request("any", "/")).status).toBe(502);
    await fixture.apply(hosts);
    expect(await fixture.fetchText("any", "/")).toBe("pod");
  });

  test("serves TLS with a self-signed certificate if no certificate matches", async () => {
    await fixture.apply({ "": [{ to: [fixture.startBackend(() => new Response("safe"))] }] });
    const response = await fetch(`https://127.0.0.1:${fixture.securePort}/`, { tls: { rejectUnauthorized: false } });
    expect(await response.text()).toBe("safe");
  });

  test("forwards bodies of any length in both directions", async () => {
    const echo = fixture.startBackend(async (request) => new Response(await request.arrayBuffer()));
    await fixture.apply({ "": [{ to: [echo] }] });
    for (const origin of [`http://127.0.0.1:${fixture.port}`, `https://127.0.0.1:${fixture.securePort}`]) {
      for (const length of [0, 1, 1000, 100_000, 5_000_000]) {
        const body = new Uint8Array(length).map((_, at) => at * 7);
        const response = await fetch(origin, { method: "POST", body, tls: { rejectUnauthorized: false } });
        expect(Buffer.compare(new Uint8Array(await response.arrayBuffer()), body)).toBe(0);
      }
      const session = http2.connect(origin, { rejectUnauthorized: false });
      fixture.addCleanup(() => session.destroy());
      const text = "0123456789".repeat(300_000);
      const response = await requestHttp2(session, { ":method": "POST", ":path": "/" }, text);
      expect(response.text === text).toBe(true);
    }
  });

  test("serves HTTP/2 with and without TLS", async () => {
    const reportingBackend = fixture.startBackend(async (request) =>
      Response.json({ url: request.url, body: await request.text() }),
    );
    await fixture.apply({ "": [{ to: [reportingBackend] }] });
    for (const [scheme, port] of [
      ["http", fixture.port],
      ["https", fixture.securePort],
    ] as const) {
      const session = http2.connect(`${scheme}://127.0.0.1:${port}`, { rejectUnauthorized: false });
      fixture.addCleanup(() => session.destroy());
      const responses = await Promise.all(
        [1, 2, 3].map((n) => requestHttp2(session, { ":method": "POST", ":path": `/${n}` }, `body ${n}`)),
      );
      expect(responses.map(({ status, text }) => [status, JSON.parse(text).body])).toEqual(
        [1, 2, 3].map((n) => [200, `body ${n}`]),
      );
    }
  });

  test("reports an internal error, and resets only the affected connection", async () => {
    const errors: unknown[] = [];
    socketProvider.onInternalError((error) => errors.push(error));
    let isBroken = true;
    const listener = await socketProvider.listen({ address: "127.0.0.1", port: 0 }, (serverSocket) => {
      serverSocket.events = {
        data(chunk) {
          if (isBroken) throw new Error("internal");
          serverSocket.write(chunk, 0, chunk.length);
        },
        drained() {},
        ended: () => serverSocket.close(),
        closed() {},
      };
    });
    fixture.addCleanup(() => listener.stop());
    const roundTrip = () =>
      new Promise((resolve) => {
        const socket = net.connect(listener.port, "127.0.0.1", () => socket.write("hello"));
        socket.on("data", (chunk) => {
          resolve(String(chunk));
          socket.destroy();
        });
        socket.on("error", () => {});
        socket.on("close", () => resolve("closed"));
      });
    expect(await roundTrip()).toBe("closed");
    isBroken = false;
    expect(await roundTrip()).toBe("hello");
    expect(errors.map(String)).toEqual(["Error: internal"]);
  });

  test("tunnels a WebSocket", async () => {
    const chat = Bun.serve<undefined>({
      hostname: "127.0.0.1",
      port: 0,
      fetch: (request, server) => (server.upgrade(request) ? undefined : new Response("no", { status: 400 })),
      websocket: { message: (socket, message) => void socket.send(`echo ${message}`) },
    });
    fixture.addCleanup(() => chat.stop(true));
    await fixture.apply({ "": [{ to: [{ address: "127.0.0.1", port: chat.port ?? 0 }] }] });
    const client = new WebSocket(`ws://127.0.0.1:${fixture.port}/chat`);
    client.onopen = () => client.send("you");
    const received = await new Promise((resolve) => {
      client.onmessage = ({ data }) => resolve(data);
    });
    expect(received).toBe("echo you");
    client.close();
    await until(() => fixture.connectionBudget.open === 0, "the end of the connection");
  });

  test("logs each request while the access log file exists", async () => {
    await fixture.apply({ "a.example": [{ to: [fixture.startBackend(() => new Response("12345"))] }] });
    mkdirSync(dirname(fixture.accessLogPath));
    fixture.addCleanup(() => rmSync(dirname(fixture.accessLogPath), { recursive: true }));
    writeFileSync(fixture.accessLogPath, "");
    await fixture.fetchText("a.example", '/x?y="', { headers: { "user-agent": "test" } });
    await until(() => readFileSync(fixture.accessLogPath, "utf8") !== "", "the line");
    expect(readFileSync(fixture.accessLogPath, "utf8")).toMatch(
      /^127\.0\.0\.1 - - \[.*Z\] "GET \/x\?y=%22 HTTP\/1.1" 200 5 "-" "test" 0\.\d{3} a\.example\/0 a\.example\n$/,
    );
  });
});
