import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { connect } from "node:http2";
import { realClock } from "../../../env/real/clock.ts";
import { type GrpcError, grpcCodes, type ServerStream } from "../../../protocols/grpc/grpc.ts";
import { serveGrpc } from "../../../protocols/grpc/server.ts";
import type { Decoded, Encodable } from "../../../protocols/protobuf/schema.ts";
import { VirtualClock } from "../../../sim/clock.ts";
import { silentLog } from "../../log.test_support.ts";
import type * as messages from "../protocol/kv_messages.ts";
import { methods } from "../protocol/services.ts";
import { bytes, callUnary, type ServerUnderTest, serverUnderTest, TestStream, text } from "./server.test_support.ts";
import { watchService } from "./watch_service.ts";

let etcdServer: ServerUnderTest;
beforeAll(async () => {
  etcdServer = await serverUnderTest();
});
afterAll(() => etcdServer.close());

type WatchResponse = Decoded<typeof messages.watchResponse>;
type CreateRequest = Encodable<typeof messages.watchCreateRequest>;

let prefixCount = 0;
const uniquePrefix = () => `w${++prefixCount}/`;
const put = async (key: string, value: string) => {
  const { header } = await callUnary(etcdServer, methods.put, { key: bytes(key), value: bytes(value) });
  return header?.revision ?? 0;
};
const remove = (key: string) => callUnary(etcdServer, methods.deleteRange, { key: bytes(key) });
/** Selects all keys under a prefix that ends in "/", because "0" is the next character after "/". */
const prefixRange = (prefix: string) => ({ key: bytes(prefix), rangeEnd: bytes(`${prefix.slice(0, -1)}0`) });
const eventsOf = (response: WatchResponse) =>
  response.events.map(({ type, kv, prevKv }) =>
    [type, text(kv?.key), text(kv?.value), ...(prevKv === undefined ? [] : [text(prevKv.value)])].join(" "),
  );
const openStream = () => new TestStream(etcdServer, methods.watch);

async function collectEvents(stream: { next(): Promise<WatchResponse> }, count: number): Promise<string[]> {
  const all: string[] = [];
  while (all.length < count) all.push(...eventsOf(await stream.next()));
  return all;
}

