import { afterEach, describe, expect, test } from "bun:test";
import { once } from "node:events";
import net from "node:net";
import tls from "node:tls";
import { parseTlsSecret } from "../../../ingress/certificates.ts";
import type { HttpBackend, HttpFilter, TlsRoute } from "../../../ingress/http_state.ts";
import { certificateSecret } from "../../../ingress/objects.test_support.ts";
import { parseClientHello } from "../../../protocols/tls/client_hello.ts";
import { address, type Endpoint, HttpFixture } from "./ingress_proxy.test_support.ts";
import { dial, headersFrame, http2ClientPreface, pseudoHeaders, waitForHttp2Outcome } from "./peers.test_support.ts";
import { bunSocketProvider } from "./transport/wire_bun.ts";
import { nodeSocketProvider } from "./transport/wire_node.ts";

function keyPairFor(host: string) {
  const found = parseTlsSecret(certificateSecret("tls", host));
  if ("problem" in found) throw new Error(found.problem);
  return { hosts: [host], certificate: found.certificate, key: found.key, cert: found.certificate };
}
const proxyPair = keyPairFor("*.example.com");
const podPair = keyPairFor("pod.internal");
const clientPair = keyPairFor("client.internal");

let fixture: HttpFixture;
afterEach(() => fixture?.close());

async function startServer(server: net.Server): Promise<Endpoint> {
  await once(server.listen(0, address), "listening");
  fixture.addCleanup(() => server.close());
  return { address, port: (server.address() as net.AddressInfo).port };
}
const echo = (socket: net.Socket) => void socket.on("error", () => {}).pipe(socket);
const backendAt = (endpoints: Endpoint[], overrides: Partial<HttpBackend> = {}): HttpBackend => ({
  key: `shop/db:${endpoints[0]?.port}`,
  weight: 1,
  protocol: "http",
  endpoints,
  ...overrides,
});
const route = (name: string, mode: TlsRoute["mode"], ...backends: HttpBackend[]): TlsRoute => ({
  name,
  mode,
  backends,
});

/**
 * Sends `text` to the proxy over TLS. Returns the server certificate's common name, the ALPN protocol ("-" if none) and
 * the first `length` bytes of the reply. Returns "closed" if the connection closes first.
 */
function roundTrip(servername: string, text: string, length = text.length, overrides: tls.ConnectionOptions = {}) {
  const options = { host: address, port: fixture.securePort, servername, rejectUnauthorized: false };
  const socket = tls.connect({ ...options, ALPNProtocols: ["http/1.1"], ...overrides }, () => socket.write(text));
  let reply = "";
  return new Promise<string>((resolve) => {
    socket.on("data", (chunk: Buffer) => {
      reply += chunk;
      if (reply.length < length) return;
      resolve(`${socket.getPeerCertificate().subject.CN} ${socket.alpnProtocol || "-"} ${reply.slice(0, length)}`);
    });
    socket.on("error", () => resolve("closed")).on("close", () => resolve("closed"));
  }).finally(() => socket.destroy());
}
const get = (host: string, overrides?: tls.ConnectionOptions) =>
  roundTrip(host, `GET / HTTP/1.1\r\nhost: ${host}\r\n\r\n`, 12, overrides);

