import { type BodyPump, pumpedStream } from "../../../env/body_pump.ts";

export interface PullStreamOptions<T> {
  readonly source: Pick<AsyncIterator<T>, "next" | "return">;
  encode(value: T): Uint8Array;
  /** Encodes a source error as the last chunk. If absent, an error aborts the response. */
  encodeError?(error: unknown): Uint8Array;
  /** Called once, when the source ends or fails, or the client disconnects. */
  release(): void;
}

/**
 * Creates a response body that reads from its source only on demand. If the client disconnects while a read is pending,
 * the result of that read is discarded. This is how a watch or a followed log usually ends.
 */
export function pullStream<T>({
  source,
  encode,
  encodeError,
  release,
}: PullStreamOptions<T>): ReadableStream<Uint8Array> {
  let isFinished = false;
  const finish = () => {
    if (isFinished) return;
    isFinished = true;
    release();
  };
  const pump: BodyPump = async (write) => {
    try {
      while (!isFinished) {
        const { done, value } = await source.next();
        if (done === true || isFinished) break;
        const backpressure = write(encode(value));
        if (backpressure) await backpressure;
      }
    } catch (error) {
      if (isFinished) return;
      if (!encodeError) throw error;
      void write(encodeError(error));
    } finally {
      finish();
    }
  };
  return pumpedStream(pump, () => {
    if (isFinished) return;
    finish();
    void Promise.resolve(source.return?.()).catch(() => undefined);
  });
}
