import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import tls from "node:tls";
import { until } from "../../../../env/real/real.test_support.ts";
import type { HttpRoute } from "../../../../ingress/http_state.ts";
import { errorCode } from "../../../../protocols/http2/frames.ts";
import { proxyProtocolHeader } from "../../relay/proxy_protocol.ts";
import { address, HttpBench } from "../ingress_proxy.test_support.ts";
import {
  dial,
  headersFrame,
  http2Outcome,
  http2Start,
  Peer,
  pseudoHeaders,
  rawBackend,
  SteppedClock,
  waitForBackend,
} from "../peers.test_support.ts";
import { bunWires } from "../transport/wire_bun.ts";
import { nodeWires } from "../transport/wire_node.ts";

const get = (headers = "") => `GET / HTTP/1.1\r\nHost: a\r\n${headers}\r\n`;
const secondClient = { localAddress: "127.0.0.2" };

describe.each([
  ["Bun's sockets", bunWires],
  ["node's sockets", nodeWires],
])("a listener on %s", (_, wires) => {
  let bench: HttpBench;
  beforeEach(() => {
    bench = new HttpBench(wires, new SteppedClock());
  });
  afterEach(() => bench.close());

  // Starts a backend that responds with "<CLIENT_IP SCHEME PORT HOST>", taken from the headers that the proxy adds.
  const echo = () =>
    bench.backend(({ headers }) => {
      const values = ["real-ip", "forwarded-proto", "forwarded-port", "forwarded-host"].map((name) =>
        headers.get(`x-${name}`),
      );
      return new Response(`<${values.join(" ")}>`);
    });

  // Sends a request, and returns the text between "<" and ">" in the response.
  async function forwardedValuesFor(client: Peer, request = get()): Promise<string> {
    client.received = "";
    await client.send(request).waitForText(">");
    return /<(.*)>/.exec(client.received)?.[1] ?? "";
  }

  test("serves IPv6 and IPv4 on the same port", async () => {
    bench.isLoopbackOnly = false;
    await bench.apply({ a: [{ to: [echo()] }] });
    for (const isSecure of [false, true])
      for (const host of ["::1", address])
        expect(await forwardedValuesFor(dial(bench, isSecure, { host }))).toStartWith(`${host} `);
  });

  test("reads X-Forwarded-* per request, and only from trusted proxies", async () => {
    bench.settings = { trustedProxies: [address, "10.0.0.0/8"] };
    await bench.apply({ a: [{ to: [echo()] }] });
    const forwardedRequest = get(
      "X-Forwarded-For: 6.6.6.6, 192.0.2.7, 10.1.1.1\r\nX-Forwarded-Proto: https\r\nX-Forwarded-Host: shop\r\n",
    );
    const proxy = dial(bench);
    expect(await forwardedValuesFor(proxy, forwardedRequest)).toBe("192.0.2.7 https 443 shop");
    expect(await forwardedValuesFor(proxy, get("X-Forwarded-For: [2001:db8::1]:5\r\nX-Forwarded-Port: 8080\r\n"))).toBe(
      "2001:db8::1 http 8080 a",
    );
    expect(await forwardedValuesFor(proxy, get("X-Forwarded-For: 6.6.6.6, unknown\r\nX-Forwarded-Proto: x\r\n"))).toBe(
      `${address} http 0 a`,
    );
    expect(await forwardedValuesFor(dial(bench, false, secondClient), forwardedRequest)).toBe("127.0.0.2 http 0 a");
  });

  test("serves the HTTPS routes of an Ingress if a trusted proxy has terminated TLS", async () => {
    const path = { type: "prefix", value: "/" } as const;
    const hostWithRoute = (key: string, body: string) => {
      // An "answer" filter sends a fixed response.
      const routes: HttpRoute[] = [{ key, path, filters: [{ type: "answer", status: 200, body }], backends: [] }];
      return { name: key.startsWith("ingress") ? "a" : "b", routes };
    };
    const listeners = [false, true].map((tls) => ({
      port: 0,
      address,
      tls,
      hosts: ["ingress/x/y/0", "httproute/x/y/0"].map((key) => hostWithRoute(key, tls ? "<secure>" : "<plain>")),
    }));
    await bench.ingressProxy.apply({ listeners, certificates: [], settings: { trustedProxies: [address] } }).opened;
    [bench.port = 0] = bench.ingressProxy.boundPorts;
    const https = get("X-Forwarded-Proto: https\r\n");
    expect(await forwardedValuesFor(dial(bench), https)).toBe("secure");
    expect(await forwardedValuesFor(dial(bench))).toBe("plain");
    expect(await forwardedValuesFor(dial(bench, false, secondClient), https)).toBe("plain");
    expect(await forwardedValuesFor(dial(bench), https.replace("Host: a", "Host: b"))).toBe("plain");
  });

  test.each([1, 2] as const)(
    "takes the client address from a version %d PROXY header, with and without TLS",
    async (version) => {
      bench.settings = { proxyProtocolFrom: [address], trustedProxies: [address] };
      await bench.apply({ a: [{ to: [echo()] }] });
      const header = Buffer.from(
        proxyProtocolHeader(version, { address: "192.0.2.7", port: 5 }, { address, port: 80 }),
      );
      // A TCP load balancer passes on the client's own X-Forwarded-For header, so that header must be ignored.
      const request = get("X-Forwarded-For: 6.6.6.6\r\n");
      expect(await forwardedValuesFor(dial(bench), header.toString("latin1") + request)).toStartWith("192.0.2.7 http ");

      // This fake load balancer sends the PROXY header and the ClientHello in one TCP segment, as real ones do.
      const balancer = await rawBackend(bench, ({ socket }) =>
        socket.once("data", (hello: Buffer) => {
          const upstream = dial(bench, false, { port: bench.securePort }).send(Buffer.concat([header, hello]));
          socket.pipe(upstream.socket).pipe(socket);
        }),
      );
      expect(await forwardedValuesFor(dial(bench, true, { port: balancer.port }), request)).toStartWith(
        "192.0.2.7 https ",
      );
      const plain = dial(bench, false, { port: bench.securePort }).send(header);
      await until(() => bench.budget.open === 3, "the connection");
      plain.socket.removeAllListeners("data");
      const secure = tls.connect({ socket: plain.socket, rejectUnauthorized: false, ALPNProtocols: ["h2"] });
      expect(
        await http2Outcome(new Peer(secure).send(http2Start).send(headersFrame(1, pseudoHeaders("GET", "/"), true))),
      ).toBe("200 end");
    },
  );

  test("requires the PROXY header from listed peers, and rejects it from others", async () => {
    bench.settings = { proxyProtocolFrom: [address] };
    await bench.apply({ a: [{ to: [echo()] }] });
    const clientWithoutHeader = dial(bench).send(get());
    await clientWithoutHeader.waitForClose();
    expect([clientWithoutHeader.received, bench.warnings]).toEqual(["", [expect.stringContaining("PROXY protocol")]]);
    await dial(bench, false, secondClient)
      .send(`PROXY TCP4 6.6.6.6 1.1.1.1 1 1\r\n${get()}`)
      .waitForText("HTTP/1.1 400 ");
    for (const isSecure of [false, true])
      expect(await forwardedValuesFor(dial(bench, isSecure, secondClient))).toStartWith("127.0.0.2 ");
  });

  test("limits connections per client and in total, including unfinished handshakes", async () => {
    bench.settings = { maxConnectionsPerClient: 2, maxConnections: 3 };
    await bench.apply({ a: [{ to: [echo()] }] });
    const held = [dial(bench), dial(bench, false, { port: bench.securePort })];
    await until(() => bench.budget.open === 2, "two connections");
    await dial(bench).waitForClose();
    expect(await forwardedValuesFor(dial(bench, false, secondClient))).toStartWith("127.0.0.2 ");
    await dial(bench, false, secondClient).waitForClose();
    expect(bench.warnings).toEqual([
      expect.stringContaining("connections-per-client was"),
      expect.stringContaining("max-connections was"),
    ]);
    for (const { socket } of held) socket.destroy();
    await until(() => bench.budget.open === 1, "the connections to close");
    expect(await forwardedValuesFor(dial(bench))).toStartWith(`${address} `);
  });

  test("counts concurrent HTTP/2 requests as connections, unless the client is a trusted proxy", async () => {
    bench.settings = { maxConnectionsPerClient: 2, trustedProxies: [secondClient.localAddress] };
    const backend = await rawBackend(bench);
    await bench.apply({ a: [{ to: [backend] }] });
    const request = (stream: number) => headersFrame(stream, pseudoHeaders("GET", "/"), true);
    const client = dial(bench).send(Buffer.concat([http2Start, ...[1, 3, 5].map(request)]));
    expect(await http2Outcome(client, 5)).toBe(`reset ${errorCode.refusedStream}`);
    for (const index of [0, 1])
      (await waitForBackend(backend, "\r\n\r\n", index)).send("HTTP/1.1 204 OK\r\nConnection: close\r\n\r\n");
    await Promise.all([http2Outcome(client, 1), http2Outcome(client, 3)]);
    client.send(request(7)).send(request(9));
    dial(bench, false, secondClient).send(Buffer.concat([http2Start, ...[1, 3, 5].map(request)]));
    await waitForBackend(backend, "\r\n\r\n", 6);
  });

  test.each([
    ["maxBufferedBytesPerClient", "--ingress-max-buffer-per-client was"],
    ["maxBufferedBytes", "--ingress-max-buffer was"],
  ])("resets only the client that exceeds %s", async (limit, warning) => {
    bench.settings = { [limit]: 500_000 };
    const large = bench.backend(() => new Response(Buffer.alloc(1 << 20)));
    await bench.apply({ a: [{ to: [echo()] }], large: [{ to: [large] }] });
    const bystander = dial(bench, false, secondClient);
    await forwardedValuesFor(bystander);
    const requests = Array.from({ length: 20 }, (_, at) =>
      headersFrame(at * 2 + 1, pseudoHeaders("GET", "/", "large"), true),
    );
    await dial(bench)
      .send(Buffer.concat([http2Start, ...requests]))
      .waitForClose();
    expect(bench.warnings).toEqual([expect.stringContaining(warning)]);
    expect(await forwardedValuesFor(bystander)).toStartWith("127.0.0.2 ");
  });

  test("pauses pipelined requests until the client reads the responses", async () => {
    bench.settings = { maxBufferedBytesPerClient: 4 << 20 };
    const body = `${"x".repeat(50_000)}|`;
    await bench.apply({ a: [{ filters: [{ type: "answer", status: 200, body }] }] });
    const client = dial(bench);
    client.send(get().repeat(600)).socket.pause();
    const served = () => bench.ingressProxy.metrics["a/0"]?.requests ?? 0;
    await until(() => served() > 0, "the first response");
    expect(served()).toBeLessThan(600);
    client.socket.resume().end();
    await client.waitForClose();
    expect(client.received.split("|").length - 1).toBe(600);
  });
});
