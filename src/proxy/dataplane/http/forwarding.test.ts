import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import type { ServerHttp2Stream } from "node:http2";
import { pki, until } from "../../../env/real/real.test_support.ts";
import type { HttpBackend, HttpFilter } from "../../../ingress/http_state.ts";
import { errorCode, frameType } from "../../../protocols/http2/frames.ts";
import { frame, uint32 } from "../../../protocols/http2/http2.test_support.ts";
import { address, HttpFixture } from "./ingress_proxy.test_support.ts";
import {
  dataFrame,
  dial,
  headersFrame,
  http2ClientPreface,
  pseudoHeaders,
  type RawBackend,
  startRawBackend,
  waitForBackendToReceive,
  waitForHttp2Outcome,
} from "./peers.test_support.ts";
import { bunSocketProvider } from "./transport/wire_bun.ts";
import { nodeSocketProvider } from "./transport/wire_node.ts";

let fixture: HttpFixture;
beforeEach(() => {
  fixture = new HttpFixture();
});
afterEach(() => fixture.close());

const getRequest = "GET / HTTP/1.1\r\nHost: a\r\n\r\n";
const okResponse = "HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\ndone";
const protocolErrorReset = `reset ${errorCode.protocolError}`;
const textReceivedBy = (...backends: RawBackend[]) =>
  backends.flatMap(({ connections }) => connections.map(({ received }) => received)).join("");
const invalidFields = [
  ["x", "1\r\n\r\nGET /admin HTTP/1.1\r\nhost: a"],
  ["x", "1\nadmin: 1"],
  ["x", "1\radmin"],
  ["x", "admin\0"],
  ["x: admin", "1"],
  ["x\r\nadmin", "1"],
  ["", "admin"],
  ["Admin", "1"],
  [":admin", "1"],
  ["transfer-encoding", "admin"],
  ["connection", "admin"],
];

