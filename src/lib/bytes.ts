import { Buffer } from "node:buffer";

/** All of them in one piece. No Buffer, of which `slice` would be a view. */
export function concatBytes(parts: readonly Uint8Array[]): Uint8Array<ArrayBuffer> {
  const { buffer, byteOffset, length } = Buffer.concat(parts);
  return new Uint8Array(buffer, byteOffset, length);
}
