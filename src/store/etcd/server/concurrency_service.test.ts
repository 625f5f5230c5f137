import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { realClock } from "../../../env/real/clock.ts";
import { grpcCodes } from "../../../protocols/grpc/grpc.ts";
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

let nameCount = 0;
const uniqueName = () => bytes(`r${++nameCount}`);
const grantLease = async () => (await callUnary(etcdServer, methods.leaseGrant, { ttl: 60 })).id;
const keysUnder = async (name: Uint8Array) => {
  const [key, rangeEnd] = [`${text(name)}/`, `${text(name)}0`].map(bytes);
  return (await callUnary(etcdServer, methods.range, { key, rangeEnd })).kvs.map(({ key }) => text(key));
};
/** Waits until the lock's queue has this length. */
async function untilQueueLength(name: Uint8Array, length: number): Promise<void> {
  while ((await keysUnder(name)).length !== length);
}

describe("Lock", () => {
  test("cancelling a repeated lock request does not release the lock", async () => {
    const name = uniqueName();
    const lease = await grantLease();
    const { key } = await callUnary(etcdServer, methods.lock, { name, lease });
    const lock = etcdServices(etcdServer.store, realClock).get(methods.lock.path);
    if (lock?.kind !== "unary") throw new Error("Lock is not a unary method");
    const repeatedRequest = lock.handle(methods.lock.request.encode({ name, lease }), {
      onCancel: (listener) => listener(),
      header: () => undefined,
    });
    await Promise.allSettled([repeatedRequest]);
    expect(await keysUnder(name)).toEqual([text(key)]);
  });

  test("a second client waits until the holder unlocks", async () => {
    const name = uniqueName();
    const firstLease = await grantLease();
    const secondLease = await grantLease();
    const { key } = await callUnary(etcdServer, methods.lock, { name, lease: firstLease });
    expect(text(key)).toBe(`${text(name)}/${firstLease.toString(16)}`);
    // Locking again with the same lease returns the same key.
    expect((await callUnary(etcdServer, methods.lock, { name, lease: firstLease })).key).toEqual(key);
    let hasLock = false;
    const waiting = callUnary(etcdServer, methods.lock, { name, lease: secondLease }).then((response) => {
      hasLock = true;
      return response;
    });
    await untilQueueLength(name, 2);
    expect(hasLock).toBe(false);
    await callUnary(etcdServer, methods.unlock, { key });
    expect(text((await waiting).key)).toBe(`${text(name)}/${secondLease.toString(16)}`);
  });

  test("a timeout removes a waiter from the queue, and revoking a lease releases its lock", async () => {
    const name = uniqueName();
    const firstLease = await grantLease();
    const secondLease = await grantLease();
    await callUnary(etcdServer, methods.lock, { name, lease: firstLease });
    const request = methods.lock.request.encode({ name, lease: secondLease });
    const timedOutRequest = etcdServer.channel.unary(methods.lock.path, request, { timeoutMs: 50 });
    expect(await errorFrom(timedOutRequest)).toMatchObject({ code: grpcCodes.deadlineExceeded });
    await untilQueueLength(name, 1);
    const thirdLockRequest = callUnary(etcdServer, methods.lock, { name });
    await untilQueueLength(name, 2);
    await callUnary(etcdServer, methods.leaseRevoke, { id: firstLease });
    expect(await keysUnder(name)).toEqual([text((await thirdLockRequest).key)]);
  });
});

describe("Election", () => {
  test("the next candidate takes over when the leader resigns", async () => {
    const name = uniqueName();
    expect(await errorFrom(callUnary(etcdServer, methods.leader, { name }))).toEqual({
      code: grpcCodes.unknown,
      text: "election: no leader",
    });
    const observer = new TestStream(etcdServer, methods.observe);
    observer.send({ name });
    const firstLease = await grantLease();
    const secondLease = await grantLease();
    const { leader } = await callUnary(etcdServer, methods.campaign, { name, lease: firstLease, value: bytes("one") });
    expect(text((await observer.next()).kv?.value)).toBe("one");
    const waiting = callUnary(etcdServer, methods.campaign, { name, lease: secondLease, value: bytes("two") });
    await untilQueueLength(name, 2);
    const values = Array.from({ length: 20 }, (_, at) => `uno ${at}`);
    for (const value of [...values, "uno"])
      await callUnary(etcdServer, methods.proclaim, { leader, value: bytes(value) });
    for (const value of [...values, "uno"]) expect(text((await observer.next()).kv?.value)).toBe(value);
    expect(text((await callUnary(etcdServer, methods.leader, { name })).kv?.value)).toBe("uno");
    await callUnary(etcdServer, methods.resign, { leader });
    expect((await waiting).leader?.lease).toBe(secondLease);
    expect(text((await observer.next()).kv?.value)).toBe("two");
    expect(await errorFrom(callUnary(etcdServer, methods.proclaim, { leader, value: bytes("x") }))).toEqual({
      code: grpcCodes.unknown,
      text: "election: not leader",
    });
    observer.cancel();
  });
});

test("the health check reports SERVING for the default service and NotFound for other services", async () => {
  expect((await callUnary(etcdServer, methods.healthCheck, {})).status).toBe("SERVING");
  expect(await errorFrom(callUnary(etcdServer, methods.healthCheck, { service: "x" }))).toMatchObject({
    code: grpcCodes.notFound,
  });
  const stream = new TestStream(etcdServer, methods.healthWatch);
  stream.send({});
  expect((await stream.next()).status).toBe("SERVING");
  stream.cancel();
});
