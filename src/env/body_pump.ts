/**
 * Lets a server write a streamed body by calling the stream's producer function (its "pump") directly, instead of
 * reading the ReadableStream. Each read of a ReadableStream allocates promises, and those allocations would take a
 * third of the CPU time needed to send a watch event.
 */

/** Accepts a chunk. If it returns a promise, the next chunk must not be produced before that promise resolves. */
export type ChunkWriter = (chunk: Uint8Array) => Promise<void> | undefined;

/** Writes every chunk of a body, in order. Resolves at the end of the body, and rejects if the body fails. */
export type BodyPump = (write: ChunkWriter) => Promise<void>;

/** Maps each stream to its pump, until the pump starts. */
const pumps = new WeakMap<ReadableStream<Uint8Array>, BodyPump>();

/**
 * Creates a stream whose chunks come from `pump`. After each chunk, the pump waits for the next read. If the stream is
 * cancelled, `onCancel` is called, and the pump must stop writing.
 */
export function pumpedStream(pump: BodyPump, onCancel: () => void): ReadableStream<Uint8Array> {
  let isCancelled = false;
  let nextRead: PromiseWithResolvers<void> | undefined;
  const start = (controller: ReadableStreamDefaultController<Uint8Array>) =>
    pump((chunk) => {
      nextRead = Promise.withResolvers();
      controller.enqueue(chunk);
      return nextRead.promise;
    }).then(
      () => isCancelled || controller.close(),
      (error: unknown) => controller.error(error),
    );
  const stream: ReadableStream<Uint8Array> = new ReadableStream<Uint8Array>(
    {
      pull(controller) {
        if (pumps.delete(stream)) void start(controller);
        else nextRead?.resolve();
      },
      cancel() {
        isCancelled = true;
        onCancel();
        nextRead?.resolve();
      },
    },
    { highWaterMark: 0 },
  );
  pumps.set(stream, pump);
  return stream;
}

/**
 * Passes every chunk of `body` to `write`, using the body's pump directly if it has one. Calling the returned `cancel`
 * resolves `done` at once, even if the body's producer has not stopped yet.
 */
export function pipeBody(
  body: ReadableStream<Uint8Array>,
  write: ChunkWriter,
): { readonly done: Promise<void>; cancel(): void } {
  const reader = body.getReader();
  const readAll: BodyPump = async () => {
    for (let next = await reader.read(); !next.done; next = await reader.read()) await write(next.value);
  };
  const pump = pumps.get(body);
  pumps.delete(body);
  return {
    done: pump ? Promise.race([pump(write), reader.closed]) : readAll(write),
    cancel: () => void reader.cancel().catch(() => undefined),
  };
}
