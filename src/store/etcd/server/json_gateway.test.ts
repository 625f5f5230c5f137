import { afterAll, beforeAll, expect, test } from "bun:test";
import { createServer, type ServerResponse } from "node:http";
import { connect as connectHttp2, constants } from "node:http2";
import { connect } from "node:net";
import { realClock } from "../../../env/real/clock.ts";
import type { ServerStream } from "../../../protocols/grpc/grpc.ts";
import { silentLog } from "../../log.test_support.ts";
import { methods } from "../protocol/services.ts";
import { jsonGateway } from "./json_gateway.ts";
import { bytes, callUnary, type ServerUnderTest, serverUnderTest } from "./server.test_support.ts";

let etcdServer: ServerUnderTest;
beforeAll(async () => {
  etcdServer = await serverUnderTest();
});
afterAll(() => etcdServer.close());

const url = (path: string) => `http://127.0.0.1:${etcdServer.server.port}${path}`;
const base64 = (text: string) => Buffer.from(text).toString("base64");
const post = (path: string, body: unknown) =>
  fetch(url(path), { method: "POST", body: typeof body === "string" ? body : JSON.stringify(body) });

/** Reads a streaming response one JSON line at a time. */
class JsonLineReader {
  readonly #reader: ReadableStreamDefaultReader<Uint8Array>;
  #text = "";

  constructor(response: Response) {
    if (response.body === null) throw new Error("the response has no body");
    this.#reader = response.body.getReader();
  }
  async next(): Promise<unknown> {
    while (!this.#text.includes("\n")) {
      const { done, value } = await this.#reader.read();
      if (done) return undefined;
      this.#text += Buffer.from(value).toString();
    }
    const end = this.#text.indexOf("\n");
    const line = this.#text.slice(0, end);
    this.#text = this.#text.slice(end + 1);
    return JSON.parse(line);
  }
  cancel(): Promise<void> {
    return this.#reader.cancel();
  }
}

test("put and range work under both /v3 and /v3beta", async () => {
  const key = base64("a");
  const value = base64("1");
  const put = await post("/v3/kv/put", { key, value });
  expect([put.status, put.headers.get("content-type")]).toEqual([200, "application/json"]);
  const { header } = await put.json();
  expect(header.member_id).toBe(String(etcdServer.store.status().memberId));
  const { kvs, count } = await (await post("/v3beta/kv/range", { key })).json();
  expect([kvs, count]).toEqual([
    [{ key, create_revision: header.revision, mod_revision: header.revision, version: "1", value }],
    "1",
  ]);
});

test("errors have etcd's code and text, and the matching HTTP status", async () => {
  for (const [path, body, status, code, text] of [
    ["/v3/kv/put", {}, 400, 3, "etcdserver: key is not provided"],
    [
      "/v3/kv/range",
      { key: "YQ==", revision: "1000" },
      400,
      11,
      "etcdserver: mvcc: required revision is a future revision",
    ],
    ["/v3/lease/revoke", { ID: "5" }, 404, 5, "etcdserver: requested lease not found"],
    ["/v3/kv/range", { nothing: 1 }, 400, 3, 'unknown field "nothing" in RangeRequest'],
  ] as const) {
    const response = await post(path, body);
    expect([response.status, await response.json()]).toEqual([status, { error: text, message: text, code }]);
  }
  expect((await post("/v3/kv/range", "{")).status).toBe(400);
  expect((await post("/v3/kv/none", {})).status).toBe(404);
  expect((await fetch(url("/v3/kv/range"))).status).toBe(405);
});

test("an oversized body is rejected before it is fully read", async () => {
  const socket = connect(etcdServer.server.port, "127.0.0.1");
  let received = "";
  const responded = new Promise<void>((resolve) => {
    socket.on("data", (chunk) => {
      received += chunk.toString();
      resolve();
    });
  });
  socket.on("error", () => undefined);
  socket.write("POST /v3/kv/put HTTP/1.1\r\nhost: x\r\ncontent-length: 1000000000\r\n\r\n");
  const piece = Buffer.alloc(1024 * 1024, "x");
  for (let pieces = 0; pieces < 4; pieces++) socket.write(piece);
  await responded;
  expect(received).toStartWith("HTTP/1.1 429 ");
  socket.destroy();
});

test("a watch streams JSON lines until the client disconnects", async () => {
  const lines = new JsonLineReader(await post("/v3/watch", { create_request: { key: base64("w") } }));
  expect(await lines.next()).toMatchObject({ result: { created: true } });
  await callUnary(etcdServer, methods.put, { key: bytes("w"), value: bytes("1") });
  expect(await lines.next()).toMatchObject({ result: { events: [{ kv: { value: base64("1") } }] } });
  await callUnary(etcdServer, methods.deleteRange, { key: bytes("w") });
  expect(await lines.next()).toMatchObject({ result: { events: [{ type: "DELETE" }] } });
  await lines.cancel();
});

