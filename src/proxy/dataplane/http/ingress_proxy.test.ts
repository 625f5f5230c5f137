import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import http2 from "node:http2";
import net from "node:net";
import { dirname } from "node:path";
import { until } from "../../../env/real/real.test_support.ts";
import { HttpBench, requestHttp2 } from "./ingress_proxy.test_support.ts";
import { bunWires } from "./transport/wire_bun.ts";
import { nodeWires } from "./transport/wire_node.ts";

/** These tests run against the socket implementation of each runtime. */
describe.each([
  ["Bun's sockets", bunWires],
  ["node's sockets", nodeWires],
])("the ingress proxy on %s", (_, wires) => {
  let bench: HttpBench;
  beforeEach(() => {
    bench = new HttpBench(wires);
  });
  afterEach(() => bench.close());

  test("routes requests by host and path", async () => {
    const [shop, api] = [bench.backend(() => new Response("shop")), bench.backend(() => new Response("api"))];
    await bench.apply({
      "shop.example": [{ path: { type: "prefix", value: "/api" }, to: [api] }, { to: [shop] }],
    });
    expect(await bench.text("shop.example", "/")).toBe("shop");
    expect(await bench.text("shop.example", "/api/v1")).toBe("api");
    expect(await bench.text("shop.example", "/apis")).toBe("shop");
    expect((await bench.get("other.example", "/")).status).toBe(404);
  });

  test("stops forwarding to a backend while a NetworkPolicy restricts its pods", async () => {
    const nodePort = bench.backend(() => new Response("pod"));
    const hosts = { "": [{ to: [nodePort] }] };
    await bench.apply(hosts);
    expect(await bench.text("any", "/")).toBe("pod");
    // Frontends are Service addresses and ports. Restrict only the node port, and no "ADDRESS:PORT" pair (`addressed`).
    const restrictedFrontends = { addressed: [], nodePorts: [nodePort.port], nodeAddresses: [nodePort.address] };
    await bench.apply(hosts, [], { restrictedFrontends });
    expect((await bench.get("any", "/")).status).toBe(502);
    await bench.apply(hosts);
    expect(await bench.text("any", "/")).toBe("pod");
  });

  test("serves TLS with a self-signed certificate if no certificate matches", async () => {
    await bench.apply({ "": [{ to: [bench.backend(() => new Response("safe"))] }] });
    const response = await fetch(`https://127.0.0.1:${bench.securePort}/`, { tls: { rejectUnauthorized: false } });
    expect(await response.text()).toBe("safe");
  });

  test("forwards bodies of any length in both directions", async () => {
    const echo = bench.backend(async (request) => new Response(await request.arrayBuffer()));
    await bench.apply({ "": [{ to: [echo] }] });
    for (const origin of [`http://127.0.0.1:${bench.port}`, `https://127.0.0.1:${bench.securePort}`]) {
      for (const length of [0, 1, 1000, 100_000, 5_000_000]) {
        const body = new Uint8Array(length).map((_, at) => at * 7);
        const response = await fetch(origin, { method: "POST", body, tls: { rejectUnauthorized: false } });
        expect(Buffer.compare(new Uint8Array(await response.arrayBuffer()), body)).toBe(0);
      }
      const session = http2.connect(origin, { rejectUnauthorized: false });
      bench.cleanUp(() => session.destroy());
      const text = "0123456789".repeat(300_000);
      const response = await requestHttp2(session, { ":method": "POST", ":path": "/" }, text);
      expect(response.text === text).toBe(true);
    }
  });

  test("serves HTTP/2 with and without TLS", async () => {
    const reportingBackend = bench.backend(async (request) =>
      Response.json({ url: request.url, body: await request.text() }),
    );
    await bench.apply({ "": [{ to: [reportingBackend] }] });
    for (const [scheme, port] of [
      ["http", bench.port],
      ["https", bench.securePort],
    ] as const) {
      const session = http2.connect(`${scheme}://127.0.0.1:${port}`, { rejectUnauthorized: false });
      bench.cleanUp(() => session.destroy());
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
    wires.onInternalError((error) => errors.push(error));
    let isBroken = true;
    const listening = await wires.listen({ address: "127.0.0.1", port: 0 }, (wire) => {
      wire.events = {
        data(chunk) {
          if (isBroken) throw new Error("internal");
          wire.write(chunk, 0, chunk.length);
        },
        drained() {},
        ended: () => wire.close(),
        closed() {},
      };
    });
    bench.cleanUp(() => listening.stop());
    const roundTrip = () =>
      new Promise((resolve) => {
        const socket = net.connect(listening.port, "127.0.0.1", () => socket.write("hello"));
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
    bench.cleanUp(() => chat.stop(true));
    await bench.apply({ "": [{ to: [{ address: "127.0.0.1", port: chat.port ?? 0 }] }] });
    const client = new WebSocket(`ws://127.0.0.1:${bench.port}/chat`);
    client.onopen = () => client.send("you");
    const received = await new Promise((resolve) => {
      client.onmessage = ({ data }) => resolve(data);
    });
    expect(received).toBe("echo you");
    client.close();
    await until(() => bench.budget.open === 0, "the end of the connection");
  });

  test("logs each request while the access log file exists", async () => {
    await bench.apply({ "a.example": [{ to: [bench.backend(() => new Response("12345"))] }] });
    mkdirSync(dirname(bench.accessLogPath));
    bench.cleanUp(() => rmSync(dirname(bench.accessLogPath), { recursive: true }));
    writeFileSync(bench.accessLogPath, "");
    await bench.text("a.example", '/x?y="', { headers: { "user-agent": "test" } });
    await until(() => readFileSync(bench.accessLogPath, "utf8") !== "", "the line");
    expect(readFileSync(bench.accessLogPath, "utf8")).toMatch(
      /^127\.0\.0\.1 - - \[.*Z\] "GET \/x\?y=%22 HTTP\/1.1" 200 5 "-" "test" 0\.\d{3} a\.example\/0 a\.example\n$/,
    );
  });
});
