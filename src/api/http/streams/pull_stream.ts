import { type BodyPump, pumpedStream } from "../../../env/body_pump.ts";

export interface PullStream<T> {
  readonly source: Pick<AsyncIterator<T>, "next" | "return">;
  encode(value: T): Uint8Array;
  /** What the source's failure looks like to the client, as the last chunk. Without it the response is cut off. */
  lastWords?(error: unknown): Uint8Array;
  /** Called once, when the source has ended or failed, or the client is gone. */
  release(): void;
}

/**
 * A body that takes from its source only what its reader asks for. A reader that goes away while the source is being waited
 * for is the ordinary end of a watch and of a followed log: what still comes from the source is then for nobody.
 */
export function pullStream<T>({ source, encode, lastWords, release }: PullStream<T>): ReadableStream<Uint8Array> {
  let isOver = false;
  const finish = () => {
    if (isOver) return;
    isOver = true;
    release();
  };
  const pump: BodyPump = async (write) => {
    try {
      while (!isOver) {
        const { done, value } = await source.next();
        if (done === true || isOver) break;
        const backpressure = write(encode(value));
        if (backpressure) await backpressure;
      }
    } catch (error) {
      if (isOver) return;
      if (!lastWords) throw error;
      void write(lastWords(error));
    } finally {
      finish();
    }
  };
  return pumpedStream(pump, () => {
    if (isOver) return;
    finish();
    void Promise.resolve(source.return?.()).catch(() => undefined);
  });
}
