import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import http2 from "node:http2";
import net from "node:net";
import { until } from "../../../env/real/real.test_support.ts";
import { address, type Endpoint, HttpFixture, requestHttp2 } from "./ingress_proxy.test_support.ts";

let fixture: HttpFixture;
beforeEach(() => {
  fixture = new HttpFixture();
});
afterEach(() => fixture.close());

/** Starts a raw TCP server that passes each connection to `serve`. */
async function startRawServer(serve: (socket: net.Socket) => void): Promise<Endpoint> {
  const sockets = new Set<net.Socket>();
  const server = net.createServer((socket) => {
    sockets.add(socket);
    socket.on("error", () => {});
    serve(socket);
  });
  await new Promise<void>((resolve) => server.listen(0, address, resolve));
  fixture.addCleanup(() => {
    for (const socket of sockets) socket.destroy();
    server.close();
  });
  const bound = server.address();
  return { address, port: typeof bound === "object" ? (bound?.port ?? 0) : 0 };
}

/** Returns an endpoint on which nothing listens. */
async function closedEndpoint(): Promise<Endpoint> {
  const server = net.createServer();
  await new Promise<void>((resolve) => server.listen(0, address, resolve));
  const bound = server.address();
  await new Promise((resolve) => server.close(resolve));
  return { address, port: typeof bound === "object" ? (bound?.port ?? 0) : 0 };
}

const okResponse = (text: string) => `HTTP/1.1 200 OK\r\nContent-Length: ${text.length}\r\n\r\n${text}`;

