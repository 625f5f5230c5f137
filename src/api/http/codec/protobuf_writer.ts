import { concatBytes } from "../../../lib/bytes.ts";

/** Protobuf's wire format, written: a message is what its fields are, one after the other. */
const encoder = new TextEncoder();
const bytesWire = 2;

/** A text, a nested message or a list of strings as field `number`: tag, length, bytes. */
export function field(number: number, value: string | Uint8Array): Uint8Array {
  const bytes = typeof value === "string" ? encoder.encode(value) : value;
  return concatBytes([varint((number << 3) | bytesWire), varint(bytes.length), bytes]);
}

/** Of a whole number below 2^31. */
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