test("several requests on one stream are handled as they arrive", async () => {
  const { readable, writable } = new TransformStream<Uint8Array, Uint8Array>();
  const writer = writable.getWriter();
  const send = (request: unknown) => writer.write(bytes(`${JSON.stringify(request)}\n`));
  void send({ create_request: { key: base64("s"), watch_id: 5 } });
  const lines = new JsonLineReader(await fetch(url("/v3/watch"), { method: "POST", body: readable }));
  expect(await lines.next()).toMatchObject({ result: { watch_id: "5", created: true } });
  await send({ cancelRequest: { watchId: "5" } });
  expect(await lines.next()).toMatchObject({ result: { watch_id: "5", canceled: true } });
  await writer.close();
  await lines.cancel();
});

test("keep-alive and snapshot streams end on their own, and a malformed watch request gets an error", async () => {
  const { id } = await callUnary(etcdServer, methods.leaseGrant, { ttl: 60 });
  const keepAliveResponse = await post("/v3/lease/keepalive", { ID: String(id) });
  expect(JSON.parse(await keepAliveResponse.text()).result).toMatchObject({ ID: String(id), TTL: "60" });
  const bad = await post("/v3/watch", '{"create_request":{"key":5}}');
  expect([bad.status, (await bad.json()).code]).toEqual([400, 3]);
  const snapshot = await post("/v3/maintenance/snapshot", "");
  const blobs = (await snapshot.text())
    .trim()
    .split("\n")
    .map((line) => Buffer.from(JSON.parse(line).result.blob, "base64"));
  // etcdctl expects a snapshot's size to be a multiple of 512 bytes, plus a 32-byte hash.
  expect(Buffer.concat(blobs).length % 512).toBe(32);
});

test("serves /health and /version with GET", async () => {
  const health = await fetch(url("/health"));
  expect([health.status, await health.json()]).toEqual([200, { health: "true" }]);
  expect(await (await fetch(url("/version"))).json()).toEqual({ etcdserver: "3.4.31", etcdcluster: "3.4.0" });
});

test("an HTTP/2 request is reset with HTTP_1_1_REQUIRED", async () => {
  const session = connectHttp2(url("/"));
  const stream = session.request({ ":path": "/version" });
  const code = await new Promise<number>((resolve) => {
    stream.on("error", () => undefined);
    stream.on("close", () => resolve(stream.rstCode));
  });
  expect(code).toBe(constants.NGHTTP2_HTTP_1_1_REQUIRED);
  session.destroy();
});

test("a closed store is not healthy", async () => {
  const other = await serverUnderTest();
  await other.store.close();
  const response = await fetch(`http://127.0.0.1:${other.server.port}/health`);
  expect([response.status, await response.json()]).toEqual([503, { health: "false" }]);
  await other.close();
});

test("a client that disconnects while waiting for a lock leaves the queue", async () => {
  const { key: lockKey } = await callUnary(etcdServer, methods.lock, { name: bytes("l") });
  const abortController = new AbortController();
  const waiting = fetch(url("/v3/lock/lock"), {
    method: "POST",
    body: JSON.stringify({ name: base64("l") }),
    signal: abortController.signal,
  });
  const queueLength = async () =>
    (await callUnary(etcdServer, methods.range, { key: bytes("l/"), rangeEnd: bytes("l0") })).count;
  const untilQueueLength = async (length: number) => {
    while ((await queueLength()) !== length) await new Promise<void>((resolve) => realClock.schedule(1, resolve));
  };
  await untilQueueLength(2);
  abortController.abort();
  await expect(waiting).rejects.toThrow();
  await untilQueueLength(1);
  await callUnary(etcdServer, methods.unlock, { key: lockKey });
});

test("concurrent drained() calls share one set of event listeners", async () => {
  let stream: ServerStream | undefined;
  const open = (call: ServerStream) => {
    stream = call;
    return { message: () => undefined, halfClosed: () => undefined, cancelled: () => undefined };
  };
  const handlers = new Map([[methods.snapshot.path, { kind: "stream" as const, open }]]);
  const gateway = jsonGateway({ store: etcdServer.store, handlers, log: silentLog });
  let response: ServerResponse | undefined;
  const server = createServer((request, outgoing) => {
    response = outgoing;
    gateway(request, outgoing);
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const address = server.address();
  const client = connect(typeof address === "object" && address !== null ? address.port : 0, "127.0.0.1");
  client.pause();
  client.write("POST /v3/maintenance/snapshot HTTP/1.1\r\nHost: a\r\nContent-Length: 0\r\n\r\n");
  while (stream === undefined || response === undefined)
    await new Promise<void>((resolve) => realClock.schedule(1, resolve));

  const message = methods.snapshot.response.encode({ blob: new Uint8Array(1 << 20) });
  const fillWriteBuffer = (stream: ServerStream) => {
    for (let sent = 0; sent < 32; sent++) stream.send(message);
  };
  fillWriteBuffer(stream);
  const listenerCounts = () => ["close", "drain"].map((event) => response?.listenerCount(event) ?? 0);
  const before = listenerCounts();
  const waits = Array.from({ length: 30 }, () => stream?.drained());
  const addedListenerCount = Math.max(...listenerCounts().map((count, at) => count - (before[at] ?? 0)));
  expect(addedListenerCount).toBeLessThanOrEqual(1);
  client.resume();
  await Promise.all(waits);
  expect(listenerCounts()).toEqual(before);

  client.pause();
  fillWriteBuffer(stream);
  const lastDrained = stream.drained();
  client.destroy();
  await lastDrained;
  server.close();
});
