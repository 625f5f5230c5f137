import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import { JsonSplitter } from "../server/json_splitter.ts";
import * as cluster from "./cluster_messages.ts";
import { fromJson, MalformedJson, toJson } from "./json.ts";
import * as kv from "./kv_messages.ts";

const bytes = (text: string) => new Uint8Array(Buffer.from(text));

describe("messages as JSON", () => {
  test("follows the proto3 JSON mapping, with the .proto field names", () => {
    const header = { clusterId: 2n ** 64n - 1n, memberId: 0n, revision: 7, raftTerm: 2 };
    const value = { header, kvs: [{ key: bytes("a"), value: bytes(""), lease: -1n }], more: true, count: 1 };
    expect(JSON.stringify(toJson(kv.rangeResponse, value))).toBe(
      '{"header":{"cluster_id":"18446744073709551615","revision":"7","raft_term":"2"},"kvs":[{"key":"YQ==","lease":"-1"}],"more":true,"count":"1"}',
    );
    expect(toJson(cluster.leaseGrantRequest, { ttl: 5, id: 9n })).toEqual({ TTL: "5", ID: "9" });
    expect(toJson(kv.compare, { target: "MOD", result: "EQUAL", modRevision: 0 })).toEqual({
      target: "MOD",
      mod_revision: "0",
    });
  });

  test("accepts every proto3 spelling of names, numbers and enums", () => {
    for (const json of [
      { key: "YQ==", range_end: "Yg==", limit: "3", sort_order: "DESCEND", sort_target: "MOD" },
      { key: "YQ==", rangeEnd: "Yg==", limit: 3, sortOrder: 2, sortTarget: 3, revision: null },
    ])
      expect(fromJson(kv.rangeRequest, json)).toEqual({
        key: Buffer.from("a"),
        rangeEnd: Buffer.from("b"),
        limit: 3,
        sortOrder: "DESCEND",
        sortTarget: "MOD",
      });
    expect(fromJson(cluster.leaseRevokeRequest, { ID: "9223372036854775807" })).toEqual({ id: 2n ** 63n - 1n });
    // A revision above the safe integer range is clamped.
    expect(fromJson(kv.rangeRequest, { revision: "9223372036854775807" })).toEqual({
      revision: Number.MAX_SAFE_INTEGER,
    });
  });

  test("rejects an invalid message and names the field", () => {
    const cases: readonly [unknown, string][] = [
      [[], "RangeRequest must be an object"],
      ["x", "RangeRequest must be an object"],
      [{ what: 1 }, 'unknown field "what" in RangeRequest'],
      [{ key: 5 }, "key must be base64-encoded bytes"],
      [{ key: "%" }, "key must be base64-encoded bytes"],
      [{ limit: "many" }, "limit must be an integer"],
      [{ limit: 0.5 }, "limit must be an integer, quoted if it is larger than 2^53"],
      [{ limit: 2 ** 62 }, "limit must be an integer, quoted if it is larger than 2^53"],
      [{ limit: "99999999999999999999" }, "limit must be from -9223372036854775808 to 9223372036854775807"],
      [{ keys_only: "yes" }, "keys_only must be true or false"],
      [{ sort_order: "UPWARDS" }, "sort_order must be one of NONE, ASCEND, DESCEND, or its number"],
      [{ sort_order: 9 }, "sort_order must be one of NONE, ASCEND, DESCEND, or its number"],
    ];
    for (const [json, text] of cases) expect(() => fromJson(kv.rangeRequest, json)).toThrow(new MalformedJson(text));
    expect(() => fromJson(kv.txnRequest, { compare: [{ key: "YQ==" }, { version: {} }] })).toThrow(
      "compare[1].version must be an integer",
    );
    expect(() => fromJson(kv.txnRequest, { compare: {} })).toThrow("compare must be a list");
  });

  test("a message round-trips through JSON", () => {
    const value = { success: [{ requestTxn: { failure: [{ requestPut: { key: bytes("a"), lease: 3n } }] } }] };
    const parsed = fromJson(kv.txnRequest, JSON.parse(JSON.stringify(toJson(kv.txnRequest, value))));
    expect(kv.txnRequest.encode(parsed)).toEqual(kv.txnRequest.encode(value));
  });
});

describe("a stream of objects", () => {
  test("is split into objects, wherever the chunk boundaries are", () => {
    const object = fc.dictionary(
      fc.string({ unit: "binary" }),
      fc.oneof(fc.string(), fc.dictionary(fc.string(), fc.nat())),
    );
    fc.assert(
      fc.property(fc.array(object, { maxLength: 4 }), fc.array(fc.nat(7)), (objects, chunkSizes) => {
        const streamBytes = Buffer.from(objects.map((item) => JSON.stringify(item)).join("\n "));
        const splitter = new JsonSplitter(10_000);
        const found: unknown[] = [];
        for (let at = 0, chunkIndex = 0; at < streamBytes.length; chunkIndex++) {
          const end = at + 1 + (chunkSizes[chunkIndex % Math.max(1, chunkSizes.length)] ?? 0);
          for (const text of splitter.push(streamBytes.subarray(at, end))) found.push(JSON.parse(text));
          at = end;
        }
        splitter.end();
        expect(JSON.stringify(found)).toBe(JSON.stringify(objects));
      }),
      { numRuns: 40 },
    );
  });

  test("is rejected if an object is truncated or too large, or a value is not an object", () => {
    const splitter = new JsonSplitter(10);
    expect(splitter.push(Buffer.from('{"a":1'))).toEqual([]);
    expect(() => splitter.end()).toThrow("the body ends in the middle of an object");
    expect(() => splitter.push(Buffer.from("23456}"))).toThrow("an object is larger than 10 bytes");
    expect(() => new JsonSplitter(10).push(Buffer.from(" 5 "))).toThrow("the body must consist of JSON objects");
  });
});
