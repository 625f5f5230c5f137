import { Buffer } from "node:buffer";
import { defaultFrameBytes, frameHeaderBytes } from "./frames.ts";

/** The size of a pooled buffer: enough for 64 KiB of payload in frames of the default size. */
export const pooledBufferBytes = 4 * (defaultFrameBytes + frameHeaderBytes);
const maxPooledBuffers = 8;

const freeBuffers: Uint8Array[] = [];

/**
 * Takes an output buffer from a pool that all connections share. New buffers are slow to allocate, because the kernel
 * has to zero the pages: for a large response, that would be a fifth of the send time.
 */
export function acquireBuffer(): Uint8Array {
  return freeBuffers.pop() ?? Buffer.allocUnsafeSlow(pooledBufferBytes);
}

/** Returns a buffer to the pool. The caller must not use it afterwards. */
export function releaseBuffer(buffer: Uint8Array): void {
  if (freeBuffers.length < maxPooledBuffers) freeBuffers.push(buffer);
}
