import { crc32 as nativeCrc32 } from "node:zlib";

/**
 * Computes a CRC-32 (IEEE 802.3), continuing from `seed`. Bun and Deno implement it natively, at gigabytes per second.
 */
export function crc32(bytes: Uint8Array, seed = 0): number {
  return nativeCrc32(bytes, seed);
}