describe("input from a client", () => {
  test.each(invalidFields)(
    "rejects the invalid HTTP/2 field %j: %j in headers and in trailers",
    async (name, value) => {
      const backend = await startRawBackend(fixture);
      await fixture.apply({ a: [{ to: [backend] }] });
      const client = dial(fixture)
        .send(http2ClientPreface)
        .send(headersFrame(1, [...pseudoHeaders("GET", "/"), name, value], true));
      expect(await waitForHttp2Outcome(client, 1)).toBe(protocolErrorReset);
      client.send(headersFrame(3, pseudoHeaders("POST", "/"), false)).send(dataFrame(3, "body", false));
      const backendConnection = await waitForBackendToReceive(backend, "body");
      client.send(headersFrame(3, [name, value], true));
      expect(await waitForHttp2Outcome(client, 3)).toBe(protocolErrorReset);
      await backendConnection.waitForClose();
      expect(textReceivedBy(backend)).toEndWith("\r\nbody\r\n");
    },
  );

  test.each(["2", " 2", "2\t", "02"])("an HTTP/2 body must match the Content-Length %j", async (length) => {
    const backend = await startRawBackend(fixture);
    await fixture.apply({ a: [{ to: [backend] }] });
    for (const [index, body] of ["okGET /admin HTTP/1.1\r\nHost: a\r\n\r\n", "o"].entries()) {
      const client = dial(fixture).send(http2ClientPreface);
      client.send(headersFrame(1, [...pseudoHeaders("POST", "/"), "content-length", length], false));
      const backendConnection = await waitForBackendToReceive(backend, "\r\n\r\n", index);
      expect(await waitForHttp2Outcome(client.send(dataFrame(1, body, true)))).toBe(protocolErrorReset);
      await backendConnection.waitForClose();
    }
    expect(textReceivedBy(backend)).not.toContain("admin");
  });

  test("drops request trailers, which could bypass filters", async () => {
    const backend = await startRawBackend(fixture);
    await fixture.apply({ a: [{ to: [backend] }] });
    dial(fixture).send(
      "POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nx\r\n0\r\nX-User: root\r\n\r\n",
    );
    expect((await waitForBackendToReceive(backend, "\r\n0\r\n")).received).toEndWith("x\r\n0\r\n\r\n");
  });

  test.each([
    ["/admin#", "a"],
    ["/?q#/admin", "a"],
    ["*", "a"],
    ["/", "a\0"],
    ["/", "a.."],
    ["/", "a\\b"],
    ["/", "u@a"],
    ["/", ""],
  ])("rejects the target %j with the host %j over HTTP/1.1 and HTTP/2", async (target, host) => {
    const backend = await startRawBackend(fixture);
    await fixture.apply({ "": [{ to: [backend] }] });
    expect(await fixture.sendRaw(`GET ${target} HTTP/1.1\r\nHost: ${host}\r\n\r\n`)).toStartWith("HTTP/1.1 400 ");
    const client = dial(fixture)
      .send(http2ClientPreface)
      .send(headersFrame(1, pseudoHeaders("GET", target, host), true));
    expect(["400 end", protocolErrorReset]).toContain(await waitForHttp2Outcome(client));
    expect(backend.connections).toEqual([]);
  });

  test.each([
    ["too many headers", `GET / HTTP/1.1\r\nHost: a\r\n${"X: 1\r\n".repeat(300)}\r\n`, 431],
    ["LF line ends", "GET / HTTP/1.1\nHost: a\n\n", 400],
    ["a TLS handshake", "\x16\x03\x01\x02\x00", 400],
  ])(
    "on a keep-alive connection, immediately rejects a second request that contains %s",
    async (_, request, status) => {
      await fixture.apply({ a: [{ to: [fixture.startBackend(() => new Response("done"))] }] });
      const client = dial(fixture).send(getRequest);
      await client.waitForText("done");
      await client.send(request).waitForText(`HTTP/1.1 ${status} `);
    },
  );

  test("header names keep their case in both directions", async () => {
    const backend = await startRawBackend(fixture);
    await fixture.apply({ a: [{ to: [backend] }] });
    const client = dial(fixture).send("POST / HTTP/1.1\r\nHOST: a\r\nSOAPAction: x\r\ncontent-LENGTH: 0\r\n\r\n");
    const backendConnection = (await waitForBackendToReceive(backend)).send(
      "HTTP/1.1 200 OK\r\nETag: 1\r\nx-lower: 2\r\nContent-Length: 4\r\n\r\ndone",
    );
    for (const line of ["HOST: a", "SOAPAction: x", "content-LENGTH: 0", `X-Real-IP: ${address}`])
      expect(backendConnection.received).toContain(`\r\n${line}\r\n`);
    await client.waitForText("\r\nETag: 1\r\nx-lower: 2\r\nContent-Length: 4\r\n");
  });

  test("buffers data that follows an upgrade request until the backend switches protocols", async () => {
    const backend = await startRawBackend(fixture);
    await fixture.apply({ a: [{ to: [backend] }] });
    dial(fixture).send("GET / HTTP/1.1\r\nHost: a\r\nConnection: upgrade\r\nUpgrade: chat\r\n\r\nearly");
    const backendConnection = await waitForBackendToReceive(backend);
    expect(backendConnection.received).not.toContain("early");
    await backendConnection
      .send("HTTP/1.1 101 OK\r\nConnection: upgrade\r\nUpgrade: chat\r\n\r\n")
      .waitForText("early");
  });
});