describe("Watch", () => {
  test("a watch is created, delivers changes, and is cancelled", async () => {
    const prefix = uniquePrefix();
    const stream = openStream();
    stream.send({ createRequest: { ...prefixRange(prefix) } });
    const created = await stream.next();
    expect(created).toMatchObject({ watchId: 0, created: true, canceled: false, events: [] });
    expect(created.header?.revision).toBe(etcdServer.store.status().revision);
    const revision = await put(`${prefix}a`, "1");
    const response = await stream.next();
    expect(response.header?.revision).toBe(revision);
    expect(eventsOf(response)).toEqual([`PUT ${prefix}a 1`]);
    await remove(`${prefix}a`);
    const deleteEvent = (await stream.next()).events[0];
    expect(deleteEvent?.type).toBe("DELETE");
    expect(deleteEvent?.kv).toEqual({
      key: bytes(`${prefix}a`),
      value: new Uint8Array(),
      createRevision: 0,
      modRevision: revision + 1,
      version: 0,
      lease: 0n,
    });
    stream.send({ cancelRequest: { watchId: 0 } });
    expect(await stream.next()).toMatchObject({ watchId: 0, canceled: true });
    await put(`${prefix}a`, "2");
    stream.send({ createRequest: { key: bytes("x") } });
    expect(await stream.next()).toMatchObject({ watchId: 1, created: true });
    stream.cancel();
  });

  test("a watch can start at a past revision, with previous values and filters", async () => {
    const prefix = uniquePrefix();
    const start = await put(prefix, "1");
    await put(prefix, "2");
    await remove(prefix);
    const stream = openStream();
    stream.send({ createRequest: { key: bytes(prefix), startRevision: start + 1, prevKv: true } });
    stream.send({ createRequest: { key: bytes(prefix), startRevision: start, filters: ["NOPUT"] } });
    stream.send({ createRequest: { key: bytes(prefix), startRevision: start, filters: ["NODELETE"] } });
    const byWatch = new Map<number, string[]>();
    while ([...byWatch.values()].flat().length < 5) {
      const response = await stream.next();
      byWatch.set(response.watchId, [...(byWatch.get(response.watchId) ?? []), ...eventsOf(response)]);
    }
    expect(byWatch.get(0)).toEqual([`PUT ${prefix} 2 1`, `DELETE ${prefix}  2`]);
    expect(byWatch.get(1)).toEqual([`DELETE ${prefix} `]);
    expect(byWatch.get(2)).toEqual([`PUT ${prefix} 1`, `PUT ${prefix} 2`]);
    stream.cancel();
  });

  test("a transaction's changes come in one response, and past revisions are batched", async () => {
    const prefix = uniquePrefix();
    const puts = (from: number) =>
      Array.from({ length: 50 }, (_, at) => ({ requestPut: { key: bytes(`${prefix}${from + at}`) } }));
    const { header } = await callUnary(etcdServer, methods.txn, { success: puts(100) });
    for (let at = 0; at < 100; at++) await put(`${prefix}z`, String(at));
    const stream = openStream();
    stream.send({ createRequest: { ...prefixRange(prefix), startRevision: header?.revision } });
    await stream.next();
    const response = await stream.next();
    expect(response.events.length).toBe(150);
    stream.cancel();
  });

  test("accepts a client-chosen watch ID, but rejects a duplicate ID or an empty range", async () => {
    const stream = openStream();
    stream.send({ createRequest: { key: bytes("a"), watchId: 7 } });
    expect(await stream.next()).toMatchObject({ watchId: 7, created: true });
    stream.send({ createRequest: { key: bytes("a"), watchId: 7 } });
    // As in etcd, watch ID -1 marks a response that belongs to no single watch.
    expect(await stream.next()).toMatchObject({
      watchId: -1,
      created: true,
      canceled: true,
      cancelReason: "mvcc: duplicate watch ID provided on the WatchStream",
    });
    stream.send({ createRequest: { key: bytes("b"), rangeEnd: bytes("a") } });
    expect(await stream.next()).toMatchObject({ watchId: -1, created: true, canceled: true });
    stream.send({ createRequest: {} });
    expect(await stream.next()).toMatchObject({ watchId: 0, created: true, canceled: false });
    stream.cancel();
  });

  test("progress is reported once all watches have caught up", async () => {
    const prefix = uniquePrefix();
    const stream = openStream();
    stream.send({ progressRequest: {} });
    expect(await stream.next()).toMatchObject({ watchId: -1, created: false, events: [] });
    stream.send({ createRequest: { key: bytes(prefix) } });
    stream.send({ createRequest: { ...prefixRange(prefix) } });
    await stream.next();
    await stream.next();
    const revision = await put(prefix, "1");
    stream.send({ progressRequest: {} });
    expect([...eventsOf(await stream.next()), ...eventsOf(await stream.next())]).toEqual([
      `PUT ${prefix} 1`,
      `PUT ${prefix} 1`,
    ]);
    const progress = await stream.next();
    expect([progress.watchId, progress.header?.revision]).toEqual([-1, revision]);
    stream.cancel();
  });

  test("a watch from a compacted revision is cancelled with the compaction revision", async () => {
    const prefix = uniquePrefix();
    const old = await put(prefix, "1");
    const revision = await put(prefix, "2");
    await callUnary(etcdServer, methods.compact, { revision });
    const stream = openStream();
    stream.send({ createRequest: { key: bytes(prefix), startRevision: old } });
    expect(await stream.next()).toMatchObject({ created: true, canceled: false });
    expect(await stream.next()).toMatchObject({ watchId: 0, canceled: true, compactRevision: revision, events: [] });
    stream.send({ createRequest: { key: bytes(prefix), startRevision: revision } });
    expect(await stream.next()).toMatchObject({ created: true });
    expect(eventsOf(await stream.next())).toEqual([`PUT ${prefix} 2`]);
    stream.cancel();
  });
});

