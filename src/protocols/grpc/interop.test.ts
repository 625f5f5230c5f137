/** Interoperability tests against etcd and its client, node:http2 as client and server, and nghttp2's h2load. */

import { afterAll, afterEach, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { type ChildProcess, spawn, spawnSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import * as http2 from "node:http2";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { realClock } from "../../env/real/clock.ts";
import { freePort, until } from "../../env/real/real.test_support.ts";
import { silentLog } from "../../store/log.test_support.ts";
import { openChannel } from "./channel.ts";
import { bytes, errorOfCall, startServer, type TestServer, testPki, text } from "./grpc.test_support.ts";
import { type GrpcChannel, type GrpcError, type GrpcMethods, grpcCodes, type UnaryMethod } from "./grpc.ts";

setDefaultTimeout(20_000);

const cleanups: (() => unknown)[] = [];
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

async function serve(...options: Parameters<typeof startServer>): Promise<TestServer> {
  const server = await startServer(...options);
  cleanups.push(() => server.close());
  return server;
}

function channelTo(url: string, options: Partial<Parameters<typeof openChannel>[0]> = {}): GrpcChannel {
  const channel = openChannel({ endpoints: [url], log: silentLog, clock: realClock, ...options });
  cleanups.push(() => channel.close());
  return channel;
}

function withLengthPrefix(message: Uint8Array): Buffer {
  const prefix = Buffer.alloc(5);
  prefix.writeUInt32BE(message.length, 1);
  return Buffer.concat([prefix, message]);
}

let directory = "";
beforeAll(async () => {
  directory = mkdtempSync(join(tmpdir(), "wherry-grpc-"));
  const { server, client } = await testPki();
  for (const [name, content] of Object.entries({
    "ca.crt": client.authority,
    "client.crt": client.certificate,
    "client.key": client.key,
    "server.crt": server.certificate,
    "server.key": server.key,
  }))
    writeFileSync(join(directory, name), content, { mode: 0o600 });
});
afterAll(() => rmSync(directory, { recursive: true }));

describe("our server", () => {
  /** Makes a call with node:http2. */
  function call(session: http2.ClientHttp2Session, path: string, parts: readonly Uint8Array[]) {
    return new Promise<{ headers: http2.IncomingHttpHeaders; trailers: http2.IncomingHttpHeaders; body: Buffer }>(
      (resolve, reject) => {
        const stream = session.request({
          ":method": "POST",
          ":path": path,
          "content-type": "application/grpc",
          te: "trailers",
        });
        let headers: http2.IncomingHttpHeaders = {};
        let trailers: http2.IncomingHttpHeaders = {};
        const body: Buffer[] = [];
        stream.on("response", (received) => {
          headers = received;
        });
        stream.on("trailers", (received) => {
          trailers = received;
        });
        stream.on("data", (chunk: Buffer) => body.push(chunk));
        stream.on("error", reject);
        stream.on("end", () => resolve({ headers, trailers, body: Buffer.concat(body) }));
        for (const part of parts) stream.write(part);
        stream.end();
      },
    );
  }

  test.each([false, true])("serves node:http2 (TLS: %p)", async (isSecure) => {
    const { url } = await serve({ isSecure });
    const { authority: ca, certificate: cert, key } = (await testPki()).client;
    const session = http2.connect(url, isSecure ? { ca, cert, key } : {});
    cleanups.push(() => session.destroy());
    session.on("error", () => undefined);
    const large = withLengthPrefix(new Uint8Array(1_000_000).fill(9));
    const parts = [large.subarray(0, 3), large.subarray(3, 70_000), large.subarray(70_000)];
    const responses = await Promise.all([
      call(session, "/t.T/Echo", [withLengthPrefix(bytes("one"))]),
      call(session, "/t.T/Stream", [withLengthPrefix(bytes("two")), withLengthPrefix(bytes("three"))]),
      call(session, "/t.T/Echo", parts),
      call(session, "/t.T/Fail", [withLengthPrefix(bytes("größe"))]),
    ]);
    for (const { headers } of responses)
      expect(headers).toMatchObject({ ":status": 200, "content-type": "application/grpc" });
    expect(responses[0].body.equals(withLengthPrefix(bytes("one")))).toBe(true);
    expect(
      responses[1].body.equals(Buffer.concat([withLengthPrefix(bytes("two")), withLengthPrefix(bytes("three"))])),
    ).toBe(true);
    expect(responses[2].body.equals(large)).toBe(true);
    expect(responses.map(({ headers, trailers }) => trailers["grpc-status"] ?? headers["grpc-status"])).toEqual([
      "0",
      "0",
      "0",
      "5",
    ]);
    const compressedCall = await call(session, "/t.T/Echo", [
      Buffer.concat([Uint8Array.of(1, 0, 0, 0, 1), bytes("x")]),
    ]);
    expect({ ...compressedCall.headers, ...compressedCall.trailers }["grpc-status"]).toBe(
      String(grpcCodes.unimplemented),
    );
    const getRequest = session.request({ ":method": "GET", ":path": "/t.T/Echo" });
    const status = new Promise((resolve) => getRequest.on("response", (headers) => resolve(headers[":status"])));
    getRequest.on("error", () => undefined);
    getRequest.resume();
    getRequest.end();
    expect(await status).toBe(405);
  });

  test.skipIf(Bun.which("etcdctl") === null)("serves etcdctl, over mutual TLS (needs etcdctl)", async () => {
    const requests: string[] = [];
    const methods: GrpcMethods = new Map<string, UnaryMethod>([
      [
        "/etcdserverpb.KV/Put",
        {
          kind: "unary",
          handle: (request) => {
            requests.push(text(request));
            return new Uint8Array();
          },
        },
      ],
      ["/etcdserverpb.KV/Range", { kind: "unary", handle: () => new Uint8Array() }],
    ]);
    const { url } = await serve({ isSecure: true, methods });
    const etcdctl = (...args: string[]) =>
      new Promise<{ code: number | null; output: string }>((resolve, reject) => {
        const flags = [
          "--endpoints",
          url,
          "--cacert",
          join(directory, "ca.crt"),
          "--cert",
          join(directory, "client.crt"),
          "--key",
          join(directory, "client.key"),
        ];
        const child = spawn("etcdctl", [...flags, ...args], { env: { ...process.env, ETCDCTL_API: "3" } });
        let output = "";
        for (const stream of [child.stdout, child.stderr])
          stream.on("data", (chunk: Buffer) => {
            output += chunk.toString();
          });
        child.on("error", reject);
        child.on("close", (code) => resolve({ code, output }));
      });
    expect(await etcdctl("put", "a-key", "v".repeat(100_000))).toEqual({ code: 0, output: "OK\n" });
    expect(requests).toHaveLength(1);
    expect(requests[0]).toContain("a-key");
    expect(await etcdctl("get", "a-key")).toEqual({ code: 0, output: "" });
    const unknown = await etcdctl("member", "list");
    expect(unknown.code).not.toBe(0);
    expect(unknown.output).toContain("unknown service etcdserverpb.Cluster");
  });

  test.skipIf(Bun.which("h2load") === null)("serves nghttp2's load generator (needs h2load)", async () => {
    const { url } = await serve();
    writeFileSync(join(directory, "message"), withLengthPrefix(new Uint8Array(512)));
    const args = [
      "-n",
      "20000",
      "-c",
      "4",
      "-m",
      "100",
      "-d",
      join(directory, "message"),
      "-H",
      "content-type: application/grpc",
      `${url}/t.T/EchoLater`,
    ];
    const output = await new Promise<string>((resolve, reject) => {
      const child = spawn("h2load", args, { stdio: ["ignore", "pipe", "ignore"] });
      let all = "";
      child.stdout.on("data", (chunk: Buffer) => {
        all += chunk.toString();
      });
      child.on("error", reject);
      child.on("close", () => resolve(all));
    });
    expect(output).toContain("status codes: 20000 2xx, 0 3xx, 0 4xx, 0 5xx");
  });
});

describe("our channel", () => {
  test("calls a node:http2 server, and maps its invalid responses to errors", async () => {
    const server = http2.createServer();
    server.on("stream", (stream: http2.ServerHttp2Stream, headers) => {
      stream.on("error", () => undefined);
      const path = headers[":path"];
      const body: Buffer[] = [];
      stream.on("data", (chunk: Buffer) => body.push(chunk));
      stream.on("end", () => {
        if (path === "/x/Status") {
          stream.respond({ ":status": 503, "content-type": "text/html" });
          stream.end("<html>");
          return;
        }
        if (path === "/x/NoTrailers") {
          stream.respond({ ":status": 200, "content-type": "application/grpc" });
          stream.end(withLengthPrefix(bytes("x")));
          return;
        }
        stream.respond({ ":status": 200, "content-type": "application/grpc+proto" }, { waitForTrailers: true });
        stream.on("wantTrailers", () => stream.sendTrailers({ "grpc-status": "0", "x-more": "y" }));
        stream.end(Buffer.concat(body));
      });
    });
    await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
    cleanups.push(() => server.close());
    const address = server.address();
    if (typeof address !== "object" || address === null) throw new Error("no address");
    const channel = channelTo(`http://127.0.0.1:${address.port}`);
    const large = new Uint8Array(3_000_000).fill(5);
    expect(text(await channel.unary("/x/Echo", bytes("hello")))).toBe("hello");
    expect(await channel.unary("/x/Echo", large, { timeoutMs: 15_000 })).toEqual(large);
    expect(await errorOfCall(channel.unary("/x/Status", bytes("")))).toMatchObject({
      code: grpcCodes.unavailable,
      sent: true,
    });
    expect(await errorOfCall(channel.unary("/x/NoTrailers", bytes("")))).toMatchObject({ code: grpcCodes.internal });
    expect(text(await channel.unary("/x/Echo", bytes("still")))).toBe("still");
  });

  /** Encodes the values as protobuf bytes fields 1, 2 and so on. */
  const encodeFields = (...values: string[]) =>
    Buffer.concat(
      values.map((value, at) => Buffer.concat([Uint8Array.of((at + 1) * 8 + 2, value.length), bytes(value)])),
    );

  async function startEtcd(isSecure: boolean): Promise<string> {
    const clientPort = await freePort();
    const peerPort = await freePort();
    const data = mkdtempSync(join(directory, "etcd-"));
    const scheme = isSecure ? "https" : "http";
    const url = `${scheme}://127.0.0.1:${clientPort}`;
    const peerUrl = `http://127.0.0.1:${peerPort}`;
    const tls = [
      "--client-cert-auth",
      "--trusted-ca-file",
      join(directory, "ca.crt"),
      "--cert-file",
      join(directory, "server.crt"),
      "--key-file",
      join(directory, "server.key"),
    ];
    const child: ChildProcess = spawn(
      "etcd",
      [
        "--data-dir",
        data,
        "--listen-client-urls",
        url,
        "--advertise-client-urls",
        url,
        "--listen-peer-urls",
        peerUrl,
        "--initial-advertise-peer-urls",
        peerUrl,
        "--initial-cluster",
        `default=${peerUrl}`,
        ...(isSecure ? tls : []),
      ],
      { stdio: "ignore" },
    );
    cleanups.push(async () => {
      const exited = new Promise((resolve) => child.once("close", resolve));
      if (child.kill("SIGKILL")) await exited;
    });
    return url;
  }

  test.skipIf(Bun.which("etcd") === null).each([false, true])("calls etcd (TLS: %p) (needs etcd)", async (isSecure) => {
    expect(spawnSync("etcd", ["--version"]).status).toBe(0);
    const url = await startEtcd(isSecure);
    const channel = channelTo(url, { ...(isSecure ? { tls: (await testPki()).client } : {}), keepAliveMs: 1000 });
    let isUp = false;
    const endMs = realClock.monotonicMs() + 15_000;
    while (!isUp && realClock.monotonicMs() < endMs)
      isUp = await channel.unary("/etcdserverpb.KV/Put", encodeFields("k", "v"), { timeoutMs: 2000 }).then(
        () => true,
        () => false,
      );
    expect(isUp).toBe(true);
    // Start a watch at revision 1 (WatchCreateRequest fields: key, start_revision), then make many puts.
    const events: Buffer[] = [];
    let endError: GrpcError | undefined;
    const watch = channel.stream("/etcdserverpb.Watch/Watch", {
      message: (message) => void events.push(Buffer.from(message)),
      ended: (error) => {
        endError = error;
      },
    });
    const createRequest = Buffer.concat([Uint8Array.of(0x0a, 1), bytes("k"), Uint8Array.of(0x18, 1)]);
    watch.send(Buffer.concat([Uint8Array.of(0x0a, createRequest.length), createRequest]));
    const puts = Array.from({ length: 300 }, (_, at) =>
      channel.unary("/etcdserverpb.KV/Put", encodeFields("k", `value-${at}-`)),
    );
    expect(await Promise.all(puts)).toHaveLength(300);
    const eventText = () => Buffer.concat(events).toString("latin1");
    await until(() => new Set(eventText().match(/value-\d+-/g)).size === 300, "all events");
    const range = await channel.unary("/etcdserverpb.KV/Range", encodeFields("k"));
    expect(text(range)).toMatch(/value-\d+-/);
    watch.cancel();
    expect(endError).toMatchObject({ code: grpcCodes.cancelled });
    const compaction = await errorOfCall(
      channel.unary("/etcdserverpb.KV/Compact", Uint8Array.of(0x08, 0xff, 0xff, 0x7f)),
    );
    expect(compaction).toMatchObject({
      code: grpcCodes.outOfRange,
      message: "etcdserver: mvcc: required revision is a future revision",
    });
  });
});
