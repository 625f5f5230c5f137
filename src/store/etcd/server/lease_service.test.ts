import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { realClock } from "../../../env/real/clock.ts";
import { grpcCodes, type ServerStream } from "../../../protocols/grpc/grpc.ts";
import { methods } from "../protocol/services.ts";
import { etcdServices } from "./all_services.ts";
import {
  bytes,
  callUnary,
  errorFrom,
  type ServerUnderTest,
  serverUnderTest,
  TestStream,
  text,
} from "./server.test_support.ts";

let etcdServer: ServerUnderTest;
beforeAll(async () => {
  etcdServer = await serverUnderTest();
});
afterAll(() => etcdServer.close());

const grant = async (ttl: number, id = 0n) => callUnary(etcdServer, methods.leaseGrant, { ttl, id });
const notFound = { code: grpcCodes.notFound, text: "etcdserver: requested lease not found" };

describe("Lease", () => {
  test("revoking a lease deletes the lease and its keys", async () => {
    const { id, ttl, error } = await grant(60);
    expect([ttl, error]).toEqual([60, ""]);
    expect(id).toBeGreaterThan(0n);
    await callUnary(etcdServer, methods.put, { key: bytes("a"), lease: id });
    await callUnary(etcdServer, methods.put, { key: bytes("b"), lease: id });
    const lease = await callUnary(etcdServer, methods.leaseTimeToLive, { id, keys: true });
    expect(lease.grantedTtl).toBe(60);
    expect(lease.ttl).toBeGreaterThan(57);
    expect(lease.keys.map(text)).toEqual(["a", "b"]);
    expect((await callUnary(etcdServer, methods.leaseTimeToLive, { id })).keys).toEqual([]);
    expect((await callUnary(etcdServer, methods.leaseLeases, {})).leases).toContainEqual({ id });
    await callUnary(etcdServer, methods.leaseRevoke, { id });
    expect((await callUnary(etcdServer, methods.range, { key: bytes("a") })).count).toBe(0);
    expect((await callUnary(etcdServer, methods.leaseLeases, {})).leases).not.toContainEqual({ id });
  });

  test("a missing lease has TTL -1, and invalid revocations and grants are rejected", async () => {
    expect(await callUnary(etcdServer, methods.leaseTimeToLive, { id: 999n })).toMatchObject({
      id: 999n,
      ttl: -1,
      grantedTtl: 0,
    });
    expect(await errorFrom(callUnary(etcdServer, methods.leaseRevoke, { id: 999n }))).toEqual(notFound);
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
    const stream = new TestStream(etcdServer, methods.leaseKeepAlive);
    for (const sent of [id, 999n, id]) stream.send({ id: sent });
    stream.halfClose();
    const responses = await stream.remainingResponses();
    expect(responses.map(({ id, ttl }) => [id, ttl])).toEqual([
      [id, 60],
      [999n, 0],
      [id, 60],
    ]);
    expect(responses[0]?.header?.revision).toBe(etcdServer.store.status().revision);
  });

  test("disconnects a client that sends requests but never reads responses", async () => {
    const { id } = await grant(60);
    const handler = etcdServices(etcdServer.store, realClock).get(methods.leaseKeepAlive.path);
    if (handler?.kind !== "stream") throw new Error("keep-alives are a stream");
    let queuedBytes = 0;
    let responseCount = 0;
    const endErrors: unknown[] = [];
    const stalledStream: ServerStream = {
      header: () => undefined,
      get queuedBytes() {
        return queuedBytes;
      },
      send(message) {
        queuedBytes += message.length;
        responseCount++;
        return false;
      },
      drained: () => new Promise(() => undefined),
      end: (error) => void endErrors.push(error),
    };
    const stream = handler.open(stalledStream);
    const request = methods.leaseKeepAlive.request.encode({ id });
    const sendForever = async () => {
      for (let sent = 1; queuedBytes < 4 * 1024 * 1024; sent++) {
        stream.message(request);
        if (sent % 5000 === 0) while (responseCount < sent) await etcdServer.store.leaseKeepAlive(id);
      }
    };
    expect(await errorFrom(sendForever())).toEqual({
      code: grpcCodes.resourceExhausted,
      text: "etcdserver: too many requests",
    });
    expect(queuedBytes).toBeLessThan(2 * 1024 * 1024);
    expect(endErrors).toEqual([]);
  });
});
