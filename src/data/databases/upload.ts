/** Turns the pieces of an upload into a stream. It holds one piece, so a slow load slows the client. */
import { type Clock, withinTime } from "../../env/clock.ts";
import { describeError } from "../../env/log.ts";
import { badRequest } from "../../kinds/meta/status_error.ts";
import type { PieceReceipt } from "../../wherry_api/deploy/database_api.ts";
import { type Chunks, inLargeChunks } from "./container.ts";

/** Well below a request's time limit, which also has to cover the transfer. */
const acceptMs = 10_000;
const idleMinutes = 10;

/** The chunks of one request. None is empty. */
type Piece = readonly Uint8Array[];

/** Reads a request's body without copying it. Throws unless it has exactly `bytes` bytes. */
export async function readPiece(body: Chunks | null, bytes: number): Promise<Piece> {
  const piece: Uint8Array[] = [];
  let length = 0;
  try {
    for await (const chunk of body === null ? [] : inLargeChunks(body)) {
      length += chunk.length;
      if (length > bytes) break;
      piece.push(chunk);
    }
  } catch (error) {
    throw badRequest(`the piece could not be read: ${describeError(error)}`, error);
  }
  if (length > bytes) throw badRequest(`the piece has more than its ${bytes} bytes`);
  if (length < bytes) throw badRequest(`the piece has ${length} of its ${bytes} bytes`);
  return piece;
}

export class Upload {
  readonly #clock: Clock;
  #next = 0;
  #waiting: Piece | undefined;
  #isClosed = false;
  #changed = Promise.withResolvers<true>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** An empty piece ends the stream. A piece that is repeated, or for which there is no room yet, is ignored. */
  async offer(number: number, piece: Piece): Promise<PieceReceipt> {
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
        yield* piece;
      } else if (!(await withinTime(this.#clock, idleMinutes * 60_000, this.#changed.promise)))
        throw new Error(`no more of the dump has arrived for ${idleMinutes} minutes`);
    }
  }

  close(): void {
    this.#isClosed = true;
    this.#set(undefined);
  }

  #set(piece: Piece | undefined): void {
    this.#waiting = piece;
    this.#changed.resolve(true);
    this.#changed = Promise.withResolvers();
  }
}
