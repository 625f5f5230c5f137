import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { createHash, randomBytes } from "node:crypto";
import { once } from "node:events";
import http2 from "node:http2";
import tls from "node:tls";
import { challengePath } from "../../../ingress/managed_tls.ts";
import { createSelfSigned } from "../../../protocols/tls/self_signed.ts";
import { proxyState } from "../../state.test_support.ts";
import { address, requestHttp2, type TestRoute } from "../http/ingress_proxy.test_support.ts";
import { tokenHost } from "../http/probe.ts";
import { bunSocketProvider } from "../http/transport/wire_bun.ts";
import { nodeSocketProvider } from "../http/transport/wire_node.ts";
import { echo, portOf, RelayFixture, requestText, type TestServer, until } from "./relay.test_support.ts";

describe.each([
  ["Bun's sockets", bunSocketProvider],
  ["node:net", nodeSocketProvider],
])("through a relay, on %s", (_, sockets) => {
  let fixture: RelayFixture;
  let server: TestServer;
  let app: TestRoute;

  beforeEach(async () => {
    fixture = new RelayFixture(sockets);
    await fixture.startRelay();
    server = await fixture.connectServer();
    app = {
      to: [server.http.startBackend(({ headers }) => new Response(`app saw ${headers.get("x-forwarded-for")}`))],
    };
  });
  afterEach(() => fixture.close());

  const connectHttp2 = (servername: string) => {
    const session = http2.connect(`https://${address}:${fixture.ports.https}`, {
      servername,
      rejectUnauthorized: false,
    });
    fixture.addCleanup(() => session.destroy());
    return session.on("error", () => {});
  };

  test("the app and its allow-list see the visitor's address, and no forged header counts", async () => {
    server.http.settings = { trustedProxies: ["0.0.0.0/0"], proxyProtocolFrom: ["0.0.0.0/0"] };
    await server.http.apply({
      "shop.test": [{ ...app, filters: [{ type: "sources", allowed: ["203.0.113.7", "10.0.0.0/8"] }] }],
    });
    const forged = "X-Forwarded-For: 10.0.0.1\r\n";
    expect(await fixture.https("shop.test", "shop.test", forged)).toEndWith("app saw 203.0.113.7");
    fixture.visitorAddress = "2001:db8::1";
    expect(await fixture.https("shop.test", "shop.test", forged)).toStartWith("HTTP/1.1 403");
    const peer = fixture.connect(fixture.ports.http);
    peer.socket.write(`PROXY TCP4 10.0.0.1 10.0.0.2 1 80\r\n${requestText("shop.test", "/")}`);
    expect(await peer.rest()).toStartWith("HTTP/1.1 400");
    await until(() => server.http.connectionBudget.open === 0);
  });

  test("a request for an unpublished host is refused, whatever the TLS name", async () => {
    await server.http.apply({ "shop.test": [app], "private.test": [app] });
    expect(await fixture.https("private.test")).toBe("");
    expect(await fixture.https("shop.test", "private.test")).toStartWith("HTTP/1.1 421");
    expect(await fixture.https(tokenHost, "private.test")).toStartWith("HTTP/1.1 421");
    expect(await fixture.http("private.test", "/")).toStartWith("HTTP/1.1 421");
    const absolute = fixture.connectTls("shop.test");
    absolute.socket.write(requestText("shop.test", "https://private.test/"));
    expect(await absolute.rest()).toMatch(/^HTTP\/1.1 4\d\d/);
    const session = connectHttp2("shop.test");
    expect((await requestHttp2(session, { ":authority": "shop.test", ":path": "/" })).status).toBe(200);
    expect((await requestHttp2(session, { ":authority": "private.test", ":path": "/" })).status).toBe(421);
  });

  test("a private route under a published domain answers 404, and closes the connections that have used it", async () => {
    const admin: TestRoute = { ...app, key: "admin", path: { type: "prefix", value: "/admin" } };
    await server.http.apply({ "shop.test": [admin, app] });
    const earlier = connectHttp2("shop.test");
    expect((await requestHttp2(earlier, { ":authority": "shop.test", ":path": "/admin" })).status).toBe(200);
    server.publish({ privateRoutes: [{ domain: "shop.test", key: "admin" }] });
    await until(() => earlier.destroyed);
    const session = connectHttp2("shop.test");
    const statusOf = async (path: string) =>
      (await requestHttp2(session, { ":authority": "shop.test", ":path": path })).status;
    expect([await statusOf("/admin/users"), await statusOf("/%61dmin"), await statusOf("/")]).toEqual([404, 404, 200]);
  });

  test("port 80 answers challenges and redirects, and never with an app's content", async () => {
    const challenge: TestRoute = {
      path: { type: "exact", value: `${challengePath}token` },
      filters: [{ type: "answer", status: 200, body: "proof", contentType: "text/plain" }],
    };
    await server.http.apply({ "shop.test": [challenge, app] });
    expect(await fixture.http("shop.test", `${challengePath}token`)).toEndWith("proof");
    for (const path of ["/cart?a=1", `${challengePath}other`, `${challengePath}../../cart`]) {
      const response = await fixture.http("shop.test", path);
      expect(response).toStartWith("HTTP/1.1 308");
      expect(response.toLowerCase()).toContain(`location: https://shop.test${path}\r\n`);
    }
  });

  test("a server without any Ingress answers the probes on both ports", async () => {
    expect((await fixture.http(tokenHost, "/abc")).toLowerCase()).toContain("wherry-check-token: abc");
    expect(await fixture.https(tokenHost)).toStartWith("HTTP/1.1 200");
  });

  test("a passthrough route for every name gets only the published ones", async () => {
    const { certificate, key } = createSelfSigned("backend.test", Date.now());
    const backend = tls.createServer({ cert: certificate, key }, (socket) => socket.end("from the backend"));
    fixture.addCleanup(() => backend.close());
    await once(backend.listen(0, address), "listening");
    const backends = [
      { key: "b", weight: 1, protocol: "http", endpoints: [{ address, port: portOf(backend) }] },
    ] as const;
    await server.http.apply({}, [], { tlsRoutes: [{ name: "", mode: "passthrough", backends }] });
    expect(await fixture.connectTls("shop.test").rest()).toBe("from the backend");
    expect(await fixture.https(tokenHost)).toStartWith("HTTP/1.1 200");
  });

  test("withdrawing a domain closes the connections that have used it, and no others", async () => {
    const backend = await fixture.listen((socket) =>
      socket.once("data", () => {
        socket.write("HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n");
        echo(socket);
      }),
    );
    const chat = [{ to: [{ address, port: portOf(backend) }] }];
    await server.http.apply({ "shop.test": chat, "chat.test": chat, "blog.test": [app] });
    server.publish({ domains: ["shop.test", "chat.test", "blog.test"] });
    await until(async () => (await fixture.https("blog.test")) !== "");
    const openWebSocket = async (host: string) => {
      const peer = fixture.connectTls(host);
      peer.socket.write(`GET / HTTP/1.1\r\nHost: ${host}\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n`);
      await until(() => peer.text.startsWith("HTTP/1.1 101"));
      expect(await peer.echoes("hello")).toBe(true);
      return peer;
    };
    const kept = await openWebSocket("shop.test");
    const withdrawn = await openWebSocket("chat.test");
    const shared = connectHttp2("shop.test");
    expect((await requestHttp2(shared, { ":authority": "blog.test", ":path": "/" })).status).toBe(200);

    server.publish({ domains: ["shop.test"] });
    await until(() => withdrawn.isClosed && shared.destroyed);
    expect(await kept.echoes("still here")).toBe(true);
    server.client.apply(proxyState());
    await kept.rest();
    expect(server.client.status).toBeUndefined();
  });

  test("a visitor who reads late, and still sends, gets the whole response after the server has closed", async () => {
    const body = "x".repeat(1 << 20);
    await server.http.apply({ "shop.test": [{ to: [server.http.startBackend(() => new Response(body))] }] });
    const peer = fixture.connectTls("shop.test");
    peer.socket.write(requestText("shop.test", "/"));
    await until(() => peer.text !== "");
    peer.socket.pause().write("late");
    await Bun.sleep(50);
    peer.socket.resume();
    expect((await peer.rest()).split("\r\n\r\n")[1]?.length).toBe(body.length);
    await until(() => server.http.connectionBudget.open === 0);
  });

  test("a hold delays a request, and a draining HTTP/2 connection finishes its download", async () => {
    const endpoints = [server.http.startBackend(() => new Response("x".repeat(2 << 20)))];
    const hosts = {
      "shop.test": [{ backends: [{ key: "shop/web:80", weight: 1, protocol: "http", endpoints }] }],
    } as const;
    await server.http.apply(hosts, [], { heldServices: ["shop/web"] });
    const session = connectHttp2("shop.test");
    const response = requestHttp2(session, { ":authority": "shop.test", ":path": "/" });
    await until(() => server.http.ingressProxy.status.heldRequests === 1);
    await server.http.apply(hosts);
    server.http.ingressProxy.handOver();
    expect((await response).text.length).toBe(2 << 20);
    await until(() => session.destroyed && server.http.connectionBudget.open === 0);
  });

  const publishPort = async (accept: Parameters<RelayFixture["publishedPort"]>[0], changes = {}) => {
    const port = { ...(await fixture.publishedPort(accept)), ...changes };
    server.publish({ ports: [port] });
    await fixture.untilOpen(port.port);
    return port;
  };

  test("a port passes an upload with back-pressure, and the answer after a half-close", async () => {
    const { port } = await publishPort((socket) => {
      const hash = createHash("sha256");
      socket.once("data", () => setTimeout(() => socket.resume(), 100) && socket.pause());
      socket.on("data", (chunk: Buffer) => hash.update(chunk)).on("end", () => socket.end(hash.digest("hex")));
    });
    const upload = randomBytes(24 << 20);
    const peer = fixture.connect(port);
    peer.socket.end(upload);
    expect(await peer.rest()).toBe(createHash("sha256").update(upload).digest("hex"));
    await until(() => server.http.connectionBudget.open === 0);
  });

  test("a port passes a download after a half-close to a visitor who reads late", async () => {
    const { port } = await publishPort((socket) => socket.resume().on("end", () => socket.end(Buffer.alloc(6 << 20))));
    const peer = fixture.connect(port);
    peer.socket.end();
    await until(() => peer.text !== "");
    peer.socket.pause();
    await Bun.sleep(100);
    peer.socket.resume();
    expect((await peer.rest()).length).toBe(6 << 20);
  });

  test("a port admits only visitors in every allow-list, and closes those that it no longer admits", async () => {
    const allowLists = [["203.0.113.0/24", "198.51.100.0/24"], ["203.0.113.0/28"]];
    const port = await publishPort((socket) => socket.write("welcome") && echo(socket), { allowLists });
    const first = fixture.connect(port.port);
    await until(() => first.text === "welcome");
    fixture.visitorAddress = "198.51.100.1";
    expect(await fixture.connect(port.port).rest()).toBe("");
    fixture.visitorAddress = "203.0.113.8";
    const second = fixture.connect(port.port);
    await until(() => second.text === "welcome");

    server.publish({ ports: [{ ...port, allowLists: [["203.0.113.8/32"]] }] });
    await first.rest();
    expect(await second.echoes("still here")).toBe(true);
    server.publish({ ports: [] });
    await second.rest();
    await until(async () => !(await fixture.isOpen(port.port)));
  });

  test("the API's port leads to its Unix socket, with the visitor's address first", async () => {
    await fixture.listen(echo, fixture.apiSocketPath);
    const { port } = await publishPort(() => {}, { isApi: true });
    const peer = fixture.connect(port);
    expect(await peer.echoes("hello")).toBe(true);
    expect(peer.text).toBe(`PROXY TCP4 203.0.113.7 0.0.0.0 0 ${port}\r\nhello`);
  });
});

test("a connection that was reset before it was accepted has an empty address", async () => {
  const addresses: string[] = [];
  const listener = await bunSocketProvider.listen({ address, port: 0 }, (wire) => void addresses.push(wire.address()));
  // The event loop is blocked until the other process has connected and reset.
  const script = `await Bun.connect({ hostname: "${address}", port: ${listener.port}, socket: { data() {}, open: (s) => s.terminate() } })`;
  Bun.spawnSync([process.execPath, "-e", script]);
  await until(() => addresses.length > 0).finally(() => listener.stop());
  expect(addresses).toEqual([""]);
});
