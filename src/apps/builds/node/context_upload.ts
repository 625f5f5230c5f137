/** Joins the uploaded pieces of a build context into a stream. */
import { gunzipSync } from "node:zlib";
import type { Clock } from "../../../env/clock.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import { contextTooLargeError } from "../context/pack.ts";
import { buildFailedError, type ContextPiece, maxContextBytes, pieceBytes } from "../protocol.ts";

/** How long a build waits for the next piece. Without a limit, a stalled client would block the node's build queue. */
const idleTimeoutMs = 60_000;

export const uploadClosedError = (): StatusError =>
  new StatusError(410, "Gone", "the build is not waiting for its context");

interface PendingPiece {
  readonly piece: ContextPiece;
  /** Resolves when the reader takes the piece. */
  readonly taken: PromiseWithResolvers<void>;
}

export class ContextUpload {
  readonly #clock: Clock;
  readonly #signal: AbortSignal;
  #next = Promise.withResolvers<PendingPiece>();
  #pending: PendingPiece | undefined;
  #isComplete = false;

  /** `signal` must be aborted when the build ends. */
  constructor(clock: Clock, signal: AbortSignal) {
    this.#clock = clock;
    this.#signal = signal;
    const stop = () => {
      this.#next.promise.catch(() => undefined);
      this.#next.reject(signal.reason);
      this.#pending?.taken.reject(uploadClosedError());
    };
    signal.addEventListener("abort", stop, { once: true });
  }

  /**
   * Passes a piece to `read`, and waits until `read` has taken it. This back-pressure keeps at most two pieces in
   * memory: this piece, and the one that the reader is still processing.
   */
  async write(piece: ContextPiece): Promise<void> {
    if (this.#signal.aborted || this.#isComplete) throw uploadClosedError();
    if (this.#pending !== undefined) throw new StatusError(409, "Conflict", "send one piece of the context at a time");
    this.#pending = { piece, taken: Promise.withResolvers() };
    this.#next.resolve(this.#pending);
    await this.#pending.taken.promise;
  }

  /** Throws BuildFailed if a piece is late, missing or damaged. A repeated piece is skipped. */
  async *read(): AsyncGenerator<Uint8Array> {
    for (let offset = 0; !this.#isComplete;) {
      const piece = await this.#take();
      if (piece.offset < offset) continue;
      if (piece.offset > offset)
        throw buildFailedError("InvalidContext", `the upload lacks the piece at byte ${offset}`);
      const bytes = decompress(piece.data);
      offset += bytes.length;
      if (offset > maxContextBytes) throw contextTooLargeError();
      this.#isComplete = piece.isLast;
      yield bytes;
    }
  }

  async #take(): Promise<ContextPiece> {
    this.#signal.throwIfAborted();
    const timer = this.#clock.schedule(idleTimeoutMs, () =>
      this.#next.reject(
        buildFailedError("TimedOut", `the upload of the context stalled for ${idleTimeoutMs / 1000} s`),
      ),
    );
    const { piece, taken } = await this.#next.promise.finally(() => timer.cancel());
    this.#next = Promise.withResolvers();
    this.#pending = undefined;
    taken.resolve();
    return piece;
  }
}

function decompress(data: string): Uint8Array {
  try {
    // One output buffer holds the entire piece, so that no chunks have to be joined.
    return gunzipSync(Buffer.from(data, "base64"), { maxOutputLength: pieceBytes, chunkSize: pieceBytes + 1 });
  } catch {
    throw buildFailedError("InvalidContext", `a piece of the context is not gzip data of at most ${pieceBytes} bytes`);
  }
}
