import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import tls from "node:tls";
import { until } from "../../../../env/real/real.test_support.ts";
import type { HttpRoute } from "../../../../ingress/http_state.ts";
import { errorCode } from "../../../../protocols/http2/frames.ts";
import { proxyProtocolHeader } from "../../relay/proxy_protocol.ts";
import { address, HttpFixture } from "../ingress_proxy.test_support.ts";
import {
  dial,
  headersFrame,
  http2ClientPreface,
  Peer,
  pseudoHeaders,
  SteppedClock,
  startRawBackend,
  waitForBackendToReceive,
  waitForHttp2Outcome,
} from "../peers.test_support.ts";
import { bunSocketProvider } from "../transport/wire_bun.ts";
import { nodeSocketProvider } from "../transport/wire_node.ts";

const rawGetRequest = (headers = "") => `GET / HTTP/1.1\r\nHost: a\r\n${headers}\r\n`;
const secondClient = { localAddress: "127.0.0.2" };

describe.each([
  ["Bun's sockets", bunSocketProvider],
  ["node's sockets", nodeSocketProvider],
])("a listener on %s", (_, socketProvider) => {
  let fixture: HttpFixture;
  beforeEach(() => {
    fixture = new HttpFixture(socketProvider, new SteppedClock());
  });
  afterEach(() => fixture.close());

  // Starts a backend that responds with "<CLIENT_IP SCHEME PORT HOST>", taken from the headers that the proxy adds.
  const startEchoBackend = () =>
    fixture.startBackend(({ headers }) => {
      const values = ["real-ip", "forwarded-proto", "forwarded-port", "forwarded-host"].map((name) =>
        headers.get(`x-${name}`),
      );
      return new Response(`<${values.join(" ")}>`);
    });

  // Sends a request, and returns the text between "<" and ">" in the response.
  async function responseTextFor(client: Peer, request = rawGetRequest()): Promise<string> {
    client.received = "";
    await client.send(request).waitForText(">");
    return /<(.*)>/.exec(client.received)?.[1] ?? "";
  }

  test("serves IPv6 and IPv4 on the same port", async () => {
    fixture.isLoopbackOnly = false;
    await fixture.apply({ a: [{ to: [startEchoBackend()] }] });
    for (const isSecure of [false, true])
      for (const host of ["::1", address])
        expect(await responseTextFor(dial(fixture, isSecure, { host }))).toStartWith(`${host} `);
  });

  test("reads X-Forwarded-* per request, and only from trusted proxies", async () => {
    fixture.settings = { trustedProxies: [address, "10.0.0.0/8"] };
    await fixture.apply({ a: [{ to: [startEchoBackend()] }] });
    const forwardedRequest = rawGetRequest(
      "X-Forwarded-For: 6.6.6.6, 192.0.2.7, 10.1.1.1\r\nX-Forwarded-Proto: https\r\nX-Forwarded-Host: shop\r\n",
    );
    const proxy = dial(fixture);
    expect(await responseTextFor(proxy, forwardedRequest)).toBe("192.0.2.7 https 443 shop");
    expect(
      await responseTextFor(proxy, rawGetRequest("X-Forwarded-For: [2001:db8::1]:5\r\nX-Forwarded-Port: 8080\r\n")),
    ).toBe("2001:db8::1 http 8080 a");
    expect(
      await responseTextFor(proxy, rawGetRequest("X-Forwarded-For: 6.6.6.6, unknown\r\nX-Forwarded-Proto: x\r\n")),
    ).toBe(`${address} http 0 a`);
    expect(await responseTextFor(dial(fixture, false, secondClient), forwardedRequest)).toBe("127.0.0.2 http 0 a");
  });

  test("ignores the host and the port that a visitor claims through a CDN", async () => {
    fixture.settings = { trustedProxies: [address] };
    await fixture.apply({ a: [{ to: [startEchoBackend()] }] });
    const claims = "X-Forwarded-Host: evil.example\r\nX-Forwarded-Port: 666\r\n";
    const ofCdn = "X-Forwarded-For: 192.0.2.7\r\nX-Forwarded-Proto: https\r\nCDN-Loop: cloudflare; loops=1\r\n";
    expect(await responseTextFor(dial(fixture), rawGetRequest(claims + ofCdn))).toBe("192.0.2.7 https 443 a");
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
    await fixture.ingressProxy.apply({ listeners, certificates: [], settings: { trustedProxies: [address] } }).opened;
    [fixture.port = 0] = fixture.ingressProxy.boundPorts;
    const https = rawGetRequest("X-Forwarded-Proto: https\r\n");
    expect(await responseTextFor(dial(fixture), https)).toBe("secure");
    expect(await responseTextFor(dial(fixture))).toBe("plain");
    expect(await responseTextFor(dial(fixture, false, secondClient), https)).toBe("plain");
    expect(await responseTextFor(dial(fixture), https.replace("Host: a", "Host: b"))).toBe("plain");
  });

  test.each([1, 2] as const)(
    "takes the client address from a version %d PROXY header, with and without TLS",
    async (version) => {
      fixture.settings = { proxyProtocolFrom: [address], trustedProxies: [address] };
      await fixture.apply({ a: [{ to: [startEchoBackend()] }] });
      const header = Buffer.from(
        proxyProtocolHeader(version, { address: "192.0.2.7", port: 5 }, { address, port: 80 }),
      );
      // A TCP load balancer passes on the client's own X-Forwarded-For header, so that header must be ignored.
      const request = rawGetRequest("X-Forwarded-For: 6.6.6.6\r\n");
      expect(await responseTextFor(dial(fixture), header.toString("latin1") + request)).toStartWith("192.0.2.7 http ");

      // This fake load balancer sends the PROXY header and the ClientHello in one TCP segment, as real ones do.
      const balancer = await startRawBackend(fixture, ({ socket }) =>
        socket.once("data", (hello: Buffer) => {
          const upstream = dial(fixture, false, { port: fixture.securePort }).send(Buffer.concat([header, hello]));
          socket.pipe(upstream.socket).pipe(socket);
        }),
      );
      expect(await responseTextFor(dial(fixture, true, { port: balancer.port }), request)).toStartWith(
        "192.0.2.7 https ",
      );
      const plain = dial(fixture, false, { port: fixture.securePort }).send(header);
      await until(() => fixture.connectionBudget.open === 3, "the connection");
      plain.socket.removeAllListeners("data");
      const secure = tls.connect({ socket: plain.socket, rejectUnauthorized: false, ALPNProtocols: ["h2"] });
      expect(
        await waitForHttp2Outcome(
          new Peer(secure).send(http2ClientPreface).send(headersFrame(1, pseudoHeaders("GET", "/"), true)),
        ),
      ).toBe("200 end");
    },
  );

  test("requires the PROXY header from peers in proxyProtocolFrom, and rejects the header from other peers", async () => {
    fixture.settings = { proxyProtocolFrom: [address] };
    await fixture.apply({ a: [{ to: [startEchoBackend()] }] });
    const clientWithoutHeader = dial(fixture).send(rawGetRequest());
    await clientWithoutHeader.waitForClose();
    expect([clientWithoutHeader.received, fixture.warnings]).toEqual(["", [expect.stringContaining("PROXY protocol")]]);
    await dial(fixture, false, secondClient)
      .send(`PROXY TCP4 6.6.6.6 1.1.1.1 1 1\r\n${rawGetRequest()}`)
      .waitForText("HTTP/1.1 400 ");
    for (const isSecure of [false, true])
      expect(await responseTextFor(dial(fixture, isSecure, secondClient))).toStartWith("127.0.0.2 ");
  });

  test("limits connections per client and in total, including unfinished handshakes", async () => {
    fixture.settings = { maxConnectionsPerClient: 2, maxConnections: 3 };
    await fixture.apply({ a: [{ to: [startEchoBackend()] }] });
    const openClients = [dial(fixture), dial(fixture, false, { port: fixture.securePort })];
    await until(() => fixture.connectionBudget.open === 2, "two connections");
    await dial(fixture).waitForClose();
    expect(await responseTextFor(dial(fixture, false, secondClient))).toStartWith("127.0.0.2 ");
    await dial(fixture, false, secondClient).waitForClose();
    expect(fixture.warnings).toEqual([
      expect.stringContaining("connections-per-client was"),
      expect.stringContaining("max-connections was"),
    ]);
    for (const { socket } of openClients) socket.destroy();
    await until(() => fixture.connectionBudget.open === 1, "the connections to close");
    expect(await responseTextFor(dial(fixture))).toStartWith(`${address} `);
  });

  test("counts each concurrent HTTP/2 request towards the client's connection limit, unless the client is a trusted proxy", async () => {
    fixture.settings = { maxConnectionsPerClient: 2, trustedProxies: [secondClient.localAddress] };
    const backend = await startRawBackend(fixture);
    await fixture.apply({ a: [{ to: [backend] }] });
    const request = (stream: number) => headersFrame(stream, pseudoHeaders("GET", "/"), true);
    const client = dial(fixture).send(Buffer.concat([http2ClientPreface, ...[1, 3, 5].map(request)]));
    expect(await waitForHttp2Outcome(client, 5)).toBe(`reset ${errorCode.refusedStream}`);
    for (const index of [0, 1])
      (await waitForBackendToReceive(backend, "\r\n\r\n", index)).send("HTTP/1.1 204 OK\r\nConnection: close\r\n\r\n");
    await Promise.all([waitForHttp2Outcome(client, 1), waitForHttp2Outcome(client, 3)]);
    client.send(request(7)).send(request(9));
    dial(fixture, false, secondClient).send(Buffer.concat([http2ClientPreface, ...[1, 3, 5].map(request)]));
    await waitForBackendToReceive(backend, "\r\n\r\n", 6);
  });

  test.each([
    ["maxBufferedBytesPerClient", "--ingress-max-buffer-per-client was"],
    ["maxBufferedBytes", "--ingress-max-buffer was"],
  ])("resets only the client that exceeds %s", async (limit, warning) => {
    fixture.settings = { [limit]: 500_000 };
    const large = fixture.startBackend(() => new Response(Buffer.alloc(1 << 20)));
    await fixture.apply({ a: [{ to: [startEchoBackend()] }], large: [{ to: [large] }] });
    const bystander = dial(fixture, false, secondClient);
    await responseTextFor(bystander);
    const requests = Array.from({ length: 20 }, (_, at) =>
      headersFrame(at * 2 + 1, pseudoHeaders("GET", "/", "large"), true),
    );
    await dial(fixture)
      .send(Buffer.concat([http2ClientPreface, ...requests]))
      .waitForClose();
    expect(fixture.warnings).toEqual([expect.stringContaining(warning)]);
    expect(await responseTextFor(bystander)).toStartWith("127.0.0.2 ");
  });

  test("pauses pipelined requests until the client reads the responses", async () => {
    fixture.settings = { maxBufferedBytesPerClient: 4 << 20 };
    const body = `${"x".repeat(50_000)}|`;
    await fixture.apply({ a: [{ filters: [{ type: "answer", status: 200, body }] }] });
    const client = dial(fixture);
    client.send(rawGetRequest().repeat(600)).socket.pause();
    const servedCount = () => fixture.ingressProxy.metrics["a/0"]?.requests ?? 0;
    await until(() => servedCount() > 0, "the first response");
    expect(servedCount()).toBeLessThan(600);
    client.socket.resume().end();
    await client.waitForClose();
    expect(client.received.split("|").length - 1).toBe(600);
  });
});