describe("an HTTP/1.1 connection", () => {
  test("accepts pipelined requests and responds in order", async () => {
    const echo = fixture.startBackend(async (request) => {
      if (request.url.endsWith("/1")) await Bun.sleep(20);
      return new Response(`${new URL(request.url).pathname}${await request.text()};`);
    });
    await fixture.apply({ a: [{ to: [echo] }] });
    const post = (n: number) => `POST /${n} HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n\r\n${n}`;
    const received = await fixture.sendRaw(post(1) + post(2) + post(3), (text) => text.includes("/33;"));
    expect(received.match(/\/\d+;/g)).toEqual(["/11;", "/22;", "/33;"]);
  });

  test("closes after the error response to a malformed request", async () => {
    const requestedUrls: string[] = [];
    const recordingBackend = fixture.startBackend((request) => {
      requestedUrls.push(request.url);
      return new Response("ok");
    });
    await fixture.apply({ "": [{ to: [recordingBackend] }] });
    for (const [text, status] of [
      ["GET / HTTP/1.1\r\n\r\n", 400],
      ["POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n", 400],
      [`GET / HTTP/1.1\r\nHost: a\r\nX: ${"x".repeat(70_000)}\r\n\r\n`, 431],
      ["\x16\x03\x01", 400],
    ] as const) {
      const received = await fixture.sendRaw(`${text}GET /smuggled HTTP/1.1\r\nHost: a\r\n\r\n`);
      expect(received).toStartWith(`HTTP/1.1 ${status} `);
      expect(received.match(/HTTP\/1.1/g)).toHaveLength(1);
    }
    expect(requestedUrls).toEqual([]);
  });

  test("sends 100 Continue before it reads a body", async () => {
    const echo = fixture.startBackend(async (request) => new Response(await request.text()));
    await fixture.apply({ a: [{ to: [echo] }], b: [] });
    const socket = net.connect(fixture.port, address);
    let received = "";
    socket.on("data", (chunk) => {
      received += chunk;
    });
    socket.write("POST / HTTP/1.1\r\nHost: a\r\nExpect: 100-continue\r\nContent-Length: 5\r\n\r\n");
    await until(() => received === "HTTP/1.1 100 Continue\r\n\r\n", "100");
    socket.write("hello");
    await until(() => received.endsWith("hello"), "the response");
    socket.destroy();
    const rejected = await fixture.sendRaw(
      "POST / HTTP/1.1\r\nHost: b\r\nExpect: 100-continue\r\nContent-Length: 5\r\n\r\n",
      (text) => text.includes("</html>"),
    );
    expect(rejected).toStartWith("HTTP/1.1 404 ");
  });

  test("sends no body for HEAD requests or for statuses 204 and 304", async () => {
    const endpoint = await startRawServer((socket) =>
      socket.on("data", (chunk) => {
        const status = /\/(\d+) /.exec(String(chunk))?.[1];
        socket.write(`HTTP/1.1 ${status} Fine\r\n${status === "204" ? "" : "Content-Length: 9\r\n"}\r\n`);
      }),
    );
    await fixture.apply({ a: [{ to: [endpoint] }] });
    const requestText = (method: string, status: number) => `${method} /${status} HTTP/1.1\r\nHost: a\r\n\r\n`;
    const received = await fixture.sendRaw(
      requestText("HEAD", 200) + requestText("GET", 204) + requestText("GET", 304) + requestText("HEAD", 404),
      (text) => text.includes(" 404 ") && text.endsWith("\r\n\r\n"),
    );
    expect(received.toLowerCase().match(/http\/1.1 \d+|content-length: \d+/g)).toEqual([
      "http/1.1 200",
      "content-length: 9",
      "http/1.1 204",
      "http/1.1 304",
      "content-length: 9",
      "http/1.1 404",
      "content-length: 9",
    ]);
  });

  test("closes after the response to an HTTP/1.0 request, and does not use chunked encoding", async () => {
    const endpoint = await startRawServer((socket) =>
      socket.on("data", () =>
        socket.write("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nhi\r\n0\r\n\r\n"),
      ),
    );
    await fixture.apply({ "": [{ to: [endpoint] }] });
    const received = await fixture.sendRaw("GET / HTTP/1.0\r\n\r\n");
    expect(received).toEndWith("\r\n\r\nhi");
    expect(received.toLowerCase()).not.toContain("chunked");
  });

  test("still delivers the response after the client half-closes", async () => {
    const slow = fixture.startBackend(async () => {
      await Bun.sleep(30);
      return new Response("late");
    });
    await fixture.apply({ a: [{ to: [slow] }] });
    const socket = net.connect({ port: fixture.port, host: address, allowHalfOpen: true });
    let received = "";
    socket.on("data", (chunk) => {
      received += chunk;
    });
    socket.end("GET / HTTP/1.1\r\nHost: a\r\n\r\n");
    await until(() => received.endsWith("late"), "the response");
  });
});

describe("a streamed body", () => {
  test("is forwarded incrementally in both directions", async () => {
    const upperCaseEcho = await startRawServer((socket) => {
      socket.once("data", () => {
        socket.write("HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\n\r\n");
        socket.on("data", (chunk) => socket.write(String(chunk).toUpperCase()));
      });
    });
    await fixture.apply({ a: [{ to: [upperCaseEcho] }] });
    const socket = net.connect(fixture.port, address);
    let received = "";
    socket.on("data", (chunk) => {
      received += chunk;
    });
    socket.write("POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n");
    await until(() => received.includes("event-stream"), "the head");
    for (const word of ["one", "two"]) {
      socket.write(`3\r\n${word}\r\n`);
      await until(() => received.includes(word.toUpperCase()), word);
    }
    socket.destroy();
  });

  test("applies back-pressure to the backend if the client does not read", async () => {
    let sent = 0;
    const block = Buffer.alloc(64 << 10);
    const endlessBackend = await startRawServer((socket) => {
      const fill = () => {
        do sent += block.length;
        while (socket.write(block));
      };
      socket.once("data", () => {
        socket.write("HTTP/1.1 200 OK\r\n\r\n");
        fill();
      });
      socket.on("drain", fill);
    });
    await fixture.apply({ a: [{ to: [endlessBackend] }] });
    for (const [httpVersion, port] of [
      ["1", fixture.port],
      ["2", fixture.port],
    ] as const) {
      sent = 0;
      if (httpVersion === "1") {
        const socket = net.connect(port, address);
        fixture.addCleanup(() => socket.destroy());
        socket.pause();
        socket.write("GET / HTTP/1.1\r\nHost: a\r\n\r\n");
      } else {
        const session = http2.connect(`http://${address}:${port}`);
        fixture.addCleanup(() => session.destroy());
        session.request({ ":authority": "a" }).pause();
      }
      // Wait until the backend stops sending.
      let previouslySent = -1;
      while (sent === 0 || previouslySent !== sent) {
        previouslySent = sent;
        await Bun.sleep(100);
      }
      // The limit is generous, because the kernel's socket buffers on both sides of the proxy hold most of the sent
      // bytes.
      expect(sent).toBeLessThan(32 << 20);
    }
  });
});

