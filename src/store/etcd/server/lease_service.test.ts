import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { realClock } from "../../../env/real/clock.ts";
import { grpcCodes, type ServerStream } from "../../../protocols/grpc/grpc.ts";
import { methods } from "../protocol/services.ts";
import { etcdServices } from "./all_services.ts";
import {
  ask,
  bytes,
  errorFrom,
  type ServerUnderTest,
  serverUnderTest,
  TestStream,
  text,
} from "./server.test_support.ts";

let face: ServerUnderTest;
beforeAll(async () => {
  face = await serverUnderTest();
});
afterAll(() => face.close());

const grant = async (ttl: number, id = 0n) => ask(face, methods.leaseGrant, { ttl, id });
const notFound = { code: grpcCodes.notFound, text: "etcdserver: requested lease not found" };

describe("Lease", () => {
  test("a lease is granted, holds keys, is listed, and is revoked with its keys", async () => {
    const { id, ttl, error } = await grant(60);
    expect([ttl, error]).toEqual([60, ""]);
    expect(id).toBeGreaterThan(0n);
    await ask(face, methods.put, { key: bytes("a"), lease: id });
    await ask(face, methods.put, { key: bytes("b"), lease: id });
    const lease = await ask(face, methods.leaseTimeToLive, { id, keys: true });
    expect(lease.grantedTtl).toBe(60);
    expect(lease.ttl).toBeGreaterThan(57);
    expect(lease.keys.map(text)).toEqual(["a", "b"]);
    expect((await ask(face, methods.leaseTimeToLive, { id })).keys).toEqual([]);
    expect((await ask(face, methods.leaseLeases, {})).leases).toContainEqual({ id });
    await ask(face, methods.leaseRevoke, { id });
    expect((await ask(face, methods.range, { key: bytes("a") })).count).toBe(0);
    expect((await ask(face, methods.leaseLeases, {})).leases).not.toContainEqual({ id });
  });

  test("a missing lease has TTL -1, and invalid revocations and grants are rejected", async () => {
    expect(await ask(face, methods.leaseTimeToLive, { id: 999n })).toMatchObject({ id: 999n, ttl: -1, grantedTtl: 0 });
    expect(await errorFrom(ask(face, methods.leaseRevoke, { id: 999n }))).toEqual(notFound);
    await grant(60, 77n);
    expect(await errorFrom(grant(60, 77n))).toEqual({
      code: grpcCodes.failedPrecondition,
      text: "etcdserver: lease already exists",
    });
    expect(await errorFrom(grant(9_000_000_001))).toEqual({
      code: grpcCodes.outOfRange,
      text: "etcdserver: too large lease TTL",
    });
    expect((await grant(0)).ttl).toBe(2);
  });

  test("keep-alive responses come in request order, with TTL 0 for a missing lease", async () => {
    const { id } = await grant(60);
    const stream = new TestStream(face, methods.leaseKeepAlive);
    for (const asked of [id, 999n, id]) stream.send({ id: asked });
    stream.halfClose();
    const answers = await stream.rest();
    expect(answers.map(({ id, ttl }) => [id, ttl])).toEqual([
      [id, 60],
      [999n, 0],
      [id, 60],
    ]);
    expect(answers[0]?.header?.revision).toBe(face.store.status().revision);
  });

  test("a client that keeps sending and never reads is disconnected", async () => {
    const { id } = await grant(60);
    const call = etcdServices(face.store, realClock).get(methods.leaseKeepAlive.path);
    if (call?.kind !== "stream") throw new Error("keep-alives are a stream");
    let queuedBytes = 0;
    let answers = 0;
    const ends: unknown[] = [];
    const unread: ServerStream = {
      header: () => undefined,
      get queuedBytes() {
        return queuedBytes;
      },
      send(message) {
        queuedBytes += message.length;
        answers++;
        return false;
      },
      drained: () => new Promise(() => undefined),
      end: (error) => void ends.push(error),
    };
    const stream = call.open(unread);
    const request = methods.leaseKeepAlive.request.encode({ id });
    const askForEver = async () => {
      for (let asked = 1; queuedBytes < 4 * 1024 * 1024; asked++) {
        stream.message(request);
        if (asked % 5000 === 0) while (answers < asked) await face.store.leaseKeepAlive(id);
      }
    };
    expect(await errorFrom(askForEver())).toEqual({
      code: grpcCodes.resourceExhausted,
      text: "etcdserver: too many requests",
    });
    expect(queuedBytes).toBeLessThan(2 * 1024 * 1024);
    expect(ends).toEqual([]);
  });
});
