import { expect, test } from "bun:test";
import { GrpcCallError, type GrpcCode, grpcCodes } from "../../../protocols/grpc/grpc.ts";
import { StoreError } from "../../store.ts";
import { toEtcdError } from "../protocol/errors.ts";
import { classifyFailure } from "./errors.ts";

const serverError = (code: GrpcCode, message: string) => new GrpcCallError(code, message, { sent: true });

test("does not retry a write if Wherry's etcd server reports an unknown outcome", () => {
  for (const hasLeader of [true, false]) {
    // The store's error for a proposal that was in flight when the leader was lost.
    const { code, message } = toEtcdError(new StoreError("Unavailable", "the leader was lost"), () => hasLeader);
    const { error, retry } = classifyFailure(serverError(code, message), "execute a transaction");
    // "reads" means that only read-only or idempotent requests may be retried.
    expect([error.code, retry]).toEqual(["Unavailable", "reads"]);
  }
});

test("a request is retried if etcd rejected it before proposing it, or if it was never sent", () => {
  for (const error of [
    serverError(grpcCodes.unavailable, "etcdserver: not leader"),
    serverError(grpcCodes.resourceExhausted, "etcdserver: too many requests"),
    new GrpcCallError(grpcCodes.unavailable, "Cannot connect", { sent: false }),
  ])
    expect(classifyFailure(error, "put a key").retry).toBe("always");
});