describe("endpoint failures and removal", () => {
  test("skips an endpoint that refuses connections, even if the request has a body", async () => {
    const good = fixture.startBackend(async (request) => new Response(await request.text()));
    await fixture.apply({ a: [{ to: [await closedEndpoint(), await closedEndpoint(), good] }] });
    for (let n = 0; n < 6; n++)
      expect(await fixture.fetchText("a", "/", { method: "POST", body: `${n}` })).toBe(`${n}`);
  });

  test("loses no request when an endpoint closes keep-alive connections", async () => {
    const closingBackend = await startRawServer((socket) => {
      socket.once("data", () => {
        socket.write(okResponse("one"));
        // Close the connection when the next request arrives.
        socket.once("data", () => socket.destroy());
      });
    });
    await fixture.apply({ a: [{ to: [closingBackend] }] });
    for (let n = 0; n < 10; n++) expect(await fixture.fetchText("a", "/")).toBe("one");
  });

  test("resets the client's connection if the endpoint closes in the middle of a response", async () => {
    const dyingBackend = await startRawServer((socket) =>
      socket.once("data", () => socket.end("HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\nhalf")),
    );
    await fixture.apply({ a: [{ to: [dyingBackend] }] });
    await expect(fixture.fetchText("a", "/")).rejects.toThrow();
  });

  test("responds with 500, 502, 503 or 504, depending on the cause of the failure", async () => {
    const silent = await startRawServer(() => {});
    const resetting = await startRawServer((socket) => socket.once("data", () => socket.destroy()));
    await fixture.apply({
      none: [{ backends: [] }],
      gone: [{ to: [] }],
      refusing: [{ to: [await closedEndpoint()] }],
      resetting: [{ to: [resetting] }],
      silent: [{ to: [silent], responseTimeoutMs: 50 }],
      late: [{ to: [silent], requestTimeoutMs: 50 }],
    });
    const status = async (host: string) => (await fixture.request(host, "/")).status;
    expect(await status("none")).toBe(500);
    expect(await status("gone")).toBe(503);
    expect(await status("refusing")).toBe(502);
    expect(await status("resetting")).toBe(502);
    expect(await status("silent")).toBe(504);
    expect(await status("late")).toBe(504);
    expect(await fixture.fetchText("gone", "/")).toContain("try again");
  });

  test("lets in-flight requests finish on a removed endpoint but sends it no new requests", async () => {
    const release = Promise.withResolvers<void>();
    const old = fixture.startBackend(async () => {
      await release.promise;
      return new Response("old");
    });
    await fixture.apply({ a: [{ to: [old] }] });
    const inFlightRequest = fixture.fetchText("a", "/");
    await until(() => fixture.connectionBudget.open === 1, "the request");
    await Bun.sleep(10);
    await fixture.apply({ a: [{ to: [fixture.startBackend(() => new Response("new"))] }] });
    for (let n = 0; n < 3; n++) expect(await fixture.fetchText("a", "/")).toBe("new");
    release.resolve();
    expect(await inFlightRequest).toBe("old");
  });
});

