import { Buffer } from "node:buffer";

/**
 * Concatenates byte arrays. The result is not a Buffer, because a Buffer's `slice` returns a view instead of a copy.
 */
export function concatBytes(parts: readonly Uint8Array[]): Uint8Array<ArrayBuffer> {
  const { buffer, byteOffset, length } = Buffer.concat(parts);
  return new Uint8Array(buffer, byteOffset, length);
}
