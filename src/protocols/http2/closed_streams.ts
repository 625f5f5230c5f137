/** The number of reset streams that are remembered exactly. */
const maxRemembered = 64;

/**
 * Records, in bounded memory, why a stream ID at or below the highest one is closed (RFC 9113, 5.1). Frames on a stream
 * that the server reset may have been in flight. On any other closed stream they are an error.
 */
export class ClosedStreams {
  readonly #reset: number[] = [];
  /** IDs up to this one may have been reset and forgotten, so they get the benefit of the doubt. */
  #forgottenUpTo = 0;
  #highestSkipped = 0;

  /** The server sent RST_STREAM. */
  reset(id: number): void {
    this.#reset.push(id);
    if (this.#reset.length > maxRemembered)
      this.#forgottenUpTo = Math.max(this.#forgottenUpTo, this.#reset.shift() ?? 0);
  }

  /** The client opened a higher ID without using this one. */
  skipped(id: number): void {
    this.#highestSkipped = id;
  }

  mayHaveBeenReset(id: number): boolean {
    return id <= this.#forgottenUpTo || this.#reset.includes(id);
  }

  mayHaveBeenSkipped(id: number): boolean {
    return id <= this.#highestSkipped;
  }
}