describe("forwarding to a backend", () => {
  test("replaces forged client address headers with the real address", async () => {
    const echo = fixture.startBackend((request) => Response.json(Object.fromEntries(request.headers)));
    await fixture.apply({ "shop.example": [{ to: [echo] }] });
    const headers = {
      x_forwarded_for: "6.6.6.6",
      "x-forwarded-for": "6.6.6.6",
      "x-real-ip": "6.6.6.6",
      "x-forwarded-host": "claimed",
      "x-original-forwarded-host": "forged",
      "x-request-id": "mine",
      cookie: "a=b",
    };
    const received = (await (await fixture.request("shop.example", "/", { headers })).json()) as Record<string, string>;
    expect(received).toMatchObject({
      host: "shop.example",
      "x-real-ip": address,
      "x-forwarded-for": address,
      "x-original-forwarded-for": "6.6.6.6",
      "x-forwarded-host": "shop.example",
      "x-original-forwarded-host": "claimed",
      "x-forwarded-proto": "http",
      "x-request-id": "mine",
      cookie: "a=b",
    });
    expect(Object.keys(received)).not.toContain("x_forwarded_for");
  });

  test("forwards gRPC over HTTP/2, including trailers", async () => {
    const grpc = http2.createServer();
    grpc.on("stream", (stream: http2.ServerHttp2Stream, headers) => {
      if (headers[":path"] === "/fail") {
        stream.respond({ ":status": 200, "grpc-status": "5" }, { endStream: true });
        return;
      }
      stream.respond({ ":status": 200, "content-type": "application/grpc" }, { waitForTrailers: true });
      stream.on("wantTrailers", () => stream.sendTrailers({ "grpc-status": "0" }));
      stream.pipe(stream);
    });
    await new Promise<void>((resolve) => grpc.listen(0, address, resolve));
    fixture.addCleanup(() => grpc.close());
    const bound = grpc.address();
    const endpoints = [{ address, port: typeof bound === "object" ? (bound?.port ?? 0) : 0 }];
    await fixture.apply({ a: [{ to: endpoints, protocol: "h2c" }] });
    const session = http2.connect(`http://${address}:${fixture.port}`);
    fixture.addCleanup(() => session.destroy());
    const head = { ":method": "POST", ":authority": "a", te: "trailers" };
    const responses = await Promise.all(
      Array.from({ length: 20 }, (_, n) => requestHttp2(session, { ...head, ":path": "/echo" }, `${n}`)),
    );
    expect(responses.map(({ text, trailers }) => [text, trailers["grpc-status"]])).toEqual(
      responses.map((_, n) => [`${n}`, "0"]),
    );
    const failed = await requestHttp2(session, { ...head, ":path": "/fail" });
    expect(failed.headers["grpc-status"]).toBe("5");
    expect(failed.headers["content-length"]).toBeUndefined();
    // The backend also serves an HTTP/1.1 client.
    expect(await fixture.fetchText("a", "/", { method: "POST", body: "plain" })).toBe("plain");
  });

  test("does not verify a TLS backend's certificate by default", async () => {
    const { createSelfSigned } = await import("../../../protocols/tls/self_signed.ts");
    const { certificate, key } = createSelfSigned("pod", Date.now());
    const server = Bun.serve({
      hostname: address,
      port: 0,
      tls: { cert: certificate, key },
      fetch: () => new Response("tls"),
    });
    fixture.addCleanup(() => server.stop(true));
    await fixture.apply({ a: [{ to: [{ address, port: server.port ?? 0 }], protocol: "https" }] });
    expect(await fixture.fetchText("a", "/")).toBe("tls");
  });
});

