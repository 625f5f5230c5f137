import type { Readable } from "node:stream";

/** Converts a Node stream to a web stream, with backpressure. */
export function toWebStream(readable: Readable, mapError = (error: unknown) => error): ReadableStream<Uint8Array> {
  const chunks = readable[Symbol.asyncIterator]();
  return new ReadableStream<Uint8Array>({
    async pull(controller) {
      const { done, value } = await chunks.next().catch((error: unknown) => Promise.reject(mapError(error)));
      if (done) controller.close();
      else controller.enqueue(value);
    },
    cancel() {
      readable.destroy();
    },
  });
}
