/** Turns the pieces of an upload into a stream. It holds one piece, so a slow load slows the client. */
import { type Clock, withinTime } from "../../env/clock.ts";
import type { PieceReceipt } from "../../wherry_api/deploy/database_api.ts";

/** Well below a request's time limit, which also has to cover the transfer. */
const acceptMs = 10_000;
const idleMinutes = 10;

export class Upload {
  readonly #clock: Clock;
  #next = 0;
  #waiting: Uint8Array | undefined;
  #isClosed = false;
  #changed = Promise.withResolvers<true>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** An empty piece ends the stream. A piece that is repeated, or for which there is no room yet, is ignored. */
  async offer(number: number, piece: Uint8Array): Promise<PieceReceipt> {
    if (this.#waiting !== undefined) await withinTime(this.#clock, acceptMs, this.#changed.promise);
    if (this.#isClosed) return {};
    if (number === this.#next && this.#waiting === undefined) {
      this.#next++;
      this.#set(piece);
    }
    return { next: this.#next };
  }

  async *chunks(): AsyncGenerator<Uint8Array> {
    for (;;) {
      if (this.#isClosed) throw new Error("the upload was cancelled");
      const piece = this.#waiting;
      if (piece?.length === 0) return;
      if (piece !== undefined) {
        this.#set(undefined);
        yield piece;
      } else if (!(await withinTime(this.#clock, idleMinutes * 60_000, this.#changed.promise)))
        throw new Error(`no more of the dump has arrived for ${idleMinutes} minutes`);
    }
  }

  close(): void {
    this.#isClosed = true;
    this.#set(undefined);
  }

  #set(piece: Uint8Array | undefined): void {
    this.#waiting = piece;
    this.#changed.resolve(true);
    this.#changed = Promise.withResolvers();
  }
}
