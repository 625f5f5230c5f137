import { concatBytes } from "../../../lib/bytes.ts";

/** Encodes protobuf fields. A message is the concatenation of its fields. */
const encoder = new TextEncoder();
const lengthDelimitedWireType = 2;

/** Encodes a string, bytes or a nested message as a length-delimited field. */
export function lengthDelimitedField(fieldNumber: number, value: string | Uint8Array): Uint8Array {
  const bytes = typeof value === "string" ? encoder.encode(value) : value;
  return concatBytes([varint((fieldNumber << 3) | lengthDelimitedWireType), varint(bytes.length), bytes]);
}

/** Encodes a varint. `value` must be a non-negative integer below 2^31. */
function varint(value: number): Uint8Array {
  const bytes: number[] = [];
  let rest = value;
  while (rest >= 0x80) {
    bytes.push((rest & 0x7f) | 0x80);
    rest >>>= 7;
  }
  bytes.push(rest);
  return Uint8Array.from(bytes);
}

/** An int32, int64 or bool field. A negative number takes ten bytes. */
export function integerField(fieldNumber: number, value: number | bigint): Uint8Array {
  const bytes: number[] = [];
  let rest = BigInt.asUintN(64, BigInt(value));
  for (; rest >= 0x80n; rest >>= 7n) bytes.push(Number(rest & 0x7fn) | 0x80);
  return Uint8Array.from([...varint(fieldNumber << 3), ...bytes, Number(rest)]);
}

export function doubleField(fieldNumber: number, value: number): Uint8Array {
  const bytes = new Uint8Array(8);
  new DataView(bytes.buffer).setFloat64(0, value, true);
  return concatBytes([varint((fieldNumber << 3) | 1), bytes]);
}