/** A fake server stream whose client reads only when the test calls `read`. */
class SlowClient implements ServerStream {
  queuedBytes = 0;
  readonly responses: WatchResponse[] = [];
  ended: { readonly error: GrpcError | undefined } | undefined;
  #drained: (() => void)[] = [];

  header(): undefined {}
  send(message: Uint8Array): boolean {
    this.responses.push(methods.watch.response.decode(message));
    this.queuedBytes += message.length;
    return this.queuedBytes < 100_000;
  }
  drained(): Promise<void> {
    return new Promise((resolve) => this.#drained.push(resolve));
  }
  end(error?: GrpcError): void {
    this.ended ??= { error };
  }
  read(): void {
    this.queuedBytes = 0;
    for (const resolve of this.#drained.splice(0)) resolve();
  }
}

function openWatchStream(
  client: ServerStream,
  options: { fragmentBytes?: number; progressIntervalMs?: number; clock?: VirtualClock } = {},
) {
  const [handlerEntry] = watchService({ store: etcdServer.store, clock: realClock, ...options });
  if (handlerEntry?.[1].kind !== "stream") throw new Error("Watch is a stream");
  const receiver = handlerEntry[1].open(client);
  return {
    create: (request: CreateRequest) => receiver.message(methods.watch.request.encode({ createRequest: request })),
    progress: () => receiver.message(methods.watch.request.encode({ progressRequest: {} })),
    end: () => receiver.cancelled(),
  };
}

/** Waits until the store and the stream have delivered all pending events. */
async function waitForDelivery(): Promise<void> {
  await etcdServer.store.range({ key: bytes("x") });
  await new Promise<void>((resolve) => realClock.schedule(1, resolve));
}

describe("a watch stream", () => {
  test("buffers a bounded amount for a slow client without losing events", async () => {
    const prefix = uniquePrefix();
    const client = new SlowClient();
    const stream = openWatchStream(client);
    stream.create({ ...prefixRange(prefix) });
    const value = "x".repeat(50_000);
    let peak = 0;
    for (let at = 0; at < 100; at++) {
      await put(`${prefix}${at}`, value);
      peak = Math.max(peak, client.queuedBytes);
    }
    await waitForDelivery();
    expect(peak).toBeLessThan(1_700_000);
    expect(client.responses.flatMap((response) => response.events).length).toBeLessThan(40);
    stream.progress();
    for (let round = 0; round < 10; round++) {
      client.read();
      await waitForDelivery();
    }
    const receivedKeys = client.responses.flatMap((response) => response.events).map(({ kv }) => text(kv?.key));
    expect(receivedKeys).toEqual(Array.from({ length: 100 }, (_, at) => `${prefix}${at}`));
    expect(client.responses.at(-1)).toMatchObject({ watchId: -1 });
    expect(client.ended).toBeUndefined();
    stream.end();
  });

  test("buffers a bounded amount for a slow client over a real connection", async () => {
    const prefix = uniquePrefix();
    const [handlerEntry] = watchService({ store: etcdServer.store, clock: realClock });
    if (handlerEntry?.[1].kind !== "stream") throw new Error("Watch is a stream");
    const { open: openCall } = handlerEntry[1];
    let serverStream: ServerStream | undefined;
    const open = (stream: ServerStream) => {
      serverStream = stream;
      return openCall(stream);
    };
    const calls = new Map([[methods.watch.path, { kind: "stream", open } as const]]);
    const listen = { address: "127.0.0.1", port: 0 };
    const server = await serveGrpc({ listen, tls: undefined, methods: calls, log: silentLog, clock: realClock });
    const session = connect(`http://127.0.0.1:${server.port}`);
    const headers = {
      ":method": "POST",
      ":path": methods.watch.path,
      "content-type": "application/grpc",
      te: "trailers",
    };
    const stream = session.request(headers);
    stream.write(methods.watch.request.encodeFrame({ createRequest: { ...prefixRange(prefix) } }));
    let received = Buffer.alloc(0);
    const receivedKeys: string[] = [];
    stream.on("data", (chunk: Buffer) => {
      received = Buffer.concat([received, chunk]);
      while (received.length >= 5 && received.length >= 5 + received.readUInt32BE(1)) {
        const end = 5 + received.readUInt32BE(1);
        for (const { kv } of methods.watch.response.decode(received.subarray(5, end)).events)
          receivedKeys.push(text(kv?.key) ?? "");
        received = received.subarray(end);
      }
    });
    while (serverStream === undefined) await waitForDelivery();
    stream.pause();
    const value = "x".repeat(100_000);
    let peak = 0;
    for (let at = 0; at < 150; at++) {
      await put(`${prefix}${at}`, value);
      peak = Math.max(peak, serverStream.queuedBytes);
    }
    expect(peak).toBeGreaterThan(500_000);
    expect(peak).toBeLessThan(2_000_000);
    stream.resume();
    while (receivedKeys.length < 150) await waitForDelivery();
    expect(receivedKeys).toEqual(Array.from({ length: 150 }, (_, at) => `${prefix}${at}`));
    session.destroy();
    await server.close(0);
  });

  test("disconnects a client that sends requests but never reads responses", async () => {
    const client = new SlowClient();
    const stream = openWatchStream(client);
    client.queuedBytes = 17 * 1024 * 1024;
    stream.create({ key: bytes("a") });
    expect(client.ended?.error?.code).toBe(grpcCodes.resourceExhausted);
    stream.create({ key: bytes("a") });
    expect(client.responses).toEqual([]);
  });

  test("splits a large response into fragments if the client requests it", async () => {
    const prefix = uniquePrefix();
    const client = new SlowClient();
    const stream = openWatchStream(client, { fragmentBytes: 1000 });
    stream.create({ ...prefixRange(prefix), fragment: true });
    const puts = Array.from({ length: 10 }, (_, at) => ({
      requestPut: { key: bytes(`${prefix}${at}`), value: new Uint8Array(300) },
    }));
    await callUnary(etcdServer, methods.txn, { success: puts });
    await waitForDelivery();
    const responses = client.responses.slice(1);
    expect(responses.map(({ events }) => events.length)).toEqual([3, 3, 3, 1]);
    expect(responses.map(({ fragment }) => fragment)).toEqual([true, true, true, false]);
    stream.end();
  });

  test("an idle watch with progressNotify is sent the current revision", async () => {
    const prefix = uniquePrefix();
    const clock = new VirtualClock();
    const client = new SlowClient();
    const stream = openWatchStream(client, { progressIntervalMs: 60_000, clock });
    stream.create({ key: bytes(prefix), progressNotify: true });
    stream.create({ key: bytes(prefix) });
    await waitForDelivery();
    client.responses.length = 0;
    await clock.advance(60_000);
    await waitForDelivery();
    expect(client.responses).toMatchObject([{ watchId: 0, events: [], created: false }]);
    await put(prefix, "1");
    await waitForDelivery();
    client.responses.length = 0;
    await clock.advance(60_000);
    await waitForDelivery();
    expect(client.responses).toEqual([]);
    await clock.advance(60_000);
    await waitForDelivery();
    expect(client.responses.map(({ watchId, header }) => [watchId, header?.revision])).toEqual([
      [0, etcdServer.store.status().revision],
    ]);
    stream.end();
  });

  test("closing the store ends the stream", async () => {
    const other = await serverUnderTest();
    const stream = new TestStream(other, methods.watch);
    stream.send({ createRequest: { key: bytes("a") } });
    await stream.next();
    await other.store.close();
    await expect(stream.next()).rejects.toMatchObject({ code: grpcCodes.unavailable });
    await other.close();
  });
});

test("the events of concurrent writes are all delivered", async () => {
  const prefix = uniquePrefix();
  const stream = openStream();
  stream.send({ createRequest: { ...prefixRange(prefix) } });
  await stream.next();
  const writes = Array.from({ length: 300 }, (_, at) => put(`${prefix}${at % 7}`, String(at)));
  const all = await collectEvents(stream, 300);
  await Promise.all(writes);
  expect(new Set(all).size).toBe(300);
  stream.cancel();
});
