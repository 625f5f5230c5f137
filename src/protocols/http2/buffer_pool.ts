import { Buffer } from "node:buffer";
import { defaultFrameBytes, frameHeaderBytes } from "./frames.ts";

/** The size of a pooled buffer: enough for 64 KiB of payload in frames of the default size. */
export const pooledBufferBytes = 4 * (defaultFrameBytes + frameHeaderBytes);
const maxPooledBuffers = 8;

const freeBuffers: Uint8Array[] = [];

/**
 * Takes an output buffer from a pool that all connections share. Allocating a new buffer is slow, because the kernel
 * has to zero its pages. Without the pool, allocation would take a fifth of the time needed to send a large response.
 */
export function acquireBuffer(): Uint8Array {
  return freeBuffers.pop() ?? Buffer.allocUnsafeSlow(pooledBufferBytes);
}

/** Returns a buffer to the pool. The caller must not use it afterwards. */
export function releaseBuffer(buffer: Uint8Array): void {
  if (freeBuffers.length < maxPooledBuffers) freeBuffers.push(buffer);
}