describe("input from a backend", () => {
  test.each(["", "Connection: upgrade\r\nUpgrade: h2c\r\n", "Connection: upgrade\r\nUpgrade: x, HTTP/2.0\r\n"])(
    "rejects a 101 response to a request with the headers %j",
    async (headers) => {
      const backend = await startRawBackend(fixture);
      await fixture.apply({ a: [{ to: [backend] }] });
      const client = dial(fixture).send(`GET / HTTP/1.1\r\nHost: a\r\n${headers}\r\n`);
      (await waitForBackendToReceive(backend)).send("HTTP/1.1 101 OK\r\nConnection: upgrade\r\nUpgrade: h2c\r\n\r\n");
      await client.waitForText("HTTP/1.1 502 ");
    },
  );

  test("bytes after the end of a response are not parsed as the next response", async () => {
    const backend = await startRawBackend(fixture);
    await fixture.apply({ a: [{ to: [backend] }] });
    const client = dial(fixture).send(getRequest + getRequest);
    (await waitForBackendToReceive(backend)).send(`${okResponse}HTTP/1.1 200 OK\r\nContent-Length: 6\r\n\r\nsecret`);
    (await waitForBackendToReceive(backend, "\r\n\r\n", 1)).send("HTTP/1.1 200 OK\r\nContent-Length: 6\r\n\r\nsecond");
    await client.waitForText("second");
    expect(client.received).not.toContain("secret");
  });

  test.each([
    "HTTP/1.1 200 OK\nX-A: 1\n\n",
    "HTTP/1.1 200 OK\r\nX-A: 1\n\n",
    "HTTP/1.1 200 OK\r\nX-A: 1\r\n\n",
    "HTTP/1.1 200 OK\nX-A: 1\n\r\n",
  ])("a response with the head %j is forwarded with CRLF, and its body unchanged", async (head) => {
    const backend = await startRawBackend(fixture);
    await fixture.apply({ a: [{ to: [backend] }] });
    const client = dial(fixture).send("GET / HTTP/1.0\r\nHost: a\r\n\r\n");
    const body = "X-B: 2\r\n\r\none\n\ntwo";
    (await waitForBackendToReceive(backend)).send(head + body).socket.end();
    await client.waitForClose();
    expect(client.received).toStartWith("HTTP/1.1 200 OK\r\nX-A: 1\r\n");
    expect(client.received).toEndWith(`\r\n\r\n${body}`);
  });

  test("a greeting that is not HTTP gets 502 at once, although its connection stays open", async () => {
    const backend = await startRawBackend(fixture);
    await fixture.apply({ a: [{ to: [backend] }] });
    const client = dial(fixture).send("POST / HTTP/1.1\r\nHost: a\r\n\r\n");
    (await waitForBackendToReceive(backend)).send("220 ready\n");
    await client.waitForText("HTTP/1.1 502 ");
  });

  // Makes an HTTP/2 backend respond with `frames`. Returns the text that the HTTP/1.1 client receives.
  async function relayBackendFrames(...frames: Buffer[]): Promise<string> {
    const backend = await startRawBackend(fixture);
    await fixture.apply({ a: [{ to: [backend], protocol: "h2c" }] });
    const client = dial(fixture).send("POST / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n");
    // Wait until the request reaches the backend. The request contains "trailers", because the proxy adds the header
    // "te: trailers".
    (await waitForBackendToReceive(backend, "trailers")).send(
      Buffer.concat([frame(frameType.settings, 0, 0), ...frames]),
    );
    await client.waitForClose();
    return client.received;
  }

  test.each(invalidFields)(
    "rejects the invalid HTTP/2 field %j: %j in headers and in trailers",
    async (name, value) => {
      expect(await relayBackendFrames(headersFrame(1, [":status", "200", name, value], true))).toStartWith(
        "HTTP/1.1 502 ",
      );
      const output = await relayBackendFrames(
        headersFrame(1, [":status", "200"], false),
        headersFrame(1, [name, value], true),
      );
      expect(output).not.toMatch(/admin|\r\n0\r\n/i);
    },
  );

  test("an HTTP/2 body must match its Content-Length", async () => {
    const head = (status: string) => headersFrame(1, [":status", status, "content-length", "2"], false);
    expect(await relayBackendFrames(head("200"), dataFrame(1, "ok", true))).toEndWith("\r\n\r\nok");
    expect(await relayBackendFrames(head("200"), dataFrame(1, "okHTTP/1.1 200 forged", true))).not.toContain("forged");
    expect(await relayBackendFrames(head("204"), dataFrame(1, "forged", true))).not.toContain("forged");
    expect(await relayBackendFrames(headersFrame(1, [":status", "200", "content-length", "2"], true))).toContain(
      " 502 ",
    );
  });
});