describe.each([
  ["Bun", bunSocketProvider],
  ["Node", nodeSocketProvider],
])("with the sockets of %s", (_, socketProvider) => {
  test("selects passthrough, termination or HTTPS on one port by server name", async () => {
    fixture = new HttpFixture(socketProvider);
    const secure = backendAt([await startServer(tls.createServer(podPair, echo))]);
    const plain = backendAt([await startServer(net.createServer(echo))]);
    const tlsRoutes = [
      route("*.example.com", "passthrough", secure),
      route("plain.example.com", "terminate", plain),
      route("web.example.com", "https"),
      route("empty.example.com", "passthrough", backendAt([])),
    ];
    await fixture.apply({ "": [{ to: [fixture.startBackend(() => new Response())] }] }, [proxyPair], { tlsRoutes });
    const large = "x".repeat(3 << 20);
    expect((await roundTrip("a.b.example.com", large)) === `pod.internal - ${large}`).toBe(true);
    expect(await roundTrip("plain.example.com", "hello")).toBe("*.example.com - hello");
    expect(await get("web.example.com")).toBe("*.example.com http/1.1 HTTP/1.1 200");
    expect(await get("other.test")).toBe("wherry.invalid http/1.1 HTTP/1.1 200");
    expect(await roundTrip("empty.example.com", "hello")).toBe("closed");
  });

  test("an HTTP/2 connection that is reused for the host of a TLSRoute gets 421", async () => {
    fixture = new HttpFixture(socketProvider);
    const tlsRoutes = [route("*.example.com", "passthrough", backendAt([])), route("web.example.com", "https")];
    await fixture.apply({ "": [{ to: [fixture.startBackend(() => new Response())] }] }, [proxyPair], { tlsRoutes });
    const client = dial(fixture, true, { servername: "web.example.com", ALPNProtocols: ["h2"] })
      .send(http2ClientPreface)
      .send(headersFrame(1, pseudoHeaders("GET", "/", "web.example.com"), true))
      .send(headersFrame(3, pseudoHeaders("GET", "/", "db.example.com"), true));
    expect([await waitForHttp2Outcome(client, 1), await waitForHttp2Outcome(client, 3)]).toEqual([
      "200 end",
      "421 end",
    ]);
  });

  test("a TLSRoute skips dead endpoints, and rejects unknown server names and denied source IPs", async () => {
    fixture = new HttpFixture(socketProvider);
    const closedServer = net.createServer();
    const dead = await startServer(closedServer);
    const live = await startServer(tls.createServer(podPair, echo));
    await once(closedServer.close(), "close");
    const tlsRoutes = [
      route("db.test", "passthrough", backendAt([dead, live])),
      route(
        "denied.test",
        "passthrough",
        backendAt([live], { filters: [{ type: "sources", allowed: ["192.0.2.0/24"] }] }),
      ),
    ];
    await fixture.apply({}, [], { tlsRoutes });
    const replies = [];
    for (const name of ["db.test", "db.test", "denied.test", "unknown.test"]) replies.push(await roundTrip(name, "hi"));
    expect(replies).toEqual(["pod.internal - hi", "pod.internal - hi", "closed", "closed"]);
  });

  test("verifies a backend's alternative names and presents the Gateway's client certificate", async () => {
    fixture = new HttpFixture(socketProvider);
    const pod = await startServer(tls.createServer({ ...podPair, ca: clientPair.cert, requestCert: true }, echo));
    const backendWithAltName = (value: string, identity: object) => {
      const verify = { name: "other.internal", ca: podPair.cert, altNames: [{ type: "DNS", value }] } as const;
      return backendAt([pod], { protocol: "https", tls: { serverName: "other.internal", verify, ...identity } });
    };
    const tlsRoutes = [
      route("good.example.com", "terminate", backendWithAltName("pod.internal", { clientCertificate: "id" })),
      route("wrong-name.example.com", "terminate", backendWithAltName("other.internal", { clientCertificate: "id" })),
      route("anonymous.example.com", "terminate", backendWithAltName("pod.internal", {})),
    ];
    await fixture.apply({}, [proxyPair, { ...clientPair, id: "id", hosts: [] }], { tlsRoutes });
    const replies = await Promise.all(tlsRoutes.map(({ name }) => roundTrip(name, "hi")));
    expect(replies).toEqual(["*.example.com - hi", "closed", "closed"]);
  });
});

test("a Gateway disconnects clients without a valid certificate, except in insecure fallback mode", async () => {
  fixture = new HttpFixture();
  const to = [fixture.startBackend(() => new Response())];
  const filter = { type: "clientCertificate", ca: clientPair.cert, depth: 8, passCertificate: false } as const;
  const strict: HttpFilter = { ...filter, verify: "on", inHandshake: true };
  const hosts = {
    "strict.example.com": [{ to, filters: [strict] }],
    "lax.example.com": [{ to, filters: [{ ...filter, verify: "any" } as const] }],
  };
  // Test with and without `tlsRoutes`, because a port with TLSRoutes reads the ClientHello before it starts the
  // handshake.
  for (const overrides of [{}, { tlsRoutes: [] }]) {
    await fixture.apply(hosts, [proxyPair], overrides);
    const statuses = (host: string) =>
      Promise.all([clientPair, podPair, {}].map(async (pair) => (await get(host, pair)).split(" ").at(-1)));
    expect(await statuses("strict.example.com")).toEqual(["200", "closed", "closed"]);
    expect(await statuses("lax.example.com")).toEqual(["200", "200", "200"]);
  }
});

