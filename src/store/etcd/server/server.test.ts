import { expect, test } from "bun:test";
import { grpcCodes } from "../../../protocols/grpc/grpc.ts";
import { methods } from "../protocol/services.ts";
import { ask, bytes, errorFrom, serverUnderTest, TestStream } from "./server.test_support.ts";

test("a closing server ends its streams with etcd's error, and lets unary calls finish", async () => {
  const face = await serverUnderTest();
  const { key } = await ask(face, methods.lock, { name: bytes("l") });
  const waiting = ask(face, methods.lock, { name: bytes("l") });
  const watch = new TestStream(face, methods.watch);
  watch.send({ createRequest: { key: bytes("a") } });
  await watch.next();
  const closed = face.server.close(1000);
  expect(await errorFrom(watch.next())).toEqual({ code: grpcCodes.unavailable, text: "etcdserver: server stopped" });
  await face.store.txn({ compare: [], success: [{ type: "deleteRange", key }], failure: [] });
  expect((await waiting).key).not.toEqual(key);
  await closed;
  await face.close();
});