describe("output of a filter", () => {
  test("cannot inject framing headers or line breaks", async () => {
    const backend = await startRawBackend(fixture);
    const set = [
      { name: "Content-Length", value: "7" },
      { name: "Transfer-Encoding", value: "chunked" },
    ];
    const framing: HttpFilter[] = [
      { type: "requestHeaders", change: { set } },
      { type: "responseHeaders", change: { set } },
    ];
    await fixture.apply({
      a: [{ to: [backend], filters: framing }],
      b: [{ to: [backend], filters: [{ type: "rewrite", host: "b\r\nx-admin: 1" }] }],
    });
    const client = dial(fixture).send(getRequest);
    const backendConnection = (await waitForBackendToReceive(backend)).send(okResponse);
    await client.waitForText("done");
    expect(backendConnection.received + client.received).not.toMatch(/chunked|length: 7/i);
    expect((await fixture.request("b", "/")).status).toBe(500);
    expect(textReceivedBy(backend)).not.toContain("x-admin");
  });
});

describe("retries when a backend closes the connection after reading the request", () => {
  const crashingBackend = () => startRawBackend(fixture, ({ socket }) => socket.on("data", () => socket.destroy()));
  const countOrderRequests = (backends: RawBackend[]) => textReceivedBy(...backends).match(/ \/order /g)?.length;

  test.each([
    ["POST", 1],
    ["PATCH", 1],
    ["LOCK", 1],
    ["GET", 3],
    ["PUT", 3],
  ])("sends a %s request %d time(s) in total", async (method, times) => {
    const backends = await Promise.all([1, 2, 3, 4, 5].map(crashingBackend));
    await fixture.apply({ a: [{ to: backends }] });
    await dial(fixture).send(`${method} /order HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n\r\nx`).waitForText(" 502 ");
    expect(countOrderRequests(backends)).toBe(times);
  });

  test("does not retry a GET if the route disables retries", async () => {
    const backends = await Promise.all([1, 2].map(crashingBackend));
    await fixture.apply({ a: [{ to: backends, retries: { maxAttempts: 1 } }] });
    expect((await fixture.request("a", "/order")).status).toBe(502);
    expect(countOrderRequests(backends)).toBe(1);
  });

  test("does not retry a POST on a reused connection", async () => {
    const backend = await startRawBackend(fixture);
    await fixture.apply({ a: [{ to: [backend] }] });
    const client = dial(fixture).send(`${getRequest}POST /order HTTP/1.1\r\nHost: a\r\n\r\n`);
    (await waitForBackendToReceive(backend)).send(okResponse);
    await until(() => countOrderRequests([backend]) === 1, "the order");
    backend.connections.at(-1)?.socket.destroy();
    await client.waitForText(" 502 ");
    expect(countOrderRequests([backend])).toBe(1);
  });

  test("passes REFUSED_STREAM on to the client instead of retrying a POST", async () => {
    const backend = await startRawBackend(fixture);
    await fixture.apply({ a: [{ to: [backend], protocol: "h2c" }] });
    const client = dial(fixture)
      .send(http2ClientPreface)
      .send(headersFrame(1, pseudoHeaders("POST", "/order"), true));
    const refusedStream = frame(frameType.rstStream, 0, 1, uint32(errorCode.refusedStream));
    (await waitForBackendToReceive(backend, "/order")).send(frame(frameType.settings, 0, 0)).send(refusedStream);
    expect(await waitForHttp2Outcome(client)).toBe(`reset ${errorCode.refusedStream}`);
  });
});