test.each([{}, { tlsRoutes: [] }])(
  "the default host's CA applies to clients that send no server name, with %j",
  async (overrides) => {
    fixture = new HttpFixture();
    const to = [fixture.startBackend(() => new Response())];
    const filters = [
      { type: "clientCertificate", verify: "on", ca: clientPair.cert, depth: 1, passCertificate: false },
    ] as const;
    await fixture.apply({ "": [{ to, filters }], "open.example.com": [{ to }] }, [proxyPair], overrides);
    const replies = await Promise.all(
      [clientPair, podPair, {}].map((pair) => get(address, { ...pair, servername: "" })),
    );
    replies.push(await get("open.example.com"));
    expect(replies.map((reply) => reply.split(" ").at(-1))).toEqual(["200", "400", "400", "200"]);
  },
);

test("a Gateway's client certificate requirement does not apply to a TLSRoute in Terminate mode", async () => {
  fixture = new HttpFixture();
  const filters = [
    {
      type: "clientCertificate",
      verify: "on",
      inHandshake: true,
      ca: clientPair.cert,
      depth: 8,
      passCertificate: false,
    },
  ] as const;
  const tlsRoutes = [route("db.example.com", "terminate", backendAt([await startServer(net.createServer(echo))]))];
  await fixture.apply({ "": [{ to: [fixture.startBackend(() => new Response())], filters }] }, [proxyPair], {
    tlsRoutes,
  });
  expect(await roundTrip("db.example.com", "hello")).toBe("*.example.com - hello");
});

test("if two Gateways on one host trust different client CAs, an invalid client gets 400 instead of being disconnected", async () => {
  fixture = new HttpFixture();
  const to = [fixture.startBackend(() => new Response())];
  const strict = {
    type: "clientCertificate",
    verify: "on",
    inHandshake: true,
    depth: 8,
    passCertificate: false,
  } as const;
  // The two CA certificates lack a final newline, so the TLS library cannot load their concatenation. The test
  // therefore also covers a CA bundle that fails to load.
  const other = { to, path: { type: "prefix", value: "/other" }, filters: [{ ...strict, ca: podPair.cert }] } as const;
  await fixture.apply({ "": [other, { to, filters: [{ ...strict, ca: clientPair.cert }] }] }, [proxyPair]);
  const replies = await Promise.all([clientPair, podPair, {}].map((pair) => get("app.example.com", pair)));
  expect(replies.map((reply) => reply.split(" ").at(-1))).toEqual(["200", "400", "400"]);
});

test("parses split ClientHellos and never throws on corrupt input", async () => {
  fixture = new HttpFixture();
  const firstChunk = Promise.withResolvers<Buffer>();
  const { port } = await startServer(
    net.createServer((socket) => socket.on("error", () => {}).once("data", firstChunk.resolve)),
  );
  const client = tls.connect({ host: address, port, servername: "DB.example.com" }).on("error", () => {});
  const hello = await firstChunk.promise;
  client.destroy();
  const record = (bytes: Buffer) => Buffer.concat([Buffer.of(22, 3, 1, bytes.length >> 8, bytes.length & 255), bytes]);
  for (let at = 0; at < hello.length; at++) {
    expect(parseClientHello(hello.subarray(0, at))).toBe("incomplete");
    const split = Buffer.concat([record(hello.subarray(5, 5 + at)), record(hello.subarray(5 + at))]);
    expect(parseClientHello(split)).toEqual({ serverName: "db.example.com" });
    for (const byte of [0, 1, 255]) parseClientHello(Buffer.from(hello).fill(byte, at, at + 1));
  }
  expect(parseClientHello(Buffer.from("GET / HTTP/1.1\r\n"))).toBe("invalid");
});
