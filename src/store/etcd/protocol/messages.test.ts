import { describe, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import * as fc from "fast-check";
import Long from "long";
import protobuf from "protobufjs";
import { type Decoded, type FieldType, type Message, protoNameOf } from "../../../protocols/protobuf/schema.ts";
import { MalformedMessage } from "../../../protocols/protobuf/wire.ts";
import * as cluster from "./cluster_messages.ts";
import * as concurrency from "./concurrency_messages.ts";
import * as kv from "./kv_messages.ts";
import { methods } from "./services.ts";

const messageTypes: readonly Message[] = [kv, cluster, concurrency].flatMap((module): Message[] =>
  Object.values(module),
);
const utf8Bytes = (value: string) => new TextEncoder().encode(value);

function protoTypeName(fieldType: FieldType): string {
  if (fieldType.type === "enum") return fieldType.name;
  return fieldType.type === "message" ? fieldType.message().name : fieldType.type;
}

/** The same message types in protobufjs, to check that each implementation reads what the other writes. */
const referenceRoot = new protobuf.Root();
{
  const enums = new Set<string>();
  for (const { name, fields } of messageTypes) {
    const type = new protobuf.Type(name);
    for (const [member, field] of Object.entries(fields)) {
      if (field.valueType.type === "enum" && !enums.has(field.valueType.name)) {
        enums.add(field.valueType.name);
        referenceRoot.add(
          new protobuf.Enum(field.valueType.name, Object.fromEntries(field.valueType.names.map((n, at) => [n, at]))),
        );
      }
      const rule = field.repeated ? "repeated" : undefined;
      const referenceField = new protobuf.Field(member, field.number, protoTypeName(field.valueType), rule);
      type.add(referenceField);
      if (field.inOneof) type.add(new protobuf.OneOf(`_${member}`, [member]));
    }
    referenceRoot.add(type);
  }
}

/** Generates messages with random fields, nested up to two levels deep. */
function arbitraryOf(message: Message, depth = 0): fc.Arbitrary<Record<string, unknown>> {
  const entries = Object.entries(message.fields).flatMap(([member, field]) => {
    const value = arbitraryValue(field.valueType, depth);
    if (value === undefined) return [];
    return [[member, field.repeated ? fc.array(value, { maxLength: 3 }) : value] as const];
  });
  return fc.record(Object.fromEntries(entries), { requiredKeys: [] });
}

function arbitraryValue(fieldType: FieldType, depth: number): fc.Arbitrary<unknown> | undefined {
  switch (fieldType.type) {
    case "bytes":
      return fc.uint8Array({ maxLength: 40 });
    case "string":
      return fc.string({ unit: "binary" });
    case "bool":
      return fc.boolean();
    case "uint32":
      return fc.nat(0xffff_ffff);
    case "enum":
      return fc.constantFrom(...fieldType.names);
    case "int64":
      return fieldType.isBigInt ? fc.bigInt(-(2n ** 63n), 2n ** 63n - 1n) : fc.maxSafeInteger();
    case "uint64":
      return fieldType.isBigInt ? fc.bigInt(0n, 2n ** 64n - 1n) : fc.maxSafeNat();
    case "message":
      return depth < 2 ? arbitraryOf(fieldType.message(), depth + 1) : undefined;
  }
}

/** Normalizes a message for comparison: fills in defaults, and converts bytes and numbers to strings. */
function normalize(message: Message, value: unknown): unknown {
  if (typeof value !== "object" || value === null) return value;
  const fieldValues = new Map(Object.entries(value));
  return Object.entries(message.fields).map(([member, { valueType, repeated, inOneof }]) => {
    const convert = (item: unknown): unknown => {
      if (valueType.type === "message") return normalize(valueType.message(), item);
      if (valueType.type === "bytes" && item instanceof Uint8Array) return `bytes ${Buffer.from(item).toString("hex")}`;
      if (valueType.type === "enum") return typeof item === "number" ? valueType.names[item] : item;
      return String(item);
    };
    const item = fieldValues.get(member);
    if (repeated) return [member, Array.isArray(item) ? item.map(convert) : []];
    if (item !== undefined && item !== null) return [member, convert(item)];
    if (valueType.type === "message" || inOneof) return [member, undefined];
    if (valueType.type === "enum") return [member, valueType.names[0]];
    return [
      member,
      valueType.type === "bytes"
        ? "bytes "
        : valueType.type === "string"
          ? ""
          : valueType.type === "bool"
            ? "false"
            : "0",
    ];
  });
}

/** Converts a value to protobufjs's form: 64-bit integers as Long, and enums as numbers. */
function toProtobufjs(message: Message, value: unknown): Record<string, unknown> {
  if (typeof value !== "object" || value === null) throw new TypeError("want a message");
  return Object.fromEntries(
    Object.entries(value).map(([member, item]) => {
      const valueType = message.fields[member]?.valueType;
      const convertElement = (element: unknown): unknown => {
        if (valueType?.type === "message") return toProtobufjs(valueType.message(), element);
        if (valueType?.type === "enum") return valueType.names.indexOf(String(element));
        if (valueType?.type === "int64" || valueType?.type === "uint64")
          return Long.fromString(String(element), valueType.type === "uint64");
        return element;
      };
      return [member, Array.isArray(item) ? item.map(convertElement) : convertElement(item)];
    }),
  );
}

describe("messages", () => {
  for (const message of messageTypes) {
    test(`${message.name} is encoded and decoded as protobufjs does`, () => {
      const type = referenceRoot.lookupType(message.name);
      fc.assert(
        fc.property(arbitraryOf(message), (value) => {
          const bytes = message.encode(value);
          expect(normalize(message, message.decode(bytes))).toEqual(normalize(message, value));
          expect(normalize(message, type.decode(bytes))).toEqual(normalize(message, value));
          const referenceBytes = type.encode(toProtobufjs(message, value)).finish();
          expect(normalize(message, message.decode(referenceBytes))).toEqual(normalize(message, value));
        }),
        { numRuns: 40 },
      );
    });

    test(`a truncated or corrupted ${message.name} either decodes or throws MalformedMessage`, () => {
      fc.assert(
        fc.property(arbitraryOf(message), fc.nat(), fc.nat(255), (value, offset, newByte) => {
          const bytes = message.encode(value);
          if (bytes.length === 0) return;
          const changed = bytes.slice();
          changed[offset % bytes.length] = newByte;
          for (const corruptBytes of [bytes.subarray(0, offset % bytes.length), changed]) {
            try {
              message.decode(corruptBytes);
            } catch (error) {
              expect(error).toBeInstanceOf(MalformedMessage);
            }
          }
        }),
        { numRuns: 40 },
      );
    });
  }

  test("absent fields have their defaults, and unknown fields are skipped", () => {
    const decoded: Decoded<typeof kv.rangeRequest> = kv.rangeRequest.decode(
      // Fields 100 (varint), 101 (8 bytes), 102 (bytes), 103 (4 bytes), and key.
      new Uint8Array([
        0xa0, 0x06, 0x96, 0x01, 0xa9, 0x06, 1, 2, 3, 4, 5, 6, 7, 8, 0xb2, 0x06, 2, 1, 2, 0xbd, 0x06, 1, 2, 3, 4, 0x0a,
        1, 0x61,
      ]),
    );
    expect(decoded).toEqual({
      key: utf8Bytes("a"),
      rangeEnd: new Uint8Array(),
      limit: 0,
      revision: 0,
      sortOrder: "NONE",
      sortTarget: "KEY",
      serializable: false,
      keysOnly: false,
      countOnly: false,
      minModRevision: 0,
      maxModRevision: 0,
      minCreateRevision: 0,
      maxCreateRevision: 0,
    });
  });

  test("encodes a oneof field even if it has its default value", () => {
    const bytes = kv.compare.encode({ target: "VALUE", key: utf8Bytes("a"), value: new Uint8Array() });
    expect([...bytes]).toEqual([0x10, 3, 0x1a, 1, 0x61, 0x3a, 0]);
    expect(kv.compare.decode(bytes).value).toEqual(new Uint8Array());
    expect(kv.compare.decode(bytes).version).toBeUndefined();
  });

  test("a negative int64 takes ten bytes, and a value beyond 2^53 is rounded", () => {
    expect([...kv.watchCancelRequest.encode({ watchId: -1 })]).toEqual([8, ...Array(9).fill(0xff), 1]);
    expect(kv.watchCancelRequest.decode(kv.watchCancelRequest.encode({ watchId: -1 })).watchId).toBe(-1);
    const largest = new Uint8Array([8, ...Array(8).fill(0xff), 0x7f]);
    expect(kv.watchCancelRequest.decode(largest).watchId).toBe(2 ** 63);
    expect(() => kv.watchCancelRequest.encode({ watchId: 2 ** 53 })).toThrow(RangeError);
  });

  test("a failed encoding does not affect the next one", () => {
    expect(() => kv.rangeRequest.encode({ limit: 0.5, maxCreateRevision: 7 })).toThrow(RangeError);
    expect([...kv.putRequest.encode({ key: utf8Bytes("a") })]).toEqual([0x0a, 1, 0x61]);
  });

  test("a gRPC frame consists of a flag byte, the length and the message", () => {
    expect([...kv.putRequest.encodeFrame({ key: utf8Bytes("a") })]).toEqual([0, 0, 0, 0, 3, 0x0a, 1, 0x61]);
    const large = kv.putRequest.encodeFrame({ value: new Uint8Array(3_000_000).fill(7) });
    expect(new DataView(large.buffer, large.byteOffset).getUint32(1)).toBe(large.length - 5);
    expect(kv.putRequest.decode(large.subarray(5)).value).toEqual(new Uint8Array(3_000_000).fill(7));
  });

  test("transactions that are nested too deeply are rejected", () => {
    let request: kv.TxnRequestInput = {};
    for (let depth = 0; depth < 60; depth++) request = { success: [{ requestTxn: request }] };
    expect(() => kv.txnRequest.decode(kv.txnRequest.encode(request))).toThrow(MalformedMessage);
  });
});

// The test copies of the .proto files use different names for enum values than etcd, so only the numbers are compared.
// See testdata/proto/README.md.
const protoDirectory = join(import.meta.dirname, "testdata", "proto");

describe("etcd's .proto files", () => {
  const root = new protobuf.Root();
  let protoSources = "";
  for (const file of ["kv.proto", "auth.proto", "rpc.proto"]) {
    const source = readFileSync(join(protoDirectory, file), "utf8");
    protobuf.parse(source, root, { keepCase: true });
    protoSources += source;
  }

  test("match Wherry's message definitions", () => {
    for (const message of [kv, cluster].flatMap((module) => Object.values(module))) {
      const type = root.lookupType(message.name);
      const publishedFields = type.fieldsArray.map(({ name, id, type: typeName, repeated }) => [
        name,
        id,
        typeName.split(".").at(-1) ?? "",
        repeated,
      ]);
      const ownFields = Object.entries(message.fields).map(([member, field]) => [
        protoNameOf(member, field),
        field.number,
        protoTypeName(field.valueType),
        field.repeated,
      ]);
      expect([message.name, ...ownFields]).toEqual([message.name, ...publishedFields]);
      for (const { valueType } of Object.values(message.fields)) {
        if (valueType.type !== "enum") continue;
        const values = Object.values(type.lookupEnum(valueType.name).values);
        expect(values).toEqual(valueType.names.map((_, at) => at));
      }
    }
  });

  test("match Wherry's gRPC methods and their HTTP gateway paths", () => {
    const services = ["KV", "Watch", "Lease", "Cluster", "Maintenance"];
    const publishedMethods = services.flatMap((name) => root.lookupService(`etcdserverpb.${name}`).methodsArray);
    for (const method of publishedMethods) {
      if (method.name === "Downgrade") continue;
      const path = `/etcdserverpb.${method.parent?.name}/${method.name}`;
      const ownMethod = Object.values(methods).find((candidate) => candidate.path === path);
      expect(ownMethod?.request.name).toBe(method.requestType);
      expect(ownMethod?.response.name).toBe(method.responseType);
      expect(ownMethod?.requestStream).toBe(method.requestStream === true);
      expect(ownMethod?.responseStream).toBe(method.responseStream === true);
      for (const httpPath of ownMethod?.httpPaths ?? []) expect(protoSources).toContain(`"${httpPath}"`);
    }
  });
});