describe.each([
  ["Bun's sockets", bunSocketProvider],
  ["node's sockets", nodeSocketProvider],
])("a TLS backend on %s", (_, socketProvider) => {
  test("is verified against the route's CA and server name", async () => {
    const tlsFixture = new HttpFixture(socketProvider);
    fixture.addCleanup(() => tlsFixture.close());
    const ca = await pki.createCa("ca", 1);
    const otherCa = await pki.createCa("other", 1);
    const pair = await pki.issue(ca, { commonName: "db", dnsNames: ["db.example"], usages: ["server"], validDays: 1 });
    const { createSecureServer } = await import("node:http2");
    const server = createSecureServer({ cert: pair.certificatePem, key: pair.privateKeyPem });
    server.on("stream", (stream: ServerHttp2Stream, headers) => {
      stream.respond({ ":status": 200 });
      stream.end(headers[":scheme"]);
    });
    await new Promise<void>((resolve) => server.listen(0, address, resolve));
    fixture.addCleanup(() => void server.close());
    const endpoints = [{ address, port: (server.address() as { port: number }).port }];
    const route = (key: string, verify: { name: string; ca?: string }) => {
      const backend: HttpBackend = { key, weight: 1, endpoints, protocol: "h2", tls: { verify } };
      return [{ backends: [backend] }];
    };
    // Verification succeeds only for the host "good". It fails if the server name is wrong, if the CA is wrong, if both
    // are wrong, or if the route trusts only the public CAs.
    await tlsFixture.apply({
      good: route("good", { name: "db.example", ca: ca.certificatePem }),
      name: route("name", { name: "other.example", ca: ca.certificatePem }),
      ca: route("ca", { name: "db.example", ca: otherCa.certificatePem }),
      both: route("both", { name: "other.example", ca: otherCa.certificatePem }),
      public: route("public", { name: "db.example" }),
    });
    expect(await tlsFixture.fetchText("good", "/")).toBe("https");
    for (const host of ["name", "ca", "both", "public"])
      expect([host, (await tlsFixture.request(host, "/")).status]).toEqual([host, 502]);
  });
});

describe("a backend with a DNS name", () => {
  test("is never dialled at a loopback, link-local or cluster address", async () => {
    const dialled: string[] = [];
    const backend = fixture.startBackend(() => new Response("far", { headers: { connection: "close" } }));
    const dnsFixture = new HttpFixture({
      ...bunSocketProvider,
      connect(options, outcome) {
        dialled.push(options.address);
        return bunSocketProvider.connect(
          { address, port: options.address === "192.0.2.2" ? backend.port : 1 },
          outcome,
        );
      },
    });
    fixture.addCleanup(() => dnsFixture.close());
    dnsFixture.settings = { clusterNetworks: ["10.42.0.0/16"] };
    const dnsName = { name: "far.example", port: 80 };
    await dnsFixture.apply({
      a: [{ backends: [{ key: "far", weight: 1, endpoints: [], dnsName, protocol: "http" }] }],
    });
    expect((await dnsFixture.request("a", "/")).status).toBe(502);
    dnsFixture.dnsRecords.set("far.example", ["127.0.0.1", "169.254.0.1", "10.42.0.5"]);
    expect((await dnsFixture.request("a", "/")).status).toBe(502);
    expect(dnsFixture.warnings).toEqual([
      expect.stringContaining("cannot resolve"),
      expect.stringContaining("not allowed"),
    ]);
    dnsFixture.dnsRecords.set("far.example", ["192.0.2.2", "192.0.2.1"]);
    expect([await dnsFixture.fetchText("a", "/"), await dnsFixture.fetchText("a", "/")]).toEqual(["far", "far"]);
    expect(dialled).toEqual(["192.0.2.1", "192.0.2.2", "192.0.2.2"]);
  });
});
