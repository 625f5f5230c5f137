import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { grpcCodes } from "../../../protocols/grpc/grpc.ts";
import type { Encodable } from "../../../protocols/protobuf/schema.ts";
import type * as messages from "../protocol/kv_messages.ts";
import { methods } from "../protocol/services.ts";
import { bytes, callUnary, errorFrom, type ServerUnderTest, serverUnderTest, text } from "./server.test_support.ts";

let etcdServer: ServerUnderTest;
beforeAll(async () => {
  etcdServer = await serverUnderTest({ maxRequestBytes: 4096 });
});
afterAll(() => etcdServer.close());

let prefixCount = 0;
/** Returns a unique key prefix, so that tests can run in any order. */
const uniquePrefix = () => `t${++prefixCount}/`;
/** In etcd, a range end of "\0" selects all keys from the start key onward. */
const unboundedRangeEnd = new Uint8Array([0]);
const put = (key: string, value: string, extraFields: Partial<Encodable<typeof messages.putRequest>> = {}) =>
  callUnary(etcdServer, methods.put, { key: bytes(key), value: bytes(value), ...extraFields });
const get = (key: string, extraFields: Partial<Encodable<typeof messages.rangeRequest>> = {}) =>
  callUnary(etcdServer, methods.range, { key: bytes(key), ...extraFields });
/**
 * Returns the range end that selects all keys under a prefix. For "t1/" this is "t10", because "0" follows "/" in
 * ASCII.
 */
const prefixRangeEnd = (prefix: string) => ({ rangeEnd: bytes(`${prefix.slice(0, -1)}0`) });
const keys = (kvs: readonly { readonly key: Uint8Array }[]) => kvs.map(({ key }) => text(key));