describe("a route", () => {
  test("limits the body size, with Content-Length or chunked encoding", async () => {
    const echo = fixture.startBackend(async (request) => new Response(await request.text()));
    await fixture.apply({ a: [{ to: [echo], maxBodyBytes: 10 }] });
    expect(await fixture.fetchText("a", "/", { method: "POST", body: "0123456789" })).toBe("0123456789");
    expect((await fixture.request("a", "/", { method: "POST", body: "0123456789a" })).status).toBe(413);
    const received = await fixture.sendRaw(
      "POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\nb\r\n0123456789a\r\n0\r\n\r\n",
    );
    expect(received).toStartWith("HTTP/1.1 413 ");
  });

  test("keeps a client on the same endpoint with an affinity cookie", async () => {
    const names = ["one", "two", "three"];
    const endpoints = names.map((name) => fixture.startBackend(() => new Response(name)));
    const affinityCookie = { name: "stay", maxAgeSeconds: 60 };
    const backends = [{ key: "a:80", weight: 1, endpoints, protocol: "http", affinityCookie }] as const;
    await fixture.apply({ a: [{ backends }] });
    const first = await fixture.request("a", "/");
    const cookie = first.headers.get("set-cookie") ?? "";
    expect(cookie).toMatch(/^stay=\w+; Path=\/; Max-Age=60; HttpOnly/);
    const name = await first.text();
    for (let n = 0; n < 5; n++) {
      const again = await fixture.request("a", "/", { headers: { cookie: `x=y; ${cookie.split(";")[0]}` } });
      expect(await again.text()).toBe(name);
      expect(again.headers.get("set-cookie")).toBeNull();
    }
  });

  test("mirrors requests, and does not wait for an unresponsive mirror", async () => {
    const copies: string[] = [];
    const mirrorBackend = fixture.startBackend(async (request) => {
      copies.push(`${request.method} ${await request.text()}`);
      return new Response("unread");
    });
    const mirror = (endpoint: Endpoint) => ({
      type: "mirror" as const,
      backend: { key: `${endpoint.port}`, weight: 1, endpoints: [endpoint], protocol: "http" as const },
    });
    const filters = [mirror(mirrorBackend), mirror(await closedEndpoint()), mirror(await startRawServer(() => {}))];
    const mainBackend = fixture.startBackend(async (request) => new Response(await request.text()));
    await fixture.apply({ a: [{ to: [mainBackend], filters }] });
    expect(await fixture.fetchText("a", "/", { method: "POST", body: "real" })).toBe("real");
    await until(() => copies.length === 1, "the copy");
    expect(copies).toEqual(["POST real"]);
  });

  test("applies basic authentication together with header filters", async () => {
    const echo = fixture.startBackend((request) =>
      Response.json(Object.fromEntries(request.headers), { headers: { server: "secret", "x-kept": "1" } }),
    );
    const users = ["ann:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ="];
    const filters = [
      { type: "basicAuth", realm: "Shop", users },
      { type: "requestHeaders", change: { set: [{ name: "X-Tenant", value: "7" }], remove: ["cookie"] } },
      { type: "responseHeaders", change: { add: [{ name: "X-Frame", value: "no" }], remove: ["Server"] } },
    ] as const;
    await fixture.apply({ a: [{ to: [echo], filters }] });
    const rejected = await fixture.request("a", "/");
    expect([rejected.status, rejected.headers.get("www-authenticate")]).toEqual([
      401,
      'Basic realm="Shop", charset="UTF-8"',
    ]);
    const authorization = `Basic ${Buffer.from("ann:secret").toString("base64")}`;
    const response = await fixture.request("a", "/", { headers: { authorization, cookie: "a=b" } });
    const received = (await response.json()) as Record<string, string>;
    expect([received["x-tenant"], received.cookie]).toEqual(["7", undefined]);
    expect(["server", "x-frame", "x-kept"].map((name) => response.headers.get(name))).toEqual([null, "no", "1"]);
  });
});
