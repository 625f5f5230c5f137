import { expect, test } from "bun:test";
import { grpcCodes } from "../../../protocols/grpc/grpc.ts";
import { methods } from "../protocol/services.ts";
import { bytes, callUnary, errorFrom, serverUnderTest, TestStream } from "./server.test_support.ts";

test("a closing server ends its streams with etcd's error, and lets unary calls finish", async () => {
  const etcdServer = await serverUnderTest();
  const { key } = await callUnary(etcdServer, methods.lock, { name: bytes("l") });
  const secondLockCall = callUnary(etcdServer, methods.lock, { name: bytes("l") });
  const watch = new TestStream(etcdServer, methods.watch);
  watch.send({ createRequest: { key: bytes("a") } });
  await watch.next();
  const closed = etcdServer.server.close(1000);
  expect(await errorFrom(watch.next())).toEqual({ code: grpcCodes.unavailable, text: "etcdserver: server stopped" });
  await etcdServer.store.txn({ compare: [], success: [{ type: "deleteRange", key }], failure: [] });
  expect((await secondLockCall).key).not.toEqual(key);
  await closed;
  await etcdServer.close();
});