describe("KV", () => {
  test("a range returns the stored value, its revisions and the response header", async () => {
    const prefix = uniquePrefix();
    const first = await put(prefix, "1");
    const second = await put(prefix, "2", { prevKv: true });
    expect(second.header?.revision).toBe((first.header?.revision ?? 0) + 1);
    expect(text(second.prevKv?.value)).toBe("1");
    const { clusterId, memberId, term } = etcdServer.store.status();
    const { header, kvs, count, more } = await get(prefix);
    expect(header).toEqual({ clusterId, memberId, revision: second.header?.revision ?? 0, raftTerm: term });
    expect({ count, more }).toEqual({ count: 1, more: false });
    expect(kvs).toEqual([
      {
        key: bytes(prefix),
        value: bytes("2"),
        createRevision: first.header?.revision ?? 0,
        modRevision: second.header?.revision ?? 0,
        version: 2,
        lease: 0n,
      },
    ]);
    expect((await get(prefix, { serializable: true })).kvs).toHaveLength(1);
  });

  test("a range supports limit, sort order, revision, keysOnly and countOnly", async () => {
    const prefix = uniquePrefix();
    const first = await put(`${prefix}a`, "3");
    await put(`${prefix}b`, "1");
    await put(`${prefix}c`, "2");
    const all = prefixRangeEnd(prefix);
    expect(keys((await get(prefix, all)).kvs)).toEqual([`${prefix}a`, `${prefix}b`, `${prefix}c`]);
    const limited = await get(prefix, { ...all, limit: 2 });
    expect([keys(limited.kvs), limited.more, limited.count]).toEqual([[`${prefix}a`, `${prefix}b`], true, 3]);
    expect(keys((await get(prefix, { ...all, sortTarget: "VALUE" })).kvs)).toEqual([
      `${prefix}b`,
      `${prefix}c`,
      `${prefix}a`,
    ]);
    const descending = await get(prefix, { ...all, sortTarget: "CREATE", sortOrder: "DESCEND" });
    expect(keys(descending.kvs)).toEqual([`${prefix}c`, `${prefix}b`, `${prefix}a`]);
    expect(keys((await get(prefix, { ...all, revision: first.header?.revision })).kvs)).toEqual([`${prefix}a`]);
    expect((await get(prefix, { ...all, keysOnly: true })).kvs.map(({ value }) => value.length)).toEqual([0, 0, 0]);
    const counted = await get(prefix, { ...all, countOnly: true });
    expect([counted.kvs.length, counted.count]).toEqual([0, 3]);
    expect((await get(`${prefix}b`, { rangeEnd: unboundedRangeEnd })).count).toBeGreaterThanOrEqual(2);
  });

  test("a deletion returns the count and the previous values", async () => {
    const prefix = uniquePrefix();
    await put(`${prefix}a`, "1");
    await put(`${prefix}b`, "2");
    const deletion = await callUnary(etcdServer, methods.deleteRange, {
      key: bytes(prefix),
      ...prefixRangeEnd(prefix),
      prevKv: true,
    });
    expect(deletion.deleted).toBe(2);
    expect(deletion.prevKvs.map(({ value }) => text(value))).toEqual(["1", "2"]);
    expect((await callUnary(etcdServer, methods.deleteRange, { key: bytes(prefix) })).deleted).toBe(0);
  });

  test("a transaction runs one branch and returns each operation's result", async () => {
    const prefix = uniquePrefix();
    await put(prefix, "1");
    const response = await callUnary(etcdServer, methods.txn, {
      compare: [
        { key: bytes(prefix), target: "VALUE", result: "EQUAL", value: bytes("1") },
        { key: bytes(prefix), target: "VERSION", result: "GREATER", version: 0 },
        { key: bytes(prefix), target: "LEASE", result: "EQUAL", lease: 0n },
        { key: bytes(prefix), target: "CREATE", result: "NOT_EQUAL", createRevision: 0 },
        { key: bytes(prefix), target: "MOD", result: "LESS", modRevision: 1_000_000 },
      ],
      success: [
        { requestPut: { key: bytes(`${prefix}x`), value: bytes("2"), prevKv: true } },
        { requestRange: { key: bytes(`${prefix}x`) } },
        { requestTxn: { success: [{ requestDeleteRange: { key: bytes(prefix), prevKv: true } }] } },
      ],
      failure: [{ requestRange: { key: bytes(prefix) } }],
    });
    expect(response.succeeded).toBe(true);
    const revision = response.header?.revision ?? 0;
    const nestedHeader = { clusterId: 0n, memberId: 0n, revision, raftTerm: 0 };
    const [first, second, third] = response.responses;
    expect(first?.responsePut).toEqual({ header: nestedHeader, prevKv: undefined });
    expect(second?.responseRange?.kvs.map(({ value }) => text(value))).toEqual(["2"]);
    expect(third?.responseTxn?.responses[0]?.responseDeleteRange?.prevKvs.map(({ value }) => text(value))).toEqual([
      "1",
    ]);
    const other = await callUnary(etcdServer, methods.txn, {
      compare: [{ key: bytes(prefix), target: "VALUE", result: "EQUAL" }],
      failure: [{ requestRange: { key: bytes(`${prefix}x`), countOnly: true } }],
    });
    expect(other.succeeded).toBe(false);
    expect(other.responses[0]?.responseRange?.count).toBe(1);
  });

  test("invalid requests fail with etcd's codes and texts", async () => {
    const prefix = uniquePrefix();
    const key = bytes(prefix);
    const { header } = await put(prefix, "1");
    const currentRevision = header?.revision ?? 0;
    const ops = (count: number) => Array.from({ length: count }, () => ({ requestRange: { key } }));
    const nestedTxn = (outer: number, inner: number) => ({
      success: [...ops(outer - 1), { requestTxn: { success: ops(inner) } }],
    });
    const invalid = (text: string) => ({ code: grpcCodes.invalidArgument, text });
    const cases = [
      [callUnary(etcdServer, methods.put, { value: key }), invalid("etcdserver: key is not provided")],
      [callUnary(etcdServer, methods.range, {}), invalid("etcdserver: key is not provided")],
      [callUnary(etcdServer, methods.deleteRange, {}), invalid("etcdserver: key is not provided")],
      [callUnary(etcdServer, methods.txn, { compare: [{}] }), invalid("etcdserver: key is not provided")],
      [callUnary(etcdServer, methods.txn, { success: [{}] }), invalid("etcdserver: key not found")],
      [put(`${prefix}none`, "", { ignoreValue: true }), invalid("etcdserver: key not found")],
      [put(prefix, "x", { ignoreValue: true }), invalid("etcdserver: value is provided")],
      [put(prefix, "x", { ignoreLease: true, lease: 5n }), invalid("etcdserver: lease is provided")],
      [put(prefix, "x".repeat(5000)), invalid("etcdserver: request is too large")],
      [
        callUnary(etcdServer, methods.txn, { success: ops(129) }),
        invalid("etcdserver: too many operations in txn request"),
      ],
      [
        callUnary(etcdServer, methods.txn, nestedTxn(100, 29)),
        invalid("etcdserver: too many operations in txn request"),
      ],
      [
        callUnary(etcdServer, methods.txn, { success: [{ requestPut: { key } }, { requestPut: { key } }] }),
        invalid("etcdserver: duplicate key given in txn request"),
      ],
      [put(prefix, "x", { lease: 5n }), { code: grpcCodes.notFound, text: "etcdserver: requested lease not found" }],
      [
        get(prefix, { revision: currentRevision + 100 }),
        { code: grpcCodes.outOfRange, text: "etcdserver: mvcc: required revision is a future revision" },
      ],
      [
        callUnary(etcdServer, methods.compact, { revision: 0 }),
        { code: grpcCodes.outOfRange, text: "etcdserver: mvcc: required revision has been compacted" },
      ],
    ] as const;
    for (const [work, expected] of cases) expect(await errorFrom(work)).toEqual(expected);
    expect((await callUnary(etcdServer, methods.txn, nestedTxn(100, 28))).responses).toHaveLength(100);
    expect(await errorFrom(etcdServer.channel.unary(methods.put.path, new Uint8Array([0x0a, 9])))).toMatchObject({
      code: grpcCodes.internal,
    });
  });

  test("a compacted revision cannot be read or compacted again", async () => {
    const prefix = uniquePrefix();
    const { header } = await put(prefix, "1");
    const old = header?.revision ?? 0;
    const { header: later } = await put(prefix, "2");
    const revision = later?.revision ?? 0;
    await callUnary(etcdServer, methods.compact, { revision });
    const compacted = { code: grpcCodes.outOfRange, text: "etcdserver: mvcc: required revision has been compacted" };
    expect(await errorFrom(get(prefix, { revision: old }))).toEqual(compacted);
    expect(await errorFrom(callUnary(etcdServer, methods.compact, { revision }))).toEqual(compacted);
    expect(text((await get(prefix, { revision })).kvs[0]?.value)).toBe("2");
  });
});

test("writes fail with etcd's errors if the store is over its quota or closed", async () => {
  const smallQuotaServer = await serverUnderTest({ quotaBytes: 20_000 });
  const value = new Uint8Array(10_000);
  const write = (key: string) => callUnary(smallQuotaServer, methods.put, { key: bytes(key), value });
  await write("a");
  await write("b");
  while (smallQuotaServer.store.alarms().length === 0)
    await Promise.resolve(smallQuotaServer.store.range({ key: bytes("a") }));
  expect(await errorFrom(write("c"))).toEqual({
    code: grpcCodes.resourceExhausted,
    text: "etcdserver: mvcc: database space exceeded",
  });
  await smallQuotaServer.store.close();
  expect(await errorFrom(write("d"))).toMatchObject({ code: grpcCodes.unavailable });
  await smallQuotaServer.close();
});
