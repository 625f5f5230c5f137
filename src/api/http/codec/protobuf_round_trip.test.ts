import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import { allKinds } from "../../../kinds/all.ts";
import { arbitraryValueOf } from "../../../kinds/machinery/arbitrary.test_support.ts";
import { checkMessage } from "../../../kinds/machinery/check.ts";
import { omitsZero } from "../../../kinds/machinery/omitted_zeroes.ts";
import { parseGoDurationMs } from "../../../kinds/meta/timestamp.ts";
import { fieldType, type Message, type Type } from "../../../kinds/schema.ts";
import { concatBytes } from "../../../lib/bytes.ts";
import { isRecord } from "../../../lib/record.ts";
import { decodeMessage } from "./protobuf.ts";
import { lengthDelimitedField } from "./protobuf_writer.ts";

function varint(value: bigint): Uint8Array {
  const bytes: number[] = [];
  let rest = BigInt.asUintN(64, value);
  for (; rest >= 0x80n; rest >>= 7n) bytes.push(Number(rest & 0x7fn) | 0x80);
  return Uint8Array.from([...bytes, Number(rest)]);
}
const varintField = (fieldNumber: number, value: number | bigint) =>
  concatBytes([varint(BigInt(fieldNumber << 3)), varint(BigInt(value))]);

function doubleField(fieldNumber: number, value: number): Uint8Array {
  const bytes = new Uint8Array(8);
  new DataView(bytes.buffer).setFloat64(0, value, true);
  return concatBytes([varint(BigInt((fieldNumber << 3) | 1)), bytes]);
}

/** Encodes a value as the given field, as Go does. */
function encodeField(fieldNumber: number, type: Type, value: unknown): Uint8Array {
  switch (type.type) {
    case "message":
      return lengthDelimitedField(fieldNumber, encodeMessage(type, value));
    case "list":
      return concatBytes((Array.isArray(value) ? value : []).map((item) => encodeField(fieldNumber, type.item, item)));
    case "map":
      return concatBytes(
        Object.entries(isRecord(value) ? value : {}).map(([key, member]) => {
          // A list in a map is wrapped in a message.
          const inner = encodeField(type.value.type === "list" ? 1 : 2, type.value, member);
          return lengthDelimitedField(
            fieldNumber,
            concatBytes([
              lengthDelimitedField(1, key),
              type.value.type === "list" ? lengthDelimitedField(2, inner) : inner,
            ]),
          );
        }),
      );
    case "int32":
    case "int64":
      return varintField(fieldNumber, Number(value));
    case "boolean":
      return varintField(fieldNumber, value === true ? 1 : 0);
    case "double":
      return doubleField(fieldNumber, Number(value));
    case "bytes":
      return lengthDelimitedField(fieldNumber, Uint8Array.fromBase64(String(value)));
    case "quantity":
      return lengthDelimitedField(fieldNumber, lengthDelimitedField(1, String(value)));
    case "intOrString":
      return lengthDelimitedField(
        fieldNumber,
        typeof value === "number"
          ? varintField(2, value)
          : concatBytes([varintField(1, 1), lengthDelimitedField(3, String(value))]),
      );
    case "time":
    case "microTime": {
      const ms = Date.parse(String(value));
      return lengthDelimitedField(
        fieldNumber,
        concatBytes([varintField(1, Math.floor(ms / 1000)), varintField(2, (ms % 1000) * 1_000_000)]),
      );
    }
    case "duration":
      return lengthDelimitedField(fieldNumber, varintField(1, (parseGoDurationMs(String(value)) ?? 0) * 1_000_000));
    case "fieldsV1":
    case "any":
    case "json":
      return lengthDelimitedField(fieldNumber, lengthDelimitedField(1, JSON.stringify(value)));
    default:
      return lengthDelimitedField(fieldNumber, String(value));
  }
}

function encodeMessage(message: Message, value: unknown): Uint8Array {
  const parts = Object.entries(isRecord(value) ? value : {}).flatMap(([name, member]) => {
    const descriptor = message.fields[name];
    const [first, ...nestedNumbers] = descriptor?.number ?? [];
    if (descriptor === undefined || first === undefined) return [];
    const last = nestedNumbers.pop();
    // A field of an embedded Go struct is inlined in JSON, but nested in protobuf. So wrap the field in its enclosing
    // messages. If the struct has several fields, its message is written once for each field. That is valid, because a
    // decoder merges repeated occurrences of a message.
    const bytes = encodeField(last ?? first, fieldType(descriptor), member);
    return [
      [...(last === undefined ? [] : [first, ...nestedNumbers])].reduceRight(
        (body, at) => lengthDelimitedField(at, body),
        bytes,
      ),
    ];
  });
  return concatBytes(parts);
}

/** Removes empty containers and the zero values that JSON omits. */
function normalized(type: Type, value: unknown): unknown {
  if (type.type === "list") return Array.isArray(value) ? value.map((item) => normalized(type.item, item)) : value;
  if (!isRecord(value) || (type.type !== "message" && type.type !== "map")) return value;
  const entries = Object.entries(value).flatMap(([name, member]) => {
    const fieldDescriptor = type.type === "message" ? type.fields[name] : undefined;
    const inner = type.type === "map" ? type.value : fieldDescriptor && fieldType(fieldDescriptor);
    // Also drop fields without a protobuf field number, such as an embedded object's apiVersion and kind. They exist
    // only in JSON.
    if (!inner || member === null || fieldDescriptor?.number.length === 0) return [];
    const isZero = member === "" || member === 0 || member === false;
    if (type.type === "message" && isZero && !fieldDescriptor?.required && omitsZero(type.name, name, inner.type))
      return [];
    const normalizedMember = normalized(inner, member);
    const isContainer = inner.type === "message" || inner.type === "list" || inner.type === "map";
    return isContainer && isRecord(normalizedMember) && Object.keys(normalizedMember).length === 0
      ? []
      : [[name, normalizedMember] as const];
  });
  return Object.fromEntries(entries.filter(([, member]) => !Array.isArray(member) || member.length > 0));
}

describe("protobuf round trip:", () => {
  // Skip CustomResourceDefinition, because this test's encoder does not support its union fields. typed_objects.test.ts
  // covers them.
  for (const { schema, apiVersion, kind } of allKinds.filter(({ kind }) => kind !== "CustomResourceDefinition"))
    test(`${apiVersion} ${kind}`, () => {
      fc.assert(
        fc.property(arbitraryValueOf(schema, 7), (value) => {
          const { object } = checkMessage(schema, value);
          const { apiVersion, kind, ...before } = Object(object);
          const after = checkMessage(schema, decodeMessage(schema, encodeMessage(schema, before))).object;
          expect(normalized(schema, after)).toEqual(normalized(schema, before));
        }),
        { numRuns: 100 },
      );
    });
});
