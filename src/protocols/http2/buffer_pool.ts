import { Buffer } from "node:buffer";
import { defaultFrameBytes, frameHeaderBytes } from "./frames.ts";

/** 64 KiB in frames of the usual size. */
export const pooledBufferBytes = 4 * (defaultFrameBytes + frameHeaderBytes);
const keptBuffers = 8;

const free: Uint8Array[] = [];

/**
 * A buffer for `longBytes` of output, on whatever connection. Made anew each time they would cost a long answer a fifth of its time, for the
 * kernel has to clear their pages.
 */
export function acquireBuffer(): Uint8Array {
  return free.pop() ?? Buffer.allocUnsafeSlow(pooledBufferBytes);
}

/** Nobody reads it any more. */
export function releaseBuffer(buffer: Uint8Array): void {
  if (free.length < keptBuffers) free.push(buffer);
}
