import { Buffer } from "node:buffer";
import { defaultFrameBytes, frameHeaderBytes } from "./frames.ts";

/** 64 KiB of payload in default-sized frames. */
export const pooledBufferBytes = 4 * (defaultFrameBytes + frameHeaderBytes);
const keptBuffers = 8;

const free: Uint8Array[] = [];

/**
 * Returns an output buffer from a pool that all connections share. Allocating each one would take a fifth of a large
 * response's time, because the kernel has to zero the pages.
 */
export function acquireBuffer(): Uint8Array {
  return free.pop() ?? Buffer.allocUnsafeSlow(pooledBufferBytes);
}

/** Returns a buffer to the pool. The caller must not use it afterwards. */
export function releaseBuffer(buffer: Uint8Array): void {
  if (free.length < keptBuffers) free.push(buffer);
}
