import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import http2 from "node:http2";
import net from "node:net";
import { dirname } from "node:path";
import { until } from "../../../env/real/real.test_support.ts";
import { HttpBench, requestHttp2 } from "./ingress_proxy.test_support.ts";
import { bunWires } from "./transport/wire_bun.ts";
import { nodeWires } from "./transport/wire_node.ts";

/** The behaviour that the sockets of every runtime must provide. */
describe.each([
  ["Bun's sockets", bunWires],
  ["node's sockets", nodeWires],
])("the HTTP engine on %s", (_, wires) => {
  let bench: HttpBench;
  beforeEach(() => {
    bench = new HttpBench(wires);
  });
  afterEach(() => bench.close());

  test("leads requests to what host and path name", async () => {
    const [shop, api] = [bench.backend(() => new Response("shop")), bench.backend(() => new Response("api"))];
    await bench.apply({
      "shop.example": [{ path: { type: "prefix", value: "/api" }, to: [api] }, { to: [shop] }],
    });
    expect(await bench.text("shop.example", "/")).toBe("shop");
    expect(await bench.text("shop.example", "/api/v1")).toBe("api");
    expect(await bench.text("shop.example", "/apis")).toBe("shop");
    expect((await bench.get("other.example", "/")).status).toBe(404);
  });

  test("stops using a backend, also its open connections, while a NetworkPolicy restricts the pods behind it", async () => {
    const nodePort = bench.backend(() => new Response("pod"));
    const hosts = { "": [{ to: [nodePort] }] };
    await bench.apply(hosts);
    expect(await bench.text("any", "/")).toBe("pod");
    const restrictedFrontends = { addressed: [], nodePorts: [nodePort.port], nodeAddresses: [nodePort.address] };
    await bench.apply(hosts, [], { restrictedFrontends });
    expect((await bench.get("any", "/")).status).toBe(502);
    await bench.apply(hosts);
    expect(await bench.text("any", "/")).toBe("pod");
  });

  test("serves over TLS with a certificate of its own where none fits", async () => {
    await bench.apply({ "": [{ to: [bench.backend(() => new Response("safe"))] }] });
    const answer = await fetch(`https://127.0.0.1:${bench.securePort}/`, { tls: { rejectUnauthorized: false } });
    expect(await answer.text()).toBe("safe");
  });

  test("hands on bodies of any length both ways", async () => {
    const echo = bench.backend(async (request) => new Response(await request.arrayBuffer()));
    await bench.apply({ "": [{ to: [echo] }] });
    for (const origin of [`http://127.0.0.1:${bench.port}`, `https://127.0.0.1:${bench.securePort}`]) {
      for (const length of [0, 1, 1000, 100_000, 5_000_000]) {
        const body = new Uint8Array(length).map((_, at) => at * 7);
        const answer = await fetch(origin, { method: "POST", body, tls: { rejectUnauthorized: false } });
        expect(Buffer.compare(new Uint8Array(await answer.arrayBuffer()), body)).toBe(0);
      }
      const session = http2.connect(origin, { rejectUnauthorized: false });
      bench.cleanUp(() => session.destroy());
      const text = "0123456789".repeat(300_000);
      const answer = await requestHttp2(session, { ":method": "POST", ":path": "/" }, text);
      expect(answer.text === text).toBe(true);
    }
  });

  test("speaks HTTP/2 with TLS and without", async () => {
    const seen = bench.backend(async (request) => Response.json({ url: request.url, body: await request.text() }));
    await bench.apply({ "": [{ to: [seen] }] });
    for (const [scheme, port] of [
      ["http", bench.port],
      ["https", bench.securePort],
    ] as const) {
      const session = http2.connect(`${scheme}://127.0.0.1:${port}`, { rejectUnauthorized: false });
      bench.cleanUp(() => session.destroy());
      const answers = await Promise.all(
        [1, 2, 3].map((n) => requestHttp2(session, { ":method": "POST", ":path": `/${n}` }, `body ${n}`)),
      );
      expect(answers.map(({ status, text }) => [status, JSON.parse(text).body])).toEqual(
        [1, 2, 3].map((n) => [200, `body ${n}`]),
      );
    }
  });

  test("tells of a fault of ours, which ends one connection alone", async () => {
    const faults: unknown[] = [];
    wires.faultsTo((error) => faults.push(error));
    let isBroken = true;
    const listening = await wires.listen({ address: "127.0.0.1", port: 0 }, (wire) => {
      wire.events = {
        data(chunk) {
          if (isBroken) throw new Error("ours");
          wire.write(chunk, 0, chunk.length);
        },
        drained() {},
        ended: () => wire.close(),
        closed() {},
      };
    });
    bench.cleanUp(() => listening.stop());
    const say = () =>
      new Promise((resolve) => {
        const socket = net.connect(listening.port, "127.0.0.1", () => socket.write("hello"));
        socket.on("data", (chunk) => {
          resolve(String(chunk));
          socket.destroy();
        });
        socket.on("error", () => {});
        socket.on("close", () => resolve("cut"));
      });
    expect(await say()).toBe("cut");
    isBroken = false;
    expect(await say()).toBe("hello");
    expect(faults.map(String)).toEqual(["Error: ours"]);
  });

  test("joins what leaves HTTP", async () => {
    const chat = Bun.serve<undefined>({
      hostname: "127.0.0.1",
      port: 0,
      fetch: (request, server) => (server.upgrade(request) ? undefined : new Response("no", { status: 400 })),
      websocket: { message: (socket, message) => void socket.send(`heard ${message}`) },
    });
    bench.cleanUp(() => chat.stop(true));
    await bench.apply({ "": [{ to: [{ address: "127.0.0.1", port: chat.port ?? 0 }] }] });
    const client = new WebSocket(`ws://127.0.0.1:${bench.port}/chat`);
    client.onopen = () => client.send("you");
    const heard = await new Promise((resolve) => {
      client.onmessage = ({ data }) => resolve(data);
    });
    expect(heard).toBe("heard you");
    client.close();
    await until(() => bench.budget.open === 0, "the end of the connection");
  });

  test("writes a line for each request while there is a file for it", async () => {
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
